//! Compiles a snapshot into what the workers use: virtual servers and pools in their slots.
//!
//! Work is done only for what changed, by revision: an edit among ten thousand virtual servers
//! compiles one.
//!
//! Invariant: a slot's content changes in one store, and only here. A virtual server that can't be
//! compiled keeps what it had. Where virtual servers and pools change at once, a request sees all of it or
//! nothing: the changed pools get slots of their own, which the virtual servers bring with them.

mod member_tls;
mod pools;
mod server_tls;
mod site;
mod sites;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::{Arc, Weak};

use ballast_balance::{PersistenceKey, PoolMap, PoolRegistry};
use ballast_clock::now_ms;
use ballast_filters::{Layer, Services};
use ballast_l4_packet::server_name::NameRules;
use ballast_mesh::{Credentials, Gate};
use ballast_model::spec::site::SiteSpec;
use ballast_model::{
    Config, Kind, Persistence, Protocol, Resource, Spec, State, TicketKey, VirtualServerSpec,
};
use ballast_telemetry::CounterRegistry;

use crate::challenges::{ChallengeStore, RemoteChallenges};
use crate::compile::member_tls::MemberTlsStore;
use crate::compile::server_tls::alpn_protocols;
use crate::compile::sites::{Hosting, SiteStore};
use crate::connection_rules::ConnectionRules;
use crate::connection_scripts::ConnectionScripts;
use crate::filters::{self, Inputs};
use crate::passthrough::Passthrough;
use crate::policy::{PolicySet, PolicyStore, ProviderMap, SetSources};
use crate::slot::{PoolSlot, VirtualServer, VirtualServerSlot};
use crate::tls::tickets::TicketKeys;
use crate::tls::{CertificateMap, CertificateStore, TlsProfiles, TlsSettings, Unseal};
use crate::via::ViaName;

pub use sites::SiteFault;

/// Compiles snapshots one after another.
pub struct Compiler {
    counters: Arc<CounterRegistry>,
    pools: PoolRegistry,
    pool_slots: BTreeMap<String, Arc<PoolSlot>>,
    /// The slot of virtual servers without a default pool, once there is one.
    placeholder_slot: Option<Arc<PoolSlot>>,
    /// Replaced slots of pools, by name, as long as somebody holds them.
    former_slots: Vec<(String, Weak<PoolSlot>)>,
    policies: PolicyStore,
    certificates: CertificateStore,
    challenges: ChallengeStore,
    member_tls: MemberTlsStore,
    /// In a sidecar, the gates of its inbound virtual servers, by uid.
    gates: BTreeMap<String, Arc<Gate>>,
    ticket_keys: Arc<TicketKeys>,
    unseal: Unseal,
    filter_services: Arc<Services>,
    geoip: Arc<crate::Geoip>,
    /// By uid.
    servers: BTreeMap<String, Compiled>,
    /// Slots of virtual servers that changed their protocol, by uid, as long as old connections use them.
    replaced: Vec<(String, Arc<VirtualServerSlot>)>,
    /// What `servers` was compiled from.
    source: Option<Config>,
    sites: SiteStore,
}

struct Compiled {
    slot: Arc<VirtualServerSlot>,
    protocol: Protocol,
    sources: Sources,
    tls: Option<TlsSettings>,
    error: Option<String>,
    /// None if it has no sites.
    hosting: Option<Box<Hosting>>,
}

/// What a virtual server was compiled from.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Sources {
    revision: u64,
    pool_id: u64,
    /// Of the pools that passthrough routes and filters reference.
    route_pool_ids: Vec<u64>,
    /// Of the regions that connection rules reference.
    region_versions: Vec<(u64, u64)>,
    /// Of `http.trusted_proxy_regions`.
    proxy_region_versions: Vec<(u64, u64)>,
    program_revisions: Vec<u64>,
    /// Uid and revision of each certificate.
    certificates: Vec<(String, u64)>,
    /// Of the answers to authorities.
    challenge_version: u64,
    policies: SetSources,
    site_policies: SetSources,
    has_sites: bool,
}

/// What a compilation left to do.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Slots of virtual servers that are disabled or deleted. They still hold what they had: empty them
    /// once their listeners are closed or given to others.
    pub retired: Vec<Arc<VirtualServerSlot>>,
    /// Slots of virtual servers that changed their protocol. Requests in flight keep using them.
    pub replaced: Vec<Arc<VirtualServerSlot>>,
    /// Whether any virtual server may listen elsewhere than before.
    pub has_changed: bool,
    /// How many virtual servers were compiled.
    pub compiled_count: usize,
    /// How many sites were compiled. A site counts once for each of its virtual servers.
    pub compiled_site_count: usize,
}

impl Compiler {
    /// A compiler that has seen nothing yet.
    pub fn new(
        worker_count: usize,
        persistence_key: PersistenceKey,
        counters: Arc<CounterRegistry>,
        unseal: Unseal,
    ) -> Self {
        Self {
            counters,
            pools: PoolRegistry::new(worker_count, persistence_key, now_ms),
            pool_slots: BTreeMap::new(),
            placeholder_slot: None,
            former_slots: Vec::new(),
            policies: PolicyStore::default(),
            certificates: CertificateStore::new(Arc::clone(&unseal)),
            challenges: ChallengeStore::default(),
            member_tls: MemberTlsStore::default(),
            gates: BTreeMap::new(),
            ticket_keys: Arc::default(),
            unseal,
            filter_services: Arc::default(),
            geoip: Arc::default(),
            servers: BTreeMap::new(),
            replaced: Vec::new(),
            source: None,
            sites: SiteStore::default(),
        }
    }

    /// Allows members on the Unix sockets in `directories`. Call it before the first compilation.
    pub fn set_socket_directories(&mut self, directories: ballast_balance::SocketDirectories) {
        self.pools.set_socket_directories(directories);
    }

    /// Gives filters the node's shared state. Call it before the first compilation.
    pub fn set_filter_services(&mut self, services: Arc<Services>) {
        self.filter_services = services;
    }

    /// Sets the databases for `${country}`. Call it before the first compilation.
    pub fn set_geoip(&mut self, geoip: Arc<crate::Geoip>) {
        self.geoip = geoip;
    }

    /// Sets this process's identity in the mesh and, in a sidecar, its gates. Call it before the first compilation.
    pub fn set_mesh(&mut self, credentials: Arc<Credentials>, gates: BTreeMap<String, Arc<Gate>>) {
        (self.member_tls.credentials, self.gates) = (credentials, gates);
    }

    /// Makes and reads session tickets with those keys, the newest first, from now on.
    pub fn set_ticket_keys(&self, keys: &[TicketKey]) {
        self.ticket_keys.set(keys, &self.unseal);
    }

    /// Answers authorities that ask for the orders of `state`, from the next compilation on.
    pub fn set_challenges(&mut self, state: &State) {
        if self.challenges.update(state) {
            // Has every virtual server looked at, though none was declared anew.
            self.source = None;
        }
    }

    /// Sets the ACME challenges of other locations, for the next call of [`Self::set_challenges`].
    pub fn set_remote_challenges(&mut self, challenges: RemoteChallenges) {
        self.challenges.set_remote(challenges);
    }

    /// Brings pools and virtual servers in step with `config`.
    pub fn compile(&mut self, config: &Config, now_ms: u64) -> Outcome {
        let mut outcome = Outcome::default();
        self.filter_services.credentials.update(config);
        let have_policies_changed = self.policies.take_up(config, now_ms, &self.unseal);
        if have_policies_changed {
            let unseal = |sealed: &_| (self.unseal)(sealed).ok();
            self.filter_services
                .scripts
                .update(&config.scripts, &unseal, &|it| self.policies.region(it));
            self.filter_services.security.rule_sets.update(&config.waf_rule_sets);
        }
        let is_same = !have_policies_changed
            && self.source.as_ref().is_some_and(|source| {
                source.virtual_servers.is_same(&config.virtual_servers)
                    && source.certificates.is_same(&config.certificates)
                    && source.sites.is_same(&config.sites)
                    && source.teams.is_same(&config.teams)
            });
        let has_new_slots = self.compile_pools(config, now_ms, is_same);
        if is_same {
            self.forget_certificates(config);
            self.pools.settle();
            self.leave_former_slots();
            // The pools kept their slots, so the virtual servers need no new compilation.
            return outcome;
        }
        outcome.has_changed = true;
        self.counters.rule_hits().reconcile(config);
        self.set_caches(config);
        let before = self.source.take().filter(|source| {
            !have_policies_changed
                && !has_new_slots
                && source.virtual_servers.is_same(&config.virtual_servers)
        });
        let has_released = self.take_up_sites(config, before.as_ref());
        let sites = config.sites_by_server();
        let mut enabled_count = 0;
        for server in config.virtual_servers.iter().filter(|server| server.spec.enabled) {
            enabled_count += 1;
            let sites = sites.get(server.name.as_str()).map_or(&[][..], Vec::as_slice);
            let made = self.compile_server(config, server, sites, &mut outcome);
            self.publish(config, &server.uid, made, sites, &mut outcome);
        }
        self.pools.settle();
        self.leave_former_slots();
        // Every enabled virtual server is in the map, so any surplus is disabled or deleted.
        if self.servers.len() > enabled_count {
            self.retire(config, &mut outcome);
        }
        if has_released || before.is_none_or(|it| !it.certificates.is_same(&config.certificates)) {
            self.forget(config);
        }
        self.policies.forget_unused();
        self.source = Some(config.clone());
        outcome
    }

    /// Tells the cache who uses it, and which of them share a team's quota.
    fn set_caches(&self, config: &Config) {
        let caching: Vec<_> = config.caching_frontends().map(|it| (it.key(), it)).collect();
        let cache = &self.filter_services.cache;
        cache.set_virtual_servers(caching.iter().map(|(key, it)| (key.as_str(), it.uid)));
        let sites = caching.iter().filter(|(_, it)| it.kind == Kind::Site);
        cache.sites.set(sites.filter_map(|(_, it)| config.sites.get(it.name).cloned()).collect());
        let quotas = config.teams.iter().filter_map(|team| {
            let max_bytes = usize::try_from(team.spec.quotas.cache_max_bytes?).ok()?;
            let own = caching.iter().filter(|(_, it)| team.spec.label.matches(it.labels));
            Some((max_bytes, own.map(|(key, _)| key.clone()).collect()))
        });
        cache.set_quotas(quotas.collect());
    }

    /// Forgets virtual servers that are disabled or deleted.
    fn retire(&mut self, config: &Config, outcome: &mut Outcome) {
        let servers = config.virtual_servers.iter();
        let enabled: BTreeSet<&str> =
            servers.filter(|s| s.spec.enabled).map(|s| s.uid.as_str()).collect();
        self.servers.retain(|uid, compiled| {
            let is_kept = enabled.contains(uid.as_str());
            if !is_kept {
                outcome.retired.push(Arc::clone(&compiled.slot));
            }
            is_kept
        });
        let gone = self.replaced.extract_if(.., |(uid, _)| !enabled.contains(uid.as_str()));
        outcome.retired.extend(gone.map(|(_, slot)| slot));
    }

    /// Drops counters of deleted virtual servers, and unused certificates.
    fn forget(&mut self, config: &Config) {
        let uids = config.virtual_servers.iter().map(|server| server.uid.as_str()).collect();
        self.counters.retain(&uids);
        let sites: HashSet<_> = config.sites.iter().map(|site| site.uid.as_str()).collect();
        self.filter_services.security.retain(|uid| uids.contains(uid) || sites.contains(uid));
        self.forget_certificates(config);
    }

    /// Drops unused certificates: a certificate that is used again later must be read in its newest revision.
    fn forget_certificates(&mut self, config: &Config) {
        let servers = config.virtual_servers.iter().filter(|server| server.spec.enabled);
        let of_pools = config.pools.iter().filter_map(|pool| pool.spec.tls.as_ref());
        let names = servers.flat_map(|server| &server.spec.certificates);
        let names = names.chain(of_pools.filter_map(|tls| tls.client_certificate.as_ref()));
        let named = names.filter_map(|name| config.certificates.get(name));
        let named = named.chain(self.sites.certificates());
        let uids: HashSet<&str> = named.map(|certificate| certificate.uid.as_str()).collect();
        // While a certificate can't be read, its previous revision may still be in use.
        if !uids.iter().any(|uid| self.certificates.is_broken(uid)) {
            self.certificates.retain(|uid| uids.contains(uid));
        }
    }

    /// Every compiled pool, by name.
    pub fn pools(&self) -> PoolMap {
        self.pools.pools()
    }

    /// The certificates in use.
    pub fn certificates(&mut self) -> CertificateMap {
        self.certificates.usable()
    }

    /// The providers of tokens, by name.
    pub fn providers(&self) -> ProviderMap {
        self.policies.providers()
    }

    /// The slot of the virtual server with that uid, if it can be served.
    pub fn slot(&self, uid: &str) -> Option<&Arc<VirtualServerSlot>> {
        let compiled = self.servers.get(uid)?;
        compiled.slot.current().load().is_some().then_some(&compiled.slot)
    }

    /// Why the virtual server with that uid is not served as declared.
    pub fn error(&self, uid: &str) -> Option<&str> {
        self.servers.get(uid)?.error.as_deref()
    }

    /// The pools that are not secured as declared, and why in sentences.
    pub fn pool_errors(&self) -> impl Iterator<Item = (&str, String)> + '_ {
        self.member_tls.errors()
    }

    /// Whether compiling the same configuration again may secure a pool that is not.
    pub fn awaits_authorities(&self) -> bool {
        self.member_tls.awaits_authorities()
    }

    /// Whether compiling the same configuration again changes policies, because a network has left its region.
    pub fn has_changed_regions(&self, now_ms: u64) -> bool {
        self.policies.is_due(now_ms)
    }

    /// Returns the virtual server without its sites, if it has changed and could be compiled.
    fn compile_server(
        &mut self,
        config: &Config,
        server: &Arc<Resource<VirtualServerSpec>>,
        sites: &[&Arc<Resource<SiteSpec>>],
        outcome: &mut Outcome,
    ) -> Option<VirtualServer> {
        // A configuration whose references don't hold is never committed.
        let pool = self.default_pool(&server.spec.pool)?;
        let sources =
            Sources { has_sites: !sites.is_empty(), ..self.sources(config, server, &pool) };
        if self.servers.get(&server.uid).is_some_and(|compiled| compiled.sources == sources) {
            return None;
        }
        outcome.compiled_count += 1;
        let protocol = server.spec.protocol;
        let previous = self.servers.remove(&server.uid);
        let previous = previous.filter(|previous| {
            // Old connections keep their slot, because they go on in the old protocol.
            let is_same = previous.protocol == protocol;
            if !is_same {
                outcome.replaced.push(Arc::clone(&previous.slot));
                self.replaced.retain(|(_, slot)| slot.open_count() > 0);
                self.replaced.push((server.uid.clone(), Arc::clone(&previous.slot)));
            }
            is_same
        });
        let (slot, tls, hosting) = match previous {
            Some(previous) => (previous.slot, previous.tls, previous.hosting),
            None => {
                let counters = self.counters.virtual_server(&server.uid, &server.name);
                (Arc::new(VirtualServerSlot::new(counters)), None, None)
            }
        };
        self.make_keys(config, &server.spec);
        let (pools, services) = (&self.pool_slots, &*self.filter_services);
        let inputs = Inputs { config, pools, services, unseal: &self.unseal };
        let http = self.policies.set(inputs, &server.spec.policies, &sources.policies).and_then(
            |policies| {
                let shared = self.policies.set(
                    inputs,
                    &server.spec.site_policies,
                    &sources.site_policies,
                )?;
                let scripts = services.scripts.scripts(&server.spec.connection_scripts)?;
                let filters = inputs.compile(&server.spec.http.filters, Layer::Server)?;
                Ok((policies, shared, filters.map(Arc::new), ConnectionScripts(scripts)))
            },
        );
        let mut compiled = Compiled { slot, protocol, sources, tls, error: None, hosting };
        let made = match self.compile_tls(config, server, &mut compiled).and(http) {
            Ok((policies, shared, filters, connection_scripts)) => {
                let made = self.virtual_server(server, pool, policies, compiled.tls.as_ref());
                let made = VirtualServer { filters, connection_scripts, ..made };
                self.host_sites(server, (&made, shared), &mut compiled);
                Some(made)
            }
            Err(error) => {
                self.renew_answers(&compiled.slot, protocol);
                compiled.error = Some(error);
                None
            }
        };
        self.servers.insert(server.uid.clone(), compiled);
        made
    }

    /// Has the members that clients may belong to get their identities before requests need them.
    fn make_keys(&self, config: &Config, server: &VirtualServerSpec) {
        if server.persistence == Persistence::None {
            return;
        }
        let policies = server.policies.iter().filter_map(|name| config.policies.get(name));
        let named = policies.flat_map(|policy| policy.spec.references());
        for target in server.references().into_iter().chain(named).map(|named| named.target) {
            if let (Kind::Pool, Some(slot)) = (target.kind, self.pool_slots.get(&target.name)) {
                slot.current().load().make_keys();
            }
        }
    }

    /// Has a virtual server that goes on as it was answer authorities all the same: what it lacks may be the
    /// certificate that they ask for.
    fn renew_answers(&self, slot: &VirtualServerSlot, protocol: Protocol) {
        let Some(former) = slot.current().load_full() else { return };
        let challenges = self.challenges.of(protocol);
        if former.challenges.is_some() || challenges.is_some() {
            slot.store(Some(Arc::new(VirtualServer {
                challenges,
                ..VirtualServer::clone(&former)
            })));
        }
    }

    fn sources(
        &mut self,
        config: &Config,
        server: &Resource<VirtualServerSpec>,
        pool: &PoolSlot,
    ) -> Sources {
        let (spec, pools) = (&server.spec, &self.pool_slots);
        let policies = self.policies.sources(
            config,
            &spec.policies,
            spec.http.filters.identity_headers(),
            pools,
        );
        let site_policies =
            self.policies.sources(config, &spec.site_policies, std::iter::empty(), pools);
        let certificates = server.spec.certificates.iter();
        let certificates = certificates.filter_map(|name| config.certificates.get(name));
        let routes = server.spec.tls_passthrough.iter().flat_map(Passthrough::pool_names);
        let route_pools = routes.filter_map(|name| self.pool_slots.get(name));
        let rules = server.spec.worker_rules();
        let regions = rules.iter().flat_map(|rule| &rule.regions);
        let filter_pools = filters::pools(config, &server.spec.http.filters, &self.pool_slots);
        Sources {
            revision: server.revision,
            program_revisions: filters::program_revisions(config, &server.spec),
            pool_id: pool.id,
            region_versions: regions
                .filter_map(|name| self.policies.region_version(name))
                .collect(),
            proxy_region_versions: spec
                .http
                .trusted_proxy_regions
                .iter()
                .filter_map(|name| self.policies.region_version(name))
                .collect(),
            route_pool_ids: route_pools.chain(filter_pools.values()).map(|pool| pool.id).collect(),
            certificates: certificates.map(|c| (c.uid.clone(), c.revision)).collect(),
            challenge_version: self.challenges.version(server.spec.protocol),
            policies,
            site_policies,
            has_sites: false,
        }
    }

    fn virtual_server(
        &self,
        server: &Resource<VirtualServerSpec>,
        pool: Arc<PoolSlot>,
        policies: Option<Arc<PolicySet>>,
        tls: Option<&TlsSettings>,
    ) -> VirtualServer {
        let spec = &server.spec;
        let names = spec.packet_settings().server_names.as_ref();
        let proxies =
            spec.http.trusted_proxy_regions.iter().filter_map(|it| self.policies.region(it));
        let gate = self.gates.get(&server.uid).cloned();
        let of_gate =
            gate.as_ref().map(|gate| Arc::new(TlsProfiles::of_gate(gate, alpn_protocols(spec))));
        // Inbound ports share their uid, so a chain of services would look like a loop.
        let service_id = gate.as_ref().and_then(|gate| Some(gate.spiffe_id()? + &server.uid));
        VirtualServer {
            name: server.name.as_str().into(),
            sites: None,
            site: None,
            via: ViaName::new(service_id.as_ref().unwrap_or(&server.uid)),
            protocol: spec.protocol,
            http: spec.http.clone(),
            tcp: spec.tcp.clone(),
            translate_port: spec.translate_port,
            udp: spec.udp.clone(),
            persistence: spec.persistence.clone(),
            passthrough: spec.tls_passthrough.as_ref().map(|passthrough| {
                Passthrough::new(passthrough, &pool, |name| self.pool_slots.get(name).cloned())
            }),
            accept_proxy_protocol: spec.accept_proxy_protocol.clone(),
            pool,
            error_pages: filters::error_pages(&spec.http.filters, &self.filter_services),
            has_challenge: spec.http.filters.challenge.is_some()
                || policies.as_deref().is_some_and(PolicySet::has_challenge),
            geoip: Arc::clone(&self.geoip),
            policies,
            filters: None,
            rule_hits: self.counters.rule_hits().counters(&server.uid),
            tls: of_gate.or_else(|| tls.map(|tls| Arc::clone(tls.profiles()))),
            gate,
            challenges: self.challenges.of(spec.protocol),
            is_http3_down: Arc::default(),
            hsts: spec
                .http
                .hsts
                .as_ref()
                .filter(|_| tls.is_some())
                .map(|hsts| hsts.value().into_bytes().into()),
            connection_limit: spec.connection_limit.unwrap_or(u32::MAX),
            connection_rules: ConnectionRules::new(&spec.worker_rules(), |name| {
                self.policies.region(name)
            }),
            server_names: names.map(|it| NameRules::new(&it.allow, &it.deny, it.allows_missing())),
            connection_scripts: ConnectionScripts::default(),
            guard: Arc::new(
                self.filter_services.security.guard(server).with_proxy_regions(proxies.collect()),
            ),
            source_limits: spec.source_limits.is_set().then(|| spec.source_limits.clone()),
            priority: spec.priority,
            queue_priority: spec.queue_priority,
        }
    }
}

#[cfg(test)]
mod tests;
