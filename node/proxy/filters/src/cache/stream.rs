//! A body that clients on any worker read while it arrives.
//!
//! Readers follow at their own pace from the buffer that is being filled. If the body turns out not to fit, the rest passes
//! through a window that moves with the slowest reader.
//!
//! Invariant: a reader gets the bytes of its range in order, and an error if they are incomplete.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use ballast_http::{Body, BodyError, BodyEvent, BodySource, Headers};
use bytes::Bytes;

use super::content::Buffer;
use super::entry::Entry;

/// The most bytes that a client gets at a time.
const CHUNK_BYTES: usize = 64 * 1024;
/// The most parts in the window, however small they are.
const PART_MAX_COUNT: usize = 4_096;

pub(super) struct Stream {
    /// The response, without its content.
    pub(super) entry: Entry,
    pub(super) length: Option<u64>,
    state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    /// Everything that has arrived, for as long as the body may still be stored.
    pub(super) buffer: Option<Buffer>,
    /// After that, what readers still need. Each part has its offset in the body.
    parts: VecDeque<(u64, Bytes)>,
    pub(super) received_bytes: u64,
    pub(super) trailers: Option<Headers>,
    pub(super) end: Option<Result<(), BodyError>>,
    /// Whether the body will not be stored, so that no more readers may join.
    pub(super) is_closed: bool,
    readers: HashMap<u64, Position>,
    reader_count: u64,
    writer: Option<Waker>,
}

struct Position {
    offset: u64,
    waker: Option<Waker>,
}

impl Stream {
    pub(super) fn new(entry: Entry, length: Option<u64>, buffer: Buffer) -> Arc<Self> {
        Arc::new(Self {
            entry,
            length,
            state: Mutex::new(State { buffer: Some(buffer), ..State::default() }),
        })
    }

    /// A body with the bytes in `range`. Returns `None` if the response will not be stored after all.
    pub(super) fn read(self: &Arc<Self>, range: Range<u64>) -> Option<Body> {
        let mut state = Some(self.lock()).filter(|state| !state.is_closed)?;
        state.reader_count += 1;
        let id = state.reader_count;
        state.readers.insert(id, Position { offset: range.start, waker: None });
        let reader =
            Reader { stream: Arc::clone(self), id, end: range.end, has_sent_trailers: false };
        Some(Body::new(reader, self.length.map(|_| range.end - range.start)))
    }

    /// Changes the state, and wakes the readers.
    pub(super) fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock();
        let result = change(&mut state);
        let wakers: Vec<_> = state.readers.values_mut().filter_map(|it| it.waker.take()).collect();
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
        result
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Ends the filling of the buffer, and returns its content.
    pub(super) fn freeze(&mut self) -> Bytes {
        let Some(bytes) = self.buffer.take().map(Buffer::freeze) else { return Bytes::new() };
        self.parts.push_back((0, bytes.clone()));
        bytes
    }

    /// Adds to the window.
    pub(super) fn push(&mut self, data: Bytes) {
        let offset = self.received_bytes;
        self.received_bytes += data.len() as u64;
        self.parts.push_back((offset, data));
    }

    pub(super) fn reader_count(&self) -> usize {
        self.readers.len()
    }

    /// Ready when the slowest reader is at most `window_bytes` behind. Returns false if there is no reader.
    pub(super) fn poll_room(&mut self, cx: &Context<'_>, window_bytes: usize) -> Poll<bool> {
        let Some(slowest) = self.slowest() else { return Poll::Ready(false) };
        while self.parts.pop_front_if(|(offset, it)| *offset + it.len() as u64 <= slowest).is_some()
        {
        }
        let behind_bytes = self.received_bytes.saturating_sub(slowest);
        if behind_bytes <= (window_bytes + CHUNK_BYTES) as u64 && self.parts.len() < PART_MAX_COUNT
        {
            return Poll::Ready(true);
        }
        self.writer = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Fails the slowest readers if another one has nothing left to read.
    pub(super) fn drop_stalled_readers(&mut self) {
        if self.readers.values().any(|it| it.offset >= self.received_bytes) {
            let slowest = self.slowest().filter(|offset| *offset < self.received_bytes);
            self.readers.retain(|_, it| Some(it.offset) != slowest);
        }
    }

    fn slowest(&self) -> Option<u64> {
        self.readers.values().map(|it| it.offset).min()
    }

    /// The start of `range`, which must have arrived.
    fn chunk(&self, range: Range<u64>) -> Bytes {
        let count = (range.end - range.start).min(CHUNK_BYTES as u64) as usize;
        if let Some(buffer) = &self.buffer {
            return Bytes::copy_from_slice(&buffer.bytes[range.start as usize..][..count]);
        }
        let (offset, part) = &self.parts[self.parts.partition_point(|it| it.0 <= range.start) - 1];
        let start = (range.start - offset) as usize;
        part.slice(start..part.len().min(start + count))
    }
}

struct Reader {
    stream: Arc<Stream>,
    id: u64,
    end: u64,
    has_sent_trailers: bool,
}

impl BodySource for Reader {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        let mut state = self.stream.lock();
        let Some(offset) = state.readers.get(&self.id).map(|it| it.offset) else {
            let cause = "the client stopped reading a response that other clients were waiting for";
            return Poll::Ready(Err(BodyError::Filter(cause.to_owned())));
        };
        let available = offset..state.received_bytes.min(self.end);
        if !available.is_empty() {
            let chunk = state.chunk(available);
            state
                .readers
                .insert(self.id, Position { offset: offset + chunk.len() as u64, waker: None });
            state.writer.take().into_iter().for_each(Waker::wake);
            return Poll::Ready(Ok(BodyEvent::Data(chunk)));
        }
        Poll::Ready(match (&state.end, &state.trailers) {
            _ if offset == self.end => Ok(BodyEvent::End),
            (_, Some(trailers)) if !self.has_sent_trailers => {
                self.has_sent_trailers = true;
                Ok(BodyEvent::Trailers(trailers.clone()))
            }
            (Some(end), _) => end.clone().map(|()| BodyEvent::End),
            (None, _) => {
                state.readers.insert(self.id, Position { offset, waker: Some(cx.waker().clone()) });
                return Poll::Pending;
            }
        })
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let mut state = self.stream.lock();
        state.readers.remove(&self.id);
        state.writer.take().into_iter().for_each(Waker::wake);
    }
}
