//! What-if questions about a pool, and the answers of its digital twin.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::limits::{MEMBER_WEIGHT_MAX, POOL_MEMBER_MAX_COUNT};
use crate::base::validate::FieldErrors;
use crate::spec::pool::adaptive_concurrency::AdaptiveConcurrency;
use crate::spec::pool::circuit_breaker::CircuitBreaker;
use crate::spec::pool::outlier::OutlierEjection;
use crate::spec::pool::queue::QueueSettings;
use crate::spec::pool::retry::RetryPolicy;
use crate::spec::pool::{Algorithm, PoolSpec};

mod predictions;
mod report;

pub use predictions::{Prediction, PredictionState, Scorecard};
pub use report::{
    CURVE_PERCENTILES, Estimate, Forecast, Headroom, Measurement, MemberCapacity, MemberLoad,
    Recommendation, Recommendations, SimulationReport, Uncertainty, Verdict, milliseconds_text,
    percent_text,
};

/// The largest multiple of the recorded traffic that can be simulated.
pub const TRAFFIC_MAX_FACTOR: f64 = 20.0;
/// How much of the recording a simulation uses by default, in seconds.
pub const WINDOW_DEFAULT_S: u32 = 300;

/// A what-if question: `POST /pools/{name}/simulate`. All parts can be combined. An empty question simulates the pool
/// as it is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SimulationRequest {
    /// Members that are drained. The answer describes the pool after their sessions have moved.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drain: Vec<String>,
    /// Members that crash and refuse connections. They get requests until a monitor marks them down.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lose: Vec<String>,
    /// Number of members to add (0 to 256).
    pub add_count: u32,
    /// The member that the added members resemble. If omitted, it is the one with the median speed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add_like: Option<String>,
    /// Multiple of the recorded traffic (0.1 to 20).
    pub traffic_factor: f64,
    /// Pool settings to change.
    pub settings: PoolTuning,
    /// Response timeout to use instead of the virtual servers' `http.response_timeout_ms`, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_timeout_ms: Option<u64>,
    /// Whether to also find how much more traffic the pool could then take.
    pub headroom: bool,
    /// The highest acceptable p99 for `headroom`, in milliseconds. If omitted, it is twice the current p99.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p99_limit_ms: Option<u64>,
    /// How much of the recording to use, in seconds before its latest request (5 to 86,400).
    pub window_s: u32,
}

/// Changes to the settings of a pool that affect balancing. Omitted fields keep their values, and others are replaced
/// as a whole.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct PoolTuning {
    /// The load balancing algorithm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<Algorithm>,
    /// Weights by member name (0 to 256).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub weights: BTreeMap<String, u16>,
    /// The `connection_limit` of every member. 0 removes the limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_limit: Option<u32>,
    /// The queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueSettings>,
    /// The retry policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<RetryPolicy>,
    /// The circuit breaker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub circuit_breaker: Option<CircuitBreaker>,
    /// The adaptive concurrency limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adaptive_concurrency: Option<AdaptiveConcurrency>,
    /// Passive health checks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outlier_ejection: Option<OutlierEjection>,
}

/// Applies settings as a confirmed commit that is verified against the twin's prediction: `POST /pools/{name}/tune`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct TuneRequest {
    /// The settings to change, usually those of a recommendation.
    pub settings: PoolTuning,
    /// How long to measure the result before the change is confirmed, in seconds (5 to 3,600).
    pub verify_s: u32,
}

impl Default for SimulationRequest {
    fn default() -> Self {
        Self {
            drain: Vec::new(),
            lose: Vec::new(),
            add_count: 0,
            add_like: None,
            traffic_factor: 1.0,
            settings: PoolTuning::default(),
            response_timeout_ms: None,
            headroom: false,
            p99_limit_ms: None,
            window_s: WINDOW_DEFAULT_S,
        }
    }
}

impl Default for TuneRequest {
    fn default() -> Self {
        Self { settings: PoolTuning::default(), verify_s: 60 }
    }
}

impl SimulationRequest {
    /// Reports what is invalid regardless of the pool.
    pub fn validate(&self, errors: &mut FieldErrors) {
        errors.count("drain", self.drain.len(), 0, POOL_MEMBER_MAX_COUNT);
        errors.count("lose", self.lose.len(), 0, POOL_MEMBER_MAX_COUNT);
        errors.range("add_count", self.add_count, 0, 256);
        errors.range("traffic_factor", self.traffic_factor, 0.1, TRAFFIC_MAX_FACTOR);
        errors.range("window_s", self.window_s, 5, 86_400);
        if let Some(timeout_ms) = self.response_timeout_ms {
            errors.timeout_ms("response_timeout_ms", timeout_ms, 10);
        }
        if let Some(limit_ms) = self.p99_limit_ms {
            errors.timeout_ms("p99_limit_ms", limit_ms, 1);
        }
        errors.within("settings", |errors| self.settings.validate(errors));
    }

    /// Whether it describes anything other than the pool as it is.
    pub fn changes_anything(&self) -> bool {
        let Self { headroom, p99_limit_ms, window_s, .. } = *self;
        *self
            != Self {
                headroom,
                p99_limit_ms,
                window_s,
                add_like: self.add_like.clone(),
                ..Self::default()
            }
    }
}

impl TuneRequest {
    /// Reports what is invalid regardless of the pool.
    pub fn validate(&self, errors: &mut FieldErrors) {
        errors.range("verify_s", self.verify_s, 5, 3_600);
        errors.within("settings", |errors| self.settings.validate(errors));
    }
}

impl PoolTuning {
    fn validate(&self, errors: &mut FieldErrors) {
        errors.count("weights", self.weights.len(), 0, POOL_MEMBER_MAX_COUNT);
        errors.within("weights", |errors| {
            self.weights
                .iter()
                .for_each(|(name, weight)| errors.range(name, *weight, 0, MEMBER_WEIGHT_MAX));
        });
        errors.range("connection_limit", self.connection_limit.unwrap_or(0), 0, 1_000_000);
        // The other fields have the same names and rules as in a pool.
        let mut pool = PoolSpec::default();
        self.apply_to(&mut pool);
        crate::base::resource::Spec::validate(&pool, errors);
    }

    /// Changes `pool`. Weights of members that it does not list are ignored.
    pub fn apply_to(&self, pool: &mut PoolSpec) {
        if let Some(algorithm) = self.algorithm.filter(|it| *it != pool.algorithm) {
            (pool.algorithm, pool.adaptive, pool.consistent_hash) = (algorithm, None, None);
        }
        let limit = |own: Option<u32>| self.connection_limit.or(own).filter(|limit| *limit > 0);
        for member in &mut pool.members {
            member.weight = self.weights.get(&*member.name()).copied().unwrap_or(member.weight);
            member.connection_limit = limit(member.connection_limit);
        }
        for host in &mut pool.dns_members {
            host.connection_limit = limit(host.connection_limit);
        }
        pool.queue = self.queue.clone().or(pool.queue.take());
        pool.retry = self.retry.clone().or(pool.retry.take());
        pool.circuit_breaker = self.circuit_breaker.or(pool.circuit_breaker);
        pool.adaptive_concurrency = self.adaptive_concurrency.or(pool.adaptive_concurrency);
        if self.outlier_ejection.is_some() {
            pool.outlier_ejection.clone_from(&self.outlier_ejection);
        }
    }
}
