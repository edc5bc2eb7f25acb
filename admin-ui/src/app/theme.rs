//! The theme switch: system, light or dark.
//!
//! The choice is the root element's `data-theme`, which `boot.js` restores from local storage.

use leptos::prelude::*;

use crate::components::{Icon, Symbol};
use crate::i18n::tr;

const ATTRIBUTE: &str = "data-theme";
const STORAGE_KEY: &str = "ballast.theme";
const SYSTEM: &str = "system";

/// One button per theme.
#[component]
pub(super) fn ThemeSwitch() -> impl IntoView {
    let current = document().document_element().and_then(|root| root.get_attribute(ATTRIBUTE));
    let current = RwSignal::new(current.unwrap_or_else(|| SYSTEM.to_owned()));
    let themes = [
        (SYSTEM, Symbol::ThemeSystem, tr!("System theme")),
        ("light", Symbol::ThemeLight, tr!("Light theme")),
        ("dark", Symbol::ThemeDark, tr!("Dark theme")),
    ];
    let button = move |(theme, symbol, text): (&'static str, Symbol, &'static str)| {
        let is_pressed = move || if current.with(|it| it == theme) { "true" } else { "false" };
        let press = move |_| {
            apply(theme);
            current.set(theme.to_owned());
        };
        view! {
            <button type="button" class="tab" title=text aria-label=text aria-pressed=is_pressed on:click=press>
                <Icon symbol />
            </button>
        }
    };
    view! { <div class="themes">{themes.into_iter().map(button).collect_view()}</div> }
}

fn apply(theme: &str) {
    if let Some(root) = document().document_element() {
        // Fails only for invalid attribute names.
        let _ = root.set_attribute(ATTRIBUTE, theme);
    }
    if let Ok(Some(storage)) = window().local_storage() {
        // Without storage, the choice lasts until the page is reloaded.
        let _ = storage.set_item(STORAGE_KEY, theme);
    }
}
