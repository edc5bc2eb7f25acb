//! What stands where data would: still loading, nothing there, could not be read; and the frame of
//! tables.

use ballast_model::diagnostic::Severity;
use ballast_model::{Diagnostic, Kind, Message, Problem};
use leptos::prelude::*;
use leptos_router::components::A;

use super::{Help, Icon, Symbol};
use crate::format;
use crate::i18n::{self, Told, say, tr};
use crate::impact::{Impact, reworded};
use crate::kind;
use crate::live::Live;
use crate::problem_groups::monitor_of;

/// Data is on its way.
#[component]
pub(crate) fn Loading() -> impl IntoView {
    view! {
        <div class="loading" role="status">
            <span class="spinner" aria-hidden="true"></span>
            {tr!("Loading…")}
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
    // Errors that the console finds itself have no status.
    let help = (problem.status != 0).then(|| {
        view! { <Help part=format!("errors#{}", problem.code) about=tr!("this error") /> }
    });
    let request = (!problem.request_id.is_empty())
        .then(|| view! { <p class="quiet small">{tr!("Request ID")} " " <code>{problem.request_id}</code></p> });
    view! {
        <div class="notice bad" role="alert">
            <Icon symbol=Symbol::Warning />
            <div>
                <strong>{title}</strong>
                <Why told />
                {request}
            </div>
            {help}
        </div>
    }
}

/// Why a page has no content.
#[component]
pub(crate) fn PageFailure(problem: Problem) -> impl IntoView {
    let title = match problem.status {
        0 => tr!("Could not reach the cluster"),
        _ => tr!("Could not load this page"),
    };
    view! { <Failure title problem /> }
}

/// What a problem says.
#[component]
pub(crate) fn Why(told: Told) -> impl IntoView {
    let Told { text, foreign } = told;
    let foreign = (!foreign.is_empty()).then(|| view! { <span lang="en">{foreign}</span> });
    view! { <p>{with_code(&text)} " " {foreign}</p> }
}

/// Text from the cluster. It is translated if it is a message with a key, and otherwise marked as English.
#[component]
pub(crate) fn Foreign(#[prop(into)] text: Message) -> impl IntoView {
    let Message { text, key, .. } = text;
    match i18n::translated(key.as_deref()) {
        Some(text) => view! { <span>{with_code(&text)}</span> }.into_any(),
        None => view! { <span lang="en">{with_code(&text)}</span> }.into_any(),
    }
}

/// Shows what is between backticks as code.
pub(super) fn with_code(text: &str) -> AnyView {
    if !text.matches('`').count().is_multiple_of(2) {
        return text.to_owned().into_any();
    }
    let part = |(i, part): (usize, &str)| match i % 2 {
        0 => part.to_owned().into_any(),
        _ => view! { <code>{part.to_owned()}</code> }.into_any(),
    };
    text.split('`').enumerate().map(part).collect_view().into_any()
}

/// An explanation that the API has only in English. Other languages show it on request.
#[component]
pub(crate) fn EnglishDetail(text: String) -> impl IntoView {
    let text = view! { <p class="small"><Foreign text=format::sentence(&text) /></p> };
    if i18n::is_english() {
        return text.into_any();
    }
    let summary = tr!("Details (in English)");
    view! { <details><summary class="small">{summary}</summary>{text}</details> }.into_any()
}

/// A status problem or a reason, translated if its code is known. A failed health check links to its monitor.
#[component]
pub(crate) fn Said(diagnostic: Diagnostic) -> impl IntoView {
    let link = monitor_of(&diagnostic).map(monitor_link);
    let text = match i18n::diagnostic(&diagnostic) {
        Some(text) => view! { <span>{with_code(&format::sentence(&text))}</span> }.into_any(),
        None => view! { <Foreign text=format::sentence(&diagnostic.message) /> }.into_any(),
    };
    view! { {text} {link} }
}

/// The link that follows a failed check. A scoped account may see a pool without seeing its monitors.
pub(super) fn monitor_link(name: &str) -> AnyView {
    let (live, monitor) = (Live::here(), name.to_owned());
    let is_visible =
        Memo::new(move |_| live.index.with(|index| index.find(Kind::Monitor, &monitor).is_some()));
    let href = kind::path(Kind::Monitor, name);
    let label = say!("View monitor {name}", name);
    let link = move || {
        let (href, label) = (href.clone(), label.clone());
        is_visible.get().then(|| {
            view! {
                " "
                <A href attr:class="monitor-link" attr:aria-label=label>
                    {tr!("View monitor")}
                </A>
            }
        })
    };
    link.into_any()
}

/// What a change would lead to, while there is something to say.
#[component]
pub(crate) fn Concerns(#[prop(into)] impact: Signal<Impact>) -> impl IntoView {
    let line = |diagnostic: Diagnostic| {
        let class = if diagnostic.severity == Severity::Critical { "bad" } else { "" };
        let text = match reworded(&diagnostic) {
            Some(text) => text.into_any(),
            None => view! { <Said diagnostic /> }.into_any(),
        };
        view! { <li class=class>{text}</li> }
    };
    move || {
        let Impact { concerns, earlier } = impact.get();
        let class = if impact.with(Impact::is_grave) { "notice bad" } else { "notice warning" };
        let earlier = (!earlier.is_empty()).then(|| {
            view! {
                <details class="earlier-warnings">
                    <summary>{say!("Warnings that this change does not cause: {count}", count = earlier.len())}</summary>
                    <ul class="outlook">{earlier.into_iter().map(line).collect_view()}</ul>
                </details>
            }
        });
        let concerns = (!concerns.is_empty()).then(|| {
            view! {
                <div class=class role="status">
                    <Icon symbol=Symbol::Warning />
                    <div>
                        <strong>{tr!("Impact of this change")}</strong>
                        <ul class="outlook">{concerns.into_iter().map(line).collect_view()}</ul>
                    </div>
                </div>
            }
        });
        view! { {concerns} {earlier} }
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
