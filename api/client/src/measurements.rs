//! The metrics history.

use ballast_model::measurements::Measurements;
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

/// Selects a time series. Without a virtual server or pool, it covers all virtual servers combined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MeasurementsQuery {
    /// This virtual server.
    pub virtual_server: Option<String>,
    /// This pool.
    pub pool: Option<String>,
    /// This member of the pool.
    pub member: Option<String>,
    /// Only this node's metrics. Default: all traffic nodes combined.
    pub node: Option<String>,
    /// Start time, in ms since the Unix epoch. Default: the series covers one hour.
    pub since_ms: Option<u64>,
    /// End time, in ms since the Unix epoch. Default: now.
    pub until_ms: Option<u64>,
    /// Interval between data points, in ms. Default: an interval that gives at most 300 points.
    pub step_ms: Option<u64>,
}

impl MeasurementsQuery {
    fn pairs(&self) -> Vec<(&'static str, String)> {
        let mut pairs = Vec::new();
        pairs.extend(self.virtual_server.clone().map(|name| ("virtual_server", name)));
        pairs.extend(self.pool.clone().map(|name| ("pool", name)));
        pairs.extend(self.member.clone().map(|name| ("member", name)));
        pairs.extend(self.node.clone().map(|name| ("node", name)));
        pairs.extend(self.since_ms.map(|at_ms| ("since_ms", at_ms.to_string())));
        pairs.extend(self.until_ms.map(|at_ms| ("until_ms", at_ms.to_string())));
        pairs.extend(self.step_ms.map(|step_ms| ("step_ms", step_ms.to_string())));
        pairs
    }
}

impl Client {
    /// Returns the metrics history of a virtual server, pool or member, with the events that may explain it.
    ///
    /// # Errors
    /// Fails if the resource does not exist (`not_found`), the step does not suit the time range
    /// (`invalid_parameter`), or the request fails.
    pub async fn measurements(
        &self,
        query: &MeasurementsQuery,
    ) -> Result<Measurements, ClientError> {
        let request = Request::api(Method::GET, ["measurements"]).queries(query.pairs());
        self.send(&request).await?.json()
    }
}
