//! How many requests a pool can be asked at once is found out, not set: by how much longer its members
//! take than when they have little to do.

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;

/// Largest limit.
const LIMIT_MAX: u32 = 1_000_000;

/// An adaptive per-node limit on concurrent requests to a pool, for `http` and `https`. The limit is derived by
/// comparing the members' current latency with their baseline latency without load.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AdaptiveConcurrency {
    /// Lower bound of the concurrency limit. This is also the limit while the baseline latency is measured.
    #[field(default = 3, range = 1..=LIMIT_MAX)]
    pub min_limit: u32,
    /// Upper bound of the concurrency limit (`min_limit` to 1,000,000).
    #[field(default = 1_000)]
    pub max_limit: u32,
    /// Interval at which the limit is recalculated, in milliseconds.
    #[field(default = 100, range = 10..=60_000)]
    pub sample_window_ms: u64,
    /// Interval at which the baseline latency (minimum RTT) is measured, in milliseconds. Each measurement is delayed
    /// by up to `jitter_percent`.
    #[field(default = 60_000, range = 1_000..=3_600_000)]
    pub min_rtt_interval_ms: u64,
    /// Maximum random delay added to `min_rtt_interval_ms`, in percent. It keeps nodes from measuring at the same time.
    #[field(default = 15, range = 0..=100)]
    pub jitter_percent: u8,
    /// Number of requests whose median latency becomes the baseline.
    #[field(default = 50, range = 5..=1_000)]
    pub min_rtt_request_count: u32,
    /// Latency increase over the baseline that is not treated as overload, in percent.
    #[field(default = 25, range = 0..=500)]
    pub tolerance_percent: u16,
}

impl AdaptiveConcurrency {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.range("max_limit", self.max_limit, self.min_limit.clamp(1, LIMIT_MAX), LIMIT_MAX);
    }
}
