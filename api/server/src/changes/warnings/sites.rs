//! Warnings about the domains of sites that a change leaves without a certificate, or with one that browsers share.

use std::collections::HashMap;

use ballast_model::plan::Warning;
use ballast_model::spec::site::{SiteSpec, covers};
use ballast_model::{
    CertificateSpec, Config, Kind, Message, Protocol, Resource, VirtualServerSpec, message,
};
use ballast_tls::leaf;

/// Warns about each site whose domains or certificates are changed so that a domain has no certificate.
pub(crate) fn without_certificates(
    [before, after]: [&Config; 2],
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let (mut old, mut new, mut warnings) = (Names::of(before), Names::of(after), Vec::new());
    for server in after
        .virtual_servers
        .iter()
        .filter(|it| it.spec.protocol == Protocol::Https && it.spec.enabled)
    {
        let had = before.virtual_servers.get(&server.name).map(|it| &it.spec);
        let is_shared_edited = had.is_none_or(|it| it.certificates != server.spec.certificates)
            || server.spec.certificates.iter().any(|it| is_edited(Kind::Certificate, it));
        for site in after.sites_on(&server.name).filter(|it| it.spec.enabled) {
            let is_own_edited = is_edited(Kind::Site, &site.name);
            if !is_shared_edited
                && !is_own_edited
                && !site.spec.certificates.iter().any(|it| is_edited(Kind::Certificate, it))
            {
                continue;
            }
            let mut uncovered =
                site.spec.named_domains().filter(|it| !new.cover(Some(site), &server.spec, it));
            let warning = uncovered.find_map(|domain| {
                let was_covered = had.is_some_and(|it| {
                    old.cover(before.site_for(&server.name, domain).map(AsRef::as_ref), it, domain)
                });
                match is_ordered(after, site, &server.spec, domain) {
                    true if was_covered => Some(awaited(site, domain)),
                    false if was_covered || is_own_edited => {
                        Some(missing(site, &server.name, domain))
                    }
                    _ => None,
                }
            });
            warnings.extend(warning);
        }
        let is_any_edited = is_shared_edited
            || after.sites_on(&server.name).any(|it| is_edited(Kind::Site, &it.name));
        for site in
            after.sites_on(&server.name).filter(|it| is_any_edited && it.spec.client_auth.is_some())
        {
            let is_concerned = |other: &str| {
                is_shared_edited
                    || is_edited(Kind::Site, &site.name)
                    || is_edited(Kind::Site, other)
            };
            let mut others = after.sites_on(&server.name).filter(|it| {
                it.spec.client_auth != site.spec.client_auth && is_concerned(&it.name)
            });
            if let Some(other) = others
                .find(|it| new.reach(site, &server.spec, it) || new.reach(it, &server.spec, site))
            {
                let edited =
                    if is_edited(Kind::Site, &other.name) && !is_edited(Kind::Site, &site.name) {
                        other
                    } else {
                        site
                    };
                warnings.push(coalesced(edited));
            }
        }
    }
    warnings
}

fn coalesced(site: &Resource<SiteSpec>) -> Warning {
    let message = message!(
        "plan.client_auth_shares_certificate",
        "one certificate covers it and a site with other client_auth settings, so browsers use one connection for both, and \
         WebSockets from one to the other fail with 421; give the site with client_auth its own certificate, and a domain \
         that no wildcard of the others covers"
    );
    Warning::about("client_auth_shares_certificate", Kind::Site, &site.name, message)
}

fn awaited(site: &Resource<SiteSpec>, domain: &str) -> Warning {
    let message = message!(
        "plan.domain_loses_certificate",
        "clients of {domain} can get a certificate error until the CA has issued the new certificate; if possible, keep \
         the present one until then",
        domain
    );
    Warning::about("domain_loses_certificate", Kind::Site, &site.name, message)
}

fn missing(site: &Resource<SiteSpec>, server: &str, domain: &str) -> Warning {
    let message = message!(
        "plan.site_needs_certificate",
        "neither it nor {server} has a certificate for {domain}, so clients get a certificate error; set acme or certificates",
        server = Message::resource(Kind::VirtualServer, server),
        domain
    );
    Warning::about("site_needs_certificate", Kind::Site, &site.name, message)
}

/// Whether one of the automatic certificates that a site can use is ordered for `domain`.
fn is_ordered(
    config: &Config,
    site: &Resource<SiteSpec>,
    server: &VirtualServerSpec,
    domain: &str,
) -> bool {
    let listed = site.spec.certificates.iter().chain(&server.certificates);
    let mut sources = listed.filter_map(|name| config.certificates.get(name)?.spec.acme.as_ref());
    site.spec.acme.is_some() || sources.any(|it| it.names.iter().any(|name| matches(name, domain)))
}

/// Whether a name in a certificate is for `domain`. Its wildcard stands for one label (RFC 6125 §6.4.3).
fn matches(name: &str, domain: &str) -> bool {
    name == domain
        || name
            .strip_prefix("*.")
            .is_some_and(|parent| domain.split_once('.').is_some_and(|it| it.1 == parent))
}

/// The names in the certificates of a configuration. Each certificate is parsed at most once.
struct Names<'a> {
    config: &'a Config,
    parsed: HashMap<&'a str, Vec<String>>,
}

impl<'a> Names<'a> {
    fn of(config: &'a Config) -> Self {
        Self { config, parsed: HashMap::new() }
    }

    /// Whether the certificates that clients of `site` get also cover a domain of `other`.
    fn reach(
        &mut self,
        site: &Resource<SiteSpec>,
        server: &VirtualServerSpec,
        other: &Resource<SiteSpec>,
    ) -> bool {
        let mut served: Vec<_> = site.certificate_names().map(|it| it.to_string()).collect();
        if served.is_empty() {
            served.clone_from(&server.certificates);
        }
        let config = self.config;
        served.iter().filter_map(|name| config.certificates.get(name)).any(|certificate| {
            let names = self.in_certificate(certificate);
            let covers = |site: &SiteSpec| {
                site.domains.iter().any(|domain| names.iter().any(|it| matches(it, domain)))
            };
            covers(&site.spec) && covers(&other.spec)
        })
    }

    fn in_certificate(&mut self, certificate: &'a Resource<CertificateSpec>) -> &[String] {
        let parse = || {
            leaf::facts_of_pem(&certificate.spec.chain_pem).map(|it| it.names).unwrap_or_default()
        };
        self.parsed.entry(&certificate.name).or_insert_with(parse)
    }

    /// Whether the site or the virtual server has an issued certificate for `domain`.
    fn cover(
        &mut self,
        site: Option<&Resource<SiteSpec>>,
        server: &VirtualServerSpec,
        domain: &str,
    ) -> bool {
        let config = self.config;
        let own = site
            .into_iter()
            .flat_map(Resource::certificate_names)
            .filter_map(|name| config.certificates.get(&name));
        own.chain(server.certificates.iter().filter_map(|name| config.certificates.get(name))).any(
            |certificate| {
                let server_names = &certificate.spec.server_names;
                self.in_certificate(certificate).iter().any(|name| matches(name, domain))
                    && (server_names.is_empty()
                        || server_names.iter().any(|it| covers(&it.to_ascii_lowercase(), domain)))
            },
        )
    }
}
