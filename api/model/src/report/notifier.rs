//! The delivery state of notifiers.

use serde::{Deserialize, Serialize};

use crate::base::message::{Message, MessageKey};

/// The delivery state of a notifier. Only the node that sends notifications reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NotifierStatus {
    /// The notifier.
    pub name: String,
    /// Whether the notifier is silenced.
    pub silenced: bool,
    /// Problems that were sent and are not resolved yet.
    pub open_count: u64,
    /// Events that wait to be sent.
    pub pending_count: u64,
    /// Events that do not fit into the notifier's queue, or that expired in it since the last delivery.
    pub dropped_count: u64,
    /// Consecutive failed attempts to send the pending events.
    pub failure_count: u32,
    /// Time of the last successful delivery, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success_at_ms: Option<u64>,
    /// The last failed attempt, even if later ones have succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<DeliveryError>,
}

/// Why a notification was not delivered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeliveryError {
    /// Time of the attempt, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The node that made the attempt.
    pub node: String,
    /// The error in English, including the receiver's response.
    pub message: String,
    /// The ID and parameters of `message`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_key: Option<Box<MessageKey>>,
}

/// The result of sending a test notification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NotifierTestReport {
    /// Whether the receiver accepted the notification.
    pub ok: bool,
    /// The node that sent it.
    pub node: String,
    /// Why it was not delivered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<DeliveryError>,
}

impl DeliveryError {
    /// An attempt by `node` that failed with `error`.
    pub fn new(at_ms: u64, node: &str, error: Message) -> Self {
        Self { at_ms, node: node.to_owned(), message: error.text, message_key: error.key }
    }
}
