//! The rules for sites that span resources.
//!
//! Invariant: a domain belongs to at most one site on each virtual server.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::Config;
use super::edits::Edit;
use super::routing::check_count;
use crate::base::kind::Kind;
use crate::base::limits::SITE_MAX_COUNT;
use crate::base::message::Message;
use crate::base::resource::{Labels, Resource, ResourceRef, Spec};
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::site::{self, SiteSpec};
use crate::spec::virtual_server::{ClientAuthMode, Protocol, VirtualServerSpec};

mod certificates;

pub use certificates::{derived_from, is_derived};

/// A virtual server or a site: what has its own cache, bans and metrics history.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Frontend<'a> {
    /// Its kind.
    pub kind: Kind,
    /// Its name.
    pub name: &'a str,
    /// Its unique ID.
    pub uid: &'a str,
    /// Its labels.
    pub labels: &'a Labels,
}

impl<'a> Frontend<'a> {
    pub(super) fn of<S: Spec>(resource: &'a Resource<S>) -> Self {
        Self { kind: S::KIND, name: &resource.name, uid: &resource.uid, labels: &resource.labels }
    }

    /// The name of a virtual server, or the [`site::key`] of a site.
    pub fn key(&self) -> String {
        if self.kind == Kind::Site { site::key(self.name) } else { self.name.to_owned() }
    }
}

impl Config {
    /// The virtual server or site with this [`Frontend::key`].
    pub fn frontend(&self, key: &str) -> Option<Frontend<'_>> {
        match site::of_key(key) {
            Some(name) => self.sites.get(name).map(|it| Frontend::of(it)),
            None => self.virtual_servers.get(key).map(|it| Frontend::of(it)),
        }
    }

    /// All virtual servers and sites.
    pub fn frontends(&self) -> impl Iterator<Item = Frontend<'_>> {
        let servers = self.virtual_servers.iter().map(|it| Frontend::of(it));
        servers.chain(self.sites.iter().map(|it| Frontend::of(it)))
    }

    /// The sites on a virtual server.
    pub fn sites_on<'a>(
        &'a self,
        server: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Resource<SiteSpec>>> {
        self.sites
            .iter()
            .filter(move |site| site.spec.virtual_servers.iter().any(|it| it == server))
    }

    /// The site on a virtual server that gets the requests for `host`, which is in lowercase.
    pub fn site_for<'a>(
        &'a self,
        server: &'a str,
        host: &str,
    ) -> Option<&'a Arc<Resource<SiteSpec>>> {
        let domains = self
            .sites_on(server)
            .flat_map(|site| site.spec.domains.iter().map(move |it| (site, it)));
        let matching = domains.filter(|(_, pattern)| site::covers(pattern, host));
        matching.max_by_key(|(_, pattern)| site::specificity(pattern)).map(|(site, _)| site)
    }

    /// The sites of each virtual server that has any.
    pub fn sites_by_server(&self) -> BTreeMap<&str, Vec<&Arc<Resource<SiteSpec>>>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for site in self.sites.iter() {
            for server in &site.spec.virtual_servers {
                all.entry(server.as_str()).or_default().push(site);
            }
        }
        all
    }

    /// The virtual servers that a site is on.
    pub fn servers_of<'a>(
        &'a self,
        site: &'a SiteSpec,
    ) -> impl Iterator<Item = &'a Arc<Resource<VirtualServerSpec>>> + Clone {
        site.virtual_servers.iter().filter_map(|name| self.virtual_servers.get(name))
    }

    /// The port that a site's plain HTTP requests are redirected to, if they are.
    pub fn https_port_of(&self, site: &SiteSpec) -> Option<u16> {
        let secure = self.servers_of(site).filter(|it| it.spec.protocol == Protocol::Https);
        let ports = secure.flat_map(|it| {
            let ports = it.spec.ports.iter().copied().chain(it.spec.port_numbers().next());
            ports.map(|port| (it.spec.enabled, port))
        });
        let best = ports.min_by_key(|(is_enabled, port)| (!is_enabled, *port != 443));
        best.map(|(_, port)| port).filter(|_| site.redirect_to_https)
    }

    /// Whether a site requires client certificates, by its own setting or by one that it inherits.
    pub fn requires_client_certificate(&self, site: &SiteSpec) -> bool {
        match &site.client_auth {
            Some(own) => own.mode == ClientAuthMode::Required,
            None => {
                self.servers_of(site).any(|it| it.spec.requires_client_certificate(&site.domains))
            }
        }
    }

    /// Whether a site's requests reach it on an enabled virtual server, without a redirect to a disabled one.
    pub fn is_reachable(&self, site: &SiteSpec) -> bool {
        let is_redirected = self.https_port_of(site).is_some();
        self.servers_of(site).any(|it| {
            // Behind a proxy that terminates TLS, plain requests are not redirected.
            let is_secure =
                it.spec.protocol == Protocol::Https || it.spec.http.has_trusted_proxies();
            it.spec.enabled && (is_secure || !is_redirected)
        })
    }

    /// Checks the sites and virtual servers that `edits` put.
    pub(super) fn check_sites(&self, edits: &[Edit], errors: &mut FieldErrors) {
        if self.sites.is_empty() {
            return;
        }
        let edited =
            |kind| edits.iter().filter(move |it| it.kind == kind).map(|it| it.name.as_str());
        for server in edited(Kind::VirtualServer).filter_map(|name| self.virtual_servers.get(name))
        {
            if !server.spec.protocol.is_http()
                && let Some(site) = self.sites_on(&server.name).next()
                && !edited(Kind::Site).any(|name| name == site.name)
            {
                let resource = ResourceRef { kind: Kind::VirtualServer, name: server.name.clone() };
                errors.of(resource, |errors| {
                    errors.at("/spec/protocol", "not_allowed", || {
                        message!(
                            "virtual_server.has_sites",
                            "must be http or https, because {site} is on this virtual server",
                            site = Message::resource(Kind::Site, &site.name)
                        )
                    });
                });
            }
        }
        let sites: Vec<_> = edited(Kind::Site).filter_map(|name| self.sites.get(name)).collect();
        // Only the edited domains are indexed, so that one edit among many sites allocates little.
        let mut users = HashMap::<&str, Vec<&Resource<SiteSpec>>>::new();
        users.extend(
            sites.iter().flat_map(|it| &it.spec.domains).map(|it| (it.as_str(), Vec::new())),
        );
        for site in self.sites.iter().take_while(|_| !sites.is_empty()) {
            for domain in &site.spec.domains {
                users.get_mut(domain.as_str()).into_iter().for_each(|list| list.push(site));
            }
        }
        for site in sites {
            let resource = ResourceRef { kind: Kind::Site, name: site.name.clone() };
            errors.of(resource, |errors| self.check_site(site, &users, errors));
        }
    }

    fn check_site(
        &self,
        site: &Resource<SiteSpec>,
        users: &HashMap<&str, Vec<&Resource<SiteSpec>>>,
        errors: &mut FieldErrors,
    ) {
        check_count(Kind::Site, self.sites.len(), SITE_MAX_COUNT, errors);
        let servers = &site.spec.virtual_servers;
        for (i, name) in servers.iter().enumerate() {
            if self.virtual_servers.get(name).is_some_and(|it| !it.spec.protocol.is_http()) {
                errors.at(&format!("/spec/virtual_servers/{i}"), "not_allowed", || {
                    message!(
                        "site.server_not_http",
                        "refers to {server}, whose protocol is not http or https",
                        server = Message::resource(Kind::VirtualServer, name)
                    )
                });
            }
        }
        for (i, domain) in site.spec.domains.iter().enumerate() {
            let others = users.get(domain.as_str()).into_iter().flatten();
            let conflict = others.filter(|it| it.name != site.name).find_map(|other| {
                Some((other, servers.iter().find(|it| other.spec.virtual_servers.contains(it))?))
            });
            if let Some((other, server)) = conflict {
                errors.at(&format!("/spec/domains/{i}"), "duplicate", || {
                    message!(
                        "site.domain_taken",
                        "is already served by {site} on {server}",
                        site = Message::resource(Kind::Site, &other.name),
                        server = Message::resource(Kind::VirtualServer, server)
                    )
                });
            }
        }
    }
}

impl VirtualServerSpec {
    /// Whether its TLS settings require a client certificate for any host that one of `domains` matches.
    pub fn requires_client_certificate(&self, domains: &[String]) -> bool {
        let Some(tls) = &self.tls else { return false };
        let named = tls
            .by_name
            .iter()
            .flat_map(|it| it.server_names.iter().map(|name| (name.to_ascii_lowercase(), &it.tls)));
        let named: Vec<_> = named.collect();
        let mut used = domains.iter().flat_map(|domain| {
            let above = named.iter().filter(|(name, _)| site::covers(name, domain));
            let nearest =
                above.max_by_key(|(name, _)| site::specificity(name)).map_or(tls, |it| it.1);
            let below = named.iter().filter(|(name, _)| site::covers(domain, name));
            below.map(|it| it.1).chain([nearest])
        });
        used.any(|it| it.client_auth.as_ref().is_some_and(|it| it.mode == ClientAuthMode::Required))
    }
}

#[cfg(test)]
mod tests;
