//! Streams a response body through a compressor, a decompressor or a text replacer.
//!
//! Invariant: nothing waits for more input than it must. When the source has no data, the output so far is flushed.

use std::cell::RefCell;
use std::pin::pin;
use std::task::{Context, Poll};

use ballast_http::{Body, BodyError, BodyEvent, BodySource, Headers};
use bytes::{Buf, Bytes};

pub(crate) mod decoder;
pub(crate) mod etag;
pub(crate) mod media_types;
pub(crate) mod negotiation;

/// Output is handed on once it reaches this size. One step adds about as much at most.
pub(crate) const OUTPUT_BYTES: usize = 32 * 1024;
/// The most input for one step.
const INPUT_MAX_BYTES: usize = 32 * 1024;
/// Other connections get a turn after this much work without a pause.
const TURN_BYTES: usize = 128 * 1024;
/// The least work that a step or an event counts as, so that tiny ones also end a turn.
const STEP_MIN_BYTES: usize = 1024;
/// Fields that are computed from the bytes of the body.
const DIGEST_FIELDS: [&str; 4] = ["content-digest", "content-md5", "digest", "repr-digest"];

/// What a step must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Consume input. Output may be held back.
    Process,
    /// Write what is held back, as far as possible. The input is empty.
    Flush,
    /// The body has ended. The input is empty.
    Finish,
}

/// The result of [`Transform::step`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Progress {
    /// The input that was consumed.
    pub(crate) read_bytes: usize,
    /// Work beyond reading the input and writing the output once.
    pub(crate) extra_work_bytes: usize,
    /// Whether the operation must be repeated although no input is left.
    pub(crate) has_more: bool,
}

/// A function from one byte stream to another, with bounded memory.
pub(crate) trait Transform: 'static {
    /// Does a bounded amount of work, and appends to `output`. The error is written to the access log.
    fn step(
        &mut self,
        operation: Operation,
        input: &[u8],
        output: &mut Vec<u8>,
    ) -> Result<Progress, String>;
}

/// Replaces `body` with its transformation, whose length is unknown.
pub(crate) fn apply(body: &mut Body, transform: impl Transform) {
    let source = Transformed {
        source: body.take(),
        transform: Some(Box::new(transform)),
        operation: Operation::Process,
        input: Bytes::new(),
        has_more: false,
        needs_flush: false,
        work_bytes: 0,
        trailers: None,
    };
    *body = Body::new(source, None);
}

/// Whether a response with this status can have a complete body that may be transformed.
pub(crate) fn is_whole_content(status: u16, headers: &Headers) -> bool {
    !matches!(status, 0..=199 | 204..=206 | 304) && !headers.contains("content-range")
}

/// Whether the message forbids transformations (RFC 9111 §5.2.1.6, §5.2.2.6).
pub(crate) fn has_no_transform(headers: &Headers) -> bool {
    headers.list("cache-control").any(|directive| directive.eq_ignore_ascii_case(b"no-transform"))
}

/// Removes the fields that only hold for the original bytes of the body.
pub(crate) fn remove_byte_fields(headers: &mut Headers) {
    headers.retain(|name, _| {
        !name.eq_ignore_ascii_case(b"accept-ranges")
            && !DIGEST_FIELDS.iter().any(|field| name.eq_ignore_ascii_case(field.as_bytes()))
    });
}

/// Lends the thread's buffer of [`OUTPUT_BYTES`] to a codec that writes into a slice.
pub(crate) fn with_scratch<T>(write: impl FnOnce(&mut [u8]) -> T) -> T {
    thread_local! {
        static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; OUTPUT_BYTES]);
    }
    SCRATCH.with_borrow_mut(|scratch| write(scratch))
}

struct Transformed {
    source: Body,
    /// Dropped when it has finished, so that a slow client does not hold its memory.
    transform: Option<Box<dyn Transform>>,
    operation: Operation,
    input: Bytes,
    has_more: bool,
    needs_flush: bool,
    /// Work since this body last waited.
    work_bytes: usize,
    trailers: Option<Headers>,
}

impl Transformed {
    fn step(&mut self, output: &mut Vec<u8>) -> Result<(), BodyError> {
        let Some(transform) = &mut self.transform else { return Ok(()) };
        let input = &self.input[..self.input.len().min(INPUT_MAX_BYTES)];
        let before = output.len();
        let progress = transform.step(self.operation, input, output).map_err(BodyError::Filter)?;
        self.input.advance(progress.read_bytes);
        let work_bytes = progress.read_bytes + progress.extra_work_bytes + output.len() - before;
        self.work_bytes += work_bytes.max(STEP_MIN_BYTES);
        self.has_more = progress.has_more;
        match self.operation {
            Operation::Process => self.needs_flush = true,
            _ if progress.has_more => {}
            Operation::Flush => (self.operation, self.needs_flush) = (Operation::Process, false),
            Operation::Finish => self.transform = None,
        }
        Ok(())
    }

    fn needs_input(&self) -> bool {
        self.operation == Operation::Process && self.input.is_empty() && !self.has_more
    }
}

impl BodySource for Transformed {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        let mut output = Vec::new();
        while self.transform.is_some()
            && output.len() < OUTPUT_BYTES
            && self.work_bytes < TURN_BYTES
        {
            if !self.needs_input() {
                self.step(&mut output)?;
                continue;
            }
            match self.source.poll_event(cx) {
                Poll::Ready(Ok(BodyEvent::Data(data))) => {
                    self.work_bytes += if data.is_empty() { STEP_MIN_BYTES } else { 0 };
                    self.input = data;
                }
                Poll::Ready(Ok(BodyEvent::Trailers(mut trailers))) => {
                    remove_byte_fields(&mut trailers);
                    self.trailers = Some(trailers);
                }
                Poll::Ready(Ok(BodyEvent::End)) => self.operation = Operation::Finish,
                // The source repeats its error, so what came before it is delivered first.
                _ if self.needs_flush => self.operation = Operation::Flush,
                _ if !output.is_empty() => break,
                waiting_or_failed => {
                    self.work_bytes = 0;
                    return waiting_or_failed;
                }
            }
        }
        if !output.is_empty() {
            return Poll::Ready(Ok(BodyEvent::Data(output.into())));
        }
        if self.transform.is_none() {
            return Poll::Ready(Ok(self
                .trailers
                .take()
                .map_or(BodyEvent::End, BodyEvent::Trailers)));
        }
        // The turn is over. Unlike a plain wake-up, `yield_now` lets the runtime check its sockets first.
        self.work_bytes = 0;
        if pin!(tokio::task::yield_now()).poll(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }
}
