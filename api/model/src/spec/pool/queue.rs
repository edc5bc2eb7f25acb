//! Requests that wait for a member with room.

use crate::base::limits::TIMEOUT_MAX_MS;
use crate::base::settings::settings;

/// Most requests that may wait for a pool.
pub const QUEUE_MAX_COUNT: u32 = 100_000;

/// Highest `queue_priority`; its negative is the lowest.
pub const QUEUE_PRIORITY_MAX: i8 = 100;

/// The per-node queue in which requests and TCP connections wait while every eligible member is at its
/// `connection_limit`.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueSettings {
    /// Maximum queue length. When the queue is full, a new request gets 503 `queue_full`, unless a queued request has a
    /// lower `queue_priority`; then the newest request with the lowest priority is rejected instead.
    #[field(default = 1_024, range = 0..=QUEUE_MAX_COUNT)]
    pub max_count: u32,
    /// Maximum time in the queue, in milliseconds. After that, the request gets 503 `queue_timeout`.
    #[field(default = 5_000, range = 10..=TIMEOUT_MAX_MS)]
    pub timeout_ms: u64,
}
