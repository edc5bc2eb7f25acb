//! Guards of what is in flight to a member, and of the slots that it takes up there.
//!
//! Invariant: a slot is freed exactly once, after everything else that was held with it.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::MemberState;
use super::shard::Shard;
use crate::eject::trial::Trial;
use crate::gate::Permit;
use crate::padded::Padded;
use crate::recorder::Basis;

/// Keeps a request or connection counted as in flight. Dropping it ends that, on any thread.
#[derive(Debug)]
pub struct InFlight {
    shard: Arc<Padded<Shard>>,
    has_failed: Cell<bool>,
    has_error_status: bool,
    /// How the member was selected, for the recorder.
    pub basis: Basis,
    permit: Option<Permit>,
    trial: Option<Trial>,
    /// Dropped last, because the request that gets the slot may start at once, and needs the permit that this one
    /// holds.
    _slot: Option<Slot>,
}

impl InFlight {
    pub(super) fn new(shard: Arc<Padded<Shard>>, slot: Option<Slot>) -> Self {
        Self {
            shard,
            has_failed: Cell::new(false),
            has_error_status: false,
            basis: Basis::default(),
            permit: None,
            trial: None,
            _slot: slot,
        }
    }

    /// The same, holding a permit of the pool's gate for as long.
    #[must_use]
    pub fn with_permit(mut self, permit: Option<Permit>) -> Self {
        self.permit = permit;
        self
    }

    /// The same, as the trial of its member until it ends.
    #[must_use]
    pub(crate) fn on_trial(mut self, trial: Trial) -> Self {
        self.trial = Some(trial);
        self
    }

    /// Lets another request prove the member, if it has to prove itself: this one waits for its client.
    pub fn end_trial(&mut self) {
        self.trial = None;
    }

    /// Notes that the response has begun. The adaptive limit is found by the time to that moment, so it stops
    /// counting this request.
    pub fn response_began(&mut self) {
        if let Some(permit) = &mut self.permit {
            permit.response_began();
        }
    }

    /// Notes that the member has responded with `status`, or has accepted a TCP connection if that is 0.
    pub fn responded(&mut self, status: u16, now_ms: u64) {
        self.shard.responded_at_ms.store(now_ms, Relaxed);
        self.has_failed.set(false);
        self.has_error_status = status >= 500;
    }

    /// Notes that this one failed on the member's side; it is counted when it ends.
    pub fn count_failure(&self) {
        self.has_failed.set(true);
    }
}

/// A slot at a member that has a limit. Dropping it frees it, or hands it to the first request that waits.
#[derive(Debug)]
pub struct Slot {
    /// None once the slot is freed.
    member: Option<Arc<MemberState>>,
}

impl Slot {
    /// A slot that the caller has counted at `member`.
    pub(super) fn of(member: &Arc<MemberState>) -> Self {
        Self { member: Some(Arc::clone(member)) }
    }

    /// Drops it without freeing the slot.
    pub(super) fn forget(mut self) {
        self.member = None;
    }

    /// The member.
    pub fn member(&self) -> Option<&Arc<MemberState>> {
        self.member.as_ref()
    }

    /// Counts the request or connection that `worker` uses it for.
    pub fn begin(self, worker: usize) -> Option<InFlight> {
        let member = Arc::clone(self.member.as_ref()?);
        Some(member.traffic.begin(worker, Some(self)))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(member) = self.member.take() {
            member.give_back();
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.shard.in_flight.fetch_sub(1, Relaxed);
        if self.has_failed.get() || self.has_error_status {
            self.shard.count_failure(!self.has_failed.get());
        }
    }
}
