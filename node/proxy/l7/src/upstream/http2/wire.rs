//! The connection below HTTP/2.
//!
//! Invariant: whatever the member sends is counted before it is looked at.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Vitals;
use crate::codec::http2::frames::{FrameScanner, flag, kind};
use crate::codec::http2::header_guard::HeaderGuard;
use crate::codec::http2::inflow::Inflows;
use crate::upstream::MemberStream;

/// DATA frames without data after which a connection gets no further streams: at 100 the protocol ends it.
const EMPTY_DATA_MAX_COUNT: u32 = 50;

/// A connection that notes that something came.
#[derive(Debug)]
pub(super) struct Wire {
    stream: MemberStream,
    vitals: Rc<Vitals>,
    frames: Frames,
    guard: HeaderGuard,
}

/// The frames that the member sends.
#[derive(Debug)]
struct Frames {
    scanner: FrameScanner,
    count: u64,
    empty_data_count: u32,
}

impl Default for Frames {
    fn default() -> Self {
        Self { scanner: FrameScanner::from_server(), count: 0, empty_data_count: 0 }
    }
}

impl Frames {
    /// Sees those that begin in `bytes`. Whether the first, the member's SETTINGS (RFC 9113 §3.4), is whole.
    fn see(&mut self, bytes: &[u8], inflows: &Inflows) -> bool {
        let Self { scanner, count, empty_data_count } = self;
        scanner.advance(bytes, |frame| {
            *count += 1;
            if frame.kind == kind::DATA {
                inflows.came(frame);
                if frame.length == 0 && !frame.has(flag::END_STREAM) {
                    *empty_data_count += 1;
                }
            }
        });
        *count > 1 || (*count == 1 && !scanner.is_within_frame())
    }
}

impl Wire {
    pub(super) fn new(stream: MemberStream, vitals: Rc<Vitals>) -> Self {
        Self { stream, vitals, frames: Frames::default(), guard: HeaderGuard::of_member() }
    }
}

impl AsyncRead for Wire {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        space: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, vitals, frames, guard } = self.get_mut();
        while !guard.take(space) {
            if vitals.inflows.is_full() {
                // Who drives the connection looks after each poll.
                return Poll::Pending;
            }
            let before = space.filled().len();
            ready!(Pin::new(&mut *stream).poll_read(cx, space))?;
            let came = &space.filled()[before..];
            if !came.is_empty() {
                vitals.read();
                if frames.see(came, &vitals.inflows) {
                    vitals.is_settings_read.set(true);
                }
                if frames.empty_data_count >= EMPTY_DATA_MAX_COUNT {
                    vitals.is_closing.set(true);
                }
            }
            if !guard.admit(space, before) {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Wire {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests;
