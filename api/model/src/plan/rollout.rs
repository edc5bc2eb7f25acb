//! Warns of a site or pool that disagrees with a rollout.

use std::collections::BTreeSet;

use super::Warning;
use crate::base::kind::Kind;
use crate::base::resource::Spec;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::pool::services::PoolService;
use crate::spec::pool::{MemberSpec, PoolSpec};
use crate::spec::site::rollout::{RolloutAction, RolloutState};

/// The warning for `draft`, as it was submitted, if a promoted rollout overrides its pool, if it ends a rollout, or if it
/// names a canary that was rejected.
pub fn rollout_warning(config: &Config, draft: &AnyDraft) -> Option<Warning> {
    if let AnyDraft::Pool(draft) = draft {
        return replaced_version(config, &draft.name, &draft.spec);
    }
    let AnyDraft::Site(draft) = draft else { return None };
    let stored = &config.sites.get(&draft.name)?.spec;
    let rollout = stored.rollout.as_ref()?;
    let pool = draft.spec.pool_of(rollout.settings.route.as_deref());
    // The draft may have an older rollout, as in a backup.
    let mut next = draft.spec.clone();
    next.inherit(stored);
    if matches!(rollout.state, RolloutState::RolledBack | RolloutState::Aborted)
        && next.rollout.is_none()
        && pool == Some(&rollout.settings.pool)
    {
        let message = message!(
            "warning.rollout_bypassed",
            "pool {new} gets all traffic at once, although its rollout was aborted or rolled back; name {old} to keep it out",
            old = rollout.stable_pool,
            new = rollout.settings.pool
        );
        return Some(Warning::about("rollout_bypassed", Kind::Site, &draft.name, message));
    }
    if let Some(route) = rollout.settings.route.as_ref().filter(|_| pool.is_none())
        && RolloutAction::Abort.applies_to(rollout.state)
    {
        let message = message!(
            "warning.rollout_route_removed",
            "route {route} would be missing or have no single pool, which ends its rollout to pool {new}; if you are renaming \
             it, the new route gets the pool that this change names",
            route,
            new = rollout.settings.pool
        );
        return Some(Warning::about("rollout_ended", Kind::Site, &draft.name, message));
    }
    if rollout.state.is_active() && next.rollout.is_none() {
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

/// Warns if all members of a pool are replaced while a promoted rollout uses it. Nothing checks them, not even at an abort.
fn replaced_version(config: &Config, pool: &String, spec: &PoolSpec) -> Option<Warning> {
    let entries = |it: &PoolSpec| -> BTreeSet<_> {
        it.members
            .iter()
            .map(MemberSpec::endpoint)
            .chain(it.services.iter().map(PoolService::key))
            .collect()
    };
    let stored = &config.pools.get(pool)?.spec;
    if stored.members == spec.members && stored.services == spec.services {
        return None;
    }
    let new = entries(spec);
    if new.is_empty() || !new.is_disjoint(&entries(stored)) {
        return None;
    }
    let site = config.sites.iter().find(|site| {
        site.spec.rollout.as_ref().is_some_and(|it| {
            it.state == RolloutState::Promoted
                && [&it.stable_pool, &it.settings.pool].contains(&pool)
        })
    })?;
    let message = message!(
        "warning.rollout_pool_replaced",
        "the promoted rollout of site {site} uses this pool, so its new members get all clients without a check, now or at an \
         abort; finish the rollout, and release each version through the pool that is not in use",
        site = site.name
    );
    Some(
        Warning::about("rollout_pool_replaced", Kind::Pool, pool, message)
            .naming(Kind::Site, &site.name),
    )
}
