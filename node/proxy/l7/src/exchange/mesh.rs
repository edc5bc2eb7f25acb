//! What sidecars add to an exchange: authorization, and retries across both hops.
//!
//! Invariant: only a request that no application has received is reported as undelivered, and the report goes no further
//! than the calling sidecar. A service that passed it on would have its own, processed request sent twice.

use ballast_http::{Field, Headers, Response};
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
