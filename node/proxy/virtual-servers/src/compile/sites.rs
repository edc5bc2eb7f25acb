//! Keeps the compiled sites in step with the configuration, and attaches them to their virtual servers.
//!
//! Invariant: a site is compiled again only if it, something that it references, or what it inherits from the virtual
//! server has changed. A site that cannot be compiled affects no other.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use ballast_model::config::Table;
use ballast_model::spec::site::SiteSpec;
use ballast_model::{
    CertificateSpec, Config, Kind, Resource, Spec, UnknownName, VirtualServerSpec,
};
use ballast_telemetry::SiteCounters;

use super::site::Host;
use super::{Compiled, Compiler, Outcome};
use crate::policy::{PolicySet, SetSources};
use crate::site::Sites;
use crate::slot::VirtualServer;
use crate::tls::SniTable;

/// What is known of every site, whichever virtual servers it is on.
#[derive(Default)]
pub(super) struct SiteStore {
    /// By name.
    known: HashMap<String, KnownSite>,
    /// The last [`KnownSite::version`] that was given out.
    version: u64,
}

pub(super) struct KnownSite {
    pub(super) resource: Arc<Resource<SiteSpec>>,
    pub(super) counters: Arc<SiteCounters>,
    pub(super) https_port: Option<u16>,
    pub(super) needs_client_certificate: bool,
    /// What its rules reference.
    pub(super) named: Box<[(Kind, Box<str>)]>,
    sources: SetSources,
    /// Changes whenever it must be compiled again.
    version: u64,
    certificates: Vec<Arc<Resource<CertificateSpec>>>,
    table: Arc<SniTable>,
    certificate_error: Option<String>,
    /// Whether its own certificates cover all of its domains.
    is_covered: bool,
}

/// The sites of one virtual server.
pub(super) struct Hosting {
    /// From the last time that the virtual server could be compiled.
    host: Host,
    /// By name.
    placed: HashMap<String, Placed>,
    sites: Option<Arc<Sites>>,
    has_own_tls: bool,
    pub(super) has_errors: bool,
}

/// A site on a virtual server.
struct Placed {
    resource: Arc<Resource<SiteSpec>>,
    version: u64,
    table: Arc<SniTable>,
    server: Arc<VirtualServer>,
    error: Option<String>,
}

/// What is wrong with a site on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteFault {
    /// Why it is not served as declared.
    pub error: Option<String>,
    /// The domains that are served over HTTPS without a certificate that covers them.
    pub uncovered_domains: Vec<String>,
}

impl SiteStore {
    /// The certificates of all sites.
    pub(super) fn certificates(&self) -> impl Iterator<Item = &Arc<Resource<CertificateSpec>>> {
        self.known.values().flat_map(|site| &site.certificates)
    }
}

/// The names of the sites that were added, edited or deleted, or whose certificates were.
fn changed_sites(before: &Config, config: &Config) -> BTreeSet<String> {
    let mut names = changed(&before.sites, &config.sites);
    let certificates = changed(&before.certificates, &config.certificates);
    for site in config.sites.iter().take_while(|_| !certificates.is_empty()) {
        if site.certificate_names().any(|name| certificates.contains(&*name)) {
            names.insert(site.name.clone());
        }
    }
    names
}

/// The names of the resources that are not the same in both tables. The others are compared only by address.
fn changed<S>(one: &Table<S>, other: &Table<S>) -> BTreeSet<String> {
    let (mut one, mut other, mut names) =
        (one.iter().peekable(), other.iter().peekable(), BTreeSet::new());
    loop {
        let first = match (one.peek(), other.peek()) {
            (None, None) => return names,
            (Some(left), Some(right)) if Arc::ptr_eq(left, right) => {
                one.next().and(other.next()).and(None)
            }
            (Some(left), Some(right)) if left.name <= right.name => one.next(),
            (_, Some(_)) => other.next(),
            (Some(_), None) => one.next(),
        };
        names.extend(first.map(|it| it.name.clone()));
    }
}

impl Compiler {
    /// Notes which sites have changed, and reads their certificates. With `before`, nothing but sites and certificates
    /// has changed since that configuration, so the other sites are not examined. Returns whether a site is gone, or has
    /// stopped using a certificate.
    pub(super) fn take_up_sites(&mut self, config: &Config, before: Option<&Config>) -> bool {
        let names = match before {
            Some(before) => changed_sites(before, config),
            None => {
                let all = config.sites.iter().map(|it| &it.name).chain(self.sites.known.keys());
                all.cloned().collect()
            }
        };
        let mut has_released = false;
        for name in names {
            let previous = self.sites.known.remove(&name);
            has_released |= previous.as_ref().is_some_and(|KnownSite { resource: old, .. }| {
                let is_like = |new: &Arc<Resource<SiteSpec>>| {
                    new.uid == old.uid && new.certificate_names().eq(old.certificate_names())
                };
                !config.sites.get(&name).is_some_and(is_like)
            });
            let Some(resource) = config.sites.get(&name) else {
                self.counters.remove_site(&name);
                continue;
            };
            let previous = previous.filter(|it| it.resource.uid == resource.uid);
            let site = self.take_up_site(config, resource, previous);
            self.sites.known.insert(name, site);
        }
        has_released
    }

    fn take_up_site(
        &mut self,
        config: &Config,
        resource: &Arc<Resource<SiteSpec>>,
        previous: Option<KnownSite>,
    ) -> KnownSite {
        // Maintenance can begin or end without a quorum, which leaves the revision as it is.
        let is_edited = previous.as_ref().is_none_or(|KnownSite { resource: old, .. }| {
            old.revision != resource.revision || old.spec.maintenance != resource.spec.maintenance
        });
        let mut site = previous.unwrap_or_else(|| KnownSite {
            resource: Arc::clone(resource),
            counters: self.counters.add_site(&resource.name),
            https_port: None,
            needs_client_certificate: false,
            named: Box::default(),
            sources: SetSources::default(),
            version: 0,
            certificates: Vec::new(),
            table: Arc::default(),
            certificate_error: None,
            is_covered: false,
        });
        if is_edited {
            let named = resource.spec.references().into_iter().map(|it| it.target);
            let named =
                named.filter(|it| !matches!(it.kind, Kind::VirtualServer | Kind::Certificate));
            let mut named: Vec<_> = named.map(|it| (it.kind, it.name.into())).collect();
            named.sort_unstable();
            named.dedup();
            (site.resource, site.named) = (Arc::clone(resource), named.into());
        }
        let mut sources = SetSources::default();
        let named = site.named.iter().map(|(kind, name)| (*kind, &**name));
        self.policies.add_named(config, named, &self.pool_slots, &mut sources);
        let tls = (
            config.https_port_of(&resource.spec),
            config.requires_client_certificate(&resource.spec),
        );
        if is_edited
            || sources != site.sources
            || tls != (site.https_port, site.needs_client_certificate)
        {
            self.sites.version += 1;
            (site.sources, site.version) = (sources, self.sites.version);
            (site.https_port, site.needs_client_certificate) = tls;
        }
        let certificates =
            resource.certificate_names().filter_map(|name| config.certificates.get(&name));
        let certificates: Vec<_> = certificates.cloned().collect();
        let version = |it: &Arc<Resource<CertificateSpec>>| (it.revision, it.name.clone());
        let is_same =
            certificates.iter().map(Arc::as_ptr).eq(site.certificates.iter().map(Arc::as_ptr))
                || certificates.iter().map(version).eq(site.certificates.iter().map(version));
        site.certificates = certificates;
        if !is_same {
            self.read_certificates(&mut site);
        }
        site.is_covered = resource.spec.named_domains().all(|it| site.table.covers(it));
        site
    }

    fn read_certificates(&mut self, site: &mut KnownSite) {
        let mut usable = Vec::new();
        site.certificate_error = None;
        for resource in &site.certificates {
            match self.certificates.certificate(resource) {
                Ok(certificate) => usable.push(certificate),
                // The status reports the pending order.
                Err(_) if resource.spec.is_awaited() => {}
                Err(error) => site.certificate_error = Some(error),
            }
        }
        // During a move to ACME, the uploaded certificate must not be served beyond its expiry.
        if site.resource.spec.acme.is_some() {
            usable.sort_by_key(|it| std::cmp::Reverse(it.not_after_s()));
        }
        // Keep serving the previous certificates until one of the new ones can be used.
        if !usable.is_empty() || site.certificates.is_empty() {
            site.table = Arc::new(SniTable::new(&usable, UnknownName::Default));
        }
    }

    /// Notes what the sites of a virtual server inherit, now that it was compiled to `made` and the `shared` rules.
    pub(super) fn host_sites(
        &self,
        server: &Arc<Resource<VirtualServerSpec>>,
        (made, shared): (&VirtualServer, Option<Arc<PolicySet>>),
        compiled: &mut Compiled,
    ) {
        let sources = &compiled.sources;
        if !compiled.sources.has_sites {
            compiled.hosting = None;
            compiled.tls.iter().for_each(|tls| tls.set_site_certificates(Default::default()));
        } else if compiled.hosting.as_ref().is_none_or(|it| !it.host.is_from(server, sources)) {
            let hits = self
                .counters
                .rule_hits()
                .counters_for_sites(&server.uid, &server.spec.site_policies);
            let host = Host::new((server, sources), made, (shared, hits), compiled.tls.clone());
            let (placed, sites) = (HashMap::new(), None);
            compiled.hosting = Some(Box::new(Hosting {
                host,
                placed,
                sites,
                has_own_tls: false,
                has_errors: false,
            }));
        }
    }

    /// Stores the virtual server `uid` with its `sites`, if either has changed. `made` is its new version without them.
    pub(super) fn publish(
        &mut self,
        config: &Config,
        uid: &str,
        made: Option<VirtualServer>,
        sites: &[&Arc<Resource<SiteSpec>>],
        outcome: &mut Outcome,
    ) {
        let Some(compiled) = self.servers.get_mut(uid) else { return };
        let Some(mut hosting) = compiled.hosting.take() else {
            made.into_iter().for_each(|made| compiled.slot.store(Some(Arc::new(made))));
            return;
        };
        let slot = Arc::clone(&compiled.slot);
        let has_changed = self.place(config, &mut hosting, sites, outcome);
        let current = || slot.current().load().as_deref().filter(|_| has_changed).cloned();
        if let Some(mut server) = made.or_else(current) {
            server.sites.clone_from(&hosting.sites);
            server.tls = hosting.host.tls.as_ref().map(|tls| match &hosting.sites {
                Some(sites) if hosting.has_own_tls => {
                    Arc::new(tls.profiles().with_sites(Arc::clone(sites)))
                }
                _ => Arc::clone(tls.profiles()),
            });
            slot.store(Some(Arc::new(server)));
        }
        if let Some(compiled) = self.servers.get_mut(uid) {
            compiled.hosting = Some(hosting);
        }
    }

    /// Compiles the `sites` that have changed. Returns whether the table of domains was replaced.
    fn place(
        &mut self,
        config: &Config,
        hosting: &mut Hosting,
        sites: &[&Arc<Resource<SiteSpec>>],
        outcome: &mut Outcome,
    ) -> bool {
        let Some(no_pool) = self.default_pool("") else { return false };
        let (mut has_changed, mut has_new_certificates) = (false, false);
        for site in sites.iter().filter_map(|it| self.sites.known.get(&it.name)) {
            let Resource { name, uid, spec, .. } = &*site.resource;
            if let Some(placed) =
                hosting.placed.get_mut(name).filter(|it| it.version == site.version)
            {
                has_new_certificates |= !Arc::ptr_eq(&placed.table, &site.table);
                placed.table = Arc::clone(&site.table);
                continue;
            }
            let previous = hosting.placed.remove(name);
            has_new_certificates |= previous.as_ref().is_none_or(|it| {
                it.resource.spec.domains != spec.domains || !Arc::ptr_eq(&it.table, &site.table)
            });
            let previous = previous.filter(|it| it.resource.uid == *uid && spec.is_serving());
            let (server, error) = match self.compile_site(config, site, &hosting.host, &no_pool) {
                Ok(server) => (Arc::new(server), None),
                Err(error) => {
                    let failed =
                        || Arc::new(self.failed_site(config, site, &hosting.host, &no_pool));
                    (previous.map_or_else(failed, |it| it.server), Some(error))
                }
            };
            let (resource, table) = (Arc::clone(&site.resource), Arc::clone(&site.table));
            hosting.placed.insert(
                name.clone(),
                Placed { resource, version: site.version, table, server, error },
            );
            outcome.compiled_site_count += 1;
            has_changed = true;
        }
        if hosting.placed.len() > sites.len() {
            // `sites` is sorted by name.
            hosting.placed.retain(|name, _| sites.binary_search_by(|it| it.name.cmp(name)).is_ok());
            (has_changed, has_new_certificates) = (true, true);
        }
        let domains = hosting.placed.values().flat_map(|placed| {
            placed.resource.spec.domains.iter().map(move |it| (it.as_str(), placed))
        });
        if let Some(tls) = hosting.host.tls.as_ref().filter(|_| has_new_certificates) {
            tls.set_site_certificates(
                domains.clone().map(|(name, it)| (name, Arc::clone(&it.table))).collect(),
            );
        }
        if has_changed {
            let by_domain = domains.map(|(name, it)| (name, Arc::clone(&it.server)));
            hosting.sites = Some(Arc::new(Sites(by_domain.collect())));
            let mut all = hosting.placed.values().filter_map(|it| it.server.site.as_ref());
            hosting.has_own_tls = all.any(|site| !site.profiles.is_empty());
            hosting.has_errors = hosting.placed.values().any(|it| it.error.is_some());
        }
        has_changed
    }

    /// The sites that have a fault, by name.
    pub fn site_faults(&self) -> BTreeMap<String, SiteFault> {
        let mut faults = BTreeMap::<_, SiteFault>::new();
        for hosting in self.servers.values().filter_map(|it| it.hosting.as_ref()) {
            let shared = hosting.host.tls.as_ref().map(|tls| tls.certificates());
            let is_suspect =
                |site: &KnownSite| !site.is_covered || site.certificate_error.is_some();
            let known =
                self.sites.known.iter().take_while(|_| hosting.has_errors || shared.is_some());
            for (name, site) in known.filter(|(_, site)| hosting.has_errors || is_suspect(site)) {
                let Some(placed) = hosting.placed.get(name) else { continue };
                let of_certificate = site.certificate_error.as_ref().filter(|_| shared.is_some());
                if let Some(error) = placed.error.as_ref().or(of_certificate) {
                    faults
                        .entry(name.clone())
                        .or_default()
                        .error
                        .get_or_insert_with(|| error.clone());
                }
                let Some(shared) = shared.as_ref().filter(|_| site.resource.spec.enabled) else {
                    continue;
                };
                let domains = site.resource.spec.named_domains();
                for domain in domains.filter(|it| !site.table.covers(it) && !shared.covers(it)) {
                    let uncovered = &mut faults.entry(name.clone()).or_default().uncovered_domains;
                    uncovered.extend((!uncovered.contains(domain)).then(|| domain.clone()));
                }
            }
        }
        faults
    }
}
