//! The replicated state machine: applying a [`Command`] to a [`State`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::kind::Kind;
use crate::base::limits::{
    ACCESS_MAX_COUNT, EDIT_MAX_COUNT, IDEMPOTENCY_KEPT_MS, IDEMPOTENCY_MAX_COUNT, REFUSAL_MAX_COUNT,
};
use crate::base::message::Message;
use crate::base::resource::{ResourceRef, Sealed};
use crate::config::edits::{Edit, EditAction};
use crate::config::rejection::Rejection;
use crate::config::{Config, Rules};
use crate::log::acme::Issuances;
use crate::log::command::{Command, CommandBody, IdempotencyKey, Outcome, TicketKey};
use crate::log::history::MOVE_MAX_COUNT;
use crate::log::key_change::KeyChange;
use crate::log::mesh::MeshRegistry;
use crate::message;
use crate::spec::node::NodeRole;
use crate::spec::user::Role;
use crate::state::format::ADDED;

mod acme;
mod alone;
pub mod format;
mod joining;
mod key_change;
pub(crate) mod mesh;
mod moving;
mod nodes;
mod pending;
mod provisional;
mod roles;
mod signing_in;

pub use alone::{DroppedNode, DroppedNodes};
pub use pending::{DownMembers, PendingAction, PendingChange, PendingVerdict};
pub use provisional::{ProvisionalChange, UndoneChange};

/// The whole configuration as of one Raft index; immutable, the only thing that data planes read.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot {
    /// The index of the last entry that was applied.
    pub index: u64,
    /// The state after it.
    pub state: State,
}

/// Everything that is replicated. Cloning is cheap.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// What users declared.
    pub config: Config,
    /// What the cluster knows of itself.
    pub cluster: Arc<Cluster>,
    /// Writes that callers named, so that a repetition is not done twice.
    pub idempotency: Arc<BTreeMap<String, Done>>,
    /// How far certificates are that the cluster gets by itself, by name.
    #[serde(default, skip_serializing_if = "is_empty")]
    pub issuances: Issuances,
    /// The workloads and enrollment tokens of the mesh.
    #[serde(default, skip_serializing_if = "MeshRegistry::is_empty")]
    pub mesh: Arc<MeshRegistry>,
}

fn is_empty(issuances: &Issuances) -> bool {
    issuances.is_empty()
}

/// What the cluster knows of itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// Its name.
    pub name: String,
    /// A random identifier; empty before [`CommandBody::Bootstrap`].
    pub uid: String,
    /// Its certificate authority, in PEM.
    pub ca_certificate_pem: String,
    /// The authority's private key, sealed with the cluster's key.
    pub ca_key_sealed: Option<Sealed>,
    /// SHA-256 of the one-time setup code, until it is used.
    pub setup_code_hash: Option<String>,
    /// Tickets that wait to be redeemed, by identifier.
    pub join_tickets: BTreeMap<String, JoinTicket>,
    /// Numbers of nodes that were removed: never used again, their certificates are refused.
    pub removed_node_ids: BTreeSet<u64>,
    /// Nodes that were dropped when the cluster continued alone and may rejoin, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<DroppedNode>,
    /// Sessions that were ended before their time, and when they would have ended.
    pub revoked_sessions: BTreeMap<String, u64>,
    /// People of identity providers all of whose sessions were ended, as `name@provider` in small letters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ended_people: BTreeMap<String, EndedSessions>,
    /// From which role on users need a second factor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_factor_role: Option<Role>,
    /// What was good once and is used up, and until when that has to be known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub used_once: BTreeMap<String, u64>,
    /// Keys of TLS session tickets, the newest first: tickets are made with it and read with all.
    #[serde(default)]
    pub ticket_keys: Vec<TicketKey>,
    /// The formats of log entries that nodes read, by their numbers; 0 where there is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub formats: BTreeMap<u64, u32>,
    /// The syslog receiver has the audit trail up to this entry; none if it was never exported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit_exported_index: Option<u64>,
    /// The change of the cluster's keys that is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_change: Option<KeyChange>,
    /// Changes that wait to be confirmed, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub provisional: Vec<Arc<ProvisionalChange>>,
    /// The last changes that were undone since nobody had confirmed them, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undone: Vec<UndoneChange>,
}

/// All sessions of somebody up to a moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedSessions {
    /// The entry that ended them: those that were opened by an older configuration.
    pub index: u64,
    /// When the last of them would have ended by itself, in ms since the Unix epoch.
    pub expires_at_ms: u64,
}

/// Leave to join.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinTicket {
    /// SHA-256 of its secret.
    pub secret_hash: String,
    /// What the node will do.
    pub role: NodeRole,
    /// When it expires, in ms since the Unix epoch.
    pub expires_at_ms: u64,
    /// The number of the node whose place the new one takes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<u64>,
}

/// A write that was done under an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// What was asked.
    pub fingerprint: String,
    /// Its index.
    pub index: u64,
    /// When, in ms since the Unix epoch.
    pub at_ms: u64,
}

impl State {
    /// Applies `command`, which the log holds as entry `index`. A rejected command changes nothing.
    pub fn apply(&mut self, index: u64, command: &Command) -> Outcome {
        self.apply_under(Rules::Committed, index, command)
    }

    /// Applies `command`, which is not in the log, as if it were entry `index`: what breaks a rule
    /// of this version, or what a member could not read, is rejected too.
    pub fn rehearse(&mut self, index: u64, command: &Command) -> Outcome {
        self.apply_under(Rules::Proposed, index, command)
    }

    fn apply_under(&mut self, rules: Rules, index: u64, command: &Command) -> Outcome {
        if let Some(outcome) = self.replay(command.idempotency.as_ref()) {
            return outcome;
        }
        let before = self.clone();
        let readable = match rules {
            Rules::Proposed => self
                .check_known_command(&command.body)
                .and_then(|()| self.check_known(command.body.edits(), ADDED)),
            Rules::Committed => Ok(()),
        };
        match readable.and_then(|()| self.execute(rules, index, command)) {
            Ok(changed) => {
                self.settle_key_change();
                self.forget_issuances();
                if !self.config.mesh_services.is_same(&before.config.mesh_services) {
                    self.revoke_orphans(command.at_ms);
                }
                if let Some(key) = &command.idempotency {
                    self.remember(key, index, command.at_ms);
                }
                Outcome::Applied { index, changed }
            }
            Err(rejection) => {
                *self = before;
                Outcome::Rejected { rejection }
            }
        }
    }

    /// What `command` would answer, without doing it.
    ///
    /// # Errors
    /// Why it would be rejected.
    pub fn check(&self, command: &Command) -> Result<Vec<ResourceRef>, Rejection> {
        match self.clone().rehearse(u64::MAX, command) {
            Outcome::Applied { changed, .. } => Ok(changed),
            Outcome::Replayed { .. } => Ok(Vec::new()),
            Outcome::Rejected { rejection } => Err(rejection),
        }
    }

    fn execute(
        &mut self,
        rules: Rules,
        index: u64,
        command: &Command,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        let at_ms = command.at_ms;
        match &command.body {
            CommandBody::Bootstrap { edits, .. } => {
                self.bootstrap(&command.body)?;
                self.edit_unguarded(rules, edits, index, at_ms)
            }
            CommandBody::Edit { edits } => {
                let before = self.config.clone();
                let changed = self.edit(rules, edits, index, at_ms)?;
                self.note_changed_since(command, &before, &changed);
                Ok(changed)
            }
            CommandBody::Setup { code_hash, edits } => {
                self.use_setup_code(code_hash)?;
                self.edit(rules, edits, index, at_ms)
            }
            CommandBody::Confirm { .. }
            | CommandBody::ProvisionalEdit { .. }
            | CommandBody::Undo { .. } => self.execute_provisional(rules, index, command),
            CommandBody::AnnounceFormat { .. }
            | CommandBody::CreateJoinTicket { .. }
            | CommandBody::CreateReplacementTicket { .. }
            | CommandBody::MoveNode { .. }
            | CommandBody::RedeemJoinTicket { .. }
            | CommandBody::RemoveNode { .. }
            | CommandBody::SetNodeRole { .. } => {
                self.change_nodes(rules, &command.body, index, at_ms)
            }
            CommandBody::BeginKeyChange
            | CommandBody::NoteKeyStep { .. }
            | CommandBody::Reseal { .. }
            | CommandBody::RotateTicketKey { .. }
            | CommandBody::SetNewKeys { .. } => self.change_keys(&command.body, index, at_ms),
            CommandBody::EndSessions { .. }
            | CommandBody::RequireSecondFactor { .. }
            | CommandBody::RevokeSession { .. }
            | CommandBody::UseOnce { .. } => {
                self.change_sign_in_state(&command.body, index, at_ms).map(|()| Vec::new())
            }
            CommandBody::NoteAuditExport { index: exported } => {
                Arc::make_mut(&mut self.cluster).audit_exported_index = Some(index.min(*exported));
                Ok(Vec::new())
            }
            CommandBody::ChangeMesh { change } => {
                self.change_mesh(change, at_ms).map(|()| Vec::new())
            }
            CommandBody::NoteIssuance { .. } => self.note_issuance(rules, index, command),
            CommandBody::RefreshRegion { name, revision, cidrs } => self
                .config
                .refresh_region(rules, (name, *revision), cidrs, index)
                .map(|()| Vec::new()),
            CommandBody::RecordMemberChange { pool, pool_uid, .. } => {
                Ok(self.recorded(&ResourceRef { kind: Kind::Pool, name: pool.clone() }, pool_uid))
            }
            CommandBody::RecordActionChange { resource, uid, .. } => {
                Ok(self.recorded(resource, uid))
            }
            CommandBody::RecordAccesses { .. }
            | CommandBody::RecordMoves { .. }
            | CommandBody::RecordRefusals { .. } => {
                check_record(rules, &command.body).map(|()| Vec::new())
            }
        }
    }

    fn use_setup_code(&mut self, code_hash: &str) -> Result<(), Rejection> {
        let cluster = Arc::make_mut(&mut self.cluster);
        if cluster.setup_code_hash.as_deref() != Some(code_hash) {
            return Err(Rejection::SetupCodeInvalid);
        }
        cluster.setup_code_hash = None;
        Ok(())
    }

    fn bootstrap(&mut self, body: &CommandBody) -> Result<(), Rejection> {
        let CommandBody::Bootstrap {
            cluster_name,
            cluster_uid,
            ca_certificate_pem,
            ca_key_sealed,
            setup_code_hash,
            ..
        } = body
        else {
            return Ok(());
        };
        if !self.cluster.uid.is_empty() {
            return Err(Rejection::AlreadyInitialized);
        }
        self.cluster = Arc::new(Cluster {
            name: cluster_name.clone(),
            uid: cluster_uid.clone(),
            ca_certificate_pem: ca_certificate_pem.clone(),
            ca_key_sealed: Some(ca_key_sealed.clone()),
            setup_code_hash: setup_code_hash.clone(),
            ..Cluster::default()
        });
        Ok(())
    }

    fn edit(
        &mut self,
        rules: Rules,
        edits: &[Edit],
        index: u64,
        at_ms: u64,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        if rules == Rules::Proposed {
            at_most(edits.len(), EDIT_MAX_COUNT, || {
                message!("rejection.limit_edits", "resource changes in one request")
            })?;
            self.check_seals(edits)?;
        }
        if let Some(edit) = edits.iter().find(|edit| is_node_deletion(edit)) {
            // Through RemoveNode alone, which also bars its number and certificate.
            let mut errors = crate::base::validate::FieldErrors::default();
            errors.of(edit.resource(), |errors| {
                let why = message!(
                    "rejection.node_deleted",
                    "a node cannot be deleted; remove it from the cluster \
                    with `ballastctl node remove`"
                );
                errors.here("not_allowed", why);
            });
            return Err(Rejection::Invalid { errors: errors.into_vec() });
        }
        let had_administrator = self.has_administrator();
        let next = self.config.edited_under(rules, edits, index, at_ms)?;
        self.check_disabled_listeners(&next, edits)?;
        let changed = self.replace_config(next, edits);
        if had_administrator && !self.has_administrator() {
            return Err(Rejection::LastAdministrator);
        }
        Ok(changed)
    }

    /// Edits that make nodes, which callers may not.
    fn edit_unguarded(
        &mut self,
        rules: Rules,
        edits: &[Edit],
        index: u64,
        at_ms: u64,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        let (nodes, others): (Vec<_>, Vec<_>) =
            edits.iter().cloned().partition(|edit| edit.kind == Kind::Node);
        let with_nodes = self.config.with_nodes(&nodes, index, at_ms);
        let next = with_nodes.edited_under(rules, &others, index, at_ms)?;
        Ok(self.replace_config(next, edits))
    }

    fn replace_config(&mut self, next: Config, edits: &[Edit]) -> Vec<ResourceRef> {
        let certificates = edits.iter().filter(|edit| edit.kind == Kind::Certificate);
        let certificates: BTreeSet<_> = certificates.map(|edit| edit.name.as_str()).collect();
        let mut changed: Vec<_> = edits
            .iter()
            .flat_map(|edit| {
                let of_site = (edit.kind == Kind::Site).then(|| ResourceRef {
                    kind: Kind::Certificate,
                    name: crate::spec::site::certificate_name(&edit.name),
                });
                // A restore puts both, and the certificate must be listed only once.
                let is_edited = |it: &ResourceRef| certificates.contains(it.name.as_str());
                [Some(edit.resource()), of_site.filter(|it| !is_edited(it))]
            })
            .flatten()
            .filter(|r| {
                next.resource(r.kind, &r.name).map(|r| r.revision())
                    != self.config.resource(r.kind, &r.name).map(|r| r.revision())
            })
            .collect();
        changed.dedup();
        self.config = next;
        changed
    }

    fn has_administrator(&self) -> bool {
        self.config.users.iter().any(|user| user.spec.role == Role::Admin && !user.spec.disabled)
    }

    fn replay(&self, key: Option<&IdempotencyKey>) -> Option<Outcome> {
        let key = key?;
        let done = self.idempotency.get(&key.key)?;
        Some(if done.fingerprint == key.fingerprint {
            Outcome::Replayed { index: done.index }
        } else {
            Outcome::Rejected { rejection: Rejection::IdempotencyKeyReused }
        })
    }

    fn remember(&mut self, key: &IdempotencyKey, index: u64, at_ms: u64) {
        let kept = Arc::make_mut(&mut self.idempotency);
        kept.retain(|_, done| done.at_ms.saturating_add(IDEMPOTENCY_KEPT_MS) > at_ms);
        if kept.len() >= IDEMPOTENCY_MAX_COUNT {
            let oldest = kept.iter().min_by_key(|(_, done)| done.index).map(|(key, _)| key.clone());
            if let Some(oldest) = oldest {
                kept.remove(&oldest);
            }
        }
        let done = Done { fingerprint: key.fingerprint.clone(), index, at_ms };
        kept.insert(key.key.clone(), done);
    }
}

fn is_node_deletion(edit: &Edit) -> bool {
    edit.kind == Kind::Node && matches!(edit.action, EditAction::Delete)
}

/// What only the history keeps is bounded before it enters the log.
fn check_record(rules: Rules, body: &CommandBody) -> Result<(), Rejection> {
    if rules == Rules::Committed {
        return Ok(());
    }
    match body {
        CommandBody::RecordAccesses { accesses } => {
            at_most(accesses.len(), ACCESS_MAX_COUNT, || {
                message!("rejection.limit_accesses", "audit entries in one command")
            })
        }
        CommandBody::RecordMoves { moves } => at_most(moves.len(), MOVE_MAX_COUNT, || {
            message!("rejection.limit_moves", "failovers in one command")
        }),
        CommandBody::RecordRefusals { refusals } => {
            at_most(refusals.len(), REFUSAL_MAX_COUNT, || {
                message!("rejection.limit_refusals", "denied requests in one command")
            })
        }
        _ => Ok(()),
    }
}

/// Rejects one more of `what` if there are `max` already.
fn bounded(count: usize, max: usize, what: impl FnOnce() -> Message) -> Result<(), Rejection> {
    at_most(count.saturating_add(1), max, what)
}

fn at_most(count: usize, max: usize, what: impl FnOnce() -> Message) -> Result<(), Rejection> {
    if count > max { Err(Rejection::too_many(what(), max)) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
