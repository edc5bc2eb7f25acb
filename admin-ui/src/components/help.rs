//! A link to a part of the manual.

use leptos::prelude::*;

use super::{Icon, Symbol};
use crate::i18n::{say, tr};
use crate::manual;

/// A question mark that opens the manual in a new tab, so that no input is lost.
#[component]
pub(crate) fn Help(
    /// `page` or `page#anchor`.
    #[prop(into)]
    part: Signal<String>,
    /// What it explains. Without this, it is the link for the whole page, and has a visible text.
    #[prop(optional, into)]
    about: Option<String>,
) -> impl IntoView {
    let text = about.is_none().then(|| view! { <span>{tr!("Manual" @ "help")}</span> });
    let label = about.map(|about| say!("Read about {about} in the manual", about));
    view! {
        <a
            class="help"
            href=move || manual::url(&part.read())
            target="_blank"
            rel="help"
            aria-label=label.clone()
            title=label
        >
            <Icon symbol=Symbol::Help />
            {text}
        </a>
    }
}
