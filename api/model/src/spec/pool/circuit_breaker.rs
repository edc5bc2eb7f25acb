//! Limits on what a pool is asked at once through one node: beyond them requests fail at once, so that a
//! pool that can't keep up does not take the node's memory, and the clients' patience, with it.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;

/// Largest limit.
const LIMIT_MAX: u32 = 1_000_000;

/// Per-node limits on concurrent requests to a pool. To limit waiting requests, use `queue.max_count`; to remove
/// failing members, use `outlier_ejection`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CircuitBreaker {
    /// Maximum number of concurrent requests, TCP connections or UDP sessions across all members (1 to 1,000,000).
    /// Excess requests fail with 503 `circuit_open`. If omitted, there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_max_count: Option<u32>,
    /// Maximum number of concurrent retries (1 to 1,000,000). Beyond it, a request is not retried and fails with the
    /// error of its last attempt. This applies in addition to the `retry` budget. If omitted, there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_max_count: Option<u32>,
}

impl CircuitBreaker {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        for (name, limit) in [
            ("request_max_count", self.request_max_count),
            ("retry_max_count", self.retry_max_count),
        ] {
            if let Some(limit) = limit {
                errors.range(name, limit, 1, LIMIT_MAX);
            }
        }
    }
}
