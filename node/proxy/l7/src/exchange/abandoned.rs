//! Counts a request as failed if its client gave up waiting. Real clients leave long before a response timeout expires.
//!
//! Invariant: it counts against the member only if the member has responded to nothing meanwhile, so that slow requests
//! cannot eject a member that works.

use std::task::Poll;

use ballast_balance::InFlight;
use ballast_http::HeadersRef;
use ballast_telemetry::{FailureReason, Outcome};

use super::download::Download;
use super::relay::Relay;
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;
use crate::upstream::Chosen;

/// A shorter gRPC deadline says more about the caller than about the member.
const DEADLINE_MIN_US: u64 = 500_000;
/// A client that has closed only its own side may still be waiting, so it counts only after this long.
pub(super) const HALF_CLOSED_MIN_US: u64 = 5_000_000;

/// Whether a request that ended for `reason` after `waited_us` without a response was abandoned.
pub(super) fn is_abandoned(reason: FailureReason, waited_us: u64) -> bool {
    match reason {
        FailureReason::ClientAbort | FailureReason::ClientClosed => {
            waited_us >= Outcome::CANCELED_MAX_US
        }
        FailureReason::DeadlineExceeded => waited_us >= DEADLINE_MIN_US,
        _ => false,
    }
}

/// Counts the outcome of a request that was sent to a member at `asked_us`. Only the first call counts.
pub(super) fn count(
    session: &Session,
    record: &mut Record,
    (chosen, in_flight): (&Chosen, &InFlight),
    asked_us: u64,
) {
    if !count_outcome(session, record, chosen) {
        return;
    }
    let context = &session.worker.context;
    let waited_ms = context.clock.now_us().saturating_sub(asked_us) / 1_000;
    let asked_ms = context.clock.coarse_unix_ms().saturating_sub(waited_ms);
    if chosen.member.state.traffic.responded_at_ms() <= asked_ms {
        in_flight.count_failure();
        chosen.observe(context, asked_us, None);
    }
}

/// Counts a request whose response begins after `waited_us`, if its client has given up meanwhile. A client that only
/// half-closes does so right after its request, so the time of the close tells the two apart.
#[inline]
pub(super) fn count_if_too_late(
    session: &Session,
    (record, chosen): (&mut Record, &Chosen),
    waited_us: u64,
    left_ago_ms: impl FnOnce() -> Option<u32>,
) {
    let has_given_up = |ago_ms: u32| {
        waited_us.saturating_sub(u64::from(ago_ms) * 1_000) >= Outcome::CANCELED_MAX_US
    };
    if waited_us >= Outcome::CANCELED_MAX_US && left_ago_ms().is_some_and(has_given_up) {
        count_outcome(session, record, chosen);
    }
}

/// Whether a response is an HTML page. Those are often chunked, and are not meant to pause.
pub(super) fn is_page(headers: HeadersRef<'_>) -> bool {
    headers.get("content-type").is_some_and(|it| it.starts_with(b"text/html"))
}

/// Follows a response body, to find a client that leaves while the member pauses.
#[derive(Default)]
pub(super) struct Pause {
    /// Whether the last poll ended in a wait for the member.
    is_members: bool,
}

impl Pause {
    /// Takes in the result of a poll of the body.
    #[inline]
    pub(super) fn has_lost_client(
        &mut self,
        relay: &mut Relay<'_>,
        download: &Download,
        polled: &Poll<Result<(), Failure>>,
    ) -> bool {
        match polled {
            Poll::Ready(Ok(())) => false,
            Poll::Ready(Err(failure)) => {
                self.is_members && is_abandoned(failure.reason, relay.waited_ms() * 1_000)
            }
            Poll::Pending => {
                self.is_members = relay.waits_for_body(download);
                self.is_members
                    && relay.waited_ms() * 1_000 >= HALF_CLOSED_MIN_US
                    && relay.has_client_left()
            }
        }
    }
}

/// Counts the request as failed, but not against its member. Returns false if it has already been counted.
pub(super) fn count_outcome(session: &Session, record: &mut Record, chosen: &Chosen) -> bool {
    let is_first = !std::mem::replace(&mut record.is_abandoned, true);
    if is_first {
        session.outcomes().count(Outcome::Failed);
        chosen.counters.count(|shard| shard.outcomes.count(Outcome::Failed));
    }
    is_first
}
