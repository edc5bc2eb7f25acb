//! Drives both directions of one attempt at the same time, since either side may send first, and enforces its timeouts.
//!
//! ```text
//! client ─► Upload ───► member
//! client ◄─ Download ◄─ member
//! ```
//! Invariant: an error is [`AttemptError::Repeatable`] or `Unprocessed` only if the request can be sent again unchanged,
//! and the member cannot have acted on it or it is idempotent (RFC 9110 §9.2.2).

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use ballast_balance::MemberState;
use ballast_telemetry::FailureReason;
use ballast_tls::{TlsFault, fault};
use ballast_workers::{ConnectionGuard, Interrupted};

use super::channel::Feed;
use super::download::Download;
use super::filtered_body::TURN_POLL_COUNT;
use super::request_body::{RequestBody, Upload};
use super::transfer::Transfer;
use crate::codec::endpoint::{Client, Member, ResponseHeadError, TransferError};
use crate::codec::framing::BodyLength;
use crate::codec::response::ParsedResponse;
use crate::io::buffer::BufferPool;
use crate::io::peer::{Watch, why_left};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::pace::Pace;
use crate::upstream::http2;

mod failure;
mod settings;

use failure::MALFORMED;
pub(super) use failure::{AttemptError, broken_response, download_failure, upload_failure};
pub(super) use settings::Settings;

/// How often a waiting request checks whether its client is still there, in ms.
const CHECK_INTERVAL_MS: u64 = 1_000;
/// The shortest interval between `102 Processing` responses that are not limited in number, in ms.
const PROGRESS_MIN_MS: u64 = 100;
/// If a member closes after the client has sent nothing for this long, in ms, the client is at fault.
const CLIENT_SILENCE_MS: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UploadState {
    Sending,
    Sent,
    /// The member accepts no more. It may already have responded.
    Abandoned,
}

/// An attempt in progress.
pub(super) struct Relay<'a> {
    pub(super) client: &'a mut dyn Client,
    pub(super) member: &'a mut dyn Member,
    pub(super) body: &'a mut RequestBody,
    member_state: &'a MemberState,
    session: &'a Session,
    guard: &'a ConnectionGuard,
    buffers: &'a BufferPool,
    settings: Settings,
    upload: Transfer,
    state: UploadState,
    /// The client's minimum rate for sending.
    sending: Pace,
    /// The client's minimum rate for reading.
    reading: Pace,
    /// The start of the current wait.
    since_ms: u64,
    /// The limit of the current wait, in ms. The guard's deadline is the next client check if that is earlier.
    limit_ms: u64,
    /// How long the member may pause, in ms.
    member_idle_ms: u64,
    /// When the member last got part of the request, in µs. It is 0 if it got everything at once.
    last_sent_us: u64,
    watch: Watch,
    /// Whether TCP keepalive is enabled on both connections.
    has_keepalive: bool,
    /// Whether the member has sent any head, even an interim one.
    has_responded: bool,
    /// Whether the member has sent its whole response, while the upload continues.
    is_answered: bool,
    /// Whether the client has the whole response.
    is_response_sent: bool,
    /// Whether the response has no declared length, and so may never end.
    is_streaming: bool,
    /// Whether it may be a stream that pauses by design.
    pub(super) may_pause: bool,
}

impl<'a> Relay<'a> {
    #[inline]
    pub(super) fn new(
        session: &'a Session,
        client: &'a mut dyn Client,
        member: &'a mut dyn Member,
        member_state: &'a MemberState,
        body: &'a mut RequestBody,
        settings: Settings,
    ) -> Self {
        let (http, idle_ms) = (&session.server.http, settings.body_idle_ms);
        let is_paced = !settings.is_grpc_stream;
        let mut relay = Self {
            client,
            member,
            upload: Transfer::new(body.trailer_of),
            body,
            member_state,
            session,
            guard: &session.guard,
            buffers: &session.worker.buffers,
            settings,
            state: UploadState::Sending,
            sending: if is_paced { Pace::of_sender(http, idle_ms) } else { Pace::default() },
            reading: Pace::of_reader(http, idle_ms),
            since_ms: 0,
            limit_ms: 0,
            member_idle_ms: settings.member_idle_ms(BodyLength::Chunked),
            last_sent_us: 0,
            watch: Watch::new(settings.ends_by_half_close),
            has_keepalive: false,
            has_responded: false,
            is_answered: false,
            is_response_sent: false,
            is_streaming: false,
            may_pause: false,
        };
        relay.wait_for(relay.upload_idle_ms());
        relay
    }

    /// Whether the member has the whole request.
    pub(super) fn is_sent(&self) -> bool {
        self.state == UploadState::Sent
    }

    pub(super) fn is_response_sent(&self) -> bool {
        self.is_response_sent
    }

    /// The member's response time counts from here: until then it waited for the client.
    pub(super) fn last_sent_us(&self) -> u64 {
        self.last_sent_us
    }

    /// Whether a member that responds like this still wants the rest of the request.
    pub(super) fn owes_rest(&self, response: &ParsedResponse) -> bool {
        let is_wanted = match response.status {
            200..300 => !self.waits_for_continue(),
            // The next step of the handshake must follow this body on the same connection (RFC 4559 §6).
            401 => self.settings.is_authenticated,
            _ => false,
        };
        is_wanted
            && self.state == UploadState::Sending
            && response.keeps_alive()
            // A gRPC call ends with its response.
            && !self.settings.is_grpc_stream
    }

    /// Sends the request, and waits for a response head.
    pub(super) fn poll_head(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), AttemptError>> {
        self.poll_upload(cx)?;
        if self.has_responded || self.upload.content_bytes > 0 {
            self.flush_interim(cx)?;
        }
        Poll::Ready(Err(match self.member.poll_head(cx) {
            Poll::Ready(Ok(())) => return Poll::Ready(Ok(())),
            Poll::Ready(Err(ResponseHeadError::Closed)) => self.closed_early(),
            Poll::Ready(Err(ResponseHeadError::Io(error))) => self.failed_early(&error),
            Poll::Ready(Err(ResponseHeadError::Malformed(rule))) => broken_response(rule).into(),
            Poll::Pending => return self.check_waiting_for_head(cx),
        }))
    }

    /// Whether a head with `status` is a periodic sign of life, which a member may send for as long as it works.
    pub(super) fn is_progress_report(&self, status: u16) -> bool {
        status == 102 && !self.waits_for_request() && self.waited_ms() >= PROGRESS_MIN_MS
    }

    /// Records that a head with `status` has been received.
    #[inline]
    pub(super) fn note_head(&mut self, status: u16, owes_rest: bool) {
        self.has_responded = true;
        if status == 100 || owes_rest {
            let has_waited = self.waits_for_continue();
            self.settings.expects_continue = false;
            if has_waited {
                self.wait_for(self.upload_idle_ms());
            }
        } else if status == 102 && !self.waits_for_request() {
            // The member says that it is still working (RFC 2518 §10.1).
            self.wait_for(self.settings.response_ms);
        }
    }

    /// Starts the wait for a body of this length.
    pub(super) fn begin_body(&mut self, length: BodyLength) {
        self.is_streaming = length.is_streamed();
        self.member_idle_ms = self.settings.member_idle_ms(length);
        self.wait_for(self.member_idle_ms);
    }

    /// Polls the response phases of filters, feeds them the member's body if they read it, and continues the upload.
    pub(super) fn poll_filters<T>(
        &mut self,
        cx: &mut Context<'_>,
        mut phases: Pin<&mut impl Future<Output = T>>,
        feed: &mut Feed,
        timeout_ms: u64,
    ) -> Poll<Result<T, Failure>> {
        for turn in 1..=TURN_POLL_COUNT {
            if let Poll::Ready(output) = phases.as_mut().poll(cx) {
                return Poll::Ready(Ok(output));
            }
            if !feed.pump(cx, self.member).map_err(|error| download_failure(&error))? {
                break;
            }
            if turn == TURN_POLL_COUNT {
                cx.waker().wake_by_ref();
            }
        }
        if let Err(AttemptError::Failed(failure)) = self.poll_upload(cx) {
            return Poll::Ready(Err(failure));
        }
        let (stalled, limit_ms) = match feed.is_starved() {
            true => (FailureReason::ResponseBodyTimeout, self.member_idle_ms),
            false => (FailureReason::FilterFailed, timeout_ms),
        };
        self.continue_wait(feed.take_progress(), limit_ms);
        self.check(cx, stalled, None)
    }

    /// Relays the response body, and continues the upload. Ready when the member is done: what the client has not
    /// taken by then stays in `download`. With `owes_rest`, the upload must also end first.
    pub(super) fn poll_body(
        &mut self,
        cx: &mut Context<'_>,
        download: &mut Download,
        owes_rest: bool,
    ) -> Poll<Result<(), Failure>> {
        if let Err(AttemptError::Failed(failure)) = self.poll_upload(cx) {
            // A client that has its response may leave.
            let is_served = self.is_answered && failure.reason == FailureReason::ClientClosed;
            return Poll::Ready(if is_served { Ok(()) } else { Err(failure) });
        }
        let polled = download.poll(cx, self.member, self.client, self.buffers);
        self.is_response_sent = polled.map_err(|error| download_failure(&error))?.is_ready();
        if self.is_response_sent || download.is_member_done() {
            if !owes_rest || self.is_upload_over(cx) {
                return Poll::Ready(Ok(()));
            }
            self.is_answered = true;
        }
        let clock = &self.session.worker.context.clock;
        if self.is_streaming && self.member_state.admin.cuts_streams(clock.coarse_unix_ms()) {
            return Poll::Ready(Err(FailureReason::MemberOffline.into()));
        }
        let waits_for_request = self.waits_for_request();
        let Settings { is_grpc_stream, body_idle_ms, .. } = self.settings;
        let (stalled, limit_ms) = if download.transfer.waits_for_writer() {
            (FailureReason::ClientWriteTimeout, body_idle_ms)
        } else if is_grpc_stream {
            (FailureReason::IdleTimeout, self.member_idle_ms)
        } else if waits_for_request {
            // The member may need the rest of the request to continue its response.
            (FailureReason::BodyTimeout, body_idle_ms)
        } else if self.state == UploadState::Sending && self.upload.waits_for_writer() {
            // A member that stops reading does not get the long timeout of a stream.
            (FailureReason::ResponseBodyTimeout, body_idle_ms)
        } else {
            (FailureReason::ResponseBodyTimeout, self.member_idle_ms)
        };
        let has_moved = download.take_progress() | self.upload.take_progress();
        self.continue_wait(has_moved, limit_ms);
        let sent_bytes = self.client.sent_bytes();
        let too_slow = match self.reading.is_too_slow(
            self.session,
            sent_bytes,
            download.is_member_blocked(),
        ) {
            true => Some(FailureReason::ClientTooSlow),
            false => self.upload_too_slow(self.is_answered && waits_for_request),
        };
        self.check(cx, stalled, too_slow)
    }

    /// After a 101: sends the rest of the request body, which precedes the new protocol (RFC 9110 §7.8).
    pub(super) fn poll_rest(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), AttemptError>> {
        self.poll_upload(cx)?;
        if self.state != UploadState::Sending {
            return Poll::Ready(Ok(()));
        }
        // The client may wait for the 101 before it sends the rest.
        self.flush_interim(cx)?;
        if self.upload.take_progress() {
            self.wait_for(self.settings.body_idle_ms);
        }
        let too_slow = self.upload_too_slow(self.waits_for_request());
        self.check(cx, FailureReason::BodyTimeout, too_slow).map_err(AttemptError::Failed)
    }

    fn upload_too_slow(&mut self, waits: bool) -> Option<FailureReason> {
        let is_slow = self.sending.is_too_slow(self.session, self.body.received_bytes(), waits);
        is_slow.then_some(FailureReason::BodyTooSlow)
    }

    /// After a complete response: whether the member has the whole request, or accepts no more.
    fn is_upload_over(&mut self, cx: &mut Context<'_>) -> bool {
        self.state != UploadState::Sending || self.member.poll_upload_refused(cx).is_ready()
    }

    fn flush_interim(&mut self, cx: &mut Context<'_>) -> Result<(), AttemptError> {
        match self.client.poll_flush(cx) {
            Poll::Ready(Err(_)) => Err(FailureReason::ClientClosed.into()),
            Poll::Ready(Ok(())) | Poll::Pending => Ok(()),
        }
    }

    /// Continues the upload. Only the client's side can make it fail.
    #[inline]
    fn poll_upload(&mut self, cx: &mut Context<'_>) -> Result<(), AttemptError> {
        if self.state != UploadState::Sending {
            return Ok(());
        }
        let mut reader = Upload { body: self.body, client: self.client, buffers: self.buffers };
        match self.upload.poll(cx, &mut reader, self.member, self.buffers) {
            Poll::Ready(Ok(())) => {
                self.state = UploadState::Sent;
                if self.last_sent_us != 0 {
                    self.last_sent_us = self.session.worker.context.clock.now_us();
                }
                self.wait_for(self.settings.response_ms);
            }
            // The member may have responded before it closed. Its response decides.
            Poll::Ready(Err(TransferError::Write(_))) => self.state = UploadState::Abandoned,
            Poll::Ready(Err(error)) => return Err(upload_failure(&error).into()),
            Poll::Pending => {}
        }
        Ok(())
    }

    fn check_waiting_for_head<T>(&mut self, cx: &mut Context<'_>) -> Poll<Result<T, AttemptError>> {
        if self.state == UploadState::Sending {
            let has_moved = self.upload.take_progress();
            if has_moved || self.last_sent_us == 0 {
                self.last_sent_us = self.session.worker.context.clock.now_us();
            }
            self.continue_wait(has_moved, self.upload_idle_ms());
        }
        let waits_for_client = self.waits_for_request();
        let stalled = match waits_for_client {
            true if self.settings.is_grpc_stream => FailureReason::IdleTimeout,
            true => FailureReason::BodyTimeout,
            false => FailureReason::ResponseTimeout,
        };
        let too_slow = self.upload_too_slow(waits_for_client);
        self.check(cx, stalled, too_slow).map_err(|failure| {
            let is_late = failure.reason == FailureReason::ResponseTimeout;
            if is_late && self.settings.is_timeout_retried && self.can_be_repeated() {
                AttemptError::Retry(failure)
            } else if failure.reason == FailureReason::MemberDown && self.can_be_repeated_on_reset()
            {
                // As if the member had reset the connection itself.
                AttemptError::Repeatable
            } else {
                AttemptError::Failed(failure)
            }
        })
    }

    /// Whether the upload waits for the client.
    pub(super) fn waits_for_request(&self) -> bool {
        self.state == UploadState::Sending
            && !self.upload.waits_for_writer()
            && !self.waits_for_continue()
    }

    /// Whether the client withholds the body until the member sends `100 Continue`.
    fn waits_for_continue(&self) -> bool {
        self.settings.expects_continue
            && self.state == UploadState::Sending
            && self.body.received_bytes() == 0
    }

    /// How long the upload may stall, in ms. While the member is the cause, the response timeout applies.
    fn upload_idle_ms(&self) -> u64 {
        let Settings { response_ms, body_idle_ms, is_grpc_stream, .. } = self.settings;
        match self.waits_for_continue() {
            true => response_ms,
            false if is_grpc_stream => self.member_idle_ms,
            false if self.upload.waits_for_writer() => response_ms,
            false => body_idle_ms,
        }
    }

    /// Whether the request can and may be sent again.
    pub(super) fn can_be_repeated(&self) -> bool {
        self.can_be_repeated_if(self.settings.is_idempotent)
    }

    /// Whether the request can be sent again, given that nobody has processed it.
    pub(super) fn can_be_replayed(&self) -> bool {
        self.can_be_repeated_if(true)
    }

    /// Whether the client has sent its whole request, and has then closed its side of the connection.
    pub(super) fn has_client_left(&mut self) -> bool {
        self.state == UploadState::Sent && self.client.link().has_left()
    }

    /// Whether the member is what holds up a body that should not pause.
    pub(super) fn waits_for_body(&self, download: &Download) -> bool {
        !self.may_pause && self.is_sent() && !download.transfer.waits_for_writer()
    }

    /// How long ago the client closed its side, in ms.
    pub(super) fn client_left_ago_ms(&mut self) -> Option<u32> {
        self.client.link().left_ago_ms().filter(|_| self.state == UploadState::Sent)
    }

    fn can_be_repeated_on_reset(&self) -> bool {
        !self.member.has_input() && self.can_be_repeated_if(self.settings.repeats_on_reset)
    }

    fn can_be_repeated_if(&self, may_be_sent_twice: bool) -> bool {
        !self.has_responded
            && self.body.can_replay()
            && (may_be_sent_twice || self.member.sent_bytes() == 0)
    }

    /// Pending while the wait may continue. `stalled` is the reason at its limit, and `too_slow` is set if the client is
    /// below its minimum rate.
    fn check<T>(
        &mut self,
        cx: &mut Context<'_>,
        stalled: FailureReason,
        too_slow: Option<FailureReason>,
    ) -> Poll<Result<T, Failure>> {
        let (link, ends_by_half_close) = (self.client.link(), self.settings.ends_by_half_close);
        if link.poll_gone(cx).is_ready() {
            return Poll::Ready(Err(FailureReason::ClientClosed.into()));
        }
        if self.member_state.is_reset(self.session.worker.context.clock.coarse_unix_ms()) {
            return Poll::Ready(Err(FailureReason::MemberDown.into()));
        }
        // During the upload, reading the body notices a client that leaves.
        if self.state == UploadState::Sent
            && self.watch.poll_look(cx, link).is_ready()
            && let Some(reason) = why_left(link, ends_by_half_close)
        {
            return Poll::Ready(Err(reason.into()));
        }
        // After a periodic check, the second round registers the waker.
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
                    match why_left(self.client.link(), ends_by_half_close).or(too_slow) {
                        _ if left_ms == 0 => stalled,
                        Some(reason) => reason,
                        None => {
                            self.prolong(cx, left_ms);
                            continue;
                        }
                    }
                }
                Err(Interrupted::Cut) => FailureReason::Shutdown,
            };
            return Poll::Ready(Err(failed.into()));
        }
    }

    /// Schedules the next client check. A request that has waited this long also gets TCP keepalive.
    fn prolong(&mut self, cx: &Context<'_>, left_ms: u64) {
        self.guard.set_timeout_ms(left_ms.min(CHECK_INTERVAL_MS));
        if !std::mem::replace(&mut self.has_keepalive, true) {
            self.client.link().keep_alive();
            self.member.link().keep_alive();
        }
        if self.watch.looked() {
            cx.waker().wake_by_ref();
        }
    }

    /// Starts a new wait.
    fn wait_for(&mut self, limit_ms: u64) {
        self.since_ms = self.guard.coarse_ms();
        self.limit_ms = limit_ms;
        self.guard.set_timeout_ms(limit_ms.min(CHECK_INTERVAL_MS));
    }

    /// Starts a new wait after progress. Otherwise it only changes the limit, because the other side is now awaited.
    fn continue_wait(&mut self, has_moved: bool, limit_ms: u64) {
        if has_moved {
            self.wait_for(limit_ms);
        } else if limit_ms != self.limit_ms {
            self.limit_ms = limit_ms;
            self.guard.set_timeout_ms(self.left_ms().min(CHECK_INTERVAL_MS));
        }
    }

    /// The time since bytes last moved.
    pub(super) fn waited_ms(&self) -> u64 {
        self.guard.coarse_ms().saturating_sub(self.since_ms)
    }

    fn left_ms(&self) -> u64 {
        self.limit_ms.saturating_sub(self.waited_ms())
    }

    /// Classifies a read error before the response head is complete.
    fn failed_early(&self, error: &io::Error) -> AttemptError {
        match http2::Fault::of(error) {
            Some(http2::Fault::Unprocessed) if self.body.can_replay() => AttemptError::Unprocessed,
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

    /// With TLS 1.3, a member rejects the client certificate only after the handshake (RFC 8446 §4.4.2.4).
    fn failed_connection(&self, error: &io::Error) -> AttemptError {
        match TlsFault::of(error) {
            Some(fault) if !self.settings.is_reused && !self.has_responded => {
                let may_be_repeated =
                    self.settings.is_idempotent || fault::refuses_certificate(error);
                let is_repeatable = may_be_repeated && self.body.can_replay();
                AttemptError::Tls { fault, text: fault::describe(error), is_repeatable }
            }
            _ => self.closed_early(),
        }
    }

    /// Whether the member has been waiting for a client that sends nothing.
    fn is_kept_waiting(&self) -> bool {
        !self.settings.is_grpc_stream
            && self.waits_for_request()
            && self.waited_ms() >= CLIENT_SILENCE_MS
    }

    /// Classifies a connection that closed before the response head was complete.
    fn closed_early(&self) -> AttemptError {
        if self.is_kept_waiting() {
            FailureReason::BodyTimeout.into()
        } else if self.can_be_repeated_on_reset() {
            AttemptError::Repeatable
        } else {
            FailureReason::UpstreamClosedEarly.into()
        }
    }
}
