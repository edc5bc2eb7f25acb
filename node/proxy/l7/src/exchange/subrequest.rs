//! What a worker does for filters: subrequests, background tasks and memory reservations.
//!
//! A subrequest is an ordinary exchange whose client codec is a queue. It is polled through its response, so dropping
//! that cancels it.
//!
//! Invariant: a subrequest never uses a connection that a member has authenticated for the client.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use ballast_balance::{CookieCodec, InFlight, MemberKey, MemberState};
use ballast_filters::{FetchError, Fetched, Fetcher, Host, MemberId, Need, Reservation, Upstream};
use ballast_http::{
    Body, BodyError, BodyEvent, BodySource, Bytes, Headers, RequestHead, Response, ResponseHead,
};
use ballast_model::Persistence;
use ballast_policy::limiter::{Admission, Rate};
use ballast_policy::target;
use ballast_telemetry::{FailureReason, Outcome};
use ballast_virtual_servers::CompiledFilters;
use futures_util::future::LocalBoxFuture;

use super::channel::{Sender, channel};
use super::filtered_body::FilteredBody;
use super::request_body::RequestBody;
use super::{Ending, Exchange, Request, filter_failure};
use crate::codec::endpoint::{
    BodyReader, BodyWriter, Client, Endpoint, OutgoingResponse, Peek, TransferError,
};
use crate::codec::framing::BodyLength;
use crate::codec::request::ParsedRequest;
use crate::codec::trailer::TrailerOf;
use crate::io::peer::Link;
use crate::routing::{RoutingSlot, key};
use crate::session::Session;
use crate::session::buffering::Lease;
use crate::session::failure::Failure;
use crate::session::record::Record;
use crate::upstream::{CgiContext, Wanted, WorkerPool};

/// The worker, as the filters of one request use it.
pub(super) struct WorkerHost<'a> {
    pub(super) session: &'a Session,
    /// The pool that the rules chose.
    pub(super) pool: Rc<WorkerPool>,
    /// The context of the client's request, if that pool speaks FastCGI or uwsgi.
    pub(super) cgi: Option<Rc<CgiContext>>,
    /// The filters of the matching rules.
    pub(super) sets: Vec<&'a CompiledFilters>,
    /// The persistence that a rule set in place of the virtual server's.
    pub(super) persistence: Option<&'a Persistence>,
    /// The response timeout of the client's request, in ms.
    pub(super) response_ms: u64,
}

impl WorkerHost<'_> {
    /// A pool that the settings of the filters reference.
    pub(super) fn pool(&self, name: &str) -> Option<Rc<WorkerPool>> {
        let mut sets =
            self.sets.iter().copied().rev().chain(self.session.server.filters.as_deref());
        let slot = sets.find_map(|filters| filters.pool(name))?;
        Some(self.session.worker.pools.of(slot))
    }
}

/// Where a subrequest goes.
struct Target {
    pool: Rc<WorkerPool>,
    cgi: Option<Rc<CgiContext>>,
    /// The preferred member at first, and then the one that responds.
    member: Rc<Cell<Option<MemberKey>>>,
}

struct PoolFetcher {
    session: Session,
    pool: Rc<WorkerPool>,
    cgi: Option<Rc<CgiContext>>,
    timeout_ms: u64,
    /// The member that a download depends on, and a version of the pool that contains it.
    held: RefCell<Option<(InFlight, Rc<WorkerPool>)>>,
}

impl PoolFetcher {
    fn state_of(&self, id: MemberId) -> Option<Arc<MemberState>> {
        self.pool.with_pool(|pool| {
            Some(Arc::clone(&pool.members().iter().find(|it| it.key().to_bytes() == id)?.state))
        })
    }
}

impl Fetcher for PoolFetcher {
    fn takes_new(&self, member: MemberId) -> bool {
        self.state_of(member).is_some_and(|state| state.admin.takes_new())
    }

    fn hold(&self, member: MemberId) {
        let in_flight = self
            .state_of(member)
            .map(|state| state.traffic.hold(self.session.worker.context.index));
        self.held.replace(in_flight.map(|it| (it, Rc::new(self.pool.snapshot()))));
    }

    fn fetch(
        &self,
        head: RequestHead,
        preferred: Option<MemberId>,
    ) -> LocalBoxFuture<'static, Fetched> {
        let member = Rc::new(Cell::new(preferred.map(MemberKey::from_bytes)));
        // Like any response in progress, a download continues at a member that has been removed.
        let pool = match (&*self.held.borrow(), preferred) {
            (Some((_, earlier)), Some(id)) if self.state_of(id).is_none() => Rc::clone(earlier),
            _ => Rc::clone(&self.pool),
        };
        let target = Target { pool, cgi: self.cgi.clone(), member: Rc::clone(&member) };
        let fetched = fetch(self.session.of_stream(), target, head.into(), self.timeout_ms);
        let cgi = self.cgi.clone();
        Box::pin(async move {
            // Until the request phases are over, the user and the document root are unknown.
            if cgi.is_some_and(|it| it.parameters.get().is_none()) {
                return Err(fetch_error(filter_failure(500)));
            }
            Ok((fetched.await.map_err(fetch_error)?, member.get().map(MemberKey::to_bytes)))
        })
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) -> bool {
        self.session.worker.spawn(task)
    }
}

fn fetch_error(failure: Failure) -> FetchError {
    FetchError { reason: failure.reason, status: failure.status }
}

impl Host for WorkerHost<'_> {
    fn fetcher(&self) -> Option<Rc<dyn Fetcher>> {
        let (session, pool) = (self.session.of_stream(), Rc::clone(&self.pool));
        Some(Rc::new(PoolFetcher {
            session,
            pool,
            cgi: self.cgi.clone(),
            held: RefCell::default(),
            timeout_ms: self.response_ms,
        }))
    }

    fn is_persistence_cookie(&self, pair: &[u8]) -> bool {
        self.persistence.into_iter().chain([&self.session.server.persistence]).any(|it| {
            matches!(it, Persistence::Cookie { name, .. } if CookieCodec::read(pair, name).is_some())
        })
    }

    fn fetch(
        &self,
        upstream: Upstream<'_>,
        request: ballast_http::Request,
        timeout_ms: u64,
    ) -> LocalBoxFuture<'static, Result<Response, FetchError>> {
        let pool = match upstream {
            Upstream::Same => Some(Rc::clone(&self.pool)),
            Upstream::Pool(name) => self.pool(name),
        };
        // A fetch on the client's behalf must reach the same script, with the same REQUEST_URI.
        let cgi = self.cgi.clone().filter(|_| upstream == Upstream::Same).or_else(|| {
            let is_cgi = pool.as_ref().is_some_and(|pool| pool.is_cgi());
            is_cgi.then(|| super::cgi::context(self.session, &request.head.target, false, None))
        });
        let session = self.session.of_stream();
        Box::pin(async move {
            let fetched = match pool {
                Some(pool) => {
                    fetch(session, Target { pool, cgi, member: Rc::default() }, request, timeout_ms)
                        .await
                }
                None => Err(filter_failure(500)),
            };
            fetched.map_err(fetch_error)
        })
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) -> bool {
        self.session.worker.spawn(task)
    }

    fn check_rate(&self, key: &[u8], rate: Rate) -> Admission {
        self.session.worker.rate_limits.check_key(key, rate)
    }

    fn reserve(&self, bytes: usize, need: Need) -> Option<Reservation> {
        let mut lease = Lease::of_worker(self.session, need);
        lease.grow(bytes).then(|| Box::new(lease) as Reservation)
    }

    fn now_ms(&self) -> u64 {
        self.session.worker.context.clock.coarse_unix_ms()
    }
}

type Running = LocalBoxFuture<'static, Result<(), Failure>>;

/// Runs a subrequest until its response head arrives.
async fn fetch(
    session: Session,
    destination: Target,
    request: ballast_http::Request,
    timeout_ms: u64,
) -> Result<Response, Failure> {
    if !request.head.target.starts_with(b"/") || !target::is_clean(&request.head.target) {
        return Err(filter_failure(500));
    }
    let slot = Rc::<RefCell<Option<Response>>>::default();
    let client = QueueClient {
        slot: Rc::clone(&slot),
        member: Rc::clone(&destination.member),
        sender: None,
        sent_bytes: 0,
    };
    let mut running: Option<Running> =
        Some(Box::pin(run(session, destination, request, client, timeout_ms)));
    let mut response = poll_fn(|cx| {
        let polled = running.as_mut().map_or(Poll::Pending, |it| it.as_mut().poll(cx));
        if polled.is_ready() {
            running = None;
        }
        match (polled, slot.take()) {
            (Poll::Ready(Err(failure)), _) => Poll::Ready(Err(failure)),
            (_, Some(response)) => Poll::Ready(Ok(response)),
            (Poll::Ready(Ok(())), None) => Poll::Ready(Err(filter_failure(500))),
            (Poll::Pending, None) => Poll::Pending,
        }
    })
    .await?;
    if running.is_some() {
        let length = response.body.length();
        response.body = Body::new(Driven { body: response.body.take(), running }, length);
    }
    Ok(response)
}

async fn run(
    session: Session,
    Target { pool, cgi, member }: Target,
    message: ballast_http::Request,
    mut client: QueueClient,
    timeout_ms: u64,
) -> Result<(), Failure> {
    let ballast_http::Request { head, body } = message;
    let parsed = ParsedRequest::of_subrequest(&head);
    let key = pool.key(|wanted| key::of_request(wanted, &head.target, head.headers.view()));
    let (source, priority) = (session.peer.ip(), session.server.queue_priority);
    let mut routing = RoutingSlot::default();
    routing.get_or_insert_default().timeouts.response_timeout_ms = Some(timeout_ms);
    let mut request = Request {
        method: parsed.method,
        head: Some(Box::new(head)),
        body: RequestBody::new(parsed.body, u64::MAX, TrailerOf::Request),
        upgrade: None,
        routing,
        filters: None,
        pool,
        wanted: Wanted {
            client: source,
            key,
            persistent: member.take(),
            known: None,
            needs_cookie: false,
            priority,
        },
        grpc: None,
        is_authenticated: parsed.authenticates_connection,
        is_grpc_stream: false,
        is_subrequest: true,
        hold: None,
        cgi,
        parsed,
    };
    request.body.replace(FilteredBody::new(body, None, None));
    let now_us = session.worker.context.clock.coarse_us();
    let mut record = Record::new(now_us, now_us);
    // The limit also covers queuing, connecting and retries. The client lifts it when the head arrives.
    session.guard.set_limit_ms(Some(timeout_ms));
    let mut waiting =
        Waiting { session: &session, pool: Some(Rc::clone(&request.pool)), since_us: now_us };
    let result = {
        let slot = Rc::clone(&client.slot);
        let mut exchange = Exchange::new(&session, &mut client, &mut record);
        let mut forwarded = std::pin::pin!(exchange.forward(&mut request, None));
        poll_fn(|cx| {
            let polled = forwarded.as_mut().poll(cx);
            if slot.borrow().is_some() {
                session.guard.set_limit_ms(None);
            }
            if polled.is_ready() || slot.borrow().is_some() {
                waiting.pool = None;
            }
            polled
        })
        .await
    };
    let result = match result {
        Ok(Ending::KeepAlive | Ending::Close { .. }) => Ok(()),
        Ok(Ending::Abort | Ending::Tunnel(_)) => Err(FailureReason::UpstreamProtocol.into()),
        Err(failure) if failure.reason == FailureReason::DeadlineExceeded => {
            Err(FailureReason::ResponseTimeout.into())
        }
        Err(failure) => Err(failure),
    };
    let failure: Option<Failure> = result.err();
    let status = failure.map_or(record.status, |failure| failure.status);
    let reason = failure.map(|failure| failure.reason);
    request.pool.count(record.chosen.as_ref(), (status, reason), record.outcome(status, reason));
    request.release(&session.worker);
    result
}

/// Counts a failure for the pool if a subrequest is canceled after a long wait, because its client has given up.
struct Waiting<'a> {
    session: &'a Session,
    /// None once the wait has ended.
    pool: Option<Rc<WorkerPool>>,
    since_us: u64,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let Some(pool) = &self.pool else { return };
        let waited_us = self.session.worker.context.clock.now_us().saturating_sub(self.since_us);
        if waited_us >= Outcome::CANCELED_MAX_US {
            pool.count(None, (0, Some(FailureReason::ClientClosed)), Outcome::Failed);
        }
    }
}

/// A response body that polls the exchange that fills it.
struct Driven {
    body: Body,
    running: Option<Running>,
}

impl BodySource for Driven {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        // A failure drops the sender, which the body reports.
        if self.running.as_mut().is_some_and(|running| running.as_mut().poll(cx).is_ready()) {
            self.running = None;
        }
        self.body.poll_event(cx)
    }
}

/// The client codec of a subrequest.
struct QueueClient {
    /// Receives the response when its head arrives.
    slot: Rc<RefCell<Option<Response>>>,
    member: Rc<Cell<Option<MemberKey>>>,
    sender: Option<Sender>,
    sent_bytes: u64,
}

/// The request body comes from the filter, and not through the codec.
impl BodyReader for QueueClient {
    fn peek(&mut self, _cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        Ok(Peek::End)
    }

    fn consume(&mut self, _count: usize) {}

    fn poll_fill(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        Poll::Pending
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        None
    }
}

impl BodyWriter for QueueClient {
    fn poll_data(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
        _is_last: bool,
    ) -> Poll<io::Result<usize>> {
        let sender = self.sender.as_ref().ok_or(io::ErrorKind::BrokenPipe)?;
        if !ready!(sender.poll_ready(cx)) {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        sender.send(cx.waker(), BodyEvent::Data(Bytes::copy_from_slice(bytes)));
        self.sent_bytes += bytes.len() as u64;
        Poll::Ready(Ok(bytes.len()))
    }

    fn end(&mut self, trailers: Option<&Headers>) -> io::Result<()> {
        if let Some(sender) = self.sender.take() {
            if let Some(trailers) = trailers {
                sender.send(Waker::noop(), BodyEvent::Trailers(trailers.clone()));
            }
            sender.send(Waker::noop(), BodyEvent::End);
        }
        Ok(())
    }

    fn poll_flush(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn sent_bytes(&self) -> u64 {
        self.sent_bytes
    }
}

impl Endpoint for QueueClient {
    fn link(&mut self) -> &mut dyn Link {
        self
    }

    fn poll_shutdown(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Link for QueueClient {
    fn reset_on_drop(&self) {}
}

impl Client for QueueClient {
    fn note_member(&mut self, key: [u8; 16]) {
        self.member.set(Some(MemberKey::from_bytes(key)));
    }

    fn send_head(&mut self, head: &OutgoingResponse<'_>) -> io::Result<usize> {
        if !head.is_interim() {
            let length = head.content_length.or((head.body == BodyLength::None).then_some(0));
            let (sender, body) = channel(length);
            sender.start();
            self.sender = Some(sender);
            let head = ResponseHead { status: head.status, headers: head.headers.into() };
            self.slot.replace(Some(Response { head, body }));
        }
        Ok(0)
    }

    fn retract(&mut self) -> bool {
        false
    }
}
