//! Limits on what a pool is asked at once through one node: beyond them requests fail at once, so that a
//! pool that can't keep up does not take the node's memory, and the clients' patience, with it.

use crate::base::settings::settings;

/// Largest limit.
const LIMIT_MAX: u32 = 1_000_000;

/// Per-node limits on concurrent requests to a pool. To limit waiting requests, use `queue.max_count`; to remove
/// failing members, use `outlier_ejection`.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CircuitBreaker {
    /// Maximum number of concurrent requests, TCP connections or UDP sessions across all members. Excess requests fail
    /// with 503 `circuit_open`. If omitted, there is no limit.
    #[field(range = 1..=LIMIT_MAX)]
    pub request_max_count: Option<u32>,
    /// Maximum number of concurrent retries. Beyond it, a request is not retried and fails with the error of its last
    /// attempt. This applies in addition to the `retry` budget. If omitted, there is no limit.
    #[field(range = 1..=LIMIT_MAX)]
    pub retry_max_count: Option<u32>,
}
