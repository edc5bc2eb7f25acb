//! Reads stored content from memory and disk, and fetches from a member whatever is missing or unreadable.
//!
//! Invariant: all bytes of a body belong to one version of the resource. Failures are found before the response starts
//! where possible, so that the request can be forwarded instead.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};
use std::time::Duration;

use ballast_http::{Body, BodyError, BodyEvent, BodySource, Headers};
use bytes::Bytes;
use futures_util::stream::{self, LocalBoxStream, StreamExt};

use super::content::{Blob, Buffer, Content};
use super::disk::{CHUNK_BYTES, ReadError};
use super::entry::Entry;
use super::fetch::Fetch;
use super::key::Key;
use super::partition::Partition;
use super::ranges::{Bulk, Ranges, Unavailable};
use super::store::{CacheStore, Lookup};

/// How many attempts in a row may produce no data.
const ATTEMPT_MAX_COUNT: usize = 4;
/// The pauses between requests for a part that a running download needs, in ms. They outlast a restart or a rate limit.
const RETRY_PAUSES_MS: [u64; 10] = [0, 100, 200, 400, 800, 1_500, 3_000, 4_000, 5_000, 5_000];
/// How many slices are looked up before a response starts.
const CHECKED_MAX_COUNT: usize = 4_096;

/// Returns `range` of the content if that needs no waiting.
pub(super) fn read_now(
    store: &CacheStore,
    partition: &Arc<Partition>,
    key: &Key,
    entry: &Entry,
    range: &Range<u64>,
) -> Option<Bytes> {
    if let Some(slices) = entry.content.slices() {
        let index = range.start / slices.slice_bytes;
        let start = index * slices.slice_bytes;
        let key =
            (range.end - start <= slices.slice_bytes).then(|| key.of_slice(slices.id, index))?;
        let Lookup::Match(slice) = store.look_up(&key, &Headers::new(), true) else { return None };
        return read_now(store, partition, &key, &slice, &(range.start - start..range.end - start));
    }
    let blob = entry.content.blob()?;
    if let Some(bytes) = from_memory(blob, range) {
        return Some(bytes);
    }
    let disk = store.disk.as_ref().filter(|_| range.end - range.start <= CHUNK_BYTES)?;
    let extent = blob.copies().disk.clone()?;
    let bytes = disk.read_cached(&extent, range)?.ok()?;
    store.promote(partition, blob, &bytes);
    Some(bytes)
}

/// A body with `range` of the content, and whether a member has to send part of it.
pub(super) async fn open(
    fetch: &Fetch,
    cx: &crate::Context<'_>,
    entry: &Arc<Entry>,
    range: Range<u64>,
) -> Result<(Body, bool), Unavailable> {
    if let Some(bytes) = read_now(&fetch.store, &fetch.partition, &fetch.key, entry, &range) {
        return Ok((bytes.into(), false));
    }
    let ranges = Rc::new(Ranges::new(fetch, cx.fetcher().ok_or(Unavailable::Failed)?, entry));
    let length = range.end - range.start;
    let mut reader = Reader {
        ranges,
        range,
        arriving: None,
        bulk: None,
        is_partial: false,
        prefetched: 0,
        has_member_failed: fetch.has_failed,
    };
    let first = match &entry.content {
        Content::Sliced(slices) => {
            reader.check_slices(slices.slice_bytes).await?;
            reader.next().await?
        }
        _ if length <= CHUNK_BYTES || entry.has_strong_validator() => {
            reader.read_stored().await.ok_or(Unavailable::Failed)?
        }
        // No member could supply the rest after a failed read, so read everything first.
        _ => reader.read_all().await.ok_or(Unavailable::Failed)?,
    };
    let is_partial = reader.is_partial;
    if reader.range.is_empty() {
        return Ok((first.into(), is_partial));
    }
    let rest = stream::try_unfold(reader, async |mut reader| match reader.range.is_empty() {
        true => Ok(None),
        false => Ok(Some((reader.next_with_retries().await?, reader))),
    });
    let chunks = Chunks(stream::iter([Ok(first)]).chain(rest).boxed_local());
    Ok((Body::new(chunks, Some(length)), is_partial))
}

fn from_memory(blob: &Blob, range: &Range<u64>) -> Option<Bytes> {
    blob.memory_use.note();
    blob.disk_use.note();
    Some(blob.copies().memory.as_ref()?.slice(range.start as usize..range.end as usize))
}

struct Reader {
    ranges: Rc<Ranges>,
    /// What remains to be read.
    range: Range<u64>,
    /// A member's bytes from the start of `range`.
    arriving: Option<Body>,
    bulk: Option<Bulk>,
    is_partial: bool,
    has_member_failed: bool,
    /// The offset of the last slice that was requested ahead of the client.
    prefetched: u64,
}

impl Reader {
    /// Fetches the first missing slice, which shows whether members still have this version.
    async fn check_slices(&mut self, slice_bytes: u64) -> Result<(), Unavailable> {
        let Range { start, end } = self.range;
        let offsets = (start / slice_bytes..end.div_ceil(slice_bytes)).map(|it| it * slice_bytes);
        let is_missing = |offset: &u64| self.ranges.stored(*offset).is_none();
        let Some(offset) = offsets.clone().take(CHECKED_MAX_COUNT).find(is_missing) else {
            return Ok(());
        };
        self.is_partial = true;
        // While members are down, a player can still use the part that is stored.
        let has_useful_start = offset > start && self.ranges.parent.facts.has_range;
        if self.ranges.parent.is_download() {
            let last = offsets.rev().take(CHECKED_MAX_COUNT).find(is_missing).unwrap_or(offset);
            self.bulk = match self.ranges.fetch_bulk(offset..self.ranges.bounds(last).end).await {
                Err(Unavailable::Failed) if has_useful_start => return Ok(()),
                bulk => bulk?,
            };
        }
        match self.fetch(offset.max(start)..end, false).await {
            Ok(body) if offset <= start => self.arriving = Some(body),
            Ok(_) => {}
            Err(Unavailable::Failed) if has_useful_start => {}
            Err(why) => return Err(why),
        }
        Ok(())
    }

    /// Like [`Ranges::fetch`], but it leaves the request to the bulk fetch where possible.
    async fn fetch(&mut self, range: Range<u64>, is_urgent: bool) -> Result<Body, Unavailable> {
        self.note_demand(range.start);
        let (Some(bulk), bounds) = (&mut self.bulk, self.ranges.bounds(range.start)) else {
            return self.ranges.fetch(range, is_urgent).await;
        };
        let is_stored = || self.ranges.stored(bounds.start).is_some();
        // A slice that is stored already is requested because the disk is too slow.
        let is_unreadable = is_urgent && is_stored();
        if bulk.is_near(bounds.start) {
            bulk.reach(bounds.start).await;
        }
        if is_stored() && !is_unreadable {
            return Ok(Body::empty());
        }
        let fetched = self.ranges.fetch(range, is_urgent).await;
        if fetched.is_err() && is_urgent {
            // The caller looks for the slice once more.
            bulk.reach(bounds.end).await;
        }
        fetched
    }

    /// Lets the bulk fetch advance to `offset`.
    fn note_demand(&self, offset: u64) {
        if let Some(slices) = self.ranges.entry.content.slices().filter(|_| self.bulk.is_some()) {
            slices.read_offset.fetch_max(offset, Relaxed);
        }
    }

    async fn next_with_retries(&mut self) -> Result<Bytes, Unavailable> {
        let mut pauses = RETRY_PAUSES_MS.into_iter().map(Duration::from_millis);
        loop {
            match (self.next().await, pauses.next()) {
                (Err(Unavailable::Failed), Some(pause)) => tokio::time::sleep(pause).await,
                (result, _) => return result,
            }
        }
    }

    async fn next(&mut self) -> Result<Bytes, Unavailable> {
        self.note_demand(self.range.start);
        self.prefetch();
        for _ in 0..ATTEMPT_MAX_COUNT {
            if let Some(mut body) = self.arriving.take()
                && let Ok(BodyEvent::Data(data)) = body.next_event().await
            {
                self.range.start += data.len() as u64;
                self.arriving = Some(body);
                return Ok(data);
            }
            if let Some(bytes) = self.read_stored().await {
                return Ok(bytes);
            }
            self.is_partial = true;
            match self.fetch(self.range.clone(), true).await {
                Ok(body) => self.arriving = Some(body),
                Err(why) => {
                    // A slow disk may still have the bytes.
                    self.has_member_failed = true;
                    return self.read_stored().await.ok_or(why);
                }
            }
        }
        Err(Unavailable::Failed)
    }

    /// Requests the next slice while the client reads this one, which hides the round trip to the member.
    fn prefetch(&mut self) {
        let offset = self.ranges.bounds(self.range.start).end;
        let is_needed = self.is_partial && !self.bulk.as_ref().is_some_and(Bulk::is_running);
        if is_needed && offset < self.range.end && offset > self.prefetched {
            self.prefetched = offset;
            self.ranges.prefetch(offset);
        }
    }

    async fn read_all(&mut self) -> Option<Bytes> {
        let (parent, length) = (&self.ranges.parent, self.range.end - self.range.start);
        let mut buffer = Buffer::new(&parent.store, &parent.partition, length as usize)?;
        while !self.range.is_empty() {
            buffer.bytes.extend_from_slice(&self.read_stored().await?);
            tokio::task::coop::consume_budget().await;
        }
        let (bytes, blob) = (buffer.freeze(), self.ranges.entry.content.blob()?);
        if length == blob.length {
            self.ranges.parent.store.keep_in_memory(blob, bytes.clone());
        }
        Some(bytes)
    }

    /// Reads the next bytes from memory or disk.
    async fn read_stored(&mut self) -> Option<Bytes> {
        let (Range { start, end }, parent) = (self.range.clone(), &self.ranges.parent);
        let (entry, bounds) = (self.ranges.stored(start)?, self.ranges.bounds(start));
        let (blob, range) =
            (entry.content.blob()?, start - bounds.start..end.min(bounds.end) - bounds.start);
        let bytes = match from_memory(blob, &range) {
            Some(bytes) => bytes,
            None => {
                let extent = blob.copies().disk.clone()?;
                let read =
                    parent.store.disk.as_ref()?.read(extent, range, self.has_member_failed).await;
                if read == Err(ReadError::Lost) {
                    parent.store.remove(&self.ranges.key(start), &entry);
                }
                let bytes = read.ok()?;
                parent.store.promote(&parent.partition, blob, &bytes);
                bytes
            }
        };
        self.range.start += bytes.len() as u64;
        Some(bytes)
    }
}

struct Chunks(LocalBoxStream<'static, Result<Bytes, Unavailable>>);

impl BodySource for Chunks {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        self.0.poll_next_unpin(cx).map(|chunk| match chunk {
            Some(Ok(bytes)) => Ok(BodyEvent::Data(bytes)),
            Some(Err(why)) => {
                Err(BodyError::Filter(format!("the cache cannot complete the response: {why}")))
            }
            None => Ok(BodyEvent::End),
        })
    }
}
