//! Finds paths that drop full-size packets. Handshakes, health checks and small requests still succeed on such a path, so
//! nothing else shows it.
//!
//! Invariant: a firewall may drop large pings by design, so a loss counts only if they were answered before, or are on
//! another node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::time::{MissedTickBehavior, interval};

use super::needs::Need;
use super::neighbors::arp_echo;
use crate::Inner;
use crate::kernel::{Echo, echo};

const INTERVAL: Duration = Duration::from_millis(500);
const REPLY_LIMIT: Duration = Duration::from_millis(400);
/// Losses in a row that make a fault.
const FALL_COUNT: u32 = 3;
/// The pause between two routine tests of a path.
const PAUSE: Duration = Duration::from_millis(900);
/// A path that has answered no full-size ping in this many tests gets [`LONG_PAUSE`].
const TRIAL_COUNT: u32 = 30;
const LONG_PAUSE: Duration = Duration::from_secs(30);
/// How long a path is tested at every turn after another node has asked about it.
const ASKED_LIFE: Duration = Duration::from_secs(2);
/// Most paths that are tested at one turn, besides the routine ones.
const URGENT_MAX_COUNT: usize = 8;

/// What is known of each path, by the route or pool that it belongs to.
#[derive(Debug, Default)]
pub(super) struct Paths(BTreeMap<Need, Path>);

#[derive(Debug, Default)]
struct Path {
    /// The addresses that last answered a full-size ping, and when.
    passed: Option<(Vec<IpAddr>, Instant)>,
    tested_at: Option<Instant>,
    test_count: u32,
    asked_at: Option<Instant>,
    lost_count: u32,
    /// Whether the last test got any reply.
    has_replied: bool,
    /// Whether a gateway has ever answered a full-size ping, and whether it has answered a full-size ARP request.
    has_passed_by: [bool; 2],
    /// Whether the loss is known not to be by design.
    is_confirmed: bool,
}

impl Path {
    fn is_urgent(&self, now: Instant) -> bool {
        match self.lost_count {
            0 => self.asked_at.is_some_and(|at| now - at < ASKED_LIFE),
            count => count < FALL_COUNT || self.is_confirmed,
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        let pause =
            if self.passed.is_some() || self.test_count < TRIAL_COUNT { PAUSE } else { LONG_PAUSE };
        self.tested_at.is_none_or(|at| now - at >= pause)
    }
}

impl Paths {
    /// The paths to test now: the urgent ones, the routes, and the one pool that has waited longest.
    fn due(&mut self, all: &BTreeSet<Need>, now: Instant) -> Vec<Need> {
        if !self.0.keys().eq(all) {
            self.0 =
                all.iter().map(|it| (it.clone(), self.0.remove(it).unwrap_or_default())).collect();
        }
        let mut urgent: Vec<_> = self.0.iter().filter(|it| it.1.is_urgent(now)).collect();
        urgent.sort_by_key(|it| it.1.tested_at);
        urgent.truncate(URGENT_MAX_COUNT);
        let routine = || self.0.iter().filter(|it| !it.1.is_urgent(now) && it.1.is_due(now));
        let routes = routine().filter(|it| matches!(it.0, Need::Route { .. }));
        let pool =
            routine().filter(|it| matches!(it.0, Need::Pool(_))).min_by_key(|it| it.1.tested_at);
        urgent.into_iter().chain(routes).chain(pool).map(|it| it.0.clone()).collect()
    }

    /// Takes in a test. Returns whether the path has just gone silent.
    fn finish(&mut self, need: &Need, echoes: &[(IpAddr, Echo)], now: Instant) -> bool {
        let Some(path) = self.0.get_mut(need) else { return false };
        (path.tested_at, path.test_count) = (Some(now), path.test_count.saturating_add(1));
        let with =
            |echo| echoes.iter().filter(|it| it.1 == echo).map(|it| it.0).collect::<Vec<_>>();
        let (full, small) = (with(Echo::Full), with(Echo::Small));
        let has_replied = !full.is_empty() || !small.is_empty();
        if full.is_empty() && !small.is_empty() {
            path.lost_count = path.lost_count.saturating_add(1);
            path.is_confirmed |= path
                .passed
                .as_ref()
                .is_some_and(|(passed, _)| passed.iter().any(|it| small.contains(it)));
        } else {
            (path.lost_count, path.is_confirmed) = (0, false);
            path.passed = (!full.is_empty()).then_some((full, now)).or(path.passed.take());
        }
        std::mem::replace(&mut path.has_replied, has_replied) && !has_replied
    }

    /// Combines the results of a gateway's pings and ARP requests. A gateway that stops answering pings may ignore
    /// padded ARP requests too, so a loss of those then counts only if they have passed before.
    fn combine(&mut self, need: &Need, by_ping: Echo, by_arp: Echo) -> Echo {
        let Some(Path { has_passed_by: [ping, arp], .. }) = self.0.get_mut(need) else {
            return by_ping;
        };
        (*ping, *arp) = (*ping || by_ping == Echo::Full, *arp || by_arp == Echo::Full);
        if *ping && !*arp { by_ping } else { by_ping.max(by_arp) }
    }

    /// The paths that lose full-size packets, either for certain or possibly by design.
    pub(super) fn losing(&self, is_confirmed: bool) -> impl Iterator<Item = Need> {
        let losing = self
            .0
            .iter()
            .filter(move |(_, it)| it.lost_count >= FALL_COUNT && it.is_confirmed == is_confirmed);
        losing.map(|(need, _)| Need::LargePackets(Box::new(need.clone())))
    }

    /// Notes that the path loses full-size packets on another node. Returns whether they have just passed here.
    pub(super) fn ask(&mut self, need: &Need, now: Instant) -> bool {
        let Some(path) = self.0.get_mut(need) else { return false };
        path.asked_at = Some(now);
        path.lost_count == 0 && path.passed.as_ref().is_some_and(|(_, at)| now - *at < ASKED_LIFE)
    }

    /// Notes that full-size packets pass on another node.
    pub(super) fn confirm(&mut self, need: &Need) {
        self.0.get_mut(need).into_iter().for_each(|it| it.is_confirmed = it.lost_count > 0);
    }
}

/// Tests the paths until the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while inner.next_round(ticks.tick()).await {
        let due = {
            let (snapshot, mut serving) = (inner.snapshot.load(), inner.serving());
            let config = &snapshot.state.config;
            if !config.traffic_groups.iter().any(|it| it.spec.enabled && it.spec.tracking.automatic)
            {
                serving.paths = Paths::default();
                continue;
            }
            let needs = serving.needs(snapshot.index, config);
            serving.paths.due(&needs.pinged, Instant::now())
        };
        let tests = due.iter().map(async |need| {
            let pings = targets(&inner, need).into_iter().filter(|it| !it.ip().is_loopback());
            let echoes =
                join_all(pings.map(async |it| (it.ip(), test(&inner, need, it).await))).await;
            let mut serving = inner.serving();
            // A standby has no other sign that it has lost a pool without monitors.
            if let (true, Need::Pool(pool)) =
                (serving.paths.finish(need, &echoes, Instant::now()), need)
            {
                serving.probes.doubt(pool);
            }
        });
        inner.stop.run_until_cancelled(join_all(tests)).await;
    }
}

/// Pings the target. An IPv4 gateway that does not reply gets ARP requests instead.
async fn test(inner: &Inner, need: &Need, target: SocketAddr) -> Echo {
    let by_ping = echo(target, REPLY_LIMIT).await.unwrap_or(Echo::None);
    let (Need::Route { .. }, IpAddr::V4(gateway)) = (need, target.ip()) else { return by_ping };
    let by_arp = match inner.gateway_device(false).filter(|_| by_ping == Echo::None) {
        Some(device) => arp_echo(&device, gateway, REPLY_LIMIT).await.unwrap_or(Echo::None),
        None => Echo::None,
    };
    inner.serving().paths.combine(need, by_ping, by_arp)
}

fn targets(inner: &Inner, need: &Need) -> Vec<SocketAddr> {
    match need {
        Need::Pool(pool) => inner.view.some_members(pool),
        Need::Route { is_ipv6 } => inner.default_gateway(*is_ipv6).into_iter().collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_counts_only_if_full_size_packets_have_passed_here_or_pass_elsewhere() {
        let (need, address, start) =
            (Need::Pool("a".to_owned()), IpAddr::from([192, 0, 2, 1]), Instant::now());
        let after = |echoes: &[Echo]| {
            let mut paths = Paths::default();
            for (second, echo) in (0..).zip(echoes) {
                let now = start + Duration::from_secs(second);
                assert_eq!(paths.due(&[need.clone()].into(), now).len(), 1);
                paths.finish(&need, &[(address, *echo)], now);
            }
            paths
        };
        let counts = |paths: &Paths| [true, false].map(|it| paths.losing(it).count());
        let (full, small) = (Echo::Full, Echo::Small);
        assert_eq!(counts(&after(&[full, small, small, small])), [1, 0]);
        assert_eq!(counts(&after(&[full, small, small, full, small])), [0, 0]);
        assert_eq!(counts(&after(&[full, Echo::None, Echo::None, Echo::None])), [0, 0]);
        let mut by_design = after(&[small; 3]);
        assert_eq!(counts(&by_design), [0, 1]);
        by_design.confirm(&need);
        assert_eq!(counts(&by_design), [1, 0]);
    }

    #[test]
    fn lost_arp_requests_do_not_contradict_earlier_pings() {
        let (need, mut paths) = (Need::Route { is_ipv6: false }, Paths::default());
        paths.due(&[need.clone()].into(), Instant::now());
        let (full, small, none) = (Echo::Full, Echo::Small, Echo::None);
        let tests = [(none, small), (full, none), (none, small), (none, full), (none, small)];
        let results = tests.map(|(by_ping, by_arp)| paths.combine(&need, by_ping, by_arp));
        assert_eq!(results, [small, full, none, full, small]);
    }
}
