//! The warning about restored pools that may send traffic back to a former primary.

use ballast_model::plan::Warning;
use ballast_model::{AnyDraft, Config, Kind, Message, message};

/// Warns about each new pool without failback. A pool that exists keeps its active group.
pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let warning = |draft: &AnyDraft| {
        let AnyDraft::Pool(pool) = draft else { return None };
        (!pool.spec.failback && config.pools.get(&pool.name).is_none()).then(|| {
            let message = message!(
                "restore.active_group_lost",
                "{pool}: failback is false, but a backup does not record the active priority group, so traffic goes to \
                 the highest available one; if a standby had taken over, keep the former primary out of service",
                pool = Message::resource(Kind::Pool, &pool.name)
            );
            Warning::new("active_group_lost", Kind::Pool, &pool.name, message)
        })
    };
    drafts.iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use ballast_model::{Draft, Edit, PoolSpec};

    use super::*;

    #[test]
    fn only_a_new_pool_without_failback_loses_its_active_group() {
        let pool = |failback| {
            let spec = PoolSpec { failback, priority_min_members: Some(1), ..PoolSpec::default() };
            AnyDraft::Pool(Draft::new("db", spec))
        };
        assert_eq!(warnings(&Config::default(), &[pool(false)]).len(), 1);
        assert!(warnings(&Config::default(), &[pool(true)]).is_empty());
        let existing = ballast_model::testing::config([Edit::put(pool(false), "uid")]);
        assert!(warnings(&existing, &[pool(false)]).is_empty());
    }
}
