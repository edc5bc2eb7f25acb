//! The faults that a new process inherits in a reload. Without them, it would claim to be healthy until its own checks
//! have finished, and could take a traffic group from a node that serves it better.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use ballast_model::diagnostic::Hindrance;
use ballast_model::ha::PRIORITY_HEALTHY_MIN;

use crate::{Ha, Inner};

/// How long the new process needs to find a fault itself.
const INHERITED_TIME: Duration = Duration::from_secs(10);

/// What speaks against a node as an owner.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// The groups for which a fault has degraded it.
    pub degraded: Vec<String>,
    /// Whether it has not reached its cluster since it started.
    pub is_behind: bool,
}

impl Ha {
    /// The faults to pass to the next process.
    pub fn faults(&self) -> Faults {
        let is_fault = |it: &Hindrance| {
            !matches!(it, Hindrance::InMaintenance {} | Hindrance::ConfigurationOld {})
        };
        let judgements = self.0.judgements.load();
        let own = judgements.groups.iter().filter(|(_, it)| {
            it.standing.priority < PRIORITY_HEALTHY_MIN && it.degraded.iter().any(is_fault)
        });
        Faults {
            degraded: own.map(|it| it.0).chain(self.0.inherited_groups()).cloned().collect(),
            is_behind: self.0.caught_up.get().is_none() || self.0.is_still_behind(),
        }
    }

    /// Takes over the faults of the previous process. Call it before [`Ha::resume`].
    pub fn inherit(&self, faults: Faults) {
        self.0.inherited.get_or_init(|| (faults, Instant::now()));
    }
}

impl Inner {
    /// The groups that the node must not take from an owner yet.
    pub(crate) fn inherited_groups(&self) -> impl Iterator<Item = &String> {
        let recent = self.inherited.get().filter(|(_, at)| at.elapsed() < INHERITED_TIME);
        recent.into_iter().flat_map(|(faults, _)| &faults.degraded)
    }

    /// Whether neither this process nor an earlier one has reached the cluster.
    pub(crate) fn is_still_behind(&self) -> bool {
        self.inherited.get().is_some_and(|(faults, _)| faults.is_behind)
            && !self.has_reached_cluster.load(Relaxed)
    }
}
