//! Request collapsing: one request fetches a response, and the others wait for its head.
//!
//! Followers get only a response that is being stored, and only if a lookup would have given it to them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use super::store::Version;
use super::stream::Stream;

/// How a wait ended.
#[derive(Clone)]
pub(super) enum Landing {
    /// The response is being stored, and its body can be read while it arrives.
    Streaming(Arc<Stream>, Version),
    /// The response was stored, was uncacheable, or the leader left.
    Retry,
    /// The leader got an error.
    Failed,
    TimedOut,
}

/// A request's role.
pub(super) enum Joined {
    Leader,
    Follower(Waiter),
    /// No fetch is in progress, and this request cannot lead one.
    Alone,
}

/// The fetches in progress in one shard, by ID.
#[derive(Default)]
pub(super) struct Flights(Mutex<HashMap<u64, watch::Receiver<Landing>>>);

impl Flights {
    /// Starts a flight, or joins the one in progress.
    pub(super) fn lead(self: &Arc<Self>, id: u64) -> Result<Flight, Waiter> {
        let mut flights = self.lock();
        if let Some(receiver) = flights.get(&id) {
            return Err(Waiter(receiver.clone()));
        }
        let (sender, receiver) = watch::channel(Landing::Retry);
        flights.insert(id, receiver);
        Ok(Flight { flights: Arc::clone(self), id, sender })
    }

    pub(super) fn follow(&self, id: u64) -> Option<Waiter> {
        self.lock().get(&id).cloned().map(Waiter)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, watch::Receiver<Landing>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The leader's handle. Dropping it wakes the followers.
pub(super) struct Flight {
    flights: Arc<Flights>,
    id: u64,
    sender: watch::Sender<Landing>,
}

impl Flight {
    pub(super) fn share(&self, stream: &Arc<Stream>, version: Version) {
        self.sender.send_replace(Landing::Streaming(Arc::clone(stream), version));
    }

    pub(super) fn fail(self) {
        self.sender.send_replace(Landing::Failed);
    }
}

impl Drop for Flight {
    fn drop(&mut self) {
        self.flights.lock().remove(&self.id);
    }
}

pub(super) struct Waiter(watch::Receiver<Landing>);

impl Waiter {
    pub(super) async fn wait(mut self) -> Landing {
        // An error means that the leader has finished without failing.
        let _finished = self.0.changed().await;
        self.0.borrow().clone()
    }
}
