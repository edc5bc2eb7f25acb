//! What all operations share.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use ballast_clock::now_ms;
use ballast_model::{Snapshot, message};
use ballast_raft_store::{ProposeError, Store};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::feature::Features;
use crate::base::failure::Failure;
use crate::base::node::NodeView;
use crate::context::event_hub::Hub;
use crate::context::recent::Recent;
use crate::credentials::password::Passwords;
use crate::credentials::session::Sessions;
use crate::credentials::throttle::Throttle;

/// Most declarations of a kind (to plan, to apply) being worked on at once: each may be tens of
/// megabytes, and several times that while it is read.
const LARGE_WORK_MAX_COUNT: usize = 2;
/// Most that all bodies of a kind may hold together, in bytes.
pub const BODIES_MAX_BYTES: usize = 96 * 1024 * 1024;
/// Most sign-outs that wait for a quorum.
const PENDING_SIGN_OUT_MAX_COUNT: usize = 1_000;
/// Most event streams at once.
const EVENT_STREAM_MAX_COUNT: usize = 256;

/// What all operations share.
pub struct App {
    /// The replicated configuration.
    pub store: Store,
    /// The node that the API runs on.
    pub node: Arc<dyn NodeView>,
    /// The registered features.
    pub features: Features,
    pub(crate) sessions: Sessions,
    pub(crate) passwords: Passwords,
    pub(crate) throttle: Throttle,
    /// The events that clients subscribe to.
    pub events: Hub,
    pub(crate) recent: Recent,
    /// Places for sign-outs that wait for a quorum.
    pub(crate) pending_sign_outs: Arc<Semaphore>,
    /// Declarations to apply; those who may only plan can't keep them out.
    pub(crate) applies: Bodies,
    /// Declarations to plan.
    pub(crate) plans: Bodies,
    /// Other changes.
    pub changes: Bodies,
    /// Other questions of those who may only look.
    pub questions: Bodies,
    /// What those send who have not signed in yet.
    pub(crate) sign_ins: Bodies,
    pub(crate) event_streams: Arc<Semaphore>,
    /// Writes under way, whether or not their clients still wait for them.
    pub(crate) writes: TaskTracker,
    /// Ends them.
    pub(crate) writes_cut: CancellationToken,
    /// Cancelled when the API stops.
    pub shutdown: CancellationToken,
    /// See [`App::state`].
    states: Mutex<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>,
}

impl App {
    pub(crate) fn new(
        store: Store,
        node: Arc<dyn NodeView>,
        features: Features,
        shutdown: CancellationToken,
    ) -> Self {
        Self {
            sessions: Sessions::new(&store.keys().derive("session")),
            passwords: Passwords::default(),
            throttle: Throttle::default(),
            events: Hub::new(store.node_name(), now_ms()),
            recent: Recent::new(&store),
            pending_sign_outs: Arc::new(Semaphore::new(PENDING_SIGN_OUT_MAX_COUNT)),
            applies: Bodies::default(),
            plans: Bodies::default(),
            changes: Bodies::default(),
            questions: Bodies::default(),
            sign_ins: Bodies::default(),
            event_streams: Arc::new(Semaphore::new(EVENT_STREAM_MAX_COUNT)),
            writes: TaskTracker::new(),
            writes_cut: CancellationToken::new(),
            shutdown,
            states: Mutex::default(),
            store,
            node,
            features,
        }
    }

    /// The only value of type `T`, which is created on first use. A module keeps its private state here.
    pub fn state<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        let mut states = self.states.lock().unwrap_or_else(PoisonError::into_inner);
        let state = states.entry(TypeId::of::<T>()).or_insert_with(|| Arc::new(T::default()));
        Arc::clone(state).downcast().unwrap_or_default()
    }

    /// This node's newest configuration.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.store.snapshot()
    }

    /// A snapshot that holds everything that was acknowledged anywhere before the call.
    pub async fn fresh_snapshot(&self) -> Result<Arc<Snapshot>, ProposeError> {
        self.store.read_barrier().await?;
        Ok(self.store.snapshot())
    }
}

/// Bounds on bodies of one kind.
pub struct Bodies {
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
    pub fn hold(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Failure> {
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
