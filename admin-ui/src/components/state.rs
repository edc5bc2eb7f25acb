//! What stands where data would: still loading, nothing there, could not be read; and the frame of
//! tables.

use ballast_model::diagnostic::Severity;
use ballast_model::{Diagnostic, Problem};
use leptos::prelude::*;

use super::{Icon, Symbol};
use crate::format;
use crate::i18n::{self, Told, either, texts};
use crate::outlook::Outlook;

/// Data is on its way.
#[component]
pub(crate) fn Loading() -> impl IntoView {
    view! {
        <div class="loading" role="status">
            <span class="spinner" aria-hidden="true"></span>
            {texts().loading}
        </div>
    }
}

/// There is nothing yet; says what to do about it.
#[component]
pub(crate) fn Empty(
    symbol: Symbol,
    #[prop(into)] title: String,
    #[prop(optional, into)] hint: Option<String>,
    #[prop(optional)] children: Option<Children>,
) -> impl IntoView {
    view! {
        <div class="empty">
            <Icon symbol />
            <p class="empty-title">{title}</p>
            {hint.map(|hint| view! { <p class="quiet">{hint}</p> })}
            {children.map(|children| children())}
        </div>
    }
}

/// It did not work; says why.
#[component]
pub(crate) fn Failure(#[prop(into)] title: String, problem: Problem) -> impl IntoView {
    let told = i18n::told(&problem);
    let request = (!problem.request_id.is_empty())
        .then(|| view! { <p class="quiet small">{texts().request_id} " " <code>{problem.request_id}</code></p> });
    view! {
        <div class="notice bad" role="alert">
            <Icon symbol=Symbol::Warning />
            <div>
                <strong>{title}</strong>
                <Why told />
                {request}
            </div>
        </div>
    }
}

/// What a problem says.
#[component]
pub(crate) fn Why(told: Told) -> impl IntoView {
    let Told { text, foreign } = told;
    let foreign = (!foreign.is_empty()).then(|| view! { <span lang="en">{foreign}</span> });
    view! { <p>{text} " " {foreign}</p> }
}

/// Text from the cluster. It is translated if it is a message with a key, and otherwise marked as English.
#[component]
pub(crate) fn Foreign(#[prop(into)] text: ballast_model::Message) -> impl IntoView {
    let ballast_model::Message { text, key, .. } = text;
    match i18n::translated(key.as_deref()) {
        Some(text) => view! { <span>{with_code(&text)}</span> }.into_any(),
        None => view! { <span lang="en">{with_code(&text)}</span> }.into_any(),
    }
}

/// Shows what is between backticks as code.
fn with_code(text: &str) -> AnyView {
    if !text.matches('`').count().is_multiple_of(2) {
        return text.to_owned().into_any();
    }
    let part = |(i, part): (usize, &str)| match i % 2 {
        0 => part.to_owned().into_any(),
        _ => view! { <code>{part.to_owned()}</code> }.into_any(),
    };
    text.split('`').enumerate().map(part).collect_view().into_any()
}

/// A problem or a reason, in the language that was chosen where its code is known.
#[component]
pub(crate) fn Said(diagnostic: Diagnostic) -> impl IntoView {
    match (texts().diagnostic)(&diagnostic) {
        Some(text) => view! { <span>{with_code(&format::sentence(&text))}</span> }.into_any(),
        None => view! { <Foreign text=format::sentence(&diagnostic.message) /> }.into_any(),
    }
}

/// What a change would lead to, while there is something to say.
#[component]
pub(crate) fn Concerns(#[prop(into)] outlook: Signal<Outlook>) -> impl IntoView {
    let line = |diagnostic: Diagnostic| {
        let class = if diagnostic.severity == Severity::Critical { "bad" } else { "" };
        view! { <li class=class><Said diagnostic /></li> }
    };
    move || {
        let Outlook { concerns } = outlook.get();
        let class = if outlook.with(Outlook::is_grave) { "notice bad" } else { "notice warning" };
        (!concerns.is_empty()).then(|| {
            view! {
                <div class=class role="status">
                    <Icon symbol=Symbol::Warning />
                    <div>
                        <strong>{either("Impact of this change", "此更改的影响")}</strong>
                        <ul class="outlook">{concerns.into_iter().map(line).collect_view()}</ul>
                    </div>
                </div>
            }
        })
    }
}

/// A table in a frame that scrolls sideways where the window is narrow.
#[component]
pub(crate) fn Table(
    #[prop(into)] caption: String,
    /// The heads of its columns; an empty one is for actions.
    heads: Vec<(&'static str, &'static str)>,
    children: Children,
) -> impl IntoView {
    let heads = heads.into_iter().map(|(text, class)| {
        if text.is_empty() {
            view! { <td class=class></td> }.into_any()
        } else {
            view! { <th scope="col" class=class>{text}</th> }.into_any()
        }
    });
    let heads = heads.collect_view();
    let label = caption.clone();
    view! {
        <div class="table-frame" role="group" aria-label=label tabindex="0">
            <table>
                <caption class="visually-hidden">{caption}</caption>
                <thead>
                    <tr>{heads}</tr>
                </thead>
                <tbody>{children()}</tbody>
            </table>
        </div>
    }
}
