//! The field-by-field diff of changed resources, with the values before and after.

use ballast_model::diff::FieldDiff;
use ballast_model::plan::{PlanAction, PlanItem};
use ballast_model::{Kind, ResourceRef, yaml};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use crate::components::{Badge, Button, ObjectLink, Symbol, Tone};
use crate::editor::forms;
use crate::forms::Forms;
use crate::i18n::{say, tr};
use crate::kind;
use crate::session::Session;

/// Number of resources shown initially.
const SHOWN_COUNT: usize = 50;
/// Maximum number of fields shown per resource.
const FIELD_MAX_COUNT: usize = 100;
/// The API's placeholder for a secret value.
const SECRET: &str = "(secret)";

/// The diff. `back` rolls back a single resource to its earlier state.
#[component]
pub(super) fn Items(items: Vec<PlanItem>, back: Option<Callback<ResourceRef>>) -> impl IntoView {
    let names = field_names();
    let items: Vec<_> =
        items.into_iter().filter(|item| item.action != PlanAction::Unchanged).collect();
    let count = items.len();
    let items = StoredValue::new(items);
    let is_whole = RwSignal::new(count <= SHOWN_COUNT);
    let drawn = move || {
        let most = if is_whole.get() { usize::MAX } else { SHOWN_COUNT };
        let draw = |item: &PlanItem| view! { <Item item=item.clone() names back /> };
        items.with_value(|items| items.iter().take(most).map(draw).collect_view())
    };
    let more = move || {
        let hidden = count.saturating_sub(SHOWN_COUNT);
        let text = say!("Show {hidden} more", hidden);
        view! { <Button text press=move || is_whole.set(true) /> }
    };
    let nothing = (count == 0).then(|| view! { <p class="quiet">{tr!("No differences")}</p> });
    view! {
        {nothing}
        <ul class="differences">{drawn}</ul>
        <Show when=move || !is_whole.get()>{more}</Show>
    }
}

/// Loads the form labels of fields. The diff uses the API's field names until then, or if loading fails.
fn field_names() -> RwSignal<Option<&'static Forms>> {
    let (client, names) = (Session::here().client(), RwSignal::new(None));
    spawn_local(async move {
        if let Ok(forms) = forms(&client).await {
            names.try_set(Some(forms));
        }
    });
    names
}

#[component]
fn Item(
    item: PlanItem,
    names: RwSignal<Option<&'static Forms>>,
    back: Option<Callback<ResourceRef>>,
) -> impl IntoView {
    let PlanItem { action, resource, fields } = item;
    let (tone, symbol, text) = match action {
        PlanAction::Create => (Tone::Good, Symbol::Add, tr!("New")),
        PlanAction::Delete => (Tone::Bad, Symbol::Remove, tr!("Deleted" @ "change list")),
        PlanAction::Unchanged | PlanAction::Update => {
            (Tone::Accent, Symbol::Edit, tr!("Changed" @ "change list"))
        }
    };
    let title = kind::title(resource.kind, &resource.name);
    let back = back.filter(|_| resource.kind.is_declarable()).map(|back| {
        let (resource, title) = (resource.clone(), title.clone());
        let label = format!("{} {title}", tr!("Restore only this…"));
        let press = move || back.run(resource.clone());
        view! { <Button symbol=Symbol::Undo text=tr!("Restore only this…") label press /> }
    });
    let kind = resource.kind;
    let table = (!fields.is_empty()).then(|| {
        let hidden = fields.len().saturating_sub(FIELD_MAX_COUNT);
        let hidden = (hidden > 0).then(|| {
            let text = say!("{hidden} more fields changed", hidden);
            view! { <p class="quiet small">{text}</p> }
        });
        let rows = fields.into_iter().take(FIELD_MAX_COUNT).map(|field| row(kind, field, names));
        let rows = rows.collect_view();
        view! {
            <div class="table-frame" role="group" aria-label=title tabindex="0">
                <table class="difference">
                    <thead>
                        <tr>
                            <th scope="col">{tr!("Field")}</th>
                            <th scope="col">{tr!("Before")}</th>
                            <th scope="col">{tr!("After" @ "change")}</th>
                        </tr>
                    </thead>
                    <tbody>{rows}</tbody>
                </table>
            </div>
            {hidden}
        }
    });
    view! {
        <li>
            <div class="line-head">
                <Badge tone symbol text />
                <ObjectLink resource />
                <span class="spacer"></span>
                {back}
            </div>
            {table}
        </li>
    }
}

fn row(kind: Kind, field: FieldDiff, names: RwSignal<Option<&'static Forms>>) -> AnyView {
    let numbered = |lines: Vec<(usize, &str)>| {
        let lines: Vec<_> =
            lines.iter().map(|(number, text)| format!("{number}: {text}")).collect();
        (!lines.is_empty()).then(|| Value::from(lines.join("\n")))
    };
    let lines = field.changed_lines().map(|sides| sides.map(numbered));
    let FieldDiff { pointer, elements, before, after } = field;
    let [before, after] = lines.unwrap_or([before, after]);
    let title = pointer.clone();
    let name = move || {
        let name = names.get().and_then(|forms| forms.name_of(kind, &pointer));
        name.unwrap_or_else(|| pointer.trim_start_matches("/spec").trim_matches('/').to_owned())
    };
    let elements = (!elements.is_empty())
        .then(|| view! { <div class="quiet small">{elements.join(", ")}</div> });
    let nothing = || view! { <span class="quiet">"–"</span> }.into_any();
    view! {
        <tr>
            <th scope="row" title=title>
                {name}
                {elements}
            </th>
            <td>{before.map_or_else(nothing, |it| view! { <del>{shown(&it)}</del> }.into_any())}</td>
            <td>{after.map_or_else(nothing, |it| view! { <ins>{shown(&it)}</ins> }.into_any())}</td>
        </tr>
    }
    .into_any()
}

/// The value as text, with objects and lists as YAML. Rule files and other large values are truncated.
fn shown(value: &Value) -> String {
    let text = in_full(value);
    text.char_indices()
        .nth(20_000)
        .map_or_else(|| text.clone(), |(end, _)| format!("{}…", &text[..end]))
}

fn in_full(value: &Value) -> String {
    match value {
        Value::String(text) if text == SECRET => tr!("secret").to_owned(),
        Value::String(text) => text.clone(),
        Value::Bool(true) => tr!("yes").to_owned(),
        Value::Bool(false) => tr!("no").to_owned(),
        Value::Array(list) if list.is_empty() => tr!("none").to_owned(),
        Value::Array(_) | Value::Object(_) => yaml::write(value).trim_end().to_owned(),
        other => other.to_string(),
    }
}
