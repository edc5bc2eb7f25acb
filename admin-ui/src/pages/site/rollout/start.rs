//! The dialog that starts a rollout.

use ballast_client::WriteOptions;
use ballast_model::spec::policy::StableBy;
use ballast_model::spec::site::rollout::RolloutSettings;
use ballast_model::{Kind, Problem};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use super::Page;
use crate::components::{
    Button, Dialog, Failure, Look, SelectField, TextField, Toasts, focus_first_fault,
};
use crate::i18n::{self, say, tr};
use crate::session::explain_write;

/// The fields that show the API's errors themselves.
const POINTERS: [&str; 6] = [
    "/route",
    "/pool",
    "/steps",
    "/step_s",
    "/max_error_increase_percent",
    "/max_latency_increase_percent",
];

pub(super) fn dialog(page: Page, open: RwSignal<bool>) -> AnyView {
    let dismiss = Callback::new(move |()| open.set(false));
    view! {
        <Dialog title=tr!("Start a rollout").to_owned() open dismiss>
            {untrack(|| form(page, open))}
        </Dialog>
    }
    .into_any()
}

/// The site's own pool and the routes that name one pool, each with its label.
fn targets(spec: &Value) -> Vec<(Option<String>, String)> {
    let own = spec["pool"].as_str().map(|pool| (None, say!("The site's pool ({pool})", pool)));
    let routes = spec["routes"].as_array().into_iter().flatten().filter_map(|route| {
        let (name, pool) = (route["name"].as_str()?, route["action"]["pool"].as_str()?);
        Some((Some(name.to_owned()), say!("Route {name} ({pool})", name, pool)))
    });
    own.into_iter().chain(routes).collect()
}

/// The pools that `route`, or else the site itself, does not use now, each with its label.
fn pools(page: Page, route: Option<&str>) -> Vec<(String, String)> {
    let spec = &page.document.read_untracked()["spec"];
    let mut routes = spec["routes"].as_array().into_iter().flatten();
    let route = routes.find(|it| it["name"].as_str() == route);
    let current = &route.map_or(spec, |it| &it["action"])["pool"];
    let names = page.live.index.read_untracked().names(Kind::Pool).into_iter();
    let others = names.filter(|name| current != name).map(|name| (name.clone(), name));
    [(String::new(), tr!("Select a pool").to_owned())].into_iter().chain(others).collect()
}

fn form(page: Page, open: RwSignal<bool>) -> AnyView {
    let (defaults, targets) = (RolloutSettings::new(""), targets(&page.document.read()["spec"]));
    let route = RwSignal::new(targets.first().and_then(|it| it.0.clone()));
    let [pool, steps, step_s, errors, latency] = [
        String::new(),
        defaults.steps.iter().map(u8::to_string).collect::<Vec<_>>().join(", "),
        defaults.step_s.to_string(),
        defaults.max_error_increase_percent.to_string(),
        defaults.max_latency_increase_percent.to_string(),
    ]
    .map(RwSignal::new);
    let (by_source, busy, problem) =
        (RwSignal::new(false), RwSignal::new(false), RwSignal::new(None::<Problem>));
    let toasts = Toasts::here();
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        // A text that is not a number becomes 0, which the API refuses with the valid range.
        let mut settings = RolloutSettings::new(pool.get());
        let listed = steps.get();
        let listed = listed.split([',', '，', ' ', '%']).filter(|it| !it.is_empty());
        settings.steps = listed.map(|it| it.parse().unwrap_or(0)).collect();
        settings.step_s = step_s.read().trim().parse().unwrap_or(0);
        settings.max_error_increase_percent = errors.read().trim().parse().unwrap_or(0.0);
        settings.max_latency_increase_percent = latency.read().trim().parse().unwrap_or(0);
        (settings.route, settings.stable_by) =
            (route.get(), by_source.get().then_some(StableBy::Source));
        let (client, name) = (page.session.client(), page.name.get_value());
        busy.set(true);
        spawn_local(async move {
            let started = client.start_rollout(&name, &settings, &WriteOptions::new()).await;
            busy.try_set(false);
            page.live.refresh();
            started.iter().for_each(|it| super::show_warnings(toasts, &it.value));
            problem.try_set(started.as_ref().err().map(explain_write));
            open.try_set(started.is_err());
            if started.is_err() {
                focus_first_fault();
            }
        });
    };
    let error_at = move |pointer: &str| {
        let errors = problem.get()?.errors;
        let error = errors.iter().find(|it| it.pointer.starts_with(pointer))?;
        let is_unselected = pointer == "/pool" && pool.read_untracked().is_empty();
        Some(if is_unselected { tr!("Select a pool").to_owned() } else { i18n::fault(error) })
    };
    let [route_error, pool_error, steps_error, step_error, errors_error, latency_error] =
        POINTERS.map(|pointer| Signal::derive(move || error_at(pointer)));
    let pool_field = move || {
        let pools = pools(page, route.read().as_deref());
        if pools.iter().all(|it| it.0 != pool.get_untracked()) {
            pool.set(String::new());
        }
        view! { <SelectField label=tr!("Pool with the new version") value=pool choices=pools error=pool_error /> }
    };
    let failure = move || {
        let (title, problem) = (tr!("Could not start the rollout"), problem.get()?);
        POINTERS
            .into_iter()
            .all(|it| error_at(it).is_none())
            .then(|| view! { <Failure title problem /> })
    };
    view! {
        <form class="stack" novalidate=true on:submit=submit>
            <div class="grid">
                <SelectField label=tr!("Traffic to move") value=route choices=targets error=route_error />
                {pool_field}
                <TextField label=tr!("Steps (%)") value=steps error=steps_error />
                <TextField label=tr!("Minimum time per step (seconds)") value=step_s numeric=true error=step_error />
                <TextField label=tr!("Allowed increase in errors (percentage points)") value=errors error=errors_error />
                <TextField label=tr!("Allowed increase in response time (%)") value=latency numeric=true error=latency_error />
            </div>
            <label class="check">
                <input type="checkbox" bind:checked=by_source />
                <span>{tr!("Keep each client address on one pool, even without session persistence")}</span>
            </label>
            {failure}
            <div class="dialog-foot">
                <Button text=tr!("Cancel") press=move || open.set(false) />
                <Button look=Look::Primary submit=true busy text=tr!("Start rollout") />
            </div>
        </form>
    }
    .into_any()
}
