//! High availability: what nodes report of traffic groups, how fit a node is for one, and who would
//! take what.
//!
//! Everything here is a calculation on values: the nodes that own addresses and the console that
//! asks "what if" use the same one.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::message::MessageKey;
use crate::diagnostic::Diagnostic;
use crate::spec::node::Availability;
use crate::spec::traffic_group::Placement;

mod preview;

pub use crate::base::reason::TrackedKind;
pub use preview::{GroupMove, NodeLoad, Preview, Situation, preview};

/// Priority of a node that was told to own a group; nothing preempts it.
pub const PRIORITY_MANUAL: u8 = 254;
/// Least priority of a node at which everything that is tracked is well.
pub const PRIORITY_HEALTHY_MIN: u8 = 128;
/// Priority of the first node of an HA order.
const PRIORITY_FIRST: u8 = 220;
/// What each further place in the order takes.
const PRIORITY_STEP: u8 = 11;
/// Least priority that the order leaves.
const PRIORITY_ORDER_MIN: u8 = 132;
/// How far below a healthy node a degraded one stands, before weights.
const DEGRADED_PENALTY: u8 = 100;
/// The least of a node that serves as well as it can.
const PRIORITY_DEGRADED_MIN: u8 = 2;
/// The priority of a node in maintenance: whoever is better takes over.
const PRIORITY_LEAVING: u8 = 1;

/// How fit a node is for a group, besides being able at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fitness<'a> {
    /// The group's rule.
    pub placement: Placement,
    /// The node's place in the HA order; 0 is preferred.
    pub rank: usize,
    /// Load of the node with this group and all others that it owns, in percent of its capacity. The
    /// group counts for its owner and for who would take it: it moves only where it leaves more room.
    pub load_percent: u32,
    /// Weights of tracked things that failed.
    pub failed_weights: &'a [u8],
    /// Whether it is in maintenance.
    pub in_maintenance: bool,
}

impl Fitness<'_> {
    /// The VRRP priority, 1 to 253: at least [`PRIORITY_HEALTHY_MIN`] when nothing failed.
    pub fn priority(&self) -> u8 {
        let rank = u8::try_from(self.rank).unwrap_or(u8::MAX);
        let by_order = PRIORITY_FIRST
            .saturating_sub(rank.saturating_mul(PRIORITY_STEP))
            .max(PRIORITY_ORDER_MIN);
        let healthy = match self.placement {
            Placement::Order => by_order,
            Placement::Load => {
                // 0 % stands at 252, 100 % and more at 152; the order breaks ties within a step.
                let load = u8::try_from(self.load_percent.min(100)).unwrap_or(100);
                (252 - load).saturating_sub(rank.min(3)).max(PRIORITY_ORDER_MIN)
            }
        };
        if self.in_maintenance {
            return PRIORITY_LEAVING;
        }
        if self.failed_weights.is_empty() {
            return healthy;
        }
        let lost: u32 = self.failed_weights.iter().map(|weight| u32::from(*weight)).sum();
        let lost = u8::try_from(lost).unwrap_or(u8::MAX);
        (healthy - DEGRADED_PENALTY)
            .min(PRIORITY_HEALTHY_MIN - 1)
            .saturating_sub(lost)
            .max(PRIORITY_DEGRADED_MIN)
    }
}

/// The high availability status of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HaStatus {
    /// The node's configured availability.
    pub availability: Availability,
    /// Why the node cannot own traffic groups yet after startup. Absent once it can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_down: Option<String>,
    /// Whether the VRRP thread runs with real-time priority.
    pub realtime: bool,
    /// Whether the node's memory is locked to prevent paging.
    pub memory_locked: bool,
    /// The node's status in each traffic group.
    pub groups: Vec<GroupStatus>,
    /// Whether another host also uses a floating address that this node owns.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_duplicate_address: bool,
    /// The heartbeat status of each other traffic node.
    pub heartbeats: Vec<HeartbeatStatus>,
    /// Human-readable descriptions of all current problems.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
    /// The same problems in machine-readable form, in the same order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnostics: Vec<Diagnostic>,
}

/// A node's status in a traffic group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GroupStatus {
    /// The traffic group.
    pub group: String,
    /// The node's state in the group.
    pub state: GroupState,
    /// When the node entered this state, in ms since the Unix epoch.
    pub since_ms: u64,
    /// A human-readable reason for the state.
    pub reason: String,
    /// The node's VRRP priority, 1 to 254, or 0 while it is not participating.
    pub priority: u8,
    /// Whether the node owns the group because of a planned failover.
    pub manual: bool,
    /// Why the node cannot own the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unable: Option<String>,
    /// Human-readable descriptions of the tracked objects that have failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub degraded: Vec<String>,
    /// `unable`, `degraded`, `clash` and `wait` in machine-readable form.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnostics: Vec<Diagnostic>,
    /// The status of all the group's tracked objects on this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tracked: Vec<TrackedStatus>,
    /// Describes a router outside the group that uses the same VRID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clash: Option<String>,
    /// The interface used for VRRP advertisements.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// Every interface that the group uses on this node, `device` first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interfaces: Vec<GroupInterface>,
    /// The group's floating addresses that are currently assigned to this node.
    pub addresses: Vec<String>,
    /// The node or router that is advertising as the group's owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard: Option<String>,
    /// The priority advertised by `heard`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard_priority: Option<u8>,
    /// A node whose heartbeat says that it owns the group, but whose advertisements have been missing for a long time.
    /// The segment is not passing advertisements between the two nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unheard_owner: Option<String>,
    /// What delays a takeover by this standby. Absent if it is only waiting for the owner to fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<TakeoverWait>,
    /// Number of times the node has gained or lost ownership since it started.
    pub transitions_total: u64,
    /// Advertisements sent.
    pub adverts_sent_total: u64,
    /// Valid advertisements received.
    pub adverts_received_total: u64,
    /// Gratuitous ARPs and unsolicited neighbor advertisements sent.
    pub announcements_total: u64,
    /// Advertisements dropped, by reason.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub dropped_total: std::collections::BTreeMap<String, u64>,
}

/// An interface that a traffic group uses on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct GroupInterface {
    /// The interface name, such as `eth1.20`.
    pub device: String,
    /// Whether the interface is up and has a link.
    pub link_up: bool,
    /// The floating addresses assigned to the interface while the node owns the group.
    pub addresses: Vec<String>,
}

impl GroupInterface {
    /// An interface with its floating addresses.
    pub fn new(device: String, link_up: bool, addresses: Vec<String>) -> Self {
        Self { device, link_up, addresses }
    }
}

/// What delays a standby's takeover of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TakeoverWait {
    /// The kind of delay.
    pub kind: WaitKind,
    /// A human-readable description.
    pub message: String,
    /// Time until the delay ends, in ms. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_in_ms: Option<u64>,
}

/// The reason that a standby's takeover is delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum WaitKind {
    /// Flap damping: the node is preferred or healthier than the owner, but too many groups have recently moved back to
    /// it.
    Brake,
    /// The node is preferred, but has not yet been healthy for the full failback delay.
    Failback,
    /// The node has only just started listening for advertisements.
    Listening,
    /// The owner's advertisements are missing, but its heartbeat says that it is still serving.
    Veto,
}

impl WaitKind {
    /// Whether something is amiss: the others pass by themselves.
    pub fn is_problem(self) -> bool {
        matches!(self, Self::Brake | Self::Veto)
    }
}

/// The status of one of a traffic group's tracked objects on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TrackedStatus {
    /// The kind of object.
    pub kind: TrackedKind,
    /// The gateway's address, or the name of the pool or network.
    pub name: String,
    /// The state of the object.
    pub state: TrackedState,
    /// When the node first observed this state, in ms since the Unix epoch.
    pub since_ms: u64,
    /// The amount by which a failure lowers the node's priority, 1 to 100.
    pub weight: u8,
    /// A human-readable reason for the failure. Absent if nothing is wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The state of a tracked object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum TrackedState {
    /// The check failed, which lowers the node's priority.
    Failed,
    /// The object has not been checked yet, or cannot be checked. This does not affect the priority.
    Unknown,
    /// The check passed.
    Well,
}

/// A node's part in a traffic group (RFC 9568 §6.4).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum GroupState {
    /// The node owns the floating addresses.
    Active,
    /// The node is a standby, ready to take over.
    Backup,
    /// The node is not participating.
    #[default]
    Initialize,
}

impl GroupState {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Backup => "backup",
            Self::Initialize => "initialize",
        }
    }
}

impl fmt::Display for GroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The status of the heartbeat from another node. It uses the cluster connection, as a second path besides VRRP.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HeartbeatStatus {
    /// The other node.
    pub node: String,
    /// Whether a heartbeat arrived within the last three intervals.
    pub alive: bool,
    /// Time since the last heartbeat, in ms. Absent if none has arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard_before_ms: Option<u64>,
}

/// A change of a node's state in a traffic group, with its causes. For a notable event that did not change the state,
/// `from` equals `to`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HaTransition {
    /// Time of the transition, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The node.
    pub node: String,
    /// The traffic group.
    pub group: String,
    /// The previous state.
    pub from: GroupState,
    /// The new state.
    pub to: GroupState,
    /// A stable reason code, such as `active_down`.
    pub reason: String,
    /// A human-readable description of the transition and its reason.
    pub message: String,
    /// The reason in machine-readable form. Its message contains only the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diagnostic: Option<Box<Diagnostic>>,
    /// The node's own priority at the time.
    pub priority: u8,
    /// The last owner from which the node received an advertisement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard: Option<String>,
    /// The priority advertised by `heard`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard_priority: Option<u8>,
    /// Time since the last advertisement from `heard`, in µs. This is the gap as observed by this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence_us: Option<u64>,
    /// A human-readable description of the heartbeat status at the time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<String>,
    /// The ID and parameters of `heartbeat`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat_key: Option<Box<MessageKey>>,
    /// The scheduling delay of the VRRP thread when it made the decision, in µs.
    pub late_us: u64,
    /// The actions taken, with their timing.
    pub steps: Vec<HaStep>,
}

/// One action in taking over or releasing a traffic group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HaStep {
    /// The action, such as `addresses added`.
    pub step: String,
    /// The ID and parameters of `step`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_key: Option<Box<MessageKey>>,
    /// Time from the decision to this action, in µs.
    pub after_us: u64,
    /// The error, if the action failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// All traffic groups and their owners: `GET /ha`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HaOverview {
    /// The traffic groups, sorted by name.
    pub groups: Vec<GroupOverview>,
    /// The traffic nodes, sorted by name.
    pub nodes: Vec<HaNode>,
    /// Human-readable descriptions of all current problems.
    pub problems: Vec<String>,
    /// The same problems in machine-readable form, in the same order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnostics: Vec<Diagnostic>,
}

/// A traffic group and its owner.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GroupOverview {
    /// The traffic group.
    pub group: String,
    /// The group's floating IP addresses (VIPs).
    pub addresses: Vec<String>,
    /// The nodes that own the group. Normally there is exactly one.
    pub owners: Vec<String>,
    /// The node that would take over next, if any can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// The status on each node that responded.
    pub parts: Vec<GroupPart>,
}

/// One node's status in a traffic group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GroupPart {
    /// The node.
    pub node: String,
    /// The status reported by the node.
    #[serde(flatten)]
    pub status: GroupStatus,
}

/// The high availability summary of a traffic node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HaNode {
    /// The node's name.
    pub node: String,
    /// The node's configured availability.
    pub availability: Availability,
    /// Whether the node responded.
    pub answers: bool,
    /// Why the node cannot own traffic groups yet after startup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_down: Option<String>,
    /// The heartbeat status of the other nodes.
    pub heartbeats: Vec<HeartbeatStatus>,
}

/// Traffic group transitions on all nodes: `GET /ha/events`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HaTimeline {
    /// The transitions, newest first.
    pub items: Vec<HaTransition>,
    /// Nodes that did not respond. Their transitions are not included.
    pub missing: Vec<String>,
}

/// A request for a planned failover: `POST /traffic-groups/{name}/failover`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct FailoverRequest {
    /// The node to fail over to. Defaults to the node that would take over automatically.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// The result of a planned failover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FailoverReport {
    /// The result for each traffic group.
    pub moves: Vec<MoveReport>,
}

/// The result of failing over one traffic group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MoveReport {
    /// The traffic group.
    pub group: String,
    /// The previous owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The new owner.
    pub to: String,
    /// Time allowed for idle client connections to close, in ms.
    pub quiesced_ms: u64,
    /// Time from notifying the new owner until the previous owner released the group, in ms.
    pub moved_ms: u64,
    /// Why the failover failed. The previous owner still owns the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The ID and parameters of `error`, if the failover was refused before it started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_key: Option<Box<MessageKey>>,
}

#[cfg(test)]
mod tests;
