//! The member side of a FastCGI connection, which carries one request. The wire format is in `ballast-cgi`.
//!
//! Invariant: a body ends at its `Content-Length` or with `END_REQUEST`, and never because the connection closes.

use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use ballast_cgi::fastcgi::{CONTENT_MAX_BYTES, Decoder, HEADER_BYTES, RecordError, stdin_header};
use ballast_cgi::response::{HEAD_MAX_BYTES, Head, HeadError, HeadParser};
use ballast_http::{Field, Headers};

use super::Rule;
use super::endpoint::{
    BodyReader, BodyWriter, Endpoint, Member, OutgoingRequest, Peek, ResponseHeadError,
    ResponseOptions, TransferError,
};
use super::framing::BodyLength;
use super::response::ParsedResponse;
use crate::io::buffer::BufferPool;
use crate::io::peer::{Link, Peer, Stream};

/// How many reads without response data happen before other connections get their turn.
const TURN_READ_COUNT: u32 = 8;
const NO_HEAD: Rule = Rule(&"the FastCGI request ended without complete response headers");

/// A FastCGI request and its response.
#[derive(Debug)]
pub(crate) struct FastCgi<S> {
    /// Its input holds only the CGI response: records are decoded as they are read.
    peer: Peer<S>,
    buffers: Rc<BufferPool>,
    decoder: Decoder,
    parser: HeadParser,
    head: Option<Head>,
    /// What remains of a response body whose length is known, in bytes.
    left_bytes: Option<u64>,
    has_received: bool,
}

impl<S: Stream> FastCgi<S> {
    /// Starts a request whose head is already encoded.
    pub(crate) fn new(stream: S, buffers: &Rc<BufferPool>, head: &[u8]) -> Self {
        let mut peer = Peer::new(stream);
        peer.output.acquire(buffers);
        peer.output.push(head);
        Self {
            peer,
            buffers: Rc::clone(buffers),
            decoder: Decoder::default(),
            parser: HeadParser::default(),
            head: None,
            left_bytes: None,
            has_received: false,
        }
    }

    /// The start of the member's error output.
    pub(crate) fn stderr(&self) -> &[u8] {
        self.decoder.stderr()
    }

    /// Waits for more of the response, or for `END_REQUEST`.
    fn poll_records(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ResponseHeadError>> {
        for _ in 0..TURN_READ_COUNT {
            let before = self.peer.input.len();
            if ready!(self.peer.poll_fill(cx, &self.buffers)).map_err(ResponseHeadError::Io)? == 0 {
                return Poll::Ready(Err(ResponseHeadError::Closed));
            }
            self.has_received = true;
            let decoded = self.decoder.decode(&mut self.peer.input.data_mut()[before..]);
            self.peer.input.truncate(before + decoded.unwrap_or(0));
            if decoded.map_err(|error| ResponseHeadError::Malformed(record_rule(error)))? > 0
                || self.decoder.is_done()
            {
                return Poll::Ready(Ok(()));
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

impl<S: Stream> Member for FastCgi<S> {
    fn send_request(&mut self, _request: &OutgoingRequest<'_>) {}

    fn poll_head(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ResponseHeadError>> {
        loop {
            let parsed = self.parser.parse(self.peer.input.data());
            self.head = parsed.map_err(|error| ResponseHeadError::Malformed(head_rule(error)))?;
            if self.head.is_some() {
                return Poll::Ready(Ok(()));
            }
            if self.decoder.is_done() || !self.peer.input.make_room(HEAD_MAX_BYTES) {
                return Poll::Ready(Err(ResponseHeadError::Malformed(NO_HEAD)));
            }
            ready!(self.poll_records(cx))?;
        }
    }

    fn parse_head(
        &mut self,
        options: ResponseOptions,
        fields: &mut Vec<Field>,
    ) -> Result<ParsedResponse, Rule> {
        let head = self.head.as_ref().ok_or(NO_HEAD)?;
        fields.clear();
        fields.extend_from_slice(head.response.headers.view().fields);
        Ok(ParsedResponse::of_local(&head.response, head.content_length, options.method))
    }

    fn head_bytes(&self) -> &[u8] {
        self.head.as_ref().map_or(&[], |head| head.response.headers.lines())
    }

    fn consume_head(&mut self, parsed: &ParsedResponse) {
        self.peer.input.consume(self.head.take().map_or(0, |head| head.length));
        self.left_bytes =
            if parsed.body == BodyLength::None { Some(0) } else { parsed.body.exact() };
    }

    /// Any record shows that the member has started on the request.
    fn has_input(&self) -> bool {
        self.has_received
    }

    fn poll_upload_refused(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.decoder.is_done() || !self.peer.input.is_empty() {
            return Poll::Ready(());
        }
        self.poll_records(cx).map(|_| ())
    }
}

impl<S: Stream> BodyReader for FastCgi<S> {
    fn peek(&mut self, _cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        let (input, is_done) = (&mut self.peer.input, self.decoder.is_done());
        match (self.left_bytes, input.is_empty()) {
            (Some(0), _) => Ok(Peek::End),
            (_, true) if !is_done => Ok(Peek::Empty),
            (None, true) => Ok(Peek::End),
            (Some(_), true) => Err(TransferError::Truncated),
            (None, false) => Ok(Peek::Data { bytes: input.data(), is_last: is_done }),
            (Some(left), false) => {
                let count = left.min(input.len() as u64);
                Ok(Peek::Data { bytes: &input.data()[..count as usize], is_last: count == left })
            }
        }
    }

    fn consume(&mut self, count: usize) {
        self.peer.input.consume(count);
        self.peer.input.release(&self.buffers);
        self.left_bytes = self.left_bytes.map(|left| left - count as u64);
    }

    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        self.poll_records(cx).map_err(|error| match error {
            ResponseHeadError::Closed => TransferError::Truncated,
            ResponseHeadError::Io(error) => TransferError::Read(error),
            ResponseHeadError::Malformed(rule) => TransferError::Framing(rule),
        })
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        None
    }
}

impl<S: Stream> BodyWriter for FastCgi<S> {
    fn poll_data(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
        _is_last: bool,
    ) -> Poll<io::Result<usize>> {
        // There must be room for this record's header and for the empty record that ends the body.
        const OVERHEAD_BYTES: usize = 2 * HEADER_BYTES;
        if self.peer.output.free() <= OVERHEAD_BYTES {
            ready!(self.poll_flush(cx))?;
        }
        let output = &mut self.peer.output;
        output.acquire(&self.buffers);
        let count = bytes.len().min(output.free() - OVERHEAD_BYTES).min(CONTENT_MAX_BYTES);
        if count > 0 {
            output.push(&stdin_header(count as u16));
            output.push(&bytes[..count]);
        }
        Poll::Ready(Ok(count))
    }

    fn end(&mut self, _trailers: Option<&Headers>) -> io::Result<()> {
        self.peer.output.acquire(&self.buffers);
        self.peer.output.push(&stdin_header(0));
        Ok(())
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = ready!(self.peer.poll_flush(cx));
        self.peer.output.release(&self.buffers);
        Poll::Ready(flushed)
    }

    fn sent_bytes(&self) -> u64 {
        self.peer.sent_bytes
    }
}

impl<S: Stream> Endpoint for FastCgi<S> {
    fn link(&mut self) -> &mut dyn Link {
        &mut self.peer.stream
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.peer.stream).poll_shutdown(cx)
    }
}

fn record_rule(error: RecordError) -> Rule {
    match error {
        RecordError::Malformed => Rule(&"the data is not a FastCGI response"),
        RecordError::Rejected(_) => Rule(&"the FastCGI server rejected the request"),
    }
}

fn head_rule(error: HeadError) -> Rule {
    match error {
        HeadError::TooLarge => Rule(&"the CGI response headers exceed 128 KiB or 512 fields"),
        HeadError::Line => Rule(&"invalid header line in the CGI response"),
        HeadError::Status => Rule(&"invalid Status header in the CGI response"),
        HeadError::ContentLength => Rule(&"invalid Content-Length header in the CGI response"),
    }
}
