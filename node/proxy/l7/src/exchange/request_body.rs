//! The request body, as it is sent to a member.
//!
//! ```text
//! client ─► size limit ─► filters, if one replaced the body ─► replay buffer ─► member
//!                                                           └► mirror copy
//! ```
//! Invariant: while [`RequestBody::can_replay`] is true, everything that was read is in the replay buffer.

use std::task::{Context, Poll, Waker};

use ballast_http::Headers;
use tokio::net::TcpStream;

use super::filtered_body::{Filtered, FilteredBody};
use crate::codec::endpoint::{BodyReader, Peek, TransferError};
use crate::codec::framing::BodyLength;
use crate::codec::trailer::TrailerOf;
use crate::io::buffer::{BUFFER_BYTES, Buffer, BufferPool};
use crate::upstream::mirror::RequestCopy;

/// What has been read from the client.
#[derive(Debug)]
pub(super) struct Intake {
    received_bytes: u64,
    max_bytes: u64,
    has_ended: bool,
}

/// The client's body with the size limit applied.
pub(super) struct Limited<'a> {
    intake: &'a mut Intake,
    client: &'a mut dyn BodyReader,
}

impl Intake {
    fn peek<'c>(
        &mut self,
        cx: &mut Context<'_>,
        client: &'c mut dyn BodyReader,
    ) -> Result<Peek<'c>, TransferError> {
        let event = client.peek(cx)?;
        match event {
            Peek::Data { bytes, .. }
                if bytes.len() as u64 > self.max_bytes - self.received_bytes =>
            {
                return Err(TransferError::TooLarge);
            }
            Peek::End => self.has_ended = true,
            Peek::Data { .. } | Peek::Empty => {}
        }
        Ok(event)
    }
}

impl BodyReader for Limited<'_> {
    fn peek(&mut self, cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        self.intake.peek(cx, self.client)
    }

    fn consume(&mut self, count: usize) {
        self.intake.received_bytes += count as u64;
        self.client.consume(count);
    }

    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        self.client.poll_fill(cx)
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        self.client.take_trailers()
    }
}

/// Why [`RequestBody::absorb`] stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absorbed {
    /// The whole body is in the replay buffer.
    Whole,
    NeedMoreInput,
    /// The replay buffer has reached its limit, and more content is waiting.
    Full,
}

/// The state of a request body. It outlives the attempts to send it.
pub(super) struct RequestBody {
    /// The length that is declared to the member.
    pub(super) length: BodyLength,
    pub(super) trailer_of: TrailerOf,
    intake: Intake,
    filtered: Option<Box<FilteredBody>>,
    replay: Buffer,
    /// The most content that `replay` takes, in bytes. It drops to 0 when the body turns out to be larger.
    pub(super) replay_max_bytes: usize,
    can_replay: bool,
    /// Whether the source has reached its end. `replay` may still hold content.
    has_ended: bool,
    trailers: Option<Box<Headers>>,
    pub(super) copy: Option<Box<RequestCopy>>,
}

impl RequestBody {
    #[inline]
    pub(super) fn new(length: BodyLength, max_bytes: u64, trailer_of: TrailerOf) -> Self {
        let has_ended = length.is_empty();
        Self {
            length,
            trailer_of,
            intake: Intake { received_bytes: 0, max_bytes, has_ended },
            filtered: None,
            replay: Buffer::default(),
            replay_max_bytes: BUFFER_BYTES,
            can_replay: true,
            has_ended,
            trailers: None,
            copy: None,
        }
    }

    /// The content that has been read from the client, in bytes.
    pub(super) fn received_bytes(&self) -> u64 {
        self.intake.received_bytes
    }

    /// Whether the client's body has been read to its end, so that the next request can follow.
    pub(super) fn is_received(&self) -> bool {
        self.intake.has_ended
    }

    /// Whether all content has been read from its source.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Whether the body can be sent again from its start.
    pub(super) fn can_replay(&self) -> bool {
        self.can_replay
    }

    /// Whether the source sent trailers.
    pub(super) fn has_trailers(&self) -> bool {
        self.trailers.is_some()
    }

    /// The replay buffer.
    pub(super) fn replay(&mut self) -> &mut Buffer {
        &mut self.replay
    }

    /// The client's body before the filters.
    pub(super) fn limited<'a>(&'a mut self, client: &'a mut dyn BodyReader) -> Limited<'a> {
        Limited { intake: &mut self.intake, client }
    }

    /// Sends what filters produced instead of the client's body.
    pub(super) fn replace(&mut self, filtered: FilteredBody) {
        self.length = match filtered.length() {
            Some(0) if self.length == BodyLength::None => BodyLength::None,
            Some(length) => BodyLength::Exact(length),
            None => BodyLength::Chunked,
        };
        self.has_ended = self.length.is_empty();
        self.filtered = Some(Box::new(filtered));
    }

    /// Keeps a request for retries only if its head and body together fit in one buffer. Nothing is copied of a body that
    /// is known to be larger.
    pub(super) fn limit_replay(&mut self, head_bytes: usize) {
        let max_bytes = BUFFER_BYTES.saturating_sub(head_bytes);
        let is_larger = self.length.exact().is_some_and(|length| length > max_bytes as u64);
        self.replay_max_bytes = if is_larger { 0 } else { max_bytes };
    }

    /// Discards the part of the body that has already arrived, so that a small body does not prevent keep-alive.
    pub(super) fn discard_received(&mut self, client: &mut dyn BodyReader) {
        let (mut client, mut cx) = (self.limited(client), Context::from_waker(Waker::noop()));
        while let Ok(Peek::Data { bytes, .. }) = client.peek(&mut cx) {
            let count = bytes.len();
            client.consume(count);
        }
    }

    /// Moves the content that has arrived into the replay buffer, without a system call.
    pub(super) fn absorb(
        &mut self,
        cx: &mut Context<'_>,
        client: &mut dyn BodyReader,
        buffers: &BufferPool,
    ) -> Result<Absorbed, TransferError> {
        let mut limited = Limited { intake: &mut self.intake, client };
        let mut filtered;
        let source: &mut dyn BodyReader = match &mut self.filtered {
            None => &mut limited,
            Some(body) => {
                filtered = Filtered { body, source: &mut limited };
                &mut filtered
            }
        };
        while !self.has_ended {
            match source.peek(cx)? {
                Peek::Empty => return Ok(Absorbed::NeedMoreInput),
                Peek::End => {
                    self.trailers = source.take_trailers().map(Box::new);
                    self.has_ended = true;
                }
                Peek::Data { bytes, .. } => {
                    let kept_bytes = self.replay.consumed() + self.replay.len();
                    let count = bytes.len().min(self.replay_max_bytes.saturating_sub(kept_bytes));
                    if count == 0 {
                        return Ok(Absorbed::Full);
                    }
                    self.replay.acquire(buffers);
                    self.replay.keep();
                    self.replay.push(&bytes[..count]);
                    if let Some(copy) = &mut self.copy {
                        copy.push(&bytes[..count]);
                    }
                    source.consume(count);
                }
            }
        }
        Ok(Absorbed::Whole)
    }

    /// Prepares for another attempt.
    pub(super) fn rewind(&mut self) {
        self.replay.rewind();
    }

    /// Frees the replay buffer.
    #[inline]
    pub(super) fn release(&mut self, buffers: &BufferPool) {
        self.can_replay = false;
        self.replay.clear();
        self.replay.release(buffers);
    }
}

/// Reads a [`RequestBody`] for one attempt.
pub(super) struct Upload<'a> {
    pub(super) body: &'a mut RequestBody,
    pub(super) client: &'a mut dyn BodyReader,
    pub(super) buffers: &'a BufferPool,
}

impl Upload<'_> {
    /// The next event of the source, bypassing the replay buffer.
    fn peek_source(&mut self, cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        let RequestBody { intake, filtered, .. } = &mut *self.body;
        match filtered {
            None => intake.peek(cx, self.client),
            Some(filtered) => filtered.peek(cx, &mut Limited { intake, client: self.client }),
        }
    }
}

impl BodyReader for Upload<'_> {
    #[inline]
    fn peek(&mut self, cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        if !self.body.has_ended {
            let absorbed = self.body.absorb(cx, self.client, self.buffers)?;
            if absorbed == Absorbed::Full {
                self.body.replay_max_bytes = 0;
                if self.body.replay.is_empty() {
                    return self.peek_source(cx);
                }
            }
        }
        let body = &*self.body;
        Ok(match body.replay.data() {
            [] if body.has_ended => Peek::End,
            [] => Peek::Empty,
            bytes => Peek::Data { bytes, is_last: body.has_ended && !body.has_trailers() },
        })
    }

    fn consume(&mut self, count: usize) {
        if !self.body.replay.is_empty() {
            return self.body.replay.consume(count);
        }
        self.body.release(self.buffers);
        if let Some(mut copy) = self.body.copy.take() {
            // The data is still there, so this does not wait.
            let peeked = self.peek_source(&mut Context::from_waker(Waker::noop()));
            if let Ok(Peek::Data { bytes, .. }) = peeked {
                copy.push(&bytes[..count]);
            }
            self.body.copy = Some(copy);
        }
        match &mut self.body.filtered {
            None => self.body.limited(self.client).consume(count),
            Some(filtered) => filtered.consume(count),
        }
    }

    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        // A filtered body reads from the client while it is peeked.
        if self.body.filtered.is_some() { Poll::Pending } else { self.client.poll_fill(cx) }
    }

    #[inline]
    fn take_trailers(&mut self) -> Option<Headers> {
        self.body.trailers.as_deref().cloned()
    }

    fn splice_source(&mut self) -> Option<(&TcpStream, u64)> {
        let body = &*self.body;
        let is_opaque =
            body.filtered.is_none() && body.copy.is_none() && body.replay_max_bytes == 0;
        let allowed_bytes = body.intake.max_bytes - body.intake.received_bytes;
        self.client.splice_source().filter(|(_, left)| is_opaque && *left <= allowed_bytes)
    }

    fn spliced_in(&mut self, count: u64) {
        if count > 0 {
            self.body.release(self.buffers);
        }
        self.body.intake.received_bytes += count;
        self.client.spliced_in(count);
    }
}
