//! Checking a member again after it was re-enabled.
//!
//! Invariant: all targets of a member have the same epoch, and no result of a probe from an earlier epoch counts.

use std::time::Duration;

use ballast_balance::HealthMachine;
use ballast_model::status::Health;
use tokio::time::Instant;

use super::{Scheduler, Target, WatchedPool, settings};

/// Longest interval between the `rise` checks of a re-enabled member while they pass. Clients may be waiting for it.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

impl Scheduler {
    /// Cancels the probes of members that were re-enabled, discards their results, and probes them at once.
    pub(super) fn recheck(&mut self, watched: &WatchedPool, now_ms: u64) {
        for member in watched.members.values() {
            let epoch = member.state.health.epoch();
            for id in &member.targets {
                let target = self.targets.get_mut(id).filter(|target| target.epoch != epoch);
                let Some(target) = target else { continue };
                target.epoch = epoch;
                // A new target of a member that passed its checks long ago.
                if !member.state.admin.is_held() {
                    continue;
                }
                target.machine = HealthMachine::rechecking(settings(&target.monitor.spec), now_ms);
                if let Some(probe) = target.under_way.take() {
                    probe.abort();
                }
                self.put_in_line(*id, Instant::now());
            }
        }
    }
}

impl Target {
    /// The time from the start of the last probe to the next one. `has_result` is false if the probe could not be sent.
    pub(super) fn interval(&self, has_result: bool) -> Duration {
        let monitor = &self.monitor.spec;
        let interval_ms = match (self.machine.health(), self.machine.last_failed()) {
            (Health::Up, true) | (Health::Down, false) => monitor.transition_interval_ms,
            _ => None,
        };
        let down_ms = monitor.down_interval_ms.filter(|_| self.machine.health() == Health::Down);
        let interval =
            Duration::from_millis(interval_ms.or(down_ms).unwrap_or(monitor.interval_ms));
        let is_verifying = self.verification.as_ref().is_some_and(|it| !it.has_failed);
        let needs_more = has_result && (is_verifying || self.machine.health() == Health::Checking);
        if needs_more { interval.min(RECHECK_INTERVAL) } else { interval }
    }
}
