//! Keeps an HTTP/2 connection going: accepts its streams, has them served, sends what they wrote.
//!
//! Invariant: each stream that was opened is counted once, also where the protocol refused it by itself.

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
    /// In order, or by the client.
    Closed,
    /// With that.
    Failed(h2::Error),
    /// It was cut, or the client did not close in time.
    Cut,
}

/// Streams that were opened and came to nothing, as far as they were counted.
#[derive(Default)]
struct Tally {
    refused_count: u64,
    malformed_count: u64,
    /// Of those, the ones that were answered.
    oversize_count: u64,
}

/// A connection being served.
pub(super) struct Driver<'a, S: Stream, F> {
    session: &'a mut Session,
    wire: Wire<S>,
    h2: Connection<Wire<S>, Piece>,
    /// By which the protocol says that it has work.
    wakes: SuppressibleWaker,
    streams: FuturesUnordered<F>,
    inflows: Rc<Inflows>,
    windows: Windows,
    /// Settings that the client has confirmed, and that hold for its windows.
    confirmed_count: u32,
    /// What the client was told when the connection began.
    stream_max_count: u16,
    run: fn(Start) -> F,
    tunnel_count: Rc<Cell<usize>>,
    waiting: Option<Waiting>,
    /// Bytes that the client had taken when the deadline was set.
    sent_bytes: u64,
    /// How fast it has to take what its streams have left for it.
    reading: Pace,
    /// Whether streams have ended whose answers the client has not taken yet: nobody else looks after those.
    owes_answers: bool,
    opened_ms: u64,
    accepted_count: u64,
    tally: Tally,
    sent: Rc<SentByStreams>,
    /// Whether the client was asked not to open more streams.
    is_leaving: bool,
    /// Whether the connection is at its end for something that the client did.
    is_refused: bool,
    /// Whether a move of its address does not concern the connection any more.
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
            owes_answers: false,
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
            // What they give the protocol to do is done right below.
            self.wakes.suppress();
            while let Poll::Ready(Some(())) = self.streams.poll_next_unpin(cx) {
                self.owes_answers = true;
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
                self.break_off(reason);
            } else if !has_accepted && !self.inflows.gather() {
                break;
            }
        }
        match self.wire.poll_flush_all(cx) {
            Poll::Ready(Ok(())) => {
                self.owes_answers = false;
                self.count_refused();
            }
            Poll::Ready(Err(_)) => return Poll::Ready(Ended::Closed),
            Poll::Pending => {}
        }
        self.poll_waiting(cx)
    }

    /// Has streams share what the connection may make us hold.
    fn fit_windows(&mut self) {
        let clock = &self.session.worker.context.clock;
        if self.windows.is_new() && self.wire.confirmed_count() > 0 {
            self.windows.confirmed(clock.now_us());
        }
        let (open_count, taken_bytes) = (self.inflows.open_count(), self.inflows.taken_bytes());
        let fitting = self.windows.fitting(open_count, taken_bytes, || clock.now_us());
        // An error: the client has not confirmed what it was told last. It is tried again with the next
        // that comes.
        if let Some(bytes) = fitting
            && self.h2.set_initial_window_size(bytes).is_ok()
        {
            self.windows.told(bytes);
            let stream_max_count = self.stream_max_count;
            self.h2.set_target_window_size(windows::connection_bytes(stream_max_count, bytes));
            // There is a deadline for wide ones.
            self.waiting = self.waiting.filter(|waiting| *waiting != Waiting::Streams);
        }
    }

    /// Begins to serve a stream.
    fn accept(&mut self, request: Request<RecvStream>, mut respond: SendResponse<Piece>) {
        self.session.refresh();
        let limits = &self.session.server.http.http2_limits;
        // Those that the client broke off do not count for the protocol, but still cost us something.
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

    /// Asks the client not to open more streams; those that are open are served.
    fn leave(&mut self) {
        self.h2.graceful_shutdown();
        self.is_leaving = true;
    }

    /// Ends the connection for what the client did.
    fn break_off(&mut self, reason: FailureReason) {
        Record::connection_failed(self.session, reason, "");
        self.h2.abrupt_shutdown(Reason::ENHANCE_YOUR_CALM);
        (self.is_leaving, self.is_refused) = (true, true);
    }

    /// Counts streams that the protocol refused by itself. Of each that was opened it is known whether
    /// it was accepted, or refused because there are too many; the others were malformed, or answered
    /// with 431 because their header is far too large.
    fn count_refused(&mut self) {
        let refused_count = self.wire.refused_count().saturating_sub(self.sent.refusals.get());
        for _ in self.tally.refused_count..refused_count {
            self.tally.refused_count += 1;
            count_failed(self.session, 0, FailureReason::Http2StreamLimit);
        }
        if self.is_leaving {
            // Streams that come now are ignored: the client repeats them elsewhere.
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

    /// Ends what is left of the connection.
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
                // Closing at once would reset the connection, and what is on its way would be lost.
                http1::linger(session, stream).await;
            }
        };
        // They notice that there is nobody left to answer, and are counted.
        let rest = async { while let Some(()) = streams.next().await {} };
        join(farewell, rest).await;
    }
}

/// What a client did wrong, by the error that ended its connection.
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
