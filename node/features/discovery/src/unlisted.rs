//! Warns of a pool that selects a service or tag that its source does not list, which is usually a typing error.

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::{Config, Kind, PoolService, message};

use crate::feed::FeedState;

/// Warns once for each edited pool. A source that this node cannot read, or has yet to read, causes no warning.
pub(crate) fn warnings(
    config: &Config,
    feeds: &[FeedState],
    is_edited: Selector<'_>,
) -> Vec<Warning> {
    let is_unlisted = |service: &&PoolService| {
        let revision = config.discovery_sources.get(&service.source).map(|it| it.revision);
        let mut catalogs = feeds.iter().filter(|it| it.key.1.is_none() && !it.has_failed);
        let feed = catalogs.find(|it| it.key.0 == service.source && Some(it.revision) == revision);
        feed.and_then(|it| it.last.as_ref()).is_some_and(|it| !it.0.may_have(service))
    };
    let pools = config.pools.iter().filter(|it| !it.spec.services.is_empty());
    let warnings = pools.filter(|it| is_edited(Kind::Pool, &it.name)).filter_map(|pool| {
        let message = message!(
            "discovery.unlisted",
            "this node finds no instance of {service}; check the service's name and tags",
            service = pool.spec.services.iter().find(is_unlisted)?.key()
        );
        Some(Warning::about("service_not_listed", Kind::Pool, &pool.name, message))
    });
    warnings.collect()
}
