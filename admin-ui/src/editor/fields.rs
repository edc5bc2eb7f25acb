//! Renders the fields of an object. Common fields come first, and the rest are in a collapsed section.

use std::collections::BTreeMap;
use std::slice::from_ref;
use std::sync::Arc;

use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::Value;

use super::claims::claims;
use super::code::code;
use super::inputs::{choice, moment, optional_toggle, select, text, toggle};
use super::lists::{names, rows, several};
use super::rule_form::{FILTERS, filter_group, server_filters};
use super::rule_table::rule_table;
use super::state::FormState;
use crate::components::{Fault, fresh_id};
use crate::document::escaped;
use crate::forms::rules::conditions;
use crate::forms::{Field, Form, Shape, Variant};
use crate::i18n::{say, tr};
use crate::typed::InputFormat;

/// A field of the document that is being edited.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub(super) state: FormState,
    /// The JSON pointer to its value.
    pub(super) at: Signal<String>,
    pub(super) field: &'static Field,
    /// Whether its label is for screen readers only.
    pub(super) is_bare: bool,
}

/// Renders content each time it becomes visible.
type Draw = Arc<dyn Fn() -> AnyView + Send + Sync>;

/// Renders the fields of one or more objects as a single form. Each list of fields comes with its object's pointer.
pub(super) fn fields(state: FormState, objects: &[(&'static [Field], Signal<String>)]) -> AnyView {
    let places = objects.iter().flat_map(|&(fields, parent)| {
        // Filters have a section of their own.
        fields.iter().filter(|field| field.name != FILTERS).map(move |field| {
            (Place { state, at: below(parent, field), field, is_bare: false }, parent)
        })
    });
    let (front, others): (Vec<_>, Vec<_>) = places.partition(|(place, _)| place.field.is_primary);
    let front = front.into_iter().map(|(place, parent)| one(place, parent)).collect_view();
    let others = (!others.is_empty()).then(|| {
        let places = others.iter().map(|(place, _)| *place).collect();
        let draw = move || {
            let fields = others.iter().map(|(place, parent)| one(*place, *parent));
            view! { <div class="fields">{fields.collect_view()}</div> }.into_any()
        };
        fold(state, tr!("Advanced settings"), places, Arc::new(draw))
    });
    let is_whole = objects.iter().any(|(_, at)| at.with_untracked(String::is_empty));
    let filters = (is_whole && state.kind == Kind::VirtualServer).then(|| server_filters(state));
    // A site and each of its routes have filters.
    let of_site =
        objects.iter().filter(|_| state.kind == Kind::Site).filter_map(|&(fields, parent)| {
            let field = fields.iter().find(|field| field.name == FILTERS)?;
            Some(filter_group(Place { state, at: below(parent, field), field, is_bare: false }))
        });
    view! {
        <div class="fields">{front}</div>
        {filters.flatten()}
        {of_site.collect_view()}
        {others}
    }
    .into_any()
}

/// The pointer to a field of the object at `parent`.
pub(super) fn below(parent: Signal<String>, field: &'static Field) -> Signal<String> {
    Signal::derive(move || format!("{}/{}", parent.get(), escaped(&field.name)))
}

/// Renders a field for as long as it applies, given the values of its siblings.
pub(super) fn one(place: Place, parent: Signal<String>) -> AnyView {
    // These are older names of other settings, so they are shown only while they are in use.
    if place.field.name == "ignore_cookies"
        || (place.field.name == "error_pages" && matches!(place.field.shape, Shape::List(_)))
    {
        let is_used = Memo::new(move |_| {
            place.state.read(place.at, |it| {
                it.is_some_and(|it| it.get(0).is_some() || it.as_bool() == Some(true))
            })
        });
        return view! { <Show when=move || is_used.get()>{control(place)}</Show> }.into_any();
    }
    if !place.field.is_conditional() {
        return control(place);
    }
    let applies = Memo::new(move |_| {
        place.state.read(parent, |value| place.field.applies(value.unwrap_or(&Value::Null)))
    });
    view! { <Show when=move || applies.get()>{control(place)}</Show> }.into_any()
}

/// Renders the control that suits the field's type.
pub(super) fn control(place: Place) -> AnyView {
    let Place { state, field, .. } = place;
    let shape = state.forms.resolve(&field.shape);
    match (state.kind, field.name.as_str()) {
        (Kind::Policy, "rules") => return rule_table(state),
        (Kind::Policy, "claims") => return claims(place),
        (Kind::WafRuleSet, "files") => return super::rule_files::rule_files(place),
        (Kind::Script, "source") => return code(place),
        (Kind::BgpPeer | Kind::Monitor, "use_password") => return stored_password(place),
        (Kind::TrafficGroup, "address")
            if place.at.with_untracked(|at| at.starts_with("/spec/addresses/")) =>
        {
            return text(place, InputFormat::Prefixed);
        }
        _ => {}
    }
    let manner = InputFormat::of_field(state.forms, field);
    if let (Kind::User | Kind::Token, "scope", Some(manner)) = (state.kind, &*field.name, manner) {
        return super::scope::scope(place, text(place, manner));
    }
    match (shape, field.refers) {
        (Shape::List(_), Some(kind)) => return names(place, kind),
        (Shape::Number { .. }, _) if field.is_timestamp() => return moment(place),
        _ => {}
    }
    match shape {
        Shape::Choice(words) => choice(place, words),
        Shape::Object(fields) => object(place, fields),
        Shape::Toggle if field.is_nullable => optional_toggle(place),
        Shape::Toggle => toggle(place),
        Shape::Variants(variants) => one_of(place, variants),
        Shape::List(entry) => match (manner, state.forms.resolve(entry)) {
            (Some(manner), _) => text(place, manner),
            (None, Shape::Choice(words)) => several(place, words),
            (None, _) => rows(place, entry),
        },
        _ => text(place, manner.unwrap_or(InputFormat::Json)),
    }
}

/// The switch that keeps or removes a monitor's stored password, while there is one and no other is typed.
fn stored_password(place: Place) -> AnyView {
    let is_relevant = Memo::new(move |_| {
        let spec_has = |name: &str| place.state.document.with(|it| !it["spec"][name].is_null());
        spec_has("use_password") && !spec_has("password")
    });
    view! { <Show when=move || is_relevant.get()>{toggle(place)}</Show> }.into_any()
}

/// Renders the fields of a nested object.
fn object(place: Place, inner: &'static [Field]) -> AnyView {
    let Place { state, at, field, .. } = place;
    let draw = move || fields(state, &[(inner, at)]);
    if !field.is_nullable {
        if field.is_primary {
            return group(place, view! { <span>{field.label.chosen()}</span> }.into_any(), draw());
        }
        let draw = move || {
            let error = state.error(at, false);
            view! {
                <Fault id=fresh_id() error takes_focus=true />
                {draw()}
            }
            .into_any()
        };
        return fold(state, field.label.chosen(), vec![place], Arc::new(draw));
    }
    let is_there =
        Memo::new(move |_| state.read(at, |value| value.is_some_and(|it| !it.is_null())));
    // Switching it off and on again restores what was typed.
    let kept = StoredValue::new(None::<Value>);
    let switch = move |event| {
        if event_target_checked(&event) {
            let value = kept.get_value().unwrap_or_else(|| state.forms.blank(&field.shape));
            state.write(at, Some(value));
        } else {
            kept.set_value(untrack(|| state.read(at, |value| value.cloned())));
            state.write(at, None);
        }
    };
    let head = view! {
        <label class="check">
            <input type="checkbox" prop:checked=is_there on:change=switch />
            <span>{field.label.chosen()}</span>
        </label>
    };
    let content = view! { <Show when=move || is_there.get()>{draw()}</Show> };
    group(place, head.into_any(), content.into_any())
}

/// Renders a variant selector, followed by the fields of the selected variant.
pub(super) fn one_of(place: Place, variants: &'static [Variant]) -> AnyView {
    let Place { state, at, field, .. } = place;
    let word_of = move |value: Option<&Value>| {
        let value = value.filter(|value| !value.is_null()).or(field.default.as_ref());
        let variant = value.and_then(|value| variants.iter().find(|it| it.is_of(value)));
        variant.map(|variant| variant.word.value.clone()).unwrap_or_default()
    };
    let chosen = Memo::new(move |_| state.read(at, word_of));
    // Switching to another variant and back restores what was typed.
    let kept = StoredValue::new(BTreeMap::<String, Value>::new());
    let choose = Callback::new(move |word: String| {
        let before = untrack(|| state.read(at, |value| value.cloned()));
        let typed = before.as_ref().filter(|_| matches!(state.kind, Kind::Policy | Kind::Site));
        if let Some(converted) = typed.and_then(|it| conditions::converted(it, &word)) {
            return state.write(at, Some(converted));
        }
        let wrapped = typed.and_then(|it| conditions::wrapped(it, &word));
        let restored = kept.try_update_value(|kept| {
            kept.extend(before.map(|before| (chosen.get_untracked(), before)));
            kept.remove(&word)
        });
        let begin =
            || variants.iter().find(|it| it.word.value == word).map(|it| state.forms.begin(it));
        state.write(at, restored.flatten().or(wrapped).or_else(begin));
    });
    let inner = move || {
        let word = chosen.get();
        let variant = variants.iter().find(|variant| variant.word.value == word)?;
        match &variant.form {
            Form::Tagged(inner) if !inner.is_empty() => {
                Some(fields(state, &[(inner.as_slice(), at)]))
            }
            Form::Tagged(_) | Form::Word => None,
            Form::Wrapped(field) => {
                let inner = from_ref(&**field);
                let place =
                    Place { state, at: below(at, &inner[0]), field: &inner[0], is_bare: true };
                Some(control(place))
            }
        }
    };
    let may_be_empty = !place.is_bare && field.default.is_none();
    view! {
        <div class="one-of">
            {select(place, variants.iter().map(|it| &it.word), chosen, may_be_empty, choose)}
            {inner}
        </div>
    }
    .into_any()
}

/// A fieldset of related controls.
pub(super) fn group(place: Place, head: AnyView, content: AnyView) -> AnyView {
    let Place { state, at, field, is_bare } = place;
    // Entries of a list of names or choices have no error display, so the group shows their errors.
    let is_plain = match state.forms.resolve(&field.shape) {
        Shape::List(entry) => {
            !matches!(state.forms.resolve(entry), Shape::Object(_) | Shape::Variants(_))
        }
        _ => false,
    };
    let hint = field.hint();
    let hint = (!hint.is_empty() && !is_bare).then(|| view! { <p class="hint">{hint}</p> });
    view! {
        <fieldset class="group">
            <legend class:visually-hidden=is_bare>{head}</legend>
            {hint}
            <Fault id=fresh_id() error=state.error(at, is_plain) takes_focus=true />
            {content}
        </fieldset>
    }
    .into_any()
}

/// A collapsed section, rendered once the user opens it or it has an error. Its title counts the fields that are set.
fn fold(state: FormState, title: &'static str, places: Vec<Place>, draw: Draw) -> AnyView {
    let is_open = RwSignal::new(false);
    let places = StoredValue::new(places);
    Effect::new(move |_| {
        if places.read_value().iter().any(|place| state.has_fault_within(&place.at.get())) {
            is_open.set(true);
        }
    });
    let note = Memo::new(move |_| {
        let is_set = |place: &&Place| {
            state.read(place.at, |value| {
                let is_something = |value: &&Value| {
                    !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty())
                };
                value
                    .filter(is_something)
                    .is_some_and(|value| Some(value) != place.field.default.as_ref())
            })
        };
        match places.read_value().iter().filter(is_set).count() {
            0 => String::new(),
            count => say!("{count} set", count),
        }
    });
    let press = move |event: leptos::ev::MouseEvent| {
        // Otherwise the browser would open the element itself, with no content rendered.
        event.prevent_default();
        is_open.update(|is_open| *is_open = !*is_open);
    };
    view! {
        <details class="fold" prop:open=is_open>
            <summary on:click=press>
                {title} " " <span class="quiet">{note}</span>
            </summary>
            <Show when=move || is_open.get()>{draw()}</Show>
        </details>
    }
    .into_any()
}
