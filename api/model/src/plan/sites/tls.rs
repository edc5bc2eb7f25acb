//! Plan warnings about the certificates and client authentication of sites.

use std::collections::BTreeSet;

use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::Resource;
use crate::config::Config;
use crate::message;
use crate::plan::Warning;
use crate::spec::site::{self, SiteSpec};
use crate::spec::virtual_server::{Protocol, VirtualServerSpec};

pub(super) fn without_certificate(config: &Config, site: &Resource<SiteSpec>) -> Option<Warning> {
    let mut secure = config.servers_of(&site.spec).filter(|it| it.spec.protocol == Protocol::Https);
    if site.certificate_names().next().is_some()
        || !secure.any(|it| it.spec.certificates.is_empty())
    {
        return None;
    }
    let message = message!(
        "plan.site_needs_certificate",
        "neither it nor its https virtual server has a certificate, so TLS handshakes fail; set acme or certificates"
    );
    Some(Warning::about("site_needs_certificate", Kind::Site, &site.name, message))
}

/// Warns about domains that have an automatic certificate now, and would have to wait for their new site's.
pub(super) fn lost_certificates(
    before: &Config,
    config: &Config,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let mut covered = None;
    let sites =
        config.sites.iter().filter(|it| it.spec.acme.is_some() && it.spec.certificates.is_empty());
    let warnings = sites.filter(|it| is_edited(Kind::Site, &it.name)).filter_map(|site| {
        let had = |domain: &&String| {
            let all = covered.get_or_insert_with(|| {
                before.sites.iter().flat_map(|it| issued_domains(before, it)).collect::<BTreeSet<_>>()
            });
            all.contains(domain)
        };
        let kept: BTreeSet<_> = issued_domains(config, site).collect();
        let domain = site.spec.domains.iter().filter(|it| !kept.contains(it)).find(had)?;
        let message = message!(
            "plan.domain_loses_certificate",
            "clients of {domain} get a certificate error until the CA has issued this site's new certificate",
            domain
        );
        Some(Warning::about("domain_loses_certificate", Kind::Site, &site.name, message))
    });
    warnings.collect()
}

/// The domains of a site that its automatic certificate has been issued for.
fn issued_domains<'a>(
    config: &'a Config,
    site: &'a Resource<SiteSpec>,
) -> impl Iterator<Item = &'a String> {
    let name = site.spec.acme.as_ref().map(|_| site::certificate_name(&site.name));
    let obtained = name.and_then(|name| config.certificates.get(&name)?.spec.obtained.as_ref());
    site.spec
        .domains
        .iter()
        .filter(move |domain| obtained.is_some_and(|it| it.ordered.names.contains(*domain)))
}

/// Warns about sites whose own `client_auth` starts to replace the client certificates that `server` requires.
pub(super) fn replaced_client_auth(
    before: &Config,
    config: &Config,
    server: &Resource<VirtualServerSpec>,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let replaces = |config: &Config, site: &SiteSpec| {
        let server = config.servers_of(site).find(|it| it.name == server.name);
        site.client_auth.is_some()
            && server.is_some_and(|it| it.spec.requires_client_certificate(&site.domains))
    };
    let sites = config.sites.iter().filter(|site| {
        site.spec.client_auth.is_some()
            && (is_edited(Kind::VirtualServer, &server.name) || is_edited(Kind::Site, &site.name))
            && replaces(config, &site.spec)
            && !before.sites.get(&site.name).is_some_and(|it| replaces(before, &it.spec))
    });
    let warnings = sites.map(|site| {
        let message = message!(
            "plan.site_replaces_client_auth",
            "{site} has its own client_auth, so the client certificates that are required here do not apply to it",
            site = Message::resource(Kind::Site, &site.name)
        );
        Warning::about("site_replaces_client_auth", Kind::VirtualServer, &server.name, message).naming(Kind::Site, &site.name)
    });
    warnings.collect()
}
