//! Drives an HTTP/3 connection: the handshake, new streams, deadlines and the graceful shutdown.
//!
//! Invariant: a request that the client sent before it received the GOAWAY is served.

use std::future::{Future, poll_fn};
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use ballast_quic::{Connection, Dir, Lost, StreamId};
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::client_tls::TOO_LATE;
use ballast_workers::Interrupted;
use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;

use super::control::Control;
use super::limits::Counts;
use super::stream::Start;
use crate::codec::http3::client_stream::ClientStream;
use crate::codec::http3::control::LAST_REQUEST_ID;
use crate::codec::http3::head::SectionLimits;
use crate::codec::http3::incoming::{Incoming, Streams};
use crate::codec::http3::{Violation, code};
use crate::session::Session;
use crate::session::record::Record;

/// The per-field overhead in the size of a field section (RFC 9114 §4.2.2).
const FIELD_OVERHEAD_BYTES: u32 = 32;
/// How long requests are still accepted after the first GOAWAY, and how long the client may then take to close, in ms.
const LEAVE_MS: u64 = 2_000;
/// The closing period of a connection that is cut (RFC 9000 §10.2.1). Without one, the client's acknowledgment of the last
/// response would get a stateless reset, which hides the reason for the close.
const CUT_CLOSING_TIME: Duration = Duration::from_millis(80);
/// Time between pings while streams are open, in ms. It is below the idle timeouts of clients and NAT devices.
const PING_MS: u64 = 10_000;

/// What a connection is waiting for, which determines its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Waiting {
    Handshake,
    /// Its streams, which have deadlines of their own.
    Streams,
    /// The client to acknowledge the last responses.
    Acknowledgments,
    /// The first request, while draining. Clients do not retry a request if a new connection rejects it.
    FirstRequest,
    Request,
    /// The client to close the connection.
    Close,
}

/// A connection being served.
pub(super) struct Driver<'a, F> {
    session: &'a mut Session,
    shared: Rc<Streams>,
    control: Control,
    streams: FuturesUnordered<F>,
    run: fn(Start) -> F,
    counts: Counts,
    start_us: u64,
    /// Whether the session knows the client's server name, so that requests may be read.
    is_secured: bool,
    is_established: bool,
    waiting: Option<Waiting>,
    accepted_count: u64,
    /// When the first GOAWAY was sent, in ms.
    leaving_since_ms: Option<u64>,
    /// Whether the final GOAWAY was sent.
    rejects_requests: bool,
}

impl<'a, F: Future<Output = ()>> Driver<'a, F> {
    pub(super) fn new(
        session: &'a mut Session,
        quic: Rc<Connection>,
        start_us: u64,
        run: fn(Start) -> F,
    ) -> Self {
        let http = &session.server.http;
        let overhead_bytes = FIELD_OVERHEAD_BYTES * u32::from(http.header_max_count);
        Self {
            control: Control::new(http.header_max_bytes + overhead_bytes),
            session,
            shared: Rc::new(Streams::new(quic)),
            streams: FuturesUnordered::new(),
            run,
            counts: Counts::default(),
            start_us,
            is_secured: false,
            is_established: false,
            waiting: None,
            accepted_count: 0,
            leaving_since_ms: None,
            rejects_requests: false,
        }
    }

    /// Ready when the connection has ended.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let quic = Rc::clone(&self.shared.quic);
        quic.poll_events(cx);
        self.follow_handshake();
        if let Some(lost) = quic.lost() {
            self.record_loss(lost);
            return Poll::Ready(());
        }
        if self.is_secured
            && let Err(Violation { code, rule }) = self.poll_streams(cx)
        {
            let reason = match code {
                code::EXCESSIVE_LOAD => FailureReason::Http3ExcessiveLoad,
                _ => FailureReason::Http3Protocol,
            };
            Record::connection_failed(self.session, reason, rule.0);
            quic.close(code, rule.0);
            return Poll::Ready(());
        }
        if !self.keep_waiting(cx) {
            self.reject_requests();
            self.control.poll_send(cx, &quic);
            quic.poll_transmit(cx);
            quic.close(code::NO_ERROR, "");
            return Poll::Ready(());
        }
        if self.is_secured {
            self.control.poll_send(cx, &quic);
        }
        quic.poll_transmit(cx);
        Poll::Pending
    }

    fn follow_handshake(&mut self) {
        if self.is_established {
            return;
        }
        let quic = &self.shared.quic;
        self.is_established = quic.is_established();
        if !self.is_established && (self.is_secured || !quic.has_early_data()) {
            return;
        }
        let negotiated = quic.negotiated();
        if self.is_established {
            self.session.counters.tls_handshake(negotiated.is_resumed);
            self.session.counters.http3_connection();
        }
        // Early data comes only from clients that are not asked for a certificate, so nothing is missing then.
        if !self.is_secured
            && let Some(tls) = self.session.server.tls.clone()
        {
            self.session.secure(&tls, negotiated.server_name, negotiated.certificates.as_deref());
            self.session.set_fingerprint(negotiated.fingerprint);
            self.is_secured = true;
        }
    }

    fn poll_streams(&mut self, cx: &mut Context<'_>) -> Result<(), Violation> {
        let frame_count = self.control.poll_receive(cx, &self.shared.quic)?;
        let stopped_count = self.shared.quic.take_stopped_count();
        self.count([stopped_count, 0, frame_count])?;
        while let Some(id) = self.shared.quic.accept(Dir::Bi) {
            self.accept(id);
        }
        while let Poll::Ready(Some(())) = self.streams.poll_next_unpin(cx) {}
        self.shared.violation.get().map_or(Ok(()), Err)?;
        self.count([0, self.shared.reset_count.take(), self.shared.filler_count.take()])
    }

    fn count(&mut self, counts: [u32; 3]) -> Result<(), Violation> {
        let Session { server, guard, .. } = &*self.session;
        self.counts.add(counts, &server.http.http2_limits, guard.coarse_ms())
    }

    fn accept(&mut self, id: StreamId) {
        self.session.refresh();
        let start_us = self.session.worker.context.clock.now_us();
        if self.leaving_since_ms.is_some_and(|since_ms| start_us / 1_000 >= since_ms + LEAVE_MS) {
            self.reject_requests();
        }
        let http = &self.session.server.http;
        let limits = &http.http2_limits;
        let section = SectionLimits {
            max_bytes: http.header_max_bytes as usize,
            max_count: http.header_max_count.into(),
        };
        let stream = ClientStream::new(Incoming::new(Rc::clone(&self.shared), id, section));
        self.accepted_count += u64::from(!self.rejects_requests);
        // Canceled streams do not count for QUIC's limit, but their exchanges may still be ending.
        if self.rejects_requests || self.streams.len() >= usize::from(limits.stream_max_count) * 2 {
            self.shared.reset_count.update(|count| count + 1);
            return stream.reset_with(code::REQUEST_REJECTED);
        }
        self.counts.add_request();
        // After a GOAWAY, Chromium fails the requests that are queued for a stream. So a burst may finish first.
        let is_busy =
            self.shared.quic.sending_count() > usize::from(limits.stream_max_count) / 2 + 2;
        if self.accepted_count >= u64::from(limits.request_max_count) * (1 + u64::from(is_busy))
            || self.session.exceeded_limit().is_some()
            || !self.session.is_trusted
        {
            self.leave();
        }
        let start = Start { session: self.session.of_stream(), stream, start_us };
        self.streams.push((self.run)(start));
        // Each request restarts the keep-alive timeout, even if it is done within this poll.
        self.waiting =
            self.waiting.filter(|it| matches!(it, Waiting::Handshake | Waiting::Streams));
    }

    /// Asks the client to send further requests on a new connection.
    fn leave(&mut self) {
        if self.leaving_since_ms.is_none() {
            self.leaving_since_ms = Some(self.session.guard.coarse_ms());
            self.control.go_away(LAST_REQUEST_ID);
        }
    }

    /// Tells the client which requests it can safely send again.
    fn reject_requests(&mut self) {
        if !std::mem::replace(&mut self.rejects_requests, true) {
            self.control.go_away(4 * self.accepted_count);
        }
    }

    fn should_end(&self) -> bool {
        self.session.guard.is_ending() || self.shared.quic.is_unwanted()
    }

    fn is_new(&self) -> bool {
        self.accepted_count == 0
            && self.session.guard.coarse_ms() < self.start_us / 1_000 + LEAVE_MS
    }

    /// Enforces the deadline, and drains the connection on request. Returns false if it must be closed now.
    fn keep_waiting(&mut self, cx: &Context<'_>) -> bool {
        if self.should_end() && !self.is_new() {
            self.leave();
        }
        let tunnel_count = self.shared.tunnel_count.get();
        if self.leaving_since_ms.is_some() && tunnel_count > 0 && tunnel_count == self.streams.len()
        {
            // A move of the address does not wait for tunnels.
            self.session.guard.outlast_quiesce();
        }
        loop {
            let waiting = self.set_deadline();
            match (self.session.guard.check(cx), waiting) {
                (Ok(()), _) => return !self.shared.quic.is_dismissed(),
                (Err(Interrupted::Expired), Waiting::Streams) => self.shared.quic.ping(),
                (Err(Interrupted::Expired), Waiting::FirstRequest | Waiting::Request) => {
                    self.leave();
                }
                (Err(Interrupted::Expired), Waiting::Handshake) => {
                    self.record_loss(Lost::TimedOut);
                    return false;
                }
                (Err(_), _) => return false,
            }
            self.waiting = None;
        }
    }

    fn set_deadline(&mut self) -> Waiting {
        let Session { server, guard, .. } = &*self.session;
        let (waiting, timeout_ms) = if !self.is_established {
            (Waiting::Handshake, server.http.header_timeout_ms)
        } else if !self.streams.is_empty() {
            (Waiting::Streams, PING_MS)
        } else if self.shared.quic.sending_count() > self.control.sending_count() {
            (Waiting::Acknowledgments, server.http.body_idle_timeout_ms)
        } else if self.leaving_since_ms.is_some() {
            (Waiting::Close, LEAVE_MS)
        } else if self.should_end() {
            (Waiting::FirstRequest, LEAVE_MS)
        } else {
            (Waiting::Request, server.http.keep_alive_timeout_ms)
        };
        if self.waiting.replace(waiting) != Some(waiting) {
            guard.set_timeout_ms(timeout_ms);
        }
        waiting
    }

    /// Logs the end of a connection, if it is a failure. Its requests log their own.
    fn record_loss(&self, lost: Lost) {
        let quic = &self.shared.quic;
        let why = match lost {
            Lost::Violation(why) if self.is_established => {
                return Record::connection_failed(self.session, FailureReason::Http3Protocol, &why);
            }
            _ if self.is_established => return,
            Lost::Violation(why) => why,
            Lost::Closed(why) => format!("the client ended the handshake: {why}"),
            Lost::TimedOut if quic.time_out_handshake() => TOO_LATE.to_owned(),
            Lost::TimedOut | Lost::Locally => return,
        };
        let name = quic.negotiated().server_name.unwrap_or_default();
        Record::handshake_failed(
            self.session,
            self.start_us,
            &name,
            (FailureReason::TlsHandshake, &why),
        );
    }

    /// Closes the connection, and waits for the streams. They notice that the client is gone, and are counted.
    pub(super) async fn conclude(mut self) {
        let (guard, quic) = (&self.session.guard, &self.shared.quic);
        let closing = async {
            let closed = || poll_fn(|cx| quic.poll_closed(cx));
            let is_cut = poll_fn(|cx| Poll::Ready(guard.check(cx) == Err(Interrupted::Cut))).await;
            if is_cut && !quic.is_dismissed() {
                // A moving address is kept until this ends, so the client's packets still arrive here.
                let _elapsed = timeout(CUT_CLOSING_TIME, closed()).await;
            } else {
                guard.outlast_quiesce();
                guard.set_timeout_ms(if quic.is_dismissed() { 0 } else { LEAVE_MS });
                let _interrupted = guard.until_ended(closed()).await;
            }
        };
        let _closed =
            join(closing, async { while let Some(()) = self.streams.next().await {} }).await;
    }
}
