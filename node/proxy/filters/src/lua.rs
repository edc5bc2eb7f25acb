//! Runs scripts in the phases of a request.
//!
//! ```text
//! request:   script 1: on_request, on_request_body ─► script 2: the same ─► on_upstream of 1, then 2
//! response:  script 2: on_response, on_response_body ─► script 1: the same
//! ```
//! Invariant: a script that fails closed fails the request. One that fails open leaves no trace but the access log's
//! `detail` and its error count.

use std::sync::Arc;
use std::time::Duration;

use ballast_http::{Body, Headers, Method, Request, RequestHead, Response, ResponseHead};
use ballast_model::spec::filters::lua::LuaScripts;
use ballast_script::{
    Client, Decision, Exchange, Failure, Handler, Mode, Reply, Run, Script, Subrequest,
};
use ballast_telemetry::FailureReason;

use crate::buffer::{Buffered, Overflow};
use crate::conditional;
use crate::context::{Context, Destination, Upstream};
use crate::dependencies::Dependencies;
use crate::filter::{Environment, Filter, Flow, LogFields, Rejection, RunsFor, Selection};

/// Headers that describe the bytes of a body.
const OF_CONTENT: [&str; 6] =
    ["content-digest", "content-md5", "digest", "etag", "last-modified", "repr-digest"];

#[derive(Debug)]
pub(crate) struct LuaFilter {
    scripts: Vec<Arc<Script>>,
    /// Whether a handler reads the request after it was forwarded.
    keeps_request: bool,
    reads_response_body: bool,
}

#[derive(Default)]
pub(crate) struct State {
    /// The scripts that have seen the request.
    runs: Vec<Run>,
    exchange: Exchange,
    reason: Option<FailureReason>,
    /// The client's conditional headers, if they were withheld from the member.
    conditions: Headers,
}

impl Filter for LuaFilter {
    type Settings = LuaScripts;
    type State = State;
    const RUNS_FOR: RunsFor = RunsFor::Admitted;

    fn new(settings: &LuaScripts, environment: &Environment<'_>) -> Result<Self, String> {
        let scripts = environment.services.scripts.scripts(&settings.scripts)?;
        let any = |handler| scripts.iter().any(|script| script.defines(handler));
        let keeps_request = any(Handler::Response) || any(Handler::Log);
        Ok(Self { keeps_request, reads_response_body: any(Handler::ResponseBody), scripts })
    }

    fn reads_responses(&self) -> bool {
        self.keeps_request || self.reads_response_body
    }

    fn depends_on(&self, state: &State, _head: &RequestHead, record: &mut Dependencies) {
        record.choose("lua", &state.exchange.variant);
        if state.exchange.is_private {
            record.set_private();
        }
    }

    async fn request_head(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        // Otherwise `request_body` runs all request handlers, so that each script sees the body in its turn.
        if cx.has_request_body() {
            return Ok(Flow::Continue);
        }
        self.request(state, cx, head, &mut Body::empty()).await
    }

    async fn request_body(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        request: &mut Request,
    ) -> Result<Flow, Rejection> {
        self.request(state, cx, &mut request.head, &mut request.body).await
    }

    fn select_upstream(&self, state: &mut State, _cx: &Context<'_>, selection: &mut Selection) {
        let upstream = state.exchange.upstream.clone();
        selection.pool = upstream.pool.or(selection.pool.take());
        (selection.member, selection.persistence) = (upstream.member, upstream.persistence);
    }

    async fn response_head(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        head: &mut ResponseHead,
    ) -> Result<Flow, Rejection> {
        // `response_body` runs the handlers for all other responses.
        if head.status != 101 {
            return Ok(Flow::Continue);
        }
        let mut response = Response { head: head.clone(), body: Body::empty() };
        let flow = state.response(cx, state.runs.len(), &mut response).await;
        *head = response.head;
        flow
    }

    async fn response_body(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        response: &mut Response,
    ) -> Result<Flow, Rejection> {
        if !self.reads_responses() {
            return Ok(Flow::Continue);
        }
        if self.reads_response_body {
            response.head.headers.remove("accept-ranges");
        }
        let flow = state.response(cx, state.runs.len(), response).await?;
        // A changed body has lost its validators, so only an unchanged one matches.
        let Response { head, body } = response;
        if head.status == 200
            && !state.conditions.is_empty()
            && conditional::is_not_modified(&state.conditions, &head.headers, "last-modified")
        {
            conditional::make_not_modified(head);
            *body = Body::omitted(None);
        }
        Ok(flow)
    }

    fn log(&self, state: &mut State, fields: &mut LogFields) {
        for run in state.runs.iter_mut().filter(|run| run.runs(Handler::Log)) {
            if let Err(failure) = run.call_now(Handler::Log, &mut state.exchange) {
                state.exchange.add_log(&failure.to_string());
            }
        }
        fields.reason = fields.reason.or(state.reason);
        if !state.exchange.log.is_empty() {
            fields.detail = std::mem::take(&mut state.exchange.log);
        }
    }
}

impl LuaFilter {
    async fn request(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        head: &mut RequestHead,
        body: &mut Body,
    ) -> Result<Flow, Rejection> {
        let (address, scheme) = (cx.client.address, cx.client.scheme);
        state.exchange.client =
            Client { address, scheme, tls: cx.tls.clone(), claims: cx.claims.clone() };
        let path_check = cx.path_check.map(|check| (check, head.target.clone()));
        state.exchange.request = std::mem::take(head);
        let result = state.request(cx, &self.scripts, body).await;
        *head = match self.keeps_request {
            true => state.exchange.request.clone(),
            false => std::mem::take(&mut state.exchange.request),
        };
        let position = result?;
        match state.exchange.decision.take() {
            None => {}
            Some(Decision::Close) => return Ok(Flow::Close),
            Some(Decision::Respond(reply)) => {
                let mut response = state.own_response(position, reply);
                let flow = Box::pin(state.response(cx, position, &mut response)).await?;
                return Ok(if matches!(flow, Flow::Continue) {
                    Flow::Respond(response)
                } else {
                    flow
                });
            }
        }
        if let Some((check, _)) = path_check.filter(|(_, before)| *before != head.target)
            && let Some(rule) = check(&cx.client, &head.target)
        {
            let detail =
                format!("a script set a path that {rule} protects; rewrite it in a route instead");
            return Err(Rejection::new(403, FailureReason::PolicyDenied).with_detail(detail));
        }
        if self.reads_response_body {
            head.headers.set("Accept-Encoding", "identity");
            // A client could otherwise fetch the original body in parts.
            head.headers.remove("range");
            head.headers.remove("if-range");
            // A 304 for the original body would hide that a script now changes it.
            if matches!(head.method, Method::GET | Method::HEAD) {
                for name in conditional::HEADERS {
                    head.headers.get_all(name).for_each(|it| state.conditions.append(name, it));
                    head.headers.remove(name);
                }
            }
        }
        Ok(Flow::Continue)
    }
}

impl State {
    /// Runs the request handlers until one decides. Returns the position of its script.
    async fn request(
        &mut self,
        cx: &Context<'_>,
        scripts: &[Arc<Script>],
        body: &mut Body,
    ) -> Result<usize, Rejection> {
        let mode = if cx.is_dry_run() { Mode::Explain } else { Mode::Live };
        self.runs.reserve_exact(scripts.len());
        for (position, script) in scripts.iter().enumerate() {
            self.runs.push(Run::new(script, mode));
            self.call(cx, position, Handler::Request).await?;
            if self.wants_body(position, Handler::RequestBody) {
                Box::pin(self.call_with_body(cx, position, Handler::RequestBody, body)).await?;
            }
            if self.exchange.decision.is_some() {
                return Ok(position);
            }
        }
        for position in 0..scripts.len() {
            if matches!(cx.destination, Destination::Pool(_)) {
                self.call(cx, position, Handler::Upstream).await?;
            }
            if self.exchange.decision.is_some() {
                return Ok(position);
            }
        }
        Ok(scripts.len())
    }

    /// Runs the response handlers of the first `count` scripts, last first.
    async fn response(
        &mut self,
        cx: &Context<'_>,
        count: usize,
        response: &mut Response,
    ) -> Result<Flow, Rejection> {
        let mut replacement: Option<Response> = None;
        self.exchange.response = std::mem::take(&mut response.head);
        for position in (0..count).rev() {
            let status = self.exchange.response.status;
            self.call(cx, position, Handler::Response).await?;
            if self.wants_body(position, Handler::ResponseBody) {
                let body = replacement.as_mut().map_or(&mut response.body, |it| &mut it.body);
                if cx.client.request.method == Method::HEAD {
                    // The script might have changed the content.
                    OF_CONTENT.iter().for_each(|name| self.exchange.response.headers.remove(name));
                    *body = Body::omitted(None);
                } else if !matches!(status, 101 | 204 | 304) {
                    Box::pin(self.call_with_body(cx, position, Handler::ResponseBody, body))
                        .await?;
                }
            }
            match self.exchange.decision.take() {
                None => {}
                Some(Decision::Close) => return Ok(Flow::Close),
                Some(Decision::Respond(reply)) => {
                    let own = replacement.insert(self.own_response(position, reply));
                    self.exchange.response = std::mem::take(&mut own.head);
                }
            }
        }
        let head = match self.runs.iter().any(|run| run.runs(Handler::Log)) {
            true => self.exchange.response.clone(),
            false => std::mem::take(&mut self.exchange.response),
        };
        replacement.as_mut().unwrap_or(response).head = head;
        Ok(replacement.map_or(Flow::Continue, Flow::Respond))
    }

    fn own_response(&mut self, position: usize, Reply { head, body }: Reply) -> Response {
        if head.status >= 400 {
            self.exchange.add_log(&format!("rejected by {}", self.runs[position].script().name()));
        }
        self.reason = (head.status >= 400).then_some(FailureReason::ScriptRejected);
        Response { head, body: body.into() }
    }

    fn wants_body(&mut self, position: usize, handler: Handler) -> bool {
        std::mem::take(&mut self.exchange.wants_body)
            && self.exchange.decision.is_none()
            && self.runs[position].runs(handler)
    }

    async fn call(
        &mut self,
        cx: &Context<'_>,
        position: usize,
        handler: Handler,
    ) -> Result<(), Rejection> {
        let run = &mut self.runs[position];
        if !run.runs(handler) {
            return Ok(());
        }
        let max_bytes = run.script().body_max_bytes();
        let fetch = async |subrequest| Box::pin(fetch(cx, subrequest, max_bytes)).await;
        self.exchange.actions = cx.is_dry_run().then(Vec::new);
        let result = run.call(handler, &mut self.exchange, fetch).await;
        cx.explain(|| {
            let mut actions = self.exchange.actions.take().unwrap_or_default();
            actions.extend(result.as_ref().err().map(|failure| format!("fails: {failure}")));
            let actions = if actions.is_empty() { "no changes".into() } else { actions.join("; ") };
            format!("{} {}: {actions}", run.script().name(), handler.name())
        });
        result.or_else(|failure| self.fail(position, &failure, 500))
    }

    async fn call_with_body(
        &mut self,
        cx: &Context<'_>,
        position: usize,
        handler: Handler,
        body: &mut Body,
    ) -> Result<(), Rejection> {
        let (run, is_request) = (&mut self.runs[position], handler == Handler::RequestBody);
        let Exchange { request, response, .. } = &self.exchange;
        let headers = if is_request { &request.headers } else { &response.headers };
        let is_encoded =
            headers.list("content-encoding").any(|it| !it.eq_ignore_ascii_case(b"identity"));
        if is_encoded || (!is_request && headers.contains("content-range")) {
            let kind = if is_encoded { "compressed" } else { "partial" };
            let failure = run.fail_body(&format!("cannot read a {kind} body"));
            return self.fail(position, &failure, if is_request { 415 } else { 502 });
        }
        let max_bytes = run.script().body_max_bytes();
        let content = match cx.buffer(body, max_bytes, Overflow::Stream).await? {
            Buffered::Whole(content) => content,
            Buffered::OutOfMemory if !run.script().fails_open() => {
                let rejection = Rejection::new(503, FailureReason::Overload);
                return Err(rejection.with_detail(cx.skipped.take()));
            }
            cause => {
                let hint =
                    if cause == Buffered::TooLarge { " (limits.body_max_bytes)" } else { "" };
                let failure = run.fail_body(&format!("{}{hint}", cx.skipped.take()));
                return self.fail(position, &failure, if is_request { 413 } else { 502 });
            }
        };
        self.exchange.body = content;
        self.call(cx, position, handler).await?;
        let Exchange { request, response, body: content, new_body, .. } = &mut self.exchange;
        *content = bytes::Bytes::new();
        if let Some(content) = new_body.take() {
            if is_request && !cx.has_request_body() {
                let failure =
                    self.runs[position].fail_body("cannot add a body to a request without one");
                return self.fail(position, &failure, 500);
            }
            let headers = if is_request { &mut request.headers } else { &mut response.headers };
            OF_CONTENT.iter().for_each(|name| headers.remove(name));
            *body = content.into();
        }
        Ok(())
    }

    fn fail(&mut self, position: usize, failure: &Failure, status: u16) -> Result<(), Rejection> {
        if self.runs[position].script().fails_open() {
            self.exchange.add_log(&failure.to_string());
            return Ok(());
        }
        self.exchange.response.status = status;
        Err(Rejection::new(status, FailureReason::ScriptFailed).with_detail(failure.to_string()))
    }
}

/// Sends a subrequest and reads its response. The error is what the script gets.
async fn fetch(
    cx: &Context<'_>,
    subrequest: Subrequest,
    max_bytes: usize,
) -> Result<Reply, String> {
    let Subrequest { pool, head, body, timeout_ms } = subrequest;
    let exchange = async {
        let request = Request { head, body: body.into() };
        let fetched = cx.fetch(Upstream::Pool(&pool), request, timeout_ms).await;
        let Response { head, mut body } = fetched.map_err(|error| error.reason.code())?;
        match cx.buffer(&mut body, max_bytes, Overflow::Reject(413)).await {
            Ok(Buffered::Whole(body)) => Ok(Reply { head, body }),
            Ok(_) => Err(FailureReason::BodyTooLarge.code()),
            Err(rejection) => Err(rejection.reason.code()),
        }
    };
    let result = tokio::time::timeout(Duration::from_millis(timeout_ms), exchange).await;
    result.unwrap_or(Err(FailureReason::ResponseTimeout.code())).map_err(str::to_owned)
}
