//! Merges the edits into a newer version after a save was refused. The result is saved only by saving again.

use ballast_client::HistoryQuery;
use leptos::prelude::*;
use serde_json::Value;

use super::FormState;
use crate::document::merging::{ListChoices, Rebased, rule_lists};
use crate::forms::rules;
use crate::forms::rules::changes::Changes;
use crate::i18n::tr;
use crate::impact::Impact;
use crate::index::reference;
use crate::past::who;
use crate::session::explain;
use crate::site::edits::entries;

/// The result of merging with other users' changes.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::editor) enum Merged {
    /// The edits are now based on the newest version.
    Over {
        author: Option<String>,
        /// The fields, other than rules, that both sides changed. They keep the local values.
        both: Vec<String>,
        /// The other users' changes to the rules.
        rule_changes: Vec<String>,
        /// The old and new names of local rules that were renamed because their name was taken.
        renamed: Vec<(String, String)>,
    },
    /// Somebody deleted the resource.
    Gone,
}

/// The stored version of a resource, and who saved it.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::editor) struct Newest {
    document: Value,
    pub(in crate::editor) author: Option<String>,
}

impl FormState {
    pub(super) async fn take_newest(self) {
        let name = self.document.try_with_untracked(|it| rules::name(it).to_owned());
        let Some(name) = name else { return };
        match self.session.client().get_value(self.kind, &name).await {
            Ok(document) => {
                let newest = Newest { author: self.author(&document).await, document };
                // The form may have been closed meanwhile.
                if self.document.try_with_untracked(|_| ()).is_some() {
                    self.apply_position();
                    self.merge(newest, &ListChoices::new());
                }
            }
            Err(error) if error.status() == Some(404) => {
                self.revision.try_set(None);
                self.merged.try_set(Some(Merged::Gone));
            }
            Err(error) => {
                self.problem.try_set(Some(explain(&error)));
            }
        }
    }

    /// Who saved that version of a policy or site, if the history says.
    async fn author(self, document: &Value) -> Option<String> {
        if rule_lists(self.kind).is_empty() {
            return None;
        }
        let mut query = HistoryQuery::default();
        query.limit = Some(1);
        query.resource = Some(reference(self.kind, rules::name(document)).to_string());
        let history = self.session.client().history(&query).await.ok()?;
        let last = history.items.first().filter(|entry| document["revision"] == entry.index)?;
        Some(who(&last.origin.actor))
    }

    /// The result of these choices.
    pub(in crate::editor) fn preview(self, newest: &Newest, choices: &ListChoices) -> Rebased {
        let (base, mine) = (self.base.read_untracked(), self.document.read_untracked());
        Rebased::new(self.kind, [&base, &mine, &newest.document], choices)
    }

    /// Rebases the edits on `newest`, or asks for the choices that are missing.
    pub(in crate::editor) fn merge(self, newest: Newest, choices: &ListChoices) {
        let (rebased, base) = (self.preview(&newest, choices), self.base.get_untracked());
        if !rebased.is_resolved {
            return self.conflicting.set(Some(newest));
        }
        if let Some(pointer) = self.entry.get_untracked() {
            let moved = rebased.follow(&self.document.read_untracked(), &pointer);
            if moved.is_none() {
                self.toasts.good(tr!("Someone else removed this entry, so nothing was saved."));
                return self.editor.opened.set(None);
            }
            self.entry.set(moved);
        }
        let Rebased { document, both, lists, .. } = rebased;
        let (mut rule_changes, mut renamed) = (Vec::new(), Vec::new());
        for (list, merge) in lists {
            let theirs = entries(&newest.document, list);
            rule_changes.extend(Changes::new(entries(&base, list), theirs).lines(theirs));
            renamed.extend(merge.renamed);
        }
        let Newest { document: newest, author } = newest;
        // The draft predates the merge, and would come back if no edit is left.
        if document == newest
            && let Some(draft) = self.draft.get_value()
        {
            self.editor.drafts.remove(&draft);
            self.draft.set_value(None);
        }
        self.forget_positions();
        self.conflicting.set(None);
        self.impact.set(Impact::default());
        self.planned.set(None);
        self.revision.set(newest.get("revision").and_then(Value::as_u64));
        self.initial.set(newest.clone());
        self.base.set(newest);
        self.document.set(document);
        self.merged.set(Some(Merged::Over { author, both, rule_changes, renamed }));
    }
}
