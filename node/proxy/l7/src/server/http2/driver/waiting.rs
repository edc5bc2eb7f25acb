//! The wait states of an HTTP/2 connection, and their deadlines.

use std::future::Future;
use std::task::{Context, Poll};

use ballast_telemetry::FailureReason;
use ballast_workers::Interrupted;
use h2::Reason;

use super::{Driver, Ended};
use crate::codec::http2::windows;
use crate::io::peer::Stream;
use crate::server::http2::LEAVE_MS;
use crate::session::Session;

/// What a connection is waiting for, which determines its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waiting {
    /// The first request, while draining. Clients do not retry a request if a new connection rejects it.
    FirstRequest,
    /// Another request.
    Idle,
    /// The rest of a header block that started at this time, in ms.
    Header(u64),
    /// Its streams, which have deadlines of their own.
    Streams,
    /// The client to read the queued output.
    Client,
    /// The client to close the connection.
    Leave,
}

impl<S: Stream, F: Future<Output = ()>> Driver<'_, S, F> {
    fn waiting(&self) -> Waiting {
        if let Some(since_ms) = self.wire.header_since_ms()
            && !self.is_leaving
        {
            Waiting::Header(since_ms)
        } else if !self.streams.is_empty() && !self.has_unread_responses {
            Waiting::Streams
        } else if self.h2.has_streams() || self.wire.has_output() {
            Waiting::Client
        } else if self.is_leaving {
            Waiting::Leave
        } else if self.is_new() && self.session.guard.is_ending() {
            Waiting::FirstRequest
        } else {
            Waiting::Idle
        }
    }

    fn is_new(&self) -> bool {
        self.accepted_count == 0 && self.session.guard.coarse_ms() < self.opened_ms + LEAVE_MS
    }

    /// Enforces the deadline, and starts a graceful shutdown when the connection should end.
    pub(super) fn poll_waiting(&mut self, cx: &mut Context<'_>) -> Poll<Ended> {
        self.set_deadline();
        self.outlast_quiesce();
        let checked = match self.is_client_slow() {
            true => Err(Interrupted::Expired),
            false => self.session.guard.check(cx),
        };
        match checked {
            Ok(()) if self.session.guard.is_ending() && !self.is_leaving && !self.is_new() => {
                self.leave();
                cx.waker().wake_by_ref();
            }
            Ok(()) => {}
            Err(Interrupted::Cut) => return Poll::Ready(Ended::Cut),
            Err(Interrupted::Expired) => {
                match self.waiting() {
                    Waiting::Leave | Waiting::Client if self.is_refused => {
                        return Poll::Ready(Ended::Cut);
                    }
                    Waiting::Leave => {
                        // The client may still be reading its last response, but must not delay an address move.
                        self.h2.abrupt_shutdown(Reason::NO_ERROR);
                        let _told = self.h2.poll_closed(cx);
                        self.session.guard.outlast_quiesce();
                        return Poll::Ready(Ended::Closed);
                    }
                    Waiting::Streams if self.windows.are_wide() => {
                        self.windows.rest(self.inflows.taken_bytes());
                    }
                    Waiting::FirstRequest | Waiting::Idle | Waiting::Streams => self.leave(),
                    Waiting::Header(_) => self.abort(FailureReason::HeaderTimeout),
                    Waiting::Client => self.abort(FailureReason::Http2WindowStall),
                }
                self.waiting = None;
                cx.waker().wake_by_ref();
            }
        }
        Poll::Pending
    }

    /// Whether the client reads the queued output below the minimum rate.
    fn is_client_slow(&mut self) -> bool {
        let waits = self.waiting == Some(Waiting::Client) && !self.is_refused;
        self.reading.is_too_slow(self.session, self.wire.sent_bytes(), waits)
    }

    fn set_deadline(&mut self) {
        let waiting = self.waiting();
        let has_moved = waiting == Waiting::Client && self.wire.sent_bytes() != self.sent_bytes;
        if self.waiting == Some(waiting) && !has_moved {
            return;
        }
        self.waiting = Some(waiting);
        self.sent_bytes = self.wire.sent_bytes();
        let Session { server, guard, .. } = &*self.session;
        match waiting {
            Waiting::FirstRequest => guard.set_deadline_ms(self.opened_ms + LEAVE_MS),
            // A client that has just connected is expected to send a request promptly.
            Waiting::Idle if self.accepted_count == 0 => guard.set_timeout_ms(
                server.http.keep_alive_timeout_ms.min(server.http.header_timeout_ms),
            ),
            Waiting::Idle => guard.set_timeout_ms(server.http.keep_alive_timeout_ms),
            Waiting::Header(since_ms) => {
                guard.set_deadline_ms(since_ms.saturating_add(server.http.header_timeout_ms));
            }
            Waiting::Streams if self.windows.are_wide() => {
                guard.set_timeout_ms(windows::UNUSED_MS);
            }
            Waiting::Streams => guard.clear_deadline(),
            Waiting::Client if self.is_refused => guard.set_timeout_ms(LEAVE_MS),
            Waiting::Client => {
                let idle_ms = server.http.body_idle_timeout_ms;
                guard.set_timeout_ms(idle_ms.min(self.reading.left_ms()));
            }
            Waiting::Leave => guard.set_timeout_ms(LEAVE_MS),
        }
    }

    /// Stops an address move from waiting for this connection if only tunnels remain. Tunnels survive the move, so the
    /// connection that carries them must too.
    fn outlast_quiesce(&mut self) {
        let has_others = self.tunnel_count.get() < self.streams.len() || self.streams.is_empty();
        if self.is_leaving && !self.outlasts_quiesce && !has_others {
            self.session.guard.outlast_quiesce();
            self.outlasts_quiesce = true;
        }
    }
}
