//! Problem details (RFC 9457): the one shape of every error of the API.

use serde::{Deserialize, Serialize};

use crate::base::message::{Message, MessageKey};
use crate::base::resource::ResourceRef;
use crate::base::validate::FieldError;
use crate::config::rejection::{Rejection, count_invalid, count_unsupported, with_pointer};

/// Media type of a problem.
pub const CONTENT_TYPE: &str = "application/problem+json";

/// The code of a write that an older node could not apply.
const NOT_UNDERSTOOD: &str = "not_understood";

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
        Self::of_fields(422, "invalid", "Validation failed", errors)
    }

    /// Sets the detail and its key from [`Self::errors`]. Call it after changing them. Without errors, it does nothing.
    pub fn summarize_errors(&mut self) {
        let detail = match self.errors.as_slice() {
            [] => return,
            [only] => with_pointer(only),
            many if self.code == NOT_UNDERSTOOD => count_unsupported(many.len()),
            many => count_invalid(many.len()),
        };
        self.set_message(detail);
    }

    fn of_fields(status: u16, code: &str, title: &str, errors: Vec<FieldError>) -> Self {
        let mut problem = Self { errors, ..Self::new(status, code, title, count_invalid(0)) };
        problem.summarize_errors();
        problem
    }
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Self {
        let detail = rejection.to_message();
        match rejection {
            Rejection::Invalid { errors } => Self::invalid(errors),
            Rejection::NotUnderstood { errors } => {
                Self::of_fields(409, NOT_UNDERSTOOD, "Not supported by all nodes", errors)
            }
            Rejection::AlreadyExists { .. } => {
                Self::new(412, "already_exists", "Resource already exists", detail)
            }
            Rejection::RevisionMismatch { found: Some(_), .. } => {
                Self::new(412, "revision_mismatch", "Resource was modified", detail)
            }
            Rejection::RevisionMismatch { .. } => {
                Self::new(412, "revision_mismatch", "Resource was deleted", detail)
            }
            Rejection::NotFound { .. } => Self::new(404, "not_found", "Resource not found", detail),
            Rejection::Referenced { referrers, .. } => {
                Self { referrers, ..Self::new(409, "referenced", "Resource is in use", detail) }
            }
            Rejection::ChangeWaits { resource, .. } => {
                let title = "Another change is awaiting confirmation";
                Self { referrers: vec![resource], ..Self::new(409, "change_waits", title, detail) }
            }
            Rejection::NotWaiting { undone_index: Some(_), .. } => {
                Self::new(409, "change_undone", "Change was rolled back", detail)
            }
            Rejection::NotWaiting { .. } => {
                Self::new(404, "not_waiting", "Change is not awaiting confirmation", detail)
            }
            Rejection::IdempotencyKeyReused => {
                Self::new(422, "idempotency_key_reused", "Idempotency key already used", detail)
            }
            Rejection::SetupCodeInvalid => {
                Self::new(403, "setup_code_invalid", "Invalid setup code", detail)
            }
            Rejection::JoinTicketInvalid => {
                Self::new(403, "join_token_invalid", "Invalid join token", detail)
            }
            Rejection::LastAdministrator => Self::new(
                409,
                "last_administrator",
                "At least one administrator is required",
                detail,
            ),
            Rejection::LastNode { .. } => {
                Self::new(409, "last_node", "At least one node is required", detail)
            }
            Rejection::AlreadyInitialized => {
                Self::new(409, "already_initialized", "Cluster already initialized", detail)
            }
            Rejection::AlreadyUsed => Self::new(401, "code_invalid", "Invalid code", detail),
            Rejection::OrderChanged { .. } => {
                Self::new(409, "order_changed", "ACME order was modified", detail)
            }
            Rejection::Outdated => Self::new(503, "busy", "Too many concurrent changes", detail),
            Rejection::TicketKeyChanged => {
                Self::new(409, "ticket_key_changed", "Session ticket key was rotated", detail)
            }
            Rejection::TooMany { .. } => Self::new(409, "too_many", "Limit reached", detail),
        }
    }
}

#[cfg(test)]
mod tests;
