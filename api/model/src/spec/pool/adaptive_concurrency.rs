//! How many requests a pool can be asked at once is found out, not set: by how much longer its members
//! take than when they have little to do.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;

/// Largest limit.
const LIMIT_MAX: u32 = 1_000_000;

/// An adaptive per-node limit on concurrent requests to a pool, for `http` and `https`. The limit is derived by
/// comparing the members' current latency with their baseline latency without load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct AdaptiveConcurrency {
    /// Lower bound of the concurrency limit (1 to 1,000,000). This is also the limit while the baseline latency is
    /// measured.
    pub min_limit: u32,
    /// Upper bound of the concurrency limit (`min_limit` to 1,000,000).
    pub max_limit: u32,
    /// Interval at which the limit is recalculated, in milliseconds (10 to 60,000).
    pub sample_window_ms: u64,
    /// Interval at which the baseline latency (minimum RTT) is measured, in milliseconds (1,000 to 3,600,000). Each
    /// measurement is delayed by up to `jitter_percent`.
    pub min_rtt_interval_ms: u64,
    /// Maximum random delay added to `min_rtt_interval_ms`, in percent (0 to 100). It keeps nodes from measuring at the
    /// same time.
    pub jitter_percent: u8,
    /// Number of requests whose median latency becomes the baseline (5 to 1,000).
    pub min_rtt_request_count: u32,
    /// Latency increase over the baseline that is not treated as overload, in percent (0 to 500).
    pub tolerance_percent: u16,
}

impl Default for AdaptiveConcurrency {
    fn default() -> Self {
        Self {
            min_limit: 3,
            max_limit: 1_000,
            sample_window_ms: 100,
            min_rtt_interval_ms: 60_000,
            jitter_percent: 15,
            min_rtt_request_count: 50,
            tolerance_percent: 25,
        }
    }
}

impl AdaptiveConcurrency {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.range("min_limit", self.min_limit, 1, LIMIT_MAX);
        errors.range("max_limit", self.max_limit, self.min_limit.clamp(1, LIMIT_MAX), LIMIT_MAX);
        errors.range("sample_window_ms", self.sample_window_ms, 10, 60_000);
        errors.range("min_rtt_interval_ms", self.min_rtt_interval_ms, 1_000, 3_600_000);
        errors.range("jitter_percent", self.jitter_percent, 0, 100);
        errors.range("min_rtt_request_count", self.min_rtt_request_count, 5, 1_000);
        errors.range("tolerance_percent", self.tolerance_percent, 0, 500);
    }
}
