//! Links to resources, the references between them, and code snippets for other tools.

use ballast_model::{Kind, ResourceRef};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;
use serde_json::Value;
use wasm_bindgen_futures::JsFuture;

use super::{Button, Icon, Symbol, symbol_of};
use crate::i18n::{say, tr};
use crate::kind;
use crate::live::Live;
use crate::snippets::{self, Form};

/// Maximum number of links in one list.
const LINK_MAX_COUNT: usize = 50;

/// A link to a resource's page.
#[component]
pub(crate) fn ObjectLink(resource: ResourceRef) -> impl IntoView {
    let ResourceRef { kind, name } = resource;
    let href = kind::path(kind, &name);
    view! {
        <A href attr:class="object">
            <Icon symbol=symbol_of(kind) />
            <span class="visually-hidden kind">{kind::one(kind)} " "</span>
            {name}
        </A>
    }
}

/// Links to the resources that reference this one.
#[component]
pub(crate) fn UsedBy(kind: Kind, #[prop(into)] name: String) -> impl IntoView {
    let live = Live::here();
    let users = Memo::new(move |_| live.index.with(|index| index.used_by(kind, &name)));
    move || links(users.get())
}

/// Links to the resources that this one references, or `only` to those of one kind.
#[component]
pub(crate) fn Uses(
    kind: Kind,
    #[prop(into)] name: String,
    #[prop(optional)] only: Option<Kind>,
) -> impl IntoView {
    let live = Live::here();
    let used = Memo::new(move |_| {
        live.index.with(|index| index.find(kind, &name).map(|it| it.uses.clone()))
    });
    move || {
        links(
            used.get()
                .into_iter()
                .flatten()
                .filter(|it| only.is_none_or(|only| it.kind == only))
                .collect(),
        )
    }
}

fn links(resources: Vec<ResourceRef>) -> AnyView {
    if resources.is_empty() {
        return view! { <span class="quiet">{tr!("none")}</span> }.into_any();
    }
    let link = |resource: ResourceRef| view! { <li><ObjectLink resource /></li> };
    let more = resources.len().saturating_sub(LINK_MAX_COUNT);
    let more = (more > 0).then(|| {
        let more = say!("and {more} more", more);
        view! { <li class="quiet">{more}</li> }
    });
    let links = resources.into_iter().take(LINK_MAX_COUNT).map(link).collect_view();
    view! { <ul class="objects">{links} {more}</ul> }.into_any()
}

/// A block of text with a button that copies it to the clipboard.
#[component]
pub(crate) fn Copyable(#[prop(into)] text: Signal<String>) -> impl IntoView {
    let said = RwSignal::new("");
    let press = move || {
        let copying = window().navigator().clipboard().write_text(&text.get_untracked());
        spawn_local(async move {
            let is_copied = JsFuture::from(copying).await.is_ok();
            said.try_set(if is_copied {
                tr!("Copied")
            } else {
                tr!("The browser blocked clipboard access")
            });
        });
    };
    // Clear the "Copied" status when the text changes.
    Effect::new(move |_| {
        text.track();
        said.set("");
    });
    view! {
        <div class="copyable">
            <pre tabindex="0">{text}</pre>
            <div class="button-row">
                <span class="quiet small" role="status">
                    {said}
                </span>
                <Button symbol=Symbol::Copy text=tr!("Copy") press />
            </div>
        </div>
    }
}

/// Shows a resource as a configuration file, and as the commands that apply it.
#[component]
pub(crate) fn Snippets(kind: Kind, #[prop(into)] document: Signal<Value>) -> impl IntoView {
    let chosen = RwSignal::new(Form::Yaml);
    let origin = window().location().origin().unwrap_or_default();
    let text =
        Memo::new(move |_| document.with(|it| snippets::text(chosen.get(), kind, it, &origin)));
    let tabs = Form::ALL.map(|form| {
        let is_chosen = move || if chosen.get() == form { "true" } else { "false" };
        view! {
            <button
                type="button"
                class="tab"
                aria-pressed=is_chosen
                on:click=move |_| chosen.set(form)
            >
                {form.name()}
            </button>
        }
    });
    view! {
        <section class="card" aria-label=tr!("View as code")>
            <div class="card-head">
                <h2>{tr!("View as code")}</h2>
                <div class="tabs">{tabs.collect_view()}</div>
            </div>
            <Copyable text />
        </section>
    }
}
