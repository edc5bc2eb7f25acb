//! What nodes report, gathered by the node that is asked, and what is wrong.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use ballast_clock::now_ms;
use ballast_model::diagnostic::{
    CertificateProblem, ClusterProblem, ServingProblem, TEXT_MAX_CHARS, short,
};
use ballast_model::incident::IncidentAction;
use ballast_model::limits::INCIDENT_ACTION_LISTED_MAX_COUNT;
use ballast_model::spec::node::NodeRole;
use ballast_model::status::{CertificateState, ClusterStatus, NodeReport, NodeStatus, RaftStatus};
use ballast_model::{
    AnyResource, CertificateSpec, Config, Diagnostic, IdentityProviderSpec, Kind, LdapSettings,
    Message, Snapshot, message,
};
use ballast_tls::leaf;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::base::failure::{self, Answer, Failure};
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::feature::{Features, Problems};
use crate::peers::reports::{leader_name, reports_with_clocks};
use crate::scope;
use crate::scope::observed::sentences;

pub(crate) mod audit;
mod cut_off;
pub(crate) mod file_roots;
pub(crate) mod groups;
pub(crate) mod ha;
pub(crate) mod identity;
pub(crate) mod lists;
mod members;
mod memory;
pub(crate) mod missing_certificates;
mod outcomes;
pub(crate) mod packets;
mod proxies;
mod replication;
pub(crate) mod rule_hits;
pub(crate) mod scoped;
mod sites;
pub(crate) mod store;
mod tokens;
pub(crate) mod unassigned;
pub(crate) mod unconfirmed;
pub(crate) mod unserved;

/// Most problems that are listed one by one.
const PROBLEM_MAX_COUNT: usize = 100;
/// How many entries a node may lag behind before that is a problem.
const ENTRIES_BEHIND_MAX_COUNT: u64 = 100;

/// `GET /status`.
pub(crate) async fn cluster(call: &Call) -> Answer {
    let mut status = gather_for(&call.app, !call.scope().is_unlimited()).await;
    scoped::limit_status(call, &call.app.snapshot().state.config, &mut status);
    unconfirmed::add_own_problems(call, &mut status).await;
    add_actions(call, &mut status);
    failure::json(StatusCode::OK, &status)
}

/// Lists the incident actions that the caller may see.
fn add_actions(call: &Call, status: &mut ClusterStatus) {
    let (snapshot, scope) = (call.app.snapshot(), call.scope());
    let config = &snapshot.state.config;
    status.actions = config.actions_in_effect(now_ms());
    status.actions.retain(|IncidentAction { resource, .. }| {
        (scope.is_unlimited() || resource.kind.is_declarable())
            && scope::sees(scope, config, resource.kind, &resource.name)
    });
    status.action_count = status.actions.len();
    status.actions.truncate(INCIDENT_ACTION_LISTED_MAX_COUNT);
}

/// `GET /status/local`.
pub(crate) fn local(call: &Call) -> Answer {
    let mut status = call.app.node.status();
    scoped::limit_node(call, &call.app.snapshot().state.config, &mut status);
    failure::json(StatusCode::OK, &status)
}

/// `GET /metrics`.
pub(crate) fn metrics(call: &Call) -> Response {
    let content_type = [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")];
    let snapshot = call.app.snapshot();
    let metrics = call.app.node.metrics();
    let metrics = scope::limit_metrics(call.scope(), &snapshot.state.config, metrics);
    (content_type, metrics).into_response()
}

/// `GET /readyz`.
pub(crate) fn ready(call: &Call) -> Answer {
    if call.app.shutdown.is_cancelled() {
        return Err(not_ready(message!("api.stopping", "the node is stopping")));
    }
    if call.app.snapshot().state.cluster.uid.is_empty() {
        return Err(no_configuration());
    }
    if call.flag("quorum")? && !call.app.store.status().has_quorum {
        return Err(not_ready(message!(
            "api.not_in_quorum",
            "the node is not part of a quorum; it serves traffic, but cannot change the configuration"
        )));
    }
    let is_waiting = |applied_index: u64| applied_index == 0;
    match call.app.node.planes().iter().find(|plane| is_waiting(plane.applied_index)) {
        Some(plane) => Err(not_ready(message!(
            "api.plane_not_ready",
            "the {plane} plane has not applied the configuration yet",
            plane = plane.plane
        ))),
        None => Ok("ready\n".into_response()),
    }
}

pub(crate) fn no_configuration() -> Failure {
    not_ready(message!("api.no_configuration", "the node has not received the configuration yet"))
}

fn not_ready(why: Message) -> Failure {
    Failure::new(503, "not_ready", "This node is not ready", why).retry_after(1)
}

pub(crate) async fn gather(app: &App) -> ClusterStatus {
    gather_for(app, false).await
}

/// The status with every problem, however many there are.
pub async fn gather_complete(app: &App) -> ClusterStatus {
    gather_for(app, true).await
}

/// The list of problems is complete for a scoped account, so that those of other teams cannot crowd out its own.
async fn gather_for(app: &App, is_complete: bool) -> ClusterStatus {
    let snapshot = app.snapshot();
    // Read together, so that `leader` and `writable` agree: an election may begin while a silent node is awaited.
    let (raft, leader) = (app.store.status(), leader_name(app));
    let reports = reports_with_clocks(app, &snapshot.state.config);
    let ((nodes, clocks), audit) = tokio::join!(reports, audit::problems(app, &snapshot.state));
    let (without_certificate, of_features) = tokio::join!(
        missing_certificates::problems(app, &snapshot.state, &nodes),
        join_all(app.features.iter().map(|it| it.problems(app, &snapshot.state, &nodes)))
    );
    let causes = of_features.iter().flat_map(|it| it.causes.clone());
    let mut diagnostics: Vec<_> = without_certificate.into_iter().chain(causes).collect();
    let list = if is_complete { all_problems } else { problems };
    diagnostics.extend(list(&snapshot.state.config, &raft, &nodes, &of_features));
    diagnostics.extend(clocks.problem().map(Diagnostic::from));
    diagnostics.extend(store::dropped(&snapshot.state));
    diagnostics.extend(unconfirmed::problems(app, &snapshot).await);
    diagnostics.extend(identity::problems(&snapshot.state));
    diagnostics.extend(audit);
    // Behind a firewall, a leader can replicate to this node and still not receive its writes.
    let is_leader_silent =
        nodes.iter().any(|it| Some(&it.name) == leader.as_ref() && it.status.is_none());
    ClusterStatus {
        actions: Vec::new(),
        action_count: 0,
        cluster_name: snapshot.state.cluster.name.clone(),
        index: snapshot.index,
        leader,
        writable: raft.has_quorum && raft.leader_id.is_some() && !is_leader_silent,
        problems: sentences(&diagnostics),
        diagnostics,
        nodes,
    }
}

/// The problem of a node that did not report.
pub(crate) fn node_silent(report: &NodeReport) -> Diagnostic {
    let (node, error) = (report.name.clone(), known(report.error.as_deref()));
    Diagnostic::from(ClusterProblem::NodeSilent { node, error })
        .with_error_key(report.error_key.as_deref())
}

/// Everything that is not as it should be, the gravest first: clients that are turned away, then what takes its part
/// in serving them, then what only may.
pub(crate) fn problems(
    config: &Config,
    raft: &RaftStatus,
    nodes: &[NodeReport],
    of_features: &[Problems],
) -> Vec<Diagnostic> {
    let mut problems = all_problems(config, raft, nodes, of_features);
    shorten(&mut problems);
    problems
}

fn all_problems(
    config: &Config,
    raft: &RaftStatus,
    nodes: &[NodeReport],
    of_features: &[Problems],
) -> Vec<Diagnostic> {
    let outages = unserved::problems(config, nodes).into_iter();
    let mut problems: Vec<_> =
        outages.filter_map(|it| unserved::for_clients(config, nodes, it)).collect();
    let [unforwarded, other_packets] = packets::problems(config, nodes);
    problems.extend(unforwarded);
    problems.extend(listener_problems(nodes));
    problems.extend(unassigned::problems(nodes));
    let [site_outages, site_faults] = sites::problems(config, nodes);
    problems.extend(site_outages);
    problems.extend(file_roots::problems(config, nodes));
    problems.extend(of_features.iter().flat_map(|it| it.outages.clone()));
    problems.extend(blocks_of_everyone(config));
    problems.extend(memory::problems(nodes));
    problems.extend(proxies::problems(config, nodes));
    problems.extend(ha::outages(config, nodes));
    problems.extend(cut_off::problems(config, nodes, &problems));
    problems.extend(certificate_problems(nodes, true));
    let (symptoms, mut ha_faults) = (outcomes::problems(config, nodes), ha::faults(config, nodes));
    problems.extend(ha_faults.extract_if(.., |it| explains_failures(it, &symptoms)));
    problems.extend(symptoms);
    let now_s = i64::try_from(now_ms() / 1_000).unwrap_or(i64::MAX);
    let servers = config.virtual_servers.iter().map(AsRef::as_ref);
    let [ended_lists, ending_lists] = lists::problems(servers, now_s);
    problems.extend(ended_lists.into_iter().map(Diagnostic::from));
    problems.extend(cluster_problems(config, raft, nodes));
    problems.extend(members::problems(config, nodes));
    problems.extend(other_packets);
    problems.extend(ha_faults);
    problems.extend(of_features.iter().flat_map(|it| it.faults.clone()));
    problems.extend(key_problems(config));
    problems.extend(directory_problems(config));
    problems.extend(jwt_problems(nodes));
    problems.extend(dns_problems(nodes));
    problems.extend(certificate_problems(nodes, false));
    problems.extend(ending_lists.into_iter().map(Diagnostic::from));
    problems.extend(site_faults);
    problems
}

/// Whether a fault of a node is the cause of requests that fail there, or says how to cure them.
fn explains_failures(fault: &Diagnostic, symptoms: &[Diagnostic]) -> bool {
    let is_of_pool =
        |symptom: &Diagnostic| symptom.parameters.get("pool") == fault.parameters.get("pool");
    match fault.code.as_str() {
        "failover_advised" => !symptoms.is_empty(),
        "pool_fails_on_node" => symptoms.iter().any(is_of_pool),
        _ => false,
    }
}

/// Refusals by rules are no failures, so nothing else would show such a block.
fn blocks_of_everyone(config: &Config) -> impl Iterator<Item = Diagnostic> {
    config.actions_in_effect(now_ms()).into_iter().filter_map(|action| {
        let network = action.network.filter(|it| it.prefix_length() == 0)?;
        let (region, is_ipv6) = (action.resource.name, network.address().is_ipv6());
        config
            .only_denies(&region)
            .then(|| ServingProblem::AllClientsBlocked { region, is_ipv6 }.into())
    })
}

/// Replaces the least grave problems by their number, if there are too many to list.
fn shorten(problems: &mut Vec<Diagnostic>) {
    if problems.len() > PROBLEM_MAX_COUNT {
        let more_count = problems.len() - PROBLEM_MAX_COUNT;
        problems.truncate(PROBLEM_MAX_COUNT);
        problems.push(ClusterProblem::MoreProblems { more_count }.into());
    }
}

/// What is wrong with the replication, then with each node.
fn cluster_problems(config: &Config, raft: &RaftStatus, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let quorum =
        store::outside_majority(raft, nodes).or_else(|| quorum_problem(config, raft, nodes));
    let mut problems: Vec<_> = quorum.into_iter().chain(store::problems(nodes)).collect();
    problems.extend(replication::copy_problems(config, nodes));
    problems.extend(replication::lag_problems(config, nodes));
    let mut problems: Vec<_> = problems.into_iter().map(Diagnostic::from).collect();
    for node in nodes {
        match &node.status {
            None => problems.push(node_silent(node)),
            Some(status) => node_problems(raft, &node.name, status, &mut problems),
        }
    }
    problems
}

/// Why something is as it is, where that was told.
pub(crate) fn known(why: Option<&str>) -> String {
    short(why.unwrap_or("unknown reason"))
}

fn quorum_problem(
    config: &Config,
    raft: &RaftStatus,
    nodes: &[NodeReport],
) -> Option<ClusterProblem> {
    if raft.has_quorum {
        return raft.leader_id.is_none().then_some(ClusterProblem::NoLeader {});
    }
    let is_here = |id: u64| {
        nodes.iter().any(|node| node.status.as_ref().is_some_and(|status| status.node_id == id))
    };
    let missing = raft.voters.iter().filter(|id| !is_here(**id)).map(|id| {
        let mut all = config.nodes.iter();
        let node = all.find(|node| node.spec.node_id == *id);
        node.map_or_else(|| format!("ID {id}"), |node| node.name.clone())
    });
    Some(store::quorum_lost(raft, missing.collect(), nodes))
}

fn node_problems(
    raft: &RaftStatus,
    name: &str,
    status: &NodeStatus,
    problems: &mut Vec<Diagnostic>,
) {
    let node = || name.to_owned();
    let entry_count = raft.applied_index.saturating_sub(status.raft.applied_index);
    if entry_count > ENTRIES_BEHIND_MAX_COUNT {
        problems.push(ClusterProblem::NodeBehind { node: node(), entry_count }.into());
    }
    for status_of in &status.planes {
        let (plane, newest_index) = (status_of.plane.clone(), status.raft.applied_index);
        if let Some(why) = status_of.error_message(&status.listeners) {
            let error = short(&why.text);
            // The key of a truncated error would list every listener.
            let key = why.key.as_deref().filter(|_| why.text.len() <= TEXT_MAX_CHARS);
            let problem = ClusterProblem::PlaneFailed { node: node(), plane, error };
            problems.push(Diagnostic::from(problem).with_error_key(key));
        } else if status_of.applied_index < newest_index {
            let applied_index = status_of.applied_index;
            let node = node();
            problems.push(
                ClusterProblem::PlaneBehind { node, plane, applied_index, newest_index }.into(),
            );
        }
    }
}

fn listener_problems(nodes: &[NodeReport]) -> impl Iterator<Item = Diagnostic> {
    let listeners = nodes.iter().flat_map(|node| {
        node.status.iter().flat_map(|status| &status.listeners).map(move |it| (node, it))
    });
    listeners.filter(|(_, listener)| !listener.listening).map(|(node, listener)| {
        let (virtual_server, node) = (listener.virtual_server.clone(), node.name.clone());
        let (address, error) = (listener.address.clone(), known(listener.error.as_deref()));
        let problem = match listener.http3 {
            true => ServingProblem::Http3NotListening { virtual_server, node, address, error },
            false => ServingProblem::NotListening { virtual_server, node, address, error },
        };
        Diagnostic::from(problem).with_error_key(listener.error_key.as_deref())
    })
}

/// What is wrong with certificates that clients refuse now, or with the others: each once, with the nodes
/// where not all see it.
fn certificate_problems(nodes: &[NodeReport], are_refused: bool) -> Vec<Diagnostic> {
    let mut found = BTreeMap::<(&str, &str), (Diagnostic, Vec<String>)>::new();
    let mut observers = 0;
    for node in nodes.iter().filter(|node| node.role == NodeRole::Traffic) {
        let Some(status) = &node.status else { continue };
        observers += 1;
        let is_refused =
            |state| matches!(state, CertificateState::Expired | CertificateState::NotYetValid);
        let certificates = status.certificates.iter();
        for certificate in certificates.filter(|it| is_refused(it.state) == are_refused) {
            for problem in &certificate.problems {
                let (_, seen_by) = found.entry((&certificate.name, problem)).or_insert_with(|| {
                    (Diagnostic::of_text(&certificate.diagnostics, problem), Vec::new())
                });
                seen_by.push(node.name.clone());
            }
        }
    }
    let problem = |((name, _), (fault, nodes)): ((&str, &str), (Diagnostic, Vec<String>))| {
        let nodes = if nodes.len() == observers { Vec::new() } else { nodes };
        CertificateProblem { certificate: name.to_owned(), fault, nodes }.into()
    };
    found.into_iter().map(problem).collect()
}

/// Private keys that others may have: earlier versions stored them with the chain where both stood in one file.
fn key_problems(config: &Config) -> impl Iterator<Item = Diagnostic> {
    let exposed = config.certificates.iter().filter(|it| it.spec.has_exposed_key());
    exposed.map(|it| ClusterProblem::KeyExposed { certificate: it.name.clone() }.into())
}

/// Directories that are asked without TLS.
fn directory_problems(config: &Config) -> impl Iterator<Item = Diagnostic> {
    let is_exposed = |spec: &IdentityProviderSpec| {
        !spec.disabled && spec.ldap.as_ref().is_some_and(LdapSettings::is_exposed)
    };
    let exposed = config.identity_providers.iter().filter(move |it| is_exposed(&it.spec));
    exposed.map(|it| ClusterProblem::DirectoryExposed { provider: it.name.clone() }.into())
}

/// Providers of tokens whose keys can't be fetched.
fn jwt_problems(nodes: &[NodeReport]) -> impl Iterator<Item = Diagnostic> {
    let providers = nodes.iter().flat_map(|node| {
        node.status.iter().flat_map(|status| &status.jwt_providers).map(move |it| (node, it))
    });
    providers.filter_map(|(node, provider)| {
        let problem = ServingProblem::JwtKeysNotFetched {
            provider: provider.name.clone(),
            node: node.name.clone(),
            key_count: provider.key_count,
            error: short(provider.error.as_ref()?),
        };
        Some(Diagnostic::from(problem).with_error_key(provider.error_key.as_deref()))
    })
}

/// Host names that can't be resolved, and answers of which not all addresses are members.
fn dns_problems(nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    for node in nodes {
        for dns in node.status.iter().flat_map(|status| &status.dns) {
            let (pool, node, host) =
                (|| dns.pool.clone(), || node.name.clone(), || dns.host.clone());
            if let Some(error) = &dns.error {
                let problem = ServingProblem::HostNotResolved {
                    pool: pool(),
                    node: node(),
                    host: host(),
                    address_count: dns.addresses.len(),
                    error: short(error),
                };
                problems.push(Diagnostic::from(problem).with_error_key(dns.error_key.as_deref()));
            }
            if dns.left_out_count > 0 {
                let (pool, node, host) = (pool(), node(), host());
                let left_out_count = dns.left_out_count;
                let problem =
                    ServingProblem::HostAddressesLeftOut { pool, node, host, left_out_count };
                problems.push(problem.into());
            }
        }
    }
    problems
}

/// What all nodes observe, to be shown with resources (`?status=true`).
pub(crate) struct Observed(ClusterStatus, Option<tokens::Seen>, Arc<Snapshot>, Features);

impl Observed {
    /// What there is to show with resources of `kind`.
    pub(crate) async fn gather(app: &App, kind: Kind) -> Self {
        let tokens = match kind {
            Kind::Token => Some(tokens::Seen::gather(app).await),
            _ => None,
        };
        Self(gather(app).await, tokens, app.snapshot(), app.features.clone())
    }

    /// The same without what the caller may not see.
    pub(crate) fn limited(mut self, call: &Call) -> Self {
        scoped::limit_status(call, &self.2.state.config, &mut self.0);
        self
    }

    /// What each node observes of a resource; none for kinds that nothing is observed of.
    pub(crate) fn of(&self, resource: &AnyResource) -> Option<Value> {
        let name = resource.name();
        let per_node = |of_node: &dyn Fn(&NodeStatus) -> Value| {
            let nodes = self.0.nodes.iter().map(|node| match &node.status {
                Some(status) => {
                    let mut value = of_node(status);
                    value["node"] = node.name.clone().into();
                    value
                }
                None => json!({ "node": node.name, "error": node.error }),
            });
            json!({ "nodes": nodes.collect::<Vec<_>>() })
        };
        match resource {
            AnyResource::Pool(_) => Some(per_node(&|status| {
                let members = status.members.iter().filter(|member| member.pool == name);
                let mut value = json!({ "members": members.collect::<Vec<_>>() });
                let dns: Vec<_> = status.dns.iter().filter(|dns| dns.pool == name).collect();
                if !dns.is_empty() {
                    value["dns"] = json!(dns);
                }
                let services = status.discovery.iter().flat_map(|source| &source.services);
                let services: Vec<_> = services.filter(|it| it.pool == name).collect();
                if !services.is_empty() {
                    value["services"] = json!(services);
                }
                value
            })),
            AnyResource::VirtualServer(_) => Some(per_node(&|status| {
                let listeners = status.listeners.iter().filter(|l| l.virtual_server == name);
                let traffic = status.virtual_servers.iter().find(|server| server.name == name);
                let mut value =
                    json!({ "listeners": listeners.collect::<Vec<_>>(), "traffic": traffic });
                let mut packets = status.kernel.iter().flat_map(|kernel| &kernel.virtual_servers);
                if let Some(packets) = packets.find(|server| server.name == name) {
                    value["packets"] = json!(packets);
                }
                value
            })),
            AnyResource::Site(_) => Some(per_node(&|status| {
                let found = status.sites.binary_search_by(|site| site.name.as_str().cmp(name));
                json!({ "traffic": found.ok().map(|at| &status.sites[at]) })
            })),
            AnyResource::Team(team) => {
                Some(json!({ "usage": self.2.state.config.usage_of(&team.spec) }))
            }
            AnyResource::TrafficGroup(_) => Some(per_node(&|status| {
                let mut groups = status.ha.iter().flat_map(|ha| &ha.groups);
                json!({ "part": groups.find(|part| part.group == name) })
            })),
            AnyResource::Node(_) => {
                let report = self.0.nodes.iter().find(|node| node.name == name)?;
                Some(json!({ "report": report.status, "error": report.error }))
            }
            AnyResource::JwtProvider(_) => Some(per_node(&|status| {
                let mut providers = status.jwt_providers.iter();
                json!({ "keys": providers.find(|provider| provider.name == name) })
            })),
            AnyResource::Certificate(certificate) => {
                let mut value = per_node(&|status| {
                    let mut used = status.certificates.iter();
                    json!({ "certificate": used.find(|certificate| certificate.name == name) })
                });
                value["leaf"] = leaf(&certificate.spec);
                if let Some(report) = self.2.state.issuance_report(name, now_ms()) {
                    value["issuance"] = json!(report);
                }
                Some(value)
            }
            AnyResource::Token(token) => self.1.as_ref().map(|seen| seen.of(token)),
            other => {
                let field = self.3.observed(other.kind())?;
                Some(per_node(&|status| json!({ field.name: (field.find)(status, name) })))
            }
        }
    }
}

/// What a certificate says of itself, whether or not a node uses it; null where it can't be read.
fn leaf(spec: &CertificateSpec) -> Value {
    let Some(facts) = leaf::facts_of_pem(&spec.chain_pem) else { return Value::Null };
    let now_s = i64::try_from(now_ms() / 1_000).unwrap_or(i64::MAX);
    let (state, _) = facts.validity(now_s, spec.warning_s());
    let to_ms = |s: i64| u64::try_from(s).unwrap_or(0) * 1_000;
    json!({
        "names": facts.names,
        "not_before_ms": to_ms(facts.not_before_s),
        "not_after_ms": to_ms(facts.not_after_s),
        "state": state,
    })
}

#[cfg(test)]
mod tests;
