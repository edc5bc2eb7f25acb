//! One virtual server's or site's share of the cache: its counters, its memory and its recent purges.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use arc_swap::{ArcSwap, ArcSwapOption};
use ballast_model::cache::CacheStats;

use super::entry::{Entry, OBSTACLES};
use super::purge::Purge;
use super::query::QueryRules;
use super::quota::Quota;

/// Threads count in separate cache lines, up to this many.
const STRIPE_COUNT: usize = 16;
/// How many purges are remembered. A fill that more purges overtake is discarded, whatever they matched.
const PURGE_KEPT_COUNT: usize = 32;

/// How the cache handled a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheResult {
    /// A fresh response was served.
    Hit,
    /// An expired response was served.
    Stale,
    /// A stored response was served after a member confirmed it.
    Revalidated,
    /// Nothing was stored.
    Miss,
    /// The stored response could not be used.
    Expired,
    /// The request was not looked up.
    Bypass,
}

impl CacheResult {
    /// All results.
    pub const ALL: [Self; 6] =
        [Self::Hit, Self::Stale, Self::Revalidated, Self::Miss, Self::Expired, Self::Bypass];

    /// The name in logs and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Hit => "hit",
            Self::Stale => "stale",
            Self::Revalidated => "revalidated",
            Self::Miss => "miss",
            Self::Expired => "expired",
            Self::Bypass => "bypass",
        }
    }
}

#[derive(Debug)]
pub(super) struct Partition {
    /// The start of its keys. A recreated virtual server gets a new one.
    pub(super) id: u64,
    pub(super) uid: String,
    pub(super) entry_count: AtomicU64,
    pub(super) eviction_count: AtomicU64,
    pub(super) disk_entry_count: AtomicU64,
    pub(super) disk_bytes: AtomicU64,
    pub(super) usage: Usage,
    pub(super) node_usage: Arc<Usage>,
    /// The query rules of its entries. They determine which keys a URL can have.
    queries: Mutex<Vec<Weak<QueryRules>>>,
    results: [Stripe; STRIPE_COUNT],
    /// Responses that were not stored, in the order of [`OBSTACLES`].
    not_stored: [AtomicU64; OBSTACLES.len()],
    purges: ArcSwap<Purges>,
    pub(super) quota: ArcSwapOption<Quota>,
    /// The shard and the last key that an eviction for the quota has passed.
    pub(super) hand: Mutex<(usize, Option<Arc<[u8]>>)>,
}

/// Memory in use.
#[derive(Debug, Default)]
pub(super) struct Usage {
    pub(super) bytes: AtomicUsize,
    /// The part for keys and headers, which stay in memory while a body is on disk.
    pub(super) head_bytes: AtomicUsize,
}

#[derive(Debug, Default)]
#[repr(align(128))]
struct Stripe([AtomicU64; CacheResult::ALL.len()]);

#[derive(Clone, Debug, Default)]
struct Purges {
    total: u64,
    /// Newest first.
    recent: VecDeque<Arc<Purge>>,
}

impl Partition {
    pub(super) fn new(id: u64, uid: &str, node_usage: &Arc<Usage>) -> Self {
        Self {
            id,
            uid: uid.to_owned(),
            entry_count: AtomicU64::new(0),
            eviction_count: AtomicU64::new(0),
            disk_entry_count: AtomicU64::new(0),
            disk_bytes: AtomicU64::new(0),
            usage: Usage::default(),
            node_usage: Arc::clone(node_usage),
            queries: Mutex::default(),
            results: Default::default(),
            not_stored: Default::default(),
            purges: ArcSwap::default(),
            quota: ArcSwapOption::empty(),
            hand: Mutex::default(),
        }
    }

    pub(super) fn count(&self, result: CacheResult) {
        static THREAD_COUNT: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static STRIPE: usize = THREAD_COUNT.fetch_add(1, Relaxed) % STRIPE_COUNT);
        self.results[STRIPE.with(|stripe| *stripe)].0[result as usize].fetch_add(1, Relaxed);
    }

    pub(super) fn total(&self, result: CacheResult) -> u64 {
        self.results.iter().map(|stripe| stripe.0[result as usize].load(Relaxed)).sum()
    }

    pub(super) fn used_bytes(&self) -> usize {
        self.usage.bytes.load(Relaxed)
    }

    /// Registers the query rules of an entry, which must keep the returned copy.
    pub(super) fn register(&self, query: &Arc<QueryRules>) -> Arc<QueryRules> {
        let mut known = self.queries.lock().unwrap_or_else(PoisonError::into_inner);
        known.retain(|it| it.strong_count() > 0);
        known.iter().filter_map(Weak::upgrade).find(|it| it == query).unwrap_or_else(|| {
            known.push(Arc::downgrade(query));
            Arc::clone(query)
        })
    }

    pub(super) fn queries(&self) -> Vec<Arc<QueryRules>> {
        let known = self.queries.lock().unwrap_or_else(PoisonError::into_inner);
        known.iter().filter_map(Weak::upgrade).collect()
    }

    pub(super) fn stats(&self) -> CacheStats {
        let mut stats = CacheStats::default();
        stats.entry_count = self.entry_count.load(Relaxed);
        stats.used_bytes = self.used_bytes() as u64;
        stats.disk_entry_count = self.disk_entry_count.load(Relaxed);
        stats.disk_used_bytes = self.disk_bytes.load(Relaxed);
        stats.eviction_count = self.eviction_count.load(Relaxed);
        stats.requests = CacheResult::ALL.map(|it| (it.as_str().to_owned(), self.total(it))).into();
        let counts = OBSTACLES.iter().zip(&self.not_stored);
        let counts = counts.map(|(obstacle, count)| ((*obstacle).to_owned(), count.load(Relaxed)));
        stats.not_stored = counts.filter(|(_, count)| *count > 0).collect();
        stats
    }

    /// Counts a response that [`Entry::admit`] has refused.
    pub(super) fn count_not_stored(&self, obstacle: &str) {
        if let Some(index) = OBSTACLES.iter().position(|it| *it == obstacle) {
            self.not_stored[index].fetch_add(1, Relaxed);
        }
    }

    /// The number of purges so far.
    pub(super) fn purge_count(&self) -> u64 {
        self.purges.load().total
    }

    pub(super) fn remember(&self, purge: &Arc<Purge>) {
        self.purges.rcu(|purges| {
            let mut purges = Purges::clone(purges);
            purges.total += 1;
            purges.recent.push_front(Arc::clone(purge));
            purges.recent.truncate(PURGE_KEPT_COUNT);
            purges
        });
    }

    /// Whether a purge after the first `purge_count` may have matched `entry`.
    pub(super) fn was_purged(&self, purge_count: u64, key: &[u8], entry: &Entry) -> bool {
        let purges = self.purges.load();
        let newer_count = (purges.total - purge_count) as usize;
        newer_count > purges.recent.len()
            || purges.recent.iter().take(newer_count).any(|purge| purge.matches(key, entry))
    }
}

/// Memory that counts against the node's limit until this is dropped.
#[derive(Debug)]
pub(super) struct Charge {
    pub(super) partition: Arc<Partition>,
    bytes: usize,
}

impl Charge {
    pub(super) fn empty(partition: &Arc<Partition>) -> Self {
        Self { partition: Arc::clone(partition), bytes: 0 }
    }

    /// Adds `bytes`, unless the node would then use more than `max_bytes`.
    pub(super) fn try_grow(&mut self, bytes: usize, max_bytes: usize) -> bool {
        let total = &self.partition.node_usage.bytes;
        let mut used = total.load(Relaxed);
        while used + bytes <= max_bytes {
            match total.compare_exchange_weak(used, used + bytes, Relaxed, Relaxed) {
                Ok(_) => {
                    self.partition.usage.bytes.fetch_add(bytes, Relaxed);
                    self.bytes += bytes;
                    return true;
                }
                Err(current) => used = current,
            }
        }
        false
    }

    pub(super) fn shrink(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.partition.usage.bytes.fetch_sub(bytes, Relaxed);
        self.partition.node_usage.bytes.fetch_sub(bytes, Relaxed);
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}
