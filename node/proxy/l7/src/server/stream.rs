//! The steps that HTTP/2 and HTTP/3 share before and after a stream's exchange.

use std::future::poll_fn;
use std::task::{Context, Poll};

use ballast_telemetry::FailureReason;
use ballast_workers::ConnectionGuard;

use crate::codec::client_head::ClientHead;
use crate::codec::request::RequestLimits;
use crate::exchange::{self, Received, Refused, Request};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;
use crate::session::worker::HttpWorker;

/// How long a client may take to accept an aborted response, or pause in a body that is discarded, in ms.
pub(super) const REST_MS: u64 = 2_000;
/// How long a request body is discarded after the response, in ms.
const DRAIN_MAX_MS: u64 = 30_000;

/// Why a request is refused without running the rules.
pub(super) fn refusal(session: &Session, head: &ClientHead) -> Option<Failure> {
    if !session.is_trusted {
        return Some(FailureReason::ClientCertificate.into());
    }
    if head.size_bytes() > session.server.http.header_max_bytes as usize {
        return Some(Failure::with_status(FailureReason::HeaderTooLarge, 431));
    }
    let knows = |name: &String| name.eq_ignore_ascii_case("websocket");
    let is_unknown = head.is_unknown_protocol
        || (head.accept.is_some() && !session.server.http.upgrades.iter().any(knows));
    is_unknown.then(|| Failure::with_status(FailureReason::MethodNotAllowed, 501))
}

/// Validates the head, and runs the rules.
pub(super) fn accept<'s>(
    session: &'s Session,
    record: &mut Record,
    head: ClientHead,
    refusal: Option<Failure>,
) -> Result<Request<'s>, Refused> {
    record.received_bytes = head.size_bytes() as u64;
    let headers = head.headers();
    let accepted = match (refusal, &head.parse(&RequestLimits::from(&**session.server))) {
        (Some(failure), _) => Err(Refused::new(failure, head.is_head)),
        (None, Ok(parsed)) => exchange::accept(session, record, Received { parsed, headers }),
        (None, Err(error)) => {
            let line = head.line();
            let [method, target] = [line.method, line.target].map(|it| it.of_head(headers.bytes));
            record.describe_refused(session, [Some(method), Some(target), None], headers);
            Err(Refused::new(*error, head.is_head))
        }
    };
    session.worker.headers.give(head.into_storage());
    accepted
}

/// A WebSocket key for an extended CONNECT.
pub(super) fn nonce(worker: &HttpWorker) -> [u8; 16] {
    let context = &worker.context;
    (u128::from(context.random()) << 64 | u128::from(context.random())).to_ne_bytes()
}

/// Counts a failed request for which no details are known.
pub(super) fn count_failed(session: &Session, status: u16, failure: impl Into<Failure>) {
    let now_us = session.worker.context.clock.coarse_us();
    let mut record = Record::new(now_us, now_us);
    record.status = status;
    record.fail(failure.into());
    session.finish(&mut record);
}

/// Discards the rest of the request body after a complete response. Some clients ignore a response if the stream is
/// reset right after it (curl 7.88, Chromium over HTTP/3), and others read it only after they have sent everything
/// (Java 17). `discard` returns false at the end of the body.
pub(super) async fn drain_request_body(
    guard: &ConnectionGuard,
    mut discard: impl FnMut(&mut Context<'_>) -> Poll<bool>,
) {
    let end_ms = guard.coarse_ms().saturating_add(DRAIN_MAX_MS);
    while guard.coarse_ms() < end_ms {
        guard.set_timeout_ms(REST_MS);
        if guard.until_ended(poll_fn(&mut discard)).await != Ok(true) {
            return;
        }
    }
}
