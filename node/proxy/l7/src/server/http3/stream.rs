//! Serves one request stream of an HTTP/3 connection.
//!
//! Invariant: before the handshake is complete, only a safe request without a body is served, and it is marked as early
//! (RFC 8470). An attacker can make the client send such a request again after the handshake.

use std::future::{Future, pending, poll_fn};
use std::rc::Rc;
use std::task::Poll;

use ballast_http::Headers;
use ballast_telemetry::FailureReason;
use ballast_workers::Interrupted;

use crate::codec::Rule;
use crate::codec::client_head::{ClientHead, Malformed};
use crate::codec::http3::client_stream::ClientStream;
use crate::codec::http3::incoming::ReadFault;
use crate::codec::http3::{code, head, is_safe_early};
use crate::exchange::{Ending, Exchange, Refused, tunnel};
use crate::server::stream::{accept, count_failed, drain_request_body, nonce, refusal};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;

/// A new stream.
pub(super) struct Start {
    pub(super) session: Session,
    pub(super) stream: ClientStream,
    pub(super) start_us: u64,
}

/// Why a stream has no request that can be served.
enum NoRequest {
    Fault(ReadFault),
    Interrupted(Interrupted),
    /// The stream ended before a head.
    Empty,
}

impl From<ReadFault> for NoRequest {
    fn from(fault: ReadFault) -> Self {
        Self::Fault(fault)
    }
}

impl From<Interrupted> for NoRequest {
    fn from(interrupted: Interrupted) -> Self {
        Self::Interrupted(interrupted)
    }
}

#[expect(clippy::manual_async_fn, reason = "an async fn would hold two copies of its argument")]
pub(super) fn run(mut start: Start) -> impl Future<Output = ()> {
    async move {
        let Start { session, stream, start_us } = &mut start;
        let head = match read_head(session, stream).await {
            Ok(head) => head,
            Err(why) => return Box::pin(reject(session, stream, *start_us, why)).await,
        };
        session.hear_proxy(head.headers());
        session.select_site(|| head.headers().get("host"));
        let mut record = Record::new(*start_us, session.worker.context.clock.coarse_us());
        let refusal = refusal(session, &head);
        let ending = match &mut accept(session, &mut record, head, refusal) {
            Ok(request) => Exchange::new(session, stream, &mut record).run(request).await,
            Err(refused) => Exchange::new(session, stream, &mut record).refuse(*refused).await,
        };
        if let Ending::Tunnel(tunnel) = ending {
            let streams = Rc::clone(stream.incoming.streams());
            streams.tunnel_count.update(|count| count + 1);
            tunnel::run(session, stream, tunnel).await;
            streams.tunnel_count.update(|count| count - 1);
        } else if stream.is_done() {
            drain_request_body(&session.guard, |cx| stream.incoming.poll_discard(cx)).await;
        }
        if stream.is_aborted() {
            // A reset discards unsent data, so the client might not even see the status. Wait for one tick.
            session.guard.set_timeout_ms(0);
            let _tick = session.guard.until_ended(pending::<()>()).await;
        }
    }
}

/// Reads and validates the head, and waits for the handshake if the request must.
async fn read_head(session: &Session, stream: &mut ClientStream) -> Result<ClientHead, NoRequest> {
    let Session { worker, guard, server, .. } = session;
    guard.set_timeout_ms(server.http.header_timeout_ms);
    let (incoming, mut fields) = (&mut stream.incoming, worker.headers.take());
    let decoding = poll_fn(|cx| {
        let (mut scratch, mut cookies) = (worker.take_text(), worker.take_text());
        let decoded = incoming.poll_head(cx, [&mut scratch, &mut cookies], &mut fields);
        [scratch, cookies].into_iter().for_each(|text| worker.give_text(text));
        decoded
    });
    if !guard.until_ended(decoding).await?? {
        return Err(NoRequest::Empty);
    }
    let mut preamble = head::preamble(&fields).map_err(|fault| incoming.report(fault))?;
    let mut waits = None;
    let looking = poll_fn(|cx| match incoming.poll_is_end(cx) {
        Poll::Pending if !*waits.get_or_insert_with(|| waits_for_end(preamble.method, &fields)) => {
            Poll::Ready(Ok(false))
        }
        known => known,
    });
    preamble.is_end = guard.until_ended(looking).await??;
    let (regular, escapes) = (|| head::regular(&fields), server.http.escape_non_ascii);
    let mut head =
        ClientHead::new(&preamble, regular, escapes, worker.headers.take(), || nonce(worker))
            .map_err(|Malformed(rule)| ReadFault::Malformed(rule))?;
    let is_end = preamble.is_end;
    worker.headers.give(fields);
    incoming.expect_body(&head)?;
    stream.accept = head.accept;
    let is_early = !stream.incoming.streams().quic.is_established();
    let is_served_early =
        is_early && is_end && head.accept.is_none() && is_safe_early(head.method());
    if is_served_early {
        head.mark_early();
    } else if is_early {
        let waiting = poll_fn(|cx| stream.poll_established(cx));
        guard.until_ended(waiting).await?.map_err(|_| ReadFault::Gone)?;
    }
    session.counters.http3_request(is_served_early);
    Ok(head)
}

/// Whether a request is unlikely to have a body. The end of its stream may arrive after its head, and members should not get
/// it with an empty chunked body.
fn waits_for_end(method: &[u8], fields: &Headers) -> bool {
    match fields.get("content-length") {
        Some(length) => length.iter().all(|digit| *digit == b'0'),
        None => matches!(method, b"GET" | b"HEAD" | b"OPTIONS" | b"DELETE" | b"TRACE"),
    }
}

async fn reject(session: &Session, stream: &mut ClientStream, start_us: u64, why: NoRequest) {
    let (code, failure) = match why {
        NoRequest::Fault(ReadFault::TooLarge) => {
            session.counters.http3_request(false);
            let mut record = Record::new(start_us, start_us);
            record.describe_refused(session, [None; 3], Default::default());
            let failure = Failure::with_status(FailureReason::HeaderTooLarge, 431);
            Exchange::new(session, stream, &mut record).refuse(Refused::new(failure, false)).await;
            return;
        }
        NoRequest::Fault(ReadFault::Gone) => (code::REQUEST_CANCELLED, None),
        NoRequest::Interrupted(Interrupted::Cut) => (code::REQUEST_REJECTED, None),
        NoRequest::Fault(ReadFault::Malformed(rule)) => {
            (code::MESSAGE_ERROR, Some(Failure::of_rule(FailureReason::BadRequest, rule)))
        }
        NoRequest::Empty => {
            let rule = Rule(&"the stream ended without a request");
            (code::REQUEST_INCOMPLETE, Some(Failure::of_rule(FailureReason::BadRequest, rule)))
        }
        NoRequest::Interrupted(Interrupted::Expired) => {
            (code::REQUEST_INCOMPLETE, Some(FailureReason::HeaderTimeout.into()))
        }
    };
    stream.reset_with(code);
    if let Some(failure) = failure {
        // Streams that a client has us reset count like those that it resets.
        stream.incoming.streams().reset_count.update(|count| count + 1);
        count_failed(session, 0, failure);
    }
}
