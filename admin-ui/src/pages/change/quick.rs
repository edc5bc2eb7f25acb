//! Edits that are saved with one click, such as a switch or a weight in a table.
//!
//! Invariant: an edit that is invalid, would cause an outage or leaves a rule without effect is never saved directly. It
//! opens a dialog.

use std::sync::Arc;

use ballast_model::Kind;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use super::{ChangeDialog, Edit};
use crate::components::Toasts;
use crate::document::remove_member_states;
use crate::i18n;
use crate::session::Session;
use crate::writing::Writer;

/// Saves small edits of one resource. The page must also render [`QuickChange::dialog`].
#[derive(Clone, Copy)]
pub(crate) struct QuickChange {
    kind: Kind,
    name: StoredValue<String>,
    /// The title and the edit that the dialog is about.
    asked: RwSignal<Option<(String, Edit)>>,
    /// What the dialog says about the edit, besides its impact.
    note: RwSignal<Option<String>>,
    open: RwSignal<bool>,
    /// The titles of the edits that are being saved.
    saving: StoredValue<Vec<String>>,
    session: Session,
    writer: Writer,
    toasts: Toasts,
}

impl QuickChange {
    pub(crate) fn new(kind: Kind, name: &str) -> Self {
        Self {
            kind,
            name: StoredValue::new(name.to_owned()),
            asked: RwSignal::new(None),
            note: RwSignal::new(None),
            open: RwSignal::new(false),
            saving: StoredValue::new(Vec::new()),
            session: Session::here(),
            writer: Writer::here(),
            toasts: Toasts::here(),
        }
    }

    /// Applies `edit` to the latest revision and saves it. `edit` returns false if there is nothing to change.
    pub(crate) fn run(
        self,
        title: String,
        edit: impl Fn(&mut Value) -> bool + Send + Sync + 'static,
    ) {
        let (name, edit): (_, Edit) = (self.name.get_value(), Arc::new(edit));
        // The second half of a double click would conflict with the first.
        if self.saving.with_value(|it| it.contains(&title)) {
            return;
        }
        self.saving.update_value(|it| it.push(title.clone()));
        spawn_local(async move {
            let saved = self.save(&name, &edit).await;
            self.saving.try_update_value(|it| it.retain(|it| *it != title));
            if saved.is_none() {
                self.show(title, None, edit);
            }
        });
    }

    /// Like [`run`](Self::run), but always asks first. For an edit that removes more than its control shows.
    pub(crate) fn ask(
        self,
        title: String,
        note: Option<String>,
        edit: impl Fn(&mut Value) -> bool + Send + Sync + 'static,
    ) {
        self.show(title, note, Arc::new(edit));
    }

    fn show(self, title: String, note: Option<String>, edit: Edit) {
        self.note.try_set(note);
        self.asked.try_set(Some((title, edit)));
        self.open.try_set(true);
    }

    /// `None` if the user must look at the edit. The dialog then finds out why.
    async fn save(self, name: &str, edit: &Edit) -> Option<()> {
        let mut document = self.session.client().get_value(self.kind, name).await.ok()?;
        remove_member_states(&mut document);
        let revision = document["revision"].as_u64();
        if edit(&mut document) {
            let impact = self.writer.plan(self.kind, &document).await.ok()?;
            if impact.is_grave() || impact.about_rules().next().is_some() {
                return None;
            }
            self.writer.put(self.kind, &document, revision).await.ok()?;
            self.toasts.warn(impact.concerns.iter().map(i18n::sentence).collect());
        }
        Some(())
    }

    /// The dialog that shows the errors or the impact of an edit that was not saved.
    pub(crate) fn dialog(self) -> AnyView {
        let title = Signal::derive(move || self.asked.get().map(|it| it.0).unwrap_or_default());
        let edit: Edit =
            Arc::new(move |document| self.asked.get().is_some_and(|(_, edit)| edit(document)));
        view! {
            <ChangeDialog kind=self.kind name=self.name.get_value() title open=self.open edit>
                {move || self.note.get().map(|text| view! { <p>{text}</p> })}
            </ChangeDialog>
        }
        .into_any()
    }
}
