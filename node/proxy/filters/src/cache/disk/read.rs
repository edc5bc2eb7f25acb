//! Reads bodies from data files: from the page cache if they are there, and otherwise on another thread.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, IoSliceMut};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rustix::io::{ReadWriteFlags, preadv2};

use super::Disk;
use super::latency::{Latency, SLOW_READ};

/// Each block of a body has its own checksum, so that a range can be verified without the rest.
pub(super) const BLOCK_BYTES: u64 = 16 * 1024;
/// The most bytes that one read returns.
pub(in crate::cache) const CHUNK_BYTES: u64 = 16 * BLOCK_BYTES;
/// The most reads that wait for the disk at once.
pub(super) const THREAD_MAX_COUNT: usize = 32;
/// After this time, a member is asked instead of the disk.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How many read buffers each thread keeps.
const SPARE_MAX_COUNT: usize = 16;

pub(super) struct DataFile {
    pub(super) number: u64,
    pub(super) file: File,
    /// Whether its segment has been evicted, so that failed reads are expected.
    pub(super) is_deleted: AtomicBool,
}

/// Where a body is on disk.
#[derive(Clone)]
pub(in crate::cache) struct Extent {
    pub(super) data: Weak<DataFile>,
    pub(super) offset: u64,
    pub(super) length: u64,
    pub(super) checksums: Arc<[u32]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cache) enum ReadError {
    /// The body is corrupt, unreadable or evicted.
    Lost,
    /// A later read may succeed.
    Slow,
}

pub(super) fn checksums(bytes: &[u8]) -> impl Iterator<Item = u32> {
    bytes.chunks(BLOCK_BYTES as usize).map(crc32fast::hash)
}

impl Disk {
    /// Reads `range` of a body. Returns `None` if that would wait for the disk.
    pub(in crate::cache) fn read_cached(
        &self,
        extent: &Extent,
        range: &Range<u64>,
    ) -> Option<Result<Bytes, ReadError>> {
        let Some(data) = extent.data.upgrade() else { return Some(Err(ReadError::Lost)) };
        let mut read = Read::new(extent, range);
        let (offset, buffer) = read.target(extent);
        // Also fails on file systems that do not support the flag.
        let count =
            preadv2(&data.file, &mut [IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT);
        (count == Ok(buffer.len())).then(|| self.conclude(&data, read.verify(extent)))
    }

    /// Reads up to [`CHUNK_BYTES`] from the start of `range`. A slow disk is used only if it `is_only_source`.
    pub(in crate::cache) async fn read(
        &self,
        extent: Extent,
        mut range: Range<u64>,
        is_only_source: bool,
    ) -> Result<Bytes, ReadError> {
        if range.end - range.start > CHUNK_BYTES {
            range.end = range.start - range.start % BLOCK_BYTES + CHUNK_BYTES;
        }
        if let Some(result) = self.read_cached(&extent, &range) {
            return result;
        }
        let started = Instant::now();
        if self.has_late_reads() || (!is_only_source && self.is_slow()) {
            return Err(ReadError::Slow);
        }
        let (data, lateness) =
            (extent.data.upgrade().ok_or(ReadError::Lost)?, Arc::new(OnceLock::new()));
        let on_thread = async {
            let permit = Arc::clone(&self.read_threads).acquire_owned().await.ok()?;
            let (held, read) = ((permit, Arc::clone(&lateness)), Read::new(&extent, &range));
            let run = move || {
                let _held = held;
                (read.perform(&extent), Instant::now())
            };
            tokio::task::spawn_blocking(run).await.ok()
        };
        if let Ok(Some((result, ended))) = tokio::time::timeout(TIMEOUT, on_thread).await {
            if self.latency().record(started, ended) {
                self.report(&format!("reads take more than {} ms", SLOW_READ.as_millis()));
            }
            return self.conclude(&data, result);
        }
        lateness.get_or_init(|| Arc::clone(&self.late_reads));
        self.report(&format!("a read took more than {} s", TIMEOUT.as_secs()));
        Err(ReadError::Slow)
    }

    pub(in crate::cache) fn is_slow(&self) -> bool {
        self.latency().is_paused(Instant::now())
    }

    pub(in crate::cache) fn latency(&self) -> MutexGuard<'_, Latency> {
        self.latency.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn has_late_reads(&self) -> bool {
        Arc::strong_count(&self.late_reads) > 1
    }

    fn conclude(&self, data: &DataFile, result: io::Result<Bytes>) -> Result<Bytes, ReadError> {
        match &result {
            Ok(bytes) => _ = self.read_bytes.fetch_add(bytes.len() as u64, Relaxed),
            Err(_) if data.is_deleted.load(SeqCst) => {}
            Err(error) => self.report(&format!("cannot read a response: {error}")),
        }
        result.map_err(|_| ReadError::Lost)
    }
}

thread_local!(static SPARE: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) });

/// A read of the blocks that contain a range. Its buffer is reused, which saves clearing a new one.
pub(super) struct Read {
    buffer: Vec<u8>,
    blocks: Range<u64>,
    /// The wanted part of the buffer.
    wanted: Range<usize>,
}

impl Read {
    pub(super) fn new(extent: &Extent, range: &Range<u64>) -> Self {
        let start = range.start - range.start % BLOCK_BYTES;
        let end = range.end.next_multiple_of(BLOCK_BYTES).min(extent.length);
        let spare = SPARE.with_borrow_mut(Vec::pop).filter(|it| it.len() as u64 >= end - start);
        Self {
            buffer: spare.unwrap_or_else(|| vec![0; (end - start) as usize]),
            blocks: start..end,
            wanted: (range.start - start) as usize..(range.end - start) as usize,
        }
    }

    /// Waits for the disk.
    pub(super) fn perform(mut self, extent: &Extent) -> io::Result<Bytes> {
        let (offset, buffer) = self.target(extent);
        let data = extent.data.upgrade().ok_or(io::ErrorKind::NotFound)?;
        data.file.read_exact_at(buffer, offset).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => io::Error::other("its file is truncated"),
            _ => error,
        })?;
        self.verify(extent)
    }

    /// The offset in the file, and the buffer to fill from there.
    fn target(&mut self, extent: &Extent) -> (u64, &mut [u8]) {
        let Range { start, end } = self.blocks;
        (extent.offset + start, &mut self.buffer[..(end - start) as usize])
    }

    fn verify(mut self, extent: &Extent) -> io::Result<Bytes> {
        let mut expected = extent.checksums.iter().skip((self.blocks.start / BLOCK_BYTES) as usize);
        if !checksums(self.target(extent).1).all(|actual| expected.next() == Some(&actual)) {
            return Err(io::Error::other("its checksum is wrong"));
        }
        Ok(Bytes::from_owner(self))
    }
}

impl AsRef<[u8]> for Read {
    fn as_ref(&self) -> &[u8] {
        &self.buffer[self.wanted.clone()]
    }
}

impl Drop for Read {
    fn drop(&mut self) {
        // This fails while the thread is exiting.
        let _kept = SPARE.try_with(|spare| {
            let mut spare = spare.borrow_mut();
            if spare.len() < SPARE_MAX_COUNT
                && self.buffer.len() as u64 <= CHUNK_BYTES + BLOCK_BYTES
            {
                spare.push(std::mem::take(&mut self.buffer));
            }
        });
    }
}
