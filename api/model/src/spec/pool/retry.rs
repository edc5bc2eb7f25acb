//! When a request that failed at a member is tried again, at another.

use crate::base::limits::TIMEOUT_MAX_MS;
use crate::base::settings::settings;

/// When to retry a failed request. Retries go to another member if there is one.
///
/// A request is retried only while none of its body has been discarded from the buffer. A request that may have reached
/// the member is retried only if its method is idempotent (RFC 9110 §9.2.2) or `non_idempotent` is set.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// Failures that trigger a retry.
    #[field(default = vec![RetryCause::ConnectFailure, RetryCause::ResetBeforeResponse], count = 0..=4)]
    pub causes: Vec<RetryCause>,
    /// Status codes that trigger a retry if `causes` includes `status`.
    #[field(default = vec![502, 503, 504], count = 0..=16, range = 200..=599)]
    pub statuses: Vec<u16>,
    /// Maximum number of attempts per request, including the first.
    #[field(default = 3, range = 1..=10)]
    pub max_attempts: u32,
    /// Response timeout for each attempt, in milliseconds. If omitted, the virtual server's response timeout applies.
    #[field(range = 10..=TIMEOUT_MAX_MS)]
    pub per_try_timeout_ms: Option<u64>,
    /// Retry budget, as a percentage of this node's requests to the pool in the last 10 seconds. It keeps retries from
    /// overwhelming members that are already overloaded.
    #[field(default = 20, range = 0..=100)]
    pub budget_percent: u32,
    /// Retries per second allowed in addition to `budget_percent`.
    #[field(default = 10, range = 0..=10_000)]
    pub budget_min_per_s: u32,
    /// Whether to retry non-idempotent requests, such as `POST`, even if the member may have processed them.
    pub non_idempotent: bool,
}

/// A failure that triggers a retry.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryCause {
    /// The connection was refused, timed out or otherwise could not be established.
    ConnectFailure,
    /// The connection was lost before the first byte of the response.
    ResetBeforeResponse,
    /// The response status is listed in `statuses`.
    Status,
    /// The response timed out.
    Timeout,
}

impl RetryPolicy {
    /// Whether requests are tried again for that cause.
    pub fn is_for(&self, cause: RetryCause) -> bool {
        self.causes.contains(&cause)
    }
}
