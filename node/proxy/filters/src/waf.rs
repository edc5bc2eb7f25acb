//! The web application firewall: runs a rule set on the request as the client sent it, and on the response.
//!
//! Invariant: in `detect` mode, no rule or limit makes a request fail.

use std::sync::Arc;

use ballast_http::{Body, Request, RequestHead, Response, ResponseHead};
use ballast_model::security::WafMatch;
use ballast_model::spec::filters::waf::{OnLargeBody, Waf, WafMode};
use ballast_policy::normalize;
use ballast_telemetry::FailureReason;
use ballast_waf::{Transaction, Tuning};
use tokio::sync::Semaphore;

use self::event::Pending;
use crate::context::Reservation;
use crate::{
    Context, Dependencies, Environment, Filter, Flow, LogFields, Need, Rejection, RunsFor,
};

mod content;
mod event;

pub use event::BLOCK_ID_HEADER;

/// Larger messages are inspected on another thread, so that they do not delay the worker's other connections.
const INLINE_MAX_BYTES: usize = 8 << 10;

/// Limits the inspections that run on other threads to one per CPU.
#[derive(Debug)]
pub struct InspectionThreads(Arc<Semaphore>);

impl Default for InspectionThreads {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from))))
    }
}

#[derive(Debug)]
pub(crate) struct WafFilter {
    settings: Waf,
    /// The name, for events.
    rule_set: Arc<str>,
    tuning: Arc<Tuning>,
    threads: Arc<Semaphore>,
    is_of_site: bool,
}

#[derive(Default)]
pub(crate) struct State {
    transaction: Option<Box<Transaction>>,
    event: Option<Pending>,
    /// Accounts for the transaction's copy of a large body.
    memory: Option<Reservation>,
}

impl Filter for WafFilter {
    type Settings = Waf;
    type State = State;
    const RUNS_FOR: RunsFor = RunsFor::Forwarded;

    fn new(settings: &Waf, environment: &Environment<'_>) -> Result<Self, String> {
        let services = environment.services;
        let tuning = ballast_security::waf_settings(settings);
        let tuning =
            Arc::new(Tuning::new(services.security.rule_sets.find(&settings.rule_set)?, &tuning));
        Ok(Self {
            settings: settings.clone(),
            rule_set: settings.rule_set.as_str().into(),
            tuning,
            is_of_site: environment.layer != crate::Layer::Server,
            threads: Arc::clone(&services.inspection_threads.0),
        })
    }

    fn depends_on(&self, _state: &State, _head: &RequestHead, _record: &mut Dependencies) {}

    async fn request_head(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        _head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        if self.settings.mode == WafMode::Off {
            cx.explain(|| "mode is off".into());
            return Ok(Flow::Continue);
        }
        self.begin(state, cx);
        // A gRPC stream may never end, and its messages are binary.
        let has_body = cx.has_request_body() && !cx.client.is_grpc;
        let inspect = move |transaction: &mut Transaction| {
            transaction.inspect_request_head();
            if !has_body {
                transaction.inspect_request();
            }
        };
        self.run(state, cx, head_bytes(cx), inspect).await?;
        state.transaction.iter().for_each(|transaction| event::explain(cx, transaction));
        state.enforce(cx)
    }

    async fn request_body(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        request: &mut Request,
    ) -> Result<Flow, Rejection> {
        match state.transaction.as_deref().filter(|_| !cx.client.is_grpc) {
            None => return Ok(Flow::Continue),
            Some(it) if it.reads_request_body() => {
                self.inspect_body(state, cx, &mut request.body).await?;
            }
            Some(_) => self.run(state, cx, head_bytes(cx), Transaction::inspect_request).await?,
        }
        state.enforce(cx)
    }

    async fn response_head(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        head: &mut ResponseHead,
    ) -> Result<Flow, Rejection> {
        let Some((transaction, event)) = state.transaction.as_mut().zip(state.event.as_mut())
        else {
            return Ok(Flow::Continue);
        };
        (event.status, event.was_forwarded) = (head.status, true);
        // Ballast's own errors leak nothing, and must not turn into blocks.
        if cx.failure().is_none() {
            transaction.inspect_response_head(head.status, head.headers.iter());
        }
        let flow = state.enforce(cx);
        if head.status == 101 {
            state.finish();
        }
        flow
    }

    async fn response_body(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        response: &mut Response,
    ) -> Result<Flow, Rejection> {
        let Some(transaction) = state.transaction.as_ref().filter(|_| cx.failure().is_none())
        else {
            return Ok(Flow::Continue);
        };
        let (max_bytes, mut text) = (self.settings.response_max_bytes as usize, None);
        if max_bytes > 0
            && transaction.reads_response_body()
            && content::is_text(cx, &response.head)
        {
            let (headers, need) = (&response.head.headers, content::need(transaction));
            let reading = content::read(cx, headers, &mut response.body, max_bytes, need);
            text = Some(Box::pin(reading).await?.bytes);
        }
        let size_bytes = text.as_ref().map_or(0, |it| it.len());
        self.run(state, cx, size_bytes, move |it| it.inspect_response(text.as_deref())).await?;
        let flow = state.enforce(cx);
        state.finish();
        flow
    }

    fn log(&self, state: &mut State, fields: &mut LogFields) {
        state.finish();
        state.event.take().into_iter().for_each(|event| event.log(fields));
    }
}

impl WafFilter {
    fn begin(&self, state: &mut State, cx: &Context<'_>) {
        let (client, mut host) = (&cx.client, Vec::new());
        normalize::host(client.request.authority(), &mut host);
        let event = state.event.insert(Pending::new(cx, &self.rule_set, &host, self.is_of_site));
        let request = ballast_waf::Request {
            method: client.request.method.as_str(),
            target: &client.request.target,
            protocol: cx.protocol,
            client: client.address,
            server: client.local,
            id: event.id,
            now_s: cx.now_ms() / 1_000,
        };
        // The host is optional in `explain`, but CRS blocks requests without one.
        let assumed = (host.is_empty() && cx.is_dry_run()).then(|| {
            cx.explain(|| "no host was given, so example.com is assumed".into());
            (&b"Host"[..], &b"example.com"[..])
        });
        let headers = client.request.headers.iter().chain(assumed);
        let transaction = Transaction::new(Arc::clone(&self.tuning), &request, headers);
        let transaction = state.transaction.insert(Box::new(transaction));
        if let Some(guard) = cx.guard {
            guard
                .exclusions(&host, client.request.path(), self.is_of_site)
                .for_each(|it| transaction.exclude(it));
        }
    }

    async fn inspect_body(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        body: &mut Body,
    ) -> Result<(), Rejection> {
        let Some(transaction) = &mut state.transaction else { return Ok(()) };
        let Waf { body_max_bytes, upload_max_bytes, on_large_body, .. } = self.settings;
        let inspected = ("body_max_bytes", body_max_bytes as usize);
        let buffered = if transaction.is_multipart() {
            ("upload_max_bytes", upload_max_bytes as usize)
        } else {
            inspected
        };
        let rejects = on_large_body == OnLargeBody::Reject;
        let is_strict = rejects && !transaction.is_detection_only();
        if is_strict && body.length().is_some_and(|length| length > buffered.1 as u64) {
            return state.exceed(buffered, true);
        }
        let (headers, need) = (&cx.client.request.headers, content::need(transaction));
        let content = content::read(cx, headers, body, buffered.1, need).await?;
        if let Some(reason) = content.error {
            transaction.fail_request_body(reason);
        }
        let (bytes, is_whole) = (content.bytes, content.is_whole);
        let size_bytes = head_bytes(cx) + bytes.len();
        let inspect = move |transaction: &mut Transaction| {
            let fits = transaction.add_request_body(&bytes, is_whole, inspected.1);
            if fits || !is_strict {
                transaction.inspect_request();
            }
            fits
        };
        if !self.run(state, cx, size_bytes, inspect).await? && rejects && !content.lacks_memory {
            return state.exceed(if is_whole { inspected } else { buffered }, is_strict);
        }
        Ok(())
    }

    async fn run<T: Send + 'static>(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        size_bytes: usize,
        work: impl FnOnce(&mut Transaction) -> T + Send + 'static,
    ) -> Result<T, Rejection> {
        let internal = || Rejection::new(500, FailureReason::Internal);
        if size_bytes <= INLINE_MAX_BYTES || cx.is_dry_run() {
            return state.transaction.as_deref_mut().map(work).ok_or_else(internal);
        }
        let permit = Arc::clone(&self.threads).acquire_owned().await.map_err(|_| internal())?;
        let mut transaction = state.transaction.take().ok_or_else(internal)?;
        let work = move || {
            let _permit = permit;
            (work(&mut transaction), transaction.shrink(), transaction)
        };
        let (result, kept_bytes, transaction) = cx.blocking(work).await?;
        (state.transaction, state.memory) =
            (Some(transaction), cx.reserve(kept_bytes, Need::Optional));
        Ok(result)
    }
}

impl State {
    fn enforce(&mut self, cx: &Context<'_>) -> Result<Flow, Rejection> {
        let verdict =
            self.transaction.as_ref().and_then(|it| it.verdict()).filter(|it| it.is_enforced);
        let Some((verdict, event)) = verdict.zip(self.event.as_mut()) else {
            return Ok(Flow::Continue);
        };
        event.status = verdict.status.unwrap_or(0);
        let mut rejection = event.block();
        if let Some(location) = &verdict.location {
            let location = percent_encoding::percent_encode(location, percent_encoding::CONTROLS);
            rejection.headers.append("Location", location.to_string());
        }
        if cx.is_dry_run() {
            rejection.detail = format!("rule {} blocks the request", verdict.rule);
        }
        if verdict.status.is_some() { Err(rejection) } else { Ok(Flow::Close) }
    }

    /// Records that the body exceeds the setting `name`, and rejects the request if `is_enforced`.
    fn exceed(
        &mut self,
        (name, max_bytes): (&str, usize),
        is_enforced: bool,
    ) -> Result<(), Rejection> {
        let Some(event) = &mut self.event else { return Ok(()) };
        event.oversize = Some(WafMatch::oversize(name, max_bytes));
        if !is_enforced {
            return Ok(());
        }
        event.status = 413;
        Err(event.block())
    }

    /// Records the event, and frees the transaction before a response body that may take hours.
    fn finish(&mut self) {
        if let Some((mut transaction, event)) = self.transaction.take().zip(self.event.as_mut()) {
            transaction.finish();
            event.record(&transaction);
            self.memory = None;
        }
    }
}

fn head_bytes(cx: &Context<'_>) -> usize {
    cx.client.request.target.len() + cx.client.request.headers.lines().len()
}
