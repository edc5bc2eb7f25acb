//! The disk tier: copies of stored responses in a log of segments, which one thread writes.
//!
//! ```text
//! store ─ Ticket ─► queue ─► writer thread ─► N.data   bodies, back to back
//!   ▲                                         N.index  a record for each entry: key, headers, checksums of the body
//!   └────────── loaded at startup ───────────────┘
//! ```
//! The store in memory is the only index, so lookups and purges never read the disk.
//!
//! Invariant: every byte from the disk is checked against a checksum before it is used, and no worker waits for the disk.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use ballast_model::cache::PurgeRequest;
use tokio::sync::{Semaphore, watch};

use super::entry::Entry;
use super::partition::Partition;
use super::store::CacheStore;

mod invalidation;
mod latency;
mod load;
mod read;
mod record;
mod segment;
mod writer;

pub(super) use invalidation::Invalidation;
pub(super) use read::{CHUNK_BYTES, Extent, ReadError};

/// A response that is useless after this time is not worth writing, in ms.
const LIFETIME_MIN_MS: u64 = 10_000;
/// How long an error stays in the status.
const ERROR_KEPT: Duration = Duration::from_secs(60);
/// After this time without progress, the writer counts as stuck.
const STALL_LIMIT: Duration = Duration::from_secs(10);
/// The longest wait of a miss for the writer.
const PACING_LIMIT: Duration = Duration::from_millis(50);

/// Returns the purges since a [checkpoint](Disk::checkpoint), each with the name of its cache.
type MissedPurges = dyn Fn(&[u8]) -> Vec<(String, PurgeRequest)> + Send;

/// A node's disk cache.
pub struct Disk {
    directory: PathBuf,
    pub(super) max_bytes: u64,
    queue: Mutex<Queue>,
    has_work: Condvar,
    /// Changes whenever the writer has finished a job.
    progress: watch::Sender<()>,
    is_loaded: AtomicBool,
    read_threads: Arc<Semaphore>,
    /// Has a reference for each read that has timed out and has still not returned.
    late_reads: Arc<()>,
    latency: Mutex<latency::Latency>,
    read_bytes: AtomicU64,
    error_count: AtomicU64,
    last_error: Mutex<Option<(Instant, String)>>,
}

/// The writer's work. Each write and removal belongs to an entry, so the memory limit bounds them.
#[derive(Default)]
struct Queue {
    ticket_count: u64,
    writes: BTreeMap<u64, Item>,
    write_bytes: u64,
    removals: Vec<u64>,
    checkpoint: Option<Vec<u8>>,
    invalidations: invalidation::Invalidations,
    /// When the writer last made progress. `None` while it is idle.
    busy_since: Option<Instant>,
    closing_since: Option<Instant>,
    /// Counts the calls of [`Disk::open`]. Only the writer of the latest one may continue.
    open_count: u64,
    writer_count: usize,
    /// Keeps the data files open after the writer has stopped.
    released: Vec<Arc<read::DataFile>>,
}

/// An entry that belongs on disk.
struct Item {
    key: Arc<[u8]>,
    entry: Weak<Entry>,
    partition: Arc<Partition>,
    body_bytes: u64,
}

/// An entry's right to be on disk. Dropping it removes the entry from there.
pub(super) struct Ticket {
    id: u64,
    disk: Arc<Disk>,
}

impl Disk {
    pub(super) fn new(directory: PathBuf, max_bytes: u64) -> Self {
        Self {
            directory,
            max_bytes,
            queue: Mutex::default(),
            has_work: Condvar::new(),
            progress: watch::Sender::default(),
            is_loaded: false.into(),
            read_threads: Arc::new(Semaphore::new(read::THREAD_MAX_COUNT)),
            late_reads: Arc::default(),
            latency: Mutex::default(),
            read_bytes: 0.into(),
            error_count: 0.into(),
            last_error: Mutex::default(),
        }
    }

    /// Starts the thread that loads the directory into `store` and then writes to it. The store must know its virtual
    /// servers, because the responses of all others are discarded.
    pub fn open(self: &Arc<Self>, store: Arc<CacheStore>, missed_purges: Box<MissedPurges>) {
        let (disk, mut queue) = (Arc::clone(self), self.queue());
        queue.open_count += 1;
        let number = queue.open_count;
        let run = move || {
            writer::run(&disk, &store, number, &*missed_purges);
            disk.queue().writer_count -= 1;
            disk.progress.send_replace(());
        };
        // It is not joined, because a disk that hangs must not keep the node from stopping.
        match std::thread::Builder::new().name("cache-disk".to_owned()).spawn(run) {
            Ok(_) => {
                queue.writer_count += 1;
                (queue.busy_since, queue.closing_since) = (Some(Instant::now()), None);
            }
            Err(error) => self.report(&format!("cannot start a thread: {error}")),
        }
    }

    /// Writes what is queued, and releases the directory for another process. Stored responses can still be read.
    pub async fn close(&self) {
        self.submit(|queue| queue.closing_since = Some(Instant::now()));
        self.wait_until(|queue| queue.writer_count == 0).await;
    }

    /// Waits until the writer has nothing to do, or has failed to open the directory.
    pub async fn settle(&self) {
        self.wait_until(|queue| queue.busy_since.is_none() || queue.writer_count == 0).await;
    }

    /// Makes all earlier removals durable, and then stores `position`, which identifies the purges that caused them.
    pub fn checkpoint(&self, position: Vec<u8>) {
        self.submit(|queue| queue.checkpoint = Some(position));
    }

    /// Whether the store has all of the directory's entries.
    pub fn is_loaded(&self) -> bool {
        self.is_loaded.load(SeqCst)
    }

    /// What has gone wrong recently.
    pub fn problem(&self) -> Option<String> {
        let is_stuck = self.queue().busy_since.is_some_and(|since| since.elapsed() > STALL_LIMIT);
        if is_stuck || self.has_late_reads() {
            return Some(format!("{}: the disk does not respond", self.directory.display()));
        }
        let last = self.last_error.lock().unwrap_or_else(PoisonError::into_inner).clone();
        last.filter(|(at, _)| at.elapsed() < ERROR_KEPT).map(|(_, text)| text)
    }

    /// The number of failed reads and writes.
    pub fn error_count(&self) -> u64 {
        self.error_count.load(Relaxed)
    }

    /// The number of bytes that have been read for clients.
    pub fn read_bytes(&self) -> u64 {
        self.read_bytes.load(Relaxed)
    }

    /// Queues an entry, if it is worth writing.
    pub(super) fn write(
        self: &Arc<Self>,
        key: Arc<[u8]>,
        entry: &Arc<Entry>,
        partition: &Arc<Partition>,
    ) -> Option<Ticket> {
        let (item, lifetime) = (Item::new(key, entry, partition), entry.lifetime);
        let is_lasting = lifetime.fresh_ms
            + lifetime.while_revalidating_ms.max(lifetime.on_error_ms)
            >= LIFETIME_MIN_MS
            || entry.is_slice()
            || entry.has_strong_validator();
        (is_lasting && item.body_bytes <= self.max_bytes / 4).then(|| {
            let ticket = self.ticket();
            self.submit(|queue| {
                queue.write_bytes += item.body_bytes;
                queue.writes.insert(ticket.id, item);
            });
            ticket
        })
    }

    /// Waits briefly while more than `max_bytes` are queued, unless the disk is too slow for that to help.
    pub(super) async fn wait_for_backlog(&self, max_bytes: u64) {
        let is_done = |queue: &Queue| {
            queue.write_bytes <= max_bytes
                || queue.busy_since.is_none_or(|it| it.elapsed() > 10 * PACING_LIMIT)
        };
        if self.is_loaded() {
            let _in_time = tokio::time::timeout(PACING_LIMIT, self.wait_until(is_done)).await;
        }
    }

    fn ticket(self: &Arc<Self>) -> Ticket {
        let mut queue = self.queue();
        queue.ticket_count += 1;
        Ticket { id: queue.ticket_count, disk: Arc::clone(self) }
    }

    fn submit(&self, change: impl FnOnce(&mut Queue)) {
        let mut queue = self.queue();
        change(&mut queue);
        if queue.busy_since.is_none() {
            queue.busy_since = Some(Instant::now());
            drop(queue);
            self.has_work.notify_all();
        }
    }

    async fn wait_until(&self, is_done: impl Fn(&Queue) -> bool) {
        let mut progress = self.progress.subscribe();
        while !is_done(&self.queue()) && progress.changed().await.is_ok() {}
    }

    fn report(&self, error: &str) {
        self.error_count.fetch_add(1, Relaxed);
        let text = format!("{}: {error}", self.directory.display());
        *self.last_error.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((Instant::now(), text));
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Item {
    fn new(key: Arc<[u8]>, entry: &Arc<Entry>, partition: &Arc<Partition>) -> Self {
        let body_bytes = entry.content.blob().map_or(0, |blob| blob.length);
        Self { key, entry: Arc::downgrade(entry), partition: Arc::clone(partition), body_bytes }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.disk.submit(|queue| match queue.writes.remove(&self.id) {
            Some(item) => queue.write_bytes -= item.body_bytes,
            None => queue.removals.push(self.id),
        });
    }
}
