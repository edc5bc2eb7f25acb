//! When a member that serves badly is left out for a while, whatever its monitors say.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;

/// Passive health checks: temporarily ejects members based on their responses to client traffic. Each node decides
/// independently. A failure is a connection that is refused, times out or is lost before the response; a response
/// timeout; or status 502, 503 or 504.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct OutlierEjection {
    /// Number of consecutive failures that eject a member (0 to 1,000). Set to 0 to disable this check.
    pub consecutive_failures: u32,
    /// Ejects a member whose success rate is this far below the pool's mean, in percent of the standard deviation (0 to
    /// 1,000). For example, 190 means 1.9 standard deviations. Set to 0 to disable this check.
    pub success_rate_deviations_percent: u32,
    /// Ejects a member whose average time to first byte reaches this percentage of the pool's median (150 to 10,000).
    /// If omitted, latency is not compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_percent: Option<u32>,
    /// Interval between comparisons of success rate and latency, in milliseconds (1 second to 1 day).
    pub interval_ms: u64,
    /// Minimum number of requests since the last comparison for a member to be included in the next (1 to 1,000,000).
    pub min_requests: u32,
    /// Minimum number of members that must reach `min_requests` before a comparison can eject any of them (2 to 4,096).
    pub min_members: u32,
    /// Duration of a member's first ejection, in milliseconds (100 ms to 1 day). Each further ejection lasts longer by
    /// this amount, until the member has stayed healthy for `max_ejection_ms`.
    pub base_ejection_ms: u64,
    /// Maximum duration of an ejection, in milliseconds (`base_ejection_ms` to 1 day).
    pub max_ejection_ms: u64,
    /// Maximum percentage of the pool's members that can be ejected at once (1 to 100). One member can be ejected
    /// regardless of this limit, but the last available member is never ejected.
    pub max_ejected_percent: u32,
}

impl Default for OutlierEjection {
    fn default() -> Self {
        Self {
            consecutive_failures: 5,
            success_rate_deviations_percent: 190,
            latency_percent: None,
            interval_ms: 10_000,
            min_requests: 100,
            min_members: 3,
            base_ejection_ms: 30_000,
            max_ejection_ms: 300_000,
            max_ejected_percent: 10,
        }
    }
}

impl OutlierEjection {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.range("consecutive_failures", self.consecutive_failures, 0, 1_000);
        let deviations = self.success_rate_deviations_percent;
        errors.range("success_rate_deviations_percent", deviations, 0, 1_000);
        if let Some(percent) = self.latency_percent {
            errors.range("latency_percent", percent, 150, 10_000);
        }
        errors.timeout_ms("interval_ms", self.interval_ms, 1_000);
        errors.range("min_requests", self.min_requests, 1, 1_000_000);
        errors.range("min_members", self.min_members, 2, 4_096);
        errors.timeout_ms("base_ejection_ms", self.base_ejection_ms, 100);
        errors.timeout_ms("max_ejection_ms", self.max_ejection_ms, self.base_ejection_ms);
        errors.range("max_ejected_percent", self.max_ejected_percent, 1, 100);
    }
}
