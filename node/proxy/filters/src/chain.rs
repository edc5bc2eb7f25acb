//! Runs the filters of one request in order.

use std::fmt::Debug;

use ballast_http::{Request, RequestHead, Response, boxed};
use ballast_model::FilterName;
use ballast_telemetry::FailureReason;
use futures_util::future::LocalBoxFuture;

use crate::context::{Context, Destination};
use crate::dependencies::Dependencies;
use crate::filter::{Filter, Flow, LogFields, Rejection, RunsFor, Selection};

type Step<'a> = LocalBoxFuture<'a, Result<Flow, Rejection>>;

/// A compiled [`Filter`] of any type.
pub(crate) trait AnyFilter: Debug + Send + Sync {
    fn runs_for(&self) -> RunsFor;
    fn start(&self) -> Box<dyn Running + '_>;
}

/// A filter with its state for one request.
pub(crate) trait Running {
    fn request<'a>(&'a mut self, cx: &'a Context<'_>, request: &'a mut Request) -> Step<'a>;
    fn depends_on(&self, head: &RequestHead, record: &mut Dependencies);
    fn select_upstream(&mut self, cx: &Context<'_>, selection: &mut Selection);
    fn response<'a>(&'a mut self, cx: &'a Context<'_>, response: &'a mut Response) -> Step<'a>;
    fn reads_responses(&self) -> bool;
    fn sees_late_errors(&self) -> bool;
    fn accepts_purge(&self, cx: &Context<'_>) -> bool;
    fn log(&mut self, fields: &mut LogFields);
}

impl<F: Filter> AnyFilter for F {
    fn runs_for(&self) -> RunsFor {
        F::RUNS_FOR
    }

    fn start(&self) -> Box<dyn Running + '_> {
        Box::new((self, F::State::default()))
    }
}

impl<F: Filter> Running for (&F, F::State) {
    fn request<'a>(&'a mut self, cx: &'a Context<'_>, request: &'a mut Request) -> Step<'a> {
        let (filter, state) = self;
        boxed(|| async move {
            match filter.request_head(state, cx, &mut request.head).await? {
                Flow::Continue if request.body.length() != Some(0) => {
                    filter.request_body(state, cx, request).await
                }
                flow => Ok(flow),
            }
        })
    }

    fn depends_on(&self, head: &RequestHead, record: &mut Dependencies) {
        self.0.depends_on(&self.1, head, record);
    }

    fn select_upstream(&mut self, cx: &Context<'_>, selection: &mut Selection) {
        self.0.select_upstream(&mut self.1, cx, selection);
    }

    fn response<'a>(&'a mut self, cx: &'a Context<'_>, response: &'a mut Response) -> Step<'a> {
        let (filter, state) = self;
        boxed(|| async move {
            match filter.response_head(state, cx, &mut response.head).await? {
                Flow::Continue if response.head.status != 101 => {
                    filter.response_body(state, cx, response).await
                }
                flow => Ok(flow),
            }
        })
    }

    fn accepts_purge(&self, cx: &Context<'_>) -> bool {
        self.0.accepts_purge(cx)
    }

    fn reads_responses(&self) -> bool {
        self.0.reads_responses()
    }

    fn sees_late_errors(&self) -> bool {
        F::SEES_LATE_ERRORS
    }

    fn log(&mut self, fields: &mut LogFields) {
        self.0.log(&mut self.1, fields);
    }
}

/// How the request or response phases ended.
#[derive(Debug)]
pub enum Outcome {
    /// All filters ran.
    Continue,
    /// A filter responded to the request. Pass the response to [`Chain::response`].
    Respond(Response),
    /// A filter rejected the request or the response. Pass the error response to [`Chain::response`].
    Reject(Rejection),
    /// A filter closes the connection or stream.
    Close,
}

/// The filters of one request.
pub struct Chain<'a> {
    filters: Vec<(FilterName, Box<dyn Running + 'a>)>,
    /// How many filters have seen the request.
    started_count: usize,
    /// How many filters have yet to see the response.
    open_count: usize,
    /// The filters from this index on have seen a response that was discarded.
    discarded_from: usize,
    /// The last filter that responded or rejected.
    responder: Option<FilterName>,
}

impl<'a> Chain<'a> {
    /// Starts the filters that run for `destination`. Returns `None` if there are none.
    pub(crate) fn new(
        filters: impl Iterator<Item = (FilterName, &'a dyn AnyFilter)>,
        destination: &Destination,
    ) -> Option<Self> {
        let needed = match destination {
            Destination::Pool(_) => RunsFor::Forwarded,
            Destination::Rule => RunsFor::Admitted,
            Destination::Denied(_) => RunsFor::Denied,
            Destination::Rejected(_) => RunsFor::All,
        };
        let filters = filters.filter(|(_, filter)| filter.runs_for() >= needed);
        let filters: Vec<_> = filters.map(|(name, filter)| (name, filter.start())).collect();
        (!filters.is_empty()).then(|| Self::start(filters))
    }

    fn start(filters: Vec<(FilterName, Box<dyn Running + 'a>)>) -> Self {
        let discarded_from = filters.len();
        Self { filters, started_count: 0, open_count: 0, discarded_from, responder: None }
    }

    /// A chain of one filter that is not registered, for tests of the exchange.
    pub fn of(name: FilterName, filter: &'a impl Filter) -> Self {
        Self::start(vec![(name, filter.start())])
    }

    /// Whether the chain has a cache, which needs [`Context::dependencies`].
    pub fn caches(&self) -> bool {
        self.filters.iter().any(|(name, _)| *name == FilterName::Cache)
    }

    /// Runs the request phases.
    pub async fn request(&mut self, cx: &Context<'_>, request: &mut Request) -> Outcome {
        if cx.client.request.method == "PURGE" {
            self.admit_purge(cx);
        }
        for position in 0..self.filters.len() {
            if position > 0 && self.filters[position].0 == FilterName::Cache {
                self.record_dependencies(cx, &request.head);
            }
            let (name, filter) = &mut self.filters[position];
            cx.current.set(Some(*name));
            cx.has_request_body.set(request.body.length() != Some(0));
            self.started_count += 1;
            let outcome = match filter.request(cx, request).await {
                Ok(Flow::Continue) => {
                    self.open_count += 1;
                    continue;
                }
                Ok(Flow::Respond(response)) => Outcome::Respond(response),
                Ok(Flow::Close) => Outcome::Close,
                Err(rejection) => Outcome::Reject(rejection),
            };
            self.responder = Some(*name);
            return outcome;
        }
        Outcome::Continue
    }

    /// A CMS plugin cannot solve a challenge, and CRS blocks its method. Neither filter has anything to protect here,
    /// because the request is not forwarded.
    fn admit_purge(&mut self, cx: &Context<'_>) {
        if !self.filters.iter().any(|(_, filter)| filter.accepts_purge(cx)) {
            return;
        }
        let skipped = self
            .filters
            .extract_if(.., |it| matches!(it.0, FilterName::Challenge | FilterName::Waf));
        for (name, _) in skipped {
            cx.current.set(Some(name));
            cx.explain(|| "skipped: the client is in cache_purge.sources".to_owned());
        }
    }

    fn record_dependencies(&mut self, cx: &Context<'_>, head: &RequestHead) {
        let selection = self.select_upstream(cx);
        let record = &mut *cx.dependencies.borrow_mut();
        record.select(&selection);
        self.filters.iter().for_each(|(_, filter)| filter.depends_on(head, record));
    }

    /// Runs the upstream selection phase.
    pub fn select_upstream(&mut self, cx: &Context<'_>) -> Selection {
        let mut selection = Selection::default();
        for (name, filter) in &mut self.filters {
            cx.current.set(Some(*name));
            filter.select_upstream(cx, &mut selection);
        }
        selection
    }

    /// Whether a filter has yet to see the response. None has if the first one responded.
    pub fn expects_response(&self) -> bool {
        self.filters[..self.open_count].iter().any(|(_, filter)| filter.reads_responses())
    }

    /// Runs the response phases of the filters that have not seen a response yet, last filter first. `failure` is the
    /// reason if `response` is one of Ballast's errors. Never returns [`Outcome::Respond`]: a replacement is stored in
    /// `response`.
    pub async fn response(
        &mut self,
        cx: &Context<'_>,
        response: &mut Response,
        failure: Option<FailureReason>,
    ) -> Outcome {
        cx.failure.set(failure);
        while self.open_count > 0 {
            self.open_count -= 1;
            let (name, filter) = &mut self.filters[self.open_count];
            if self.open_count >= self.discarded_from && !filter.sees_late_errors() {
                continue;
            }
            cx.current.set(Some(*name));
            let outcome = match filter.response(cx, response).await {
                Ok(Flow::Continue) => continue,
                Ok(Flow::Respond(replacement)) => {
                    *response = replacement;
                    self.responder = Some(*name);
                    cx.failure.set(None);
                    continue;
                }
                Ok(Flow::Close) => Outcome::Close,
                Err(rejection) => Outcome::Reject(rejection),
            };
            self.responder = Some(*name);
            return outcome;
        }
        Outcome::Continue
    }

    /// Prepares for an error that replaces the response: see [`Filter::SEES_LATE_ERRORS`].
    pub fn discard_response(&mut self) {
        self.discarded_from = self.open_count;
        self.open_count = self.started_count;
    }

    /// The last filter that responded or rejected.
    pub fn responder(&self) -> Option<FilterName> {
        self.responder
    }

    /// Runs the log phase.
    pub fn log(&mut self, cx: &Context<'_>) -> LogFields {
        let filter = self.responder.map_or("", FilterName::as_str);
        let mut fields = LogFields { filter, detail: cx.skipped.take(), ..LogFields::default() };
        for (_, filter) in &mut self.filters[..self.started_count] {
            filter.log(&mut fields);
        }
        fields
    }
}
