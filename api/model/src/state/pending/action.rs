//! Incident actions that a node starts or ends without a quorum.
//!
//! Invariant: a merge never lifts an action that the other side of the partition has started since.

use serde::{Deserialize, Serialize};

use super::{PendingChange, PendingVerdict};
use crate::base::kind::Kind;
use crate::config::edits::{Edit, EditAction};
use crate::log::command::Command;
use crate::spec::incident::{ActionChange, ActionType};
use crate::state::State;

/// The part of a [`PendingChange`] that starts or ends an incident action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingAction {
    /// The kind of its resource.
    pub kind: Kind,
    /// What the operator did.
    pub change: ActionChange,
    /// The start time of the action that the log had then, if any.
    pub base_since_ms: Option<u64>,
}

impl State {
    /// One edit of `command` as a pending change on top of this state; none unless it sets an incident action on a
    /// resource that exists.
    pub fn pending_action(
        &self,
        id: String,
        command: &Command,
        edit: &Edit,
    ) -> Option<PendingChange> {
        let EditAction::SetAction(change) = &edit.action else { return None };
        let resource = self.config.resource(edit.kind, &edit.name)?;
        let base = self.config.actions.get(&edit.resource(), change.network());
        let network = change.network().map(|it| format!(" {it}")).unwrap_or_default();
        let key = format!("({}{network})", edit.kind.singular());
        let action = PendingAction {
            kind: edit.kind,
            change: change.clone(),
            base_since_ms: base.and_then(|it| it.since_ms),
        };
        let pending = PendingChange::new(id, command, [&edit.name, resource.uid(), &key]);
        Some(PendingChange { action: Some(action), ..pending })
    }

    pub(super) fn judge_action(
        &self,
        change: &PendingChange,
        action: &PendingAction,
    ) -> PendingVerdict {
        let resource = change.resource();
        if self.recorded(&resource, &change.uid).is_empty() {
            return PendingVerdict::Gone;
        }
        let present = self.config.actions.get(&resource, action.change.network());
        let newer = present.filter(|it| it.since_ms != action.base_since_ms);
        let is_milder = newer.is_some_and(|newer| match &action.change {
            ActionChange::End { .. } => true,
            ActionChange::Start(own) => {
                let rank = |action, until_ms: Option<u64>| {
                    (action == ActionType::Offline, until_ms.unwrap_or(u64::MAX))
                };
                rank(own.action, own.until_ms) < rank(newer.action, newer.until_ms)
            }
        });
        if is_milder { PendingVerdict::Overruled } else { PendingVerdict::Applies }
    }
}
