//! The routes on which a traffic node explains and lists connections for other nodes.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::packets::connections::{ConnectionFilter, MAX_COUNT};
use ballast_model::packets::{FiveTuple, PacketVerdict};
use ballast_model::server_test::ServerTestReport;

use super::connections::{self, Listed};
use crate::base::node::NodeView;
use crate::observation::server_test::{self, DelegatedTest};
use crate::peers::delegate::{EXPLAIN, EXPLAIN_PACKET, TEST};

type Node = State<Arc<dyn NodeView>>;

pub(crate) fn router() -> Router<Arc<dyn NodeView>> {
    Router::new()
        .route(&format!("/{EXPLAIN}"), post(explain))
        .route(&format!("/{EXPLAIN_PACKET}"), post(explain_packet))
        .route(&format!("/{TEST}"), post(test))
        .route(&format!("/{}", connections::PEER_PATH), post(list))
}

async fn explain(
    State(node): Node,
    Json(request): Json<ExplainRequest>,
) -> Json<Result<ExplainReport, String>> {
    Json(node.explain(request).await)
}

async fn explain_packet(
    State(node): Node,
    Json(packet): Json<FiveTuple>,
) -> Json<Result<PacketVerdict, String>> {
    Json(node.explain_packet(packet).await)
}

async fn test(
    State(node): Node,
    Json(ask): Json<DelegatedTest>,
) -> Json<Result<ServerTestReport, String>> {
    Json(server_test::send(&*node, &ask).await)
}

async fn list(State(node): Node, Json(mut filter): Json<ConnectionFilter>) -> Json<Listed> {
    filter.limit = filter.limit.min(MAX_COUNT as usize);
    Json(node.connections(filter).await)
}
