//! Keeps other people's later edits when a confirmed commit is rolled back.
//!
//! Invariant: the proposer merges, and the command carries the result. So versions may merge differently, and still
//! apply the log in the same way.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::ProvisionalChange;
use crate::base::kind::Kind;
use crate::base::log_format::CHECKED_CHANGES;
use crate::base::resource::ResourceRef;
use crate::base::validate::FieldErrors;
use crate::config::edits::{Edit, EditAction, Precondition};
use crate::config::{AnyDraft, Config};
use crate::encoding::{json, merge};
use crate::log::check::FailedCheck;
use crate::log::command::{Command, CommandBody, Origin};
use crate::state::State;

impl State {
    /// Whether the rollback of `change` would keep what `actor` edits now. The author's own edits are usually attempts to
    /// repair the change, so they are rolled back with it.
    pub fn keeps_later_edits(&self, change: &ProvisionalChange, actor: &str) -> bool {
        change.actor != actor && self.do_all_read(CHECKED_CHANGES)
    }

    /// Records later changes to the resources of a pending change. Member states and incident actions are exempt: they
    /// survive a rollback.
    pub(in crate::state) fn note_changed_since(
        &mut self,
        command: &Command,
        before: &Config,
        changed: &[ResourceRef],
    ) {
        if self.cluster.provisional.is_empty() || command.body.is_operation() {
            return;
        }
        let changed: BTreeSet<&ResourceRef> = changed.iter().collect();
        for place in 0..self.cluster.provisional.len() {
            let waiting = &self.cluster.provisional[place];
            let is_first =
                |it: &ResourceRef| waiting.before_others.iter().all(|edit| edit.resource() != *it);
            let again: Vec<_> =
                waiting.touched().filter(|it| changed.contains(it) && is_first(it)).collect();
            if again.is_empty() {
                continue;
            }
            let is_kept = self.keeps_later_edits(waiting, &command.origin.actor);
            let waiting = Arc::make_mut(&mut Arc::make_mut(&mut self.cluster).provisional[place]);
            match is_kept {
                true => {
                    waiting.before_others.extend(again.iter().map(|it| before.edit_to_restore(it)));
                }
                // The rollback does not revert a rollout.
                false => waiting.changed_since.extend(
                    again.into_iter().filter(|it| !is_rollout_step(before, &self.config, it)),
                ),
            }
        }
    }

    /// The command that rolls `change` back. It keeps other people's later edits, unless the result would be invalid.
    pub fn undo_command(&self, change: u64, failed_check: Option<&FailedCheck>) -> CommandBody {
        let waiting = self.cluster.provisional.iter().find(|it| it.index == change);
        let merged = waiting.iter().flat_map(|waiting| {
            waiting.before_others.iter().filter_map(|it| self.merged(waiting, it))
        });
        let merged: Vec<_> = merged.collect();
        let undo =
            |merged| CommandBody::Undo { change, merged, failed_check: failed_check.cloned() };
        let is_valid = merged.is_empty()
            || self.check(&Command::new(Origin::default(), 0, undo(merged.clone()))).is_ok();
        undo(if is_valid { merged } else { Vec::new() })
    }

    /// Whether later edits have left nothing of `change` for a rollback to do, as a scheduled apply of the old file does.
    pub fn is_overwritten(&self, change: &ProvisionalChange) -> bool {
        // A rollback keeps what the change has created if others use it or have edited it.
        let is_created = |edit: &Edit| {
            matches!(edit.action, EditAction::Delete)
                && self.config.resource(edit.kind, &edit.name).is_some()
        };
        let undo = || Command::new(Origin::default(), 0, self.undo_command(change.index, None));
        !(change.changed_since.is_empty() && change.before_others.is_empty())
            && !change.edits_back.iter().any(is_created)
            && self.check(&undo()).is_ok_and(|changed| changed.is_empty())
    }

    /// The edit that takes `change` out of a resource, which was like `after` when someone else first edited it. None if
    /// the whole resource must be rolled back.
    fn merged(&self, change: &ProvisionalChange, after: &Edit) -> Option<Edit> {
        let resource = after.resource();
        let before = self.with_current_states(
            change,
            change.edits_back.iter().find(|it| it.resource() == resource)?,
        );
        let mut edit = self.config.edit_to_restore(&resource);
        let current = self.config.resource(resource.kind, &resource.name);
        let precondition =
            current.map_or(Precondition::Absent, |it| Precondition::Revision(it.revision()));
        if let (
            EditAction::Put { draft: before, .. },
            EditAction::Put { draft: after, .. },
            EditAction::Put { draft, .. },
        ) = (&before.action, &after.action, &mut edit.action)
        {
            // A secret was given for one destination, which the other version may have changed.
            if after.sealed() != draft.sealed() {
                return Some(edit.only_if(precondition));
            } else if before.sealed() != after.sealed() && resource.kind != Kind::Certificate {
                return None;
            }
            let [before, after, current] =
                [before, after, &*draft].map(|it| serde_json::to_value(it).unwrap_or_default());
            let mut reverted = merge::revert(&before, &after, &current);
            // A chain and its key belong together.
            if resource.kind == Kind::Certificate
                && after["draft"]["spec"] != current["draft"]["spec"]
            {
                reverted["draft"]["spec"] = current["draft"]["spec"].clone();
            }
            let (reverted, mut errors): (AnyDraft, _) =
                (json::from_value(&reverted).ok()?, FieldErrors::default());
            reverted.validate(&mut errors);
            **draft = errors.is_empty().then_some(reverted)?;
        }
        Some(edit.only_if(precondition))
    }
}

/// Whether `resource` is a site of which only the rollout has changed.
fn is_rollout_step(before: &Config, after: &Config, resource: &ResourceRef) -> bool {
    let [old, new] = [before, after]
        .map(|it| it.sites.get(&resource.name).filter(|_| resource.kind == Kind::Site));
    old.zip(new).is_some_and(|(old, new)| {
        let mut spec = old.spec.clone();
        // A promotion or an abort also changes the pool that the site or route names.
        new.spec.rollout.iter().for_each(|it| spec.set_rollout((**it).clone(), 0));
        spec.rollout.clone_from(&new.spec.rollout);
        old.spec.rollout != new.spec.rollout && spec == new.spec && old.labels == new.labels
    })
}

impl Config {
    /// The edit that returns `resource` to what it is in this configuration.
    pub(super) fn edit_to_restore(&self, resource: &ResourceRef) -> Edit {
        match self.resource(resource.kind, &resource.name) {
            Some(stored) => Edit::put(self.declared(&stored), stored.uid()),
            None => Edit::delete(resource.kind, &resource.name),
        }
    }
}
