//! A request whose sender is known and may make it, as operations see it.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use aws_lc_rs::hmac;
use axum::http::{HeaderMap, Method, header};
use ballast_clock::now_ms;
use ballast_model::api::revision_of_etag;
use ballast_model::json::{self, SyntaxError};
use ballast_model::pem::holds_private_key;
use ballast_model::{
    Command, CommandBody, IdempotencyKey, Message, Origin, Precondition, Problem, Scope, Snapshot,
    hex, limits, message,
};
use ballast_raft_store::ProposeError;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::OwnedSemaphorePermit;

use crate::base::blocking::heavy;
use crate::base::failure::{Answer, Failure};
use crate::context::app::App;
use crate::context::auth::Caller;
use crate::context::route::Route;
use crate::scope;

pub(crate) use ballast_model::json::read_draft;

/// Media types of a JSON body.
const JSON_TYPES: &[&str] = &["application/json", "application/merge-patch+json"];

/// Most memory that the values of a body may take once it is read, for each byte that the route allows: what a
/// declaration takes that is made of members.
const TREE_MAX_GROWTH: usize = 24;

/// A request whose sender is known and may make it.
pub struct Call {
    /// The state that all handlers share.
    pub app: Arc<App>,
    pub(crate) route: Arc<Route>,
    /// What varies in the path, by name.
    pub(crate) path: Vec<(String, String)>,
    /// Path and query as sent.
    pub(crate) target: String,
    /// The decoded query parameters, in order.
    pub query: Vec<(String, String)>,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    /// What the body holds of the memory for its kind, until the call is done.
    pub(crate) _held: Option<OwnedSemaphorePermit>,
    /// Leave to work on a declaration.
    pub(crate) work: Mutex<Option<OwnedSemaphorePermit>>,
    pub(crate) caller: Option<Caller>,
    pub(crate) source: String,
    pub(crate) request_id: String,
    /// Why the caller does this, where that is not told by the parameter `note`.
    pub(crate) note: OnceLock<String>,
}

impl Call {
    /// The resource's name in the path.
    pub fn name(&self) -> &str {
        self.path_part("name")
    }

    /// The value of the path parameter `key`.
    pub fn path_part(&self, key: &str) -> &str {
        self.path.iter().find(|(k, _)| k == key).map_or("", |(_, value)| value)
    }

    /// The value of the query parameter `key`.
    pub fn parameter(&self, key: &str) -> Option<&str> {
        self.query.iter().find(|(k, _)| k == key).map(|(_, value)| value.as_str())
    }

    /// A parameter that is `true` or `false`; absent means false.
    pub fn flag(&self, key: &str) -> Answer<bool> {
        match self.parameter(key) {
            None | Some("false") => Ok(false),
            Some("true" | "") => Ok(true),
            Some(other) => Err(Failure::not_one_of(key, other, "true, false")),
        }
    }

    pub(crate) fn number(&self, key: &str, default: u64, min: u64, max: u64) -> Answer<u64> {
        let Some(text) = self.parameter(key) else { return Ok(default) };
        match text.parse() {
            Ok(number) if (min..=max).contains(&number) => Ok(number),
            _ => Err(Failure::parameter(
                key,
                message!(
                    "api.number_out_of_range",
                    "must be a number between {min} and {max}",
                    min,
                    max
                ),
            )),
        }
    }

    /// All `label=key=value`.
    pub(crate) fn labels(&self) -> Answer<Vec<(String, String)>> {
        let given = self.query.iter().filter(|(key, _)| key == "label");
        given
            .map(|(_, text)| match text.split_once('=') {
                Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
                _ => Err(Failure::parameter(
                    "label",
                    message!(
                        "api.not_a_label",
                        "must have the form key=value (got {text:?})",
                        text
                    ),
                )),
            })
            .collect()
    }

    /// The `client` filter: an address or a network.
    pub(crate) fn client_network(&self) -> Answer<Option<ballast_model::Cidr>> {
        let text = self.parameter("client").filter(|text| !text.is_empty());
        text.map(str::parse).transpose().map_err(|_| {
            let reason = message!(
                "api.invalid_network",
                "must be an IP address or a network in CIDR notation, such as 192.0.2.0/24"
            );
            Failure::parameter("client", reason)
        })
    }

    pub(crate) fn header(&self, name: impl header::AsHeaderName) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// The value of a field on which a write depends: it must not go unread.
    fn condition(&self, name: &'static str) -> Answer<Option<&str>> {
        let mut values = self.headers.get_all(name).iter();
        let Some(value) = values.next() else { return Ok(None) };
        if values.next().is_some() {
            return Err(Failure::parameter(
                name,
                message!("api.repeated", "must be given only once"),
            ));
        }
        let text = value.to_str();
        text.map(Some).map_err(|_| {
            Failure::parameter(
                name,
                message!("api.not_ascii", "must contain only visible ASCII characters"),
            )
        })
    }

    /// Whether the caller has at least this role.
    pub fn has_role(&self, role: ballast_model::Role) -> bool {
        self.caller.as_ref().is_some_and(|caller| caller.role >= role)
    }

    /// What the caller is limited to.
    pub fn scope(&self) -> &Scope {
        static UNLIMITED: Scope = Scope::UNLIMITED;
        self.caller.as_ref().map_or(&UNLIMITED, |caller| &caller.scope)
    }

    /// The newest snapshot of this node, as the caller may see it.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        scope::seen(self.scope(), self.app.snapshot())
    }

    /// As [`App::fresh_snapshot`], as the caller may see it.
    pub async fn fresh_snapshot(&self) -> Result<Arc<Snapshot>, ProposeError> {
        Ok(scope::seen(self.scope(), self.app.fresh_snapshot().await?))
    }

    pub(crate) fn actor(&self) -> &str {
        self.caller.as_ref().map_or("", |caller| &caller.actor)
    }

    pub(crate) fn origin(&self) -> Origin {
        Origin {
            actor: self.actor().to_owned(),
            source: self.source.clone(),
            request_id: self.request_id.clone(),
        }
    }

    /// What `If-Match` and `If-None-Match` ask of a write.
    pub(crate) fn precondition(&self) -> Answer<Precondition> {
        if let Some(text) = self.condition("If-Match")? {
            if text == "*" {
                return Ok(Precondition::Exists);
            }
            // Tags are given out strong; a weak one was made so by a proxy that compressed the answer, and names
            // the revision all the same. Revisions grow, so that of several only the greatest can be there.
            let revisions: Option<Vec<u64>> = text.split(',').map(revision_of_etag).collect();
            return match revisions.and_then(|revisions| revisions.into_iter().max()) {
                Some(revision) => Ok(Precondition::Revision(revision)),
                None => {
                    let why = message!(
                        "api.invalid_etag",
                        "must be an ETag returned by the API, including its quotes, such as \"69\""
                    );
                    Err(Failure::parameter("If-Match", why))
                }
            };
        }
        match self.condition("If-None-Match")? {
            None => Ok(Precondition::Any),
            Some("*") => Ok(Precondition::Absent),
            Some(_) => Err(Failure::parameter(
                "If-None-Match",
                message!("api.if_none_match", "must be * in a write request"),
            )),
        }
    }

    /// Whether the caller of a read has that revision already (`If-None-Match`, RFC 9110 §13.1.2).
    pub(crate) fn knows(&self, revision: u64) -> bool {
        let values = self.headers.get_all(header::IF_NONE_MATCH).iter();
        let mut tags =
            values.filter_map(|value| value.to_str().ok()).flat_map(|tags| tags.split(','));
        tags.any(|tag| tag.trim() == "*" || revision_of_etag(tag) == Some(revision))
    }

    /// A command on behalf of the caller, under the caller's idempotency key.
    pub(crate) fn command(&self, body: CommandBody) -> Answer<Command> {
        let idempotency = match self.condition("Idempotency-Key")? {
            None => None,
            Some(key) if (1..=limits::IDEMPOTENCY_KEY_MAX_BYTES).contains(&key.len()) => {
                let mut request = format!("{}\n{}\n", self.route.method, self.target).into_bytes();
                request.extend_from_slice(&self.body);
                let key = format!("{}:{key}", self.actor());
                // Keyed: a password may be in it, and the fingerprint is in every copy of the store.
                let secret = self.app.store.keys().derive("idempotency");
                let secret = hmac::Key::new(hmac::HMAC_SHA256, &secret);
                let fingerprint = hex::encode(hmac::sign(&secret, &request));
                Some(IdempotencyKey { key, fingerprint })
            }
            Some(_) => {
                let max = limits::IDEMPOTENCY_KEY_MAX_BYTES;
                return Err(Failure::parameter(
                    "Idempotency-Key",
                    message!("api.length_out_of_range", "must be 1 to {max} bytes long", max),
                ));
            }
        };
        let note = self.reason()?;
        Ok(Command { origin: self.origin(), at_ms: now_ms(), idempotency, note, body })
    }

    /// Why the caller does this, for the history.
    pub(crate) fn reason(&self) -> Answer<Option<String>> {
        let note = match self.parameter("note") {
            Some(note) => Some(read_note(note)?),
            None => self.note.get().cloned(),
        };
        Ok(note.filter(|note| !note.is_empty()))
    }

    /// Says why the caller does this; the parameter `note` counts more.
    pub fn explain(&self, note: String) -> Answer<()> {
        read_note(&note)?;
        // Whoever was first has said it.
        let _known = self.note.set(note);
        Ok(())
    }

    /// The work is done; all that is left is to wait.
    pub(crate) fn release_work(&self) {
        self.work.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// The body as any JSON value.
    pub fn json_value(&self) -> Answer<Value> {
        self.check_content_type()?;
        parse(&self.body, self.route.body_max_bytes)
    }

    /// What `read` makes of the body, which may be large.
    pub(crate) async fn large_json<T: Send + 'static>(
        &self,
        read: impl FnOnce(Value) -> Answer<T> + Send + 'static,
    ) -> Answer<T> {
        self.check_content_type()?;
        let (body, max_bytes) = (self.body.clone(), self.route.body_max_bytes);
        heavy(body.len(), move || read(parse(&body, max_bytes)?)).await?
    }

    /// What `quickly` makes of the text of a large body or, where it makes nothing of it, `read` of its values.
    pub(crate) async fn large_text<T: Send + 'static>(
        &self,
        quickly: fn(&str) -> Option<T>,
        read: fn(Value) -> Answer<T>,
    ) -> Answer<T> {
        self.check_content_type()?;
        let (body, max_bytes) = (self.body.clone(), self.route.body_max_bytes);
        let reading = move || match quickly(&json::decode_keyed(&body).map_err(malformed)?) {
            Some(made) => Ok(made),
            None => read(parse(&body, max_bytes)?),
        };
        heavy(self.body.len(), reading).await?
    }

    /// The body as `T`.
    pub fn json<T: DeserializeOwned>(&self) -> Answer<T> {
        read(self.json_value()?)
    }

    /// The body as `T`, or the default where there is none.
    pub fn json_or_default<T: DeserializeOwned + Default>(&self) -> Answer<T> {
        if self.body.is_empty() { Ok(T::default()) } else { self.json() }
    }

    fn check_content_type(&self) -> Answer<()> {
        let content_type = self.header(header::CONTENT_TYPE).unwrap_or("");
        let media_type = content_type.split(';').next().unwrap_or("").trim();
        let is_patch = media_type.eq_ignore_ascii_case(JSON_TYPES[1]);
        let is_known = media_type.eq_ignore_ascii_case(JSON_TYPES[0])
            || (is_patch && self.route.method == Method::PATCH);
        if is_known {
            return Ok(());
        }
        Err(Failure::new(
            415,
            "unsupported_media_type",
            "Unsupported media type",
            message!(
                "api.unsupported_media_type",
                "Content-Type must be application/json (got {content_type:?})",
                content_type
            ),
        ))
    }
}

/// A note that may stand in the history, where everybody can read it.
fn read_note(note: &str) -> Answer<String> {
    if note.len() > limits::NOTE_MAX_BYTES {
        let max = limits::NOTE_MAX_BYTES;
        return Err(Failure::parameter(
            "note",
            message!("api.too_long", "must not exceed {max} bytes", max),
        ));
    }
    if holds_private_key(note) {
        return Err(Failure::parameter(
            "note",
            message!(
                "api.note_has_private_key",
                "must not contain a private key, because other users can read notes"
            ),
        ));
    }
    Ok(note.trim().to_owned())
}

/// Reads a `T`, or says where the value is not one.
pub fn read<T: DeserializeOwned>(value: Value) -> Answer<T> {
    json::read_as(value).map_err(|fault| Problem::invalid(vec![fault]).into())
}

/// Reads the body of a route that allows so many bytes.
pub(crate) fn parse(body: &[u8], max_bytes: usize) -> Answer<Value> {
    let text = json::decode_keyed(body).map_err(malformed)?;
    if tree_bytes(text.as_bytes()) > TREE_MAX_GROWTH * max_bytes {
        return Err(Failure::new(
            413,
            "body_too_large",
            "Request body too large",
            message!("api.too_many_values", "the request body contains too many JSON values"),
        ));
    }
    json::parse_keyed(&text).map_err(malformed)
}

/// About how much memory the values of a JSON text take once it is read. An object takes the same whether
/// it has one field or ten.
fn tree_bytes(body: &[u8]) -> usize {
    let mut bytes = 0;
    let (mut is_text, mut is_escaped) = (false, false);
    for byte in body {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = is_text,
            b'"' => is_text = !is_text,
            _ if is_text => {}
            b'{' => bytes += 640,
            b'[' => bytes += 128,
            b',' => bytes += 64,
            _ => {}
        }
    }
    bytes
}

fn malformed(error: SyntaxError) -> Failure {
    let detail = Message::from(error);
    Failure::new(400, "malformed_json", "Request body is not valid JSON", detail)
}

#[cfg(test)]
mod tests;
