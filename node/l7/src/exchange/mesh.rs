//! What sidecars add to an exchange: authorization, counts per caller, and retries across both hops.
//!
//! Invariant: only a request that no application has received is reported as undelivered, and the report goes no further
//! than the calling sidecar. A service that passed it on would have its own, processed request sent twice.

use ballast_http::{Field, Headers, Response};
use ballast_mesh::Caller;
use ballast_telemetry::FailureReason;
use ballast_tls::Security;

use crate::codec::request::ParsedRequest;
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;

const UNDELIVERED: &str = "X-Mesh-Undelivered";

/// Whether the caller may make this request.
pub(super) fn authorize(session: &Session, head: &ParsedRequest, raw: &[u8]) -> bool {
    let request = (head.method_name.of_head(raw), head.origin_target(raw));
    session.facts.caller.as_ref().is_some_and(|caller| caller.authorize(Some(request)))
}

/// Counts a finished request. The gate counts denied ones, and the caller those that end up undelivered.
pub(crate) fn count(caller: &Caller, record: &Record) {
    if record.reason.is_some_and(|it| it == FailureReason::MeshDenied || is_undelivered(it)) {
        return;
    }
    // UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS.
    let is_grpc_error = matches!(record.grpc_status, Some(2 | 4 | 13..=15));
    let is_cut_short = record.reason.is_some_and(FailureReason::is_members_fault);
    caller.count(record.first_byte_us, record.status >= 500 || is_grpc_error || is_cut_short);
}

/// Whether a request that failed at an inbound port for `reason` never reached the application. The application is the
/// only member and has no retry policy, so no earlier attempt can have delivered a request that is unsafe to repeat.
pub(super) fn is_undelivered(reason: FailureReason) -> bool {
    use FailureReason as R;
    matches!(reason, R::ConnectFailed | R::ConnectRefused | R::ConnectTimeout | R::NoMember)
}

/// Tells the calling sidecar to try another workload.
pub(super) fn undelivered_response() -> Response {
    let mut headers = Headers::new();
    headers.append(UNDELIVERED, "1");
    Failure::from(FailureReason::ApplicationUnavailable).response(&[], headers)
}

/// Whether a 503 with these fields is an [`undelivered_response`].
#[cold]
pub(super) fn reports_undelivered(record: &Record, raw: &[u8], fields: &[Field]) -> bool {
    let tls = record.chosen.as_ref().and_then(|it| Security::of(it.pool.attachment()).tls());
    tls.is_some_and(|tls| tls.is_mesh())
        && fields
            .iter()
            .any(|field| field.name_of(raw).eq_ignore_ascii_case(UNDELIVERED.as_bytes()))
}
