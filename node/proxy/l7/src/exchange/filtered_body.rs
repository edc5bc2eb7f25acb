//! Reads a [`Body`] that filters produced, and keeps feeding them the codec's body.
//!
//! Invariant: a body that declares a length yields exactly that much, or fails.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::{Context, Poll};

use ballast_http::{Body, BodyEvent, Bytes, Headers};
use bytes::Buf;

use super::channel::Feed;
use crate::codec::endpoint::{BodyReader, Peek, TransferError};

/// How many polls may produce no content before other connections get their turn.
pub(super) const TURN_POLL_COUNT: u32 = 8;

/// Receives the cause of a failure, for the access log.
pub(super) type Detail = Rc<RefCell<String>>;

/// A body from filters, from a rule or for an error.
pub(super) struct FilteredBody {
    body: Body,
    /// Supplies the input of the filters, if they were given a codec's body.
    pub(super) feed: Option<Feed>,
    data: Bytes,
    /// The declared length minus what `body` has yielded.
    remaining: Option<u64>,
    trailers: Option<Headers>,
    has_ended: bool,
    detail: Option<Detail>,
}

impl FilteredBody {
    pub(super) fn new(body: Body, feed: Option<Feed>, detail: Option<Detail>) -> Self {
        feed.iter().for_each(Feed::start);
        let (data, remaining) = (Bytes::new(), body.length());
        Self { body, feed, data, remaining, trailers: None, has_ended: false, detail }
    }

    pub(super) fn length(&self) -> Option<u64> {
        self.body.length()
    }

    /// See [`BodyReader::peek`]. After [`Peek::Empty`], the waker is registered.
    pub(super) fn peek(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodyReader,
    ) -> Result<Peek<'_>, TransferError> {
        // Also while the receiver is blocked: a filter may read ahead, as the cache does.
        self.pump(cx, source)?;
        let mut poll_count = 0;
        while self.data.is_empty() {
            if self.has_ended {
                return Ok(Peek::End);
            }
            if poll_count == TURN_POLL_COUNT {
                cx.waker().wake_by_ref();
                return Ok(Peek::Empty);
            }
            poll_count += 1;
            match self.body.poll_event(cx) {
                Poll::Pending if self.pump(cx, source)? => {}
                Poll::Pending => return Ok(Peek::Empty),
                Poll::Ready(Ok(event)) => self.accept(event)?,
                Poll::Ready(Err(error)) => return Err(self.fail(&error.to_string())),
            }
        }
        Ok(Peek::Data { bytes: &self.data, is_last: self.remaining == Some(0) })
    }

    pub(super) fn consume(&mut self, count: usize) {
        self.data.advance(count);
    }

    fn pump(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodyReader,
    ) -> Result<bool, TransferError> {
        self.feed.as_mut().map_or(Ok(false), |feed| feed.pump(cx, source))
    }

    fn accept(&mut self, event: BodyEvent) -> Result<(), TransferError> {
        match event {
            BodyEvent::Data(data) => {
                if let Some(remaining) = self.remaining {
                    let rest = remaining.checked_sub(data.len() as u64);
                    let rest =
                        rest.ok_or_else(|| self.fail("the body is longer than its length"))?;
                    self.remaining = Some(rest);
                }
                self.data = data;
            }
            BodyEvent::Trailers(trailers) => self.trailers = Some(trailers),
            BodyEvent::End if self.remaining.is_some_and(|remaining| remaining > 0) => {
                return Err(self.fail("the body is shorter than its length"));
            }
            BodyEvent::End => self.has_ended = true,
        }
        Ok(())
    }

    fn fail(&self, cause: &str) -> TransferError {
        if let Some(detail) = &self.detail {
            cause.clone_into(&mut detail.borrow_mut());
        }
        TransferError::Filter
    }
}

/// A [`FilteredBody`] together with the codec that feeds it.
pub(super) struct Filtered<'a> {
    pub(super) body: &'a mut FilteredBody,
    pub(super) source: &'a mut dyn BodyReader,
}

impl BodyReader for Filtered<'_> {
    fn peek(&mut self, cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        self.body.peek(cx, self.source)
    }

    fn consume(&mut self, count: usize) {
        self.body.consume(count);
    }

    fn poll_fill(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        Poll::Pending
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        self.body.trailers.take()
    }
}
