//! The Settings tab: a long form as a page with sections.
//!
//! Invariant: unsaved edits become a draft when the tab is left.

use ballast_model::Kind;
use leptos::prelude::*;
use leptos_router::hooks::use_query_map;

use super::conflicts::conflict_dialog;
use super::dialog::{foot, save_by_key};
use super::fields::{Place, below, one};
use super::policy::follow;
use super::rule_form::{FILTERS, filter_group};
use super::state::FormState;
use super::{Editor, FormRequest, Origin, Subject};
use crate::components::{Button, Help, focus_first};
use crate::forms::ENVELOPE;
use crate::forms::sections::{self, Section, Setting};
use crate::i18n::tr;
use crate::index::reference;
use crate::parts::{Deferred, LazyView, Tool};

/// The tab's content.
pub(crate) fn settings_tab(kind: Kind, name: String) -> AnyView {
    let editor = Editor { is_inline: true, ..Editor::below(Editor::here().related.get_value()) };
    let opened = FormRequest::new(editor, kind, String::new(), Origin::There(name));
    view! { <Deferred piece=LazyView::Tool(Tool::Form(opened)) /> }.into_any()
}

/// The sections, an index of them, and a bar to save while there are changes.
#[component]
pub(super) fn InlineSettings(editor: Editor, kind: Kind, subject: Subject) -> impl IntoView {
    let name = subject.document["name"].as_str().unwrap_or_default().to_owned();
    let state = FormState::new(editor, kind, subject);
    follow(state, name.clone());
    let resource = reference(kind, &name);
    let discarded = StoredValue::new(resource.clone());
    on_cleanup(move || {
        let exists = || editor.live.index.with(|index| index.find(kind, &name).is_some());
        if untrack(|| state.is_changed() && exists()) {
            state.store_draft(resource);
        }
    });
    if let Some(id) = use_query_map().with_untracked(|query| query.get("section")) {
        request_animation_frame(move || show(&id));
    }
    let all = sections::with_settings(state.forms, kind);
    let (links, cards): (Vec<_>, Vec<_>) =
        all.into_iter().map(|(section, settings)| card(state, section, settings)).unzip();
    let whole = Signal::stored(String::new());
    let general = state.forms.fields(ENVELOPE).iter().filter(|field| field.name != "name");
    let general = general
        .map(|field| one(Place { state, at: below(whole, field), field, is_bare: false }, whole));
    let is_unsaved = Memo::new(move |_| state.is_unsaved());
    let cancel = move || {
        let title = move || {
            if state.is_changed() { tr!("Unsaved changes") } else { tr!("Draft, not applied yet") }
        };
        view! {
            <strong>{title}</strong>
            <Button text=tr!("Discard") disabled=state.busy press=move || state.discard(discarded.get_value()) />
        }
        .into_any()
    };
    view! {
        <div class="settings-page" on:keydown=move |event| save_by_key(state, &event)>
            <nav class="settings-index" aria-label=tr!("Sections")>{links}</nav>
            <div class="settings-sections">
                {cards}
                <section class="card stack" aria-labelledby="settings-general">
                    <h2 id="settings-general">{tr!("Description and labels")}</h2>
                    <div class="fields">{general.collect_view()}</div>
                </section>
                <Show when=move || is_unsaved.get()>{foot(state, cancel())}</Show>
            </div>
        </div>
        {(kind == Kind::Site).then(|| conflict_dialog(state))}
    }
}

/// A section's link in the index, and its card. Both are hidden while none of its fields applies.
fn card(state: FormState, section: Section, settings: Vec<Setting<'static>>) -> (AnyView, AnyView) {
    let Section { id, title, hint, manual, .. } = section;
    let applies = move |setting: &Setting<'static>| {
        state.document.with(|it| setting.within.unwrap_or(setting.field).applies(&it["spec"]))
    };
    let all = settings.clone();
    let is_hidden = Memo::new(move |_| !all.iter().any(applies));
    let control = move |setting: Setting<'static>| {
        let parent = setting.within.map_or("/spec".to_owned(), |it| format!("/spec/{}", it.name));
        let (parent, field) = (Signal::stored(parent), setting.field);
        let place = Place { state, at: below(parent, field), field, is_bare: false };
        let is_shown = Memo::new(move |_| applies(&setting));
        let draw =
            move || if field.name == FILTERS { filter_group(place) } else { one(place, parent) };
        view! { <Show when=move || is_shown.get()>{draw()}</Show> }
    };
    let heading = format!("settings-{id}");
    let link = view! {
        <button type="button" class="tab" hidden=is_hidden on:click=move |_| show(id)>{title}</button>
    };
    let card = view! {
        <section class="card stack" aria-labelledby=heading.clone() hidden=is_hidden>
            <div>
                <div class="with-help">
                    <h2 id=heading.clone() tabindex="-1">{title}</h2>
                    <Help part=manual.to_owned() about=title />
                </div>
                <p class="hint">{hint}</p>
            </div>
            <div class="fields">{settings.into_iter().map(control).collect_view()}</div>
        </section>
    };
    (link.into_any(), card.into_any())
}

/// Scrolls a section to the top, and moves the focus there.
fn show(id: &str) {
    if let Some(heading) = document().get_element_by_id(&format!("settings-{id}")) {
        focus_first(&format!("#settings-{id}"));
        heading.scroll_into_view();
    }
}
