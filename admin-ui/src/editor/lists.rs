//! Controls for lists: references to other resources, groups of checkboxes, and rows of fields.

use ballast_model::Kind;
use leptos::html;
use leptos::prelude::*;
use serde_json::Value;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement, HtmlSelectElement};

use super::fields::{Place, fields, group, one_of};
use crate::components::{Button, Fault, Look, Symbol, fresh_id};
use crate::drafts::Drafts;
use crate::forms::{Field, Forms, Shape, Word};
use crate::i18n::{say, tr};
use crate::kind;
use crate::live::Live;
use crate::typed::InputFormat;

/// How many rows are rendered initially. Thousands of inputs would take seconds.
const ROW_MAX_COUNT: usize = 100;
/// Maximum number of fields that are laid out on one line.
const FLAT_MAX_COUNT: usize = 5;

/// Moves or removes a list entry.
#[derive(Clone, Copy)]
enum Change {
    Down,
    Remove,
    Up,
}

impl Change {
    fn make<T>(self, list: &mut Vec<T>, at: usize) {
        match self {
            Self::Down if at + 1 < list.len() => list.swap(at, at + 1),
            Self::Remove if at < list.len() => drop(list.remove(at)),
            Self::Up if at > 0 && at < list.len() => list.swap(at - 1, at),
            _ => {}
        }
    }

    /// The button for this change, for the entry called `name`.
    fn button(self, name: &str, press: Callback<Self>) -> AnyView {
        let (symbol, text) = match self {
            Self::Down => (Symbol::ArrowDown, tr!("Move down")),
            Self::Remove => (Symbol::Remove, tr!("Remove")),
            Self::Up => (Symbol::ArrowUp, tr!("Move up")),
        };
        let label = format!("{text}: {name}");
        let press = move || press.run(self);
        view! { <Button look=Look::Quiet symbol icon_only=true text label press /> }.into_any()
    }
}

/// A reorderable list of references to other resources.
pub(super) fn names(place: Place, kind: Kind) -> AnyView {
    let Place { state, at, field, .. } = place;
    let (live, drafts) = (Live::here(), Drafts::here());
    let listed = Memo::new(move |_| {
        state.read(at, |value| {
            let names = value.and_then(Value::as_array).into_iter().flatten();
            names.map(|name| InputFormat::Word.write(Some(name))).collect::<Vec<_>>()
        })
    });
    let items = move || {
        let names = listed.get();
        let has_several = names.len() > 1;
        let item = |(i, name): (usize, String)| {
            let press = Callback::new(move |change: Change| {
                state.edit_list(at, |list| change.make(list, i));
            });
            let moves = has_several.then(|| {
                [Change::Up, Change::Down].map(|it| it.button(&name, press)).collect_view()
            });
            view! {
                <li>
                    <span>{name.clone()}</span>
                    {moves}
                    {Change::Remove.button(&name, press)}
                </li>
            }
        };
        names.into_iter().enumerate().map(item).collect_view()
    };
    let others = move || {
        let listed = listed.get();
        let names = drafts.names(live, kind);
        let names = names.into_iter().filter(|name| !listed.contains(name));
        names
            .map(|name| view! { <option value=name.clone()>{name.clone()}</option> })
            .collect_view()
    };
    let add = move |event: leptos::ev::Event| {
        let name = event_target_value(&event);
        event_target::<HtmlSelectElement>(&event).set_selected_index(0);
        state.edit_list(at, |list| list.push(Value::from(name)));
    };
    let one = kind::one(kind);
    let title = crate::format::spaced(&say!("Add {one}…", one));
    let label = format!("{}: {title}", field.label.chosen());
    let can_create = state.editor.related.with_value(Option::is_some) && kind::can_be_created(kind);
    let create = move || {
        let labels = state.document.with_untracked(|it| it["labels"].clone());
        let created =
            Callback::new(move |name: String| state.edit_list(at, |list| list.push(name.into())));
        state.editor.create_related(kind, String::new(), labels, created);
    };
    let create = (can_create && untrack(|| state.editor.may_write(kind))).then(|| {
        let text = crate::format::spaced(&say!("Create {one}…", one));
        view! { <Button look=Look::Quiet symbol=Symbol::Add text press=create /> }
    });
    let content = view! {
        <ol class="names">{items}</ol>
        <div class="field with-button">
            <select aria-label=label on:change=add>
                <option value="">{title}</option>
                {others}
            </select>
            {create}
        </div>
    };
    group(place, view! { <span>{field.label.chosen()}</span> }.into_any(), content.into_any())
}

/// A group of checkboxes, one for each choice.
pub(super) fn several(place: Place, words: &'static [Word]) -> AnyView {
    let Place { state, at, field, .. } = place;
    let listed = Memo::new(move |_| {
        state.read(at, |value| {
            let value = value.filter(|value| !value.is_null());
            let list = value.or(field.default.as_ref()).and_then(Value::as_array);
            list.cloned().unwrap_or_default()
        })
    });
    let choice = |word: &'static Word| {
        let is_chosen =
            move || listed.with(|listed| listed.iter().any(|it| *it == word.value.as_str()));
        let toggle = move |event| {
            let mut list = listed.get_untracked();
            list.retain(|it| *it != word.value.as_str());
            if event_target_checked(&event) {
                list.push(Value::from(word.value.as_str()));
            }
            state.write(at, Some(Value::Array(list)));
        };
        view! {
            <label class="check">
                <input type="checkbox" prop:checked=is_chosen on:change=toggle />
                <span>{word.label.chosen()}</span>
            </label>
        }
    };
    let choices = words.iter().map(choice).collect_view();
    let content = view! { <div class="choices">{choices}</div> };
    group(place, view! { <span>{field.label.chosen()}</span> }.into_any(), content.into_any())
}

/// The rows of a list. Each has a key that stays the same when rows are added, removed or moved.
#[derive(Clone, Copy)]
struct Rows {
    place: Place,
    entry: &'static Shape,
    /// Whether the fields of an entry are laid out on one line.
    is_flat: bool,
    keys: RwSignal<Vec<usize>>,
    next: StoredValue<usize>,
    shown: RwSignal<usize>,
    list: NodeRef<html::Ol>,
}

/// A row of controls for each entry of a list.
pub(super) fn rows(place: Place, entry: &'static Shape) -> AnyView {
    let Place { state, field, .. } = place;
    let entry = state.forms.resolve(entry);
    let rows = Rows {
        place,
        entry,
        // The steps of a script need their help texts, and buttons to reorder them.
        is_flat: field.name != "steps"
            && matches!(entry, Shape::Object(fields) if is_flat(state.forms, fields)),
        keys: RwSignal::new(Vec::new()),
        next: StoredValue::new(0),
        shown: RwSignal::new(ROW_MAX_COUNT),
        list: NodeRef::new(),
    };
    rows.follow();
    let shown = move || {
        rows.keys.with(|keys| keys.iter().take(rows.shown.get()).copied().collect::<Vec<_>>())
    };
    let hidden = move || rows.keys.with(Vec::len).saturating_sub(rows.shown.get());
    let more = move || {
        let count = hidden();
        let text = say!("Show {count} more", count);
        view! { <Button text press=move || rows.shown.set(usize::MAX) /> }
    };
    let label = field.label.chosen();
    let content = view! {
        <ol node_ref=rows.list class="rows" class:flat=rows.is_flat>
            <For each=shown key=|key| *key children=move |key| rows.row(key) />
        </ol>
        <Show when=move || { hidden() > 0 }>{more}</Show>
        <Button
            symbol=Symbol::Add
            text=tr!("Add")
            label=format!("{}: {label}", tr!("Add"))
            press=move || rows.add()
        />
    };
    group(place, view! { <span>{label}</span> }.into_any(), content.into_any())
}

/// Whether the visible fields of an entry fit on one line.
fn is_flat(forms: &Forms, fields: &[Field]) -> bool {
    let mut front = fields.iter().filter(|field| field.is_primary);
    let is_low = |field: &Field| {
        let manner = InputFormat::of(forms, &field.shape);
        let shape = forms.resolve(&field.shape);
        manner.map_or(matches!(shape, Shape::Choice(_)), |manner| !manner.is_multiline())
            && !field.is_conditional()
            && !field.is_long()
    };
    front.clone().count() <= FLAT_MAX_COUNT && front.all(is_low)
}

impl Rows {
    /// Keeps one key per entry, even if the list is changed elsewhere.
    fn follow(self) {
        let Place { state, at, .. } = self.place;
        let count = Memo::new(move |_| {
            state.read(at, |value| value.and_then(Value::as_array).map_or(0, Vec::len))
        });
        Effect::new(move |_| {
            let count = count.get();
            self.keys.maybe_update(|keys| {
                let before = keys.len();
                keys.truncate(count);
                keys.extend((keys.len()..count).map(|_| self.fresh()));
                before != count
            });
        });
        // Show all rows, so that no error is hidden.
        Effect::new(move |_| {
            if state.has_fault_within(&at.get()) {
                self.shown.set(usize::MAX);
            }
        });
    }

    fn fresh(self) -> usize {
        let key = self.next.get_value();
        self.next.set_value(key + 1);
        key
    }

    fn add(self) {
        let Place { state, at, .. } = self.place;
        let blank = state.forms.blank(self.entry);
        state.edit_list(at, |list| list.push(blank));
        self.shown.set(usize::MAX);
        request_animation_frame(move || {
            let row = self.list.get_untracked().and_then(|list| list.last_element_child());
            let input = row.and_then(|row: Element| {
                row.query_selector("input, select, textarea").ok().flatten()
            });
            if let Some(input) = input.and_then(|input| input.dyn_into::<HtmlElement>().ok()) {
                // Fails only for elements that are not focusable, and an input is.
                let _ = input.focus();
            }
        });
    }

    fn row(self, key: usize) -> AnyView {
        let Place { state, at, field, .. } = self.place;
        let position = move || {
            self.keys.with(|keys| keys.iter().position(|it| *it == key)).unwrap_or_default()
        };
        let own = Memo::new(move |_| format!("{}/{}", at.get(), position()));
        let own = Signal::from(own);
        // A variant shows its error next to its selector instead.
        let fault = matches!(self.entry, Shape::Object(_)).then(|| {
            view! { <Fault id=fresh_id() error=state.error(own, false) takes_focus=true /> }
        });
        let content = match self.entry {
            Shape::Object(inner) => fields(state, &[(inner.as_slice(), own)]),
            Shape::Variants(variants) => {
                one_of(Place { at: own, is_bare: true, ..self.place }, variants)
            }
            _ => ().into_any(),
        };
        let label = field.label.chosen();
        let press = Callback::new(move |change: Change| {
            let position = untrack(position);
            self.keys.update(|keys| change.make(keys, position));
            state.edit_list(at, |list| change.make(list, position));
        });
        let name = move || format!("{label} {}", position() + 1);
        let buttons = move || {
            let (name, all) = (name(), [Change::Up, Change::Down, Change::Remove]);
            // The order of single-line entries does not matter, so they have no move buttons.
            let fitting = if self.is_flat { &all[2..] } else { &all[..] };
            fitting.iter().map(|change| change.button(&name, press)).collect_view()
        };
        view! {
            <li>
                <div class="row-fields" role="group" aria-label=name>
                    {content}
                    {fault}
                </div>
                <div class="row-buttons">{buttons}</div>
            </li>
        }
        .into_any()
    }
}
