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
use crate::ways::NextHop;

/// Maximum number of queued requests. Further requests are dropped.
const QUESTION_MAX_COUNT: usize = 1_024;
/// Maximum number of queued unresolved next hops.
const NEIGHBOUR_MAX_COUNT: usize = 4_096;
/// Maximum number of queued UDP sessions of user-space workers.
const LOCAL_MAX_COUNT: usize = 1 << 20;

/// The work that is pending for the thread.
#[derive(Default)]
pub(crate) struct Orders {
    pub(crate) configuration: Option<(Arc<Snapshot>, PoolMap)>,
    /// The UDP sessions that stay with user-space workers.
    pub(crate) local: Vec<FiveTuple>,
    /// Next hops whose MAC address is unresolved.
    pub(crate) neighbours: BTreeSet<NextHop>,
    pub(crate) questions: Vec<Question>,
    /// Whether the thread has exited.
    is_closed: bool,
}

/// A request to the control thread.
pub(crate) enum Question {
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
    Look,
    Rest(oneshot::Sender<()>),
    GoOn,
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
    orders: Mutex<Orders>,
    has_more: Condvar,
}

impl Inbox {
    /// Queues a configuration, replacing any pending one.
    pub(crate) fn apply(&self, snapshot: Arc<Snapshot>, pools: PoolMap) {
        let mut orders = self.lock();
        if !orders.is_closed {
            orders.configuration = Some((snapshot, pools));
            self.has_more.notify_one();
        }
    }

    /// Queues UDP sessions that stay with user-space workers. They take effect with the next configuration.
    pub(crate) fn leave_to_workers(&self, clients: Vec<FiveTuple>) {
        let mut orders = self.lock();
        let room = if orders.is_closed { 0 } else { LOCAL_MAX_COUNT - orders.local.len() };
        orders.local.extend(clients.into_iter().take(room));
    }

    /// Queues a next hop for neighbour resolution.
    pub(crate) fn seek_neighbour(&self, hop: NextHop) {
        let mut orders = self.lock();
        if orders.neighbours.len() < NEIGHBOUR_MAX_COUNT && orders.neighbours.insert(hop) {
            self.has_more.notify_one();
        }
    }

    /// Queues a request. If the queue is full, the request is dropped together with its reply channel.
    pub(crate) fn ask(&self, question: Question) {
        let mut orders = self.lock();
        if !orders.is_closed && orders.questions.len() < QUESTION_MAX_COUNT {
            orders.questions.push(question);
            self.has_more.notify_one();
        }
    }

    /// Drops all pending and future work, so that callers fail immediately instead of waiting for a reply.
    pub(crate) fn close(&self) {
        *self.lock() = Orders { is_closed: true, ..Orders::default() };
    }

    /// Takes the pending work. If there is none, it waits for up to `limit`, or indefinitely if that is `None`.
    pub(crate) fn take(&self, limit: Option<Duration>) -> Orders {
        let is_idle = |orders: &mut Orders| {
            orders.configuration.is_none()
                && orders.neighbours.is_empty()
                && orders.questions.is_empty()
        };
        let orders = self.lock();
        let mut orders = match limit {
            None => {
                self.has_more.wait_while(orders, is_idle).unwrap_or_else(PoisonError::into_inner)
            }
            Some(limit) => {
                let waited = self.has_more.wait_timeout_while(orders, limit, is_idle);
                waited.unwrap_or_else(PoisonError::into_inner).0
            }
        };
        // UDP sessions stay queued until their configuration arrives.
        let local = if orders.configuration.is_some() {
            std::mem::take(&mut orders.local)
        } else {
            Vec::new()
        };
        let kept = std::mem::take(&mut orders.local);
        let taken = std::mem::take(&mut *orders);
        orders.local = kept;
        Orders { local, ..taken }
    }

    fn lock(&self) -> MutexGuard<'_, Orders> {
        self.orders.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
