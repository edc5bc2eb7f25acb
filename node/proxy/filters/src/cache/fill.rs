//! Receives a response body into the cache while the client reads it.
//!
//! A task reads from the member at full speed, so a slow client delays nobody else. The client follows at its own pace
//! from the same buffer. If the body turns out not to fit, the client gets the rest directly from the member.
//!
//! Invariant: only a complete body is stored, and the client gets every event of the member's body either way.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use ballast_http::{Body, BodyError, BodyEvent, BodySource};
use bytes::Bytes;

use super::entry::Entry;
use super::fetch::Fetch;
use super::partition::Charge;

/// The most bytes that the client gets at a time.
const CHUNK_BYTES: usize = 64 * 1024;
/// The most events that are read before other tasks get a turn.
const EVENT_MAX_COUNT: usize = 16;

/// A fill in progress. Dropping it before the end discards the response.
pub(super) struct Fill(Rc<RefCell<Shared>>);

struct Shared {
    source: Body,
    /// `None` once the fill has ended.
    job: Option<Job>,
    /// What was received, once the fill has ended.
    received: Bytes,
    /// The event that ended the fill, if it is not part of `received`.
    unread: Option<BodyEvent>,
    reader: Option<Waker>,
}

struct Job {
    fetch: Box<Fetch>,
    entry: Entry,
    entry_charge: Charge,
    buffer: Buffer,
    started_ms: u64,
}

/// A body with its memory, which stays charged until the last client has received it.
struct Buffer {
    bytes: Vec<u8>,
    charge: Charge,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Complete,
    /// Too large, out of memory, or with trailers.
    Uncacheable,
    Interrupted,
}

impl Fill {
    /// Takes `body`, unless memory is short. `entry_charge` is `None` if it already was.
    pub(super) fn new(
        mut fetch: Box<Fetch>,
        entry: Entry,
        entry_charge: Option<Charge>,
        body: &mut Body,
        now_ms: u64,
    ) -> Option<Self> {
        let mut buffer = Buffer { bytes: Vec::new(), charge: Charge::empty(&fetch.partition) };
        let length = body.length().unwrap_or(0) as usize;
        let Some(entry_charge) = entry_charge.filter(|_| buffer.grow(&fetch, length)) else {
            fetch.give_up(now_ms);
            return None;
        };
        let job = Some(Job { fetch, entry, entry_charge, buffer, started_ms: now_ms });
        let shared =
            Shared { source: body.take(), job, received: Bytes::new(), unread: None, reader: None };
        Some(Self(Rc::new(RefCell::new(shared))))
    }

    /// Reads to the end.
    pub(super) async fn run(self) {
        poll_fn(|cx| self.0.borrow_mut().poll_fill(cx)).await;
    }

    /// Continues in a task, and returns the body for the client.
    pub(super) async fn share(self, cx: &crate::Context<'_>) -> Body {
        let length = self.0.borrow().source.length();
        let reader = Reader { shared: Rc::clone(&self.0), offset: 0 };
        // A small body has usually arrived with the head, and needs no task.
        if poll_fn(|cx| Poll::Ready(self.0.borrow_mut().poll_fill(cx))).await.is_pending() {
            // If the worker has too many tasks, the response is only forwarded.
            let _is_running = cx.spawn(self.run());
        }
        Body::new(reader, length)
    }
}

impl Drop for Fill {
    fn drop(&mut self) {
        self.0.borrow_mut().end(Ending::Interrupted);
    }
}

impl Shared {
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        for _ in 0..EVENT_MAX_COUNT {
            let Some(job) = &mut self.job else { return Poll::Ready(()) };
            let length = self.source.length();
            // The exchange may end as soon as the client has the last byte, so do not wait for `End`.
            if length == Some(job.buffer.bytes.len() as u64) {
                self.end(Ending::Complete);
                continue;
            }
            match std::task::ready!(self.source.poll_event(cx)) {
                Ok(BodyEvent::Data(data)) if job.append(&data) => self.wake_reader(),
                Ok(BodyEvent::End) if length.is_none() => self.end(Ending::Complete),
                // The source repeats these for the client.
                Ok(BodyEvent::End) | Err(_) => self.end(Ending::Interrupted),
                Ok(event) => {
                    self.unread = Some(event);
                    self.end(Ending::Uncacheable);
                }
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    fn end(&mut self, ending: Ending) {
        let Some(Job { mut fetch, entry, entry_charge, mut buffer, started_ms }) = self.job.take()
        else {
            return;
        };
        buffer.trim();
        self.received = Bytes::from_owner(buffer);
        match ending {
            Ending::Complete => {
                let entry = Entry { body: self.received.clone(), ..entry };
                fetch.insert(Arc::new(entry), entry_charge, None);
            }
            Ending::Uncacheable => fetch.give_up(started_ms),
            Ending::Interrupted => {}
        }
        self.wake_reader();
    }

    fn wake_reader(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

impl Job {
    /// Returns false if `data` does not fit.
    fn append(&mut self, data: &[u8]) -> bool {
        let (capacity, max_bytes) = (self.buffer.charge.bytes(), self.fetch.max_object_bytes());
        let needed = self.buffer.bytes.len() + data.len();
        let fits = needed <= capacity
            || (needed <= max_bytes
                && self.buffer.grow(&self.fetch, (capacity * 2).clamp(needed, max_bytes)));
        if fits {
            self.buffer.bytes.extend_from_slice(data);
        }
        fits
    }
}

impl Buffer {
    fn grow(&mut self, fetch: &Fetch, capacity: usize) -> bool {
        let more_bytes = capacity - self.charge.bytes();
        fetch.store.reserve(&mut self.charge, more_bytes)
            && self.bytes.try_reserve_exact(capacity - self.bytes.len()).is_ok()
    }

    fn trim(&mut self) {
        if self.bytes.capacity() > self.bytes.len() {
            // `shrink_to_fit` may keep the larger allocation, which would no longer be charged.
            self.bytes = self.bytes.as_slice().to_vec();
        }
        self.charge.shrink(self.charge.bytes() - self.bytes.len());
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The client's view of a fill.
struct Reader {
    shared: Rc<RefCell<Shared>>,
    offset: usize,
}

impl BodySource for Reader {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        let shared = &mut *self.shared.borrow_mut();
        let available =
            shared.job.as_ref().map_or(shared.received.len(), |it| it.buffer.bytes.len());
        if self.offset < available {
            let range = self.offset..available.min(self.offset + CHUNK_BYTES);
            self.offset = range.end;
            return Poll::Ready(Ok(BodyEvent::Data(match &shared.job {
                Some(job) => Bytes::copy_from_slice(&job.buffer.bytes[range]),
                None => shared.received.slice(range),
            })));
        }
        if shared.job.is_some() {
            shared.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        // Release the memory now: the rest of an oversized body can take long.
        shared.received = Bytes::new();
        match shared.unread.take() {
            Some(event) => Poll::Ready(Ok(event)),
            None => shared.source.poll_event(cx),
        }
    }
}
