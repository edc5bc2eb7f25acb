//! What commands add to the history and the audit trail.

use serde::{Deserialize, Serialize};

use crate::config::edits::{Edit, EditAction};
use crate::log::acme::IssuanceStep;
use crate::log::command::{CommandBody, Origin};
use crate::spec::user::Role;

/// Maximum number of traffic group moves in one command. Each group has its own VRID.
pub const MOVE_MAX_COUNT: usize = 255;

/// Maximum number of moves that the history lists for one command.
const MOVES_LISTED_MAX_COUNT: usize = 8;

/// The action of a record that holds [`Access`]es. Each of them is an audit entry with an action of its own.
pub const ACCESSED: &str = "accessed";

/// The action of a record that starts or ends an incident action.
pub const SET_ACTION: &str = "set_incident_action";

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
            | Self::RefreshRegion { .. }
            | Self::RotateTicketKey { .. }
            | Self::SetNewKeys { .. }
            | Self::UseOnce { .. } => return None,
            Self::ChangeMesh { change } => return change.named(),
            Self::BeginKeyChange => ("change_keys", String::new()),
            Self::RecordMemberChange { pool, member, state, .. } => {
                ("set_member_state", format!("{pool}/{member} {}", state.admin_state.as_str()))
            }
            Self::RecordActionChange { resource, change, .. } => {
                (SET_ACTION, change.subject(resource))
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
            Self::Edit { edits } if self.is_operation() => match edits[0].action {
                EditAction::SetAction(_) => (SET_ACTION, operations(edits)),
                _ => ("set_member_state", operations(edits)),
            },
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
            Self::Undo { change, .. } => ("undo", change.to_string()),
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

/// Describes the first member state change or incident action, and counts the remaining edits.
fn operations(edits: &[Edit]) -> String {
    let listed = edits.iter().find_map(|edit| match &edit.action {
        EditAction::SetAction(change) => Some(change.subject(&edit.resource())),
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
