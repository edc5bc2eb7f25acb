//! The latest events of this node, in a bounded ring.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use ballast_model::event::{Event, EventBody};
use tokio::sync::broadcast;

/// Most events kept for readers that come back.
pub(crate) const RING_MAX_COUNT: usize = 1_000;

/// Most events that a reader may be behind before it is told that it missed some.
pub(crate) const READER_BEHIND_MAX_COUNT: usize = 256;

/// The latest events of this node.
pub struct Hub {
    node: String,
    ring: Mutex<Ring>,
    live: broadcast::Sender<Arc<Event>>,
}

pub(crate) struct Ring {
    next_id: u64,
    events: VecDeque<Arc<Event>>,
}

/// Where a reader starts.
pub(crate) struct Reader {
    /// The last event that the reader has seen or has no need of; none where it missed some.
    pub(crate) seen_id: Option<u64>,
    pub(crate) missed: VecDeque<Arc<Event>>,
    pub(crate) live: broadcast::Receiver<Arc<Event>>,
}

impl Hub {
    pub(crate) fn new(node: &str, started_at_ms: u64) -> Self {
        Self {
            node: node.to_owned(),
            ring: Mutex::new(Ring { next_id: started_at_ms * 1_000, events: VecDeque::new() }),
            live: broadcast::channel(READER_BEHIND_MAX_COUNT).0,
        }
    }

    pub(crate) fn publish(&self, at_ms: u64, body: EventBody) {
        let mut ring = self.ring.lock().unwrap_or_else(PoisonError::into_inner);
        let event = Arc::new(Event { id: ring.next_id, at_ms, node: self.node.clone(), body });
        ring.next_id += 1;
        if ring.events.len() == RING_MAX_COUNT {
            ring.events.pop_front();
        }
        ring.events.push_back(Arc::clone(&event));
        // Under the lock, so that a new reader sees each event once. No reader is no error.
        let _readers = self.live.send(event);
    }

    /// A reader that has seen everything up to `after`; without it, one that starts now.
    pub(crate) fn read(&self, after: Option<u64>, now_ms: u64) -> Reader {
        let ring = self.ring.lock().unwrap_or_else(PoisonError::into_inner);
        let live = self.live.subscribe();
        let oldest = ring.events.front().map_or(ring.next_id, |event| event.id);
        let (seen_id, missed) = match after {
            None => (Some(ring.next_id - 1), VecDeque::new()),
            Some(after) if (oldest..=ring.next_id).contains(&(after.saturating_add(1))) => {
                let missed = ring.events.iter().filter(|event| event.id > after);
                (Some(after), missed.cloned().collect())
            }
            Some(_) => (None, VecDeque::from([self.lagged(ring.next_id - 1, now_ms)])),
        };
        Reader { seen_id, missed, live }
    }

    /// The events that are kept, the newest last.
    pub fn latest(&self) -> Vec<Arc<Event>> {
        let ring = self.ring.lock().unwrap_or_else(PoisonError::into_inner);
        ring.events.iter().cloned().collect()
    }

    /// Tells a reader that it has to read everything anew; what comes after it has an identifier
    /// above `id`.
    pub(crate) fn lagged(&self, id: u64, at_ms: u64) -> Arc<Event> {
        Arc::new(Event { id, at_ms, node: self.node.clone(), body: EventBody::Lagged })
    }

    pub(crate) fn newest_id(&self) -> u64 {
        self.ring.lock().unwrap_or_else(PoisonError::into_inner).next_id - 1
    }
}
