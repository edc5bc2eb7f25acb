//! Operations on individual nodes: replacing a failed node, and changing a node's role between traffic and witness.

use axum::http::Method;
use ballast_model::{CommandBody, Kind, Message, NodeRole, Role, message};
use ballast_raft_store::TokenError;

use crate::base::constants::NOTE;
use crate::base::failure::{Answer, Failure};
use crate::base::schema::{schema, schema_of};
use crate::changes::write;
use crate::configuration::resources;
use crate::context::call::Call;
use crate::context::route::{Access, Route};
use crate::operations::{cluster, ha};

const ADMIN: Access = Access::AtLeast(Role::Admin);

/// Returns the node routes.
pub(crate) fn routes() -> Vec<Route> {
    let role =
        |role: NodeRole, id: &str, summary: &str| {
            let path = format!("/api/v1/nodes/{{name}}/role/{}", role.as_str());
            Route::new(Method::POST, &path, ADMIN, move |call| async move {
                set_role(&call, role).await
            })
            .described(id, summary)
            .unless_limited()
            .with_parameters(NOTE)
            .answers("200", "The node", schema_of("Resource", Kind::Node))
        };
    vec![
        crate::operations::alone::route(),
        Route::new(Method::POST, "/api/v1/nodes/{name}/replacement-tokens", ADMIN, async |call| {
            replace(&call).await
        })
        .described(
            "create_replacement_token",
            "Creates a single-use join token for replacing a failed node, valid for 15 minutes \
             and shown only once",
        )
        .unless_limited()
        .with_parameters(NOTE)
        .answers("201", "The join token", schema("JoinTokenInfo")),
        Route::new(Method::POST, "/api/v1/cluster/key-changes", ADMIN, async |call| {
            cluster::change_keys(&call).await
        })
        .described(
            "change_cluster_keys",
            "Starts rotating the cluster's key and CA, for example after a node is stolen; the \
             rotation continues in the background",
        )
        .unless_limited()
        .with_parameters(NOTE)
        .answers(
            "200",
            "The cluster, including the steps in progress",
            schema("ClusterInfo"),
        ),
        role(NodeRole::Traffic, "promote_node", "Promotes a witness to a traffic node"),
        role(
            NodeRole::Witness,
            "demote_node",
            "Demotes a node to a witness, after moving its traffic groups to other nodes",
        ),
    ]
}

/// `POST /nodes/{name}/replacement-tokens`.
async fn replace(call: &Call) -> Answer {
    let name = call.name();
    let (origin, note) = (call.origin(), call.reason()?);
    let token = call.app.store.create_replacement_token(name, origin, note).await;
    let token = token.map_err(|error| match error {
        error @ TokenError::Alive { .. } => {
            Failure::new(409, "node_alive", "The node is still up", error.to_message())
        }
        other => cluster::refused_token(other),
    })?;
    let snapshot = call.app.snapshot();
    let node = snapshot.state.config.nodes.get(name);
    let role = node.map(|node| node.spec.role).unwrap_or_default();
    cluster::show_token(call, token, role, Some(name))
}

/// `POST /nodes/{name}/role/…`.
async fn set_role(call: &Call, role: NodeRole) -> Answer {
    let body = || CommandBody::SetNodeRole { name: call.name().to_owned(), role };
    let snapshot = call.app.fresh_snapshot().await?;
    // Validate first, so that no traffic group moves for a change that would be rejected.
    snapshot.state.check(&call.command(body())?)?;
    let node = snapshot.state.config.nodes.get(call.name());
    if node.is_some_and(|node| node.spec.role == role) {
        return resources::get(call, Kind::Node).await;
    }
    if role == NodeRole::Witness {
        let moves = ha::move_all(call).await?;
        if let Some(failed) = moves.iter().find(|moved| moved.error.is_some()) {
            let why = failed.error.as_deref().unwrap_or_default();
            let detail = message!(
                "api.failover_failed",
                "traffic group {group} was not moved: {error}",
                group = failed.group,
                error = Message::from_parts(why, failed.error_key.clone())
            );
            return Err(Failure::new(
                409,
                "not_moved",
                "The node still owns a traffic group",
                detail,
            ));
        }
    }
    let done = write::commit(call, body(), Vec::new()).await?;
    Ok(done.note(resources::get(call, Kind::Node).await?))
}
