//! A virtual server's use of one worker's buffering memory.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

/// How long the status reports a shortage after the last request that it failed.
const SHORTAGE_SPAN_MS: u64 = 60_000;

/// What a virtual server holds. Only its worker writes it.
#[derive(Debug, Default)]
pub struct MemoryUse {
    /// For optional work, and for required work.
    held_bytes: [AtomicUsize; 2],
    /// On the scale of [`now_ms`].
    short_until_ms: AtomicU64,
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
        self.short_until_ms.store(now_ms() + SHORTAGE_SPAN_MS, Relaxed);
    }

    pub(crate) fn total_bytes(&self) -> u64 {
        (self.held_bytes(false) + self.held_bytes(true)) as u64
    }

    pub(crate) fn is_short(&self) -> bool {
        now_ms() < self.short_until_ms.load(Relaxed)
    }
}

/// The time since the first call.
fn now_ms() -> u64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed().as_millis() as u64
}
