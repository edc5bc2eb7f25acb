//! Response buffering: holds what a slow client has not taken, so that the member can finish.
//!
//! Invariant: content is buffered only while the client is blocked, and leaves in order.

use std::collections::VecDeque;
use std::rc::Rc;
use std::task::{Context, Poll};

use ballast_filters::Need;
use ballast_http::Headers;

use super::transfer::TURN_BYTES;
use crate::codec::endpoint::{BodyReader, Peek, TransferError};
use crate::io::buffer::{BUFFER_BYTES, Buffer, BufferPool};
use crate::session::Session;
use crate::session::buffering::Lease;

/// The buffered part of a response.
#[derive(Debug)]
pub(super) struct Backlog {
    lease: Lease,
    buffers: Rc<BufferPool>,
    /// None of them is empty.
    queue: VecDeque<Buffer>,
    max_count: usize,
    is_full: bool,
    /// Whether the end of the body follows `queue`.
    has_ended: bool,
    trailers: Option<Headers>,
}

impl Backlog {
    pub(super) fn new(session: &Session, max_bytes: u32) -> Self {
        Self {
            lease: Lease::of_connection(session, Need::Optional),
            buffers: Rc::clone(&session.worker.buffers),
            queue: VecDeque::new(),
            max_count: (max_bytes as usize).div_ceil(BUFFER_BYTES),
            is_full: false,
            has_ended: false,
            trailers: None,
        }
    }

    /// Whether the member has to wait for the client.
    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Ends the body after the buffered content.
    pub(super) fn end(&mut self, trailers: Option<Headers>) {
        (self.has_ended, self.trailers) = (true, trailers);
    }

    /// Reads from `source` as far as there is room. Returns whether anything was read.
    pub(super) fn fill(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodyReader,
    ) -> Result<bool, TransferError> {
        let mut moved_bytes = 0;
        self.is_full = false;
        while !self.has_ended {
            if moved_bytes >= TURN_BYTES {
                cx.waker().wake_by_ref();
                break;
            }
            match source.peek(cx)? {
                Peek::End => self.end(source.take_trailers()),
                Peek::Empty => {
                    if source.poll_fill(cx)?.is_pending() {
                        break;
                    }
                }
                Peek::Data { bytes, .. } => {
                    let Some(buffer) = self.space() else {
                        self.is_full = true;
                        break;
                    };
                    let count = bytes.len().min(buffer.free());
                    buffer.push(&bytes[..count]);
                    source.consume(count);
                    moved_bytes += count;
                }
            }
        }
        Ok(moved_bytes > 0)
    }

    fn space(&mut self) -> Option<&mut Buffer> {
        if self.queue.back().is_none_or(|buffer| buffer.free() == 0) {
            if self.queue.len() >= self.max_count || !self.lease.grow(BUFFER_BYTES) {
                return None;
            }
            let mut buffer = Buffer::default();
            buffer.acquire(&self.buffers);
            self.queue.push_back(buffer);
        }
        self.queue.back_mut()
    }
}

/// A [`Backlog`] in front of the member's body.
pub(super) struct Backlogged<'a> {
    pub(super) backlog: &'a mut Backlog,
    pub(super) source: &'a mut dyn BodyReader,
}

impl BodyReader for Backlogged<'_> {
    fn peek(&mut self, cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        let backlog = &mut *self.backlog;
        if backlog.queue.is_empty() && !backlog.has_ended {
            return self.source.peek(cx);
        }
        let is_last = backlog.has_ended && backlog.queue.len() == 1 && backlog.trailers.is_none();
        Ok(backlog.queue.front().map_or(Peek::End, |it| Peek::Data { bytes: it.data(), is_last }))
    }

    fn consume(&mut self, count: usize) {
        let Backlog { queue, lease, buffers, .. } = &mut *self.backlog;
        let Some(front) = queue.front_mut() else { return self.source.consume(count) };
        front.consume(count);
        if front.is_empty() {
            front.release(buffers);
            queue.pop_front();
            lease.shrink(BUFFER_BYTES);
        }
    }

    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        self.source.poll_fill(cx)
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        if self.backlog.has_ended {
            self.backlog.trailers.take()
        } else {
            self.source.take_trailers()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use ballast_http::Body;
    use ballast_telemetry::VirtualServerCounters;

    use super::super::filtered_body::{Filtered, FilteredBody};
    use super::*;
    use crate::codec::endpoint::NoBody;
    use crate::server::http1::tests::session;

    #[test]
    fn a_client_that_has_taken_all_is_not_waited_for_where_nothing_may_be_held() {
        let session = session(VirtualServerCounters::new("a", 1).shard(0));
        let (mut backlog, mut cx) = (Backlog::new(&session, 0), Context::from_waker(Waker::noop()));
        let mut body = FilteredBody::new(Body::from("abc"), None, None);
        let mut source = Filtered { body: &mut body, source: &mut NoBody };
        assert!(!backlog.fill(&mut cx, &mut source).unwrap() && backlog.is_full());
        Backlogged { backlog: &mut backlog, source: &mut source }.consume(3);
        backlog.fill(&mut cx, &mut source).unwrap();
        assert!(!backlog.is_full() && backlog.has_ended());
    }
}
