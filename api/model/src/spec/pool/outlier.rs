//! When a member that serves badly is left out for a while, whatever its monitors say.

use crate::base::limits::TIMEOUT_MAX_MS;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;

/// Passive health checks: temporarily ejects members based on their responses to client traffic. Each node decides
/// independently. A failure is a connection that is refused, times out or is lost before the response; a response
/// timeout; or status 502, 503 or 504.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutlierEjection {
    /// Number of consecutive failures that eject a member. Set to 0 to disable this check.
    #[field(default = 5, range = 0..=1_000)]
    pub consecutive_failures: u32,
    /// Whether every response counts as a success, whatever its status. Only connection failures and timeouts then eject
    /// a member.
    #[field(since = MIGRATION)]
    pub ignore_statuses: bool,
    /// Ejects a member whose success rate is this far below the pool's mean, in percent of the standard deviation. For
    /// example, 190 means 1.9 standard deviations. Set to 0 to disable this check.
    #[field(default = 190, range = 0..=1_000)]
    pub success_rate_deviations_percent: u32,
    /// Ejects a member whose average time to first byte reaches this percentage of the pool's median. If omitted,
    /// latency is not compared.
    #[field(range = 150..=10_000)]
    pub latency_percent: Option<u32>,
    /// Interval between comparisons of success rate and latency, in milliseconds.
    #[field(default = 10_000, range = 1_000..=TIMEOUT_MAX_MS)]
    pub interval_ms: u64,
    /// Minimum number of requests since the last comparison for a member to be included in the next.
    #[field(default = 100, range = 1..=1_000_000)]
    pub min_requests: u32,
    /// Minimum number of members that must reach `min_requests` before a comparison can eject any of them.
    #[field(default = 3, range = 2..=4_096)]
    pub min_members: u32,
    /// Duration of a member's first ejection, in milliseconds. Each further ejection lasts longer by this amount, until
    /// the member has stayed healthy for `max_ejection_ms`.
    #[field(default = 30_000, range = 100..=TIMEOUT_MAX_MS)]
    pub base_ejection_ms: u64,
    /// Maximum duration of an ejection, in milliseconds (`base_ejection_ms` to 1 day).
    #[field(default = 300_000)]
    pub max_ejection_ms: u64,
    /// Maximum percentage of the pool's members that can be ejected at once. One member can be ejected regardless of
    /// this limit, but the last available member is never ejected.
    #[field(default = 10, range = 1..=100)]
    pub max_ejected_percent: u32,
}

impl OutlierEjection {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.timeout_ms("max_ejection_ms", self.max_ejection_ms, self.base_ejection_ms);
    }
}
