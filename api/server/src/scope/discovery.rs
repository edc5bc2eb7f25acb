//! Which discovered services a scoped account may use.

use ballast_model::resource::Labels;
use ballast_model::spec::discovery_source::CONTROLLER;
use ballast_model::{AnyResource, Config, FieldErrors, message};

use crate::base::controlled::LABEL;

/// Refuses a service that has a site from labels, or that such a site was rolled out to. The new pool would bypass that site's
/// protections, and protecting the new pool would get the site withdrawn.
pub(super) fn check_services(
    config: &Config,
    was: Option<&AnyResource>,
    is: &AnyResource,
    errors: &mut FieldErrors,
) {
    let AnyResource::Pool(pool) = is else { return };
    let is_from_labels = |labels: &Labels| labels.get(LABEL).is_some_and(|it| it == CONTROLLER);
    let sites = || config.sites.iter().filter(|it| is_from_labels(&it.labels));
    let canaries = sites().flat_map(|it| &it.spec.rollout).filter(|it| it.state.is_active());
    let used = sites().map(|it| &it.spec.pool).chain(canaries.map(|it| &it.settings.pool));
    let created = config.pools.iter().filter(|it| is_from_labels(&it.labels));
    let others = used.filter_map(|it| config.pools.get(it)).chain(created);
    let taken: Vec<_> =
        others.filter(|it| it.name != pool.name).flat_map(|it| &it.spec.services).collect();
    for (index, service) in pool.spec.services.iter().enumerate() {
        let is_kept =
            matches!(was, Some(AnyResource::Pool(it)) if it.spec.services.contains(service));
        let url = |name: &str| config.discovery_sources.get(name).map(|it| &it.spec.url);
        let has_site = taken
            .iter()
            .any(|it| it.service == service.service && url(&it.source) == url(&service.source));
        if has_site && !is_kept {
            errors.at(&format!("/spec/services/{index}/service"), "outside_scope", || {
                message!(
                    "scope.label_service",
                    "belongs to a site that container labels have created"
                )
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use ballast_model::json::read_draft;
    use ballast_model::{Edit, Kind};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_guard_follows_a_label_site_to_its_new_pool() {
        let pool = |name: &str, service: &str| {
            (
                Kind::Pool,
                json!({ "name": name, "spec": { "services": [{ "source": "pod", "service": service }] } }),
            )
        };
        let server = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [80], "sites_only": true });
        let site =
            json!({ "domains": ["docs.test"], "virtual_servers": ["http"], "pool": "docs2" });
        let documents = [
            (Kind::VirtualServer, json!({ "name": "http", "spec": server })),
            (
                Kind::DiscoverySource,
                json!({ "name": "pod", "spec": { "type": "docker", "url": "unix:///run/d.sock" } }),
            ),
            (Kind::Site, json!({ "name": "docs", "labels": { LABEL: CONTROLLER }, "spec": site })),
            pool("docs2", "next"),
            pool("copy", "next"),
            pool("blog", "blog"),
        ];
        let edits = documents.map(|(kind, it)| {
            let uid = it["name"].as_str().unwrap().to_owned();
            Edit::put(read_draft(kind, it, "").unwrap(), uid)
        });
        let config = Config::default().edited(&edits, 1, 1).unwrap();
        for (name, is_allowed) in [("copy", false), ("blog", true)] {
            let mut errors = FieldErrors::default();
            check_services(&config, None, &config.resource(Kind::Pool, name).unwrap(), &mut errors);
            assert_eq!(errors.is_empty(), is_allowed, "{name}");
        }
    }
}
