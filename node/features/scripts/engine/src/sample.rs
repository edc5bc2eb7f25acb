//! Test runs: all handlers of one script, for a sample request and response.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ballast_clock::now_ms;
use ballast_http::{Headers, Method, RequestHead, ResponseHead};
use ballast_model::script::{
    HandlerRun, SampleRequest, SampleResponse, ScriptTest, ScriptTestReport,
};
use ballast_model::{RegionSpec, ScriptSpec, Table};
use ballast_policy::CompiledRegion;
use ballast_policy::jwt::Claims;
use ballast_policy::limiter::Admission;
use bytes::Bytes;
use futures_util::FutureExt;

use crate::exchange::{Client, Decision, Exchange, Handler, Reply, Subrequest, Tls};
use crate::failure::Failure;
use crate::run::{Mode, Run};
use crate::script::{Bindings, CompileError, Script};

/// Why a test did not run.
#[derive(Debug, PartialEq, Eq)]
pub enum TestError {
    /// The script is invalid.
    Script(CompileError),
    /// This field of the sample request is invalid.
    Request(&'static str),
}

/// Runs `spec` against the samples in `test`. `config` provides its regions.
///
/// # Errors
/// The script or the sample is invalid. A script that fails at run time is reported normally.
pub fn test(
    name: &str,
    spec: &ScriptSpec,
    regions: &Table<RegionSpec>,
    test: &ScriptTest,
) -> Result<ScriptTestReport, TestError> {
    let script = Arc::new(compile(name, spec, regions, test).map_err(TestError::Script)?);
    let exchange =
        Exchange { client: client(test), request: head(&test.request)?, ..Exchange::default() };
    let (run, report) = (Run::new(&script, Mode::Test), ScriptTestReport::default());
    let mut trial = Trial { test, run, exchange, report };
    let ending = trial.exchange();
    let is_connected = trial.report.handlers.iter().any(|it| it.handler != "on_connect");
    if let Some(Reply { head, body }) = ending {
        let mut response = SampleResponse::default();
        (response.status, response.headers) = (head.status, to_map(&head.headers));
        response.body = String::from_utf8_lossy(&body).into_owned();
        (trial.report.response, trial.exchange.response) = (Some(response), head);
    }
    if is_connected || trial.report.response.is_some() {
        let _ended = trial.call(Handler::Log);
    }
    Ok(trial.report)
}

fn compile(
    name: &str,
    spec: &ScriptSpec,
    regions: &Table<RegionSpec>,
    test: &ScriptTest,
) -> Result<Script, CompileError> {
    let admission = match test.is_over_limit {
        true => Admission::Refused { retry_after_ns: 1_000_000_000 },
        false => Admission::Passed,
    };
    let bindings = Bindings {
        limiter: Some(Arc::new(move |_, _| admission)),
        secret: Some(spec.secret.as_deref().unwrap_or("test").into()),
        ..Bindings::default()
    };
    let table = &bindings.lasting.table;
    table.set_capacity(test.shared.len().max(spec.limits.entry_max_count as usize));
    for (key, value) in &test.shared {
        let _has_room = table.set(key, value.clone(), None, now_ms());
    }
    let script = Script::compile(name, spec, bindings, true)?;
    let regions = spec.regions.iter().filter_map(|name| {
        Some((name.clone(), CompiledRegion::new(&regions.get(name)?.spec, now_ms())))
    });
    script.program.regions.store(Arc::new(regions.collect()));
    Ok(script)
}

struct Trial<'a> {
    test: &'a ScriptTest,
    run: Run,
    exchange: Exchange,
    report: ScriptTestReport,
}

/// A step that may end the exchange early, with a response or without.
type Step<T> = Result<T, Option<Reply>>;

impl Trial<'_> {
    /// Returns the response that the client gets.
    fn exchange(&mut self) -> Option<Reply> {
        self.call(Handler::Connect).ok()?;
        self.request_and_response().map_or_else(|early| early, Some)
    }

    fn request_and_response(&mut self) -> Step<Reply> {
        self.call(Handler::Request)?;
        let body = self.body(Handler::RequestBody, &self.test.request.body, 413)?;
        self.call(Handler::Upstream)?;
        let (head, mut request) = (&self.exchange.request, SampleRequest::default());
        request.method = head.method.to_string();
        request.host = String::from_utf8_lossy(head.authority()).into_owned();
        request.path = String::from_utf8_lossy(&head.target).into_owned();
        request.headers = to_map(&head.headers);
        request.headers.remove("Host");
        request.body = String::from_utf8_lossy(&body).into_owned();
        self.report.request = Some(request);
        self.exchange.response = reply(&self.test.response).head;
        self.call(Handler::Response)?;
        let body = self.body(Handler::ResponseBody, &self.test.response.body, 502)?;
        Ok(Reply { head: self.exchange.response.clone(), body })
    }

    /// Runs a body handler if the script has asked for it, and returns the resulting body.
    fn body(&mut self, handler: Handler, content: &str, too_large: u16) -> Step<Bytes> {
        let content = Bytes::copy_from_slice(content.as_bytes());
        if !std::mem::take(&mut self.exchange.wants_body) || !self.run.runs(handler) {
            return Ok(content);
        }
        if content.len() > self.run.script().body_max_bytes() {
            let failure = self.run.fail_body("the body exceeds limits.body_max_bytes");
            return self.fail(&failure, too_large).map(|()| content);
        }
        self.exchange.body = content.clone();
        self.call(handler)?;
        Ok(self.exchange.new_body.take().unwrap_or(content))
    }

    fn call(&mut self, handler: Handler) -> Step<()> {
        if !self.run.runs(handler) {
            return Ok(());
        }
        let fetch = async |subrequest: Subrequest| {
            let sample = self.test.subrequests.get(&subrequest.pool);
            sample.map(reply).ok_or_else(|| "the test has no response for this pool".to_owned())
        };
        self.exchange.actions = Some(Vec::new());
        let result = self.run.call(handler, &mut self.exchange, fetch).now_or_never();
        let mut run = HandlerRun::default();
        (run.handler, run.time_us) = (handler.name().to_owned(), self.run.time.as_micros() as u64);
        run.actions = self.exchange.actions.take().unwrap_or_default();
        self.report.handlers.push(run);
        if let Some(Err(failure)) = result {
            return self.fail(&failure, 500);
        }
        match self.exchange.decision.take() {
            Some(Decision::Respond(reply)) => Err(Some(reply)),
            Some(Decision::Close) => Err(None),
            None => Ok(()),
        }
    }

    fn fail(&mut self, failure: &Failure, status: u16) -> Step<()> {
        self.report.error = Some(failure.report(now_ms()));
        if self.run.script().fails_open() {
            return Ok(());
        }
        let head = ResponseHead { status, headers: Headers::new() };
        Err(Some(Reply { head, body: Bytes::new() }))
    }
}

fn client(test: &ScriptTest) -> Client {
    let server_name = test.request.host.split(':').next().map(Rc::from);
    let tls =
        test.client.tls.then_some(Tls { version: "1.3", server_name, certificate_lines: None });
    Client {
        address: (test.client.address, 50_000).into(),
        scheme: if test.client.tls { "https" } else { "http" },
        tls,
        claims: test.client.claims.clone().map(|claims| Rc::new(Claims::new(claims))),
    }
}

fn head(sample: &SampleRequest) -> Result<RequestHead, TestError> {
    let method = Method::from_bytes(sample.method.as_bytes());
    let method = method.map_err(|_| TestError::Request("method"))?;
    if !sample.path.starts_with('/') || !ballast_policy::target::is_clean(sample.path.as_bytes()) {
        return Err(TestError::Request("path"));
    }
    if !sample.headers.keys().all(|name| ballast_http::is_token(name.as_bytes())) {
        return Err(TestError::Request("headers"));
    }
    let mut headers = from_map(&sample.headers);
    let host = headers.get("host").unwrap_or(sample.host.as_bytes()).to_vec();
    headers.set("Host", host);
    Ok(RequestHead { method, target: sample.path.clone().into_bytes(), headers })
}

fn reply(sample: &SampleResponse) -> Reply {
    let head = ResponseHead { status: sample.status, headers: from_map(&sample.headers) };
    Reply { head, body: Bytes::copy_from_slice(sample.body.as_bytes()) }
}

fn from_map(map: &BTreeMap<String, String>) -> Headers {
    map.iter().flat_map(|(name, all)| all.split('\n').map(move |value| (name, value))).collect()
}

fn to_map(headers: &Headers) -> BTreeMap<String, String> {
    let mut map = BTreeMap::<String, String>::new();
    for (name, value) in headers.iter() {
        let value = String::from_utf8_lossy(value);
        let entry = map.entry(String::from_utf8_lossy(name).into_owned());
        entry.and_modify(|all| *all += &format!("\n{value}")).or_insert_with(|| value.to_string());
    }
    map
}
