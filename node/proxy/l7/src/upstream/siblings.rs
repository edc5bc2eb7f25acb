//! Which pools of a virtual server contain the same servers, so that a client can keep its server across them.
//!
//! Members can change without a change to the virtual server, so the index is rebuilt when it is needed and old.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use ballast_virtual_servers::{PolicySet, PoolSlot, VirtualServer};

/// The most other pools that are consulted for one pool.
const SIBLING_MAX_COUNT: usize = 8;
const INDEX_MAX_AGE_MS: u64 = 2_000;

/// The pools that share a server with some pool.
pub(crate) type Siblings = Rc<[Arc<PoolSlot>]>;

/// One worker's indexes, by the address of the policy set and the ID of the default pool.
#[derive(Debug, Default)]
pub(crate) struct SiblingIndexes(RefCell<HashMap<(usize, u64), Index>>);

#[derive(Debug)]
struct Index {
    built_ms: u64,
    /// Keeps its address from being reused.
    _policies: Arc<PolicySet>,
    /// By slot ID.
    siblings: HashMap<u64, Siblings>,
}

impl SiblingIndexes {
    /// The pools of `server` that share a server with the pool in slot `slot_id`.
    pub(crate) fn of(&self, server: &VirtualServer, slot_id: u64, now_ms: u64) -> Siblings {
        let Some(policies) = &server.policies else { return Siblings::default() };
        let key = (Arc::as_ptr(policies).addr(), server.pool.id);
        if self.0.borrow().get(&key).is_none_or(|index| index.is_old(now_ms)) {
            self.sweep(now_ms);
        }
        let mut indexes = self.0.borrow_mut();
        let index = indexes.entry(key).or_insert_with(|| {
            let others = policies.pools().iter().filter(|slot| slot.id != server.pool.id);
            let slots: Vec<_> = std::iter::once(&server.pool).chain(others).collect();
            Index { built_ms: now_ms, _policies: Arc::clone(policies), siblings: group(&slots) }
        });
        index.siblings.get(&slot_id).cloned().unwrap_or_default()
    }

    /// Drops the old indexes, which keep deleted pools and policies in memory.
    pub(crate) fn sweep(&self, now_ms: u64) {
        self.0.borrow_mut().retain(|_, index| !index.is_old(now_ms));
    }
}

impl Index {
    fn is_old(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.built_ms) >= INDEX_MAX_AGE_MS
    }
}

fn group(slots: &[&Arc<PoolSlot>]) -> HashMap<u64, Siblings> {
    let mut by_address = HashMap::<SocketAddr, Vec<usize>>::new();
    let mut found = HashMap::<usize, Vec<usize>>::new();
    let mut link = |from: usize, to: usize| {
        let siblings = found.entry(from).or_default();
        if siblings.len() < SIBLING_MAX_COUNT && !siblings.contains(&to) {
            siblings.push(to);
        }
    };
    for (position, slot) in slots.iter().enumerate() {
        for member in slot.current().load().members() {
            let earlier = by_address.entry(member.address).or_default();
            for other in earlier.iter().filter(|other| **other != position) {
                link(position, *other);
                link(*other, position);
            }
            if earlier.len() < SIBLING_MAX_COUNT {
                earlier.push(position);
            }
        }
    }
    let resolved = found.into_iter().map(|(position, siblings)| {
        (slots[position].id, siblings.into_iter().map(|at| Arc::clone(slots[at])).collect())
    });
    resolved.collect()
}
