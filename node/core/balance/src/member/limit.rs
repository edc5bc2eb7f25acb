//! How many requests or connections may be in flight to a member, and who gets a slot that is free again.
//!
//! Invariant: a member with a limit never has more in flight than that, but for what was begun before the limit
//! was set or lowered.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use super::{InFlight, MemberState, Slot};

/// The limit of a member that has none.
pub(super) const NO_LIMIT: u32 = 0;

impl MemberState {
    /// Sets how many requests or connections may be in flight, all workers together. What was begun while there was
    /// no limit is not counted against one that is set later.
    pub fn set_limit(&self, limit: Option<u32>) {
        self.limit.store(limit.unwrap_or(NO_LIMIT), SeqCst);
    }

    /// How many requests or connections may be in flight; none: as many as come.
    pub fn limit(&self) -> Option<u32> {
        Some(self.limit.load(Relaxed)).filter(|limit| *limit != NO_LIMIT)
    }

    /// Whether one more may be in flight.
    pub fn has_room(&self) -> bool {
        let limit = self.limit.load(Relaxed);
        limit == NO_LIMIT || self.taken.load(Relaxed) < limit
    }

    /// Counts a request or connection that `worker` sends, as in flight until the guard goes; none where the member is
    /// at its limit.
    pub fn begin(self: &Arc<Self>, worker: usize) -> Option<InFlight> {
        let slot = match self.limit.load(Relaxed) {
            NO_LIMIT => None,
            limit => Some(self.take_slot(limit)?),
        };
        Some(self.traffic.begin(worker, slot))
    }

    pub(crate) fn take_slot(self: &Arc<Self>, limit: u32) -> Option<Slot> {
        let take = |taken| (taken < limit).then_some(taken + 1);
        self.taken.try_update(SeqCst, SeqCst, take).ok()?;
        Some(Slot::of(self))
    }

    /// Gives a free slot, if there is a limit, to the first request that waits for one; whether there was any.
    pub(crate) fn offer_room(self: &Arc<Self>) -> bool {
        let limit = self.limit.load(Relaxed);
        if limit == NO_LIMIT || !self.has_room() || !self.queue.awaits(self) {
            return false;
        }
        // Dropping it gives it to the first in line.
        self.take_slot(limit).map(drop).is_some()
    }

    /// Frees a slot, or hands it to the first request that waits for one.
    ///
    /// A request that waits has made that known before it looked for a slot a last time, and we look whether
    /// any waits after having freed one: one of the two sees the other.
    pub(super) fn give_back(self: &Arc<Self>) {
        loop {
            let limit = self.limit.load(SeqCst);
            let may_pass_on = limit != NO_LIMIT && self.taken.load(SeqCst) <= limit;
            if may_pass_on && self.queue.waiting_count() > 0 {
                match self.queue.hand_over(self, Slot::of(self)) {
                    Ok(()) => return,
                    Err(slot) => slot.forget(),
                }
            }
            self.taken.fetch_sub(1, SeqCst);
            if self.queue.waiting_count() == 0 || !may_pass_on {
                return;
            }
            if !self.queue.awaits(self) {
                return;
            }
            match self.take_slot(limit) {
                // Somebody else has it, and will give it back.
                None => return,
                // It is ours again, to be passed on: not by `drop`, which would begin anew.
                Some(slot) => slot.forget(),
            }
        }
    }
}
