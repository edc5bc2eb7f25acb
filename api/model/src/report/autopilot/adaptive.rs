//! What a node's `adaptive` algorithm has learned about a pool.

use serde::{Deserialize, Serialize};

use crate::base::message::Message;
use crate::message;

/// What one node has learned about a pool with the `adaptive` algorithm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AdaptivePool {
    /// The pool's name.
    pub pool: String,
    /// Whether the learned weights are in use, and why.
    pub state: AdaptiveState,
    /// Whether learning is frozen.
    pub frozen: bool,
    /// Whether the node learns from the duration of health checks, because the kernel forwards the traffic.
    pub from_health_checks: bool,
    /// Recent requests that the learned weights balanced.
    pub adaptive: ArmResult,
    /// Recent requests that plain `p2c` balanced.
    pub holdout: ArmResult,
    /// The members that take new requests.
    pub members: Vec<AdaptiveMember>,
}

api_enum! {
    /// Whether a node uses the learned weights of a pool.
    AdaptiveState {
        /// Not in use, because the mode is `advise`.
        Advising = "advising",
        /// In use. There is no control group, or it has had too few requests.
        Measuring = "measuring",
        /// In use, and measurably better than the control group.
        Gain = "gain",
        /// Reverted to `p2c`, because the learned weights made no measurable difference.
        NoGain = "no_gain",
        /// Reverted to `p2c`, because the learned weights were measurably worse.
        Worse = "worse",
    }
}

/// Recent results of one group of requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ArmResult {
    /// Number of requests that the figures are based on.
    pub request_count: u64,
    /// Median time to first byte, in milliseconds.
    pub p50_ms: f64,
    /// 99th percentile of the time to first byte, in milliseconds.
    pub p99_ms: f64,
    /// Percentage of requests that failed.
    pub error_percent: f64,
}

/// What a node has learned about a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AdaptiveMember {
    /// The member's name.
    pub member: String,
    /// The learned weight, as a multiple of the configured weight.
    pub weight: f64,
    /// The member's recent share of the requests, as a multiple of its configured share. Absent without traffic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<f64>,
    /// The main reason for the weight.
    pub cause: WeightCause,
    /// Since when that reason applies, in ms since the Unix epoch.
    pub since_ms: u64,
    /// Typical time to first byte at the pool's average load, in milliseconds.
    pub latency_ms: f64,
    /// That time as a multiple of the median member's.
    pub slowdown: f64,
    /// Percentage of recent requests that failed.
    pub error_percent: f64,
    /// The utilization in the member's load reports, in percent. Absent without recent reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub utilization_percent: Option<f64>,
    /// All of this in one sentence, with the time in UTC.
    pub summary: String,
}

api_enum! {
    /// The main reason for a member's learned weight.
    WeightCause {
        /// It has had too few requests.
        Unmeasured = "unmeasured",
        /// It performs like the median member.
        Typical = "typical",
        /// It is faster than the median member.
        Fast = "fast",
        /// It is slower than the median member.
        Slow = "slow",
        /// It returns more errors than the other members.
        Failing = "failing",
        /// It has stopped responding.
        Stalled = "stalled",
        /// Its load reports show a higher utilization than the other members'.
        Loaded = "loaded",
        /// Its agent check lowers its weight.
        Agent = "agent",
    }
}

impl AdaptiveState {
    /// Whether most requests follow the learned weights.
    pub fn is_active(self) -> bool {
        matches!(self, Self::Measuring | Self::Gain)
    }
}

impl AdaptivePool {
    /// The state in one sentence.
    pub fn sentence(&self) -> Message {
        let state = match self.state {
            AdaptiveState::Advising => {
                message!(
                    "adaptive.advising",
                    "the weights are only advice; the configured weights are in use"
                )
            }
            _ if self.from_health_checks => message!(
                "adaptive.from_checks",
                "the weights are learned from the duration of health checks, because the kernel forwards the traffic"
            ),
            AdaptiveState::Measuring => {
                message!(
                    "adaptive.measuring",
                    "the learned weights are in use; their gain over p2c is not measured yet"
                )
            }
            AdaptiveState::Gain => {
                message!("adaptive.gain", "the learned weights are in use, and do better than p2c")
            }
            AdaptiveState::NoGain => message!(
                "adaptive.no_gain",
                "reverted to p2c, because the learned weights make no difference; they return when a member changes"
            ),
            AdaptiveState::Worse => {
                message!("adaptive.worse", "reverted to p2c, because the learned weights did worse")
            }
        };
        if self.frozen {
            message!("adaptive.frozen", "learning is frozen; {state}", state)
        } else {
            state
        }
    }
}

impl AdaptiveMember {
    /// The weight and its reason in one sentence. `since` is [`Self::since_ms`] as the reader's time of day.
    pub fn sentence(&self, state: AdaptiveState, since: &str) -> Message {
        let why = self.why(since);
        match state.is_active() {
            true => {
                let share = factor_text(self.share.unwrap_or(self.weight));
                message!("adaptive.gets", "gets {share} × its share: {why}", share, why)
            }
            false => {
                let share = factor_text(self.weight);
                message!(
                    "adaptive.would_get",
                    "would get about {share} × its share: {why}",
                    share,
                    why
                )
            }
        }
    }

    fn why(&self, since: &str) -> Message {
        match self.cause {
            WeightCause::Unmeasured => {
                message!("adaptive.unmeasured", "too few recent requests to judge it")
            }
            WeightCause::Typical => message!("adaptive.typical", "performs like the median member"),
            WeightCause::Fast => message!(
                "adaptive.fast",
                "{factor} × faster than the median since {since}",
                factor = factor_text(1.0 / self.slowdown),
                since
            ),
            WeightCause::Slow => message!(
                "adaptive.slow",
                "{factor} × slower than the median since {since}",
                factor = factor_text(self.slowdown),
                since
            ),
            WeightCause::Failing => message!(
                "adaptive.failing",
                "{percent}% errors since {since}",
                percent = format!("{:.0}", self.error_percent),
                since
            ),
            WeightCause::Stalled => {
                message!("adaptive.stalled", "no response since {since}", since)
            }
            WeightCause::Loaded => message!(
                "adaptive.loaded",
                "reports more load than the others since {since} (now {percent}%)",
                percent = format!("{:.0}", self.utilization_percent.unwrap_or_default()),
                since
            ),
            WeightCause::Agent => {
                message!("adaptive.agent", "its agent check lowers its weight since {since}", since)
            }
        }
    }
}

/// A factor with one decimal, or two if it is below 0.1.
pub fn factor_text(factor: f64) -> String {
    if factor < 0.095 { format!("{factor:.2}") } else { format!("{factor:.1}") }
}
