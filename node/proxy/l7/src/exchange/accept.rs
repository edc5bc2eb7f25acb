//! The synchronous first step of an exchange: runs the rules, and builds the head that a member will get.
//!
//! Invariant: a request that cannot be served is refused before a member is selected.

use std::rc::Rc;

use ballast_http::{HeadersRef, RequestHead};
use ballast_model::HttpSettings;
use ballast_telemetry::FailureReason;

use super::filtering::PendingFilters;
use super::hold::Hold;
use super::request_body::RequestBody;
use crate::codec::request::{Method, ParsedRequest, RequestError};
use crate::codec::trailer::TrailerOf;
use crate::routing::forward::{self, Forwarding};
use crate::routing::grpc::GrpcForm;
use crate::routing::stages::{self, Inbound};
use crate::routing::via::Passage;
use crate::routing::{self, Routing, RoutingSlot, Traffic, key, persistence};
use crate::session::Session;
use crate::session::failure::Failure;
use crate::session::record::Record;
use crate::session::worker::HttpWorker;
use crate::upstream::{Purpose, Wanted, WorkerPool};

/// A request head as a codec has decoded it. It borrows the codec's buffer.
#[derive(Clone, Copy)]
pub(crate) struct Received<'r> {
    pub(crate) parsed: &'r ParsedRequest,
    /// The fields. The positions in `parsed` refer to the same buffer.
    pub(crate) headers: HeadersRef<'r>,
}

/// A request that is refused without running the rules.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refused {
    pub(crate) failure: Failure,
    /// The response to `HEAD` has no body.
    pub(crate) method: Method,
    pub(crate) grpc: Option<GrpcForm>,
}

impl Refused {
    pub(crate) fn new(failure: impl Into<Failure>, is_head: bool) -> Self {
        let method = if is_head { Method::Head } else { Method::Other };
        Self { failure: failure.into(), method, grpc: None }
    }
}

impl From<RequestError> for Refused {
    fn from(error: RequestError) -> Self {
        Self::new(error, false)
    }
}

/// An accepted request.
pub(crate) struct Request<'a> {
    /// What the client asked for. Its positions are stale: the codec has reused the buffer.
    pub(super) parsed: ParsedRequest,
    /// The head for the member. It is `None` if a rule responds and there are no filters.
    pub(super) head: Option<Box<RequestHead>>,
    /// The method in `head`, which a filter may have changed.
    pub(super) method: Method,
    pub(super) body: RequestBody,
    /// The protocol to switch to.
    pub(super) upgrade: Option<Box<[u8]>>,
    /// The decision of the rules, if the virtual server has any.
    pub(super) routing: RoutingSlot<'a>,
    pub(super) filters: Option<Box<PendingFilters<'a>>>,
    pub(super) pool: Rc<WorkerPool>,
    pub(super) wanted: Wanted,
    /// The form of errors, if this is a gRPC call.
    pub(super) grpc: Option<GrpcForm>,
    /// Whether the member identifies the client by the connection (NTLM, Negotiate).
    pub(super) is_authenticated: bool,
    /// Whether this is a gRPC call over HTTP/2 on both sides, where either side may be silent for long.
    pub(super) is_grpc_stream: bool,
    /// Whether a filter sent the request.
    pub(super) is_subrequest: bool,
    /// Set if the body is buffered before a member is selected.
    pub(super) hold: Option<Box<Hold>>,
    /// Set if the pool speaks FastCGI or uwsgi.
    pub(super) cgi: Option<Rc<crate::upstream::CgiContext>>,
}

impl Request<'_> {
    /// Whether a rule responds, so that nothing is forwarded.
    pub(super) fn is_answered(&self) -> bool {
        self.routing.as_ref().is_some_and(|routing| routing.answer.is_some())
    }

    pub(super) fn purpose(&self) -> Purpose {
        match self.upgrade.as_deref() {
            None => Purpose::Request,
            Some(b"websocket") => Purpose::WebSocket,
            Some(_) => Purpose::Upgrade,
        }
    }

    /// The longest pause within a body, in ms.
    pub(super) fn body_idle_ms(&self, session: &Session) -> u64 {
        let by_rule = self.routing.as_ref().and_then(|it| it.timeouts.body_idle_timeout_ms);
        by_rule.unwrap_or(session.server.http.body_idle_timeout_ms)
    }

    /// The longest wait for a response head, in ms.
    pub(super) fn response_ms(&self, session: &Session) -> u64 {
        let by_rule = self.routing.as_ref().and_then(|it| it.timeouts.response_timeout_ms);
        by_rule.unwrap_or(session.server.http.response_timeout_ms)
    }

    /// Returns its memory to the worker's free lists.
    #[inline]
    pub(super) fn release(&mut self, worker: &HttpWorker) {
        self.body.release(&worker.buffers);
        if let Some(head) = self.head.take() {
            worker.heads.give(head);
        }
        self.routing.release(worker);
    }
}

/// Runs the rules on a request.
pub(crate) fn accept<'a>(
    session: &'a Session,
    record: &mut Record,
    received: Received<'_>,
) -> Result<Request<'a>, Refused> {
    let Session { worker, server, facts, peer, .. } = session;
    let (http, headers) = (&server.http, received.headers);
    let HeadersRef { bytes: raw, fields } = headers;
    let mut parsed = *received.parsed;
    parsed.upgrade = parsed.upgrade.filter(|upgrade| may_upgrade(http, upgrade.of_head(raw)));
    let grpc = parsed.is_grpc.then(|| GrpcForm::of(raw, fields));
    let method = parsed.method;
    let refuse = |failure: Failure| Refused { failure, method, grpc };
    if parsed.grpc_timeout_ms.is_some() {
        session.guard.set_limit_ms(parsed.grpc_timeout_ms);
    }
    record.identify(session, raw, fields);
    if session.records_failures() || record.is_traced(session) || server.guard.is_watching() {
        record.describe(session, raw, &parsed, fields);
    }
    if let Some(reason) = session.exceeded_limit() {
        return Err(refuse(Failure::with_status(reason, 429)));
    }
    if server.gate.is_some() && !super::mesh::authorize(session, &parsed, raw) {
        return Err(refuse(FailureReason::MeshDenied.into()));
    }
    let listener = session.listener();
    let inbound =
        Inbound { server, listener, client: facts, source: peer.ip(), raw, head: &parsed, fields };
    let traffic = Traffic { session, record };
    stages::admit(&inbound, &traffic).map_err(refuse)?;
    let mut routing = RoutingSlot::default();
    routing::decide(&inbound, &traffic, &mut routing);
    if let Some(routing) = routing.as_ref() {
        record.access_log = routing.access_log;
        if routing.access_log == Some(true) && !record.is_described() {
            record.describe(session, raw, &parsed, fields);
        }
        record.describe_rule(routing.rule.unwrap_or_default());
        if let Some(user) = &routing.user {
            record.describe_user(user);
        }
    }
    let pool = routing.as_ref().and_then(|it| it.pool.as_ref()).unwrap_or(&session.pool);
    let pool = Rc::clone(pool);
    let filters = PendingFilters::of(session, &inbound, routing.as_ref(), &pool);
    let persistence::PersistenceState { member: persistent, known, needs_cookie } =
        persistence::find(session, routing.as_ref(), &pool, &inbound);
    let key = pool.key(|wanted| key::of_request(wanted, parsed.target.of_head(raw), headers));
    let priority = routing::queue_priority(session, routing.as_ref());
    let is_answered = routing.as_ref().is_some_and(|routing| routing.answer.is_some());
    // A content type alone must not lift the timeouts: gRPC needs streams on both sides.
    let is_grpc_stream = parsed.is_grpc && session.is_multiplexed() && pool.is_http2();
    let hold = if is_answered || is_grpc_stream { None } else { Hold::of(session, &mut parsed) };
    let mut head = None;
    if !is_answered || filters.is_some() {
        let passage = Passage::new(session, (!is_answered).then_some(&*pool), parsed.is_http_10);
        let forwarded_for = http.forwarded_for;
        let forwarding =
            Forwarding { client: facts, forwarded_for, passage, routing: routing.as_ref() };
        let head = head.insert(worker.heads.take());
        let is_loop =
            forward::build_request(head, headers, &parsed, &forwarding, &mut record.identity);
        let (client, source) = (facts, peer.ip());
        let inbound = Inbound { server, listener, client, source, raw, head: &parsed, fields };
        forward::sanitize(head, &inbound, routing.as_ref());
        if let Some(routing) = routing.as_ref().filter(|it| it.request.is_deferred()) {
            routing.request.apply_deferred(session, None, &mut head.headers);
        }
        persistence::strip_cookies(&mut head.headers, session, routing.as_ref());
        if is_loop && !is_answered {
            return Err(refuse(FailureReason::RequestLoop.into()));
        }
    }
    // Some members merge trailers into the headers, which would undo what rules and filters decided.
    let drops_trailers = filters.is_some() || routing.as_ref().is_some_and(Routing::drops_trailer);
    let trailer_of = if drops_trailers { TrailerOf::Nobody } else { TrailerOf::Request };
    let upgrade = parsed.upgrade.map(|upgrade| match upgrade.of_head(raw) {
        // Not every member ignores the case.
        name if name.eq_ignore_ascii_case(b"websocket") => b"websocket".as_slice().into(),
        name => name.into(),
    });
    let cgi = pool.is_cgi().then(|| {
        let fastcgi = routing.as_ref().and_then(|it| it.fastcgi).cloned();
        super::cgi::context(session, parsed.origin_target(raw), parsed.is_http_10, fastcgi)
    });
    Ok(Request {
        cgi,
        head,
        method,
        body: RequestBody::new(
            parsed.body,
            routing::body_max_bytes(server, routing.as_ref()),
            trailer_of,
        ),
        upgrade,
        routing,
        filters,
        pool,
        wanted: Wanted { client: peer.ip(), key, persistent, known, needs_cookie, priority },
        grpc,
        is_authenticated: parsed.authenticates_connection,
        is_grpc_stream,
        is_subrequest: false,
        hold,
        parsed,
    })
}

/// Whether clients may switch to `protocol`.
fn may_upgrade(http: &HttpSettings, protocol: &[u8]) -> bool {
    http.upgrades.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(protocol))
}
