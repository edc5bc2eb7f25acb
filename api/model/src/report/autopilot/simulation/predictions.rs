//! The twin's past predictions, and how they compare with what happened.

use serde::{Deserialize, Serialize};

use super::{Estimate, Measurement};
use crate::base::message::Message;

/// A prediction, and the measured result once the pool has reached the state that it describes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Prediction {
    /// When it was made, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The question in words.
    pub question: Message,
    /// What has become of it.
    pub state: PredictionState,
    /// Predicted median time to first byte, in milliseconds.
    pub p50_ms: Estimate,
    /// Predicted 99th percentile of the time to first byte, in milliseconds.
    pub p99_ms: Estimate,
    /// Predicted percentage of failed requests.
    pub error_percent: Estimate,
    /// The measured result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measured: Option<Measurement>,
    /// The index of the change that `POST /pools/{name}/tune` made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<u64>,
    /// Why the change was confirmed or rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Message>,
}

api_enum! {
    /// What has become of a prediction.
    PredictionState {
        /// The pool has not been in the state that it describes.
        Pending = "pending",
        /// It was compared with a measurement.
        Scored = "scored",
        /// Its change is applied, and the result is being measured.
        Verifying = "verifying",
        /// Its change was confirmed.
        Confirmed = "confirmed",
        /// Its change was rolled back.
        RolledBack = "rolled_back",
    }
}

/// The accuracy of a pool's predictions: `GET /pools/{name}/predictions`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Scorecard {
    /// Number of predictions that have a measured result.
    pub scored_count: usize,
    /// Number of those whose p50, p99 and error rate were all in the predicted ranges.
    pub within_range_count: usize,
    /// Median error of the predicted p50, in percent of the measured value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p50_error_percent: Option<f64>,
    /// Median error of the predicted p99, in percent of the measured value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p99_error_percent: Option<f64>,
    /// The predictions of all nodes that responded, newest first.
    pub predictions: Vec<Prediction>,
}

impl Prediction {
    /// Whether the measured result was in the predicted ranges. None until there is one.
    pub fn is_within_range(&self) -> Option<bool> {
        let measured = self.measured?;
        Some(
            self.p50_ms.contains(measured.p50_ms)
                && self.p99_ms.contains(measured.p99_ms)
                && self.error_percent.contains(measured.error_percent),
        )
    }
}

impl Scorecard {
    /// Scores these predictions.
    pub fn of(mut predictions: Vec<Prediction>) -> Self {
        predictions.sort_by_key(|it| std::cmp::Reverse(it.at_ms));
        let median_error = |pair: fn(&Prediction, Measurement) -> (f64, f64)| {
            let pairs = predictions.iter().filter_map(|it| Some(pair(it, it.measured?)));
            let errors = pairs
                .filter(|(_, real)| *real > 0.0)
                .map(|(value, real)| (value / real - 1.0).abs() * 100.0);
            let mut errors: Vec<f64> = errors.collect();
            errors.sort_by(f64::total_cmp);
            errors.get(errors.len() / 2).copied()
        };
        let verdicts = || predictions.iter().filter_map(Prediction::is_within_range);
        Self {
            scored_count: verdicts().count(),
            within_range_count: verdicts().filter(|is_within| *is_within).count(),
            p50_error_percent: median_error(|it, measured| (it.p50_ms.value, measured.p50_ms)),
            p99_error_percent: median_error(|it, measured| (it.p99_ms.value, measured.p99_ms)),
            predictions,
        }
    }
}
