//! The status problem of a rollout. Notifiers send it like any other.

use ballast_model::diagnostic::RolloutProblem;
use ballast_model::spec::site::rollout::{Rollout, RolloutState};
use ballast_model::status::{MemberStatus, NodeReport};
use ballast_model::{Config, Diagnostic};

use crate::windows::{is_abandoned, shared_member};

const MINUTE_MS: u64 = 60_000;
const ROLLED_BACK_MS: u64 = 24 * 60 * MINUTE_MS;
const UNREADY_MS: u64 = 5 * MINUTE_MS;
const UNDECIDED_MS: u64 = 30 * MINUTE_MS;

pub(crate) fn of(
    site: &str,
    rollout: &Rollout,
    now_ms: u64,
    has_quorum: bool,
) -> Option<Diagnostic> {
    let age_ms = now_ms.saturating_sub(rollout.changed_at_ms);
    let step_ms = u64::from(rollout.settings.step_s) * 1_000;
    let (site, pool) = (site.to_owned(), rollout.settings.pool.clone());
    let problem = match rollout.state {
        RolloutState::RolledBack if age_ms < ROLLED_BACK_MS => {
            let comparison = rollout.comparison?;
            if comparison.is_canary_down {
                return Some(RolloutProblem::CanaryDown { site, pool }.into());
            }
            RolloutProblem::RolledBack {
                site,
                pool,
                is_slow: comparison.is_canary_slow,
                canary: comparison.canary,
                stable: comparison.stable,
            }
        }
        RolloutState::Running | RolloutState::Paused if !has_quorum => {
            RolloutProblem::Frozen { site, pool }
        }
        RolloutState::Preparing if age_ms > UNREADY_MS => RolloutProblem::Unready { site, pool },
        RolloutState::Running if age_ms > step_ms + UNDECIDED_MS => {
            RolloutProblem::Undecided { site, pool }
        }
        _ => return None,
    };
    Some(problem.into())
}

/// Reports a rollout whose canary has taken over from the stable pool. Clients do not notice, so nothing else reports it.
pub(crate) fn stable_down(
    site: &str,
    rollout: &Rollout,
    nodes: &[NodeReport],
) -> Option<Diagnostic> {
    let (pool, stable_pool) = (rollout.settings.pool.clone(), rollout.stable_pool.clone());
    let has_taken_over = nodes.iter().flat_map(|it| &it.status).any(|node| {
        let is_out = |pool: &String| node.pool_outages.iter().any(|it| it.pool == *pool);
        is_out(&stable_pool) && !is_out(&pool)
    });
    (has_taken_over && rollout.state.is_active() && rollout.percent() > 0)
        .then(|| RolloutProblem::StableDown { site: site.to_owned(), pool, stable_pool }.into())
}

/// Reports discovered instances that both pools select. They falsify the comparison, and stay in service after a rollback.
pub(crate) fn overlap(
    site: &str,
    rollout: &Rollout,
    config: &Config,
    nodes: &[NodeReport],
) -> Option<Diagnostic> {
    let (pool, stable_pool) = (rollout.settings.pool.clone(), rollout.stable_pool.clone());
    let matters = !matches!(rollout.state, RolloutState::Promoted | RolloutState::Finished);
    let canary = config.pools.get(&pool).filter(|it| matters && it.spec.has_discovery())?;
    // A canary that was retagged back to the stable version is only a kept member of its pool.
    if nodes
        .iter()
        .flat_map(|it| &it.status)
        .any(|it| is_abandoned(&pool, &canary.spec, &it.discovery))
    {
        return None;
    }
    let member = shared_member(&members(nodes), [&stable_pool, &pool])?.clone();
    Some(RolloutProblem::SharedMember { site: site.to_owned(), pool, stable_pool, member }.into())
}

pub(crate) fn members(nodes: &[NodeReport]) -> impl Iterator<Item = &MemberStatus> + Clone {
    nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.members)
}

#[cfg(test)]
mod tests {
    use ballast_model::spec::site::rollout::{PoolComparison, RolloutSettings};

    use super::*;

    #[test]
    fn a_rollout_is_a_problem_when_it_is_late_or_was_rolled_back() {
        let code = |state, minutes| {
            let mut rollout = Rollout::new(RolloutSettings::new("v2"), "v1").with_state(state);
            rollout.comparison = Some(PoolComparison::default());
            of("shop", &rollout, minutes * MINUTE_MS, true).map(|it| it.code).unwrap_or_default()
        };
        assert_eq!(code(RolloutState::Preparing, 5), "");
        assert_eq!(code(RolloutState::Preparing, 6), "rollout_unready");
        assert_eq!(code(RolloutState::Running, 35), "");
        assert_eq!(code(RolloutState::Running, 36), "rollout_undecided");
        assert_eq!(code(RolloutState::Paused, 600), "");
        assert_eq!(code(RolloutState::RolledBack, 0), "rollout_rolled_back");
        assert_eq!(code(RolloutState::RolledBack, 24 * 60), "");
    }
}
