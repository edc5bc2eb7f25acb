//! The incoming body of an HTTP/2 stream, from a client or a member.
//!
//! Invariant: the last bytes of a body with a declared length are released only after the peer has ended the stream
//! there (RFC 9113 §8.1.1). The receiver never gets a complete message whose length was wrong. The flow control window
//! is reopened only for data that was consumed.

use std::task::{Context, Poll, ready};

use ballast_http::{FieldName, Headers};
use bytes::{Buf, Bytes};
use h2::Reason;
use http::HeaderMap;

use super::inflow::Inflow;
use super::is_padded;
use crate::codec::endpoint::Peek;
use crate::codec::framing::BodyLength;
use crate::codec::http1::syntax;
use crate::codec::trailer;

/// Which peer sends the body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Sender {
    #[default]
    Client,
    Member,
}

/// Why a body is incomplete.
#[derive(Debug)]
pub(crate) enum BodyFault {
    Stream(h2::Error),
    TooLong,
    TooShort,
    Trailers,
}

/// An incoming body. The default is an empty one.
#[derive(Debug, Default)]
pub(crate) struct IncomingBody {
    inflow: Option<Inflow>,
    sender: Sender,
    /// The declared length minus what was consumed.
    remaining: Option<u64>,
    data: Bytes,
    /// Whether more frames are expected.
    is_open: bool,
    trailers: Option<Box<Headers>>,
    /// Reported after the data that preceded it has been flushed.
    fault: Option<Box<BodyFault>>,
}

impl IncomingBody {
    pub(crate) fn new(inflow: Inflow, length: BodyLength, sender: Sender) -> Self {
        let remaining = if let BodyLength::Exact(length) = length { Some(length) } else { None };
        let is_open = !length.is_empty();
        Self { inflow: Some(inflow), sender, remaining, is_open, ..Self::default() }
    }

    pub(crate) fn peek(&mut self, cx: &mut Context<'_>) -> Peek<'_> {
        loop {
            let is_last = self.is_all_here();
            let is_withheld = is_last && self.is_open;
            if !self.data.is_empty() && !is_withheld {
                return Peek::Data { bytes: &self.data, is_last };
            }
            if !self.is_open {
                return Peek::End;
            }
            if self.fault.is_some() {
                return Peek::Empty;
            }
            match self.poll_frame(cx) {
                Poll::Pending => return Peek::Empty,
                Poll::Ready(result) => self.fault = result.err().map(Box::new),
            }
        }
    }

    pub(crate) fn consume(&mut self, count: usize) {
        self.data.advance(count);
        if let Some(remaining) = &mut self.remaining {
            *remaining -= count as u64;
        }
        if let Some(inflow) = &mut self.inflow {
            // If the stream has been reset, the next read reports it.
            let _ = inflow.release(count);
        }
    }

    /// Pending unless the body has failed: [`peek`](Self::peek) has registered the waker.
    pub(crate) fn poll_fault(&mut self) -> Poll<BodyFault> {
        self.fault.take().map_or(Poll::Pending, |fault| Poll::Ready(*fault))
    }

    pub(crate) fn take_trailers(&mut self) -> Option<Headers> {
        self.trailers.take().map(|trailers| *trailers)
    }

    /// Discards the next frame and reopens the window. Returns false at the end of the stream.
    pub(crate) fn poll_discard(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        let Some(inflow) = &mut self.inflow else { return Poll::Ready(false) };
        let mut data = std::mem::take(&mut self.data);
        if data.is_empty() {
            let Some(Ok(next)) = ready!(inflow.poll_data(cx)) else { return Poll::Ready(false) };
            data = next;
        }
        Poll::Ready(inflow.release(data.len()).is_ok())
    }

    /// Whether `data` completes the declared length.
    fn is_all_here(&self) -> bool {
        self.remaining == Some(self.data.len() as u64)
    }

    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BodyFault>> {
        let is_all_here = self.is_all_here();
        let Some(inflow) = &mut self.inflow else { return Poll::Ready(Err(BodyFault::TooShort)) };
        match ready!(inflow.poll_data(cx)) {
            Some(Ok(data)) if data.is_empty() => {}
            Some(Ok(data)) => {
                if is_all_here || self.remaining.is_some_and(|left| data.len() as u64 > left) {
                    return Poll::Ready(Err(BodyFault::TooLong));
                }
                self.data = data;
            }
            // Node.js ends a complete response this way if it wants no more of the request.
            Some(Err(error))
                if self.sender == Sender::Member
                    && is_all_here
                    && error.is_remote()
                    && error.reason() == Some(Reason::NO_ERROR) =>
            {
                self.is_open = false;
            }
            Some(Err(error)) => return Poll::Ready(Err(BodyFault::Stream(error))),
            None if self.remaining.is_some() && !is_all_here => {
                return Poll::Ready(Err(BodyFault::TooShort));
            }
            // A body with a declared length is forwarded in a framing that has no trailers.
            None if is_all_here => self.is_open = false,
            None => {
                let trailers = ready!(inflow.poll_trailers(cx)).map_err(BodyFault::Stream)?;
                if let Some(trailers) = trailers {
                    self.trailers = Some(Box::new(decode_trailers(&trailers, self.sender)?));
                }
                self.is_open = false;
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// Validates trailers. From a client, a framing field is an error. From a member, the exchange drops it.
pub(crate) fn decode_trailers(trailers: &HeaderMap, sender: Sender) -> Result<Headers, BodyFault> {
    let mut headers = Headers::new();
    for (name, value) in trailers {
        let (name, value) = (name.as_str().as_bytes(), value.as_bytes());
        let is_forbidden = sender == Sender::Client && trailer::frames_a_message(name);
        if is_forbidden || is_padded(value) || !syntax::is_token(name) {
            return Err(BodyFault::Trailers);
        }
        headers.push_unchecked(FieldName::identify(name), name, value);
    }
    Ok(headers)
}
