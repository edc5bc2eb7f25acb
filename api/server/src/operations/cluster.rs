//! The cluster itself: its nodes, and leave to join.

use axum::http::StatusCode;
use ballast_clock::now_ms;
use ballast_model::api::{ClusterInfo, ClusterNode, ClusterStep, JoinTokenInfo, JoinTokenRequest};
use ballast_model::{CommandBody, NodeRole, NodeSpec, Resource, State};
use ballast_raft_store::{JoinToken, TokenError};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use crate::base::crypto::sha256_hex;
use crate::base::failure::{self, Answer, Failure};
use crate::changes::write;
use crate::context::call::Call;
use crate::peers::reports::leader_name;

/// `GET /cluster`.
pub(crate) fn show(call: &Call) -> Answer {
    let app = &call.app;
    let snapshot = app.snapshot();
    let (cluster, raft) = (&snapshot.state.cluster, app.store.status());
    let now_ms = now_ms();
    let authority = CertificateDer::from_pem_slice(cluster.ca_certificate_pem.as_bytes());
    let describe = |node: &Resource<NodeSpec>| ClusterNode {
        name: node.name.clone(),
        node_id: node.spec.node_id,
        role: node.spec.role,
        voter: raft.voters.contains(&node.spec.node_id),
        cluster_address: node.spec.cluster_address.clone(),
        api_addresses: node.spec.api_addresses.clone(),
    };
    let info = ClusterInfo {
        name: cluster.name.clone(),
        uid: cluster.uid.clone(),
        ca_certificate_pem: cluster.ca_certificate_pem.clone(),
        ca_fingerprint_sha256: authority.map(|der| sha256_hex(&der)).unwrap_or_default(),
        answered_by: app.store.node_name().to_owned(),
        leader: leader_name(app),
        writable: raft.has_quorum && raft.leader_id.is_some(),
        nodes: snapshot.state.config.nodes.iter().map(|node| describe(node)).collect(),
        dropped_nodes: cluster.dropped.iter().map(|it| describe(&it.node)).collect(),
        join_tokens: cluster
            .join_tickets
            .values()
            .filter(|ticket| ticket.expires_at_ms > now_ms)
            .count(),
        steps: steps(&snapshot.state, &raft.voters, now_ms),
    };
    failure::json(StatusCode::OK, &info)
}

/// What is under way with the nodes.
fn steps(state: &State, voters: &[u64], now_ms: u64) -> Vec<ClusterStep> {
    let State { config, cluster, .. } = state;
    let tickets = cluster.join_tickets.values().filter(|ticket| ticket.expires_at_ms > now_ms);
    let replaced = tickets.filter_map(|ticket| {
        let mut nodes = config.nodes.iter();
        let node = nodes.find(|node| Some(node.spec.node_id) == ticket.replaces)?;
        let (node, expires_at_ms) = (node.name.clone(), ticket.expires_at_ms);
        Some(ClusterStep::ReplacementAwaited { node, expires_at_ms })
    });
    let joining = config
        .nodes
        .iter()
        .filter(|node| config.is_voter(&node.spec) && !voters.contains(&node.spec.node_id));
    let joining = joining.map(|node| ClusterStep::Joining { node: node.name.clone() });
    let leaving = voters.iter().filter(|voter| cluster.removed_node_ids.contains(*voter));
    let leaving = leaving.map(|node_id| ClusterStep::Leaving { node_id: *node_id });
    replaced.chain(joining).chain(leaving).chain(key_change(state)).collect()
}

fn key_change(state: &State) -> Option<ClusterStep> {
    let keys = state.cluster.key_change.as_ref()?.keys.as_ref();
    let authority = keys
        .and_then(|keys| CertificateDer::from_pem_slice(keys.ca_certificate_pem.as_bytes()).ok());
    Some(ClusterStep::ChangingKeys {
        key_step: state.key_step()?,
        awaits: state.key_step_awaits(),
        new_ca_fingerprint_sha256: authority.map(|der| sha256_hex(&der)),
    })
}

/// `POST /cluster/key-changes`.
pub(crate) async fn change_keys(call: &Call) -> Answer {
    let done = write::commit(call, CommandBody::BeginKeyChange, Vec::new()).await?;
    Ok(done.note(show(call)?))
}

/// `POST /cluster/join-tokens`.
pub(crate) async fn create_join_token(call: &Call) -> Answer {
    let request: JoinTokenRequest = call.json_or_default()?;
    let (origin, note) = (call.origin(), call.reason()?);
    let token = call.app.store.create_join_token(request.role, origin, note).await;
    show_token(call, token.map_err(refused_token)?, request.role, None)
}

/// Why there is no token.
pub(crate) fn refused_token(error: TokenError) -> Failure {
    match error {
        TokenError::Propose(error) => error.into(),
        TokenError::Rejected(rejection) => rejection.into(),
        other => Failure::internal(other),
    }
}

/// Answers with a token for a node that may take the place of `replaced`.
pub(crate) fn show_token(
    call: &Call,
    token: JoinToken,
    role: NodeRole,
    replaced: Option<&str>,
) -> Answer {
    let snapshot = call.app.snapshot();
    let nodes = snapshot.state.config.nodes.iter();
    // Who joins can't ask the dead one.
    let peers = nodes.filter(|node| Some(node.name.as_str()) != replaced);
    let info = JoinTokenInfo {
        token: token.text,
        role,
        expires_at_ms: token.expires_at_ms,
        peers: peers.map(|node| node.spec.cluster_address.clone()).collect(),
    };
    failure::json(StatusCode::CREATED, &info)
}
