//! Collects a pool's recordings from all traffic nodes, and puts them on this node's clock.
//!
//! Invariant: the merged recording starts where every node's is complete, because members serve all nodes at once.

use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use ballast_api::context::app::App;
use ballast_balance::{PoolMap, Timing};
use ballast_model::{Config, NodeRole, PoolSpec};
use ballast_raft_store::Store;
use ballast_twin::{Recording, Row, Setup};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::Autopilot;

/// The paths that nodes call on each other, below `/peer/v1/`.
const PEER_CLOCK: &str = "twin/clock";
const PEER_RECORDING: &str = "twin/recording";
const CLOCK_TIMEOUT: Duration = Duration::from_secs(2);
const RECORDING_TIMEOUT: Duration = Duration::from_secs(5);
/// Clock readings per node. The one with the shortest round trip counts.
const CLOCK_READING_COUNT: usize = 4;
/// A row between nodes: the worker, and the three words of a [`Timing`].
const ROW_BYTES: usize = 2 + 3 * 8;

/// This node's pools. None on a witness.
type Pools = Option<watch::Receiver<PoolMap>>;

/// A pool and its traffic on all nodes.
pub(super) struct Gathered {
    pub(super) setup: Setup,
    /// Has no rows unless they were asked for.
    pub(super) recording: Recording,
    pub(super) is_recording: bool,
    /// When the pool's configuration last changed, in µs since the Unix epoch.
    pub(super) changed_at_us: u64,
    /// Requests per second since the time that was asked for.
    pub(super) rate_per_s: f64,
    /// Requests that are in flight or queued.
    pub(super) open_count: usize,
    pub(super) missing_nodes: Vec<String>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Query {
    pool: String,
    /// By the clock of the node that is asked.
    since_us: u64,
    with_rows: bool,
}

#[derive(Serialize, Deserialize)]
struct NodeRecording {
    setup: Setup,
    stable_since_us: u64,
    complete_since_us: u64,
    request_count: usize,
    open_count: usize,
    /// Base64.
    rows: String,
}

pub(super) fn peer_router() -> Router<Pools> {
    Router::new()
        .route(&format!("/{PEER_CLOCK}"), post(async || Json(now_us())))
        .route(&format!("/{PEER_RECORDING}"), post(peer_recording))
}

pub(super) fn now_us() -> u64 {
    ballast_clock::since_epoch().as_micros() as u64
}

/// The pool's attempts from `since_us` on. None if no traffic node that has the pool responds.
pub(super) async fn gather(
    app: &App,
    pool: &str,
    since_us: u64,
    with_rows: bool,
) -> Option<Gathered> {
    let snapshot = app.snapshot();
    let config = &snapshot.state.config;
    let (resource, query) =
        (config.pools.get(pool)?, Query { pool: pool.to_owned(), since_us, with_rows });
    let nodes: Vec<_> =
        config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic).collect();
    let responses =
        join_all(nodes.iter().map(|node| fetch(app, node.spec.node_id, query.clone()))).await;
    let missing = nodes.iter().zip(&responses).filter(|(_, response)| response.is_none());
    let missing_nodes = missing.map(|(node, _)| node.name.clone()).collect();
    let responses: Vec<_> = responses.into_iter().flatten().collect();
    let (busiest, offset_us) = responses.iter().max_by_key(|(it, _)| it.request_count)?;
    let local = |time_us: u64, offset_us: &i64| time_us.saturating_add_signed(-offset_us);
    let setup = with_timeouts(busiest.setup.clone(), config, pool, &resource.spec);
    let stable_since_us =
        local(busiest.stable_since_us, offset_us).max(resource.updated_at_ms * 1_000);
    let starts_us =
        || responses.iter().map(|(it, offset_us)| local(it.complete_since_us, offset_us));
    let rates = responses.iter().zip(starts_us()).map(|((it, _), start_us)| {
        it.request_count as f64 * 1e6 / now_us().saturating_sub(start_us).max(1) as f64
    });
    let (rate_per_s, start_us) = (rates.sum(), starts_us().max().unwrap_or(0));
    let open_count = responses.iter().map(|(it, _)| it.open_count).sum();
    let merge = move || {
        let mut rows = Vec::new();
        for ((response, offset_us), node) in responses.iter().zip(0..) {
            let bytes = STANDARD.decode(&response.rows).unwrap_or_default();
            rows.extend(bytes.as_chunks::<ROW_BYTES>().0.iter().map(|row| {
                let words = row[2..].as_chunks::<8>().0;
                let mut timing =
                    Timing::from_words(std::array::from_fn(|at| u64::from_le_bytes(words[at])));
                timing.start_us = local(timing.start_us, offset_us);
                Row { node, worker: u16::from_le_bytes([row[0], row[1]]), timing }
            }));
        }
        rows.retain(|row| row.timing.start_us >= start_us);
        Recording::new(rows, stable_since_us)
    };
    let recording = tokio::task::spawn_blocking(merge).await.ok()?;
    Some(Gathered {
        setup,
        recording,
        is_recording: resource.spec.record_timings,
        changed_at_us: resource.updated_at_ms * 1_000,
        rate_per_s,
        open_count,
        missing_nodes,
    })
}

/// Adds what virtual servers and monitors say about the pool.
fn with_timeouts(setup: Setup, config: &Config, name: &str, pool: &PoolSpec) -> Setup {
    let servers =
        config.virtual_servers.iter().filter(|it| it.spec.enabled && it.spec.protocol.is_http());
    let servers = servers.filter(|it| {
        it.spec.pool == name
            || config.sites_on(&it.name).any(|site| {
                let named = ballast_model::Spec::references(&site.spec);
                named
                    .iter()
                    .any(|it| it.target.kind == ballast_model::Kind::Pool && it.target.name == name)
            })
            || (!it.spec.policies.is_empty() && config.pools_behind(&it.spec).contains(name))
    });
    // The shortest would cut off responses that other virtual servers have recorded.
    let response_timeout_ms = servers
        .map(|it| it.spec.http.response_timeout_ms)
        .max()
        .unwrap_or(setup.response_timeout_ms);
    let monitors =
        pool.monitors.iter().filter_map(|name| config.monitors.get(name)).map(|it| &it.spec);
    let detections = monitors.map(|it| {
        it.interval_ms / 2
            + u64::from(it.fall.saturating_sub(1))
                * it.transition_interval_ms.unwrap_or(it.interval_ms)
    });
    Setup { response_timeout_ms, detection_ms: detections.min(), ..setup }
}

/// A node's recording, and how far its clock is ahead of this node's, in µs.
async fn fetch(app: &App, node_id: u64, mut query: Query) -> Option<(NodeRecording, i64)> {
    if node_id == app.store.node_id() {
        return Some((read(Autopilot::of(app).pools.clone(), query).await?, 0));
    }
    let offset_us = clock_offset_us(&app.store, node_id).await?;
    query.since_us = query.since_us.saturating_add_signed(offset_us);
    Some((
        app.store.peers().call(node_id, PEER_RECORDING, &query, RECORDING_TIMEOUT).await.ok()?,
        offset_us,
    ))
}

async fn clock_offset_us(store: &Store, node_id: u64) -> Option<i64> {
    let mut readings = Vec::new();
    for _ in 0..CLOCK_READING_COUNT {
        let before_us = now_us();
        let other_us: u64 =
            store.peers().call(node_id, PEER_CLOCK, &(), CLOCK_TIMEOUT).await.ok()?;
        let error_us = now_us().saturating_sub(before_us) / 2;
        readings.push((error_us, (other_us as i64).saturating_sub((before_us + error_us) as i64)));
    }
    // Synchronized clocks agree better than this can measure.
    readings.into_iter().min().map(
        |(error_us, offset_us)| if offset_us.unsigned_abs() <= error_us { 0 } else { offset_us },
    )
}

async fn peer_recording(
    State(pools): State<Pools>,
    Json(query): Json<Query>,
) -> Result<Json<NodeRecording>, StatusCode> {
    read(pools, query).await.map(Json).ok_or(StatusCode::NOT_FOUND)
}

async fn read(pools: Pools, query: Query) -> Option<NodeRecording> {
    let pool = pools?.borrow().get(&query.pool).cloned()?;
    let copy = move || {
        let recorder = pool.recorder().filter(|_| pool.spec().record_timings);
        let (timings, complete_since_us) =
            recorder.map(|it| it.timings(query.since_us)).unwrap_or_default();
        // A node that has restarted lacks its earlier traffic, unless it is a standby that has none.
        let since_us = recorder.filter(|_| !timings.is_empty()).map_or(0, |it| it.since_us);
        let in_flight: u64 =
            pool.members().iter().map(|member| member.state.traffic.in_flight()).sum();
        let ended_count = timings.iter().filter(|(_, timing)| !timing.is_retry).count();
        let mut bytes = Vec::new();
        for (worker, timing) in timings.iter().filter(|_| query.with_rows) {
            bytes.extend_from_slice(&(*worker as u16).to_le_bytes());
            bytes.extend_from_slice(timing.to_words().map(u64::to_le_bytes).as_flattened());
        }
        let changes_ms = pool.members().iter().map(|member| member.state.health.report().since_ms);
        NodeRecording {
            setup: Setup::of(&pool),
            stable_since_us: changes_ms.max().unwrap_or(0) * 1_000,
            complete_since_us: complete_since_us.max(since_us),
            request_count: ended_count,
            open_count: in_flight as usize + pool.queue().waiting_count(),
            rows: STANDARD.encode(bytes),
        }
    };
    tokio::task::spawn_blocking(copy).await.ok()
}
