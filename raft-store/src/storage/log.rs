//! The log and the vote: openraft's log storage over a [`Backend`].
//!
//! ```text
//! tree   key                          value (in the envelope of `codec`)
//! log    index, u64 BE │ part, u16 BE  1 byte of flags │ a part of the entry's JSON, or of its compressed JSON
//! meta   "purged", "committed"        JSON of a log id
//! vote   "vote"                       JSON of the vote
//! ```
//!
//! A node that leads sends entries to the others while it writes them itself: see [`Flushes`].
//!
//! Invariant: the log has no hole, and starts right after `purged`.

#![expect(clippy::result_large_err, reason = "openraft decides what its errors hold")]

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_model::Snapshot;
use openraft::storage::{LogFlushed, LogState, RaftLogStorage};
use openraft::{AnyError, OptionalSend, RaftLogReader};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use self::sizes::Sizes;
use self::tail::Tail;
use super::backend::{Backend, Batch, Change, Tree};
use super::flushes::Flushes;
use super::sled_backend::VALUE_MAX_BYTES;
use super::writer::Writer;
use super::{StorageError, codec};
use crate::compressed;
use crate::raft::{self, Entry, LogId, StorageIOError, TypeConfig, Vote, command_bytes};

mod sizes;
mod tail;

/// Bytes of an entry in one value.
const PART_BYTES: usize = VALUE_MAX_BYTES - codec::OVERHEAD_BYTES - 1;
/// Bytes of entries read for one message to a follower; one entry is read whatever its size.
const READ_MAX_BYTES: usize = 1024 * 1024;
/// Bytes of entries that may wait for the disk before a leader waits, too.
const UNFLUSHED_MAX_BYTES: usize = 64 * 1024 * 1024;
/// Keys removed in one batch.
const REMOVE_MAX_COUNT: usize = 1_024;

/// Flags of a part: it is the last one, and all of them together are [`compressed`].
const IS_LAST: u8 = 1;
const IS_COMPRESSED: u8 = 2;

const PURGED: &[u8] = b"purged";
const COMMITTED: &[u8] = b"committed";
const VOTE: &[u8] = b"vote";

/// The log of one node. Clones share it.
#[derive(Clone)]
pub(crate) struct LogStore {
    backend: Arc<dyn Backend>,
    writer: Writer,
    tail: Arc<Mutex<Tail>>,
    sizes: SharedSizes,
    flushes: Flushes,
    /// This node's number, once it has laid down the lead that it had before.
    node_id: Option<u64>,
    /// Whether it leads, by the vote that was stored last.
    leads: bool,
    /// Tell whether large entries may be stored compressed.
    snapshots: Option<watch::Receiver<Arc<Snapshot>>>,
}

/// The sizes of a log's entries. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedSizes(Arc<Mutex<Sizes>>);

impl SharedSizes {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Sizes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What [`verify`] found.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Found {
    pub(crate) purged: Option<LogId>,
    pub(crate) last: Option<LogId>,
    pub(crate) vote: Option<Vote>,
    pub(crate) sizes: Sizes,
}

/// Goes over everything that is stored, and finishes a purge that was interrupted.
///
/// # Errors
/// Where a value is damaged or missing.
pub(crate) fn verify(backend: &dyn Backend) -> Result<Found, StorageError> {
    let purged: Option<LogId> = read_json(backend, Tree::Meta, PURGED)?;
    let _: Option<LogId> = read_json(backend, Tree::Meta, COMMITTED)?;
    let vote = read_json(backend, Tree::Vote, VOTE)?;
    if let Some(purged) = purged {
        for batch in removals(backend, 0..=purged.index, false)? {
            backend.write(batch)?;
        }
        backend.flush()?;
    }
    let mut last = purged;
    let mut sizes = Sizes::default();
    visit_entries(backend, 0, &mut |entry, _| {
        if let Some(previous) = last
            && entry.log_id.index != previous.index + 1
        {
            return Err(StorageError::corrupt(format!(
                "the log skips from index {} to {}",
                previous.index, entry.log_id.index
            )));
        }
        if last > Some(entry.log_id) {
            return Err(StorageError::corrupt(format!(
                "log entry {} is older than the previous entry",
                entry.log_id.index
            )));
        }
        last = Some(entry.log_id);
        sizes.append(entry.log_id.index, command_bytes(&entry));
        Ok(true)
    })?;
    Ok(Found { purged, last, vote, sizes })
}

impl LogStore {
    /// A log whose entries, if there are any, have these sizes.
    pub(crate) fn new(backend: Arc<dyn Backend>, writer: Writer, sizes: Sizes) -> Self {
        let sizes = SharedSizes(Arc::new(Mutex::new(sizes)));
        Self {
            backend,
            writer,
            tail: Arc::default(),
            sizes,
            flushes: Flushes::default(),
            node_id: None,
            leads: false,
            snapshots: None,
        }
    }

    /// The same, which compresses large entries once all nodes are newer than the first release. Until then this node may
    /// have to go back to that version, which can't read them.
    pub(crate) fn compressing(self, snapshots: watch::Receiver<Arc<Snapshot>>) -> Self {
        Self { snapshots: Some(snapshots), ..self }
    }

    /// Which entries are not on the disk yet.
    pub(crate) fn flushes(&self) -> Flushes {
        self.flushes.clone()
    }

    /// The sizes of the entries, as they change.
    pub(crate) fn sizes(&self) -> SharedSizes {
        self.sizes.clone()
    }

    /// Forgets that this node led when it ended, so that it leads again only once a majority has voted anew: what is
    /// stored may be older than what it acknowledged then, or be another process's copy. Others may also have entries of
    /// that term that never got to this disk, and no two entries may have one term and index.
    ///
    /// # Errors
    /// The vote can't be read or written.
    pub(crate) async fn lay_down_lead(&mut self, node_id: u64) -> Result<(), raft::StorageError> {
        if let Some(vote) = self.read_vote().await?
            && vote.committed
            && vote.leader_id.node_id == node_id
        {
            self.save_vote(&Vote { committed: false, ..vote }).await?;
        }
        self.node_id = Some(node_id);
        Ok(())
    }

    fn tail(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Entries of `start..end`: all of them, or with `max_bytes` as many as fit, but at least one where there is one.
    async fn read(
        &self,
        start: u64,
        end: u64,
        max_bytes: Option<usize>,
    ) -> Result<Vec<Entry>, raft::StorageError> {
        let bytes = max_bytes.unwrap_or(usize::MAX);
        let (mut entries, mut next) = (Vec::new(), start);
        while next < end {
            let kept_from = {
                let tail = self.tail();
                if let Some(newest) = tail.read(next, end, bytes) {
                    entries.extend(newest);
                    break;
                }
                tail.first_index()
            };
            // What is kept may not be on the disk yet, and what is not kept is there.
            let kept_from = kept_from.map_or(end, |first| first.min(end));
            let backend = Arc::clone(&self.backend);
            let read = blocking(move || read_entries(backend.as_ref(), next, kept_from, bytes));
            let read = read.await.map_err(|e| StorageIOError::read_logs(AnyError::new(&e)))?;
            next = read.last().map_or(kept_from, |last| last.log_id.index + 1);
            let is_enough = max_bytes.is_some() && !read.is_empty();
            entries.extend(read);
            if is_enough {
                break;
            }
        }
        Ok(entries)
    }

    /// Runs `read` where it may wait for the disk, behind all that was to be written before.
    async fn with_backend<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Backend) -> Result<T, StorageError> + Send + 'static,
    ) -> io::Result<T> {
        self.writer.settle().await?;
        let backend = Arc::clone(&self.backend);
        blocking(move || read(backend.as_ref())).await
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, raft::StorageError> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        self.read(start, end, None).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, raft::StorageError> {
        self.read(start, end, Some(READ_MAX_BYTES)).await
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, raft::StorageError> {
        let (purged, last) = self
            .with_backend(|backend| {
                let purged: Option<LogId> = read_json(backend, Tree::Meta, PURGED)?;
                Ok((purged, last_log_id(backend)?.or(purged)))
            })
            .await
            .map_err(|e| StorageIOError::read_logs(AnyError::new(&e)))?;
        Ok(LogState { last_purged_log_id: purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), raft::StorageError> {
        let batch = put_json(Tree::Vote, VOTE, vote);
        let saved = async { self.writer.write_durably(vec![batch?]).await }.await;
        saved.map_err(|e| StorageIOError::write_vote(AnyError::new(&e)))?;
        self.leads = vote.committed && self.node_id == Some(vote.leader_id.node_id);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, raft::StorageError> {
        self.with_backend(|backend| read_json(backend, Tree::Vote, VOTE))
            .await
            .map_err(|e| StorageIOError::read_vote(AnyError::new(&e)).into())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), raft::StorageError> {
        // Nothing waits for it, so it goes with the next flush; but soon: after a restart the node serves by
        // what was committed up to there until it hears from the others.
        let batch = put_json(Tree::Meta, COMMITTED, &committed);
        let saved = async { self.writer.write_lazily(vec![batch?]).await }.await;
        saved.map_err(|e| StorageIOError::write(AnyError::new(&e)).into())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, raft::StorageError> {
        let read = self
            .with_backend(|backend| read_json::<Option<LogId>>(backend, Tree::Meta, COMMITTED))
            .await;
        read.map(Option::flatten).map_err(|e| StorageIOError::read(AnyError::new(&e)).into())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<TypeConfig>,
    ) -> Result<(), raft::StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<_> = entries.into_iter().collect();
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            callback.log_io_completed(Ok(()));
            return Ok(());
        };
        let (first, last) = (first.log_id.index, last.log_id.index);
        for entry in &entries {
            self.sizes.lock().append(entry.log_id.index, command_bytes(entry));
        }
        self.tail().append(entries.clone());
        self.flushes.begin(first, entries.iter().map(command_bytes).sum());
        // While a leader waits it takes no command, and sends no entry. What depends on the disk waits by itself.
        let is_ahead = self.leads && self.flushes.bytes() <= UNFLUSHED_MAX_BYTES;
        let (at_once, when_flushed) =
            if is_ahead { (Some(callback), None) } else { (None, Some(callback)) };
        let (tail, flushes) = (Arc::clone(&self.tail), self.flushes.clone());
        let flushed = move |done: io::Result<()>| {
            if done.is_ok() {
                tail.lock().unwrap_or_else(PoisonError::into_inner).flushed(last);
            }
            flushes.end(done.is_ok());
            if let Some(callback) = when_flushed {
                callback.log_io_completed(done);
            }
        };
        let may_compress =
            self.snapshots.as_ref().is_some_and(|it| it.borrow().state.keeps_history());
        let encode = move || encode_entries(&entries, may_compress);
        let appended = self.writer.write_then(encode, flushed).await;
        appended.map_err(|e| StorageIOError::write_logs(AnyError::new(&e)))?;
        if let Some(callback) = at_once {
            callback.log_io_completed(Ok(()));
        }
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), raft::StorageError> {
        let truncated = async {
            let batches = self
                .with_backend(move |backend| removals(backend, log_id.index..=u64::MAX, true))
                .await?;
            self.writer.write_durably(batches).await
        };
        truncated.await.map_err(|e| StorageIOError::write_logs(AnyError::new(&e)))?;
        // Not before: until then an append that is to go may still be told to be on the disk.
        self.tail().truncate(log_id.index);
        self.sizes.lock().truncate(log_id.index);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), raft::StorageError> {
        self.tail().purge(log_id.index);
        self.sizes.lock().purge(log_id.index);
        let purged = async {
            // First what the log starts after, then the entries: cut off in between, `verify`
            // finishes the job.
            let mut batches = vec![put_json(Tree::Meta, PURGED, &log_id)?];
            let removals = self
                .with_backend(move |backend| removals(backend, 0..=log_id.index, false))
                .await?;
            batches.extend(removals);
            self.writer.write_durably(batches).await
        };
        purged.await.map_err(|e| StorageIOError::write_logs(AnyError::new(&e)).into())
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> io::Result<T> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result.map_err(io::Error::from),
        Err(error) => Err(io::Error::other(error)),
    }
}

fn read_json<T: DeserializeOwned>(
    backend: &dyn Backend,
    tree: Tree,
    key: &[u8],
) -> Result<Option<T>, StorageError> {
    let Some(value) = backend.get(tree, key)? else { return Ok(None) };
    let body = codec::decode(key, &value)?;
    serde_json::from_slice(body).map(Some).map_err(|e| {
        // Its checksum is right.
        let key = key.escape_ascii();
        StorageError::Newer(format!("cannot parse the value under key {key}: {e}"))
    })
}

fn put_json(tree: Tree, key: &[u8], value: &impl Serialize) -> io::Result<Batch> {
    let body = serde_json::to_vec(value)?;
    Ok(Batch { tree, changes: vec![Change::Insert(key.to_vec(), codec::encode(key, &body))] })
}

fn encode_entries(entries: &[Entry], may_compress: bool) -> Result<Vec<Batch>, StorageError> {
    let failed = |why: io::Error| StorageError::io("serialize a log entry", why);
    let mut changes = Vec::with_capacity(entries.len());
    for entry in entries {
        let (stored, last_flags) = if may_compress && command_bytes(entry) >= compressed::MIN_BYTES
        {
            (compressed::encode(entry).map_err(failed)?, IS_LAST | IS_COMPRESSED)
        } else {
            (serde_json::to_vec(entry).map_err(|e| failed(e.into()))?, IS_LAST)
        };
        let parts = stored.len().div_ceil(PART_BYTES);
        for (part, chunk) in stored.chunks(PART_BYTES).enumerate() {
            let number = u16::try_from(part)
                .map_err(|_| failed(io::Error::other("the entry is too large to store")))?;
            let key = part_key(entry.log_id.index, number);
            let mut body = Vec::with_capacity(1 + chunk.len());
            body.push(if part + 1 == parts { last_flags } else { 0 });
            body.extend_from_slice(chunk);
            changes.push(Change::Insert(key.to_vec(), codec::encode(&key, &body)));
        }
    }
    Ok(vec![Batch { tree: Tree::Log, changes }])
}

fn part_key(index: u64, part: u16) -> [u8; 10] {
    let mut key = [0; 10];
    key[..8].copy_from_slice(&index.to_be_bytes());
    key[8..].copy_from_slice(&part.to_be_bytes());
    key
}

fn split_key(key: &[u8]) -> Result<(u64, u16), StorageError> {
    let damaged = || {
        StorageError::corrupt(format!("the log contains an invalid key: {}", key.escape_ascii()))
    };
    let (index, part) = key.split_first_chunk::<8>().ok_or_else(damaged)?;
    let part = part.try_into().map_err(|_| damaged())?;
    Ok((u64::from_be_bytes(*index), u16::from_be_bytes(part)))
}

/// Calls `visit` with each entry from `start` on and its size, until it returns false.
fn visit_entries(
    backend: &dyn Backend,
    start: u64,
    visit: &mut dyn FnMut(Entry, usize) -> Result<bool, StorageError>,
) -> Result<(), StorageError> {
    let mut json = Vec::new();
    let mut expected: Option<(u64, u16)> = None;
    backend.scan(Tree::Log, &part_key(start, 0), &mut |key, value| {
        let (index, part) = split_key(key)?;
        if (index, part) != expected.unwrap_or((index, 0)) {
            return Err(StorageError::corrupt(format!("log entry {index} is incomplete")));
        }
        let body = codec::decode(key, value)?;
        let Some((&flags, chunk)) = body.split_first() else {
            return Err(StorageError::corrupt(format!("log entry {index} is empty")));
        };
        json.extend_from_slice(chunk);
        if flags & IS_LAST == 0 {
            expected = Some((index, part.saturating_add(1)));
            return Ok(true);
        }
        expected = None;
        if flags & IS_COMPRESSED != 0 {
            json = compressed::decode(&json).map_err(|e| {
                StorageError::corrupt(format!("cannot decompress log entry {index}: {e}"))
            })?;
        }
        let entry: Entry = serde_json::from_slice(&json)
            .map_err(|e| StorageError::Newer(format!("cannot parse log entry {index}: {e}")))?;
        if entry.log_id.index != index {
            return Err(StorageError::corrupt(format!(
                "log entry {index} contains a different index"
            )));
        }
        let size = std::mem::take(&mut json).len();
        visit(entry, size)
    })?;
    match expected {
        Some((index, _)) if !json.is_empty() => {
            Err(StorageError::corrupt(format!("log entry {index} is truncated")))
        }
        _ => Ok(()),
    }
}

/// The consecutive entries from `start` on, up to the first that is missing or damaged.
pub(crate) fn readable_entries(backend: &dyn Backend, start: u64) -> Vec<Entry> {
    let mut entries = Vec::new();
    let read = visit_entries(backend, start, &mut |entry, _| {
        let is_next = entry.log_id.index == start + entries.len() as u64;
        entries.extend(is_next.then_some(entry));
        Ok(is_next)
    });
    if let Err(error) = read {
        tracing::warn!(%error, "cannot read the rest of the log");
    }
    entries
}

fn read_entries(
    backend: &dyn Backend,
    start: u64,
    end: u64,
    max_bytes: usize,
) -> Result<Vec<Entry>, StorageError> {
    let mut entries = Vec::new();
    let mut total_bytes = 0_usize;
    if start >= end {
        return Ok(entries);
    }
    visit_entries(backend, start, &mut |entry, bytes| {
        total_bytes = total_bytes.saturating_add(bytes);
        let index = entry.log_id.index;
        if index >= end || (!entries.is_empty() && total_bytes > max_bytes) {
            return Ok(false);
        }
        entries.push(entry);
        Ok(index + 1 < end && total_bytes < max_bytes)
    })?;
    Ok(entries)
}

fn last_log_id(backend: &dyn Backend) -> Result<Option<LogId>, StorageError> {
    let Some((key, _)) = backend.last(Tree::Log)? else { return Ok(None) };
    let (index, _) = split_key(&key)?;
    let last = read_entries(backend, index, index + 1, usize::MAX)?;
    Ok(last.first().map(|entry| entry.log_id))
}

/// Batches that remove the entries of `range`; from the end where `backwards`, so that no hole is
/// left where only some of them take effect.
fn removals(
    backend: &dyn Backend,
    range: std::ops::RangeInclusive<u64>,
    backwards: bool,
) -> Result<Vec<Batch>, StorageError> {
    let mut keys = Vec::new();
    backend.scan(Tree::Log, &part_key(*range.start(), 0), &mut |key, _| {
        let within = split_key(key)?.0 <= *range.end();
        if within {
            keys.push(key.to_vec());
        }
        Ok(within)
    })?;
    if backwards {
        keys.reverse();
    }
    Ok(keys
        .chunks(REMOVE_MAX_COUNT)
        .map(|keys| Batch {
            tree: Tree::Log,
            changes: keys.iter().cloned().map(Change::Remove).collect(),
        })
        .collect())
}

#[cfg(test)]
mod tests;
