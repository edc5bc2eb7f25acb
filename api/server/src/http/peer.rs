//! What nodes ask of each other, inside the cluster's mTLS: status, whether a configuration is
//! carried out, what became of traffic groups, and to move one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use ballast_clock::now_ms;
use ballast_model::backup::KeptBackups;
use ballast_model::ha::{HaTransition, MoveReport};
use ballast_model::packets::PacketSample;
use ballast_timeline::{Ask, Measured};

use crate::base::node::{Applied, AuditExport, NodeView};
use crate::base::rule_hits::{NodeRuleHits, RuleHitsQuery};
use crate::base::token_uses::{TokenUse, TokenUses};
use crate::context::feature::Features;
use crate::observation::packets::{self, CaptureRequest};
use crate::observation::support::machine::{self, NodeFacts};
use crate::peers::protocol::{
    AUDIT_EXPORT, BACKUPS, DatedStatus, FACTS, HA_MOVE, HA_TIMELINE, MEASURED, MoveGroup, PACKETS,
    RULE_HITS, STATUS, TAIL, TOKEN_USES, TailAsk, TailBatch, VERIFY_MEMBER, VerifyMember,
    WAIT_APPLIED, WaitApplied,
};

pub mod tail_sessions;

use tail_sessions::TailSessions;

/// Longest wait that a peer may ask for, in ms.
const WAIT_MAX_MS: u64 = 60_000;

/// The routes that other nodes call; hand it to `Store::open`.
pub fn peer_router(node: Arc<dyn NodeView>, features: &Features) -> Router {
    let of_features = features.iter().map(|feature| feature.peer_routes());
    let own = Router::new()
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
        .merge(crate::observation::monitor_test::peer_router())
        .merge(crate::observation::requests::peer_router())
        .with_state(Arc::clone(&node))
        .merge(
            Router::new()
                .route(&format!("/{TAIL}"), post(tail))
                .with_state(Arc::new(TailSessions::new(node))),
        );
    of_features.fold(own, Router::merge)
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
