//! The last members of Consul services that no pool uses any more, so that a rollback works while Consul does not.
//!
//! Invariant: nothing watches these members, so they are used only if Consul cannot name the present ones.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::members::Members;

/// How long they are kept, unless a rollback may still need them.
const KEPT_TIME: Duration = Duration::from_secs(600);
const MAX_COUNT: usize = 1_024;

/// By [`ballast_model::PoolService::key`]: the source, the members, and when they were removed.
#[derive(Default)]
pub(crate) struct Removed(BTreeMap<String, (String, Members, Instant)>);

impl Removed {
    pub(crate) fn add(&mut self, key: String, source: String, members: Members, now: Instant) {
        if self.0.len() < MAX_COUNT {
            self.0.insert(key, (source, members, now));
        }
    }

    /// The members for a service that is in use again. `has_failed` says whether its source cannot be read. Members that were
    /// kept because Consul listed none are returned in any case.
    pub(crate) fn get(&self, key: &str, has_failed: bool) -> Option<Members> {
        let members = &self.0.get(key)?.1;
        (has_failed || !members.has_healthy()).then(|| Members::remembered(members.present()))
    }

    /// Forgets old members, except those of the sources for which `is_needed` is true.
    pub(crate) fn expire(&mut self, now: Instant, is_needed: impl Fn(&String) -> bool) {
        self.0.retain(|_, (source, _, at)| now - *at < KEPT_TIME || is_needed(source));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_outlast_their_time_only_while_a_rollback_may_need_them() {
        let (mut removed, now) = (Removed::default(), Instant::now());
        removed.add("consul/shop".to_owned(), "consul".to_owned(), Members::default(), now);
        for (at, is_needed, is_kept) in
            [(now, false, true), (now + KEPT_TIME, true, true), (now + KEPT_TIME, false, false)]
        {
            removed.expire(at, |_| is_needed);
            assert_eq!(removed.get("consul/shop", true).is_some(), is_kept);
        }
    }
}
