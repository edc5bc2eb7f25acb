//! The page of a virtual server: its health, request path, recent responses, live requests and request tester. If the
//! kernel forwards its packets, the page shows the packet equivalents instead.

mod cache;
mod connections;
mod conversion;
mod errors;
mod packet_tester;
mod packets;
mod request_path;
mod requests;
mod responses;
mod stream;
mod switch;
mod tester;
mod verdict;

use std::collections::BTreeMap;

use ballast_client::{Client, ClientError, Method, Request};
use ballast_model::spec::site;
use ballast_model::{Kind, Problem, Resource};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::hooks::use_params_map;
use serde_json::Value;
use wasm_bindgen::JsCast;
use web_sys::HtmlElement;

use super::name_page;
use super::object::{BackToAll, ObjectHead, ObjectTabs, pair};
use crate::components::{Empty, Loading, MetricsHistory, Symbol, Uses};
use crate::declared::{PoolView, ServerView};
use crate::editor::spans;
use crate::forms::rules;
use crate::i18n::{say, tr};
use crate::kind;
use crate::live::Live;
use crate::measured::view::View;
use crate::rates::Subject;
use crate::session::{Session, explain};
use crate::summary::{Listener, MemberRow, Reports};
use crate::virtual_server::branches::{Branch, branches};
use crate::virtual_server::reasons::Reasons;
use requests::Watch;
use tester::Tester;

/// The page of the virtual server named in the URL.
#[component]
pub(crate) fn VirtualServer() -> impl IntoView {
    let params = use_params_map();
    let name = Memo::new(move |_| params.with(|params| params.get("name").unwrap_or_default()));
    move || named(name.get())
}

/// The state shared by all sections of the page. Cheap to copy.
#[derive(Clone, Copy)]
struct Site {
    /// The name of the virtual server, or the key of a site resource.
    name: StoredValue<String>,
    session: Session,
    live: Live,
    /// The virtual server's configuration. `None` once it is deleted.
    server: Memo<Option<Resource<ServerView>>>,
    /// The destinations of its requests. Empty until loaded.
    branches: RwSignal<Vec<Branch>>,
    /// The documents of its policies.
    policies: RwSignal<Vec<Value>>,
    /// Whether its own filters include the cache.
    has_cache: RwSignal<bool>,
    /// The virtual server's own filters.
    filters: RwSignal<Value>,
    /// The error from loading the branches and policies.
    problem: RwSignal<Option<Problem>>,
    seen: Memo<ReportedStatus>,
    /// Its metrics for the last hour.
    past: MetricsHistory,
    reasons: RwSignal<Reasons>,
    watch: Watch,
    tester: Tester,
}

/// The status that nodes report for the virtual server and its pools.
#[derive(Clone, Debug, Default, PartialEq)]
struct ReportedStatus {
    listeners: Vec<Listener>,
    members: BTreeMap<String, Vec<MemberRow>>,
}

impl Site {
    fn new(name: &str) -> Self {
        let (session, live) = (Session::here(), Live::here());
        let wanted = name.to_owned();
        let server = Memo::new(move |_| {
            live.declared.with(|declared| {
                let mut servers = declared.iter().flat_map(|declared| &declared.virtual_servers);
                servers.find(|server| server.name == wanted).cloned()
            })
        });
        let (branches, problem) = (RwSignal::new(Vec::new()), RwSignal::new(None));
        let site = Self {
            name: StoredValue::new(name.to_owned()),
            session,
            live,
            server,
            branches,
            policies: RwSignal::new(Vec::new()),
            has_cache: RwSignal::new(false),
            filters: RwSignal::new(Value::Null),
            problem,
            seen: Memo::new(move |_| seen(live, server, branches)),
            past: MetricsHistory::follow(Signal::stored(View::new(Subject::VirtualServer(
                name.to_owned(),
            )))),
            reasons: reasons(),
            watch: Watch::new(name),
            tester: Tester::new(name),
        };
        site.follow_branches();
        site
    }

    /// Whether it proxies HTTP requests, as opposed to plain connections.
    fn is_http(self) -> bool {
        self.name.with_value(|name| site::of_key(name).is_some())
            || self
                .server
                .with(|server| server.as_ref().is_some_and(|it| it.spec.protocol.is_http()))
    }

    /// Whether the user's team only has sites on it. Its traffic is then that of all teams.
    fn is_of_other_teams(self) -> bool {
        let (server, scope) = (self.server.read(), self.live.scope.read());
        server.as_ref().is_some_and(|it| it.spec.sites_only && !scope.owns(&it.labels))
    }

    /// Whether the nodes forward its packets in the kernel, in which case there are no requests to show.
    fn forwards_packets(self) -> bool {
        self.server.with(|server| server.as_ref().is_some_and(|it| it.spec.mode.forwards_packets()))
    }

    /// Loads the branches, and reloads them whenever the virtual server or one of its policies changes.
    fn follow_branches(self) {
        let revisions = Memo::new(move |_| {
            self.live.index.with(|index| {
                let server = index.find(Kind::VirtualServer, &self.name.read_value())?;
                let policies = server.uses.iter().filter(|used| used.kind == Kind::Policy);
                let policies =
                    policies.map(|used| Some(index.find(used.kind, &used.name)?.revision));
                Some(std::iter::once(Some(server.revision)).chain(policies).collect::<Vec<_>>())
            })
        });
        Effect::new(move |_| {
            // The virtual server has not loaded yet, or has been deleted.
            let Some(asked) = revisions.get() else { return };
            let (client, name) = (self.session.client(), self.name.get_value());
            spawn_local(async move {
                let read = read_branches(&client, &name).await;
                // A newer revision is being loaded, or the page has been closed.
                if revisions.try_get_untracked().flatten() != Some(asked) {
                    return;
                }
                match read {
                    Ok((branches, policies, filters)) => {
                        self.has_cache.set(filters.get("cache").is_some());
                        self.filters.set(filters);
                        self.policies.set(policies);
                        self.branches.set(branches);
                        self.problem.set(None);
                    }
                    Err(error) if error.status() == Some(401) => self.session.expired(),
                    Err(error) => self.problem.set(Some(explain(&error))),
                }
            });
        });
    }
}

async fn read_branches(
    client: &Client,
    name: &str,
) -> Result<(Vec<Branch>, Vec<Value>, Value), ClientError> {
    let server = client.get_value(Kind::VirtualServer, name).await?;
    let names = server.pointer("/spec/policies").and_then(Value::as_array);
    let mut policies = Vec::new();
    for policy in names.into_iter().flatten().filter_map(Value::as_str) {
        policies.push(client.get_value(Kind::Policy, policy).await?);
    }
    Ok((branches(&server, &policies), policies, server["spec"]["http"]["filters"].clone()))
}

fn seen(
    live: Live,
    server: Memo<Option<Resource<ServerView>>>,
    branches: RwSignal<Vec<Branch>>,
) -> ReportedStatus {
    live.status.with(|status| {
        let reports = Reports::new(status.as_ref());
        let listeners = server.with(|server| server.as_ref().map(|it| reports.listeners(it)));
        let members = live.declared.with(|declared| {
            branches.with(|branches| {
                let pools = declared.iter().flat_map(|declared| &declared.pools);
                let needed = pools.filter(|pool| branches.iter().any(|it| it.pool == pool.name));
                let rows = |pool: &Resource<PoolView>| {
                    (pool.name.clone(), reports.members(&pool.name, &pool.spec))
                };
                needed.map(rows).collect()
            })
        });
        ReportedStatus { listeners: listeners.unwrap_or_default(), members }
    })
}

/// Loads the descriptions of failure reasons. Reason codes are shown until then, or if loading fails.
pub(super) fn reasons() -> RwSignal<Reasons> {
    let reasons = RwSignal::new(Reasons::default());
    let client = Session::here().client();
    spawn_local(async move {
        let request = Request::at(Method::GET, ["assets", "reasons.txt"]);
        if let Ok(answer) = client.send(&request).await {
            reasons.try_set(Reasons::read(&String::from_utf8_lossy(&answer.body)));
        }
    });
    reasons
}

fn named(name: String) -> AnyView {
    name_page(&name);
    let site = Site::new(&name);
    let is_loaded = Memo::new(move |_| site.live.declared.with(Option::is_some));
    let is_there = Memo::new(move |_| site.server.with(Option::is_some));
    let content = move || match (is_loaded.get(), is_there.get()) {
        (false, _) => view! { <Loading /> }.into_any(),
        (true, false) => {
            let title = kind::title(Kind::VirtualServer, &site.name.read_value());
            let title = say!("Could not find {title}", title);
            view! { <Empty symbol=Symbol::VirtualServers title /> }.into_any()
        }
        (true, true) => found(site),
    };
    view! {
        <BackToAll kind=Kind::VirtualServer />
        <ObjectHead kind=Kind::VirtualServer name=name.clone() />
        <ObjectTabs kind=Kind::VirtualServer name>{content}</ObjectTabs>
    }
    .into_any()
}

fn found(site: Site) -> AnyView {
    let name = site.name.get_value();
    // For non-HTTP traffic, only success or failure is known, so there is no request tester.
    let is_http = Memo::new(move |_| site.is_http());
    let forwards = Memo::new(move |_| site.forwards_packets());
    let of_requests = move || match forwards.get() {
        true => view! {
            {packets::draw(site)}
            {connections::draw(site)}
            {packet_tester::draw(site)}
        }
        .into_any(),
        false => view! {
            <div class="columns">
                {responses::draw(site)}
                {move || is_http.get().then(|| tester::draw(site))}
            </div>
            {cache::draw(site)}
            {requests::draw(site)}
        }
        .into_any(),
    };
    let is_shared_with_user = Memo::new(move |_| site.is_of_other_teams());
    let uses = view! { <Uses kind=Kind::VirtualServer name /> };
    let filters = move || {
        let description = rules::filters(&site.filters.read());
        (!description.is_empty()).then(|| pair(tr!("Filters"), spans(description).into_any()))
    };
    view! {
        {verdict::draw(site)}
        {request_path::draw(site)}
        {move || (!is_shared_with_user.get()).then(of_requests)}
        {conversion::draw(site)}
        <section class="card" aria-label=tr!("Summary")>
            <dl class="facts-list">{pair(tr!("Uses"), uses.into_any())} {filters}</dl>
        </section>
    }
    .into_any()
}

/// The cards of a site resource, followed by the same traffic cards. Its `document` is null until it is loaded.
pub(super) fn site_cards(name: &str, document: Memo<Value>) -> AnyView {
    let site = Site::new(&site::key(name));
    Effect::new(move |_| {
        let spec = &document.read()["spec"];
        let mut all = spec["routes"].as_array().into_iter().flatten().chain([spec]);
        site.has_cache.set(all.any(|it| it["filters"]["cache"].is_object()));
    });
    let is_there = Memo::new(move |_| !document.with(Value::is_null));
    let name = StoredValue::new(name.to_owned());
    view! {
        <Show when=move || is_there.get()>
            {super::site::cards(name.get_value(), document, site.past)}
            <div class="columns">{responses::draw(site)} {tester::draw(site)}</div>
            {cache::draw(site)}
            {requests::draw(site)}
        </Show>
    }
    .into_any()
}

/// Moves the focus to a section of the page, once it has been rendered.
fn focus_section(id: &'static str) {
    request_animation_frame(move || {
        let found = document().get_element_by_id(id);
        if let Some(part) = found.and_then(|found| found.dyn_into::<HtmlElement>().ok()) {
            // Fails only for elements that can't be focused, and these have a `tabindex`.
            let _ = part.focus();
        }
    });
}
