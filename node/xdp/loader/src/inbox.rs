//! The request queue of the control thread.
//!
//! Invariant: the queue is bounded. It keeps only the latest configuration, and holds each unresolved next hop once.

use std::collections::BTreeSet;
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_balance::PoolMap;
use ballast_model::Snapshot;
use ballast_model::packets::{FiveTuple, PacketSample, PacketVerdict};
use tokio::sync::{mpsc, oneshot};

use crate::forwarding::connections::Listing;
use crate::routes::NextHop;

/// Maximum number of queued requests. Further requests are dropped.
const REQUEST_MAX_COUNT: usize = 1_024;
/// Maximum number of queued unresolved next hops.
const NEIGHBOUR_MAX_COUNT: usize = 4_096;
/// Maximum number of queued UDP sessions of user-space workers.
const LOCAL_MAX_COUNT: usize = 1 << 20;

/// The work that is pending for the thread.
#[derive(Default)]
pub(crate) struct Pending {
    pub(crate) configuration: Option<(Arc<Snapshot>, PoolMap)>,
    /// The UDP sessions that stay with user-space workers.
    pub(crate) local: Vec<FiveTuple>,
    /// Next hops whose MAC address is unresolved.
    pub(crate) neighbours: BTreeSet<NextHop>,
    pub(crate) requests: Vec<Request>,
    /// Whether the thread has exited.
    is_closed: bool,
}

/// A request to the control thread.
pub(crate) enum Request {
    /// Rebuilds the status.
    Status(SyncSender<()>),
    Explain(FiveTuple, SyncSender<Result<PacketVerdict, String>>),
    Sample {
        uid: String,
        of: u32,
        reply: SyncSender<Sampled>,
    },
    /// Requests access to the flow table. The reply is `None` if no program is loaded.
    Connections(SyncSender<Result<Option<Listing>, String>>),
    /// Polls the members immediately.
    Poll,
    Pause(oneshot::Sender<()>),
    Resume,
    Stop {
        keeps_serving: bool,
        done: oneshot::Sender<()>,
    },
}

/// A receiver of captured packets, or the reason why the capture cannot start.
pub(crate) type Sampled = Result<mpsc::Receiver<PacketSample>, String>;

/// The queue of pending work.
#[derive(Default)]
pub(crate) struct Inbox {
    pending: Mutex<Pending>,
    has_more: Condvar,
}

impl Inbox {
    /// Queues a configuration, replacing any pending one.
    pub(crate) fn apply(&self, snapshot: Arc<Snapshot>, pools: PoolMap) {
        let mut pending = self.lock();
        if !pending.is_closed {
            pending.configuration = Some((snapshot, pools));
            self.has_more.notify_one();
        }
    }

    /// Queues UDP sessions that stay with user-space workers. They take effect with the next configuration.
    pub(crate) fn leave_to_workers(&self, clients: Vec<FiveTuple>) {
        let mut pending = self.lock();
        let room = if pending.is_closed { 0 } else { LOCAL_MAX_COUNT - pending.local.len() };
        pending.local.extend(clients.into_iter().take(room));
    }

    /// Queues a next hop for neighbour resolution.
    pub(crate) fn seek_neighbour(&self, hop: NextHop) {
        let mut pending = self.lock();
        if pending.neighbours.len() < NEIGHBOUR_MAX_COUNT && pending.neighbours.insert(hop) {
            self.has_more.notify_one();
        }
    }

    /// Queues a request. If the queue is full, the request is dropped together with its reply channel.
    pub(crate) fn ask(&self, request: Request) {
        let mut pending = self.lock();
        if !pending.is_closed && pending.requests.len() < REQUEST_MAX_COUNT {
            pending.requests.push(request);
            self.has_more.notify_one();
        }
    }

    /// Drops all pending and future work, so that callers fail immediately instead of waiting for a reply.
    pub(crate) fn close(&self) {
        *self.lock() = Pending { is_closed: true, ..Pending::default() };
    }

    /// Takes the pending work. If there is none, it waits for up to `limit`, or indefinitely if that is `None`.
    pub(crate) fn take(&self, limit: Option<Duration>) -> Pending {
        let is_idle = |pending: &mut Pending| {
            pending.configuration.is_none()
                && pending.neighbours.is_empty()
                && pending.requests.is_empty()
        };
        let pending = self.lock();
        let mut pending = match limit {
            None => {
                self.has_more.wait_while(pending, is_idle).unwrap_or_else(PoisonError::into_inner)
            }
            Some(limit) => {
                let waited = self.has_more.wait_timeout_while(pending, limit, is_idle);
                waited.unwrap_or_else(PoisonError::into_inner).0
            }
        };
        // UDP sessions stay queued until their configuration arrives.
        let local = if pending.configuration.is_some() {
            std::mem::take(&mut pending.local)
        } else {
            Vec::new()
        };
        let kept = std::mem::take(&mut pending.local);
        let taken = std::mem::take(&mut *pending);
        pending.local = kept;
        Pending { local, ..taken }
    }

    fn lock(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
