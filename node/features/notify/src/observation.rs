//! Reduces the cluster status to what one notifier may see.
//!
//! Invariant: scopes are applied by the same functions as for `GET /status`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use ballast_api::scope::{limit_diagnostics, sees};
use ballast_model::diagnostic::{Clients, Severity, Subject};
use ballast_model::ha::GroupState;
use ballast_model::plan::needs;
use ballast_model::spec::notifier::NotifierEvent;
use ballast_model::status::{ClusterStatus, Outcomes};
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

/// The problems that explain the failing requests of whatever needs their resource.
const CAUSES: [&str; 2] = ["certificate_expired", "pool_failing"];
/// Most sites and virtual servers that a cause names.
const NAMED_MAX_COUNT: usize = 5;

/// A resource.
type Key = (Kind, String);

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
    /// The sites, virtual servers and pools that exist, but have served nobody recently.
    pub(crate) idle: BTreeSet<(Kind, String)>,
    /// The sites, virtual servers and pools that had clients in the last few seconds, and what those got.
    pub(crate) latest: BTreeMap<(Kind, String), Outcomes>,
    /// The sites and virtual servers whose failures are explained by a failing pool or an expired certificate, and that cause.
    pub(crate) explained: BTreeMap<Key, Key>,
    /// The sites in maintenance, and what they need.
    pub(crate) paused: BTreeSet<(Kind, String)>,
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
        // An operator has just done this, and the lost quorum is a problem of its own.
        problems
            .retain(|it| !["action_pending", "member_change_pending"].contains(&it.code.as_str()));
        // A team can do nothing about the quorum, and its clients are not affected.
        problems.retain(|it| scope.is_unlimited() || it.resource.is_some());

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
        let explained = explained(&problems, config, &notifier.spec);
        name_affected(&mut problems, &explained);
        Self {
            at_ms,
            teams: problems.iter().map(|it| team_of(config, it)).collect(),
            explained,
            problems,
            owners,
            latest: latest(status),
            idle: idle(status, config),
            paused: paused(config),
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
        if identify(resource).is_some_and(|it| self.explained.contains_key(&it)) {
            return true;
        }
        // An outage on some nodes does not explain the failures on the others.
        let is_everywhere =
            |it: &&Diagnostic| it.parameters.get("nodes").is_none_or(|it| it[0].is_null());
        self.problems
            .iter()
            .filter(|it| OUTAGES.contains(&it.code.as_str()))
            .filter(is_everywhere)
            .any(|outage| {
                let listed =
                    outage.parameters.get(&format!("{kind}s")).and_then(|it| it.as_array());
                let of_cause =
                    outage.parameters.get("cause").and_then(|it| it["parameters"].get(kind));
                listed.into_iter().flatten().chain(of_cause).any(|it| it == name)
            })
    }

    /// Whether the failing requests of `resource` are explained by a problem of `cause`.
    pub(crate) fn is_caused_by(&self, resource: Option<&Subject>, cause: Option<&Subject>) -> bool {
        identify(resource)
            .and_then(|it| self.explained.get(&it))
            .is_some_and(|it| Some(it) == identify(cause).as_ref())
    }

    /// Whether most recent requests of `resource` have failed, however few there were. A problem then turns into another
    /// one, and that is no recovery.
    pub(crate) fn fails_mostly(&self, code: &str, resource: Option<&Subject>) -> bool {
        let count = |it: &Diagnostic, name: &str| {
            it.parameters.get(name).and_then(|it| it.as_u64()).unwrap_or_default()
        };
        let mut counted = self.problems.iter().filter(|it| {
            it.resource.as_ref() == resource && OF_OUTCOMES.contains(&it.code.as_str())
        });
        (OF_OUTCOMES.contains(&code) || OUTAGES.contains(&code))
            && counted
                .any(|it| count(it, "error_count").saturating_mul(2) > count(it, "response_count"))
    }

    /// Whether a quarter of the latest requests of `resource` have failed. They may be too few for a problem yet.
    pub(crate) fn fails_again(&self, code: &str, resource: Option<&Subject>) -> bool {
        let latest = identify(resource).and_then(|it| self.latest.get(&it));
        (OF_OUTCOMES.contains(&code) || OUTAGES.contains(&code))
            && latest.is_some_and(|it| it.failed_count.saturating_mul(4) >= it.count)
    }

    /// Whether a warning counts only failures that have ended: the latest requests have all succeeded.
    pub(crate) fn is_past(&self, problem: &Diagnostic) -> bool {
        let latest = identify(problem.resource.as_ref()).and_then(|it| self.latest.get(&it));
        OF_OUTCOMES.contains(&problem.code.as_str())
            && problem.severity != Severity::Critical
            && latest.is_some_and(|it| it.failed_count == 0)
    }

    /// Whether a problem with this code may have ended without a recovery: no requests reach its cause, or it got worse.
    pub(crate) fn is_untested(&self, code: &str, resource: Option<&Subject>) -> bool {
        identify(resource).is_some_and(|key| match code {
            "certificate_expiring" => self
                .problems
                .iter()
                .any(|it| it.code == "certificate_expired" && it.resource.as_ref() == resource),
            "site_unserved" => self.paused.contains(&key),
            "member_failing" => self.idle.contains(&key),
            _ => OF_OUTCOMES.contains(&code) && self.idle.contains(&key),
        })
    }

    /// Whether an outage of these sites and virtual servers may go on where it cannot be seen: a node is silent, and the
    /// others have served none of their clients.
    pub(crate) fn may_hide(&self, affected: &BTreeSet<String>) -> bool {
        let is_idle = |name: &String| {
            [Kind::Site, Kind::VirtualServer]
                .iter()
                .any(|kind| self.idle.contains(&(*kind, name.clone())))
        };
        !self.silent_nodes.is_empty() && !affected.is_empty() && affected.iter().all(is_idle)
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

fn identify(resource: Option<&Subject>) -> Option<(Kind, String)> {
    resource.and_then(|it| Some((Kind::from_noun(&it.kind)?, it.name.clone())))
}

/// The recent outcomes of each virtual server, site and pool on each node.
fn outcomes(status: &ClusterStatus) -> impl Iterator<Item = (Kind, &String, Outcomes)> {
    status.nodes.iter().flat_map(|it| &it.status).flat_map(|node| {
        let servers = node
            .virtual_servers
            .iter()
            .map(|it| (Kind::VirtualServer, &it.name, it.recent.unwrap_or_default()));
        let sites = node.sites.iter().map(|it| (Kind::Site, &it.name, it.recent));
        let pools = node.pools.iter().map(|it| (Kind::Pool, &it.name, it.recent));
        servers.chain(sites).chain(pools)
    })
}

fn latest(status: &ClusterStatus) -> BTreeMap<(Kind, String), Outcomes> {
    let mut all = BTreeMap::<_, Outcomes>::new();
    for (kind, name, recent) in outcomes(status).filter(|it| it.2.latest_count > 0) {
        let sum = all.entry((kind, name.clone())).or_default();
        sum.count = sum.count.saturating_add(recent.latest_count);
        sum.failed_count = sum.failed_count.saturating_add(recent.latest_failed_count);
    }
    all
}

/// The sites and virtual servers with failing requests and their causes, if the notifier sends those: the pool that gets
/// all of their requests fails, or their certificate has expired.
fn explained(problems: &[Diagnostic], config: &Config, spec: &NotifierSpec) -> BTreeMap<Key, Key> {
    let with = |codes: &[&str]| -> BTreeSet<_> {
        let found = problems.iter().filter(|it| codes.contains(&it.code.as_str()));
        found.filter_map(|it| identify(it.resource.as_ref())).collect()
    };
    let mut causes = with(&CAUSES);
    causes.retain(|it| it.0 == Kind::Pool || spec.sends(NotifierEvent::Certificates));
    let certificate = |name: String| (Kind::Certificate, name);
    let cause_of = |(kind, name): &Key| match kind {
        Kind::Site => {
            let site = config.sites.get(name)?;
            let needs =
                needs::of_site(config, &site.spec).into_iter().filter(|it| it.1).map(|it| it.0);
            needs
                .chain(site.certificate_names().map(|it| certificate(it.to_string())))
                .find(|it| causes.contains(it))
        }
        Kind::VirtualServer => {
            let server = config.virtual_servers.get(name)?;
            let needs =
                needs::of_server(config, server).into_iter().filter(|it| it.1.0 == Clients::All);
            let needs = needs.map(|((kind, name), _)| (kind, name.to_owned()));
            needs
                .chain(server.spec.certificates.iter().cloned().map(certificate))
                .find(|it| causes.contains(it))
        }
        _ => None,
    };
    with(&OF_OUTCOMES).into_iter().filter_map(|it| cause_of(&it).map(|cause| (it, cause))).collect()
}

/// Adds to each cause the names of those that it explains, because their own problems are not sent.
fn name_affected(problems: &mut [Diagnostic], explained: &BTreeMap<Key, Key>) {
    let mut by_cause = BTreeMap::<_, Vec<_>>::new();
    for (affected, cause) in explained {
        by_cause.entry(cause).or_default().push(affected);
    }
    for problem in problems.iter_mut().filter(|it| CAUSES.contains(&it.code.as_str())) {
        let Some(all) = identify(problem.resource.as_ref()).and_then(|it| by_cause.get(&it)) else {
            continue;
        };
        let named = all
            .iter()
            .take(NAMED_MAX_COUNT)
            .map(|(kind, name)| ballast_model::Message::resource(*kind, name).text);
        let more = all
            .len()
            .checked_sub(NAMED_MAX_COUNT)
            .filter(|it| *it > 0)
            .map(|it| format!("and {it} more"));
        let names: Vec<_> = named.chain(more).collect();
        problem.message = format!("clients of {} fail: {}", names.join(", "), problem.message);
    }
}

fn idle(status: &ClusterStatus, config: &Config) -> BTreeSet<(Kind, String)> {
    let served = outcomes(status).filter(|it| it.2.count > it.2.failed_count);
    let served: BTreeSet<_> = served.map(|it| (it.0, it.1)).collect();
    // A redirect or a cached response does not show that the pool behind it works again.
    let is_unproven = |kind: Kind, name: &str| {
        kind == Kind::Pool && !served.contains(&(Kind::Pool, &name.to_owned()))
    };
    let unproven: Vec<_> = served
        .iter()
        .filter(|(kind, name)| match kind {
            Kind::Site => config.sites.get(name).is_some_and(|site| {
                let mut needs = needs::of_site(config, &site.spec).into_iter();
                needs.any(|((kind, name), is_total)| is_total && is_unproven(kind, &name))
            }),
            Kind::VirtualServer => config.virtual_servers.get(name).is_some_and(|server| {
                let mut needs = needs::of_server(config, server).into_iter();
                needs.any(|((kind, name), (who, _))| who == Clients::All && is_unproven(kind, name))
            }),
            _ => false,
        })
        .map(|(kind, name)| (*kind, (*name).clone()))
        .collect();
    let servers = config
        .virtual_servers
        .iter()
        .filter(|it| it.spec.enabled)
        .map(|it| (Kind::VirtualServer, &it.name));
    let sites = config.sites.iter().filter(|it| it.spec.enabled).map(|it| (Kind::Site, &it.name));
    // No request can show that a pool works again once nothing uses it.
    let mut used = BTreeSet::new();
    config.visit_references(|_, _, reference| {
        used.extend((reference.target.kind == Kind::Pool).then(|| reference.target.name.clone()));
    });
    let pools =
        config.pools.iter().filter(|it| used.contains(&it.name)).map(|it| (Kind::Pool, &it.name));
    let idle = servers.chain(sites).chain(pools).filter(|it| !served.contains(it));
    idle.map(|(kind, name)| (kind, name.clone())).chain(unproven).collect()
}

fn paused(config: &Config) -> BTreeSet<(Kind, String)> {
    let sites = config.sites.iter().filter(|it| it.spec.enabled && !it.spec.is_serving());
    sites
        .flat_map(|it| {
            needs::of_site(config, &it.spec).into_keys().chain([(Kind::Site, it.name.clone())])
        })
        .collect()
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

#[cfg(test)]
mod tests {
    use ballast_model::diagnostic::ServingProblem;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_cached_response_does_not_show_that_a_virtual_server_works() {
        let stored = |spec: Value| json!({"name": "web", "spec": spec, "uid": "u", "revision": 1, "created_at_ms": 1, "updated_at_ms": 1});
        let server =
            json!({"protocol": "http", "addresses": ["192.0.2.1"], "ports": [80], "pool": "web"});
        let pool = json!({"members": [{"address": "192.0.2.2", "port": 80}]});
        let mut unused = stored(pool.clone());
        unused["name"] = json!("unused");
        let config = json!({"virtual_servers": [stored(server)], "pools": [unused, stored(pool)]});
        let config = serde_json::from_value(config).unwrap();
        for (pool_failed_count, is_idle) in [(1, true), (0, false)] {
            let mut server = json!(ballast_model::status::VirtualServerStatus::default());
            server["name"] = json!("web");
            server["recent"] = json!({"count": 2, "failed_count": pool_failed_count});
            let node = json!({
                "name": "lb1", "node_id": 1, "role": "traffic", "version": "", "started_at_ms": 0,
                "raft": {"state": "leader", "term": 1, "last_log_index": 1, "applied_index": 1, "voters": [1], "has_quorum": true},
                "planes": [], "listeners": [], "members": [], "virtual_servers": [server],
                "pools": [{"name": "web", "recent": {"count": 1, "failed_count": pool_failed_count}}],
            });
            let status = json!({
                "cluster_name": "c", "index": 1, "writable": true, "problems": [],
                "nodes": [{"name": "lb1", "role": "traffic", "status": node}],
            });
            let idle = idle(&serde_json::from_value(status).unwrap(), &config);
            assert_eq!(idle.contains(&(Kind::VirtualServer, "web".to_owned())), is_idle);
            assert!(!idle.contains(&(Kind::Pool, "unused".to_owned())));
        }
    }

    #[test]
    fn a_failing_pool_explains_only_what_sends_it_all_requests() {
        let stored = |name: &str, spec: Value| json!({"name": name, "spec": spec, "uid": name, "revision": 1, "created_at_ms": 1, "updated_at_ms": 1});
        let server = |name: &str| {
            stored(
                name,
                json!({"protocol": "http", "addresses": ["192.0.2.1"], "ports": [80], "pool": name}),
            )
        };
        let config = json!({"virtual_servers": [server("api"), server("web")]});
        let (error_count, response_count) = (10, 10);
        let failing = |name: &str| {
            let virtual_server = name.to_owned();
            ServingProblem::ServerErrors {
                virtual_server,
                error_count,
                response_count,
                nodes: Vec::new(),
            }
        };
        let pool = "web".to_owned();
        let cause =
            ServingProblem::PoolFailing { pool, error_count, response_count, nodes: Vec::new() };
        let mut problems = [cause, failing("api"), failing("web")].map(Diagnostic::from);
        let spec = serde_json::from_value(json!({"webhook": {}})).unwrap();
        let found = explained(&problems, &serde_json::from_value(config).unwrap(), &spec);
        name_affected(&mut problems, &found);
        assert!(found.into_keys().eq([(Kind::VirtualServer, "web".to_owned())]));
        assert!(problems[0].message.starts_with("clients of virtual server web fail: pool web: "));
    }
}
