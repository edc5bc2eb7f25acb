//! What all operations share.

use std::sync::{Arc, OnceLock};

use ballast_clock::now_ms;
use ballast_model::{Snapshot, hex, message};
use ballast_raft_store::{ProposeError, Store};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::NodeView;
use crate::account::UsedCodes;
use crate::auth::password::Passwords;
use crate::auth::session::Sessions;
use crate::auth::throttle::Throttle;
use crate::contention::WriteLocks;
use crate::events::Hub;
use crate::failure::Failure;
use crate::history::accesses::Accesses;
use crate::identity::Identities;
use crate::openapi::DocumentText;
use crate::recent::Recent;
use crate::refusals::Refusals;
use crate::scope::history::LabelCache;

/// Most declarations of a kind (to plan, to apply) being worked on at once: each may be tens of
/// megabytes, and several times that while it is read.
const LARGE_WORK_MAX_COUNT: usize = 2;
/// Most that all bodies of a kind may hold together, in bytes.
pub(crate) const BODIES_MAX_BYTES: usize = 96 * 1024 * 1024;
/// Bodies up to this size are worked on at once, larger ones on a thread that may take its time.
pub(crate) const INLINE_MAX_BYTES: usize = 64 * 1024;
/// Most sign-outs that wait for a quorum.
const PENDING_SIGN_OUT_MAX_COUNT: usize = 1_000;
/// Most event streams at once.
const EVENT_STREAM_MAX_COUNT: usize = 256;

/// What all operations share.
pub(crate) struct App {
    pub(crate) store: Store,
    pub(crate) node: Arc<dyn NodeView>,
    pub(crate) sessions: Sessions,
    pub(crate) passwords: Passwords,
    pub(crate) throttle: Throttle,
    pub(crate) identities: Identities,
    pub(crate) used_codes: UsedCodes,
    pub(crate) events: Hub,
    pub(crate) recent: Recent,
    pub(crate) history_labels: LabelCache,
    pub(crate) refusals: Refusals,
    pub(crate) accesses: Accesses,
    /// Places for sign-outs that wait for a quorum.
    pub(crate) pending_sign_outs: Arc<Semaphore>,
    /// Declarations to apply; those who may only plan can't keep them out.
    pub(crate) applies: Bodies,
    /// Declarations to plan.
    pub(crate) plans: Bodies,
    /// Other changes.
    pub(crate) changes: Bodies,
    /// Other questions of those who may only look.
    pub(crate) questions: Bodies,
    /// What those send who have not signed in yet.
    pub(crate) sign_ins: Bodies,
    pub(crate) event_streams: Arc<Semaphore>,
    pub(crate) write_locks: WriteLocks,
    pub(crate) twin: crate::twin::Runner,
    /// Writes under way, whether or not their clients still wait for them.
    pub(crate) writes: TaskTracker,
    /// Ends them.
    pub(crate) writes_cut: CancellationToken,
    pub(crate) shutdown: CancellationToken,
    /// The OpenAPI document, made when it is first asked for.
    pub(crate) openapi: OnceLock<DocumentText>,
}

impl App {
    pub(crate) fn new(store: Store, node: Arc<dyn NodeView>, shutdown: CancellationToken) -> Self {
        Self {
            sessions: Sessions::new(&store.keys().derive("session")),
            passwords: Passwords::default(),
            throttle: Throttle::default(),
            identities: Identities::default(),
            used_codes: UsedCodes::default(),
            events: Hub::new(store.node_name(), now_ms()),
            recent: Recent::new(&store),
            history_labels: LabelCache::default(),
            refusals: Refusals::default(),
            accesses: Accesses::default(),
            pending_sign_outs: Arc::new(Semaphore::new(PENDING_SIGN_OUT_MAX_COUNT)),
            applies: Bodies::default(),
            plans: Bodies::default(),
            changes: Bodies::default(),
            questions: Bodies::default(),
            sign_ins: Bodies::default(),
            event_streams: Arc::new(Semaphore::new(EVENT_STREAM_MAX_COUNT)),
            write_locks: WriteLocks::default(),
            twin: crate::twin::Runner::default(),
            writes: TaskTracker::new(),
            writes_cut: CancellationToken::new(),
            shutdown,
            openapi: OnceLock::new(),
            store,
            node,
        }
    }

    pub(crate) fn snapshot(&self) -> Arc<Snapshot> {
        self.store.snapshot()
    }

    /// A snapshot that holds everything that was acknowledged anywhere before the call.
    pub(crate) async fn fresh_snapshot(&self) -> Result<Arc<Snapshot>, ProposeError> {
        self.store.read_barrier().await?;
        Ok(self.store.snapshot())
    }
}

/// Bounds on bodies of one kind.
pub(crate) struct Bodies {
    /// In bytes.
    memory: Arc<Semaphore>,
    /// Turns to work on a declaration.
    pub(crate) work: Arc<Semaphore>,
}

impl Default for Bodies {
    fn default() -> Self {
        Self {
            memory: Arc::new(Semaphore::new(BODIES_MAX_BYTES)),
            work: Arc::new(Semaphore::new(LARGE_WORK_MAX_COUNT)),
        }
    }
}

impl Bodies {
    /// Leave to hold so many bytes more.
    pub(crate) fn hold(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Failure> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let held = Arc::clone(&self.memory).try_acquire_many_owned(bytes);
        held.map_err(|_| {
            Failure::busy(message!(
                "api.too_many_bodies",
                "too many changes or large requests are in progress"
            ))
        })
    }
}

/// Does what takes long for an input of so many bytes where it keeps nobody waiting.
pub(crate) async fn heavy<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    if bytes <= INLINE_MAX_BYTES {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work).await.map_err(Failure::internal)
}

/// A random identifier: 128 bits in hexadecimal.
pub(crate) fn random_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// SHA-256 in hexadecimal.
pub(crate) fn sha256_hex(bytes: &[u8]) -> String {
    hex::encode(aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, bytes))
}

/// Whether two values are equal, in a time that does not tell where they differ.
pub(crate) fn equal_in_constant_time(a: &[u8], b: &[u8]) -> bool {
    aws_lc_rs::constant_time::verify_slices_are_equal(a, b).is_ok()
}
