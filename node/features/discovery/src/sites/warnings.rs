//! Warnings about the effects of a change on sites from labels.

use std::collections::BTreeSet;

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::spec::site::{ANY_DOMAIN, covers};
use ballast_model::{Config, Kind, Spec, message};

use super::{bypass, is_customized, is_own};

/// Warns of the domains that a source's sites have, and that its settings do not allow.
pub(crate) fn no_longer_allowed(config: &Config, source: &str) -> Option<Warning> {
    let settings = config.discovery_sources.get(source)?.spec.sites.as_ref()?;
    let pools = config
        .pools
        .iter()
        .filter(|it| is_own(&it.labels) && it.spec.services.iter().any(|it| it.source == source));
    let domains = pools.filter_map(|it| config.sites.get(&it.name)).flat_map(|it| &it.spec.domains);
    let mut lost = domains.filter(|domain| !settings.domains.iter().any(|it| covers(it, domain)));
    let domain = lost.next()?;
    let message = message!(
        "discovery.domains_revoked",
        "sites.domains no longer allows {domain}, which will be removed in {seconds} s (domains affected: {count})",
        domain,
        seconds = settings.delete_after_s,
        count = lost.count() + 1
    );
    Some(Warning::about("label_domains_revoked", Kind::DiscoverySource, source, message))
}

/// Warns of the sites that will be deleted, because an edited site with protections uses their containers.
pub(crate) fn withdrawn(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let protected = config.sites.iter().filter(|it| !it.spec.protections.is_empty());
    for site in protected.take_while(|_| !config.discovery_sources.is_empty()) {
        let pools = site.spec.references().into_iter().filter(|it| it.target.kind == Kind::Pool);
        let pools = pools
            .filter_map(|it| config.pools.get(&it.target.name))
            .filter(|it| is_edited(Kind::Site, &site.name) || is_edited(Kind::Pool, &it.name));
        let names: BTreeSet<_> =
            pools.flat_map(|it| &it.spec.services).map(|it| &it.service).collect();
        for name in names {
            let Some(seconds) = deleted_after_s(config, name) else { continue };
            let message = message!(
                "discovery.site_withdrawn",
                "site {name} will be deleted in {seconds} s, because it serves the same containers without these \
                 protections; to keep it, give it a protection",
                name,
                seconds
            );
            let warning = Warning::about("label_site_withdrawn", Kind::Site, &site.name, message);
            warnings.push(warning.naming(Kind::Site, name));
        }
    }
    warnings
}

/// Warns of the sites without protections whose domains are below a wildcard of an edited site with protections.
pub(crate) fn unprotected(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let protected = config.sites.iter().filter(|it| !it.spec.protections.is_empty());
    for site in protected.filter(|it| is_edited(Kind::Site, &it.name)) {
        let wildcards = site.spec.domains.iter().filter(|it| it.contains('*') && *it != ANY_DOMAIN);
        for wildcard in wildcards {
            let open = config.sites.iter().filter(|it| {
                it.spec.enabled
                    && it.spec.protections.is_empty()
                    && is_own(&it.labels)
                    && it.spec.domains.iter().any(|domain| covers(wildcard, domain))
                    && it
                        .spec
                        .virtual_servers
                        .iter()
                        .any(|it| site.spec.virtual_servers.contains(it))
            });
            warnings.extend(open.map(|it| {
                let message = message!(
                    "discovery.site_unprotected",
                    "its protections do not apply to site {name}, which a container has published below {wildcard}; \
                     protect or disable that site",
                    name = it.name,
                    wildcard
                );
                Warning::about("label_site_unprotected", Kind::Site, &site.name, message)
                    .naming(Kind::Site, &it.name)
            }));
        }
    }
    warnings
}

fn deleted_after_s(config: &Config, name: &str) -> Option<u32> {
    config.sites.get(name).filter(|it| is_own(&it.labels) && !is_customized(config, name))?;
    let mut services = config.pools.get(name)?.spec.services.iter();
    let source = &services.find(|it| bypass(config, name, &it.source).is_some())?.source;
    Some(config.discovery_sources.get(source)?.spec.sites.as_ref()?.delete_after_s)
}
