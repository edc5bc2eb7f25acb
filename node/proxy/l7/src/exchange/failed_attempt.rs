//! Handles a failed attempt: attributes the failure, and decides whether to retry.
//!
//! Invariant: a retry is charged to the pool's retry budget before it starts.

use ballast_balance::{InFlight, Timing};
use ballast_model::RetryCause;
use ballast_telemetry::{FailureReason, RetryKind};
use ballast_virtual_servers::member_tls;

use super::attempts::{AttemptFailure, Attempts};
use super::{Ending, Exchange, Request};
use crate::exchange::relay::AttemptError;
use crate::exchange::{retry, timings};
use crate::session::failure::Failure;
use crate::upstream::Chosen;
use crate::upstream::Connected;

/// The member and timing of one attempt.
pub(super) struct Tried {
    pub(super) chosen: Chosen,
    pub(super) in_flight: InFlight,
    /// When the attempt began, by the worker's clock.
    pub(super) begin_us: u64,
    /// When part of the request was last sent to the member.
    pub(super) asked_us: u64,
    /// Whether the connection had carried earlier requests.
    pub(super) is_reused: bool,
}

impl Tried {
    pub(super) fn new(chosen: Chosen, in_flight: InFlight, now_us: u64) -> Self {
        Self { chosen, in_flight, begin_us: now_us, asked_us: now_us, is_reused: false }
    }
}

impl Exchange<'_> {
    /// An idle connection to the member, and its idle time in ms if the member may have closed it by then.
    pub(super) fn take_idle(
        &self,
        request: &mut Request<'_>,
        chosen: &Chosen,
        now_us: u64,
        allows_reuse: bool,
    ) -> Option<(Connected, Option<u64>)> {
        if !request.is_subrequest
            && let Some(stream) = self.session.take_authenticated(chosen)
        {
            request.is_authenticated = true;
            return Some((Connected::Stream(stream), None));
        }
        if !allows_reuse {
            return None;
        }
        // Whether the request could be sent again if the member has just closed the connection.
        let is_repeatable = request.body.has_ended()
            && request.body.can_replay()
            && retry::repeats_on_reset(request.method, chosen.pool.spec().retry.as_ref());
        chosen.take_idle(now_us / 1_000, request.purpose(), is_repeatable)
    }

    /// Whether members that have already failed may be tried again.
    pub(super) fn may_begin_round(&self, attempts: &Attempts<Chosen>) -> bool {
        let has_policy = retry::goes_round(attempts.tried());
        attempts.may_begin_round(has_policy, self.record.attempt_count)
    }

    /// Returns `None` if another attempt follows.
    ///
    /// # Errors
    /// The request has failed.
    pub(super) fn handle_error(
        &mut self,
        attempts: &mut Attempts<Chosen>,
        tried: Tried,
        error: AttemptError,
    ) -> Result<Option<Ending>, Failure> {
        let closed_early = Failure::from(FailureReason::UpstreamClosedEarly);
        let (kind, failure) = match error {
            AttemptError::Unprocessed if !tried.is_reused => {
                (AttemptFailure::Unprocessed, closed_early)
            }
            AttemptError::Repeatable | AttemptError::Unprocessed if tried.is_reused => {
                (AttemptFailure::Stale, closed_early)
            }
            AttemptError::Repeatable | AttemptError::Unprocessed => {
                (AttemptFailure::Died, closed_early)
            }
            AttemptError::Retry(failure) if failure.reason == FailureReason::UpstreamStatus => {
                (AttemptFailure::Status, failure)
            }
            AttemptError::Retry(failure)
                if failure.reason == FailureReason::ApplicationUnavailable =>
            {
                (AttemptFailure::ConnectFailed, failure)
            }
            AttemptError::Retry(failure) => (AttemptFailure::Late, failure),
            AttemptError::Tls { fault, text, is_repeatable } => {
                self.note_error(member_tls::text(tried.chosen.member.address, &text));
                // Treated like a failed handshake, which is how TLS 1.2 reports it.
                let kind = if is_repeatable {
                    AttemptFailure::ConnectFailed
                } else {
                    AttemptFailure::Final
                };
                (kind, member_tls::reason(fault).into())
            }
            AttemptError::Refused => return self.refuse_stream(closed_early).map(Some),
            AttemptError::Failed(failure) => {
                self.blame(&tried, failure);
                return Err(failure);
            }
        };
        self.note_failure(attempts, tried, kind, failure).map(|()| None)
    }

    /// Counts a failed attempt, and decides whether another follows.
    ///
    /// # Errors
    /// No further attempt is allowed.
    pub(super) fn note_failure(
        &mut self,
        attempts: &mut Attempts<Chosen>,
        tried: Tried,
        kind: AttemptFailure,
        failure: Failure,
    ) -> Result<(), Failure> {
        let Tried { chosen, in_flight, begin_us, .. } = tried;
        if kind.is_members_failure() && !chosen.may_blame_host(failure.reason) {
            // A status such as 404 is worth a retry elsewhere, but the member has not failed.
            if kind != AttemptFailure::Status || failure.status >= 500 {
                in_flight.count_failure();
            }
            let status = (kind == AttemptFailure::Status).then_some(failure.status);
            chosen.observe(&self.session.worker.context, begin_us, status);
            let cause = if kind == AttemptFailure::ConnectFailed {
                Timing::UNREACHABLE
            } else {
                Timing::NO_RESPONSE
            };
            let attempt = (&chosen, in_flight.basis);
            timings::record_failure(
                &self.session.worker.context,
                self.record,
                attempt,
                begin_us,
                status.unwrap_or(cause),
            );
        }
        let may_retry = self.may_retry(attempts.may_retry(kind), &chosen, kind);
        attempts.note(chosen, kind, failure);
        if may_retry { Ok(()) } else { Err(failure) }
    }

    fn may_retry(&mut self, by_default: bool, chosen: &Chosen, kind: AttemptFailure) -> bool {
        let (session, record) = (self.session, &mut self.record);
        let cause = match kind {
            AttemptFailure::ConnectFailed => RetryCause::ConnectFailure,
            AttemptFailure::Died => RetryCause::ResetBeforeResponse,
            AttemptFailure::Late => RetryCause::Timeout,
            AttemptFailure::Unprocessed => {
                return by_default && retry::allows_unprocessed(session, record, chosen);
            }
            AttemptFailure::Stale => {
                record.stale_count += 1;
                chosen.counters.count(|shard| shard.retry(RetryKind::StaleConnection));
                return true;
            }
            // The retry policy was consulted when the response head arrived.
            AttemptFailure::Status => return true,
            AttemptFailure::Final => return false,
        };
        retry::allows(session, record, chosen, cause, by_default)
    }

    /// Counts a final failure against the member, if it is the member's fault.
    fn blame(&self, tried: &Tried, failure: Failure) {
        if self.record.status == 0 {
            let status = if failure.reason.is_members_fault() {
                Timing::NO_RESPONSE
            } else {
                Timing::ABANDONED
            };
            let attempt = (&tried.chosen, tried.in_flight.basis);
            timings::record_failure(
                &self.session.worker.context,
                self.record,
                attempt,
                tried.asked_us,
                status,
            );
        }
        if failure.reason.is_members_fault() {
            tried.in_flight.count_failure();
            self.note_rule(&tried.chosen, failure);
            if self.record.status == 0 {
                tried.chosen.observe(&self.session.worker.context, tried.asked_us, None);
            }
        }
    }

    /// Resets an HTTP/2 stream with `REFUSED_STREAM`, so that the client retries the request itself.
    ///
    /// # Errors
    /// The client's protocol has no such signal.
    fn refuse_stream(&mut self, failure: Failure) -> Result<Ending, Failure> {
        if !self.client.link().refuse() {
            return Err(failure);
        }
        self.record.reason = Some(failure.reason);
        Ok(Ending::Abort)
    }
}
