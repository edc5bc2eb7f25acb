//! Slows down failbacks to a node that keeps failing, and failovers when a fault follows the group, as when members ban the
//! node that sends too much. Pure.
//!
//! Invariant: a node keeps a group that it cannot serve only if it got the group from a node that could not serve it either.

use std::time::{Duration, Instant};

/// A fault that appears this soon after a node has taken a group may have come with the group.
const SOON: Duration = Duration::from_secs(20);
/// How often in a row a node gives a group up at once for such a fault.
const FREE_COUNT: u32 = 3;
/// The first wait. It doubles each time.
const WAIT: Duration = Duration::from_secs(60);
const DOUBLING_MAX_COUNT: u32 = 4;
/// A node that has not owned the group for this long starts afresh.
const MEMORY: Duration = Duration::from_secs(1_800);

/// This node's recent history with one VRRP group.
#[derive(Debug, Default)]
pub(super) struct Damping {
    owned_since: Option<Instant>,
    /// How many times in a row it has yielded soon after taking the group, and when it last did.
    yielded: Option<(u32, Instant)>,
    has_yielded: bool,
    /// Whether it has the group because another node could not serve it.
    was_needed: bool,
}

impl Damping {
    pub(super) fn note_ownership(&mut self, owns: bool, is_needed: bool, now: Instant) {
        self.was_needed = owns && (self.was_needed || is_needed);
        self.owned_since = owns.then(|| self.owned_since.unwrap_or(now));
        self.has_yielded &= owns;
    }

    /// How much longer than usual the owner keeps the group, if another node has been better `since` then.
    pub(super) fn wait(&self, since: Instant) -> Duration {
        wait_after(self.count_before(since).filter(|_| self.was_needed))
    }

    /// How much longer than configured the node waits before a failback.
    pub(super) fn failback_extra(&self, now: Instant) -> Duration {
        wait_after(self.yielded.filter(|(_, at)| now - *at < MEMORY).map(|it| it.0))
    }

    /// Notes that the owner yields to a node that has been better `since` then.
    pub(super) fn note_yield(&mut self, since: Instant, now: Instant) {
        if self.owned_since.is_some() && !std::mem::replace(&mut self.has_yielded, true) {
            self.yielded = self.count_before(since).map(|count| (count + 1, now));
        }
    }

    /// None if the fault did not appear soon after a takeover.
    fn count_before(&self, since: Instant) -> Option<u32> {
        let recent = self.yielded.filter(|(_, at)| since.saturating_duration_since(*at) < MEMORY);
        (since.saturating_duration_since(self.owned_since?) < SOON)
            .then(|| recent.map_or(0, |it| it.0))
    }
}

fn wait_after(yield_count: Option<u32>) -> Duration {
    let extra_count = yield_count.and_then(|it| it.checked_sub(FREE_COUNT));
    extra_count.map_or(Duration::ZERO, |it| WAIT * (1 << it.min(DOUBLING_MAX_COUNT)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For each time as the owner, how long the node holds the group after its fault, and then delays the failback.
    fn waits_s(is_needed: bool) -> [(u64, u64); 7] {
        let (mut damping, mut now) = (Damping::default(), Instant::now());
        [5, 5, 5, 5, 5, 600, 5].map(|served_s| {
            damping.note_ownership(true, is_needed, now);
            let since = now + Duration::from_secs(served_s);
            let wait = damping.wait(since);
            now = since + wait;
            damping.note_yield(since, now);
            damping.note_ownership(false, false, now);
            (wait.as_secs(), damping.failback_extra(now).as_secs())
        })
    }

    #[test]
    fn a_fault_that_follows_the_group_moves_it_less_and_less_often() {
        assert_eq!(waits_s(true).map(|it| it.0), [0, 0, 0, 60, 120, 0, 0]);
    }

    #[test]
    fn a_node_that_keeps_failing_yields_at_once_and_fails_back_later_and_later() {
        assert_eq!(waits_s(false), [0, 0, 60, 120, 240, 0, 0].map(|it| (0, it)));
    }
}
