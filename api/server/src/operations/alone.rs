//! Continuing with this node alone after the majority is lost.
//!
//! Invariant: it is refused while this node has any sign of another: a connection, a VRRP advertisement, or a second user
//! of a floating address.

use axum::http::{Method, StatusCode};
use ballast_model::api::{ContinueAloneReport, ContinueAloneRequest};
use ballast_model::ha::GroupState;
use ballast_model::{Origin, Role, message};
use ballast_raft_store::Store;
use ballast_raft_store::recovery::{DroppedNodes, RecoveryError};

use crate::base::constants::{NOTE, PUBLIC_BODY_MAX_BYTES};
use crate::base::failure::{self, Answer, Failure};
use crate::base::node::NodeView;
use crate::base::schema::schema;
use crate::context::call::Call;
use crate::context::route::{Access, Route};

/// Drops all nodes but this one. It changes nothing where this is the only node already.
///
/// # Errors
/// See [`RecoveryError`]; [`RecoveryError::PeerAlive`] also where another node advertises a traffic group.
pub async fn continue_alone(
    store: &Store,
    node: &dyn NodeView,
    origin: Origin,
    note: Option<String>,
) -> Result<ContinueAloneReport, RecoveryError> {
    let nodes = store.snapshot().state.config.nodes.clone();
    let ha = node.status().ha.unwrap_or_default();
    let mut owners =
        ha.groups.into_iter().filter(|it| it.state == GroupState::Backup).filter_map(|it| it.heard);
    if let Some(owner) = owners.find(|it| it != store.node_name() && nodes.get(it).is_some()) {
        return Err(RecoveryError::PeerAlive(owner));
    }
    if ha.has_duplicate_address && nodes.len() > 1 {
        return Err(RecoveryError::AddressShared);
    }
    let dropped = match store.continue_alone(origin, note).await {
        Err(RecoveryError::Alone(_)) => DroppedNodes::default(),
        dropped => dropped?,
    };
    Ok(ContinueAloneReport::new(store.node_name(), dropped))
}

/// `POST /cluster/continue-alone`.
pub(crate) fn route() -> Route {
    let (path, access) = ("/api/v1/cluster/continue-alone", Access::AtLeast(Role::Admin));
    Route::new(Method::POST, path, access, async |call| confirm(&call).await)
        .described(
            "continue_alone",
            "Drops all other nodes so that this node has a quorum on its own; fails if another \
             node is up",
        )
        .unless_limited()
        .with_parameters(NOTE)
        .reads(PUBLIC_BODY_MAX_BYTES)
        .takes(schema("ContinueAloneRequest"))
        .answers("200", "The nodes that were dropped", schema("ContinueAloneReport"))
}

async fn confirm(call: &Call) -> Answer {
    let request: ContinueAloneRequest = call.json()?;
    let app = &call.app;
    if request.cluster_name != app.snapshot().state.cluster.name {
        let detail = message!(
            "api.wrong_cluster_name",
            "the given name does not match the name of this cluster; nothing was changed"
        );
        return Err(Failure::new(422, "wrong_cluster_name", "Wrong cluster name", detail));
    }
    match continue_alone(&app.store, &*app.node, call.origin(), call.reason()?).await {
        Ok(report) => failure::json(StatusCode::OK, &report),
        Err(error @ (RecoveryError::PeerAlive(_) | RecoveryError::AddressShared)) => {
            Err(Failure::new(409, "node_alive", "Another node is up", error.to_message()))
        }
        Err(error) => {
            let detail = failure::with_causes(error.to_message(), &error);
            Err(Failure::new(409, "not_able", "This node cannot continue alone", detail))
        }
    }
}
