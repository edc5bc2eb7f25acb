//! Which discovered services a scoped account may use.

use ballast_model::resource::Labels;
use ballast_model::spec::discovery_source::CONTROLLER;
use ballast_model::{AnyResource, Config, FieldErrors, Kind, PoolService, Scope, message};

use crate::base::controlled::{LABEL, SUSPENDED};

/// Refuses another service or port of a source that the account cannot see. A pool may keep its reference to such a source.
pub(super) fn check_sources(
    scope: &Scope,
    config: &Config,
    was: Option<&AnyResource>,
    is: &AnyResource,
    errors: &mut FieldErrors,
) {
    let (Some(AnyResource::Pool(old)), AnyResource::Pool(new)) = (was, is) else { return };
    for (index, service) in new.spec.services.iter().enumerate() {
        let mut given =
            old.spec.services.iter().filter(|it| it.source == service.source).peekable();
        let is_hidden =
            config.discovery_sources.get(&service.source).is_some_and(|it| !scope.sees(&it.labels));
        if is_hidden
            && given.peek().is_some()
            && !given.any(|it| it.service == service.service && it.port == service.port)
        {
            errors.at(&format!("/spec/services/{index}/service"), "outside_scope", || {
                message!(
                    "scope.source_not_shared",
                    "is in a source that is not shared, so only an administrator can select it"
                )
            });
        }
    }
}

/// Refuses a service that has a site from labels, or that such a site was rolled out to. The new pool would bypass that site's
/// protections, and protecting the new pool would get the site withdrawn.
pub(super) fn check_services(
    config: &Config,
    was: Option<&AnyResource>,
    is: &AnyResource,
    errors: &mut FieldErrors,
) {
    if config.discovery_sources.is_empty() {
        return;
    }
    // A scoped account can set the controller's label too, but only together with its own.
    let is_from_labels = |labels: &Labels| {
        labels.get(LABEL).is_some_and(|it| it == CONTROLLER)
            && labels.keys().all(|it| it == LABEL || it == SUSPENDED)
    };
    let sites = || config.sites.iter().filter(|it| is_from_labels(&it.labels));
    let canaries = sites().flat_map(|it| &it.spec.rollout).filter(|it| it.state.is_active());
    let used = sites().map(|it| &it.spec.pool).chain(canaries.map(|it| &it.settings.pool));
    let created = config.pools.iter().filter(|it| is_from_labels(&it.labels));
    let taken: Vec<_> = used.filter_map(|it| config.pools.get(it)).chain(created).collect();
    let has_site = |pool: &str, service: &PoolService| {
        let mut others = taken.iter().filter(|it| it.name != pool).flat_map(|it| &it.spec.services);
        others.any(|it| config.is_same_service(it, service))
    };
    let mut refuse = |pointer: &str| {
        errors.at(pointer, "outside_scope", || {
            message!("scope.label_service", "belongs to a site that container labels have created")
        });
    };
    if let AnyResource::Pool(pool) = is {
        for (index, service) in pool.spec.services.iter().enumerate() {
            let is_kept =
                matches!(was, Some(AnyResource::Pool(it)) if it.spec.services.contains(service));
            if !is_kept && has_site(&pool.name, service) {
                refuse(&format!("/spec/services/{index}/service"));
            }
        }
    }
    // A pool may have named the service before its site existed.
    let before = was.map(|it| it.to_draft().references()).unwrap_or_default();
    for reference in is.to_draft().references().iter().filter(|it| it.target.kind == Kind::Pool) {
        let is_new = before.iter().all(|it| it.target != reference.target);
        let pool = config.pools.get(&reference.target.name).filter(|_| is_new);
        if pool.is_some_and(|pool| pool.spec.services.iter().any(|it| has_site(&pool.name, it))) {
            refuse(&reference.pointer);
        }
    }
}

#[cfg(test)]
mod tests {
    use ballast_model::Edit;
    use ballast_model::json::read_draft;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pool_keeps_only_its_own_service_of_a_source_that_is_not_shared() {
        let config = |service: &str, labels: serde_json::Value| {
            let source = json!({ "name": "src", "labels": labels, "spec": { "type": "consul", "url": "http://consul.test:8500" } });
            let pool = json!({ "name": "web", "spec": { "services": [{ "source": "src", "service": service }] } });
            let edits = [(Kind::DiscoverySource, source), (Kind::Pool, pool)]
                .map(|(kind, it)| Edit::put(read_draft(kind, it, "").unwrap(), kind.field()));
            Config::default().edited(&edits, 1, 1).unwrap()
        };
        let scope: Scope = serde_json::from_value(json!(["team=blog"])).unwrap();
        let was = config("blog", json!({})).resource(Kind::Pool, "web");
        for (service, labels, is_allowed) in [
            ("blog", json!({}), true),
            ("shop", json!({}), false),
            ("shop", json!({ "shared": "true" }), true),
        ] {
            let (config, mut errors) = (config(service, labels), FieldErrors::default());
            check_sources(
                &scope,
                &config,
                was.as_ref(),
                &config.resource(Kind::Pool, "web").unwrap(),
                &mut errors,
            );
            assert_eq!(errors.is_empty(), is_allowed, "{service}");
        }
    }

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
            (
                Kind::Pool,
                json!({ "name": "fake", "labels": { LABEL: CONTROLLER, "team": "x" }, "spec": pool("", "blog").1["spec"] }),
            ),
            (
                Kind::Site,
                json!({ "name": "team", "spec": { "domains": ["team.test"], "virtual_servers": ["http"], "pool": "copy" } }),
            ),
        ];
        let edits = documents.map(|(kind, it)| {
            let uid = it["name"].as_str().unwrap().to_owned();
            Edit::put(read_draft(kind, it, "").unwrap(), uid)
        });
        let config = Config::default().edited(&edits, 1, 1).unwrap();
        for (kind, name, is_allowed) in
            [(Kind::Pool, "copy", false), (Kind::Pool, "blog", true), (Kind::Site, "team", false)]
        {
            let mut errors = FieldErrors::default();
            check_services(&config, None, &config.resource(kind, name).unwrap(), &mut errors);
            assert_eq!(errors.is_empty(), is_allowed, "{name}");
        }
    }
}
