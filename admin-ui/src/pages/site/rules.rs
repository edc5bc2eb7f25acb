//! The tables of a site's routes and protections.

use std::collections::BTreeMap;

use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::{Value, json};

use super::{Page, canary, protect};
use crate::components::{Badge, Button, Help, Look, Switch, Symbol, Table, Tone};
use crate::editor::{Entry, spans};
use crate::forms::rules::{action, checks, condition};
use crate::i18n::{say, tr};
use crate::site::edits::{self, PROTECTIONS, ROUTES};

/// How many rows are shown at first.
const SHOWN_MAX_COUNT: usize = 50;

/// The card of routes.
pub(super) fn routes(page: Page) -> AnyView {
    let is_canary_open = RwSignal::new(false);
    let pool = Memo::new(move |_| page.document.read()["spec"]["pool"].as_str().map(str::to_owned));
    let add = move || {
        let route = json!({ "name": "route", "when": { "path": { "prefix": "" } }, "action": { "pool": "" } });
        open(page, tr!("Add route").to_owned(), Entry::new(ROUTES, route));
    };
    let new_pool = Memo::new(move |_| {
        let document = page.document.read();
        edits::canary(&document)
            .filter(|_| !edits::is_canary_off(&document))
            .map(|it| it.0.to_owned())
    });
    let finish = move || {
        let note = new_pool.get().map(|pool| say!("Pool {pool} becomes the site's pool and gets all of its clients. The route canary is removed.", pool));
        page.change.ask(tr!("Finish the canary release?").to_owned(), note, edits::finish_canary);
    };
    let buttons = move || {
        view! {
            <Show when=move || new_pool.read().is_some()>
                <Button text=tr!("Finish canary…") press=finish />
            </Show>
            <Show when=move || pool.read().is_some()>
                <Button text=tr!("Canary…") press=move || is_canary_open.set(true) />
            </Show>
            <Button symbol=Symbol::Add text=tr!("Add route…") press=add />
        }
        .into_any()
    };
    let rest = move || match pool.get() {
        Some(_) if super::rollout::divides_rest(&page.document.read()) => {
            tr!("Routes are tried in order. The rollout divides the requests that no route takes.")
                .to_owned()
        }
        Some(pool) => {
            say!("Routes are tried in order. Requests that no route takes go to pool {pool}.", pool)
        }
        None => tr!("Routes are tried in order. Requests that no route takes get 404.").to_owned(),
    };
    view! {
        {card(page, ROUTES, (tr!("Routes"), "sites#routes"), Signal::derive(rest), buttons)}
        {canary::dialog(page, is_canary_open)}
    }
    .into_any()
}

/// The card of protections.
pub(super) fn protections(page: Page) -> AnyView {
    let is_open = RwSignal::new(false);
    let add = move || {
        let protection = json!({ "name": "protection" });
        open(page, tr!("Add protection").to_owned(), Entry::new(PROTECTIONS, protection));
    };
    let buttons = move || {
        view! {
            <Button text=tr!("Protect a path…") press=move || is_open.set(true) />
            <Button symbol=Symbol::Add text=tr!("Add protection…") press=add />
        }
        .into_any()
    };
    let hint = tr!(
        "Passwords, allow lists and rate limits. A request must pass every protection that matches it."
    );
    view! {
        {card(page, PROTECTIONS, (tr!("Protection"), "sites#protections"), Signal::stored(hint.to_owned()), buttons)}
        {protect::dialog(page, is_open)}
    }
    .into_any()
}

fn open(page: Page, title: String, entry: Entry) {
    page.editor.edit_entry(Kind::Site, &page.name.read_value(), title, entry);
}

fn card(
    page: Page,
    list: &'static str,
    (title, manual): (&'static str, &'static str),
    hint: Signal<String>,
    buttons: impl Fn() -> AnyView + Send + Sync + 'static,
) -> AnyView {
    let shown_count = RwSignal::new(SHOWN_MAX_COUNT);
    let count = Memo::new(move |_| edits::entries(&page.document.read(), list).len());
    let names = move || {
        let document = page.document.read();
        let shown = edits::entries(&document, list).iter().take(shown_count.get());
        shown.filter_map(|it| it["name"].as_str().map(str::to_owned)).collect::<Vec<_>>()
    };
    let shadowed = Memo::new(move |_| match list {
        ROUTES => edits::shadowed_routes(&page.document.read()),
        _ => BTreeMap::new(),
    });
    let heads = vec![
        (tr!("Name"), ""),
        (tr!("Matches"), ""),
        (tr!("Action" @ "rule"), ""),
        ("", "actions"),
    ];
    let more = move || {
        let count = count.get().checked_sub(shown_count.get()).filter(|count| *count > 0)?;
        let press = move || shown_count.set(usize::MAX);
        Some(view! { <p><Button text=say!("Show {count} more", count) press /></p> })
    };
    let of_filters = move || {
        let rule = edits::filters_as_rule(&page.document.read()).filter(|_| list == PROTECTIONS)?;
        let href = page.settings_url("filters");
        Some(
            view! { <p><a href=href>{tr!("Filters for all requests")}</a> {tr!(": ")} {spans(checks(&rule))}</p> },
        )
    };
    view! {
        <section class="card stack site-rules" aria-label=title>
            <div class="card-head">
                <div>
                    <div class="with-help"><h2>{title}</h2> <Help part=manual.to_owned() about=title /></div>
                    <p class="hint">{hint}</p>
                </div>
                <div class="button-row">{move || page.may_change.get().then(&buttons)}</div>
            </div>
            <Show when=move || { count.get() > 0 }>
                <Table caption=title heads=heads.clone()>
                    <For each=names key=String::clone children=move |name| row(page, list, name, shadowed) />
                </Table>
            </Show>
            {more}
            {of_filters}
        </section>
    }
    .into_any()
}

fn row(
    page: Page,
    list: &'static str,
    name: String,
    shadowed: Memo<BTreeMap<String, String>>,
) -> AnyView {
    let name = StoredValue::new(name);
    let rule = Memo::new(move |_| {
        let document = page.document.read();
        let mut entries = edits::entries(&document, list).iter();
        let entry = entries.find(|it| it["name"] == *name.read_value()).unwrap_or(&Value::Null);
        if list == ROUTES { entry.clone() } else { edits::as_rule(entry) }
    });
    let change = move |title: String, edit: fn(&mut Vec<Value>, usize)| {
        let name = name.get_value();
        page.change.run(title, move |site| edits::with_entry(site, list, &name, edit));
    };
    let button = move |symbol, text: &'static str, edit: Option<fn(&mut Vec<Value>, usize)>| {
        let label = format!("{text}: {}", name.read_value());
        let title = label.clone();
        let press = move || match edit {
            // Removing a protection opens what it guards.
            Some(edit) if list == PROTECTIONS => {
                let (name, note) = (
                    name.get_value(),
                    tr!("The requests that it matches will no longer be checked or limited by it."),
                );
                page.change.ask(title.clone(), Some(note.to_owned()), move |site| {
                    edits::with_entry(site, list, &name, edit)
                });
            }
            Some(_) if symbol == Symbol::Remove => {
                let name = name.get_value();
                let document = page.document.get_untracked();
                let is_protected =
                    !edits::protections_naming(&document, "routes", &name).is_empty();
                let remove = move |site: &mut Value| edits::remove_route(site, &name);
                // Its requests go to another route, which may have no protection.
                match is_protected {
                    true => page.change.ask(title.clone(), None, remove),
                    false => page.change.run(title.clone(), remove),
                }
            }
            Some(edit) => change(title.clone(), edit),
            None => open(page, title.clone(), Entry::named(list, name.get_value())),
        };
        view! { <Button look=Look::Quiet symbol icon_only=true text label press /> }
    };
    let is_on = Memo::new(move |_| rule.read()["enabled"] != false);
    let controls = move || {
        let of_routes = (list == ROUTES).then(|| {
            let label = say!("Use route {name}", name = name.get_value());
            let set = move |is_on: bool| match is_on {
                true => change(say!("Turn on route {name}", name = name.get_value()), |routes, at| routes[at]["enabled"] = true.into()),
                false => change(say!("Turn off route {name}", name = name.get_value()), |routes, at| routes[at]["enabled"] = false.into()),
            };
            let down = |routes: &mut Vec<Value>, at: usize| {
                let last = routes.len() - 1;
                routes.swap(at, last.min(at + 1));
            };
            view! {
                <Switch label is_on disabled=false set=Callback::new(set) />
                {button(Symbol::ArrowUp, tr!("Move up"), Some(|routes, at| routes.swap(at, at.saturating_sub(1))))}
                {button(Symbol::ArrowDown, tr!("Move down"), Some(down))}
            }
        });
        view! {
            <div class="button-row tight">
                {of_routes}
                {button(Symbol::Edit, tr!("Edit"), None)}
                {button(Symbol::Remove, tr!("Remove"), Some(|entries, at| drop(entries.remove(at))))}
            </div>
        }
    };
    let off =
        move || (!is_on.get()).then(|| view! { <div class="quiet small">{tr!("Disabled")}</div> });
    let unreachable = move || {
        let text = match shadowed.read().get(&*name.read_value()) {
            Some(earlier) => say!("Unreachable: {earlier} matches first", earlier),
            None if list == ROUTES => {
                let earlier = edits::route_that_precedes(&page.document.read(), &rule.read())?;
                say!("Skipped for requests that {earlier} takes", earlier)
            }
            None => return None,
        };
        Some(view! { <div><Badge tone=Tone::Warning symbol=Symbol::Warning text /></div> })
    };
    let protected = move || {
        let (document, route) = (page.document.read(), name.read_value());
        let badges = |field, tone, text: fn(&str) -> String| {
            let all = edits::protections_naming(&document, field, &route).into_iter();
            all.map(|it| view! { <div><Badge tone text=text(it) /></div> }).collect_view()
        };
        // Imports exempt many routes that serve nothing, or that have a protection of their own.
        let action = rule.read()["action"].clone();
        let is_open = edits::protections_naming(&document, "routes", &route).is_empty()
            && ["respond", "redirect"].iter().all(|it| action.get(it).is_none());
        (list == ROUTES).then(|| match is_open {
            true => badges("except_routes", Tone::Neutral, |name| say!("Exempt from {name}", name)),
            false => badges("routes", Tone::Accent, |name| say!("Protected by {name}", name)),
        })
    };
    view! {
        <tr>
            <th scope="row"><span class="row-name">{name.get_value()}</span> {off} {protected} {unreachable}</th>
            <td>{move || spans(condition(&rule.read()))}</td>
            <td>{move || spans(if list == ROUTES { action(&rule.read()) } else { checks(&rule.read()) })}</td>
            <td class="actions">{move || page.may_change.get().then(controls)}</td>
        </tr>
    }
    .into_any()
}
