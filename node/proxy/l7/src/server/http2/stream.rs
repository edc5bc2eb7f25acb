//! Serves one stream of an HTTP/2 connection.

use std::cell::Cell;
use std::future::{pending, poll_fn};
use std::rc::Rc;

use ballast_workers::ConnectionGuard;

use crate::codec::client_head::ClientHead;
use crate::codec::http2::client_stream::ClientStream;
use crate::exchange::{Ending, Exchange, tunnel};
use crate::io::peer::Link;
use crate::server::stream::{REST_MS, accept, drain_request_body};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;

/// A new stream.
pub(super) struct Start {
    pub(super) session: Session,
    pub(super) stream: ClientStream,
    pub(super) head: ClientHead,
    pub(super) start_us: u64,
    /// Set if the request is refused without running the rules.
    pub(super) refusal: Option<Failure>,
    /// The number of the connection's streams that are tunnels.
    pub(super) tunnel_count: Rc<Cell<usize>>,
}

#[expect(clippy::manual_async_fn, reason = "an async fn would hold two copies of its argument")]
pub(super) fn run_stream(mut start: Start) -> impl Future<Output = ()> {
    async move {
        let Start { session, stream, head, start_us, refusal, tunnel_count } = &mut start;
        let mut record = Record::new(*start_us, *start_us);
        let ending = match &mut accept(session, &mut record, std::mem::take(head), *refusal) {
            Ok(request) => Exchange::new(session, stream, &mut record).run(request).await,
            Err(refused) => Exchange::new(session, stream, &mut record).refuse(*refused).await,
        };
        match ending {
            Ending::KeepAlive | Ending::Close { .. } if stream.finish() => {
                drain_request_body(&session.guard, |cx| stream.poll_discard_request(cx)).await;
            }
            Ending::Tunnel(tunnel) => {
                tunnel_count.set(tunnel_count.get() + 1);
                tunnel::run(session, stream, tunnel).await;
                tunnel_count.set(tunnel_count.get() - 1);
            }
            _ => stream.reset_on_drop(),
        }
        if stream.is_aborted() {
            flush_aborted(stream, &session.guard).await;
        }
    }
}

/// Lets the frames of an aborted response leave. `h2` discards unsent frames on a reset, so the client might not even
/// see the status.
async fn flush_aborted(stream: &mut ClientStream, guard: &ConnectionGuard) {
    guard.set_timeout_ms(REST_MS);
    if let Ok(true) = guard.until_ended(poll_fn(|cx| stream.poll_written(cx))).await {
        // curl 7.88 ignores frames that arrive together with the reset, so wait for one tick.
        guard.set_timeout_ms(0);
        let _tick = guard.until_ended(pending::<()>()).await;
    }
}
