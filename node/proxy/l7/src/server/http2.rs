//! Serves an HTTP/2 connection (RFC 9113): one exchange for each stream.
//!
//! ```text
//!            ┌ ClientStream ─ Exchange ─► member    The streams are futures of the connection's task.
//!  Wire ─ h2 ┼ ClientStream ─ Exchange ─► member    All that are ready are polled, and then their
//!            └ ClientStream ─ Exchange ─► member    frames are written together.
//! ```
//! Invariant: a connection outlives its streams, and no task is detached. When it ends, each request has been counted
//! once.

mod driver;
mod stream;

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;

use ballast_model::HttpSettings;
use ballast_telemetry::FailureReason;
use ballast_workers::Interrupted;

use self::driver::Driver;
use self::stream::{Start, run_stream};
use crate::codec::http2::RESET_REMEMBERED_COUNT;
use crate::codec::http2::inflow::SHORT_FRAME_BUDGET;
use crate::codec::http2::piece::Piece;
use crate::codec::http2::watch::{FrameLimits, FrameWatch};
use crate::codec::http2::windows::{self, Windows};
use crate::codec::http2::wire::Wire;
use crate::io::buffer::Buffer;
use crate::io::peer::Stream;
use crate::session::record::Record;
use crate::session::{Session, Version};

/// The most bytes of a response that are queued for the client, in addition to one buffer.
const SEND_BUFFER_MAX_BYTES: usize = 64 * 1024;
/// The per-field overhead in the size of a header list (RFC 9113 §6.5.2).
const FIELD_OVERHEAD_BYTES: u32 = 32;
/// How long a client may take to close the connection after a GOAWAY, in ms.
const LEAVE_MS: u64 = 2_000;

/// Serves an HTTP/2 connection until it ends. `input` holds the bytes that were already read.
pub(crate) async fn serve<S: Stream>(session: &mut Session, stream: S, input: Buffer) {
    session.version = Version::Http2;
    session.counters.http2_connection();
    // gRPC calls can be idle for a long time, so use TCP keepalive to detect dead clients.
    stream.keep_alive();
    let clock = &session.worker.context.clock;
    let windows = Windows::new(&session.worker.lent_windows, clock.now_us());
    let watch = FrameWatch::new(FrameLimits::new(&session.server.http));
    let wire =
        Wire::new(stream, input, watch, Rc::clone(&session.worker.buffers), Rc::clone(clock));
    session.guard.set_timeout_ms(session.server.http.header_timeout_ms);
    let mut handshake = builder(&session.server.http).handshake::<_, Piece>(wire.clone());
    let connected = poll_fn(|cx| match Pin::new(&mut handshake).poll(cx) {
        Poll::Ready(Ok(h2)) => Poll::Ready(Ok(h2)),
        Poll::Ready(Err(error)) if error.is_io() => Poll::Ready(Err(FailureReason::ClientClosed)),
        Poll::Ready(Err(_)) => Poll::Ready(Err(FailureReason::Http2Protocol)),
        Poll::Pending => match (wire.poll_flush_all(cx), session.guard.check(cx)) {
            (Poll::Ready(Err(_)), _) => Poll::Ready(Err(FailureReason::ClientClosed)),
            (_, Err(Interrupted::Expired)) => Poll::Ready(Err(FailureReason::HeaderTimeout)),
            (_, Err(_)) => Poll::Ready(Err(FailureReason::Shutdown)),
            (_, Ok(())) => Poll::Pending,
        },
    });
    let h2 = match connected.await {
        Ok(h2) => h2,
        Err(reason) => return Record::connection_failed(session, reason, ""),
    };
    drop(handshake);
    // Boxed, because `FuturesUnordered` would otherwise move futures of several KiB.
    let mut driver =
        Driver::new(session, wire, h2, windows, |start| ballast_http::boxed(|| run_stream(start)));
    let ended = poll_fn(|cx| driver.poll(cx)).await;
    driver.conclude(ended).await;
}

fn builder(http: &HttpSettings) -> h2::server::Builder {
    let stream_max_count = http.http2_limits.stream_max_count;
    let connection_bytes = windows::connection_bytes(stream_max_count, windows::USUAL_BYTES);
    let mut builder = h2::server::Builder::new();
    builder
        .initial_window_size(windows::USUAL_BYTES)
        .initial_connection_window_size(connection_bytes)
        .max_concurrent_streams(stream_max_count.into())
        .max_header_list_size(
            http.header_max_bytes + FIELD_OVERHEAD_BYTES * u32::from(http.header_max_count),
        )
        .max_send_buffer_size(SEND_BUFFER_MAX_BYTES)
        .data_frame_budget(SHORT_FRAME_BUDGET)
        // `FrameWatch` enforces the overall limit on reset streams.
        .max_pending_accept_reset_streams(stream_max_count.into())
        .max_concurrent_reset_streams(RESET_REMEMBERED_COUNT)
        .enable_connect_protocol();
    builder
}

#[cfg(test)]
mod tests;
