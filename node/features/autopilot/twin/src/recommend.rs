//! Searches for better settings: one quick simulation of each candidate, then full forecasts of the best.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::simulation::{
    Measurement, PoolTuning, Recommendation, Recommendations, SimulationRequest,
};
use ballast_model::{Algorithm, RetryCause, message};

use crate::answer::Twin;
use crate::calibrate::Outlook;
use crate::describe;

const ITEM_MAX_COUNT: usize = 3;
/// Candidates that get a full forecast.
const FINALIST_MAX_COUNT: usize = 5;
/// A candidate must also hold up at this multiple of the traffic.
const STRESS_FACTOR: f64 = 1.15;
/// The weight of the member with the most capacity.
const TOP_WEIGHT: f64 = 20.0;

impl Twin<'_> {
    /// The settings that are clearly better than the current ones.
    pub fn recommend(&self) -> Recommendations {
        let quick = |settings: &PoolTuning, traffic_factor| {
            let request = SimulationRequest {
                settings: settings.clone(),
                traffic_factor,
                ..SimulationRequest::default()
            };
            self.model.run(&self.scenario(&request), Outlook::Best, 1).sample.measurement()
        };
        let (current, stressed) =
            (quick(&PoolTuning::default(), 1.0), quick(&PoolTuning::default(), STRESS_FACTOR));
        let rated = self.candidates().into_iter().map(|settings| (quick(&settings, 1.0), settings));
        let mut rated: Vec<_> = rated.filter(|(result, _)| is_better(result, &current)).collect();
        let candidate_count = self.candidates().len();
        // Each further change must earn its place.
        let rank = |(result, it): &(Measurement, PoolTuning)| {
            let change_count = i32::from(it.algorithm.is_some())
                + i32::from(!it.weights.is_empty())
                + i32::from(it.retry.is_some());
            cost(result) * 1.05_f64.powi(change_count)
        };
        rated.sort_by(|a, b| rank(a).total_cmp(&rank(b)));
        let finalists = rated.into_iter().take(FINALIST_MAX_COUNT).filter_map(|(_, settings)| {
            let request = SimulationRequest { settings, ..SimulationRequest::default() };
            let holds_up = cost(&quick(&request.settings, STRESS_FACTOR)) <= cost(&stressed);
            let after = holds_up
                .then(|| self.predict(&request, &self.scenario(&request)).ok())?
                .filter(|it| !it.overloaded)?;
            let (change, effect) =
                (describe::question(&request), describe::effect(&self.before, &after, true));
            Some(Recommendation { change, effect, settings: request.settings, after })
        });
        let items: Vec<_> = finalists.take(ITEM_MAX_COUNT).collect();
        let summary = match items.first() {
            Some(best) => message!(
                "twin.best",
                "{change}: {effect}",
                change = &best.change,
                effect = &best.effect
            ),
            None if self.before.overloaded => message!(
                "twin.add_members",
                "the pool is overloaded, and no setting helps; add members"
            ),
            None => message!(
                "twin.nothing_better",
                "no change is recommended: none of {count} alternatives is clearly better",
                count = candidate_count
            ),
        };
        Recommendations { summary, uncertainty: None, before: Some(self.before.clone()), items }
    }

    fn candidates(&self) -> Vec<PoolTuning> {
        let spec = &self.setup.spec;
        // A pool that hashes does so for affinity, whose value the twin cannot see.
        let others = [
            Algorithm::Adaptive,
            Algorithm::LeastConnections,
            Algorithm::P2c,
            Algorithm::PeakEwma,
            Algorithm::LeastTime,
            Algorithm::RoundRobin,
        ];
        let others =
            others.into_iter().filter(|it| spec.algorithm.spreads() && *it != spec.algorithm);
        let mut candidates: Vec<_> = [None]
            .into_iter()
            .chain(others.map(Some))
            .map(|algorithm| PoolTuning { algorithm, ..PoolTuning::default() })
            .collect();
        if let Some(weights) = self.weights_by_capacity() {
            let is_blind = |it: &&PoolTuning| {
                matches!(
                    it.algorithm.unwrap_or(spec.algorithm),
                    Algorithm::RoundRobin
                        | Algorithm::Random
                        | Algorithm::LeastConnections
                        | Algorithm::P2c
                )
            };
            let weighted: Vec<_> = candidates
                .iter()
                .filter(is_blind)
                .map(|it| PoolTuning { weights: weights.clone(), ..it.clone() })
                .collect();
            candidates.extend(weighted);
        }
        let failures = self.model.calibration.profiles.iter().flat_map(|it| &it.failures);
        let mut retry = spec.retry.clone().unwrap_or_default();
        let statuses: BTreeSet<u16> = failures.map(|(status, _)| *status).collect();
        if !retry.is_for(RetryCause::Status)
            && retry.statuses.iter().any(|it| statuses.contains(it))
        {
            retry.causes.push(RetryCause::Status);
            let retrying: Vec<_> = candidates
                .iter()
                .map(|it| PoolTuning { retry: Some(retry.clone()), ..it.clone() })
                .collect();
            candidates.extend(retrying);
        }
        candidates.split_off(1)
    }

    /// Weights in proportion to capacity, if all capacities are known. A member that is out of service would keep its
    /// old weight on another scale, so there must be none.
    fn weights_by_capacity(&self) -> Option<BTreeMap<String, u16>> {
        let members = || {
            self.setup
                .members
                .iter()
                .zip(&self.model.calibration.profiles)
                .filter(|it| it.0.weight > 0)
        };
        let is_usable = members().all(|(it, profile)| {
            it.is_listed && it.is_available && profile.is_known && profile.request_count > 0
        });
        let top = members().map(|(_, profile)| profile.best.capacity_per_s()).fold(0.0, f64::max);
        let weights = members().map(|(it, profile)| {
            (
                it.name.clone(),
                (TOP_WEIGHT * profile.best.capacity_per_s() / top).round().max(1.0) as u16,
            )
        });
        is_usable.then(|| weights.collect())
    }
}

/// One percent of errors weighs as much as twice the p99.
fn cost(result: &Measurement) -> f64 {
    result.p99_ms * (1.0 + result.error_percent)
}

fn is_better(new: &Measurement, old: &Measurement) -> bool {
    let has_fewer_errors = new.error_percent < old.error_percent / 2.0 - 0.05;
    let is_faster = new.p99_ms < 0.9 * old.p99_ms && new.p50_ms < 1.25 * old.p50_ms;
    cost(new) < cost(old)
        && (has_fewer_errors || (is_faster && new.error_percent <= 1.1 * old.error_percent + 0.05))
}
