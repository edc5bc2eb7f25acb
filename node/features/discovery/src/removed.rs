//! The last members of Consul services that no pool uses any more, so that a rollback works while Consul does not.
//!
//! Invariant: nothing watches these members, so they are used only if Consul cannot name the present ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::members::LastKnown;

/// How long they are kept, unless a rollback may still need them, in ms.
const KEPT_MS: u64 = 600_000;
const MAX_COUNT: usize = 1_024;

/// By [`ballast_model::PoolService::key`]: the source, the members, and when they were removed, in ms since the Unix epoch.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Removed(BTreeMap<String, (String, Arc<LastKnown>, u64)>);

impl Removed {
    pub(crate) fn add(&mut self, key: String, source: String, members: LastKnown, now_ms: u64) {
        if self.0.len() < MAX_COUNT {
            self.0.insert(key, (source, Arc::new(members), now_ms));
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&LastKnown> {
        self.0.get(key).map(|it| &*it.1)
    }

    /// Forgets old members, except those of the sources for which `is_needed` is true. Returns whether there were any.
    pub(crate) fn expire(&mut self, now_ms: u64, is_needed: impl Fn(&String) -> bool) -> bool {
        let count = self.0.len();
        self.0.retain(|_, (source, _, at_ms)| {
            now_ms.saturating_sub(*at_ms) < KEPT_MS || is_needed(source)
        });
        self.0.len() < count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_outlast_their_time_only_while_a_rollback_may_need_them() {
        let mut removed = Removed::default();
        removed.add("consul/shop".to_owned(), "consul".to_owned(), LastKnown::default(), 0);
        for (now_ms, is_needed, is_kept) in
            [(0, false, true), (KEPT_MS, true, true), (KEPT_MS, false, false)]
        {
            assert_eq!(removed.expire(now_ms, |_| is_needed), !is_kept);
            assert_eq!(removed.get("consul/shop").is_some(), is_kept);
        }
    }
}
