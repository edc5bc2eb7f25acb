//! Runs the filter chain of `ballast-filters` within an exchange.
//!
//! While a filter waits, the exchange keeps feeding it the body and watches the timeouts and the client.
//!
//! Invariant: a filter that fails, times out or produces an invalid message fails the request. Nothing is forwarded
//! without it.

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use ballast_filters::{
    Chain, Context, Destination, FilterSet, LogFields, Outcome, PathCheck, Rejection,
};
use ballast_http::{Body, Headers, Response, ResponseHead, boxed};
use ballast_model::FilterName;
use ballast_policy::target;
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::CompiledFilters;

use super::channel::Feed;
use super::filtered_body::{Detail, FilteredBody, TURN_POLL_COUNT};
use super::relay::{Relay, upload_failure};
use super::respond::{LocalResponse, Reply};
use super::subrequest::WorkerHost;
use super::{Ending, Exchange, Request, filter_failure};
use crate::codec::framing::BodyLength;
use crate::codec::request::{Method, ParsedRequest};
use crate::codec::response::ParsedResponse;
use crate::io::peer::why_left;
use crate::routing::grpc::GrpcForm;
use crate::routing::stages::{Inbound, path_check};
use crate::routing::{Routing, dependencies, key, member_has_tls, persistence};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::pace::Pace;
use crate::session::record::Record;
use crate::upstream::WorkerPool;

/// How often a request that waits for a filter checks whether its client is still there, in ms.
const CHECK_INTERVAL_MS: u64 = 1_000;

/// The filters of an accepted request, before they run.
pub(crate) struct PendingFilters<'a> {
    chain: Chain<'a>,
    /// The filters of the matching rules.
    sets: Vec<&'a CompiledFilters>,
    client: ballast_filters::Client,
    destination: Destination,
}

impl<'a> PendingFilters<'a> {
    /// Returns `None` if no filter runs for the request.
    #[inline]
    pub(super) fn of(
        session: &'a Session,
        inbound: &Inbound<'a, '_>,
        routing: Option<&Routing<'a>>,
        pool: &WorkerPool,
    ) -> Option<Box<Self>> {
        let own = session.server.filters.as_deref();
        let of_rules = routing.map_or(&[][..], |routing| &routing.filters);
        if (own.is_none() && of_rules.is_empty()) || routing.is_some_and(|it| it.skips_filters) {
            return None;
        }
        let sets = own.into_iter().chain(of_rules.iter().copied());
        let destination = match routing.and_then(|it| it.answer.as_ref()) {
            None => Destination::Pool(pool.name()),
            Some(answer) => match answer.failure() {
                None => Destination::of_response(answer.status()),
                Some(failure) => Destination::Rejected(failure.reason),
            },
        };
        let chain = FilterSet::chain(sets.map(|filters| &filters.set), &destination)?;
        let client =
            inbound.for_filters(session.worker.originals.take(), session.peer, session.local);
        Some(Box::new(Self { chain, sets: of_rules.to_vec(), client, destination }))
    }
}

/// The filters of a request, while they run.
pub(super) struct Filtering<'f> {
    session: &'f Session,
    chain: Chain<'f>,
    cx: Context<'f>,
    grpc: Option<GrpcForm>,
    response_ms: u64,
    detail: Detail,
    /// A clone of the feed of the member's body, which can outlive the attempt.
    feed: Option<Feed>,
}

/// A member's response after the filters.
pub(super) struct FilteredResponse {
    pub(super) parsed: ParsedResponse,
    pub(super) headers: Headers,
    /// `None` if the member's body is relayed as it is.
    pub(super) body: Option<Box<FilteredBody>>,
    /// Whether one of Ballast's errors has replaced the member's response.
    pub(super) is_error: bool,
}

impl Filtering<'_> {
    pub(super) fn detail(&self) -> Detail {
        Rc::clone(&self.detail)
    }

    pub(super) fn expects_response(&self) -> bool {
        self.chain.expects_response()
    }

    /// Whether a filter has responded with a page of Ballast's own, such as a challenge.
    pub(super) fn is_own_page(&self) -> bool {
        self.cx.is_own_page()
    }

    /// Whether the cache has responded in place of a member.
    pub(super) fn is_cached(&self) -> bool {
        self.chain.responder() == Some(FilterName::Cache)
    }

    /// Whether a filter reads the member's body independently of the client.
    pub(super) fn keeps_response_body(&self) -> bool {
        self.cx.keeps_response_body()
    }

    /// After an attempt: the feed of a body that such a filter has not received completely.
    pub(super) fn take_awaited_feed(&mut self) -> Option<Feed> {
        self.feed.take().filter(|feed| self.keeps_response_body() && feed.is_awaited())
    }

    pub(super) fn discard_response(&mut self) {
        self.chain.discard_response();
    }

    fn failure(&self, status: u16, cause: &str) -> Failure {
        cause.clone_into(&mut self.detail.borrow_mut());
        filter_failure(status)
    }

    fn rejected(&self, rejection: Rejection) -> LocalResponse {
        let Rejection { status, reason, detail, headers } = rejection;
        self.detail.replace(detail);
        LocalResponse::error(
            self.session,
            self.grpc,
            Failure::with_status(reason, status),
            headers,
            &self.cx.request_id(),
        )
    }

    /// Runs the response phases. Returns `None` if a filter closes the connection.
    async fn response(&mut self, mut local: LocalResponse) -> Option<LocalResponse> {
        loop {
            let (status, reason) = (local.response.head.status, local.failure.map(|it| it.reason));
            match self.chain.response(&self.cx, &mut local.response, reason).await {
                Outcome::Close => return None,
                Outcome::Reject(rejection) => local = self.rejected(rejection),
                Outcome::Continue | Outcome::Respond(_) => {
                    let changed = Some(local.response.head.status).filter(|new| *new != status);
                    if changed.is_some_and(|new| !(200..=999).contains(&new)) {
                        let failure = self.failure(500, "a filter set an invalid status");
                        return Some(LocalResponse::error(
                            self.session,
                            self.grpc,
                            failure,
                            Headers::new(),
                            &self.cx.request_id(),
                        ));
                    }
                    // Another error page does not undo a failure, but a stale response does.
                    if changed.is_some_and(|new| new < 400 || self.cx.failure().is_none()) {
                        local.failure = None;
                    }
                    return Some(LocalResponse { is_filtered: true, ..local });
                }
            }
        }
    }

    /// Runs the response phases on a member's response. Returns `None` if a filter closes the connection.
    pub(super) async fn member_response(
        &mut self,
        record: &mut Record,
        relay: &mut Relay<'_>,
        request: &ParsedRequest,
        original: &ParsedResponse,
        head: ResponseHead,
    ) -> Result<Option<FilteredResponse>, Failure> {
        let (mut feed, body) = Feed::new(original.content_length);
        self.feed = Some(feed.clone());
        let local = LocalResponse::of_rule(Response { head, body });
        let (response_ms, detail) = (self.response_ms, self.detail());
        let filtered = {
            let mut phases = pin!(self.response(local));
            poll_fn(|cx| relay.poll_filters(cx, phases.as_mut(), &mut feed, response_ms)).await?
        };
        let Some(LocalResponse { response: Response { head, mut body }, failure, .. }) = filtered
        else {
            record.status = 0;
            record.reason = Some(FailureReason::PolicyClosed);
            return Ok(None);
        };
        if let Some(failure) = failure {
            record.fail(failure);
        }
        let parsed = ParsedResponse::of_local(&head, body.length(), request.method);
        let has_body = parsed.body != BodyLength::None;
        let is_relayed = body.is_passthrough() && has_body == (original.body != BodyLength::None);
        if !has_body {
            body = Body::empty();
        }
        let body =
            (!is_relayed).then(|| Box::new(FilteredBody::new(body, Some(feed), Some(detail))));
        relay.begin_body(if is_relayed { original.body } else { parsed.body });
        Ok(Some(FilteredResponse {
            parsed,
            headers: head.headers,
            body,
            is_error: failure.is_some(),
        }))
    }

    fn log(&mut self) -> LogFields {
        let mut fields = self.chain.log(&self.cx);
        let detail = self.detail.take();
        if !detail.is_empty() {
            fields.detail = detail;
        }
        fields
    }
}

impl Exchange<'_> {
    /// Like [`Exchange::serve`], with the request phases before it and the log phase after it.
    pub(super) async fn serve_filtered(
        &mut self,
        request: &mut Request<'_>,
        pending: Box<PendingFilters<'_>>,
    ) -> Ending {
        let (session, PendingFilters { chain, sets, client, destination }) =
            (self.session, *pending);
        let persistence = request.routing.as_ref().and_then(|routing| routing.persistence);
        let host = WorkerHost {
            session,
            pool: Rc::clone(&request.pool),
            cgi: request.cgi.clone(),
            sets,
            persistence,
            response_ms: request.response_ms(session),
        };
        let path_check = path_check(&session.server, &session.facts, &host);
        let id = self.record.identity.request_id;
        let format_id = |client: &ballast_filters::Client| id.text(&client.request.headers);
        let mut cx = Context::new(&host, &session.server.name, client, destination);
        cx.format_request_id = Some(&format_id);
        cx.path_check = path_check.as_ref().map(|it| it as PathCheck<'_>);
        if let Some(prefixes) = request.routing.as_mut().and_then(|it| it.prefixes.take()) {
            cx.route = *prefixes;
        }
        cx.tls = session.facts.tls(session.tls_version);
        cx.protocol = session.version.protocol(request.parsed.is_http_10);
        (cx.guard, cx.fingerprint) =
            (Some(&session.server.guard), session.facts.fingerprint.clone());
        cx.pressure_percent = session.worker.context.pressure.percent();
        cx.claims = request.routing.as_mut().and_then(|routing| routing.claims.take());
        cx.route.member_has_tls =
            request.pool.with_spec(|pool| member_has_tls(pool, cx.client.scheme));
        if chain.caches() {
            let record = cx.dependencies.get_mut();
            if let Some(of_rules) = request.routing.as_mut().and_then(|it| it.dependencies.take()) {
                *record = *of_rules;
            }
            dependencies::add_client(record, &session.facts);
            // With NTLM and Negotiate, only the member knows the user.
            if request.is_authenticated || session.authenticated_member().is_some() {
                record.set_private();
            }
        }
        let (grpc, response_ms) = (request.grpc, request.response_ms(session));
        let filters = &mut Filtering {
            session,
            chain,
            cx,
            grpc,
            response_ms,
            detail: Detail::default(),
            feed: None,
        };
        let local = match self.filter_request(request, filters, &host).await {
            Ok(Outcome::Continue) => Err(boxed(|| self.serve(request, Some(filters))).await),
            Ok(Outcome::Respond(response)) => Ok(LocalResponse::of_rule(response)),
            Ok(Outcome::Reject(rejection)) => Ok(filters.rejected(rejection)),
            Ok(Outcome::Close) => {
                self.record.reason = Some(FailureReason::PolicyClosed);
                Err(Ending::Abort)
            }
            Err(failure) => {
                let reply = Reply::to_failed(session, request);
                Err(Box::pin(self.fail(reply, failure, Some(filters))).await)
            }
        };
        let ending = match local {
            Ok(local) => {
                request.body.discard_received(self.client);
                let ending = self.respond(Reply::to(session, request), local, Some(filters)).await;
                if filters.is_cached() {
                    request.pool.shard().cached(self.record.status);
                }
                ending
            }
            Err(ending) => ending,
        };
        self.record.note_filters(filters.log());
        session.worker.originals.give(std::mem::take(&mut filters.cx.client.request));
        ending
    }

    /// Runs the request phases and the upstream selection, and applies their changes to `request`.
    async fn filter_request(
        &mut self,
        request: &mut Request<'_>,
        filters: &mut Filtering<'_>,
        host: &WorkerHost<'_>,
    ) -> Result<Outcome, Failure> {
        let mut head = request.head.take().ok_or(FailureReason::Internal)?;
        let (mut feed, body) = match request.body.length {
            length if length.is_empty() => (None, Body::empty().into_passthrough()),
            length => {
                let (feed, body) = Feed::new(length.exact());
                (Some(feed), body)
            }
        };
        let mut message = ballast_http::Request { head: std::mem::take(&mut *head), body };
        let mut has_continued = false;
        let outcome = {
            let phases = pin!(filters.chain.request(&filters.cx, &mut message));
            self.drive(phases, request, feed.as_mut(), &mut has_continued).await
        };
        *head = message.head;
        let head = request.head.insert(head);
        if !matches!(outcome, Ok(Outcome::Continue)) {
            if let Some(cgi) = &request.cgi {
                // A filter that responds may have started a background fetch, which runs after this.
                cgi.parameters
                    .get_or_init(|| filters.chain.select_upstream(&filters.cx).parameters);
            }
            return outcome;
        }
        if has_continued {
            head.headers.remove("expect");
        }
        let is_target = head.target.starts_with(b"/") || head.target == b"*";
        if !is_target || !target::is_clean(&head.target) {
            return Err(filters.failure(500, "a filter set an invalid request target"));
        }
        request.method = Method::new(head.method.as_str().as_bytes());
        if !message.body.is_passthrough() {
            request.body.replace(FilteredBody::new(message.body, feed, Some(filters.detail())));
        }
        let selection = filters.chain.select_upstream(&filters.cx);
        if let Some(name) = &selection.pool {
            let pool = host.pool(name).ok_or_else(|| filters.failure(500, "unknown pool"))?;
            request.wanted.key =
                pool.key(|it| key::of_request(it, &head.target, head.headers.view()));
            request.routing.get_or_insert_default().pool = Some(Rc::clone(&pool));
            request.pool = pool;
            let (target, is_http_10) =
                (&filters.cx.client.request.target, request.parsed.is_http_10);
            let fastcgi = request.routing.as_ref().and_then(|it| it.fastcgi).cloned();
            request.cgi = request
                .pool
                .is_cgi()
                .then(|| super::cgi::context(self.session, target, is_http_10, fastcgi));
        }
        if selection.pool.is_some() || selection.member.is_some() || selection.persistence.is_some()
        {
            let (routing, client) = (request.routing.as_ref(), &filters.cx.client);
            let found = persistence::find_selected(
                self.session,
                routing,
                &request.pool,
                client,
                &selection,
            );
            let wanted = &mut request.wanted;
            (wanted.persistent, wanted.known, wanted.needs_cookie) =
                (found.member, found.known, found.needs_cookie);
        }
        if let Some(cgi) = &request.cgi {
            cgi.parameters.get_or_init(|| selection.parameters);
        }
        Ok(Outcome::Continue)
    }

    /// Polls the request phases, and feeds them the client's body if they read it.
    async fn drive<T>(
        &mut self,
        mut phases: std::pin::Pin<&mut impl Future<Output = T>>,
        request: &mut Request<'_>,
        mut feed: Option<&mut Feed>,
        has_continued: &mut bool,
    ) -> Result<T, Failure> {
        let session = self.session;
        let (idle_ms, response_ms) = (request.body_idle_ms(session), request.response_ms(session));
        let mut pace = Pace::of_sender(&session.server.http, idle_ms);
        let mut since_ms = session.guard.coarse_ms();
        poll_fn(|cx| {
            for turn in 1..=TURN_POLL_COUNT {
                if let Poll::Ready(output) = phases.as_mut().poll(cx) {
                    return Poll::Ready(Ok(output));
                }
                let Some(feed) = &mut feed else { break };
                let pumped = feed.pump(cx, &mut request.body.limited(self.client));
                if !pumped.map_err(|error| upload_failure(&error))? {
                    break;
                }
                since_ms = session.guard.coarse_ms();
                if turn == TURN_POLL_COUNT {
                    cx.waker().wake_by_ref();
                }
            }
            let is_starved = feed.as_ref().is_some_and(|feed| feed.is_starved());
            if is_starved {
                let held = request.hold.as_mut().map(|hold| &mut hold.expects_continue);
                let is_due = std::mem::take(held.unwrap_or(&mut request.parsed.expects_continue));
                *has_continued |= is_due;
                self.continue_request(cx, is_due)?;
            }
            let is_slow = pace.is_too_slow(session, request.body.received_bytes(), is_starved);
            let (stalled, limit_ms) = match is_starved {
                true => (FailureReason::BodyTimeout.into(), idle_ms),
                false => (filter_failure(504), response_ms),
            };
            let too_slow = is_slow.then_some(FailureReason::BodyTooSlow);
            self.poll_deadline(cx, since_ms.saturating_add(limit_ms), stalled, too_slow).map(Err)
        })
        .await
    }

    /// Ready when a wait for filters must end. It wakes regularly to check whether the client has left.
    fn poll_deadline(
        &mut self,
        cx: &mut std::task::Context<'_>,
        deadline_ms: u64,
        stalled: Failure,
        too_slow: Option<FailureReason>,
    ) -> Poll<Failure> {
        let guard = &self.session.guard;
        let now_ms = guard.coarse_ms();
        if now_ms >= deadline_ms {
            return Poll::Ready(stalled);
        }
        if guard.check(cx).is_err()
            && let Some(reason) = why_left(self.client.link(), false)
        {
            return Poll::Ready(reason.into());
        }
        guard.set_deadline_ms(deadline_ms.min(now_ms + CHECK_INTERVAL_MS));
        self.poll_interrupted(cx, stalled.reason, too_slow).map(Failure::from)
    }

    /// Runs the response phases on a response of Ballast's own. Returns `None` if nothing is to be sent.
    pub(super) async fn filter_local_response(
        &mut self,
        filters: &mut Filtering<'_>,
        reply: Reply<'_>,
        local: LocalResponse,
    ) -> Option<LocalResponse> {
        let deadline_ms = self.session.guard.coarse_ms().saturating_add(reply.response_ms);
        let mut phases = pin!(filters.response(local));
        let filtered = poll_fn(|cx| match phases.as_mut().poll(cx) {
            Poll::Ready(filtered) => Poll::Ready(Ok(filtered)),
            Poll::Pending => {
                self.poll_deadline(cx, deadline_ms, filter_failure(504), None).map(Err)
            }
        });
        match filtered.await {
            Ok(Some(local)) => Some(local),
            Err(failure) if failure.reason == FailureReason::FilterFailed => {
                Some(LocalResponse::error(
                    self.session,
                    reply.grpc,
                    failure,
                    Headers::new(),
                    &self.record.request_id_text(),
                ))
            }
            result => {
                let reason = result.err().map_or(FailureReason::PolicyClosed, |it| it.reason);
                self.record.reason.get_or_insert(reason);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests;
