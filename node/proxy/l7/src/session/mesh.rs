//! Counts the requests at a sidecar's inbound port by caller.

use ballast_mesh::Caller;
use ballast_telemetry::{FailureReason, Outcome};

use super::record::Record;

/// Counts a finished request. The gate counts denied ones, and the caller those that end up undelivered.
pub(super) fn count(caller: &Caller, record: &Record) {
    if record.reason.is_some_and(|it| it == FailureReason::MeshDenied || is_undelivered(it)) {
        return;
    }
    let is_grpc_error = Outcome::Served.with_grpc_status(record.grpc_status) == Outcome::Failed;
    let is_cut_short =
        record.is_abandoned || record.reason.is_some_and(FailureReason::is_members_fault);
    caller.count(record.first_byte_us, record.status >= 500 || is_grpc_error || is_cut_short);
}

/// Whether a request that failed at an inbound port for `reason` never reached the application. The application is the
/// only member and has no retry policy, so no earlier attempt can have delivered a request that is unsafe to repeat.
pub(crate) fn is_undelivered(reason: FailureReason) -> bool {
    use FailureReason as R;
    matches!(reason, R::ConnectFailed | R::ConnectRefused | R::ConnectTimeout | R::NoMember)
}
