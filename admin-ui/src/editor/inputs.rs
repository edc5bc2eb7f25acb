//! Controls for single values: text, numbers, choices, switches and timestamps.
//!
//! Each control reads from and writes to the document, which is the only record of the user's input.

use ballast_model::Kind;
use leptos::html;
use leptos::prelude::*;
use serde_json::{Value, json};
use wasm_bindgen::JsCast;
use web_sys::js_sys::{Date, Function, Reflect, Uint8Array};

use super::fields::Place;
use crate::certificate::joined;
use crate::components::{Button, Fault, FileButton, Labelled, Look, Symbol, fresh_id};
use crate::drafts::Drafts;
use crate::format::f64_of;
use crate::forms::Word;
use crate::i18n::{Localized, tr};
use crate::kind;
use crate::live::Live;
use crate::typed::{Entry, InputFormat, split_prefix};

/// Maximum number of names to suggest.
const SUGGESTION_MAX_COUNT: usize = 50;
/// Length of a generated API key before it is written in hexadecimal.
const KEY_BYTES: u32 = 32;
/// The choices that require a sibling settings object of the same name.
const WORDS_WITH_SETTINGS: [&str; 4] = ["external", "fastcgi", "mysql", "postgresql"];

/// An input for anything that can be typed.
pub(super) fn text(place: Place, manner: InputFormat) -> AnyView {
    let Place { state, at, field, is_bare } = place;
    let manner = untrack(|| state.read(at, |value| manner.with_escapes(field, &at.get(), value)));
    let id = fresh_id();
    let error = state.error(at, manner.is_multiline());
    let typed = StoredValue::new(String::new());
    let shown = move || {
        state.read(at, |value| {
            // Keep the user's formatting as long as it parses to the current value.
            let is_same = typed.with_value(|typed| manner.read(typed).as_ref() == value);
            if is_same { typed.get_value() } else { manner.write(value) }
        })
    };
    let write = move |event: leptos::ev::Event| {
        let text = event_target_value(&event);
        // Removing the only field of a variant would deselect the variant and take this input away.
        let blank = || is_bare.then(|| state.forms.blank(&field.shape));
        state.write(at, manner.read(&text).or_else(blank));
        if manner == InputFormat::Prefixed {
            write_prefix_length(place, &typed.get_value(), &text);
        }
        typed.set_value(text);
    };
    let default = manner.write(field.default.as_ref());
    let placeholder = if default.is_empty() { field.example.clone() } else { default };
    let invalid = move || error.get().map(|_| "true");
    let described = described(&id, place, error);
    let input = if manner.is_multiline() || field.is_long() {
        let rows = if field.is_long() { "8" } else { "2" };
        let files = field.name.ends_with("_pem").then(|| {
            let taken = Callback::new(move |files| {
                let there = untrack(|| state.read(at, |value| manner.write(value)));
                state.write(at, Some(Value::from(joined(&there, files))));
            });
            view! { <FileButton label=field.label.chosen() taken /> }
        });
        let format = match manner {
            InputFormat::Lines(Entry::Host | Entry::Word) => {
                Some(tr!("Separate values with commas, spaces or line breaks."))
            }
            InputFormat::Lines(Entry::Text) => Some(tr!("One value per line.")),
            _ => None,
        };
        view! {
            <textarea
                id=id.clone()
                rows=rows
                spellcheck="false"
                autocapitalize="off"
                placeholder=placeholder
                aria-invalid=invalid
                aria-describedby=described
                prop:value=shown
                on:input=write
            ></textarea>
            {files}
            {format.map(|format| view! { <p class="hint">{format}</p> })}
        }
        .into_any()
    } else {
        let is_name = field.name == "name" && at.get_untracked() == "/name";
        let is_fixed = move || is_name && state.revision.get().is_some();
        let input = NodeRef::<html::Input>::new();
        if is_name && !untrack(is_fixed) {
            focus_once(input);
        }
        let is_masked = RwSignal::new(field.is_secret());
        let is_key = state.kind == Kind::CredentialSet && field.name == "secret";
        let placeholder = move || {
            let is_kept = field.is_secret()
                && error.with(Option::is_none)
                && state.document.with(|it| it["spec"]["use_password"] == true);
            if is_kept { tr!("Leave empty to keep it").to_owned() } else { placeholder.clone() }
        };
        let names = field.refers.map(|kind| suggestions(kind, place));
        let list = names.as_ref().map(|(id, _)| id.clone());
        view! {
            <input
                node_ref=input
                id=id.clone()
                type=move || if is_masked.get() { "password" } else { "text" }
                autocomplete=if field.is_secret() { "new-password" } else { "off" }
                spellcheck="false"
                autocapitalize="off"
                inputmode=matches!(manner, InputFormat::Number { .. }).then_some("numeric")
                list=list
                placeholder=placeholder
                readonly=is_fixed
                aria-invalid=invalid
                aria-describedby=described
                prop:value=shown
                on:input=write
            />
            {names.map(|(_, list)| list)}
            {create_button(place)}
            {is_key.then(|| key_buttons(place, is_masked))}
            // A typing error in it would make every backup useless.
            {(state.kind == Kind::BackupSchedule && field.name == "passphrase").then(|| {
                let press = move || is_masked.update(|it| *it = !*it);
                view! { <div><Button look=Look::Quiet text=tr!("Show or hide") press /></div> }
            })}
            {(state.kind == Kind::Notifier && field.name == "secret").then(|| secret_removal(place))}
            {(manner == InputFormat::Escaped).then(|| view! { <p class="hint">{tr!("Type \\r, \\n, \\t or \\x00 for a control character, and \\\\ for a backslash.")}</p> })}
        }
        .into_any()
    };
    framed(place, id, is_bare, error, input)
}

/// A checkbox that removes a stored signing secret. An empty input keeps it.
fn secret_removal(Place { state, at, .. }: Place) -> AnyView {
    let is_removed = move || state.read(at, |value| value.is_some_and(|it| it == ""));
    let set = move |event| state.write(at, event_target_checked(&event).then(|| Value::from("")));
    view! {
        <Show when=move || state.revision.get().is_some()>
            <label class="check">
                <input type="checkbox" prop:checked=is_removed on:change=set />
                {tr!("Remove the stored secret")}
            </label>
        </Show>
    }
    .into_any()
}

/// Generates an API key, or shows the one that was typed.
fn key_buttons(Place { state, at, .. }: Place, is_masked: RwSignal<bool>) -> AnyView {
    let generate = move || {
        state.write(at, random_key().map(Value::from));
        is_masked.set(false);
    };
    let show = move || {
        state.read(at, |value| value.is_some()).then(|| match is_masked.get() {
            true => {
                view! { <Button text=tr!("Show") press=move || is_masked.set(false) /> }.into_any()
            }
            false => view! { <p class="quiet small">{tr!("Copy the key now. It cannot be read after saving.")}</p> }.into_any(),
        })
    };
    view! {
        <div class="rule-adders">
            <Button text=tr!("Generate") press=generate />
            {show}
        </div>
    }
    .into_any()
}

/// Random bytes from the Web Crypto API, in hexadecimal.
fn random_key() -> Option<String> {
    let crypto = Reflect::get(&window(), &"crypto".into()).ok()?;
    let fill: Function = Reflect::get(&crypto, &"getRandomValues".into()).ok()?.dyn_into().ok()?;
    let bytes = Uint8Array::new_with_length(KEY_BYTES);
    fill.call1(&crypto, &bytes).ok()?;
    let digits = bytes.to_vec().into_iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    digits.map(|digit| char::from_digit(digit.into(), 16)).collect()
}

/// Keeps the `prefix_length` beside an address in step with the `/24` that is typed after it.
fn write_prefix_length(place: Place, before: &str, now: &str) {
    let [before, now] = [before, now].map(|typed| split_prefix(typed).map(|(_, length)| length));
    let at = place.at.get_untracked();
    if let Some((parent, _)) = at.rsplit_once('/').filter(|_| before != now) {
        place.state.write(Signal::stored(format!("{parent}/prefix_length")), now.map(Value::from));
    }
}

/// Creates the pool or JWT provider that a rule refers to, without leaving the policy.
fn create_button(place: Place) -> Option<AnyView> {
    let Place { state, at, field, .. } = place;
    let is_offered = |kind: &Kind| state.kind == Kind::Policy && state.editor.may_write(*kind);
    let kind = untrack(|| field.refers.filter(is_offered))?;
    let created = Callback::new(move |name: String| state.write(at, Some(Value::from(name))));
    let press = move || {
        let name = untrack(|| state.read(at, |value| InputFormat::Word.write(value)));
        let exists = state.editor.live.index.with_untracked(|it| it.find(kind, &name).is_some());
        let name = if exists { String::new() } else { name };
        let labels = state.document.with_untracked(|it| it["labels"].clone());
        state.editor.create_related(kind, name, labels, created);
    };
    Some(view! { <Button symbol=Symbol::Add text=kind::new_text(kind) press /> }.into_any())
}

/// A `<datalist>` of the resource names that contain the typed text, and its element ID.
fn suggestions(kind: Kind, place: Place) -> (String, AnyView) {
    let id = fresh_id();
    let (live, drafts) = (Live::here(), Drafts::here());
    let typed = Memo::new(move |_| {
        place.state.read(place.at, |value| InputFormat::Word.write(value)).to_lowercase()
    });
    let options = move || {
        let typed = typed.get();
        let names = drafts.names(live, kind);
        let fitting = names.into_iter().filter(|name| name.to_lowercase().contains(&typed));
        let option = |name: String| view! { <option value=name></option> };
        fitting.take(SUGGESTION_MAX_COUNT).map(option).collect_view()
    };
    let list = view! { <datalist id=id.clone()>{options}</datalist> };
    (id, list.into_any())
}

/// A select for an enum field.
pub(super) fn choice(place: Place, words: &'static [Word]) -> AnyView {
    let Place { state, at, field, .. } = place;
    let default = field.default.as_ref().and_then(Value::as_str).unwrap_or_default();
    let chosen = Memo::new(move |_| {
        state.read(at, |value| value.and_then(Value::as_str).unwrap_or(default).to_owned())
    });
    let choose = Callback::new(move |word: String| {
        if WORDS_WITH_SETTINGS.contains(&word.as_str())
            && state.forms.spec(state.kind).iter().any(|it| it.name == word)
            && state.document.with_untracked(|it| it["spec"][&word].is_null())
        {
            state.write(Signal::stored(format!("/spec/{word}")), Some(json!({})));
        }
        state.write(at, Some(word).filter(|word| !word.is_empty()).map(Value::from));
    });
    select(place, words.iter(), chosen, default.is_empty(), choose)
}

/// A select with these options. With `may_be_empty`, it also has a "not set" option.
pub(super) fn select(
    place: Place,
    words: impl Iterator<Item = &'static Word>,
    chosen: Memo<String>,
    may_be_empty: bool,
    choose: Callback<String>,
) -> AnyView {
    let Place { state, at, is_bare, .. } = place;
    let id = fresh_id();
    let error = state.error(at, false);
    let option = move |value: &'static str, text: &'static str| {
        let is_chosen = move || chosen.with(|chosen| chosen == value);
        view! {
            <option value=value prop:selected=is_chosen>
                {text}
            </option>
        }
    };
    let none = may_be_empty.then(|| option("", tr!("not set")));
    let options: Vec<_> =
        words.map(|word| option(word.value.as_str(), word.label.chosen())).collect();
    let input = view! {
        <select
            id=id.clone()
            aria-invalid=move || error.get().map(|_| "true")
            aria-describedby=described(&id, place, error)
            on:change=move |event| choose.run(event_target_value(&event))
        >
            {none}
            {options}
        </select>
    };
    framed(place, id, is_bare, error, input.into_any())
}

/// A switch.
pub(super) fn toggle(place: Place) -> AnyView {
    const SHORT_HINT_MAX_BYTES: usize = 120;
    let Place { state, at, field, .. } = place;
    let default = field.default.as_ref().and_then(Value::as_bool).unwrap_or_default();
    let is_on = move || state.read(at, |value| value.and_then(Value::as_bool).unwrap_or(default));
    let hint = field.hint();
    let is_long = hint.len() > SHORT_HINT_MAX_BYTES;
    let (error, error_id) = (state.error(at, false), fresh_id());
    let fault_id = error_id.clone();
    view! {
        <div class="field switch" class:long=is_long>
            <label class="check">
                <input
                    type="checkbox"
                    prop:checked=is_on
                    aria-invalid=move || error.get().map(|_| "true")
                    aria-describedby=move || error.get().map(|_| error_id.clone())
                    on:change=move |event| {
                        state.write(at, Some(Value::from(event_target_checked(&event))));
                    }
                />
                <span>{field.label.chosen()}</span>
            </label>
            <p class="hint">{hint}</p>
            <Fault id=fault_id error />
        </div>
    }
    .into_any()
}

/// A date and time picker, in local time.
pub(super) fn moment(place: Place) -> AnyView {
    let Place { state, at, is_bare, .. } = place;
    let id = fresh_id();
    let error = state.error(at, false);
    let shown = move || state.read(at, |value| value.and_then(Value::as_u64).map(local));
    let write = move |event: leptos::ev::Event| {
        let at_ms = Date::parse(&event_target_value(&event));
        // The value is unset while the date is incomplete.
        state.write(at, format!("{at_ms:.0}").parse::<u64>().ok().map(Value::from));
    };
    let input = view! {
        <input
            id=id.clone()
            type="datetime-local"
            aria-invalid=move || error.get().map(|_| "true")
            aria-describedby=described(&id, place, error)
            prop:value=move || shown().unwrap_or_default()
            on:change=write
        />
    };
    framed(place, id, is_bare, error, input.into_any())
}

fn local(at_ms: u64) -> String {
    let at = Date::new(&f64_of(at_ms).into());
    let (year, month, date) = (at.get_full_year(), at.get_month() + 1, at.get_date());
    format!("{year:04}-{month:02}-{date:02}T{:02}:{:02}", at.get_hours(), at.get_minutes())
}

/// The `aria-describedby` value of an input: the IDs of its error and its hint.
pub(super) fn described(
    id: &str,
    place: Place,
    error: Signal<Option<String>>,
) -> impl Fn() -> Option<String> + Send + Sync + use<> {
    let has_hint = !place.is_bare && !place.field.help.chosen().is_empty();
    let hint = has_hint.then(|| format!("{id}-hint"));
    let fault = format!("{id}-error");
    move || {
        let fault = error.with(Option::is_some).then(|| fault.clone());
        match (&hint, fault) {
            (Some(hint), Some(fault)) => Some(format!("{fault} {hint}")),
            (hint, fault) => fault.or_else(|| hint.clone()),
        }
    }
}

/// Wraps an input with its label and unit, its help text and its errors.
pub(super) fn framed(
    place: Place,
    id: String,
    bare: bool,
    error: Signal<Option<String>>,
    input: AnyView,
) -> AnyView {
    let field = place.field;
    let (label, unit) = (field.label.chosen(), field.unit.chosen());
    // A date picker has no unit, although the API counts milliseconds.
    let has_unit = !unit.is_empty() && !field.is_timestamp();
    let label = if has_unit { format!("{label} ({unit})") } else { label.to_owned() };
    // The container of a bare input already shows the help text.
    let hint = if bare { String::new() } else { field.hint() };
    view! {
        <Labelled label id bare hint=Some(hint) error>
            {input}
        </Labelled>
    }
    .into_any()
}

/// Focuses an input when it is mounted.
fn focus_once(input: NodeRef<html::Input>) {
    Effect::new(move |_| {
        if let Some(input) = input.get() {
            // Fails only for elements that are not focusable, and an input is.
            let _ = input.focus();
        }
    });
}

/// On, off or not set, for a value that overrides another one only if it is set.
pub(super) fn optional_toggle(place: Place) -> AnyView {
    static CHOICES: std::sync::LazyLock<[Word; 2]> = std::sync::LazyLock::new(|| {
        [(true, Localized::console("On")), (false, Localized::console("Off"))]
            .map(|(value, label)| Word { value: value.to_string(), label })
    });
    let Place { state, at, .. } = place;
    let chosen = Memo::new(move |_| {
        state.read(at, |value| {
            value.and_then(Value::as_bool).map(|it| it.to_string()).unwrap_or_default()
        })
    });
    let choose = Callback::new(move |word: String| {
        state.write(at, word.parse::<bool>().ok().map(Value::from));
    });
    select(place, CHOICES.iter(), chosen, true, choose)
}
