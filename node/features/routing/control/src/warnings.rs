//! Plan warnings about global DNS.

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::spec::site::{covers, specificity};
use ballast_model::{ChallengeType, Config, GlobalTarget, Kind, Message, message};

mod blocked;
mod records;
mod sites;

pub(crate) fn all(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    [
        unshared_challenges(config, is_edited),
        records::dangling_aliases(config, is_edited),
        records::unknown_caa_tags(config, is_edited),
        records::disabled_challenge_zones(config, is_edited),
        records::hidden_wildcards(config, is_edited),
        sites::unchecked(config, is_edited),
        sites::unfollowed(config, is_edited),
        blocked::proxied_clients(config, is_edited),
        blocked::limited_proxies(config, is_edited),
        records::unserved_name_servers(config, is_edited),
        blocked::probes(config, is_edited),
        blocked::challenges(config, is_edited),
    ]
    .concat()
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
