//! One request and its answer: addresses, credentials, headers, problems.

#[cfg(target_arch = "wasm32")]
mod browser;
#[cfg(any(target_arch = "wasm32", test))]
mod clock;
#[cfg(not(target_arch = "wasm32"))]
mod native;

use std::borrow::Cow;
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use ballast_model::api::{SessionInfo, revision_of_etag};
use ballast_model::{Problem, problem};
use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::{ClientError, Reason};
use crate::options::{Match, WriteOptions, Written};
use crate::tolerant;

#[cfg(target_arch = "wasm32")]
pub use browser::FetchError;
#[cfg(target_arch = "wasm32")]
use browser::Http;
#[cfg(not(target_arch = "wasm32"))]
pub use native::ClientBuilder;
#[cfg(not(target_arch = "wasm32"))]
use native::Http;

/// Below it lies everything that needs to be signed in.
pub(crate) const API_PREFIX: [&str; 2] = ["api", "v1"];

/// Where a token or a session goes.
const AUTHORIZATION: &str = "authorization";
/// Where the proof goes that changes of sessions in cookies need.
const CSRF_TOKEN: &str = "x-csrf-token";

/// A cluster's REST API. Cheap to clone; all clones share connections and credentials.
#[derive(Clone, Debug)]
pub struct Client {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    /// The way there, and where that is.
    http: Http,
    credentials: RwLock<Credentials>,
    /// Why the caller changes what it changes.
    note: RwLock<Option<String>>,
    on_warning: OnceLock<fn(&str)>,
}

#[derive(Clone, Default)]
struct Credentials {
    bearer: Option<String>,
    csrf_token: Option<String>,
    /// Whose session it is.
    user: Option<String>,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

/// A request that is about to be sent.
#[derive(Clone, Debug)]
pub struct Request {
    method: Method,
    segments: Vec<String>,
    query: Vec<(String, String)>,
    headers: Vec<(&'static str, String)>,
    body: Option<(&'static str, Vec<u8>)>,
    /// Whether it can say why, for the history.
    takes_note: bool,
}

/// The header of an answer.
pub(crate) trait Header {
    /// A field that is text.
    fn text(&self, name: &str) -> Option<String>;
}

/// A successful answer.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    /// The index up to which the answering node has applied the log.
    pub index: u64,
    /// The resource's revision (`ETag`).
    pub revision: Option<u64>,
    /// Nodes that do not carry a change out yet, as `name=reason`; only after waiting.
    pub not_applied: Vec<String>,
    /// The session that the answer opened (`Set-Cookie`). A browser keeps it to itself.
    pub session: Option<String>,
    /// The body.
    pub body: Vec<u8>,
}

impl Client {
    fn assemble(http: Http, credentials: Credentials) -> Self {
        let (credentials, note) = (RwLock::new(credentials), RwLock::default());
        Self { inner: Arc::new(Inner { http, credentials, note, on_warning: OnceLock::new() }) }
    }

    /// Where the events are streamed, for a browser's `EventSource`; see [`crate::sse`]. `kinds`:
    /// `config`, `health`, `leader`; none means all.
    pub fn events_url(&self, kinds: &[&str]) -> String {
        let mut request = Request::api(Method::GET, ["events"]);
        if !kinds.is_empty() {
            request = request.query("kinds", kinds.join(","));
        }
        self.url(&request).to_string()
    }

    /// Sends this with all later requests instead of a cookie: an API token or a session.
    pub fn set_bearer(&self, bearer: Option<String>) {
        self.with_credentials(|credentials| credentials.bearer = bearer);
    }

    /// What is sent with every request: an API token, or the session that signing in opened.
    pub fn bearer(&self) -> Option<String> {
        self.credentials().bearer
    }

    /// Says with all later changes why they are made: the history shows it.
    pub fn set_note(&self, note: Option<String>) {
        *self.inner.note.write().unwrap_or_else(PoisonError::into_inner) = note;
    }

    /// Calls `handler` with each warning in the response to a write of one resource. Only the first handler is used.
    pub fn on_warning(&self, handler: fn(&str)) {
        self.inner.on_warning.get_or_init(|| handler);
    }

    /// Sends the CSRF token of that session with all later changes, as sessions kept in cookies need it.
    pub(crate) fn set_session(&self, session: Option<&SessionInfo>) {
        self.with_credentials(|credentials| {
            credentials.csrf_token = session.and_then(|session| session.csrf_token.clone());
            credentials.user = session.map(|session| session.user.clone());
        });
    }

    /// Takes over the session that the browser has now; false where that is none of the same user.
    async fn follow_session(&self) -> bool {
        let current = Request::api(Method::GET, ["sessions", "current"]);
        let Ok(answer) = self.send_once(&current).await else { return false };
        let Ok(session) = answer.json::<SessionInfo>() else { return false };
        let is_same_user = self.credentials().user.as_ref() == Some(&session.user);
        if is_same_user {
            self.set_session(Some(&session));
        }
        is_same_user
    }

    fn with_credentials(&self, change: impl FnOnce(&mut Credentials)) {
        let lock = self.inner.credentials.write();
        change(&mut lock.unwrap_or_else(PoisonError::into_inner));
    }

    fn credentials(&self) -> Credentials {
        self.inner.credentials.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Sends `request`, whatever it is: the typed methods are made of this.
    ///
    /// # Errors
    /// Everything but a 2xx answer.
    pub async fn send(&self, request: &Request) -> Result<Answer, ClientError> {
        match self.send_once(request).await {
            // Somebody has signed in in another tab since: the browser has that session for this one too.
            Err(error)
                if error.code() == Some("csrf_token_invalid") && self.follow_session().await =>
            {
                self.send_once(request).await
            }
            answer => answer,
        }
    }

    async fn send_once(&self, request: &Request) -> Result<Answer, ClientError> {
        let (status, header, body) = self.exchange(request).await?;
        if (200..300).contains(&status) {
            let answer = Answer::new(status, &header, body);
            self.report_warnings(request, &answer);
            return Ok(answer);
        }
        Err(refusal(status, &header, &body, || self.context(request)))
    }

    fn report_warnings(&self, request: &Request, answer: &Answer) {
        let is_resource_write = !request.method.is_safe() && answer.revision.is_some();
        if let Some(handler) = self.inner.on_warning.get().filter(|_| is_resource_write)
            && let Ok(resource) = answer.json::<Value>()
        {
            let warnings = resource["warnings"].as_array().into_iter().flatten();
            warnings.filter_map(Value::as_str).for_each(handler);
        }
    }

    /// What is being done, for errors.
    fn context(&self, request: &Request) -> String {
        format!("{} {}", request.method, self.url(request))
    }

    /// The request with why it is made, where it can say so.
    fn noted<'a>(&self, request: &'a Request) -> Cow<'a, Request> {
        let note = self.inner.note.read().unwrap_or_else(PoisonError::into_inner);
        match &*note {
            Some(note) if request.takes_note => Cow::Owned(request.clone().query("note", note)),
            _ => Cow::Borrowed(request),
        }
    }

    /// What goes into its header.
    fn header_of(&self, request: &Request) -> Vec<(&'static str, String)> {
        let credentials = self.credentials();
        let mut header = request.headers.clone();
        if let Some(bearer) = &credentials.bearer {
            header.push((AUTHORIZATION, format!("Bearer {}", bearer.trim())));
        } else if let Some(csrf_token) = credentials.csrf_token
            && !request.method.is_safe()
        {
            header.push((CSRF_TOKEN, csrf_token));
        }
        header.extend(request.body.iter().map(|(kind, _)| ("content-type", (*kind).to_owned())));
        header
    }
}

impl Request {
    /// A request to `/api/v1/<segments>`.
    pub fn api<S: AsRef<str>>(method: Method, segments: impl IntoIterator<Item = S>) -> Self {
        let prefix = API_PREFIX.into_iter().map(str::to_owned);
        Self {
            segments: prefix.chain(segments.into_iter().map(|s| s.as_ref().to_owned())).collect(),
            ..Self::root(method, "")
        }
    }

    /// A request to `/<segment>`, such as `/healthz`.
    pub fn root(method: Method, segment: &str) -> Self {
        Self::at(method, [segment])
    }

    /// A request to `/<segments>`, such as a file of the console.
    pub fn at<S: AsRef<str>>(method: Method, segments: impl IntoIterator<Item = S>) -> Self {
        Self {
            method,
            segments: segments.into_iter().map(|segment| segment.as_ref().to_owned()).collect(),
            query: Vec::new(),
            headers: Vec::new(),
            body: None,
            takes_note: false,
        }
    }

    /// With one more query parameter.
    #[must_use]
    pub fn query(mut self, key: &str, value: impl Into<String>) -> Self {
        self.query.push((key.to_owned(), value.into()));
        self
    }

    /// With more query parameters.
    #[must_use]
    pub fn queries(mut self, pairs: Vec<(&'static str, String)>) -> Self {
        self.query.extend(pairs.into_iter().map(|(key, value)| (key.to_owned(), value)));
        self
    }

    /// With one more header.
    #[must_use]
    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// With a JSON body.
    ///
    /// # Errors
    /// Where `body` can't be written as JSON.
    pub fn json(self, body: &impl Serialize) -> Result<Self, ClientError> {
        self.body("application/json", body)
    }

    /// With a JSON merge patch (RFC 7396) as its body.
    ///
    /// # Errors
    /// Where `patch` can't be written as JSON.
    pub fn merge_patch(self, patch: &Value) -> Result<Self, ClientError> {
        self.body("application/merge-patch+json", patch)
    }

    fn body(mut self, kind: &'static str, body: &impl Serialize) -> Result<Self, ClientError> {
        let bytes = serde_json::to_vec(body).map_err(|error| ClientError::Decode {
            context: "cannot encode the request".to_owned(),
            why: error.to_string(),
        })?;
        self.body = Some((kind, bytes));
        Ok(self)
    }

    /// As a change, which says why it is made where that is known ([`Client::set_note`]).
    #[must_use]
    pub fn with_note(self) -> Self {
        Self { takes_note: true, ..self }
    }

    /// With conditions and wishes of a write.
    #[must_use]
    pub fn options(self, options: &WriteOptions) -> Self {
        let mut request = self.queries(options.pairs()).with_note();
        match options.only_if {
            Match::Absent => request = request.header("if-none-match", "*"),
            Match::Any => {}
            Match::Revision(revision) => {
                request = request.header("if-match", format!("\"{revision}\""));
            }
        }
        if let Some(key) = &options.idempotency_key {
            request = request.header("idempotency-key", key);
        }
        request
    }
}

impl Answer {
    fn new(status: u16, header: &impl Header, body: Vec<u8>) -> Self {
        let not_applied = header.text("x-ballast-not-applied").unwrap_or_default();
        let not_applied = not_applied.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        Self {
            status,
            index: header.text("x-ballast-index").and_then(|it| it.parse().ok()).unwrap_or(0),
            revision: header.text("etag").as_deref().and_then(revision_of_etag),
            not_applied: not_applied.map(str::to_owned).collect(),
            session: header.text("set-cookie").as_deref().and_then(session_of_cookie),
            body,
        }
    }

    /// The body as `T`, [without](tolerant) what this version does not know.
    ///
    /// # Errors
    /// Where it is none.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, ClientError> {
        tolerant::from_slice(&self.body).map_err(|error| ClientError::Decode {
            context: Reason::InvalidResponse.text(),
            why: error.to_string(),
        })
    }

    /// The body as `T`, with what the answer says about the write.
    ///
    /// # Errors
    /// Where the body is no `T`.
    pub fn written<T: DeserializeOwned>(self) -> Result<Written<T>, ClientError> {
        let value = self.json()?;
        Ok(self.written_as(value))
    }

    pub(crate) fn written_as<T>(self, value: T) -> Written<T> {
        Written {
            value,
            created: self.status == 201,
            index: self.index,
            not_applied: self.not_applied,
        }
    }
}

/// The value of the session's cookie in a `Set-Cookie` header, unless it ends the session.
fn session_of_cookie(header: &str) -> Option<String> {
    let (name, value) = header.split(';').next()?.trim().split_once('=')?;
    (name == SESSION_COOKIE && !value.is_empty()).then(|| value.to_owned())
}

/// The cookie of a session. The prefix makes browsers insist on `Secure` and the whole host.
pub(crate) const SESSION_COOKIE: &str = "__Host-ballast-session";

pub(crate) fn refusal(
    status: u16,
    header: &impl Header,
    body: &[u8],
    context: impl FnOnce() -> String,
) -> ClientError {
    if header.text("content-type").is_some_and(|kind| kind.starts_with(problem::CONTENT_TYPE))
        && let Ok(problem) = tolerant::from_slice::<Problem>(body)
    {
        return problem.into();
    }
    ClientError::Decode {
        context: Reason::NotTheApi.text(),
        why: format!("{}: status {status}", context()),
    }
}

#[cfg(test)]
mod tests;
