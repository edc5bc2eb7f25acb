//! What nodes report, gathered by the node that is asked, and what is wrong.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use ballast_clock::now_ms;
use ballast_model::diagnostic::{
    CertificateProblem, ClusterProblem, ServingProblem, TEXT_MAX_CHARS, short,
};
use ballast_model::spec::node::NodeRole;
use ballast_model::status::{CertificateState, ClusterStatus, NodeReport, NodeStatus, RaftStatus};
use ballast_model::{
    AnyResource, CertificateSpec, Config, Diagnostic, IdentityProviderSpec, Kind, LdapSettings,
    Message, Snapshot, State, message,
};
use ballast_raft_store::PeerError;
use ballast_tls::leaf;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::app::App;
use crate::call::Call;
use crate::events::leader_name;
use crate::failure::{self, Answer, Failure};
use crate::peer::{DatedStatus, dated_status};
use crate::{ha, scope, unconfirmed};

mod adaptive;
pub(crate) mod audit;
mod clocks;
pub(crate) mod lists;
mod members;
mod memory;
pub(crate) mod missing_certificates;
pub(crate) mod packets;
mod replication;
mod routing;
pub(crate) mod rule_hits;
mod server_errors;
pub(crate) mod store;
mod tokens;
pub(crate) mod unserved;

use clocks::{Asked, Clocks};

/// How long another node may take to answer.
const PEER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Most problems that are listed one by one.
const PROBLEM_MAX_COUNT: usize = 100;
/// How many entries a node may lag behind before that is a problem.
const ENTRIES_BEHIND_MAX_COUNT: u64 = 100;

/// `GET /status`.
pub(crate) async fn cluster(call: &Call) -> Answer {
    let mut status = gather(&call.app).await;
    scope::limit_status(call.scope(), &call.app.snapshot().state.config, &mut status);
    unconfirmed::add_own_problems(call, &mut status);
    failure::json(StatusCode::OK, &status)
}

/// `GET /status/local`.
pub(crate) fn local(call: &Call) -> Answer {
    let mut status = call.app.node.status();
    scope::limit_node(call.scope(), &call.app.snapshot().state.config, &mut status);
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
        return Err(not_ready(message!(
            "api.no_configuration",
            "the node has not received the configuration yet"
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

fn not_ready(why: Message) -> Failure {
    Failure::new(503, "not_ready", "This node is not ready", why).retry_after(1)
}

pub(crate) async fn gather(app: &App) -> ClusterStatus {
    let snapshot = app.snapshot();
    // Read together, so that `leader` and `writable` agree: an election may begin while a silent node is awaited.
    let (raft, leader) = (app.store.status(), leader_name(app));
    let reports = reports_with_clocks(app, &snapshot.state.config);
    let ((nodes, clocks), audit, [mesh_outages, mesh_faults]) = tokio::join!(
        reports,
        audit::problems(app, &snapshot.state),
        crate::mesh::problems(app, &snapshot.state)
    );
    let mut diagnostics = problems(&snapshot.state.config, &raft, &nodes);
    let without_certificate = missing_certificates::problems(app, &snapshot.state, &nodes).await;
    diagnostics.splice(..0, without_certificate.into_iter().chain(mesh_outages));
    diagnostics.extend(mesh_faults);
    diagnostics.extend(clocks.problem().map(Diagnostic::from));
    diagnostics.extend(store::dropped(&snapshot.state));
    diagnostics.extend(unconfirmed::problems(app, &snapshot));
    diagnostics.extend(crate::identity::problems(&snapshot.state));
    diagnostics.extend(issuance_problems(&snapshot.state));
    diagnostics.extend(audit);
    ClusterStatus {
        cluster_name: snapshot.state.cluster.name.clone(),
        index: snapshot.index,
        leader,
        writable: raft.has_quorum && raft.leader_id.is_some(),
        problems: sentences(&diagnostics),
        diagnostics,
        nodes,
    }
}

/// The same for people.
pub(crate) fn sentences(diagnostics: &[Diagnostic]) -> Vec<String> {
    diagnostics.iter().map(|diagnostic| diagnostic.message.clone()).collect()
}

/// What each node of the configuration says of itself.
pub(crate) async fn reports(app: &App, config: &Config) -> Vec<NodeReport> {
    reports_with_clocks(app, config).await.0
}

/// As [`reports`], with how far apart the nodes' clocks are.
pub(crate) async fn reports_with_clocks(app: &App, config: &Config) -> (Vec<NodeReport>, Clocks) {
    let reports = config.nodes.iter().map(|node| async {
        let id = node.spec.node_id;
        let mut ahead_ms = None;
        let (status, error) = if id == app.store.node_id() {
            ahead_ms = Some(0);
            (Some(app.node.status()), None)
        } else {
            let asked = Asked::now();
            match dated_status(&app.store, id, PEER_TIMEOUT).await {
                Ok(DatedStatus { status, clock_ms }) => {
                    ahead_ms = clock_ms.map(|clock_ms| asked.ahead_ms(clock_ms));
                    (Some(status), None)
                }
                // It is told beside the node's name: a number besides would be taken for another one.
                Err(error) => (None, Some(why_unreachable(&error))),
            }
        };
        let error_key = error.as_ref().and_then(|error| error.key.clone());
        let error = error.map(|error| error.text);
        let report =
            NodeReport { name: node.name.clone(), role: node.spec.role, status, error, error_key };
        (report, ahead_ms.map(|ahead_ms| (node.name.clone(), ahead_ms)))
    });
    let (reports, clocks): (_, Vec<_>) = join_all(reports).await.into_iter().unzip();
    (reports, Clocks(clocks.into_iter().flatten().collect()))
}

/// Why a node did not report, without its Raft ID: the report already has its name.
fn why_unreachable(error: &PeerError) -> Message {
    match error {
        PeerError::Unreachable { why, .. } => {
            message!("status.node_unreachable", "cannot connect: {why}", why)
        }
        PeerError::Timeout { timeout, .. } => message!(
            "status.node_timeout",
            "the request timed out after {ms} ms",
            ms = timeout.as_millis()
        ),
        PeerError::Broken { why, .. } => {
            message!("status.node_connection_lost", "lost the connection: {why}", why)
        }
        PeerError::Gone { .. } => message!("status.node_exited", "ballastd has exited"),
        other => other.to_message(),
    }
}

/// The problem of a node that did not report.
pub(crate) fn node_silent(report: &NodeReport) -> Diagnostic {
    let (node, error) = (report.name.clone(), known(report.error.as_deref()));
    Diagnostic::from(ClusterProblem::NodeSilent { node, error })
        .with_error_key(report.error_key.as_deref())
}

/// An error and what caused it, in one line.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        if !text.contains(&next) {
            text.push_str(": ");
            text.push_str(&next);
        }
        cause = error.source();
    }
    text
}

/// Everything that is not as it should be, the gravest first: clients that are turned away, then what takes its part
/// in serving them, then what only may.
pub(crate) fn problems(
    config: &Config,
    raft: &RaftStatus,
    nodes: &[NodeReport],
) -> Vec<Diagnostic> {
    let mut problems = unserved::problems(config, nodes);
    let [unforwarded, other_packets] = packets::problems(config, nodes);
    problems.extend(unforwarded);
    problems.extend(listener_problems(nodes));
    problems.extend(crate::file_roots::problems(config, nodes));
    problems.extend(crate::scripts::problems(config, nodes));
    problems.extend(crate::security::problems(nodes));
    problems.extend(memory::problems(nodes));
    problems.extend(server_errors::problems(config, nodes));
    problems.extend(ha::outages(config, nodes));
    let (routing_outages, routing_faults) = routing::problems(config, nodes);
    problems.extend(routing_outages);
    problems.extend(certificate_problems(nodes, true));
    let now_s = i64::try_from(now_ms() / 1_000).unwrap_or(i64::MAX);
    let servers = config.virtual_servers.iter().map(AsRef::as_ref);
    let [ended_lists, ending_lists] = lists::problems(servers, now_s);
    problems.extend(ended_lists.into_iter().map(Diagnostic::from));
    problems.extend(cluster_problems(config, raft, nodes));
    problems.extend(members::problems(config, nodes));
    problems.extend(adaptive::problems(nodes));
    problems.extend(other_packets);
    problems.extend(ha::faults(config, nodes));
    problems.extend(routing_faults);
    problems.extend(key_problems(config));
    problems.extend(directory_problems(config));
    problems.extend(jwt_problems(nodes));
    problems.extend(dns_problems(nodes));
    problems.extend(certificate_problems(nodes, false));
    problems.extend(ending_lists.into_iter().map(Diagnostic::from));
    if problems.len() > PROBLEM_MAX_COUNT {
        let more_count = problems.len() - PROBLEM_MAX_COUNT;
        problems.truncate(PROBLEM_MAX_COUNT);
        problems.push(ClusterProblem::MoreProblems { more_count }.into());
    }
    problems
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

/// Certificates that the cluster can't get by itself. Of very many the first are named.
fn issuance_problems(state: &State) -> impl Iterator<Item = Diagnostic> {
    let problems = state.issuance_problems(now_ms());
    problems.into_iter().take(PROBLEM_MAX_COUNT).map(|problem| state.issuance_diagnostic(problem))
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
pub(crate) struct Observed(ClusterStatus, Option<tokens::Seen>, Arc<Snapshot>);

impl Observed {
    /// What there is to show with resources of `kind`.
    pub(crate) async fn gather(app: &App, kind: Kind) -> Self {
        let tokens = match kind {
            Kind::Token => Some(tokens::Seen::gather(app).await),
            _ => None,
        };
        Self(gather(app).await, tokens, app.snapshot())
    }

    /// The same without what the caller may not see.
    pub(crate) fn limited(mut self, call: &Call) -> Self {
        scope::limit_status(call.scope(), &self.2.state.config, &mut self.0);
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
            AnyResource::WafRuleSet(_) => Some(per_node(
                &|status| json!({ "rule_set": status.waf_rule_sets.iter().find(|it| it.name == name) }),
            )),
            AnyResource::BgpPeer(_) => Some(per_node(
                &|status| json!({ "session": status.bgp.iter().flat_map(|it| &it.sessions).find(|it| it.peer == name) }),
            )),
            AnyResource::DnsZone(_) => Some(per_node(
                &|status| json!({ "zone": status.gslb.iter().flat_map(|it| &it.zones).find(|it| it.zone == name) }),
            )),
            AnyResource::GlobalName(_) => Some(per_node(
                &|status| json!({ "global_name": status.gslb.iter().flat_map(|it| &it.names).find(|it| it.name == name) }),
            )),
            AnyResource::GlobalSite(_) => Some(per_node(
                &|status| json!({ "site": status.gslb.iter().flat_map(|it| &it.sites).find(|it| it.site == name) }),
            )),
            AnyResource::Script(_) => Some(per_node(
                &|status| json!({ "script": status.scripts.iter().find(|script| script.name == name) }),
            )),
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
            AnyResource::AcmeAccount(_)
            | AnyResource::CredentialSet(_)
            | AnyResource::IdentityProvider(_)
            | AnyResource::Mesh(_)
            | AnyResource::MeshService(_)
            | AnyResource::Monitor(_)
            | AnyResource::Policy(_)
            | AnyResource::Region(_)
            | AnyResource::User(_) => None,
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
