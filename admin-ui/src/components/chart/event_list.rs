//! The list of events that may explain the charts, with links to their details.

use leptos::prelude::*;
use leptos_router::components::A;

use super::frame::{Frame, clock_to_s};
use crate::components::{Icon, Said, Symbol};
use crate::i18n::{say, tr};
use crate::measured::marks::{TimelineEvent, What, timeline_events};

/// Lists the newest `max_count` events in the charts' time range. A button shows the rest.
#[component]
pub(crate) fn EventList(frame: Frame, max_count: usize) -> impl IntoView {
    let all =
        Memo::new(move |_| frame.past.with(|it| timeline_events(&it.marks)).unwrap_or_default());
    let is_whole = RwSignal::new(false);
    let count = move || if is_whole.get() { usize::MAX } else { max_count };
    let lines = move || {
        let count = count();
        all.with(|all| all.iter().take(count).map(|it| line(frame, it)).collect_view())
    };
    let more = Memo::new(move |_| all.with(Vec::len).saturating_sub(count()));
    view! {
        <section class="happened" aria-label=tr!("Events in this time range")>
            <div class="happened-head">
                <p class="small-head">{tr!("Events in this time range")}</p>
                <label class="check">
                    <input type="checkbox" bind:checked=frame.shows_marks />
                    <span>{tr!("Mark on charts")}</span>
                </label>
            </div>
            <Show when=move || all.with(Vec::is_empty)>
                <p class="quiet small">
                    {move || frame.past.with(|_| tr!("No configuration changes, member failures or failovers.")).unwrap_or(tr!("Loading…"))}
                </p>
            </Show>
            <ul>{lines}</ul>
            <Show when=move || { more.get() > 0 }>
                <button type="button" class="button quiet" on:click=move |_| is_whole.set(true)>
                    {move || {
                        let more = more.get();
                        say!("Show {more} more", more)
                    }}
                </button>
            </Show>
        </section>
    }
}

fn line(frame: Frame, timeline_event: &TimelineEvent) -> AnyView {
    let TimelineEvent { at_ms, what, text, why, cause, nodes, path, .. } = timeline_event.clone();
    let (symbol, class) = match what {
        What::Changed => (Symbol::Edit, "accent"),
        What::Down => (Symbol::Down, "bad"),
        What::Moved => (Symbol::Move, "warning"),
        What::Up => (Symbol::Up, "good"),
    };
    let nodes = (!nodes.is_empty()).then(|| format!(" ({})", nodes.join(", ")));
    let why = match cause {
        Some(diagnostic) => Some(view! { <Said diagnostic /> }.into_any()),
        None => (!why.is_empty()).then(|| view! { <span>{why}</span> }.into_any()),
    };
    view! {
        <li class:here=move || frame.is_at(at_ms)>
            <time>{clock_to_s(at_ms)}</time>
            <span class=class>
                <Icon symbol />
            </span>
            <span>
                <A href=path>{text}</A>
                <span class="quiet small">" " {why} {nodes}</span>
            </span>
        </li>
    }
    .into_any()
}
