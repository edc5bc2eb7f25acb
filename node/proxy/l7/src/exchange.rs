//! One request and its response, independent of the protocols on either side.
//!
//! ```text
//! accept ─► request filters ─► select a member ─► connect ─► relay ─► response filters ─► send the response
//!   rules        │                  ▲                │         │             ▲
//!                │                  └──── retry ─────┴─────────┘             │
//!                └──────────── a rule, a filter or an error responds ────────┘
//! ```
//! Invariant: nothing is retried once a byte of the final response has been sent to the client.

mod abandoned;
mod accept;
mod attempt;
mod attempts;
mod backlog;
mod cgi;
mod channel;
mod connect;
mod detached;
mod download;
mod failed_attempt;
mod filtered_body;
mod filtering;
mod forward;
mod hold;
mod mesh;
mod queue;
mod relay;
mod request_body;
mod respond;
mod retry;
mod subrequest;
mod timings;
mod transfer;
pub(crate) mod tunnel;

use ballast_telemetry::FailureReason;

pub(crate) use accept::{Received, Refused, Request, accept};
use download::Download;
use filtering::Filtering;
use respond::{LocalResponse, Reply};
use tunnel::Tunnel;

use crate::codec::endpoint::Client;
use crate::codec::request::ParsedRequest;
use crate::routing::{Answer, Routing};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;

/// What happens to the client's connection or stream after an exchange.
pub(crate) enum Ending {
    /// It stays open for the next request.
    KeepAlive,
    /// It is closed. With `linger`, the client may still be sending.
    Close { linger: bool },
    /// It is reset, so that the client notices that the response is incomplete.
    Abort,
    /// It continues as a tunnel.
    Tunnel(Box<Tunnel>),
}

/// A request being served.
pub(crate) struct Exchange<'a> {
    session: &'a Session,
    client: &'a mut dyn Client,
    record: &'a mut Record,
    /// Whether a response has begun that can still be ended with trailers.
    can_send_trailers: bool,
    /// The member's status, if filters may have replaced it.
    member_status: Option<u16>,
    /// The part of a response that the client has not taken, after the member is done.
    unsent: Option<Box<Download>>,
}

impl<'a> Exchange<'a> {
    pub(crate) fn new(
        session: &'a Session,
        client: &'a mut dyn Client,
        record: &'a mut Record,
    ) -> Self {
        Self {
            session,
            client,
            record,
            can_send_trailers: false,
            member_status: None,
            unsent: None,
        }
    }

    /// Serves an accepted request, and logs it unless it continues as a tunnel.
    // The request is borrowed, because an `async fn` copies its arguments twice.
    pub(crate) async fn run(&mut self, request: &mut Request<'_>) -> Ending {
        let mut ending = match request.filters.take() {
            None => self.serve(request, None).await,
            Some(filters) => ballast_http::boxed(|| self.serve_filtered(request, filters)).await,
        };
        let session = self.session;
        if request.grpc.is_some() {
            session.guard.set_limit_ms(None);
        }
        self.record.received_bytes += request.body.received_bytes();
        self.send_mirror(request);
        request.release(&session.worker);
        match &mut ending {
            Ending::Tunnel(tunnel) => tunnel.record = std::mem::take(self.record),
            _ => session.finish(self.record),
        }
        ending
    }

    /// Responds to a request that was refused before the rules ran, and logs it.
    pub(crate) async fn refuse(&mut self, refused: Refused) -> Ending {
        let Refused { failure, method, grpc } = refused;
        let reply = Reply::to_refused(method, grpc);
        let ending = Box::pin(self.fail(reply, failure, None)).await;
        self.session.finish(self.record);
        ending
    }

    /// Sends the response that the rules chose, or forwards the request.
    async fn serve(
        &mut self,
        request: &mut Request<'_>,
        mut filters: Option<&mut Filtering<'_>>,
    ) -> Ending {
        if request.is_answered() {
            return Box::pin(self.answer(request, filters)).await;
        }
        let failure = match self.forward(request, filters.as_deref_mut()).await {
            Ok(ending) => {
                let status = self.member_status.unwrap_or(self.record.status);
                self.count(request, status, self.record.reason);
                return ending;
            }
            Err(failure) => failure,
        };
        let reply = Reply::to_failed(self.session, request);
        let ending = Box::pin(self.fail(reply, failure, filters)).await;
        // The pool has failed even if a filter had a replacement, such as a stale response.
        let status = if self.record.reason.is_some() { self.record.status } else { failure.status };
        self.count(request, status, Some(failure.reason));
        ending
    }

    /// Sends the response of a rule.
    async fn answer(
        &mut self,
        request: &mut Request<'_>,
        filters: Option<&mut Filtering<'_>>,
    ) -> Ending {
        request.body.discard_received(self.client);
        let answer = request.routing.as_ref().and_then(|it| it.answer.as_ref());
        let Some(response) = answer.and_then(Answer::response) else {
            self.record.reason = Some(FailureReason::PolicyClosed);
            return Ending::Abort;
        };
        let local = match response {
            Ok(response) => LocalResponse::of_rule(response),
            Err((failure, headers)) => LocalResponse::error(
                self.session,
                request.grpc,
                failure,
                headers,
                &self.record.request_id_text(),
            ),
        };
        self.respond(Reply::to(self.session, request), local, filters).await
    }

    /// Counts the outcome for the pool and the member.
    fn count(&self, request: &Request<'_>, status: u16, reason: Option<FailureReason>) {
        let outcome = self.record.outcome(status, reason);
        request.pool.count(self.record.chosen.as_ref(), (status, reason), outcome);
        if let Some(took_us) = self.record.first_byte_us {
            request.pool.shard().responded(took_us);
        }
    }
}

/// Whether the client, the rules and the virtual server all allow another request on this connection.
#[inline]
fn may_keep_alive(
    session: &Session,
    request: &ParsedRequest,
    routing: Option<&Routing<'_>>,
) -> bool {
    let is_enabled = routing.and_then(|it| it.keep_alive).unwrap_or(session.server.http.keep_alive);
    is_enabled && request.keeps_alive() && !session.guard.is_ending() && session.is_wanted()
}

/// The failure for a filter that produced an invalid message or did not finish in time.
fn filter_failure(status: u16) -> Failure {
    Failure::with_status(FailureReason::FilterFailed, status)
}
