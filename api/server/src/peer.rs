//! What nodes ask of each other, inside the cluster's mTLS: status, whether a configuration is
//! carried out, what became of traffic groups, and to move one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use ballast_clock::now_ms;
use ballast_model::ResourceRef;
use ballast_model::backup::KeptBackups;
use ballast_model::ha::{HaTransition, MoveReport};
use ballast_model::packets::PacketSample;
use ballast_model::status::NodeStatus;
use ballast_model::tail::TailFilter;
use ballast_raft_store::{PeerError, Store};
use ballast_timeline::{Ask, Measured};
use serde::{Deserialize, Serialize};

use crate::NodeView;
use crate::auth::token_uses::{TokenUse, TokenUses};
use crate::packets::{self, CaptureRequest};
use crate::status::audit::AuditExport;
use crate::status::rule_hits::{NodeRuleHits, RuleHitsQuery};
use crate::support::machine::{self, NodeFacts};

pub(crate) mod tail_sessions;

use tail_sessions::TailSessions;

/// Path of [`status`], below `/peer/v1/`.
const STATUS: &str = "status";
/// Path of [`wait_applied`], below `/peer/v1/`.
pub(crate) const WAIT_APPLIED: &str = "wait-applied";
/// Path of [`ha_timeline`], below `/peer/v1/`.
pub(crate) const HA_TIMELINE: &str = "ha/timeline";
/// Path of [`move_group`], below `/peer/v1/`.
pub(crate) const HA_MOVE: &str = "ha/move";
/// Path of [`token_uses`], below `/peer/v1/`.
pub(crate) const TOKEN_USES: &str = "token-uses";
/// Path of [`rule_hits`], below `/peer/v1/`.
pub(crate) const RULE_HITS: &str = "rule-hits";
/// Path of [`tail`], below `/peer/v1/`.
const TAIL: &str = "tail";
/// Path of [`facts`], below `/peer/v1/`.
pub(crate) const FACTS: &str = "facts";
/// Path of [`backups`], below `/peer/v1/`.
pub(crate) const BACKUPS: &str = "backups";
/// Path of [`audit_export`], below `/peer/v1/`.
pub(crate) const AUDIT_EXPORT: &str = "audit-export";
/// Path of [`measured`], below `/peer/v1/`.
pub(crate) const MEASURED: &str = "measured";
/// Path of [`copies`], below `/peer/v1/`.
pub(crate) const PACKETS: &str = "packets";
/// Path of [`verify_member`], below `/peer/v1/`.
pub(crate) const VERIFY_MEMBER: &str = "verify-member";
/// Longest wait that a peer may ask for, in ms.
const WAIT_MAX_MS: u64 = 60_000;

/// Asks whether a configuration is carried out.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct WaitApplied {
    pub(crate) index: u64,
    pub(crate) timeout_ms: u64,
}

/// Requests new health checks of a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct VerifyMember {
    pub(crate) pool: String,
    pub(crate) member: String,
}

/// Asks the owner of a traffic group to hand it over.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MoveGroup {
    pub(crate) group: String,
    /// The node that is to own it.
    pub(crate) to: String,
}

/// Asks for records that were made since the last time that the same session asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TailAsk {
    /// Made by who asks; unlike any other.
    pub(crate) session: String,
    pub(crate) filter: TailFilter,
}

/// Records of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TailBatch {
    /// Each a JSON object.
    pub(crate) records: Vec<String>,
    /// How many more there were.
    pub(crate) left_out_count: u64,
    /// Why there can be none.
    #[serde(default)]
    pub(crate) error: Option<String>,
}

/// How far a node has come with a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// Whether all its planes have taken it up.
    pub applied: bool,
    /// What they could not carry out of it, in sentences.
    #[serde(default)]
    pub errors: Vec<String>,
    /// All that is not as declared, since whenever.
    #[serde(default)]
    pub refused: Vec<ResourceRef>,
}

/// The routes that other nodes call; hand it to `Store::open`.
pub fn peer_router(node: Arc<dyn NodeView>) -> Router {
    Router::new()
        .route(&format!("/{STATUS}"), post(status))
        .route(&format!("/{WAIT_APPLIED}"), post(wait_applied))
        .route(&format!("/{HA_TIMELINE}"), post(ha_timeline))
        .route(&format!("/{HA_MOVE}"), post(move_group))
        .route(&format!("/{TOKEN_USES}"), post(token_uses))
        .route(&format!("/{RULE_HITS}"), post(rule_hits))
        .route(&format!("/{FACTS}"), post(facts))
        .route(&format!("/{BACKUPS}"), post(backups))
        .route(&format!("/{AUDIT_EXPORT}"), post(audit_export))
        .route(&format!("/{MEASURED}"), post(measured))
        .route(&format!("/{PACKETS}"), post(copies))
        .route(&format!("/{VERIFY_MEMBER}"), post(verify_member))
        .merge(packets::peer::router())
        .merge(crate::cache::peer_router())
        .merge(crate::mesh::peer_router())
        .merge(crate::scripts::peer_router())
        .merge(crate::security::peer_router())
        .merge(crate::twin::peer_router())
        .with_state(Arc::clone(&node))
        .merge(
            Router::new()
                .route(&format!("/{TAIL}"), post(tail))
                .with_state(Arc::new(TailSessions::new(node))),
        )
}

/// Asks another node for records.
pub(crate) async fn peer_tail(
    store: &Store,
    node_id: u64,
    ask: &TailAsk,
    limit: Duration,
) -> Result<TailBatch, PeerError> {
    store.peers().call(node_id, TAIL, ask, limit).await
}

/// Asks another node for its status.
///
/// # Errors
/// Where it is unknown, can't be reached, or does not answer within `limit`.
pub async fn peer_status(
    store: &Store,
    node_id: u64,
    limit: Duration,
) -> Result<NodeStatus, PeerError> {
    Ok(dated_status(store, node_id, limit).await?.status)
}

/// As [`peer_status`], with the time that it is there.
pub(crate) async fn dated_status(
    store: &Store,
    node_id: u64,
    limit: Duration,
) -> Result<DatedStatus, PeerError> {
    store.peers().call(node_id, STATUS, &(), limit).await
}

/// What a node says of itself, and what its clock says.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DatedStatus {
    #[serde(flatten)]
    pub(crate) status: NodeStatus,
    /// In ms since the Unix epoch; none from nodes of older versions.
    #[serde(default)]
    pub(crate) clock_ms: Option<u64>,
}

async fn status(State(node): State<Arc<dyn NodeView>>) -> Json<DatedStatus> {
    Json(DatedStatus { status: node.status(), clock_ms: Some(now_ms()) })
}

async fn wait_applied(
    State(node): State<Arc<dyn NodeView>>,
    Json(ask): Json<WaitApplied>,
) -> Json<Applied> {
    let timeout = Duration::from_millis(ask.timeout_ms.min(WAIT_MAX_MS));
    Json(node.wait_applied(ask.index, timeout).await)
}

async fn verify_member(
    State(node): State<Arc<dyn NodeView>>,
    Json(request): Json<VerifyMember>,
) -> Json<()> {
    node.verify_member(request.pool, request.member).await;
    Json(())
}

async fn ha_timeline(State(node): State<Arc<dyn NodeView>>) -> Json<Vec<HaTransition>> {
    Json(node.ha_timeline())
}

async fn move_group(
    State(node): State<Arc<dyn NodeView>>,
    Json(ask): Json<MoveGroup>,
) -> Json<MoveReport> {
    Json(node.move_group(ask.group, ask.to).await)
}

async fn token_uses(State(node): State<Arc<dyn NodeView>>) -> Json<BTreeMap<String, TokenUse>> {
    Json(node.token_uses().map(TokenUses::all).unwrap_or_default())
}

async fn rule_hits(
    State(node): State<Arc<dyn NodeView>>,
    Json(query): Json<RuleHitsQuery>,
) -> Json<NodeRuleHits> {
    Json(node.rule_hits(&query))
}

async fn facts(State(node): State<Arc<dyn NodeView>>) -> Json<NodeFacts> {
    Json(machine::facts(node).await)
}

async fn backups(State(node): State<Arc<dyn NodeView>>) -> Json<Option<KeptBackups>> {
    Json(node.backups())
}

async fn audit_export(State(node): State<Arc<dyn NodeView>>) -> Json<Option<AuditExport>> {
    Json(node.audit_export())
}

async fn measured(
    State(node): State<Arc<dyn NodeView>>,
    Json(ask): Json<Ask>,
) -> Json<Result<Measured, String>> {
    Json(node.measured(ask).await)
}

async fn copies(
    State(node): State<Arc<dyn NodeView>>,
    Json(ask): Json<CaptureRequest>,
) -> Json<Result<Vec<PacketSample>, String>> {
    Json(packets::capture_local(&*node, &ask).await)
}

async fn tail(
    State(sessions): State<Arc<TailSessions>>,
    Json(ask): Json<TailAsk>,
) -> Json<TailBatch> {
    Json(sessions.next(ask).await)
}
