//! Finds clients whose TCP handshakes do not complete or whose responses do not arrive, whatever the cause. No outcome shows
//! either.
//!
//! ```text
//! traffic falls,      ──► watch the SYNs ──► known clients get no reply ──► reported
//! or a route changes                                  ├─► another node has another route to them ──► a route fault
//!                                                     └─► this machine drops their SYNs ──► unreachable listeners
//!                                        └─► anyone gets none, and no client has ever connected ──► a warning
//! ```
//!
//! Invariant: while traffic flows as usual, no packet is looked at.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_model::diagnostic::{HaProblem, Hindrance, NodeHindrance, Severity};
use ballast_model::{Config, Diagnostic, Transport, VirtualServerSpec};
use ballast_netlink::{Handshake, handshake};
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval};

use super::Serving;
use crate::Inner;
use crate::kernel::{Syn, SynTap};

mod attempts;
mod misrouted;
mod replies;
mod stalls;
mod unproven;

pub(super) use attempts::Attempts;
pub(super) use replies::NextHop;
use replies::next_hops;
pub(crate) use replies::{CLIENTS, respond};
use stalls::Stalls;
use unproven::Unproven;

const INTERVAL: Duration = Duration::from_millis(500);
/// Most clients whose routes are compared.
const CLIENT_MAX_COUNT: usize = 16;
/// Traffic has collapsed at this share of the usual rate.
const QUIET_SHARE: f64 = 0.25;
/// At this share, some clients may be missing.
const LOW_SHARE: f64 = 0.75;
/// A client is new for this long after it has connected.
const NEW_TIME: Duration = Duration::from_secs(10);
/// The weight of one turn in the current rate and in the usual rate.
const SMOOTHING: [f64; 2] = [0.3, 0.01];
/// How long the SYNs are watched after a turn with little traffic.
const WATCH_TIME: Duration = Duration::from_secs(10);
/// How long the SYNs are watched, whatever the traffic, after the node has got or lost a group, or its route to a client has changed.
const CHANGE_TIME: Duration = Duration::from_secs(30);
/// The same after a listener has been added. Its first client may take a while to come.
const NEW_LISTENER_TIME: Duration = Duration::from_secs(600);

/// What the task keeps between its turns.
#[derive(Default)]
struct Watcher {
    received_total: Option<u64>,
    /// The current and the usual number of bytes that clients send in one turn.
    rates: [f64; 2],
    quiet_at: Option<Instant>,
    /// The groups whose traffic comes here.
    groups: BTreeSet<String>,
    /// The groups that it has given up, and when it did so or last saw their clients arrive.
    given_up: BTreeMap<String, Instant>,
    /// Some recent clients, oldest first, and their next hops at the last turn.
    routes: Vec<(IpAddr, NextHop)>,
    changed_at: Option<Instant>,
    tap: Option<SynTap>,
    stalls: Stalls,
    unproven: Unproven,
    /// The listeners, and the index of the configuration that has them.
    listeners: (u64, Listeners),
    listener_added_at: Option<Instant>,
    /// Whether the last turn has reported clients. Only the SYNs can show when that ends.
    has_failing_clients: bool,
}

/// Runs until the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let (mut ticks, mut watcher) = (interval(INTERVAL), Watcher::default());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while inner.next_round(ticks.tick()).await {
        inner.stop.run_until_cancelled(watcher.turn(&inner)).await;
    }
}

impl Watcher {
    async fn turn(&mut self, inner: &Inner) {
        let (snapshot, now) = (inner.snapshot.load_full(), Instant::now());
        let config = &snapshot.state.config;
        if config.traffic_groups.iter().next().is_none() && self.tap.is_none() {
            return;
        }
        if self.listeners.0 != snapshot.index {
            let (index, before) =
                std::mem::replace(&mut self.listeners, (snapshot.index, Listeners::all(config)));
            if index != 0 && !self.listeners.1.0.is_subset(&before.0) {
                self.listener_added_at = Some(now);
            }
        }
        let is_quiet = self.follow_traffic(inner, now).await || self.has_failing_clients;
        let max_count = if is_quiet { CLIENT_MAX_COUNT } else { 0 };
        // In this order, so that no attempt is seen without the connection that it has led to.
        let syns = self.tap.as_ref().map(SynTap::read).unwrap_or_default();
        let accepted = inner.view.take_clients();
        let syns: Vec<_> =
            syns.into_iter().filter(|it| self.listeners.1.has(it.listener)).collect();
        let succeeded = inner.serving().attempts.observe(&syns, &accepted, now);
        let silent = {
            let attempts = &mut inner.serving().attempts;
            let group_of = |it| self.group_of(config, it).filter(|_| self.tap.is_some());
            attempts.sort(|it| group_of(it).map(|group| self.given_up.contains_key(group)));
            attempts.silent(max_count, now)
        };
        // A client that has got the SYN-ACK repeats nothing, even if its ACK is lost.
        let half_open = with_state(silent, Handshake::HalfOpen).await;
        let waiting = {
            let attempts = &mut inner.serving().attempts;
            attempts.note_half_open(&half_open);
            attempts.waiting(max_count)
        };
        self.follow_routes(inner, &accepted, now).await;
        let is_misrouted = misrouted::review(inner, &waiting, &accepted).await;
        let (mut unanswered, are_most, are_many, are_lost) = {
            let attempts = &inner.serving().attempts;
            let all = attempts.unanswered();
            let (are_most, are_many) =
                (is_quiet && attempts.are_most(&all), attempts.are_many(&all));
            (all, are_most, are_many, is_quiet && attempts.are_lost(now))
        };
        let minority = if are_most { Vec::new() } else { std::mem::take(&mut unanswered) };
        if are_many {
            self.quiet_at = Some(now);
        }
        let dropped = dropped_here(inner, &unanswered).await;
        let mut listeners = self.stalled_listeners(inner, config, now).await;
        let mut serving = inner.serving();
        serving.may_miss_clients = self.tap.is_some()
            && (!self.given_up.is_empty() || self.quiet_at.is_some_and(|at| now - at < WATCH_TIME));
        serving.inbound.note_clients(inner, are_lost, &dropped);
        self.has_failing_clients = !unanswered.is_empty();
        self.follow_unproven((inner, config), &mut serving, (&succeeded, &dropped), now);
        let strays = serving.attempts.strays();
        for listener in strays.iter().map(|it| it.listener).collect::<BTreeSet<_>>() {
            let group = self.group_of(config, listener).cloned();
            self.given_up.extend(group.map(|it| (it, now)));
        }
        listeners.extend(unanswered.iter().chain(&strays).map(|it| it.listener));
        serving.unanswered = self.problems(inner, config, listeners);
        // They may be blocked on purpose, so this is only a warning and moves nothing.
        if are_many && !is_misrouted && serving.unanswered.is_empty() {
            serving.unanswered =
                self.problems(inner, config, minority.iter().map(|it| it.listener).collect());
            serving.unanswered.iter_mut().for_each(|it| it.severity = Severity::Warning);
        }
    }

    /// Notes which listeners clients have reached, and warns of those that they fail at.
    fn follow_unproven(
        &mut self,
        (inner, config): (&Inner, &Config),
        serving: &mut Serving,
        (succeeded, dropped): (&[Syn], &BTreeSet<SocketAddr>),
        now: Instant,
    ) {
        let nodes: BTreeSet<_> =
            config.nodes.iter().flat_map(|it| it.spec.own_addresses()).map(|it| it.1).collect();
        let floating = || config.traffic_groups.iter().flat_map(|it| &it.spec.addresses);
        let is_client = |ip: IpAddr| !nodes.contains(&ip) && floating().all(|it| it.address != ip);
        let mut reached: BTreeSet<_> =
            succeeded.iter().filter(|it| is_client(it.client.ip())).map(|it| it.listener).collect();
        // A browser that is redirected to a closed port has just been served, but by another virtual server.
        if reached.iter().any(|it| !self.unproven.is_proven(*it)) {
            let totals = inner.view.accepted_totals();
            let used = config.virtual_servers.iter().filter(|it| totals.get(&it.name) > Some(&0));
            let used = Listeners::of(used.map(|it| &it.spec));
            reached.retain(|it| used.has(*it));
        }
        serving.attempts.suspect(dropped, &reached);
        let (tried, mut unproven) =
            (serving.attempts.tried_in_vain(is_client, now), std::mem::take(&mut self.unproven));
        let is_own = |it| {
            self.listeners.1.has(it)
                && self.group_of(config, it).is_some_and(|it| self.groups.contains(it))
        };
        unproven.observe([&reached, &tried], is_own, now);
        let blocked = unproven.blocked(serving.inbound.untestable());
        let exists = |it: SocketAddr| {
            self.listeners.1.has(it) && floating().any(|own| own.address == it.ip())
        };
        let on_standby =
            unproven.blocked_on_standby(&blocked, |it| exists(it).then(|| is_own(it)), now);
        self.unproven = unproven;
        serving.blocked.clear();
        let has_any = !(blocked.is_empty() && on_standby.is_empty());
        for server in config.virtual_servers.iter().filter(|_| has_any) {
            let own = Listeners::of([&server.spec]);
            for (listeners, is_owner) in [(&blocked, true), (&on_standby, false)] {
                let addresses: Vec<_> =
                    listeners.iter().filter(|it| own.has(**it)).map(ToString::to_string).collect();
                let (virtual_server, node) = (server.name.clone(), inner.node_name.clone());
                serving.blocked.push(Diagnostic::from(match is_owner {
                    _ if addresses.is_empty() => continue,
                    true => HaProblem::ListenersBlocked { virtual_server, node, addresses },
                    false => HaProblem::StandbyBlocked { virtual_server, node, addresses },
                }));
            }
        }
        if self.has_failing_clients || !blocked.is_empty() {
            self.quiet_at = Some(now);
        }
    }

    /// The listeners whose responses do not reach new clients, unless a known loss of large packets explains that.
    async fn stalled_listeners(
        &mut self,
        inner: &Inner,
        config: &Config,
        now: Instant,
    ) -> BTreeSet<SocketAddr> {
        if self.groups.is_empty() {
            self.stalls = Stalls::default();
            return BTreeSet::new();
        }
        let mut found = self.stalls.look(now).await;
        let serving = inner.serving();
        found.retain(|it| {
            self.listeners.1.has(it.local)
                && serving.attempts.was_served_within(it.remote.ip(), NEW_TIME, now)
        });
        let failing = self.stalls.judge(&found, now);
        let is_explained = serving.paths.losing(true).next().is_some();
        let is_attracted =
            |it: &SocketAddr| self.group_of(config, *it).is_some_and(|it| self.groups.contains(it));
        failing.into_iter().filter(|it| !is_explained && is_attracted(it)).collect()
    }

    /// Opens or closes the tap. Returns whether traffic has collapsed, or something has just changed.
    async fn follow_traffic(&mut self, inner: &Inner, now: Instant) -> bool {
        let (groups, knows_any) = {
            let serving = inner.serving();
            (
                serving.attracted_at.keys().cloned().collect::<BTreeSet<_>>(),
                serving.attempts.knows_any(),
            )
        };
        if !groups.is_subset(&self.groups) {
            self.changed_at = Some(now);
        }
        self.given_up.extend(self.groups.difference(&groups).map(|it| (it.clone(), now)));
        self.given_up.retain(|group, at| !groups.contains(group) && now - *at < CHANGE_TIME);
        self.groups = groups;
        let total = inner.view.received_bytes_total();
        let bytes =
            total.saturating_sub(self.received_total.replace(total).unwrap_or(total)) as f64;
        for (rate, weight) in self.rates.iter_mut().zip(SMOOTHING) {
            *rate += (bytes - *rate) * weight;
        }
        let ([current, usual], is_new) =
            (self.rates, self.changed_at.is_some_and(|at| now - at < CHANGE_TIME));
        if is_new || knows_any && (bytes <= usual * QUIET_SHARE || current <= usual * LOW_SHARE) {
            self.quiet_at = Some(now);
        }
        // Without any traffic, watching costs nothing.
        let has_cause = self.quiet_at.is_some_and(|at| now - at < WATCH_TIME)
            || self.listener_added_at.is_some_and(|at| now - at < NEW_LISTENER_TIME)
            || current < 1.0;
        let watches = !self.given_up.is_empty() || !self.groups.is_empty() && has_cause;
        if watches != self.tap.is_some() {
            let old = self.tap.take();
            let change = move || old.is_none().then(SynTap::open)?.ok();
            self.tap = spawn_blocking(change).await.ok().flatten();
        }
        is_new || current <= usual * QUIET_SHARE
    }

    /// Notices when the route to a recent client changes. The clients on other routes may keep the traffic up.
    async fn follow_routes(&mut self, inner: &Inner, accepted: &[IpAddr], now: Instant) {
        let mut clients: Vec<_> = self.routes.iter().map(|it| it.0).collect();
        let is_new = |client: &&IpAddr| self.routes.iter().all(|it| it.0 != **client);
        clients.extend(accepted.iter().filter(is_new).take(CLIENT_MAX_COUNT / 4));
        if clients.is_empty() || self.groups.is_empty() {
            return;
        }
        let hops = next_hops(inner, clients.clone()).await;
        if self.routes.iter().zip(&hops).any(|(before, hop)| before.1 != *hop) {
            self.changed_at = Some(now);
        }
        let excess_count = clients.len().saturating_sub(CLIENT_MAX_COUNT);
        self.routes = clients.into_iter().zip(hops).skip(excess_count).collect();
    }

    /// The group that has this address, if its traffic comes here or did until recently.
    fn group_of(&self, config: &Config, listener: SocketAddr) -> Option<&String> {
        self.groups.iter().chain(self.given_up.keys()).find(|name| {
            let group = config.traffic_groups.get(name);
            group.is_some_and(|it| it.spec.addresses.iter().any(|it| it.address == listener.ip()))
        })
    }

    /// One problem for each group, unless a route fault explains it.
    fn problems(
        &self,
        inner: &Inner,
        config: &Config,
        listeners: BTreeSet<SocketAddr>,
    ) -> Vec<Diagnostic> {
        let mut groups = BTreeMap::<_, BTreeSet<_>>::new();
        for listener in listeners.into_iter().filter(|it| inner.lost_route(it.is_ipv6()).is_none())
        {
            if let Some(group) = self.group_of(config, listener) {
                groups.entry(group.clone()).or_default().insert(listener);
            }
        }
        let problems = groups.into_iter().map(|(group, listeners)| {
            let addresses = listeners.iter().map(ToString::to_string).collect();
            let is_affected = |spec: &VirtualServerSpec| {
                let own = Listeners::of([spec]);
                listeners.iter().any(|it| own.has(*it))
            };
            let servers = config.virtual_servers.iter().filter(|it| is_affected(&it.spec));
            let virtual_servers = servers.map(|it| it.name.clone()).collect();
            let cause = match self.given_up.contains_key(&group) {
                true => Hindrance::ClientsAtFormerOwner { addresses },
                false => Hindrance::ClientsUnanswered { addresses },
            };
            let causes = vec![NodeHindrance { node: inner.node_name.clone(), cause: cause.into() }];
            let (sites, pools) = Default::default();
            HaProblem::ClientsCutOff { group, virtual_servers, sites, pools, causes }.into()
        });
        problems.collect()
    }
}

/// Addresses, which may be wildcards, and ports.
#[derive(Default)]
struct Listeners(BTreeSet<(IpAddr, u16)>);

impl Listeners {
    fn all(config: &Config) -> Self {
        Self::of(config.virtual_servers.iter().map(|it| &it.spec))
    }

    /// The TCP listeners in proxy mode.
    fn of<'a>(specs: impl IntoIterator<Item = &'a VirtualServerSpec>) -> Self {
        let specs = specs.into_iter().filter(|it| {
            it.enabled && !it.mode.forwards_packets() && it.protocol.transport() == Transport::Tcp
        });
        let all = specs.flat_map(|spec| {
            spec.addresses.iter().flat_map(|ip| spec.ports.iter().map(|port| (*ip, *port)))
        });
        Self(all.collect())
    }

    fn has(&self, listener: SocketAddr) -> bool {
        let any =
            if listener.is_ipv4() { IpAddr::from([0_u8; 4]) } else { IpAddr::from([0_u8; 16]) };
        [listener.ip(), any].iter().any(|it| self.0.contains(&(*it, listener.port())))
    }
}

/// The listeners whose attempts this machine itself drops, although it has a route for the replies. Empty unless that
/// happens to several clients, because one may be blocked on purpose.
async fn dropped_here(inner: &Inner, unanswered: &[Syn]) -> BTreeSet<SocketAddr> {
    let by_client: BTreeMap<_, _> = unanswered.iter().map(|it| (it.client.ip(), *it)).collect();
    let some: Vec<_> = by_client.into_values().take(CLIENT_MAX_COUNT).collect();
    if some.len() < 2 || some.iter().any(|it| inner.lost_route(it.client.is_ipv6()).is_some()) {
        return BTreeSet::new();
    }
    let hops = next_hops(inner, some.iter().map(|it| it.client.ip()).collect()).await;
    let are_dropped = !hops.contains(&NextHop::None)
        && with_state(some.clone(), Handshake::Unknown).await.len() == some.len();
    unanswered.iter().map(|it| it.listener).filter(|_| are_dropped).collect()
}

/// Those of the attempts that have this state in the kernel.
async fn with_state(mut syns: Vec<Syn>, state: Handshake) -> Vec<Syn> {
    if syns.is_empty() {
        return syns;
    }
    let look_up = move || {
        syns.retain(|it| handshake(it.listener, it.client).is_ok_and(|it| it == state));
        syns
    };
    spawn_blocking(look_up).await.unwrap_or_default()
}
