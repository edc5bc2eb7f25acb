//! The node's stored responses: ordered maps in shards, with one memory limit and CLOCK eviction.
//!
//! Invariant: a lookup takes one read lock. No lock is held for more than one batch of keys, or while memory is freed.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, Hash, RandomState};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, AtomicUsize};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use arc_swap::{ArcSwap, Guard};
use ballast_http::Headers;
use ballast_model::cache::{CacheStats, PurgeRequest};

use super::entry::Entry;
use super::flight::Flights;
use super::hints::Hints;
use super::key::Key;
use super::partition::{CacheResult, Charge, Partition};
use super::purge::Purge;
use super::quota::Quota;
use super::request::RequestFacts;

const SHARD_COUNT: usize = 64;
/// Invalidation counters per shard. URLs that share one can only prevent each other's concurrent fills.
const GENERATION_COUNT: usize = 64;
/// The most responses for one key. The oldest is replaced.
const VARIANT_MAX_COUNT: usize = 32;
/// The most keys that are visited while a lock is held.
const BATCH_COUNT: usize = 64;
/// The most keys that one eviction spares because they are in use.
const SPARED_MAX_COUNT: usize = 1_024;
/// How many turns of the clock a frequently used key survives.
const USE_MAX_COUNT: u8 = 3;
/// From how many partitions one response may evict to stay within a quota.
const QUOTA_TURN_MAX_COUNT: usize = 8;
/// An entry's share of map nodes, reference counts and allocator rounding, in bytes.
const ENTRY_OVERHEAD_BYTES: usize = 384;

type Partitions = HashMap<Box<str>, Arc<Partition>>;

/// The responses that a node has cached, for all virtual servers.
pub struct CacheStore {
    max_bytes: usize,
    used_bytes: Arc<AtomicUsize>,
    hasher: RandomState,
    /// By the name of the virtual server.
    partitions: ArcSwap<Partitions>,
    partition_count: AtomicU64,
    shards: Box<[Shard]>,
    /// The shard that the clock hand is in, modulo their number.
    hand: AtomicUsize,
    pub(super) hints: Hints,
}

#[repr(align(128))]
struct Shard {
    table: RwLock<Table>,
    generations: [AtomicU32; GENERATION_COUNT],
    flights: Arc<Flights>,
}

#[derive(Default)]
struct Table {
    slots: BTreeMap<Arc<[u8]>, Slot>,
    /// The last key that the clock hand passed.
    hand: Option<Arc<[u8]>>,
}

/// The responses for one key. Never empty.
struct Slot {
    /// Newest first.
    variants: Vec<Variant>,
    use_count: AtomicU8,
}

struct Variant {
    entry: Arc<Entry>,
    /// For everything but the body, which has its own.
    charge: Charge,
}

impl Drop for Variant {
    fn drop(&mut self) {
        self.charge.partition.entry_count.fetch_sub(1, Relaxed);
    }
}

pub(super) enum Lookup {
    Match(Arc<Entry>),
    /// The newest response for the key, which `Vary` excludes.
    OtherVariant(Arc<Entry>),
    Nothing,
}

impl Lookup {
    /// Hides a response that does not apply to this request.
    pub(super) fn usable_for(self, facts: &RequestFacts) -> Self {
        match self {
            Self::Match(entry) if !facts.can_use(&entry) => Self::Nothing,
            found => found,
        }
    }
}

/// The purges and invalidations that preceded a fetch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Version {
    purge_count: u64,
    generation: u32,
}

impl CacheStore {
    /// The default memory limit, in bytes.
    pub const DEFAULT_MAX_BYTES: usize = 256 * 1024 * 1024;

    /// An empty store that uses up to `max_bytes`.
    pub fn new(max_bytes: usize) -> Self {
        let shard = |_| Shard {
            table: RwLock::default(),
            generations: [const { AtomicU32::new(0) }; GENERATION_COUNT],
            flights: Arc::default(),
        };
        Self {
            max_bytes,
            used_bytes: Arc::default(),
            hasher: RandomState::new(),
            partitions: ArcSwap::default(),
            partition_count: AtomicU64::new(0),
            shards: (0..SHARD_COUNT).map(shard).collect(),
            hand: AtomicUsize::new(0),
            hints: Hints::new(max_bytes),
        }
    }

    /// The memory limit, in bytes.
    pub fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    /// Sets the names and UIDs of the virtual servers that cache, and frees the responses of all others. Only one
    /// thread may call this, and not a worker.
    pub fn set_virtual_servers<'a>(&self, servers: impl Iterator<Item = (&'a str, &'a str)>) {
        let mut old = Partitions::clone(&self.partitions.load());
        let mut new = Partitions::new();
        for (name, uid) in servers {
            let is_same = old.get(name).is_some_and(|partition| partition.uid == uid);
            let partition = is_same.then(|| old.remove(name)).flatten().unwrap_or_else(|| {
                let id = self.partition_count.fetch_add(1, Relaxed);
                Arc::new(Partition::new(id, uid, &self.used_bytes))
            });
            new.insert(name.into(), partition);
        }
        self.partitions.store(Arc::new(new));
        for partition in old.values() {
            self.purge_partition(partition, Purge::all());
        }
    }

    /// Sets the limits in bytes that groups of virtual servers and sites share. One that is in several groups counts
    /// toward all of them, and is limited by the smallest. Call it after [`Self::set_virtual_servers`].
    pub fn set_quotas(&self, mut quotas: Vec<(usize, Vec<String>)>) {
        let (partitions, mut chosen) = (self.partitions.load(), HashMap::new());
        quotas.sort();
        for (max_bytes, names) in &quotas {
            let members: Vec<_> =
                names.iter().filter_map(|name| partitions.get(name.as_str())).collect();
            let quota = Arc::new(Quota::new(*max_bytes, &members));
            members
                .iter()
                .for_each(|it| _ = chosen.entry(it.id).or_insert_with(|| Arc::clone(&quota)));
        }
        for partition in partitions.values() {
            let quota = chosen.remove(&partition.id);
            if quota.is_some() || partition.quota.load().is_some() {
                partition.quota.store(quota);
            }
        }
    }

    /// Removes the matching responses of a virtual server, and returns their number. Matching responses that are being
    /// fetched will not be stored. This visits all keys of the virtual server, so workers must not call it.
    pub fn purge(&self, virtual_server: &str, request: &PurgeRequest) -> u64 {
        let partition = self.partitions.load().get(virtual_server).cloned();
        partition.map_or(0, |partition| self.purge_partition(&partition, Purge::new(request)))
    }

    /// The statistics of a virtual server. They are 0 if it does not cache.
    pub fn stats(&self, virtual_server: &str) -> CacheStats {
        let partitions = self.partitions.load();
        let mut stats = partitions.get(virtual_server).map(|it| it.stats()).unwrap_or_default();
        stats.max_bytes = self.max_bytes as u64;
        stats
    }

    /// The statistics of all virtual servers that cache.
    pub fn all_stats(&self) -> BTreeMap<String, CacheStats> {
        self.partitions.load().keys().map(|name| (name.to_string(), self.stats(name))).collect()
    }

    /// A virtual server's requests, in the order of [`CacheResult::ALL`].
    pub fn results(&self, virtual_server: &str) -> [u64; CacheResult::ALL.len()] {
        let partitions = self.partitions.load();
        let partition = partitions.get(virtual_server);
        CacheResult::ALL.map(|result| partition.map_or(0, |partition| partition.total(result)))
    }

    pub(super) fn partitions(&self) -> Guard<Arc<Partitions>> {
        self.partitions.load()
    }

    pub(super) fn hash(&self, value: impl Hash) -> u64 {
        self.hasher.hash_one(value)
    }

    pub(super) fn flights(&self, key: &Key) -> &Arc<Flights> {
        &self.shard(key).flights
    }

    /// `is_use` protects the response from eviction.
    pub(super) fn look_up(&self, key: &Key, request: &Headers, is_use: bool) -> Lookup {
        let table = self.shard(key).read();
        let Some(slot) = table.slots.get(key.bytes.as_slice()) else { return Lookup::Nothing };
        let use_count = slot.use_count.load(Relaxed);
        // Hot keys are only read, so that workers do not contend for the counter.
        if is_use && use_count < USE_MAX_COUNT {
            slot.use_count.store(use_count + 1, Relaxed);
        }
        let mut entries = slot.variants.iter().map(|variant| &variant.entry);
        match entries.clone().find(|entry| entry.vary.matches(request)) {
            Some(entry) => Lookup::Match(Arc::clone(entry)),
            None => entries.next().cloned().map_or(Lookup::Nothing, Lookup::OtherVariant),
        }
    }

    /// Take this before a request is sent, and pass it to [`insert`](Self::insert).
    pub(super) fn version(&self, partition: &Partition, key: &Key) -> Version {
        let generation = self.generation(key).load(SeqCst);
        Version { purge_count: partition.purge_count(), generation }
    }

    /// The memory for storing `entry`, without its body.
    pub(super) fn charge_for(
        &self,
        partition: &Arc<Partition>,
        key: &Key,
        entry: &Entry,
    ) -> Option<Charge> {
        let mut charge = Charge::empty(partition);
        let bytes = ENTRY_OVERHEAD_BYTES + key.bytes.len() + entry.head_bytes();
        self.reserve(&mut charge, bytes).then_some(charge)
    }

    /// Stores `entry` in place of the responses that match `request`, unless it was purged or invalidated since
    /// `version`. An entry that `refreshes` another is stored only if that one still is.
    pub(super) fn insert(
        &self,
        (key, request): (&Key, &Headers),
        (entry, charge): (Arc<Entry>, Charge),
        version: Version,
        refreshes: Option<&Arc<Entry>>,
    ) {
        let mut table = self.shard(key).write();
        // A purge announces itself before it locks the shard. So it is either seen here, or finds the entry later.
        if self.generation(key).load(SeqCst) != version.generation
            || charge.partition.was_purged(version.purge_count, &key.bytes, &entry)
        {
            return;
        }
        if let Some(old) = refreshes {
            let slot = table.slots.get(key.bytes.as_slice());
            if !slot.is_some_and(|it| it.variants.iter().any(|it| Arc::ptr_eq(&it.entry, old))) {
                return;
            }
        }
        let empty = || Slot { variants: Vec::with_capacity(1), use_count: AtomicU8::new(1) };
        let variants = &mut table.slots.entry(key.bytes[..].into()).or_insert_with(empty).variants;
        let mut replaced: Vec<_> =
            variants.extract_if(.., |old| old.entry.vary.matches(request)).collect();
        if variants.len() == VARIANT_MAX_COUNT {
            replaced.extend(variants.pop());
        }
        charge.partition.entry_count.fetch_add(1, Relaxed);
        variants.insert(0, Variant { entry, charge });
        drop(table);
    }

    pub(super) fn remove(&self, key: &Key, entry: &Arc<Entry>) {
        let _removed = self.shard(key).write().remove(&key.bytes, |it| Arc::ptr_eq(it, entry));
    }

    /// Removes all responses for a target on one host or on all, and returns their number. Responses that are being
    /// fetched will not be stored.
    pub(super) fn invalidate(
        &self,
        partition: &Partition,
        target: &[u8],
        host: Option<&[u8]>,
        ignored_parameters: &[String],
    ) -> u64 {
        let mut key = Key::of_target(self, partition, target, ignored_parameters);
        self.generation(&key).fetch_add(1, SeqCst);
        let shard = self.shard(&key);
        let Some(host) = host else { return shard.remove_where(&key.bytes, |_, _| true) };
        let length = key.bytes.len();
        let counts = [host, b""].map(|host| {
            key.bytes.truncate(length);
            key.push_host(host);
            shard.remove_where(&key.bytes, |_, _| true)
        });
        counts.iter().sum()
    }

    /// Adds `bytes` to `charge`, evicting as needed. Fails if responses that are being received or sent hold the memory.
    pub(super) fn reserve(&self, charge: &mut Charge, bytes: usize) -> bool {
        if charge.partition.quota.load().as_ref().is_some_and(|quota| !self.make_room(quota, bytes))
        {
            return false;
        }
        let max_bytes = self.max_bytes.saturating_sub(self.hints.max_bytes());
        // Other workers can take the memory that an eviction frees.
        for _ in 0..3 {
            if charge.try_grow(bytes, max_bytes) {
                return true;
            }
            self.evict((self.used_bytes.load(Relaxed) + bytes).saturating_sub(max_bytes));
        }
        charge.try_grow(bytes, max_bytes)
    }

    /// Moves the clock hand until it has evicted `bytes`, or has found nothing in enough turns.
    fn evict(&self, bytes: usize) {
        let mut sweep = Sweep { missing_bytes: bytes, spared_count: 0, victims: Vec::new() };
        let mut shard_count = SHARD_COUNT * (usize::from(USE_MAX_COUNT) + 2);
        while sweep.missing_bytes > 0 && shard_count > 0 {
            let hand = self.hand.load(Relaxed);
            let mut table = self.shards[hand % SHARD_COUNT].write();
            let mut last = table.hand.take();
            let is_at_end = table.sweep(b"", &mut last, &mut sweep);
            table.hand = last;
            drop(table);
            if is_at_end {
                // If this fails, another worker has moved the hand.
                let _ = self.hand.compare_exchange(hand, hand.wrapping_add(1), Relaxed, Relaxed);
                shard_count -= 1;
            }
            sweep.free_victims();
        }
    }

    /// Evicts a team's own responses until `bytes` more fit its quota. Returns whether they do.
    fn make_room(&self, quota: &Quota, bytes: usize) -> bool {
        // Each turn takes from the largest partition, which alone may not hold enough.
        for _ in 0..QUOTA_TURN_MAX_COUNT {
            let Some((missing_bytes, partition)) = quota.excess(bytes) else { return true };
            if bytes > quota.max_bytes {
                return false;
            }
            let mut sweep = Sweep { missing_bytes, spared_count: 0, victims: Vec::new() };
            let mut shard_count = SHARD_COUNT * (usize::from(USE_MAX_COUNT) + 2);
            while sweep.missing_bytes > 0 && shard_count > 0 {
                let mut hand = partition.hand.lock().unwrap_or_else(PoisonError::into_inner);
                let (shard, last) = &mut *hand;
                if self.shards[*shard].write().sweep(&partition.id.to_be_bytes(), last, &mut sweep)
                {
                    *shard = (*shard + 1) % SHARD_COUNT;
                    shard_count -= 1;
                }
                drop(hand);
                sweep.free_victims();
            }
        }
        quota.excess(bytes).is_none()
    }

    fn purge_partition(&self, partition: &Partition, purge: Purge) -> u64 {
        let (purge, prefix) = (Arc::new(purge), partition.id.to_be_bytes());
        partition.remember(&purge);
        let shards = self.shards.iter();
        shards.map(|shard| shard.remove_where(&prefix, |key, it| purge.matches(key, it))).sum()
    }

    fn shard(&self, key: &Key) -> &Shard {
        &self.shards[key.url_hash as usize % SHARD_COUNT]
    }

    fn generation(&self, key: &Key) -> &AtomicU32 {
        &self.shard(key).generations[(key.url_hash >> 32) as usize % GENERATION_COUNT]
    }
}

impl Default for CacheStore {
    fn default() -> Self {
        Self::new(Self::DEFAULT_MAX_BYTES)
    }
}

/// Keys can contain credentials, so they are left out.
impl std::fmt::Debug for CacheStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CacheStore").field("used_bytes", &self.used_bytes).finish_non_exhaustive()
    }
}

impl Shard {
    fn read(&self) -> RwLockReadGuard<'_, Table> {
        self.table.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Table> {
        self.table.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes the matching responses whose keys start with `prefix`, and returns their number.
    fn remove_where(&self, prefix: &[u8], matches: impl Fn(&[u8], &Entry) -> bool) -> u64 {
        let (mut last, mut count) = (None::<Arc<[u8]>>, 0);
        loop {
            let mut found = Vec::new();
            let table = self.read();
            let start = last.as_deref().map_or(Included(prefix), Excluded);
            let slots = table.slots.range::<[u8], _>((start, Unbounded));
            let mut visited = None;
            for (key, slot) in slots.take(BATCH_COUNT).take_while(|it| it.0.starts_with(prefix)) {
                if slot.variants.iter().any(|variant| matches(key, &variant.entry)) {
                    found.push(Arc::clone(key));
                }
                visited = Some(key);
            }
            let Some(visited) = visited.cloned() else { return count };
            drop(table);
            for key in found {
                let removed = self.write().remove(&key, |entry| matches(&key, entry));
                count += removed.len() as u64;
            }
            last = Some(visited);
        }
    }
}

/// An eviction in progress.
struct Sweep {
    missing_bytes: usize,
    spared_count: usize,
    victims: Vec<Variant>,
}

impl Sweep {
    fn free_victims(&mut self) {
        for victim in self.victims.drain(..) {
            victim.charge.partition.eviction_count.fetch_add(1, Relaxed);
        }
    }
}

impl Table {
    fn remove(&mut self, key: &[u8], matches: impl Fn(&Arc<Entry>) -> bool) -> Vec<Variant> {
        let Some(slot) = self.slots.get_mut(key) else { return Vec::new() };
        let removed = slot.variants.extract_if(.., |variant| matches(&variant.entry)).collect();
        if slot.variants.is_empty() {
            self.slots.remove(key);
        }
        removed
    }

    /// Moves `hand` by one batch of the keys that start with `prefix`. Returns whether it has passed the last one.
    fn sweep(&mut self, prefix: &[u8], hand: &mut Option<Arc<[u8]>>, sweep: &mut Sweep) -> bool {
        for _ in 0..BATCH_COUNT {
            let start = hand.as_deref().map_or(Included(prefix), Excluded);
            let next = self.slots.range::<[u8], _>((start, Unbounded)).next();
            let Some((key, slot)) = next.filter(|(key, _)| key.starts_with(prefix)) else {
                *hand = None;
                return true;
            };
            let (key, use_count) = (Arc::clone(key), slot.use_count.load(Relaxed));
            if use_count > 0 && sweep.spared_count < SPARED_MAX_COUNT {
                slot.use_count.store(use_count - 1, Relaxed);
                sweep.spared_count += 1;
            } else {
                for victim in self.remove(&key, |_| true) {
                    let bytes = victim.charge.bytes() + victim.entry.body.len();
                    sweep.missing_bytes = sweep.missing_bytes.saturating_sub(bytes);
                    sweep.victims.push(victim);
                }
            }
            *hand = Some(key);
            if sweep.missing_bytes == 0 {
                break;
            }
        }
        false
    }
}
