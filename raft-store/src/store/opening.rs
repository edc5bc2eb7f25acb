//! Opening a store: check the disk, start Raft, listen, commit the first command.
//!
//! Invariant: a store that is damaged, or that lost what it had acknowledged, is set aside with its
//! identity before anything is sent to anybody.

use std::path::Path;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use ballast_model::{Command, Outcome, Rejection};
use openraft::storage::RaftLogStorage;
use openraft::{BasicNode, Config, SnapshotPolicy as RaftSnapshotPolicy};
use tokio::net::TcpListener;
use tokio::sync::{RwLock, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::contact::Contact;
use super::pending::{Pending, voiding};
use super::provisional::Deadlines;
use super::{
    ELECTION_TIMEOUT_MAX, ELECTION_TIMEOUT_MIN, HEARTBEAT_INTERVAL, Inner, Listen, OpenError,
    ProposeError, SnapshotPolicy, Store, StoreConfig, forwarding,
};
use crate::identity::{self, Identity, IdentityError};
use crate::raft::Raft;
use crate::recovery::apply_whole_log;
use crate::storage::log::SharedSizes;
use crate::storage::scratch::{self, Scratch};
use crate::storage::{self, Opened, SEQUENCE_FILE, STORE_DIR, StorageError, sled_backend};
use crate::transport::client::Peers;
use crate::transport::network::Network;
use crate::transport::server::Server;
use crate::transport::{SNAPSHOT_CHUNK_BYTES, tls};

/// How long to send one chunk of a snapshot, and to install it after the last.
const SNAPSHOT_CHUNK_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the first command may take.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(30);
/// Entries in one message to a follower.
const APPEND_MAX_COUNT: u64 = 300;
/// Joins that are decided at the same time.
const JOIN_MAX_COUNT: usize = 4;

pub(super) async fn open(config: StoreConfig, peer_routes: Router) -> Result<Store, OpenError> {
    let StoreConfig { identity, state_dir, listen, snapshots } = config;
    if identity.is_dropped() {
        return Err(OpenError::Dropped);
    }
    if identity.is_removed() {
        return Err(OpenError::Removed);
    }
    let listener = bind(listen)?;
    let listen_address = listener.local_addr().map_err(|source| OpenError::Listen {
        address: "the provided socket".to_owned(),
        source,
    })?;
    let server_tls = tls::server_config(&identity)?;
    let contact = Arc::new(Contact::default());
    let peers = Peers::new(&identity, Arc::clone(&contact))?;
    let (mut opened, unwritable) = open_storage(&state_dir, identity.is_unopened()).await?;
    identity.mark_opened()?;
    let published = opened.machine.published().clone();
    let log_state = opened.log.get_log_state().await.map_err(|e| OpenError::Raft(e.to_string()))?;
    let log_index = log_state.last_log_id.map_or(0, |last| last.index);
    let lays_down = opened.log.lay_down_lead(identity.node_id()).await;
    lays_down.map_err(|e| OpenError::Raft(e.to_string()))?;
    if unwritable.is_some() {
        // The commit index is written lazily, so the disk may have refused it for entries that this node has served.
        let applied = apply_whole_log(&mut opened.log, &mut opened.machine).await;
        applied.map_err(OpenError::Storage)?;
    }
    let sizes = opened.log.sizes();
    let flushes = opened.log.flushes();
    let storage = unwritable.is_none().then(|| (opened.log.clone(), opened.machine.clone()));
    let raft = Raft::new(
        identity.node_id(),
        raft_config(&identity, snapshots)?,
        Network { peers: peers.clone(), flushes: flushes.clone() },
        opened.log,
        opened.machine,
    )
    .await
    .map_err(|e| OpenError::Raft(e.to_string()))?;
    if unwritable.is_some() {
        // Before it hears from any node: what it writes to the copy is not durable.
        raft.shutdown().await.map_err(|e| OpenError::Raft(e.to_string()))?;
    }
    let state = &published.overlay.committed().state;
    published.overlay.set_pending(voiding::read(&state_dir, state, identity.node_id(), log_index));
    let (forwarding, queued) = forwarding::queue();
    let store = Store(Arc::new(Inner {
        identity,
        raft,
        peers,
        published,
        contact,
        listen_address,
        joins: Semaphore::new(JOIN_MAX_COUNT),
        log_ends: Mutex::default(),
        deadlines: Deadlines::default(),
        writing_bytes: AtomicUsize::new(0),
        forwarding,
        state_dir,
        unwritable: unwritable.map(|(why, _copy)| why),
        flushes,
        disk_space: Mutex::default(),
        reports: Mutex::default(),
        pending: Pending::default(),
        dropping: tokio::sync::Mutex::default(),
        fence: RwLock::default(),
        storage: Mutex::new(storage),
        stop: CancellationToken::new(),
        tasks: TaskTracker::new(),
        writer_thread: Mutex::new(Some(opened.writer_thread)),
    }));
    let server = Server {
        tls: server_tls,
        cluster_uid: store.identity().cluster_uid().to_owned(),
        router: store.router(peer_routes),
        tasks: store.0.tasks.clone(),
        stop: store.0.stop.clone(),
    };
    store.0.tasks.spawn(server.run(listener));
    store.0.tasks.spawn(store.clone().forward_queued(queued));
    store.learn_nodes();
    store.look_for_original().await;
    if let Some(why) = store.0.contact.starts.why_copied() {
        store.shutdown().await;
        return Err(OpenError::Copy(why));
    }
    store.stand_for_election().await;
    store.spawn_tasks(sizes);
    if let Err(error) = store.bootstrap().await {
        store.shutdown().await;
        return Err(error);
    }
    Ok(store)
}

fn bind(listen: Listen) -> Result<TcpListener, OpenError> {
    let (address, bound) = match listen {
        Listen::Address(address) => (address.to_string(), std::net::TcpListener::bind(address)),
        Listen::Bound(listener) => ("the provided socket".to_owned(), Ok(listener)),
    };
    bound
        .and_then(|listener| {
            listener.set_nonblocking(true)?;
            TcpListener::from_std(listener)
        })
        .map_err(|source| OpenError::Listen { address, source })
}

/// Opens what is stored. Where the disk takes no writes, it opens a temporary copy and also returns why.
async fn open_storage(
    state_dir: &Path,
    is_first: bool,
) -> Result<(Opened, Option<(String, Scratch)>), OpenError> {
    let directory = state_dir.to_owned();
    let open = move || {
        if !is_first && !directory.join(SEQUENCE_FILE).exists() {
            return Err(StorageError::corrupt("its files are missing"));
        }
        let error = match scratch::check_space(&directory).and_then(|()| storage::open(&directory))
        {
            Ok(opened) => return Ok((opened, None)),
            Err(error) => error,
        };
        let Some(why) = scratch::why_unwritable(&error).filter(|_| !is_first) else {
            return Err(error);
        };
        // Another process may have it open.
        let _lock = sled_backend::lock(&directory.join(STORE_DIR))?;
        match scratch::open_copy(&directory) {
            Ok((opened, copy)) => Ok((opened, Some((why, copy)))),
            Err(failure) => {
                tracing::error!(%failure, "cannot read a copy of the store");
                Err(error)
            }
        }
    };
    let opened = tokio::task::spawn_blocking(open)
        .await
        .unwrap_or_else(|e| Err(StorageError::corrupt(format!("cannot open it: {e}"))));
    match opened {
        Ok(opened) => Ok(opened),
        Err(StorageError::Corrupt(why)) => {
            tracing::error!(why, "the store is corrupted; moving it to quarantine");
            let quarantine = identity::set_aside(state_dir).map_err(OpenError::Storage)?;
            let advice = identity::known_peers::advice_after_damage(&quarantine);
            Err(OpenError::Quarantined { quarantine, why, advice })
        }
        Err(other) => Err(OpenError::Storage(other)),
    }
}

fn raft_config(identity: &Identity, snapshots: SnapshotPolicy) -> Result<Arc<Config>, OpenError> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let config = Config {
        cluster_name: identity.cluster_uid().to_owned(),
        heartbeat_interval: millis(HEARTBEAT_INTERVAL),
        election_timeout_min: millis(ELECTION_TIMEOUT_MIN),
        election_timeout_max: millis(ELECTION_TIMEOUT_MAX),
        install_snapshot_timeout: millis(SNAPSHOT_CHUNK_TIMEOUT),
        max_payload_entries: APPEND_MAX_COUNT,
        snapshot_policy: RaftSnapshotPolicy::LogsSinceLast(snapshots.every_count),
        snapshot_max_chunk_size: SNAPSHOT_CHUNK_BYTES,
        max_in_snapshot_log_to_keep: snapshots.keep_count,
        // A node further behind than what is kept gets a snapshot.
        replication_lag_threshold: snapshots.every_count + snapshots.keep_count,
        // Not before it is known that this process is no copy of its node.
        enable_elect: false,
        ..Config::default()
    };
    let config = config.validate().map_err(|e| OpenError::Raft(e.to_string()))?;
    Ok(Arc::new(config))
}

impl Store {
    fn spawn_tasks(&self, sizes: SharedSizes) {
        self.0.tasks.spawn(self.clone().watch_for_original());
        self.0.tasks.spawn(self.clone().follow_cluster());
        self.0.tasks.spawn(self.clone().reconcile_membership());
        self.0.tasks.spawn(self.clone().announce_format());
        self.0.tasks.spawn(self.clone().report_key_steps());
        self.0.tasks.spawn(self.clone().lead_key_change());
        let stored_index = self.metrics().last_log_index.unwrap_or_default();
        self.0.tasks.spawn(self.clone().undo_unconfirmed(stored_index));
        self.0.tasks.spawn(self.clone().compact_log(sizes));
        self.0.tasks.spawn(self.clone().keep_history());
        self.0.tasks.spawn(self.clone().keep_merging());
        self.0.tasks.spawn(self.clone().keep_ending_actions());
        self.0.tasks.spawn(self.clone().watch_progress());
        self.0.tasks.spawn(self.clone().watch_disk());
        self.0.tasks.spawn(self.clone().keep_known_peers(self.identity().known_peers()));
    }

    /// Lets this node be elected from now on; at once where no other votes.
    pub(super) async fn stand_for_election(&self) {
        self.0.raft.runtime_config().elect(true);
        let own = self.node_id();
        let votes_alone = self.0.raft.with_raft_state(move |state| {
            state.membership_state.effective().membership().voter_ids().eq([own])
        });
        if matches!(votes_alone.await, Ok(true)) {
            // Where the replication has stopped, whoever waits for it is told.
            let _ = self.0.raft.trigger().elect().await;
        }
    }

    /// Makes the cluster, where this is its first node and that has not been done.
    async fn bootstrap(&self) -> Result<(), OpenError> {
        let Some(command) = self.identity().read_bootstrap()? else { return Ok(()) };
        let failed = |why: String| OpenError::Raft(format!("cannot create the cluster: {why}"));
        if !self.0.raft.is_initialized().await.map_err(|e| failed(e.to_string()))? {
            let node = BasicNode::new(self.identity().cluster_address());
            let members = std::collections::BTreeMap::from([(self.node_id(), node)]);
            self.0.raft.initialize(members).await.map_err(|e| failed(e.to_string()))?;
        }
        tokio::time::timeout(BOOTSTRAP_TIMEOUT, self.commit_first(&command))
            .await
            .map_err(|_| failed("timed out committing the first entry".to_owned()))?
            .map_err(|e| failed(e.to_string()))?;
        self.identity().remove_bootstrap().map_err(IdentityError::into)
    }

    async fn commit_first(&self, command: &Command) -> Result<(), String> {
        loop {
            match self.propose(command.clone()).await {
                Ok(
                    Outcome::Applied { .. }
                    | Outcome::Replayed { .. }
                    | Outcome::Rejected { rejection: Rejection::AlreadyInitialized },
                ) => return Ok(()),
                Ok(Outcome::Rejected { rejection }) => return Err(rejection.to_string()),
                // Repeating it does no harm: a cluster is made once.
                Err(ProposeError::NoQuorum { .. } | ProposeError::Unknown) => {}
                Err(error) => return Err(error.to_string()),
            }
        }
    }
}
