//! The list of history entries, grouped by day, with its filter controls.

use ballast_model::ResourceRef;
use leptos::prelude::*;
use leptos_router::components::A;

use super::reader::{DatedLine, HistoryReader, Source};
use super::times::{Span, hour};
use crate::components::{
    Badge, Button, Empty, Failure, Finder, Loading, ObjectLink, Said, SelectField, Symbol, Tone,
};
use crate::i18n::{say, tr};
use crate::live::clock;
use crate::measured::marks;
use crate::past::digest::Digest;
use crate::past::{ChangeSelector, Line, What, who};

/// Maximum number of resources listed in one entry.
const NAMED_MAX_COUNT: usize = 6;

/// The list of entries. If `undo` is set, changes that can be undone get an Undo button.
#[component]
pub(crate) fn HistoryList(reader: HistoryReader, undo: Option<Callback<u64>>) -> impl IntoView {
    let is_read = Memo::new(move |_| reader.feed.with(Option::is_some));
    let is_empty = Memo::new(move |_| reader.count().0 == 0);
    let problem = move || {
        let problem = reader.problem.get()?;
        Some(view! { <Failure title=tr!("Could not load the history") problem /> })
    };
    let key =
        |dated: &DatedLine| (dated.line.key.clone(), dated.line.actor.clone(), dated.day.clone());
    let content = move || match (is_read.get(), is_empty.get()) {
        (false, _) if reader.problem.with(Option::is_some) => ().into_any(),
        (false, _) => view! { <Loading /> }.into_any(),
        (true, true) => {
            view! { <Empty symbol=Symbol::Search title=tr!("No matching entries") /> }.into_any()
        }
        (true, false) => view! {
            <ol class="past">
                <For
                    each=move || reader.shown()
                    key
                    children=move |dated| view! { <PastLine reader dated undo /> }
                />
            </ol>
        }
        .into_any(),
    };
    view! {
        <Filter reader />
        {problem}
        {content}
        <Show when=move || is_read.get() && reader.has_more()>
            <div class="button-row">
                <Button text=tr!("Show older") busy=reader.is_reading press=move || reader.more() />
            </div>
        </Show>
    }
}

/// The search box and filter controls.
#[component]
fn Filter(reader: HistoryReader) -> impl IntoView {
    let count = move || {
        let (count, has_older) = reader.count();
        if has_older { format!("{count}+") } else { count.to_string() }
    };
    let special = match reader.source {
        Source::Changes => tr!("Include member failures and failovers"),
        Source::Trail => tr!("Denied only"),
    };
    let one_resource = move || {
        let resource = reader.resource.get();
        let here = match reader.source {
            Source::Changes => "/changes",
            Source::Trail => "/audit",
        };
        (!resource.is_empty()).then(|| {
            view! {
                <p class="past-of">
                    {say!("Only {resource}", resource)} " "
                    <A href=here>{tr!("Show all resources")}</A>
                </p>
            }
        })
    };
    view! {
        <div class="past-filter">
            <Finder text=reader.search hint=tr!("Search by user, resource or comment ( / )") count=Signal::derive(count) />
            <SelectField label=tr!("Time range") value=reader.span choices=Span::choices() bare=true />
            <label class="check">
                <input type="checkbox" bind:checked=reader.is_special />
                <span>{special}</span>
            </label>
        </div>
        {one_resource}
    }
}

#[component]
fn PastLine(reader: HistoryReader, dated: DatedLine, undo: Option<Callback<u64>>) -> impl IntoView {
    let DatedLine { line, day } = dated;
    let day = day.map(|day| view! { <h3 class="past-day">{day}</h3> });
    let index = line.index;
    let digest = Memo::new(move |_| reader.digests.with(|all| all.get(&index).cloned()));
    let summary = (reader.source == Source::Changes && line.is_edit()).then(|| {
        let text = move || digest.with(|it| it.as_ref().map(|it| it.summary.clone()));
        view! { <span class="past-summary" title=text>{text}</span> }
    });
    let undo = undo.filter(|_| matches!(line.what, What::Done { can_roll_back: true, .. }));
    let undo = undo.map(|undo| {
        let label = say!("Undo change {index}", index);
        let press = move || undo.run(index);
        view! { <Button symbol=Symbol::Undo text=tr!("Undo…") label press /> }
    });
    let source = (!line.source.is_empty()).then(|| {
        let source = &line.source;
        view! { <span class="quiet small">{say!("from {source}", source)}</span> }
    });
    let note = (!line.note.is_empty()).then(|| {
        let note = match line.cause.clone() {
            Some(diagnostic) => view! { <Said diagnostic /> }.into_any(),
            None => line.note.clone().into_any(),
        };
        view! { <p class="past-note">{note}</p> }
    });
    view! {
        <li>
            {day}
            <div class="past-line">
                <time class="past-when" title=clock(line.at_ms)>
                    {hour(line.at_ms)}
                </time>
                <div class="past-what">
                    <div class="line-head">
                        <strong>{who(&line.actor)}</strong>
                        {title(&line, digest)}
                        {summary}
                        {source}
                    </div>
                    {about(&line)}
                    {note}
                </div>
                {undo}
            </div>
        </li>
    }
}

/// The title of an entry: a link for a change, or else a badge with an icon, a color and a label.
fn title(line: &Line, digest: Memo<Option<Digest>>) -> AnyView {
    let text = line.title();
    let (tone, symbol) = match &line.what {
        What::Done { action, .. } => {
            let is_plain = action == "edit";
            let text = move || {
                let verb = digest.with(|it| it.as_ref()?.verb).filter(|_| is_plain);
                verb.map_or_else(|| text.clone(), str::to_owned)
            };
            let (href, index) = (ChangeSelector::Change(line.index).path(), line.index);
            return view! {
                <A href>
                    {text}
                    <span class="past-index">{format!(" #{index}")}</span>
                </A>
            }
            .into_any();
        }
        What::Accessed { .. } => (Tone::Neutral, Symbol::Account),
        What::Refused { .. } => (Tone::Warning, Symbol::Warning),
        What::Seen { what, .. } => match what {
            marks::What::Changed => (Tone::Accent, Symbol::Edit),
            marks::What::Down => (Tone::Bad, Symbol::Down),
            marks::What::Moved => (Tone::Accent, Symbol::Move),
            marks::What::Up => (Tone::Good, Symbol::Up),
        },
    };
    view! { <Badge tone symbol text /> }.into_any()
}

/// The subject of an entry: the denied request, or the affected resources.
fn about(line: &Line) -> AnyView {
    match &line.what {
        What::Refused { request, .. } => {
            view! { <code class="small">{request.clone()}</code> }.into_any()
        }
        _ => links(&line.resources, line.resource_count),
    }
}

/// Links to the first few resources. `count` is the total, from which "and N more" is computed.
pub(super) fn links(resources: &[ResourceRef], count: usize) -> AnyView {
    let link = |resource: &ResourceRef| {
        let resource = resource.clone();
        view! { <li><ObjectLink resource /></li> }
    };
    let links: Vec<_> = resources.iter().take(NAMED_MAX_COUNT).map(link).collect();
    if links.is_empty() {
        return ().into_any();
    }
    let more = count.saturating_sub(links.len());
    let more = (more > 0).then(|| {
        let text = say!("and {more} more", more);
        view! { <li class="quiet">{text}</li> }
    });
    let label = tr!("Resources");
    view! { <ul class="objects" aria-label=label>{links} {more}</ul> }.into_any()
}
