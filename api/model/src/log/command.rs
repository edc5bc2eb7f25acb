//! What enters the log, and what applying it answers.

use serde::{Deserialize, Serialize};

use crate::base::log_format::{
    ACME, CHECKED_CHANGES, CONTROL_PLANE, DISCOVERY, EDGE, INCIDENT_ACTIONS, MEMBER_STATES_APART,
};
use crate::base::resource::{ResourceRef, Sealed};
use crate::log::acme::IssuanceStep;
use crate::log::history::{Access, GroupMove, Refusal};
use crate::log::key_change::{KeyStep, NewKeys, Resealed};
use crate::spec::incident::ActionChange;
use crate::spec::node::NodeRole;
use crate::spec::policy::Cidr;
use crate::spec::pool::discovered::split_name;
use crate::spec::pool::member_states::MemberState;
use crate::spec::user::Role;

mod reading;

pub use crate::config::edits::{Edit, EditAction, Precondition};
pub use crate::config::rejection::Rejection;

/// One entry of the log. Everything that depends on the time or on chance was decided by the
/// proposer and stands in it, so that applying it is the same everywhere.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// Who asked.
    pub origin: Origin,
    /// When the proposer made it, in ms since the Unix epoch.
    pub at_ms: u64,
    /// What the caller named it, so that a repetition is not done twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotency: Option<IdempotencyKey>,
    /// Why, in the words of who asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// What to do.
    #[serde(deserialize_with = "reading::body")]
    pub body: CommandBody,
}

/// What a command does.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum CommandBody {
    /// Tells which format of log entries a node reads, after it was upgraded.
    AnnounceFormat {
        /// The node's number.
        node_id: u64,
        /// What it reads, see [`FORMAT`](crate::format::FORMAT).
        format: u32,
    },
    /// Begins to change the cluster's keys and its authority. Since format 3, as all that belongs to it.
    BeginKeyChange,
    /// The first command of a cluster.
    Bootstrap {
        /// The cluster's name.
        cluster_name: String,
        /// A random identifier of the cluster.
        cluster_uid: String,
        /// The cluster's certificate authority, in PEM.
        ca_certificate_pem: String,
        /// Its private key, sealed with the cluster's key.
        ca_key_sealed: Sealed,
        /// SHA-256 of the one-time code that makes the first user; none where the first user comes
        /// with the command.
        setup_code_hash: Option<String>,
        /// The first node, and the first user if there is one already.
        #[serde(deserialize_with = "crate::encoding::json::buffered")]
        edits: Vec<Edit>,
    },
    /// Changes the registry of workloads and enrollment tokens. Since format 6.
    ChangeMesh {
        /// What to change.
        change: crate::log::mesh::MeshChange,
    },
    /// Lets a change stay that waits to be confirmed. Since format 3.
    Confirm {
        /// The entry that made it.
        change: u64,
    },
    /// Lets one more node join.
    CreateJoinTicket {
        /// Public identifier of the ticket.
        id: String,
        /// SHA-256 of its secret.
        secret_hash: String,
        /// What the node will do.
        role: NodeRole,
        /// When it expires, in ms since the Unix epoch.
        expires_at_ms: u64,
    },
    /// Lets one node join that takes the place of another. Since format 3.
    CreateReplacementTicket {
        /// Public identifier of the ticket.
        id: String,
        /// SHA-256 of its secret.
        secret_hash: String,
        /// The node to replace: the new one has its name, role, labels, devices and capacity, and its place in
        /// traffic groups.
        node_name: String,
        /// When it expires, in ms since the Unix epoch.
        expires_at_ms: u64,
    },
    /// Makes resources, changes them, deletes them: all or none.
    Edit {
        /// What to do, in order.
        #[serde(deserialize_with = "crate::encoding::json::buffered")]
        edits: Vec<Edit>,
    },
    /// Ends all sessions of somebody whom an identity provider knows. Since format 3.
    EndSessions {
        /// `name@provider`, in small letters.
        user: String,
        /// When the last of them would have ended by itself, in ms since the Unix epoch.
        expires_at_ms: u64,
    },
    /// Tells where a node is now. Since format 1.
    MoveNode {
        /// The node's number.
        node_id: u64,
        /// `host:port` where the other nodes reach it.
        cluster_address: String,
        /// `host:port` of its API.
        api_addresses: Vec<String>,
    },
    /// Records how far the audit trail has reached syslog. It is not itself in the trail. Since format 6.
    NoteAuditExport {
        /// The receiver has all entries up to this one.
        index: u64,
    },
    /// Tells how far a certificate is that the cluster gets by itself. Since format 4.
    NoteIssuance {
        /// The certificate's name.
        certificate: String,
        /// The URL of the order that the proposer knew, if there was one: of two proposers only one is heard.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        known_order_url: Option<String>,
        /// What was done.
        step: IssuanceStep,
    },
    /// Tells that a node has ended a step of a change of keys.
    NoteKeyStep {
        /// The node's number.
        node_id: u64,
        /// The step.
        step: KeyStep,
        /// What new keys are sealed for, where it is the first step.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        public_key: Option<String>,
    },
    /// As `Edit`, but the change waits to be confirmed, and the leader undoes it where nobody does in time.
    /// Since format 3.
    ProvisionalEdit {
        /// What to do, in order.
        #[serde(deserialize_with = "crate::encoding::json::buffered")]
        edits: Vec<Edit>,
        /// How long it waits, in ms.
        confirm_within_ms: u64,
        /// Whether the leader checks the traffic, and confirms or undoes the change accordingly. Since format 7.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        auto_confirm: bool,
    },
    /// Records an incident action that was started or ended without a quorum and is not merged; changes nothing. Since
    /// format 7.
    RecordActionChange {
        /// The action's resource.
        resource: ResourceRef,
        /// The resource's uid.
        uid: String,
        /// What the operator did.
        change: ActionChange,
    },
    /// Records a member state change that was made without a quorum and is not merged; changes nothing. Since format 6.
    RecordMemberChange {
        /// The pool's name.
        pool: String,
        /// The pool's uid.
        pool_uid: String,
        /// The member's name.
        member: String,
        /// The state that the operator set.
        state: MemberState,
    },
    /// Adds sign-ins and downloads to the audit trail; changes nothing. Since format 6.
    RecordAccesses {
        /// Those that a node has served since its last such command.
        accesses: Vec<Access>,
    },
    /// Enters into the history which traffic groups somebody has moved; changes nothing. Since format 3.
    RecordMoves {
        /// The groups, and where they are now.
        moves: Vec<GroupMove>,
    },
    /// Enters into the audit trail what nodes have refused; changes nothing. Since format 3.
    RecordRefusals {
        /// What was refused since the last time, the same tries as one.
        refusals: Vec<Refusal>,
    },
    /// Uses up a ticket and makes the node; its number is the entry's index.
    RedeemJoinTicket {
        /// The ticket.
        id: String,
        /// SHA-256 of the secret that was shown.
        secret_hash: String,
        /// The new node's name.
        node_name: String,
        /// Random identifier of the new resource.
        uid: String,
        /// `host:port` where the other nodes reach it.
        cluster_address: String,
        /// `host:port` of its API.
        api_addresses: Vec<String>,
        /// The format of log entries that it reads.
        #[serde(default)]
        format: u32,
    },
    /// Replaces the networks that a region has loaded from its sources. It is not in the history.
    RefreshRegion {
        /// The region's name.
        name: String,
        /// The revision that the region must still have.
        revision: u64,
        /// The new networks.
        cidrs: Vec<Cidr>,
    },
    /// Takes a node out for good; its number is never used again and its certificate is refused.
    RemoveNode {
        /// Its name.
        name: String,
    },
    /// Replaces seals by new ones, where the resources have not changed meanwhile.
    Reseal {
        /// The resources with their secrets.
        resources: Vec<Resealed>,
    },
    /// Says who needs a second factor. Since format 3.
    RequireSecondFactor {
        /// Users with this role or a greater one; none where nobody does who is not told so.
        role: Option<Role>,
    },
    /// Ends a session before its time.
    RevokeSession {
        /// The session.
        id: String,
        /// When it would have ended by itself, in ms since the Unix epoch.
        expires_at_ms: u64,
    },
    /// Makes a new key for TLS session tickets; the oldest one goes.
    RotateTicketKey {
        /// The new key.
        key: TicketKey,
        /// The newest key that the proposer knew of: of two proposers only one is heard.
        after: Option<String>,
    },
    /// Hands the new keys to all nodes.
    SetNewKeys {
        /// The keys.
        keys: NewKeys,
    },
    /// Changes what a node does. Since format 3.
    SetNodeRole {
        /// Its name.
        name: String,
        /// What it is to do.
        role: NodeRole,
    },
    /// Uses up what is good once, such as a code of a second factor. Since format 3.
    UseOnce {
        /// What it is; it tells nothing of the secret.
        id: String,
        /// Until when it could be used again, in ms since the Unix epoch.
        expires_at_ms: u64,
    },
    /// Uses up the one-time setup code and makes the first user.
    Setup {
        /// SHA-256 of the code that was shown.
        code_hash: String,
        /// The first user.
        #[serde(deserialize_with = "crate::encoding::json::buffered")]
        edits: Vec<Edit>,
    },
    /// Undoes a change that waits to be confirmed. Since format 3.
    Undo {
        /// The entry that made it.
        change: u64,
        /// For resources that others have edited since: what to do instead of restoring them. Since format 7.
        #[serde(
            default,
            skip_serializing_if = "Vec::is_empty",
            deserialize_with = "crate::encoding::json::buffered"
        )]
        merged: Vec<Edit>,
        /// Why a change with `auto_confirm` is undone. Since format 7.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        failed_check: Option<super::check::FailedCheck>,
    },
}

/// A key that TLS session tickets (RFC 5077, RFC 8446 §4.6.1) are sealed with, the same on every node
/// so that a session can be resumed on any.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TicketKey {
    /// 16 random bytes in hexadecimal; they stand in front of each ticket.
    pub id: String,
    /// 32 random bytes, sealed with the cluster's key.
    pub secret_sealed: Sealed,
    /// When it was made, in ms since the Unix epoch.
    pub created_at_ms: u64,
}

/// The origin of a command, as recorded in the audit trail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Origin {
    /// The username, `token/<name>` or `node/<name>`.
    pub actor: String,
    /// The client address, if any.
    #[serde(default)]
    pub source: String,
    /// The request ID.
    #[serde(default)]
    pub request_id: String,
}

/// A caller's name for a write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyKey {
    /// What the caller chose, prefixed with who the caller is.
    pub key: String,
    /// SHA-256 of method, path and body: the same key with another request is a mistake.
    pub fingerprint: String,
}

/// What applying a command answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum Outcome {
    /// It was done.
    Applied {
        /// Its index.
        index: u64,
        /// The resources that it created, changed or deleted.
        changed: Vec<ResourceRef>,
    },
    /// It was not done; nothing changed.
    Rejected {
        /// Why.
        rejection: Rejection,
    },
    /// It had been done before under the same idempotency key.
    Replayed {
        /// The index of the first time.
        index: u64,
    },
}

impl Command {
    /// A command that no caller has named.
    pub fn new(origin: Origin, at_ms: u64, body: CommandBody) -> Self {
        Self { origin, at_ms, idempotency: None, note: None, body }
    }
}

impl CommandBody {
    /// The edits among what it does.
    pub fn edits(&self) -> &[Edit] {
        match self {
            Self::Bootstrap { edits, .. }
            | Self::Edit { edits }
            | Self::ProvisionalEdit { edits, .. }
            | Self::Setup { edits, .. } => edits,
            _ => &[],
        }
    }

    /// Whether it changes nothing that is declared: it only sets member states or incident actions, or brings the next
    /// certificate from a CA.
    pub fn is_operation(&self) -> bool {
        match self {
            Self::NoteIssuance { .. }
            | Self::RecordActionChange { .. }
            | Self::RecordMemberChange { .. } => true,
            _ => !self.edits().is_empty() && self.edits().iter().all(Edit::is_operation),
        }
    }

    /// The first format of log entries that has it.
    pub fn since(&self) -> u32 {
        match self {
            Self::MoveNode { .. } => 1,
            Self::ProvisionalEdit { auto_confirm: true, .. } => CHECKED_CHANGES,
            Self::Undo { merged, failed_check, .. }
                if !merged.is_empty() || failed_check.is_some() =>
            {
                CHECKED_CHANGES
            }
            Self::RefreshRegion { .. } => EDGE,
            Self::RecordActionChange { .. } => INCIDENT_ACTIONS,
            Self::NoteIssuance {
                step: IssuanceStep::Fail { message_key: Some(_), .. }, ..
            } => crate::base::log_format::OPERATIONS,
            Self::NoteIssuance { .. } => ACME,
            Self::ChangeMesh { change } => change.since(),
            Self::NoteAuditExport { .. }
            | Self::RecordAccesses { .. }
            | Self::RecordMemberChange { .. } => crate::base::log_format::OPERATIONS,
            Self::BeginKeyChange
            | Self::Confirm { .. }
            | Self::CreateReplacementTicket { .. }
            | Self::EndSessions { .. }
            | Self::NoteKeyStep { .. }
            | Self::ProvisionalEdit { .. }
            | Self::RecordMoves { .. }
            | Self::RecordRefusals { .. }
            | Self::RequireSecondFactor { .. }
            | Self::Reseal { .. }
            | Self::SetNewKeys { .. }
            | Self::SetNodeRole { .. }
            | Self::Undo { .. }
            | Self::UseOnce { .. } => CONTROL_PLANE,
            _ => self.edits().iter().map(|edit| edit.action.since()).max().unwrap_or_default(),
        }
    }
}

impl EditAction {
    fn since(&self) -> u32 {
        match self {
            Self::SetAction(_) => INCIDENT_ACTIONS,
            Self::SetMember { member, .. } if split_name(member).is_some() => DISCOVERY,
            Self::SetMember { .. } => MEMBER_STATES_APART,
            Self::Delete | Self::Put { .. } => 0,
        }
    }
}
