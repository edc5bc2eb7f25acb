//! Warns of a site that still names the pool which a rollout has replaced.

use super::Warning;
use crate::base::kind::Kind;
use crate::config::{AnyDraft, Config};
use crate::message;

/// The warning for `draft`, as it was submitted, if a promoted rollout overrides its pool.
pub fn rollout_warning(config: &Config, draft: &AnyDraft) -> Option<Warning> {
    let AnyDraft::Site(draft) = draft else { return None };
    let stored = &config.sites.get(&draft.name)?.spec;
    let rollout = stored.rollout.as_ref().filter(|_| draft.spec.predates_promotion(stored))?;
    let message = message!(
        "warning.rollout_kept",
        "pool {new} stays, because a rollout has replaced {old} with it; name {new} instead, or abort the rollout to \
         return to {old}",
        new = rollout.settings.pool,
        old = rollout.stable_pool
    );
    Some(Warning::about("rollout_kept", Kind::Site, &draft.name, message))
}
