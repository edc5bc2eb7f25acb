//! Sends a request to members until one responds or no attempt is left, and then disposes of both connections.

use std::task::{Context, Waker};

use ballast_balance::{InFlight, NoMember};

use super::attempt::Answered;
use super::attempts::{AttemptFailure, Attempts};
use super::failed_attempt::Tried;
use super::filtering::Filtering;
use super::relay::{AttemptError, upload_failure};
use super::tunnel::Tunnel;
use super::{Ending, Exchange, Request};
use super::{abandoned, detached};
use crate::io::buffer::BUFFER_BYTES;
use crate::routing::persistence;
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;
use crate::upstream::MemberCodec;

impl Exchange<'_> {
    pub(super) async fn forward(
        &mut self,
        request: &mut Request<'_>,
        mut filters: Option<&mut Filtering<'_>>,
    ) -> Result<Ending, Failure> {
        let session = self.session;
        let worker = &*session.worker;
        if request.pool.is_placeholder() {
            request.body.discard_received(self.client);
            return Err(Failure::no_route(&session.server.http));
        }
        self.begin_mirror(request);
        if request.cgi.is_some() {
            self.prepare_cgi(request)?;
        }
        if request.hold.is_some() {
            Box::pin(self.hold_request(request)).await?;
            if request.cgi.is_some() {
                request.require_length()?;
            }
        } else if !request.body.has_ended() {
            let head = request.head.as_deref();
            request
                .body
                .limit_replay(head.map_or(0, |it| it.target.len() + it.headers.lines().len()));
            // Finds framing errors early, and shows whether the request can be sent twice.
            let mut cx = Context::from_waker(Waker::noop());
            let absorbed = request.body.absorb(&mut cx, self.client, &worker.buffers);
            absorbed.map_err(|error| upload_failure(&error))?;
        }
        self.send_mirror(request);
        persistence::note_split(session, request.routing.as_ref(), &request.pool, &request.wanted);
        let mut attempts = Attempts::default();
        loop {
            let chosen =
                persistence::choose(session, &request.pool, &mut request.wanted, attempts.tried());
            let (mut chosen, in_flight) = match chosen {
                Ok(chosen) => chosen,
                Err(NoMember::AllTried) if self.may_begin_round(&attempts) => {
                    attempts.begin_round();
                    continue;
                }
                Err(why) => {
                    self.record.awaited_pool = Some(request.pool.clone());
                    self.wait_for_member(request, why, attempts.last_failure()).await?
                }
            };
            if let Some(head) = &request.head {
                chosen.follow_host(head, session.server.site.as_ref());
            }
            self.record.attempt_begins(session, request.head.as_deref_mut());
            let chosen = self.record.chosen.insert(chosen).clone();
            self.record.attempt_chosen(session);
            let now_us = worker.context.clock.coarse_us();
            let mut tried = Tried::new(chosen, in_flight, now_us);
            let idle = self.take_idle(request, &tried.chosen, now_us, attempts.allows_reuse());
            tried.is_reused = idle.is_some();
            let (connected, idle_ms) = match idle {
                Some((connected, idle_ms)) => (Ok(connected), idle_ms),
                None => (self.connect(request.purpose(), !attempts.allows_reuse()).await, None),
            };
            let mut member = match connected {
                Ok(connected) if request.cgi.is_some() => {
                    request.cgi_codec(session, &tried.chosen, connected)?
                }
                Ok(connected) => MemberCodec::new(connected, &worker.buffers),
                // Another member does not help if this node is short of something.
                Err(failure) if !failure.reason.is_members_fault() => return Err(failure),
                Err(failure) => {
                    self.note_failure(
                        &mut attempts,
                        tried,
                        AttemptFailure::ConnectFailed,
                        failure,
                    )?;
                    continue;
                }
            };
            let attempt =
                self.attempt(request, member.as_member(), &mut tried, filters.as_deref_mut());
            let result = attempt.await;
            let feed = filters.as_deref_mut().and_then(Filtering::take_awaited_feed);
            let result =
                match (feed.and_then(|feed| Some((feed, detached::ending(&result)?))), result) {
                    (Some((feed, ending)), _) => {
                        self.detach(request, feed, member, tried.in_flight);
                        Ok(ending?)
                    }
                    (None, Ok(answered)) => {
                        Ok(self.conclude(request, answered, member, tried.in_flight))
                    }
                    (None, Err(error)) => Err((error, tried)),
                };
            let (error, tried) = match result {
                Ok(mut ending) => {
                    if let Some(mut unsent) = self.unsent.take() {
                        Box::pin(self.send_body(&mut unsent, request.body_idle_ms(session)))
                            .await?;
                    }
                    if let Ending::Close { linger } = &mut ending {
                        *linger = *linger || self.has_sent_more(request);
                    }
                    return Ok(ending);
                }
                Err(failed) => failed,
            };
            if let Some(idle_ms) = idle_ms
                && error.is_closed_early()
                && self.record.status == 0
            {
                tried.chosen.was_closed(idle_ms);
            }
            if let AttemptError::Failed(failure) = &error
                && self.record.status == 0
                && request.body.has_ended()
                && !request.is_grpc_stream
                && !request.is_subrequest
            {
                let waited_us =
                    session.worker.context.clock.now_us().saturating_sub(tried.asked_us);
                if abandoned::is_abandoned(failure.reason, waited_us) {
                    let attempt = (&tried.chosen, &tried.in_flight);
                    abandoned::count(session, self.record, attempt, tried.asked_us);
                }
            }
            if let Some(ending) = self.handle_error(&mut attempts, tried, error)? {
                return Ok(ending);
            }
            request.body.rewind();
        }
    }

    /// Keeps or closes the member's connection, and decides about the client's.
    fn conclude(
        &mut self,
        request: &Request<'_>,
        answered: Answered,
        member: MemberCodec,
        in_flight: InFlight,
    ) -> Ending {
        let Session { worker, server, .. } = self.session;
        let (keeps_alive, is_reusable) = match answered {
            Answered::Fully { keeps_alive, is_reusable } => (keeps_alive, is_reusable),
            Answered::Closed => return Ending::Abort,
            Answered::Upgraded => {
                let by_rule =
                    request.routing.as_ref().and_then(|it| it.timeouts.tunnel_idle_timeout_ms);
                let idle_timeout_ms = by_rule.unwrap_or(server.http.tunnel_idle_timeout_ms);
                let record = Record::default();
                return Ending::Tunnel(Box::new(Tunnel {
                    member,
                    in_flight,
                    record,
                    idle_timeout_ms,
                }));
            }
        };
        if is_reusable
            && let Some(chosen) = &self.record.chosen
            && let Some(stream) = member.into_idle()
        {
            if !request.is_authenticated {
                worker.pools.put_idle(
                    &request.pool,
                    chosen,
                    stream,
                    worker.context.clock.coarse_ms(),
                );
            } else if !request.is_subrequest {
                self.session.keep_authenticated(chosen.clone(), stream);
            }
        }
        if keeps_alive {
            return Ending::KeepAlive;
        }
        // A client that asked to close expects it. Any other may still be sending.
        Ending::Close { linger: !request.body.is_received() || request.parsed.keeps_alive() }
    }

    /// Whether the client has sent something after its request, such as an empty line or a TLS `close_notify`.
    fn has_sent_more(&mut self, request: &Request<'_>) -> bool {
        let link = self.client.link();
        // Most clients that close after one request send only a head and get little. That saves the system call.
        let is_brief = request.parsed.body.is_empty()
            && self.record.sent_bytes <= BUFFER_BYTES as u64
            && link.ends_by_drop();
        !is_brief && link.has_unread()
    }

    /// Starts to copy the request, if a rule mirrors it.
    #[inline]
    fn begin_mirror(&self, request: &mut Request<'_>) {
        if request.routing.as_ref().is_some_and(|routing| routing.mirror.is_some())
            && request.upgrade.is_none()
            && let Some(head) = &request.head
        {
            let copy = self.session.worker.mirrors.begin(head, request.body.length);
            request.body.copy = copy.map(Box::new);
        }
    }

    /// Sends the copy once it is complete.
    #[inline]
    pub(super) fn send_mirror(&self, request: &mut Request<'_>) {
        if request.body.copy.is_none() || !request.body.has_ended() {
            return;
        }
        let Session { worker, peer, local, .. } = self.session;
        let pool = request.routing.as_mut().and_then(|routing| routing.mirror.take());
        if let (Some(mut copy), Some(pool)) = (request.body.copy.take(), pool) {
            if pool.is_cgi() {
                let own = || {
                    super::cgi::context(
                        self.session,
                        &copy.head.target,
                        request.parsed.is_http_10,
                        None,
                    )
                };
                copy.cgi = Some(request.cgi.clone().unwrap_or_else(own));
            }
            worker.mirrors.send(&worker.context, &worker.buffers, pool, (*peer, *local), *copy);
        }
    }
}
