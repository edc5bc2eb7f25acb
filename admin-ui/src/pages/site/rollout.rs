//! The card of a site's rollout: its steps, how the two pools compare, and the buttons that control it.

mod start;

use ballast_client::WriteOptions;
use ballast_model::Role;
use ballast_model::spec::site::rollout::{
    Excess, PoolComparison, PoolMeasurement, Rollout, RolloutAction, RolloutState,
};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde::Deserialize;
use serde_json::Value;

use super::Page;
use crate::components::{Button, Table, Toasts, state_badge};
use crate::format;
use crate::i18n::{say, tr};
use crate::list::State;
use crate::session::explain_write;

/// How often the measurements of an active rollout are loaded, in ms.
const REFRESH_MS: u64 = 2_000;

pub(super) fn unfinished(site: &Value) -> Option<Rollout> {
    let stored = Rollout::deserialize(&site["spec"]["rollout"]).ok();
    stored.filter(|it| it.state != RolloutState::Finished)
}

/// Whether a rollout sends a share of the site's own pool's requests to its canary.
pub(super) fn divides_rest(site: &Value) -> bool {
    unfinished(site).is_some_and(|it| {
        it.settings.route.is_none()
            && matches!(it.state, RolloutState::Running | RolloutState::Paused)
    })
}

pub(super) fn card(page: Page) -> AnyView {
    let (title, is_starting) = (tr!("Automatic rollout"), RwSignal::new(false));
    let rollout = Memo::new(move |_| unfinished(&page.document.read()));
    let state = Memo::new(move |_| rollout.read().as_ref().map(|it| it.state));
    let is_last_step = Memo::new(move |_| {
        rollout.get().is_some_and(|it| it.advanced().state == RolloutState::Promoted)
    });
    let can_start = move || {
        page.may_change.get() && !state.get().is_some_and(|it| RolloutAction::Abort.applies_to(it))
    };
    let buttons = move || {
        let actions = RolloutAction::ALL
            .into_iter()
            .filter(|it| state.get().is_some_and(|state| it.applies_to(state)));
        let facts = (is_last_step.get(), state.get() == Some(RolloutState::Promoted));
        actions.map(|action| button(page, action, facts)).collect_view()
    };
    let progress = move || match rollout.get() {
        Some(rollout) => progress(&rollout),
        None => {
            let text = tr!(
                "A rollout moves traffic to another pool in steps, and rolls back if that pool has more errors or is slower. For a fixed share, click Canary… under Routes."
            );
            view! { <p class="quiet">{text}</p> }.into_any()
        }
    };
    let measured = measured(page, rollout);
    view! {
        <section class="card stack" aria-label=title>
            <div class="card-head">
                <h2>{title}</h2>
                <div class="rollout-buttons">
                    {buttons}
                    <Show when=can_start>
                        <Button text=tr!("Start rollout…") press=move || is_starting.set(true) />
                    </Show>
                </div>
            </div>
            {progress}
            {move || Some(table(&rollout.get()?, measured.get()?))}
        </section>
        {start::dialog(page, is_starting)}
    }
    .into_any()
}

/// The measurements of the current step or, once the rollout has ended, those of its last decision.
fn measured(page: Page, rollout: Memo<Option<Rollout>>) -> Signal<Option<PoolComparison>> {
    let live = RwSignal::new(None::<Rollout>);
    let round = Memo::new(move |_| {
        let step = rollout.read().as_ref().filter(|it| it.state.is_active())?.changed_at_ms;
        Some((step, page.live.now_ms.get() / REFRESH_MS))
    });
    Effect::new(move |_| {
        if round.get().is_some() {
            let (client, name) = (page.session.client(), page.name.get_value());
            spawn_local(async move {
                live.try_set(client.rollout(&name).await.ok());
            });
        }
    });
    Signal::derive(move || match rollout.get()? {
        stored if stored.state.is_active() => {
            live.get().filter(|it| it.changed_at_ms == stored.changed_at_ms)?.comparison
        }
        stored => stored.comparison,
    })
}

fn button(
    page: Page,
    action: RolloutAction,
    (is_last_step, is_promoted): (bool, bool),
) -> Option<AnyView> {
    let is_operator = page.session.may(Role::Operator);
    let (text, is_allowed) = match action {
        RolloutAction::Pause => (tr!("Pause rollout"), is_operator),
        RolloutAction::Resume => (tr!("Resume rollout"), is_operator),
        RolloutAction::Advance if is_last_step => (tr!("Promote now"), page.may_change.get()),
        RolloutAction::Advance => (tr!("Go to next step"), page.may_change.get()),
        RolloutAction::Abort => (tr!("Abort rollout"), is_operator),
        RolloutAction::Finish if is_promoted => (tr!("Finish rollout"), page.may_change.get()),
        RolloutAction::Finish => (tr!("Dismiss rollout"), page.may_change.get()),
    };
    let (busy, toasts) = (RwSignal::new(false), Toasts::here());
    let press = move || {
        let (client, name) = (page.session.client(), page.name.get_value());
        busy.set(true);
        spawn_local(async move {
            match client.control_rollout(&name, action, &WriteOptions::new()).await {
                Ok(written) => show_warnings(toasts, &written.value),
                Err(error) => {
                    toasts.bad(tr!("Could not change the rollout"), &explain_write(&error));
                }
            }
            busy.try_set(false);
            page.live.refresh();
        });
    };
    is_allowed.then(|| view! { <Button text busy press /> }.into_any())
}

/// Shows every warning in the response to a change of a rollout. There is no review dialog that lists them.
fn show_warnings(toasts: Toasts, site: &Value) {
    let warnings = site["warnings"].as_array().into_iter().flatten();
    warnings.filter_map(Value::as_str).for_each(|it| toasts.warn(vec![it.to_owned()]));
}

fn progress(rollout: &Rollout) -> AnyView {
    let (canary, stable, percent) =
        (&rollout.settings.pool, &rollout.stable_pool, rollout.percent());
    let share = || {
        say!(
            "Pool {canary} gets {percent}% of the new clients, and pool {stable} the rest.",
            canary,
            percent,
            stable
        )
    };
    let back = || say!("Pool {stable} gets all traffic, and pool {canary} none.", stable, canary);
    let (state, name, text) = match rollout.state {
        RolloutState::Preparing => (
            State::Waiting,
            tr!("Preparing"),
            say!("Waiting for an available member in pool {canary}.", canary),
        ),
        RolloutState::Running => (State::Waiting, tr!("In progress"), share()),
        RolloutState::Paused => (State::Warning, tr!("Paused"), share()),
        RolloutState::Promoted => {
            let text = say!(
                "Pool {canary} gets all new clients. Finish the rollout when the sessions in pool {stable} have ended.",
                canary,
                stable
            );
            (State::Good, tr!("Promoted"), text)
        }
        RolloutState::RolledBack => {
            let cause = match rollout.comparison.unwrap_or_default() {
                it if it.is_canary_down => say!("Pool {canary} had no available member.", canary),
                it if it.is_canary_slow => say!("Pool {canary} was too slow.", canary),
                it => match it.canary.excess_over(&it.stable) {
                    Excess::Errors => say!("Pool {canary} had too many errors.", canary),
                    Excess::Retries => say!("Pool {canary} needed too many retries.", canary),
                    Excess::ClientErrors => {
                        say!("Pool {canary} had too many 4xx responses.", canary)
                    }
                    Excess::Redirects => say!("Pool {canary} had too many 3xx responses.", canary),
                },
            };
            (State::Bad, tr!("Rolled back"), format!("{cause} {}", back()))
        }
        RolloutState::Aborted | RolloutState::Finished => (State::Off, tr!("Aborted"), back()),
    };
    let route =
        rollout.settings.route.as_ref().map(|route| say!("Only route {route} is affected.", route));
    let steps = rollout.settings.steps.iter().chain(&[100]).map(|&step| {
        let current = (step == percent).then_some("step");
        view! { <li class:reached={step <= percent} aria-current=current>{format!("{step}%")}</li> }
    });
    view! {
        <p>{state_badge(state, name)} " " {text} " " {route}</p>
        <ol class="rollout-steps" aria-label=tr!("Steps of the rollout")>{steps.collect_view()}</ol>
    }
    .into_any()
}

fn table(rollout: &Rollout, comparison: PoolComparison) -> AnyView {
    let row = |pool: &str, it: PoolMeasurement| {
        view! {
            <tr>
                <th scope="row">{pool.to_owned()}</th>
                <td class="number">{format::count(it.request_count)}</td>
                {it.percents().map(|it| view! { <td class="number">{format!("{it:.2}%")}</td> })}
                <td class="number">{format::count(it.retry_count)}</td>
                <td class="number">{format::duration(it.average_us)}</td>
            </tr>
        }
    };
    let rows = [
        row(&rollout.stable_pool, comparison.stable),
        row(&rollout.settings.pool, comparison.canary),
    ];
    let heads = vec![
        (tr!("Pool"), ""),
        (tr!("Requests"), "number"),
        (tr!("Error rate"), "number"),
        ("4xx", "number"),
        ("3xx", "number"),
        (tr!("Retries"), "number"),
        (tr!("Average response time"), "number"),
    ];
    let left_s = u64::from(rollout.settings.step_s).saturating_sub(comparison.duration_s);
    let waiting = (rollout.state == RolloutState::Running).then(|| match left_s {
        0 => say!("This step continues until the comparison is clear, no response is overdue, and the canary's members and discovery source work."),
        _ => say!("This step lasts at least another {span}.", span = format::span(left_s * 1_000)),
    });
    view! {
        <Table caption=tr!("Comparison of the two pools") heads>{rows}</Table>
        {waiting.map(|text| view! { <p class="quiet">{text}</p> })}
    }
    .into_any()
}
