//! The one thread that writes: everything that is durable goes through it, in order.
//!
//! ```text
//! append ─┐            ┌─ write a, write b, write c ─ flush once ─ tell a, b, c ─┐
//! vote ───┼─► queue ──►│                                                        │◄─ next group
//! purge ──┘            └────────────────────────────────────────────────────────┘
//! ```
//!
//! Invariant: requests take effect in the order in which they were queued, and after a failure
//! nothing is written any more: a disk that has refused to sync once can't be trusted later.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::backend::{Backend, Batch, Change, Tree};
use super::sled_backend::sync_directory;
use super::{StorageError, codec};

/// Requests that wait for the thread. openraft sends the next only when it can go on.
const QUEUE_MAX_COUNT: usize = 256;
/// Requests that share one flush.
const GROUP_MAX_COUNT: usize = 64;
/// How long lazy writes wait for others that are flushed anyway.
const FLUSH_DELAY: Duration = Duration::from_millis(100);
const SEQUENCE_KEY: &[u8] = b"flush-sequence";

type Reply = Box<dyn FnOnce(io::Result<()>) + Send>;
/// Makes what is to be written, on the thread that writes.
type Make = Box<dyn FnOnce() -> Result<Vec<Batch>, StorageError> + Send>;

/// Something to write.
struct Request {
    /// None once it is written.
    make: Option<Make>,
    /// Told as soon as reads see it.
    written: Option<oneshot::Sender<()>>,
    /// Told as soon as it is durable. None: it may become so with the next request that must.
    flushed: Option<Reply>,
}

/// Queues writes for the thread. Cloning is cheap; the thread ends when the last clone is gone.
#[derive(Clone)]
pub(crate) struct Writer {
    requests: mpsc::Sender<Request>,
    /// Whether what was written lazily is about to be flushed.
    is_flush_due: Arc<AtomicBool>,
}

impl Writer {
    /// Starts the thread.
    pub(crate) fn start(
        backend: Arc<dyn Backend>,
        sequence: Sequence,
    ) -> Result<(Self, thread::JoinHandle<()>), StorageError> {
        let (requests, queue) = mpsc::channel(QUEUE_MAX_COUNT);
        let thread = thread::Builder::new()
            .name("raft-store-write".to_owned())
            .spawn(move || run(backend.as_ref(), sequence, queue))
            .map_err(|e| StorageError::io("start the writer thread", e))?;
        Ok((Self { requests, is_flush_due: Arc::default() }, thread))
    }

    /// The same on the runtime that calls it, whose time may be a simulation's. `latency` says how long each flush takes.
    #[cfg(test)]
    pub(crate) fn start_on_runtime(
        backend: Arc<dyn Backend>,
        mut sequence: Sequence,
        mut latency: impl FnMut() -> Duration + Send + 'static,
    ) -> Self {
        let (requests, mut queue) = mpsc::channel(QUEUE_MAX_COUNT);
        tokio::spawn(async move {
            while let Some(first) = queue.recv().await {
                tokio::time::sleep(latency()).await;
                if !write_next(backend.as_ref(), &mut sequence, first, &mut queue) {
                    queue.close();
                    while let Some(request) = queue.recv().await {
                        refuse(request);
                    }
                    return;
                }
            }
        });
        Self { requests, is_flush_due: Arc::default() }
    }

    /// Writes and returns when that is durable.
    pub(crate) async fn write_durably(&self, batches: Vec<Batch>) -> io::Result<()> {
        let (tell, told) = oneshot::channel();
        let flushed = move |result| {
            // Nobody is left to tell where the caller was cancelled.
            let _ = tell.send(result);
        };
        self.write_then(|| Ok(batches), flushed).await?;
        told.await.map_err(|_| stopped())?
    }

    /// Has written what `make` makes, and returns; calls `flushed` when that is durable, or has failed.
    pub(crate) async fn write_then(
        &self,
        make: impl FnOnce() -> Result<Vec<Batch>, StorageError> + Send + 'static,
        flushed: impl FnOnce(io::Result<()>) + Send + 'static,
    ) -> io::Result<()> {
        let (make, flushed): (Make, Reply) = (Box::new(make), Box::new(flushed));
        self.send(Request { make: Some(make), written: None, flushed: Some(flushed) }).await
    }

    /// Has it written, and returns: it becomes durable within [`FLUSH_DELAY`].
    pub(crate) async fn write_lazily(&self, batches: Vec<Batch>) -> io::Result<()> {
        let make: Make = Box::new(|| Ok(batches));
        self.send(Request { make: Some(make), written: None, flushed: None }).await?;
        if !self.is_flush_due.swap(true, Relaxed) {
            let (requests, is_due) = (self.requests.downgrade(), Arc::clone(&self.is_flush_due));
            tokio::spawn(async move {
                tokio::time::sleep(FLUSH_DELAY).await;
                is_due.store(false, Relaxed);
                // None: the store is closed, which flushes too.
                if let Some(requests) = requests.upgrade() {
                    let flushed: Reply = Box::new(|_| {});
                    let flush = Request { make: None, written: None, flushed: Some(flushed) };
                    let _closed = requests.send(flush).await;
                }
            });
        }
        Ok(())
    }

    /// Returns when reads see all that was to be written before.
    pub(crate) async fn settle(&self) -> io::Result<()> {
        let (tell, told) = oneshot::channel();
        self.send(Request { make: None, written: Some(tell), flushed: None }).await?;
        told.await.map_err(|_| stopped())
    }

    async fn send(&self, request: Request) -> io::Result<()> {
        self.requests.send(request).await.map_err(|unsent| {
            refuse(unsent.0);
            stopped()
        })
    }
}

fn stopped() -> io::Error {
    io::Error::other("the store's writer thread has stopped")
}

fn run(backend: &dyn Backend, mut sequence: Sequence, mut queue: mpsc::Receiver<Request>) {
    while let Some(first) = queue.blocking_recv() {
        if !write_next(backend, &mut sequence, first, &mut queue) {
            queue.close();
            while let Some(request) = queue.blocking_recv() {
                refuse(request);
            }
            return;
        }
    }
    if let Err(error) = sequence.advance(backend) {
        tracing::error!(%error, "the store's last writes may not be durable");
    }
}

/// Writes a request together with those that wait behind it; false where nothing can be written any more.
fn write_next(
    backend: &dyn Backend,
    sequence: &mut Sequence,
    first: Request,
    queue: &mut mpsc::Receiver<Request>,
) -> bool {
    let mut group = vec![first];
    while group.len() < GROUP_MAX_COUNT {
        let Ok(next) = queue.try_recv() else { break };
        group.push(next);
    }
    let written = write_group(backend, sequence, &mut group);
    let told = group.into_iter().filter_map(|request| request.flushed);
    match written {
        Ok(()) => {
            told.for_each(|tell| tell(Ok(())));
            true
        }
        Err(error) => {
            tracing::error!(%error, "the store is no longer writable");
            let error = io::Error::from(error);
            told.for_each(|tell| tell(Err(io::Error::new(error.kind(), error.to_string()))));
            false
        }
    }
}

fn refuse(request: Request) {
    if let Some(tell) = request.flushed {
        tell(Err(stopped()));
    }
}

fn write_group(
    backend: &dyn Backend,
    sequence: &mut Sequence,
    group: &mut [Request],
) -> Result<(), StorageError> {
    for request in group.iter_mut() {
        let make = request.make.take();
        for batch in make.map_or_else(|| Ok(Vec::new()), |make| make())? {
            backend.write(batch)?;
        }
        if let Some(tell) = request.written.take() {
            let _ = tell.send(());
        }
    }
    if group.iter().any(|request| request.flushed.is_some()) {
        sequence.advance(backend)?;
    }
    Ok(())
}

/// Counts flushes inside the database and beside it.
///
/// A database that lost its tail may open as if nothing had happened: it goes back to the newest
/// state that it finds whole. The count beside it, written after each flush, then is ahead of the
/// one inside. It needs no sync of its own: after a loss of power it may lag, and then shows less,
/// but never shows damage where there is none.
pub(crate) struct Sequence {
    beside: File,
    next: u64,
}

impl Sequence {
    /// Compares both counts.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] where the database has lost what it had flushed.
    pub(crate) fn open(backend: &dyn Backend, path: &Path) -> Result<Self, StorageError> {
        let failed = |e| StorageError::io(format!("open {}", path.display()), e);
        let beside = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .map_err(failed)?;
        let outside = read_beside(&beside).map_err(failed)?;
        let inside = match backend.get(Tree::Meta, SEQUENCE_KEY)? {
            None => 0,
            Some(value) => decode(&value)?,
        };
        if outside > inside {
            return Err(StorageError::corrupt(format!(
                "the database reverted to flush {inside}, but flush {outside} was confirmed; \
                 acknowledged writes are lost"
            )));
        }
        let mut sequence = Self { beside, next: inside + 1 };
        sequence.advance(backend)?;
        sequence.beside.sync_all().map_err(failed)?;
        if let Some(directory) = path.parent() {
            sync_directory(directory)?;
        }
        Ok(sequence)
    }

    /// Flushes everything written so far.
    fn advance(&mut self, backend: &dyn Backend) -> Result<(), StorageError> {
        let value = codec::encode(SEQUENCE_KEY, &self.next.to_be_bytes());
        let changes = vec![Change::Insert(SEQUENCE_KEY.to_vec(), value.clone())];
        backend.write(Batch { tree: Tree::Meta, changes })?;
        backend.flush()?;
        self.beside
            .write_all_at(&value, 0)
            .map_err(|e| StorageError::io("write the flush sequence", e))?;
        self.next += 1;
        Ok(())
    }
}

fn read_beside(file: &File) -> io::Result<u64> {
    let mut value = [0; codec::OVERHEAD_BYTES + size_of::<u64>()];
    match file.read_exact_at(&mut value, 0) {
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(0),
        other => other?,
    }
    Ok(decode(&value).unwrap_or_else(|error| {
        // Torn by a loss of power: it says nothing about the database.
        tracing::warn!(%error, "cannot read the store's flush sequence file; resetting it");
        0
    }))
}

fn decode(value: &[u8]) -> Result<u64, StorageError> {
    let body = codec::decode(SEQUENCE_KEY, value)?;
    let count =
        body.try_into().map_err(|_| StorageError::corrupt("the flush sequence is truncated"))?;
    Ok(u64::from_be_bytes(count))
}

#[cfg(test)]
mod tests;
