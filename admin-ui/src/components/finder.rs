//! A search box, which the `/` key focuses.

use leptos::html;
use leptos::prelude::*;
use web_sys::Element;

use super::{Icon, Symbol};
use crate::i18n::tr;

/// The search input and the number of matches.
#[component]
pub(crate) fn Finder(
    text: RwSignal<String>,
    /// The placeholder, which says what is searched.
    hint: &'static str,
    #[prop(into)] count: Signal<String>,
) -> impl IntoView {
    let input = NodeRef::<html::Input>::new();
    let listening = window_event_listener(leptos::ev::keydown, move |event| {
        let is_typing =
            event_target::<Element>(&event).matches("input, select, textarea, dialog *");
        if event.key() == "/" && !is_typing.unwrap_or(true) {
            event.prevent_default();
            if let Some(input) = input.get_untracked() {
                // Fails only for elements that are not focusable, and an input is.
                let _ = input.focus();
            }
        }
    });
    on_cleanup(move || listening.remove());
    view! {
        <div class="finder" role="search">
            <Icon symbol=Symbol::Search />
            <input
                node_ref=input
                type="search"
                aria-label=tr!("Search")
                placeholder=hint
                autocomplete="off"
                spellcheck="false"
                bind:value=text
            />
            <span class="quiet small" role="status">
                {count}
            </span>
        </div>
    }
}
