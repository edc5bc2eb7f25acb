//! Labelled inputs, each with its hint and its faults beside it.

use std::sync::atomic::{AtomicUsize, Ordering};

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use web_sys::HtmlElement;

use super::{Icon, Symbol};

/// A label over an input, with a hint and the faults under it.
#[component]
pub(crate) fn Labelled(
    #[prop(into)] label: String,
    #[prop(into)] id: String,
    /// The label is for screen readers only: a column's head says it already.
    #[prop(optional)]
    bare: bool,
    hint: Option<String>,
    error: Signal<Option<String>>,
    children: Children,
) -> impl IntoView {
    let (hint_id, error_id) = (format!("{id}-hint"), format!("{id}-error"));
    let hint = hint.filter(|hint| !hint.is_empty()).map(|hint| {
        view! {
            <p class="hint" id=hint_id>
                {hint}
            </p>
        }
    });
    view! {
        <div class="field" class:faulty=move || error.get().is_some()>
            <label for=id class:visually-hidden=bare>
                {label}
            </label>
            {children()}
            {hint}
            <Fault id=error_id error />
        </div>
    }
}

/// What is wrong, while something is.
#[component]
pub(crate) fn Fault(
    #[prop(into)] id: String,
    error: Signal<Option<String>>,
    /// It is about several inputs, or none: the user is brought to the text itself.
    #[prop(optional)]
    takes_focus: bool,
) -> impl IntoView {
    move || {
        let text = error.get()?;
        Some(view! {
            <p class="fault" id=id.clone() tabindex=takes_focus.then_some("-1")>
                <Icon symbol=Symbol::Warning />
                {text}
            </p>
        })
    }
}

/// A line of text.
#[component]
pub(crate) fn TextField(
    #[prop(into)] label: String,
    value: RwSignal<String>,
    #[prop(default = "text")] kind: &'static str,
    #[prop(default = "off")] autocomplete: &'static str,
    #[prop(optional)] bare: bool,
    #[prop(optional)] required: bool,
    #[prop(optional)] focus: bool,
    #[prop(optional)] numeric: bool,
    #[prop(optional)] readonly: bool,
    #[prop(optional, into)] placeholder: Option<String>,
    #[prop(optional, into)] hint: Option<String>,
    #[prop(optional, into)] error: Signal<Option<String>>,
) -> impl IntoView {
    let id = fresh_id();
    let error_id = format!("{id}-error");
    let input = NodeRef::<leptos::html::Input>::new();
    if focus {
        Effect::new(move |_| {
            if let Some(input) = input.get() {
                // Fails for elements that can't have the focus; an input can.
                let _ = input.focus();
            }
        });
    }
    view! {
        <Labelled label id=id.clone() bare hint error>
            <input
                node_ref=input
                id=id
                type=kind
                autocomplete=autocomplete
                spellcheck="false"
                autocapitalize="off"
                inputmode=numeric.then_some("numeric")
                placeholder=placeholder
                required=required
                readonly=readonly
                aria-invalid=move || error.get().map(|_| "true")
                aria-describedby=move || error.get().map(|_| error_id.clone())
                bind:value=value
            />
        </Labelled>
    }
}

/// One of a few choices.
#[component]
pub(crate) fn SelectField<T, L>(
    #[prop(into)] label: String,
    value: RwSignal<T>,
    choices: Vec<(T, L)>,
    /// The label is for screen readers only.
    #[prop(optional)]
    bare: bool,
    #[prop(optional, into)] hint: Option<String>,
    #[prop(optional, into)] error: Signal<Option<String>>,
) -> impl IntoView
where
    T: Clone + PartialEq + Send + Sync + 'static,
    L: Clone + Into<String> + Send + Sync + 'static,
{
    let id = fresh_id();
    let error_id = format!("{id}-error");
    let choices = StoredValue::new(choices);
    let options = choices.with_value(|choices| {
        choices
            .iter()
            .enumerate()
            .map(|(i, (choice, text))| {
                let choice = choice.clone();
                let selected = move || value.with(|value| *value == choice);
                view! {
                    <option value=i.to_string() selected=selected>
                        {text.clone().into()}
                    </option>
                }
            })
            .collect_view()
    });
    let on_change = move |event: leptos::ev::Event| {
        let chosen = event_target_value(&event).parse::<usize>().ok();
        let chosen = choices.with_value(|all| chosen.and_then(|i| all.get(i)).map(|c| c.0.clone()));
        if let Some(chosen) = chosen {
            value.set(chosen);
        }
    };
    view! {
        <Labelled label id=id.clone() bare hint error>
            <select
                id=id
                aria-invalid=move || error.get().map(|_| "true")
                aria-describedby=move || error.get().map(|_| error_id.clone())
                on:change=on_change
            >
                {options}
            </select>
        </Labelled>
    }
}

/// Brings the user to the first input that is at fault, once the page shows it.
pub(crate) fn focus_first_fault() {
    request_animation_frame(|| {
        // What is behind an open dialog can't have the focus.
        let dialog = document().query_selector("dialog[open]").ok().flatten();
        let within = if dialog.is_some() { "dialog[open] " } else { "" };
        focus_first(&format!("{within}:is([aria-invalid=true], .fault[tabindex])"));
    });
}

/// Gives the focus to the first element that `selector` finds.
pub(crate) fn focus_first(selector: &str) {
    let found = document().query_selector(selector).ok().flatten();
    if let Some(element) = found.and_then(|found| found.dyn_into::<HtmlElement>().ok()) {
        // Fails only for what can't have the focus.
        let _ = element.focus();
    }
}

/// Whether nothing has the focus, as after the element that had it was removed.
pub(crate) fn is_focus_lost() -> bool {
    document().active_element().is_none_or(|element| element.tag_name() == "BODY")
}

/// An element identifier that no other element of this page has.
pub(crate) fn fresh_id() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("f{}", NEXT.fetch_add(1, Ordering::Relaxed))
}
