//! Continuing with one node after the majority is lost. This module handles a stopped node; a running one does the same
//! by [`Store::continue_alone`](crate::Store::continue_alone).
//!
//! ```text
//! snapshot + whole log ─► state ─► without the others ─► one new snapshot, far ahead of the log
//! ```
//!
//! The new snapshot takes effect as a whole when it gets its name: the next start finds it ahead of the log, as
//! after one that the leader sent, and drops the log. It names this node as the only voter.
//!
//! Invariant: no index is given out twice, so that no node that joins later gets the number of one that had
//! joined through the others: entries that this node never saw have the numbers in between. Lost nodes that come
//! back are refused.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use ballast_clock::now_ms;
use ballast_model::{Message, Origin, Snapshot, State, message};
use futures_util::future::join_all;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{BasicNode, CommittedLeaderId, Membership, RaftLogReader};

pub use ballast_model::state::DroppedNodes;

use self::salvage::Salvage;
use crate::identity::known_peers::KnownPeer;
use crate::identity::{self, Identity, IdentityError};
use crate::raft::{LogId, StoredMembership};
use crate::storage::log::LogStore;
use crate::storage::machine::StateMachine;
use crate::storage::snapshot_file::Stored;
use crate::storage::{self, Opened, StorageError};
use crate::transport::client::Peers;

mod salvage;

/// Entries that the lost nodes may have had and this one never saw.
const SKIPPED_COUNT: u64 = 1_000_000;

/// Why a node can't go on alone.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[error("{}", self.to_message())]
pub enum RecoveryError {
    /// There is no node here.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// Its store can't be read or written, or the node runs.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// There is nothing to do.
    Alone(String),
    /// It never got what the others had.
    Empty,
    /// The others went on without it.
    Removed,
    /// Another node is up.
    PeerAlive(String),
    /// Another host uses a floating address, and may be a node that is cut off.
    AddressShared,
    /// The other nodes do not vote, so nothing is blocked.
    HasQuorum,
    /// The store is damaged beyond recovery.
    Unreadable,
    /// The replication has stopped or does not respond.
    Stopped(String),
}

impl RecoveryError {
    /// The error as a message with a key.
    pub fn to_message(&self) -> Message {
        match self {
            Self::Identity(IdentityError::Io { what, source }) => {
                Message::verbatim(format_args!("{what}: {source}"))
            }
            Self::Identity(error) => Message::verbatim(error),
            Self::Storage(error) => error.to_message(),
            Self::Alone(node) => message!(
                "store.already_alone",
                "{node} is already the only node in its cluster",
                node
            ),
            Self::Empty => message!(
                "store.nothing_to_recover",
                "this node has not received the configuration from its cluster yet, so there is \
                 nothing to recover"
            ),
            Self::Removed => message!(
                "store.recover_removed",
                "this node was removed from the cluster, so its configuration is out of date; \
                 to add it back, join again with an empty state directory"
            ),
            Self::AddressShared => message!(
                "store.address_shared",
                "another host also uses a floating address, so the other node is probably up; power it off, or remove the \
                 address from the host that the status names"
            ),
            Self::PeerAlive(node) => message!(
                "store.peer_still_up",
                "{node} is up, so this node cannot continue alone; stop ballastd there first, \
                 or power it off",
                node
            ),
            Self::HasQuorum => message!(
                "store.has_own_quorum",
                "this node has a quorum on its own; remove other nodes with `ballastctl node \
                 remove`"
            ),
            Self::Unreadable => message!(
                "store.unreadable",
                "cannot read any configuration from the corrupted store; create a cluster with \
                 `ballastd init`, and restore a backup with `ballastctl restore`"
            ),
            Self::Stopped(why) => {
                message!("store.not_working", "the store is not working: {why}", why)
            }
        }
    }
}

/// What is left of a cluster on this machine. Nobody else can open it meanwhile.
pub struct StoppedNode {
    identity: Identity,
    opened: Opened,
    last: LogId,
    snapshot: Arc<Snapshot>,
    /// Where the store was damaged: `opened` is a new one, with what could be read.
    salvage: Option<Salvage>,
}

impl StoppedNode {
    /// Opens the store of a node that is stopped and reads all that it has; of a damaged store, all that is readable.
    ///
    /// # Errors
    /// See [`RecoveryError`]. Nothing has changed, except that a damaged store is set aside as it is at a start.
    pub async fn open(state_dir: &Path) -> Result<Self, RecoveryError> {
        let (identity, mut opened, salvage) = match identity::load(state_dir) {
            Ok(identity) if identity.is_unopened() => return Err(RecoveryError::Empty),
            Ok(identity) => match storage::open(state_dir) {
                Err(StorageError::Corrupt(_)) => {
                    salvage::open(state_dir, &identity::set_aside(state_dir)?).await?
                }
                opened => (identity, opened?, None),
            },
            Err(IdentityError::Quarantined { path, .. }) => salvage::open(state_dir, &path).await?,
            Err(error) => return Err(error.into()),
        };
        let (last, membership) = apply_whole_log(&mut opened.log, &mut opened.machine).await?;
        let snapshot = opened.machine.published().overlay.committed();
        let last = check_survivor(&snapshot.state, last, identity.node_id())?;
        let is_alone = membership.membership().nodes().all(|(id, _)| *id == identity.node_id());
        if snapshot.state.config.nodes.len() == 1 && is_alone && salvage.is_none() {
            return Err(RecoveryError::Alone(identity.node_name().to_owned()));
        }
        Ok(Self { identity, opened, last, snapshot, salvage })
    }

    /// The state as this node has it.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// This node.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Whether the store was damaged, so that the newest changes may be missing.
    pub fn is_salvaged(&self) -> bool {
        self.salvage.is_some()
    }

    /// Checks that no other node accepts a connection.
    ///
    /// # Errors
    /// [`RecoveryError::PeerAlive`] where one does.
    pub async fn check_peers_are_down(&self) -> Result<(), RecoveryError> {
        let peers = Peers::new(&self.identity, Arc::default())?;
        for node in self.snapshot.state.config.nodes.iter() {
            peers.learn(node.spec.node_id, &node.spec.cluster_address);
        }
        let checked = check_peers_are_down(&peers, &self.snapshot.state, self.identity.node_id());
        let checked = checked.await;
        peers.close().await;
        checked
    }

    /// Makes this node the only one of its cluster. Blocks.
    ///
    /// # Errors
    /// Where that can't be written; nothing has changed then.
    pub fn go_on_alone(self) -> Result<DroppedNodes, RecoveryError> {
        let Opened { log, machine, writer_thread } = self.opened;
        let origin = Origin { actor: "node/recovery".to_owned(), ..Origin::default() };
        let note = self.salvage.as_ref().map(|_| "recovered from a corrupted store".to_owned());
        let LogId { leader_id, index } = self.last;
        let (dropped, _) =
            write_alone(&machine, self.identity.node_id(), (leader_id, index), (origin, note))?;
        drop((log, machine));
        if writer_thread.join().is_err() {
            tracing::warn!("the store's writer thread panicked");
        }
        // The operator has chosen this node over the one that dropped it.
        self.identity.forget_exclusion()?;
        if let Some(salvage) = self.salvage {
            salvage.install()?;
        }
        Ok(dropped)
    }
}

/// The cluster addresses of the other nodes according to a stopped node's store, which is not changed. Versions up to 0.2.0
/// kept no list for [`identity::peer_addresses`].
///
/// # Errors
/// Where the identity or the store can't be read.
pub async fn stored_peer_addresses(state_dir: &Path) -> Result<Vec<String>, RecoveryError> {
    let node_id = identity::load(state_dir)?.node_id();
    let _lock = storage::sled_backend::lock(&state_dir.join(storage::STORE_DIR))?;
    let (Opened { mut log, mut machine, writer_thread }, _copy) =
        storage::scratch::open_copy(state_dir)?;
    let applied = apply_whole_log(&mut log, &mut machine).await;
    let snapshot = machine.published().overlay.committed();
    drop((log, machine));
    if writer_thread.join().is_err() {
        tracing::warn!("the store's writer thread panicked");
    }
    applied?;
    Ok(KnownPeer::all_but(&snapshot.state, node_id).into_iter().map(|it| it.address).collect())
}

/// Applies what the log holds, committed or not: what may have been acknowledged must not be lost.
pub(crate) async fn apply_whole_log(
    log: &mut LogStore,
    machine: &mut StateMachine,
) -> Result<(Option<LogId>, StoredMembership), StorageError> {
    let end = log.get_log_state().await.map_err(unreadable)?.last_log_id;
    let end = end.map_or(0, |last| last.index + 1);
    loop {
        let (applied, membership) = machine.applied_state().await.map_err(unreadable)?;
        let next = applied.map_or(0, |last| last.index + 1);
        if next >= end {
            return Ok((applied, membership));
        }
        let entries = log.limited_get_log_entries(next, end).await.map_err(unreadable)?;
        if entries.is_empty() {
            return Ok((applied, membership));
        }
        machine.apply(entries).await.map_err(unreadable)?;
    }
}

/// Checks that `state`, which ends with entry `last`, is one that the node can continue with; returns `last`.
pub(crate) fn check_survivor(
    state: &State,
    last: Option<LogId>,
    node_id: u64,
) -> Result<LogId, RecoveryError> {
    let last = last.filter(|_| !state.cluster.uid.is_empty()).ok_or(RecoveryError::Empty)?;
    match state.config.nodes.iter().any(|node| node.spec.node_id == node_id) {
        true => Ok(last),
        false => Err(RecoveryError::Removed),
    }
}

/// Fails where any known node but `node_id` completes a TLS handshake.
pub(crate) async fn check_peers_are_down(
    peers: &Peers,
    state: &State,
    node_id: u64,
) -> Result<(), RecoveryError> {
    let others = peers.ids().into_iter().filter(|other| *other != node_id);
    let alive = join_all(others.map(async |other| peers.connect(other).await.ok().map(|_| other)));
    let Some(alive) = alive.await.into_iter().flatten().next() else { return Ok(()) };
    let node = state.config.nodes.iter().find(|node| node.spec.node_id == alive);
    Err(RecoveryError::PeerAlive(
        node.map_or_else(|| format!("node {alive}"), |it| it.name.clone()),
    ))
}

/// Writes the snapshot in which `node_id` is the only node, as made by `leader`. `machine` has applied the log up to
/// `last_index`. Blocks.
pub(crate) fn write_alone(
    machine: &StateMachine,
    node_id: u64,
    (leader, last_index): (CommittedLeaderId<u64>, u64),
    author: (Origin, Option<String>),
) -> Result<(DroppedNodes, Stored), StorageError> {
    let last = LogId::new(leader, last_index.saturating_add(SKIPPED_COUNT));
    let mut state = machine.published().overlay.committed().state.clone();
    let own = state.config.nodes.iter().find(|node| node.spec.node_id == node_id);
    let address = own.map_or("", |node| &node.spec.cluster_address);
    let nodes = BTreeMap::from([(node_id, BasicNode::new(address))]);
    let membership = Membership::new(vec![BTreeSet::from([node_id])], nodes);
    let dropped = state.keep_only(node_id, last.index, now_ms());
    let membership = StoredMembership::new(Some(last), membership);
    Ok((dropped, machine.supersede(last, membership, &state, author)?))
}

fn unreadable(error: crate::raft::StorageError) -> StorageError {
    StorageError::io("read the store", std::io::Error::other(error))
}
