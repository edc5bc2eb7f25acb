//! One attempt to have a member answer a request: the request goes out and the response comes in at
//! the same time, as either side may talk first.
//!
//! ```text
//!  client ──input──► upload pump ──output──► member
//!  client ◄─output── download pump ◄─input── member
//! ```
//! Everything is driven from one `poll`: whichever side is ready, both directions get their turn.
//!
//! Invariant: a request is said to be [`AttemptError::Repeatable`] or `Unprocessed` only if the member can't have acted
//! on it, or doing so twice does no harm (RFC 9110 §9.2.2), and it can be sent again unchanged.

use std::io;
use std::task::{Context, Poll};

use ballast_balance::MemberState;
use ballast_telemetry::FailureReason;
use ballast_tls::{TlsFault, fault};
use ballast_workers::{ConnectionGuard, Interrupted};

use crate::buffer::BufferPool;
use crate::buffering::Backlog;
use crate::codec::framing::BodyLength;
use crate::codec::head::{HeadError, HeadScanner};
use crate::codec::response::{self, HEADER_MAX_BYTES, ResponseHead};
use crate::connection::Session;
use crate::failure::Failure;
use crate::member::{MemberStream, http2};
use crate::pace::Pace;
use crate::peer::{Peer, Stream, Watch, why_left};
use crate::pump::{Pump, PumpError};

mod conditions;
mod failure;

pub(crate) use conditions::Conditions;
pub(crate) use failure::{AttemptError, broken_response, upload_failure};
use failure::{MALFORMED, download_failure};

/// How often a waiting request checks whether its client is still there, in ms.
const LOOK_INTERVAL_MS: u64 = 1_000;
/// If a member closes after the client has sent nothing for so long, in ms, the client is to blame.
const CLIENT_SILENCE_MS: u64 = 1_000;

/// What becomes of the request's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Upload {
    Sending,
    Sent,
    /// The member takes no more of it; it may have answered already.
    Abandoned,
}

/// A request under way to a member.
pub(crate) struct Relay<'a, S> {
    pub(crate) client: &'a mut Peer<S>,
    pub(crate) member: &'a mut Peer<MemberStream>,
    member_state: &'a MemberState,
    pump: &'a mut Pump,
    session: &'a Session,
    guard: &'a ConnectionGuard,
    buffers: &'a BufferPool,
    conditions: Conditions,
    /// How fast the client has to send.
    sending: Pace,
    /// How fast it has to read.
    reading: Pace,
    /// When the wait that is on began.
    since_ms: u64,
    /// How long it may last, in ms; the guard has the next look at the client if that is earlier.
    limit_ms: u64,
    /// How long the member may be silent from now on.
    silence_ms: u64,
    /// Whether the kernel looks after both connections.
    is_kept_alive: bool,
    upload: Upload,
    watch: Watch,
    /// Whether the member has said anything yet, if only that a response will come.
    pub(crate) has_answered: bool,
    /// Whether the response is whole, and only the request is not.
    is_answered: bool,
    /// Whether the response has no declared length, and so may never end.
    is_streaming: bool,
    /// What the output was before anything was sent: its generation.
    first_generation: u32,
}

impl<'a, S: Stream> Relay<'a, S> {
    pub(crate) fn new(
        session: &'a Session,
        client: &'a mut Peer<S>,
        member: &'a mut Peer<MemberStream>,
        member_state: &'a MemberState,
        pump: &'a mut Pump,
        conditions: Conditions,
    ) -> Self {
        member.output.keep();
        let first_generation = member.output.generation();
        let (http, idle_ms) = (&session.server.http, conditions.body_idle_ms);
        let is_paced = !conditions.is_conversation;
        let mut relay = Self {
            client,
            member,
            member_state,
            pump,
            session,
            guard: &session.guard,
            buffers: &session.worker.buffers,
            conditions,
            sending: if is_paced { Pace::of_sender(http, idle_ms) } else { Pace::default() },
            reading: Pace::of_reader(http, idle_ms),
            since_ms: 0,
            limit_ms: 0,
            silence_ms: conditions.silence_ms(BodyLength::Chunked),
            is_kept_alive: false,
            upload: Upload::Sending,
            watch: Watch::new(conditions.ends_by_half_close),
            has_answered: false,
            is_answered: false,
            is_streaming: false,
            first_generation,
        };
        relay.wait_for(relay.request_idle_ms());
        relay
    }

    /// Whether the whole request has been sent.
    pub(crate) fn is_sent(&self) -> bool {
        self.upload == Upload::Sent
    }

    /// Whether the rest of the request is still wanted by a member that answers so.
    pub(crate) fn owes_rest(&self, response: &ResponseHead) -> bool {
        let is_wanted = match response.status {
            200..300 => !self.waits_for_leave(),
            // The next step of a login has to come over the same connection (RFC 4559 §6), behind this body: clients
            // know that, also where they wait for leave to send it.
            401 => self.conditions.is_authenticated,
            _ => false,
        };
        is_wanted
            && self.upload == Upload::Sending
            && response.keeps_alive()
            // Such a call is over once it is answered.
            && !self.conditions.is_conversation
    }

    /// Sends the request and waits for the head of a response; ready with its length and number of
    /// fields. It stands at the front of the member's input.
    pub(crate) fn poll_head(
        &mut self,
        cx: &mut Context<'_>,
        scanner: &mut HeadScanner,
    ) -> Poll<Result<(usize, usize), AttemptError>> {
        self.poll_upload(cx)?;
        self.poll_interim(cx)?;
        loop {
            match response::scan(scanner, self.member.input.data()) {
                Ok(Some(found)) => return Poll::Ready(Ok(found)),
                Ok(None) if self.member.input.make_room(HEADER_MAX_BYTES) => {}
                Ok(None) => {
                    let error = HeadError::TooLong { max_bytes: HEADER_MAX_BYTES };
                    return Poll::Ready(Err(broken_response(error.rule()).into()));
                }
                Err(error) => return Poll::Ready(Err(broken_response(error.rule()).into())),
            }
            match self.member.poll_fill(cx, self.buffers) {
                Poll::Ready(Ok(0)) => return Poll::Ready(Err(self.closed_early())),
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(error)) => return Poll::Ready(Err(self.failed_early(&error))),
                Poll::Pending => return self.check_waiting_for_head(cx),
            }
        }
    }

    /// Begins to wait for a body of that length.
    pub(crate) fn begin_body(&mut self, length: BodyLength) {
        self.is_streaming = matches!(length, BodyLength::Chunked | BodyLength::UntilClose);
        self.silence_ms = self.conditions.silence_ms(length);
        self.wait_for(self.silence_ms);
    }

    /// Sends the response's body while the rest of the request goes out, if there is any. With a
    /// `backlog`, ready when the member has given all of it: what the client has not taken is there.
    /// Where the client `owes_rest`, the member gets that too before, unless it closes.
    pub(crate) fn poll_body(
        &mut self,
        cx: &mut Context<'_>,
        download: &mut Pump,
        mut backlog: Option<&mut Backlog<'_>>,
        owes_rest: bool,
    ) -> Poll<Result<(), Failure>> {
        if let Err(AttemptError::Failed(failure)) = self.poll_upload(cx) {
            // Who has its answer may leave.
            let is_served = self.is_answered && failure.reason == FailureReason::ClientClosed;
            return Poll::Ready(if is_served { Ok(()) } else { Err(failure) });
        }
        let (member, client) = (&mut *self.member, &mut *self.client);
        let moved = match &mut backlog {
            None => download.poll(cx, member, client, self.buffers),
            Some(backlog) => download.poll_ahead(cx, member, client, self.buffers, backlog),
        };
        match moved {
            Poll::Ready(Ok(())) if owes_rest && !self.is_upload_over(cx) => self.is_answered = true,
            Poll::Ready(Ok(())) => return Poll::Ready(Ok(())),
            Poll::Ready(Err(error)) => return Poll::Ready(Err(download_failure(&error))),
            Poll::Pending => {}
        }
        let clock = &self.session.worker.context.clock;
        if self.is_streaming && self.member_state.admin.cuts_streams(clock.coarse_unix_ms()) {
            return Poll::Ready(Err(FailureReason::MemberOffline.into()));
        }
        let has_moved = download.take_progress() | self.pump.take_progress();
        let (waits_for_client, owes_client) = match backlog {
            None => (download.waits_for_receiver(), download.waits_for_receiver()),
            Some(backlog) => {
                (backlog.is_full(), !backlog.is_empty() || !self.client.output.is_empty())
            }
        };
        let waits_for_request = self.waits_for_request();
        let Conditions { is_conversation, body_idle_ms, .. } = self.conditions;
        let (stalled, limit_ms) = if owes_client {
            (FailureReason::ClientWriteTimeout, body_idle_ms)
        } else if is_conversation {
            (FailureReason::IdleTimeout, self.silence_ms)
        } else if waits_for_request {
            // A member that has begun to answer may need the rest of it to go on.
            (FailureReason::BodyTimeout, body_idle_ms)
        } else if self.upload == Upload::Sending && self.pump.waits_for_receiver() {
            // The member takes no more of the request: that is another silence than a stream's.
            (FailureReason::ResponseBodyTimeout, body_idle_ms)
        } else {
            (FailureReason::ResponseBodyTimeout, self.silence_ms)
        };
        if has_moved {
            self.wait_for(limit_ms);
        } else if limit_ms != self.limit_ms {
            self.limit(limit_ms);
        }
        let (session, sent_bytes) = (self.session, self.client.sent_bytes);
        let content_bytes = self.pump.content_bytes;
        let too_slow = if self.reading.is_too_slow(session, sent_bytes, waits_for_client) {
            Some(FailureReason::ClientTooSlow)
        } else {
            let waits = self.is_answered && waits_for_request;
            let is_slow = self.sending.is_too_slow(session, content_bytes, waits);
            is_slow.then_some(FailureReason::BodyTooSlow)
        };
        self.check(cx, stalled, too_slow)
    }

    /// Sends the rest of a request whose member has agreed to another protocol: the client speaks that behind it
    /// (RFC 9110 §7.8).
    pub(crate) fn poll_rest(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), AttemptError>> {
        self.poll_upload(cx)?;
        if self.upload != Upload::Sending {
            return Poll::Ready(Ok(()));
        }
        // The client may wait for that with the rest.
        self.poll_interim(cx)?;
        if self.pump.take_progress() {
            self.wait_for(self.conditions.body_idle_ms);
        }
        let content_bytes = self.pump.content_bytes;
        let waits = self.waits_for_request();
        let is_slow = self.sending.is_too_slow(self.session, content_bytes, waits);
        let too_slow = is_slow.then_some(FailureReason::BodyTooSlow);
        self.check(cx, FailureReason::BodyTimeout, too_slow).map_err(AttemptError::Failed)
    }

    /// Whether no more of the request goes to a member that has answered: it has all, or has closed.
    fn is_upload_over(&mut self, cx: &mut Context<'_>) -> bool {
        if self.upload != Upload::Sending || !self.member.input.is_empty() {
            return true;
        }
        match &mut self.member.stream {
            MemberStream::Http2(stream) => stream.poll_reset(cx).is_ready(),
            _ => self.member.poll_fill(cx, self.buffers).is_ready(),
        }
    }

    /// Sends what is left of an interim response.
    fn poll_interim(&mut self, cx: &mut Context<'_>) -> Result<(), AttemptError> {
        if self.client.output.is_empty() {
            return Ok(());
        }
        match self.client.poll_flush(cx) {
            Poll::Ready(Err(_)) => Err(FailureReason::ClientClosed.into()),
            Poll::Ready(Ok(())) | Poll::Pending => Ok(()),
        }
    }

    /// Moves the request's body on. Errors are those of the client, or staleness.
    fn poll_upload(&mut self, cx: &mut Context<'_>) -> Result<(), AttemptError> {
        if self.upload != Upload::Sending {
            return Ok(());
        }
        match self.pump.poll(cx, self.client, self.member, self.buffers) {
            Poll::Ready(Ok(())) => {
                self.upload = Upload::Sent;
                if self.pump.given_us != 0 {
                    self.note_given();
                }
                self.wait_for(self.conditions.response_ms);
                Ok(())
            }
            Poll::Ready(Err(PumpError::Write(_))) => {
                // The member may have answered before it closed; its response decides.
                self.upload = Upload::Abandoned;
                Ok(())
            }
            Poll::Ready(Err(error)) => Err(upload_failure(&error).into()),
            Poll::Pending => Ok(()),
        }
    }

    fn check_waiting_for_head<T>(&mut self, cx: &mut Context<'_>) -> Poll<Result<T, AttemptError>> {
        if self.pump.take_progress() && self.upload == Upload::Sending {
            self.note_given();
            self.wait_for(self.request_idle_ms());
        }
        let waits_for_client = self.waits_for_request();
        let stalled = if waits_for_client && self.conditions.is_conversation {
            FailureReason::IdleTimeout
        } else if waits_for_client {
            FailureReason::BodyTimeout
        } else {
            FailureReason::ResponseTimeout
        };
        let content_bytes = self.pump.content_bytes;
        let is_slow = self.sending.is_too_slow(self.session, content_bytes, waits_for_client);
        let checked = self.check(cx, stalled, is_slow.then_some(FailureReason::BodyTooSlow));
        checked.map_err(|failure| {
            let is_late = failure.reason == FailureReason::ResponseTimeout;
            if is_late && self.conditions.is_timeout_retried && self.can_be_repeated() {
                AttemptError::Retry(failure)
            } else if failure.reason == FailureReason::MemberDown
                && self.member.input.is_empty()
                && self.can_be_repeated_if(self.conditions.repeats_on_reset)
            {
                // As if the member itself had reset the connection.
                AttemptError::Repeatable
            } else {
                AttemptError::Failed(failure)
            }
        })
    }

    /// Notes that the member has got more of the request: what it takes from here on is its own time.
    fn note_given(&mut self) {
        self.pump.given_us = self.session.worker.context.clock.now_us();
    }

    /// See [`Pump::given_us`].
    pub(crate) fn given_us(&self) -> u64 {
        self.pump.given_us
    }

    /// Whether the client has yet to send the rest of the request.
    pub(crate) fn waits_for_request(&self) -> bool {
        self.upload == Upload::Sending && !self.pump.waits_for_receiver() && !self.waits_for_leave()
    }

    /// Whether the client has sent nothing of the body, as the member has not told it to.
    fn waits_for_leave(&self) -> bool {
        self.conditions.expects_continue
            && self.upload == Upload::Sending
            && self.pump.content_bytes == 0
    }

    /// Notes that the member has told the client to send the body.
    pub(crate) fn give_leave(&mut self) {
        let has_waited = self.waits_for_leave();
        self.conditions.expects_continue = false;
        if has_waited {
            self.wait_for(self.request_idle_ms());
        }
    }

    /// How long nothing may come of the request, in ms.
    fn request_idle_ms(&self) -> u64 {
        let Conditions { response_ms, body_idle_ms, is_conversation, .. } = self.conditions;
        match self.waits_for_leave() {
            true => response_ms,
            false if is_conversation => self.silence_ms,
            false => body_idle_ms,
        }
    }

    /// Whether the request can be sent again as it was, and may be: nothing of a response has been
    /// passed on.
    pub(crate) fn can_be_repeated(&self) -> bool {
        self.can_be_repeated_if(self.conditions.is_idempotent)
    }

    fn can_be_repeated_if(&self, may_be_sent_twice: bool) -> bool {
        let was_not_sent = self.member.output.consumed() == 0;
        !self.has_answered && self.is_whole() && (may_be_sent_twice || was_not_sent)
    }

    fn check<T>(
        &mut self,
        cx: &mut Context<'_>,
        stalled: FailureReason,
        too_slow: Option<FailureReason>,
    ) -> Poll<Result<T, Failure>> {
        if self.client.stream.poll_gone(cx).is_ready() {
            return Poll::Ready(Err(FailureReason::ClientClosed.into()));
        }
        if self.member_state.is_reset(self.session.worker.context.clock.coarse_unix_ms()) {
            return Poll::Ready(Err(FailureReason::MemberDown.into()));
        }
        // Before that the body's reader hears of it.
        if self.upload == Upload::Sent
            && self.watch.poll_look(cx, &mut self.client.stream).is_ready()
            && let Some(reason) = self.seen_leaving()
        {
            return Poll::Ready(Err(reason.into()));
        }
        // Twice where it was time for a look: the second keeps the waker.
        loop {
            let failed = match self.guard.check(cx) {
                Ok(()) => match too_slow {
                    None => return Poll::Pending,
                    Some(reason) => reason,
                },
                Err(Interrupted::Expired) if self.guard.is_over_limit() => {
                    FailureReason::DeadlineExceeded
                }
                Err(Interrupted::Expired) => {
                    let left_ms = self.left_ms();
                    match self.seen_leaving().or(too_slow) {
                        _ if left_ms == 0 => stalled,
                        Some(reason) => reason,
                        None => {
                            self.guard.set_timeout_ms(left_ms.min(LOOK_INTERVAL_MS));
                            if !std::mem::replace(&mut self.is_kept_alive, true) {
                                self.client.stream.keep_alive();
                                self.member.stream.keep_alive();
                            }
                            if self.watch.looked() {
                                cx.waker().wake_by_ref();
                            }
                            continue;
                        }
                    }
                }
                Err(Interrupted::Cut) => FailureReason::Shutdown,
            };
            return Poll::Ready(Err(failed.into()));
        }
    }

    /// Why the request ends because of its client, if it does.
    fn seen_leaving(&self) -> Option<FailureReason> {
        why_left(&self.client.stream, self.conditions.ends_by_half_close)
    }

    /// Begins a wait that may take so long.
    fn wait_for(&mut self, timeout_ms: u64) {
        self.since_ms = self.guard.coarse_ms();
        self.limit_ms = timeout_ms;
        self.guard.set_timeout_ms(timeout_ms.min(LOOK_INTERVAL_MS));
    }

    /// Has the wait that is on last so long: another side is waited for now.
    fn limit(&mut self, timeout_ms: u64) {
        self.limit_ms = timeout_ms;
        self.guard.set_timeout_ms(self.left_ms().min(LOOK_INTERVAL_MS));
    }

    /// How long the wait that is on may go on, in ms.
    fn left_ms(&self) -> u64 {
        let waited_ms = self.guard.coarse_ms().saturating_sub(self.since_ms);
        self.limit_ms.saturating_sub(waited_ms)
    }

    /// What it means that reading failed before the response's head was complete. By TLS 1.3 a member
    /// that does not like our certificate says so only now (RFC 8446 §4.4.2.4).
    fn failed_early(&self, error: &io::Error) -> AttemptError {
        match http2::Fault::of(error) {
            Some(http2::Fault::Unprocessed) if self.is_whole() => AttemptError::Unprocessed,
            Some(http2::Fault::Unprocessed) => AttemptError::Refused,
            Some(http2::Fault::Reset) if self.is_kept_waiting() => {
                FailureReason::BodyTimeout.into()
            }
            Some(http2::Fault::Reset) => FailureReason::UpstreamClosedEarly.into(),
            Some(http2::Fault::Protocol) => broken_response(MALFORMED).into(),
            Some(http2::Fault::Unsendable) => FailureReason::BadRequest.into(),
            None => self.failed_connection(error),
        }
    }

    fn failed_connection(&self, error: &io::Error) -> AttemptError {
        match TlsFault::of(error) {
            Some(fault) if !self.conditions.is_reused && !self.has_answered => {
                let may_be_repeated =
                    self.conditions.is_idempotent || fault::refuses_certificate(error);
                let is_repeatable = may_be_repeated && self.is_whole();
                AttemptError::Tls { fault, text: fault::describe(error), is_repeatable }
            }
            _ => self.closed_early(),
        }
    }

    /// Whether all that was taken of the request is still there to be sent again: it went through the output, where
    /// nothing has taken its place.
    fn is_whole(&self) -> bool {
        self.pump.is_all_in_output() && self.member.output.generation() == self.first_generation
    }

    /// Whether the member has waited for a client that sends nothing, and may not.
    fn is_kept_waiting(&self) -> bool {
        let silence_ms = self.guard.coarse_ms().saturating_sub(self.since_ms);
        let is_due = !self.conditions.is_conversation && self.waits_for_request();
        is_due && silence_ms >= CLIENT_SILENCE_MS
    }

    /// What it means that the member closed before its response's head was complete. Where it waited for a client
    /// that sends nothing, the client is to blame.
    fn closed_early(&self) -> AttemptError {
        if self.is_kept_waiting() {
            return FailureReason::BodyTimeout.into();
        }
        let can_be_repeated = self.can_be_repeated_if(self.conditions.repeats_on_reset);
        if self.member.input.is_empty() && can_be_repeated {
            AttemptError::Repeatable
        } else {
            FailureReason::UpstreamClosedEarly.into()
        }
    }
}
