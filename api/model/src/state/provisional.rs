//! Confirmed commits: changes that take effect immediately, and are rolled back unless they are confirmed in time.
//!
//! ```text
//! ProvisionalEdit ──► waits ──► Confirm ──► stays
//!                       └─────► Undo ─────► affected resources are restored
//! ```
//!
//! Invariant: no resource is part of two pending changes, so each can be rolled back independently. The previous
//! versions are stored in the state, so discarding data elsewhere cannot prevent a rollback.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{State, bounded};
use crate::base::kind::Kind;
use crate::base::limits::PROVISIONAL_CHANGE_MAX_COUNT;
use crate::base::message::Message;
use crate::base::resource::ResourceRef;
use crate::base::validate::FieldErrors;
use crate::config::edits::{Edit, EditAction};
use crate::config::rejection::Rejection;
use crate::config::{AnyDraft, Rules};
use crate::log::check::FailedCheck;
use crate::log::command::{Command, CommandBody};
use crate::message;
use crate::spec::pool::member_states::MemberStates;

mod later;

/// Maximum number of rolled-back changes to remember.
const UNDONE_MAX_COUNT: usize = 8;
/// Maximum number of resources to list for a rolled-back change.
const NAMED_MAX_COUNT: usize = 100;

/// A change that awaits confirmation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProvisionalChange {
    /// The log index of the change.
    pub index: u64,
    /// When it was proposed, in ms since the Unix epoch.
    pub at_ms: u64,
    /// Who made it.
    pub actor: String,
    /// The confirmation timeout, in ms.
    pub confirm_within_ms: u64,
    /// Whether the leader checks the traffic, and confirms or rolls back the change accordingly.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto_confirm: bool,
    /// The edits that restore the affected resources.
    edits_back: Vec<Edit>,
    /// The members' admin states immediately after the change, by pool.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    member_states: BTreeMap<String, MemberStates>,
    /// Affected resources that were changed again later. A rollback reverts those later changes too.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub changed_since: BTreeSet<ResourceRef>,
    /// The affected resources that someone else has edited, as they were just before that. A rollback keeps those edits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    before_others: Vec<Edit>,
}

/// The log index determines every field except the two that later edits add to.
impl PartialEq for ProvisionalChange {
    fn eq(&self, other: &Self) -> bool {
        self.index == other.index
            && self.changed_since == other.changed_since
            && self.before_others.len() == other.before_others.len()
    }
}

/// A change that was rolled back because it was not confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UndoneChange {
    /// The index of the original change.
    pub index: u64,
    /// Who made the original change.
    pub actor: String,
    /// The index of the rollback.
    pub undone_index: u64,
    /// Time of the rollback, in ms since the Unix epoch.
    pub undone_at_ms: u64,
    /// Who rolled the change back, or `node/<name>` if the confirmation timeout expired.
    pub undone_by: String,
    /// Resources whose later changes were also reverted.
    pub overwritten: Vec<ResourceRef>,
    /// Resources that the change created and that were kept because other resources use them.
    pub left: Vec<ResourceRef>,
    /// Resources whose later edits by others were kept. Where those set the same fields, the change was not reverted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<ResourceRef>,
    /// The evidence, if the change was made with `auto_confirm` and did not pass its check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_check: Option<FailedCheck>,
}

impl ProvisionalChange {
    /// The resources that the change affected.
    pub fn touched(&self) -> impl ExactSizeIterator<Item = ResourceRef> {
        self.edits_back.iter().map(Edit::resource)
    }

    /// The edits that a rollback would apply.
    pub fn rollback_edits(&self) -> &[Edit] {
        &self.edits_back
    }
}

impl State {
    pub(super) fn execute_provisional(
        &mut self,
        rules: Rules,
        index: u64,
        command: &Command,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        match &command.body {
            CommandBody::Confirm { change } => self.take_pending(*change).map(|_| Vec::new()),
            CommandBody::ProvisionalEdit { edits, confirm_within_ms, auto_confirm } => self
                .edit_provisionally(
                    rules,
                    index,
                    command,
                    edits,
                    (*confirm_within_ms, *auto_confirm),
                ),
            CommandBody::Undo { change, merged, failed_check } => {
                self.undo((*change, merged, failed_check.clone()), index, command)
            }
            _ => Ok(Vec::new()),
        }
    }

    fn edit_provisionally(
        &mut self,
        rules: Rules,
        index: u64,
        command: &Command,
        edits: &[Edit],
        (confirm_within_ms, auto_confirm): (u64, bool),
    ) -> Result<Vec<ResourceRef>, Rejection> {
        check_kinds(edits)?;
        let before = self.config.clone();
        let changed = self.edit(rules, edits, index, command.at_ms)?;
        if changed.is_empty() {
            return Ok(changed);
        }
        let touched: BTreeSet<&ResourceRef> = changed.iter().collect();
        for waiting in &self.cluster.provisional {
            if let Some(resource) = waiting.touched().find(|it| touched.contains(it)) {
                return Err(Rejection::ChangeWaits { change: waiting.index, resource });
            }
        }
        let waiting_count = self.cluster.provisional.len();
        bounded(waiting_count, PROVISIONAL_CHANGE_MAX_COUNT, || {
            message!("rejection.limit_unconfirmed", "changes awaiting confirmation")
        })?;
        let pools = touched.iter().filter(|it| it.kind == Kind::Pool);
        let pools = pools.filter_map(|it| self.config.pools.get(&it.name));
        let states = pools.map(|pool| (pool.name.clone(), pool.spec.member_states()));
        let waiting = ProvisionalChange {
            index,
            at_ms: command.at_ms,
            actor: command.origin.actor.clone(),
            confirm_within_ms,
            auto_confirm,
            edits_back: touched.iter().map(|it| before.edit_to_restore(it)).collect(),
            member_states: states.filter(|(_, states)| !states.is_empty()).collect(),
            changed_since: BTreeSet::new(),
            before_others: Vec::new(),
        };
        if self.cluster.key_change.is_some() && waiting.edits_back.iter().any(holds_secret) {
            let mut errors = FieldErrors::default();
            let why = message!(
                "rejection.confirm_during_key_rotation",
                "a confirmed commit cannot change certificates or other secrets while the cluster's keys are being \
                 rotated"
            );
            errors.here("keys_change", why);
            return Err(Rejection::Invalid { errors: errors.into_vec() });
        }
        Arc::make_mut(&mut self.cluster).provisional.push(Arc::new(waiting));
        Ok(changed)
    }

    /// Rejects a key rotation while rolling back a pending change would restore a secret encrypted with the old keys.
    pub(super) fn check_no_pending_secret_change(&self) -> Result<(), Rejection> {
        for waiting in &self.cluster.provisional {
            if let Some(edit) = waiting.edits_back.iter().find(|edit| holds_secret(edit)) {
                let (change, resource) = (waiting.index, edit.resource());
                return Err(Rejection::ChangeWaits { change, resource });
            }
        }
        Ok(())
    }

    fn take_pending(&mut self, change: u64) -> Result<Arc<ProvisionalChange>, Rejection> {
        let place = self.cluster.provisional.iter().position(|it| it.index == change);
        let Some(place) = place else {
            let undone = self.cluster.undone.iter().find(|it| it.index == change);
            let undone_index = undone.map(|it| it.undone_index);
            return Err(Rejection::NotWaiting { change, undone_index });
        };
        Ok(Arc::make_mut(&mut self.cluster).provisional.remove(place))
    }

    fn undo(
        &mut self,
        (change, merged, failed_check): (u64, &[Edit], Option<FailedCheck>),
        index: u64,
        command: &Command,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        let change = self.take_pending(change)?;
        let kept: BTreeSet<_> = merged.iter().map(Edit::resource).collect();
        let mut back = change.edits_back.clone();
        back.retain(|it| !kept.contains(&it.resource()));
        // What the merged resources refer to must stay too, so they do not count as part of the rollback here.
        let with_merged = self.config.with_nodes(merged, index, command.at_ms);
        let used = with_merged.used_by_others(&back);
        let is_to_do = |edit: &&Edit| {
            let is_there = || self.config.resource(edit.kind, &edit.name).is_some();
            !matches!(edit.action, EditAction::Delete)
                || (is_there() && !used.contains(&edit.resource()))
        };
        let edits = back.iter().chain(merged).filter(is_to_do);
        let edits: Vec<Edit> = edits.map(|edit| self.with_current_states(&change, edit)).collect();
        let next = self.config.edited_under(Rules::Committed, &edits, index, command.at_ms)?;
        let changed = self.replace_config(next, &edits);
        let restored: BTreeSet<&ResourceRef> = changed.iter().collect();
        let mut overwritten = change.changed_since.clone();
        overwritten.extend(
            change.before_others.iter().map(Edit::resource).filter(|it| !kept.contains(it)),
        );
        let overwritten = overwritten.iter().filter(|it| restored.contains(it));
        let undone = UndoneChange {
            index: change.index,
            actor: change.actor.clone(),
            undone_index: index,
            undone_at_ms: command.at_ms,
            undone_by: command.origin.actor.clone(),
            overwritten: overwritten.take(NAMED_MAX_COUNT).cloned().collect(),
            left: used.into_iter().take(NAMED_MAX_COUNT).collect(),
            kept: kept.into_iter().take(NAMED_MAX_COUNT).collect(),
            failed_check,
        };
        let recent = &mut Arc::make_mut(&mut self.cluster).undone;
        recent.insert(0, undone);
        recent.truncate(UNDONE_MAX_COUNT);
        Ok(changed)
    }

    /// Adjusts a rollback edit to keep the incident actions, and the member states that operators have set since the
    /// change.
    fn with_current_states(&self, change: &ProvisionalChange, edit: &Edit) -> Edit {
        let mut edit = edit.clone();
        if let EditAction::Put { draft, .. } = &mut edit.action {
            draft.impose_actions(&self.config);
        }
        if let EditAction::Put { draft, .. } = &mut edit.action
            && let AnyDraft::Pool(draft) = &mut **draft
            && let Some(present) = self.config.pools.get(&draft.name)
        {
            let before = change.member_states.get(&draft.name).cloned().unwrap_or_default();
            draft.spec.follow_states(&before, &present.spec.member_states());
        }
        edit
    }
}

fn holds_secret(edit: &Edit) -> bool {
    matches!(&edit.action, EditAction::Put { draft, .. } if draft.sealed().is_some())
}

/// Rejects changes to accounts and cluster membership, because an automatic rollback could restore revoked access.
fn check_kinds(edits: &[Edit]) -> Result<(), Rejection> {
    let mut errors = FieldErrors::default();
    for edit in edits.iter().filter(|edit| !edit.kind.is_declarable()) {
        errors.of(edit.resource(), |errors| {
            let kind = Message::kind(edit.kind);
            let why = message!(
                "rejection.confirm_kind",
                "a confirmed commit cannot include {kind} changes",
                kind
            );
            errors.here("not_allowed", why);
        });
    }
    if errors.is_empty() { Ok(()) } else { Err(Rejection::Invalid { errors: errors.into_vec() }) }
}

#[cfg(test)]
mod tests;
