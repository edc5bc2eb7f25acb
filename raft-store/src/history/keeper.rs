//! The history while entries are applied. It is made from them a little later, so that nobody who writes waits for that.
//!
//! Invariant: who asks for it gets all that was applied before. Nothing of it is lost with the process: the next one makes
//! it from the same log.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::scribe::Scribe;
use super::{Event, History};

/// What the entries that wait to enter the history may hold together, see [`Event::weight`]. Whoever applies more makes it
/// first.
const WAITING_MAX: usize = 200_000;
/// Resources of a change that is called large.
const LARGE_MIN_COUNT: usize = 1_000;

/// See the module. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct HistoryKeeper(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// Held for a moment only.
    waiting: Mutex<Waiting>,
    /// Held while it is made.
    made: Mutex<Made>,
}

#[derive(Default)]
struct Waiting {
    events: Vec<Event>,
    /// Of all of them.
    weight: usize,
}

#[derive(Default)]
struct Made {
    history: Arc<History>,
    scribe: Scribe,
}

impl HistoryKeeper {
    /// Goes on with that history; what waits to enter the one before is forgotten.
    pub(crate) fn replace(&self, history: History) {
        let mut made = self.made();
        *self.waiting() = Waiting::default();
        made.history = Arc::new(history);
    }

    /// Takes in entries that were applied, in their order.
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

    /// Whether a change waits that takes long to write down.
    pub(crate) fn awaits_large_change(&self) -> bool {
        self.waiting().events.iter().any(|event| event.change.changed.len() >= LARGE_MIN_COUNT)
    }

    /// The history of all that was applied until now. Blocks for a while after a large change.
    pub(crate) fn read(&self) -> Arc<History> {
        let mut made = self.made();
        let waiting = std::mem::take(&mut *self.waiting());
        let Made { history, scribe } = &mut *made;
        for event in &waiting.events {
            History::follow(history, event, scribe);
        }
        Arc::clone(history)
    }

    /// The same where nobody may block.
    pub(crate) async fn history(&self) -> Arc<History> {
        let keeper = self.clone();
        let reading = tokio::task::spawn_blocking(move || keeper.read());
        // An error: the runtime ends, and nobody will see it.
        reading.await.unwrap_or_default()
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn made(&self) -> MutexGuard<'_, Made> {
        self.0.made.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
