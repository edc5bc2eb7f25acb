//! The form for one policy rule: match and action first, then only the optional settings that it uses.

use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::{Value, json};

use super::fields::{Place, below, control, group};
use super::state::FormState;
use crate::components::{Button, Fault, Look, Symbol, focus_first, fresh_id};
use crate::forms::rules::{self, RULES};
use crate::forms::{Field, Shape};
use crate::i18n::{say, tr};

/// The fields that every rule shows.
const MAIN: [&str; 3] = ["when", "action", "name"];
/// The field whose entries are added one by one, like settings of the rule.
pub(super) const FILTERS: &str = "filters";

/// The form for the rule at `index`. `apply` moves it to the typed position.
pub(super) fn rule_form(
    state: FormState,
    index: usize,
    apply: Callback<()>,
    done: Callback<()>,
) -> AnyView {
    let number = index + 1;
    let rule = Signal::stored(format!("{RULES}/{index}"));
    let fields = state.forms.fields("PolicyRule");
    let place =
        move |field: &'static Field| Place { state, at: below(rule, field), field, is_bare: false };
    let [when, action, name] = MAIN.map(|name| fields.iter().find(|it| it.name == name).map(place));
    let id = StoredValue::new(fresh_id());
    let add_condition = when.map(|Place { at, .. }| {
        let press = move || {
            let when = untrack(|| state.read(at, |value| value.cloned())).unwrap_or_default();
            state.write(at, Some(rules::and_another(&when)));
            let selector =
                format!("#{} .rows > li:last-child :is(input, textarea)", id.get_value());
            request_animation_frame(move || focus_first(&selector));
        };
        // A list of conditions has its own button.
        let is_list = move || state.read(at, |when| when.is_some_and(|it| it.get("all").is_some()));
        view! {
            <Show when=move || !is_list()>
                <Button symbol=Symbol::Add text=tr!("Add condition") press />
            </Show>
        }
    });
    let optional =
        fields.iter().filter(|it| it.name != FILTERS && !MAIN.contains(&it.name.as_str()));
    let (settings, buttons): (Vec<_>, Vec<_>) = optional.map(|it| setting(place(it))).unzip();
    view! {
        <div class="rule-form" role="group" aria-label=say!("Rule {number}", number)>
            <Fault id=fresh_id() error=state.error(rule, false) takes_focus=true />
            <div class="rule-part rule-match" id=id.get_value()>{when.map(control)} {add_condition}</div>
            <div class="rule-part">{action.map(control)}</div>
            {settings}
            <div class="rule-adders" role="group" aria-label=tr!("Add setting")>
                <span class="quiet small">{tr!("Add setting")}</span>
                {buttons}
            </div>
            {fields.iter().find(|it| it.name == FILTERS).map(place).map(|place| view! {
                <Fault id=fresh_id() error=state.error(place.at, false) takes_focus=true />
                {filters(place)}
            })}
            <div class="rule-end">
                {name.map(control)}
                {position(state, index, apply)}
                <Button look=Look::Primary text=tr!("Done") press=done />
            </div>
        </div>
    }
    .into_any()
}

/// The filters of a virtual server. Other protocols have none, but those left over from HTTP must be removable.
pub(super) fn server_filters(state: FormState) -> Option<AnyView> {
    let http = state.forms.spec(Kind::VirtualServer).iter().find(|it| it.name == "http")?;
    let field = state.forms.fields("HttpSettings").iter().find(|it| it.name == FILTERS)?;
    let at = Signal::stored(format!("/spec/http/{FILTERS}"));
    let place = Place { state, at, field, is_bare: false };
    let is_shown = Memo::new(move |_| {
        state.document.with(|it| http.applies(&it["spec"]))
            || state.read(at, |it| it.and_then(Value::as_object).is_some_and(|it| !it.is_empty()))
    });
    Some(view! { <Show when=move || is_shown.get()>{filter_group(place)}</Show> }.into_any())
}

pub(super) fn filter_group(place: Place) -> AnyView {
    group(place, view! { <span>{place.field.label.chosen()}</span> }.into_any(), filters(place))
}

/// The filters that are configured, and a button for each of the others.
fn filters(Place { state, at, .. }: Place) -> AnyView {
    let add = tr!("Add filter");
    let one = |field: &'static Field| {
        setting(Place { state, at: below(at, field), field, is_bare: false })
    };
    // Only rules and routes can disable filters, and a route cannot have those that protect.
    let is_route = at.with_untracked(|at| at.starts_with("/spec/routes/"));
    let is_allowed = |field: &&Field| match field.name.as_str() {
        "disable" => state.kind == Kind::Policy || is_route,
        "basic_auth" | "api_key" | "forward_auth" | "waf" | "challenge" => !is_route,
        _ => true,
    };
    let (settings, buttons): (Vec<_>, Vec<_>) =
        state.forms.fields("Filters").iter().filter(is_allowed).map(one).unzip();
    view! {
        {settings}
        <div class="rule-adders" role="group" aria-label=add>
            <span class="quiet small">{add}</span>
            {buttons}
        </div>
    }
    .into_any()
}

/// An optional setting, shown once it has a value or is asked for, and the button that asks for it.
fn setting(place: Place) -> (AnyView, AnyView) {
    let Place { state, at, field, .. } = place;
    let is_added = RwSignal::new(false);
    // Stays when its value is cleared, so that an input doesn't vanish while it is being edited.
    let is_shown = Memo::new(move |was_shown: Option<&bool>| {
        was_shown == Some(&true)
            || is_added.get()
            || state.read(at, |value| value.is_some_and(rules::is_set))
    });
    let id = StoredValue::new(fresh_id());
    let press = move || {
        let first: Option<Value> = match state.forms.resolve(&field.shape) {
            Shape::Object(_) if field.is_nullable => Some(json!({})),
            Shape::List(_) if field.name == "rate_limits" => Some(json!([{ "key": ["address"] }])),
            Shape::List(_) if field.name == "variables" => Some(json!([{}])),
            Shape::Toggle if field.is_nullable => Some(json!(false)),
            _ => None,
        };
        if first.is_some() {
            state.write(at, first);
        }
        is_added.set(true);
        let selector = format!("#{} :is(input[type=text], select, textarea)", id.get_value());
        request_animation_frame(move || focus_first(&selector));
    };
    let shown = view! {
        <Show when=move || is_shown.get()>
            <div class="rule-part rule-setting" id=id.get_value()>{control(place)}</div>
        </Show>
    };
    let button = view! {
        <Show when=move || !is_shown.get()>
            <Button symbol=Symbol::Add text=field.label.chosen() press />
        </Show>
    };
    (shown.into_any(), button.into_any())
}

/// Moves the rule without dragging: on a touch screen, or over a long distance.
fn position(state: FormState, index: usize, apply: Callback<()>) -> AnyView {
    let id = fresh_id();
    let current = move || (index + 1).to_string();
    let on_input = move |event: leptos::ev::Event| {
        state.typed_position.set(Some(event_target_value(&event)).filter(|it| *it != current()));
    };
    let on_key = move |event: leptos::ev::KeyboardEvent| {
        if event.key() == "Enter" && !event.ctrl_key() && !event.meta_key() {
            event.prevent_default();
            apply.run(());
        }
    };
    let disabled = Signal::derive(move || state.typed_move().is_none());
    let error = Signal::derive(move || {
        (state.has_typed_position() && disabled.get())
            .then(|| tr!("must be a whole number, 1 or greater").to_owned())
    });
    let error_id = StoredValue::new(format!("{id}-error"));
    view! {
        <div class="field rule-position">
            <label for=id.clone()>{tr!("Position")}</label>
            <input
                id=id
                type="text"
                inputmode="numeric"
                aria-invalid=move || error.get().map(|_| "true")
                aria-describedby=move || error.get().map(|_| error_id.get_value())
                prop:value=move || state.typed_position.get().unwrap_or_else(current)
                on:input=on_input
                on:keydown=on_key
            />
            <Button text=tr!("Move") disabled press=apply />
            <Fault id=error_id.get_value() error />
        </div>
    }
    .into_any()
}
