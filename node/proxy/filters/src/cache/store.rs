//! The node's stored responses: ordered maps in shards, with one memory limit and an optional disk tier.
//!
//! Invariant: a lookup takes one read lock. No lock is held for more than one batch of keys, or while memory is freed.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasher, Hash, RandomState};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::path::PathBuf;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, Weak};

use arc_swap::{ArcSwap, Guard};
use ballast_http::Headers;
use ballast_model::cache::{CacheStats, PurgeRequest};

use super::content::Blob;
use super::disk::{Disk, Ticket};
use super::entry::Entry;
use super::flight::Flights;
use super::hints::Hints;
use super::hosted::CachingSites;
use super::key::Key;
use super::lease::PurgeLease;
use super::partition::{CacheResult, Charge, Partition, Usage};
use super::purge::Purge;
use super::quota::Quota;
use super::request::RequestFacts;
use super::vary::Vary;

mod downloads;
mod evict;

pub(super) use downloads::Download;
use downloads::Downloads;

const SHARD_COUNT: usize = 64;
/// Invalidation counters per shard. URLs that share one can only prevent each other's concurrent fills.
const GENERATION_COUNT: usize = 64;
/// The most responses for one key. The oldest is replaced.
const VARIANT_MAX_COUNT: usize = 32;
/// The most keys that are visited while a lock is held.
const BATCH_COUNT: usize = 64;
/// How many turns of the clock a frequently used key survives.
const USE_MAX_COUNT: u8 = 3;

type Partitions = HashMap<Box<str>, Arc<Partition>>;

/// The responses that a node has cached, for all virtual servers.
pub struct CacheStore {
    max_bytes: usize,
    usage: Arc<Usage>,
    hasher: RandomState,
    /// By the name of the virtual server.
    partitions: ArcSwap<Partitions>,
    partition_count: AtomicU64,
    shards: Box<[Shard]>,
    /// The shard that the clock hand is in, modulo their number.
    hand: AtomicUsize,
    pub(super) hints: Hints,
    pub(super) disk: Option<Arc<Disk>>,
    /// The bodies that are both in memory and on disk, oldest first.
    residents: Mutex<VecDeque<Weak<Blob>>>,
    lease: PurgeLease,
    /// For `PURGE` requests that name a virtual server.
    pub sites: CachingSites,
}

#[repr(align(128))]
struct Shard {
    table: RwLock<Table>,
    generations: [AtomicU32; GENERATION_COUNT],
    flights: Arc<Flights>,
    downloads: Downloads,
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
    /// Keeps its copy on disk.
    ticket: Option<Ticket>,
}

impl Variant {
    fn new(entry: Arc<Entry>, charge: Charge, ticket: Option<Ticket>) -> Self {
        let partition = &charge.partition;
        partition.entry_count.fetch_add((!entry.is_slice()).into(), Relaxed);
        partition.usage.head_bytes.fetch_add(charge.bytes(), Relaxed);
        partition.node_usage.head_bytes.fetch_add(charge.bytes(), Relaxed);
        Self { entry, charge, ticket }
    }
}

impl Drop for Variant {
    fn drop(&mut self) {
        let partition = &self.charge.partition;
        partition.entry_count.fetch_sub((!self.entry.is_slice()).into(), Relaxed);
        partition.usage.head_bytes.fetch_sub(self.charge.bytes(), Relaxed);
        partition.node_usage.head_bytes.fetch_sub(self.charge.bytes(), Relaxed);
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
#[derive(Clone, Copy, Debug, Default, Hash)]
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
            downloads: Downloads::default(),
        };
        Self {
            max_bytes,
            usage: Arc::default(),
            hasher: RandomState::new(),
            partitions: ArcSwap::default(),
            partition_count: AtomicU64::new(0),
            shards: (0..SHARD_COUNT).map(shard).collect(),
            hand: AtomicUsize::new(0),
            hints: Hints::new(max_bytes),
            disk: None,
            residents: Mutex::default(),
            lease: PurgeLease::new(u64::MAX),
            sites: CachingSites::default(),
        }
    }

    /// Adds a disk tier of up to `max_bytes` in `directory`. The caller must then [open](Disk::open) it, and renew the
    /// [lease](Self::lease).
    #[must_use]
    pub fn with_disk(self, directory: PathBuf, max_bytes: u64) -> Self {
        Self {
            disk: Some(Arc::new(Disk::new(directory, max_bytes))),
            lease: PurgeLease::new(0),
            ..self
        }
    }

    /// The disk tier.
    pub fn disk(&self) -> Option<&Arc<Disk>> {
        self.disk.as_ref()
    }

    /// The disk limit in bytes, which is 0 without a disk tier.
    pub fn disk_max_bytes(&self) -> u64 {
        self.disk.as_ref().map_or(0, |disk| disk.max_bytes)
    }

    /// Whether this node knows of every purge.
    pub fn lease(&self) -> &PurgeLease {
        &self.lease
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
                Arc::new(Partition::new(id, uid, &self.usage))
            });
            new.insert(name.into(), partition);
        }
        self.partitions.store(Arc::new(new));
        for partition in old.values() {
            self.purge_partition(partition, Purge::all(), 0);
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

    /// Removes or expires the matching responses of a virtual server, and returns their number. Matching responses that are being
    /// fetched will not be stored. This can visit all keys of the virtual server, so workers must not call it.
    pub fn purge(&self, virtual_server: &str, request: &PurgeRequest, now_ms: u64) -> u64 {
        let partition = self.partitions.load().get(virtual_server).cloned();
        partition
            .map_or(0, |partition| self.purge_partition(&partition, Purge::new(request), now_ms))
    }

    /// The statistics of a virtual server. They are 0 if it does not cache.
    pub fn stats(&self, virtual_server: &str) -> CacheStats {
        let partitions = self.partitions.load();
        let mut stats = partitions.get(virtual_server).map(|it| it.stats()).unwrap_or_default();
        stats.max_bytes = self.max_bytes as u64;
        stats.disk_max_bytes = self.disk_max_bytes();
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
        let mut matches = Vary::matcher(request);
        match entries.clone().find(|&entry| matches(&entry.vary)) {
            Some(entry) => Lookup::Match(Arc::clone(entry)),
            None => entries.next().cloned().map_or(Lookup::Nothing, Lookup::OtherVariant),
        }
    }

    /// Take this before a request is sent, and pass it to [`insert`](Self::insert).
    pub(super) fn version(&self, partition: &Partition, key: &Key) -> Version {
        let generation = self.generation(key).load(SeqCst);
        Version { purge_count: partition.purge_count(), generation }
    }

    /// Whether no purge or invalidation since `version` has matched `entry`.
    pub(super) fn is_current(
        &self,
        version: Version,
        partition: &Partition,
        key: &Key,
        entry: &Entry,
    ) -> bool {
        self.generation(key).load(SeqCst) == version.generation
            && !partition.was_purged(version.purge_count, &key.bytes, entry)
    }

    /// Stores `entry` in place of the responses that match `request`, unless it was purged or invalidated since
    /// `version`. An entry that `refreshes` another is stored only if that one still is.
    pub(super) fn insert(
        &self,
        (key, request): (&Key, &Headers),
        (entry, charge): (Arc<Entry>, Charge),
        version: Version,
        refreshes: Option<&Arc<Entry>>,
        may_persist: bool,
    ) {
        let mut table = self.shard(key).write();
        // A purge announces itself before it locks the shard. So it is either seen here, or finds the entry later.
        let is_downloaded =
            || entry.is_slice() && self.shard(key).downloads.defers_removal(&key.bytes);
        if !self.is_current(version, &charge.partition, key, &entry) && !is_downloaded() {
            return;
        }
        if let Some(old) = refreshes {
            let slot = table.slots.get(key.bytes.as_slice());
            if !slot.is_some_and(|it| it.variants.iter().any(|it| Arc::ptr_eq(&it.entry, old))) {
                return;
            }
        }
        let (key, variants) = table.variants_mut(key);
        let mut replaced: Vec<_> =
            variants.extract_if(.., |old| old.entry.vary.matches(request)).collect();
        if variants.len() == VARIANT_MAX_COUNT {
            replaced.extend(variants.pop());
        }
        replaced.iter_mut().for_each(|old| old.ticket = None);
        let disk = self.disk.as_ref().filter(|_| may_persist);
        let ticket = disk.and_then(|disk| disk.write(key, &entry, &charge.partition));
        variants.insert(0, Variant::new(entry, charge, ticket));
        drop(table);
    }

    /// Stores an entry from disk, unless a newer one exists or it has been purged since the partition had `purge_count`.
    /// Returns the stored key.
    pub(super) fn restore(
        &self,
        key: &Key,
        (entry, charge): (Arc<Entry>, Charge),
        purge_count: u64,
        ticket: Ticket,
    ) -> Option<Arc<[u8]>> {
        let mut table = self.shard(key).write();
        if self.disk.as_ref()?.was_invalidated(key.url_hash)
            || charge.partition.was_purged(purge_count, &key.bytes, &entry)
        {
            return None;
        }
        let (key, variants) = table.variants_mut(key);
        if variants.len() == VARIANT_MAX_COUNT
            || variants.iter().any(|it| it.entry.vary == entry.vary)
        {
            return None;
        }
        variants.push(Variant::new(entry, charge, Some(ticket)));
        Some(key)
    }

    /// Removes all responses.
    pub(super) fn clear(&self) {
        self.shards.iter().for_each(|shard| _ = shard.remove_where(b"", |_, _| true));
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
    ) -> u64 {
        let mut count = 0;
        for key in self.keys_of(partition, target) {
            self.generation(&key).fetch_add(1, SeqCst);
            if let Some(disk) = &self.disk {
                disk.note_invalidation(key.url_hash);
            }
            for host in [host, Some(b"")] {
                let mut key = key.clone();
                host.into_iter().for_each(|host| key.push_host(host));
                count += self.shard(&key).remove_where(&key.bytes, |_, _| true);
            }
        }
        count
    }

    /// The starts of all keys that `target` can have.
    fn keys_of(&self, partition: &Partition, target: &[u8]) -> Vec<Key> {
        let key = |query: &Arc<super::query::QueryRules>| {
            Key::of_target(self, partition, &query.of_client(target))
        };
        partition.queries().iter().map(key).collect()
    }

    fn purge_partition(&self, partition: &Partition, purge: Purge, now_ms: u64) -> u64 {
        let purge = Arc::new(purge);
        partition.remember(&purge);
        let apply = |shard: &Shard, prefix: &[u8]| match purge.is_soft {
            true => self.expire_where(shard, prefix, &purge, now_ms),
            false => shard.remove_where(prefix, |key, entry| purge.matches(key, entry)),
        };
        match purge.targets() {
            Some(targets) => {
                let keys = targets.flat_map(|target| self.keys_of(partition, target));
                keys.map(|key| apply(self.shard(&key), &key.bytes)).sum()
            }
            None => self.shards.iter().map(|shard| apply(shard, &partition.id.to_be_bytes())).sum(),
        }
    }

    fn expire_where(&self, shard: &Shard, prefix: &[u8], purge: &Purge, now_ms: u64) -> u64 {
        let matches = |key: &[u8], entry: &Entry| {
            !entry.is_slice() && !entry.lifetime.is_purged && purge.matches(key, entry)
        };
        shard.visit(prefix, &matches, |key| {
            let (mut table, mut count) = (shard.write(), 0);
            let variants = table.slots.get_mut(key).into_iter().flat_map(|it| &mut it.variants);
            for Variant { entry, charge, ticket } in variants.filter(|it| matches(key, &it.entry)) {
                *entry = Arc::new(entry.expired(now_ms));
                let disk = self.disk.as_ref().filter(|_| ticket.take().is_some());
                *ticket =
                    disk.and_then(|disk| disk.write(Arc::clone(key), entry, &charge.partition));
                count += 1;
            }
            count
        })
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
        f.debug_struct("CacheStore").field("usage", &self.usage).finish_non_exhaustive()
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
        let matches = |key: &[u8], entry: &Entry| {
            matches(key, entry) && !(entry.is_slice() && self.downloads.defers_removal(key))
        };
        self.visit(prefix, &matches, |key| {
            let removed = self.write().remove(key, |entry| matches(key, entry));
            removed.iter().filter(|it| !it.entry.is_slice()).count() as u64
        })
    }

    /// Calls `change` without a lock for each key that starts with `prefix` and has a match. Returns the sum of the results.
    fn visit(
        &self,
        prefix: &[u8],
        matches: &impl Fn(&[u8], &Entry) -> bool,
        change: impl Fn(&Arc<[u8]>) -> u64,
    ) -> u64 {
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
            count += found.iter().map(&change).sum::<u64>();
            last = Some(visited);
        }
    }
}

impl Table {
    /// The caller must not leave the list empty.
    fn variants_mut(&mut self, key: &Key) -> (Arc<[u8]>, &mut Vec<Variant>) {
        let empty = || Slot { variants: Vec::with_capacity(1), use_count: AtomicU8::new(1) };
        let slot = self.slots.entry(key.bytes[..].into());
        (Arc::clone(slot.key()), &mut slot.or_insert_with(empty).variants)
    }

    fn remove(&mut self, key: &[u8], matches: impl Fn(&Arc<Entry>) -> bool) -> Vec<Variant> {
        let Some(slot) = self.slots.get_mut(key) else { return Vec::new() };
        let mut removed: Vec<_> = slot.variants.extract_if(.., |it| matches(&it.entry)).collect();
        // Under the lock, so that a purge that does not find an entry can rely on its removal from disk being queued.
        removed.iter_mut().for_each(|variant| variant.ticket = None);
        if slot.variants.is_empty() {
            self.slots.remove(key);
        }
        removed
    }
}
