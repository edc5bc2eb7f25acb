//! What traffic nodes tell each other while they serve: which member each client belongs to, what rate limits have let
//! through, and which flows the kernel forwards. Over the cluster's own mTLS, off the path of requests.
//!
//! ```text
//!  persistence tables ─ take_changes ─┐                      ┌─ merge  ─► persistence tables
//!                     ─ dump ─────────┤ Outbox ═ mTLS ═► Inbox ┤
//!  rate limits        ─ publish ──────┤ per node             ├─ absorb ─► rate limits
//!                     ─ dump ─────────┤                      ├─ merge  ─►
//!  flows (`Flows`)    ─ next ─────────┘                      └─ take_in ─► flows
//! ```
//! Every [`INTERVAL`] each node sends each other one what is new, and waits for the answer before it
//! sends more. A node that has just started, or to which something was lost, is sent everything, in
//! parts. Tables end up the same on all nodes because of two entries for a client the one with the
//! higher version stands, whoever tells of it, in whatever order and however often. What limits have
//! let through counts once: messages are numbered. A node that missed some of it is told what keys owe by
//! all that was let through, of which the higher stands as well. When a node is gone, those that are left
//! send each other everything: it may have told some of them more than others.
//!
//! A process that succeeds another on the same node gets all of it in a [parcel](Share::pack), and sends the other
//! nodes everything: the one before had no time to tell them of its last clients.
//!
//! Before traffic moves to another node on purpose, what that one has yet to hear is told at once ([`Share::settle`]).
//!
//! Invariant: requests wait for none of this; what is kept for a node that can't be reached is
//! bounded, and what that costs is counted. A node that hears nothing from others serves with what it
//! knows, and limits alone.

#![forbid(unsafe_code)]

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Extension, Router};
use ballast_balance::{PersistenceTable, PoolMap};
use ballast_clock::now_ms;
use ballast_policy::limiter::Consumption;
use ballast_raft_store::{Caller, Store};
use bytes::Bytes;
use tokio::sync::{Notify, oneshot, watch};
use tokio_util::sync::CancellationToken;

mod exchange;
mod flows;
mod inbox;
mod outbox;
mod outboxes;
mod parcel;
mod wire;

pub use flows::Flows;
use inbox::Inbox;
pub use parcel::{PARCEL_MAX_BYTES, ParcelError, UnpackedCounts};
use wire::{Answer, MESSAGE_MAX_BYTES, Message};
pub use wire::{FLOWS_MAX_BYTES, WireError};

/// Time between two messages to a node while there is something to tell.
pub const INTERVAL: Duration = Duration::from_millis(100);
/// Path below `/peer/v1/`.
const PUSH: &str = "share/v1/push";

/// The rate limits of a node, as they are told of.
pub trait Limits: Send + Sync {
    /// How many requests were let through so far: while that stays, there is nothing to tell.
    fn passed_count(&self) -> u64;

    /// See [`SharedLimiter::publish`](ballast_policy::SharedLimiter::publish).
    fn publish(&self, from: usize, max_count: usize, out: &mut Vec<Consumption>) -> usize;

    /// See [`SharedLimiter::dump`](ballast_policy::SharedLimiter::dump).
    fn dump(&self, from: usize, max_count: usize, out: &mut Vec<Consumption>) -> usize;

    /// See [`SharedLimiter::absorb`](ballast_policy::SharedLimiter::absorb).
    fn absorb(&self, consumption: &Consumption);

    /// See [`SharedLimiter::merge`](ballast_policy::SharedLimiter::merge).
    fn merge(&self, owed: &Consumption);
}

/// See the module. Cloning is cheap.
#[derive(Clone)]
pub struct Share(Arc<Inner>);

impl fmt::Debug for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Share")
    }
}

struct Inner {
    /// Differs between any two processes.
    boot: u64,
    /// How often it began to tell others.
    run_count: AtomicU64,
    limits: Arc<dyn Limits>,
    flows: Option<Arc<dyn Flows>>,
    pools: watch::Receiver<PoolMap>,
    tables: Mutex<Tables>,
    inbox: Mutex<Inbox>,
    received: Received,
    /// None before the other nodes were looked up for the first time.
    peers: Mutex<Option<Vec<PeerCounts>>>,
    /// Who waits until the other nodes know what is known here.
    settling: Mutex<Vec<oneshot::Sender<()>>>,
    is_settling: Notify,
    /// A process that this one succeeds has told of clients that other nodes may not have heard of.
    has_inherited: AtomicBool,
}

/// The tables of pools by uid, and what they were found in.
#[derive(Default)]
struct Tables {
    source: PoolMap,
    by_uid: HashMap<String, Arc<PersistenceTable>>,
}

#[derive(Default)]
struct Received {
    messages: AtomicU64,
    records: AtomicU64,
    news: AtomicU64,
    consumptions: AtomicU64,
    refused: AtomicU64,
    unknown: AtomicU64,
}

/// What has come from other nodes since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReceivedCounts {
    /// Messages.
    pub message_count: u64,
    /// Entries of persistence tables in them.
    pub record_count: u64,
    /// Those among them that were news.
    pub news_count: u64,
    /// Keys of rate limits that others have let requests through for.
    pub consumption_count: u64,
    /// Messages that could not be understood.
    pub refused_count: u64,
    /// Entries for pools that are not known here.
    pub unknown_count: u64,
}

/// How another node is told.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerCounts {
    /// Its number.
    pub node_id: u64,
    /// Its name.
    pub node: String,
    /// Whether it has answered since the start, or failed to.
    pub is_asked: bool,
    /// Whether it answered the last message.
    pub is_reachable: bool,
    /// Whether its version tells of flows.
    pub tells_flows: bool,
    /// How long it has not known of something that this node knows, in ms; 0 where it knows all.
    pub lag_ms: u64,
    /// Entries and keys that wait for it.
    pub pending_count: u64,
    /// Messages that it answered.
    pub message_count: u64,
    /// Entries in them.
    pub record_count: u64,
    /// Entries and keys that were dropped because too many waited, or for too long.
    pub dropped_count: u64,
    /// Times that it was sent everything.
    pub full_count: u64,
}

impl Share {
    /// Shares the tables of these pools, those limits and flows. `boot` is a random number.
    pub fn new(
        boot: u64,
        pools: watch::Receiver<PoolMap>,
        limits: Arc<dyn Limits>,
        flows: Option<Arc<dyn Flows>>,
    ) -> Self {
        Self(Arc::new(Inner {
            boot,
            run_count: AtomicU64::new(0),
            limits,
            flows,
            pools,
            tables: Mutex::default(),
            inbox: Mutex::default(),
            received: Received::default(),
            peers: Mutex::default(),
            settling: Mutex::default(),
            is_settling: Notify::new(),
            has_inherited: AtomicBool::new(false),
        }))
    }

    /// What other nodes call, below `/peer/v1`.
    pub fn peer_router(&self) -> Router {
        Router::new()
            .route(&format!("/{PUSH}"), post(receive))
            .layer(DefaultBodyLimit::max(MESSAGE_MAX_BYTES + FLOWS_MAX_BYTES))
            .with_state(Arc::clone(&self.0))
    }

    /// Tells the other traffic nodes, until `stop`; may be called again then.
    pub async fn run(self, store: Store, stop: CancellationToken) {
        exchange::run(&self.0, &store, &stop).await;
    }

    /// Tells the other nodes at once what they have yet to hear, and for some seconds more often than otherwise, because
    /// traffic is about to move to one of them. Returns when those that answer know it, or after `limit`.
    pub async fn settle(&self, limit: Duration) {
        if tokio::time::timeout(limit, self.start_settling()).await.is_err() {
            tracing::debug!("timed out sending the final persistence and flow updates to peers");
        }
    }

    /// The same without waiting.
    pub fn hurry(&self) {
        drop(self.start_settling());
    }

    fn start_settling(&self) -> oneshot::Receiver<()> {
        let (done, settled) = oneshot::channel();
        let mut settling = self.0.settling.lock().unwrap_or_else(PoisonError::into_inner);
        // Those that waited too long have gone.
        settling.retain(|waiting| !waiting.is_closed());
        settling.push(done);
        self.0.is_settling.notify_one();
        settled
    }

    /// What has come from other nodes.
    pub fn received(&self) -> ReceivedCounts {
        let received = &self.0.received;
        ReceivedCounts {
            message_count: received.messages.load(Relaxed),
            record_count: received.records.load(Relaxed),
            news_count: received.news.load(Relaxed),
            consumption_count: received.consumptions.load(Relaxed),
            refused_count: received.refused.load(Relaxed),
            unknown_count: received.unknown.load(Relaxed),
        }
    }

    /// How the other traffic nodes are told; none before they were looked up for the first time.
    pub fn peers(&self) -> Option<Vec<PeerCounts>> {
        self.0.peers.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Takes a message of another node in.
async fn receive(
    State(inner): State<Arc<Inner>>,
    Extension(caller): Extension<Caller>,
    body: Bytes,
) -> Result<Vec<u8>, (StatusCode, String)> {
    let refused = |why: &dyn fmt::Display| {
        inner.received.refused.fetch_add(1, Relaxed);
        (StatusCode::BAD_REQUEST, why.to_string())
    };
    let node_id = caller.node_id().ok_or_else(|| refused(&"the sender is not a cluster node"))?;
    let (message, told) = Message::decode_with(&body).map_err(|error| refused(&error))?;
    let mut answer = inner.take_in(node_id, &message, now_ms());
    if let Some(flows) = &inner.flows {
        if !told.is_empty() {
            let told = body.slice_ref(told);
            flows::take_in(Arc::clone(flows), node_id, inner.boot, told).await;
        }
        answer.takes_flows = true;
        answer.wants_flows = flows.needs_resync_from(node_id);
    }
    Ok(answer.encode())
}

impl Inner {
    fn take_in(&self, node_id: u64, message: &Message, now_ms: u64) -> Answer {
        let received = &self.received;
        received.messages.fetch_add(1, Relaxed);
        let mut has_news = !message.consumptions.is_empty();
        for section in &message.sections {
            received.records.fetch_add(section.records.len() as u64, Relaxed);
            let Some(table) = self.table(&section.pool_uid) else {
                // The configuration that makes the pool is on its way, or the one that deletes it.
                received.unknown.fetch_add(section.records.len() as u64, Relaxed);
                self.inbox().lack(node_id, &section.pool_uid);
                continue;
            };
            let news = section.records.iter().filter(|record| table.merge(record, now_ms)).count();
            received.news.fetch_add(news as u64, Relaxed);
            has_news |= news > 0;
        }
        let mut inbox = self.inbox();
        if has_news {
            inbox.note_news(node_id);
        }
        let is_known = inbox.knows(node_id);
        if inbox.is_new(node_id, message.boot, message.number) {
            // What was let through before this process was heard of is in what keys owe, which any node may
            // have told already.
            if is_known {
                received.consumptions.fetch_add(message.consumptions.len() as u64, Relaxed);
                message.consumptions.iter().for_each(|told| self.limits.absorb(told));
            }
            message.owed.iter().for_each(|owed| self.limits.merge(owed));
        }
        let wants_all = inbox.wants_all(node_id, |pool_uid| self.table(pool_uid).is_some());
        Answer { boot: self.boot, wants_all, ..Answer::default() }
    }

    fn inbox(&self) -> MutexGuard<'_, Inbox> {
        self.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn table(&self, pool_uid: &str) -> Option<Arc<PersistenceTable>> {
        let present = Arc::clone(&self.pools.borrow());
        let mut tables = self.tables.lock().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(&tables.source, &present) {
            let by_uid = present
                .values()
                .map(|pool| (pool.uid().to_owned(), Arc::clone(pool.persistence_table())));
            tables.by_uid = by_uid.collect();
            tables.source = present;
        }
        tables.by_uid.get(pool_uid).cloned()
    }
}

/// Milliseconds since `start`.
fn since_ms(start: Instant) -> u64 {
    u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
