//! The search for recent failed, denied and slow requests.

use ballast_model::requests::{RecentRequests, RequestSearch};
use http::Method;

use crate::error::ClientError;
use crate::tail::filtered;
use crate::transport::{Client, Request};

impl Client {
    /// The matching requests that the traffic nodes have kept, newest first.
    ///
    /// # Errors
    /// A condition is invalid, or the call fails.
    pub async fn recent_requests(
        &self,
        search: &RequestSearch,
    ) -> Result<RecentRequests, ClientError> {
        let optional = [("request_id", &search.request_id), ("host", &search.host)];
        let optional =
            optional.into_iter().filter_map(|(name, value)| Some((name, value.clone()?)));
        let request = filtered(Request::api(Method::GET, ["requests"]), &search.filter)
            .queries(optional.collect())
            .query("min_duration_ms", search.filter.min_duration_ms.to_string())
            .query("limit", search.limit.to_string());
        self.send(&request).await?.json()
    }
}
