//! Calls a procedure on every traffic node.

use std::time::Duration;

use ballast_model::{Message, NodeRole, message};
use ballast_raft_store::{PeerError, Store};
use futures_util::future::join_all;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Each traffic node's name and response. `local` is this node's.
pub async fn gather<T: Clone + DeserializeOwned>(
    store: &Store,
    (path, request): (&str, &impl Serialize),
    timeout: Duration,
    local: Result<T, Message>,
) -> Vec<(String, Result<T, Message>)> {
    let (snapshot, local) = (store.snapshot(), &local);
    let mut calls = Vec::new();
    for node in snapshot.state.config.nodes.iter() {
        let (id, name) = (node.spec.node_id, node.name.clone());
        if node.spec.role == NodeRole::Traffic {
            calls.push(async move {
                if id == store.node_id() {
                    return (name, local.clone());
                }
                let response = store.peers().call(id, path, request, timeout).await;
                (name, response.map_err(|error| reason(&error)))
            });
        }
    }
    join_all(calls).await
}

/// `GET /status` has the details of a node that is down.
pub(crate) fn reason(error: &PeerError) -> Message {
    match error {
        PeerError::Refused { status: 404, .. } => {
            message!("cache.node_too_old", "runs an older version")
        }
        PeerError::Refused { status: 507, .. } => {
            message!("cache.node_cannot_write", "cannot write to its state directory")
        }
        PeerError::Refused { .. } | PeerError::Format { .. } => {
            message!("cache.node_failed", "internal error")
        }
        _ => message!("cache.node_unreachable", "did not respond"),
    }
}
