//! Runs the learner of each adaptive pool, and reports what it has learned.

use std::sync::Arc;
use std::time::Duration;

use ballast_balance::{LEARN_INTERVAL_MS, Pool, PoolMap};
use ballast_clock::now_ms;
use ballast_model::adaptive::{AdaptivePool, AdaptiveState};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

/// Runs the learners of the adaptive pools until `stop`. The timer is off while there are none.
pub(crate) async fn learn(mut pools: watch::Receiver<PoolMap>, stop: CancellationToken) {
    let adaptive = |pools: &PoolMap| {
        pools.values().filter(|pool| pool.learns()).cloned().collect::<Vec<Arc<Pool>>>()
    };
    let mut learning = adaptive(&pools.borrow_and_update());
    let mut steps = tokio::time::interval(Duration::from_millis(LEARN_INTERVAL_MS));
    steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // Cancel-safe: all branches only wait.
        tokio::select! {
            () = stop.cancelled() => return,
            changed = pools.changed() => match changed {
                Ok(()) => learning = adaptive(&pools.borrow_and_update()),
                Err(_) => return,
            },
            _ = steps.tick(), if !learning.is_empty() => {}
        }
        for pool in &learning {
            if let Some(state) = pool.learn(now_ms()) {
                tracing::info!(
                    pool = pool.name(),
                    state = state.as_str(),
                    "adaptive balancing changed state"
                );
            }
            tokio::task::consume_budget().await;
        }
    }
}

pub(crate) fn write_metrics(metrics: &mut Metrics, pools: &[AdaptivePool]) {
    let mut family = metrics.family(families::ADAPTIVE_STATE);
    for pool in pools {
        for state in AdaptiveState::ALL {
            family.sample(
                &[("pool", &pool.pool), ("state", state.as_str())],
                u8::from(*state == pool.state),
            );
        }
    }
    let arms = || {
        let arms = pools
            .iter()
            .flat_map(|it| [(it, "adaptive", it.adaptive), (it, "holdout", it.holdout)]);
        arms.filter(|it| it.2.request_count > 0)
            .map(|(it, arm, result)| ([("pool", &*it.pool), ("arm", arm)], result))
    };
    let mut family = metrics.family(families::ADAPTIVE_P99);
    arms().for_each(|(labels, result)| family.sample(&labels, result.p99_ms / 1e3));
    let mut family = metrics.family(families::ADAPTIVE_ERROR_RATIO);
    arms().for_each(|(labels, result)| family.sample(&labels, result.error_percent / 100.0));
    let members = || {
        pools.iter().flat_map(|pool| {
            pool.members.iter().map(|it| ([("pool", &*pool.pool), ("member", &*it.member)], it))
        })
    };
    let mut family = metrics.family(families::ADAPTIVE_MEMBER_WEIGHT);
    members().for_each(|(labels, member)| family.sample(&labels, member.weight));
    let mut family = metrics.family(families::ADAPTIVE_MEMBER_ERROR_RATIO);
    members().for_each(|(labels, member)| family.sample(&labels, member.error_percent / 100.0));
}
