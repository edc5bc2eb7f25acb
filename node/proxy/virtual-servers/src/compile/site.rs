//! Compiles one site on one virtual server, from the site's settings and those that it inherits.

use std::sync::Arc;

use ballast_model::spec::site::{self, SiteRules, SiteSpec};
use ballast_model::{
    Config, Filters, ForceHttps, HttpSettings, Kind, Persistence, Resource, VirtualServerSpec,
};
use ballast_policy::{Closure, SiteRefusal};
use ballast_telemetry::rule_hits::RuleCounters;

use super::sites::KnownSite;
use super::{Compiler, Sources};
use crate::connection_scripts::ConnectionScripts;
use crate::filters::{self, Inputs};
use crate::policy::{PolicySet, SetSources};
use crate::site::Site;
use crate::slot::{PoolSlot, VirtualServer};
use crate::tls::TlsSettings;

/// What the sites of a virtual server inherit.
pub(super) struct Host {
    resource: Arc<Resource<VirtualServerSpec>>,
    /// What its `site_policies` were compiled from.
    sources: SetSources,
    proxy_region_versions: Vec<(u64, u64)>,
    /// The virtual server without what is not for sites. Its policies are the `site_policies`.
    template: VirtualServer,
    pub(super) tls: Option<TlsSettings>,
}

impl Host {
    pub(super) fn new(
        (resource, sources): (&Arc<Resource<VirtualServerSpec>>, &Sources),
        compiled: &VirtualServer,
        (policies, rule_hits): (Option<Arc<PolicySet>>, Option<RuleCounters>),
        tls: Option<TlsSettings>,
    ) -> Self {
        let http = HttpSettings {
            filters: Filters::default(),
            no_route_status: None,
            // These are large, and are read from the virtual server itself.
            error_pages: Vec::new(),
            trusted_proxies: Vec::new(),
            trusted_proxy_regions: Vec::new(),
            client_address_header: None,
            ..compiled.http.clone()
        };
        let template = VirtualServer {
            http,
            policies,
            rule_hits,
            filters: None,
            tls: None,
            passthrough: None,
            challenges: None,
            accept_proxy_protocol: None,
            connection_rules: None,
            connection_scripts: ConnectionScripts::default(),
            ..compiled.clone()
        };
        Self {
            resource: Arc::clone(resource),
            sources: sources.site_policies.clone(),
            proxy_region_versions: sources.proxy_region_versions.clone(),
            template,
            tls,
        }
    }

    /// Whether it is made of this revision, these `site_policies` and these proxy regions.
    pub(super) fn is_from(
        &self,
        resource: &Resource<VirtualServerSpec>,
        sources: &Sources,
    ) -> bool {
        self.resource.revision == resource.revision
            && self.sources == sources.site_policies
            && self.proxy_region_versions == sources.proxy_region_versions
    }

    /// The HTTP settings of `site`. `https_port` is where plain requests are redirected to.
    fn http(&self, site: &SiteSpec, https_port: Option<u16>) -> HttpSettings {
        let (shared, timeouts) = (self.template.http.clone(), site.timeouts);
        let is_lenient =
            self.template.policies.as_ref().is_none_or(|it| !it.policy().looks_at_paths());
        // A CDN can forward a client's plain request over TLS.
        let redirect =
            https_port.filter(|_| self.tls.is_none() || self.resource.spec.http.is_behind_cdn());
        HttpSettings {
            force_https: shared
                .force_https
                .or(redirect.map(|port| ForceHttps { port, ..ForceHttps::default() })),
            hsts: site.hsts.clone().or(shared.hsts).filter(|_| self.tls.is_some()),
            allow_ambiguous_paths: site.allow_ambiguous_paths
                && (is_lenient || shared.allow_ambiguous_paths),
            // The rules are evaluated for every reading of the path, so this cannot bypass the shared ones.
            allow_encoded_slashes: site.allow_encoded_slashes || shared.allow_encoded_slashes,
            body_max_bytes: site.body_max_bytes.or(shared.body_max_bytes),
            body_idle_timeout_ms: timeouts
                .body_idle_timeout_ms
                .unwrap_or(shared.body_idle_timeout_ms),
            response_idle_timeout_ms: timeouts
                .response_idle_timeout_ms
                .or(shared.response_idle_timeout_ms),
            response_timeout_ms: timeouts.response_timeout_ms.unwrap_or(shared.response_timeout_ms),
            tunnel_idle_timeout_ms: timeouts
                .tunnel_idle_timeout_ms
                .unwrap_or(shared.tunnel_idle_timeout_ms),
            persistence_cookie: site.persistence_cookie.clone().or(shared.persistence_cookie),
            access_log: site.access_log.clone().unwrap_or(shared.access_log),
            error_pages: site.error_pages.clone(),
            ..shared
        }
    }
}

impl Compiler {
    /// `no_pool` is the slot for sites without a default pool.
    pub(super) fn compile_site(
        &self,
        config: &Config,
        site: &KnownSite,
        host: &Host,
        no_pool: &Arc<PoolSlot>,
    ) -> Result<VirtualServer, String> {
        let (spec, mut server) = (&site.resource.spec, self.bare_site(site, host, no_pool));
        if let (Some(tls), Some(own)) = (&host.tls, &mut server.site) {
            own.profiles = tls.for_site(spec, (&self.ticket_keys, &host.resource.uid))?.into();
        }
        // Behind a proxy that terminates TLS, requests on a plain listener can already be secure.
        if server.http.force_https.is_some() && !host.resource.spec.http.has_trusted_proxies() {
            return Ok(server);
        }
        let closure = match &spec.maintenance {
            _ if !spec.enabled => Some(Closure::new(SiteRefusal::Disabled)),
            _ if site.needs_client_certificate && host.tls.is_none() => {
                Some(Closure::new(SiteRefusal::NeedsTls))
            }
            maintenance => maintenance.as_ref().map(Closure::of_maintenance),
        };
        let rules = if spec.enabled { spec.rules() } else { SiteRules::default() };
        let own = (&*server.name, rules, spec.secrets_sealed.as_ref());
        let shared = host.template.policies.as_ref();
        server.policies = self.policies.site_set(self.inputs(config), own, shared, closure)?;
        server.has_challenge |= server.policies.as_deref().is_some_and(PolicySet::has_challenge);
        server.pool = Arc::clone(self.pool_slots.get(&spec.pool).unwrap_or(no_pool));
        if spec.persistence != Persistence::None {
            let pools = site.named.iter().filter(|(kind, _)| *kind == Kind::Pool);
            let slots = pools.filter_map(|(_, name)| self.pool_slots.get(&**name));
            slots.for_each(|slot| slot.current().load().make_keys());
        }
        Ok(server)
    }

    /// A site that responds with 503, because it could not be compiled.
    pub(super) fn failed_site(
        &self,
        config: &Config,
        site: &KnownSite,
        host: &Host,
        no_pool: &Arc<PoolSlot>,
    ) -> VirtualServer {
        let (server, closure) =
            (self.bare_site(site, host, no_pool), Closure::new(SiteRefusal::Failed));
        let own = (&*server.name, SiteRules::default(), None);
        // Without rules, there is nothing that could fail.
        let policies = self.policies.site_set(self.inputs(config), own, None, Some(closure));
        VirtualServer { policies: policies.unwrap_or_default(), ..server }
    }

    /// The site without its rules, pool and TLS requirements.
    fn bare_site(&self, site: &KnownSite, host: &Host, no_pool: &Arc<PoolSlot>) -> VirtualServer {
        let (resource, template) = (&site.resource, &host.template);
        let http = host.http(&resource.spec, site.https_port);
        let guard = self
            .filter_services
            .security
            .site_guard(resource, (&host.resource.spec, &template.guard));
        VirtualServer {
            name: site::key(&resource.name).into(),
            site: Some(Site { counters: Arc::clone(&site.counters), profiles: Box::default() }),
            hsts: http.hsts.as_ref().map(|hsts| hsts.value().into_bytes().into()),
            http,
            persistence: resource.spec.persistence.clone(),
            pool: Arc::clone(no_pool),
            policies: None,
            error_pages: filters::error_pages(&resource.spec.filters, &self.filter_services),
            guard: Arc::new(guard),
            ..template.clone()
        }
    }

    fn inputs<'a>(&'a self, config: &'a Config) -> Inputs<'a> {
        Inputs {
            config,
            pools: &self.pool_slots,
            services: &self.filter_services,
            unseal: &self.unseal,
        }
    }
}
