//! Live requests: a filter, the most recent requests, and the attributes that failed requests have in common.
//!
//! Invariant: while a request is expanded, the list is frozen and new requests are buffered.

use std::collections::BTreeMap;

use ballast_client::TailEvent;
use ballast_model::Role;
use ballast_model::tail::ANY_REASON;
use leptos::ev::SubmitEvent;
use leptos::prelude::*;

use super::stream::Stream;
use super::{Site, focus_section};
use crate::components::{
    Badge, Button, Empty, Icon, Symbol, Table, TextField, Tone, focus_first_fault,
};
use crate::format;
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::pages::request_row;
use crate::session::Session;
use crate::virtual_server::served::{By, FilterInput, Log, Served, filter};

/// How long a hidden tab keeps its stream open, in ms. A node allows only a limited number of viewers.
const HIDDEN_MAX_MS: u64 = 10 * 60 * 1_000;

/// The connection state of the live stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamState {
    /// Not started, or paused.
    Off,
    Opening,
    Open,
    Refused,
}

/// The filter, the stream, and the requests received. Cheap to copy.
#[derive(Clone, Copy)]
pub(super) struct Watch {
    session: Session,
    live: Live,
    virtual_server: StoredValue<String>,
    /// The filter inputs, in the order of [`By::ALL`].
    typed: [RwSignal<String>; By::ALL.len()],
    faults: RwSignal<FilterInput>,
    /// The active filter, which all requests in `log` match.
    applied: RwSignal<FilterInput>,
    pub(super) link: RwSignal<StreamState>,
    log: RwSignal<Log>,
    newer: StoredValue<Log>,
    newer_count: RwSignal<usize>,
    /// The key of the expanded request.
    opened: RwSignal<Option<u64>>,
    hidden_since_ms: StoredValue<Option<u64>>,
    stream: StoredValue<Option<Stream>, LocalStorage>,
}

impl Watch {
    /// Creates an idle watch. Its stream is closed when the current reactive owner is cleaned up.
    pub(super) fn new(virtual_server: &str) -> Self {
        let watch = Self {
            session: Session::here(),
            live: Live::here(),
            virtual_server: StoredValue::new(virtual_server.to_owned()),
            typed: By::ALL.map(|_| RwSignal::new(String::new())),
            faults: RwSignal::new(FilterInput::new()),
            applied: RwSignal::new(FilterInput::new()),
            link: RwSignal::new(StreamState::Off),
            log: RwSignal::new(Log::default()),
            newer: StoredValue::new(Log::default()),
            newer_count: RwSignal::new(0),
            opened: RwSignal::new(None),
            hidden_since_ms: StoredValue::new(None),
            stream: StoredValue::new_local(None),
        };
        on_cleanup(move || drop(watch.stream.try_update_value(Option::take)));
        watch
    }

    /// Starts watching the requests that match `wanted`, and moves the focus to the card.
    pub(super) fn show(self, wanted: FilterInput) {
        self.choose(&wanted);
        focus_section("requests-head");
    }

    /// Sets the filter to `wanted` and starts watching.
    fn choose(self, wanted: &FilterInput) {
        for (by, typed) in By::ALL.into_iter().zip(self.typed) {
            typed.set(wanted.get(&by).cloned().unwrap_or_default());
        }
        self.start();
    }

    fn start(self) {
        let all = By::ALL.into_iter().zip(self.typed);
        let typed = all.map(|(by, typed)| (by, typed.get_untracked().trim().to_owned()));
        let typed: FilterInput = typed.filter(|(_, text)| !text.is_empty()).collect();
        let wanted = self.virtual_server.with_value(|name| filter(name, &typed));
        let wanted = match wanted {
            Ok(wanted) => wanted,
            Err(faults) => {
                self.faults.set(faults);
                return focus_first_fault();
            }
        };
        self.stop();
        self.faults.set(FilterInput::new());
        self.applied.set(typed);
        self.opened.set(None);
        self.log.update(Log::clear);
        self.newer.update_value(Log::clear);
        self.hidden_since_ms.set_value(None);
        let stream = Stream::open(&self.session.client().tail_url(&wanted, None), self);
        self.link.set(if stream.is_some() { StreamState::Opening } else { StreamState::Refused });
        self.stream.set_value(stream);
    }

    fn stop(self) {
        // Dropping the stream closes it.
        self.stream.set_value(None);
        self.link.set(StreamState::Off);
    }

    /// Buffers an event from the stream.
    pub(super) fn take(self, event: TailEvent) {
        self.newer.update_value(|log| match event {
            TailEvent::Record(record) => log.push(record),
            TailEvent::LeftOut { left_out_count, .. } => log.left_out_count += left_out_count,
            TailEvent::Unreachable { node, why } => {
                log.silent.insert(node, why);
            }
        });
    }

    /// Moves the buffered requests into the list, unless a request is expanded.
    pub(super) fn show_newer(self) {
        if self.is_hidden_too_long() {
            return self.stop();
        }
        let (count, has_news) = self.newer.with_value(|newer| {
            let is_same = self.log.with_untracked(|log| log.silent == newer.silent);
            (newer.served.len(), !newer.served.is_empty() || newer.left_out_count > 0 || !is_same)
        });
        if self.opened.get_untracked().is_some() {
            if self.newer_count.get_untracked() != count {
                self.newer_count.set(count);
            }
        } else if has_news {
            self.newer_count.set(0);
            self.newer.update_value(|newer| self.log.update(|log| log.append(newer)));
        }
    }

    /// Whether the tab has been hidden for longer than [`HIDDEN_MAX_MS`].
    fn is_hidden_too_long(self) -> bool {
        if !document().hidden() {
            self.hidden_since_ms.set_value(None);
            return false;
        }
        let now_ms = self.live.now_ms.get_untracked();
        let since_ms = self.hidden_since_ms.get_value().unwrap_or(now_ms);
        self.hidden_since_ms.set_value(Some(since_ms));
        now_ms.saturating_sub(since_ms) > HIDDEN_MAX_MS
    }
}

/// Renders the Live requests card.
pub(super) fn draw(site: Site) -> AnyView {
    let content = move || match site.session.may(Role::Operator) {
        true => view! {
            {controls(site.watch)}
            {in_common(site.watch)}
            {list(site)}
        }
        .into_any(),
        false => {
            view! { <p class="quiet">{tr!("Watching requests requires the operator role.")}</p> }
                .into_any()
        }
    };
    view! {
        <section class="card stack" aria-labelledby="requests-head">
            <div class="card-head">
                <h2 id="requests-head" tabindex="-1">
                    {tr!("Live requests")}
                </h2>
                {move || state(site.watch)}
            </div>
            {content}
        </section>
    }
    .into_any()
}

/// A badge with the connection state of the stream.
fn state(watch: Watch) -> Option<AnyView> {
    let (tone, symbol, text) = match watch.link.get() {
        StreamState::Off if watch.log.with(|log| log.served.is_empty()) => return None,
        StreamState::Off => (Tone::Neutral, Symbol::Disabled, tr!("Paused")),
        StreamState::Opening => (Tone::Neutral, Symbol::Checking, tr!("Connecting")),
        StreamState::Open => (Tone::Good, Symbol::Up, tr!("Live")),
        StreamState::Refused => (Tone::Bad, Symbol::Down, tr!("Disconnected")),
    };
    Some(view! { <span role="status"><Badge tone symbol text /></span> }.into_any())
}

/// The filter controls: buttons for common filters, and a form for all others.
fn controls(watch: Watch) -> AnyView {
    let usual = [
        (tr!("All"), FilterInput::new()),
        (tr!("Errors"), FilterInput::from([(By::Status, "400-599".to_owned())])),
        ("5xx", FilterInput::from([(By::Status, "5xx".to_owned())])),
        (tr!("Failures"), FilterInput::from([(By::Reason, ANY_REASON.to_owned())])),
    ];
    let usual = usual.map(|(text, wanted)| {
        let own = wanted.clone();
        let is_chosen = move || {
            let is_it = watch.link.get() != StreamState::Off && watch.applied.with(|it| *it == own);
            if is_it { "true" } else { "false" }
        };
        let press = move |_| watch.choose(&wanted);
        view! {
            <button type="button" class="tab" aria-pressed=is_chosen on:click=press>
                {text}
            </button>
        }
    });
    let fields = By::ALL.into_iter().zip(watch.typed).map(|(by, value)| {
        let error = Signal::derive(move || watch.faults.with(|faults| faults.get(&by).cloned()));
        view! { <TextField label=by.name() value placeholder=by.example() error /> }
    });
    let apply = move |event: SubmitEvent| {
        event.prevent_default();
        watch.start();
    };
    let is_off =
        Memo::new(move |_| matches!(watch.link.get(), StreamState::Off | StreamState::Refused));
    let toggle = move |_| if is_off.get_untracked() { watch.start() } else { watch.stop() };
    view! {
        <div class="watch-bar">
            <div class="tabs" role="group" aria-label=tr!("Show")>
                {usual.collect_view()}
            </div>
            <span class="spacer"></span>
            // Watch and Pause share one button, so that it keeps the keyboard focus.
            <button
                type="button"
                class="button"
                class:primary=move || is_off.get()
                on:click=toggle
            >
                {move || if is_off.get() { tr!("Watch" @ "start") } else { tr!("Pause") }}
            </button>
        </div>
        <details class="watch-filter">
            <summary>{tr!("Filter")}</summary>
            <form class="grid" novalidate=true on:submit=apply>
                {fields.collect_view()}
                <div class="button-row">
                    <Button text=tr!("Apply") submit=true />
                </div>
            </form>
        </details>
        {move || chosen(watch)}
    }
    .into_any()
}

/// The active filter, with a removable chip for each condition.
fn chosen(watch: Watch) -> Option<AnyView> {
    let applied = watch.applied.get();
    if applied.is_empty() {
        return None;
    }
    let parts = applied.clone().into_iter().map(|(by, text)| {
        let mut without = applied.clone();
        without.remove(&by);
        let name = by.name();
        let label = say!("Remove filter: {name} {text}", name, text);
        view! {
            <li>
                <button
                    type="button"
                    class="button chip"
                    aria-label=label
                    on:click=move |_| watch.choose(&without)
                >
                    {name}
                    " "
                    <strong>{text}</strong>
                    <Icon symbol=Symbol::Close />
                </button>
            </li>
        }
    });
    Some(view! { <ul class="chips">{parts.collect_view()}</ul> }.into_any())
}

/// The attributes that most failed requests share. Clicking one adds it to the filter.
fn in_common(watch: Watch) -> AnyView {
    let common = Memo::new(move |_| {
        watch.log.with(|log| watch.applied.with(|applied| log.in_common(applied)))
    });
    let names = Memo::new(move |_| {
        common.with(|(_, common)| {
            common.iter().map(|(by, value, _)| (*by, value.clone())).collect::<Vec<_>>()
        })
    });
    let name = |(by, value): &(By, String)| format!("{} {value}", by.name());
    let one = move |(by, value): (By, String)| {
        let wanted = (by, value.clone());
        let shares = move || {
            common.with(|(all, common)| {
                let found = common.iter().find(|it| (it.0, &it.1) == (wanted.0, &wanted.1));
                let count = found.map_or(0, |found| found.2);
                say!("{count} of {all}", count, all)
            })
        };
        let text = value.clone();
        let press = move |_| {
            let mut wanted = watch.applied.get_untracked();
            wanted.insert(by, value.clone());
            watch.choose(&wanted);
        };
        view! {
            <li>
                <button type="button" class="button chip" on:click=press>
                    {by.name()}
                    " "
                    <strong>{text}</strong>
                    " "
                    <span class="quiet">{shares}</span>
                </button>
            </li>
        }
    };
    view! {
        <Show when=move || names.with(|names| !names.is_empty())>
            <p class="small">
                {tr!("Most failed requests share these attributes:")}
            </p>
        </Show>
        <ul class="chips">
            <For each=move || names.get() key=name children=one />
        </ul>
    }
    .into_any()
}

fn list(site: Site) -> AnyView {
    let watch = site.watch;
    let is_empty = Memo::new(move |_| watch.log.with(|log| log.served.is_empty()));
    let left_out = move || watch.log.with(|log| notes(log.left_out_count, &log.silent));
    let content = move || {
        match (is_empty.get(), watch.link.get()) {
        (_, StreamState::Refused) => {
            view! { <p class="reason" role="alert">{tr!("The node has reached its limit of live viewers. Close other pages that show live requests, then try again.")}</p> }.into_any()
        }
        (true, StreamState::Off) => {
            view! { <Empty symbol=Symbol::Search title=tr!("Select Watch to see requests as they are served") hint=tr!("Secrets are redacted.")><a href=format!("/requests?q={}", site.name.read_value())>{tr!("Find an earlier request")}</a></Empty> }
                .into_any()
        }
        (true, _) => view! { <Empty symbol=Symbol::Waiting title=tr!("No matching requests yet") /> }.into_any(),
        (false, _) => ().into_any(),
    }
    };
    let table = move || {
        let each = move || watch.log.with(|log| log.served.iter().cloned().collect::<Vec<_>>());
        view! {
            <Table caption=tr!("Live requests") heads=request_row::heads()>
                <For each key=|served| served.key children=move |served| row(site, served) />
            </Table>
        }
    };
    view! {
        {newer(watch)}
        {content}
        <Show when=move || !is_empty.get()>{table()}</Show>
        {left_out}
    }
    .into_any()
}

/// A button with the number of requests that arrived while one was expanded.
fn newer(watch: Watch) -> AnyView {
    let press = move || {
        watch.opened.set(None);
        watch.show_newer();
    };
    let button = move || {
        let count = watch.newer_count.get();
        let text = say!("Show {count} newer requests", count);
        view! { <Button text press /> }
    };
    let is_there = move || watch.opened.with(Option::is_some) && watch.newer_count.get() > 0;
    view! { <Show when=is_there>{button}</Show> }.into_any()
}

/// Notes on requests that are missing from the list, because of their volume or an unreachable node.
fn notes(left_out_count: u64, silent: &BTreeMap<String, String>) -> AnyView {
    let left_out = (left_out_count > 0).then(|| {
        let count = format::count(left_out_count);
        let text = say!(
            "{count} more requests arrived than can be shown. Add a filter to narrow them down.",
            count
        );
        view! { <p class="hint">{text}</p> }
    });
    let silent = silent.iter().map(|(node, why)| {
        let text = say!("Requests on node {node} are not shown:", node);
        let why = why.clone();
        view! { <p class="reason">{text} " " <span lang="en">{why}</span></p> }
    });
    view! { {left_out} {silent.collect_view()} }.into_any()
}

fn row(site: Site, served: Served) -> AnyView {
    let (watch, asked) = (site.watch, served.clone());
    let open = Callback::new(move |key| {
        watch.newer_count.set(0);
        watch.opened.set(key);
    });
    let action = move || {
        let asked = asked.clone();
        let is_http = !asked.text("method").is_empty();
        let press = move || site.tester.explain(&asked);
        is_http.then(|| view! { <Button symbol=Symbol::Policies text=tr!("Show matching rules") press /> }).into_any()
    };
    request_row::row(served, site.reasons, (watch.opened.into(), open), action)
}
