//! The bytes under an HTTP/2 connection: what frames pass, and that they leave together.
//!
//! The protocol flushes after nearly every frame; here frames wait until the connection has done all
//! it can ([`Wire::poll_flush_all`]), so that the answers of many streams cost one system call.
//!
//! Invariant: at most one buffer of output waits; what is larger goes straight to the stream.

use std::cell::RefCell;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use ballast_telemetry::FailureReason;
use ballast_workers::Clock;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::header_guard::HeaderGuard;
use super::inflow::Inflows;
use super::watch::FrameWatch;
use crate::io::buffer::{Buffer, BufferPool, LARGE_BUFFER_BYTES};
use crate::io::peer::Stream;

/// Most pieces of output that are written in one call: our own buffer, and what the protocol gives.
const SLICE_MAX_COUNT: usize = 8;

/// A connection's stream, shared by the protocol and the connection that drives it.
pub(crate) struct Wire<S>(Rc<RefCell<Inner<S>>>);

struct Inner<S> {
    stream: S,
    /// Came before the protocol was known.
    input: Buffer,
    output: Buffer,
    watch: FrameWatch,
    guard: HeaderGuard,
    buffers: Rc<BufferPool>,
    clock: Rc<Clock>,
    /// Bytes that the stream has taken.
    sent_bytes: u64,
    /// Whether the stream may hold some of them back until it is flushed (TLS).
    needs_flush: bool,
}

impl<S> Clone for Wire<S> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

impl<S: Stream> Wire<S> {
    pub(crate) fn new(
        stream: S,
        input: Buffer,
        watch: FrameWatch,
        buffers: Rc<BufferPool>,
        clock: Rc<Clock>,
    ) -> Self {
        let output = Buffer::default();
        let guard = HeaderGuard::of_client();
        let inner = Inner {
            stream,
            input,
            output,
            watch,
            guard,
            buffers,
            clock,
            sent_bytes: 0,
            needs_flush: false,
        };
        Self(Rc::new(RefCell::new(inner)))
    }

    /// Sends everything that waits.
    pub(crate) fn poll_flush_all(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let inner = &mut *self.0.borrow_mut();
        ready!(inner.poll_drain(cx))?;
        if inner.needs_flush {
            ready!(Pin::new(&mut inner.stream).poll_flush(cx))?;
            inner.needs_flush = false;
        }
        Poll::Ready(Ok(()))
    }

    /// The stream below, once the protocol is done with it.
    pub(crate) fn into_stream(self) -> Option<S> {
        Some(Rc::into_inner(self.0)?.into_inner().stream)
    }

    /// What came on the connection's streams.
    pub(crate) fn inflows(&self) -> Rc<Inflows> {
        Rc::clone(&self.0.borrow().watch.inflows)
    }

    /// Has the connection reset when it is dropped.
    pub(crate) fn reset_on_drop(&self) {
        self.0.borrow().stream.reset_on_drop();
    }

    /// Whether output waits for the client.
    pub(crate) fn has_output(&self) -> bool {
        !self.0.borrow().output.is_empty()
    }

    /// Bytes that the stream has taken.
    pub(crate) fn sent_bytes(&self) -> u64 {
        self.0.borrow().sent_bytes
    }

    /// How many of our settings the client has confirmed.
    pub(crate) fn confirmed_count(&self) -> u32 {
        self.0.borrow().watch.confirmed_count()
    }

    pub(crate) fn violation(&self) -> Option<FailureReason> {
        self.0.borrow().watch.violation()
    }

    pub(crate) fn flood(&self) -> FailureReason {
        self.0.borrow().watch.flood()
    }

    pub(crate) fn header_since_ms(&self) -> Option<u64> {
        self.0.borrow().watch.header_since_ms()
    }

    pub(crate) fn opened_count(&self) -> u64 {
        self.0.borrow().watch.opened_count()
    }

    pub(crate) fn refused_count(&self) -> u64 {
        self.0.borrow().watch.refused_count()
    }

    pub(crate) fn last_header_count(&self) -> u64 {
        self.0.borrow().watch.last_header_count()
    }
}

impl<S: Stream> Inner<S> {
    fn poll_input(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.input.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buf);
        }
        let count = self.input.len().min(buf.remaining());
        buf.put_slice(&self.input.data()[..count]);
        self.input.consume(count);
        self.input.release(&self.buffers);
        Poll::Ready(Ok(()))
    }

    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.output.is_empty() {
            let count = ready!(Pin::new(&mut self.stream).poll_write(cx, self.output.data()))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.output.consume(count);
            self.sent_bytes += count as u64;
            self.needs_flush = true;
        }
        self.output.release(&self.buffers);
        Poll::Ready(Ok(()))
    }

    fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let now_ms = self.clock.coarse_ms();
        let total: usize = bufs.iter().map(|buf| buf.len()).sum();
        let free = if self.output.is_empty() { LARGE_BUFFER_BYTES } else { self.output.free() };
        if total <= free {
            self.output.acquire_large(&self.buffers);
            for buf in bufs {
                self.output.push(buf);
                self.watch.goes(buf, now_ms);
            }
            return Poll::Ready(Ok(total));
        }
        loop {
            let waiting = self.output.len();
            let mut slices = [IoSlice::new(&[]); SLICE_MAX_COUNT];
            slices[0] = IoSlice::new(self.output.data());
            let mut slice_count = 1;
            for buf in bufs.iter().take(SLICE_MAX_COUNT - 1) {
                slices[slice_count] = IoSlice::new(buf);
                slice_count += 1;
            }
            let from = usize::from(waiting == 0);
            let stream = Pin::new(&mut self.stream);
            let count = ready!(stream.poll_write_vectored(cx, &slices[from..slice_count]))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.sent_bytes += count as u64;
            self.needs_flush = true;
            self.output.consume(count.min(waiting));
            self.output.release(&self.buffers);
            let written = count.saturating_sub(waiting);
            if written == 0 {
                continue;
            }
            let mut left = written;
            for buf in bufs {
                let taken = left.min(buf.len());
                self.watch.goes(&buf[..taken], now_ms);
                left -= taken;
            }
            return Poll::Ready(Ok(written));
        }
    }
}

impl<S: Stream> AsyncRead for Wire<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let inner = &mut *self.0.borrow_mut();
        if inner.watch.violation().is_some() {
            // Nothing more of it is wanted.
            return Poll::Pending;
        }
        // What was held first: it has been counted as having come.
        while !inner.guard.take(buf) {
            if inner.watch.inflows.is_full() {
                // Nothing is wanted yet; who drives the connection looks after each poll.
                return Poll::Pending;
            }
            let before = buf.filled().len();
            ready!(inner.poll_input(cx, buf))?;
            let now_ms = inner.clock.coarse_ms();
            inner.watch.came(&buf.filled()[before..], now_ms);
            if !inner.guard.admit(buf, before) {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: Stream> AsyncWrite for Wire<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.0.borrow_mut().poll_write(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // More than fit are left for the next call.
        let bufs = &bufs[..bufs.len().min(SLICE_MAX_COUNT - 1)];
        self.0.borrow_mut().poll_write(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // See `poll_flush_all`.
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let inner = &mut *self.0.borrow_mut();
        ready!(inner.poll_drain(cx))?;
        Pin::new(&mut inner.stream).poll_shutdown(cx)
    }
}
