//! Keeps the store within its memory limit and the teams' quotas, with CLOCK eviction.
//!
//! Bodies that are also on disk leave memory first. Their keys and headers stay, until those fill most of the memory.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};

use bytes::Bytes;

use super::{BATCH_COUNT, CacheStore, SHARD_COUNT, Table, USE_MAX_COUNT, Variant};
use crate::cache::content::{Blob, Buffer};
use crate::cache::entry::Entry;
use crate::cache::key::Key;
use crate::cache::partition::{Charge, Partition};
use crate::cache::quota::Quota;

/// The most keys that one eviction spares because they are in use.
const SPARED_MAX_COUNT: usize = 1_024;
/// The most keys that one eviction passes because their bodies are on disk.
const PASSED_MAX_COUNT: usize = 4_096;
/// From how many partitions one response may evict to stay within a quota.
const QUOTA_TURN_MAX_COUNT: usize = 8;
/// An entry's share of map nodes, reference counts and allocator rounding, in bytes.
const ENTRY_OVERHEAD_BYTES: usize = 384 + size_of::<Blob>();
/// Its share of the disk tier's tables, in bytes.
const DISK_OVERHEAD_BYTES: usize = 128;

/// How much of a memory limit the keys and headers of a disk tier may take.
fn heads_max_bytes(max_bytes: usize) -> usize {
    max_bytes / 4 * 3
}

impl CacheStore {
    /// The memory for storing `entry`, without its body.
    pub(in crate::cache) fn charge_for(
        &self,
        partition: &Arc<Partition>,
        key: &Key,
        entry: &Entry,
    ) -> Option<Charge> {
        let mut bytes = ENTRY_OVERHEAD_BYTES + key.bytes.len() + entry.head_bytes();
        if self.disk.is_some() {
            bytes += DISK_OVERHEAD_BYTES;
            let head_bytes = self.usage.head_bytes.load(Relaxed) + bytes;
            self.evict(Sweep::new(
                head_bytes.saturating_sub(heads_max_bytes(self.max_bytes)),
                false,
            ));
        }
        let mut charge = Charge::empty(partition);
        self.reserve(&mut charge, bytes).then_some(charge)
    }

    /// Adds `bytes` to `charge`, evicting as needed. Fails if responses that are being received or sent hold the memory.
    pub(in crate::cache) fn reserve(&self, charge: &mut Charge, bytes: usize) -> bool {
        if charge.partition.quota.load().as_ref().is_some_and(|quota| !self.make_room(quota, bytes))
        {
            return false;
        }
        let max_bytes = self.max_bytes.saturating_sub(self.hints.max_bytes());
        let missing_bytes = || (self.usage.bytes.load(Relaxed) + bytes).saturating_sub(max_bytes);
        // Other workers can take the memory that an eviction frees.
        for _ in 0..3 {
            if charge.try_grow(bytes, max_bytes) {
                return true;
            }
            while self.disk.is_some() && missing_bytes() > 0 && self.demote_one() {}
            self.evict(Sweep::new(missing_bytes(), self.disk.is_some()));
        }
        charge.try_grow(bytes, max_bytes)
    }

    /// Keeps a body in memory if it has been read from disk twice in close succession. `bytes` is what has just been read.
    pub(in crate::cache) fn promote(
        &self,
        partition: &Arc<Partition>,
        blob: &Arc<Blob>,
        bytes: &[u8],
    ) {
        let Some(disk) = self.disk.as_ref().filter(|_| bytes.len() as u64 == blob.length) else {
            return;
        };
        let read_bytes = disk.read_bytes();
        let previous = blob.last_read.swap(read_bytes, Relaxed);
        if previous > 0
            && read_bytes.saturating_sub(previous) < self.max_bytes as u64 / 8
            && let Some(mut buffer) = Buffer::new(self, partition, bytes.len())
        {
            buffer.bytes.extend_from_slice(bytes);
            self.keep_in_memory(blob, buffer.freeze());
        }
    }

    /// Gives a body on disk a copy in memory, which stays until the memory is needed.
    pub(in crate::cache) fn keep_in_memory(&self, blob: &Arc<Blob>, bytes: Bytes) {
        let _replaced = blob.copies_mut().memory.replace(bytes);
        let mut residents = self.residents.lock().unwrap_or_else(PoisonError::into_inner);
        // Each addition checks two others, which bounds the number of those that have gone.
        for _ in 0..2 {
            let is_resident = |blob: Arc<Blob>| blob.copies().memory.is_some();
            let kept = residents.pop_front().filter(|it| it.upgrade().is_some_and(is_resident));
            residents.extend(kept);
        }
        residents.push_back(Arc::downgrade(blob));
    }

    /// Delays a miss slightly if responses arrive faster than the disk tier writes them. Otherwise they would be evicted unwritten.
    pub(in crate::cache) async fn pace_writes(&self) {
        if let Some(disk) = &self.disk {
            disk.wait_for_backlog(self.max_bytes as u64 / 8).await;
        }
    }

    /// Frees the memory of one body that is also on disk. Returns false if there is none.
    fn demote_one(&self) -> bool {
        let mut residents = self.residents.lock().unwrap_or_else(PoisonError::into_inner);
        let mut spared_count = 0;
        while let Some(resident) = residents.pop_front() {
            let Some(blob) = resident.upgrade() else { continue };
            if blob.memory_use.take() && spared_count < BATCH_COUNT {
                spared_count += 1;
                residents.push_back(resident);
            } else {
                drop(residents);
                blob.demote();
                return true;
            }
        }
        false
    }

    /// Moves the clock hand until enough is evicted, or it has found nothing in enough turns.
    fn evict(&self, mut sweep: Sweep) {
        while !sweep.is_over() {
            let hand = self.hand.load(Relaxed);
            let mut table = self.shards[hand % SHARD_COUNT].write();
            let mut last = table.hand.take();
            let is_at_end = table.sweep(b"", &mut last, &mut sweep);
            table.hand = last;
            drop(table);
            if is_at_end {
                // If this fails, another worker has moved the hand.
                let _ = self.hand.compare_exchange(hand, hand.wrapping_add(1), Relaxed, Relaxed);
            }
            sweep.free_victims();
        }
    }

    /// Evicts a team's own responses until `bytes` more fit its quota. Returns whether they do.
    fn make_room(&self, quota: &Quota, bytes: usize) -> bool {
        // Each turn takes from the largest partition, which alone may not hold enough.
        for turn in 0..QUOTA_TURN_MAX_COUNT {
            let Some((missing_bytes, partition)) = quota.excess(bytes) else { return true };
            if bytes > quota.max_bytes {
                return false;
            }
            let head_bytes = quota.partitions().map(|it| it.usage.head_bytes.load(Relaxed));
            let keeps_heads = self.disk.is_some()
                && turn < QUOTA_TURN_MAX_COUNT / 2
                && head_bytes.sum::<usize>() < heads_max_bytes(quota.max_bytes);
            let mut sweep = Sweep::new(missing_bytes, keeps_heads);
            while !sweep.is_over() {
                let mut hand = partition.hand.lock().unwrap_or_else(PoisonError::into_inner);
                let (shard, last) = &mut *hand;
                if self.shards[*shard].write().sweep(&partition.id.to_be_bytes(), last, &mut sweep)
                {
                    *shard = (*shard + 1) % SHARD_COUNT;
                }
                drop(hand);
                sweep.free_victims();
            }
        }
        quota.excess(bytes).is_none()
    }
}

/// An eviction in progress.
#[derive(Default)]
struct Sweep {
    missing_bytes: usize,
    /// Whether responses on disk lose only the copy of their body in memory.
    keeps_heads: bool,
    spared_count: usize,
    passed_count: usize,
    shard_count: usize,
    victims: Vec<Variant>,
    demoted: Vec<Bytes>,
}

impl Sweep {
    fn new(missing_bytes: usize, keeps_heads: bool) -> Self {
        Self { missing_bytes, keeps_heads, ..Self::default() }
    }

    fn is_over(&self) -> bool {
        self.missing_bytes == 0
            || self.passed_count >= PASSED_MAX_COUNT
            || self.shard_count >= SHARD_COUNT * (usize::from(USE_MAX_COUNT) + 2)
    }

    fn evict_from(&mut self, table: &mut Table, key: &[u8]) {
        let is_on_disk =
            |entry: &Entry| entry.content.blob().is_none_or(|it| it.copies().disk.is_some());
        // Removing a slice that a download holds would free nothing.
        let is_held = |entry: &Arc<Entry>| entry.is_slice() && Arc::strong_count(entry) > 1;
        let mut freed_bytes = 0;
        for victim in
            table.remove(key, |entry| !(is_held(entry) || (self.keeps_heads && is_on_disk(entry))))
        {
            let body = victim.entry.content.blob().filter(|it| it.copies().memory.is_some());
            freed_bytes += victim.charge.bytes() + body.map_or(0, |it| it.length as usize);
            self.victims.push(victim);
        }
        let kept = table.slots.get(key).into_iter().flat_map(|slot| &slot.variants);
        for body in kept.filter_map(|it| it.entry.content.blob()?.demote()) {
            freed_bytes += body.len();
            self.demoted.push(body);
        }
        self.passed_count += usize::from(freed_bytes == 0);
        self.missing_bytes = self.missing_bytes.saturating_sub(freed_bytes);
    }

    fn free_victims(&mut self) {
        self.demoted.clear();
        for victim in self.victims.drain(..) {
            victim.charge.partition.eviction_count.fetch_add(1, Relaxed);
        }
    }
}

impl Table {
    /// Moves `hand` by one batch of the keys that start with `prefix`. Returns whether it has passed the last one.
    fn sweep(&mut self, prefix: &[u8], hand: &mut Option<Arc<[u8]>>, sweep: &mut Sweep) -> bool {
        for _ in 0..BATCH_COUNT {
            let start = hand.as_deref().map_or(Included(prefix), Excluded);
            let next = self.slots.range::<[u8], _>((start, Unbounded)).next();
            let Some((key, slot)) = next.filter(|(key, _)| key.starts_with(prefix)) else {
                *hand = None;
                sweep.shard_count += 1;
                return true;
            };
            let (key, use_count) = (Arc::clone(key), slot.use_count.load(Relaxed));
            if use_count > 0 && sweep.spared_count < SPARED_MAX_COUNT {
                slot.use_count.store(use_count - 1, Relaxed);
                sweep.spared_count += 1;
            } else {
                sweep.evict_from(self, &key);
            }
            *hand = Some(key);
            if sweep.is_over() {
                break;
            }
        }
        false
    }
}
