//! Sends purges to the other nodes, and serves their requests.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use ballast_api::peers::gather::gather;
use ballast_filters::PurgeQueue;
use ballast_model::cache::{PurgeReport, PurgeRequest};
use ballast_model::{Message, NodeRole, message};
use ballast_raft_store::Store;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::journal::{Delta, Id, LOCAL, Position, Record};
use crate::node::Node;

/// The paths that nodes call on each other, below `/peer/v1/`.
pub(crate) const PEER_STATS: &str = "cache/stats";
pub(crate) const PEER_SYNC: &str = "cache/sync";
const PEER_PURGE: &str = "cache/purge";
/// Longer than a lease, so that a frozen node cannot serve from its cache after a purge has given up on it.
const PURGE_TIMEOUT: Duration = Duration::from_secs(10);
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(10);
const WITNESS_TIMEOUT: Duration = Duration::from_secs(1);
/// How many `PURGE` requests are forwarded at once.
const CONCURRENT_COUNT: usize = 16;

#[derive(Serialize, Deserialize)]
struct PeerPurge {
    virtual_server: String,
    request: PurgeRequest,
    /// The keys of the virtual server's sites, whose caches are purged too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    sites: Vec<String>,
    /// Outside of `request`, so that an older node removes the responses instead of refusing the purge.
    #[serde(default)]
    soft: bool,
    /// Missing if the sender is an older version, or cannot write its journal.
    id: Option<Id>,
}

/// The response to [`PEER_SYNC`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Synced {
    pub(crate) delta: Delta,
    pub(crate) health: Health,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Health {
    pub(crate) disk_error: Option<String>,
    pub(crate) is_revalidating: bool,
}

pub(crate) fn router(cache: &crate::Cache) -> Router {
    let stats =
        |State(node): State<Arc<Node>>, Json(name): Json<String>| ready(Json(node.stats(&name)));
    let follower = Arc::clone(&cache.follower);
    let sync = move |Json(position): Json<Position>| {
        ready(follower.respond(&position).map(Json).ok_or(StatusCode::SERVICE_UNAVAILABLE))
    };
    Router::new()
        .route(&format!("/{PEER_STATS}"), post(stats))
        .route(&format!("/{PEER_PURGE}"), post(receive))
        .route(&format!("/{PEER_SYNC}"), post(sync))
        .with_state(Arc::clone(&cache.node))
}

/// Purges on all traffic nodes. `is_applied` means that this one has done so. The error names the nodes that did not confirm.
pub(crate) async fn purge(
    node: &Arc<Node>,
    store: &Store,
    mut caches: Vec<String>,
    mut request: PurgeRequest,
    is_applied: bool,
) -> Result<PurgeReport, Message> {
    let not_recorded = |error: std::io::Error| {
        message!(
            "cache.not_recorded",
            "cannot record the purge: {error}",
            error = error.to_string()
        )
    };
    let (origin, copy) = (store.node_id(), (caches.clone(), request.clone()));
    let issued = node.blocking(move |node| node.issue(origin, copy.0, copy.1, is_applied));
    let (id, local) = if let Ok(issued) = timeout(JOURNAL_TIMEOUT, issued).await {
        issued.map(|(id, local)| (Some(id), local)).map_err(not_recorded)?
    } else {
        // It is recorded when the disk recovers, but it must take effect now.
        let copy = (caches.clone(), request.clone());
        node.blocking(move |node| node.apply_unrecorded(&copy.0, &copy.1))
            .await
            .map_err(not_recorded)?;
        (None, Err(std::io::Error::other("the disk of the state directory does not respond")))
    };
    let (virtual_server, soft) =
        (caches.pop().unwrap_or_default(), std::mem::take(&mut request.soft));
    let purge = PeerPurge { virtual_server, request, sites: caches, soft, id };
    let (mut report, mut failed) = (PurgeReport::default(), Vec::new());
    for (node, result) in
        gather(store, (PEER_PURGE, &purge), PURGE_TIMEOUT, local.map_err(not_recorded)).await
    {
        match result {
            Ok(count) => {
                report.purged_count += count;
                report.nodes.insert(node, count);
            }
            Err(why) => failed.push(message!("api.node_error", "node {node}: {why}", node, why)),
        }
    }
    if failed.is_empty() {
        return Ok(report);
    }
    // A witness may be the only node that is reachable when the missing one returns.
    let (snapshot, peers) = (store.snapshot(), store.peers());
    let nodes = snapshot.state.config.nodes.iter().map(|it| &it.spec);
    let witnesses: Vec<_> = nodes
        .filter(|it| it.role == NodeRole::Witness && it.node_id != origin)
        .map(|it| it.node_id)
        .collect();
    let _: Vec<Result<u64, _>> = join_all(
        witnesses.into_iter().map(|id| peers.call(id, PEER_PURGE, &purge, WITNESS_TIMEOUT)),
    )
    .await;
    Err(Message::clauses(failed))
}

/// Records the workers' `PURGE` requests, and sends them to the other nodes.
/// After `stop`, the unfinished ones are left for the new process of a reload.
pub(crate) async fn forward(
    node: Arc<Node>,
    store: Store,
    queue: Arc<PurgeQueue>,
    stop: CancellationToken,
) {
    let send = |_| async {
        while let Some(queued) = stop.run_until_cancelled(queue.next()).await.flatten() {
            let (caches, request, all_nodes) =
                (queued.caches.clone(), queued.request.clone(), queued.all_nodes);
            let outcome = async {
                if all_nodes {
                    purge(&node, &store, caches, request, true)
                        .await
                        .map(|it| it.purged_count)
                        .map_err(|it| it.text)
                } else {
                    let issued =
                        node.blocking(|node| node.issue(LOCAL, caches, request, true).1).await;
                    issued.flatten().map_err(|error| format!("cannot record the purge: {error}"))
                }
            };
            match stop.run_until_cancelled(outcome).await {
                // The client may have left.
                Some(outcome) => drop(queued.result.send(outcome)),
                None => queue.put_back(queued),
            }
        }
    };
    queue.set_handing_over(false);
    join_all((0..CONCURRENT_COUNT).map(send)).await;
    queue.set_handing_over(true);
}

async fn receive(
    State(node): State<Arc<Node>>,
    Json(purge): Json<PeerPurge>,
) -> Result<Json<u64>, StatusCode> {
    let PeerPurge { virtual_server, mut request, sites: mut caches, soft, id } = purge;
    request.soft = soft;
    caches.push(virtual_server);
    let applied = node.blocking(move |node| match id {
        Some(id) => {
            node.merge(Delta { records: vec![Record { id, caches, request }], ..Delta::default() })
        }
        None => node.issue(LOCAL, caches, request, false).1,
    });
    applied.await.flatten().map(Json).map_err(|_| StatusCode::INSUFFICIENT_STORAGE)
}
