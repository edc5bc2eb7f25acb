//! What notifications consist of.

use ballast_model::diagnostic::{Severity, Subject};
use ballast_model::notifier::DeliveryError;
use serde::{Deserialize, Serialize};

/// One entry in a notification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) kind: EventType,
    /// The same for a problem, its reminders and its recovery.
    pub(crate) key: String,
    pub(crate) code: String,
    pub(crate) severity: Severity,
    pub(crate) resource: Option<Subject>,
    /// It may quote what members, scripts and users wrote.
    pub(crate) message: String,
    /// When the problem or failover was first seen, in ms since the Unix epoch.
    pub(crate) since_ms: u64,
}

/// In the order in which a notification lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EventType {
    Problem,
    Failover,
    Recovery,
    Reminder,
    Test,
}

/// The result of one attempt to send events.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// How many events, counted from the first, the receiver accepted.
    pub(crate) delivered_count: usize,
    /// Why it did not get the others, or why some recipients got none.
    pub(crate) error: Option<DeliveryError>,
    /// The pause that the receiver asked for.
    pub(crate) retry_after_s: u64,
}
