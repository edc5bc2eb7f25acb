//! What this node answers to the others.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Extension, Json, Router};
use ballast_clock::now_ms;
use ballast_model::Outcome;
use futures_util::future::join_all;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::sync::RwLockReadGuard;
use tokio::time::timeout;

use super::Store;
use super::auditing::AuditFinding;
use super::forwarding::GROUP_MAX_COUNT;
use super::moving::{MoveAnswer, Whereabouts};
use super::progress::Progress;
use super::proposing::{Answer, Proposal, ReadAnswer, unusable};
use super::starts::Speaker;
use crate::compressed;
use crate::identity::joining::{JoinAnswer, JoinRequest};
use crate::identity::rejoining::{DROPPED_ONLY, RejoinAnswer};
use crate::raft::TypeConfig;
use crate::transport::network::decode_chunk;
use crate::transport::server::{Admission, Caller, Guard, demand_node};
use crate::transport::{
    APPEND, APPEND_COMPRESSED, AUDIT, CLOCK, JOIN, MESSAGE_MAX_BYTES, MOVED, PEER_PREFIX, PROGRESS,
    PROPOSE, PROPOSE_MANY, QUORUM_HEADER, REACHES, READ_INDEX, REJOIN, SNAPSHOT, START, VOTE,
};

const JOIN_MAX_BYTES: usize = 64 * 1024;
/// How long to look for the newest state before one that is not known is refused.
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(3);

impl Store {
    pub(super) fn router(&self, peer_routes: Router) -> Router {
        let replication = Router::new()
            .route(APPEND, post(append))
            .route(APPEND_COMPRESSED, post(append_compressed))
            .route(VOTE, post(vote))
            .route(SNAPSHOT, post(snapshot))
            .route(PROGRESS, post(progress))
            .layer(from_fn_with_state(self.guard(true), demand_node));
        let others = Router::new()
            .route(PROPOSE, post(propose))
            .route(PROPOSE_MANY, post(propose_many))
            .route(READ_INDEX, post(read_index))
            .route(MOVED, post(moved))
            .route(CLOCK, post(clock))
            .route(REACHES, post(reaches))
            .route(AUDIT, post(audit))
            .with_state(self.clone())
            .nest(PEER_PREFIX, peer_routes)
            .layer(from_fn_with_state(self.guard(false), demand_node));
        let rejoining = Router::new()
            .route(REJOIN, post(rejoin))
            .route_layer(from_fn_with_state(self.rejoin_guard(), demand_node));
        let joining =
            Router::new().route(JOIN, post(join)).layer(DefaultBodyLimit::max(JOIN_MAX_BYTES));
        replication
            // Whoever is asked who it is may ask the same before it answers anything else.
            .route(START, post(start))
            .merge(joining)
            .merge(rejoining)
            .with_state(self.clone())
            .merge(others)
            .layer(DefaultBodyLimit::max(MESSAGE_MAX_BYTES))
    }

    /// Who may ask.
    fn guard(&self, is_replication: bool) -> Guard {
        let store = self.clone();
        Arc::new(move |speaker: Speaker| {
            let store = store.clone();
            Box::pin(async move {
                let node_id = speaker.node_id;
                let admission = match store.standing(node_id, is_replication) {
                    Standing::Decided(admission) => admission,
                    // The replication itself is how this node gets to know of others, also of a
                    // leader that joined since; Raft's terms and votes guard it.
                    Standing::Newer if is_replication => Admission::Admitted,
                    Standing::Newer => {
                        let looked_up = timeout(LOOK_UP_TIMEOUT, store.read_barrier()).await;
                        match store.standing(node_id, is_replication) {
                            Standing::Decided(admission) => admission,
                            Standing::Newer => {
                                tracing::debug!(
                                    node_id,
                                    ?looked_up,
                                    "rejecting a request from an unknown node"
                                );
                                Admission::Unknown
                            }
                        }
                    }
                };
                match admission {
                    Admission::Admitted => store.vet(speaker).await,
                    refused => refused,
                }
            })
        })
    }

    /// Who may ask to rejoin: members, and dropped nodes.
    fn rejoin_guard(&self) -> Guard {
        let guard = self.guard(false);
        Arc::new(move |speaker| {
            let admission = guard(speaker);
            Box::pin(async move {
                match admission.await {
                    Admission::Dropped => Admission::Admitted,
                    other => other,
                }
            })
        })
    }

    /// Lets a Raft request through, unless this node is dropping the others or has dropped the sender since it was admitted.
    fn pass_fence(&self, node_id: u64) -> Result<RwLockReadGuard<'_, ()>, Response> {
        let passed = self.0.fence.try_read().ok();
        passed.filter(|_| self.snapshot().state.dropped_node(node_id).is_none()).ok_or_else(|| {
            (StatusCode::SERVICE_UNAVAILABLE, "this node is continuing alone").into_response()
        })
    }

    /// What is known here of a node that showed its certificate. One that was removed may take part
    /// in the replication until the membership says so too: its vote may be needed to decide just
    /// that.
    fn standing(&self, node_id: u64, is_replication: bool) -> Standing {
        let snapshot = self.snapshot();
        let (cluster, nodes) = (&snapshot.state.cluster, &snapshot.state.config.nodes);
        if snapshot.state.dropped_node(node_id).is_some() {
            return Standing::Decided(Admission::Dropped);
        }
        if cluster.removed_node_ids.contains(&node_id) {
            let metrics = self.metrics();
            let is_member = metrics.membership_config.membership().get_node(&node_id).is_some();
            return Standing::Decided(match is_replication && is_member {
                true => Admission::Admitted,
                false => Admission::Removed,
            });
        }
        let is_known = nodes.iter().any(|node| node.spec.node_id == node_id);
        // A node that has just joined knows nobody yet.
        if is_known || cluster.uid.is_empty() {
            return Standing::Decided(Admission::Admitted);
        }
        // A number is the index of the entry that made the node. One that is missing here was made by nodes that
        // this cluster has gone on without (`recovery`).
        match node_id > snapshot.index {
            true => Standing::Newer,
            false => Standing::Decided(Admission::Removed),
        }
    }
}

/// What is known here of a node.
enum Standing {
    Decided(Admission),
    /// It may have joined by an entry that is not applied here yet.
    Newer,
}

async fn append(
    State(store): State<Store>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    match read(&body) {
        Ok(rpc) => take_entries(&store, caller, &headers, rpc).await,
        Err(refusal) => refusal,
    }
}

async fn append_compressed(
    State(store): State<Store>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let read = move || Ok(serde_json::from_slice(&compressed::decode(&body)?)?);
    match tokio::task::spawn_blocking(read).await.map_err(io::Error::other).flatten() {
        Ok(rpc) => take_entries(&store, caller, &headers, rpc).await,
        Err(error) => (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
    }
}

async fn take_entries(
    store: &Store,
    caller: Caller,
    headers: &HeaderMap,
    rpc: AppendEntriesRequest<TypeConfig>,
) -> Response {
    let leader = rpc.vote.leader_id.node_id;
    if let Err(refusal) = demand_caller(caller, leader) {
        return refusal;
    }
    let _passed = match store.pass_fence(leader) {
        Ok(passed) => passed,
        Err(refusal) => return refusal,
    };
    let answer = store.0.raft.append_entries(rpc).await;
    store.0.contact.heard(leader);
    if matches!(&answer, Ok(answer) if !matches!(answer, AppendEntriesResponse::HigherVote(_))) {
        let has_quorum = headers.get(QUORUM_HEADER).is_some_and(|value| value == "1");
        store.0.contact.heard_leader(has_quorum);
    }
    Json(answer).into_response()
}

async fn vote(
    State(store): State<Store>,
    Extension(caller): Extension<Caller>,
    body: Bytes,
) -> Response {
    let rpc: VoteRequest<u64> = match read(&body) {
        Ok(rpc) => rpc,
        Err(refusal) => return refusal,
    };
    let candidate = rpc.vote.leader_id.node_id;
    if let Err(refusal) = demand_caller(caller, candidate) {
        return refusal;
    }
    store.0.contact.heard(candidate);
    if !store.could_lead(candidate).await {
        let why =
            "the candidate is unreachable from the other nodes, which have a quorum without it";
        return (StatusCode::SERVICE_UNAVAILABLE, why).into_response();
    }
    let _passed = match store.pass_fence(candidate) {
        Ok(passed) => passed,
        Err(refusal) => return refusal,
    };
    Json(store.0.raft.vote(rpc).await).into_response()
}

async fn snapshot(
    State(store): State<Store>,
    Extension(caller): Extension<Caller>,
    body: Bytes,
) -> Response {
    let Some(rpc) = decode_chunk(&body) else {
        return (StatusCode::BAD_REQUEST, "invalid snapshot chunk").into_response();
    };
    let leader = rpc.vote.leader_id.node_id;
    if let Err(refusal) = demand_caller(caller, leader) {
        return refusal;
    }
    store.0.contact.heard(leader);
    let _passed = match store.pass_fence(leader) {
        Ok(passed) => passed,
        Err(refusal) => return refusal,
    };
    Json(store.0.raft.install_snapshot(rpc).await).into_response()
}

async fn propose(State(store): State<Store>, body: Bytes) -> Response {
    let answer: Answer = match Proposal::receive(body).await {
        Ok(proposal) => store.propose_here(proposal).await,
        Err(error) => return (StatusCode::BAD_REQUEST, error).into_response(),
    };
    Json(answer).into_response()
}

/// Each command has its own outcome, as if it had come alone.
async fn propose_many(State(store): State<Store>, body: Bytes) -> Response {
    let commands: Vec<&RawValue> = match serde_json::from_slice(&body) {
        Ok(commands) => commands,
        Err(error) => return (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
    };
    if commands.len() > GROUP_MAX_COUNT {
        return (StatusCode::BAD_REQUEST, "too many commands in one request").into_response();
    }
    let answers = commands.iter().map(async |command| {
        match Proposal::receive(body.slice_ref(command.get().as_bytes())).await {
            Ok(proposal) => store.propose_here(proposal).await,
            Err(why) => Answer::Done { outcome: Outcome::Rejected { rejection: unusable(&why) } },
        }
    });
    Json(join_all(answers).await).into_response()
}

async fn read_index(State(store): State<Store>) -> Json<ReadAnswer> {
    Json(store.read_index_here().await)
}

async fn progress(State(store): State<Store>) -> Json<Progress> {
    Json(store.progress())
}

async fn clock() -> Json<u64> {
    Json(now_ms())
}

async fn reaches(State(store): State<Store>, Json(node_id): Json<u64>) -> Json<bool> {
    Json(store.can_reach(node_id).await)
}

async fn rejoin(
    State(store): State<Store>,
    Extension(caller): Extension<Caller>,
    body: Bytes,
) -> Json<RejoinAnswer> {
    Json(match caller.node_id() {
        Some(node_id) => store.handle_rejoin(node_id, body == DROPPED_ONLY).await,
        None => RejoinAnswer::Refused { why: "only a cluster node can rejoin".to_owned() },
    })
}

async fn audit(State(store): State<Store>, Json(until): Json<u64>) -> Json<AuditFinding> {
    Json(store.audit_local(until).await)
}

async fn moved(
    State(store): State<Store>,
    Extension(caller): Extension<Caller>,
    Json(there): Json<Whereabouts>,
) -> Json<MoveAnswer> {
    Json(match caller.node_id() {
        Some(node_id) => store.hear_move(node_id, &there).await,
        None => MoveAnswer::NotYet { why: "only a cluster node can change its address".to_owned() },
    })
}

/// Says which process this is.
async fn start(
    State(store): State<Store>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
) -> Response {
    let Some(speaker) = caller.speaker(&headers) else {
        return (StatusCode::FORBIDDEN, "only cluster nodes may make this request").into_response();
    };
    store.hear_question(&speaker);
    Json(store.0.contact.starts.own()).into_response()
}

async fn join(State(store): State<Store>, Json(request): Json<JoinRequest>) -> Json<JoinAnswer> {
    Json(store.admit(request).await)
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, Response> {
    serde_json::from_slice(body)
        .map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()).into_response())
}

/// A node speaks for itself only.
fn demand_caller(caller: Caller, node_id: u64) -> Result<(), Response> {
    if caller.node_id == Some(node_id) {
        return Ok(());
    }
    let why = "the node ID in the request does not match the client certificate";
    Err((StatusCode::FORBIDDEN, why).into_response())
}
