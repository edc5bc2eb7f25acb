//! Decides which addresses this node announces to which BGP peers.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_bgp::route::Route;
use ballast_bgp::{PeerSettings, Speaker};
use ballast_clock::now_ms;
use ballast_gslb::Gslb;
use ballast_ha::{Quiet, TrafficView, Unfit};
use ballast_model::bgp::{BgpStatus, RouteReason, RouteState};
use ballast_model::{
    Availability, BgpPeerSpec, Config, GroupBgp, Resource, Snapshot, TrafficGroupSpec, WithdrawWhen,
};
use ballast_raft_store::{ClusterKey, Identity};
use ballastd_traffic::Traffic;
use ballastd_traffic::ha_view::View;
use serde::{Deserialize, Serialize};

use super::loopback::Loopback;
use super::serving::{ServerState, Serving};

/// How long idle client connections get to close before routers move their packets to another node.
const QUIESCE_LIMIT: Duration = Duration::from_secs(1);
/// How long connections keep being closed after each response, while routers converge.
const QUIET_TIME: Duration = Duration::from_secs(10);
/// Longer than an election or an upgrade, which must not move traffic.
const STALE_LIMIT: Duration = Duration::from_secs(5);
/// That of the VRRP thread.
const REALTIME_PRIORITY: i32 = 10;

pub(super) struct Announcer {
    traffic: Arc<Traffic>,
    node_name: String,
    node_id: u64,
    keys: ClusterKey,
    speaker: Speaker,
    loopback: Loopback,
    /// The configuration that `addresses` is for.
    index: Option<u64>,
    addresses: BTreeMap<IpAddr, Address>,
    routes: BTreeMap<IpAddr, Route>,
    quiet: Option<(Instant, Quiet)>,
    was_available: bool,
    stale_since: Option<Instant>,
}

/// The sessions and routes, for the next process.
#[derive(Default, Serialize, Deserialize)]
pub struct Handover {
    sessions: Vec<ballast_bgp::Handover>,
    routes: BTreeMap<IpAddr, Route>,
    /// The global sites that have last reported a drain.
    pub(super) drained_sites: Vec<String>,
    #[serde(default)]
    pub(super) unreachable_sites: Vec<String>,
}

/// An address of a BGP traffic group, and what uses it.
struct Address {
    group: Arc<Resource<TrafficGroupSpec>>,
    bgp: GroupBgp,
    virtual_servers: Vec<String>,
    /// Members send responses to it.
    is_snat_source: bool,
}

impl Handover {
    /// Whether there is nothing to hand over.
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty() && self.routes.is_empty()
    }

    pub(super) fn has_started(&self) -> bool {
        self.routes.values().any(|it| it.reason() != Some(RouteReason::Starting))
    }
}

impl Announcer {
    pub(super) fn new(traffic: Arc<Traffic>, identity: &Identity) -> Self {
        Self {
            traffic,
            node_name: identity.node_name().to_owned(),
            node_id: identity.node_id(),
            keys: identity.keys().clone(),
            // The status already warns where real-time priority is denied.
            speaker: Speaker::new(|| drop(ballast_ha::kernel::realtime(REALTIME_PRIORITY))),
            loopback: Loopback::default(),
            index: None,
            addresses: BTreeMap::new(),
            routes: BTreeMap::new(),
            quiet: None,
            was_available: true,
            stale_since: None,
        }
    }

    pub(super) async fn update(
        &mut self,
        snapshot: &Snapshot,
        serving: &Serving,
        gslb: &Gslb,
        is_stale: bool,
    ) {
        let config = &snapshot.state.config;
        if self.index.replace(snapshot.index) != Some(snapshot.index) {
            self.configure(config).await;
        }
        let is_vrrp = |address| config.vrrp_groups().any(|it| it.spec.has_address(address));
        // On the loopback interface, a router's address would cut the node off from that router.
        let is_router = |ip: &IpAddr| config.bgp_peers.iter().any(|it| it.spec.address == *ip);
        let wanted = self.addresses.keys().filter(|ip| !is_router(ip));
        self.loopback.update(wanted.copied().collect(), is_vrrp).await;
        let availability = serving.availability();
        self.quiesce(availability == Availability::Available).await;
        let now_ms = now_ms();
        self.stale_since = is_stale.then(|| self.stale_since.unwrap_or_else(Instant::now));
        let is_stale_for_long = self.stale_since.is_some_and(|it| it.elapsed() >= STALE_LIMIT);
        // During an upgrade, the routes stay as the previous process has left them.
        for (ip, address) in self.addresses.iter().filter(|_| !serving.is_taking_over()) {
            let obstacle = is_router(ip).then_some(RouteReason::AddressFailed);
            let obstacle =
                obstacle.or_else(|| self.loopback.obstacle(*ip).or_else(|| serving.obstacle()));
            let obstacle =
                obstacle.or_else(|| address.obstacle(serving, gslb.listens_on(*ip), &self.traffic));
            let route = self.routes.entry(*ip).or_insert_with(|| Route::new(now_ms));
            let before = route.state();
            let unfit = serving.ha.unfit_for(&address.group.name);
            if !is_stale || is_stale_for_long {
                route.set_stale(is_stale);
            }
            route.set_worse_than_others(unfit.is_some());
            route.update(obstacle, availability, &address.bgp, now_ms);
            if route.state() != before {
                let (state, reason) =
                    (route.state().as_str(), route.reason().map(RouteReason::as_str));
                tracing::info!(group = address.group.name, address = %ip, state, reason, "BGP route changed");
            }
        }
        self.speaker.announce(|peer| {
            let addresses = self.addresses.iter().filter(|(_, it)| it.bgp.has_peer(peer));
            addresses
                .filter_map(|(ip, it)| Some((*ip, self.routes.get(ip)?.attributes(&it.bgp)?)))
                .collect()
        });
    }

    pub(super) fn status(&self) -> Option<BgpStatus> {
        let routes = self
            .routes
            .iter()
            .filter_map(|(ip, it)| Some(it.status(&self.addresses.get(ip)?.group.name, *ip)));
        let status = BgpStatus { sessions: self.speaker.statuses(), routes: routes.collect() };
        (status != BgpStatus::default()).then_some(status)
    }

    /// Whether no router has a route to this node.
    pub(super) fn is_silent(&self) -> bool {
        self.speaker.statuses().iter().all(|it| it.announced.is_empty())
    }

    pub(super) fn is_idle(&self) -> bool {
        self.loopback.is_empty() && self.quiet.is_none()
    }

    /// Ends the sessions, and removes the addresses.
    pub(super) async fn shut_down(&mut self) {
        self.speaker.configure(BTreeMap::new()).await;
        self.loopback.clear().await;
    }

    pub(super) async fn hand_over(&mut self) -> (Handover, Vec<OwnedFd>) {
        let (sessions, sockets) = self.speaker.hand_over().await.into_iter().unzip();
        (
            Handover { sessions, routes: std::mem::take(&mut self.routes), ..Handover::default() },
            sockets,
        )
    }

    /// Takes the sessions' sockets from the front of `sockets`.
    pub(super) fn adopt(&mut self, handover: Handover, sockets: &mut Vec<OwnedFd>) {
        let own = sockets.drain(..handover.sessions.len().min(sockets.len()));
        handover
            .sessions
            .into_iter()
            .zip(own)
            .for_each(|(session, socket)| self.speaker.adopt(session, socket));
        self.loopback.adopt(handover.routes.keys().copied());
        self.routes = handover.routes;
    }

    async fn configure(&mut self, config: &Config) {
        self.addresses = addresses(config, &self.node_name);
        self.routes.retain(|ip, _| self.addresses.contains_key(ip));
        let peers = config.bgp_peers.iter().filter(|it| it.spec.is_used_by(&self.node_name));
        let peers = peers.filter_map(|peer| {
            Some((peer.name.clone(), (self.settings(config, peer)?, peer.spec.bfd)))
        });
        self.speaker.configure(peers.collect()).await;
    }

    fn settings(&self, config: &Config, peer: &Resource<BgpPeerSpec>) -> Option<PeerSettings> {
        let spec = &peer.spec;
        let password = spec.password_sealed.as_ref().map(|it| self.keys.open(it)).transpose();
        let password = password.inspect_err(
            |error| tracing::error!(peer = peer.name, %error, "cannot decrypt the BGP password"),
        );
        let own =
            config.nodes.get(&self.node_name).map(|it| it.spec.own_addresses()).unwrap_or_default();
        let ipv4 = own.into_iter().find_map(|(_, address)| match address {
            IpAddr::V4(address) if !address.is_loopback() && !address.is_unspecified() => {
                Some(address)
            }
            _ => None,
        });
        Some(PeerSettings {
            address: SocketAddr::new(spec.address, spec.port),
            source_addresses: spec.source_addresses.clone(),
            local_asn: spec.local_asn,
            remote_asn: spec.asn,
            // RFC 6286: any number that is unique in the AS. Some routers require a unicast address.
            router_id: ipv4
                .unwrap_or(Ipv4Addr::from_bits(100 << 24 | (self.node_id & 0xff_ffff) as u32)),
            hold_time_s: spec.hold_time_s,
            ttl_security: spec.ttl_security,
            password: password.ok()?,
        })
    }

    /// Before a drain, lets idle clients go and syncs flows, because the next packets go to another node.
    async fn quiesce(&mut self, is_available: bool) {
        self.quiet.take_if(|(since, _)| is_available || since.elapsed() >= QUIET_TIME);
        if std::mem::replace(&mut self.was_available, is_available) && !is_available {
            let announced =
                self.routes.iter().filter(|(_, it)| it.state() == RouteState::Announced);
            let addresses: Vec<_> = announced.map(|(ip, _)| *ip).collect();
            if !addresses.is_empty() {
                let quiet =
                    View::new(Arc::clone(&self.traffic)).quiesce(addresses, QUIESCE_LIMIT).await;
                self.quiet = Some((Instant::now(), quiet));
            }
        }
    }
}

impl Address {
    fn obstacle(
        &self,
        serving: &Serving,
        serves_dns: bool,
        traffic: &Traffic,
    ) -> Option<RouteReason> {
        let mut tracked = self.group.spec.tracking.pools.iter();
        if tracked.any(|it| {
            traffic.prober.pool_up_percent(&it.pool).is_some_and(|up| up < it.up_min_percent)
        }) {
            return Some(RouteReason::TrackedPoolDown);
        }
        let has =
            |state| self.virtual_servers.iter().any(|name| serving.server(name) == Some(state));
        let unfit = serving.ha.unfit_for(&self.group.name).filter(|it| *it != Unfit::LastResort);
        match self.bgp.withdraw_when {
            _ if unfit == Some(Unfit::NoRoute) => Some(RouteReason::DataPlaneFailed),
            WithdrawWhen::Never => None,
            _ if unfit.is_some() => Some(RouteReason::VirtualServerDown),
            _ if self.virtual_servers.is_empty() => {
                (!serves_dns && !self.is_snat_source).then_some(RouteReason::Unused)
            }
            WithdrawWhen::AllDown if serves_dns || has(ServerState::Up) => None,
            _ => has(ServerState::Down).then_some(RouteReason::VirtualServerDown),
        }
    }
}

/// The addresses that this node is to announce while it is healthy.
fn addresses(config: &Config, node: &str) -> BTreeMap<IpAddr, Address> {
    let mut addresses = BTreeMap::<IpAddr, Address>::new();
    for group in
        config.traffic_groups.iter().filter(|it| it.spec.enabled && it.spec.may_run_on(node))
    {
        let Some(bgp) = &group.spec.bgp else { continue };
        addresses.extend(group.spec.addresses.iter().map(|it| {
            (
                it.address,
                Address {
                    group: Arc::clone(group),
                    bgp: bgp.clone(),
                    virtual_servers: Vec::new(),
                    is_snat_source: false,
                },
            )
        }));
    }
    if addresses.is_empty() {
        return addresses;
    }
    let servers = || config.virtual_servers.iter().filter(|it| it.spec.enabled);
    for server in servers() {
        for ip in &server.spec.addresses {
            addresses.entry(*ip).and_modify(|it| it.virtual_servers.push(server.name.clone()));
        }
        for source in &server.spec.packet_settings().source_addresses {
            addresses.entry(*source).and_modify(|it| it.is_snat_source = true);
        }
    }
    // A healthy wildcard listener must not keep an address announced whose own virtual servers are down.
    for (ip, address) in addresses.iter_mut().filter(|it| it.1.virtual_servers.is_empty()) {
        let covers = |it: &IpAddr| it.is_unspecified() && it.is_ipv4() == ip.is_ipv4();
        let wildcards = servers().filter(|it| it.spec.addresses.iter().any(covers));
        address.virtual_servers = wildcards.map(|it| it.name.clone()).collect();
    }
    addresses
}
