//! The control for required JWT claims: one row of name, comparison and value per claim.

use leptos::prelude::*;
use serde_json::Value;

use super::fields::Place;
use crate::components::{Button, Fault, Look, Symbol, focus_first, fresh_id};
use crate::forms::claims::{self, Claim};
use crate::i18n::{say, tr};

pub(super) fn claims(place: Place) -> AnyView {
    let Place { state, at, field, .. } = place;
    let id = StoredValue::new(fresh_id());
    let rows = RwSignal::new(Vec::<Claim>::new());
    Effect::new(move |_| {
        let stored = state.read(at, |value| value.cloned());
        if rows.with_untracked(|rows| claims::value(rows)) != stored {
            rows.set(claims::rows(stored.as_ref()));
        }
    });
    let store = Callback::new(move |()| {
        state.write(at, rows.with_untracked(|rows| claims::value(rows)));
    });
    let reported = state.error(at, true);
    let error = Signal::derive(move || {
        if state.read(at, |value| value.is_some_and(Value::is_string)) {
            return state
                .is_tried
                .get()
                .then(|| tr!("Each claim needs a unique name and a value").to_owned());
        }
        reported.get()
    });
    let focus = move |selector: &str| {
        let selector = format!("#{} {selector}", id.get_value());
        request_animation_frame(move || focus_first(&selector));
    };
    let add = move || {
        rows.update(|rows| rows.push([String::new(), "equals".to_owned(), String::new()]));
        focus("li:last-child input");
    };
    let remove = Callback::new(move |index: usize| {
        rows.update(|rows| drop(rows.remove(index)));
        store.run(());
        focus("> button");
    });
    view! {
        <fieldset class="group" id=id.get_value()>
            <legend>{field.label.chosen()}</legend>
            <ol class="rows flat">
                <For
                    each=move || 0..rows.with(Vec::len)
                    key=|index| *index
                    children=move |index| row(rows, index, store, remove)
                />
            </ol>
            <Show when=move || rows.with(|rows| !rows.is_empty())>
                <p class="hint">{tr!("Use “contains” for lists. Nested claims take a JSON pointer, such as /realm_access/roles. Quote a number or true/false to compare it as a string.")}</p>
            </Show>
            <Fault id=fresh_id() error takes_focus=true />
            <Button symbol=Symbol::Add text=tr!("Add claim") press=add />
        </fieldset>
    }
    .into_any()
}

fn row(
    rows: RwSignal<Vec<Claim>>,
    index: usize,
    store: Callback<()>,
    remove: Callback<usize>,
) -> AnyView {
    let number = index + 1;
    let read = move |column: usize| {
        rows.with(|rows| rows.get(index).map(|row| row[column].clone()).unwrap_or_default())
    };
    let write = move |column: usize, event: leptos::ev::Event| {
        rows.update(|rows| {
            if let Some(row) = rows.get_mut(index) {
                row[column] = event_target_value(&event);
            }
        });
        store.run(());
    };
    let input = move |column: usize, label: &'static str| {
        let id = fresh_id();
        view! {
            <div class="field">
                <label for=id.clone()>{label}</label>
                <input
                    id=id
                    type="text"
                    autocomplete="off"
                    autocapitalize="off"
                    spellcheck="false"
                    prop:value=move || read(column)
                    on:input=move |event| write(column, event)
                />
            </div>
        }
    };
    let option = move |value: &'static str, text: &'static str| {
        view! { <option value=value prop:selected=move || read(1) == value>{text}</option> }
    };
    let id = fresh_id();
    view! {
        <li>
            <div class="row-fields" role="group" aria-label=say!("Claim {number}", number)>
                <div class="fields">
                    {input(0, tr!("Claim name"))}
                    <div class="field">
                        <label for=id.clone()>{tr!("Comparison")}</label>
                        <select id=id on:change=move |event| write(1, event)>
                            {option("equals", tr!("equals"))}
                            {option("contains", tr!("contains"))}
                        </select>
                    </div>
                    {input(2, tr!("Value"))}
                </div>
            </div>
            <div class="row-buttons">
                <Button
                    look=Look::Quiet
                    symbol=Symbol::Remove
                    icon_only=true
                    text=say!("Remove claim {number}", number)
                    press=move || remove.run(index)
                />
            </div>
        </li>
    }
    .into_any()
}
