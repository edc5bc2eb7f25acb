//! Draws a symbol.

use leptos::prelude::*;

use super::Symbol;

/// A symbol beside its words; screen readers skip it.
#[component]
pub(crate) fn Icon(symbol: Symbol) -> impl IntoView {
    view! {
        <svg class="icon" viewBox="0 0 16 16" aria-hidden="true" focusable="false">
            <path d=symbol.path() />
        </svg>
    }
}
