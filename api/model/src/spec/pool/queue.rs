//! Requests that wait for a member with room.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;

/// Most requests that may wait for a pool.
pub const QUEUE_MAX_COUNT: u32 = 100_000;

/// Highest `queue_priority`; its negative is the lowest.
pub const QUEUE_PRIORITY_MAX: i8 = 100;

/// The per-node queue in which requests and TCP connections wait while every eligible member is at its
/// `connection_limit`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct QueueSettings {
    /// Maximum queue length (0 to 100,000). When the queue is full, a new request gets 503 `queue_full`, unless a
    /// queued request has a lower `queue_priority`; then the newest request with the lowest priority is rejected
    /// instead.
    pub max_count: u32,
    /// Maximum time in the queue, in milliseconds (10 ms to 1 day). After that, the request gets 503 `queue_timeout`.
    pub timeout_ms: u64,
}

impl Default for QueueSettings {
    fn default() -> Self {
        Self { max_count: 1_024, timeout_ms: 5_000 }
    }
}

/// Requires a `queue_priority` in its range.
pub(in crate::spec) fn validate_priority(errors: &mut FieldErrors, priority: i8) {
    errors.range("queue_priority", priority, -QUEUE_PRIORITY_MAX, QUEUE_PRIORITY_MAX);
}

impl QueueSettings {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.range("max_count", self.max_count, 0, QUEUE_MAX_COUNT);
        errors.timeout_ms("timeout_ms", self.timeout_ms, 10);
    }
}
