//! Drives an HTTP/2 connection: accepts streams, polls them, and sends their output.
//!
//! Invariant: each stream that was opened is counted once, even if the `h2` crate refused it on its own.

use std::cell::Cell;
use std::future::Future;
use std::rc::Rc;
use std::task::{Context, Poll};

use ballast_telemetry::FailureReason;
use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use h2::server::{Connection, SendResponse};
use h2::{Reason, RecvStream};
use http::Request;

use self::waiting::Waiting;
use super::Start;
use crate::codec::client_head::{ClientHead, Malformed};
use crate::codec::http2::body::{IncomingBody, Sender};
use crate::codec::http2::client_stream::{ClientStream, SentByStreams};
use crate::codec::http2::inflow::{Inflow, Inflows};
use crate::codec::http2::piece::Piece;
use crate::codec::http2::suppressible_waker::SuppressibleWaker;
use crate::codec::http2::windows::{self, Windows};
use crate::codec::http2::wire::Wire;
use crate::io::peer::Stream;
use crate::server::http1;
use crate::server::stream::{count_failed, nonce, refusal};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::pace::Pace;
use crate::session::record::Record;

mod waiting;

/// How a connection ended.
pub(super) enum Ended {
    /// Gracefully, or closed by the client.
    Closed,
    /// With this error.
    Failed(h2::Error),
    /// It was aborted, or the client did not close it in time.
    Cut,
}

/// The rejected streams that have been counted so far.
#[derive(Default)]
struct Tally {
    refused_count: u64,
    malformed_count: u64,
    /// The malformed streams that got a 431 response.
    oversize_count: u64,
}

/// A connection being served.
pub(super) struct Driver<'a, S: Stream, F> {
    session: &'a mut Session,
    wire: Wire<S>,
    h2: Connection<Wire<S>, Piece>,
    /// The waker with which `h2` signals that it has work.
    wakes: SuppressibleWaker,
    streams: FuturesUnordered<F>,
    inflows: Rc<Inflows>,
    windows: Windows,
    /// The number of SETTINGS frames that the client has acknowledged, and that therefore apply to its windows.
    confirmed_count: u32,
    /// The stream limit that was advertised when the connection began.
    stream_max_count: u16,
    run: fn(Start) -> F,
    tunnel_count: Rc<Cell<usize>>,
    waiting: Option<Waiting>,
    /// The bytes that had been sent to the client when the deadline was set.
    sent_bytes: u64,
    /// The minimum rate at which the client must read the queued output.
    reading: Pace,
    /// Whether finished streams have output that the client has not read yet. Only the driver enforces its deadline.
    has_unread_responses: bool,
    opened_ms: u64,
    accepted_count: u64,
    tally: Tally,
    sent: Rc<SentByStreams>,
    /// Whether the client was asked not to open more streams.
    is_leaving: bool,
    /// Whether the connection is being closed because of a violation by the client.
    is_refused: bool,
    /// Whether the connection is exempt from quiescing when its address moves.
    outlasts_quiesce: bool,
}

impl<'a, S: Stream, F: Future<Output = ()>> Driver<'a, S, F> {
    pub(super) fn new(
        session: &'a mut Session,
        wire: Wire<S>,
        h2: Connection<Wire<S>, Piece>,
        windows: Windows,
        run: fn(Start) -> F,
    ) -> Self {
        let http = &session.server.http;
        let stream_max_count = http.http2_limits.stream_max_count;
        let reading = Pace::of_reader(http, http.body_idle_timeout_ms);
        let inflows = wire.inflows();
        Self {
            opened_ms: session.guard.coarse_ms(),
            session,
            wire,
            h2,
            wakes: SuppressibleWaker::default(),
            streams: FuturesUnordered::new(),
            inflows,
            windows,
            confirmed_count: 0,
            stream_max_count,
            run,
            tunnel_count: Rc::default(),
            waiting: None,
            sent_bytes: 0,
            reading,
            has_unread_responses: false,
            accepted_count: 0,
            tally: Tally::default(),
            sent: Rc::default(),
            is_leaving: false,
            is_refused: false,
            outlasts_quiesce: false,
        }
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Ended> {
        loop {
            // The frames that the streams queue are handled right below, so no wakeup is needed.
            self.wakes.suppress();
            while let Poll::Ready(Some(())) = self.streams.poll_next_unpin(cx) {
                self.has_unread_responses = true;
            }
            self.fit_windows();
            let waker = self.wakes.resume(cx);
            let mut has_accepted = false;
            loop {
                match self.h2.poll_accept(&mut Context::from_waker(&waker)) {
                    Poll::Ready(Some(Ok((request, respond)))) => {
                        self.accept(request, respond);
                        has_accepted = true;
                    }
                    Poll::Ready(Some(Err(error))) => return Poll::Ready(Ended::Failed(error)),
                    Poll::Ready(None) => return Poll::Ready(Ended::Closed),
                    Poll::Pending => break,
                }
            }
            let confirmed_count = self.wire.confirmed_count();
            if std::mem::replace(&mut self.confirmed_count, confirmed_count) != confirmed_count {
                self.inflows.open_windows();
            }
            if let Some(reason) = self.wire.violation()
                && !self.is_refused
            {
                self.abort(reason);
            } else if !has_accepted && !self.inflows.gather() {
                break;
            }
        }
        match self.wire.poll_flush_all(cx) {
            Poll::Ready(Ok(())) => {
                self.has_unread_responses = false;
                self.count_refused();
            }
            Poll::Ready(Err(_)) => return Poll::Ready(Ended::Closed),
            Poll::Pending => {}
        }
        self.poll_waiting(cx)
    }

    /// Adjusts the flow-control windows, so that the streams share the connection's buffer budget.
    fn fit_windows(&mut self) {
        let clock = &self.session.worker.context.clock;
        if self.windows.is_new() && self.wire.confirmed_count() > 0 {
            self.windows.confirmed(clock.now_us());
        }
        let (open_count, taken_bytes) = (self.inflows.open_count(), self.inflows.taken_bytes());
        let fitting = self.windows.fitting(open_count, taken_bytes, || clock.now_us());
        // This fails if the client has not acknowledged the previous SETTINGS yet. The next poll tries again.
        if let Some(bytes) = fitting
            && self.h2.set_initial_window_size(bytes).is_ok()
        {
            self.windows.told(bytes);
            let stream_max_count = self.stream_max_count;
            self.h2.set_target_window_size(windows::connection_bytes(stream_max_count, bytes));
            // Recompute the deadline, because enlarged windows have one.
            self.waiting = self.waiting.filter(|waiting| *waiting != Waiting::Streams);
        }
    }

    /// Starts serving a stream.
    fn accept(&mut self, request: Request<RecvStream>, mut respond: SendResponse<Piece>) {
        self.session.refresh();
        let limits = &self.session.server.http.http2_limits;
        // Streams that the client has reset do not count toward the limit in `h2`, but still use resources here.
        if self.streams.len() >= usize::from(limits.stream_max_count) * 2 {
            return respond.send_reset(Reason::REFUSED_STREAM);
        }
        self.accepted_count += 1;
        let is_last = self.accepted_count == u64::from(limits.request_max_count)
            || (self.accepted_count == 1 && self.session.exceeded_limit().is_some());
        if is_last || (!self.session.is_trusted && !self.is_leaving) {
            self.leave();
        }
        self.session.counters.http2_request();
        let now_us = self.session.worker.context.clock.now_us();
        let (parts, body) = request.into_parts();
        let Session { worker, server, .. } = &*self.session;
        let (is_end, escapes) = (body.is_end_stream(), server.http.escape_non_ascii);
        let head =
            ClientHead::decode(&parts, is_end, escapes, worker.headers.take(), || nonce(worker));
        let head = match head {
            Ok(head) => head,
            Err(Malformed(rule)) => {
                respond.send_reset(Reason::PROTOCOL_ERROR);
                let failure = Failure::of_rule(FailureReason::BadRequest, rule);
                return count_failed(self.session, 0, failure);
            }
        };
        let mut session = self.session.of_stream();
        session.hear_proxy(head.headers());
        session.select_site(|| head.headers().get("host"));
        let body = match is_end {
            true => IncomingBody::default(),
            false => IncomingBody::new(Inflow::new(&self.inflows, body), head.body, Sender::Client),
        };
        let stream =
            ClientStream::new(&worker.buffers, body, respond, head.accept, Rc::clone(&self.sent));
        let (refusal, tunnel_count) = (refusal(self.session, &head), Rc::clone(&self.tunnel_count));
        let start = Start { session, stream, head, start_us: now_us, refusal, tunnel_count };
        self.streams.push((self.run)(start));
    }

    /// Sends GOAWAY. Streams that are already open are still served.
    fn leave(&mut self) {
        self.h2.graceful_shutdown();
        self.is_leaving = true;
    }

    /// Aborts the connection because of a violation by the client.
    fn abort(&mut self, reason: FailureReason) {
        Record::connection_failed(self.session, reason, "");
        self.h2.abrupt_shutdown(Reason::ENHANCE_YOUR_CALM);
        (self.is_leaving, self.is_refused) = (true, true);
    }

    /// Counts the streams that `h2` refused on its own. We know how many streams were opened, accepted, and refused
    /// because of the stream limit. The remainder were malformed, or got 431 because their headers were far too large.
    fn count_refused(&mut self) {
        let refused_count = self.wire.refused_count().saturating_sub(self.sent.refusals.get());
        for _ in self.tally.refused_count..refused_count {
            self.tally.refused_count += 1;
            count_failed(self.session, 0, FailureReason::Http2StreamLimit);
        }
        if self.is_leaving {
            // New streams are ignored after GOAWAY, and the client retries them on another connection.
            return;
        }
        let known_count = self.tally.refused_count + self.tally.malformed_count;
        for _ in self.accepted_count + known_count..self.wire.opened_count() {
            self.tally.malformed_count += 1;
            let ours_count = self.sent.last_headers.get() + self.tally.oversize_count;
            if self.wire.last_header_count() > ours_count {
                self.tally.oversize_count += 1;
                count_failed(self.session, 431, FailureReason::HeaderTooLarge);
            } else {
                count_failed(self.session, 0, FailureReason::BadRequest);
            }
        }
    }

    /// Closes the connection, and waits for the remaining streams.
    pub(super) async fn conclude(self, ended: Ended) {
        let Self { session, wire, h2, mut streams, is_leaving, is_refused, .. } = self;
        let mut lingers = is_leaving;
        if let Ended::Failed(error) = &ended
            && !is_refused
            && let Some(reason) = wire.violation().or_else(|| fault(error, || wire.flood()))
        {
            Record::connection_failed(session, reason, "");
            lingers = true;
        }
        drop(h2);
        let farewell = async {
            if matches!(ended, Ended::Cut) {
                wire.reset_on_drop();
            } else if lingers && let Some(stream) = wire.into_stream() {
                // Closing immediately would reset the connection and lose the data in flight.
                http1::linger(session, stream).await;
            }
        };
        // The streams notice that the client is gone, and are counted.
        let rest = async { while let Some(()) = streams.next().await {} };
        join(farewell, rest).await;
    }
}

/// The client's violation, if that caused the connection error.
fn fault(error: &h2::Error, flood: impl FnOnce() -> FailureReason) -> Option<FailureReason> {
    if !error.is_library() || !error.is_go_away() {
        return None;
    }
    match error.reason()? {
        Reason::NO_ERROR => None,
        Reason::ENHANCE_YOUR_CALM => Some(flood()),
        _ => Some(FailureReason::Http2Protocol),
    }
}
