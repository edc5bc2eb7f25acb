//! The body half of an HTTP/1.1 connection: decodes and encodes the framing.
//!
//! Large content goes from the reader's buffer to the socket without a copy. Small content is copied behind the head,
//! so that both leave in one write.
//!
//! Invariant: a connection holds at most one buffer in each direction, and none while it is idle.

use std::io::{self, IoSlice, Write as _};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use ballast_http::Headers;
use tokio::net::TcpStream;

use super::decoder::BodyDecoder;
use super::scanner::HeadScanner;
use crate::codec::endpoint::{BodyReader, BodyWriter, Endpoint, Peek, TransferError};
use crate::codec::framing::BodyLength;
use crate::codec::trailer;
use crate::io::buffer::{Buffer, BufferPool};
use crate::io::peer::{Link, Peer, Stream};

/// The most that a chunk's size line, its CRLF and the last chunk take, in bytes.
const CHUNK_OVERHEAD_BYTES: usize = 32;
/// Content below this size is buffered in case more follows at once, in bytes.
const COALESCE_BYTES: usize = 1_024;

/// An HTTP/1.1 connection to a client or a member.
#[derive(Debug)]
pub(crate) struct Connection<S> {
    pub(crate) peer: Peer<S>,
    pub(super) buffers: Rc<BufferPool>,
    pub(super) decoder: BodyDecoder,
    /// Decoded content at the front of the input, in bytes.
    pub(super) data_bytes: usize,
    /// Whether the outgoing body is chunked.
    pub(crate) is_chunked: bool,
    /// Whether the connection is closed after the outgoing body.
    pub(super) closes_after: bool,
    /// Client side: whether the request is HTTP/1.0.
    pub(super) is_http_10: bool,
    /// Client side: the offset of the final response in the outgoing byte stream.
    pub(super) response_start: Option<u64>,
    /// Member side: whether the request head is a uwsgi packet, after which the connection is not reused.
    pub(super) is_uwsgi: bool,
    /// Member side: the search for the end of the response head.
    pub(super) scanner: HeadScanner,
    /// Member side: the length and field count of the head that was found.
    pub(super) found: (usize, usize),
    /// Member side: whether malformed responses are repaired.
    pub(super) is_lenient: bool,
}

impl<S: Stream> Connection<S> {
    #[inline]
    pub(crate) fn new(stream: S, buffers: &Rc<BufferPool>) -> Self {
        Self {
            peer: Peer::new(stream),
            buffers: Rc::clone(buffers),
            decoder: BodyDecoder::Exact(0),
            data_bytes: 0,
            is_chunked: false,
            closes_after: false,
            is_http_10: false,
            response_start: None,
            is_uwsgi: false,
            scanner: HeadScanner::default(),
            found: (0, 0),
            is_lenient: false,
        }
    }

    /// A connection to a uwsgi member, with `packet` queued in place of a request head.
    pub(crate) fn for_uwsgi(stream: S, buffers: &Rc<BufferPool>, packet: &[u8]) -> Self {
        let mut connection = Self { is_uwsgi: true, ..Self::new(stream, buffers) };
        connection.peer.output.acquire(buffers);
        connection.peer.output.push(packet);
        connection
    }

    /// Whether the incoming body is complete and nothing follows it. Extra bytes from a member would be mistaken for
    /// the next response.
    pub(crate) fn is_drained(&self) -> bool {
        self.decoder.is_done() && self.peer.input.is_empty() && !self.is_uwsgi
    }

    /// Returns the buffers to the pool, and the stream to the caller.
    #[inline]
    pub(crate) fn into_stream(mut self) -> S {
        self.peer.input.release(&self.buffers);
        self.peer.stream
    }

    /// Writes the buffered output and then `bytes`, in one call. Returns how much of `bytes` was written.
    fn poll_write_direct(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let peer = &mut self.peer;
        loop {
            let (stream, buffered) = (Pin::new(&mut peer.stream), peer.output.len());
            let written = match buffered {
                0 => ready!(stream.poll_write(cx, bytes)),
                _ => {
                    let slices = [IoSlice::new(peer.output.data()), IoSlice::new(bytes)];
                    ready!(stream.poll_write_vectored(cx, &slices))
                }
            };
            let count = written.inspect_err(|error| peer.note_write_error(error))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            peer.sent_bytes += count as u64;
            peer.output.consume(count.min(buffered));
            if count > buffered {
                return Poll::Ready(Ok(count - buffered));
            }
        }
    }

    fn poll_write_chunk(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.peer.output.acquire(&self.buffers);
        if self.peer.output.free() <= CHUNK_OVERHEAD_BYTES {
            ready!(self.poll_flush(cx))?;
            self.peer.output.acquire(&self.buffers);
        }
        let output = &mut self.peer.output;
        let count = bytes.len().min(output.free() - CHUNK_OVERHEAD_BYTES);
        push_chunk_size(output, count);
        output.push(&bytes[..count]);
        output.push(b"\r\n");
        Poll::Ready(Ok(count))
    }
}

impl<S: Stream> BodyReader for Connection<S> {
    fn peek(&mut self, _cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        let input = &mut self.peer.input;
        while self.data_bytes == 0 {
            if self.decoder.is_done() {
                input.release(&self.buffers);
                return Ok(Peek::End);
            }
            if input.is_empty() {
                return Ok(Peek::Empty);
            }
            let part = self.decoder.next(input.data());
            let part = part.map_err(|error| TransferError::Framing(error.rule()))?;
            input.consume(part.skip_bytes);
            self.data_bytes = part.data_bytes;
        }
        Ok(Peek::Data { bytes: &input.data()[..self.data_bytes], is_last: self.decoder.is_done() })
    }

    fn consume(&mut self, count: usize) {
        self.peer.input.consume(count);
        self.data_bytes -= count;
    }

    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        Poll::Ready(match ready!(self.peer.poll_fill(cx, &self.buffers)) {
            Ok(0) if self.decoder.ends_with_connection() => {
                self.decoder = BodyDecoder::Exact(0);
                Ok(())
            }
            // TLS ended without `close_notify`.
            Err(error)
                if self.is_lenient
                    && self.decoder.ends_with_connection()
                    && error.kind() == io::ErrorKind::UnexpectedEof =>
            {
                self.decoder = BodyDecoder::Exact(0);
                Ok(())
            }
            Ok(0) => Err(TransferError::Truncated),
            Ok(_) => Ok(()),
            Err(error) => Err(TransferError::Read(error)),
        })
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        let section = self.decoder.trailer();
        (!section.is_empty()).then(|| trailer::parse(section))
    }

    fn splice_source(&mut self) -> Option<(&TcpStream, u64)> {
        let remaining = self.decoder.left_bytes()?;
        Some((self.peer.stream.tcp()?, remaining))
    }

    fn spliced_in(&mut self, count: u64) {
        self.decoder.pass(count);
    }
}

impl<S: Stream> BodyWriter for Connection<S> {
    fn poll_data(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
        is_last: bool,
    ) -> Poll<io::Result<usize>> {
        if self.is_chunked {
            return self.poll_write_chunk(cx, bytes);
        }
        let output = &mut self.peer.output;
        let is_small = bytes.len() < COALESCE_BYTES && !is_last;
        if is_small {
            output.acquire(&self.buffers);
        }
        if (is_small || !output.is_empty()) && bytes.len() <= output.free() {
            output.push(bytes);
            return Poll::Ready(Ok(bytes.len()));
        }
        if is_last && self.closes_after {
            self.peer.stream.end_follows();
        }
        self.poll_write_direct(cx, bytes)
    }

    fn end(&mut self, trailers: Option<&Headers>) -> io::Result<()> {
        if std::mem::take(&mut self.is_chunked) {
            let output = &mut self.peer.output;
            output.acquire(&self.buffers);
            output.push(b"0\r\n");
            output.push(trailers.map_or(b"", Headers::lines));
            output.push(b"\r\n");
        }
        if self.closes_after {
            self.peer.stream.end_follows();
        }
        Ok(())
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = ready!(self.peer.poll_flush(cx));
        self.peer.output.release(&self.buffers);
        Poll::Ready(flushed.inspect_err(|error| self.peer.note_write_error(error)))
    }

    fn sent_bytes(&self) -> u64 {
        self.peer.sent_bytes
    }

    fn splice_target(&mut self) -> Option<&TcpStream> {
        if self.is_chunked { None } else { self.peer.stream.tcp() }
    }

    fn spliced_out(&mut self, count: u64, error: Option<&io::Error>) {
        self.peer.sent_bytes += count;
        if let Some(error) = error {
            self.peer.note_write_error(error);
        }
    }
}

impl<S: Stream> Endpoint for Connection<S> {
    fn link(&mut self) -> &mut dyn Link {
        &mut self.peer.stream
    }

    fn begin_tunnel(&mut self) {
        self.decoder = BodyDecoder::new(BodyLength::UntilClose);
        (self.data_bytes, self.is_chunked, self.closes_after) = (0, false, false);
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.peer.stream).poll_shutdown(cx)
    }

    fn was_reset(&self) -> bool {
        self.peer.was_reset
    }
}

fn push_chunk_size(output: &mut Buffer, size: usize) {
    let mut line = [0; 20];
    let mut rest = &mut line[..];
    // 16 digits and CRLF always fit.
    let _ = write!(rest, "{size:x}\r\n");
    let length = 20 - rest.len();
    output.push(&line[..length]);
}

#[inline]
pub(super) fn push_content_length(output: &mut Buffer, length: u64) {
    output.push(b"Content-Length: ");
    output.push_decimal(length);
    output.push(b"\r\n");
}
