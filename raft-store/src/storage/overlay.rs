//! Publishes the committed state with this node's pending changes on top, and without the incident actions whose
//! deadline has passed.
//!
//! Invariant: neither reaches the state machine or a snapshot file. Without either, the committed snapshot
//! itself is published.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_model::Snapshot;
use ballast_model::state::{DownMembers, PendingChange};
use tokio::sync::watch;

/// Holds the committed state and the pending changes, and publishes them combined. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Overlay {
    layers: Arc<Mutex<Layers>>,
    published: watch::Sender<Arc<Snapshot>>,
}

struct Layers {
    committed: Arc<Snapshot>,
    pending: Arc<[PendingChange]>,
    down: Arc<DownMembers>,
}

impl Overlay {
    /// Publishes through `published`, which holds the committed state.
    pub(crate) fn new(published: watch::Sender<Arc<Snapshot>>) -> Self {
        let committed = Arc::clone(&published.borrow());
        let layers = Layers { committed, pending: Arc::default(), down: Arc::default() };
        Self { layers: Arc::new(Mutex::new(layers)), published }
    }

    /// The state without pending changes.
    pub(crate) fn committed(&self) -> Arc<Snapshot> {
        Arc::clone(&self.layers().committed)
    }

    pub(crate) fn pending(&self) -> Arc<[PendingChange]> {
        Arc::clone(&self.layers().pending)
    }

    pub(crate) fn down(&self) -> Arc<DownMembers> {
        Arc::clone(&self.layers().down)
    }

    /// Takes effect with the next state that is published.
    pub(crate) fn set_down(&self, down: DownMembers) {
        self.layers().down = Arc::new(down);
    }

    pub(crate) fn set_committed(&self, committed: Arc<Snapshot>) {
        let mut layers = self.layers();
        layers.committed = committed;
        self.publish(&layers);
    }

    pub(crate) fn set_pending(&self, pending: Vec<PendingChange>) {
        let mut layers = self.layers();
        layers.pending = pending.into();
        self.publish(&layers);
    }

    /// Publishes the same layers again, because a deadline has passed.
    pub(crate) fn refresh(&self) {
        self.publish(&self.layers());
    }

    fn publish(&self, layers: &Layers) {
        let mut snapshot = Arc::clone(&layers.committed);
        if !layers.pending.is_empty() {
            Arc::make_mut(&mut snapshot).state.overlay_pending(&layers.pending, &layers.down);
        }
        let now_ms = ballast_clock::now_ms();
        if snapshot.state.config.actions.timed().any(|it| it.is_over(now_ms)) {
            Arc::make_mut(&mut snapshot).state.config.overlay_deadlines(now_ms);
        }
        self.published.send_replace(snapshot);
    }

    fn layers(&self) -> MutexGuard<'_, Layers> {
        self.layers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
