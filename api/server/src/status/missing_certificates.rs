//! Virtual servers on which every TLS handshake fails, because the CA has not issued any of their certificates yet.

use std::collections::BTreeMap;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::diagnostic::{Clients, IssuanceProblem, ServingProblem};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{Diagnostic, Kind, NodeRole, ResourceRef, State};
use futures_util::future::join_all;

use super::PROBLEM_MAX_COUNT;
use crate::base::node::Applied;
use crate::context::app::App;
use crate::peers::protocol::{WAIT_APPLIED, WaitApplied};
use crate::peers::reports::PEER_TIMEOUT;

/// One critical problem for each such virtual server, with the state of its certificate's order as the cause.
pub(crate) async fn problems(app: &App, state: &State, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let servers = state.config.virtual_servers.iter();
    let lacking = servers.filter(|server| state.lacks_certificate(&server.spec));
    let lacking: Vec<_> = lacking.take(PROBLEM_MAX_COUNT).collect();
    if lacking.is_empty() {
        return Vec::new();
    }
    let traffic = nodes.iter().filter(|node| node.role == NodeRole::Traffic);
    let traffic: Vec<_> = traffic.filter_map(|node| node.status.as_ref()).collect();
    let refused = join_all(traffic.iter().map(|node| refused_by(app, node))).await;
    let causes = causes(state);
    let problems = lacking.into_iter().filter_map(|server| {
        // A node that has refused the change still serves with the certificates that it had before.
        let resource = ResourceRef { kind: Kind::VirtualServer, name: server.name.clone() };
        let failing = traffic.iter().zip(&refused).filter(|(_, it)| !it.contains(&resource));
        let mut nodes: Vec<_> = failing.map(|(node, _)| node.name.clone()).collect();
        match nodes.len() {
            count if count == traffic.len() => nodes.clear(),
            0 => return None,
            _ => {}
        }
        let known = server.spec.certificates.iter().filter_map(|name| causes.get(name));
        let cause = known.min_by_key(|cause| matches!(cause, IssuanceProblem::Awaited { .. }))?;
        Some(Diagnostic::from(ServingProblem::Unserved {
            virtual_servers: vec![resource.name],
            clients: Clients::All,
            hosts: Vec::new(),
            answers_http: false,
            nodes,
            cause: state.issuance_diagnostic(cause.clone()),
        }))
    });
    problems.collect()
}

/// Why certificates have never been issued, by name.
fn causes(state: &State) -> BTreeMap<String, IssuanceProblem> {
    let problems = state.issuance_problems(now_ms()).into_iter();
    let named = problems.filter_map(|problem| match &problem {
        IssuanceProblem::NotObtained { certificate, .. }
        | IssuanceProblem::Awaited { certificate } => Some((certificate.clone(), problem.clone())),
        IssuanceProblem::NotRenewed { .. } => None,
    });
    named.collect()
}

/// The resources that a node does not serve as declared.
async fn refused_by(app: &App, node: &NodeStatus) -> Vec<ResourceRef> {
    const TIMEOUT_MS: u64 = 500;
    let applied: Applied = if node.node_id == app.store.node_id() {
        app.node.wait_applied(0, Duration::from_millis(TIMEOUT_MS)).await
    } else {
        let ask = WaitApplied { index: 0, timeout_ms: TIMEOUT_MS };
        let asked = app.store.peers().call(node.node_id, WAIT_APPLIED, &ask, PEER_TIMEOUT);
        asked.await.unwrap_or_default()
    };
    applied.refused
}
