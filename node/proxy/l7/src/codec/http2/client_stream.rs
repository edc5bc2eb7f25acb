//! The client side of one HTTP/2 stream: reads the request body and sends the response.
//!
//! Invariant: content is handed to `h2` only when the client's window has room for it. A stream therefore holds at
//! most one buffer in addition to what [`piece`](super::piece) allows.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use ballast_http::{FieldName, Headers};
use ballast_telemetry::FailureReason;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::{HeaderMap, Response, StatusCode, header};

use super::body::{BodyFault, IncomingBody};
use super::field_cache::FieldCache;
use super::piece::{Piece, Pieces};
use super::{Accept, failed, header_map, malformed, tunnel_status};
use crate::codec::endpoint::{
    BodyReader, BodyWriter, Client, Endpoint, OutgoingResponse, Peek, TransferError,
};
use crate::io::buffer::{Buffer, BufferPool};
use crate::io::peer::Link;

/// Content below this size is buffered in case more follows at once, in bytes.
const COALESCE_BYTES: usize = 4 * 1024;
/// The bytes that a head is counted with in addition to its fields, as for an HTTP/1.1 status line.
const STATUS_BYTES: usize = 19;

/// What the streams of one connection share.
#[derive(Default)]
pub(crate) struct SentByStreams {
    /// HEADERS frames that ended a stream. `h2` also sends such frames automatically.
    pub(crate) last_headers: Cell<u64>,
    /// RST_STREAM frames with `REFUSED_STREAM`. `h2` also sends such frames automatically.
    pub(crate) refusals: Cell<u64>,
    fields: RefCell<FieldCache>,
}

enum State {
    /// Nothing of the final response has been sent. Its head may be queued.
    Head(SendResponse<Piece>, Option<(StatusCode, HeaderMap)>),
    Body(SendStream<Piece>),
    Done,
}

/// One stream of a client's connection.
pub(crate) struct ClientStream {
    body: IncomingBody,
    state: State,
    pieces: Pieces,
    /// Content that has been accepted, but not handed to `h2`.
    buffered: Buffer,
    /// Whether the response has no declared length.
    is_streamed: bool,
    /// Whether the response opens a tunnel.
    is_tunnel: bool,
    /// Whether the stream ends after `buffered`.
    is_ending: bool,
    trailers: Option<Box<HeaderMap>>,
    /// For an extended CONNECT: the accept value that the member must return.
    accept: Option<Accept>,
    sent_bytes: u64,
    shared: Rc<SentByStreams>,
    /// The error code to reset the stream with when it is dropped.
    reset: Cell<Option<Reason>>,
}

impl ClientStream {
    pub(crate) fn new(
        buffers: &Rc<BufferPool>,
        body: IncomingBody,
        respond: SendResponse<Piece>,
        accept: Option<Accept>,
        shared: Rc<SentByStreams>,
    ) -> Self {
        Self {
            body,
            state: State::Head(respond, None),
            pieces: Pieces::new(Rc::clone(buffers)),
            buffered: Buffer::default(),
            is_streamed: false,
            is_tunnel: false,
            is_ending: false,
            trailers: None,
            accept,
            sent_bytes: 0,
            shared,
            reset: Cell::new(None),
        }
    }

    /// Ends the exchange. Returns whether the response is complete; if not, the stream will be reset.
    pub(crate) fn finish(&self) -> bool {
        if !matches!(self.state, State::Done) {
            self.reset.set(Some(Reason::INTERNAL_ERROR));
        }
        self.reset.get().is_none()
    }

    /// Whether the response was aborted for a reason other than the client.
    pub(crate) fn is_aborted(&self) -> bool {
        self.reset.get() == Some(Reason::INTERNAL_ERROR)
    }

    /// See [`IncomingBody::poll_discard`].
    pub(crate) fn poll_discard_request(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        self.body.poll_discard(cx)
    }

    /// Waits until the frames of an incomplete response have been written. Returns false if there are none.
    pub(crate) fn poll_written(&mut self, cx: &Context<'_>) -> Poll<bool> {
        match &mut self.state {
            State::Body(send) => self.pieces.poll_sent(cx, send).map(|sent| sent.is_ok()),
            State::Head(..) | State::Done => Poll::Ready(false),
        }
    }

    /// Converts the fields, and returns them with their size in bytes.
    fn convert(&self, head: &OutgoingResponse<'_>) -> io::Result<(HeaderMap, usize)> {
        let cache = &mut *self.shared.fields.borrow_mut();
        let count = head.headers.fields.len() + head.added.fields.len() + 1;
        let mut map = HeaderMap::try_with_capacity(count).map_err(io::Error::other)?;
        let mut size_bytes = STATUS_BYTES;
        let mut position = 0;
        let mut add = |name: &[u8], value: &[u8]| {
            let converted = cache.convert(position, name, value)?;
            position += 1;
            size_bytes += name.len() + value.len() + 4;
            map.try_append(converted.0, converted.1).map_err(io::Error::other)
        };
        for headers in [head.headers, head.added] {
            // RFC 9113 §8.2.2.
            for field in headers.fields.iter().filter(|field| field.name != FieldName::Upgrade) {
                add(field.name_of(headers.bytes), field.value.of_head(headers.bytes))?;
            }
        }
        if let Some(length) = head.content_length {
            add(b"content-length", itoa::Buffer::new().format(length).as_bytes())?;
        }
        Ok((map, size_bytes))
    }

    /// Sends the queued head, if there is one.
    fn send_queued_head(&mut self, is_end: bool) -> io::Result<()> {
        if let State::Head(respond, queued) = &mut self.state
            && let Some((status, fields)) = queued.take()
        {
            let send = respond.send_response(response(status, fields), is_end).map_err(failed)?;
            if is_end {
                add_one(&self.shared.last_headers);
            }
            self.state = if is_end { State::Done } else { State::Body(send) };
        }
        Ok(())
    }

    /// Hands the buffered content to `h2`, and ends the stream if the body has ended.
    fn poll_send_buffered(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let State::Body(send) = &mut self.state else { return Poll::Ready(Ok(())) };
        while !self.buffered.is_empty() {
            let Poll::Ready(count) = self.pieces.poll_put(cx, send, self.buffered.data())? else {
                self.pieces.send(send, false)?;
                return Poll::Pending;
            };
            self.buffered.consume(count);
            self.sent_bytes += count as u64;
        }
        self.buffered.release(self.pieces.buffers());
        let trailers = self.trailers.take();
        self.pieces.send(send, self.is_ending && trailers.is_none())?;
        if let Some(trailers) = trailers {
            add_one(&self.shared.last_headers);
            send.send_trailers(*trailers).map_err(failed)?;
        }
        if self.is_ending {
            self.state = State::Done;
        }
        Poll::Ready(Ok(()))
    }
}

impl Drop for ClientStream {
    fn drop(&mut self) {
        let Some(reason) = self.reset.get() else { return };
        match &mut self.state {
            State::Head(respond, _) => respond.send_reset(reason),
            State::Body(send) => send.send_reset(reason),
            State::Done => return,
        }
        if reason == Reason::REFUSED_STREAM {
            add_one(&self.shared.refusals);
        }
    }
}

impl BodyReader for ClientStream {
    fn peek(&mut self, cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        // A tunnel's bytes are not a request body. They wait until the tunnel begins.
        Ok(if self.accept.is_some() { Peek::End } else { self.body.peek(cx) })
    }

    fn consume(&mut self, count: usize) {
        self.body.consume(count);
    }

    fn poll_fill(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        Poll::Ready(Err(TransferError::Read(match ready!(self.body.poll_fault()) {
            BodyFault::Stream(error) if error.is_library() && error.is_reset() => {
                malformed("malformed HTTP/2 stream")
            }
            BodyFault::Stream(error) => {
                error.into_io().unwrap_or_else(|| io::ErrorKind::ConnectionReset.into())
            }
            BodyFault::TooLong => malformed("body is longer than content-length"),
            BodyFault::TooShort => malformed("body is shorter than content-length"),
            BodyFault::Trailers => malformed("invalid field in the trailer section"),
        })))
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        self.body.take_trailers()
    }
}

impl BodyWriter for ClientStream {
    fn poll_data(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
        is_last: bool,
    ) -> Poll<io::Result<usize>> {
        // A streamed body arrives in many small parts, which should not each become a frame.
        let is_small = bytes.len() < COALESCE_BYTES && !is_last;
        if is_small || self.is_streamed || !self.buffered.is_empty() {
            if !self.buffered.is_empty() && self.buffered.free() == 0 {
                ready!(self.poll_flush(cx))?;
            }
            self.buffered.acquire(self.pieces.buffers());
            let count = bytes.len().min(self.buffered.free());
            self.buffered.push(&bytes[..count]);
            return Poll::Ready(Ok(count));
        }
        self.send_queued_head(false)?;
        let State::Body(send) = &mut self.state else {
            return Poll::Ready(Err(malformed("data after the end of the response")));
        };
        let count = ready!(self.pieces.poll_put(cx, send, bytes))?;
        let is_end = is_last && count == bytes.len();
        self.pieces.send(send, is_end)?;
        self.sent_bytes += count as u64;
        if is_end {
            self.state = State::Done;
        }
        Poll::Ready(Ok(count))
    }

    fn end(&mut self, trailers: Option<&Headers>) -> io::Result<()> {
        // The response to an extended CONNECT has no body: the stream continues as a tunnel.
        if !self.is_tunnel {
            self.is_ending = true;
            self.trailers = trailers.filter(|it| !it.is_empty()).map(|it| Box::new(header_map(it)));
        }
        Ok(())
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The connection writes its frames after all of its streams have been polled.
        self.send_queued_head(false)?;
        self.poll_send_buffered(cx)
    }

    fn sent_bytes(&self) -> u64 {
        self.sent_bytes
    }
}

impl Endpoint for ClientStream {
    fn link(&mut self) -> &mut dyn Link {
        self
    }

    fn begin_tunnel(&mut self) {
        (self.accept, self.is_tunnel) = (None, false);
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_ending = true;
        self.poll_flush(cx)
    }
}

impl Client for ClientStream {
    fn send_head(&mut self, head: &OutgoingResponse<'_>) -> io::Result<usize> {
        let (mut fields, size_bytes) = self.convert(head)?;
        let mut status =
            StatusCode::from_u16(head.status).map_err(|_| malformed("invalid status"))?;
        let State::Head(respond, queued) = &mut self.state else {
            return Err(malformed("a second response"));
        };
        if head.is_interim() {
            respond.send_informational(response(status, fields)).map_err(failed)?;
            return Ok(size_bytes);
        }
        if let Some(accept) = &self.accept {
            fields.remove(header::SEC_WEBSOCKET_ACCEPT);
            status = StatusCode::from_u16(tunnel_status(head, accept)?).unwrap_or(status);
        }
        *queued = Some((status, fields));
        (self.is_tunnel, self.is_streamed) = (head.status == 101, head.body.is_streamed());
        if head.body.is_empty() {
            self.send_queued_head(!self.is_tunnel)?;
        }
        Ok(size_bytes)
    }

    fn retract(&mut self) -> bool {
        let State::Head(_, queued) = &mut self.state else { return false };
        (*queued, self.trailers, self.is_ending) = (None, None, false);
        self.buffered.clear();
        true
    }
}

impl Link for ClientStream {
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
        match &mut self.state {
            State::Head(respond, _) => respond.poll_reset(cx).map(|_| ()),
            State::Body(send) => send.poll_reset(cx).map(|_| ()),
            State::Done => Poll::Pending,
        }
    }
}

fn add_one(count: &Cell<u64>) {
    count.set(count.get() + 1);
}

fn response(status: StatusCode, fields: HeaderMap) -> Response<()> {
    let mut response = Response::new(());
    *response.status_mut() = status;
    *response.headers_mut() = fields;
    response
}
