//! API types for the change history and the audit trail: who changed what, and which requests were refused.

use serde::{Deserialize, Serialize};

use crate::command::{CommandBody, Edit, EditAction, Origin};
use crate::issuance::IssuanceStep;
use crate::plan::PlanItem;
use crate::resource::ResourceRef;
use crate::spec::user::Role;
use crate::state::State;

/// Maximum number of traffic group moves in one command. Each group has its own VRID.
pub const MOVE_MAX_COUNT: usize = 255;
/// Maximum number of moves that the history lists for one command.
const MOVES_LISTED_MAX_COUNT: usize = 8;
/// The action of a record that holds [`Access`]es. Each of them is an audit entry with an action of its own.
pub const ACCESSED: &str = "accessed";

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

/// A successful sign-in or download, or a cache purge. Repeats that are recorded together form one entry with a count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Access {
    /// `sign_in`, `download_backup`, `download_support_bundle` or `purge_cache`.
    pub action: String,
    /// For a purge, the virtual server and what was purged.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The node that served the request.
    pub node: String,
    /// The user or token, and the client's address.
    pub origin: Origin,
    /// The account's role at the time.
    pub role: Role,
    /// Number of occurrences.
    pub count: u64,
    /// Time of the first occurrence, in ms since the Unix epoch.
    pub first_at_ms: u64,
    /// Time of the last occurrence, in ms since the Unix epoch.
    pub last_at_ms: u64,
}

/// A refused request. Identical attempts form one entry with a count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Refusal {
    /// The node that refused the request.
    pub node: String,
    /// The user or token. For a sign-in, the submitted username, if that user exists.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub actor: String,
    /// The client's address.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub source: String,
    /// The request method and path.
    pub request: String,
    /// The error code.
    pub code: String,
    /// Number of attempts.
    pub count: u64,
    /// Time of the first attempt, in ms since the Unix epoch.
    pub first_at_ms: u64,
    /// Time of the last attempt, in ms since the Unix epoch.
    pub last_at_ms: u64,
}

/// A manual move of a traffic group to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMove {
    /// The group.
    pub group: String,
    /// The previous owner, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The new owner.
    pub to: String,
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

impl State {
    /// Whether every node reads [`CommandBody::RecordAccesses`].
    pub fn keeps_accesses(&self) -> bool {
        self.keeps_audit_export()
    }
}

impl CommandBody {
    /// Returns the command's action in the history, and its subject if that is not a resource. Returns `None` for the
    /// housekeeping commands that nodes issue automatically.
    ///
    /// Every node hashes both into its audit chain, so they must not change for a released command.
    pub fn named(&self) -> Option<(&'static str, String)> {
        Some(match self {
            Self::NoteIssuance { step: IssuanceStep::Obtain(_), .. } => {
                ("renew_certificate", String::new())
            }
            Self::NoteIssuance { certificate, step: IssuanceStep::Ask, .. } => {
                ("ask_for_certificate", certificate.clone())
            }
            Self::AnnounceFormat { .. }
            | Self::NoteAuditExport { .. }
            | Self::NoteIssuance { .. }
            | Self::NoteKeyStep { .. }
            | Self::RotateTicketKey { .. }
            | Self::SetNewKeys { .. }
            | Self::UseOnce { .. } => return None,
            Self::ChangeMesh { change } => return change.named(),
            Self::BeginKeyChange => ("change_keys", String::new()),
            Self::RecordMemberChange { pool, member, state, .. } => {
                ("set_member_state", format!("{pool}/{member} {}", state.admin_state.as_str()))
            }
            Self::RecordAccesses { .. } => (ACCESSED, String::new()),
            Self::RecordMoves { moves } => ("fail_over", moved(moves)),
            Self::RecordRefusals { .. } => ("refused", String::new()),
            Self::Bootstrap { cluster_name, .. } => ("make_cluster", cluster_name.clone()),
            Self::Confirm { change } => ("confirm", change.to_string()),
            Self::CreateJoinTicket { id, .. } => ("create_join_token", id.clone()),
            Self::CreateReplacementTicket { node_name, .. } => {
                ("create_replacement_token", node_name.clone())
            }
            Self::Edit { edits } if self.is_operation() => ("set_member_state", operations(edits)),
            Self::Edit { .. } => ("edit", String::new()),
            Self::EndSessions { user, .. } => ("end_sessions", user.clone()),
            Self::MoveNode { cluster_address, .. } => ("move_node", cluster_address.clone()),
            Self::ProvisionalEdit { .. } => ("edit_until_confirmed", String::new()),
            Self::RedeemJoinTicket { id, .. } => ("join", id.clone()),
            Self::RemoveNode { .. } => ("remove_node", String::new()),
            Self::RequireSecondFactor { role } => {
                ("require_second_factor", role.map_or("", Role::as_str).to_owned())
            }
            Self::Reseal { .. } => ("seal_anew", String::new()),
            Self::RevokeSession { .. } => ("end_session", String::new()),
            Self::SetNodeRole { role, .. } => ("set_node_role", role.as_str().to_owned()),
            Self::Setup { .. } => ("set_up", String::new()),
            Self::Undo { change } => ("undo", change.to_string()),
        })
    }
}

/// Describes which groups moved where. Long lists are truncated.
fn moved(moves: &[GroupMove]) -> String {
    let listed = moves.iter().take(MOVES_LISTED_MAX_COUNT).map(|it| match &it.from {
        Some(from) => format!("{} from {from} to {}", it.group, it.to),
        None => format!("{} to {}", it.group, it.to),
    });
    let listed = listed.collect::<Vec<_>>().join(", ");
    match moves.len().saturating_sub(MOVES_LISTED_MAX_COUNT) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}

/// Describes the first member state change, and counts the remaining edits.
fn operations(edits: &[Edit]) -> String {
    let listed = edits.iter().find_map(|edit| match &edit.action {
        EditAction::SetMember { member, state } => {
            Some(format!("{}/{member} {}", edit.name, state.admin_state.as_str()))
        }
        _ => None,
    });
    match (listed, edits.len()) {
        (None, _) => String::new(),
        (Some(listed), 1) => listed,
        (Some(listed), count) => format!("{listed} and {} more", count - 1),
    }
}
