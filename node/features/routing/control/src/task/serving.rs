//! Whether this node can serve the clients of a virtual server. BGP and other sites both go by it.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ballast_clock::now_ms;
use ballast_gslb::LocalNode;
use ballast_ha::{Forwarding, Ha, TrafficView};
use ballast_model::bgp::RouteReason;
use ballast_model::issuance::Challenge;
use ballast_model::spec::site::{self, SiteSpec};
use ballast_model::status::ServedBy;
use ballast_model::{Availability, ChallengeType, Config, Protocol};
use ballastd_traffic::Traffic;
use ballastd_traffic::ha_view::View;
use tokio::sync::oneshot;

use crate::pools::{serving_pools, site_pools};

/// How often the lists that grow with the number of virtual servers are read.
const SURVEY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Serving {
    traffic: Arc<Traffic>,
    node_name: String,
    view: View,
    pub(super) ha: Ha,
    state: Mutex<State>,
}

/// The state of a virtual server on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerState {
    Down,
    Up,
    /// It listens, and responds without members.
    WithoutPools,
}

#[derive(Default)]
struct State {
    /// It stays set: a new pool whose first checks are running is no reason to turn all clients away.
    is_ready: bool,
    has_failed: bool,
    is_stopping: bool,
    /// The previous process still has some listeners, so their state here means nothing.
    is_taking_over: bool,
    /// The configuration that `pools` is for.
    index: u64,
    pools: HashMap<String, BTreeSet<String>>,
    surveyed_at: Option<Instant>,
    not_listening: BTreeSet<String>,
    kernel_flow_count: u64,
}

impl Serving {
    pub(super) fn new(
        traffic: Arc<Traffic>,
        ha: Ha,
        node_name: &str,
        is_taking_over: bool,
    ) -> Self {
        Self {
            view: View::new(Arc::clone(&traffic)),
            traffic,
            ha,
            node_name: node_name.to_owned(),
            state: Mutex::new(State { is_taking_over, ..State::default() }),
        }
    }

    /// Updates what is known about the node as a whole. It is called several times a second.
    pub(super) fn observe(&self) {
        let (mut state, index) = (self.state(), self.traffic.snapshot.borrow().index);
        state.is_ready = state.is_ready || self.view.ready().is_ok();
        // A node that is only slow keeps its routes, or an overload would withdraw one node after the other.
        state.has_failed = matches!(self.view.forwarding(), Forwarding::Dead(_));
        if state.index != index {
            (state.index, state.pools, state.surveyed_at) = (index, HashMap::new(), None);
        }
        if !state.is_taking_over
            && state.surveyed_at.is_none_or(|it| it.elapsed() >= SURVEY_INTERVAL)
        {
            state.not_listening = self.view.not_listening();
            let forwarded =
                self.traffic.kernel_status().map(|it| it.virtual_servers).unwrap_or_default();
            state.kernel_flow_count = forwarded.iter().map(|it| it.open_flows).sum();
            let unserved = forwarded.into_iter().filter(|it| it.served_by == ServedBy::Nobody);
            state.not_listening.extend(unserved.map(|it| it.name));
            state.surveyed_at = Some(Instant::now());
        }
    }

    /// The previous process was serving, and this one has its knowledge.
    pub(super) fn assume_ready(&self) {
        self.state().is_ready = true;
    }

    pub(super) fn is_taking_over(&self) -> bool {
        self.state().is_taking_over
    }

    pub(super) fn end_takeover(&self) {
        self.state().is_taking_over = false;
    }

    pub(super) fn stop(&self) {
        self.state().is_stopping = true;
    }

    pub(super) fn is_ready(&self) -> bool {
        self.state().is_ready
    }

    /// Why the node can serve nothing.
    pub(super) fn obstacle(&self) -> Option<RouteReason> {
        let state = self.state();
        (!state.is_ready)
            .then_some(RouteReason::Starting)
            .or(state.has_failed.then_some(RouteReason::DataPlaneFailed))
    }

    pub(super) fn availability(&self) -> Availability {
        let configured = self
            .traffic
            .snapshot
            .borrow()
            .state
            .config
            .nodes
            .get(&self.node_name)
            .map(|it| it.spec.availability);
        configured.filter(|_| !self.state().is_stopping).unwrap_or(Availability::Offline)
    }

    /// None if there is no such virtual server.
    pub(super) fn server(&self, name: &str) -> Option<ServerState> {
        let snapshot = Arc::clone(&self.traffic.snapshot.borrow());
        let (config, mut state) = (&snapshot.state.config, self.state());
        let spec = &config.virtual_servers.get(name)?.spec;
        if !spec.enabled || state.not_listening.contains(name) {
            return Some(ServerState::Down);
        }
        let names = state.pools.entry(name.to_owned()).or_insert_with(|| {
            // One team's pool must not decide whether the address of many sites is announced.
            let has_sites = spec.sites_only || config.sites_on(name).next().is_some();
            if has_sites { BTreeSet::new() } else { serving_pools(config, spec) }
        });
        Some(self.state_of(names))
    }

    fn state_of(&self, names: &BTreeSet<String>) -> ServerState {
        let (pools, now_ms) = (Arc::clone(&self.traffic.plane.pools().borrow()), now_ms());
        let has_member =
            |name: &String| pools.get(name).is_some_and(|pool| pool.why_unserved(now_ms).is_none());
        match names.iter().any(has_member) {
            true => ServerState::Up,
            false if names.is_empty() => ServerState::WithoutPools,
            false => ServerState::Down,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether TLS handshakes fail because the site's only certificate has not been issued yet.
fn awaits_certificate(config: &Config, server: &str, name: &str, spec: &SiteSpec) -> bool {
    let server = config.virtual_servers.get(server).map(|it| &it.spec);
    spec.certificates.is_empty()
        && server.is_some_and(|it| it.protocol == Protocol::Https && it.certificates.is_empty())
        && config
            .certificates
            .get(&site::certificate_name(name))
            .is_none_or(|it| it.spec.is_awaited())
}

impl LocalNode for Serving {
    fn serves(&self, virtual_server: &str) -> Option<bool> {
        let is_up = self.server(virtual_server)? != ServerState::Down;
        let snapshot = Arc::clone(&self.traffic.snapshot.borrow());
        let spec = &snapshot.state.config.virtual_servers.get(virtual_server)?.spec;
        // A standby must not vouch for its site. During a takeover, the previous process still owns the groups.
        let is_up =
            is_up && (self.is_taking_over() || self.ha.gets_and_serves(virtual_server, spec));
        Some(is_up && self.obstacle().is_none() && self.availability() != Availability::Offline)
    }

    fn serves_site(&self, virtual_server: &str, name: &str) -> bool {
        let snapshot = Arc::clone(&self.traffic.snapshot.borrow());
        let (config, mut state) = (&snapshot.state.config, self.state());
        let Some(spec) = config.sites.get(name).map(|it| &it.spec) else { return false };
        let pools = state.pools.entry(site::key(name)).or_insert_with(|| site_pools(config, spec));
        spec.is_serving()
            && !awaits_certificate(config, virtual_server, name, spec)
            && spec.virtual_servers.iter().any(|it| it == virtual_server)
            && self.state_of(pools) != ServerState::Down
    }

    fn connection_count(&self) -> u64 {
        self.traffic.plane.totals().connections + self.state().kernel_flow_count
    }

    fn serve_challenges(
        &self,
        challenges: Vec<(ChallengeType, Challenge)>,
    ) -> oneshot::Receiver<()> {
        self.traffic.plane.serve_challenges(challenges)
    }

    fn exchange_pass_keys(&self, locations: &str, received: &[[u8; 32]]) -> Option<[u8; 32]> {
        let security = &self.traffic.filters.security;
        let own = security.shared_challenge_key(locations).filter(|_| !locations.is_empty());
        security.location_keys.set(own, received);
        own
    }

    fn sample_rtts(&self, is_wanted: bool) -> Vec<(IpAddr, u32)> {
        self.traffic.plane.sample_rtts(is_wanted)
    }
}
