//! Keeps the catalog, the listeners and the links in line with the configuration, and the health of the targets current.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use ballast_balance::PoolMap;
use ballast_geoip::Geoip;
use ballast_model::config::Table;
use ballast_model::gslb::{
    ChallengeDelivery, DnsExplainRequest, DnsExplanation, DnsZoneStatus, GlobalNameStatus,
    GlobalSiteStatus, GlobalTargetStatus, GslbStatus, SiteLink,
};
use ballast_model::{Config, GlobalMethod, GlobalSiteSpec, NodeRole, RegionSpec, Snapshot};

use crate::catalog::{Catalog, GlobalName, Zone};
use crate::challenges::Exchange;
use crate::digest::{Content, Decrypt, hash};
use crate::health::{SiteView, TargetHealth};
use crate::link::{
    Credentials, Link, LinkSettings, LocalNode, Reporter, Request, Server, site_key,
};
use crate::listen::{Inherited, Listener};

/// More threads than this gain little on one socket.
const THREAD_MAX_COUNT: usize = 4;
/// Reports from before the node was ready call its own site down. They are replaced within this time.
const WARM_UP: Duration = Duration::from_secs(1);
const WINDOW: Duration = Duration::from_secs(60);

/// What global load balancing is started with.
pub struct GslbOptions {
    /// This node's ID in its cluster.
    pub node_id: u64,
    /// The node's certificate.
    pub credentials: Credentials,
    /// The fingerprints of the cluster's CAs. There are two during a key rotation.
    pub active_cas: Vec<String>,
    /// The fingerprints of its earlier CAs. They identify the cluster's own location, but are never trusted.
    pub retired_cas: Vec<String>,
    /// Decrypts the query strings of regions, so that they can be compared between locations.
    pub decrypt: Box<Decrypt>,
    /// Where other sites are accepted.
    pub link_address: IpAddr,
    /// The number of data plane workers. It limits the UDP threads per address.
    pub worker_count: usize,
    /// Locates clients.
    pub geoip: Arc<Geoip>,
}

/// Global load balancing on one node. Without sites and zones, it has no socket, task or thread.
pub struct Gslb {
    options: GslbOptions,
    reporter: Arc<Reporter>,
    config: Config,
    /// The tables that `content` was computed from. Unlike in `config`, the regions are as declared.
    declared: Config,
    content: Content,
    exchange: Exchange,
    view: GslbView,
    links: BTreeMap<String, Link>,
    server: Option<Server>,
    wanted_listeners: BTreeMap<SocketAddr, u32>,
    listeners: BTreeMap<SocketAddr, Listener>,
    /// None while the previous process has the sockets.
    inherited: Option<Inherited>,
    /// Set once the health of all sites has been known, so that the first responses are not guesses.
    is_warm: bool,
    ready_since: Option<Instant>,
    window_started: Instant,
}

/// Reads the state from any thread. Cloning is cheap.
#[derive(Clone)]
pub struct GslbView {
    catalog: Arc<ArcSwap<Catalog>>,
    observed: Arc<ArcSwap<Observed>>,
}

#[derive(Default)]
struct Observed {
    sites: Vec<GlobalSiteStatus>,
    listener_errors: BTreeMap<SocketAddr, String>,
    /// By the ID of the order.
    deliveries: BTreeMap<u64, ChallengeDelivery>,
}

impl Gslb {
    /// A successor opens no sockets before [`Self::inherit`].
    pub fn new(options: GslbOptions, node: Arc<dyn LocalNode>, is_successor: bool) -> Self {
        let catalog = Arc::new(ArcSwap::from_pointee(Catalog::new(Arc::clone(&options.geoip))));
        Self {
            reporter: Arc::new(Reporter::new(node, options.node_id)),
            options,
            config: Config::default(),
            declared: Config::default(),
            content: Content::default(),
            exchange: Exchange::default(),
            view: GslbView { catalog, observed: Arc::default() },
            links: BTreeMap::new(),
            server: None,
            wanted_listeners: BTreeMap::new(),
            listeners: BTreeMap::new(),
            inherited: (!is_successor).then(Inherited::default),
            is_warm: false,
            ready_since: None,
            window_started: Instant::now(),
        }
    }

    /// Whether `config` needs [`Self::update`] to be called periodically.
    pub fn is_used(config: &Config) -> bool {
        !config.global_sites.is_empty() || !config.dns_zones.is_empty()
    }

    /// A reader of the state.
    pub fn view(&self) -> GslbView {
        self.view.clone()
    }

    /// Whether DNS queries to `address` get responses.
    pub fn listens_on(&self, address: IpAddr) -> bool {
        self.listeners.keys().any(|it| it.ip() == address)
    }

    /// Follows the configuration and the health of the sites. `is_ready` says that the first probes are done. Needs a tokio
    /// runtime. The regions in `snapshot` are resolved to networks, and `declared_regions` are not.
    pub fn update(
        &mut self,
        snapshot: &Snapshot,
        declared_regions: &Table<RegionSpec>,
        pools: &PoolMap,
        is_ready: bool,
        now_ms: u64,
    ) {
        let config = &snapshot.state.config;
        let catalog = match self.update_content(config, declared_regions) || self.is_changed(config)
        {
            true => self.configure(config),
            false => self.view.catalog.load_full(),
        };
        self.reporter.collect_rtts(Self::is_used(config));
        let mut sites = self.site_views();
        let is_new_window = self.window_started.elapsed() >= WINDOW;
        if is_new_window {
            self.window_started = Instant::now();
        }
        for name in catalog.names.values() {
            let unknown = SiteView::default();
            let targets = name.resource.spec.targets.iter().map(|target| {
                let site = sites.get(&target.site).unwrap_or(&unknown);
                TargetHealth::of(target, site, pools.get(&target.pool).map(AsRef::as_ref), now_ms)
            });
            let before = name.health.swap(Arc::new(targets.collect()));
            if self.is_warm {
                log_changes(name, &before);
            }
            name.targets.iter().filter(|_| is_new_window).for_each(|it| it.responses.rotate());
        }
        self.view.catalog.store(catalog);
        self.ready_since = self.ready_since.or(is_ready.then(Instant::now));
        self.is_warm |= self.ready_since.is_some_and(|it| it.elapsed() >= WARM_UP)
            && sites.values().all(|it| it.status.link != SiteLink::Connecting);
        let (link_error, listener_errors) = (self.accept_sites().err(), self.listen());
        if let Some((site, error)) =
            link_error.and_then(|(name, error)| Some((sites.get_mut(&name)?, error)))
        {
            site.status.error = Some(error);
        }
        if let Some(unused) = &mut self.inherited {
            unused.0.clear();
        }
        let sites = sites.into_values().map(|it| it.status).collect();
        // After `accept_sites`, which disconnects removed locations.
        self.share_pass_keys();
        let deliveries = self.share_orders(snapshot, now_ms);
        self.view.observed.store(Arc::new(Observed { sites, listener_errors, deliveries }));
    }

    /// Takes the sockets of the previous process. The next update uses them.
    pub fn inherit(&mut self, sockets: Vec<OwnedFd>) {
        self.is_warm |= !sockets.is_empty();
        self.inherited = Some(Inherited(sockets.into_iter().map(Into::into).collect()));
    }

    /// The sites that have last reported a drain, and those that are unreachable.
    pub fn unavailable_sites(&self) -> (Vec<String>, Vec<String>) {
        let names = |matches: fn(&Link) -> bool| {
            self.links.iter().filter(|it| matches(it.1)).map(|it| it.0.clone()).collect()
        };
        (names(|it| it.was_drained), names(|it| it.was_unreachable))
    }

    /// Takes the previous process's [`Self::unavailable_sites`]. They hold until the sites report again.
    pub fn assume_unavailable(&mut self, drained: &[String], unreachable: &[String]) {
        for (name, link) in &mut self.links {
            link.was_drained |= drained.contains(name);
            link.was_unreachable |= unreachable.contains(name);
        }
    }

    /// The listening sockets, for the next process. This one keeps responding to DNS queries until it is dropped.
    pub fn hand_over(&mut self) -> Vec<OwnedFd> {
        self.inherited = None;
        self.listeners
            .values()
            .flat_map(Listener::share)
            .chain(self.server.take().map(Server::into_socket))
            .collect()
    }

    /// Returns whether a digest has changed.
    fn update_content(&mut self, config: &Config, regions: &Table<RegionSpec>) -> bool {
        let known = &self.declared;
        let is_same = !self.is_changed(config)
            && known.regions.is_same(regions)
            && known.pools.is_same(&config.pools)
            && known.monitors.is_same(&config.monitors);
        if is_same || !(Self::is_used(config) || Self::is_used(known)) {
            return false;
        }
        let Config { dns_zones, global_names, global_sites, pools, monitors, .. } = config.clone();
        self.declared = Config {
            dns_zones,
            global_names,
            global_sites,
            pools,
            monitors,
            regions: regions.clone(),
            ..Config::default()
        };
        self.content =
            self.content.updated(&self.declared).with_queries(regions, &*self.options.decrypt);
        let digests = &self.content.digests;
        self.reporter.digests.swap(Arc::clone(digests)).total != digests.total
    }

    /// Responds to the ACME challenges of all locations, and returns how far this cluster's have spread.
    fn share_orders(
        &mut self,
        snapshot: &Snapshot,
        now_ms: u64,
    ) -> BTreeMap<u64, ChallengeDelivery> {
        let others = self.config.global_sites.iter().filter(|it| !self.is_local(&it.spec));
        let remote =
            others.filter_map(|it| self.links.get(&it.name)).flat_map(Link::orders).collect();
        let catalog = self.view.catalog.load();
        let mut report = self.exchange.update(
            (snapshot, now_ms),
            remote,
            &*self.reporter.node,
            &catalog.challenges,
        );
        // The CA cannot resolve a global name before the responder listens.
        report.served.retain(|_, _| self.is_warm);
        let deliveries = report.open.iter().map(|order| {
            let mut delivery = ChallengeDelivery {
                is_served: report.served.contains_key(&order.id),
                is_queued: self.exchange.is_queued(order.id),
                ..ChallengeDelivery::default()
            };
            self.links
                .iter()
                .for_each(|(site, link)| link.check_delivery(site, order.id, &mut delivery));
            (order.id, delivery)
        });
        let deliveries = deliveries.collect();
        self.reporter.orders.store(Arc::new(report));
        deliveries
    }

    /// Makes a pass of the browser challenge valid at all locations.
    fn share_pass_keys(&self) {
        let others = || self.config.global_sites.iter().filter(|it| !self.is_local(&it.spec));
        let locations: String =
            others().flat_map(|it| &it.spec.ca_fingerprints).map(String::as_str).collect();
        let received: Vec<_> =
            others().filter_map(|it| self.links.get(&it.name)?.pass_key()).collect();
        let own = self.reporter.node.exchange_pass_keys(&locations, &received);
        self.reporter.pass_key.store(own.map(Arc::new));
    }

    fn is_changed(&self, config: &Config) -> bool {
        let known = &self.config;
        !(known.dns_zones.is_same(&config.dns_zones)
            && known.global_names.is_same(&config.global_names)
            && known.global_sites.is_same(&config.global_sites)
            && known.regions.is_same(&config.regions)
            && known.nodes.is_same(&config.nodes))
    }

    fn configure(&mut self, config: &Config) -> Arc<Catalog> {
        let Config { dns_zones, global_names, global_sites, regions, nodes, .. } = config.clone();
        self.config =
            Config { dns_zones, global_names, global_sites, regions, nodes, ..Config::default() };
        let mut before = std::mem::take(&mut self.links);
        for site in config.global_sites.iter().filter(|it| it.spec.is_cluster()) {
            let settings = self.link_settings(&site.spec);
            let link = match before.remove(&site.name) {
                Some(link) if link.settings == settings => link,
                previous => Link::start(settings, &self.options.credentials, previous.as_ref()),
            };
            let mut request =
                Request { own_digests: Arc::clone(&self.content.digests), ..Request::default() };
            for name in config.global_names.iter() {
                let Some(target) = name.spec.targets.iter().find(|it| it.site == site.name) else {
                    continue;
                };
                request.virtual_servers.extend(target.virtual_server.clone());
                request.virtual_servers.extend(site_key(target));
                request.wants_rtts |= name.spec.method == GlobalMethod::Latency;
            }
            link.set_request(request);
            self.links.insert(site.name.clone(), link);
        }
        let is_drained =
            config.global_sites.iter().any(|it| self.is_local(&it.spec) && it.spec.drained);
        self.reporter.is_drained.store(is_drained, Relaxed);
        let catalog = self.view.catalog.load().compile_with(config, &self.content.serials);
        self.wanted_listeners = catalog.listeners();
        Arc::new(catalog)
    }

    fn is_local(&self, site: &GlobalSiteSpec) -> bool {
        let mut own = self.options.active_cas.iter().chain(&self.options.retired_cas);
        own.any(|it| site.ca_fingerprints.contains(it))
    }

    fn trusted_cas(&self, site: &GlobalSiteSpec) -> Vec<String> {
        let own = self.options.active_cas.iter().filter(|_| self.is_local(site));
        let listed =
            site.ca_fingerprints.iter().filter(|it| !self.options.retired_cas.contains(it));
        own.chain(listed).cloned().collect()
    }

    fn link_settings(&self, site: &GlobalSiteSpec) -> LinkSettings {
        // A site's public addresses often cannot be reached from inside it.
        let own =
            self.config.nodes.iter().filter(|it| it.spec.role == NodeRole::Traffic).filter_map(
                |node| {
                    Some(
                        node.spec
                            .cluster_address
                            .rsplit_once(':')?
                            .0
                            .trim_matches(['[', ']'])
                            .to_owned(),
                    )
                },
            );
        let hosts = if self.is_local(site) { own.collect() } else { site.hosts.clone() };
        LinkSettings { hosts, port: site.port, ca_fingerprints: self.trusted_cas(site) }
    }

    fn site_views(&mut self) -> BTreeMap<String, SiteView> {
        let mut views = BTreeMap::new();
        for site in self.config.global_sites.iter() {
            let mut view =
                self.links.get_mut(&site.name).map(|it| it.view(&site.spec)).unwrap_or_default();
            view.status.site.clone_from(&site.name);
            view.status.drained |= site.spec.drained;
            let is_local = self.is_local(&site.spec);
            if let Some(link) = self.links.get_mut(&site.name).filter(|_| !is_local) {
                link.compare(&self.content.digests, &mut view.status);
            }
            if is_local && view.status.link == SiteLink::Connected {
                view.status.link = SiteLink::Local;
            }
            views.insert(site.name.clone(), view);
        }
        views
    }

    /// The error comes with the name of the local site.
    fn accept_sites(&mut self) -> Result<(), (String, String)> {
        let local = self.config.global_sites.iter().find(|it| self.is_local(&it.spec)).cloned();
        let (Some(local), Some(inherited)) = (local, &mut self.inherited) else {
            self.server = None;
            return Ok(());
        };
        let address = SocketAddr::new(self.options.link_address, local.spec.port);
        let failed = |error| {
            (local.name.clone(), format!("cannot listen on port {}: {error}", address.port()))
        };
        let server = match self.server.take().filter(|it| it.address == address) {
            Some(server) => server,
            None => Server::bind(address, inherited).map_err(failed)?,
        };
        let trusted =
            self.config.global_sites.iter().flat_map(|it| self.trusted_cas(&it.spec)).collect();
        self.server
            .insert(server)
            .trust(trusted, &self.options.credentials, &self.reporter)
            .map_err(failed)
    }

    fn listen(&mut self) -> BTreeMap<SocketAddr, String> {
        let mut errors = BTreeMap::new();
        let Some(inherited) = self.inherited.as_mut().filter(|_| self.is_warm) else {
            return errors;
        };
        self.listeners.retain(|address, _| self.wanted_listeners.contains_key(address));
        let thread_count = self.options.worker_count.clamp(1, THREAD_MAX_COUNT);
        for (address, limit_per_s) in &self.wanted_listeners {
            if let Some(listener) = self.listeners.get(address) {
                listener.set_limit(*limit_per_s);
                continue;
            }
            match Listener::start(
                *address,
                inherited,
                &self.view.catalog,
                (thread_count, *limit_per_s),
            ) {
                Ok(listener) => _ = self.listeners.insert(*address, listener),
                Err(error) => {
                    _ = errors.insert(*address, format!("cannot listen on {address}: {error}"));
                }
            }
        }
        errors
    }
}

fn log_changes(name: &GlobalName, before: &[TargetHealth]) {
    let (health, targets) = (name.health.load(), &name.resource.spec.targets);
    for ((old, new), target) in before.iter().zip(health.iter()).zip(targets) {
        if old.state != new.state {
            let (name, site, state) = (&name.resource.name, &target.site, new.state.as_str());
            tracing::info!(name, site, state, "the state of a global name's location changed");
        }
    }
}

impl GslbView {
    /// The status for the API; none if nothing is configured.
    pub fn status(&self) -> Option<GslbStatus> {
        let (catalog, observed) = (self.catalog.load(), self.observed.load());
        let rejected = &catalog.rejected;
        (!observed.sites.is_empty() || !catalog.zones.is_empty()).then(|| GslbStatus {
            zones: catalog.zones.iter().map(|it| zone_status(it, &observed)).collect(),
            sites: observed.sites.clone(),
            names: catalog.names.values().map(|it| name_status(it)).collect(),
            rejected_total: counts([
                ("malformed", &rejected.malformed),
                ("rate_limited", &rejected.rate_limited),
                ("refused", &rejected.refused),
                ("too_many_connections", &rejected.too_many_connections),
            ]),
        })
    }

    /// How far the challenges of one of this cluster's ACME orders have spread.
    pub fn challenge_delivery(&self, order_url: &str) -> ChallengeDelivery {
        self.observed.load().deliveries.get(&hash(order_url)).cloned().unwrap_or_default()
    }

    /// What this node would respond for a global name, without counting it. None if it does not know the name.
    pub fn explain(&self, name: &str, request: &DnsExplainRequest) -> Option<DnsExplanation> {
        let catalog = self.catalog.load();
        Some(catalog.names.get(name)?.explain(
            &catalog.geoip,
            request.source.to_canonical(),
            request.ipv6,
        ))
    }
}

fn zone_status(zone: &Zone, observed: &Observed) -> DnsZoneStatus {
    let (spec, responses) = (&zone.resource.spec, &zone.responses);
    let error =
        |address: &IpAddr| observed.listener_errors.get(&SocketAddr::new(*address, spec.port));
    DnsZoneStatus {
        zone: zone.resource.name.clone(),
        serial: Some(zone.serial),
        error: spec.addresses.iter().find_map(error).cloned(),
        responses_total: counts([
            ("answer", &responses.answer),
            ("nodata", &responses.nodata),
            ("nxdomain", &responses.nxdomain),
            ("servfail", &responses.servfail),
        ]),
    }
}

fn name_status(name: &GlobalName) -> GlobalNameStatus {
    let health = name.health.load();
    let targets = name.resource.spec.targets.iter().zip(&name.targets).zip(health.iter());
    let targets = targets.map(|((spec, target), health)| GlobalTargetStatus {
        site: spec.site.clone(),
        state: health.state,
        addresses: health.addresses.clone(),
        responses_total: target.responses.total.load(Relaxed),
        recent_response_count: target.responses.recent(),
    });
    GlobalNameStatus {
        name: name.resource.name.clone(),
        targets: targets.collect(),
        fallback_total: name.fallbacks.load(Relaxed),
    }
}

fn counts(counters: [(&str, &AtomicU64); 4]) -> BTreeMap<String, u64> {
    counters.into_iter().map(|(name, counter)| (name.to_owned(), counter.load(Relaxed))).collect()
}
