//! Compares real traffic with a prediction.

use ballast_model::simulation::{Prediction, milliseconds_text, percent_text};
use ballast_model::{Message, message};

use crate::recording::Sample;

/// The figure in `sample` that is worse than its predicted range, by more than `z` standard deviations of sampling
/// noise.
pub fn exceeded(prediction: &Prediction, sample: &Sample, z: f64) -> Option<Message> {
    let is_above = |(count, total): (usize, usize), rate: f64| {
        let expected = total as f64 * rate;
        count as f64 > expected + z * (expected * (1.0 - rate)).max(1.0).sqrt()
    };
    let measured = sample.measurement();
    if is_above(sample.failures(), prediction.error_percent.high / 100.0) {
        let (real, limit) =
            (percent_text(measured.error_percent), percent_text(prediction.error_percent.high));
        return Some(message!(
            "twin.errors_exceeded",
            "{real}% of the requests failed, and at most {limit}% was predicted",
            real,
            limit
        ));
    }
    let times = [
        ("p99", prediction.p99_ms.high, measured.p99_ms, 0.01),
        ("p50", prediction.p50_ms.high, measured.p50_ms, 0.5),
    ];
    let (figure, limit_ms, real_ms, _) = times
        .into_iter()
        .find(|(_, limit_ms, _, rate)| is_above(sample.count_above(*limit_ms), *rate))?;
    let (real, limit) = (milliseconds_text(real_ms), milliseconds_text(limit_ms));
    Some(message!(
        "twin.time_exceeded",
        "{figure} was {real} ms, and at most {limit} ms was predicted",
        figure,
        real,
        limit
    ))
}
