//! What the API tells of past changes: who made them, what they changed, and what was refused.

use serde::{Deserialize, Serialize};

use crate::command::{CommandBody, Edit, EditAction, Origin};
use crate::issuance::IssuanceStep;
use crate::plan::PlanItem;
use crate::resource::ResourceRef;
use crate::spec::user::Role;
use crate::state::State;

/// Most moves of traffic groups in one command: each group has a VRID of its own.
pub const MOVE_MAX_COUNT: usize = 255;
/// Moves that the history names of one command.
const MOVES_TOLD_MAX_COUNT: usize = 8;
/// The action of a record that holds [`Access`]es. Each of them is an audit entry with an action of its own.
pub const ACCESSED: &str = "accessed";

/// One change of the configuration, or of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HistoryEntry {
    /// Its Raft index; `rollback` takes it.
    pub index: u64,
    /// When it was made, in ms since the Unix epoch.
    pub at_ms: u64,
    /// Who asked, and from where.
    pub origin: Origin,
    /// Why, in the words of who asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// What was done, such as `edit`, `create_join_token` or `remove_node`.
    pub action: String,
    /// What it was done with, where that is no resource.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The resources that it created, changed or deleted; of very many only the first.
    pub changed: Vec<ResourceRef>,
    /// How many there are.
    pub changed_count: usize,
    /// Whether the configuration can be brought back to what it was after this change.
    pub is_restorable: bool,
}

/// One change with all that it did: `GET /history/{index}`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HistoryDetail {
    /// The change.
    pub entry: HistoryEntry,
    /// What became of each resource, without secrets.
    pub items: Vec<PlanItem>,
}

/// What differs between the configurations after two changes: `GET /diff`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConfigDiff {
    /// The index of the earlier one.
    pub from: u64,
    /// The index of the later one.
    pub to: u64,
    /// What became of each resource in between, without secrets.
    pub items: Vec<PlanItem>,
}

/// Where to go back to: `POST /rollback`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RollbackRequest {
    /// The index after which the configuration was as it is to be again.
    pub to: u64,
    /// Only these resources. Absent or empty: all that can be declared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<ResourceRef>,
    /// Why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// One line of the audit trail: a change, a sign-in or download, or a request that was refused.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditEntry {
    /// The Raft index by which it entered the trail.
    pub index: u64,
    /// When, in ms since the Unix epoch; of repeated tries the first.
    pub at_ms: u64,
    /// Who asked, and from where.
    pub origin: Origin,
    /// Why, in the words of who asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// What was done, or `refused`.
    pub action: String,
    /// What it was done with, where that is no resource.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The resources that it created, changed or deleted; of very many only the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<AuditedResource>,
    /// How many there are.
    #[serde(default)]
    pub changed_count: usize,
    /// What was refused, where something was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<Refusal>,
    /// The sign-in or download, if it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// SHA-256 in hexadecimal over this entry and the one before it in its chain.
    pub sha256: String,
}

/// A resource that a change touched.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditedResource {
    /// The resource.
    pub resource: ResourceRef,
    /// SHA-256 of its document before; absent where there was none, or only the states of members changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_sha256: Option<String>,
    /// SHA-256 of its document after; absent where there is none, or only the states of members changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_sha256: Option<String>,
    /// `create`, `update` or `delete`; absent where only the states of members changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<String>,
}

/// A successful sign-in or download. Repetitions that are recorded together are one entry with a count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Access {
    /// `sign_in`, `download_backup` or `download_support_bundle`.
    pub action: String,
    /// The node that served it.
    pub node: String,
    /// The user or token, and the client's address.
    pub origin: Origin,
    /// The role that the account had.
    pub role: Role,
    /// How often.
    pub count: u64,
    /// The first time, in ms since the Unix epoch.
    pub first_at_ms: u64,
    /// The last time, in ms since the Unix epoch.
    pub last_at_ms: u64,
}

/// Tries that were refused, the same as one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Refusal {
    /// The node that refused them.
    pub node: String,
    /// Who tried: the user or token; for a sign-in the name that was given, if there is such a user.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub actor: String,
    /// The client's address.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub source: String,
    /// What was asked for, as method and path.
    pub request: String,
    /// Why it was refused: the code of the problem.
    pub code: String,
    /// How often.
    pub count: u64,
    /// When it was tried first, in ms since the Unix epoch.
    pub first_at_ms: u64,
    /// When it was tried last, in ms since the Unix epoch.
    pub last_at_ms: u64,
}

/// A traffic group that somebody has moved to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMove {
    /// The group.
    pub group: String,
    /// The node that had it, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The node that has it now.
    pub to: String,
}

/// Whether the audit trail is whole, and the same on every node: `GET /audit/verify`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditReport {
    /// Whether every node that answered has a whole trail, and the same one.
    pub is_intact: bool,
    /// What each node says.
    pub nodes: Vec<AuditNode>,
    /// What is wrong, in sentences.
    pub faults: Vec<String>,
}

/// What one node says of its audit trail.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditNode {
    /// The node.
    pub node: String,
    /// The ends of its chains; absent where it did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heads: Option<AuditHeads>,
    /// The first entry that does not fit, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<AuditFault>,
    /// Why it did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<String>,
}

/// The ends of the chains. A copy that is kept elsewhere proves later that nothing before them was rewritten.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditHeads {
    /// The index of the newest change.
    pub index: u64,
    /// Its SHA-256.
    pub sha256: String,
    /// The index of the newest refusals; 0 where there are none.
    pub refusals_index: u64,
    /// Their SHA-256.
    pub refusals_sha256: String,
    /// The SHA-256 of the newest sign-ins and downloads; absent where there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accesses_sha256: Option<String>,
}

/// An entry of the audit trail that does not fit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditFault {
    /// Its index.
    pub index: u64,
    /// What does not fit, in a sentence.
    pub why: String,
}

impl State {
    /// Whether every node reads [`CommandBody::RecordAccesses`].
    pub fn keeps_accesses(&self) -> bool {
        self.keeps_audit_export()
    }
}

impl CommandBody {
    /// What the history calls it, and what it is done with where that is no resource; none for what nodes do by
    /// themselves to keep the cluster going.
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

/// Which groups were moved, and where; of many only the first.
fn moved(moves: &[GroupMove]) -> String {
    let told = moves.iter().take(MOVES_TOLD_MAX_COUNT).map(|it| match &it.from {
        Some(from) => format!("{} from {from} to {}", it.group, it.to),
        None => format!("{} to {}", it.group, it.to),
    });
    let told = told.collect::<Vec<_>>().join(", ");
    match moves.len().saturating_sub(MOVES_TOLD_MAX_COUNT) {
        0 => told,
        more => format!("{told} and {more} more"),
    }
}

/// What operators did to members; of many only the first.
fn operations(edits: &[Edit]) -> String {
    let told = edits.iter().find_map(|edit| match &edit.action {
        EditAction::SetMember { member, state } => {
            Some(format!("{}/{member} {}", edit.name, state.admin_state.as_str()))
        }
        _ => None,
    });
    match (told, edits.len()) {
        (None, _) => String::new(),
        (Some(told), 1) => told,
        (Some(told), count) => format!("{told} and {} more", count - 1),
    }
}
