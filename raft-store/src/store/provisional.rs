//! Automatic rollback: the leader reverts changes that are not confirmed in time.
//!
//! Invariant: other nodes' clocks do not matter while this node runs. It counts from when it saw the change applied,
//! and uses the wall clock only for changes that were already in its log at startup.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::limits::CONFIRM_WITHIN_MAX_MS;
use ballast_model::{Command, Origin, Outcome, ProvisionalChange, Rejection};
use tokio::time::{Instant, sleep_until};

use super::Store;
use super::status::leads_with_quorum;

/// Retry interval for an overdue change, if this node is not the leader or the rollback failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The rollback deadline of each unconfirmed change, by index.
#[derive(Default)]
pub(super) struct Deadlines(Mutex<BTreeMap<u64, Instant>>);

impl Deadlines {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the deadlines to match `waiting`. Changes up to `stored_index` were already in the log at startup.
    fn follow(&self, waiting: &[Arc<ProvisionalChange>], stored_index: u64) {
        let mut deadlines = self.lock();
        deadlines.retain(|index, _| waiting.iter().any(|change| change.index == *index));
        for change in waiting {
            deadlines.entry(change.index).or_insert_with(|| {
                let within_ms = change.confirm_within_ms.min(CONFIRM_WITHIN_MAX_MS);
                let left_ms = match change.index <= stored_index {
                    true => left_by_clock_ms(change.at_ms, within_ms, now_ms()),
                    false => within_ms,
                };
                Instant::now() + Duration::from_millis(left_ms)
            });
        }
    }

    fn due(&self) -> Vec<u64> {
        let (deadlines, now) = (self.lock(), Instant::now());
        deadlines.iter().filter(|(_, at)| **at <= now).map(|(index, _)| *index).collect()
    }

    fn next(&self) -> Option<Instant> {
        self.lock().values().min().copied()
    }
}

/// Returns how much of `within_ms` is left since `at_ms`. The result never exceeds `within_ms`, even with clock skew.
fn left_by_clock_ms(at_ms: u64, within_ms: u64, now_ms: u64) -> u64 {
    at_ms.saturating_add(within_ms).saturating_sub(now_ms).min(within_ms)
}

impl Store {
    /// Returns the time left to confirm a change by this node's timer, or `None` if it is not awaiting confirmation.
    pub fn confirmable_for(&self, change: u64) -> Option<Duration> {
        let at = self.0.deadlines.lock().get(&change).copied()?;
        Some(at.saturating_duration_since(Instant::now()))
    }

    /// Rolls back changes that are not confirmed in time, whenever this node is the leader.
    pub(super) async fn undo_unconfirmed(self, stored_index: u64) {
        let mut snapshots = self.watch();
        let mut logged = BTreeSet::new();
        loop {
            let waiting = snapshots.borrow_and_update().state.cluster.provisional.clone();
            self.0.deadlines.follow(&waiting, stored_index);
            let due = self.0.deadlines.due();
            let next = match due.is_empty() {
                true => self.0.deadlines.next(),
                false => Some(Instant::now() + RETRY_INTERVAL),
            };
            if leads_with_quorum(&self.metrics()) {
                for change in due {
                    self.undo(change, &mut logged).await;
                }
            }
            tokio::select! {
                changed = snapshots.changed() => if changed.is_err() { return },
                () = reached(next) => {}
                () = self.0.stop.cancelled() => return,
            }
        }
    }

    /// Rolls back a change. `logged` holds the changes whose failure was already logged, so that each is logged once.
    async fn undo(&self, change: u64, logged: &mut BTreeSet<u64>) {
        let origin = Origin { actor: format!("node/{}", self.node_name()), ..Origin::default() };
        let body = self.snapshot().state.undo_command(change, None);
        let note = Some(format!("change {change} was not confirmed in time"));
        let command = Command { origin, at_ms: now_ms(), idempotency: None, note, body };
        match self.propose(command).await {
            Ok(Outcome::Applied { index, .. }) => {
                tracing::warn!(
                    change,
                    index,
                    "rolled back a change that was not confirmed in time"
                );
            }
            // The change was confirmed or rolled back concurrently.
            Ok(
                Outcome::Replayed { .. }
                | Outcome::Rejected { rejection: Rejection::NotWaiting { .. } },
            ) => {}
            Ok(Outcome::Rejected { rejection }) => {
                if logged.insert(change) {
                    let why = rejection.in_full();
                    tracing::error!(change, why, "cannot roll back an unconfirmed change");
                }
            }
            Err(error) => tracing::debug!(change, %error, "cannot roll back a change yet"),
        }
    }
}

/// Completes at `at`, or never if it is `None`.
async fn reached(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
