//! Incident actions: what an operator does to a resource for a while, apart from its declared configuration.
//!
//! Each action sets one field of its resource, so reads and data planes need no second source.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::policy::Cidr;
use super::site::Maintenance;
use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;

/// The kinds that have incident actions, and the JSON pointer of the field that those set.
const FIELDS: [(Kind, &str); 6] = [
    (Kind::GlobalSite, "/spec/drained"),
    (Kind::Node, "/spec/availability"),
    (Kind::Notifier, "/spec/silenced"),
    (Kind::Pool, "/spec/adaptive/frozen"),
    (Kind::Region, "/spec/temporary"),
    (Kind::Site, "/spec/maintenance"),
];

/// The API's route for each action, below its resource. The one without a type ends the action.
pub const ROUTES: [(Kind, Option<ActionType>, &str); 13] = [
    (Kind::GlobalSite, Some(ActionType::Drain), "drain"),
    (Kind::GlobalSite, None, "enable"),
    (Kind::Node, Some(ActionType::Maintenance), "availability/maintenance"),
    (Kind::Node, Some(ActionType::Offline), "availability/offline"),
    (Kind::Node, None, "availability/available"),
    (Kind::Notifier, Some(ActionType::Silence), "silence"),
    (Kind::Notifier, None, "unsilence"),
    (Kind::Pool, Some(ActionType::Freeze), "freeze"),
    (Kind::Pool, None, "unfreeze"),
    (Kind::Region, Some(ActionType::Block), "block"),
    (Kind::Region, None, "unblock"),
    (Kind::Site, Some(ActionType::Maintenance), "maintenance"),
    (Kind::Site, None, "resume"),
];

/// What an incident action does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ActionType {
    /// Adds a network to a region.
    Block,
    /// Sends a location's new clients to other locations.
    Drain,
    /// Stops a pool's adaptive algorithm from learning.
    Freeze,
    /// Puts a node or a site into maintenance.
    Maintenance,
    /// Takes a node offline.
    Offline,
    /// Stops a notifier from sending.
    Silence,
}

/// An incident action that is in effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct IncidentAction {
    /// What it does.
    pub action: ActionType,
    /// The resource that it applies to.
    pub resource: ResourceRef,
    /// For a block, the network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub network: Option<Cidr>,
    /// For a site's maintenance, its settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<Maintenance>,
    /// Who started it. Absent if the resource's configuration sets the field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// The reason that was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// When it started, in ms since the Unix epoch. Absent if the resource's configuration sets the field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<u64>,
    /// When it ends, in ms since the Unix epoch. Absent if it lasts until someone ends it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
}

/// The start or the end of an incident action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ActionChange {
    /// Starts it, or replaces the one that is in effect.
    Start(Box<IncidentAction>),
    /// Ends it, also if the resource's configuration set the field.
    End {
        /// For a block, the network.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        network: Option<Cidr>,
    },
}

/// The networks of a request to `block` or `unblock`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BlockRequest {
    /// IP addresses or networks in CIDR notation (1 to 100).
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub networks: Vec<Cidr>,
}

impl ActionType {
    /// Every value.
    pub const ALL: &[Self] =
        &[Self::Block, Self::Drain, Self::Freeze, Self::Maintenance, Self::Offline, Self::Silence];

    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Block => "block",
            Self::Drain => "drain",
            Self::Freeze => "freeze",
            Self::Maintenance => "maintenance",
            Self::Offline => "offline",
            Self::Silence => "silence",
        }
    }
}

impl IncidentAction {
    /// An action without an author or a deadline.
    pub fn new(action: ActionType, resource: ResourceRef) -> Self {
        Self {
            action,
            resource,
            network: None,
            maintenance: None,
            actor: None,
            note: None,
            since_ms: None,
            until_ms: None,
        }
    }

    /// Whether its deadline has passed.
    pub fn is_over(&self, now_ms: u64) -> bool {
        self.until_ms.is_some_and(|until_ms| until_ms <= now_ms)
    }

    /// Whether starting `other` would change nothing that an operator cares about.
    pub(crate) fn is_repeated_by(&self, other: &Self) -> bool {
        (self.action, self.until_ms, &self.maintenance)
            == (other.action, other.until_ms, &other.maintenance)
            && (other.note.is_none() || other.note == self.note)
    }
}

impl ActionChange {
    /// The network, for a block.
    pub fn network(&self) -> Option<Cidr> {
        match self {
            Self::Start(action) => action.network,
            Self::End { network } => *network,
        }
    }

    /// Describes it for the history, as in `global-sites/fra drain`.
    pub(crate) fn subject(&self, resource: &ResourceRef) -> String {
        let what = match self {
            Self::Start(action) => action.action.as_str(),
            Self::End { .. } => "end",
        };
        let network = self.network().map(|it| format!(" {it}")).unwrap_or_default();
        format!("{resource} {what}{network}")
    }
}

/// The JSON pointer of the field that the incident actions of `kind` set, if it has any.
pub fn field(kind: Kind) -> Option<&'static str> {
    FIELDS.iter().find(|(it, _)| *it == kind).map(|(_, pointer)| *pointer)
}

/// Gives that field as `null` if `document` omits it, so that writing the document ends an action instead of keeping it.
pub fn spell_out(kind: Kind, document: &mut Value) {
    if let Some((parent, name)) = field(kind).and_then(|pointer| pointer.rsplit_once('/'))
        && let Some(Value::Object(fields)) = document.pointer_mut(parent)
    {
        fields.entry(name).or_insert(Value::Null);
    }
}
