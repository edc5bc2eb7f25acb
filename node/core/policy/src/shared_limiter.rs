//! The [limiter](crate::limiter) that the threads of a node share: the same algorithm and the same
//! table, on atomics, so that a limit of a node is one limit, whichever thread a client meets.
//!
//! Invariants: a key's instant moves by one compare-and-swap for each request that passes, so that
//! threads that ask at the same moment are let through one by one. A key has one slot: who gives it one
//! holds the lock of its set, which is taken for new keys alone. Only while a key takes another's place
//! in a full set may one request too many pass, or one be refused.

use std::sync::atomic::{
    AtomicBool, AtomicU64, AtomicUsize,
    Ordering::{Acquire, Relaxed, Release, SeqCst},
};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use crate::limiter::{
    Admission, Consumption, DEBT_MAX_FACTOR, LimiterCounts, Rate, SECOND_NS, WAY_COUNT,
};

/// Counts a request against the cluster-wide rate limit of a key.
pub type ClusterLimiter = Arc<dyn Fn(&[u8], Rate) -> Admission + Send + Sync>;

/// Locks for new keys, each for every 64th set: threads that meet new keys rarely meet each other.
const CLAIM_LOCK_COUNT: usize = 64;
/// The slots that share a flag in [`SharedLimiter::charged`].
const BLOCK_SLOT_COUNT: usize = 64;
const SHARD_COUNT: usize = 64;

static THREAD_COUNT: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static SHARD: usize = THREAD_COUNT.fetch_add(1, Relaxed) % SHARD_COUNT;
}

/// One thread's counters, in a cache line of their own.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Shard {
    passed_count: AtomicU64,
    refused_count: AtomicU64,
}

/// A table of keys and their instants. A known key is looked up and charged without a lock.
#[derive(Debug)]
pub struct SharedLimiter {
    key_max_count: usize,
    /// Made when the first limit is asked, since most nodes have none.
    slots: OnceLock<Box<[Slot]>>,
    claims: [Mutex<()>; CLAIM_LOCK_COUNT],
    /// Whether a block of slots may have something to publish. Reading the whole table ten times a second would empty
    /// the CPU's caches. A flag is set after the charge, and cleared before the charges are read.
    charged: Box<[AtomicBool]>,
    shards: Box<[Shard]>,
    forgotten_count: AtomicU64,
    unpublished_count: AtomicU64,
}

#[derive(Debug, Default)]
struct Slot {
    /// 0: free.
    key: AtomicU64,
    instant_ns: AtomicU64,
    /// What was let through and others have not been told.
    charge_ns: AtomicU64,
    tolerance_ns: AtomicU64,
}

impl SharedLimiter {
    /// A table for that many keys, rounded up to a power of two and at least 8; each takes 32 bytes.
    pub fn new(key_max_count: usize) -> Self {
        let key_max_count = key_max_count.clamp(WAY_COUNT, 1 << 28).next_power_of_two();
        Self {
            key_max_count,
            slots: OnceLock::new(),
            claims: [const { Mutex::new(()) }; CLAIM_LOCK_COUNT],
            charged: (0..key_max_count.div_ceil(BLOCK_SLOT_COUNT)).map(|_| false.into()).collect(),
            shards: (0..SHARD_COUNT).map(|_| Shard::default()).collect(),
            forgotten_count: AtomicU64::new(0),
            unpublished_count: AtomicU64::new(0),
        }
    }

    /// Whether a request with that key passes now; see
    /// [`Limiter::check`](crate::limiter::Limiter::check). All threads count `now_ns` from the same
    /// moment.
    pub fn check(&self, key: u128, rate: Rate, now_ns: u64) -> Admission {
        let key = folded(key);
        let (slot, shard) = (self.place(key, now_ns), &self.shards[SHARD.with(|it| *it)]);
        let mut instant_ns = slot.instant_ns.load(Relaxed);
        loop {
            let next_ns = instant_ns.max(now_ns).saturating_add(rate.emission_ns);
            let ahead_ns = next_ns - now_ns;
            if ahead_ns > rate.tolerance_ns {
                shard.refused_count.fetch_add(1, Relaxed);
                return Admission::Refused { retry_after_ns: ahead_ns - rate.tolerance_ns };
            }
            match slot.instant_ns.compare_exchange_weak(instant_ns, next_ns, Relaxed, Relaxed) {
                Ok(_) => break,
                Err(present_ns) => instant_ns = present_ns,
            }
        }
        slot.tolerance_ns.store(rate.tolerance_ns, Relaxed);
        slot.charge_ns.fetch_add(rate.emission_ns, SeqCst);
        let flag = &self.charged[set_of(self.key_max_count, key) * WAY_COUNT / BLOCK_SLOT_COUNT];
        if !flag.load(SeqCst) {
            flag.store(true, SeqCst);
        }
        shard.passed_count.fetch_add(1, Relaxed);
        Admission::Passed
    }

    /// Whether a request with that key would pass now; nothing is counted.
    pub fn peek(&self, key: u128, rate: Rate, now_ns: u64) -> Admission {
        let key = folded(key);
        let known =
            self.slots.get().and_then(|slots| known(ways(slots, set_of(slots.len(), key)), key));
        let instant_ns = known.map_or(0, |slot| slot.instant_ns.load(Relaxed));
        let ahead_ns = instant_ns.max(now_ns).saturating_add(rate.emission_ns) - now_ns;
        if ahead_ns > rate.tolerance_ns {
            Admission::Refused { retry_after_ns: ahead_ns - rate.tolerance_ns }
        } else {
            Admission::Passed
        }
    }

    /// Appends what has been let through since it was last told, of at most `max_count` keys
    /// beginning at slot `from`; the slot to go on at, 0 after the last.
    pub fn publish(&self, from: usize, max_count: usize, out: &mut Vec<Consumption>) -> usize {
        let Some(slots) = self.slots.get() else { return 0 };
        let mut count = 0;
        let blocks =
            self.charged.iter().zip((0..).step_by(BLOCK_SLOT_COUNT)).skip(from / BLOCK_SLOT_COUNT);
        // A block that is read only in part keeps its flag.
        let blocks = blocks.filter(|(flag, start)| {
            flag.load(Relaxed) && (*start < from || flag.swap(false, SeqCst))
        });
        for at in
            blocks.flat_map(|(_, start)| from.max(start)..slots.len().min(start + BLOCK_SLOT_COUNT))
        {
            let slot = &slots[at];
            let key = slot.key.load(Relaxed);
            // Without a key it changes hands.
            if key == 0 || slot.charge_ns.load(SeqCst) == 0 {
                continue;
            }
            if count == max_count {
                self.charged[at / BLOCK_SLOT_COUNT].store(true, SeqCst);
                return at;
            }
            let charge_ns = slot.charge_ns.swap(0, Relaxed);
            let tolerance_ns = slot.tolerance_ns.load(Relaxed);
            if charge_ns > 0 {
                out.push(Consumption { key: u128::from(key), charge_ns, tolerance_ns });
                count += 1;
            }
        }
        0
    }

    /// Appends what keys still owe at `now_ns`, of at most `max_count` of them beginning at slot `from`; the
    /// slot to go on at, 0 after the last. Absorbed by an empty limiter, it makes that one decide as this
    /// one would.
    pub fn dump(
        &self,
        from: usize,
        max_count: usize,
        now_ns: u64,
        out: &mut Vec<Consumption>,
    ) -> usize {
        let Some(slots) = self.slots.get() else { return 0 };
        let end = out.len() + max_count;
        for (at, slot) in slots.iter().enumerate().skip(from) {
            let key = slot.key.load(Relaxed);
            let charge_ns = slot.instant_ns.load(Relaxed).saturating_sub(now_ns);
            if key == 0 || charge_ns == 0 {
                continue;
            }
            if out.len() == end {
                return at;
            }
            let key = u128::from(key);
            out.push(Consumption { key, charge_ns, tolerance_ns: slot.tolerance_ns.load(Relaxed) });
        }
        0
    }

    /// Counts what another limiter has let through; see
    /// [`Limiter::absorb`](crate::limiter::Limiter::absorb).
    pub fn absorb(&self, consumption: &Consumption, now_ns: u64) {
        let slot = self.place(folded(consumption.key), now_ns);
        let debt_max_ns =
            consumption.tolerance_ns.saturating_add(SECOND_NS).saturating_mul(DEBT_MAX_FACTOR);
        let moved = |present_ns: u64| {
            let instant_ns = present_ns.max(now_ns).saturating_add(consumption.charge_ns);
            // What the slot already owes by its own doing stays owed.
            instant_ns.min(now_ns.saturating_add(debt_max_ns).max(present_ns))
        };
        let mut present_ns = slot.instant_ns.load(Relaxed);
        while let Err(changed_ns) =
            slot.instant_ns.compare_exchange_weak(present_ns, moved(present_ns), Relaxed, Relaxed)
        {
            present_ns = changed_ns;
        }
        // For whoever is told of it from here.
        slot.tolerance_ns.store(consumption.tolerance_ns, Relaxed);
    }

    /// Takes in what a key owes by another limiter, see [`dump`](Self::dump). The higher stands, so that
    /// several may tell of it, and often. At most the burst is used up then: what others counted too much
    /// does not go round.
    pub fn merge(&self, owed: &Consumption, now_ns: u64) {
        let slot = self.place(folded(owed.key), now_ns);
        let owed_ns = owed.charge_ns.min(owed.tolerance_ns);
        slot.instant_ns.fetch_max(now_ns.saturating_add(owed_ns), Relaxed);
        slot.tolerance_ns.store(owed.tolerance_ns, Relaxed);
    }

    /// What it has done so far.
    pub fn counts(&self) -> LimiterCounts {
        LimiterCounts {
            passed_count: self.shards.iter().map(|it| it.passed_count.load(Relaxed)).sum(),
            refused_count: self.shards.iter().map(|it| it.refused_count.load(Relaxed)).sum(),
            forgotten_count: self.forgotten_count.load(Relaxed),
            unpublished_count: self.unpublished_count.load(Relaxed),
        }
    }

    /// The slot of a key, or the one that it takes over.
    fn place(&self, key: u64, now_ns: u64) -> &Slot {
        let slots = self.slots.get_or_init(|| {
            std::iter::repeat_with(Slot::default).take(self.key_max_count).collect()
        });
        let set = set_of(slots.len(), key);
        let ways = ways(slots, set);
        if let Some(slot) = known(ways, key) {
            return slot;
        }
        let _claim =
            self.claims[set % CLAIM_LOCK_COUNT].lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(slot) = known(ways, key) {
            // Another thread met the key at the same moment.
            return slot;
        }
        let oldest = ways.iter().min_by_key(|slot| slot.instant_ns.load(Relaxed));
        // A set has ways.
        let slot = oldest.unwrap_or(&ways[0]);
        // Nobody finds the slot while it changes hands.
        slot.key.store(0, Relaxed);
        if slot.instant_ns.swap(0, Relaxed) > now_ns {
            self.forgotten_count.fetch_add(1, Relaxed);
        }
        if slot.charge_ns.swap(0, Relaxed) > 0 {
            self.unpublished_count.fetch_add(1, Relaxed);
        }
        slot.key.store(key, Release);
        slot
    }
}

/// The number of a key's set. `slot_count` is a power of two.
fn set_of(slot_count: usize, key: u64) -> usize {
    key as usize & (slot_count / WAY_COUNT - 1)
}

fn ways(slots: &[Slot], set: usize) -> &[Slot] {
    &slots[set * WAY_COUNT..(set + 1) * WAY_COUNT]
}

/// The slot that the key has in its set.
fn known(ways: &[Slot], key: u64) -> Option<&Slot> {
    ways.iter().find(|slot| slot.key.load(Acquire) == key)
}

/// 64 bits of a key; all nodes take the same, and none is 0.
pub(crate) fn folded(key: u128) -> u64 {
    (key as u64).max(1)
}

#[cfg(test)]
mod tests;
