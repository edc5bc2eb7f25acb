//! Keeps the shared tables of scripts, and the bans, the same on all traffic nodes.
//!
//! Each node sends each other one the changes that it has not confirmed, including those that came from a third node. A
//! node that has restarted responds with another table ID, and is sent everything.
//!
//! Invariant: nothing is queued for a node that is down. Its cursor stays where it is.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use ballast_clock::now_ms;
use ballast_model::NodeRole;
use ballast_model::script::{SharedEntries, SharedWrite};
use ballast_raft_store::Store;
use ballast_script::{Record, ScriptStore, SharedTable};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

/// The paths that nodes call on each other, below `/peer/v1/`.
const PUSH: &str = "scripts/push";
pub(super) const LIST: &str = "scripts/list";
pub(super) const WRITE: &str = "scripts/write";

const INTERVAL: Duration = Duration::from_millis(100);
/// How often a node that has everything is asked whether it has restarted.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(2);
/// The records in one message, and the messages for one table before the next table's turn.
const RECORD_MAX_COUNT: usize = 128;
const MESSAGE_MAX_COUNT: usize = 32;

/// The result of a write on one node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stored {
    Yes,
    Full,
    NoTable,
}

/// What another node has confirmed of one table.
#[derive(Default)]
struct Cursor {
    table_id: Option<u64>,
    position: u64,
    confirmed_at: Option<Instant>,
}

pub(crate) fn peer_router() -> Router<Option<Arc<ScriptStore>>> {
    type Node = State<Option<Arc<ScriptStore>>>;
    let list =
        async |State(scripts): Node, Json(query)| Json(list_here(scripts.as_deref(), &query));
    let write =
        async |State(scripts): Node, Json(write)| Json(write_here(scripts.as_deref(), &write));
    Router::new()
        .route(&format!("/{PUSH}"), post(receive))
        .route(&format!("/{LIST}"), post(list))
        .route(&format!("/{WRITE}"), post(write))
}

fn table(scripts: Option<&ScriptStore>, uid: &str) -> Option<Arc<SharedTable>> {
    scripts?.tables().remove(uid)
}

pub(super) fn list_here(
    scripts: Option<&ScriptStore>,
    (uid, prefix): &(String, String),
) -> Option<SharedEntries> {
    Some(table(scripts, uid)?.list(prefix, now_ms()))
}

pub(super) fn write_here(
    scripts: Option<&ScriptStore>,
    (uid, write): &(String, SharedWrite),
) -> Stored {
    let Some(table) = table(scripts, uid) else { return Stored::NoTable };
    match table.set(&write.key, write.value.clone(), write.ttl_s, now_ms()) {
        Ok(()) => Stored::Yes,
        Err(_) => Stored::Full,
    }
}

/// Responds with the ID of this node's table, if it has one.
async fn receive(
    State(scripts): State<Option<Arc<ScriptStore>>>,
    Json((uid, records)): Json<(String, Vec<Record>)>,
) -> Json<Option<u64>> {
    Json(table(scripts.as_deref(), &uid).map(|table| {
        records.into_iter().for_each(|record| table.merge(record, now_ms()));
        table.id()
    }))
}

/// Sends this node's changes to the other traffic nodes, until the future is dropped.
pub(crate) async fn sync_shared_tables(scripts: &ScriptStore, store: &Store) {
    let mut watch = store.watch();
    loop {
        let peers = targets(store);
        // Each peer has its own loop, so that one that is down does not delay the others.
        let sending = async {
            join_all(peers.iter().map(|node_id| send_to(scripts, store, *node_id))).await;
            std::future::pending::<()>().await;
        };
        let changed = async {
            while watch.changed().await.is_ok() {
                if targets(store) != peers {
                    return;
                }
            }
            std::future::pending::<()>().await;
        };
        tokio::select! { () = sending => {}, () = changed => {} }
    }
}

/// The other traffic nodes.
fn targets(store: &Store) -> Vec<u64> {
    let snapshot = store.snapshot();
    let config = &snapshot.state.config;
    let traffic = config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic);
    traffic.map(|node| node.spec.node_id).filter(|id| *id != store.node_id()).collect()
}

async fn send_to(scripts: &ScriptStore, store: &Store, node_id: u64) {
    let mut cursors = BTreeMap::<String, Cursor>::new();
    loop {
        let tables = scripts.tables();
        cursors.retain(|uid, _| tables.contains_key(uid));
        for (uid, table) in &tables {
            let cursor = cursors.entry(uid.clone()).or_default();
            for _ in 0..MESSAGE_MAX_COUNT {
                if !cursor.send(store, node_id, uid, table).await {
                    break;
                }
            }
        }
        // The ban table exists even if nothing uses it.
        let is_idle = tables.len() <= 1 && tables.values().all(|table| table.position() == 0);
        tokio::time::sleep(if is_idle { PROBE_INTERVAL } else { INTERVAL }).await;
    }
}

impl Cursor {
    /// Sends one message if one is due. Returns whether more may be waiting.
    async fn send(&mut self, store: &Store, node_id: u64, uid: &str, table: &SharedTable) -> bool {
        let (records, position) = table.changes(self.position, RECORD_MAX_COUNT);
        let is_recent = self.confirmed_at.is_some_and(|at| at.elapsed() < PROBE_INTERVAL);
        if records.is_empty() && (position == 0 || is_recent) {
            return false;
        }
        let message = (uid, &records);
        let Ok(Some(table_id)) = store.peers().call(node_id, PUSH, &message, TIMEOUT).await else {
            return false;
        };
        let has_restarted = self.table_id.replace(table_id).is_some_and(|old| old != table_id);
        self.position = if has_restarted { 0 } else { position };
        self.confirmed_at = Some(Instant::now());
        has_restarted || records.len() == RECORD_MAX_COUNT
    }
}
