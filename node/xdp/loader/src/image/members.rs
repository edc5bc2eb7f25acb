//! Allocates the indexes of members in `MEMBERS`, and builds their elements.
//!
//! Invariant: all members of a pool are in the same half of the array, so that a 16-bit slot can hold their offset from
//! its start. A removed member keeps its index while it may have flows. The next member at that index gets a new
//! generation.
//!
//! A node that has restarted does not know the members that were removed before. It adds one as an *orphan* when a peer
//! syncs a connection to it. If the node's configuration was only behind, the real member takes over the orphan's index.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use ballast_balance::{Member as PoolMember, MemberState, PoolMap, hash_bytes};
use ballast_l4_packet::layout::{Address, MEMBER_MAX_COUNT, Member, member_flags};

use super::changes::Changes;
use super::indexes::{IndexAllocator, Taken};
use crate::routes::{Reachability, RouteCache};

/// The number of members that a 16-bit slot can address.
const HALF_COUNT: u32 = 1 << 16;

/// The index allocator for `MEMBERS`.
#[derive(Debug)]
pub(crate) struct MemberIndexes {
    halves: [IndexAllocator; 2],
    /// The generation of each index.
    generations: Vec<u32>,
    /// Removed members and orphans, by index.
    leaving: HashMap<u32, Leaving>,
}

/// A member that is in no pool, but may still have flows.
#[derive(Debug)]
struct Leaving {
    name: u64,
    /// The last ageing round that began before the removal.
    round: u64,
    element: Member,
    /// Through this state, a drain counts and closes the flows. Its pool may still exist, or a renamed member may have
    /// inherited it.
    state: Option<Arc<MemberState>>,
}

impl Drop for Leaving {
    fn drop(&mut self) {
        self.state.iter().for_each(|it| it.set_remaining_kernel_flows(0));
    }
}

/// The index allocated to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemberIndex {
    pub(crate) index: u32,
    pub(crate) generation: u32,
    /// Whether the index was newly allocated.
    pub(crate) is_new: bool,
    /// Whether the index was newly allocated and had belonged to another member.
    pub(crate) is_reused: bool,
}

impl MemberIndexes {
    /// Restores a previous process's allocations from the name hash and element at each index.
    pub(crate) fn new(names: &[u64], elements: &[Member]) -> Self {
        let restored = |first: u32, end: u32| {
            let taken = names.iter().zip(0_u32..).map(|(name, index)| (index, *name));
            IndexAllocator::restored(first..end, taken)
        };
        // Index 0 is reserved.
        let halves = [restored(1, HALF_COUNT), restored(HALF_COUNT, MEMBER_MAX_COUNT)];
        let leaving = halves.iter().flat_map(IndexAllocator::names);
        let leaving = leaving.map(|(name, index)| {
            let element = elements.get(index as usize).copied().unwrap_or_default();
            (index, Leaving { name, round: 0, element, state: None })
        });
        let leaving = leaving.collect();
        Self { halves, generations: elements.iter().map(|it| it.generation).collect(), leaving }
    }

    /// The half that has more free indexes.
    pub(crate) fn emptier_half(&self) -> usize {
        usize::from(self.halves[1].free_count() > self.halves[0].free_count())
    }

    /// The half in which this name has an index.
    pub(crate) fn half_of(&self, name: u64) -> Option<usize> {
        self.halves.iter().position(|half| half.find(name).is_some())
    }

    /// The first index of a half.
    pub(crate) fn first_of(half: usize) -> u32 {
        if half == 0 { 0 } else { HALF_COUNT }
    }

    pub(crate) fn take(&mut self, half: usize, name: u64) -> Option<MemberIndex> {
        let taken = self.halves[half].take(name)?;
        let at = taken.index as usize;
        if self.generations.len() <= at {
            self.generations.resize(at + 1, 0);
        }
        if taken.is_new {
            // Generation 0 is reserved for empty elements.
            self.generations[at] = self.generations[at].wrapping_add(1).max(1);
        }
        self.leaving.remove(&taken.index);
        let generation = self.generations[at];
        let Taken { index, is_new, is_reused } = taken;
        Some(MemberIndex { index, generation, is_new, is_reused })
    }

    /// Gives the index of the orphan at `address` to the member `name`. Returns whether there was such an orphan.
    pub(crate) fn claim_orphan(&mut self, half: usize, address: SocketAddr, name: u64) -> bool {
        self.is_any_leaving() && self.halves[half].rename(orphan_name(address), name)
    }

    /// Records that a member was removed during this ageing round.
    pub(crate) fn leave(
        &mut self,
        (index, name): (u32, u64),
        round: u64,
        element: Member,
        state: Option<Arc<MemberState>>,
    ) {
        self.leaving.insert(index, Leaving { name, round, element, state });
    }

    /// Finds the states of the previous process's removed members, if their pools still have them.
    pub(crate) fn restore_states(&mut self, pools: &PoolMap) {
        if self.leaving.is_empty() {
            return;
        }
        for pool in pools.values() {
            for member in pool.members() {
                let name = name_of(pool.uid(), member);
                let index = self.halves.iter().find_map(|half| half.find(name));
                if let Some(leaving) = index.and_then(|index| self.leaving.get_mut(&index)) {
                    leaving.state = Some(Arc::clone(&member.state));
                }
            }
        }
    }

    /// Reports the flows of removed members to their states, and resets the flows of those that are cut off.
    pub(crate) fn refresh_leaving(
        &mut self,
        flow_count: impl Fn(u32) -> u64,
        now_ms: u64,
        changes: &mut Changes,
    ) {
        for (index, Leaving { element, state, .. }) in &mut self.leaving {
            let Some(state) = state else { continue };
            if element.flags != 0 && !serves(state, now_ms) {
                element.flags = 0;
                changes.members.push((*index, *element));
            }
            state.set_remaining_kernel_flows(if element.flags == 0 {
                0
            } else {
                flow_count(*index)
            });
        }
    }

    /// Releases and returns the indexes of members that were removed before `round` began and had no flows in it.
    pub(crate) fn release(&mut self, round: u64, has_flows: impl Fn(u32) -> bool) -> Vec<u32> {
        let ended =
            self.leaving.iter().filter(|(index, it)| it.round < round && !has_flows(**index));
        let ended: Vec<_> = ended.map(|(index, it)| (*index, it.name)).collect();
        for (index, name) in &ended {
            self.leaving.remove(index);
            self.halves.iter_mut().for_each(|half| {
                half.release(*name);
            });
        }
        ended.into_iter().map(|(index, _)| index).collect()
    }

    /// The indexes and elements of the removed members and orphans.
    pub(crate) fn leaving(&self) -> impl Iterator<Item = (u32, &Member)> {
        self.leaving.iter().map(|(index, it)| (*index, &it.element))
    }

    /// The index and generation of each removed member whose state is known.
    pub(crate) fn leaving_states(&self) -> impl Iterator<Item = ((u32, u32), &Arc<MemberState>)> {
        let all = self.leaving.iter();
        all.filter_map(|(index, it)| Some(((*index, it.element.generation), it.state.as_ref()?)))
    }

    /// Whether any removed member may still have flows.
    pub(crate) fn is_any_leaving(&self) -> bool {
        !self.leaving.is_empty()
    }
}

/// A hash of a member's pool, name and address, which identifies it across processes.
pub(crate) fn name_of(pool_uid: &str, member: &PoolMember) -> u64 {
    hash_bytes(format!("{pool_uid}\0{}\0{}", member.name, member.address).as_bytes())
}

/// The name hash of the orphan at an address.
pub(crate) fn orphan_name(address: SocketAddr) -> u64 {
    hash_bytes(format!("\0\0{address}").as_bytes())
}

/// The configured address and port of a member.
pub(crate) fn address_of(element: &Member) -> SocketAddr {
    SocketAddr::new(element.address.into(), u16::from_be(element.port))
}

/// Builds a member's element for `MEMBERS`.
///
/// A member that accepts new clients counts as up even if it is down, which happens when its pool fails open.
pub(crate) fn element(
    member: &PoolMember,
    generation: u32,
    takes_new: bool,
    routes: &RouteCache,
    now_ms: u64,
) -> Member {
    let state = &member.state;
    let mut flags = 0;
    if serves(state, now_ms) {
        flags |= member_flags::SERVES;
    }
    if takes_new || state.is_available(now_ms) {
        flags |= member_flags::IS_UP;
    }
    element_at(member.address, generation, flags, routes)
}

/// Whether a member's open connections may continue.
fn serves(state: &MemberState, now_ms: u64) -> bool {
    !state.admin.is_cut(now_ms) && !state.is_reset(now_ms)
}

/// Builds the element of the member at `address`, with these [`member_flags`].
pub(crate) fn element_at(
    address: SocketAddr,
    generation: u32,
    flags: u16,
    routes: &RouteCache,
) -> Member {
    let route = match routes.to(address.ip()) {
        Reachability::Via(route) => Some(route),
        Reachability::Unreachable | Reachability::Unknown => None,
    };
    Member {
        address: Address::from(address.ip()),
        node_address: route.and_then(|route| route.source).map(Address::from).unwrap_or_default(),
        generation,
        port: address.port().to_be(),
        flags,
        mtu: route.map_or(1_500, |route| route.mtu),
        zero: 0,
    }
}
