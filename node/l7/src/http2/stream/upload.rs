//! The body of a request, read as HTTP/1.1.
//!
//! Invariant: a body with a length is read to its last byte only once the client has ended the stream
//! there (RFC 9113 §8.1.1): a member never gets a whole request whose end was a lie.

use std::io::{self, Write as _};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::ReadBuf;

use super::super::inflow::Inflow;
use super::super::request::{BodyFraming, write_trailer};
use super::malformed;

/// What is left of a body.
pub(super) struct Upload {
    /// None where the request had ended with its head.
    body: Option<Inflow>,
    framing: BodyFraming,
    /// Framing of ours, in front of `piece`, that was not read yet.
    edge: Vec<u8>,
    edge_read: usize,
    /// Content that was not read yet.
    piece: Bytes,
    /// Whether the client's last byte, and its trailer section, have come.
    has_ended: bool,
}

impl Upload {
    pub(super) fn new(body: Option<Inflow>, framing: BodyFraming) -> Self {
        let has_ended = body.is_none();
        Self { body, framing, edge: Vec::new(), edge_read: 0, piece: Bytes::new(), has_ended }
    }

    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        loop {
            self.read_edge(buf);
            let is_held = self.is_held();
            if !is_held {
                self.read_piece(buf)?;
            }
            let is_drained =
                self.edge_read == self.edge.len() && (self.piece.is_empty() || is_held);
            if buf.remaining() == 0 || (self.has_ended && is_drained) {
                return Poll::Ready(Ok(()));
            }
            if !is_drained {
                continue;
            }
            match self.poll_next(cx, is_held) {
                Poll::Ready(Ok(())) => {}
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending if buf.filled().len() > before => return Poll::Ready(Ok(())),
                Poll::Pending => return Poll::Pending,
            }
        }
    }

    /// Ready once the client has sent all, or has broken the stream off. What comes until then is thrown away; more than
    /// its window has room for does not.
    pub(super) fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(body) = self.body.as_mut().filter(|_| !self.has_ended) {
            while let Some(Ok(_)) = ready!(body.poll_data(cx)) {}
        }
        Poll::Ready(())
    }

    /// Whether the piece would complete the body while the client has not said that it ends.
    fn is_held(&self) -> bool {
        let length = self.piece.len() as u64;
        matches!(self.framing, BodyFraming::Exact(left) if left == length && length > 0)
            && !self.has_ended
            && self.body.as_ref().is_some_and(|body| !body.is_end_stream())
    }

    fn read_edge(&mut self, buf: &mut ReadBuf<'_>) {
        let count = (self.edge.len() - self.edge_read).min(buf.remaining());
        buf.put_slice(&self.edge[self.edge_read..self.edge_read + count]);
        self.edge_read += count;
        if self.edge_read == self.edge.len() {
            self.edge.clear();
            self.edge_read = 0;
        }
    }

    fn read_piece(&mut self, buf: &mut ReadBuf<'_>) -> io::Result<()> {
        let count = self.piece.len().min(buf.remaining());
        if count == 0 {
            return Ok(());
        }
        buf.put_slice(&self.piece.split_to(count));
        // What is read is on its way to the member: the client may send as much again.
        if let Some(body) = &mut self.body {
            body.release(count).map_err(failed)?;
        }
        match &mut self.framing {
            BodyFraming::Exact(left) => *left -= count as u64,
            BodyFraming::Chunked if self.piece.is_empty() => self.edge.extend_from_slice(b"\r\n"),
            BodyFraming::Chunked | BodyFraming::Raw => {}
        }
        Ok(())
    }

    /// Waits for more content, or the end; `is_held`: for the end alone.
    fn poll_next(&mut self, cx: &mut Context<'_>, is_held: bool) -> Poll<io::Result<()>> {
        let Some(body) = &mut self.body else { return Poll::Ready(Ok(())) };
        match ready!(body.poll_data(cx)) {
            Some(Ok(piece)) if piece.is_empty() => Poll::Ready(Ok(())),
            Some(Ok(piece)) => {
                let is_surplus = matches!(self.framing,
                    BodyFraming::Exact(left) if is_held || piece.len() as u64 > left);
                if is_surplus {
                    return Poll::Ready(Err(malformed("body is longer than content-length")));
                }
                if self.framing == BodyFraming::Chunked {
                    // Writing to a `Vec` can't fail.
                    let _infallible = write!(self.edge, "{:x}\r\n", piece.len());
                }
                self.piece = piece;
                Poll::Ready(Ok(()))
            }
            Some(Err(error)) => Poll::Ready(Err(failed(error))),
            None => {
                let trailers = ready!(body.poll_trailers(cx)).map_err(failed)?;
                Poll::Ready(self.end(trailers.as_ref()))
            }
        }
    }

    fn end(&mut self, trailers: Option<&http::HeaderMap>) -> io::Result<()> {
        self.has_ended = true;
        match self.framing {
            BodyFraming::Exact(left) if left > self.piece.len() as u64 => {
                return Err(malformed("body is shorter than content-length"));
            }
            BodyFraming::Chunked => {
                self.edge.extend_from_slice(b"0\r\n");
                if let Some(trailers) = trailers {
                    let written = write_trailer(&mut self.edge, trailers);
                    written.map_err(|_| malformed("framing field in the trailer section"))?;
                }
                self.edge.extend_from_slice(b"\r\n");
            }
            BodyFraming::Exact(_) | BodyFraming::Raw => {}
        }
        Ok(())
    }
}

/// A stream that was broken off: by us because it was malformed, or by the client.
fn failed(error: h2::Error) -> io::Error {
    if error.is_library() && error.is_reset() {
        return malformed("malformed HTTP/2 stream");
    }
    error.into_io().unwrap_or_else(|| io::ErrorKind::ConnectionReset.into())
}
