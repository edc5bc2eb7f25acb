//! The answers of the digital twin. All latencies are times to first byte of successful requests.

use serde::{Deserialize, Serialize};

use super::PoolTuning;
use crate::base::message::Message;

/// The percentiles of [`Forecast::curve_ms`].
pub const CURVE_PERCENTILES: [f64; 6] = [10.0, 50.0, 75.0, 90.0, 95.0, 99.0];

/// The answer to a what-if question.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SimulationReport {
    /// The kind of answer.
    pub verdict: Verdict,
    /// Why there is no answer, if the verdict is `cannot_tell`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncertainty: Option<Uncertainty>,
    /// The answer in one sentence.
    pub summary: Message,
    /// Assumptions and caveats.
    pub notes: Vec<Message>,
    /// What the recording shows. Absent if it is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorded: Option<Measurement>,
    /// The simulation of the pool as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Forecast>,
    /// The simulation of the question. Absent if the verdict is `cannot_tell`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Forecast>,
    /// How much more traffic the pool could take, if that was asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headroom: Option<Headroom>,
    /// The capacity of each member, as calibrated from the recording.
    pub members: Vec<MemberCapacity>,
}

api_enum! {
    /// The kind of answer to a what-if question.
    Verdict {
        /// The answer has figures with ranges.
        Predicted = "predicted",
        /// Members would be saturated, so latency depends on how long the overload lasts, or none would be left.
        Overloaded = "overloaded",
        /// The recording does not support an answer.
        CannotTell = "cannot_tell",
    }
}

api_enum! {
    /// Why a recording does not support an answer.
    Uncertainty {
        /// The pool's `record_timings` is false.
        RecordingOff = "recording_off",
        /// The recording has too few requests.
        TooFewRequests = "too_few_requests",
        /// Members never had as much load as they would get.
        CapacityUnknown = "capacity_unknown",
        /// The simulation does not reproduce the recorded latency.
        PoorFit = "poor_fit",
        /// The members share a bottleneck, such as a database, whose capacity is unknown.
        SharedBottleneck = "shared_bottleneck",
        /// The algorithm hashes keys, which are not recorded.
        KeysNotRecorded = "keys_not_recorded",
    }
}

/// A predicted value and its range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Estimate {
    /// The most likely value.
    pub value: f64,
    /// The lower end of the range.
    pub low: f64,
    /// The upper end of the range.
    pub high: f64,
}

/// Figures of real traffic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Measurement {
    /// Number of requests.
    pub request_count: u64,
    /// The time that they span, in seconds.
    pub duration_s: f64,
    /// Median time to first byte, in milliseconds.
    pub p50_ms: f64,
    /// 99th percentile of the time to first byte, in milliseconds.
    pub p99_ms: f64,
    /// Percentage of requests that failed after all retries.
    pub error_percent: f64,
}

/// The simulated behavior of a pool.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Forecast {
    /// Requests per second.
    pub rate_per_s: f64,
    /// Whether members are saturated or none is left. Latencies and errors then only describe an overload as long as the recording.
    pub overloaded: bool,
    /// Median time to first byte, in milliseconds.
    pub p50_ms: Estimate,
    /// 99th percentile of the time to first byte, in milliseconds.
    pub p99_ms: Estimate,
    /// Percentage of requests that fail after all retries.
    pub error_percent: Estimate,
    /// Time to first byte at the percentiles 10, 50, 75, 90, 95 and 99, in milliseconds.
    pub curve_ms: Vec<f64>,
    /// The load of each member.
    pub members: Vec<MemberLoad>,
}

/// The simulated load of a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberLoad {
    /// The member's name. Added members are called `new-1`, `new-2` and so on.
    pub member: String,
    /// Its share of the pool's requests, in percent.
    pub share_percent: Estimate,
    /// The part of its capacity in use, in percent. Absent if its capacity is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub utilization_percent: Option<Estimate>,
}

/// The calibrated capacity of a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberCapacity {
    /// The member's name.
    pub member: String,
    /// Number of recorded requests that the calibration used.
    pub request_count: u64,
    /// Mean service time without queueing, in milliseconds.
    pub service_ms: f64,
    /// How many requests it serves at full speed at the same time.
    pub concurrency: f64,
    /// The requests per second that saturate it.
    pub capacity_per_s: f64,
    /// Whether the recording shows its limit. If false, `concurrency` and `capacity_per_s` are lower bounds.
    pub is_known: bool,
}

/// How much more traffic a pool could take.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Headroom {
    /// The largest multiple of the question's traffic at which p99 stays within the limit and errors do not rise.
    pub traffic_factor: Estimate,
    /// Whether the recording only supports a lower bound, which is the estimate's `value`.
    pub is_lower_bound: bool,
    /// The limit for p99, in milliseconds.
    pub p99_limit_ms: f64,
}

/// The result of a search for better settings: `POST /pools/{name}/recommend`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Recommendations {
    /// The result in one sentence.
    pub summary: Message,
    /// Why no search was possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncertainty: Option<Uncertainty>,
    /// The simulation of the pool as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Forecast>,
    /// Settings that are clearly better than the current ones, best first.
    pub items: Vec<Recommendation>,
}

/// Settings that the twin predicts to be better.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Recommendation {
    /// The change in words.
    pub change: Message,
    /// Its predicted effect in words.
    pub effect: Message,
    /// The change, for `POST /pools/{name}/tune`.
    pub settings: PoolTuning,
    /// The simulation with these settings.
    pub after: Forecast,
}

impl Estimate {
    /// Whether `value` is in the range.
    pub fn contains(&self, value: f64) -> bool {
        (self.low..=self.high).contains(&value)
    }
}

impl Measurement {
    /// Requests per second.
    pub fn rate_per_s(&self) -> f64 {
        self.request_count as f64 / self.duration_s.max(0.001)
    }
}

/// A time in milliseconds without its unit, with no more digits than a prediction deserves.
pub fn milliseconds_text(time_ms: f64) -> String {
    if time_ms < 9.95 { format!("{time_ms:.1}") } else { format!("{time_ms:.0}") }
}

/// A percentage without its sign. Small values keep two decimals, because they matter for errors.
pub fn percent_text(percent: f64) -> String {
    match percent {
        ..0.005 => "0".to_owned(),
        ..0.995 => format!("{percent:.2}"),
        ..9.95 => format!("{percent:.1}"),
        _ => format!("{percent:.0}"),
    }
}
