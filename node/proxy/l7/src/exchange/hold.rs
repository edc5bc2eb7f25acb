//! Request buffering: reads the whole body before a member is selected.
//!
//! Invariant: no member counts the request as in flight while its body is being buffered.

use std::future::poll_fn;
use std::task::{Context, Poll};

use ballast_filters::Need;
use ballast_telemetry::FailureReason;

use super::relay::upload_failure;
use super::request_body::{Absorbed, RequestBody, Upload};
use super::{Exchange, Request};
use crate::codec::endpoint::{BodyReader, OutgoingResponse};
use crate::codec::framing::BodyLength;
use crate::codec::request::ParsedRequest;
use crate::io::buffer::BUFFER_BYTES;
use crate::session::Session;
use crate::session::buffering::Lease;
use crate::session::failure::Failure;
use crate::session::pace::Pace;

/// How many reads happen before other connections get their turn.
const TURN_FILL_COUNT: u32 = 8;

/// The memory and limit of a buffered request body.
#[derive(Debug)]
pub(super) struct Hold {
    lease: Lease,
    max_bytes: usize,
    /// Whether the client waits for `100 Continue`.
    pub(super) expects_continue: bool,
}

impl Hold {
    /// Returns `None` if the request is not buffered. Otherwise Ballast sends `100 Continue` itself, so the expectation
    /// is removed from `request`.
    #[inline]
    pub(super) fn of(session: &Session, request: &mut ParsedRequest) -> Option<Box<Self>> {
        let max_bytes = session.server.http.buffering.request_max_bytes?;
        let may_fit = match request.body {
            BodyLength::Exact(length) => (1..=u64::from(max_bytes)).contains(&length),
            BodyLength::Chunked => true,
            BodyLength::None | BodyLength::UntilClose => false,
        };
        (may_fit && request.upgrade.is_none()).then(|| Self::new(session, request, max_bytes))
    }

    /// Buffers up to `max_bytes`.
    pub(super) fn new(session: &Session, request: &mut ParsedRequest, max_bytes: u32) -> Box<Self> {
        let expects_continue = std::mem::take(&mut request.expects_continue);
        let lease = Lease::of_connection(session, Need::Optional);
        Box::new(Self { lease, max_bytes: max_bytes as usize, expects_continue })
    }

    /// Makes the request fail if it cannot be buffered. Call it before any of the body is read.
    pub(super) fn require(&mut self, session: &Session) {
        self.lease = Lease::of_connection(session, Need::Required);
    }

    /// Whether buffering stopped because the connection or the worker has reached its memory limit.
    pub(super) fn lacks_memory(&self) -> bool {
        self.lease.was_refused()
    }

    /// Doubles the replay buffer, so that a client gets memory only in proportion to what it has sent.
    fn grow(&mut self, body: &mut RequestBody) -> bool {
        let before_bytes = body.replay_max_bytes;
        let wanted_bytes = (before_bytes * 2).min(self.max_bytes);
        let may_grow = wanted_bytes > before_bytes && self.lease.grow(wanted_bytes - before_bytes);
        if may_grow {
            body.replay().grow(wanted_bytes);
            body.replay_max_bytes = wanted_bytes;
        }
        may_grow
    }
}

impl Exchange<'_> {
    /// Buffers the request body. If it exceeds the limit, the rest is streamed to the member.
    pub(super) async fn hold_request(&mut self, request: &mut Request<'_>) -> Result<(), Failure> {
        let session = self.session;
        let idle_ms = request.body_idle_ms(session);
        let Request { hold: Some(hold), body, head, .. } = request else { return Ok(()) };
        let mut pace = Pace::of_sender(&session.server.http, idle_ms);
        session.guard.set_timeout_ms(idle_ms.min(pace.left_ms()));
        body.replay_max_bytes = hold.max_bytes.min(BUFFER_BYTES);
        if poll_fn(|cx| self.poll_hold(cx, body, hold, &mut pace, idle_ms)).await? {
            session.worker.budget.count_whole_request();
            // Many application servers ignore a body without a length. Trailers need the chunked framing.
            if body.length == BodyLength::Chunked && !body.has_trailers() {
                body.length = BodyLength::Exact(body.replay().len() as u64);
                head.iter_mut().for_each(|head| head.headers.remove("trailer"));
            }
        } else {
            body.replay_max_bytes = 0;
            if !hold.lease.was_refused() {
                session.worker.budget.count_large_request();
            }
        }
        self.record.body_came(session.worker.context.clock.now_us());
        Ok(())
    }

    /// Ready with whether the whole body is buffered.
    fn poll_hold(
        &mut self,
        cx: &mut Context<'_>,
        body: &mut RequestBody,
        hold: &mut Hold,
        pace: &mut Pace,
        idle_ms: u64,
    ) -> Poll<Result<bool, Failure>> {
        let session = self.session;
        let (buffers, before_bytes) = (&session.worker.buffers, body.received_bytes());
        let mut fill_count = 0;
        loop {
            match body.absorb(cx, self.client, buffers).map_err(|error| upload_failure(&error))? {
                Absorbed::Whole => return Poll::Ready(Ok(true)),
                Absorbed::Full if hold.grow(body) => continue,
                Absorbed::Full => return Poll::Ready(Ok(false)),
                Absorbed::NeedMoreInput => {}
            }
            let sends_continue = std::mem::take(&mut hold.expects_continue);
            self.continue_request(cx, sends_continue && body.received_bytes() == 0)?;
            if fill_count == TURN_FILL_COUNT {
                cx.waker().wake_by_ref();
                break;
            }
            let filled = Upload { body, client: self.client, buffers }.poll_fill(cx);
            if filled.map_err(|error| upload_failure(&error))?.is_pending() {
                break;
            }
            fill_count += 1;
        }
        let is_slow = pace.is_too_slow(session, body.received_bytes(), true);
        if fill_count > 0 || body.received_bytes() > before_bytes {
            session.guard.set_timeout_ms(idle_ms.min(pace.left_ms()));
        }
        let too_slow = is_slow.then_some(FailureReason::BodyTooSlow);
        self.poll_interrupted(cx, FailureReason::BodyTimeout, too_slow).map(|it| Err(it.into()))
    }

    /// Queues `100 Continue` if `is_due` (RFC 9110 §10.1.1), and flushes. What the client does not take now leaves with
    /// the response.
    pub(super) fn continue_request(
        &mut self,
        cx: &mut Context<'_>,
        is_due: bool,
    ) -> Result<(), FailureReason> {
        if is_due {
            let head = OutgoingResponse { status: 100, ..OutgoingResponse::default() };
            self.client.send_head(&head).map_err(|_| FailureReason::ClientClosed)?;
        }
        match self.client.poll_flush(cx) {
            Poll::Ready(Err(_)) => Err(FailureReason::ClientClosed),
            Poll::Ready(Ok(())) | Poll::Pending => Ok(()),
        }
    }
}
