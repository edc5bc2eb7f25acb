//! Finds listeners on floating addresses that connections no longer reach, for example because of a firewall rule. The
//! owner sees nothing of such clients, so it asks another node to connect.
//!
//! Invariant: a firewall may shut out the other nodes by design, so a failure counts only if the same test has passed
//! before, and clients do not contradict it. Otherwise it is at most a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State as Extract;
use ballast_model::diagnostic::{HaProblem, Hindrance, NodeHindrance};
use ballast_model::{Config, Diagnostic, Transport};
use ballast_vrrp::State;
use futures_util::future::join_all;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::needs::listens_on;
use crate::Inner;
use crate::engine::Command;
use crate::kernel::accepts_syn;

mod clients;
mod own_routes;
mod stored;

use clients::Clients;

/// Path below `/peer/v1/`.
pub(crate) const CONNECTS: &str = "ha/connects";
const INTERVAL: Duration = Duration::from_secs(2);
/// Allows for one retransmission.
const CONNECT_LIMIT: Duration = Duration::from_millis(1_500);
const ASK_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a group that is dead on every node is tried on the next one.
const RETRY_TIME: Duration = Duration::from_secs(10);
/// Failures in a row that make a fault.
const FALL_COUNT: u32 = 3;
/// Most virtual servers that are tested at one turn.
const SERVER_MAX_COUNT: usize = 16;
/// Most listeners that are tested for one virtual server and group.
const LISTENER_MAX_COUNT: usize = 8;

/// A traffic group and a virtual server.
type Key = (String, String);

/// What is known of each virtual server on each group's addresses.
#[derive(Debug, Default)]
pub(super) struct Inbound {
    /// The index of the configuration that `servers` is for.
    index: Option<u64>,
    servers: BTreeMap<Key, Server>,
    /// Whether traffic has collapsed, and clients that were served before fail to connect.
    has_lost_clients: bool,
}

#[derive(Debug, Default)]
struct Server {
    /// An edit may restrict who can connect, so the listeners that passed must pass again.
    revision: u64,
    /// For each listener, the failures in a row since it last passed. None if it is not known to pass.
    failures: BTreeMap<SocketAddr, Option<u32>>,
    /// The listeners whose clients this node has dropped, whatever the test says.
    dropped: BTreeSet<SocketAddr>,
    tested_at: Option<Instant>,
    /// Whether `failures` is about this node's present time as the owner.
    is_current: bool,
    /// Whether the listeners last passed on another node, and have not passed here since.
    is_unproven: bool,
    /// The node that ran the last test.
    tested_by: String,
    clients: Clients,
    /// The tests in a row that a listener has failed which has never passed.
    untestable_count: u32,
}

impl Server {
    fn is_suspect(&self) -> bool {
        self.failures.values().any(|it| matches!(it, Some(1..)))
    }

    fn unreached(&self) -> impl Iterator<Item = SocketAddr> {
        let all = self.failures.iter();
        all.filter(|it| *it.1 >= Some(FALL_COUNT) || self.dropped.contains(it.0)).map(|it| *it.0)
    }

    /// Takes in a test. Returns whether clients get through although the other node does not.
    fn finish(&mut self, passed: &BTreeSet<SocketAddr>, accepted_total: u64, now: Instant) -> bool {
        // Before the first failure, clients may have connected just ahead of the fault.
        let is_ongoing = self.is_current && self.is_suspect();
        let has_clients = is_ongoing && self.clients.get_through(accepted_total, now);
        if !is_ongoing {
            self.clients.mark(accepted_total, now, self.is_current && !passed.is_empty());
        }
        // A fault from an earlier time as the owner must be confirmed twice. The node is healthy in between, so a planned
        // failover to it does not count as an operator's choice of a degraded node.
        let max_count = if self.is_current { u32::MAX } else { FALL_COUNT - 1 };
        self.is_current = true;
        for (listener, failures) in &mut self.failures {
            *failures = match passed.contains(listener) {
                true => Some(0),
                false => failures.map(|it| it.saturating_add(1).min(max_count)),
            };
        }
        self.is_unproven &= self.is_suspect();
        let has_untestable = self.failures.values().any(Option::is_none);
        self.untestable_count =
            if has_untestable { self.untestable_count.saturating_add(1) } else { 0 };
        has_clients && !self.failures.keys().any(|it| passed.contains(it))
    }

    fn forget_failures(&mut self) {
        self.failures.values_mut().for_each(|it| *it = it.filter(|count| *count == 0));
    }
}

impl Inbound {
    fn follow(&mut self, index: u64, config: &Config) {
        if self.index.replace(index) == Some(index) {
            return;
        }
        let mut before = std::mem::take(&mut self.servers);
        for group in config.vrrp_groups().filter(|it| it.spec.enabled && it.spec.tracking.automatic)
        {
            for server in config.virtual_servers.iter() {
                let spec = &server.spec;
                let is_proxied =
                    !spec.mode.forwards_packets() && spec.protocol.transport() == Transport::Tcp;
                if !spec.enabled
                    || !is_proxied
                    || !spec.addresses.iter().any(|it| listens_on(*it, &group.spec))
                {
                    continue;
                }
                let key = (group.name.clone(), server.name.clone());
                let mut known = before.remove(&key).unwrap_or_default();
                let floating = group.spec.addresses.iter().map(|it| it.address).filter(|address| {
                    spec.addresses.iter().any(|it| {
                        it == address || it.is_unspecified() && it.is_ipv4() == address.is_ipv4()
                    })
                });
                let listeners = floating.flat_map(|address| {
                    spec.ports.iter().map(move |port| SocketAddr::new(address, *port))
                });
                let is_kept = |count: &u32| *count > 0 || known.revision == server.revision;
                let with_failures = |it: SocketAddr| {
                    (it, known.failures.get(&it).copied().flatten().filter(is_kept))
                };
                known.failures = listeners.take(LISTENER_MAX_COUNT).map(with_failures).collect();
                known.revision = server.revision;
                self.servers.insert(key, known);
            }
        }
    }

    /// Takes in whether this node has lost its clients, and the listeners at which it drops them.
    pub(super) fn note_clients(
        &mut self,
        inner: &Inner,
        are_lost: bool,
        dropped: &BTreeSet<SocketAddr>,
    ) {
        self.has_lost_clients = are_lost || !dropped.is_empty();
        for ((group, _), server) in &mut self.servers {
            if !(dropped.is_empty() && server.dropped.is_empty()) && owns(inner, group) {
                server.dropped =
                    server.failures.keys().filter(|it| dropped.contains(it)).copied().collect();
            }
        }
    }

    /// The listeners that have passed a test before.
    pub(super) fn passed(&self) -> impl Iterator<Item = SocketAddr> {
        let all = self.servers.values().flat_map(|it| &it.failures);
        all.filter(|it| it.1.is_some()).map(|it| *it.0)
    }

    /// The listeners that keep failing their test, and have never passed it.
    pub(super) fn untestable(&self) -> BTreeSet<SocketAddr> {
        let servers = self.servers.values().filter(|it| it.untestable_count >= FALL_COUNT);
        servers.flat_map(|it| &it.failures).filter(|it| it.1.is_none()).map(|it| *it.0).collect()
    }

    /// Makes failures of these listeners count, although this process has not seen them pass.
    pub(super) fn assume_passed(&mut self, (index, config): (u64, &Config), passed: &[SocketAddr]) {
        self.follow(index, config);
        let all = self.servers.values_mut().flat_map(|it| &mut it.failures);
        for (_, failures) in all.filter(|it| passed.contains(it.0)) {
            failures.get_or_insert(0);
        }
    }

    /// Makes the failures of a group's listeners count against this node, although they have never passed.
    fn distrust(&mut self, group: &str) {
        for (_, server) in self.servers.iter_mut().filter(|it| it.0.0 == group) {
            server.is_unproven = true;
            server.failures.values_mut().for_each(|it| *it = it.or(Some(0)));
        }
    }

    /// Whether the last test of some listener has failed.
    pub(super) fn has_suspects(&self) -> bool {
        self.servers.values().any(|it| it.is_current && it.is_suspect())
    }

    /// The groups that this node owns, and whose unreachable listeners have cost it most of its clients.
    pub(super) fn dead_groups(&self, inner: &Inner) -> BTreeSet<String> {
        let faults =
            self.faults(|group, it| self.has_lost_clients && it.is_current && owns(inner, group));
        faults.into_keys().cloned().collect()
    }

    /// Whether this node's fault in a group is too old to keep it from an owner that serves nobody.
    pub(super) fn is_outdated(&self, group: &str) -> bool {
        let mut servers = self.servers.iter().filter(|it| it.0.0 == group);
        servers.all(|(_, it)| it.tested_at.is_none_or(|at| at.elapsed() >= RETRY_TIME))
    }

    /// Forgets the failures of a group's listeners, because they were not this node's fault.
    pub(super) fn excuse(&mut self, group: &str) {
        let servers = self.servers.iter_mut().filter(|it| it.0.0 == group);
        servers.for_each(|it| it.1.failures.values_mut().flatten().for_each(|count| *count = 0));
    }

    /// The servers to test now, those that are failing first. The others keep only a confirmed fault.
    fn due(&mut self, owns: impl Fn(&str) -> bool, is_testable: impl Fn(&Key) -> bool) -> Vec<Key> {
        let mut due = Vec::new();
        for (key, server) in &mut self.servers {
            if owns(&key.0) && is_testable(key) {
                due.push((!server.is_suspect(), server.tested_at, key));
                continue;
            }
            server.untestable_count = 0;
            let failures = server.failures.values_mut().flatten();
            failures.filter(|it| **it < FALL_COUNT).for_each(|it| *it = 0);
            server.is_current = owns(&key.0) && server.is_suspect();
        }
        due.sort_unstable();
        due.into_iter().take(SERVER_MAX_COUNT).map(|it| it.2.clone()).collect()
    }

    /// Without another node to run the test, only clients can show that a fault is over.
    fn trust_clients(&mut self, accepted: impl Fn(&str) -> u64) {
        for ((_, name), server) in self.servers.iter_mut().filter(|it| it.1.is_current) {
            if server.clients.get_through(accepted(name), Instant::now()) {
                server.forget_failures();
            }
        }
    }

    /// The virtual servers with unreachable listeners, and those listeners, by group.
    fn faults(&self, is_wanted: impl Fn(&str, &Server) -> bool) -> BTreeMap<&String, Fault<'_>> {
        let mut groups = BTreeMap::<_, Fault<'_>>::new();
        for ((group, name), server) in &self.servers {
            if server.unreached().next().is_some() && is_wanted(group, server) {
                let fault = groups.entry(group).or_default();
                fault.virtual_servers.push(name.clone());
                fault.addresses.extend(server.unreached().map(|it| it.to_string()));
                if server.dropped.is_empty() && !server.tested_by.is_empty() {
                    fault.tested_by = Some(&server.tested_by);
                }
            }
        }
        groups
    }

    /// One problem for each group that this node owns, and that has unreachable listeners.
    pub(super) fn problems(&self, inner: &Inner) -> Vec<Diagnostic> {
        let faults = self.faults(|group, server| server.is_current && owns(inner, group));
        let problems = faults.into_iter().map(|(group, fault)| {
            let Fault { virtual_servers, addresses, tested_by } = fault;
            let cause = of_owner(tested_by, addresses);
            let causes = vec![NodeHindrance { node: inner.node_name.clone(), cause: cause.into() }];
            let (group, sites, pools) = (group.clone(), Vec::new(), Vec::new());
            HaProblem::ClientsCutOff { group, virtual_servers, sites, pools, causes }.into()
        });
        problems.collect()
    }

    /// The groups that another node should own. Either this node had unreachable listeners when it last owned the group,
    /// or it has had them since it took the group from a node where they worked, or it serves hardly anyone.
    pub(super) fn hindrances(&self, inner: &Inner) -> BTreeMap<String, Hindrance> {
        let faults = self.faults(|group, it| {
            !owns(inner, group) || it.is_current && (it.is_unproven || self.has_lost_clients)
        });
        let hindrances = faults.into_iter().map(|(group, Fault { addresses, tested_by, .. })| {
            let (name, node) = (group.clone(), inner.node_name.clone());
            let hindrance = match owns(inner, group) {
                true => of_owner(tested_by, addresses),
                false => Hindrance::ListenersWereUnreachable { group: name, node, addresses },
            };
            (group.clone(), hindrance)
        });
        hindrances.collect()
    }
}

/// The unreachable listeners of one group.
#[derive(Default)]
struct Fault<'a> {
    virtual_servers: Vec<String>,
    addresses: Vec<String>,
    /// None if only clients have shown the fault.
    tested_by: Option<&'a str>,
}

fn of_owner(tested_by: Option<&str>, addresses: Vec<String>) -> Hindrance {
    match tested_by {
        Some(other) => Hindrance::ListenersUnreachable { other: other.to_owned(), addresses },
        None => Hindrance::ClientsUnanswered { addresses },
    }
}

fn owns(inner: &Inner, group: &str) -> bool {
    inner.state_of(group) == Some(State::Active)
}

/// Has this node's listeners tested until it stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Until the first configuration is applied, the stored faults would be discarded as those of deleted groups.
    while inner.snapshot.load().state.config.nodes.is_empty() {
        if inner.stop.run_until_cancelled(sleep(super::INTERVAL)).await.is_none() {
            return;
        }
    }
    let mut file = stored::File::load(&inner);
    while inner.stop.run_until_cancelled(ticks.tick()).await.is_some() {
        inner.stop.run_until_cancelled(test(&inner)).await;
        file.update(&inner).await;
    }
}

async fn test(inner: &Inner) -> Option<()> {
    let other = inner.peer_ids().into_iter().find(|id| inner.hears(*id));
    // A node that also has one of the addresses cannot test it, and would refuse to test the other groups too.
    let contested = other.map(|id| inner.groups_owned_by(id)).unwrap_or_default();
    let is_unreachable = inner.is_unreachable();
    let (due, listeners) = {
        let (snapshot, unbound, mut serving) =
            (inner.snapshot.load(), inner.view.not_listening(), inner.serving());
        let inbound = &mut serving.inbound;
        inbound.follow(snapshot.index, &snapshot.state.config);
        // A firewall that drops the other node's advertisements or connections may drop the clients too.
        let published = inner.published.load();
        let deaf = published
            .groups
            .iter()
            .filter(|it| is_unreachable || it.unheard.is_some() && it.view.state == State::Backup);
        deaf.for_each(|it| inbound.distrust(&it.name));
        let is_testable = |(group, server): &Key| {
            other.is_some() && !contested.contains(group) && !unbound.contains(server)
        };
        let due = inbound.due(|group| owns(inner, group), is_testable);
        if other.is_none() && inbound.servers.values().any(|it| it.is_current) {
            let accepted = inner.view.accepted_totals();
            inbound.trust_clients(|name| accepted.get(name).copied().unwrap_or_default());
        }
        let servers = due.iter().filter_map(|key| inbound.servers.get(key));
        let listeners: BTreeSet<_> = servers.flat_map(|it| it.failures.keys().copied()).collect();
        (due, listeners)
    };
    let (other, attached) = (other.filter(|_| !due.is_empty())?, inner.attached.load_full()?);
    let peers = attached.store.peers();
    let call =
        peers.call::<_, Option<BTreeSet<SocketAddr>>>(other, CONNECTS, &listeners, ASK_TIMEOUT);
    let passed = attached.stop.run_until_cancelled(call).await?.ok()??;
    let (accepted, tested_by) = (inner.view.accepted_totals(), inner.named(other));
    let mut serving = inner.serving();
    let mut is_shut_out = false;
    for key in due {
        let Some(server) = serving.inbound.servers.get_mut(&key) else { continue };
        is_shut_out |= server.finish(
            &passed,
            accepted.get(&key.1).copied().unwrap_or_default(),
            Instant::now(),
        );
        (server.tested_at, server.tested_by) = (Some(Instant::now()), tested_by.clone());
    }
    // The same rule probably keeps that node from the virtual servers that have no clients just now.
    if is_shut_out {
        serving.inbound.servers.values_mut().for_each(Server::forget_failures);
    }
    // Another host may have claimed the address.
    if serving.inbound.has_suspects() {
        inner.command(Command::Announce);
    }
    Some(())
}

/// Tells the owner which of these listeners this node can connect to. None if the test says nothing about the owner.
pub(crate) async fn respond(
    Extract(inner): Extract<Arc<Inner>>,
    Json(listeners): Json<BTreeSet<SocketAddr>>,
) -> Json<Option<BTreeSet<SocketAddr>>> {
    let snapshot = inner.snapshot.load_full();
    let config = &snapshot.state.config;
    let floating: BTreeSet<_> =
        config.vrrp_groups().flat_map(|it| &it.spec.addresses).map(|it| it.address).collect();
    // Around a failover, this node may have the address too, and then connects to itself.
    let is_local = || {
        let published = inner.published.load();
        let held = published.groups.iter().flat_map(|it| it.held.iter().copied());
        let assigned = published.devices.iter().flat_map(|it| &it.addresses).map(|it| it.address);
        held.chain(assigned).any(|address| listeners.iter().any(|it| it.ip() == address))
    };
    let was_local = is_local();
    let tests = listeners
        .iter()
        .copied()
        .filter(|it| floating.contains(&it.ip()))
        .take(SERVER_MAX_COUNT * LISTENER_MAX_COUNT)
        .map(async |it| accepts_syn(it, CONNECT_LIMIT).await.then_some(it));
    let passed: BTreeSet<_> = join_all(tests).await.into_iter().flatten().collect();
    let failed =
        listeners.difference(&passed).map(SocketAddr::ip).filter(|it| floating.contains(it));
    let devices = Arc::clone(&inner.published.load().devices);
    let has_routes = own_routes::lead_to(failed.collect(), &devices).await;
    // A firewall that drops the owner's advertisements probably drops its replies to this test too.
    let is_impaired = inner
        .published
        .load()
        .groups
        .iter()
        .any(|it| it.layout.is_impaired() || it.unheard.is_some());
    if was_local
        || is_local()
        || is_impaired
        || !has_routes
        || [false, true].into_iter().any(|it| inner.lost_route(it).is_some())
    {
        return Json(None);
    }
    // If this node takes the group over, the same listeners must be reachable here.
    let mut serving = inner.serving();
    serving.inbound.follow(snapshot.index, config);
    let servers = serving.inbound.servers.values_mut();
    for server in servers.filter(|it| it.failures.keys().any(|it| listeners.contains(it))) {
        for (_, failures) in server.failures.iter_mut().filter(|it| passed.contains(it.0)) {
            failures.get_or_insert(0);
        }
        server.is_unproven =
            server.failures.iter().all(|it| it.1.is_none() || passed.contains(it.0));
    }
    Json(Some(passed))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The unreachable ports after these tests. Each has the ports that pass, and the connections accepted so far.
    fn unreached_after(tests: &[(&[u16], u64)]) -> Vec<u16> {
        let listener = |port: &u16| SocketAddr::from(([192, 0, 2, 1], *port));
        let failures = [80, 443].iter().map(|it| (listener(it), None)).collect();
        let mut server = Server { failures, ..Server::default() };
        let mut now = Instant::now();
        for (ports, accepted_total) in tests {
            now += INTERVAL;
            if server.finish(&ports.iter().map(listener).collect(), *accepted_total, now) {
                server.forget_failures();
            }
        }
        server.unreached().map(|it| it.port()).collect()
    }

    #[test]
    fn a_listener_is_unreachable_only_if_it_has_passed_and_no_client_contradicts_that() {
        const NONE: [u16; 0] = [];
        let both: &[u16] = &[80, 443];
        assert_eq!(unreached_after(&[(both, 1), (&[], 5), (&[], 5), (&[], 5)]), [80, 443]);
        assert_eq!(unreached_after(&[(both, 1), (&[], 5), (&[], 5), (&[], 5), (both, 5)]), NONE);
        assert_eq!(unreached_after(&[(&[], 0), (&[], 0), (&[], 0), (&[], 0)]), NONE);
        // Only the other node is shut out.
        assert_eq!(
            unreached_after(&[(both, 1), (&[], 1), (&[], 2), (&[], 2), (&[], 2), (&[], 2)]),
            NONE
        );
        // Of many clients, only an uptime check still gets through.
        let busy = [(both, 0), (both, 100), (&[], 150), (&[], 151), (&[], 152), (&[], 153)];
        assert_eq!(unreached_after(&busy), [80, 443]);
        // The clients may all be those of the other port.
        assert_eq!(unreached_after(&[(both, 1), (&[80], 2), (&[80], 3), (&[80], 4)]), [443]);
    }
}
