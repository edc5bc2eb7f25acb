//! The way of every request: who is it, may they, what did they send, do it, answer.
//!
//! Nothing below this file is reached by somebody who may not.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{RawPathParams, Request};
use axum::http::{HeaderName, HeaderValue, Method, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, MethodRouter};
use axum::{RequestExt, Router};
use ballast_model::limits::NAME_MAX_CHARS;
use ballast_model::{Role, message};
use ballast_raft_store::ProposeError;
use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt, LengthLimitError};
use tokio::sync::OwnedSemaphorePermit;

use crate::base::constants::{INDEX_HEADER, TOKEN_PREFIX};
use crate::base::crypto::random_id;
use crate::base::failure::{Answer, Failure};
use crate::changes::released::Release;
use crate::context::app::{App, Bodies};
use crate::context::auth::{self, Caller};
use crate::context::call::Call;
use crate::context::refusals::{Refusals, RefusedRequest};
use crate::context::route::{Access, Limited, Route};
use crate::http::routes::routes;
use crate::http::{console, unread};
use crate::scope;
use crate::status;

/// Longest time for a body to arrive.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// What a write is reckoned to hold besides its body, in bytes: clients that hang up can't pile them up.
pub const WRITE_BYTES: usize = 32 * 1024;
/// Longest request identifier that is taken over from the caller, in bytes.
const REQUEST_ID_MAX_BYTES: usize = 64;

/// How long a declaration waits for its turn to be worked on.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// The address that a request came from.
#[derive(Clone, Copy, Debug)]
pub struct Source(pub SocketAddr);

/// What the outermost layer knows of a request.
#[derive(Clone, Debug)]
struct RequestId(String);

/// Everything that is served to clients.
pub(crate) fn router(app: &Arc<App>) -> Router {
    let mut paths = BTreeMap::<String, MethodRouter>::new();
    for route in routes(&app.features) {
        let filter = MethodFilter::try_from(route.method.clone()).unwrap_or(MethodFilter::GET);
        let (app, route) = (Arc::clone(app), Arc::new(route));
        let path = route.path.clone();
        let handler = move |request: Request| handle(app, route, request);
        let methods = paths.remove(&path).unwrap_or_default().on(filter, handler);
        paths.insert(path, methods);
    }
    let mut router = Router::new();
    for (path, methods) in paths {
        router = router.route(&path, methods.fallback(method_not_allowed));
    }
    let app = Arc::clone(app);
    router
        .fallback(console::serve_or_not_found)
        .layer(middleware::from_fn(move |request, next| frame(Arc::clone(&app), request, next)))
}

/// What every request gets, whatever becomes of it: an identifier, the index, careful headers.
async fn frame(app: Arc<App>, mut request: Request, next: Next) -> Response {
    let id = request_id(&request);
    request.extensions_mut().insert(RequestId(id.clone()));
    let (request, unread) = unread::lend(request);
    let mut response = next.run(request).await;
    unread.read().await;
    if response.status().is_client_error() || response.status().is_server_error() {
        response = with_request_id(response, &id).await;
    }
    let headers = response.headers_mut();
    // A write's own index may not be applied here yet.
    let written = headers.get(INDEX_HEADER).and_then(|index| index.to_str().ok()?.parse().ok());
    let index = app.snapshot().index.max(written.unwrap_or(0));
    headers.insert(HeaderName::from_static(INDEX_HEADER), index.into());
    if let Ok(id) = HeaderValue::from_str(&id) {
        headers.insert(HeaderName::from_static("x-request-id"), id);
    }
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

fn request_id(request: &Request) -> String {
    let given = request.headers().get("x-request-id").and_then(|value| value.to_str().ok());
    let is_plain = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
    match given {
        Some(id) if (1..=REQUEST_ID_MAX_BYTES).contains(&id.len()) && id.bytes().all(is_plain) => {
            id.to_owned()
        }
        _ => random_id(),
    }
}

/// Writes the request's identifier into a problem, wherever it was made.
async fn with_request_id(response: Response, id: &str) -> Response {
    let content_type = response.headers().get(header::CONTENT_TYPE);
    if content_type.is_none_or(|kind| kind != ballast_model::problem::CONTENT_TYPE) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let bytes = body.collect().await.map(http_body_util::Collected::to_bytes).unwrap_or_default();
    let Ok(mut problem) = serde_json::from_slice::<ballast_model::Problem>(&bytes) else {
        return Response::from_parts(parts, Body::from(bytes));
    };
    id.clone_into(&mut problem.request_id);
    parts.headers.remove(header::CONTENT_LENGTH);
    Response::from_parts(parts, Body::from(serde_json::to_vec(&problem).unwrap_or_default()))
}

async fn handle(app: Arc<App>, route: Arc<Route>, request: Request) -> Response {
    let advice = route.if_too_large;
    let release = Release::of(request.headers());
    let release = release.map(|release| (release, request.uri().query().unwrap_or("").to_owned()));
    let answer = match admit(Arc::clone(&app), Arc::clone(&route), request).await {
        Ok(call) if call.route.is_write() => write(&app, call).await,
        Ok(call) => read(&app, call).await,
        Err(failure) => Err(failure),
    };
    let response =
        answer.unwrap_or_else(|failure| failure.with_advice(413, advice).into_response());
    match release {
        Some((release, query)) => release.response(&route, &query, response).await,
        None => response,
    }
}

/// Runs a call that changes nothing. Only a lack of permission is audited.
async fn read(app: &App, call: Call) -> Answer {
    let audit = (!call.scope().is_unlimited()).then(|| Audit::of(&call));
    let answer = run(call).await;
    if let (Some(audit), Err(failure)) = (audit, &answer)
        && failure.problem.status == 403
    {
        audit.note_refusal(&app.state::<Refusals>(), failure);
    }
    answer
}

/// Has a write done and written down, in a task of its own: a client that hangs up ends neither.
async fn write(app: &App, call: Call) -> Answer {
    let (audit, cut) = (Audit::of(&call), app.writes_cut.clone());
    let shared = Arc::clone(&call.app);
    let writing = app.writes.spawn(async move {
        let answer = cut.run_until_cancelled(run(call)).await;
        let answer = answer.unwrap_or_else(|| Err(ProposeError::Unknown.into()));
        audit.log(&answer);
        if let Err(failure) = &answer {
            audit.note_refusal(&shared.state::<Refusals>(), failure);
        }
        answer
    });
    writing.await.map_err(Failure::internal)?
}

/// Finds out who asks and whether they may, and reads what they sent.
async fn admit(app: Arc<App>, route: Arc<Route>, mut request: Request) -> Answer<Call> {
    let source = request.extensions().get::<Source>().map(|source| source.0.ip().to_string());
    let request_id = request.extensions().get::<RequestId>().map(|id| id.0.clone());
    let path: Vec<_> = match request.extract_parts::<RawPathParams>().await {
        Ok(parameters) => parameters.iter().map(|(k, v)| (k.to_owned(), v.to_owned())).collect(),
        Err(_) => {
            let detail = message!(
                "api.malformed_path",
                "the request path is not valid percent-encoded UTF-8"
            );
            return Err(Failure::new(400, "malformed_path", "Malformed path", detail));
        }
    };
    let (parts, body) = request.into_parts();
    let from = source.as_deref().unwrap_or("");
    let caller = authorize(&app, &route, &parts.headers, from).inspect_err(|failure| {
        if route.is_write() {
            tracing::warn!(
                target: "audit",
                method = %route.method,
                path = parts.uri.path(),
                source = source.as_deref().unwrap_or(""),
                request_id = request_id.as_deref().unwrap_or(""),
                code = failure.code(),
                "refused"
            );
        }
        // A browser that is not signed in, or whose cookie has expired, reads all the time.
        let has_tried =
            failure.problem.status == 403 || parts.headers.contains_key(header::AUTHORIZATION);
        if route.is_write() || has_tried {
            let caller = auth::authenticate(&app, &parts.headers, from).ok().flatten();
            app.state::<Refusals>().note(&RefusedRequest {
                actor: caller.as_ref().map_or("", |caller| &caller.actor),
                source: from,
                request: format!("{} {}", route.method, route.path),
                target: caller.as_ref().and_then(|_| named_request(&route, &path)),
                code: failure.code(),
            });
        }
    })?;
    let query = read_query(&route, parts.uri.query().unwrap_or(""))?;
    // Those who may do less can't keep out those who may do more.
    let bodies = match (route.turns, route.access) {
        (Some(turns), _) => turns(&app),
        (None, Access::Public) => &app.sign_ins,
        (None, Access::AtLeast(Role::Viewer)) => &app.questions,
        (None, Access::AtLeast(_)) => &app.changes,
    };
    let (body, mut held) = read_body(&route, body, bodies).await?;
    // Signing in and out is bounded by itself: passwords take turns, and a session ends once.
    let is_change = matches!(route.access, Access::AtLeast(role) if role > Role::Viewer);
    if route.is_write() && is_change {
        add(&mut held, bodies.hold(WRITE_BYTES)?);
    }
    let work = if route.turns.is_some() { Some(turn(bodies).await?) } else { None };
    Ok(Call {
        app,
        path,
        target: parts.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
        query,
        headers: parts.headers,
        body,
        _held: held,
        work: Mutex::new(work),
        caller,
        source: source.unwrap_or_default(),
        request_id: request_id.unwrap_or_default(),
        note: OnceLock::new(),
        route,
    })
}

/// The one place where it is decided whether a request may be made.
fn authorize(
    app: &App,
    route: &Route,
    headers: &axum::http::HeaderMap,
    source: &str,
) -> Answer<Option<Caller>> {
    let Access::AtLeast(needed) = route.access else { return Ok(None) };
    // A node that is still joining may lack the caller's account.
    let own_id = app.store.node_id();
    let has_joined = app.snapshot().state.config.nodes.iter().any(|it| it.spec.node_id == own_id);
    let caller = auth::authenticate(app, headers, source)
        .map_err(|failure| if has_joined { failure } else { status::no_configuration() })?;
    let Some(caller) = caller else {
        return Err(Failure::unauthenticated(message!(
            "auth.credentials_required",
            "this request requires a session or an API token"
        )));
    };
    if caller.role < needed {
        return Err(Failure::forbidden(needed, caller.role));
    }
    if !caller.scope.is_unlimited() {
        match route.limited {
            Some(Limited::Decided) => {}
            Some(Limited::Refused) | None => return Err(scope::cluster_wide()),
        }
    }
    if caller.must_enrol && !route.is_account {
        let detail = message!(
            "auth.2fa_required",
            "an administrator requires 2FA for your account; set it up with `ballastctl totp \
             enable`"
        );
        return Err(Failure::new(403, "second_factor_required", "2FA setup required", detail));
    }
    auth::check_csrf(app, &caller, &route.method, headers)?;
    Ok(Some(caller))
}

fn read_query(route: &Route, query: &str) -> Answer<Vec<(String, String)>> {
    let pairs: Vec<(String, String)> = form_pairs(query);
    match pairs.iter().find(|(key, _)| !route.parameters.contains(&key.as_str())) {
        None => Ok(pairs),
        Some(_) if route.ignores_others => Ok(pairs),
        Some((unknown, _)) => Err(Failure::parameter(
            &format!("{unknown:?}"),
            match route.parameters {
                [] => message!(
                    "api.no_parameters",
                    "is not a known parameter; this endpoint takes none"
                ),
                known => message!(
                    "api.unknown_parameter",
                    "is not a known parameter; expected one of {known}",
                    known = known.join(", ")
                ),
            },
        )),
    }
}

fn form_pairs(query: &str) -> Vec<(String, String)> {
    let uri = axum::http::Uri::builder().path_and_query(format!("/?{query}")).build();
    let pairs = uri
        .ok()
        .and_then(|uri| axum::extract::Query::<Vec<(String, String)>>::try_from_uri(&uri).ok());
    pairs.map(|query| query.0).unwrap_or_default()
}

/// Leave to work on a body that is here.
async fn turn(bodies: &Bodies) -> Answer<OwnedSemaphorePermit> {
    let permit = Arc::clone(&bodies.work).acquire_owned();
    match tokio::time::timeout(TURN_TIMEOUT, permit).await {
        Ok(permit) => permit.map_err(Failure::internal),
        Err(_) => Err(Failure::busy(message!(
            "api.too_many_configurations",
            "too many configuration requests are in progress"
        ))),
    }
}

/// The body, and what it holds of the memory for its kind. A sender that is slow holds only as
/// much as it has sent.
async fn read_body(
    route: &Route,
    body: Body,
    bodies: &Bodies,
) -> Answer<(Bytes, Option<OwnedSemaphorePermit>)> {
    if route.body_max_bytes == 0 {
        return Ok((Bytes::new(), None));
    }
    let mut body = http_body_util::Limited::new(body, route.body_max_bytes);
    let reading = async {
        let mut read = BytesMut::new();
        let mut held = None;
        while let Some(frame) = body.frame().await {
            let Ok(data) = frame.map_err(|error| broken(route, &error))?.into_data() else {
                continue;
            };
            add(&mut held, bodies.hold(data.len())?);
            read.extend_from_slice(&data);
        }
        Ok((read.freeze(), held))
    };
    tokio::time::timeout(BODY_TIMEOUT, reading).await.map_err(|_| {
        let detail = message!(
            "api.body_timeout",
            "the request body was not received within {seconds} s",
            seconds = BODY_TIMEOUT.as_secs()
        );
        Failure::new(408, "body_timeout", "Request timeout", detail)
    })?
}

fn add(held: &mut Option<OwnedSemaphorePermit>, more: OwnedSemaphorePermit) {
    match held {
        Some(held) => held.merge(more),
        None => *held = Some(more),
    }
}

fn broken(route: &Route, error: &axum::BoxError) -> Failure {
    if error.is::<LengthLimitError>() {
        return Failure::new(
            413,
            "body_too_large",
            "Request body too large",
            message!(
                "api.body_too_large",
                "the request body exceeds this endpoint's limit of {max} bytes",
                max = route.body_max_bytes
            ),
        );
    }
    let detail = message!("api.body_incomplete", "the request body ended unexpectedly");
    Failure::new(400, "body_broken", "Incomplete request body", detail)
}

async fn run(call: Call) -> Answer {
    let route = Arc::clone(&call.route);
    route.run(call).await
}

/// What is logged of every attempt to change something.
struct Audit {
    actor: String,
    role: &'static str,
    source: String,
    request_id: String,
    method: Method,
    target: String,
    /// Who tried, also where that is not proven: the user as whom somebody signs in.
    tried_as: String,
    /// Method and path without what varies in it.
    request: String,
    /// The same with its names, if the caller is known.
    named_request: Option<String>,
    is_dry_run: bool,
}

impl Audit {
    fn of(call: &Call) -> Self {
        Self {
            actor: call.actor().to_owned(),
            role: call.caller.as_ref().map_or("", |caller| caller.role.as_str()),
            source: call.source.clone(),
            request_id: call.request_id.clone(),
            method: call.route.method.clone(),
            target: call.target.clone(),
            tried_as: signs_in_as(call).unwrap_or_else(|| call.actor().to_owned()),
            request: format!("{} {}", call.route.method, call.route.path),
            named_request: call
                .caller
                .as_ref()
                .and_then(|_| named_request(&call.route, &call.path)),
            is_dry_run: matches!(call.flag("dry_run"), Ok(true)),
        }
    }

    /// Has a try that was refused enter the audit trail; what could not be read or found was none.
    fn note_refusal(&self, refusals: &Refusals, failure: &Failure) {
        let is_refusal = matches!(failure.problem.status, 401 | 403 | 409 | 412 | 422 | 429);
        if (is_refusal || failure.code() == "no_quorum") && !self.is_dry_run {
            refusals.note(&RefusedRequest {
                actor: failure.actor.as_ref().unwrap_or(&self.tried_as),
                source: &self.source,
                request: self.request.clone(),
                target: self.named_request.clone(),
                code: failure.code(),
            });
        }
    }

    fn log(&self, answer: &Answer) {
        let (status, code) = match answer {
            Ok(response) => (response.status().as_u16(), ""),
            Err(failure) => (failure.problem.status, failure.code()),
        };
        let Self { actor, role, source, request_id, method, target, .. } = self;
        tracing::info!(
            target: "audit", actor, role, source, request_id, %method, path = target, status, code
        );
    }
}

/// Method and path with its parameters filled in. None if one of them does not look like a name: it may be a secret.
fn named_request(route: &Route, parameters: &[(String, String)]) -> Option<String> {
    let mut path = route.path.clone();
    for (key, value) in parameters {
        let is_name = value.len() <= NAME_MAX_CHARS
            && !value.starts_with(TOKEN_PREFIX)
            && value.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-:@[]".contains(&b));
        path = path.replace(&format!("{{{key}}}"), is_name.then_some(value)?);
    }
    Some(format!("{} {path}", route.method))
}

/// The user as whom the caller wants to sign in. Names that nobody has are not told: they may be passwords.
fn signs_in_as(call: &Call) -> Option<String> {
    if call.route.access != Access::Public {
        return None;
    }
    let body: serde_json::Value = serde_json::from_slice(&call.body).ok()?;
    let name = body.get("username")?.as_str()?;
    let snapshot = call.app.snapshot();
    snapshot.state.config.users.get(name).map(|user| user.name.clone())
}

async fn method_not_allowed(method: Method) -> Failure {
    let detail = message!(
        "api.method_not_allowed",
        "{method} is not supported for this path; see the Allow header",
        method
    );
    Failure::new(405, "method_not_allowed", "Method not allowed", detail)
}
