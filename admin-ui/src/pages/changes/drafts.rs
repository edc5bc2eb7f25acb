//! Drafts: edits of several resources that are collected across pages and applied together.

use std::sync::Arc;

use ballast_model::ResourceRef;
use leptos::prelude::*;

use crate::components::{Badge, Button, Icon, Look, Symbol, Toasts, Tone, symbol_of};
use crate::drafts::Drafts;
use crate::editor::Editor;
use crate::i18n::{say, tr};
use crate::kind;
use crate::live::Live;
use crate::writing::BulkChange;

/// The card that lists the drafts. Hidden if there are none.
#[component]
pub(super) fn DraftsCard(wanted: RwSignal<Option<BulkChange>>) -> impl IntoView {
    let drafts = Drafts::here();
    let count = Memo::new(move |_| drafts.count());
    let rows = move || {
        let all = drafts.all();
        let rows: Vec<_> = all.iter().map(|(it, drafted)| (it.clone(), drafted.revision)).collect();
        rows
    };
    let row = move |(resource, revision): (ResourceRef, Option<u64>)| {
        view! { <DraftRow resource revision /> }
    };
    view! {
        <Show when=move || { count.get() > 0 }>
            <section class="card" aria-labelledby="drafts-head">
                <div class="card-head">
                    <h2 id="drafts-head">{tr!("Drafts")}</h2>
                    <Button
                        look=Look::Primary
                        text=tr!("Review and apply…")
                        press=move || wanted.set(Some(BulkChange::Drafts))
                    />
                </div>
                <p class="quiet small">{tr!("Drafts take effect only when you apply them. Until then, they are kept in this browser tab, and are lost if you reload or close it, or sign out.")}</p>
                <ul class="lines">
                    <For each=rows key=Clone::clone children=row />
                </ul>
            </section>
        </Show>
    }
}

#[component]
fn DraftRow(resource: ResourceRef, revision: Option<u64>) -> impl IntoView {
    let (live, editor) = (Live::here(), Editor::here());
    let (drafts, toasts) = (Drafts::here(), Toasts::here());
    let title = kind::title(resource.kind, &resource.name);
    let (symbol, kind) = (symbol_of(resource.kind), kind::one(resource.kind));
    let name = resource.name.clone();
    let (tone, mark, text) = match revision {
        Some(_) => (Tone::Accent, Symbol::Edit, tr!("Changed")),
        None => (Tone::Good, Symbol::Add, tr!("New")),
    };
    let resource = StoredValue::new(resource);
    let is_behind = move || {
        let now = live.index.with(|index| {
            let resource = resource.read_value();
            index.find(resource.kind, &resource.name).map(|item| item.revision)
        });
        revision.is_some() && now != revision
    };
    let edit = move || {
        let resource = resource.get_value();
        editor.edit(resource.kind, &resource.name);
    };
    let labels = [
        crate::format::spaced(&say!("Edit {title}", title)),
        crate::format::spaced(&say!("Discard draft of {title}", title)),
    ];
    let [edit_label, discard_label] = labels;
    view! {
        <li>
            <div class="line-head">
                <Badge tone symbol=mark text />
                <Icon symbol />
                <span class="quiet">{kind}</span>
                <strong>{name}</strong>
                <span class="spacer"></span>
                <Button symbol=Symbol::Edit text=tr!("Edit") label=edit_label press=edit />
                <Button
                    symbol=Symbol::Remove
                    text=tr!("Discard")
                    label=discard_label
                    press=move || discard(drafts, toasts, resource.get_value())
                />
            </div>
            <Show when=is_behind>
                <p class="quiet small">{tr!("Also changed by someone else; the changes will be merged")}</p>
            </Show>
        </li>
    }
}

/// Discards a draft, and shows a toast that can undo this.
fn discard(drafts: Drafts, toasts: Toasts, resource: ResourceRef) {
    let Some(drafted) = drafts.remove(&resource) else { return };
    let title = kind::title(resource.kind, &resource.name);
    let title = crate::format::spaced(&say!("Draft of {title} discarded", title));
    let undo = move || drafts.put(resource.clone(), None, drafted.clone());
    toasts.undoable(title, &[], Arc::new(undo));
}
