//! Content on its way to a client, and the memory that it takes.
//!
//! The protocol bounds what a stream may have waiting by its bytes of content, of which each may be a
//! piece of its own that takes hundreds: what stands in several chunks is put into one piece, and storage is
//! bounded here.
//!
//! Invariant: a stream has at most [`STORAGE_MAX_BYTES`] and one piece waiting for its client.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Buf;
use h2::SendStream;

use super::failed;
use crate::io::buffer::{BUFFER_BYTES, BufferPool};

/// Storage that may wait for the client before a stream gets no more, in bytes: as much as the content
/// takes that the protocol lets it have waiting.
pub(crate) const STORAGE_MAX_BYTES: usize = 4 * BUFFER_BYTES;
/// What the protocol keeps of each piece besides its content, in bytes, roughly.
const PIECE_OVERHEAD_BYTES: usize = 512;
/// Pieces up to this size get storage of just that size, others a buffer of the worker's.
const SMALL_MAX_BYTES: usize = 4 * 1024;

/// The storage of a stream.
#[derive(Default)]
struct Storage {
    /// What waits for the client.
    held_bytes: Cell<usize>,
    /// Who waits for some of it to be given back.
    waiting: RefCell<Option<Waker>>,
}

impl Storage {
    /// Ready when there is room for another piece.
    fn poll_free(&self, cx: &Context<'_>) -> Poll<()> {
        if self.held_bytes.get() < STORAGE_MAX_BYTES {
            return Poll::Ready(());
        }
        *self.waiting.borrow_mut() = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Ready when nothing waits for the client.
    fn poll_empty(&self, cx: &Context<'_>) -> Poll<()> {
        if self.held_bytes.get() == 0 {
            return Poll::Ready(());
        }
        *self.waiting.borrow_mut() = Some(cx.waker().clone());
        Poll::Pending
    }
}

/// Content that leaves in one go.
pub(crate) struct Piece {
    bytes: Box<[u8]>,
    start: usize,
    end: usize,
    buffers: Rc<BufferPool>,
    /// Where it counts: nothing waits behind the last piece of a stream.
    storage: Option<Rc<Storage>>,
}

impl Piece {
    /// An empty one with room for about so many bytes.
    fn new(buffers: &Rc<BufferPool>, room_bytes: usize) -> Self {
        let bytes = match room_bytes {
            0..=SMALL_MAX_BYTES => vec![0; room_bytes].into_boxed_slice(),
            _ => buffers.take(),
        };
        Self { bytes, start: 0, end: 0, buffers: Rc::clone(buffers), storage: None }
    }

    fn count_in(&mut self, storage: Rc<Storage>) {
        storage.held_bytes.set(storage.held_bytes.get() + self.cost_bytes());
        self.storage = Some(storage);
    }

    fn cost_bytes(&self) -> usize {
        self.bytes.len() + PIECE_OVERHEAD_BYTES
    }

    fn free(&self) -> usize {
        self.bytes.len() - self.end
    }

    fn push(&mut self, content: &[u8]) {
        let end = self.end + content.len();
        self.bytes[self.end..end].copy_from_slice(content);
        self.end = end;
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        if let Some(storage) = &self.storage {
            let held_bytes = storage.held_bytes.get() - self.cost_bytes();
            storage.held_bytes.set(held_bytes);
            if held_bytes < STORAGE_MAX_BYTES
                && let Some(waker) = storage.waiting.take()
            {
                waker.wake();
            }
        }
        self.buffers.give(std::mem::take(&mut self.bytes));
    }
}

impl Buf for Piece {
    fn remaining(&self) -> usize {
        self.end - self.start
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes[self.start..self.end]
    }

    fn advance(&mut self, count: usize) {
        assert!(count <= self.remaining(), "advanced beyond the end");
        self.start += count;
    }
}

/// Puts the content of a stream into pieces.
pub(crate) struct Pieces {
    buffers: Rc<BufferPool>,
    /// Once there is more than one piece.
    storage: Option<Rc<Storage>>,
    /// The one that is being filled.
    open: Option<Piece>,
}

impl Pieces {
    pub(crate) fn new(buffers: Rc<BufferPool>) -> Self {
        Self { buffers, storage: None, open: None }
    }

    pub(crate) fn buffers(&self) -> &BufferPool {
        &self.buffers
    }

    /// Takes of `content` what the client's window and the storage have room for.
    /// It leaves with [`send`](Self::send).
    pub(crate) fn poll_put(
        &mut self,
        cx: &mut Context<'_>,
        send: &mut SendStream<Piece>,
        content: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.open.as_ref().is_some_and(|piece| piece.free() == 0) {
            self.send(send, false)?;
        }
        let (put_bytes, free_bytes) = match &self.open {
            Some(piece) => (piece.remaining(), piece.free()),
            None => {
                if let Some(storage) = &self.storage {
                    ready!(storage.poll_free(cx));
                }
                (0, BUFFER_BYTES)
            }
        };
        let wanted = content.len().min(free_bytes);
        let count = ready!(poll_room(cx, send, put_bytes, wanted))?;
        let piece = self.open.get_or_insert_with(|| Piece::new(&self.buffers, count));
        piece.push(&content[..count]);
        Poll::Ready(Ok(count))
    }

    /// Hands over what was put in, if there is anything, and the stream's end, if this is it.
    pub(crate) fn send(&mut self, send: &mut SendStream<Piece>, is_end: bool) -> io::Result<()> {
        let mut piece = match self.open.take() {
            None if !is_end => return Ok(()),
            piece => piece.unwrap_or_else(|| Piece::new(&self.buffers, 0)),
        };
        if !is_end {
            piece.count_in(Rc::clone(self.storage.get_or_insert_default()));
        }
        send.send_data(piece, is_end).map_err(failed)
    }

    /// Ready when everything that the stream was given has left, its header too.
    ///
    /// # Errors
    /// Nobody takes it any more.
    pub(crate) fn poll_sent(
        &mut self,
        cx: &Context<'_>,
        send: &mut SendStream<Piece>,
    ) -> Poll<io::Result<()>> {
        // Of a header nobody tells when it has left: an empty piece goes right behind it.
        if self.storage.is_none() {
            self.open.get_or_insert_with(|| Piece::new(&self.buffers, 0));
        }
        self.send(send, false)?;
        self.storage.get_or_insert_default().poll_empty(cx).map(Ok)
    }
}

/// How much may be sent now, of `wanted`, behind `put_bytes` that were not handed over yet; waits where it
/// is nothing.
fn poll_room(
    cx: &mut Context<'_>,
    send: &mut SendStream<Piece>,
    put_bytes: usize,
    wanted: usize,
) -> Poll<io::Result<usize>> {
    send.reserve_capacity(put_bytes + wanted);
    loop {
        let room = send.capacity().saturating_sub(put_bytes).min(wanted);
        if room > 0 {
            return Poll::Ready(Ok(room));
        }
        match ready!(send.poll_capacity(cx)) {
            Some(Ok(_)) => {}
            Some(Err(error)) => return Poll::Ready(Err(failed(error))),
            None => return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
        }
    }
}

#[cfg(test)]
mod tests;
