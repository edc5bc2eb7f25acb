//! What a filter knows about the exchange, and what it can ask of the worker.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use ballast_http::{Request, RequestHead, Response};
use ballast_model::FilterName;
use ballast_policy::jwt::Claims;
use ballast_policy::limiter::{Admission, Rate};
use ballast_telemetry::FailureReason;
use futures_util::future::LocalBoxFuture;

use crate::dependencies::Dependencies;
use crate::filter::{Layer, Rejection};

/// The client and its original request.
#[derive(Clone, Debug)]
pub struct Client {
    /// The request as received, before rules and filters changed it.
    pub request: RequestHead,
    /// The client's address, as reported by a trusted proxy if there is one.
    pub address: SocketAddr,
    /// The address that the client connected to.
    pub local: SocketAddr,
    /// `http` or `https`, as reported by a trusted proxy if there is one.
    pub scheme: &'static str,
    /// Whether the connection comes from one of `http.trusted_proxies`.
    pub is_trusted_proxy: bool,
    /// Whether the request asks for a protocol upgrade, such as WebSocket.
    pub is_upgrade: bool,
    /// Whether the request is a gRPC call.
    pub is_grpc: bool,
}

/// What the rules decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// The request is forwarded to the pool of this name.
    Pool(Arc<str>),
    /// A rule redirects, or responds with a status below 400.
    Rule,
    /// A rule responds with this status of 400 or more.
    Denied(u16),
    /// A rule rejects the request.
    Rejected(FailureReason),
}

impl Destination {
    /// For a request that a rule responds to with `status`.
    pub fn of_response(status: u16) -> Self {
        if status < 400 { Self::Rule } else { Self::Denied(status) }
    }
}

/// How the rules route a request, and how the member's URLs differ from the client's apart from the host.
#[derive(Clone, Debug, Default)]
pub struct Route {
    /// The path prefix that rules replaced, without a trailing slash.
    pub public_prefix: Vec<u8>,
    /// The prefix that they replaced it with.
    pub member_prefix: Vec<u8>,
    /// Whether the pool uses TLS.
    pub member_has_tls: bool,
    /// Whether a site policy has selected the pool.
    pub is_of_site_policy: bool,
}

impl Route {
    /// Whether an authentication filter may tell the member who the user is. A site must not name the users of a pool that
    /// the virtual server selects.
    pub(crate) fn trusts(&self, layer: Layer) -> bool {
        !self.is_of_site_policy || layer == Layer::Server
    }
}

/// The receiver of a subrequest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upstream<'a> {
    /// The pool that the rules chose for the client's request.
    Same,
    /// A pool that the filter's settings reference.
    Pool(&'a str),
}

/// Why a subrequest got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("subrequest failed: {}", reason.code())]
pub struct FetchError {
    /// The cause, such as `no_member`.
    pub reason: FailureReason,
    /// The status that a client would have got.
    pub status: u16,
}

/// Memory that counts against the buffering limits until it is dropped.
pub type Reservation = Box<dyn Any>;

/// What happens to a request if it gets no memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// It is served in another way, for example without compression.
    Optional,
    /// It fails with 503.
    Required,
}

/// Identifies a pool member.
pub type MemberId = [u8; 16];

/// A response, and the member that sent it.
pub type Fetched = Result<(Response, Option<MemberId>), FetchError>;

/// Sends subrequests to the pool of the client's request. Unlike a [`Context`], a body can own it.
pub trait Fetcher {
    /// Whether `member` accepts new clients, which it does not while it is draining.
    fn takes_new(&self, _member: MemberId) -> bool {
        true
    }

    /// Makes a drain of `member` wait until this is dropped, or holds another member.
    fn hold(&self, _member: MemberId) {}

    /// Like [`Context::fetch`], with the response timeout of the client's request. If `preferred` is unavailable, the pool
    /// balances as usual.
    fn fetch(
        &self,
        head: RequestHead,
        preferred: Option<MemberId>,
    ) -> LocalBoxFuture<'static, Fetched>;

    /// See [`Context::spawn`].
    fn spawn(&self, task: LocalBoxFuture<'static, ()>) -> bool;
}

/// The worker, as filters use it.
pub trait Host {
    /// See [`Context::fetcher`].
    fn fetcher(&self) -> Option<Rc<dyn Fetcher>> {
        None
    }

    /// See [`Context::fetch`].
    fn fetch(
        &self,
        upstream: Upstream<'_>,
        request: Request,
        timeout_ms: u64,
    ) -> LocalBoxFuture<'static, Result<Response, FetchError>>;

    /// See [`Context::spawn`].
    fn spawn(&self, task: LocalBoxFuture<'static, ()>) -> bool;

    /// See [`Context::check_rate`].
    fn check_rate(&self, key: &[u8], rate: Rate) -> Admission;

    /// See [`Context::reserve`].
    fn reserve(&self, bytes: usize, need: Need) -> Option<Reservation>;

    /// The time in ms since the Unix epoch.
    fn now_ms(&self) -> u64;

    /// See [`Context::would_fail`].
    fn would_fail(&self, _pool: &str) -> bool {
        false
    }

    /// See [`Context::is_persistence_cookie`].
    fn is_persistence_cookie(&self, _pair: &[u8]) -> bool {
        false
    }

    /// See [`Context::is_dry_run`].
    fn is_dry_run(&self) -> bool {
        false
    }
}

/// Returns the name of a rule that protects a path and query, and was not applied to the client's request.
pub type PathCheck<'a> = &'a dyn Fn(&Client, &[u8]) -> Option<String>;

/// The exchange that a filter is called for.
pub struct Context<'a> {
    /// The name of the virtual server.
    pub virtual_server: &'a Arc<str>,
    /// The client and its original request.
    pub client: Client,
    /// What the rules decided.
    pub destination: Destination,
    /// How the request is rewritten for the member.
    pub route: Route,
    /// The client's TLS connection to this node.
    pub tls: Option<crate::Tls>,
    /// The claims of the JWT that a rule has verified. Only set if a script may read them.
    pub claims: Option<Rc<Claims>>,
    /// The client's protocol, such as `HTTP/1.1` or `HTTP/2.0`.
    pub protocol: &'static str,
    /// The virtual server's security settings and state.
    pub guard: Option<&'a Arc<ballast_security::Guard>>,
    /// Set in a site that protects paths.
    pub path_check: Option<PathCheck<'a>>,
    /// Formats the request ID, which few requests need.
    pub format_request_id: Option<&'a dyn Fn(&Client) -> String>,
    /// The client's JA4 fingerprint, if it was recorded.
    pub fingerprint: Option<Rc<str>>,
    /// How close the node is to its limits.
    pub pressure_percent: u8,
    /// What the response depends on. It is filled only if the chain [caches](crate::Chain::caches).
    pub dependencies: RefCell<Dependencies>,
    host: &'a dyn Host,
    pub(crate) failure: Cell<Option<FailureReason>>,
    is_own_page: Cell<bool>,
    keeps_response_body: Cell<bool>,
    pub(crate) has_request_body: Cell<bool>,
    /// The filter that is running.
    pub(crate) current: Cell<Option<FilterName>>,
    pub(crate) notes: RefCell<Vec<(FilterName, String)>>,
    /// Why a body was not buffered, for the access log.
    pub(crate) skipped: RefCell<String>,
}

impl<'a> Context<'a> {
    /// The context of a new exchange.
    pub fn new(
        host: &'a dyn Host,
        virtual_server: &'a Arc<str>,
        client: Client,
        destination: Destination,
    ) -> Self {
        Self {
            virtual_server,
            client,
            destination,
            route: Route::default(),
            tls: None,
            claims: None,
            protocol: "HTTP/1.1",
            guard: None,
            path_check: None,
            format_request_id: None,
            fingerprint: None,
            pressure_percent: 0,
            dependencies: RefCell::default(),
            host,
            failure: Cell::new(None),
            is_own_page: Cell::new(false),
            keeps_response_body: Cell::new(false),
            has_request_body: Cell::new(false),
            current: Cell::new(None),
            notes: RefCell::default(),
            skipped: RefCell::default(),
        }
    }

    /// The time in ms since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        self.host.now_ms()
    }

    /// Whether a filter has responded with a page of its own in place of the application's, such as a challenge.
    pub fn is_own_page(&self) -> bool {
        self.is_own_page.get()
    }

    /// Protects the headers of the filter's response from rules that were written for the application's pages.
    pub fn set_own_page(&self) {
        self.is_own_page.set(true);
    }

    /// Whether a `name=value` pair of a `Cookie` header is one of Ballast's own persistence cookies.
    pub fn is_persistence_cookie(&self, pair: &[u8]) -> bool {
        self.host.is_persistence_cookie(pair)
    }

    /// The request ID, or an empty string if IDs are disabled.
    pub fn request_id(&self) -> String {
        self.format_request_id.map(|format| format(&self.client)).unwrap_or_default()
    }

    /// Whether the request has a body.
    pub fn has_request_body(&self) -> bool {
        self.has_request_body.get()
    }

    /// In the response phases: the reason, if the response is an error from Ballast and not from a member.
    pub fn failure(&self) -> Option<FailureReason> {
        self.failure.get()
    }

    /// Sends a subrequest, with the pool's balancing, TLS and retries, and without rules or filters. The head is sent
    /// as given. `timeout_ms` limits the wait for the response head. The future and the response may outlive the
    /// exchange, and dropping them cancels the subrequest. In a dry run it fails.
    pub fn fetch(
        &self,
        upstream: Upstream<'_>,
        request: Request,
        timeout_ms: u64,
    ) -> LocalBoxFuture<'static, Result<Response, FetchError>> {
        self.host.fetch(upstream, request, timeout_ms)
    }

    /// Sends subrequests after the phases have ended. Returns `None` in a dry run.
    pub fn fetcher(&self) -> Option<Rc<dyn Fetcher>> {
        self.host.fetcher()
    }

    /// Asks for the member's body to be received for as long as it is read, even after the client has left or has been sent
    /// another response.
    pub fn keep_response_body(&self) {
        self.keeps_response_body.set(true);
    }

    /// Whether a filter has called [`Self::keep_response_body`].
    pub fn keeps_response_body(&self) -> bool {
        self.keeps_response_body.get()
    }

    /// Runs `task` on this worker, independently of the exchange. Returns false and drops the task if the worker has
    /// too many, or in a dry run.
    #[must_use]
    pub fn spawn(&self, task: impl Future<Output = ()> + 'static) -> bool {
        self.host.spawn(Box::pin(task))
    }

    /// Runs disk access or a slow computation on another thread. The caller limits how many run at once.
    ///
    /// # Errors
    /// The worker is shutting down.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Rejection> {
        if self.is_dry_run() {
            return Ok(work());
        }
        let joined = tokio::task::spawn_blocking(work).await;
        joined.map_err(|_| Rejection::new(500, FailureReason::Internal))
    }

    /// Counts a request against a cluster-wide rate limit. `key` must start with a word that names its purpose. In a
    /// dry run, every request passes and nothing is counted.
    pub fn check_rate(&self, key: &[u8], rate: Rate) -> Admission {
        self.host.check_rate(key, rate)
    }

    /// Counts `bytes` against the worker's buffering limit. Returns `None` if memory is short.
    pub fn reserve(&self, bytes: usize, need: Need) -> Option<Reservation> {
        self.host.reserve(bytes, need)
    }

    /// Whether `explain` is asking. The filter must then change no state, count nothing and not wait.
    pub fn is_dry_run(&self) -> bool {
        self.host.is_dry_run()
    }

    /// In a dry run, whether a subrequest to `pool` would find no member. Otherwise false.
    pub fn would_fail(&self, pool: &str) -> bool {
        self.host.would_fail(pool)
    }

    /// Describes what the filter does, for `explain`. `text` is called only in a dry run.
    pub fn explain(&self, text: impl FnOnce() -> String) {
        if let Some(filter) = self.current.get().filter(|_| self.is_dry_run()) {
            self.notes.borrow_mut().push((filter, text()));
        }
    }

    /// Takes what the filters have described.
    pub fn take_explanations(&self) -> Vec<(FilterName, String)> {
        self.notes.take()
    }
}
