//! Find a request: searches the failed, denied and slow requests that the nodes have kept.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ballast_model::requests::RecentRequests;
use ballast_model::{Problem, Role};
use gloo_timers::callback::Timeout;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::virtual_server::reasons;
use super::{name_page, request_row};
use crate::components::{
    Button, Empty, Failure, Finder, Foreign, Loading, Symbol, Table, recalled,
};
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::request_search::{self, SLOW};
use crate::session::{Session, explain};
use crate::virtual_server::served::Log;

/// How long typing must pause before the nodes are searched, in ms.
const PAUSE_MS: u32 = 250;
/// The words that the buttons put into the search.
const CLASSES: [&str; 3] = ["5xx", "4xx", SLOW];

/// The page.
#[component]
pub(crate) fn Requests() -> impl IntoView {
    let title = tr!("Find a request");
    name_page(title);
    let session = Session::here();
    let is_allowed = Memo::new(move |_| session.may(Role::Operator));
    let content = move || match is_allowed.get() {
        true => untrack(search),
        false => {
            view! { <p class="quiet">{tr!("Watching requests requires the operator role.")}</p> }
                .into_any()
        }
    };
    view! {
        <header class="page-head">
            <div>
                <h1>{title}</h1>
                <p class="quiet">{tr!("Each node keeps its most recent requests that failed, were denied or took more than a second.")}</p>
            </div>
        </header>
        <section class="card stack past-requests">{content}</section>
    }
}

fn search() -> AnyView {
    let (session, live, text) = (Session::here(), Live::here(), recalled());
    let is_member = move |word: &str| {
        let declared = live.declared.read();
        let pools = declared.iter().flat_map(|declared| &declared.pools);
        pools.flat_map(|pool| &pool.spec.members).any(|member| member.name() == word)
    };
    let members_at = move |address: IpAddr| {
        let declared = live.declared.read();
        let members = declared.iter().flat_map(|it| &it.pools).flat_map(|it| &it.spec.members);
        let members = members.filter(|it| it.socket_address().ip() == address);
        Vec::from_iter(members.map(|it| it.name().into_owned()).collect::<BTreeSet<_>>())
    };
    let parse = move |typed: &str| request_search::parse(typed, &live.index.read(), is_member);
    let wanted = Memo::new(move |_| parse(&text.read()));
    let remarks = move || {
        let remarks = request_search::remarks(&text.read(), parse, members_at);
        remarks
            .into_iter()
            .map(|text| view! { <p class="hint attention">{text}</p> })
            .collect_view()
    };
    let understood = move || {
        let conditions = request_search::conditions(&wanted.read());
        let one =
            |(label, value): (&'static str, String)| view! { " " {label} " " <code>{value}</code> };
        (!conditions.is_empty()).then(|| {
            view! { <p class="hint">{tr!("Searching for:")} {conditions.into_iter().map(one).collect_view()}</p> }
        })
    };
    let found = RwSignal::new(None::<Result<RecentRequests, Problem>>);
    let load = move || {
        let (client, search) = (session.client(), wanted.get_untracked());
        spawn_local(async move {
            match client.recent_requests(&search).await {
                Err(error) if error.status() == Some(401) => session.expired(),
                // A newer search is under way, or the page has been closed.
                _ if wanted.try_get_untracked() != Some(search) => {}
                result => found.set(Some(result.map_err(|error| explain(&error)))),
            }
        });
    };
    let pause = StoredValue::new_local(None::<Timeout>);
    Effect::new(move |before: Option<()>| {
        crate::subscribe::subscribe(wanted);
        pause.set_value(Some(Timeout::new(if before.is_some() { PAUSE_MS } else { 0 }, load)));
    });
    let count = Signal::derive(move || match &*found.read() {
        Some(Ok(found)) => say!("{count} found", count = found.items.len()),
        _ => String::new(),
    });
    let labels = [tr!("Failed (5xx)"), tr!("Denied (4xx)"), tr!("Slow")];
    let classes =
        CLASSES.into_iter().zip(labels).map(|(word, label)| class_button(text, word, label));
    let reasons = reasons();
    let results = move || match found.get() {
        None => view! { <Loading /> }.into_any(),
        Some(Err(problem)) => {
            view! { <Failure title=tr!("Could not search") problem /> }.into_any()
        }
        Some(Ok(found)) => untrack(|| results(found, reasons)),
    };
    view! {
        <Finder text hint=tr!("Request ID, client address, site, host, path or status ( / )") count />
        {understood}
        {remarks}
        <div class="watch-bar">
            <div class="tabs" role="group" aria-label=tr!("Show")>{classes.collect_view()}</div>
            <span class="spacer"></span>
            <Button text=tr!("Refresh") press=load />
        </div>
        {results}
    }
    .into_any()
}

/// A button that adds `word` to the search in place of another class, or removes it.
fn class_button(text: RwSignal<String>, word: &'static str, label: &'static str) -> AnyView {
    let is_chosen = move || text.read().split_whitespace().any(|it| it == word);
    let press = move |_| {
        let (typed, own) = (text.get_untracked(), (!untrack(is_chosen)).then_some(word));
        let others = typed.split_whitespace().filter(|it| !CLASSES.contains(it));
        text.set(others.chain(own).collect::<Vec<_>>().join(" "));
    };
    view! {
        <button type="button" class="tab" aria-pressed=move || is_chosen().to_string() on:click=press>{label}</button>
    }
    .into_any()
}

fn results(
    found: RecentRequests,
    reasons: RwSignal<crate::virtual_server::reasons::Reasons>,
) -> AnyView {
    let missing = found.unreachable.into_iter().map(|(node, why)| {
        let text = say!("Requests on node {node} are not shown:", node);
        view! { <p class="reason">{text} " " <Foreign text=why /></p> }
    });
    let mut log = Log::default();
    found.items.into_iter().rev().for_each(|record| log.push(record));
    // A single result is what the user was looking for.
    let opened =
        RwSignal::new(log.served.front().filter(|_| log.served.len() == 1).map(|it| it.key));
    let open = Callback::new(move |key| opened.set(key));
    let list = if log.served.is_empty() {
        let hint = tr!(
            "Successful requests are not kept, and older ones are replaced by newer ones or lost when a node restarts. The access log has them all."
        );
        view! { <Empty symbol=Symbol::Search title=tr!("No matching requests") hint /> }.into_any()
    } else {
        let row =
            |served| request_row::row(served, reasons, (opened.into(), open), || ().into_any());
        let rows = log.served.into_iter().map(row).collect_view();
        view! { <Table caption=tr!("Requests") heads=request_row::heads()>{rows}</Table> }
            .into_any()
    };
    let more = found.is_truncated.then(|| {
        view! { <p class="hint">{tr!("Older requests match too. Add a word to narrow the search.")}</p> }
    });
    view! { {missing.collect_view()} {list} {more} }.into_any()
}
