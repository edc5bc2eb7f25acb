//! Counts a request as failed if its client gave up waiting. Real clients leave long before a response timeout expires.
//!
//! Invariant: it counts against the member only if the member has responded to nothing meanwhile, so that slow requests
//! cannot eject a member that works.

use ballast_balance::InFlight;
use ballast_telemetry::{FailureReason, Outcome};

use crate::session::Session;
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
    if std::mem::replace(&mut record.is_abandoned, true) {
        return;
    }
    session.outcomes().count(Outcome::Failed);
    chosen.counters.count(|shard| shard.outcomes.count(Outcome::Failed));
    let context = &session.worker.context;
    let waited_ms = context.clock.now_us().saturating_sub(asked_us) / 1_000;
    let asked_ms = context.clock.coarse_unix_ms().saturating_sub(waited_ms);
    if chosen.member.state.traffic.responded_at_ms() <= asked_ms {
        in_flight.count_failure();
        chosen.observe(context, asked_us, None);
    }
}
