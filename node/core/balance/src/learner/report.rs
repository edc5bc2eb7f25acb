//! Reports what was learned, for the status and for `explain`.

use ballast_model::adaptive::{AdaptiveMember, AdaptivePool};

use super::evidence::Evidence;
use crate::pick::WHOLE_SHARE;
use crate::pool::Pool;

/// Requests per member that are needed before shares are shown.
const SHARE_MIN_COUNT: f64 = 10.0;

impl Pool {
    /// What the `adaptive` algorithm has learned. None for other algorithms.
    pub fn learned(&self) -> Option<AdaptivePool> {
        let (state, settings) =
            (self.autopilot().learner.as_ref()?.lock(), &self.autopilot().settings);
        let (adaptive_state, (adaptive, holdout)) =
            (state.holdout.state(settings), state.holdout.results());
        let serving: Vec<_> = state.members.iter().filter(|it| it.is_serving).collect();
        let amount = |it: &Evidence| match state.from_health_checks {
            true => {
                f64::from(it.member.weight)
                    * f64::from(it.member.state.learned.scale_part(WHOLE_SHARE))
            }
            false => it.share_count,
        };
        let configured = |it: &Evidence| f64::from(it.member.weight);
        let total: f64 = serving.iter().map(|it| amount(it)).sum();
        let total_weight: f64 = serving.iter().map(|it| configured(it)).sum();
        let has_shares = match state.from_health_checks {
            true => adaptive_state.is_active(),
            false => total >= SHARE_MIN_COUNT * serving.len() as f64,
        };
        let members = serving.iter().map(|evidence| {
            let assessment = &evidence.assessment;
            let share = amount(evidence) / total * total_weight / configured(evidence);
            let mut member = AdaptiveMember {
                member: evidence.member.name.to_string(),
                weight: rounded(assessment.weight),
                share: (has_shares && share.is_finite()).then(|| rounded(share)),
                cause: assessment.cause,
                since_ms: assessment.since_ms,
                latency_ms: rounded(assessment.latency_ms),
                slowdown: rounded(assessment.slowdown).max(0.001),
                error_percent: rounded(100.0 * assessment.error_rate),
                utilization_percent: evidence
                    .utilization
                    .map(|(utilization, _)| rounded(100.0 * utilization)),
                summary: String::new(),
            };
            member.summary = member.sentence(adaptive_state, &utc_time(assessment.since_ms)).text;
            member
        });
        Some(AdaptivePool {
            pool: self.name().to_owned(),
            state: adaptive_state,
            frozen: settings.frozen,
            from_health_checks: state.from_health_checks,
            adaptive,
            holdout,
            members: members.collect(),
        })
    }
}

/// A time of day such as `14:02 UTC`.
pub fn utc_time(at_ms: u64) -> String {
    format!("{:02}:{:02} UTC", at_ms / 3_600_000 % 24, at_ms / 60_000 % 60)
}

fn rounded(value: f64) -> f64 {
    (value * 1_000.0).round() / 1_000.0
}
