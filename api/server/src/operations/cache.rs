//! A virtual server's cache on all traffic nodes: statistics and purging.
//!
//! Invariant: a purge succeeds only if every traffic node has completed it. It needs no quorum.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::routing::post;
use axum::{Json, Router};
use ballast_model::cache::{CacheReport, CacheStats, PurgeReport, PurgeRequest};
use ballast_model::{FieldErrors, Kind, Message, Role, message};
use ballast_raft_store::Store;
use serde::{Deserialize, Serialize};

use crate::base::constants::NOTE;
use crate::base::failure::{self, Answer, Failure};
use crate::base::node::NodeView;
use crate::base::schema::schema;
use crate::context::accesses;
use crate::context::call::Call;
use crate::context::route::{Access, Route};
use crate::peers::gather::gather;

/// The paths that nodes call on each other, below `/peer/v1/`.
const PEER_STATS: &str = "cache/stats";
const PEER_PURGE: &str = "cache/purge";
const STATS_TIMEOUT: Duration = Duration::from_secs(2);
const PURGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest purge request, in bytes.
const BODY_MAX_BYTES: usize = 256 * 1024;
/// How much of a URL or tag the audit trail keeps, in characters.
const SUBJECT_MAX_CHARS: usize = 160;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct PeerPurge {
    virtual_server: String,
    request: PurgeRequest,
}

pub(crate) fn routes() -> Vec<Route> {
    let path = "/api/v1/virtual-servers/{name}/cache";
    let (viewer, operator) = (Access::AtLeast(Role::Viewer), Access::AtLeast(Role::Operator));
    vec![
        Route::new(Method::GET, path, viewer, async |call| stats(&call).await)
            .described("read_cache", "Returns a virtual server's cache statistics from each node")
            .for_limited()
            .answers("200", "The statistics", schema("CacheReport")),
        Route::new(Method::POST, &format!("{path}/purge"), operator, async |call| {
            purge(&call).await
        })
        .described(
            "purge_cache",
            "Removes responses from a virtual server's cache on all nodes; fails with \
                 purge_incomplete if a node does not confirm",
        )
        .for_limited()
        .with_parameters(NOTE)
        .reads(BODY_MAX_BYTES)
        .takes(schema("PurgeRequest"))
        .answers("200", "The number of removed responses", schema("PurgeReport")),
    ]
}

pub(crate) fn peer_router() -> Router<Arc<dyn NodeView>> {
    Router::new()
        .route(&format!("/{PEER_STATS}"), post(peer_stats))
        .route(&format!("/{PEER_PURGE}"), post(peer_purge))
}

async fn stats(call: &Call) -> Answer {
    let name = call.name();
    if call.snapshot().state.config.virtual_servers.get(name).is_none() {
        return Err(Failure::missing(Kind::VirtualServer, name));
    }
    let mut report = CacheReport::default();
    let snapshot = call.app.snapshot();
    report.is_configured =
        snapshot.state.config.caching_virtual_servers().any(|it| it.name == name);
    let local = Ok(call.app.node.cache_stats(name));
    for (node, result) in gather(&call.app.store, (PEER_STATS, &name), STATS_TIMEOUT, local).await {
        match result {
            Ok(stats) => drop(report.nodes.insert(node, stats)),
            Err(why) => drop(report.unreachable.insert(node, why.text)),
        }
    }
    failure::json(StatusCode::OK, &report)
}

async fn purge(call: &Call) -> Answer {
    let (snapshot, name) = (call.snapshot(), call.name());
    let server = snapshot.state.config.virtual_servers.get(name);
    if !server.is_some_and(|server| call.scope().owns(&server.labels)) {
        return Err(Failure::missing(Kind::VirtualServer, name));
    }
    let request: PurgeRequest = call.json()?;
    let mut errors = FieldErrors::default();
    request.validate(&mut errors);
    if !errors.is_empty() {
        return Err(Failure::invalid(errors));
    }
    if !call.app.snapshot().state.config.caching_virtual_servers().any(|it| it.name == name) {
        let detail = message!(
            "cache.not_configured",
            "virtual server {name} has no cache filter, so there is nothing to purge",
            name
        );
        return Err(Failure::new(409, "cache_not_configured", "No cache", detail));
    }
    // Recorded first, so that a caller cannot avoid the audit trail by disconnecting.
    accesses::purged(call, &accesses::with_note(call, subject(name, &request))?).await;
    let purge = PeerPurge { virtual_server: name.to_owned(), request };
    let local = purge_here(Arc::clone(&call.app.node), purge.clone()).await;
    let local = local.ok_or_else(|| message!("cache.node_failed", "internal error"));
    let (mut report, mut failed) = (PurgeReport::default(), Vec::new());
    for (node, result) in gather(&call.app.store, (PEER_PURGE, &purge), PURGE_TIMEOUT, local).await
    {
        match result {
            Ok(count) => {
                report.purged_count += count;
                report.nodes.insert(node, count);
            }
            Err(why) => failed.push(message!("api.node_error", "node {node}: {why}", node, why)),
        }
    }
    if !failed.is_empty() {
        let detail = message!(
            "cache.purge_incomplete",
            "some nodes may still serve the old responses ({nodes}); the others have purged them. \
             Repeat the purge when all nodes are available",
            nodes = Message::clauses(failed)
        );
        return Err(Failure::new(409, "purge_incomplete", "Purge incomplete", detail));
    }
    failure::json(StatusCode::OK, &report)
}

/// Purges on all traffic nodes except this one, and returns the number of responses that they removed.
///
/// # Errors
/// Names the nodes that did not confirm.
pub async fn purge_on_peers(
    store: &Store,
    virtual_server: String,
    request: PurgeRequest,
) -> Result<u64, String> {
    let purge = PeerPurge { virtual_server, request };
    let (mut count, mut failed) = (0, Vec::new());
    for (node, result) in gather(store, (PEER_PURGE, &purge), PURGE_TIMEOUT, Ok(0_u64)).await {
        match result {
            Ok(purged_count) => count += purged_count,
            Err(why) => failed.push(format!("node {node}: {}", why.text)),
        }
    }
    if failed.is_empty() { Ok(count) } else { Err(failed.join("; ")) }
}

/// Describes a purge for the audit trail. Queries are left out, because they can contain secrets.
fn subject(virtual_server: &str, request: &PurgeRequest) -> String {
    let lists = [("url", &request.urls), ("prefix", &request.prefixes), ("tag", &request.tags)];
    let mut all = lists.iter().flat_map(|(kind, list)| list.iter().map(move |it| (kind, it)));
    let Some((kind, first)) = all.next() else { return format!("{virtual_server} all") };
    let first: String = first.chars().take_while(|c| *c != '?').take(SUBJECT_MAX_CHARS).collect();
    match all.count() {
        0 => format!("{virtual_server} {kind} {first}"),
        more => format!("{virtual_server} {kind} {first} and {more} more"),
    }
}

async fn purge_here(node: Arc<dyn NodeView>, purge: PeerPurge) -> Option<u64> {
    let run = move || node.purge_cache(&purge.virtual_server, &purge.request);
    tokio::task::spawn_blocking(run).await.ok()
}

async fn peer_stats(
    State(node): State<Arc<dyn NodeView>>,
    Json(virtual_server): Json<String>,
) -> Json<CacheStats> {
    Json(node.cache_stats(&virtual_server))
}

async fn peer_purge(
    State(node): State<Arc<dyn NodeView>>,
    Json(purge): Json<PeerPurge>,
) -> Result<Json<u64>, StatusCode> {
    purge_here(node, purge).await.map(Json).ok_or(StatusCode::INTERNAL_SERVER_ERROR)
}
