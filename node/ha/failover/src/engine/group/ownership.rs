//! Identifies each period in which this node alone owns a group. Failover hooks run once for each.
//!
//! A period does not only begin with a transition. After a split brain, the other owner's hook has pointed the network
//! at the other node, and the owner that remains has been Active all along.

use std::time::Duration;

use ballast_vrrp::{State, Time};

/// How long the previous owner may still claim the group after a takeover, and how long a rival must be quiet to
/// count as gone: this many advertisement intervals, and at least [`QUIET_MIN`].
const QUIET_INTERVALS_COUNT: u32 = 3;
const QUIET_MIN: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Ownership {
    active_since: Option<Time>,
    /// When the last rival went.
    won_at: Option<Time>,
    /// When a rival counts as gone, unless it claims the group again.
    uncontested_at: Option<Time>,
}

impl Ownership {
    /// When the current period began; none unless the node is Active.
    pub(super) fn since(&self) -> Option<Time> {
        self.won_at.or(self.active_since)
    }

    /// Records the state after an input, and whether the input was another node's claim to own the group.
    pub(super) fn note(&mut self, state: State, is_contested: bool, interval_cs: u16, now: Time) {
        if state != State::Active {
            *self = Self::default();
            return;
        }
        let interval = Duration::from_millis(u64::from(interval_cs) * 10);
        let quiet = QUIET_MIN.max(QUIET_INTERVALS_COUNT * interval);
        let active_since = *self.active_since.get_or_insert(now);
        if is_contested && now.since(active_since) > quiet {
            self.uncontested_at = Some(now + quiet);
        }
    }

    /// Whether a rival has just gone.
    pub(super) fn tick(&mut self, now: Time) -> bool {
        let gone_at = self.uncontested_at.take_if(|at| *at <= now);
        self.won_at = gone_at.or(self.won_at);
        gone_at.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rival_that_goes_begins_a_new_period_and_the_previous_owner_does_not() {
        let at = |ms: u64| Time(ms * 1_000);
        let mut ownership = Ownership::default();
        ownership.note(State::Active, false, 20, at(0));
        ownership.note(State::Active, true, 20, at(200));
        assert!(!ownership.tick(at(5_000)));
        assert_eq!(ownership.since(), Some(at(0)));
        ownership.note(State::Active, true, 20, at(6_000));
        ownership.note(State::Active, true, 20, at(6_800));
        assert!(!ownership.tick(at(7_500)));
        assert!(ownership.tick(at(8_000)));
        assert_eq!(ownership.since(), Some(at(7_800)));
        ownership.note(State::Backup, false, 20, at(9_000));
        assert_eq!(ownership.since(), None);
    }
}
