//! Recent requests: the failed, denied and slow requests that nodes keep in memory, and the search for them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::tail::TailFilter;

/// A request is slow if it waits this long for the first byte of its response, in ms.
pub const SLOW_MS: u64 = 1_000;
/// How many requests a search returns by default.
pub const LIMIT_DEFAULT_COUNT: u32 = 100;
/// The most requests that a search can return.
pub const LIMIT_MAX_COUNT: u32 = 500;

/// Selects recent requests. A request must match everything that is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RequestSearch {
    /// The conditions that the live tail has too. Its rate is ignored.
    pub filter: TailFilter,
    /// The value of `X-Request-ID`, a trace ID, or the ID on a WAF block page.
    pub request_id: Option<String>,
    /// The host name, without a port.
    pub host: Option<String>,
    /// The most requests to return.
    pub limit: u32,
}

impl Default for RequestSearch {
    fn default() -> Self {
        Self {
            filter: TailFilter::default(),
            request_id: None,
            host: None,
            limit: LIMIT_DEFAULT_COUNT,
        }
    }
}

/// The result of a search for recent requests: `GET /requests`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct RecentRequests {
    /// The requests, newest first. Each has the fields of an access log record, and `node`. Query strings and headers
    /// are left out.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<Object>))]
    pub items: Vec<Map<String, Value>>,
    /// Whether more requests match than `limit` allows.
    pub is_truncated: bool,
    /// The nodes that could not be searched, each with the reason.
    pub unreachable: BTreeMap<String, String>,
}
