//! Warns of persistence cookies that locations would overwrite, because each cluster recognizes only its own.

use ballast_model::plan::Warning;
use ballast_model::{Config, Kind, Persistence, message};

use crate::context::feature::Selector;

pub(super) fn shared_cookies(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let locations = || config.global_sites.iter().filter(|it| it.spec.is_cluster());
    if locations().count() < 2 {
        return Vec::new();
    }
    let is_location_edited = locations().any(|it| is_edited(Kind::GlobalSite, &it.name));
    let servers =
        config.virtual_servers.iter().filter(|it| is_default_cookie(&it.spec.persistence));
    let sites = config.sites.iter().filter(|it| {
        let of_routes = it.spec.routes.iter().flat_map(|it| &it.persistence);
        of_routes.chain([&it.spec.persistence]).any(is_default_cookie)
    });
    let policies = config
        .policies
        .iter()
        .filter(|it| it.spec.rules.iter().flat_map(|it| &it.persistence).any(is_default_cookie));
    let message = message!(
        "warning.cookie_shared_by_locations",
        "the persistence cookie has the default name, so a client that visits another location loses its member here; give the cookie a different name at each location"
    );
    servers
        .map(|it| (Kind::VirtualServer, &it.name))
        .chain(sites.map(|it| (Kind::Site, &it.name)))
        .chain(policies.map(|it| (Kind::Policy, &it.name)))
        .filter(|(kind, name)| is_location_edited || is_edited(*kind, name))
        .map(|(kind, name)| {
            Warning::about("cookie_shared_by_locations", kind, name, message.clone())
        })
        .collect()
}

fn is_default_cookie(persistence: &Persistence) -> bool {
    matches!(persistence, Persistence::Cookie { name, .. } if name == "BALLAST")
}
