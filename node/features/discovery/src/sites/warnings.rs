//! Warnings about the effects of a change on sites from labels.

use std::collections::BTreeSet;

use ballast_api::context::feature::Selector;
use ballast_model::discovery::SiteClaim;
use ballast_model::plan::{Guarded, Warning};
use ballast_model::spec::site::{ANY_DOMAIN, covers};
use ballast_model::{Config, Edit, Kind, Message, PoolService, SiteSpec, message};

use super::{Claims, bypass, is_customized, is_own, plan};

/// Warns of the domains that a source's sites have, and that its settings do not allow.
pub(crate) fn no_longer_allowed(config: &Config, source: &str) -> Option<Warning> {
    let settings = config.discovery_sources.get(source)?.spec.sites.as_ref()?;
    let domains = sites_of(config, source).flat_map(|it| &it.domains);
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

/// Warns of the sites that labels will create now, such as for containers that a protected site has stopped using.
pub(crate) fn published(config: &Config, claims: &Claims) -> Option<Warning> {
    let ((claim, source), count) = new_sites(config, claims)?;
    let message = message!(
        "discovery.site_published",
        "container labels will now publish site {name} ({domain}), which has no protections (new sites: {count})",
        name = claim.service,
        domain = claim.domain,
        count
    );
    Some(Warning::about("label_site_published", Kind::DiscoverySource, source, message))
}

/// Why `deletion` is refused, if labels would then publish containers that a pool has now.
pub(crate) fn published_by(
    config: &Config,
    deletion: &Edit,
    mut claims: Claims,
) -> Option<Message> {
    claims.retain(|(claim, source)| {
        let claimed = PoolService::new(source, &claim.service);
        let mut services = config.pools.iter().flat_map(|it| &it.spec.services);
        config.sites.get(&claim.service).is_none_or(|it| !is_own(&it.labels))
            && services.any(|it| config.is_same_service(it, &claimed))
    });
    if claims.is_empty() || new_sites(config, &claims).is_some() {
        return None;
    }
    let after = config.edited(std::slice::from_ref(deletion), 0, 0).ok()?;
    let ((claim, _), _) = new_sites(&after, &claims)?;
    Some(message!(
        "discovery.deletion_publishes",
        "container labels would then publish service {service} as {domain}, without protections; remove ballast.domains from its \
         containers first, or delete with `ballastctl apply --prune` if you want that site",
        service = claim.service,
        domain = claim.domain
    ))
}

/// The claim of the first site that labels will create, and the number of such sites.
fn new_sites<'a>(config: &Config, claims: &'a Claims) -> Option<(&'a (SiteClaim, String), usize)> {
    let mut waiting =
        claims.iter().filter(|it| config.sites.get(&it.0.service).is_none()).peekable();
    waiting.peek()?;
    let mut changes = plan(config, (claims, &BTreeSet::new()), |_, _| false).changes;
    changes.retain(|service, _| config.sites.get(service).is_none());
    Some((waiting.find(|it| changes.contains_key(&it.0.service))?, changes.len()))
}

/// Warns of the domains of sites from labels that belong to an edited team.
pub(crate) fn given_to_teams(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let sites = config.sites.iter().take_while(|_| !config.discovery_sources.is_empty());
    let warnings = sites.filter(|it| is_own(&it.labels)).filter_map(|site| {
        let (domain, team) = site.spec.domains.iter().find_map(|domain| {
            Some((domain, config.team_of_domain(domain).filter(|it| is_edited(Kind::Team, &it.name))?))
        })?;
        let mut services = config.pools.get(&site.name)?.spec.services.iter();
        let settings = services.find_map(|it| config.discovery_sources.get(&it.source)?.spec.sites.as_ref())?;
        let message = message!(
            "discovery.domain_given_to_team",
            "container labels cannot use its domains, so site {name} will lose {domain} in {seconds} s",
            name = site.name,
            domain,
            seconds = settings.delete_after_s
        );
        Some(Warning::about("label_domains_revoked", Kind::Team, &team.name, message).naming(Kind::Site, &site.name))
    });
    warnings.collect()
}

/// Warns of the sites of a source that are on a virtual server that its settings no longer list.
pub(crate) fn moved(config: &Config, source: &str) -> Option<Warning> {
    let settings = config.discovery_sources.get(source)?.spec.sites.as_ref()?;
    let mut left = sites_of(config, source).filter_map(|site| {
        site.virtual_servers.iter().find(|it| !settings.virtual_servers.contains(it))
    });
    let server = left.next()?;
    let message = message!(
        "discovery.sites_moved",
        "its sites leave virtual server {server} at once, and clients there get 404 (sites affected: {count})",
        server,
        count = left.count() + 1
    );
    Some(Warning::about("label_sites_moved", Kind::DiscoverySource, source, message))
}

fn sites_of<'a>(config: &'a Config, source: &'a str) -> impl Iterator<Item = &'a SiteSpec> {
    let pools = config.pools.iter().filter(move |it| {
        is_own(&it.labels) && it.spec.services.iter().any(|it| it.source == source)
    });
    pools.filter_map(|it| Some(&config.sites.get(&it.name)?.spec))
}

/// Warns of the sites that will be deleted, because an edited site or virtual server with access controls uses their containers.
pub(crate) fn withdrawn(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    if config.discovery_sources.is_empty() {
        return Vec::new();
    }
    let (mut warnings, guarded) = (Vec::new(), config.guarded());
    for user in &guarded {
        let is_changed = user.sources.iter().any(|it| is_edited(it.kind, &it.name));
        let pools = user.pools.iter().filter(|it| is_changed || is_edited(Kind::Pool, it));
        let pools = pools.filter_map(|it| config.pools.get(it));
        let names: BTreeSet<_> =
            pools.flat_map(|it| &it.spec.services).map(|it| &it.service).collect();
        for name in names {
            let Some(seconds) = deleted_after_s((config, std::slice::from_ref(user)), name) else {
                continue;
            };
            let message = message!(
                "discovery.site_withdrawn",
                "site {name} will be deleted in {seconds} s, because it serves the same containers without these \
                 protections; to keep it, give it a protection",
                name,
                seconds
            );
            let warning =
                Warning::about("label_site_withdrawn", user.user.kind, &user.user.name, message);
            warnings.push(warning.naming(Kind::Site, name));
        }
    }
    warnings
}

/// Warns of the sites without protections whose domains are below a wildcard of an edited site with protections.
pub(crate) fn unprotected(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let protected = config.sites.iter().filter(|it| it.spec.has_guards());
    for site in protected.filter(|it| is_edited(Kind::Site, &it.name)) {
        let wildcards = site.spec.domains.iter().filter(|it| it.contains('*') && *it != ANY_DOMAIN);
        for wildcard in wildcards {
            let open = config.sites.iter().filter(|it| {
                it.spec.enabled
                    && !it.spec.has_guards()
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

fn deleted_after_s((config, guarded): (&Config, &[Guarded]), name: &str) -> Option<u32> {
    config.sites.get(name).filter(|it| is_own(&it.labels) && !is_customized(config, name))?;
    let mut services = config.pools.get(name)?.spec.services.iter();
    let source = &services.find(|it| bypass((config, guarded), name, &it.source).is_some())?.source;
    Some(config.discovery_sources.get(source)?.spec.sites.as_ref()?.delete_after_s)
}
