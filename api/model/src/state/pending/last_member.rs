//! Keeps a merge from emptying a pool in which each side of the partition had kept a healthy member.
//!
//! Invariant: a pool that one side emptied by itself stays empty, because that is how a service is stopped on purpose.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{PendingChange, PendingVerdict, restriction};
use crate::spec::pool::{AdminState, PoolSpec};
use crate::state::State;

/// Most members in [`PendingChange::kept`].
const KEPT_MAX_COUNT: usize = 16;

/// The members whose health checks fail, by pool.
pub type DownMembers = BTreeMap<String, BTreeSet<String>>;

impl State {
    /// [`PendingChange::kept`] for a new `change`. This state includes the earlier pending changes.
    pub fn kept_members(&self, change: &PendingChange, down: &DownMembers) -> Vec<String> {
        let Some(pool) = self.config.pools.get(&change.name) else { return Vec::new() };
        let kept = in_service(&pool.spec, [change]).into_iter();
        kept.filter(|it| !is_down(down, &change.name, it)).take(KEPT_MAX_COUNT).collect()
    }

    /// Overrules one change of each pool that would be left without a healthy member.
    pub(super) fn spare_last_members(
        &self,
        changes: &[PendingChange],
        down: &DownMembers,
        verdicts: &mut [PendingVerdict],
    ) {
        let mut by_pool = BTreeMap::<&str, Vec<usize>>::new();
        let counts = |it: &PendingChange| it.voided.is_none() && it.action.is_none();
        for (position, change) in changes.iter().enumerate().filter(|it| counts(it.1)) {
            by_pool.entry(&change.name).or_default().push(position);
        }
        for (name, mut positions) in by_pool {
            let (Some(pool), Some(&newest)) = (self.config.pools.get(name), positions.last())
            else {
                continue;
            };
            positions.retain(|position| verdicts[*position] == PendingVerdict::Applies);
            let merged = in_service(&pool.spec, positions.iter().map(|at| &changes[*at]));
            let mut resolved = pool.spec.dns_members.iter();
            let is_served = merged.iter().any(|member| !is_down(down, name, member))
                || !pool.spec.services.is_empty()
                || resolved.any(|it| it.admin_state == AdminState::Enabled && it.weight > 0);
            let has_lost_kept = changes[newest].kept.iter().any(|it| !merged.contains(it));
            if is_served || !has_lost_kept {
                continue;
            }
            let committed = in_service(&pool.spec, []);
            positions.retain(|position| {
                let member = &changes[*position].member;
                committed.contains(member) && !is_down(down, name, member)
            });
            // The mildest and newest change: its member is the least likely to have been stopped.
            let order = |at: &usize| (restriction(changes[*at].state), Reverse(*at));
            if let Some(spared) = positions.into_iter().min_by_key(order) {
                verdicts[spared] = PendingVerdict::LastMember;
            }
        }
    }
}

/// The members that get new clients after `changes`, if they are healthy.
fn in_service<'a>(
    pool: &PoolSpec,
    changes: impl IntoIterator<Item = &'a PendingChange>,
) -> BTreeSet<String> {
    let states: BTreeMap<&str, AdminState> =
        changes.into_iter().map(|it| (it.member.as_str(), it.state.admin_state)).collect();
    let members = pool.members.iter().filter(|member| {
        let state = states.get(&*member.name()).unwrap_or(&member.admin_state);
        member.weight > 0 && *state == AdminState::Enabled
    });
    members.map(|member| String::from(&*member.name())).collect()
}

fn is_down(down: &DownMembers, pool: &str, member: &str) -> bool {
    down.get(pool).is_some_and(|members| members.contains(member))
}
