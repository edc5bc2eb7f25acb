//! Finds the sites that a `PURGE` request for their virtual server applies to.

use std::sync::Arc;

use arc_swap::ArcSwap;
use ballast_model::Resource;
use ballast_model::spec::site::{self, SiteSpec};

/// The sites that have a cache.
#[derive(Debug, Default)]
pub struct CachingSites(ArcSwap<Vec<Arc<Resource<SiteSpec>>>>);

impl CachingSites {
    /// Replaces them.
    pub fn set(&self, sites: Vec<Arc<Resource<SiteSpec>>>) {
        self.0.store(Arc::new(sites));
    }

    /// The names of the caches on `server` that can have responses for `host`, or for any host.
    pub(super) fn caches(&self, server: &str, host: Option<&[u8]>) -> Vec<String> {
        let host = host.map(|it| String::from_utf8_lossy(it).to_ascii_lowercase());
        let covers = |domain: &String| {
            domain == site::ANY_DOMAIN || host.as_ref().is_none_or(|it| site::covers(domain, it))
        };
        let sites = self.0.load();
        let hosted =
            sites.iter().filter(|it| it.spec.virtual_servers.iter().any(|name| name == server));
        hosted
            .filter(|it| it.spec.domains.iter().any(covers))
            .map(|it| site::key(&it.name))
            .collect()
    }
}
