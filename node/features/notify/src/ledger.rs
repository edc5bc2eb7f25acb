//! The trackers of all notifiers, as the nodes share them without a quorum.
//!
//! Invariant: a copy is replaced only by one that includes all its changes. Copies that diverged in a partition are
//! merged.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use ballast_model::{Config, NotifierSpec, Resource};
use serde::{Deserialize, Serialize};

use crate::tracker::Tracker;

/// A version vector: the last change by each node, by node ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Version(BTreeMap<u64, u64>);

impl Version {
    /// Whether every change in `other` is in this version too.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        other.0.iter().all(|(node, change)| self.0.get(node) >= Some(change))
    }
}

/// What has been seen and sent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Ledger {
    pub(crate) version: Version,
    /// The clock of all timers. The sender advances it by monotonic time, so the nodes' wall clocks do not matter.
    pub(crate) clock_ms: u64,
    /// By [`key_of`].
    trackers: BTreeMap<String, Tracker>,
}

impl Ledger {
    /// The notifier's tracker.
    pub(crate) fn tracker(&mut self, notifier: &Resource<NotifierSpec>) -> &mut Tracker {
        self.trackers.entry(key_of(notifier)).or_default()
    }

    /// Forgets the notifiers that were deleted or disabled.
    pub(crate) fn prune(&mut self, config: &Config) {
        let enabled = config.notifiers.iter().filter(|it| it.spec.enabled);
        let keys: Vec<_> = enabled.map(|it| key_of(it)).collect();
        self.trackers.retain(|key, _| keys.contains(key));
    }

    /// Whether any timer is running.
    pub(crate) fn is_active(&self) -> bool {
        self.trackers.values().any(Tracker::is_active)
    }

    /// Starts a new version. `at_ms`, the wall clock, keeps versions rising on a node that has lost its file.
    pub(crate) fn mark_changed(&mut self, node_id: u64, at_ms: u64) {
        let change = self.version.0.entry(node_id).or_default();
        *change = change.saturating_add(1).max(at_ms);
    }

    /// Takes in another node's copy.
    pub(crate) fn merge(&mut self, other: Self) {
        if self.version.includes(&other.version) {
            return;
        }
        if other.version.includes(&self.version) {
            *self = other;
            return;
        }
        for (node, change) in other.version.0 {
            let own = self.version.0.entry(node).or_default();
            *own = change.max(*own);
        }
        self.clock_ms = self.clock_ms.max(other.clock_ms);
        for (key, tracker) in other.trackers {
            match self.trackers.entry(key) {
                Entry::Occupied(own) => own.into_mut().merge(tracker),
                Entry::Vacant(free) => {
                    free.insert(tracker);
                }
            }
        }
    }
}

/// A notifier with another scope or type starts over. Its recoveries would otherwise quote problems that its new
/// audience may not see.
fn key_of(notifier: &Resource<NotifierSpec>) -> String {
    let Resource { name, uid, spec, .. } = notifier;
    format!("{name} {uid} {} {}", spec.type_name(), spec.scope)
}

#[cfg(test)]
mod tests;
