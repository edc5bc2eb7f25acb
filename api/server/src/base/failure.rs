//! Every way in which a call can fail, as the problem that the caller gets to read.

use std::borrow::Cow;

use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ballast_model::api::Page;
use ballast_model::json::references;
use ballast_model::pem::without_private_key;
use ballast_model::{
    FieldErrors, Kind, Message, Problem, Rejection, ResourceRef, Role, message, problem,
};
use ballast_raft_store::ProposeError;
use serde_json::Value;

/// A call that failed: the problem, and what the answer's header says besides.
#[derive(Debug)]
pub struct Failure {
    pub(crate) problem: Box<Problem>,
    retry_after_s: Option<u64>,
    /// For the audit trail: who was refused, if the call itself established that.
    pub(crate) actor: Option<String>,
}

/// What an operation comes to.
pub type Answer<T = Response> = Result<T, Failure>;

impl Failure {
    /// An error with this HTTP status. `code` needs a row in `docs/errors.md`.
    pub fn new(status: u16, code: &str, title: &str, detail: Message) -> Self {
        Problem::new(status, code, title, detail).into()
    }

    pub(crate) fn retry_after(self, seconds: u64) -> Self {
        Self { retry_after_s: Some(seconds), ..self }
    }

    /// Says what to do, where the failure has that status.
    pub(crate) fn with_advice(mut self, status: u16, advice: Option<fn() -> Message>) -> Self {
        if let Some(advice) = advice.filter(|_| self.problem.status == status) {
            self.problem.set_message(Message::clauses([self.problem.to_message(), advice()]));
        }
        self
    }

    pub(crate) fn code(&self) -> &str {
        &self.problem.code
    }

    /// Faults of an input.
    pub fn invalid(errors: FieldErrors) -> Self {
        Problem::invalid(errors.into_vec()).into()
    }

    /// A query parameter or header that can't be used.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "takes a `Message` like the other constructors"
    )]
    pub(crate) fn parameter(name: &str, reason: Message) -> Self {
        let detail = message!("api.parameter", "{name} {reason}", name, reason);
        Self::new(400, "invalid_parameter", "Invalid parameter", detail)
    }

    /// A query parameter whose value is not in the `expected` list.
    pub(crate) fn not_one_of(name: &str, value: &str, expected: &str) -> Self {
        Self::parameter(
            name,
            message!(
                "api.not_one_of",
                "must be one of {expected} (got {value:?})",
                expected,
                value
            ),
        )
    }

    /// A resource that does not exist or is hidden. The response is the same as the store's, so it does not reveal which.
    pub fn missing(kind: Kind, name: &str) -> Self {
        Rejection::NotFound { resource: ResourceRef { kind, name: name.to_owned() } }.into()
    }

    pub(crate) fn missing_member(pool: &str, member: &str) -> Self {
        Self::not_found(message!(
            "api.member_not_found",
            "pool {pool} has no member {member}",
            pool,
            member
        ))
    }

    /// A 404 response for something other than a resource.
    pub fn not_found(detail: Message) -> Self {
        Self::new(404, "not_found", "Not found", detail)
    }

    pub(crate) fn session_ended() -> Self {
        Self::unauthenticated(message!(
            "auth.session_ended",
            "the session has ended; sign in again"
        ))
    }

    pub(crate) fn too_many_streams() -> Self {
        Self::busy(message!("api.too_many_streams", "too many event streams are open"))
    }

    pub(crate) fn future_index(index: u64, current: u64) -> Message {
        message!(
            "api.future_index",
            "index {index} does not exist yet; the current index is {current}",
            index,
            current
        )
    }

    pub(crate) fn unauthenticated(detail: Message) -> Self {
        Self::new(401, "unauthenticated", "Authentication required", detail)
    }

    pub(crate) fn forbidden(needed: Role, has: Role) -> Self {
        let detail = message!(
            "auth.role_required",
            "this operation requires the {required} role; your role is {role}",
            required = needed.as_str(),
            role = has.as_str()
        );
        Self::new(403, "forbidden", "Permission denied", detail)
    }

    /// 503, with a request to retry after a second.
    pub fn busy(detail: Message) -> Self {
        Self::new(503, "busy", "Server busy", detail).retry_after(1)
    }

    /// Messages repeat names, among others, and may do so where somebody has put a private key.
    fn forget_private_keys(&mut self) {
        let problem = &mut *self.problem;
        for error in &mut problem.errors {
            error.set_message(redacted(error.to_message()));
            error.pointer = without_private_key(&error.pointer).into_owned();
        }
        problem.set_message(redacted(problem.to_message()));
    }

    /// Something that only a fault of Ballast itself explains.
    pub fn internal(detail: impl std::fmt::Display) -> Self {
        tracing::error!(%detail, "internal error");
        let detail = message!(
            "api.internal",
            "an unexpected error occurred; search the node's log for this request_id"
        );
        Self::new(500, "internal", "Internal error", detail)
    }
}

/// The `message` of an error, followed by the error's sources.
pub(crate) fn with_causes(message: Message, error: &dyn std::error::Error) -> Message {
    match error.source().map(chain).filter(|cause| !message.text.contains(cause)) {
        Some(cause) => message!("api.caused_by", "{error}: {cause}", error = message, cause),
        None => message,
    }
}

/// Cuts a private key out of the text, and drops a message key that would repeat it.
fn redacted(message: Message) -> Message {
    let text = without_private_key(&message.text);
    let mut parameters = message.key.iter().flat_map(|key| key.parameters.values());
    match matches!(text, Cow::Owned(_)) || parameters.any(has_private_key) {
        true => Message::verbatim(text),
        false => message,
    }
}

fn has_private_key(value: &Value) -> bool {
    match value {
        Value::String(text) => matches!(without_private_key(text), Cow::Owned(_)),
        Value::Array(items) => items.iter().any(has_private_key),
        Value::Object(fields) => fields.values().any(has_private_key),
        _ => false,
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self { problem: Box::new(problem), retry_after_s: None, actor: None }
    }
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        Problem::from(rejection).into()
    }
}

impl From<ProposeError> for Failure {
    fn from(error: ProposeError) -> Self {
        let detail = error.to_message();
        match error {
            ProposeError::NoQuorum { .. } | ProposeError::StoreFailed { .. } => {
                Self::new(503, "no_quorum", "The configuration is read-only", detail).retry_after(2)
            }
            ProposeError::QuorumAtRisk { .. } => {
                Self::new(409, "quorum_at_risk", "The cluster would lose its quorum", detail)
            }
            ProposeError::Unknown => Self::new(
                504,
                "outcome_unknown",
                "Outcome unknown",
                message!(
                    "api.outcome_unknown",
                    "{cause}; check the current state before retrying, or retry with the same \
                     Idempotency-Key so that the change is applied only once",
                    cause = detail
                ),
            ),
            ProposeError::TooLarge { .. } => {
                Self::new(413, "too_large", "The change is too large", detail)
            }
            ProposeError::Stopped => {
                Self::new(503, "stopped", "This node is stopping", detail).retry_after(5)
            }
            other => Self::internal(other),
        }
    }
}

impl IntoResponse for Failure {
    fn into_response(mut self) -> Response {
        self.forget_private_keys();
        let status =
            StatusCode::from_u16(self.problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (
            status,
            [(header::CONTENT_TYPE, problem::CONTENT_TYPE)],
            serde_json::to_vec(&self.problem).unwrap_or_default(),
        )
            .into_response();
        let headers = response.headers_mut();
        if let Some(seconds) = self.retry_after_s {
            headers.insert(header::RETRY_AFTER, seconds.into());
        }
        if self.problem.status == StatusCode::UNAUTHORIZED.as_u16() {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

/// A JSON answer.
pub fn json(status: StatusCode, value: &impl serde::Serialize) -> Answer {
    // Callers save responses as configuration files.
    let body = references::escape(serde_json::to_string(value).map_err(Failure::internal)?);
    Ok((status, [(header::CONTENT_TYPE, "application/json")], body).into_response())
}

/// One page of a list.
pub fn page<T: serde::Serialize>(page: &Page<T>) -> Answer {
    json(StatusCode::OK, page)
}

/// An answer without a body.
pub fn no_content() -> Response {
    (StatusCode::NO_CONTENT, Body::empty()).into_response()
}

/// An error and what caused it, in one line.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        if !text.contains(&next) {
            text.push_str(": ");
            text.push_str(&next);
        }
        cause = error.source();
    }
    text
}
