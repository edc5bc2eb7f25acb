//! What a client is told that is turned away before it has asked anything.
//!
//! Invariant: the answer is complete by itself and closes the connection. There is none over TLS: a
//! handshake is what a node that has too much to do can't afford, so that the connection is reset; as
//! is that of somebody who should not have connected at all.

use std::task::{Context, Poll, Waker};

use ballast_http::{BodyEvent, Response};
use ballast_model::Protocol;
use ballast_telemetry::AccessRecord;
use ballast_workers::Refused;

use crate::codec::endpoint::OutgoingResponse;
use crate::codec::http1::encode_response;
use crate::io::buffer::Buffer;
use crate::session::failure::Failure;
use crate::session::worker::HttpWorker;

/// Encodes a response whose body is in memory as HTTP/1.1.
pub(crate) fn encode(Response { head, mut body }: Response, keeps_alive: bool) -> Vec<u8> {
    let (status, headers, content_length) = (head.status, head.headers.view(), body.length());
    let head =
        OutgoingResponse { status, headers, content_length, keeps_alive, ..Default::default() };
    let mut output = Buffer::default();
    encode_response(&mut output, &head, false);
    let mut cx = Context::from_waker(Waker::noop());
    while let Poll::Ready(Ok(BodyEvent::Data(data))) = body.poll_event(&mut cx) {
        output.push(&data);
    }
    output.data().to_vec()
}

/// The answer, which is written to the access log too.
pub(crate) fn words(worker: &HttpWorker, refused: &Refused, may_tell: bool) -> Option<Vec<u8>> {
    let failure = Failure::from(refused.reason);
    let has_words = refused.server.protocol == Protocol::Http && failure.status == 503;
    let answer = (has_words && may_tell)
        .then(|| encode(crate::session::pages::for_connection(&refused.server, failure), false));
    let is_logged = refused.server.http.access_log.enabled && worker.keeps_log();
    if is_logged || worker.tail.is_on() || worker.tail.recent().is_some() {
        let now_ms = worker.context.clock.coarse_unix_ms();
        let record = AccessRecord {
            status: if answer.is_some() { failure.status } else { 0 },
            reason: Some(refused.reason),
            sent_bytes: answer.as_ref().map_or(0, |answer| answer.len() as u64),
            ..AccessRecord::new(now_ms, &refused.server.name, refused.peer)
        };
        if is_logged {
            worker.log(&record);
        }
        worker.tail.publish(worker.context.index, &record, now_ms);
    }
    answer
}
