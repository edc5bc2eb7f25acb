//! The memory in which a worker buffers, compresses and inspects bodies, and the limits on its use.
//!
//! Work that has a fallback gets at most half, so the other half is there for work that would otherwise fail. Within
//! each kind, a site or virtual server gets at most three times what it leaves free: alone it can use three quarters, and the
//! others always find room.
//!
//! Invariant: every byte that is held belongs to a [`Lease`], which returns it when it is dropped.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use ballast_filters::Need;
use ballast_telemetry::memory::MemoryUse;
use ballast_telemetry::{CounterShard, SiteCounters};

use super::worker::HttpWorker;
use super::{Session, Shared};

/// The default limit for all connections of a worker together, in bytes.
pub(crate) const WORKER_MAX_BYTES: usize = 64 * 1024 * 1024;

/// A virtual server may hold at most this multiple of the free memory.
const SHARE_FACTOR: usize = 3;

/// Buffering counters, summed over all workers.
#[derive(Debug, Default)]
pub struct BufferingTotals {
    held_bytes: AtomicU64,
    whole_requests: AtomicU64,
    large_requests: AtomicU64,
    early_releases: AtomicU64,
    refused: AtomicU64,
}

impl BufferingTotals {
    /// The bytes that are currently buffered.
    pub fn held_bytes(&self) -> u64 {
        self.held_bytes.load(Relaxed)
    }

    /// Requests that were fully buffered before a member was chosen.
    pub fn whole_requests(&self) -> u64 {
        self.whole_requests.load(Relaxed)
    }

    /// Requests that exceeded the buffering limit, and were streamed instead.
    pub fn large_requests(&self) -> u64 {
        self.large_requests.load(Relaxed)
    }

    /// Responses whose member was released before the client had received them.
    pub fn early_releases(&self) -> u64 {
        self.early_releases.load(Relaxed)
    }

    /// Messages that were streamed because their connection or worker had reached its memory limit.
    pub fn refused(&self) -> u64 {
        self.refused.load(Relaxed)
    }
}

/// The buffering memory that the connections of one worker share.
#[derive(Debug)]
pub(crate) struct Budget {
    held_bytes: Cell<usize>,
    /// The part of `held_bytes` that is for optional work.
    optional_bytes: Cell<usize>,
    max_bytes: usize,
    totals: Arc<BufferingTotals>,
}

impl Default for Budget {
    fn default() -> Self {
        Self::new(WORKER_MAX_BYTES, Arc::default())
    }
}

impl Budget {
    pub(crate) fn new(max_bytes: usize, totals: Arc<BufferingTotals>) -> Self {
        Self { held_bytes: Cell::new(0), optional_bytes: Cell::new(0), max_bytes, totals }
    }

    /// Whether a virtual server that holds `own_bytes` for `need` may have `bytes` more.
    fn has_room(&self, need: Need, own_bytes: usize, bytes: usize) -> bool {
        let mut free_bytes = self.max_bytes.saturating_sub(self.held_bytes.get());
        if need == Need::Optional {
            free_bytes =
                free_bytes.min((self.max_bytes / 2).saturating_sub(self.optional_bytes.get()));
        }
        let left_bytes = free_bytes.checked_sub(bytes);
        left_bytes.is_some_and(|left| own_bytes + bytes <= left.saturating_mul(SHARE_FACTOR))
    }

    pub(crate) fn count_whole_request(&self) {
        self.totals.whole_requests.fetch_add(1, Relaxed);
    }

    pub(crate) fn count_large_request(&self) {
        self.totals.large_requests.fetch_add(1, Relaxed);
    }

    pub(crate) fn count_early_release(&self) {
        self.totals.early_releases.fetch_add(1, Relaxed);
    }
}

/// Memory that counts against the buffering limits until it is dropped.
#[derive(Debug)]
pub(crate) struct Lease {
    worker: Rc<HttpWorker>,
    /// The virtual server's counters on this worker.
    server: Arc<CounterShard>,
    /// The site that holds the memory instead.
    site: Option<Arc<SiteCounters>>,
    /// The connection whose limit also applies, and that limit in bytes.
    connection: Option<(Rc<Shared>, usize)>,
    need: Need,
    held_bytes: usize,
    was_refused: bool,
}

impl Lease {
    /// A lease against the limits of the worker and the virtual server.
    pub(crate) fn of_worker(session: &Session, need: Need) -> Self {
        let (worker, server) = (Rc::clone(&session.worker), Arc::clone(&session.counters));
        let site = session.server.site.as_ref().map(|site| Arc::clone(&site.counters));
        Self { worker, server, site, connection: None, need, held_bytes: 0, was_refused: false }
    }

    /// A lease against the limit of the client's connection too.
    pub(crate) fn of_connection(session: &Session, need: Need) -> Self {
        let mut lease = Self::of_worker(session, need);
        let max_bytes = session.server.http.buffering.connection_max_bytes as usize;
        lease.connection = Some((Rc::clone(&session.shared), max_bytes));
        lease
    }

    /// Adds `bytes`. Returns false if that would exceed a limit.
    pub(crate) fn grow(&mut self, bytes: usize) -> bool {
        let (budget, memory) = (&self.worker.budget, self.memory());
        let is_required = self.need == Need::Required;
        let fits_worker = budget.has_room(self.need, memory.held_bytes(is_required), bytes);
        let fits_connection = self
            .connection
            .iter()
            .all(|(it, max)| bytes <= max.saturating_sub(it.held_bytes.get()));
        if !fits_worker || !fits_connection {
            if is_required && !fits_worker {
                memory.note_shortage();
            }
            if !std::mem::replace(&mut self.was_refused, true) {
                budget.totals.refused.fetch_add(1, Relaxed);
            }
            return false;
        }
        budget.totals.held_bytes.fetch_add(bytes as u64, Relaxed);
        self.update(|held| held + bytes);
        true
    }

    /// Whether [`grow`](Self::grow) has ever failed.
    pub(crate) fn was_refused(&self) -> bool {
        self.was_refused
    }

    /// Releases `bytes` of the lease.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.held_bytes);
        self.worker.budget.totals.held_bytes.fetch_sub(bytes as u64, Relaxed);
        self.update(|held| held - bytes);
    }

    fn memory(&self) -> &MemoryUse {
        let site = self.site.as_ref().map(|site| site.shard(self.worker.context.index).memory());
        site.unwrap_or_else(|| self.server.memory())
    }

    fn update(&mut self, change: impl Fn(usize) -> usize) {
        let (budget, is_required) = (&self.worker.budget, self.need == Need::Required);
        let connection = self.connection.iter().map(|(it, _)| &it.held_bytes);
        let optional = (!is_required).then_some(&budget.optional_bytes);
        for held in connection.chain(optional).chain([&budget.held_bytes]) {
            held.set(change(held.get()));
        }
        let memory = self.memory();
        memory.set_held_bytes(is_required, change(memory.held_bytes(is_required)));
        self.held_bytes = change(self.held_bytes);
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.shrink(self.held_bytes);
    }
}
