//! The cards of a site's page: its health and traffic, domains, features, routes and protections.

mod canary;
mod features;
mod protect;
mod rollout;
mod rules;

use ballast_model::spec::discovery_source::CONTROLLER;
use ballast_model::spec::site;
use ballast_model::{Kind, Role};
use leptos::prelude::*;
use serde_json::Value;

use super::certificate::expiry;
use super::change::QuickChange;
use super::object::pair;
use super::sites::state::Observed;
use crate::components::{MetricsHistory, ObjectLink, Sparkline, state_badge};
use crate::editor::Editor;
use crate::format;
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::kind;
use crate::list::Cell;
use crate::live::Live;
use crate::rates::Subject;
use crate::session::Session;
use crate::site::hosts::{self, Hosts, shown_all};
use crate::site::listing::{self, Listed};

/// What all cards share. Cheap to copy.
#[derive(Clone, Copy)]
struct Page {
    name: StoredValue<String>,
    document: Memo<Value>,
    /// The site's metrics for the last hour.
    past: MetricsHistory,
    may_change: Memo<bool>,
    change: QuickChange,
    live: Live,
    editor: Editor,
    session: Session,
}

impl Page {
    /// The URL of a section of the Settings tab.
    fn settings_url(self, section: &str) -> String {
        format!(
            "{}?tab=settings&section={section}",
            kind::path(Kind::Site, &self.name.read_value())
        )
    }
}

/// Renders the cards for a loaded `document`.
pub(super) fn cards(name: String, document: Memo<Value>, past: MetricsHistory) -> AnyView {
    let (editor, live, hosts) = (Editor::here(), Live::here(), hosts::watch());
    let (change, name) = (QuickChange::new(Kind::Site, &name), StoredValue::new(name));
    let may_change = Memo::new(move |_| editor.may_change(Kind::Site, &name.read_value()));
    let session = Session::here();
    let page = Page { name, document, past, may_change, change, live, editor, session };
    let listed = Memo::new(move |_| {
        let sites = listing::sites(live.declared.read().as_ref()?, &hosts.read());
        sites.into_iter().find(|it| it.is_resource && it.name == *name.read_value())
    });
    let has_rollout = Memo::new(move |_| rollout::unfinished(&document.read()).is_some());
    view! {
        {tiles(page, listed, hosts)}
        {move || has_rollout.get().then(|| untrack(|| rollout::card(page)))}
        <div class="columns">{domains(page, listed, hosts)} {features::card(page)}</div>
        {rules::routes(page)}
        {rules::protections(page)}
        {move || (!has_rollout.get()).then(|| untrack(|| rollout::card(page)))}
        {change.dialog()}
    }
    .into_any()
}

fn tiles(page: Page, listed: Memo<Option<Listed>>, hosts: RwSignal<Hosts>) -> AnyView {
    let Page { live, past, .. } = page;
    let state = Memo::new(move |_| {
        let (declared, status, hosts) = (live.declared.read(), live.status.read(), hosts.read());
        let observed =
            Observed::new(declared.as_ref()?, status.as_ref(), &hosts, live.now_ms.get());
        Some(observed.state(listed.read().as_ref()?))
    });
    let badge = move || state.get().map(|it| state_badge(it.state, &it.text));
    let reason = move || state.get().map(|it| it.reason);
    let key = site::key(&page.name.read_value());
    let subject = StoredValue::new(Subject::VirtualServer(key.clone()));
    let rate = move || {
        format::rate(live.meter.read().rates(&subject.read_value()).unwrap_or_default().requests)
    };
    let sparkline = move || {
        let values = live.meter.read().history(&subject.read_value());
        view! { <Sparkline values label=tr!("Requests per second") /> }
    };
    let total = Memo::new(move |_| past.with(|it| it.total.clone()).flatten());
    let failed = move || match past.with(|it| it.total.clone()) {
        None => "–".to_owned(),
        Some(total) => {
            format::count(total.and_then(|it| it.responses.get("5xx").copied()).unwrap_or(0))
        }
    };
    let requests = page.session.may(Role::Operator).then(|| {
        view! { <a href=format!("/requests?q={key}")>{tr!("Find a request")}</a> }
    });
    let times = move || total.get().and_then(|it| it.latency);
    let median = move || times().map_or_else(|| "–".to_owned(), |it| format::duration(it.p50_us));
    let slowest =
        move || times().map(|it| say!("95% within {time}", time = format::duration(it.p95_us)));
    let tile = |name: &'static str, value: AnyView, note: AnyView| {
        view! {
            <div class="tile">
                <span class="tile-name">{name}</span>
                <span class="tile-value">{value}</span>
                <span class="tile-note">{note}</span>
            </div>
        }
    };
    view! {
        <section class="tiles site-tiles" aria-label=tr!("Traffic and health")>
            {tile(tr!("State"), badge.into_any(), reason.into_any())}
            {tile(tr!("Requests per second"), rate.into_any(), sparkline.into_any())}
            {tile(tr!("5xx responses in the last hour"), failed.into_any(), requests.into_any())}
            {tile(tr!("Median response time"), median.into_any(), slowest.into_any())}
        </section>
    }
    .into_any()
}

fn domains(page: Page, listed: Memo<Option<Listed>>, hosts: RwSignal<Hosts>) -> AnyView {
    let links = |kind: Kind, names: &[String], note: &dyn Fn(&str) -> Option<String>| {
        let link = |name: &String| {
            let note = note(name).map(|note| view! { " " <span class="quiet small">{note}</span> });
            view! { <li><ObjectLink resource=reference(kind, name) /> {note}</li> }
        };
        match names {
            [] => view! { <span class="quiet">{tr!("none")}</span> }.into_any(),
            _ => view! { <ul class="objects">{names.iter().map(link).collect_view()}</ul> }
                .into_any(),
        }
    };
    let facts = move || {
        let (site, hosts) = (listed.get()?, hosts.read());
        let expires = |name: &str| {
            let at_ms = hosts.validities.get(name)?.facts.as_ref()?.not_after_ms;
            let Cell::Number(_, date) = expiry(at_ms, page.live.now_ms.get_untracked()) else {
                return None;
            };
            Some(say!("expires {date}", date))
        };
        Some(view! {
            {pair(tr!("Domains"), view! { <span class="site-domains">{shown_all(&site.domains)}</span> }.into_any())}
            {pair(tr!("Certificate"), links(Kind::Certificate, &site.certificates, &expires))}
            {pair(tr!("Pool"), links(Kind::Pool, &site.pools, &|_| None))}
            {pair(tr!("Virtual server"), links(Kind::VirtualServer, &site.servers, &|_| None))}
        })
    };
    let change = move || {
        let href = page.settings_url("domains");
        let is_from_labels = page.document.read()["labels"]["ballast.lb/controller"] == CONTROLLER;
        (page.may_change.get() && !is_from_labels)
            .then(|| view! { <a href=href>{tr!("Change domains")}</a> })
    };
    view! {
        <section class="card" aria-labelledby="site-domains">
            <div class="card-head">
                <h2 id="site-domains">{tr!("Domains and certificate")}</h2>
                {change}
            </div>
            <dl class="facts-list stacked">{facts}</dl>
        </section>
    }
    .into_any()
}
