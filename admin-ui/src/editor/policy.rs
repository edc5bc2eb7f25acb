//! The rule table on a policy's page. Edits are collected and then saved as one change.
//!
//! Invariant: a newer version never replaces unsaved edits, an open rule or a rule that is being dragged. Unsaved edits
//! become a draft when the page is left or the policy is opened in the editor.

use ballast_model::{Kind, ResourceRef};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::conflicts::conflict_dialog;
use super::dialog::{foot, save_by_key};
use super::rule_table::rule_table;
use super::state::FormState;
use super::{Content, Editor, FormRequest, Origin, Subject};
use crate::components::{Button, focus_first, is_focus_lost};
use crate::facts::listed;
use crate::forms::rules;
use crate::forms::rules::changes::{Changes, origins};
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::parts::{Deferred, LazyView, Tool};
use crate::subscribe::subscribe;

/// A card with the rules of a policy.
#[component]
pub(crate) fn PolicyRules(#[prop(into)] name: String) -> impl IntoView {
    let editor = Editor { is_inline: true, ..Editor::below(Editor::here().related.get_value()) };
    let (title, origin) = (String::new(), Origin::There(name.clone()));
    let opened = FormRequest::new(editor, Kind::Policy, title, origin);
    let opened = StoredValue::new(opened);
    // If someone else deletes the policy, edits stay on the page, and saving them creates it again.
    let is_shown = Memo::new(move |_| {
        editor.live.index.with(|index| index.find(Kind::Policy, &name).is_some())
            || editor.form.get_value().is_some_and(FormState::is_changed)
    });
    view! {
        <Show when=move || is_shown.get()>
            <section class="card policy-rules" aria-labelledby="policy-rules">
                <h2 id="policy-rules" tabindex="-1">{tr!("Rules")}</h2>
                <Deferred piece=LazyView::Tool(Tool::Form(opened.get_value())) />
            </section>
        </Show>
    }
}

/// The table, and a bar to save it while it has changes.
#[component]
pub(super) fn InlineRules(editor: Editor, subject: Subject) -> impl IntoView {
    let name = subject.document["name"].as_str().unwrap_or_default().to_owned();
    let state = FormState::new(editor, Kind::Policy, subject);
    follow(state, name.clone());
    editor.form.set_value(Some(state));
    let resource = StoredValue::new(reference(Kind::Policy, &name));
    Editor::here().before_edit.set_value(Some(Callback::new(move |opened: ResourceRef| {
        if opened != resource.get_value() {
            return;
        }
        match untrack(|| state.is_changed()) {
            true => state.hand_over(opened),
            false => state.close_rule(),
        }
    })));
    let keys = window_event_listener(leptos::ev::keydown, move |event| {
        let finds = |selector: &str| document().query_selector(selector).ok().flatten().is_some();
        if (event.ctrl_key() || event.meta_key()) && !finds("dialog[open], [hidden] .policy-rules")
        {
            save_by_key(state, &event);
        }
    });
    let is_outdated = Memo::new(move |_| {
        let stored = editor.live.index.with(|index| {
            index.find(Kind::Policy, &resource.read_value().name).map(|item| item.revision)
        });
        state.open_rule.get().is_some() && stored > state.revision.get() && !state.is_unsaved()
    });
    on_cleanup(move || {
        keys.remove();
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
    let changes = Memo::new(move |_| {
        Changes::new(rules::of(&state.base.read()), rules::of(&state.document.read()))
    });
    let deleted = move || {
        let names = Some(changes.get().deleted).filter(|names| !names.is_empty())?;
        let names = listed(names.into_iter());
        Some(view! { <span class="small">{say!("Deleted: {names}", names)}</span> })
    };
    let cancel = move || {
        let cannot_undo = Signal::derive(move || state.busy.get() || !state.can_undo());
        let undo = move || {
            state.undo();
        };
        view! {
            <strong>{move || if state.is_changed() { tr!("Unsaved changes") } else { tr!("Draft, not applied yet") }} {deleted}</strong>
            <Button text=tr!("Undo edit") disabled=cannot_undo press=undo />
            <Button text=tr!("Discard") disabled=state.busy press=move || state.discard(resource.get_value()) />
        }
        .into_any()
    };
    view! {
        {rule_table(state)}
        <p class="hint" role="status">{move || is_outdated.get().then_some(tr!("Someone else has changed this policy. Close the rule to see their changes."))}</p>
        <Show when=move || is_unsaved.get()>{foot(state, cancel())}</Show>
        {conflict_dialog(state)}
    }
}

/// Shows the latest version of the resource, or its draft, unless the user is working on it.
pub(super) fn follow(state: FormState, name: String) {
    let editor = state.editor;
    let resource = reference(state.kind, &name);
    let is_in_use =
        move || state.is_changed() || state.open_rule.get().is_some() || state.drag.get().is_some();
    let version = Memo::new(move |_| {
        let revision = editor
            .live
            .index
            .with(|index| index.find(state.kind, &resource.name).map(|item| item.revision));
        let draft = editor.drafts.all().find(&resource).map(|draft| draft.document.clone());
        (revision, draft, is_in_use())
    });
    let latest = StoredValue::new(0_u64);
    Effect::new(move |_| {
        subscribe(version);
        let request = latest.get_value() + 1;
        latest.set_value(request);
        // The form has only just been read, or is in use.
        if request == 1 || untrack(is_in_use) {
            return;
        }
        let origin = Origin::There(name.clone());
        spawn_local(async move {
            let content = editor.content(state.kind, origin).await;
            // The page reports a policy that can't be read.
            if let Content::Ready(subject) = content
                && latest.try_get_value() == Some(request)
                && !untrack(is_in_use)
                && !state.shows(&subject)
            {
                keep_focus(state, &subject);
                state.reset(subject);
            }
        });
    });
}

/// Moves the focus along with its rule, so that the next key does not act on the rule that takes its row.
fn keep_focus(state: FormState, next: &Subject) {
    let row = document().query_selector(".policy-rules [data-rule]:focus-within").ok().flatten();
    let Some(row) = row else { return };
    let from = row.get_attribute("data-rule").and_then(|at| at.parse::<usize>().ok());
    let origins = origins(rules::of(&state.document.read_untracked()), rules::of(&next.document));
    let to = origins.iter().position(|origin| *origin == from);
    if to == from {
        return;
    }
    let is_on_handle = row.query_selector(".rule-handle:focus").ok().flatten().is_some();
    let control = if is_on_handle { ".rule-handle" } else { ".rule-name button" };
    focus_first("#policy-rules");
    if let Some(to) = to {
        let selector = format!(".policy-rules [data-rule='{to}'] {control}");
        request_animation_frame(move || focus_first(&selector));
    }
}
