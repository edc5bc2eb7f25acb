//! The interface between an exchange and its two codecs.
//!
//! A body is a sequence of events: data, optional trailers, end. Data is borrowed from the reader's buffer and offered
//! to the writer, which takes as much as its peer has room for. That gives backpressure without a queue.

use std::io;
use std::task::{Context, Poll};

use ballast_http::{Field, Headers, HeadersRef, RequestHead};
use tokio::net::TcpStream;

use super::Rule;
use super::framing::BodyLength;
use super::request::Method;
use super::response::ParsedResponse;
use crate::io::peer::Link;

/// The next event of a body.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Peek<'a> {
    /// Content, which is never empty. It stays until it is consumed. `is_last` promises that neither data nor trailers
    /// follow, but a reader need not know that in advance.
    Data { bytes: &'a [u8], is_last: bool },
    /// Nothing is available yet. Flush the writer, then call [`BodyReader::poll_fill`].
    Empty,
    /// The body is complete. Its trailers are available.
    End,
}

/// Why a body was not transferred.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    #[error("read failed")]
    Read(#[source] io::Error),
    #[error("the connection closed before the end of the body")]
    Truncated,
    #[error("{0}")]
    Framing(Rule),
    #[error("the body is too large")]
    TooLarge,
    #[error("a filter failed")]
    Filter,
    #[error("write failed")]
    Write(#[source] io::Error),
}

/// The receiving half of a codec.
pub(crate) trait BodyReader {
    /// Returns the next event without a system call.
    fn peek(&mut self, cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError>;

    /// Removes the first `count` bytes of the data that [`peek`](Self::peek) returned.
    fn consume(&mut self, count: usize);

    /// Waits for more input. Call it only after [`Peek::Empty`].
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), TransferError>>;

    /// Returns the trailers, if there are any. Call it once after [`Peek::End`].
    fn take_trailers(&mut self) -> Option<Headers>;

    /// After [`Peek::Empty`]: the socket and the remaining length, if the rest of the body can be spliced from it.
    fn splice_source(&mut self) -> Option<(&TcpStream, u64)> {
        None
    }

    /// Accounts for `count` bytes that were spliced from the socket.
    fn spliced_in(&mut self, _count: u64) {}
}

/// The sending half of a codec. Errors of kind `InvalidData` mean that the protocol cannot express the message.
pub(crate) trait BodyWriter {
    /// Takes at least one byte of `bytes`. It may stay buffered until [`poll_flush`](Self::poll_flush).
    fn poll_data(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
        is_last: bool,
    ) -> Poll<io::Result<usize>>;

    /// Ends the body. Trailers are dropped if the framing has no place for them.
    fn end(&mut self, trailers: Option<&Headers>) -> io::Result<()>;

    /// Sends everything that is buffered, including heads.
    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// The number of bytes that the transport has accepted. It shows whether a slow peer makes progress.
    fn sent_bytes(&self) -> u64;

    /// After a flush: the socket, if content goes onto it unchanged.
    fn splice_target(&mut self) -> Option<&TcpStream> {
        None
    }

    /// Accounts for `count` bytes that were spliced to the socket, and for the error that ended the splice.
    fn spliced_out(&mut self, _count: u64, _error: Option<&io::Error>) {}
}

/// One side of an exchange.
pub(crate) trait Endpoint: BodyReader + BodyWriter {
    /// The state of the connection or stream.
    fn link(&mut self) -> &mut dyn Link;

    /// After a 101 response: both directions now carry opaque bytes until they are shut down.
    fn begin_tunnel(&mut self) {}

    /// Ends the sending direction of a tunnel.
    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Whether a write has reported a connection reset. The kernel reports it only once.
    fn was_reset(&self) -> bool {
        false
    }
}

/// A response head for a client. Its fields contain nothing hop-by-hop, except `Upgrade` with status 101 and 426.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OutgoingResponse<'a> {
    pub(crate) status: u16,
    /// The status code and reason phrase as the member sent them. Empty for the standard phrase.
    pub(crate) status_text: &'a [u8],
    pub(crate) headers: HeadersRef<'a>,
    /// Fields that follow `headers`.
    pub(crate) added: HeadersRef<'a>,
    /// The body that follows.
    pub(crate) body: BodyLength,
    /// The length to declare. Responses to `HEAD` and with status 304 can have one without a body.
    pub(crate) content_length: Option<u64>,
    /// Whether the connection stays open for another request.
    pub(crate) keeps_alive: bool,
    /// Whether the connection is closed right after the body, so that both can share a packet.
    pub(crate) closes_after: bool,
}

impl OutgoingResponse<'_> {
    /// Whether another response follows.
    pub(crate) fn is_interim(&self) -> bool {
        self.status < 200 && self.status != 101
    }
}

/// The codec that faces the client. It reads the request body and writes the response.
pub(crate) trait Client: Endpoint {
    /// Tells the sender of a subrequest the key of the member that is being asked.
    fn note_member(&mut self, _key: [u8; 16]) {}

    /// Queues an interim or final head, and returns its size in bytes.
    fn send_head(&mut self, head: &OutgoingResponse<'_>) -> io::Result<usize>;

    /// Discards the final response so that another can be sent. Returns false if part of it has been sent.
    fn retract(&mut self) -> bool;
}

/// A request head for a member. Its fields contain nothing hop-by-hop.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutgoingRequest<'a> {
    pub(crate) head: &'a RequestHead,
    /// The body that follows.
    pub(crate) body: BodyLength,
    /// The protocol to switch to.
    pub(crate) upgrade: Option<&'a [u8]>,
    /// Whether the client accepts trailers (RFC 9110 §10.1.4).
    pub(crate) takes_trailers: bool,
}

/// What the interpretation of a response head depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseOptions {
    /// The method of the request.
    pub(crate) method: Method,
    pub(crate) asked_for_upgrade: bool,
    /// The pool's `accept_repeated_length`.
    pub(crate) accepts_repeated_length: bool,
}

/// Why no response head arrived.
#[derive(Debug)]
pub(crate) enum ResponseHeadError {
    /// The member closed the connection.
    Closed,
    Io(io::Error),
    Malformed(Rule),
}

/// The codec that faces the member. It writes the request and reads the response.
pub(crate) trait Member: Endpoint {
    /// Queues the request head. Errors surface in [`poll_head`](Self::poll_head).
    fn send_request(&mut self, request: &OutgoingRequest<'_>);

    /// Repairs malformed responses from now on, if the protocol allows that (`lenient_responses`).
    fn be_lenient(&mut self) {}

    /// Waits for the next response head, interim or final.
    fn poll_head(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ResponseHeadError>>;

    /// Validates that head, and replaces `fields` with an index into [`head_bytes`](Self::head_bytes).
    fn parse_head(
        &mut self,
        options: ResponseOptions,
        fields: &mut Vec<Field>,
    ) -> Result<ParsedResponse, Rule>;

    /// The buffer that holds the head.
    fn head_bytes(&self) -> &[u8];

    /// Releases the head. The body or the next head follows.
    fn consume_head(&mut self, head: &ParsedResponse);

    /// Whether any bytes have been received and not consumed.
    fn has_input(&self) -> bool;

    /// After a complete response: ready when the member accepts no more of the request.
    fn poll_upload_refused(&mut self, cx: &mut Context<'_>) -> Poll<()>;
}

/// The reader for a body that has no codec behind it.
pub(crate) struct NoBody;

impl BodyReader for NoBody {
    fn peek(&mut self, _cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        Ok(Peek::End)
    }

    fn consume(&mut self, _count: usize) {}

    fn poll_fill(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        Poll::Ready(Ok(()))
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        None
    }
}
