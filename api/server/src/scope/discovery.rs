//! Which discovered services a scoped account may use.

use ballast_model::spec::discovery_source::CONTROLLER;
use ballast_model::{AnyResource, Config, FieldErrors, message};

use crate::base::controlled::LABEL;

/// Refuses a service that has a site from labels. Protecting the new pool would get that site withdrawn.
pub(super) fn check_services(
    config: &Config,
    was: Option<&AnyResource>,
    is: &AnyResource,
    errors: &mut FieldErrors,
) {
    let AnyResource::Pool(pool) = is else { return };
    for (index, service) in pool.spec.services.iter().enumerate() {
        let is_kept =
            matches!(was, Some(AnyResource::Pool(it)) if it.spec.services.contains(service));
        let url = |name: &str| config.discovery_sources.get(name).map(|it| &it.spec.url);
        let has_site = config.pools.get(&service.service).is_some_and(|other| {
            other.name != pool.name
                && other.labels.get(LABEL).is_some_and(|it| it == CONTROLLER)
                && other.spec.services.iter().any(|it| url(&it.source) == url(&service.source))
        });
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
