//! Decides when to connect to a pool's members, to find out whether this node can reach them. A standby has no traffic to
//! judge by, so both sides of a comparison use this same test. Pure.
//!
//! Invariant: a pool whose members respond is not probed, unless some node has a reason to doubt it.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// A pool is in doubt when a request has waited this long, and no member has responded to anything.
const SILENCE: Duration = Duration::from_secs(1);
/// Failed probes in a row that make a pool unreachable.
const FALL_COUNT: u32 = 2;
/// After this many, the pause between probes is [`SLOW_PAUSE`].
const FAST_MAX_COUNT: u32 = 30;
const PAUSE: Duration = Duration::from_secs(1);
const SLOW_PAUSE: Duration = Duration::from_secs(5);
/// A node has stopped asking about a pool if it has not done so for this long.
const ASKED_LIFE: Duration = Duration::from_secs(3);
/// A pool is idle after this long without a client.
pub(super) const IDLE_TIME: Duration = Duration::from_secs(30);
const RUNNING_MAX_COUNT: usize = 32;

/// What the data plane knows of a pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolSight {
    /// Whether monitors, DNS or a missing route have left it without a member.
    pub is_down: bool,
    /// Requests and connections that were sent to its members.
    pub requests_total: u64,
    /// Whether some of them are in progress.
    pub is_busy: bool,
    /// When a member last responded, in ms since the Unix epoch.
    pub responded_at_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Probes {
    pools: HashMap<String, Watch>,
    round: u64,
}

#[derive(Debug, Default)]
struct Watch {
    sight: PoolSight,
    round: u64,
    /// When it last had a request or an open connection.
    used_at: Option<Instant>,
    /// Since when requests have had no response.
    waiting_since: Option<Instant>,
    is_doubted: bool,
    /// When another node first and last asked about it.
    asked: Option<(Instant, Instant)>,
    is_running: bool,
    probed_at: Option<Instant>,
    failed_count: u32,
    /// When a member last responded, or a probe last found no fault.
    verified_at: Option<Instant>,
}

impl Watch {
    fn is_due(&self, now: Instant) -> bool {
        let has_lasted = |since: Instant, time| now.duration_since(since) >= time;
        let pause = match (self.failed_count, self.asked) {
            _ if self.is_running => return false,
            (1..FALL_COUNT, _) => Duration::ZERO,
            (FAST_MAX_COUNT.., _) if !self.is_doubted => SLOW_PAUSE,
            (FALL_COUNT.., _) => PAUSE,
            _ if self.is_doubted => PAUSE,
            // Slow requests alone must not cause many connections.
            _ if self.waiting_since.is_some_and(|it| has_lasted(it, SILENCE)) => 3 * PAUSE,
            (_, Some((first, _))) if !self.sight.is_down => {
                (now.duration_since(first) / 10).clamp(PAUSE, SLOW_PAUSE)
            }
            _ => return false,
        };
        self.probed_at.is_none_or(|at| has_lasted(at, pause))
    }

    fn verify(&mut self, now: Instant) {
        (self.failed_count, self.waiting_since, self.verified_at) = (0, None, Some(now));
    }
}

impl Probes {
    /// Takes in every pool that `visit` passes to its argument, and forgets the others.
    pub(super) fn observe(
        &mut self,
        visit: impl FnOnce(&mut dyn FnMut(&str, PoolSight)),
        now: Instant,
    ) {
        self.round += 1;
        visit(&mut |name, sight| {
            let watch = match self.pools.get_mut(name) {
                Some(watch) => watch,
                None => self.pools.entry(name.to_owned()).or_default(),
            };
            let before = std::mem::replace(&mut watch.sight, sight);
            if sight.is_busy || sight.requests_total != before.requests_total {
                watch.used_at = Some(now);
            }
            if sight.responded_at_ms > before.responded_at_ms {
                watch.verify(now);
            } else if sight.requests_total > before.requests_total {
                watch.waiting_since.get_or_insert(now);
            }
            watch.is_doubted |=
                sight.is_down != before.is_down && (sight.is_down || watch.failed_count > 0);
            watch.asked.take_if(|(_, last)| now.duration_since(*last) > ASKED_LIFE);
            watch.round = self.round;
        });
        self.pools.retain(|_, watch| watch.round == self.round);
    }

    /// Has a pool probed soon.
    pub(super) fn doubt(&mut self, pool: &str) {
        self.pools.get_mut(pool).into_iter().for_each(|it| it.is_doubted = true);
    }

    /// Notes that a pool fails on another node. Returns whether that is news, and whether the pool has worked here since.
    pub(super) fn ask(&mut self, pool: &str, now: Instant) -> (bool, bool) {
        let Some(watch) = self.pools.get_mut(pool) else { return (false, false) };
        let (is_news, first) = (watch.asked.is_none(), watch.asked.map_or(now, |(first, _)| first));
        watch.asked = Some((first, now));
        let is_verified = watch.failed_count == 0 && watch.verified_at.is_some_and(|at| at > first);
        (is_news, is_verified && !watch.sight.is_down)
    }

    /// The pools to probe now. Call [`finish`](Self::finish) for each.
    pub(super) fn due(&mut self, now: Instant) -> Vec<String> {
        let room = RUNNING_MAX_COUNT
            .saturating_sub(self.pools.values().filter(|it| it.is_running).count());
        let mut due: Vec<_> = self.pools.iter_mut().filter(|(_, it)| it.is_due(now)).collect();
        // Pools that have long been dead must not delay the others.
        due.sort_by_key(|(_, it)| (it.failed_count >= FALL_COUNT, it.probed_at));
        let start = |(name, watch): (&String, &mut Watch)| {
            (watch.is_running, watch.is_doubted) = (true, false);
            name.clone()
        };
        due.into_iter().take(room).map(start).collect()
    }

    /// Takes in whether a member accepted a connection, or none if the pool cannot be probed.
    pub(super) fn finish(&mut self, pool: &str, is_reached: Option<bool>, now: Instant) {
        let Some(watch) = self.pools.get_mut(pool) else { return };
        (watch.is_running, watch.probed_at) = (false, Some(now));
        match is_reached {
            Some(false) => watch.failed_count = watch.failed_count.saturating_add(1),
            _ => watch.verify(now),
        }
    }

    pub(super) fn is_idle(&self, pool: &str, now: Instant) -> bool {
        self.pools.get(pool).and_then(|it| it.used_at).is_none_or(|at| now - at >= IDLE_TIME)
    }

    pub(super) fn is_unreachable(&self, pool: &str) -> bool {
        self.pools.get(pool).is_some_and(|it| it.failed_count >= FALL_COUNT)
    }

    /// The pools that are unreachable or down.
    pub(super) fn failing(&self) -> impl Iterator<Item = &str> {
        let failing =
            self.pools.iter().filter(|(_, it)| it.sight.is_down || it.failed_count >= FALL_COUNT);
        failing.map(|(name, _)| name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds in which a probe starts, and whether the pool fails in the end. `step` changes what is seen in each
    /// second, and returns the result of a probe.
    fn run(mut step: impl FnMut(u64, &mut PoolSight) -> bool) -> (Vec<u64>, bool) {
        let (start, mut probes, mut sight, mut probed) =
            (Instant::now(), Probes::default(), PoolSight::default(), Vec::new());
        for second in 0..10 {
            let (now, is_reached) = (start + Duration::from_secs(second), step(second, &mut sight));
            probes.observe(|note| note("a", sight), now);
            for pool in probes.due(now) {
                probed.push(second);
                probes.finish(&pool, Some(is_reached), now);
            }
        }
        (probed, probes.failing().next().is_some())
    }

    #[test]
    fn a_pool_is_probed_only_while_it_is_silent_or_unreachable() {
        let traffic = |responds_until: u64, reachable_from: u64| {
            run(|second, sight| {
                sight.requests_total += u64::from(second < 6);
                sight.responded_at_ms += u64::from(second < responds_until);
                second >= reachable_from
            })
        };
        assert_eq!(run(|_, _| false), (vec![], false));
        assert_eq!(traffic(10, 99), (vec![], false));
        assert_eq!(traffic(0, 0), (vec![1, 4, 7], false));
        assert_eq!(traffic(4, 99), (vec![5, 6, 7, 8, 9], true));
        assert_eq!(traffic(4, 8), (vec![5, 6, 7, 8], false));
    }

    #[test]
    fn a_node_vouches_only_for_what_it_has_tried_since_it_was_asked() {
        let (start, mut probes) = (Instant::now(), Probes::default());
        let sight = PoolSight { responded_at_ms: 1, ..PoolSight::default() };
        probes.observe(|note| note("a", sight), start);
        assert_eq!(probes.ask("a", start + PAUSE), (true, false));
        assert_eq!(probes.due(start + PAUSE), ["a"]);
        probes.finish("a", Some(true), start + 2 * PAUSE);
        assert_eq!(probes.ask("a", start + 2 * PAUSE), (false, true));
    }
}
