//! One stream of HTTP/2 as a stream of bytes that speaks HTTP/1.1: what an exchange reads from it is
//! a request, what it writes to it becomes the response.
//!
//! ```text
//!  HEADERS ──► request head (written by who accepts the stream)
//!  DATA    ──► Upload   ──► content, or chunks with the trailer section ──► poll_read
//!  HEADERS ◄── Download ◄── response head, content or chunks            ◄── poll_write
//!  DATA
//! ```
//! Invariant: a window is opened again only for what was read here, and nothing is taken from a
//! writer that the client's window has no room for: memory is bounded by the windows, and by what
//! [`piece`] says for what is short.

mod download;
mod piece;
mod response_head;
mod upload;

use std::cell::{Cell, RefCell};
use std::future::{pending, poll_fn};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use ballast_telemetry::FailureReason;
use ballast_workers::ConnectionGuard;
use h2::{Reason, server::SendResponse};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use self::download::Download;
pub(super) use self::piece::Piece;
use self::response_head::HeadReader;
use self::upload::Upload;
use super::inflow::Inflow;
use super::request::Written;
use crate::peer::Stream;
use crate::worker::HttpWorker;

/// How long a client may take for what there is of a response that is broken off, or to see that there is no use in
/// sending more, in ms.
const REST_MS: u64 = 2_000;

/// What the streams of a connection have sent. Frames are counted that the protocol also sends by itself.
#[derive(Default)]
pub(super) struct SentByStreams {
    /// HEADERS that ended a stream.
    pub(super) last_headers: Cell<u64>,
    /// RST_STREAM by which a stream was refused.
    pub(super) refusals: Cell<u64>,
    heads: RefCell<HeadReader>,
}

/// A stream of HTTP/2 that looks like a connection with one request.
pub(crate) struct H2Stream {
    upload: Upload,
    download: Download,
    reset: Cell<Option<Reason>>,
}

impl H2Stream {
    pub(super) fn new(
        worker: Rc<HttpWorker>,
        body: Option<Inflow>,
        respond: SendResponse<Piece>,
        written: &Written,
        sent: Rc<SentByStreams>,
    ) -> Self {
        Self {
            upload: Upload::new(body, written.framing),
            download: Download::new(worker, respond, written, sent),
            reset: Cell::new(None),
        }
    }

    /// Notes that the exchange is over: a response that is not whole is broken off.
    pub(super) fn finish(&self) {
        if !self.download.is_done() {
            self.reset.set(Some(Reason::INTERNAL_ERROR));
        }
    }

    /// Lets a client that still sends its request take in the whole answer: some look at nothing of it where the stream
    /// is reset at once (curl 7.88).
    pub(super) async fn hear_out(&mut self, guard: &ConnectionGuard) {
        if self.reset.get().is_none() {
            guard.set_timeout_ms(REST_MS);
            // Who goes on sending is told to stop after it.
            let _ = guard.until_ended(poll_fn(|cx| self.upload.poll_end(cx))).await;
        }
    }

    /// Sends what there is of a response that is broken off, unless the client does not take it anyway. The
    /// protocol throws away what has not left when the stream is reset: a client might not even learn the status.
    pub(super) async fn send_rest(&mut self, guard: &ConnectionGuard) {
        if self.reset.get() != Some(Reason::INTERNAL_ERROR) {
            return;
        }
        guard.set_timeout_ms(REST_MS);
        let sent = poll_fn(|cx| self.download.poll_sent(cx));
        if let Ok(true) = guard.until_ended(sent).await {
            // Some clients look at nothing else where the end comes with the rest (curl 7.88): a tick lies between.
            guard.set_timeout_ms(0);
            let _tick = guard.until_ended(pending::<()>()).await;
        }
    }
}

impl Drop for H2Stream {
    fn drop(&mut self) {
        if let Some(reason) = self.reset.get() {
            self.download.reset(reason);
        }
    }
}

impl Stream for H2Stream {
    fn reset_on_drop(&self) {
        if self.reset.get().is_none() {
            self.reset.set(Some(Reason::INTERNAL_ERROR));
        }
    }

    fn blame(&self, reason: FailureReason) {
        self.reset.set(Some(match reason {
            FailureReason::BadRequestFraming => Reason::PROTOCOL_ERROR,
            FailureReason::ClientTooSlow
            | FailureReason::ClientWriteTimeout
            | FailureReason::DeadlineExceeded => Reason::CANCEL,
            _ => Reason::INTERNAL_ERROR,
        }));
    }

    /// RFC 9113 §8.7.
    fn refuse(&self) -> bool {
        self.reset.set(Some(Reason::REFUSED_STREAM));
        true
    }

    fn poll_gone(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.download.poll_gone(cx)
    }
}

impl AsyncRead for H2Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.upload.poll_read(cx, buf)
    }
}

impl AsyncWrite for H2Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.download.poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The connection sends what its streams have when all of them had their turn.
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.download.end())
    }
}

/// What a peer did that HTTP/2 does not allow; an exchange tells it from a connection that failed.
fn malformed(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// A stream that the client has broken off, or a connection that has ended.
fn failed(error: h2::Error) -> io::Error {
    error.into_io().unwrap_or_else(|| io::ErrorKind::BrokenPipe.into())
}
