//! The Metrics page: time series for all virtual servers, or for one virtual server, pool or member, with events.
//!
//! The URL holds the entire selection. Every choice is therefore a link, the browser's Back button works, and a shared
//! URL shows the same charts.

mod choices;
mod last_hour;
mod table;

use ballast_model::measurements::MissingPart;
use ballast_model::{Kind, ResourceRef};
use leptos::prelude::*;
use leptos_router::components::A;
use leptos_router::hooks::use_query_map;

use super::name_page;
use super::virtual_server::reasons;
use crate::components::{
    Button, Chart, Empty, EventList, Failure, Foreign, Frame, Icon, Loading, Look, MetricsHistory,
    ObjectLink, Symbol, clock_to_s, fresh_id,
};
use crate::format;
use crate::i18n::{say, tr};
use crate::kind;
use crate::measured::panels::{Fact, Panel, facts, panels};
use crate::measured::view::View;
use crate::rates::Subject;

pub(crate) use last_hour::last_hour;

/// Maximum number of events listed initially.
const HAPPENED_MAX_COUNT: usize = 10;

/// The Metrics page.
#[component]
pub(crate) fn Metrics() -> impl IntoView {
    let query = use_query_map();
    let view = Memo::new(move |_| query.with(|query| View::read(&|name| query.get(name))));
    let of = Memo::new(move |_| view.with(|view| view.of.clone()));
    let frame = Frame::new(MetricsHistory::follow(view.into()));
    view! {
        {move || of.with(head)}
        {choices::draw(frame, view)}
        {content(frame, panels_of(frame.past, of))}
    }
}

/// The metrics subject of a resource, if its kind has metrics.
pub(super) fn subject_of(kind: Kind, name: &str) -> Option<Subject> {
    match kind {
        Kind::Pool => Some(Subject::Pool(name.to_owned())),
        Kind::Site => Some(Subject::VirtualServer(ballast_model::spec::site::key(name))),
        Kind::VirtualServer => Some(Subject::VirtualServer(name.to_owned())),
        _ => None,
    }
}

/// The Metrics tab of a resource's page.
pub(super) fn resource_metrics(of: Subject) -> AnyView {
    let view = View::new(of.clone());
    let path = view.path();
    let frame = Frame::new(MetricsHistory::follow(Signal::stored(view)));
    view! {
        <div class="page-head">
            <h2>{tr!("Last hour")}</h2>
            <A href=path>{tr!("Change time range or node")}</A>
        </div>
        {content(frame, panels_of(frame.past, Memo::new(move |_| of.clone())))}
    }
    .into_any()
}

fn panels_of(past: MetricsHistory, of: Memo<Subject>) -> Memo<Vec<Panel>> {
    let reasons = reasons();
    Memo::new(move |_| {
        let panels = reasons.with(|reasons| {
            let reason = |code: &str| reasons.find(code).text.chosen().to_owned();
            past.with(|measured| of.with(|of| panels(measured, of, &reason)))
        });
        panels.unwrap_or_default()
    })
}

/// The page header: the subject, a breadcrumb, and a link to the resource's own page.
fn head(of: &Subject) -> AnyView {
    let resource = |kind, name: &str| ResourceRef { kind, name: name.to_owned() };
    let (title, resource) = match of {
        Subject::All => (tr!("All virtual servers").to_owned(), None),
        Subject::Member { pool, member } => {
            (say!("Member {member}", member), Some(resource(Kind::Pool, pool)))
        }
        Subject::Pool(name) => (kind::title(Kind::Pool, name), Some(resource(Kind::Pool, name))),
        Subject::VirtualServer(name) => {
            let (kind, name) = ballast_model::spec::site::resolve(name);
            (kind::title(kind, name), Some(resource(kind, name)))
        }
    };
    let title = format::sentence(&title);
    name_page(&format!("{} · {title}", tr!("Metrics")));
    let is_one = resource.is_some();
    view! {
        <header class="page-head">
            <div>
                <p class="quiet trail">
                    {tr!("Metrics")} {is_one.then(|| view! { " › " <A href="/measurements">{tr!("All virtual servers")}</A> })}
                </p>
                <h1>{title}</h1>
            </div>
            {resource.map(|resource| view! { <ObjectLink resource /> })}
        </header>
    }
    .into_any()
}

fn content(frame: Frame, panels: Memo<Vec<Panel>>) -> AnyView {
    let past = frame.past;
    let is_read = Memo::new(move |_| past.with(|_| ()).is_some());
    let is_empty = Memo::new(move |_| past.with(|it| it.points.is_empty()).unwrap_or_default());
    let problem = move || {
        let problem = past.problem.get()?;
        // An account that is scoped by label can't see cluster-wide totals.
        let is_limited = problem.status == 400 && past.view.with(|view| view.of == Subject::All);
        Some(match is_limited {
            true => view! {
                <Empty symbol=Symbol::VirtualServers title=tr!("Select a virtual server or pool") hint=tr!("Your account is scoped by label, so cluster-wide totals are not available.") />
            }
            .into_any(),
            false => view! { <Failure title=tr!("Could not load metrics") problem /> }.into_any(),
        })
    };
    let shown = move || {
        match (is_read.get(), is_empty.get()) {
        (false, _) if past.problem.with(Option::is_some) => ().into_any(),
        (false, _) => view! { <Loading /> }.into_any(),
        (true, true) => {
            view! { <Empty symbol=Symbol::Measurements title=tr!("No data in this time range") hint=tr!("Traffic nodes record metrics every 10 seconds while they are running.") /> }
                .into_any()
        }
        (true, false) => charts(frame, panels),
    }
    };
    view! {
        {problem}
        {missing(past)}
        {shown}
    }
    .into_any()
}

/// Warns about nodes whose data is missing from the charts, which would otherwise look like a drop in traffic.
fn missing(past: MetricsHistory) -> AnyView {
    let parts = Memo::new(move |_| past.with(|it| it.missing.clone()).unwrap_or_default());
    let notice = move || {
        let parts = parts.get();
        let part = |part: MissingPart| {
            view! { <li>{part.node} ": " <Foreign text=part.why /></li> }
        };
        (!parts.is_empty()).then(|| {
            view! {
                <div class="notice warning" role="status">
                    <Icon symbol=Symbol::Warning />
                    <div>
                        <strong>{tr!("Some data is missing")}</strong>
                        <ul>{parts.into_iter().map(part).collect_view()}</ul>
                    </div>
                </div>
            }
        })
    };
    notice.into_any()
}

fn charts(frame: Frame, panels: Memo<Vec<Panel>>) -> AnyView {
    let past = frame.past;
    let titles = Memo::new(move |_| {
        panels.with(|panels| panels.iter().map(|panel| panel.title).collect::<Vec<_>>())
    });
    let told = Memo::new(move |_| {
        let told = past.with(|measured| measured.total.as_ref().map(facts));
        told.flatten().unwrap_or_default()
    });
    let chart = move |title: &'static str| view! { <Chart frame panels title /> };
    view! {
        <div class="tiles many" class:late=move || past.is_late()>
            {move || told.get().into_iter().map(tile).collect_view()}
        </div>
        <section class="card" aria-label=tr!("Metrics")>
            {moment(frame)}
            <div class="charts" class:late=move || past.is_late()>
                <For each=move || titles.get() key=|title| *title children=chart />
            </div>
            <EventList frame max_count=HAPPENED_MAX_COUNT />
            {table::draw(frame, panels)}
        </section>
    }
    .into_any()
}

fn tile(fact: Fact) -> AnyView {
    view! {
        <div class="tile">
            <span class="tile-name">{fact.name}</span>
            <span class="tile-value" class:bad=fact.is_bad>
                {fact.value}
            </span>
            <span class="tile-note">{fact.note}</span>
        </div>
    }
    .into_any()
}

/// The slider that selects the time whose values all charts show. It replaces hovering for keyboard and touch users.
fn moment(frame: Frame) -> AnyView {
    let id = fresh_id();
    let last = move || frame.axis.with(|axis| axis.count.saturating_sub(1));
    let step = move || frame.step().unwrap_or_else(last);
    let text = move || match frame.step() {
        None => tr!("Latest values").to_owned(),
        Some(step) => {
            let at = clock_to_s(frame.axis.with(|axis| axis.at_ms(step)));
            say!("Values at {at}", at)
        }
    };
    let choose = move |event: leptos::ev::Event| {
        if let Ok(step) = event_target_value(&event).parse() {
            frame.hold(step);
        }
    };
    let is_pinned = move || frame.pinned.with(Option::is_some);
    view! {
        <div class="moment">
            <label for=id.clone()>{text}</label>
            <input
                id=id
                type="range"
                min="0"
                max=move || last().to_string()
                prop:value=move || step().to_string()
                aria-valuetext=text
                on:input=choose
            />
            <Show when=is_pinned>
                <Button
                    look=Look::Quiet
                    text=tr!("Back to latest")
                    press=move || frame.pinned.set(None)
                />
            </Show>
        </div>
    }
    .into_any()
}
