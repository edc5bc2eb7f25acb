//! Warnings for a cluster that is one of several locations.

use ballast_model::diagnostic::RoutingProblem;
use ballast_model::plan::Warning;
use ballast_model::{Config, Diagnostic, Kind, Persistence, message};

use crate::context::app::App;
use crate::context::feature::Selector;

/// Warns if the locations list this cluster under a retired CA, or not at all.
pub(super) fn own_fingerprint(
    app: &App,
    config: &Config,
    is_edited: Selector<'_>,
) -> Option<Warning> {
    let locations = || config.global_sites.iter().filter(|it| it.spec.is_cluster());
    let edited = locations().find(|it| is_edited(Kind::GlobalSite, &it.name))?;
    let listing = |cas: &[String]| {
        locations().find(|it| it.spec.ca_fingerprints.iter().any(|it| cas.contains(it)))
    };
    let identity = app.store.identity();
    let fingerprint = identity.ca_fingerprint_sha256().to_owned();
    if let Some(own) = listing(&identity.retired_ca_fingerprints()) {
        let problem = RoutingProblem::RetiredCaListed { site: own.name.clone(), fingerprint };
        return Some(Diagnostic::from(problem).into());
    }
    let message = message!(
        "warning.own_location_missing",
        "no location lists this cluster's CA fingerprint {fingerprint}, so it cannot exchange reports with the others; add it to ca_fingerprints of its own location",
        fingerprint
    );
    listing(&identity.active_ca_fingerprints())
        .is_none()
        .then(|| Warning::new("own_location_missing", Kind::GlobalSite, &edited.name, message))
}

/// Warns of persistence cookies that locations would overwrite, because each cluster recognizes only its own.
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
