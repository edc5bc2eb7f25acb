//! Responses that do not come from a member: those of rules and filters, and errors.
//!
//! Invariant: a client that has received part of one final response never gets another.

use ballast_http::{Headers, HeadersRef, Response};
use ballast_telemetry::FailureReason;

use super::download::Download;
use super::filtered_body::{Detail, FilteredBody};
use super::filtering::Filtering;
use super::{Ending, Exchange, Request, may_keep_alive};
use crate::codec::endpoint::OutgoingResponse;
use crate::codec::framing::BodyLength;
use crate::codec::request::Method;
use crate::codec::response::ParsedResponse;
use crate::codec::trailer::TrailerOf;
use crate::routing::grpc::{self, GrpcForm};
use crate::routing::own::OwnFields;
use crate::routing::persistence;
use crate::session::failure::Failure;
use crate::session::{Session, pages};

/// How long the client may take to accept an error or the response of a rule, in ms.
const OWN_RESPONSE_MS: u64 = 5_000;

/// What a response depends on besides its content.
#[derive(Clone, Copy)]
pub(super) struct Reply<'r> {
    pub(super) method: Method,
    pub(super) grpc: Option<GrpcForm>,
    pub(super) keeps_alive: bool,
    /// Whether the client may still be sending when the connection is closed.
    pub(super) linger: bool,
    pub(super) is_http_10: bool,
    /// The longest pause within a body from a filter, in ms.
    pub(super) body_idle_ms: u64,
    /// The longest wait for response filters, in ms.
    pub(super) response_ms: u64,
    /// `None` if it was refused before the rules ran.
    request: Option<&'r Request<'r>>,
    /// Whether a filter has responded with a page of Ballast's own.
    is_own_page: bool,
    /// Whether the cache has responded in place of a member.
    is_cached: bool,
}

impl<'r> Reply<'r> {
    /// For a request that was refused before the rules ran. The connection is closed.
    pub(super) fn to_refused(method: Method, grpc: Option<GrpcForm>) -> Self {
        Self {
            method,
            grpc,
            keeps_alive: false,
            linger: true,
            is_http_10: false,
            body_idle_ms: OWN_RESPONSE_MS,
            response_ms: OWN_RESPONSE_MS,
            request: None,
            is_own_page: false,
            is_cached: false,
        }
    }

    pub(super) fn to(session: &Session, request: &'r Request<'_>) -> Self {
        let (parsed, is_received) = (&request.parsed, request.body.is_received());
        Self {
            method: parsed.method,
            grpc: request.grpc,
            keeps_alive: is_received && may_keep_alive(session, parsed, request.routing.as_ref()),
            linger: !is_received || parsed.keeps_alive() || !parsed.body.is_empty(),
            is_http_10: parsed.is_http_10,
            body_idle_ms: request.body_idle_ms(session),
            response_ms: request.response_ms(session),
            request: Some(request),
            is_own_page: false,
            is_cached: false,
        }
    }

    /// For a request that could not be forwarded.
    pub(super) fn to_failed(session: &Session, request: &'r Request<'_>) -> Self {
        let reply = Self::to(session, request);
        Self { keeps_alive: reply.keeps_alive && !reply.is_http_10, ..reply }
    }
}

/// A response that Ballast produced.
pub(super) struct LocalResponse {
    pub(super) response: Response,
    /// Set if the response reports a failure.
    pub(super) failure: Option<Failure>,
    /// Whether a filter produced or may have changed it, so that the body can be of any size.
    pub(super) is_filtered: bool,
}

impl LocalResponse {
    pub(super) fn of_rule(response: Response) -> Self {
        Self { response, failure: None, is_filtered: false }
    }

    /// The error page or gRPC status for `failure`. `headers` are added to an error page.
    pub(super) fn error(
        session: &Session,
        grpc: Option<GrpcForm>,
        failure: Failure,
        headers: Headers,
        request_id: &str,
    ) -> Self {
        let response = match grpc {
            _ if session.server.gate.is_some()
                && crate::session::mesh::is_undelivered(failure.reason) =>
            {
                super::mesh::undelivered_response()
            }
            Some(form) => form.response(failure),
            None => {
                let own = &session.server.http.error_pages;
                let has_own = ballast_model::ErrorPage::of(own, failure.status).is_some();
                failure.response_with_id(
                    if has_own { own } else { &session.listener().http.error_pages },
                    headers,
                    request_id,
                )
            }
        };
        Self { response, failure: Some(failure), is_filtered: false }
    }
}

impl Exchange<'_> {
    /// Reports a failure to the client, if that is still possible.
    pub(super) async fn fail(
        &mut self,
        reply: Reply<'_>,
        failure: Failure,
        mut filters: Option<&mut Filtering<'_>>,
    ) -> Ending {
        self.record.fail(failure);
        let is_client_gone = matches!(
            failure.reason,
            FailureReason::ClientAbort
                | FailureReason::ClientClosed
                | FailureReason::ClientTooSlow
                | FailureReason::ClientWriteTimeout
        );
        if reply.grpc.is_some() {
            self.session.guard.set_limit_ms(None);
        }
        if self.can_send_trailers && reply.grpc == Some(GrpcForm::Native) && !is_client_gone {
            return self.end_call(failure).await;
        }
        self.unsent = None;
        if is_client_gone || !self.client.retract() {
            self.client.link().blame(failure.reason);
            return Ending::Abort;
        }
        self.record.identify_refused(self.session);
        if let Some(filters) = &mut filters {
            filters.discard_response();
        }
        let local = LocalResponse::error(
            self.session,
            reply.grpc,
            failure,
            Headers::new(),
            &self.record.request_id_text(),
        );
        self.respond(reply, local, filters).await
    }

    /// Ends a gRPC response with a status. Clients treat a reset stream as a bug.
    async fn end_call(&mut self, failure: Failure) -> Ending {
        self.record.grpc_status = Some(failure.grpc_status());
        let trailers = grpc::status_fields(failure);
        let mut download = Download::new(TrailerOf::Call, None);
        // Buffered messages still go first, unless a filter would have to process them.
        let unsent = self.unsent.take().filter(|unsent| unsent.filtered.is_none());
        let mut backlog = unsent
            .and_then(|unsent| unsent.backlog)
            .unwrap_or_else(|| Box::new(super::backlog::Backlog::new(self.session, 0)));
        backlog.end(Some(trailers));
        download.backlog = Some(backlog);
        match self.send_body(&mut download, OWN_RESPONSE_MS).await {
            Ok(()) => Ending::KeepAlive,
            Err(_) => Ending::Abort,
        }
    }

    /// Passes a response through the filters that are due, and sends it.
    pub(super) async fn respond(
        &mut self,
        mut reply: Reply<'_>,
        mut local: LocalResponse,
        filters: Option<&mut Filtering<'_>>,
    ) -> Ending {
        if local.failure.is_some() && reply.grpc.is_none() && pages::exist(self.session) {
            let of_rules =
                reply.request.map(|it| it.routing.as_ref().map_or(&[][..], |it| &it.filters));
            let id = self.record.request_id_text();
            Box::pin(pages::apply(self.session, of_rules, &mut local.response, &id)).await;
        }
        let detail = filters.as_ref().map(|filters| filters.detail());
        local.is_filtered |= filters.is_some();
        if let Some(filters) = filters {
            if filters.expects_response() {
                match Box::pin(self.filter_local_response(filters, reply, local)).await {
                    Some(filtered) => local = filtered,
                    None => return Ending::Abort,
                }
            }
            (reply.is_own_page, reply.is_cached) = (filters.is_own_page(), filters.is_cached());
        }
        let mut sent = self.send_local(reply, local, detail).await;
        if let Err(failure) = sent
            && failure.reason == FailureReason::FilterFailed
            && self.client.retract()
        {
            let local = LocalResponse::error(
                self.session,
                reply.grpc,
                failure,
                Headers::new(),
                &self.record.request_id_text(),
            );
            sent = self.send_local(reply, local, None).await;
        }
        sent.unwrap_or_else(|failure| {
            // If the response reports a failure, that one came first.
            self.record.reason.get_or_insert(failure.reason);
            self.client.link().blame(failure.reason);
            Ending::Abort
        })
    }

    async fn send_local(
        &mut self,
        reply: Reply<'_>,
        local: LocalResponse,
        detail: Option<Detail>,
    ) -> Result<Ending, Failure> {
        let LocalResponse { response: Response { head, body }, failure, is_filtered } = local;
        let parsed = ParsedResponse::of_local(&head, body.length(), reply.method);
        self.record.status = head.status;
        match failure {
            Some(failure) => self.record.fail(failure),
            None => self.record.reason = None,
        }
        if reply.grpc.is_some() {
            self.record.grpc_status = failure.map(Failure::grpc_status);
        }
        let keeps_alive = reply.keeps_alive && !(parsed.body.is_streamed() && reply.is_http_10);
        self.send_local_head(reply, &parsed, head.headers.view(), failure.is_some(), keeps_alive)?;
        let has_body = parsed.body != BodyLength::None;
        let body = has_body.then(|| Box::new(FilteredBody::new(body, None, detail)));
        let mut download = Download::new(TrailerOf::Response, body);
        let idle_ms = if is_filtered { reply.body_idle_ms } else { OWN_RESPONSE_MS };
        self.send_body(&mut download, idle_ms).await?;
        if keeps_alive {
            return Ok(Ending::KeepAlive);
        }
        Ok(Ending::Close {
            linger: reply.linger || !is_filtered || self.client.link().has_unread(),
        })
    }

    /// Applies the edits of the rules and the virtual server to a head, and queues it.
    fn send_local_head(
        &mut self,
        reply: Reply<'_>,
        parsed: &ParsedResponse,
        headers: HeadersRef<'_>,
        is_error: bool,
        keeps_alive: bool,
    ) -> Result<(), Failure> {
        let session = self.session;
        self.record.describe_response(session, headers.bytes, headers.fields);
        let (fields, added) =
            (&mut *session.worker.fields.borrow_mut(), &mut *session.worker.added.borrow_mut());
        fields.clear();
        fields.extend_from_slice(headers.fields);
        added.clear();
        let tells_id = is_error || session.server.http.request_id.to_client;
        let routing = reply.request.and_then(|request| request.routing.as_ref());
        let changes = routing.map(|routing| &routing.response);
        let own = OwnFields::new(session, changes, tells_id.then_some(&*self.record));
        own.remove_replaced(headers.bytes, fields, parsed.body.is_streamed() && !reply.is_http_10);
        own.add_to(added, parsed.has_date);
        own.apply_deferred(parsed.status, (headers.bytes, fields, added));
        if is_error || reply.is_own_page {
            own.protect_page(parsed.status, headers, (headers.bytes, fields, added));
        } else if let Some(Request { pool, wanted, .. }) = reply.request.filter(|_| reply.is_cached)
        {
            persistence::keep_in_split(
                (headers.bytes, fields, added),
                session,
                routing,
                pool,
                wanted,
            );
        }
        let head = OutgoingResponse {
            status: parsed.status,
            status_text: b"",
            headers: HeadersRef { fields, ..headers },
            added: added.view(),
            body: parsed.body,
            content_length: parsed.content_length,
            keeps_alive,
            closes_after: !keeps_alive,
        };
        let sent = self.client.send_head(&head).map_err(|_| FailureReason::ClientClosed)?;
        self.record.sent_bytes = sent as u64;
        Ok(())
    }
}
