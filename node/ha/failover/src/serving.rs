//! Finds out whether another node would serve a group's clients better than this one ([ADR 37]).
//!
//! ```text
//! outcomes, monitors ──► probes ──┐
//! listeners, routes, packet size ─┴─► failing here ──► asks the other nodes ──► compare ──► VRRP priority, BGP routes
//! ```
//!
//! Invariant: while nothing fails and no failover is planned, no member gets a connection and no node is asked about pools.
//!
//! [ADR 37]: ../../../../docs/adr/0037-health-by-outcomes.md

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ballast_model::diagnostic::{HaProblem, Hindrance, NodeHindrance};
use ballast_model::{Availability, Config, Diagnostic, VirtualServerSpec};
use ballast_vrrp::State;
use tokio::time::{MissedTickBehavior, interval};

use crate::engine::Command;
use crate::standing::pool_grace;
use crate::{Ha, Inner};

mod compare;
mod damping;
pub(crate) mod duplicates;
pub(crate) mod handshakes;
pub(crate) mod inbound;
mod needs;
mod neighbors;
pub(crate) mod packet_size;
mod peers;
mod probes;
pub(crate) mod routes;
pub(crate) mod target;
mod tenants;

use compare::{Advantage, Peer, Trade};
use damping::Damping;
use duplicates::Duplicates;
use handshakes::{Attempts, NextHop};
use inbound::Inbound;
use needs::{AllNeeds, Need};
use packet_size::Paths;
pub(crate) use peers::{SERVES, respond};
pub use probes::PoolSight;
use probes::{IDLE_TIME, Probes};
use tenants::Bystanders;

const INTERVAL: Duration = Duration::from_millis(250);
/// How long another node must have been better before this one yields. That is longer than two nodes can be apart in
/// noticing a fault or a recovery that they have in common.
const GRACE: Duration = Duration::from_secs(2);
/// A node counts as getting a group's traffic for this long after a failover, until the new owner has reported.
const ATTRACTS_AFTER: Duration = Duration::from_secs(2);
/// A node tests the pools for this long before a failback, which is enough to find a fault and compare it.
const FAILBACK_TEST_US: u64 = 5_000_000;
/// The longest extra failback delay that the state machine takes.
pub(crate) const FAILBACK_SUSPENDED: Duration = Duration::from_millis(u32::MAX as u64);
/// The shortest time between two announcements that recoveries cause.
const REANNOUNCE_PAUSE: Duration = Duration::from_secs(3);

/// What is known of this node and of the others.
#[derive(Debug, Default)]
pub(crate) struct Serving {
    probes: Probes,
    paths: Paths,
    inbound: Inbound,
    attempts: Attempts,
    /// The clients that got no reply over a route that another node does not share, and that route.
    misrouted: Vec<(IpAddr, NextHop)>,
    duplicates: Duplicates,
    /// Whether traffic has fallen, or a route or owner has just changed.
    may_miss_clients: bool,
    /// The problems of clients whose handshakes do not complete.
    unanswered: Vec<Diagnostic>,
    /// The warnings about listeners that no client has reached.
    blocked: Vec<Diagnostic>,
    /// What fails on this node.
    failing: BTreeSet<Need>,
    /// Whether something has recovered since the addresses were last announced for that reason, and when that was.
    has_recovered: bool,
    reannounced_at: Option<Instant>,
    /// The connections that had been accepted at the last turn, while a routing rule is missing.
    accepted_total: Option<u64>,
    /// By node ID.
    peers: BTreeMap<u64, Peer>,
    /// Worked out when it is first needed, for the configuration with that index.
    needs: Option<(u64, Arc<AllNeeds>)>,
    /// By group: since when another node has been better.
    worse_since: BTreeMap<String, Instant>,
    /// By group: why this node yields.
    hindrances: BTreeMap<String, Vec<Hindrance>>,
    /// By group: the node that it yields to.
    yielded_to: BTreeMap<String, String>,
    /// The groups that it serves nobody of, while the other nodes cannot be asked.
    abandoned: BTreeSet<String>,
    /// Those of them that it must not own, because another host has their addresses.
    withdrawn: BTreeSet<String>,
    /// The groups that it leaves to a node in maintenance.
    relieved: BTreeSet<String>,
    /// By group: how the other teams fare while one team's pools fail here.
    bystanders: BTreeMap<String, Bystanders>,
    /// By VRRP group.
    damping: BTreeMap<String, Damping>,
    /// The BGP groups among them whose routes stay, as least preferred.
    last_resort: BTreeSet<String>,
    problems: Vec<Diagnostic>,
    /// The BGP groups that routers have routes for.
    announced: BTreeSet<String>,
    /// By group: when another node last left it to this one.
    needed_at: BTreeMap<String, Instant>,
    /// The groups that it takes despite its maintenance, because a silent owner has given them up.
    rescued: BTreeSet<String>,
    /// By group: when its owner last asked this node to take it.
    chosen_at: BTreeMap<String, Instant>,
    /// By group: when this node last owned or announced it.
    attracted_at: BTreeMap<String, Instant>,
}

/// Why this node should not attract a BGP group's traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfit {
    /// It cannot reply to clients.
    NoRoute,
    /// Virtual servers fail here that another node can serve.
    VirtualServers,
    /// Some fail here, and no other node can be asked whether it serves them.
    LastResort,
}

impl Ha {
    /// Why this node should leave a BGP group's clients to the others.
    pub fn unfit_for(&self, group: &str) -> Option<Unfit> {
        let serving = self.0.serving();
        Some(match serving.hindrances.get(group)?.first()? {
            _ if serving.last_resort.contains(group) => Unfit::LastResort,
            Hindrance::NoDefaultRoute { .. }
            | Hindrance::NoSubnetRoute { .. }
            | Hindrance::NotForwarding { .. }
            | Hindrance::RepliesMisrouted { .. }
            | Hindrance::TrackedLost { .. } => Unfit::NoRoute,
            _ => Unfit::VirtualServers,
        })
    }

    /// Sets the BGP groups that routers have routes for. Other nodes yield only to a node that announces.
    pub fn set_announced(&self, groups: BTreeSet<String>) {
        self.0.serving().announced = groups;
    }

    /// Whether clients of a virtual server come to this node, and nothing that all of them need fails here.
    pub fn gets_and_serves(&self, name: &str, spec: &VirtualServerSpec) -> bool {
        let (snapshot, mut serving) = (self.0.snapshot.load(), self.0.serving());
        let config = &snapshot.state.config;
        let attracts = |group: &str| {
            self.0.state_of(group) == Some(State::Active)
                || serving.attracted_at.get(group).is_some_and(|at| at.elapsed() < ATTRACTS_AFTER)
        };
        // Whether clients of an address come here. None for a wildcard that no floating address leads to.
        let gets = |address: &IpAddr| {
            let groups = config.traffic_groups.iter().filter(|it| {
                // A BGP group beside a wildcard listener is often only for DNS.
                let is_candidate = it.spec.bgp.is_none() || !address.is_unspecified();
                it.spec.enabled && is_candidate && needs::listens_on(*address, &it.spec)
            });
            let gets = groups.map(|it| attracts(&it.name)).max();
            let gets = gets.or((!address.is_unspecified()).then_some(true))?;
            Some(gets && self.0.lost_route(address.is_ipv6()).is_none())
        };
        if spec.addresses.iter().filter_map(gets).max() == Some(false) {
            return false;
        }
        serving.failing.is_empty() || {
            let needs = serving.needs(snapshot.index, config);
            !needs.servers.get(name).is_some_and(|it| it.has_only(&serving.failing))
        }
    }
}

impl Inner {
    fn serving(&self) -> MutexGuard<'_, Serving> {
        self.serving.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_about_to_fail_back(&self) -> bool {
        let published = self.published.load();
        let mut left = published.groups.iter().filter_map(|it| it.view.failback_in_us);
        left.any(|it| (1..FAILBACK_TEST_US).contains(&it))
    }

    /// Recent clients, and listeners that have passed a test, up to these counts.
    pub(crate) fn known_to_work(
        &self,
        client_max_count: usize,
        listener_max_count: usize,
    ) -> (Vec<IpAddr>, Vec<SocketAddr>) {
        let serving = self.serving();
        let listeners = serving.inbound.passed().take(listener_max_count).collect();
        (serving.attempts.latest_clients(client_max_count), listeners)
    }

    /// Takes in the clients and listeners that have worked for the previous process.
    pub(crate) fn assume_worked(&self, clients: &[IpAddr], listeners: &[SocketAddr]) {
        let (snapshot, mut serving) = (self.snapshot.load(), self.serving());
        serving.attempts.observe(&[], clients, Instant::now());
        serving.inbound.assume_passed((snapshot.index, &snapshot.state.config), listeners);
    }

    /// Why this node yields to another, by group.
    pub(crate) fn serving_hindrances(&self) -> BTreeMap<String, Vec<Hindrance>> {
        let serving = self.serving();
        let mut all = serving.hindrances.clone();
        let unreachable = serving.inbound.hindrances(self).into_iter();
        for (group, hindrance) in unreachable.filter(|it| !serving.needed_at.contains_key(&it.0)) {
            all.entry(group).or_default().push(hindrance);
        }
        all
    }

    /// The groups that another node leaves to this one, because it cannot serve them.
    pub(crate) fn needed_groups(&self) -> BTreeSet<String> {
        let mut serving = self.serving();
        serving.needed_at.retain(|_, at| at.elapsed() < ATTRACTS_AFTER);
        serving.needed_at.keys().cloned().collect()
    }

    /// The groups that any other node should take, even one that is degraded.
    pub(crate) fn abandoned_groups(&self) -> BTreeSet<String> {
        let mut groups = self.serving().abandoned.clone();
        groups.extend(self.outranked_groups());
        groups
    }

    /// The groups whose clients this node would only take from another owner, which it cannot hear.
    pub(crate) fn withdrawn_groups(&self) -> BTreeSet<String> {
        self.serving().withdrawn.clone()
    }

    /// The problems that the comparison has found, apart from those that a group's status shows.
    pub(crate) fn serving_problems(&self) -> Vec<Diagnostic> {
        let serving = self.serving();
        let unreachable = serving.inbound.problems(self);
        let duplicates: Vec<_> = serving
            .duplicates
            .problems(&self.snapshot.load().state.config, &self.node_name)
            .collect();
        // The first that is found names the cause most precisely.
        let of_clients =
            [&duplicates, &unreachable, &serving.unanswered].into_iter().find(|it| !it.is_empty());
        [&serving.problems[..], of_clients.unwrap_or(&serving.blocked)].concat()
    }

    /// By group: how much longer this node waits before a failback, because it has failed soon after earlier ones, or because
    /// no node can reach it.
    pub(crate) fn failback_extras(&self) -> BTreeMap<String, Duration> {
        if self.is_unreachable() {
            let snapshot = self.snapshot.load();
            let groups = snapshot.state.config.vrrp_groups();
            return groups.map(|it| (it.name.clone(), FAILBACK_SUSPENDED)).collect();
        }
        let (serving, now) = (self.serving(), Instant::now());
        serving.damping.iter().map(|(group, it)| (group.clone(), it.failback_extra(now))).collect()
    }
}

/// Runs until the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut is_first = true;
    while inner.next_round(ticks.tick()).await {
        let snapshot = inner.snapshot.load_full();
        let config = &snapshot.state.config;
        let mut serving = inner.serving();
        if config.global_sites.is_empty() && config.traffic_groups.iter().all(|it| !it.spec.enabled)
        {
            *serving = Serving::default();
            continue;
        }
        let now = Instant::now();
        // A group must not fail back to a node that has started without a path to the members.
        let fails_back = || config.vrrp_groups().any(|it| it.spec.failback.enabled);
        serving.review_lost_rules(&inner, config, now);
        let is_in_doubt = serving.observe(&inner, now)
            | inner.is_about_to_fail_back()
            | peers::follow(&inner, &mut serving, now)
            | (std::mem::take(&mut is_first) && fails_back());
        if is_in_doubt {
            let needs = serving.needs(snapshot.index, config);
            needs.sample().for_each(|pool| serving.probes.doubt(pool));
        }
        peers::note_abandoned(&inner, &mut serving, config, now);
        serving.probe(&inner, (snapshot.index, config), now);
        serving.compare(&inner, (snapshot.index, config), now);
        let Serving { withdrawn, duplicates, abandoned, .. } = &mut *serving;
        withdrawn.extend(duplicates.groups().cloned());
        withdrawn.retain(|it| abandoned.contains(it));
    }
}

impl Serving {
    fn needs(&mut self, index: u64, config: &Config) -> Arc<AllNeeds> {
        self.needs.take_if(|(known, _)| *known != index);
        Arc::clone(&self.needs.get_or_insert_with(|| (index, Arc::new(AllNeeds::of(config)))).1)
    }

    /// Finds what fails on this node. Returns whether a pool has begun to fail.
    fn observe(&mut self, inner: &Inner, now: Instant) -> bool {
        self.probes.observe(|note| inner.view.pools(note), now);
        let pools = self.probes.failing().map(|it| Need::Pool(it.to_owned()));
        let listeners = inner.view.not_listening().into_iter().map(Need::Listener);
        let routes = [false, true].into_iter().filter(|it| inner.route_fault(*it).is_some());
        let routes = routes.map(|is_ipv6| Need::Route { is_ipv6 });
        let failing: BTreeSet<_> =
            pools.chain(listeners).chain(routes).chain(self.paths.losing(true)).collect();
        let is_news = failing.difference(&self.failing).any(|it| matches!(it, Need::Pool(_)));
        // Neighbors that were unreachable during a failover still send to the previous owner.
        self.has_recovered |= !self.failing.is_subset(&failing);
        if self.has_recovered && self.reannounced_at.is_none_or(|at| now - at >= REANNOUNCE_PAUSE) {
            (self.has_recovered, self.reannounced_at) = (false, Some(now));
            inner.command(Command::Announce);
        }
        self.failing = failing;
        let published = inner.published.load();
        self.damping.retain(|name, _| published.groups.iter().any(|it| it.name == *name));
        for group in &published.groups {
            let owns = group.view.state == State::Active;
            let is_needed = self.needed_at.contains_key(&group.name);
            self.damping
                .entry(group.name.clone())
                .or_default()
                .note_ownership(owns, is_needed, now);
        }
        let owned = published.groups.iter().filter(|it| it.view.state == State::Active);
        self.attracted_at.retain(|_, at| now.duration_since(*at) < ATTRACTS_AFTER);
        for group in owned.map(|it| &it.name).chain(&self.announced) {
            self.attracted_at.insert(group.clone(), now);
        }
        is_news
    }

    /// Starts the probes that are due.
    fn probe(&mut self, inner: &Arc<Inner>, (index, config): (u64, &Config), now: Instant) {
        let due = self.probes.due(now);
        if due.is_empty() {
            return;
        }
        let needs = self.needs(index, config);
        for pool in due {
            if !needs.probed.contains(&pool) {
                self.probes.finish(&pool, None, now);
                continue;
            }
            let inner = Arc::clone(inner);
            inner.tasks.clone().spawn(async move {
                let reached = inner.stop.run_until_cancelled(inner.view.reaches(&pool)).await;
                inner.serving().probes.finish(&pool, reached.flatten(), Instant::now());
            });
        }
    }

    /// Compares this node with the others, for each group.
    fn compare(&mut self, inner: &Inner, (index, config): (u64, &Config), now: Instant) {
        let (worse_since, before) =
            (std::mem::take(&mut self.worse_since), std::mem::take(&mut self.hindrances));
        let (relieved, mut bystanders) =
            (std::mem::take(&mut self.relieved), std::mem::take(&mut self.bystanders));
        self.problems.clear();
        let last_resort = std::mem::take(&mut self.last_resort);
        self.yielded_to.clear();
        self.abandoned.clear();
        if self.failing.is_empty() {
            return;
        }
        let (needs, node, published) =
            (self.needs(index, config), &inner.node_name, inner.published.load());
        self.chosen_at.retain(|_, at| now.saturating_duration_since(*at) < ATTRACTS_AFTER);
        let lost_routes = [false, true].map(|it| inner.lost_route(it));
        let mut routes: Vec<_> = lost_routes.iter().flatten().cloned().collect();
        let (mut shown, mut pools) = (Vec::new(), BTreeMap::new());
        let had_route = |is_ipv6: bool| lost_routes[usize::from(is_ipv6)].is_some();
        for group in
            config.traffic_groups.iter().filter(|it| it.spec.enabled && it.spec.may_run_on(node))
        {
            // A new owner does not know yet which pools are idle.
            let is_settled = published.groups.iter().any(|it| {
                it.name == group.name && Duration::from_micros(it.view.state_lasts_us) >= IDLE_TIME
            });
            let is_used = |pool: &str| {
                let is_idle = self.probes.is_idle(pool, now);
                (!is_idle || is_settled && needs.probed.contains(pool)).then_some(!is_idle)
            };
            let Some(needs) = needs.groups.get(&group.name) else { continue };
            let is_bgp = group.spec.bgp.is_some();
            let attracts = is_bgp || inner.state_of(&group.name) == Some(State::Active);
            let (failing, is_relieved) = (&self.failing, relieved.contains(&group.name));
            let trade = (attracts && !is_bgp).then_some(Trade { is_used: &is_used });
            let is_chosen = self.chosen_at.contains_key(&group.name);
            let own = compare::Own {
                group: &group.name,
                needs,
                failing,
                attracts,
                is_relieved,
                trade,
                is_chosen,
            };
            // A least preferred route still gets the clients if no node has a better one.
            let is_fallback = (last_resort.contains(&group.name)
                || is_in_maintenance(config, node))
                && !self.peers.values().any(|it| it.report.groups.contains(&group.name));
            if attracts && (!is_bgp || is_fallback || self.announced.contains(&group.name)) {
                self.problems.extend(cut_off(&own, node, &lost_routes));
            }
            let others = self.peers.values().filter(|it| group.spec.may_run_on(&it.name));
            let Some(advantage) = compare::best(&own, others.clone(), had_route) else {
                // Each node lacks something, so the operator has to choose.
                for peer in others.filter(|it| attracts && !it.report.failing.is_subset(failing)) {
                    let served = failing
                        .intersection(&peer.report.served)
                        .filter(|it| needs.all.contains_key(it));
                    pools.extend(
                        served.filter_map(Need::pool).map(|it| (it.to_owned(), peer.name.clone())),
                    );
                }
                continue;
            };
            let since = worse_since.get(&group.name).copied().unwrap_or(now);
            self.worse_since.insert(group.name.clone(), since);
            let has_lasted = now.duration_since(since) >= self.grace(config, &advantage);
            let hindrances = hindrances(inner, &advantage);
            let other = || advantage.node.to_owned();
            if has_lasted && advantage.is_confirmed {
                routes.extend(large_packets(&advantage));
                pools.extend(advantage.pools().map(|pool| (pool.to_owned(), other())));
                routes.extend(advantage.routes().filter_map(|it| inner.route_fault(it)));
            }
            if !advantage.can_take {
                continue;
            }
            let wait = self.damping.get(&group.name).map(|it| it.wait(since)).unwrap_or_default();
            // No route fault follows a group.
            let is_damped = now - since < wait
                && !before.contains_key(&group.name)
                && advantage.routes().next().is_none();
            // A standby that steps back moves nothing, so it does that for one team too.
            let harms_others = attracts && needs.would_harm_others(&advantage.gain) && {
                let others = bystanders.remove(&group.name).unwrap_or_default();
                let others = self.bystanders.entry(group.name.clone()).or_insert(others);
                !others.fail_too(needs, &advantage.gain, &inner.view.pool_outcomes())
            };
            if group.spec.tracking.automatic && !is_damped && !harms_others {
                // A standby steps back at once, so that it never takes a group that it cannot serve.
                if has_lasted || !attracts || before.contains_key(&group.name) {
                    shown.extend(hindrances.iter().filter(|_| !is_bgp).cloned());
                    self.hindrances.insert(group.name.clone(), hindrances);
                    self.yielded_to.insert(group.name.clone(), other());
                    let is_relief =
                        advantage.is_last_resort && is_in_maintenance(config, advantage.node);
                    self.relieved.extend(is_relief.then(|| group.name.clone()));
                    let is_abandoned = !advantage.is_confirmed && own.should_withdraw(&advantage);
                    self.abandoned.extend(is_abandoned.then(|| group.name.clone()));
                    self.damping
                        .get_mut(&group.name)
                        .into_iter()
                        .for_each(|it| it.note_yield(since, now));
                    self.last_resort
                        .extend((!own.should_withdraw(&advantage)).then(|| group.name.clone()));
                }
            } else if has_lasted && advantage.is_confirmed && attracts && !is_bgp {
                let is_held = is_damped && group.spec.tracking.automatic;
                let advice = HaProblem::FailoverAdvised {
                    group: group.name.clone(),
                    node: node.clone(),
                    other: other(),
                    is_one_team: harms_others,
                    held_s: if is_held { (since + wait - now).as_secs() + 1 } else { 0 },
                };
                self.problems.push(advice.into());
            }
        }
        for fault in routes {
            if !shown.contains(&fault) {
                self.problems.push(fault.clone().into());
                shown.push(fault);
            }
        }
        self.problems.extend(pools.into_iter().map(|(pool, other)| {
            Diagnostic::from(HaProblem::PoolFailsOnNode { pool, node: node.clone(), other })
        }));
    }

    /// Monitors on two nodes are further apart than probes.
    fn grace(&self, config: &Config, advantage: &Advantage<'_>) -> Duration {
        let of_need = |need: &&Need| match need {
            Need::Pool(pool) if !self.probes.is_unreachable(pool) => {
                GRACE.max(pool_grace(config, pool))
            }
            _ => GRACE,
        };
        advantage.gain.iter().map(of_need).min().unwrap_or(GRACE)
    }
}

fn is_in_maintenance(config: &Config, node: &str) -> bool {
    config.nodes.get(node).is_some_and(|it| it.spec.availability == Availability::Maintenance)
}

/// What fails on this node and not on the better one, the routes first.
fn hindrances(inner: &Inner, advantage: &Advantage<'_>) -> Vec<Hindrance> {
    let pool_count = advantage.pools().count();
    let has_listeners = advantage.gain.iter().any(|it| matches!(it, Need::Listener(_)));
    let routes = advantage.routes().filter_map(|it| inner.route_fault(it));
    routes
        .chain(large_packets(advantage))
        .chain((pool_count > 0).then_some(Hindrance::PoolsFailing { pool_count }))
        .chain(has_listeners.then_some(Hindrance::ListenersFailing {}))
        .collect()
}

/// The paths that lose full-size packets here and not on the better node.
fn large_packets(advantage: &Advantage<'_>) -> impl Iterator<Item = Hindrance> + use<> {
    let paths = advantage.gain.iter().filter_map(|it| match it {
        Need::LargePackets(path) => Some(matches!(**path, Need::Pool(_))),
        _ => None,
    });
    paths
        .collect::<BTreeSet<_>>()
        .into_iter()
        .map(|to_members| Hindrance::LargePacketsLost { to_members })
}

/// The faults that make a group's clients fail on this node without being counted. The cluster's status adds who they are.
fn cut_off(
    own: &compare::Own<'_, '_>,
    node: &str,
    lost_routes: &[Option<Hindrance>; 2],
) -> Vec<Diagnostic> {
    let (mut causes, mut pools) = (Vec::new(), Vec::new());
    for need in own.failing.iter().filter(|it| own.needs.all.contains_key(it)) {
        match need {
            Need::Route { is_ipv6 } => causes.extend(lost_routes[usize::from(*is_ipv6)].clone()),
            Need::LargePackets(path) => match &**path {
                Need::Pool(pool) => pools.push(pool.clone()),
                _ => causes.push(Hindrance::LargePacketsLost { to_members: false }),
            },
            Need::Listener(_) | Need::Pool(_) => {}
        }
    }
    let of_pools =
        (!pools.is_empty()).then_some((Hindrance::LargePacketsLost { to_members: true }, pools));
    let problems =
        causes.into_iter().map(|it| (it, Vec::new())).chain(of_pools).map(|(cause, pools)| {
            let causes = vec![NodeHindrance { node: node.to_owned(), cause: cause.into() }];
            let (group, virtual_servers, sites) = (own.group.to_owned(), Vec::new(), Vec::new());
            HaProblem::ClientsCutOff { group, virtual_servers, sites, pools, causes }.into()
        });
    problems.collect()
}
