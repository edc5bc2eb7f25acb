//! Merges the edits into a newer version after a save was refused. The result is saved only by saving again.

use ballast_client::HistoryQuery;
use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::Value;

use super::FormState;
use crate::document::{merged, merged_policy, merged_rules};
use crate::forms::rules;
use crate::forms::rules::changes::Changes;
use crate::forms::rules::merge::{Choices, Merge};
use crate::impact::Impact;
use crate::index::reference;
use crate::past::who;
use crate::session::explain;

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
                    self.merge(newest, &Choices::new());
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

    /// Who saved that version of a policy, if the history says.
    async fn author(self, document: &Value) -> Option<String> {
        if self.kind != Kind::Policy {
            return None;
        }
        let mut query = HistoryQuery::default();
        query.limit = Some(1);
        query.resource = Some(reference(self.kind, rules::name(document)).to_string());
        let history = self.session.client().history(&query).await.ok()?;
        let last = history.items.first().filter(|entry| document["revision"] == entry.index)?;
        Some(who(&last.origin.actor))
    }

    /// The rules that result from these choices.
    pub(in crate::editor) fn preview(self, newest: &Newest, choices: &Choices) -> Merge {
        let (base, mine) = (self.base.read_untracked(), self.document.read_untracked());
        merged_rules(&base, &mine, &newest.document, choices)
    }

    /// Rebases the edits on `newest`, or asks for the choices that are missing.
    pub(in crate::editor) fn merge(self, newest: Newest, choices: &Choices) {
        let (base, mine) = (self.base.get_untracked(), self.document.get_untracked());
        let ((document, both), rule_changes, renamed) = if self.kind == Kind::Policy {
            let merge = self.preview(&newest, choices);
            if !merge.is_resolved(choices) {
                return self.conflicting.set(Some(newest));
            }
            let theirs = rules::of(&newest.document);
            let changes = Changes::new(rules::of(&base), theirs).lines(theirs);
            (merged_policy(&base, &mine, &newest.document, merge.rules), changes, merge.renamed)
        } else {
            (merged(&base, &mine, &newest.document), Vec::new(), Vec::new())
        };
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
