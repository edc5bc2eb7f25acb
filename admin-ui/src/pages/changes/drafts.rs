//! Drafts: edits of several resources that are collected across pages and applied together.

use std::sync::Arc;

use ballast_model::ResourceRef;
use leptos::prelude::*;

use crate::components::{Badge, Button, Icon, Look, Symbol, Toasts, Tone, symbol_of};
use crate::drafts::Drafts;
use crate::editor::Editor;
use crate::i18n::{say, texts, words};
use crate::kind;
use crate::live::Live;
use crate::writing::BulkChange;

words! {
    /// UI strings of the card.
    Words {
        changed: "Changed", "已更改";
        changed_since: "Also changed by someone else; the changes will be merged", "他人也做了更改，双方的更改将被合并";
        discard: "Discard", "放弃";
        hint: "Drafts take effect only when you apply them. Until then, they are kept in this browser tab, and are lost if you reload or close it, or sign out.", "草稿应用后才会生效。在此之前，草稿保存在此浏览器标签页中，刷新、关闭标签页或退出登录后将丢失。";
        make: "Review and apply…", "查看并应用…";
        new: "New", "新建";
        title: "Drafts", "草稿";
    }
}

/// The card that lists the drafts. Hidden if there are none.
#[component]
pub(super) fn DraftsCard(wanted: RwSignal<Option<BulkChange>>) -> impl IntoView {
    let (words, drafts) = (Words::chosen(), Drafts::here());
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
                    <h2 id="drafts-head">{words.title}</h2>
                    <Button
                        look=Look::Primary
                        text=words.make
                        press=move || wanted.set(Some(BulkChange::Drafts))
                    />
                </div>
                <p class="quiet small">{words.hint}</p>
                <ul class="lines">
                    <For each=rows key=Clone::clone children=row />
                </ul>
            </section>
        </Show>
    }
}

#[component]
fn DraftRow(resource: ResourceRef, revision: Option<u64>) -> impl IntoView {
    let (words, live, editor) = (Words::chosen(), Live::here(), Editor::here());
    let (drafts, toasts) = (Drafts::here(), Toasts::here());
    let title = kind::title(resource.kind, &resource.name);
    let (symbol, kind) = (symbol_of(resource.kind), kind::one(resource.kind));
    let name = resource.name.clone();
    let (tone, mark, text) = match revision {
        Some(_) => (Tone::Accent, Symbol::Edit, words.changed),
        None => (Tone::Good, Symbol::Add, words.new),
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
        crate::format::spaced(&say!("Edit {title}", "编辑{title}")),
        crate::format::spaced(&say!("Discard draft of {title}", "放弃{title}的草稿")),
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
                <Button symbol=Symbol::Edit text=texts().edit label=edit_label press=edit />
                <Button
                    symbol=Symbol::Remove
                    text=words.discard
                    label=discard_label
                    press=move || discard(drafts, toasts, resource.get_value())
                />
            </div>
            <Show when=is_behind>
                <p class="quiet small">{words.changed_since}</p>
            </Show>
        </li>
    }
}

/// Discards a draft, and shows a toast that can undo this.
fn discard(drafts: Drafts, toasts: Toasts, resource: ResourceRef) {
    let Some(drafted) = drafts.remove(&resource) else { return };
    let title = kind::title(resource.kind, &resource.name);
    let title = crate::format::spaced(&say!("Draft of {title} discarded", "{title}的草稿已放弃"));
    let undo = move || drafts.put(resource.clone(), None, drafted.clone());
    toasts.undoable(title, &[], Arc::new(undo));
}
