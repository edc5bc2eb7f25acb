//! Reduces the cluster status to what one notifier may see.
//!
//! Invariant: scopes are applied by the same functions as for `GET /status`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use ballast_api::scope::{limit_diagnostics, sees};
use ballast_model::diagnostic::Subject;
use ballast_model::ha::GroupState;
use ballast_model::status::ClusterStatus;
use ballast_model::{Config, Diagnostic, Kind, NodeRole, NotifierSpec, Resource};
use serde::{Deserialize, Serialize};

/// The parameters that tell problems with the same code and resource apart. All others are details that may change.
const IDENTIFYING: [&str; 13] = [
    "address",
    "caller",
    "change",
    "controller",
    "from",
    "hook",
    "node",
    "other",
    "plane",
    "pool",
    "root",
    "site",
    "workload",
];

/// The problems that are derived from recent requests. They end when the requests stop, whether or not the cause does.
const OF_OUTCOMES: [&str; 5] = [
    "pool_failing",
    "site_degraded",
    "site_failing",
    "virtual_server_degraded",
    "virtual_server_failing",
];
/// The problems that name a cause, and those who fail because of it.
const OUTAGES: [&str; 3] = ["group_clients_failing", "site_unserved", "virtual_server_unserved"];

/// The status at one moment, as one notifier sees it.
#[derive(Default)]
pub(crate) struct Observation {
    /// In ms since the Unix epoch.
    pub(crate) at_ms: u64,
    /// The most urgent first.
    pub(crate) problems: Vec<Diagnostic>,
    /// The team of each problem's resource, in the same order.
    pub(crate) teams: Vec<Option<String>>,
    /// The nodes that say that they own each VRRP traffic group.
    pub(crate) owners: BTreeMap<String, Vec<Owner>>,
    /// The nodes that did not report.
    pub(crate) silent_nodes: BTreeSet<String>,
    /// Whether no traffic node reported, so that nothing is known about traffic.
    pub(crate) is_blind: bool,
}

/// A node that owns a traffic group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) node: String,
    pub(crate) reason: String,
    /// When the process started that counts `transitions_total`.
    pub(crate) started_at_ms: u64,
    pub(crate) transitions_total: u64,
}

impl Observation {
    pub(crate) fn new(
        status: &ClusterStatus,
        config: &Config,
        notifier: &Resource<NotifierSpec>,
        at_ms: u64,
    ) -> Self {
        let scope = &notifier.spec.scope;
        let mut problems = status.diagnostics.clone();
        limit_diagnostics(scope, config, &mut problems);
        // By the time that a notifier could report its own failure, the failure is over.
        let own = Some(Subject::new(Kind::Notifier, &notifier.name));
        problems.retain(|it| it.resource != own);

        let groups = config.vrrp_groups().filter(|it| it.spec.enabled).map(|it| &it.name);
        let groups = groups.filter(|name| sees(scope, config, Kind::TrafficGroup, name));
        let mut owners: BTreeMap<_, _> = groups.map(|name| (name.clone(), Vec::new())).collect();
        let reported = || status.nodes.iter().flat_map(|it| &it.status);
        for node in reported() {
            let parts = node.ha.iter().flat_map(|it| &it.groups);
            for part in parts.filter(|it| it.state == GroupState::Active) {
                let Some(owners) = owners.get_mut(&part.group) else { continue };
                owners.push(Owner {
                    node: node.name.clone(),
                    reason: part.reason.clone(),
                    started_at_ms: node.started_at_ms,
                    transitions_total: part.transitions_total,
                });
            }
        }
        let silent = status.nodes.iter().filter(|it| it.status.is_none());
        Self {
            at_ms,
            teams: problems.iter().map(|it| team_of(config, it)).collect(),
            problems,
            owners,
            silent_nodes: silent.map(|it| it.name.clone()).collect(),
            is_blind: !reported().any(|it| it.role == NodeRole::Traffic),
        }
    }

    /// Whether a problem with this code only counts the requests that fail in an outage, which is a problem of its own.
    pub(crate) fn has_outage_behind(&self, code: &str, resource: Option<&Subject>) -> bool {
        let Some(Subject { kind, name, .. }) = resource.filter(|_| OF_OUTCOMES.contains(&code))
        else {
            return false;
        };
        self.problems.iter().filter(|it| OUTAGES.contains(&it.code.as_str())).any(|outage| {
            let listed = outage.parameters.get(&format!("{kind}s")).and_then(|it| it.as_array());
            let of_cause = outage.parameters.get("cause").and_then(|it| it["parameters"].get(kind));
            listed.into_iter().flatten().chain(of_cause).any(|it| it == name)
        })
    }

    /// Whether every recent request of `resource` has failed, however few there were. A critical problem turns into a
    /// warning when traffic drops, and that is no recovery.
    pub(crate) fn fails_entirely(&self, code: &str, resource: Option<&Subject>) -> bool {
        let mut counted = self.problems.iter().filter(|it| {
            it.resource.as_ref() == resource && OF_OUTCOMES.contains(&it.code.as_str())
        });
        OF_OUTCOMES.contains(&code)
            && counted
                .any(|it| it.parameters.get("error_count") == it.parameters.get("response_count"))
    }

    /// Whether a problem of `resource` would be listed if it still existed. A silent node reports none of its problems.
    pub(crate) fn covers(&self, resource: Option<&Subject>) -> bool {
        let node = resource.and_then(|it| match it.kind == Kind::Node.singular() {
            true => Some(&it.name),
            false => it.node.as_ref(),
        });
        match node {
            Some(node) => !self.silent_nodes.contains(node),
            None => !self.is_blind,
        }
    }
}

fn team_of(config: &Config, problem: &Diagnostic) -> Option<String> {
    let subject = problem.resource.as_ref()?;
    let resource = config.resource(Kind::from_noun(&subject.kind)?, &subject.name)?;
    config
        .teams
        .iter()
        .find(|it| it.spec.label.matches(resource.labels()))
        .map(|it| it.name.clone())
}

/// A problem's identity: its code and the resources that it names.
pub(crate) fn key_of(problem: &Diagnostic) -> String {
    let mut key = problem.code.clone();
    // The sites and virtual servers that an outage affects change while it lasts, and its resource with them.
    if OUTAGES.contains(&key.as_str()) {
        let cause = problem.parameters.get("cause").map(|it| &it["resource"]);
        let named = cause
            .into_iter()
            .flat_map(|it| [&it["kind"], &it["name"]])
            .chain(problem.parameters.get("group"));
        return named.fold(key, |key, it| format!("{key} {it}"));
    }
    if let Some(Subject { kind, name, member, node }) = &problem.resource {
        let [member, node] = [member, node].map(|it| it.as_deref().unwrap_or_default());
        let _infallible = write!(key, " {kind}/{name}/{member}/{node}");
    }
    // The node in a notifier's problem is only the one that tried last.
    for name in IDENTIFYING.into_iter().filter(|_| problem.code != "notifier_failing") {
        if let Some(value) = problem.parameters.get(name) {
            let _infallible = write!(key, " {name}={value}");
        }
    }
    key
}
