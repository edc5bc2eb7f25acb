//! The facade: propose commands, watch snapshots, reach the other nodes.
//!
//! ```text
//! propose ──► on the leader: check, write, wait until applied ──► outcome
//!         └─► elsewhere: forward to the leader, then wait until applied here too
//! ```
//!
//! Invariant: an error says whether the command may still take effect. Only `Unknown` leaves it
//! open.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use ballast_clock::now_ms;
use ballast_model::status::RaftStatus;
use ballast_model::{
    Command, CommandBody, Message, NodeRole, Origin, Outcome, Problem, Rejection, ResourceRef,
    Snapshot, message,
};
use tokio::sync::{RwLock, Semaphore, broadcast, mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

pub use self::auditing::AuditFinding;
use self::contact::Contact;
use self::lag::LogEnds;
pub use self::pending::PendingError;
pub use self::proposing::Proposal;
use self::provisional::Deadlines;
use crate::history::History;
use crate::identity::token::Token;
use crate::identity::{Identity, IdentityError};
use crate::keys::ClusterKey;
use crate::raft::Raft;
use crate::storage::StorageError;
use crate::storage::log::LogStore;
use crate::storage::machine::{Published, StateMachine};
pub use crate::store::status::StoreFailure;
pub use crate::transport::client::{PeerError, Peers};
pub use crate::transport::following::Following;
pub use crate::transport::server::Caller;

mod admission;
mod alone;
mod auditing;
mod clocks;
mod compaction;
pub(crate) mod contact;
mod deadlines;
mod disk;
mod forwarding;
mod lag;
mod moving;
mod opening;
mod pending;
mod progress;
mod proposing;
mod provisional;
mod reconciler;
mod rekeying;
mod replacing;
mod routes;
mod sparing;
pub(crate) mod starts;
mod status;

/// How often the leader writes to each node. openraft looks at the clock at one and a half times that, for this and for
/// what follows.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
/// A node that hears nothing of its leader for the longest of these times votes for another, and stands for election after
/// a random time in between on top: 1.2 s to 1.8 s after the leader was heard last.
pub(crate) const ELECTION_TIMEOUT_MIN: Duration = Duration::from_millis(500);
pub(crate) const ELECTION_TIMEOUT_MAX: Duration = Duration::from_millis(700);
/// A leader that was not answered by a quorum for this long has none.
pub(crate) const QUORUM_SILENT_AFTER: Duration = Duration::from_secs(2);
/// The least time between two looks of tasks that follow Raft's metrics. Those change several times with each write.
const METRICS_PAUSE: Duration = Duration::from_millis(20);
/// How long a join token is good for.
const JOIN_TOKEN_LIFETIME_MS: u64 = 15 * 60 * 1_000;
/// How long to wait for the thread that writes to end.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// What a store needs to run.
pub struct StoreConfig {
    /// Who this node is.
    pub identity: Identity,
    /// Where it keeps its state; the directory that the identity was loaded from.
    pub state_dir: PathBuf,
    /// Where it listens for the other nodes.
    pub listen: Listen,
    /// How often to make snapshots.
    pub snapshots: SnapshotPolicy,
}

/// Where to listen.
pub enum Listen {
    /// Bind this address.
    Address(SocketAddr),
    /// Take this listener, bound already.
    Bound(TcpListener),
}

/// How often to make snapshots, and how much of the log to keep behind them.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotPolicy {
    /// Entries from one snapshot to the next.
    pub every_count: u64,
    /// Entries kept behind a snapshot, so that a node that was away shortly needs no snapshot.
    pub keep_count: u64,
}

impl Default for SnapshotPolicy {
    fn default() -> Self {
        Self { every_count: 1_000, keep_count: 1_000 }
    }
}

/// A command that was applied.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// Its Raft index.
    pub index: u64,
    /// When its proposer made it, in ms since the Unix epoch.
    pub at_ms: u64,
    /// Who asked. `node/snapshot` where this node got many changes at once, as a snapshot.
    pub origin: Origin,
    /// The resources that it created, changed or deleted.
    pub changed: Vec<ResourceRef>,
    /// Whether it only set what an operator wants of members, and changed nothing that is declared.
    pub is_operation: bool,
}

/// A single-use token that lets one node join.
#[derive(Clone)]
pub struct JoinToken {
    /// What to give to `ballastd join --token`. Secret.
    pub text: String,
    /// Its public identifier.
    pub id: String,
    /// When it expires, in ms since the Unix epoch.
    pub expires_at_ms: u64,
}

/// Why a store can't be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The store is damaged. It and the identity were set aside; the node must join anew.
    #[error("the store is corrupted and has been moved to {}: {why}. {advice}", quarantine.display())]
    Quarantined {
        /// Where it is now.
        quarantine: PathBuf,
        /// What is damaged.
        why: String,
        /// How to get the node back, which depends on the size of the cluster.
        advice: String,
    },
    /// The cluster continued alone without this node.
    #[error("{}", StoreFailure::Dropped)]
    Dropped,
    /// The node was removed from the cluster, or replaced.
    #[error("{}", StoreFailure::Removed)]
    Removed,
    /// The store can't be read or written now, is in use, or was written by a newer version.
    #[error(transparent)]
    Storage(StorageError),
    /// The identity can't be used.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The cluster address can't be listened on.
    #[error("cannot listen for cluster traffic on {address}")]
    Listen {
        /// The address.
        address: String,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// This is a copy of a node that runs.
    #[error("{0}")]
    Copy(String),
    /// The replication does not start.
    #[error("cannot start replication: {0}")]
    Raft(String),
}

/// Why a command has no outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[error("{}", self.to_message())]
pub enum ProposeError {
    /// Certainly not done: too few nodes can be reached.
    NoQuorum {
        /// Who is missing, in a sentence.
        why: Message,
    },
    /// Certainly not done: the cluster could not decide on anything afterwards.
    QuorumAtRisk {
        /// Who is missing, in a sentence.
        why: Message,
    },
    /// It may or may not take effect, now or later.
    Unknown,
    /// Certainly not done: the command is too large.
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The most that is accepted.
        max: usize,
    },
    /// This node's store has failed, for example because its disk is full.
    StoreFailed {
        /// The cause, and what to do.
        why: Message,
    },
    /// The store is stopping.
    Stopped,
}

impl ProposeError {
    /// The error as a message with a key.
    pub fn to_message(&self) -> Message {
        match self {
            Self::NoQuorum { why } => {
                message!("store.no_quorum", "the configuration is read-only: {why}", why)
            }
            Self::QuorumAtRisk { why } => {
                message!("store.quorum_at_risk", "the cluster would lose its quorum: {why}", why)
            }
            Self::Unknown => message!(
                "store.outcome_unknown",
                "timed out waiting for the cluster; the change may or may not take effect"
            ),
            Self::TooLarge { bytes, max } => message!(
                "store.change_too_large",
                "the change is too large ({bytes} bytes); the limit is {max} bytes",
                bytes,
                max
            ),
            Self::StoreFailed { why } => {
                message!("store.failed", "this node cannot store changes: {why}", why)
            }
            Self::Stopped => message!("store.stopped", "this node's store has stopped"),
        }
    }
}

/// Why a join token can't be made.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[error("{}", self.to_message())]
pub enum TokenError {
    /// It could not be stored.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// It was refused.
    Rejected(Rejection),
    /// The node that is to be replaced is there.
    Alive {
        /// Its name.
        node: String,
        /// The node that reaches it; itself where it was asked.
        by: String,
    },
}

impl TokenError {
    /// The error as a message with a key.
    pub fn to_message(&self) -> Message {
        match self {
            Self::Propose(error) => error.to_message(),
            Self::Rejected(rejection) => message!(
                "store.token_rejected",
                "cannot create the join token: {why}",
                why = Problem::from(rejection.clone()).to_message()
            ),
            Self::Alive { node, by } => message!(
                "store.node_still_up",
                "cannot replace {node} while it is up (reachable from {by}); stop ballastd on \
                 it first, or run `ballastd leave` there",
                node,
                by
            ),
        }
    }
}

/// The replicated store of one node. Cloning is cheap. It runs until [`Store::shutdown`], also when
/// no clone is left.
#[derive(Clone)]
pub struct Store(Arc<Inner>);

struct Inner {
    identity: Identity,
    raft: Raft,
    peers: Peers,
    published: Published,
    contact: Arc<Contact>,
    listen_address: SocketAddr,
    /// Joins that are decided at the same time.
    joins: Semaphore,
    log_ends: Mutex<LogEnds>,
    /// Of changes that wait to be confirmed.
    deadlines: Deadlines,
    /// Bytes of the commands that wait for their outcome on this node as the leader.
    writing_bytes: AtomicUsize,
    /// Edits on their way to the leader.
    forwarding: mpsc::Sender<forwarding::Queued>,
    state_dir: PathBuf,
    /// Why the disk took no writes when the store was opened. Raft is stopped then, and the state is read-only.
    unwritable: Option<String>,
    flushes: crate::storage::flushes::Flushes,
    /// Free and total bytes of the state directory's file system.
    disk_space: Mutex<Option<(u64, u64)>>,
    reports: Mutex<progress::Reports>,
    pending: pending::Pending,
    /// Held while this node drops the others.
    dropping: tokio::sync::Mutex<()>,
    /// Shared by Raft requests of other nodes; exclusive while the log is replaced.
    fence: RwLock<()>,
    /// What Raft works on, for continuing alone. The database stays open until this is taken.
    storage: Mutex<Option<(LogStore, StateMachine)>>,
    stop: CancellationToken,
    tasks: TaskTracker,
    writer_thread: Mutex<Option<std::thread::JoinHandle<()>>>,
}

impl Store {
    /// Opens the store: reads and checks what is on disk, starts to replicate and to listen. The
    /// first node of a cluster returns when its first command is committed.
    ///
    /// `peer_routes` are served to the other nodes below `/peer/v1/`, where [`Peers::call`] finds
    /// them.
    ///
    /// # Errors
    /// Where the store is damaged (it is then quarantined), in use, or the address is taken.
    pub async fn open(config: StoreConfig, peer_routes: Router) -> Result<Self, OpenError> {
        opening::open(config, peer_routes).await
    }

    /// The newest snapshot that was applied here, with this node's pending member changes on top.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        Arc::clone(&self.0.published.snapshot.borrow())
    }

    /// Follows the newest snapshot.
    pub fn watch(&self) -> watch::Receiver<Arc<Snapshot>> {
        self.0.published.snapshot.subscribe()
    }

    /// What has changed, by whom, and what it was before. It holds all that a snapshot holds which was taken earlier.
    pub async fn history(&self) -> Arc<History> {
        self.0.published.history.history().await
    }

    /// The same for threads that may take their time. Blocks for a while after a large change.
    pub fn read_history(&self) -> Arc<History> {
        self.0.published.history.read()
    }

    /// Follows commands as they are applied, each after the snapshot that holds it. A reader that is
    /// too slow gets `Lagged`.
    pub fn changes(&self) -> broadcast::Receiver<Arc<Change>> {
        self.0.published.changes.subscribe()
    }

    /// Proposes a command, through the leader wherever that is, and waits for its outcome; then, for
    /// up to two seconds, until it is applied here too.
    ///
    /// A command that would be rejected does not enter the log. One with an idempotency key is sent
    /// again where an answer was lost, another never.
    ///
    /// # Errors
    /// See [`ProposeError`]. A command that was refused is an `Ok` with [`Outcome::Rejected`].
    pub async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        match Proposal::prepare(Arc::new(command)).await {
            Ok(proposal) => self.propose_command(&proposal).await,
            Err(rejection) => Ok(Outcome::Rejected { rejection }),
        }
    }

    /// The same with a command that is written down already.
    ///
    /// # Errors
    /// As [`Store::propose`].
    pub async fn propose_prepared(&self, proposal: Proposal) -> Result<Outcome, ProposeError> {
        self.propose_command(&proposal).await
    }

    /// Waits until everything that was acknowledged anywhere before the call is applied here;
    /// returns that index.
    ///
    /// # Errors
    /// See [`ProposeError`]; nothing is written, so `Unknown` means no more than "no answer".
    pub async fn read_barrier(&self) -> Result<u64, ProposeError> {
        self.barrier().await
    }

    /// This node's part in the replication.
    pub fn status(&self) -> RaftStatus {
        self.raft_status()
    }

    /// This node's number.
    pub fn node_id(&self) -> u64 {
        self.0.identity.node_id()
    }

    /// This node's name.
    pub fn node_name(&self) -> &str {
        self.0.identity.node_name()
    }

    /// The cluster's key.
    pub fn keys(&self) -> &ClusterKey {
        self.0.identity.keys()
    }

    /// Who this node is.
    pub fn identity(&self) -> &Identity {
        &self.0.identity
    }

    /// Where this node listens for the others.
    pub fn cluster_listen_address(&self) -> SocketAddr {
        self.0.listen_address
    }

    /// The other nodes.
    pub fn peers(&self) -> &Peers {
        &self.0.peers
    }

    /// Makes a token that lets one node join within 15 minutes. `note` says why.
    ///
    /// # Errors
    /// See [`TokenError`].
    pub async fn create_join_token(
        &self,
        role: NodeRole,
        origin: Origin,
        note: Option<String>,
    ) -> Result<JoinToken, TokenError> {
        let token = Token::generate(self.0.identity.ca_fingerprint_sha256())
            .ok_or(TokenError::Propose(ProposeError::Stopped))?;
        let at_ms = self.cluster_time_ms().await;
        let expires_at_ms = at_ms + JOIN_TOKEN_LIFETIME_MS;
        let body = CommandBody::CreateJoinTicket {
            id: token.id(),
            secret_hash: token.secret_hash(),
            role,
            expires_at_ms,
        };
        match self.propose(Command { origin, at_ms, idempotency: None, note, body }).await? {
            Outcome::Rejected { rejection } => Err(TokenError::Rejected(rejection)),
            Outcome::Applied { .. } | Outcome::Replayed { .. } => {
                Ok(JoinToken { text: token.to_text(), id: token.id(), expires_at_ms })
            }
        }
    }

    /// Takes a node out of the cluster for good: its number is never used again and its certificate
    /// is refused from then on.
    ///
    /// # Errors
    /// See [`ProposeError`]; `QuorumAtRisk` where those that remain can't reach each other.
    pub async fn remove_node(&self, name: &str, origin: Origin) -> Result<Outcome, ProposeError> {
        let body = CommandBody::RemoveNode { name: name.to_owned() };
        self.propose(Command { origin, at_ms: now_ms(), idempotency: None, note: None, body }).await
    }

    /// Resolves when the store can't go on by itself (its disk failed, this node was removed from the
    /// cluster, or has another role now). Never after [`Store::shutdown`].
    pub async fn failed(&self) -> StoreFailure {
        // In a task of the runtime: it wakes with every entry, and the caller's thread may be another one.
        let store = self.clone();
        let waiting = tokio::spawn(async move { store.wait_for_failure().await });
        let failure = AbortOnDropHandle::new(waiting).await;
        failure.unwrap_or_else(|error| StoreFailure::Broken(error.to_string()))
    }

    /// Stops replicating and listening, and closes the database.
    pub async fn shutdown(&self) {
        self.0.stop.cancel();
        if let Err(error) = self.0.raft.shutdown().await {
            tracing::warn!(%error, "replication did not shut down cleanly");
        }
        self.0.tasks.close();
        self.0.tasks.wait().await;
        self.0.peers.close().await;
        drop(self.0.storage.lock().unwrap_or_else(PoisonError::into_inner).take());
        let thread = self.0.writer_thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(thread) = thread else { return };
        let closed = tokio::task::spawn_blocking(move || thread.join());
        match tokio::time::timeout(CLOSE_TIMEOUT, closed).await {
            Ok(Ok(Ok(()))) => {}
            Ok(_) => tracing::warn!("the store's writer thread panicked"),
            Err(_) => tracing::warn!(
                "timed out waiting for the store's writer thread; continuing the shutdown"
            ),
        }
    }
}
