//! What came on the streams of an HTTP/2 connection, of a client or to a member, and was not read yet.
//!
//! The protocol keeps each frame of data by itself, in thousands of bytes however short it is, and left to
//! itself it ends the whole connection where too many wait. They do wait, without anybody's fault, where the
//! other side of an exchange is slow. So once [`SHORT_MAX_COUNT`] of them lie about on a connection, what
//! each stream has is put together; nobody fails.
//!
//! Invariant: what is read is what came, in its order; a window is opened again only by who reads.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};
use h2::RecvStream;
use http::HeaderMap;

use super::frames::{Frame, flag};

/// Short frames of a connection that may wait to be read, each by itself. A read of the connection can add
/// some thousands.
const SHORT_MAX_COUNT: u32 = 1_000;
/// Frames below this size are short, in bytes: each may keep a whole buffer, of twice as much, that was
/// read with it.
const SHORT_BYTES: u32 = 4 * 1024;
/// Streams of which a connection can keep note without looking which of them are gone.
const STREAM_MIN_COUNT: usize = 8;
/// What the protocol is to allow of them by itself: it is us who bound them.
pub(crate) const SHORT_FRAME_BUDGET: usize = usize::MAX;

/// The streams of a connection on which data may come.
#[derive(Debug, Default)]
pub(crate) struct Inflows {
    /// Short frames that came and were not read.
    short_count: Cell<u32>,
    /// Some of them may be gone.
    streams: RefCell<Vec<Weak<RefCell<Waiting>>>>,
    open_count: Cell<usize>,
    taken_bytes: Cell<u64>,
}

impl Inflows {
    /// Streams that were not read to their end.
    pub(crate) fn open_count(&self) -> usize {
        self.open_count.get()
    }

    /// Data that was taken, and may be followed by as much.
    pub(crate) fn taken_bytes(&self) -> u64 {
        self.taken_bytes.get()
    }

    /// Has the other side told of the room that each stream has under new settings. The protocol looks for that only
    /// when something is taken, and who has sent more than a smaller window allows would wait for ever: there is
    /// nothing left to take.
    pub(crate) fn open_windows(&self) {
        for waiting in self.streams.borrow().iter().filter_map(Weak::upgrade) {
            // An error: the stream has ended.
            let _ = waiting.borrow_mut().stream.flow_control().release_capacity(0);
        }
    }

    /// Takes in that a frame of data came.
    pub(crate) fn came(&self, frame: Frame) {
        // Of a padded frame nobody knows here how much is content.
        if (1..SHORT_BYTES).contains(&frame.length) || frame.has(flag::PADDED) {
            self.short_count.set(self.short_count.get().saturating_add(1));
        }
    }

    /// Whether no more is to be read from the connection before [`gather`](Self::gather).
    pub(crate) fn is_full(&self) -> bool {
        self.short_count.get() >= SHORT_MAX_COUNT
    }

    /// Puts together what each stream has, if that has become too much; whether it did, so that there may
    /// be more to read from the connection.
    pub(crate) fn gather(&self) -> bool {
        let is_full = self.is_full();
        if is_full {
            self.short_count.set(0);
            self.streams.borrow_mut().retain(|waiting| {
                let waiting = waiting.upgrade();
                waiting.inspect(|waiting| waiting.borrow_mut().gather()).is_some()
            });
        }
        is_full
    }

    fn read(&self, piece: &Bytes) {
        if !piece.is_empty() && piece.len() < SHORT_BYTES as usize {
            self.short_count.set(self.short_count.get().saturating_sub(1));
        }
    }

    fn enter(&self, waiting: &Rc<RefCell<Waiting>>) {
        let mut streams = self.streams.borrow_mut();
        if streams.len() == streams.capacity() {
            streams.retain(|waiting| waiting.strong_count() > 0);
            // So that the next look comes after as many more as there are now.
            let count = streams.len();
            streams.reserve(count.max(STREAM_MIN_COUNT));
        }
        streams.push(Rc::downgrade(waiting));
        self.open_count.set(self.open_count.get() + 1);
    }
}

/// What came on a stream.
#[derive(Debug)]
pub(crate) struct Inflow {
    waiting: Rc<RefCell<Waiting>>,
    all: Rc<Inflows>,
    /// Whether it was not read to its end.
    is_open: Cell<bool>,
}

#[derive(Debug)]
struct Waiting {
    stream: RecvStream,
    /// Came before what is in `stream`.
    gathered: BytesMut,
    /// Who has looked last: it is told by the protocol when there is more.
    reader: Waker,
}

impl Waiting {
    fn gather(&mut self) {
        let Self { stream, gathered, reader } = self;
        let mut cx = Context::from_waker(reader);
        // What else there is, such as an error, is there again for the reader.
        while let Poll::Ready(Some(Ok(piece))) = stream.poll_data(&mut cx) {
            gathered.extend_from_slice(&piece);
        }
    }

    fn note_reader(&mut self, cx: &Context<'_>) {
        if !self.reader.will_wake(cx.waker()) {
            self.reader.clone_from(cx.waker());
        }
    }
}

impl Inflow {
    pub(crate) fn new(all: &Rc<Inflows>, stream: RecvStream) -> Self {
        let has_ended = stream.is_end_stream();
        let (gathered, reader) = (BytesMut::new(), Waker::noop().clone());
        let waiting = Rc::new(RefCell::new(Waiting { stream, gathered, reader }));
        if !has_ended {
            all.enter(&waiting);
        }
        Self { waiting, all: Rc::clone(all), is_open: Cell::new(!has_ended) }
    }

    /// The next data; none at its end.
    pub(crate) fn poll_data(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, h2::Error>>> {
        let waiting = &mut *self.waiting.borrow_mut();
        if !waiting.gathered.is_empty() {
            return Poll::Ready(Some(Ok(std::mem::take(&mut waiting.gathered).freeze())));
        }
        waiting.note_reader(cx);
        let polled = waiting.stream.poll_data(cx);
        match &polled {
            Poll::Ready(Some(Ok(piece))) => self.all.read(piece),
            Poll::Ready(None | Some(Err(_))) => self.close(),
            Poll::Pending => {}
        }
        polled
    }

    /// The trailer section, once all data has been read.
    pub(crate) fn poll_trailers(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<HeaderMap>, h2::Error>> {
        let waiting = &mut *self.waiting.borrow_mut();
        waiting.note_reader(cx);
        waiting.stream.poll_trailers(cx)
    }

    /// Whether it was read to its end, without a trailer section.
    pub(crate) fn is_end_stream(&self) -> bool {
        let waiting = self.waiting.borrow();
        waiting.gathered.is_empty() && waiting.stream.is_end_stream()
    }

    fn close(&self) {
        if self.is_open.take() {
            self.all.open_count.set(self.all.open_count.get() - 1);
        }
    }

    /// Lets the other side send as much again.
    pub(crate) fn release(&mut self, bytes: usize) -> Result<(), h2::Error> {
        self.all.taken_bytes.set(self.all.taken_bytes.get() + bytes as u64);
        self.waiting.borrow_mut().stream.flow_control().release_capacity(bytes)
    }
}

impl Drop for Inflow {
    fn drop(&mut self) {
        self.close();
    }
}

#[cfg(test)]
mod tests;
