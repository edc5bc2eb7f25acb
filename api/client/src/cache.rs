//! The HTTP cache of virtual servers and sites. In place of a virtual server's name, `site:NAME` names a site.

use ballast_model::cache::{CacheReport, PurgeReport, PurgeRequest};
use ballast_model::spec::site;
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

impl Client {
    /// The statistics of a virtual server's cache on each traffic node.
    ///
    /// # Errors
    /// There is no such virtual server (`not_found`), or the call fails.
    pub async fn cache_stats(&self, virtual_server: &str) -> Result<CacheReport, ClientError> {
        let (kind, name) = site::resolve(virtual_server);
        let path = [kind.plural(), name, "cache"];
        self.send(&Request::api(Method::GET, path)).await?.json()
    }

    /// Removes responses from a virtual server's cache on all nodes.
    ///
    /// # Errors
    /// There is no such virtual server (`not_found`), it has no cache (`cache_not_configured`), a node did not
    /// confirm (`purge_incomplete`), or the call fails.
    pub async fn purge_cache(
        &self,
        virtual_server: &str,
        request: &PurgeRequest,
    ) -> Result<PurgeReport, ClientError> {
        let (kind, name) = site::resolve(virtual_server);
        let path = [kind.plural(), name, "cache", "purge"];
        self.send(&Request::api(Method::POST, path).json(request)?).await?.json()
    }
}
