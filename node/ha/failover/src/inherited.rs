//! What a new process inherits in a reload, so that it judges the node as the previous one did.
//!
//! Without the known faults, it could take a traffic group from a node that serves it better. Without knowing what has worked,
//! it would take clients and listeners that fail for ones that are blocked on purpose.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use ballast_model::diagnostic::Hindrance;
use ballast_model::ha::PRIORITY_HEALTHY_MIN;

use crate::{Ha, Inner};

/// How long the new process needs to find a fault itself.
const INHERITED_TIME: Duration = Duration::from_secs(10);

/// Limits that keep the findings within one handover message.
const CLIENT_MAX_COUNT: usize = 256;
const LISTENER_MAX_COUNT: usize = 128;

/// What a process has found out about its node.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The groups for which a fault has degraded it.
    pub degraded: Vec<String>,
    /// Whether it has not reached its cluster since it started.
    pub is_behind: bool,
    /// The clients that have connected most recently.
    pub clients: Vec<IpAddr>,
    /// The listeners that another node has been able to connect to.
    pub listeners: Vec<SocketAddr>,
    /// The clients that got no reply over this node's route.
    pub misrouted: Vec<IpAddr>,
}

impl Ha {
    /// The findings to pass to the next process.
    pub fn findings(&self) -> Findings {
        let is_fault = |it: &Hindrance| {
            !matches!(it, Hindrance::InMaintenance {} | Hindrance::ConfigurationOld {})
        };
        let (clients, listeners) = self.0.known_to_work(CLIENT_MAX_COUNT, LISTENER_MAX_COUNT);
        let judgements = self.0.judgements.load();
        let own = judgements.groups.iter().filter(|(_, it)| {
            it.standing.priority < PRIORITY_HEALTHY_MIN && it.degraded.iter().any(is_fault)
        });
        Findings {
            degraded: own.map(|it| it.0).chain(self.0.inherited_groups()).cloned().collect(),
            is_behind: self.0.caught_up.get().is_none() || self.0.is_still_behind(),
            clients,
            listeners,
            misrouted: [self.0.misrouted_clients(), self.0.inherited_misrouted()].concat(),
        }
    }

    /// Takes over the findings of the previous process. Call it before [`Ha::resume`].
    pub fn inherit(&self, findings: Findings) {
        self.0.inherited.get_or_init(|| (findings, Instant::now()));
    }
}

impl Inner {
    /// The groups that the node must not take from an owner yet.
    pub(crate) fn inherited_groups(&self) -> impl Iterator<Item = &String> {
        self.recently_inherited().into_iter().flat_map(|it| &it.degraded)
    }

    /// The clients whose route fault the new process has yet to confirm. They go to another node now, so no traffic shows it.
    pub(crate) fn inherited_misrouted(&self) -> Vec<IpAddr> {
        let findings = self.recently_inherited().filter(|_| self.misrouted_clients().is_empty());
        findings.map(|it| it.misrouted.clone()).unwrap_or_default()
    }

    fn recently_inherited(&self) -> Option<&Findings> {
        self.inherited.get().filter(|(_, at)| at.elapsed() < INHERITED_TIME).map(|it| &it.0)
    }

    /// Whether neither this process nor an earlier one has reached the cluster.
    pub(crate) fn is_still_behind(&self) -> bool {
        self.inherited.get().is_some_and(|(findings, _)| findings.is_behind)
            && !self.has_reached_cluster.load(Relaxed)
    }
}
