//! Finds the members that inherit the connections of removed ones. A rename removes a member or pool and adds another.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use ballast_model::resource::Labels;

use super::PoolMap;
use crate::member::{Member, MemberState};
use crate::pool::Pool;

/// Passes the connections of members that were removed from a pool to the `members` with the same addresses.
pub(super) fn of_members(
    removed: &HashMap<(&str, SocketAddr), &Arc<MemberState>>,
    members: &[Arc<Member>],
    now_ms: u64,
) {
    if removed.is_empty() {
        return;
    }
    let heirs: HashMap<_, _> = heirs(members, now_ms).map(|it| (it.address, &it.state)).collect();
    for ((_, address), former) in removed {
        heirs.get(address).inspect(|it| it.inherit(former));
    }
}

/// Passes each connection of deleted pools to the newest pool that has the same labels and a member at the same address.
/// The labels must match, so that one team cannot close the connections of another.
pub(super) fn of_pools(deleted: &[Arc<Pool>], pools: &PoolMap, now_ms: u64) {
    let mut open = HashMap::<(&Labels, SocketAddr), Vec<&Arc<MemberState>>>::new();
    for pool in deleted {
        for member in pool.members() {
            open.entry((&pool.resource().labels, member.address)).or_default().push(&member.state);
        }
    }
    let mut newest_first: Vec<_> = pools.values().collect();
    newest_first.sort_by_key(|it| std::cmp::Reverse(it.resource().created_at_ms));
    for pool in newest_first {
        for heir in heirs(pool.members(), now_ms) {
            let former = open.remove(&(&pool.resource().labels, heir.address));
            former.into_iter().flatten().for_each(|it| heir.state.inherit(it));
        }
    }
}

/// The mesh workloads that have left a pool, by name and address, for as long as they have connections. One that is revoked
/// returns as a member that is cut off, which must close those too.
#[derive(Debug, Default)]
pub(super) struct Departed(HashMap<(Arc<str>, SocketAddr), Vec<Weak<MemberState>>>);

impl Departed {
    /// Notes the members that were removed from the `earlier` pools, and passes their connections to those of the `meshed` ones.
    pub(super) fn follow<'a>(
        &mut self,
        earlier: &[Arc<Pool>],
        meshed: impl Iterator<Item = &'a Arc<Pool>>,
    ) {
        for member in earlier.iter().flat_map(|it| it.members()).filter(|it| it.state.is_removed())
        {
            let states = self.0.entry((Arc::clone(&member.name), member.address)).or_default();
            states.extend(
                member.state.former_members().iter().chain([&member.state]).map(Arc::downgrade),
            );
        }
        for member in meshed.flat_map(|it| it.members()) {
            let states = self.0.remove(&(Arc::clone(&member.name), member.address));
            states
                .iter()
                .flatten()
                .filter_map(Weak::upgrade)
                .for_each(|it| member.state.inherit(&it));
        }
        self.0.retain(|_, states| states.iter().any(|it| it.strong_count() > 0));
    }
}

/// The members that can inherit connections without closing them at once.
fn heirs(members: &[Arc<Member>], now_ms: u64) -> impl Iterator<Item = &Arc<Member>> {
    members.iter().filter(move |it| !it.state.admin.is_cut(now_ms))
}
