//! An on/off switch for a setting that takes effect at once.

use leptos::prelude::*;

/// A switch. It moves only when `is_on` does, so it always shows what is stored.
#[component]
pub(crate) fn Switch(
    /// Its name for screen readers.
    #[prop(into)]
    label: String,
    #[prop(into)] is_on: Signal<bool>,
    #[prop(into)] disabled: Signal<bool>,
    /// Receives the wanted state.
    #[prop(into)]
    set: Callback<bool>,
) -> impl IntoView {
    view! {
        <button
            type="button"
            class="on-off"
            role="switch"
            aria-label=label
            aria-checked=move || if is_on.get() { "true" } else { "false" }
            disabled=disabled
            on:click=move |_| set.run(!is_on.get_untracked())
        ></button>
    }
}
