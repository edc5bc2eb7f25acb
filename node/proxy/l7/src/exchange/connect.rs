//! Gets a connection to a member, and waits in the pool's queue if no member has capacity.
//!
//! Invariant: every wait has a timeout, and its duration is logged.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::task::{Context, Poll};

use ballast_balance::{InFlight, NoMember};
use ballast_model::ClientHalfClose;
use ballast_telemetry::FailureReason;
use ballast_workers::Interrupted;

use super::{Exchange, Request};
use crate::exchange::{queue, timings};
use crate::io::peer::{Link, Watch, why_left};
use crate::routing::persistence;
use crate::session::Session;
use crate::session::failure::Failure;
use crate::upstream::{self, Chosen, ConnectError, ConnectOptions, Connected, Purpose};

impl Exchange<'_> {
    /// Queues the request if the pool is only busy. A request that has already failed once is not queued.
    pub(super) async fn wait_for_member(
        &mut self,
        request: &mut Request<'_>,
        why: NoMember,
        last_failure: Option<Failure>,
    ) -> Result<(Chosen, InFlight), Failure> {
        match (why, last_failure) {
            (_, Some(failure)) => Err(failure),
            (why, None) if why.is_passing() => {
                let client = self.client.link();
                let wait = queue::wait(self.session, &request.pool, client, request.wanted, why);
                let clock = &self.session.worker.context.clock;
                let start_us = clock.now_us();
                // Boxed, because most requests never wait.
                let found = Box::pin(wait).await;
                let waited_us = clock.now_us().saturating_sub(start_us);
                self.record.queue_us = Some(waited_us);
                request.pool.shard().queued(waited_us);
                let (chosen, in_flight) = found.inspect_err(|_| {
                    timings::record_rejection(
                        &self.session.worker.context,
                        self.record,
                        &request.pool,
                    );
                })?;
                // The request waited for this member, even if others of the same client went elsewhere meanwhile.
                persistence::remember(self.session, &request.pool, &mut request.wanted, &chosen);
                Ok((chosen, in_flight))
            }
            (why, None) => {
                timings::record_rejection(&self.session.worker.context, self.record, &request.pool);
                Err(upstream::why_none(why).into())
            }
        }
    }

    pub(super) async fn connect(
        &mut self,
        purpose: Purpose,
        fresh: bool,
    ) -> Result<Connected, Failure> {
        let Some(chosen) = &self.record.chosen else {
            return Err(FailureReason::Internal.into());
        };
        let Session { worker, guard, .. } = self.session;
        let start_us = worker.context.clock.now_us();
        guard.set_timeout_ms(chosen.pool.spec().connect_timeout_ms);
        let client = (self.session.peer, self.session.local);
        let (tcp_us, is_crowded) = (Cell::new(None), Cell::new(false));
        let (clock, tcp_us, is_crowded) = (&worker.context.clock, &tcp_us, &is_crowded);
        let options = ConnectOptions { client, purpose, fresh, clock, tcp_us, is_crowded };
        let mut connect = Box::pin(upstream::connect(chosen, options));
        let is_abort = self.session.server.http.client_half_close == ClientHalfClose::Abort;
        let (client, mut watch) = (self.client.link(), Watch::new(is_abort));
        let wait = poll_fn(|cx| match connect.as_mut().poll(cx) {
            Poll::Pending => poll_leaving(cx, client, &mut watch, is_abort)
                .map(|reason| Err(ConnectError { reason, text: None })),
            connected => connected,
        });
        let connected = guard.until_ended(wait).await;
        let now_us = worker.context.clock.now_us();
        let connected_us = tcp_us.get().unwrap_or(now_us);
        let took_us = connected_us.saturating_sub(start_us);
        self.record.connect_us = Some(took_us);
        self.record.tls_us = tcp_us.get().map(|tcp_us| now_us.saturating_sub(tcp_us));
        let reason = match connected {
            Ok(Ok(_)) if chosen.pool.may_be_misdirected(&chosen.member.state, took_us) => {
                FailureReason::ConnectTimeout
            }
            Ok(Ok(stream)) => {
                chosen.counters.count(|shard| shard.connected(took_us));
                return Ok(stream);
            }
            Ok(Err(error)) => {
                if let Some(text) = error.text {
                    self.note_error(text);
                }
                error.reason
            }
            Err(Interrupted::Expired) if guard.is_over_limit() => FailureReason::DeadlineExceeded,
            Err(Interrupted::Expired) if is_crowded.get() => FailureReason::QueueTimeout,
            Err(Interrupted::Expired) => FailureReason::ConnectTimeout,
            Err(Interrupted::Cut) => FailureReason::Shutdown,
        };
        Err(reason.into())
    }

    /// Shows in the member's status which protocol rule its response violated.
    pub(super) fn note_rule(&self, chosen: &Chosen, failure: Failure) {
        if let Some(rule) = failure.rule {
            self.note_error(format!("invalid response from {}: {rule}", chosen.member.endpoint()));
        }
    }

    /// Shows `text` in the selected member's status.
    pub(super) fn note_error(&self, text: String) {
        if let Some(chosen) = &self.record.chosen {
            let now_unix_ms = self.session.worker.context.clock.coarse_unix_ms();
            chosen.member.state.notes.set_last_error(text, now_unix_ms);
        }
    }
}

/// Ready when the client has left while nothing is read or written. It ignores HTTP/2 streams, because only the body
/// reader can tell why one was reset.
fn poll_leaving(
    cx: &mut Context<'_>,
    client: &mut dyn Link,
    watch: &mut Watch,
    ends_by_half_close: bool,
) -> Poll<FailureReason> {
    let looked = watch.poll_look(cx, client).map(|()| why_left(client, ends_by_half_close));
    match looked {
        Poll::Ready(Some(reason)) => Poll::Ready(reason),
        Poll::Ready(None) | Poll::Pending => Poll::Pending,
    }
}
