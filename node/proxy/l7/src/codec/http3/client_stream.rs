//! The client side of one HTTP/3 request stream: reads the request body and sends the response.
//!
//! Invariant: a stream holds at most [`BATCH_BYTES`] of content that QUIC has no room for.

use std::cell::Cell;
use std::io;
use std::task::{Context, Poll, ready};

use ballast_http::{FieldName, Headers};
use ballast_quic::StreamError;
use ballast_telemetry::FailureReason;
use bytes::Bytes;

use super::incoming::Incoming;
use super::{code, frame, head};
use crate::codec::endpoint::{
    BodyReader, BodyWriter, Client, Endpoint, OutgoingResponse, Peek, TransferError,
};
use crate::codec::http2::{Accept, malformed, tunnel_status};
use crate::io::buffer::LARGE_BUFFER_BYTES;
use crate::io::peer::Link;

/// Frames are handed to QUIC when they amount to this many bytes, or on a flush.
const BATCH_BYTES: usize = LARGE_BUFFER_BYTES;
/// The most bytes that the header of a frame takes.
const FRAME_HEADER_BYTES: usize = 8;
/// The bytes that a head is counted with in addition to its fields, as for an HTTP/1.1 status line.
const STATUS_BYTES: usize = 19;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// No final head has been queued.
    Head,
    /// The final head is in `frames` from this offset on, and can still be retracted.
    Queued(usize),
    Sending,
    /// QUIC has the whole response.
    Done,
}

/// One request stream of a client's connection.
pub(crate) struct ClientStream {
    pub(crate) incoming: Incoming,
    /// For an extended CONNECT: the accept value that the member must return.
    pub(crate) accept: Option<Accept>,
    state: State,
    frames: Vec<u8>,
    /// Earlier frames that QUIC had no room for.
    blocked: Bytes,
    /// Whether the response opens a tunnel.
    is_tunnel: bool,
    /// Whether the stream ends after `frames`.
    is_ending: bool,
    sent_bytes: u64,
    /// The error code to reset the stream with when it is dropped.
    reset: Cell<Option<u32>>,
}

impl ClientStream {
    pub(crate) fn new(incoming: Incoming) -> Self {
        Self {
            incoming,
            accept: None,
            state: State::Head,
            frames: Vec::new(),
            blocked: Bytes::new(),
            is_tunnel: false,
            is_ending: false,
            sent_bytes: 0,
            reset: Cell::new(None),
        }
    }

    /// Has the stream reset with `code` unless its response is complete.
    pub(crate) fn reset_with(&self, code: u32) {
        self.reset.set(Some(code));
    }

    /// Whether QUIC has the whole response.
    pub(crate) fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// Whether a response has begun and will not be completed.
    pub(crate) fn is_aborted(&self) -> bool {
        self.state == State::Sending
    }

    /// Ready when the handshake is complete. An error means that the request was canceled.
    pub(crate) fn poll_established(&self, cx: &Context<'_>) -> Poll<Result<(), StreamError>> {
        self.incoming.streams.quic.poll_established(cx, self.incoming.id)
    }

    fn poll_send(&mut self, cx: &Context<'_>) -> Poll<Result<(), StreamError>> {
        let (quic, id) = (&self.incoming.streams.quic, self.incoming.id);
        while !self.blocked.is_empty() || !self.frames.is_empty() {
            if self.blocked.is_empty() {
                // QUIC keeps the allocation until it is acknowledged, and counts only its length.
                if self.frames.capacity() > 2 * self.frames.len() + 1_024 {
                    self.frames.shrink_to_fit();
                }
                self.blocked = std::mem::take(&mut self.frames).into();
                if let State::Queued(_) = self.state {
                    self.state = State::Sending;
                }
            }
            let before = self.blocked.len();
            let written = quic.poll_write(cx, id, &mut self.blocked);
            self.sent_bytes += (before - self.blocked.len()) as u64;
            ready!(written)?;
        }
        if self.is_ending && self.state != State::Done {
            quic.finish(id)?;
            self.state = State::Done;
        }
        Poll::Ready(Ok(()))
    }
}

impl Drop for ClientStream {
    fn drop(&mut self) {
        let is_done = self.state == State::Done;
        let reset = (!is_done).then(|| self.reset.get().unwrap_or(code::INTERNAL_ERROR));
        // RFC 9114 §4.1: the rest of a request is not needed after a complete response.
        let stop = (!self.incoming.has_ended).then(|| reset.unwrap_or(code::NO_ERROR));
        self.incoming.streams.quic.release(self.incoming.id, stop, reset);
    }
}

impl BodyReader for ClientStream {
    fn peek(&mut self, cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        // A tunnel's bytes are not a request body. They wait until the tunnel begins.
        Ok(if self.accept.is_some() { Peek::End } else { self.incoming.peek(cx) })
    }

    fn consume(&mut self, count: usize) {
        self.incoming.consume(count);
    }

    /// Pending unless the body has failed: `peek` has registered the waker.
    fn poll_fill(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        let fault = self.incoming.fault();
        fault.map_or(Poll::Pending, |fault| Poll::Ready(Err(TransferError::Read(fault.into()))))
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        self.incoming.take_trailers()
    }
}

impl BodyWriter for ClientStream {
    fn poll_data(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
        _is_last: bool,
    ) -> Poll<io::Result<usize>> {
        if self.is_ending {
            return Poll::Ready(Err(malformed("data after the end of the response")));
        }
        if !self.blocked.is_empty() || self.frames.len() >= BATCH_BYTES / 2 {
            ready!(self.poll_flush(cx))?;
        }
        let count = bytes.len().min(BATCH_BYTES - self.frames.len());
        self.frames.reserve(FRAME_HEADER_BYTES + count);
        frame::put_header(&mut self.frames, frame::DATA, count);
        self.frames.extend_from_slice(&bytes[..count]);
        Poll::Ready(Ok(count))
    }

    fn end(&mut self, trailers: Option<&Headers>) -> io::Result<()> {
        // The response to an extended CONNECT has no body: the stream continues as a tunnel.
        if !self.is_tunnel
            && !std::mem::replace(&mut self.is_ending, true)
            && let Some(trailers) = trailers.filter(|it| !it.is_empty())
        {
            head::encode(&mut self.frames, None, trailers.iter());
        }
        Ok(())
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The connection sends its packets after all of its streams have been polled.
        self.poll_send(cx).map_err(|_| io::ErrorKind::BrokenPipe.into())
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
    fn send_head(&mut self, response: &OutgoingResponse<'_>) -> io::Result<usize> {
        if self.state != State::Head {
            return Err(malformed("a second response"));
        }
        let accept = self.accept.as_ref().filter(|_| !response.is_interim());
        let status = accept.map_or(Ok(response.status), |it| tunnel_status(response, it))?;
        let mut length = itoa::Buffer::new();
        let length = response.content_length.map(|it| length.format(it).as_bytes());
        let fields = [response.headers, response.added].into_iter().flat_map(|headers| {
            // RFC 9114 §4.2.
            let fields = headers.fields.iter().filter(|field| field.name != FieldName::Upgrade);
            fields.map(move |it| (it.name_of(headers.bytes), it.value.of_head(headers.bytes)))
        });
        let fields = fields
            .filter(|(name, _)| {
                accept.is_none() || !name.eq_ignore_ascii_case(b"sec-websocket-accept")
            })
            .chain(length.map(|length| (b"content-length".as_slice(), length)));
        let (start, mut size_bytes) = (self.frames.len(), STATUS_BYTES);
        let content_bytes = response.content_length.unwrap_or(0).min(BATCH_BYTES as u64) as usize;
        self.frames.reserve(512 + content_bytes);
        let counted = fields.inspect(|(name, value)| size_bytes += name.len() + value.len() + 4);
        head::encode(&mut self.frames, Some(status), counted);
        if !response.is_interim() {
            (self.state, self.is_tunnel) = (State::Queued(start), response.status == 101);
            self.is_ending = response.body.is_empty() && !self.is_tunnel;
        }
        Ok(size_bytes)
    }

    fn retract(&mut self) -> bool {
        if let State::Queued(start) = self.state {
            self.frames.truncate(start);
            (self.state, self.is_ending, self.is_tunnel) = (State::Head, false, false);
        }
        self.state == State::Head
    }
}

impl Link for ClientStream {
    /// Every incomplete response is reset.
    fn reset_on_drop(&self) {}

    fn blame(&self, reason: FailureReason) {
        self.reset_with(match reason {
            FailureReason::BadRequestFraming => code::MESSAGE_ERROR,
            FailureReason::ClientTooSlow
            | FailureReason::ClientWriteTimeout
            | FailureReason::DeadlineExceeded => code::REQUEST_CANCELLED,
            _ => code::INTERNAL_ERROR,
        });
    }

    /// RFC 9114 §4.1.1.
    fn refuse(&self) -> bool {
        self.reset_with(code::REQUEST_REJECTED);
        true
    }

    fn poll_gone(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match self.state {
            State::Done => Poll::Pending,
            _ => self.incoming.streams.quic.poll_stopped(cx, self.incoming.id),
        }
    }
}
