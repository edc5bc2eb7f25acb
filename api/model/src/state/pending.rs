//! Member state changes and incident actions that a node accepts without a quorum, and how they merge into the log.
//!
//! Invariant: if both sides of a partition changed a member, the more restrictive state wins, whichever side merges
//! first. Only the newest change of each member can take effect; every change gets an entry in the history.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::State;
use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;
use crate::config::edits::{Edit, EditAction, Precondition};
use crate::log::command::{Command, CommandBody, IdempotencyKey, Origin};
use crate::spec::pool::AdminState;
use crate::spec::pool::member_states::MemberState;

mod account;
mod action;
mod last_member;

pub use action::PendingAction;
pub use last_member::DownMembers;

/// A change of one member's state, or of one incident action, that is not in the log yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PendingChange {
    /// A random identifier, which makes the merge idempotent.
    pub id: String,
    /// The name of the pool, or of the action's resource.
    #[serde(rename = "pool")]
    pub name: String,
    /// That resource's uid: one that was deleted and created again is not affected.
    #[serde(rename = "pool_uid")]
    pub uid: String,
    /// The member's name. For an action, a key that no member can have, so older versions discard the change.
    pub member: String,
    /// The incident action, if this is not about a member. Then `base` and `state` mean nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<PendingAction>,
    /// The member's state in the log when the change was made.
    pub base: MemberState,
    /// The state that the operator set.
    pub state: MemberState,
    /// Who made the change.
    pub origin: Origin,
    /// When, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The operator's note.
    pub note: Option<String>,
    /// The last entry that the node had applied.
    #[serde(default)]
    pub applied_index: u64,
    /// The last entry in the node's log.
    #[serde(default)]
    pub log_index: u64,
    /// A digest of the author's [`State::credential`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<String>,
    /// Some of the healthy members that the node still had in service after the change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<String>,
    /// Why the change does not count at all, once that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voided: Option<PendingVerdict>,
}

/// What a pending change means for a committed state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PendingVerdict {
    /// It takes effect.
    Applies,
    /// It is in the log already.
    Settled,
    /// The member has that state.
    Unchanged,
    /// The member is gone.
    Gone,
    /// The same node changed the member again.
    Superseded,
    /// The other side gave the member a more restrictive state.
    Overruled,
    /// Together with the other side's changes, it would take the pool's last healthy member out of service.
    LastMember,
    /// The account had been revoked, which the node could not know.
    Revoked,
    /// The node has had a quorum since, under a version that ignores pending changes.
    RolledBack,
}

impl PendingVerdict {
    /// Why the change does not take effect; none if it does, or did.
    pub fn reason(self) -> Option<&'static str> {
        Some(match self {
            Self::Applies | Self::Settled => return None,
            Self::Unchanged => "the cluster already had this state",
            Self::Gone => "discarded: the member was removed",
            Self::Superseded => "superseded by a later change",
            Self::Overruled => "discarded: another node set a more restrictive state",
            Self::LastMember => "discarded: it is the pool's last healthy member",
            Self::Revoked => "discarded: the account had been revoked",
            Self::RolledBack => "discarded: the node was rolled back to an older version",
        })
    }
}

impl State {
    /// `command` as a pending change on top of this state; none unless it sets the state of one existing member.
    pub fn pending_change(&self, id: String, command: &Command) -> Option<PendingChange> {
        let [Edit { name, action: EditAction::SetMember { member, state }, .. }] =
            command.body.edits()
        else {
            return None;
        };
        let pool_uid = self.config.pools.get(name)?.uid.clone();
        Some(PendingChange {
            base: self.member_state(name, &pool_uid, member)?,
            state: *state,
            ..PendingChange::new(id, command, [name, &pool_uid, member])
        })
    }

    /// Decides which of a node's `changes`, oldest first, take effect on top of this state.
    pub fn judge_pending(
        &self,
        changes: &[PendingChange],
        down: &DownMembers,
    ) -> Vec<PendingVerdict> {
        let mut changed_later = BTreeSet::new();
        let judge = changes.iter().rev().map(|change| {
            let is_newest =
                change.voided.is_none() && changed_later.insert((&change.uid, &change.member));
            match change.voided {
                _ if self.idempotency.contains_key(&change.key()) => PendingVerdict::Settled,
                Some(verdict) => verdict,
                None if is_newest => self.judge_newest(change),
                None => PendingVerdict::Superseded,
            }
        });
        let mut verdicts: Vec<_> = judge.collect();
        verdicts.reverse();
        self.spare_last_members(changes, down, &mut verdicts);
        verdicts
    }

    fn judge_newest(&self, change: &PendingChange) -> PendingVerdict {
        if let Some(action) = &change.action {
            return self.judge_action(change, action);
        }
        match self.member_state(&change.name, &change.uid, &change.member) {
            None => PendingVerdict::Gone,
            Some(current) if current == change.state => PendingVerdict::Unchanged,
            Some(current) if current == change.base => PendingVerdict::Applies,
            Some(current) if restriction(change.state) > restriction(current) => {
                PendingVerdict::Applies
            }
            Some(_) => PendingVerdict::Overruled,
        }
    }

    /// Shows those `changes` in this state that take effect. A resource keeps its revision until they are merged.
    pub fn overlay_pending(&mut self, changes: &[PendingChange], down: &DownMembers) {
        for (change, verdict) in changes.iter().zip(self.judge_pending(changes, down)) {
            match &change.action {
                _ if verdict != PendingVerdict::Applies => {}
                Some(action) => self.config.overlay_action(&change.resource(), &action.change),
                None => self.config.overlay_member(&change.name, &change.member, change.state),
            }
        }
    }

    /// The command that merges `change`, which was made on `node`, or only records it if the `verdict` is against it. It is
    /// valid only for the resource as it is in this state.
    pub fn merge_command(
        &self,
        change: &PendingChange,
        verdict: PendingVerdict,
        node: &str,
    ) -> Command {
        let PendingChange { name, uid, member, state, action, .. } = change.clone();
        let (resource, action) = (change.resource(), action.map(|it| it.change));
        let mut made = format!("made on {node} without a quorum");
        let body = if let Some(reason) = verdict.reason() {
            let is_gone = action.is_some() && verdict == PendingVerdict::Gone;
            let reason = if is_gone { "discarded: the resource was deleted" } else { reason };
            made = format!("{made}; {reason}");
            match action {
                Some(change) => CommandBody::RecordActionChange { resource, uid, change },
                None => {
                    CommandBody::RecordMemberChange { pool: name, pool_uid: uid, member, state }
                }
            }
        } else {
            let revision = self.config.resource(resource.kind, &name).map_or(0, |it| it.revision());
            let edit = match action {
                Some(change) => Edit::set_action(resource, change),
                None => Edit::set_member(name, member, state),
            };
            CommandBody::Edit { edits: vec![edit.only_if(Precondition::Revision(revision))] }
        };
        Command {
            origin: change.origin.clone(),
            at_ms: change.at_ms,
            idempotency: Some(IdempotencyKey { key: change.key(), fingerprint: change.id.clone() }),
            note: Some(match &change.note {
                Some(note) => format!("{note} ({made})"),
                None => made,
            }),
            body,
        }
    }

    /// The resource that a recorded change belongs to, so that the accounts that see it see the record.
    pub(super) fn recorded(&self, resource: &ResourceRef, uid: &str) -> Vec<ResourceRef> {
        let found = self.config.resource(resource.kind, &resource.name);
        found.filter(|it| it.uid() == uid).map(|_| resource.clone()).into_iter().collect()
    }

    fn member_state(&self, pool: &str, pool_uid: &str, member: &str) -> Option<MemberState> {
        let pool = self.config.pools.get(pool).filter(|pool| pool.uid == pool_uid)?;
        let member = pool.spec.any_member(member)?;
        Some(MemberState { admin_state: member.admin_state, drain_until_ms: member.drain_until_ms })
    }
}

impl PendingChange {
    /// The pool, or the action's resource.
    pub fn resource(&self) -> ResourceRef {
        let kind = self.action.as_ref().map_or(Kind::Pool, |action| action.kind);
        ResourceRef { kind, name: self.name.clone() }
    }

    fn new(id: String, command: &Command, [name, uid, member]: [&str; 3]) -> Self {
        Self {
            id,
            name: name.to_owned(),
            uid: uid.to_owned(),
            member: member.to_owned(),
            action: None,
            base: MemberState::default(),
            state: MemberState::default(),
            origin: command.origin.clone(),
            at_ms: command.at_ms,
            note: command.note.clone(),
            applied_index: 0,
            log_index: 0,
            credential: None,
            kept: Vec::new(),
            voided: None,
        }
    }

    fn key(&self) -> String {
        format!("pending/{}", self.id)
    }
}

/// Orders states by how much traffic they keep from a member; of two drains, the earlier deadline is more restrictive.
fn restriction(state: MemberState) -> (u8, Reverse<u64>) {
    let level = match state.admin_state {
        AdminState::Enabled => 0,
        AdminState::Disabled => 1,
        AdminState::Draining => 2,
        AdminState::ForcedOffline => 3,
    };
    (level, Reverse(state.drain_until_ms.unwrap_or(u64::MAX)))
}

#[cfg(test)]
mod tests;
