//! Asks the other nodes for purges that this one has missed, and renews the cache's lease while enough of them respond.
//!
//! | Nodes reached, including this one | Stored responses |
//! |---|---|
//! | More than half | Are served |
//! | Half, as in a pair with one node down | Are served. After a restart or a freeze, each is revalidated once |
//! | Fewer | Are revalidated every few seconds |

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::diagnostic::{CacheProblem, short};
use ballast_model::{Config, NodeRole};
use ballast_raft_store::{PeerError, Store};
use ballast_workers::Applied;
use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use crate::journal::{Id, LOCAL, Position};
use crate::node::Node;
use crate::peers::{Health, PEER_SYNC, Synced};

const ROUND_INTERVAL: Duration = Duration::from_secs(1);
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the cache may serve after the start of a successful round, in ms.
const LEASE_MS: u64 = 5_000;
/// How long a start or a stop waits for the disk tier.
const DISK_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Follower {
    node: Arc<Node>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Whether the journal has been read.
    is_ready: bool,
    /// The position when the journal was read. A peer that has never responded is assumed to have no later purge.
    start: Position,
    lease_until_ms: u64,
    trusted_since_ms: u64,
    is_revalidating: bool,
    peers: HashMap<u64, Peer>,
}

#[derive(Default)]
struct Peer {
    position: Position,
    /// `None` if it did not respond in the last round.
    health: Option<Health>,
}

impl Follower {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node, state: Mutex::default() }
    }

    /// Opens the disk tier, and runs until `stop`. `applied` is the progress of the data plane.
    pub(crate) async fn run(
        self: Arc<Self>,
        store: Store,
        applied: Option<watch::Receiver<Applied>>,
        stop: CancellationToken,
    ) {
        stop.run_until_cancelled(self.follow(&store, applied)).await;
        if let Some(cache) = &self.node.cache {
            // No purge reaches this process from here on.
            cache.lease().abandon(now_ms() + LEASE_MS);
        }
        if let Some(disk) = self.node.disk() {
            self.checkpoint(&mut Position::new());
            if timeout(DISK_TIMEOUT, disk.close()).await.is_err() {
                tracing::warn!("the disk cache did not close in time");
            }
            for (cache, request) in disk.open_invalidations() {
                // The journal logs its own errors.
                let _recorded =
                    self.node.blocking(|node| node.issue(LOCAL, vec![cache], request, true)).await;
            }
        }
    }

    /// Returns `None` while this node does not know its own purges yet.
    pub(crate) fn respond(&self, position: &Position) -> Option<Synced> {
        let is_ready = self.state().is_ready;
        is_ready.then(|| Synced {
            health: self.health(),
            delta: self.node.journal().since(position).shared(),
        })
    }

    /// The problems of all traffic nodes, as of the last round.
    pub(crate) fn problems(&self, config: &Config, own_id: u64) -> Vec<CacheProblem> {
        let own = Peer { health: Some(self.health()), position: self.position() };
        let (state, mut problems) = (self.state(), Vec::new());
        for resource in config.nodes.iter().filter(|it| it.spec.role == NodeRole::Traffic) {
            let (id, node) = (resource.spec.node_id, || resource.name.clone());
            let Some(peer) = (id == own_id).then_some(&own).or(state.peers.get(&id)) else {
                continue;
            };
            let lacks = |(&origin, &number)| {
                origin != LOCAL && Id { origin, number }.is_after(&peer.position)
            };
            match &peer.health {
                Some(Health { disk_error, is_revalidating }) => {
                    problems.extend(
                        disk_error
                            .as_deref()
                            .map(|it| CacheProblem::DiskFailing { node: node(), error: short(it) }),
                    );
                    problems.extend(
                        is_revalidating.then(|| CacheProblem::PurgesUnknown { node: node() }),
                    );
                }
                None => problems.extend(
                    own.position
                        .iter()
                        .any(lacks)
                        .then(|| CacheProblem::PurgePending { node: node() }),
                ),
            }
        }
        problems
    }

    async fn follow(&self, store: &Store, applied: Option<watch::Receiver<Applied>>) {
        let is_ready = self.node.blocking(Node::reload).await.is_ok();
        let start = self.position();
        self.state().start = start;
        self.state().is_ready = is_ready;
        if let (Some(cache), Some(disk), Some(mut applied)) =
            (&self.node.cache, self.node.disk(), applied)
        {
            let (index, node) = (store.snapshot().index, Arc::clone(&self.node));
            let _has_stopped = applied.wait_for(|it| it.index >= index).await.map(drop);
            let missed = move |position: &[u8]| {
                node.since(&serde_json::from_slice(position).unwrap_or_default()).purges()
            };
            disk.open(Arc::clone(cache), Box::new(missed));
            // A large directory continues to load while requests are served.
            let _is_loaded = timeout(DISK_TIMEOUT, disk.settle()).await;
        }
        let (mut rounds, mut checkpoint) = (interval(ROUND_INTERVAL), Position::new());
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut index, mut peers, mut is_disk_failing) = (None, Vec::new(), false);
        loop {
            rounds.tick().await;
            let (started_ms, snapshot) = (now_ms(), store.snapshot());
            if index.replace(snapshot.index) != Some(snapshot.index) {
                peers = self.configure(&snapshot.state.config, store.node_id());
            }
            let reached = join_all(peers.iter().map(|id| self.ask(store, *id))).await;
            self.renew(started_ms, &reached);
            self.checkpoint(&mut checkpoint);
            let error = self.health().disk_error;
            match (std::mem::replace(&mut is_disk_failing, error.is_some()), error) {
                (false, Some(error)) => tracing::warn!(error, "the disk cache is failing"),
                (true, None) => tracing::info!("the disk cache has recovered"),
                _ => {}
            }
        }
    }

    /// Returns the nodes to ask. There are none if nothing is cached.
    fn configure(&self, config: &Config, own_id: u64) -> Vec<u64> {
        let caches: HashSet<_> = config.caching_frontends().map(|it| it.key()).collect();
        self.node.journal().retain_caches(|name| caches.contains(name));
        let ids = config.nodes.iter().map(|it| it.spec.node_id);
        let peers: Vec<_> = ids.filter(|id| *id != own_id && !caches.is_empty()).collect();
        self.state().peers.retain(|id, _| peers.contains(id));
        peers
    }

    /// Returns whether this node now has all of the peer's purges.
    async fn ask(&self, store: &Store, id: u64) -> bool {
        let position = self.position();
        let Synced { mut delta, health } = match store
            .peers()
            .call(id, PEER_SYNC, &position, PEER_TIMEOUT)
            .await
        {
            Ok(synced) => synced,
            // An older version keeps no journal.
            Err(PeerError::Refused { status: 404, .. }) => return true,
            Err(_) => {
                let position = self.state().start.clone();
                self.state().peers.entry(id).or_insert(Peer { position, health: None }).health =
                    None;
                return false;
            }
        };
        self.state()
            .peers
            .insert(id, Peer { position: delta.position.clone(), health: Some(health) });
        self.node.journal().retain_new(&mut delta);
        // The purges take effect even if they cannot be recorded.
        delta.is_empty() || self.node.blocking(|node| node.merge(delta)).await.is_ok()
    }

    fn renew(&self, started_ms: u64, reached: &[bool]) {
        let (Some(cache), mut state) = (&self.node.cache, self.state()) else { return };
        let until_ms = if reached.is_empty() { u64::MAX } else { started_ms + LEASE_MS };
        if until_ms <= now_ms() {
            // The process was frozen during this round.
            return;
        }
        let missing_count = reached.iter().filter(|is_reached| !**is_reached).count();
        let has_lapsed = started_ms >= state.lease_until_ms;
        match (2 * missing_count).cmp(&(reached.len() + 1)) {
            Ordering::Less => state.trusted_since_ms = 0,
            Ordering::Equal if has_lapsed => state.trusted_since_ms = started_ms,
            Ordering::Equal => {}
            Ordering::Greater => {
                (state.is_revalidating, state.lease_until_ms) =
                    (has_lapsed, state.lease_until_ms.min(until_ms));
                return cache.lease().abandon(state.lease_until_ms);
            }
        }
        // Without a disk tier, a node that has just started has nothing to revalidate.
        if state.lease_until_ms == 0 && !state.is_revalidating && cache.disk().is_none() {
            state.trusted_since_ms = 0;
        }
        (state.lease_until_ms, state.is_revalidating) = (until_ms, state.trusted_since_ms > 0);
        cache.lease().renew(until_ms, state.trusted_since_ms);
    }

    /// Tells the disk tier which purges have been applied, if there are more than at `last`.
    fn checkpoint(&self, last: &mut Position) {
        let position = self.position();
        if let Some(disk) = self.node.disk().filter(|_| position != *last) {
            disk.checkpoint(serde_json::to_vec(&position).unwrap_or_default());
            *last = position;
        }
    }

    fn health(&self) -> Health {
        Health { disk_error: self.node.disk_error(), is_revalidating: self.state().is_revalidating }
    }

    fn position(&self) -> Position {
        self.node.journal().position.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
