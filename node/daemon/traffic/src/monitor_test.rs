//! Tries a monitor against a pool as this node has compiled it.

use std::sync::Arc;

use ballast_health::targets::stream_pools;
use ballast_health::trial;
use ballast_model::MonitorSpec;
use ballast_model::monitor_test::MemberCheck;

use crate::Traffic;

impl Traffic {
    /// Runs `monitor` once against the members of `pool`. `None` if this node does not have the pool yet.
    pub async fn test_monitor(&self, pool: &str, monitor: MonitorSpec) -> Option<Vec<MemberCheck>> {
        let pool = Arc::clone(self.plane.pools().borrow().get(pool)?);
        let is_for_streams =
            stream_pools(&self.snapshot.borrow().state.config).contains(pool.name());
        Some(trial::run(&pool, monitor, is_for_streams).await)
    }
}
