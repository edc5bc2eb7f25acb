//! Why a command was rejected, and the message for each reason.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::message::{Message, MessageKey};
use crate::base::resource::ResourceRef;
use crate::base::validate::FieldError;
use crate::message;

/// Why a command was rejected.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "snake_case")]
pub enum Rejection {
    /// `If-None-Match: *` was given, but the resource exists.
    AlreadyExists {
        /// The resource.
        resource: ResourceRef,
        /// Its revision.
        revision: u64,
    },
    /// The cluster is already initialized.
    AlreadyInitialized,
    /// The idempotency key was used for another request.
    IdempotencyKeyReused,
    /// A single-use code was already used.
    AlreadyUsed,
    /// Another change to the resource awaits confirmation. Only one of the two could be rolled back.
    ChangeWaits {
        /// The log index of the other change.
        change: u64,
        /// The resource.
        resource: ResourceRef,
    },
    /// Another node has advanced the ACME order in the meantime.
    OrderChanged {
        /// The certificate.
        resource: ResourceRef,
    },
    /// [`Precondition::KindUnchanged`] does not hold: the proposer checks again.
    Outdated,
    /// The session ticket key was rotated in the meantime.
    TicketKeyChanged,
    /// The input failed validation.
    Invalid {
        /// The validation errors.
        errors: Vec<FieldError>,
    },
    /// The join token is unknown, used, expired, or its secret is wrong.
    JoinTicketInvalid,
    /// The last administrator cannot be removed.
    LastAdministrator,
    /// The last node cannot be removed.
    LastNode {
        /// The node.
        resource: ResourceRef,
    },
    /// The command uses fields that a node in the cluster does not support.
    NotUnderstood {
        /// The unsupported fields.
        errors: Vec<FieldError>,
    },
    /// There is no such resource.
    NotFound {
        /// The resource.
        resource: ResourceRef,
    },
    /// The resource cannot be deleted while other resources refer to it.
    Referenced {
        /// The resource.
        resource: ResourceRef,
        /// The resources that refer to it.
        referrers: Vec<ResourceRef>,
    },
    /// The given change is not awaiting confirmation.
    NotWaiting {
        /// The log index that was given.
        change: u64,
        /// The log index of its rollback, if known.
        undone_index: Option<u64>,
    },
    /// `If-Match` names another revision.
    RevisionMismatch {
        /// The resource.
        resource: ResourceRef,
        /// The revision that the caller expected.
        wanted: u64,
        /// The current revision, or `None` if the resource does not exist.
        found: Option<u64>,
    },
    /// The setup code is wrong or used.
    SetupCodeInvalid,
    /// A count limit would be exceeded.
    TooMany {
        /// What is limited, as a plural noun.
        what: String,
        /// The key of `what`. Older leaders send none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        what_key: Option<Box<MessageKey>>,
        /// The limit.
        max: usize,
    },
}

impl Rejection {
    /// There would be more than `max` of `what`, which is a plural noun.
    pub(crate) fn too_many(what: Message, max: usize) -> Self {
        Self::TooMany { what: what.text, what_key: what.key, max }
    }

    /// The reason with its key. Field errors are only counted.
    pub fn to_message(&self) -> Message {
        match self {
            Self::AlreadyExists { resource, .. } => message!(
                "rejection.already_exists",
                "{resource} already exists",
                resource = Message::from(resource)
            ),
            Self::AlreadyInitialized => {
                message!("rejection.already_initialized", "the cluster is already initialized")
            }
            Self::IdempotencyKeyReused => message!(
                "rejection.idempotency_key_reused",
                "the idempotency key was already used for a different request"
            ),
            Self::AlreadyUsed => message!(
                "rejection.code_used",
                "the code has already been used; wait for the next one"
            ),
            Self::ChangeWaits { change, resource } => message!(
                "rejection.change_unconfirmed",
                "{resource} is part of change {change}, which is awaiting confirmation; confirm or roll back that \
                 change first",
                resource = Message::from(resource),
                change
            ),
            Self::OrderChanged { resource } => message!(
                "rejection.order_changed",
                "the ACME order for {resource} was changed by another node",
                resource = Message::from(resource)
            ),
            Self::Outdated => message!(
                "rejection.outdated",
                "too many concurrent changes; nothing was changed, try again"
            ),
            Self::TicketKeyChanged => message!(
                "rejection.ticket_key_changed",
                "the session ticket key was already rotated by another node"
            ),
            Self::Invalid { errors } => count_invalid(errors.len()),
            Self::JoinTicketInvalid => message!(
                "rejection.join_token_invalid",
                "the join token is unknown, already used, or expired"
            ),
            Self::LastAdministrator => {
                message!("rejection.last_administrator", "no enabled administrator would be left")
            }
            Self::LastNode { resource } => message!(
                "rejection.last_node",
                "{resource} is the only node, and a cluster needs at least one",
                resource = Message::from(resource)
            ),
            Self::NotUnderstood { errors } => count_unsupported(errors.len()),
            Self::NotFound { resource } => not_found(resource),
            Self::Referenced { resource, referrers } => message!(
                "rejection.referenced",
                "{resource} is in use by {referrers}",
                resource = Message::from(resource),
                referrers = Message::list(referrers.iter().map(Message::from))
            ),
            Self::NotWaiting { change, undone_index: Some(index) } => message!(
                "rejection.rolled_back",
                "change {change} was already rolled back by change {index}",
                change,
                index
            ),
            Self::NotWaiting { change, undone_index: None } => message!(
                "rejection.not_waiting",
                "change {change} is not awaiting confirmation",
                change
            ),
            Self::RevisionMismatch { resource, wanted, found: Some(found) } => message!(
                "rejection.revision_mismatch",
                "{resource} has been modified: expected revision {wanted}, but it is now at {found}; read it again \
                 and retry",
                resource = Message::from(resource),
                wanted,
                found
            ),
            Self::RevisionMismatch { resource, found: None, .. } => message!(
                "rejection.deleted",
                "{resource} no longer exists",
                resource = Message::from(resource)
            ),
            Self::SetupCodeInvalid => message!(
                "rejection.setup_code_invalid",
                "the setup code is incorrect or has already been used"
            ),
            Self::TooMany { what, what_key, max } => {
                message!(
                    "rejection.too_many",
                    "too many {what}; the limit is {max}",
                    what = Message::from_parts(what, what_key.clone()),
                    max
                )
            }
        }
    }

    /// The reason in one line, including every field error, for callers that cannot show a list.
    pub fn in_full(&self) -> String {
        self.full_message().text
    }

    /// [`Self::in_full`] with its key.
    pub fn full_message(&self) -> Message {
        match self {
            Self::Invalid { errors } | Self::NotUnderstood { errors } => {
                Message::clauses(errors.iter().map(with_pointer))
            }
            other => other.to_message(),
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_message().fmt(f)
    }
}

impl std::error::Error for Rejection {}

/// A missing member is reported as `pool/members/member`.
fn not_found(resource: &ResourceRef) -> Message {
    match resource.name.split_once("/members/") {
        Some((pool, member)) => message!(
            "rejection.member_not_found",
            "{pool} has no member {member}",
            pool = Message::resource(resource.kind, pool),
            member
        ),
        None => message!(
            "rejection.not_found",
            "{resource} does not exist",
            resource = Message::from(resource)
        ),
    }
}

/// A field error after the JSON pointer of its field.
pub(crate) fn with_pointer(error: &FieldError) -> Message {
    match error.pointer.as_str() {
        "" => error.to_message(),
        pointer => {
            message!("rejection.field", "{pointer} {error}", pointer, error = error.to_message())
        }
    }
}

pub(crate) fn count_invalid(count: usize) -> Message {
    match count {
        1 => message!("rejection.one_invalid", "1 field is invalid"),
        count => message!("rejection.invalid", "{count} fields are invalid", count),
    }
}

pub(crate) fn count_unsupported(count: usize) -> Message {
    match count {
        1 => message!("rejection.one_unsupported", "1 field is not supported by all nodes yet"),
        count => message!(
            "rejection.unsupported",
            "{count} fields are not supported by all nodes yet",
            count
        ),
    }
}
