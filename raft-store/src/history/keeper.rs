//! Builds the history lazily from applied entries, so that writes do not wait for it.
//!
//! Invariant: a read includes every entry that was applied before it. A crash loses nothing, because the next process
//! rebuilds the history from the same log.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::record_writer::RecordWriter;
use super::{Event, History};

/// Maximum total weight of the queued entries (see [`Event::weight`]). A caller that exceeds it must process the queue
/// itself.
const WAITING_MAX: usize = 200_000;
/// Minimum number of resources for a change to count as large.
const LARGE_MIN_COUNT: usize = 1_000;

/// Holds the history and the queue of entries that have not been added to it yet. Clones share both.
#[derive(Clone, Default)]
pub(crate) struct HistoryKeeper(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// Locked only briefly.
    waiting: Mutex<Waiting>,
    /// Locked while the history is being updated.
    built: Mutex<Built>,
}

#[derive(Default)]
struct Waiting {
    events: Vec<Event>,
    /// Total weight of `events`.
    weight: usize,
}

#[derive(Default)]
struct Built {
    history: Arc<History>,
    record_writer: RecordWriter,
}

impl HistoryKeeper {
    /// Replaces the history and discards the queued entries.
    pub(crate) fn replace(&self, history: History) {
        let mut built = self.built();
        *self.waiting() = Waiting::default();
        built.history = Arc::new(history);
    }

    /// Queues applied entries, which must be in log order.
    pub(crate) fn follow(&self, events: Vec<Event>) {
        let weight = {
            let mut waiting = self.waiting();
            waiting.weight += events.iter().map(Event::weight).sum::<usize>();
            waiting.events.extend(events);
            waiting.weight
        };
        if weight > WAITING_MAX {
            self.read();
        }
    }

    /// Whether the queue holds a change that will be slow to record.
    pub(crate) fn awaits_large_change(&self) -> bool {
        self.waiting().events.iter().any(|event| event.change.changed.len() >= LARGE_MIN_COUNT)
    }

    /// Returns the history, including every entry applied so far. May block for some time after a large change.
    pub(crate) fn read(&self) -> Arc<History> {
        let mut built = self.built();
        let waiting = std::mem::take(&mut *self.waiting());
        let Built { history, record_writer } = &mut *built;
        for event in &waiting.events {
            History::follow(history, event, record_writer);
        }
        Arc::clone(history)
    }

    /// Like [`Self::read`], for async callers.
    pub(crate) async fn history(&self) -> Arc<History> {
        let keeper = self.clone();
        let reading = tokio::task::spawn_blocking(move || keeper.read());
        // An error means that the runtime is shutting down, so the result will not be used.
        reading.await.unwrap_or_default()
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn built(&self) -> MutexGuard<'_, Built> {
        self.0.built.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
