//! The dialog in which the user chooses between conflicting changes to rules, routes or protections. No choice is preselected.

use leptos::prelude::*;
use serde_json::Value;

use super::rule_table::spans;
use super::state::{FormState, Newest};
use crate::components::{Button, Dialog, Look, focus_first, fresh_id};
use crate::document::merging::ListChoices;
use crate::forms::rules;
use crate::forms::rules::merge::{Conflict, Side};
use crate::i18n::{say, tr};
use crate::site::edits::{PROTECTIONS, ROUTES, as_rule};

/// Open while the form has conflicts.
pub(super) fn conflict_dialog(state: FormState) -> AnyView {
    let open = Memo::new(move |_| state.conflicting.with(Option::is_some));
    let title = Signal::derive(|| tr!("Resolve conflicts").to_owned());
    let dismiss = Callback::new(move |()| state.conflicting.set(None));
    let content = move || state.conflicting.get().map(|newest| choose(state, newest, dismiss));
    view! { <Dialog title open dismiss wide=true>{content}</Dialog> }.into_any()
}

/// Says who changed the resource, as far as that is known.
pub(super) fn changed_by(author: Option<&str>) -> String {
    match author {
        Some(author) => say!(
            "Someone else changed this resource while you were editing (last change by {author}).",
            author
        ),
        None => say!("Someone else changed this resource while you were editing."),
    }
}

fn choose(state: FormState, newest: Newest, dismiss: Callback<()>) -> AnyView {
    let changed = changed_by(newest.author.as_deref());
    let (newest, choices) = (StoredValue::new(newest), RwSignal::new(ListChoices::new()));
    let merge = Memo::new(move |_| state.preview(&newest.read_value(), &choices.read()));
    let disabled = Signal::derive(move || !merge.read().is_resolved);
    let conflicts = move || {
        let lists = merge.get().lists.into_iter();
        Vec::from_iter(
            lists.flat_map(|(list, it)| it.conflicts.into_iter().map(move |it| (list, it))),
        )
    };
    let press = move || {
        state.merge(newest.get_value(), &choices.get_untracked());
        // Not back to Save, where a second Enter would skip the review.
        request_animation_frame(|| focus_first(".editor-foot .merged"));
    };
    // Keeping or dropping a rule changes the orders to choose from, so the content is the key.
    view! {
        <div class="stack conflicts">
            <p>{changed} " " {tr!("Choose which version to keep. Changes that do not conflict are kept from both sides. Nothing is saved until you click Save again.")}</p>
            <For
                each=conflicts
                key=|conflict| format!("{conflict:?}")
                children=move |(list, conflict)| options(state, list, &conflict, choices)
            />
            <div class="dialog-foot">
                <Button text=tr!("Cancel") press=dismiss />
                <Button look=Look::Primary text=tr!("Merge") disabled press />
            </div>
        </div>
    }
    .into_any()
}

fn options(
    state: FormState,
    list: &'static str,
    conflict: &Conflict,
    choices: RwSignal<ListChoices>,
) -> AnyView {
    let (topic, group) = (conflict.topic(), fresh_id());
    let (legend, mine, theirs) = match conflict {
        Conflict::Rule { name, mine, theirs, .. } => {
            let (mine, theirs) = (mine.as_ref(), theirs.as_ref());
            (
                say!("Rule {name}", name),
                rule(state, list, mine, theirs),
                rule(state, list, theirs, mine),
            )
        }
        Conflict::Order { mine, theirs } => {
            (tr!("Rule order").to_owned(), order(mine, theirs), order(theirs, mine))
        }
    };
    let option = |side: Side, label: &'static str, version: AnyView| {
        let is_chosen =
            move || choices.with(|it| it.get(list).and_then(|it| it.get(&topic)) == Some(&side));
        let choose = move |_| {
            choices.update(|choices| {
                choices.entry(list).or_default().insert(topic, side);
            });
        };
        view! {
            <label class="conflict-option">
                <input type="radio" name=group.clone() prop:checked=is_chosen on:change=choose />
                <strong>{label}</strong>
                {version}
            </label>
        }
    };
    let mine = option(Side::Mine, tr!("Keep my version"), mine);
    let theirs = option(Side::Theirs, tr!("Keep their version"), theirs);
    view! { <fieldset><legend>{legend}</legend> {mine} {theirs}</fieldset> }.into_any()
}

/// One version of a rule: its summary, and each field that differs in full, since summaries leave out details.
fn rule(state: FormState, list: &str, own: Option<&Value>, other: Option<&Value>) -> AnyView {
    let Some(own) = own else {
        return view! { <span>{tr!("No rule with this name (deleted or replaced)")}</span> }
            .into_any();
    };
    let (fields, action) = match list {
        ROUTES => ("Route", rules::action(own)),
        PROTECTIONS => ("Protection", rules::checks(&as_rule(own))),
        _ => ("PolicyRule", rules::action(own)),
    };
    let fields = state.forms.fields(fields).iter();
    let differing = fields.filter(|it| other.is_some_and(|other| other[&it.name] != own[&it.name]));
    let details = differing.map(|field| {
        let text = own.get(&field.name).map_or_else(|| tr!("not set").to_owned(), Value::to_string);
        view! { <span class="small">{field.label.chosen()} ": " <code>{text}</code></span> }
    });
    let details = details.collect_view();
    let (condition, action) = (spans(rules::condition(own)), spans(action));
    view! { <span>{condition} " → " {action}</span> {details} }.into_any()
}

/// The part of an order that differs from the other.
fn order(own: &[String], other: &[String]) -> AnyView {
    let differs = |at: &usize| own.get(*at) != other.get(*at);
    let first = (0..own.len()).find(differs).unwrap_or_default();
    let last = (0..own.len()).rfind(differs).unwrap_or_default();
    let numbered = own.iter().zip(1..).take(last + 1).skip(first);
    let names: Vec<_> = numbered.map(|(name, number)| format!("{number}.\u{a0}{name}")).collect();
    view! { <span>{names.join(" · ")}</span> }.into_any()
}
