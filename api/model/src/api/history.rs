//! API types for the change history and the audit trail: who changed what, and which requests were refused.

use serde::{Deserialize, Serialize};

use crate::base::resource::ResourceRef;
use crate::log::command::Origin;
use crate::plan::PlanItem;

pub use crate::log::history::{ACCESSED, Access, GroupMove, MOVE_MAX_COUNT, Refusal, SET_ACTION};

/// One change to the configuration or the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HistoryEntry {
    /// The Raft index of the change, as accepted by `rollback`.
    pub index: u64,
    /// When the change was made, in ms since the Unix epoch.
    pub at_ms: u64,
    /// Who requested the change, and from where.
    pub origin: Origin,
    /// The note given with the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The action, such as `edit`, `create_join_token` or `remove_node`.
    pub action: String,
    /// The target of the action, if it is not a resource.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The resources that were created, updated or deleted. Long lists are truncated.
    pub changed: Vec<ResourceRef>,
    /// Total number of changed resources.
    pub changed_count: usize,
    /// Whether the configuration can be rolled back to its state after this change.
    pub is_restorable: bool,
}

/// The details of one change: `GET /history/{index}`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HistoryDetail {
    /// The change.
    pub entry: HistoryEntry,
    /// The changes to each resource, without secrets.
    pub items: Vec<PlanItem>,
}

/// The differences between the configuration at two points in the history: `GET /diff`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConfigDiff {
    /// The index of the earlier configuration.
    pub from: u64,
    /// The index of the later configuration.
    pub to: u64,
    /// The changes to each resource, without secrets.
    pub items: Vec<PlanItem>,
}

/// A request to roll back the configuration: `POST /rollback`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RollbackRequest {
    /// The index to roll back to. The configuration is restored to its state after this change.
    pub to: u64,
    /// The resources to roll back. If absent or empty, all resources that configuration files can contain.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<ResourceRef>,
    /// The reason for the rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// An audit trail entry: a change, a sign-in, a download or a refused request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditEntry {
    /// The Raft index at which the entry was recorded.
    pub index: u64,
    /// Time of the event, in ms since the Unix epoch. For repeated attempts, the time of the first.
    pub at_ms: u64,
    /// Who made the request, and from where.
    pub origin: Origin,
    /// The note given with the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The action, or `refused`.
    pub action: String,
    /// The target of the action, if it is not a resource.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The resources that were created, updated or deleted. Long lists are truncated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<AuditedResource>,
    /// Total number of changed resources.
    #[serde(default)]
    pub changed_count: usize,
    /// Details, if the entry is a refused request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<Refusal>,
    /// Details, if the entry is a sign-in, download or cache purge.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// The SHA-256 hash of this entry and the previous one in its chain, in hexadecimal.
    pub sha256: String,
}

/// A resource affected by a change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditedResource {
    /// The resource.
    pub resource: ResourceRef,
    /// The SHA-256 hash of the resource before the change. Absent if it did not exist, or if only member states
    /// changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_sha256: Option<String>,
    /// The SHA-256 hash of the resource after the change. Absent if it was deleted, or if only member states changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_sha256: Option<String>,
    /// `create`, `update` or `delete`. Absent if only member states changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<String>,
}

/// The result of verifying the audit trail on all nodes: `GET /audit/verify`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditReport {
    /// Whether the audit trail is intact and identical on every node that responded.
    pub is_intact: bool,
    /// The result from each node.
    pub nodes: Vec<AuditNode>,
    /// Human-readable descriptions of all current problems.
    pub faults: Vec<String>,
}

/// The result of verifying one node's audit trail.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditNode {
    /// The node.
    pub node: String,
    /// The heads of the node's hash chains. Absent if the node did not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heads: Option<AuditHeads>,
    /// The first entry that failed verification, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<AuditFault>,
    /// Why the node did not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<String>,
}

/// The heads of the hash chains. Store a copy elsewhere to prove later that no earlier entry was rewritten.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditHeads {
    /// The index of the latest change.
    pub index: u64,
    /// The SHA-256 hash of the latest change.
    pub sha256: String,
    /// The index of the latest refused requests, or 0 if there are none.
    pub refusals_index: u64,
    /// The SHA-256 hash of the latest refused requests.
    pub refusals_sha256: String,
    /// The SHA-256 hash of the latest sign-ins and downloads. Absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accesses_sha256: Option<String>,
}

/// An audit trail entry that failed verification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditFault {
    /// The index of the entry.
    pub index: u64,
    /// Why verification failed.
    pub why: String,
}
