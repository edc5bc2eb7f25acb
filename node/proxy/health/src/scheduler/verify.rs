//! Checking a member on request, for a caller that must not rely on earlier results.
//!
//! The member keeps its health and its traffic meanwhile, so enabling a member that is enabled does no harm.
//!
//! Invariant: its status is not `up` until each monitor has passed `rise` checks in a row that began after the request.

use ballast_model::status::Health;
use tokio::time::Instant;

use super::{Scheduler, Target, WatchedMember};

/// The progress of one monitor.
pub(super) struct Verification {
    since: Instant,
    passed_count: u32,
    /// Whether the last check since the request failed.
    pub(super) has_failed: bool,
}

impl Verification {
    pub(super) fn new(since: Instant) -> Self {
        Self { since, passed_count: 0, has_failed: false }
    }
}

impl Scheduler {
    /// Checks the member at once. A probe in progress is not cancelled, so that repeated requests can't starve it.
    pub(crate) fn verify(&mut self, pool: &str, member: &str) {
        let members = self.pools.get(pool).into_iter().flat_map(|watched| &watched.members);
        let mut ids = Vec::new();
        for (_, member) in members.filter(|((name, _), _)| **name == *member) {
            member.state.notes.set_verifying(!member.targets.is_empty());
            ids.extend(&member.targets);
        }
        let since = Instant::now();
        for id in ids {
            let Some(target) = self.targets.get_mut(&id) else { continue };
            target.verification = Some(Verification::new(since));
            if target.under_way.is_none() {
                self.put_in_line(id, since);
            }
        }
    }

    /// Updates the member's status. Call it after its health is set.
    pub(super) fn publish_verification(&self, member: &WatchedMember) {
        let mut targets = member.targets.iter().filter_map(|id| self.targets.get(id));
        member.state.notes.set_verifying(targets.any(|target| target.verification.is_some()));
    }
}

impl Target {
    /// Counts the result that the health machine has just taken, of a probe that started at `begin`.
    pub(super) fn count_for_verification(&mut self, begin: Instant) {
        let Some(verification) = self.verification.as_mut().filter(|it| begin >= it.since) else {
            return;
        };
        let has_failed = self.machine.last_failed();
        verification.has_failed = has_failed;
        verification.passed_count = if has_failed { 0 } else { verification.passed_count + 1 };
        let is_down = has_failed && self.machine.health() == Health::Down;
        if is_down || verification.passed_count >= self.monitor.spec.rise {
            self.verification = None;
        }
    }
}
