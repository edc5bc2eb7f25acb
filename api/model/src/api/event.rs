//! Events: what `/api/v1/events` streams.

use serde::{Deserialize, Serialize};

use crate::base::resource::ResourceRef;
use crate::diagnostic::Diagnostic;
use crate::log::command::Origin;
use crate::report::ha::HaTransition;
use crate::report::status::Health;

/// An entry in the event stream.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Event {
    /// A sequential ID. Send it in `Last-Event-ID` to resume after this event.
    pub id: u64,
    /// Time of the event, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The node that observed the event.
    pub node: String,
    /// The event type and details.
    #[serde(flatten)]
    pub body: EventBody,
}

/// The type and details of an event.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum EventBody {
    /// The configuration changed.
    Config {
        /// The Raft index.
        index: u64,
        /// The changed resources.
        changed: Vec<ResourceRef>,
        /// Who requested the change.
        origin: Origin,
    },
    /// A node took over or released a traffic group, or otherwise changed its state in the group.
    Ha {
        /// The transition, its reason and the actions taken.
        transition: HaTransition,
    },
    /// A member's health changed.
    Health {
        /// The pool.
        pool: String,
        /// The member.
        member: String,
        /// The new health state.
        health: Health,
        /// A human-readable reason.
        reason: String,
        /// The reason in machine-readable form. Absent if nothing is wrong.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        diagnostic: Option<Box<Diagnostic>>,
    },
    /// The Raft leader changed.
    Leader {
        /// The name of the new leader, if there is one.
        leader: Option<String>,
    },
    /// Events were lost because the client read too slowly or reconnected too late. Reload all state.
    Lagged,
}

impl EventBody {
    /// The name of its kind, as in the stream.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Config { .. } => "config",
            Self::Ha { .. } => "ha",
            Self::Health { .. } => "health",
            Self::Lagged => "lagged",
            Self::Leader { .. } => "leader",
        }
    }
}
