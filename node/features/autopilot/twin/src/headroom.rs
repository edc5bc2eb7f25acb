//! Finds the most traffic that a scenario can take.

use ballast_model::simulation::{Estimate, Headroom, TRAFFIC_MAX_FACTOR};

use crate::calibrate::Outlook;
use crate::forecast::Model;
use crate::scenario::Scenario;

const MIN_FACTOR: f64 = 0.1;
/// The search stops when its bounds are within this factor.
const RESOLUTION: f64 = 1.03;
/// How many percentage points more errors still count as "no more".
const ERROR_SLACK_PERCENT: f64 = 0.5;

/// `error_percent` is the pool's current error rate.
pub(crate) fn find(
    model: &Model<'_>,
    scenario: &Scenario,
    p99_limit_ms: f64,
    error_percent: f64,
) -> Headroom {
    let max_factor = TRAFFIC_MAX_FACTOR / scenario.traffic_factor;
    let search = |outlook, (mut low, mut high): (f64, f64)| {
        let is_fine = |factor: f64| {
            let run = model.run(
                &Scenario { traffic_factor: scenario.traffic_factor * factor, ..scenario.clone() },
                outlook,
                1,
            );
            let result = run.sample.measurement();
            !run.is_overloaded
                && result.p99_ms <= p99_limit_ms
                && result.error_percent <= 1.25 * error_percent + ERROR_SLACK_PERCENT
        };
        while high / low > RESOLUTION {
            let middle = (low * high).sqrt();
            *(if is_fine(middle) { &mut low } else { &mut high }) = middle;
        }
        low
    };
    let min_factor = MIN_FACTOR / scenario.traffic_factor.max(1.0);
    let value = search(Outlook::Best, (min_factor, max_factor));
    let low = search(Outlook::Pessimistic, (value / 1.5, value * RESOLUTION)).min(value);
    let has_unknown = model.has_unknown(scenario);
    let high =
        search(Outlook::Optimistic, (value, if has_unknown { max_factor } else { value * 1.5 }))
            * RESOLUTION;
    let is_lower_bound = value * RESOLUTION >= max_factor || (has_unknown && high > 1.25 * value);
    let traffic_factor =
        if value > min_factor { Estimate { value, low, high } } else { Estimate::default() };
    Headroom { traffic_factor, is_lower_bound, p99_limit_ms }
}
