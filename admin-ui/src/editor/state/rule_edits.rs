//! What a form tracks about a policy's rules besides their content: the open rule, its typed position, and undo.
//!
//! Invariant: whatever moves rules to other positions closes the open rule, so a form never edits another rule.

use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::Value;

use super::{FormState, is_within};
use crate::document::edit_list;
use crate::forms::rules::history::History;
use crate::forms::rules::{self, RULES};

impl FormState {
    /// Changes the document at `at`, and records changes to rules for undo.
    pub(super) fn change(self, at: &str, is_typed: bool, change: impl FnOnce(&mut Value)) {
        let before = (self.kind == Kind::Policy && is_within(at, RULES))
            .then(|| self.document.with_untracked(|it| rules::of(it).to_vec()));
        self.document.update(change);
        if let Some(before) = before {
            let (document, field) = (self.document.read_untracked(), is_typed.then_some(at));
            self.history.update(|history| history.record(&before, rules::of(&document), field));
        }
    }

    /// Adds, removes or moves rules.
    pub(in crate::editor) fn arrange_rules(self, edit: impl FnOnce(&mut Vec<Value>)) {
        self.close_rule();
        self.forget_faults(RULES);
        self.change(RULES, false, |document| edit_list(document, RULES, edit));
    }

    pub(in crate::editor) fn can_undo(self) -> bool {
        self.history.with(|history| !history.is_empty()) || self.has_typed_position()
    }

    /// Reverts the last edit of the rules, and returns the first position that changed.
    pub(in crate::editor) fn undo(self) -> Option<usize> {
        if untrack(|| self.has_typed_position()) {
            self.typed_position.set(None);
            return None;
        }
        if self.history.with_untracked(History::is_empty) {
            return None;
        }
        self.close_rule();
        self.forget_faults(RULES);
        let mut at = None;
        self.document.update(|document| {
            edit_list(document, RULES, |list| {
                at = self.history.try_update(|history| history.undo(list)).flatten();
            });
        });
        at
    }

    /// Closes the open rule, and drops its typed position.
    pub(in crate::editor) fn close_rule(self) {
        self.open_rule.set(None);
        self.typed_position.set(None);
        self.arrangement.update(|count| *count += 1);
    }

    /// For when the rules are replaced by another version.
    pub(super) fn forget_positions(self) {
        self.close_rule();
        self.drag.set(None);
        self.history.set(History::default());
    }

    pub(in crate::editor) fn has_typed_position(self) -> bool {
        self.typed_position.with(Option::is_some)
    }

    /// The move that the typed position asks for; none if it is not a position.
    pub(in crate::editor) fn typed_move(self) -> Option<(usize, usize)> {
        let number = self.typed_position.get()?.trim().parse::<usize>().ok()?;
        let last = self.document.with(|it| rules::of(it).len()).checked_sub(1)?;
        Some((self.open_rule.get()?, number.checked_sub(1)?.min(last)))
    }

    /// Moves the open rule to its typed position, if it has one. Returns false if that is not a position.
    pub(in crate::editor) fn apply_position(self) -> bool {
        if let Some((from, to)) = untrack(|| self.typed_move()) {
            self.arrange_rules(|list| rules::reorder(list, from, to));
        }
        !untrack(|| self.has_typed_position())
    }
}
