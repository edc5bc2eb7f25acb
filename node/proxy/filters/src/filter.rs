//! The interface that every filter implements.

use std::fmt::Debug;

use ballast_http::{Headers, Request, RequestHead, Response, ResponseHead};
use ballast_model::{Config, Sealed};
use ballast_telemetry::FailureReason;

use crate::context::Context;
use crate::dependencies::Dependencies;
use crate::services::Services;

/// What a filter may use while it is compiled.
#[derive(Clone, Copy)]
pub struct Environment<'a> {
    /// The configuration that contains the filter's settings.
    pub config: &'a Config,
    /// The node's shared state.
    pub services: &'a Services,
    /// Decrypts a secret with the cluster key.
    pub unseal: &'a dyn Fn(&Sealed) -> Option<Vec<u8>>,
    /// Whose settings they are.
    pub layer: Layer,
}

/// Whose filters a set holds. A filter that decides on access runs once for each layer that has it, so that a site can
/// add to what protects it, but not take anything away.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Layer {
    /// A virtual server and its policies.
    #[default]
    Server,
    /// The protection at this position in a site.
    Protection(u16),
    /// A site and its routes.
    Site,
}

/// The requests that a filter runs for. Each variant includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RunsFor {
    /// Requests that the rules send to a pool. For filters that serve content.
    Forwarded,
    /// Also requests that a rule redirects, or responds to with content. For access control.
    Admitted,
    /// Also requests that a rule responds to with an error status. Such a filter must not check credentials or respond.
    Denied,
    /// Also requests that a rule rejects.
    All,
}

/// How the exchange continues after a phase.
#[derive(Debug)]
pub enum Flow {
    /// With the next filter.
    Continue,
    /// With this response. In a response phase, it replaces the current one.
    Respond(Response),
    /// Without a response: the connection or stream is closed.
    Close,
}

/// A failed request. The client gets the virtual server's error page for the status, or a gRPC status.
#[derive(Debug)]
pub struct Rejection {
    /// The status code.
    pub status: u16,
    /// The reason in the access log and the metrics.
    pub reason: FailureReason,
    /// The `detail` in the access log. Clients do not see it.
    pub detail: String,
    /// Additional response headers, such as `WWW-Authenticate`.
    pub headers: Headers,
}

impl Rejection {
    /// A rejection without detail or headers.
    pub fn new(status: u16, reason: FailureReason) -> Self {
        Self { status, reason, detail: String::new(), headers: Headers::new() }
    }

    /// Sets the `detail`. It must not contain secrets.
    #[must_use]
    pub fn with_detail(self, detail: impl Into<String>) -> Self {
        Self { detail: detail.into(), ..self }
    }

    /// Adds a response header.
    #[must_use]
    pub fn with_header(mut self, name: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        self.headers.append(name, value);
        self
    }
}

/// Where a request is forwarded.
#[derive(Debug, Default)]
pub struct Selection {
    /// A pool that replaces the one that the rules chose. The filter's settings must reference it.
    pub pool: Option<String>,
    /// The preferred member, as `address:port`. If it is unknown or unavailable, the pool balances as usual.
    pub member: Option<String>,
    /// A persistence key that replaces the configured persistence, and its idle timeout in seconds.
    pub persistence: Option<(Vec<u8>, u32)>,
    /// FastCGI or uwsgi parameters that are added to the pool's, or replace them.
    pub parameters: Vec<(&'static str, Vec<u8>)>,
}

/// What filters add to the access log.
#[derive(Debug, Default)]
pub struct LogFields {
    /// Marks the request as failed although a filter responded.
    pub reason: Option<FailureReason>,
    /// Explains a failure or a skipped step.
    pub detail: String,
    /// The authenticated user.
    pub user: String,
    /// The result of the cache lookup.
    pub cache: &'static str,
    /// The content coding that was applied.
    pub compression: &'static str,
    /// The filter that produced the response. Set by the chain.
    pub filter: &'static str,
}

/// A step in request processing. One instance serves all workers, and may serve several virtual servers.
///
/// Every phase is optional. The async phases may wait, for example for [`Context::fetch`]. Their futures are dropped if
/// the client disconnects, and the request fails after the response timeout. They must not block the thread: see
/// [`Context::blocking`].
#[expect(async_fn_in_trait, reason = "the futures stay on their worker and need not be Send")]
pub trait Filter: Debug + Send + Sync + Sized + 'static {
    /// The settings in the configuration, already validated.
    type Settings;
    /// State for one request. It is dropped when the exchange ends, however it ends.
    type State: Default + 'static;
    /// The requests that this filter runs for.
    const RUNS_FOR: RunsFor;
    /// Whether the response phases run again if the response fails before the client has received any of it, and an
    /// error takes its place.
    const SEES_LATE_ERRORS: bool = false;

    /// Compiles the settings.
    ///
    /// # Errors
    /// The virtual server keeps its previous configuration, and the status shows the text.
    fn new(settings: &Self::Settings, environment: &Environment<'_>) -> Result<Self, String>;

    /// Whether the request is a `PURGE` that this filter accepts. The filter must then never let it continue, because it
    /// skips the WAF and the challenge.
    fn accepts_purge(&self, _cx: &Context<'_>) -> bool {
        false
    }

    /// Sees the head that the member will get, after the rules have edited it. [`Context::client`] has the original.
    /// This is the only phase that `explain` runs, besides `select_upstream`.
    async fn request_head(
        &self,
        _state: &mut Self::State,
        _cx: &Context<'_>,
        _head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        Ok(Flow::Continue)
    }

    /// Wraps or [buffers](Context::buffer) the request body before anything is sent. Skipped for empty bodies.
    async fn request_body(
        &self,
        _state: &mut Self::State,
        _cx: &Context<'_>,
        _request: &mut Request,
    ) -> Result<Flow, Rejection> {
        Ok(Flow::Continue)
    }

    /// Records every identity that the request phases verified, and every header that they set differently for two
    /// requests of one URL. The target, the host and the result of `select_upstream` are recorded without it. `head` is
    /// the request as the cache sees it.
    ///
    /// There is no default, because the cache serves one client's response to another if something is missing.
    fn depends_on(&self, state: &Self::State, head: &RequestHead, record: &mut Dependencies);

    /// Changes where the request goes, after all request phases. It can be called more than once.
    fn select_upstream(
        &self,
        _state: &mut Self::State,
        _cx: &Context<'_>,
        _selection: &mut Selection,
    ) {
    }

    /// Whether the response phases do anything. If they do not for any filter, the response is relayed without a copy.
    fn reads_responses(&self) -> bool {
        true
    }

    /// Sees the head of the final response, including 101 and Ballast's own errors ([`Context::failure`]). The rules'
    /// response header edits and the persistence cookie are applied after all filters.
    async fn response_head(
        &self,
        _state: &mut Self::State,
        _cx: &Context<'_>,
        _head: &mut ResponseHead,
    ) -> Result<Flow, Rejection> {
        Ok(Flow::Continue)
    }

    /// Wraps, buffers or replaces the response body, right after this filter's `response_head` continued. The head has
    /// not been sent, so it can still be changed. Also called for bodies that are empty or never sent, but not for 101.
    /// A body that no filter touches is spliced.
    async fn response_body(
        &self,
        _state: &mut Self::State,
        _cx: &Context<'_>,
        _response: &mut Response,
    ) -> Result<Flow, Rejection> {
        Ok(Flow::Continue)
    }

    /// Adds to the access log when the exchange ends. Called if `request_head` was.
    fn log(&self, _state: &mut Self::State, _fields: &mut LogFields) {}
}
