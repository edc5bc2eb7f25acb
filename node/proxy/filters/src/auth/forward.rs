//! Forward authentication: a subrequest asks an external service whether to admit a request.
//!
//! Invariant: only a 2xx response admits a request, and the client controls none of the headers that describe the
//! request to the service or the user to the member.

use std::time::Duration;

use ballast_http::{
    BodyEvent, Headers, Method, RequestHead, Response, ResponseHead, is_same_to_applications,
};
use ballast_model::spec::filters::auth::{
    ForwardAuth, SCHEME_PLACEHOLDER, URI_PLACEHOLDER, URL_PLACEHOLDER,
};
use ballast_telemetry::FailureReason;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

use super::access::Access;
use super::decisions::DecisionCache;
use super::original::Original;
use crate::{
    Context, Dependencies, Environment, Filter, Flow, LogFields, Overflow, Rejection, RunsFor,
    Upstream,
};

/// Maximum size of the body of the service's response.
const BODY_MAX_BYTES: usize = 1024 * 1024;
const USER_MAX_BYTES: usize = 256;
/// Everything but the unreserved characters of RFC 3986 §2.3.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Client headers that the service does not get. A trailing hyphen marks a prefix.
const WITHHELD: &[&str] = &[
    // Services trust these to describe the request.
    "forwarded",
    "host",
    "x-auth-request-",
    "x-authelia-url",
    "x-forwarded-",
    "x-original-",
    "x-real-ip",
    "x-rewrite-url",
    "x-scheme",
    // These are about the client's body, or the resource that it asked for.
    "content-encoding",
    "expect",
    "if-",
    "range",
    "sec-websocket-",
    "trailer",
];
/// Headers that Ballast or a rule verifies or generates. The service gets the same values as the member.
const AS_FORWARDED: &[&str] =
    &["cdn-loop", "ssl-client-", "traceparent", "tracestate", "via", "x-client-", "x-request-id"];

/// Asks a pool about every request.
#[derive(Debug)]
pub(crate) struct ForwardAuthFilter {
    layer: crate::Layer,
    settings: ForwardAuth,
    user_header: Option<String>,
    access: Access,
    cache: Option<DecisionCache>,
}

/// The outcome of the subrequest.
#[derive(Default)]
pub(crate) struct State {
    /// The user for the access log and `REMOTE_USER`, which may be truncated.
    user: Option<String>,
    /// The user exactly as the service named it.
    identity: Vec<u8>,
    /// For `explain`, which assumes that the service names a user and sends every header.
    is_assumed: bool,
    /// Cookies that the service set when it admitted the request.
    cookies: Vec<Vec<u8>>,
    /// The status with which the service denied the request.
    denial: Option<u16>,
}

impl ForwardAuthFilter {
    fn subrequest(
        &self,
        cx: &Context<'_>,
        forwarded: &RequestHead,
        original: &Original<'_>,
    ) -> RequestHead {
        let (client, request) = (&cx.client, &cx.client.request);
        let host = self.settings.host.as_ref().map_or(request.authority(), String::as_bytes);
        let mut head = RequestHead::new(Method::GET, host, self.settings.path.as_str());
        let address = client.address.ip().to_canonical().to_string();
        let (method, url) = (original.method, original.url());
        // Some services echo request headers.
        let is_identity =
            |name: &[u8]| self.reserved().any(|it| is_same_to_applications(name, it.as_bytes()));
        let from_client = request.headers.iter().filter(|(name, _)| {
            !is_listed(WITHHELD, name) && !is_listed(AS_FORWARDED, name) && !is_identity(name)
        });
        let from_ballast = forwarded.headers.iter().filter(|it| is_listed(AS_FORWARDED, it.0));
        let description: [(&[u8], &[u8]); 8] = [
            (b"X-Forwarded-Method", method),
            (b"X-Forwarded-Proto", client.scheme.as_bytes()),
            (b"X-Forwarded-Host", original.host),
            (b"X-Forwarded-Uri", original.target),
            (b"X-Forwarded-For", address.as_bytes()),
            (b"X-Real-IP", address.as_bytes()),
            (b"X-Original-Method", method),
            (b"X-Original-URL", &url),
        ];
        for (name, value) in from_client.chain(from_ballast).chain(description) {
            head.headers.append(name, value);
        }
        if let Some(port) = original.port {
            head.headers.append("X-Forwarded-Port", port);
        }
        let values = [
            (URL_PLACEHOLDER, &url[..]),
            (URI_PLACEHOLDER, original.target),
            (SCHEME_PLACEHOLDER, client.scheme.as_bytes()),
        ];
        for (name, template) in &self.settings.headers {
            head.headers.remove_with_aliases(name);
            if !template.is_empty() {
                head.headers.append(name, fill(template, &values));
            }
        }
        head
    }

    fn original<'c>(&self, cx: &'c Context<'_>) -> Original<'c> {
        Original::of(&cx.client, self.settings.trust_forwarded_headers)
    }

    /// The headers that clients cannot send. Credentials are exempt: the service needs them.
    fn reserved(&self) -> impl Iterator<Item = &str> {
        let names = self.settings.identity_headers();
        names.filter(|name| !is_listed(&["authorization", "cookie"], name.as_bytes()))
    }

    /// The service's response, or a cached one that has only the identity headers.
    async fn decide(&self, cx: &Context<'_>, head: &RequestHead) -> Result<Response, Rejection> {
        let original = self.original(cx);
        let request = self.subrequest(cx, head, &original);
        let Some(cache) = &self.cache else { return self.ask(cx, request).await };
        let without_path = cache.settings.ignore_path.then(|| {
            // The query stays in the key, because it can carry a credential.
            let query = original.target.iter().skip_while(|byte| **byte != b'?');
            let target: Vec<_> = b"/".iter().chain(query).copied().collect();
            self.subrequest(cx, head, &Original { target: &target, ..original })
        });
        let key = cache.key(cx.virtual_server, without_path.as_ref().unwrap_or(&request));
        let asked_at_ms = cx.now_ms();
        if let Some(identity) = cache.find(&key, asked_at_ms) {
            let mut response = Response::new(200);
            response.head.headers = identity;
            return Ok(response);
        }
        let response = self.ask(cx, request).await?;
        let headers = &response.head.headers;
        // A service admits anonymous clients to its public paths, which says nothing about the other paths.
        let names_user = self.user(headers).is_some_and(|user| !user.is_empty());
        if is_admitted(&response) && (names_user || !cache.settings.ignore_path) {
            cache.admit(key, asked_at_ms, headers, self.identity(headers));
        } else {
            cache.forget(&key);
        }
        Ok(response)
    }

    fn user<'h>(&self, response: &'h Headers) -> Option<&'h [u8]> {
        response.get(self.user_header.as_ref()?)
    }

    /// The headers of the service's response that describe the user.
    fn identity(&self, response: &Headers) -> Headers {
        let mut identity = Headers::new();
        for name in self.settings.identity_headers() {
            if !identity.contains(name) {
                response.get_all(name).for_each(|value| identity.append(name, value));
            }
        }
        identity
    }

    /// The service's complete response.
    async fn ask(&self, cx: &Context<'_>, request: RequestHead) -> Result<Response, Rejection> {
        let ForwardAuth { pool, timeout_ms, .. } = &self.settings;
        let exchange = async {
            let fetched = cx.fetch(Upstream::Pool(pool), request.into(), *timeout_ms).await;
            let mut response = fetched.map_err(|error| error.reason.code().to_owned())?;
            if is_admitted(&response) {
                discard_body(&mut response).await?;
            } else {
                let buffered = cx.buffer(&mut response.body, BODY_MAX_BYTES, Overflow::Reject(503));
                let _content = buffered.await.map_err(|rejection| rejection.detail)?;
            }
            Ok(response)
        };
        let result = tokio::time::timeout(Duration::from_millis(*timeout_ms), exchange).await;
        let result = result.unwrap_or_else(|_| Err(format!("no response within {timeout_ms} ms")));
        result.map_err(|cause: String| {
            let detail = format!("authentication service in pool {pool}: {cause}");
            Rejection::new(503, FailureReason::AuthUnavailable).with_detail(detail)
        })
    }

    /// The redirect that replaces a 401 response, if one is configured.
    fn sign_in(&self, cx: &Context<'_>, denial: &ResponseHead) -> Option<Response> {
        let template = self.settings.sign_in_url.as_ref().filter(|_| denial.status == 401)?;
        // A script cannot follow the redirect to another origin, and needs the 401 to know that the session has ended.
        let mode = cx.client.request.headers.get("sec-fetch-mode");
        if mode.is_some_and(|mode| mode != b"navigate") {
            return None;
        }
        let original = self.original(cx);
        // A path that starts with two slashes would name another host.
        let is_relative =
            self.settings.relative_return_url && !matches!(original.target, [_, b'/' | b'\\', ..]);
        let url = if is_relative { original.target.to_vec() } else { original.url() };
        let url = percent_encode(&url, RESERVED).to_string();
        let mut redirect = Response::new(302)
            .with_header("Location", template.replace(URL_PLACEHOLDER, &url))
            .with_header("Cache-Control", "no-store");
        for cookie in denial.headers.get_all("set-cookie") {
            redirect.head.headers.append("Set-Cookie", cookie);
        }
        Some(redirect)
    }

    fn copy_identity(&self, from: &Headers, to: &mut Headers) {
        let replaced = self.settings.copied().map(|(_, name)| name);
        replaced.chain(self.reserved()).for_each(|name| to.remove_with_aliases(name));
        for (source, name) in self.settings.copied() {
            if !to.contains(name) {
                from.get_all(source).for_each(|value| to.append(name, value));
            }
        }
    }
}

impl Filter for ForwardAuthFilter {
    type Settings = ForwardAuth;
    type State = State;
    const RUNS_FOR: RunsFor = RunsFor::Admitted;

    fn new(settings: &ForwardAuth, environment: &Environment<'_>) -> Result<Self, String> {
        let names_user = |name: &str| {
            ["-user", "-username"].iter().any(|end| name.to_ascii_lowercase().ends_with(end))
        };
        let guessed = settings.copied().find(|(from, to)| names_user(from) || names_user(to));
        let user_header = settings.user_from.as_deref().or(guessed.map(|(from, _)| from));
        let allowed = settings.allowed_users.as_deref();
        Ok(Self {
            layer: environment.layer,
            settings: settings.clone(),
            user_header: user_header.map(str::to_owned),
            access: Access::new(("forward_auth", &settings.pool), allowed, settings.rate_limit),
            cache: settings
                .cache
                .map(|it| DecisionCache::new(it, &environment.services.auth_decisions)),
        })
    }

    fn depends_on(&self, state: &State, head: &RequestHead, record: &mut Dependencies) {
        // Without a name, the service may have told clients apart by anything in their requests.
        match state.identity.is_empty() && !state.is_assumed {
            true => record.set_private(),
            false => record.identify(&self.settings.pool, &state.identity),
        }
        for (_, name) in self.settings.copied() {
            let assumed = state.is_assumed.then_some(&b""[..]);
            head.headers
                .get_all(name)
                .chain(assumed)
                .for_each(|value| record.identify(name, value));
        }
    }

    async fn request_head(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        let ForwardAuth { pool, path, .. } = &self.settings;
        if cx.would_fail(pool) {
            let detail = format!("authentication service in pool {pool}: no member is available");
            return Err(Rejection::new(503, FailureReason::AuthUnavailable).with_detail(detail));
        }
        cx.explain(|| format!("sends GET {path} to pool {pool}; assumed to admit the request"));
        if let Some(cache) = self.settings.cache {
            let paths = if cache.ignore_path { "any path" } else { "this path" };
            cx.explain(|| {
                format!(
                    "reuses the decision for this client and {paths} for up to {} s",
                    cache.ttl_s
                )
            });
        }
        state.is_assumed = cx.is_dry_run();
        let response = match state.is_assumed {
            true => Response::new(200),
            false => self.decide(cx, head).await?,
        };
        if !is_admitted(&response) {
            state.denial = Some(response.head.status);
            cx.set_own_page();
            return Ok(Flow::Respond(self.sign_in(cx, &response.head).unwrap_or(response)));
        }
        let headers = &response.head.headers;
        if cx.route.trusts(self.layer) {
            self.copy_identity(headers, &mut head.headers);
        }
        state.cookies = headers.get_all("set-cookie").map(<[u8]>::to_vec).collect();
        let user = self.user(headers);
        state.identity = user.unwrap_or_default().to_vec();
        state.user = user.map(|user| {
            String::from_utf8_lossy(&user[..user.len().min(USER_MAX_BYTES)]).into_owned()
        });
        self.access.check(cx, user.unwrap_or_default()).map_err(|rejection| {
            // The service may have renewed the session, and invalidated the old cookie.
            state.cookies.iter().fold(rejection, |it, cookie| it.with_header("Set-Cookie", cookie))
        })?;
        Ok(Flow::Continue)
    }

    async fn response_head(
        &self,
        state: &mut State,
        _cx: &Context<'_>,
        head: &mut ResponseHead,
    ) -> Result<Flow, Rejection> {
        // A shared cache must not hand the session to other clients.
        if !state.cookies.is_empty() {
            make_private(&mut head.headers);
        }
        state.cookies.drain(..).for_each(|cookie| head.headers.append("Set-Cookie", cookie));
        Ok(Flow::Continue)
    }

    fn select_upstream(
        &self,
        state: &mut State,
        cx: &Context<'_>,
        selection: &mut crate::Selection,
    ) {
        selection.parameters.extend(
            state
                .user
                .as_deref()
                .filter(|_| cx.route.trusts(self.layer))
                .map(|user| ("REMOTE_USER", user.into())),
        );
    }

    fn log(&self, state: &mut State, fields: &mut LogFields) {
        if let Some(user) = state.user.take() {
            fields.user = user;
        }
        if let Some(status) = state.denial {
            fields.detail = format!("the authentication service responded with {status}");
            fields.reason = Some(match status {
                300..=399 | 401 => FailureReason::AuthRequired,
                // With 404 or 405, `path` is wrong.
                404 | 405 | 500.. => FailureReason::AuthUnavailable,
                _ => FailureReason::AuthRejected,
            });
        }
    }
}

/// Replaces the placeholders in one pass, so that a value cannot introduce another.
fn fill(template: &str, values: &[(&str, &[u8])]) -> Vec<u8> {
    let (mut result, mut rest) = (Vec::new(), template.as_bytes());
    while !rest.is_empty() {
        let found = values.iter().find(|it| rest.starts_with(it.0.as_bytes()));
        let (length, value) = found.map_or((1, &rest[..1]), |it| (it.0.len(), it.1));
        result.extend_from_slice(value);
        rest = &rest[length..];
    }
    result
}

fn make_private(headers: &mut Headers) {
    let is_kept = |directive: &&[u8]| {
        let name = directive.split(|byte| *byte == b'=').next().unwrap_or_default();
        !["public", "s-maxage"].iter().any(|it| name.eq_ignore_ascii_case(it.as_bytes()))
    };
    let kept = headers.list("cache-control").filter(is_kept).collect::<Vec<_>>().join(&b", "[..]);
    headers.remove("cache-control");
    if !kept.is_empty() {
        headers.append("Cache-Control", kept);
    }
    headers.add_to_list("Cache-Control", "private");
}

fn is_admitted(response: &Response) -> bool {
    (200..300).contains(&response.head.status)
}

/// Reads the body to its end, so that the connection can be reused. A long body closes the connection instead.
async fn discard_body(response: &mut Response) -> Result<(), String> {
    let mut read_bytes = 0;
    while read_bytes <= BODY_MAX_BYTES {
        match response.body.next_event().await.map_err(|error| error.to_string())? {
            BodyEvent::Data(data) => read_bytes += data.len(),
            BodyEvent::Trailers(_) => {}
            BodyEvent::End => break,
        }
    }
    Ok(())
}

/// Whether `name` is in `list`, in any spelling that applications treat alike.
fn is_listed(list: &[&str], name: &[u8]) -> bool {
    list.iter().any(|entry| {
        let compared = if entry.ends_with('-') { name.get(..entry.len()) } else { Some(name) };
        compared.is_some_and(|name| is_same_to_applications(name, entry.as_bytes()))
    })
}
