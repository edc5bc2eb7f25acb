//! Plan warnings about global DNS.

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::spec::site::{covers, specificity};
use ballast_model::{ChallengeType, Config, GlobalTarget, Kind, Message, MonitorKind, message};

mod blocked;
mod records;

pub(crate) fn all(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    [
        unshared_challenges(config, is_edited),
        records::dangling_aliases(config, is_edited),
        records::unknown_caa_tags(config, is_edited),
        records::disabled_challenge_zones(config, is_edited),
        records::hidden_wildcards(config, is_edited),
        unchecked_sites(config, is_edited),
        blocked::proxied_clients(config, is_edited),
        blocked::limited_proxies(config, is_edited),
        records::unserved_name_servers(config, is_edited),
        blocked::probes(config, is_edited),
        blocked::challenges(config, is_edited),
    ]
    .concat()
}

/// Finds the global names that would not fail over when the pools of their site are down.
fn unchecked_sites(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let sends_requests = |target: &GlobalTarget| {
        let pool = config.pools.get(&target.pool).into_iter();
        let mut monitors =
            pool.flat_map(|it| &it.spec.monitors).filter_map(|it| config.monitors.get(it));
        monitors.any(|it| {
            !matches!(it.spec.kind, MonitorKind::Icmp | MonitorKind::Tcp | MonitorKind::Tls)
        })
    };
    let names = config
        .global_names
        .iter()
        .filter(|it| it.spec.targets.len() > 1 && is_edited(Kind::GlobalName, &it.name));
    let warnings = names.filter_map(|name| {
        let unchecked = name.spec.targets.iter().filter(|it| it.hosted_site.is_none() && !sends_requests(it));
        let server = unchecked.filter_map(|it| it.virtual_server.as_ref()).find(|it| config.sites_on(it).next().is_some())?;
        let message = message!(
            "plan.sites_unchecked",
            "{server} hosts sites, so it counts as up even when a site's pools are down; set hosted_site in the targets, or \
             use an HTTP monitor",
            server = Message::resource(Kind::VirtualServer, server)
        );
        Some(Warning::about("sites_unchecked", Kind::GlobalName, &name.name, message).naming(Kind::VirtualServer, server))
    });
    warnings.collect()
}

/// Finds the certificates whose validation can reach a third party, which does not get the challenges.
fn unshared_challenges(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    if config.global_sites.iter().all(|it| it.spec.is_cluster()) {
        return Vec::new();
    }
    let is_third_party = |target: &&GlobalTarget| {
        config.global_sites.get(&target.site).is_some_and(|it| !it.spec.is_cluster())
    };
    let warnings = config.certificates.iter().filter_map(|certificate| {
        let source = certificate.spec.acme.as_ref()?;
        config.acme_accounts.get(&source.account).filter(|it| it.spec.challenge != ChallengeType::Dns01)?;
        let mut domains = source.names.iter().filter(|name| config.dns_zones.iter().any(|it| it.spec.contains(name)));
        domains.find_map(|domain| {
            let names = config.global_names.iter().filter(|it| covers(&it.spec.domain, domain));
            let name = names.max_by_key(|it| specificity(&it.spec.domain)).filter(|it| it.spec.targets.len() > 1)?;
            let site = &name.spec.targets.iter().find(is_third_party)?.site;
            let mut involved = [
                (Kind::Certificate, certificate.name.as_str()),
                (Kind::GlobalName, &name.name),
                (Kind::GlobalSite, site),
                (Kind::AcmeAccount, &source.account),
            ].into_iter().chain(certificate.name.strip_prefix("site.").map(|it| (Kind::Site, it)));
            let (kind, edited) = involved.find(|it| is_edited(it.0, it.1))?;
            let message = message!(
                "plan.challenge_unshared",
                "the CA can reach {location} when it validates {certificate}, but a location without \
                 ca_fingerprints cannot respond to the challenge; use dns-01 with use_dns_zones",
                location = Message::resource(Kind::GlobalSite, site),
                certificate = Message::resource(Kind::Certificate, &certificate.name)
            );
            let warning = Warning::about("challenge_unshared", kind, edited, message);
            Some(warning.naming(Kind::GlobalSite, site).naming(Kind::Certificate, &certificate.name))
        })
    });
    warnings.collect()
}

#[cfg(test)]
mod tests;
