//! Problem details (RFC 9457): the one shape of every error of the API.

use serde::{Deserialize, Serialize};

use crate::command::Rejection;
use crate::message::{Message, MessageKey};
use crate::resource::ResourceRef;
use crate::validate::FieldError;

/// Media type of a problem.
pub const CONTENT_TYPE: &str = "application/problem+json";

/// An API error response (RFC 9457 problem details).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[error("{title}: {detail}")]
pub struct Problem {
    /// A URI reference that identifies the error type: `about:blank#<code>`.
    #[serde(rename = "type")]
    pub kind: String,
    /// A human-readable summary of the error type.
    pub title: String,
    /// The HTTP status code.
    pub status: u16,
    /// A stable, machine-readable error code.
    pub code: String,
    /// What went wrong in this request, and how to fix it.
    pub detail: String,
    /// The ID and parameters of `detail`, for translating it or acting on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_key: Option<Box<MessageKey>>,
    /// Validation errors for individual fields.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<FieldError>,
    /// The resources that block the operation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub referrers: Vec<ResourceRef>,
    /// The request ID, as it appears in the logs.
    #[serde(default)]
    pub request_id: String,
}

impl Problem {
    /// A problem without fields.
    pub fn new(status: u16, code: &str, title: &str, detail: impl Into<Message>) -> Self {
        let Message { text: detail, key: message_key } = detail.into();
        Self {
            kind: format!("about:blank#{code}"),
            title: title.to_owned(),
            status,
            code: code.to_owned(),
            detail,
            message_key,
            errors: Vec::new(),
            referrers: Vec::new(),
            request_id: String::new(),
        }
    }

    /// The detail with its key.
    pub fn to_message(&self) -> Message {
        Message::from_parts(&self.detail, self.message_key.clone())
    }

    /// Replaces the detail and its key.
    pub fn set_message(&mut self, message: Message) {
        Message { text: self.detail, key: self.message_key } = message;
    }

    /// Faults of an input: 422.
    pub fn invalid(errors: Vec<FieldError>) -> Self {
        Self::of_fields(422, "invalid", "The input can't be accepted", errors)
    }

    fn of_fields(status: u16, code: &str, title: &str, errors: Vec<FieldError>) -> Self {
        let detail = match errors.as_slice() {
            [only] => format!("{} {}", only.pointer, only.message),
            many => format!("{} fields are at fault; see errors", many.len()),
        };
        Self { errors, ..Self::new(status, code, title, detail) }
    }
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Self {
        let detail = rejection.to_string();
        match rejection {
            Rejection::Invalid { errors } => Self::invalid(errors),
            Rejection::NotUnderstood { errors } => {
                Self::of_fields(409, "not_understood", "Not every node knows this yet", errors)
            }
            Rejection::AlreadyExists { .. } => {
                Self::new(412, "already_exists", "The resource exists already", detail)
            }
            Rejection::RevisionMismatch { found: Some(found), wanted, .. } => Self::new(
                412,
                "revision_mismatch",
                "The resource has changed",
                format!("{detail}: you know revision {wanted}, it has {found}. Read it again."),
            ),
            Rejection::RevisionMismatch { .. } => {
                Self::new(412, "revision_mismatch", "The resource is gone", detail)
            }
            Rejection::NotFound { .. } => {
                Self::new(404, "not_found", "There is no such resource", detail)
            }
            Rejection::Referenced { referrers, .. } => {
                Self { referrers, ..Self::new(409, "referenced", "The resource is in use", detail) }
            }
            Rejection::ChangeWaits { resource, .. } => {
                let title = "Another change waits to be confirmed";
                Self { referrers: vec![resource], ..Self::new(409, "change_waits", title, detail) }
            }
            Rejection::NotWaiting { undone_index: Some(_), .. } => {
                Self::new(409, "change_undone", "The change was undone", detail)
            }
            Rejection::NotWaiting { .. } => {
                Self::new(404, "not_waiting", "There is no such change that waits", detail)
            }
            Rejection::IdempotencyKeyReused => {
                Self::new(422, "idempotency_key_reused", "The idempotency key was used", detail)
            }
            Rejection::SetupCodeInvalid => {
                Self::new(403, "setup_code_invalid", "The setup code is not valid", detail)
            }
            Rejection::JoinTicketInvalid => {
                Self::new(403, "join_token_invalid", "The join token is not valid", detail)
            }
            Rejection::LastAdministrator => {
                Self::new(409, "last_administrator", "An administrator must remain", detail)
            }
            Rejection::LastNode { .. } => Self::new(409, "last_node", "A node must remain", detail),
            Rejection::AlreadyInitialized => {
                Self::new(409, "already_initialized", "The cluster exists", detail)
            }
            Rejection::AlreadyUsed => {
                Self::new(401, "code_invalid", "The code is not valid", detail)
            }
            Rejection::OrderChanged { .. } => {
                Self::new(409, "order_changed", "The order has changed meanwhile", detail)
            }
            Rejection::Outdated => Self::new(503, "busy", "Too much at once", detail),
            Rejection::TicketKeyChanged => {
                Self::new(409, "ticket_key_changed", "The key has changed meanwhile", detail)
            }
            Rejection::TooMany { .. } => Self::new(409, "too_many", "A bound is reached", detail),
        }
    }
}
