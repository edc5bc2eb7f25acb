//! Charts of requests, errors and response times in the last hour, with related events.

use leptos::prelude::*;
use leptos_router::components::A;

use crate::components::{Chart, EventList, Failure, Frame};
use crate::i18n::tr;
use crate::measured::panels::health_panels;
use crate::measured::view::View;

/// Maximum number of events listed initially.
const HAPPENED_MAX_COUNT: usize = 3;

/// Renders the card. It is hidden from accounts that may not see cluster-wide totals.
pub(crate) fn last_hour(frame: Frame) -> AnyView {
    let past = frame.past;
    let panels = Memo::new(move |_| past.with(health_panels).unwrap_or_default());
    let titles = Memo::new(move |_| {
        panels.with(|panels| panels.iter().map(|panel| panel.title).collect::<Vec<_>>())
    });
    let is_allowed = Memo::new(move |_| {
        past.problem.with(|problem| problem.as_ref().is_none_or(|problem| problem.status != 400))
    });
    let is_empty = Memo::new(move |_| past.with(|it| it.points.is_empty()).unwrap_or_default());
    let problem = move || {
        let problem = past.problem.get();
        problem.map(|problem| view! { <Failure title=tr!("Could not load metrics") problem /> })
    };
    let chart = move |title: &'static str| view! { <Chart frame panels title /> };
    view! {
        <Show when=move || is_allowed.get()>
            <section class="card" aria-labelledby="last-hour-head">
                <div class="card-head">
                    <h2 id="last-hour-head">{tr!("Last hour")}</h2>
                    <A href=past.view.with_untracked(View::path)>{tr!("Details")}</A>
                </div>
                {problem}
                <Show when=move || is_empty.get()>
                    <p class="quiet">{tr!("No data yet")}</p>
                </Show>
                <div class="charts">
                    <For each=move || titles.get() key=|title| *title children=chart />
                </div>
                <EventList frame max_count=HAPPENED_MAX_COUNT />
            </section>
        </Show>
    }
    .into_any()
}
