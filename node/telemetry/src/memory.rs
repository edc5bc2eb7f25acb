//! A virtual server's use of one worker's buffering memory.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long the status reports a shortage after the last request that it failed.
const SHORTAGE_SPAN: Duration = Duration::from_secs(60);

/// What a virtual server holds. Only its worker writes it.
#[derive(Debug, Default)]
pub struct MemoryUse {
    /// For optional work, and for required work.
    held_bytes: [AtomicUsize; 2],
    last_shortage: Mutex<Option<Instant>>,
}

impl MemoryUse {
    /// The bytes that are held for required work, or for optional work.
    pub fn held_bytes(&self, is_required: bool) -> usize {
        self.held_bytes[usize::from(is_required)].load(Relaxed)
    }

    /// Sets [`held_bytes`](Self::held_bytes).
    pub fn set_held_bytes(&self, is_required: bool, bytes: usize) {
        self.held_bytes[usize::from(is_required)].store(bytes, Relaxed);
    }

    /// Records that required work got no memory.
    pub fn note_shortage(&self) {
        *self.last_shortage.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    pub(crate) fn total_bytes(&self) -> u64 {
        (self.held_bytes(false) + self.held_bytes(true)) as u64
    }

    pub(crate) fn is_short(&self) -> bool {
        let last = *self.last_shortage.lock().unwrap_or_else(PoisonError::into_inner);
        last.is_some_and(|at| at.elapsed() < SHORTAGE_SPAN)
    }
}
