//! The receiving half of a request stream, and the limits that the streams of a connection share.
//!
//! Invariant: the last bytes of a body with a declared length are released only after the stream has ended there
//! (RFC 9114 §4.1.2). A member never gets a complete request whose length was wrong.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use ballast_http::Headers;
use ballast_quic::{Connection, StreamError, StreamId};
use bytes::{Buf, Bytes};

use super::head::{self, SectionLimits};
use super::request::{Part, RequestReader};
use super::{RequestFault, Violation, code};
use crate::codec::Rule;
use crate::codec::client_head::ClientHead;
use crate::codec::endpoint::Peek;
use crate::codec::framing::BodyLength;

/// What the incomplete field sections of a connection may hold together, in bytes, unless two sections are more.
const HELD_MAX_BYTES: usize = 512 * 1024;

/// What the streams of a connection share.
pub(crate) struct Streams {
    pub(crate) quic: Rc<Connection>,
    /// The first error that must end the connection.
    pub(crate) violation: Cell<Option<Violation>>,
    /// Empty and unknown frames, and streams that the client reset, since the connection last looked.
    pub(crate) filler_count: Cell<u32>,
    pub(crate) reset_count: Cell<u32>,
    /// The streams that are tunnels.
    pub(crate) tunnel_count: Cell<usize>,
    held_bytes: Cell<usize>,
}

impl Streams {
    pub(crate) fn new(quic: Rc<Connection>) -> Self {
        let (violation, filler_count, reset_count, tunnel_count, held_bytes) = Default::default();
        Self { quic, violation, filler_count, reset_count, tunnel_count, held_bytes }
    }
}

/// Why a request stream can't be read further.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadFault {
    /// The client canceled the request, or the connection has ended or is about to.
    Gone,
    Malformed(Rule),
    TooLarge,
}

impl From<ReadFault> for io::Error {
    fn from(fault: ReadFault) -> Self {
        match fault {
            ReadFault::Gone => io::ErrorKind::ConnectionReset.into(),
            ReadFault::Malformed(rule) => Self::new(io::ErrorKind::InvalidData, *rule.0),
            ReadFault::TooLarge => {
                Self::new(io::ErrorKind::InvalidData, "the trailers are too large")
            }
        }
    }
}

/// Reads one request.
pub(crate) struct Incoming {
    pub(super) streams: Rc<Streams>,
    pub(super) id: StreamId,
    reader: RequestReader,
    limits: SectionLimits,
    /// Bytes that have not been parsed.
    input: Bytes,
    /// A part that was parsed to see whether the request has a body.
    ahead: Option<Part>,
    /// Whether QUIC has nothing more to deliver.
    pub(super) has_ended: bool,
    data: Bytes,
    /// The declared length minus what has arrived.
    missing: Option<u64>,
    /// Whether the body is forwarded with its length, and so without trailers.
    is_exact: bool,
    trailers: Option<Box<Headers>>,
    fault: Option<ReadFault>,
}

impl Incoming {
    pub(crate) fn new(streams: Rc<Streams>, id: StreamId, limits: SectionLimits) -> Self {
        Self {
            streams,
            id,
            reader: RequestReader::new(limits.max_bytes as u32),
            limits,
            input: Bytes::new(),
            ahead: None,
            has_ended: false,
            data: Bytes::new(),
            missing: None,
            is_exact: false,
            trailers: None,
            fault: None,
        }
    }

    /// What it shares with the other streams of its connection.
    pub(crate) fn streams(&self) -> &Rc<Streams> {
        &self.streams
    }

    /// Has the connection end if `fault` requires that.
    pub(crate) fn report(&self, fault: RequestFault) -> ReadFault {
        match fault {
            RequestFault::Connection(violation) => {
                self.streams.violation.update(|first| first.or(Some(violation)));
                ReadFault::Gone
            }
            RequestFault::Malformed(rule) => ReadFault::Malformed(rule),
            RequestFault::TooLarge => ReadFault::TooLarge,
        }
    }

    /// The next part other than filler; none at the end of the stream.
    fn poll_part(&mut self, cx: &Context<'_>) -> Poll<Result<Option<Part>, ReadFault>> {
        if let Some(part) = self.ahead.take() {
            return Poll::Ready(Ok(Some(part)));
        }
        while !self.has_ended {
            match self.parse().map_err(|fault| self.report(fault))? {
                Some(Part::Filler) => self.streams.filler_count.update(|it| it.saturating_add(1)),
                Some(part) => return Poll::Ready(Ok(Some(part))),
                None => match ready!(self.streams.quic.poll_read(cx, self.id)) {
                    Ok(Some(bytes)) => self.input = bytes,
                    Ok(None) => {
                        self.reader.end().map_err(|violation| self.report(violation.into()))?;
                        self.has_ended = true;
                    }
                    Err(error) => {
                        let is_reset = error == StreamError::Canceled;
                        self.streams.reset_count.update(|it| it + u32::from(is_reset));
                        return Poll::Ready(Err(ReadFault::Gone));
                    }
                },
            }
        }
        Poll::Ready(Ok(None))
    }

    fn parse(&mut self) -> Result<Option<Part>, RequestFault> {
        let others = self.streams.held_bytes.get() - self.reader.held_bytes();
        let part = self.reader.next(&mut self.input);
        let held_bytes = others + self.reader.held_bytes();
        self.streams.held_bytes.set(held_bytes);
        if held_bytes > HELD_MAX_BYTES.max(2 * self.limits.max_bytes) {
            return Err(Violation::new(code::EXCESSIVE_LOAD, &"too many incomplete headers").into());
        }
        part
    }

    /// Decodes the header section into `fields`. Returns false if the stream ended without one.
    pub(crate) fn poll_head(
        &mut self,
        cx: &Context<'_>,
        scratch: [&mut Vec<u8>; 2],
        fields: &mut Headers,
    ) -> Poll<Result<bool, ReadFault>> {
        let Some(Part::Head(section)) = ready!(self.poll_part(cx))? else {
            return Poll::Ready(Ok(false));
        };
        let decoded = head::decode(&section, self.limits, scratch, fields);
        Poll::Ready(decoded.map(|()| true).map_err(|fault| self.report(fault)))
    }

    /// After the head: whether the stream ends without a body.
    pub(crate) fn poll_is_end(&mut self, cx: &Context<'_>) -> Poll<Result<bool, ReadFault>> {
        self.ahead = ready!(self.poll_part(cx))?;
        Poll::Ready(Ok(self.ahead.is_none()))
    }

    /// Prepares for the body that `head` announces.
    pub(crate) fn expect_body(&mut self, head: &ClientHead) -> Result<(), ReadFault> {
        self.missing = head.content_length;
        self.is_exact = matches!(head.body, BodyLength::Exact(_));
        if head.accept.is_some() {
            self.reader.begin_tunnel();
        }
        // Nobody reads a body that is declared to be empty or has ended, so its length is checked now.
        match self.ahead.take() {
            None if !self.has_ended => Ok(()),
            part => self.take(part),
        }
    }

    pub(super) fn peek(&mut self, cx: &Context<'_>) -> Peek<'_> {
        loop {
            let is_last = self.is_exact && self.missing == Some(0);
            if self.fault.is_some() {
                return Peek::Empty;
            }
            if !self.data.is_empty() && (self.has_ended || self.missing != Some(0)) {
                return Peek::Data { bytes: &self.data, is_last };
            }
            if self.has_ended {
                return Peek::End;
            }
            match self.poll_part(cx) {
                Poll::Pending => return Peek::Empty,
                Poll::Ready(part) => self.fault = part.and_then(|part| self.take(part)).err(),
            }
        }
    }

    fn take(&mut self, part: Option<Part>) -> Result<(), ReadFault> {
        let malformed = |rule| ReadFault::Malformed(Rule(rule));
        match part {
            Some(Part::Data(data)) => {
                if let Some(missing) = &mut self.missing {
                    let rest = missing.checked_sub(data.len() as u64);
                    *missing = rest.ok_or(malformed(&"body is longer than content-length"))?;
                }
                self.data = data;
            }
            Some(Part::Trailers(section)) => {
                let (mut fields, mut scratch, mut cookies) = Default::default();
                let trailers =
                    head::decode(&section, self.limits, [&mut scratch, &mut cookies], &mut fields)
                        .and_then(|()| head::trailers(&fields))
                        .map_err(|fault| self.report(fault))?;
                self.trailers = (!self.is_exact).then(|| Box::new(trailers));
            }
            None if self.missing.is_some_and(|missing| missing > 0) => {
                return Err(malformed(&"body is shorter than content-length"));
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn consume(&mut self, count: usize) {
        self.data.advance(count);
    }

    /// Why [`peek`](Self::peek) will return nothing more.
    /// Discards the next bytes, without parsing them. Returns false at the end of the stream.
    pub(crate) fn poll_discard(&mut self, cx: &Context<'_>) -> Poll<bool> {
        if self.has_ended || self.fault.is_some() {
            return Poll::Ready(false);
        }
        let read = ready!(self.streams.quic.poll_read(cx, self.id));
        self.has_ended = read == Ok(None);
        Poll::Ready(matches!(read, Ok(Some(_))))
    }

    pub(super) fn fault(&self) -> Option<ReadFault> {
        self.fault
    }

    pub(super) fn take_trailers(&mut self) -> Option<Headers> {
        self.trailers.take().map(|trailers| *trailers)
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        self.streams.held_bytes.update(|bytes| bytes - self.reader.held_bytes());
    }
}
