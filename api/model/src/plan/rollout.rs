//! Warns of a site whose pool disagrees with its rollout.

use super::Warning;
use crate::base::kind::Kind;
use crate::config::{AnyDraft, Config};
use crate::message;

/// The warning for `draft`, as it was submitted, if a promoted rollout overrides its pool, or if it ends an active rollout.
pub fn rollout_warning(config: &Config, draft: &AnyDraft) -> Option<Warning> {
    let AnyDraft::Site(draft) = draft else { return None };
    let stored = &config.sites.get(&draft.name)?.spec;
    let rollout = stored.rollout.as_ref()?;
    let pool = draft.spec.pool_of(rollout.settings.route.as_deref());
    if rollout.state.is_active()
        && draft.spec.rollout.is_none()
        && pool != Some(&rollout.stable_pool)
    {
        let message = message!(
            "warning.rollout_ended",
            "this ends the rollout from pool {old} to pool {new}; name {old} to let it continue",
            old = rollout.stable_pool,
            new = rollout.settings.pool
        );
        return Some(Warning::about("rollout_ended", Kind::Site, &draft.name, message));
    }
    if !draft.spec.predates_promotion(stored) {
        return None;
    }
    let message = message!(
        "warning.rollout_kept",
        "pool {new} stays, because a rollout has replaced {old} with it; name {new} instead, or abort the rollout to \
         return to {old}",
        new = rollout.settings.pool,
        old = rollout.stable_pool
    );
    Some(Warning::about("rollout_kept", Kind::Site, &draft.name, message))
}
