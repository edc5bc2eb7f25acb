//! The rule table on a policy's page. Edits are collected and then saved as one change.
//!
//! Invariant: unsaved edits are never replaced by a newer version, and become a draft when the page is left.

use ballast_model::Kind;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::dialog::foot;
use super::rule_table::rule_table;
use super::state::FormState;
use super::{Content, Editor, Opened, Origin, Subject};
use crate::components::{Button, focus_first, is_focus_lost};
use crate::heed::heed;
use crate::i18n::words;
use crate::index::reference;
use crate::parts::{Later, Piece, Tool};

words! {
    /// Labels around the table.
    Words {
        discard: "Discard", "放弃";
        draft: "Draft, not applied yet", "草稿，尚未应用";
        rules: "Rules", "规则";
        unsaved: "Unsaved changes", "有未保存的更改";
    }
}

/// A card with the rules of a policy.
#[component]
pub(crate) fn PolicyRules(#[prop(into)] name: String) -> impl IntoView {
    let editor = Editor { is_inline: true, ..Editor::below(Editor::here().related.get_value()) };
    let (title, origin) = (String::new(), Origin::There(name.clone()));
    let opened = Opened { kind: Kind::Policy, title, origin, editor, created: None };
    let opened = StoredValue::new(opened);
    // If someone else deletes the policy, edits stay on the page, and saving them creates it again.
    let is_shown = Memo::new(move |_| {
        editor.live.index.with(|index| index.find(Kind::Policy, &name).is_some())
            || editor.form.get_value().is_some_and(FormState::is_changed)
    });
    view! {
        <Show when=move || is_shown.get()>
            <section class="card policy-rules" aria-labelledby="policy-rules">
                <h2 id="policy-rules" tabindex="-1">{Words::chosen().rules}</h2>
                <Later piece=Piece::Tool(Tool::Form(opened.get_value())) />
            </section>
        </Show>
    }
}

/// The table, and a bar to save it while it has changes.
#[component]
pub(super) fn InlineRules(editor: Editor, subject: Subject) -> impl IntoView {
    let words = Words::chosen();
    let name = subject.document["name"].as_str().unwrap_or_default().to_owned();
    let state = FormState::new(editor, Kind::Policy, subject);
    follow(state, name.clone());
    editor.form.set_value(Some(state));
    on_cleanup(move || {
        editor.form.try_set_value(None);
        let exists = || editor.live.index.with(|index| index.find(Kind::Policy, &name).is_some());
        if untrack(|| state.is_changed() && editor.may_write(Kind::Policy) && exists()) {
            state.store_draft(reference(Kind::Policy, &name));
        }
    });
    let is_unsaved = Memo::new(move |_| state.is_unsaved());
    Effect::new(move |was_unsaved: Option<bool>| {
        let is_unsaved = is_unsaved.get();
        if was_unsaved == Some(true) && !is_unsaved {
            // The button that had the focus goes away with the bar.
            request_animation_frame(|| {
                if is_focus_lost() {
                    focus_first("#policy-rules");
                }
            });
        }
        is_unsaved
    });
    let cancel = move || {
        view! {
            <strong>{move || if state.is_changed() { words.unsaved } else { words.draft }}</strong>
            <Button text=words.discard disabled=state.busy press=move || state.discard() />
        }
        .into_any()
    };
    view! {
        {rule_table(state)}
        <Show when=move || is_unsaved.get()>{foot(state, cancel())}</Show>
    }
}

/// Shows the latest version of the policy, or its draft, whenever there are no edits.
fn follow(state: FormState, name: String) {
    let editor = state.editor;
    let resource = reference(Kind::Policy, &name);
    let version = Memo::new(move |_| {
        let revision = editor
            .live
            .index
            .with(|index| index.find(Kind::Policy, &resource.name).map(|item| item.revision));
        let draft = editor.drafts.all().find(&resource).map(|draft| draft.document.clone());
        (revision, draft, state.is_changed())
    });
    let latest = StoredValue::new(0_u64);
    Effect::new(move |_| {
        heed(version);
        let request = latest.get_value() + 1;
        latest.set_value(request);
        // The form has only just been read, or has edits.
        if request == 1 || untrack(|| state.is_changed()) {
            return;
        }
        let origin = Origin::There(name.clone());
        spawn_local(async move {
            let content = editor.content(Kind::Policy, origin).await;
            // The page reports a policy that can't be read.
            if let Content::Ready(subject) = content
                && latest.try_get_value() == Some(request)
            {
                state.reset(subject);
            }
        });
    });
}
