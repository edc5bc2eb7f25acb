//! The rules for sites that span resources, and their automatic certificates.
//!
//! Invariant: a domain belongs to at most one site on each virtual server, and a site with `acme` has a certificate
//! for exactly its domains.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use super::edits::{Edit, EditAction};
use super::routing::check_count;
use super::table::Stamp;
use super::{AnyDraft, Config};
use crate::base::kind::Kind;
use crate::base::limits::{LABEL_MAX_COUNT, NAME_MAX_CHARS, SITE_MAX_COUNT};
use crate::base::message::Message;
use crate::base::resource::{Draft, Labels, Resource, ResourceRef, Spec};
use crate::base::validate::{FieldErrors, StaticMessage};
use crate::message;
use crate::spec::certificate::CertificateSpec;
use crate::spec::site::{self, CERTIFICATE_LABEL, SiteSpec};
use crate::spec::virtual_server::{Protocol, VirtualServerSpec};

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

    /// Whether a site's requests reach it on an enabled virtual server, without a redirect to a disabled one.
    pub fn is_reachable(&self, site: &SiteSpec) -> bool {
        let is_redirected = self.https_port_of(site).is_some();
        self.servers_of(site).any(|it| {
            // Behind a proxy that terminates TLS, plain requests are not redirected.
            let is_secure =
                it.spec.protocol == Protocol::Https || !it.spec.http.trusted_proxies.is_empty();
            it.spec.enabled && (is_secure || !is_redirected)
        })
    }

    /// Whether `draft` brings back the issued certificate of a site that is waiting for one.
    pub fn is_awaited_by_site(&self, draft: &AnyDraft) -> bool {
        let AnyDraft::Certificate(draft) = draft else { return false };
        let present = self.certificates.get(&draft.name);
        draft.spec.private_key_sealed.is_some()
            && present
                .is_some_and(|it| is_derived(Kind::Certificate, &it.labels) && it.spec.is_awaited())
    }

    /// Creates, updates and deletes the certificates of the sites that `edits` concern. Adds the deleted ones to
    /// `deleted`.
    pub(super) fn follow_site_certificates(
        &mut self,
        edits: &[Edit],
        (index, at_ms): (u64, u64),
        deleted: &mut Vec<ResourceRef>,
        errors: &mut FieldErrors,
    ) {
        let concerned = edits.iter().filter_map(|edit| match (edit.kind, &edit.action) {
            (Kind::Site, _) => Some(edit.name.as_str()),
            (Kind::Certificate, EditAction::Put { .. }) => site::of_certificate(&edit.name),
            _ => None,
        });
        let concerned: BTreeSet<_> = concerned.collect();
        let issued =
            concerned.iter().filter_map(|it| self.certificates.get(&site::certificate_name(it)));
        let issued =
            issued.filter(|it| is_derived(Kind::Certificate, &it.labels) && !it.spec.is_awaited());
        let by_domain = issued.flat_map(|it| {
            let domains = it.spec.acme.iter().flat_map(|acme| &acme.names);
            domains.map(move |domain| (domain.clone(), Arc::clone(it)))
        });
        let by_domain: HashMap<_, _> = by_domain.collect();
        for site_name in concerned {
            let name = site::certificate_name(site_name);
            let present = self.certificates.get(&name).cloned();
            let is_ours = present.as_ref().map(|it| it.labels.contains_key(CERTIFICATE_LABEL));
            let site = self.sites.get(site_name).cloned();
            let Some((site, source)) = site.and_then(|it| it.spec.acme_source().map(|s| (it, s)))
            else {
                if is_ours == Some(true) {
                    self.certificates.remove(&name);
                    deleted.push(ResourceRef { kind: Kind::Certificate, name });
                }
                continue;
            };
            let resource = ResourceRef { kind: Kind::Site, name: site.name.clone() };
            if is_ours == Some(false) {
                errors.of(resource, |errors| {
                    errors.at("/spec/acme", "conflict", || {
                        message!(
                            "site.certificate_name_taken",
                            "needs the name of {certificate}; rename or delete that certificate",
                            certificate = Message::resource(Kind::Certificate, &name)
                        )
                    });
                });
                continue;
            }
            let mut draft = Draft::new(name, CertificateSpec::by_acme(source));
            draft.labels.clone_from(&site.labels);
            draft.labels.insert(CERTIFICATE_LABEL.to_owned(), site.name.clone());
            // A site that is renamed, or takes over a domain, serves the former certificate until its own is issued.
            let former = site.spec.domains.iter().find_map(|it| by_domain.get(it));
            let own = present.as_ref().filter(|it| former.is_none() || !it.spec.is_awaited());
            own.or(former).into_iter().for_each(|it| draft.spec.inherit(&it.spec));
            let uid = format!("{}-{index}", site.uid);
            self.certificates.put(draft, Stamp { index, at_ms, uid: &uid });
        }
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

    /// Checks that a site's automatic certificate is a valid resource, and that its account can order it.
    pub(super) fn check_site_acme(&self, draft: &Draft<SiteSpec>, errors: &mut FieldErrors) {
        let Some(acme) = &draft.spec.acme else { return };
        let name_max = NAME_MAX_CHARS - site::certificate_name("").len();
        errors.length("name", draft.name.len(), 0, name_max);
        errors.count("labels", draft.labels.len(), 0, LABEL_MAX_COUNT - 1);
        let Some(account) = self.acme_accounts.get(&acme.account) else { return };
        for (i, name) in draft.spec.domains.iter().enumerate() {
            if let Some(why) = account.spec.challenge.name_error(name).map(StaticMessage::message) {
                errors.at(&format!("/spec/domains/{i}"), "not_allowed", || {
                    message!(
                        "certificate.name_not_validatable",
                        "cannot be validated by {account}: {cause}",
                        account = Message::resource(Kind::AcmeAccount, &account.name),
                        cause = why
                    )
                });
            }
        }
    }

    /// Refuses direct changes to the certificates that sites manage. `self` is the configuration before `edits`.
    pub(super) fn check_site_certificates(&self, edits: &[Edit], errors: &mut FieldErrors) {
        for edit in edits.iter().filter(|edit| edit.kind == Kind::Certificate) {
            let EditAction::Put { draft, .. } = &edit.action else { continue };
            let stored = self.certificates.get(&edit.name).map(|it| &it.labels);
            let owner =
                stored.into_iter().chain([draft.labels()]).find_map(|it| it.get(CERTIFICATE_LABEL));
            let Some(owner) = owner else { continue };
            let message = message!(
                "certificate.of_site",
                "is managed by {site}; change the site's domains or acme instead",
                site = Message::resource(Kind::Site, owner)
            );
            errors.of(edit.resource(), |errors| errors.push("name", "read_only", message));
        }
    }
}

/// Whether a resource follows from another one. It is not exported, and is never pruned.
pub fn is_derived(kind: Kind, labels: &Labels) -> bool {
    kind == Kind::Certificate && labels.contains_key(CERTIFICATE_LABEL)
}

/// The automatic certificates that the sites among `resources` would have.
pub fn derived_from(resources: &BTreeSet<ResourceRef>) -> Vec<ResourceRef> {
    let sites = resources.iter().filter(|it| it.kind == Kind::Site);
    sites
        .map(|it| ResourceRef { kind: Kind::Certificate, name: site::certificate_name(&it.name) })
        .collect()
}

#[cfg(test)]
mod tests;
