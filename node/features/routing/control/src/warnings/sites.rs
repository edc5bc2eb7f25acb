//! Global names that would not follow the health of their site.

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::{Config, GlobalTarget, Kind, Message, MonitorKind, message};

use crate::pools::site_pools;

/// Finds the global names that would not fail over when the pools of their site are down.
pub(super) fn unchecked(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let names = config
        .global_names
        .iter()
        .filter(|it| it.spec.targets.len() > 1 && is_edited(Kind::GlobalName, &it.name));
    let warnings = names.filter_map(|name| {
        let unchecked = name.spec.targets.iter().filter(|it| it.hosted_site.is_none() && !sends_requests(config, it));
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

/// Finds each `hosted_site` that does not exist in this cluster, or whose failure nothing would detect.
pub(super) fn unfollowed(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let warnings = config.global_names.iter().filter_map(|name| {
        name.spec.targets.iter().find_map(|target| of_target(config, is_edited, &name.name, target))
    });
    warnings.collect()
}

fn of_target(
    config: &Config,
    is_edited: Selector<'_>,
    name: &str,
    target: &GlobalTarget,
) -> Option<Warning> {
    let site = target.hosted_site.as_deref()?;
    let server = &config.virtual_servers.get(target.virtual_server.as_ref()?)?.name;
    let is_changed = is_edited(Kind::GlobalName, name) || is_edited(Kind::Site, site);
    let Some(hosted) = config.sites.get(site).filter(|it| it.spec.virtual_servers.contains(server))
    else {
        let message = message!(
            "plan.hosted_site_missing",
            "{server} has no site {site} in this cluster, and a location without that site counts as down; check hosted_site",
            server = Message::resource(Kind::VirtualServer, server),
            site
        );
        let warning = Warning::about("hosted_site_missing", Kind::GlobalName, name, message);
        return is_changed.then(|| warning.naming(Kind::VirtualServer, server));
    };
    let pool = site_pools(config, &hosted.spec).into_iter().find(|pool| {
        (is_changed || is_edited(Kind::Pool, pool))
            && config.pools.get(pool).is_some_and(|it| it.spec.monitors.is_empty())
    })?;
    let message = message!(
        "plan.hosted_site_unmonitored",
        "{pool} has no monitor, so {name} does not fail over when its members fail; add a monitor",
        pool = Message::resource(Kind::Pool, &pool),
        name = Message::resource(Kind::GlobalName, name)
    );
    let warning = Warning::about("hosted_site_unmonitored", Kind::Site, site, message);
    Some(warning.naming(Kind::Pool, &pool).naming(Kind::GlobalName, name))
}

fn sends_requests(config: &Config, target: &GlobalTarget) -> bool {
    let pool = config.pools.get(&target.pool).into_iter();
    let mut monitors =
        pool.flat_map(|it| &it.spec.monitors).filter_map(|it| config.monitors.get(it));
    monitors
        .any(|it| !matches!(it.spec.kind, MonitorKind::Icmp | MonitorKind::Tcp | MonitorKind::Tls))
}
