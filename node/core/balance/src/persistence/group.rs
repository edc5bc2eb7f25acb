//! Pools that share persistence: a client that is new to one gets the server that it uses in another.
//!
//! Invariant: a pool only reads the tables of the others, so a member that fails in one pool moves no client in another.

use std::sync::{Arc, Weak};

use arc_swap::ArcSwap;

use super::MemberKey;
use super::client::Known;
use crate::pool::Pool;

/// Most other pools that are consulted for one client.
const CONSULTED_MAX_COUNT: usize = 64;

/// The current version of each pool in a group.
#[derive(Debug, Default)]
pub(crate) struct Group(ArcSwap<Vec<(String, Weak<Pool>)>>);

impl Group {
    /// Replaces the pool with this name, or removes it. Only the registry calls this.
    pub(crate) fn set(&self, name: &str, pool: Option<&Arc<Pool>>) {
        let mut pools = Vec::clone(&self.0.load());
        pools.retain(|(other, _)| other != name);
        pools.extend(pool.map(|it| (name.to_owned(), Arc::downgrade(it))));
        // Every node must consult them in the same order.
        pools.sort_by(|a, b| a.0.cmp(&b.0));
        self.0.store(Arc::new(pools));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.load().is_empty()
    }
}

impl Pool {
    /// Whether it shares persistence with other pools.
    pub fn has_group(&self) -> bool {
        self.group().is_some()
    }

    /// The available member that is the same server as the one that `client` uses in another pool of the group.
    pub fn member_by_group(&self, client: Known, now_ms: u64) -> Option<MemberKey> {
        let pools = self.group()?.0.load();
        let others = pools.iter().filter(|(name, _)| name != self.name());
        others.take(CONSULTED_MAX_COUNT).find_map(|(_, other)| {
            let other = other.upgrade()?;
            let key = other.persistence_table().peek(client, now_ms)?;
            let theirs = other.member(other.index_of(key)?)?;
            let members = || self.members().iter();
            let has_same_address = || {
                let mut all = members()
                    .filter(|it| it.socket.is_none() && it.address.ip() == theirs.address.ip());
                // Among several instances on one host, the first would get all clients.
                let first = all.next();
                first
                    .filter(|_| all.next().is_none())
                    .or_else(|| members().find(|it| it.address == theirs.address))
            };
            let ours = members().find(|it| it.name == theirs.name).or_else(has_same_address)?;
            self.keeps(ours.key(), now_ms).then(|| ours.key())
        })
    }
}
