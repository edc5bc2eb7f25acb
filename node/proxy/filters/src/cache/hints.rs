//! What is remembered about responses that are not stored: hit-for-miss markers, and request counts for `min_uses`.
//!
//! The table has a fixed size, so uncacheable URLs never displace stored responses. A collision or a race loses a hint,
//! which affects only how soon a response is stored or whether requests collapse.

use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// How long requests do not collapse after an uncacheable response, in seconds.
const UNCACHEABLE_S: u64 = 120;
/// The same after an error. It is short, because a member that recovers needs collapsing most.
const FAILING_S: u64 = 2;
/// How long a request counts toward `min_uses`, in seconds.
const USE_S: u64 = 600;
/// The count that marks an uncacheable response.
const UNCACHEABLE: u8 = u8::MAX;

/// Each slot holds the upper 24 bits of an ID, the expiry in Unix seconds (32 bits), and a count (8 bits).
#[derive(Debug)]
pub(super) struct Hints {
    slot_count: usize,
    slots: OnceLock<Box<[AtomicU64]>>,
}

impl Hints {
    /// A table in proportion to the cache's memory limit.
    pub(super) fn new(cache_max_bytes: usize) -> Self {
        Self { slot_count: (cache_max_bytes / 2048).clamp(1, 1 << 22), slots: OnceLock::new() }
    }

    pub(super) fn max_bytes(&self) -> usize {
        self.slot_count * size_of::<AtomicU64>()
    }

    pub(super) fn is_uncacheable(&self, id: u64, now_ms: u64) -> bool {
        self.count(id, now_ms) == UNCACHEABLE
    }

    pub(super) fn mark_uncacheable(&self, id: u64, now_ms: u64) {
        self.set(id, now_ms / 1_000 + UNCACHEABLE_S, UNCACHEABLE);
    }

    pub(super) fn mark_failing(&self, id: u64, now_ms: u64) {
        self.set(id, now_ms / 1_000 + FAILING_S, UNCACHEABLE);
    }

    /// Counts a request, and returns the number of recent ones.
    pub(super) fn count_use(&self, id: u64, now_ms: u64) -> u8 {
        let count = self.count(id, now_ms).saturating_add(1);
        if count < UNCACHEABLE {
            self.set(id, now_ms / 1_000 + USE_S, count);
        }
        count
    }

    pub(super) fn clear(&self, id: u64) {
        if self.count(id, 0) > 0 {
            self.set(id, 0, 0);
        }
    }

    fn count(&self, id: u64, now_ms: u64) -> u8 {
        let Some(slots) = self.slots.get() else { return 0 };
        let slot = slots[id as usize % self.slot_count].load(Relaxed);
        let is_current = slot >> 40 == id >> 40 && (slot >> 8) as u32 > (now_ms / 1_000) as u32;
        if is_current { slot as u8 } else { 0 }
    }

    fn set(&self, id: u64, until_s: u64, count: u8) {
        let slots = self.slots.get_or_init(|| (0..self.slot_count).map(|_| 0.into()).collect());
        let slot = (id >> 40 << 40) | (u64::from(until_s as u32) << 8) | u64::from(count);
        slots[id as usize % self.slot_count].store(slot, Relaxed);
    }
}
