//! Keeps a restore from resuming a rollout that has ended since the backup.

use ballast_model::spec::site::rollout::RolloutState;
use ballast_model::{AnyDraft, Config};

/// Removes the rollout from a site of this cluster's own backup, if it has been finished or removed since. The
/// site then gets the pool that it had in the backup.
pub(super) fn remove_outdated(config: &Config, draft: &mut AnyDraft) {
    let AnyDraft::Site(draft) = draft else { return };
    let Some(stored) = config.sites.get(&draft.name).map(|it| &it.spec) else { return };
    let has_ended = stored.rollout.as_ref().is_none_or(|it| it.state == RolloutState::Finished);
    draft.spec.rollout.take_if(|it| has_ended && it.state != RolloutState::Finished);
}

#[cfg(test)]
mod tests {
    use ballast_model::spec::site::rollout::{Rollout, RolloutSettings};
    use ballast_model::{Draft, Edit, PoolSpec, SiteSpec, VirtualServerSpec};

    use super::*;

    fn site(pool: &str, state: Option<RolloutState>, changed_at_ms: u64) -> AnyDraft {
        let mut spec = SiteSpec::new(vec!["shop.test".to_owned()], vec!["http".to_owned()]);
        spec.pool = pool.to_owned();
        spec.rollout = state.map(|state| {
            let mut rollout = Rollout::new(RolloutSettings::new("v2"), "v1").with_state(state);
            rollout.changed_at_ms = changed_at_ms;
            Box::new(rollout)
        });
        AnyDraft::Site(Draft::new("shop", spec))
    }

    #[test]
    fn a_restore_resumes_only_a_rollout_that_has_not_ended() {
        use RolloutState::{Finished, Running};
        for (stored, expected) in [
            (site("v1", Some(Running), 1), ("v1", Some(Running))),
            (site("v3", None, 0), ("v1", None)),
            (site("v3", Some(Finished), 2), ("v1", Some(Finished))),
            (site("v2", Some(Finished), 2), ("v1", Some(Finished))),
        ] {
            let pools =
                ["v1", "v2", "v3"].map(|it| AnyDraft::Pool(Draft::new(it, PoolSpec::default())));
            let server = VirtualServerSpec::new(
                ballast_model::Protocol::Http,
                ([0, 0, 0, 0], 80).into(),
                "v1",
            );
            let drafts = pools
                .into_iter()
                .chain([AnyDraft::VirtualServer(Draft::new("http", server)), stored]);
            let config = ballast_model::testing::config(drafts.map(|it| Edit::put(it, "uid")));
            let mut draft = site("v1", Some(Running), 1);
            remove_outdated(&config, &mut draft);
            draft.inherit(&config);
            let AnyDraft::Site(Draft { spec, .. }) = draft else { unreachable!() };
            assert_eq!((&*spec.pool, spec.rollout.map(|it| it.state)), expected);
        }
    }
}
