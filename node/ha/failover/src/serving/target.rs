//! Tests the target of a planned failover. Without monitors or traffic, it cannot know whether it reaches the members.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State as Extract;
use ballast_model::diagnostic::Hindrance;
use ballast_raft_store::Store;
use futures_util::future::join_all;

use super::needs::Need;
use crate::Inner;

/// Path below `/peer/v1/`.
pub(crate) const REACHES: &str = "ha/reaches";
/// Allows for two attempts to connect.
const ASK_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Most pools that are tested. They are spread evenly over the group's pools.
const POOL_MAX_COUNT: usize = 128;

/// Why the target would fail clients that this node serves. None if it would not, or if it cannot be asked.
pub(crate) async fn test(
    inner: &Inner,
    store: &Store,
    group: &str,
    target_id: u64,
) -> Option<Hindrance> {
    let pools = pools_to_test(inner, group).filter(|it| !it.is_empty())?;
    let asked = store.peers().call::<_, Vec<String>>(target_id, REACHES, &pools, ASK_TIMEOUT).await;
    let unreached = asked.ok()?.into_iter().filter(|it| pools.contains(it));
    let here = join_all(unreached.map(|pool| inner.view.reaches(&pool))).await;
    let pool_count = here.into_iter().filter(|it| *it == Some(true)).count();
    (pool_count > 0).then_some(Hindrance::PoolsFailing { pool_count })
}

/// The group's pools that have no monitor. None if this node has a fault that the failover may cure.
fn pools_to_test(inner: &Inner, group: &str) -> Option<Vec<String>> {
    let (snapshot, mut serving) = (inner.snapshot.load(), inner.serving());
    let config = &snapshot.state.config;
    if !config.traffic_groups.get(group)?.spec.tracking.automatic
        || serving.worse_since.contains_key(group)
    {
        return None;
    }
    let all = serving.needs(snapshot.index, config);
    let needs = all.groups.get(group)?;
    let working = needs.all.keys().chain(&needs.paused).filter(|it| !serving.failing.contains(it));
    let pools = working.filter_map(Need::pool);
    let is_unmonitored =
        |pool: &str| config.pools.get(pool).is_some_and(|it| it.spec.monitors.is_empty());
    let pools: Vec<_> = pools.filter(|it| all.probed.contains(*it) && is_unmonitored(it)).collect();
    let step = pools.len().div_ceil(POOL_MAX_COUNT).max(1);
    Some(pools.into_iter().step_by(step).map(str::to_owned).collect())
}

/// Tells the owner which of these pools this node cannot connect to.
pub(crate) async fn respond(
    Extract(inner): Extract<Arc<Inner>>,
    Json(pools): Json<Vec<String>>,
) -> Json<Vec<String>> {
    let tests = pools.into_iter().take(POOL_MAX_COUNT).map(async |pool| {
        for _ in 0..2 {
            if inner.view.reaches(&pool).await != Some(false) {
                return None;
            }
            // The status then names the pool.
            inner.serving().probes.doubt(&pool);
        }
        Some(pool)
    });
    Json(join_all(tests).await.into_iter().flatten().collect())
}
