//! The result of creating a site: its resources, the health of its servers, and a test request.

use ballast_model::issuance::{IssuanceReport, IssuanceState};
use ballast_model::spec::site::{certificate_name, key};
use ballast_model::{Diagnostic, Kind, Protocol, ResourceRef};
use leptos::prelude::*;
use leptos_router::components::A;
use leptos_router::hooks::use_location;
use serde_json::Value;

use super::SiteForm;
use crate::certificate;
use crate::components::{Button, Icon, Said, Symbol};
use crate::format::sentence;
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::kind;
use crate::list::State;
use crate::live::Live;
use crate::pages::certificate::{Issuance, RenewButton};
use crate::pages::member::down_reason;
use crate::pages::sites::state::{Observed, SiteState};
use crate::pages::test_request::TestRequest;
use crate::site::{Site, Source, hosts, listing};
use crate::summary::Reports;

/// The URL path of the page.
const PATH: &str = "/new-site";
/// Maximum number of down members that are listed.
const DOWN_MAX_COUNT: usize = 5;

/// A newly created site.
#[derive(Clone, PartialEq)]
pub(super) struct CreatedSite {
    name: String,
    /// What gets the test request: the site, or its virtual server.
    server: String,
    pool: String,
    /// The resources that were created.
    resources: Vec<ResourceRef>,
    /// The certificate that is being ordered.
    ordered: Option<String>,
    protocol: Protocol,
    /// The host to test: the site's first domain, or else the certificate's.
    host: String,
    /// The site resource, or the virtual server of a site without domains.
    home: ResourceRef,
    /// The index of the change.
    index: u64,
}

impl CreatedSite {
    pub(super) fn new(site: &Site, declaration: &Value, index: u64) -> Self {
        let first = |kind: Kind| declaration[kind.field()][0]["name"].as_str().map(str::to_owned);
        let server = if site.has_domains() { key(&site.name) } else { site.name.clone() };
        let pool = site.pool.clone().or_else(|| first(Kind::Pool)).unwrap_or_default();
        let mut resources = vec![reference(Kind::Pool, &pool)];
        for kind in
            [Kind::Monitor, Kind::Certificate, Kind::AcmeAccount, Kind::VirtualServer, Kind::Site]
        {
            let documents = declaration[kind.field()].as_array().into_iter().flatten();
            resources
                .extend(documents.filter_map(|it| Some(reference(kind, it["name"].as_str()?))));
        }
        let names = match &site.certificate {
            Source::Pem(pem) if site.domains.is_empty() => {
                certificate::read(pem).unwrap_or_default().names
            }
            _ => site.domains.clone(),
        };
        let host = names.iter().find(|name| !name.starts_with('*')).cloned();
        let host = host.or_else(|| names.first().map(|name| name.replace('*', "test")));
        Self {
            name: site.name.clone(),
            server,
            pool,
            resources,
            ordered: (site.protocol.ends_tls() && site.certificate.is_acme())
                .then(|| certificate_name(&site.name)),
            protocol: site.protocol,
            host: host.unwrap_or_default(),
            home: reference(site.kind(), &site.name),
            index,
        }
    }
}

/// The view that replaces the form once the site is created.
#[component]
pub(super) fn CreatedSiteView(form: SiteForm, made: CreatedSite) -> impl IntoView {
    let live = Live::here();
    let here = use_location().pathname;
    on_cleanup(move || {
        // The next visit begins with an empty form.
        if here.try_get_untracked().is_some_and(|here| here != PATH) {
            form.made.try_set(None);
        }
    });
    let hosts = hosts::watch();
    let (home, index) = (StoredValue::new(made.home.clone()), made.index);
    let site = Memo::new(move |_| {
        let sites = listing::sites(live.declared.read().as_ref()?, &hosts.read());
        sites.into_iter().find(|site| site.home() == *home.read_value())
    });
    // The site is also missing until the console has read the change that created it.
    let is_gone = Memo::new(move |_| {
        // If only the index moves on, `declared` notifies nobody.
        live.status.track();
        let is_later = live.declared.with(|it| it.as_ref().is_some_and(|it| it.index > index));
        is_later && home.with_value(|it| live.index.read().find(it.kind, &it.name).is_none())
    });
    let state = Memo::new(move |_| {
        let (declared, status, hosts) = (live.declared.read(), live.status.read(), hosts.read());
        let observed = Observed::new(
            declared.as_ref().filter(|_| hosts.is_loaded)?,
            status.as_ref(),
            &hosts,
            live.now_ms.get(),
        );
        Some(observed.state(&site.get()?))
    });
    move || match is_gone.get() {
        false => view! { <Outcome form made=made.clone() state /> }.into_any(),
        true => {
            let name = &made.name;
            view! {
                <section class="card stack" aria-labelledby="made-head">
                    <h2 id="made-head">{say!("Site {name} was removed", name)}</h2>
                    {next_steps(form)}
                </section>
            }
            .into_any()
        }
    }
}

fn next_steps(form: SiteForm) -> AnyView {
    view! {
        <div class="button-row start">
            <Button
                symbol=Symbol::Add
                text=tr!("Create another site")
                press=move || form.made.set(None)
            />
            <A href="/sites" attr:class="button">{tr!("View all sites")}</A>
        </div>
    }
    .into_any()
}

/// Whether the site works, and if not, why.
fn verdict(SiteState { state, text, reason, is_about_member }: SiteState) -> AnyView {
    // The members that are down are listed below it.
    let reason = (!is_about_member).then_some(reason);
    let (class, symbol) = match state {
        State::Bad => ("notice bad", Symbol::Down),
        State::Good => ("notice good", Symbol::Up),
        State::Warning => ("notice warning", Symbol::Warning),
        State::Off | State::Waiting => ("notice site-waiting", Symbol::Checking),
    };
    view! { <div class=class><Icon symbol /><div><strong>{text}</strong><p>{reason}</p></div></div> }.into_any()
}

#[component]
fn Outcome(form: SiteForm, made: CreatedSite, state: Memo<Option<SiteState>>) -> impl IntoView {
    let live = Live::here();
    let CreatedSite { name, server, pool, resources, ordered, protocol, host, .. } = made;
    let links = resources.into_iter().map(|ResourceRef { kind, name }| {
        let (href, text) = (kind::path(kind, &name), sentence(&kind::title(kind, &name)));
        view! { <li><A href attr:class="object">{text}</A></li> }
    });
    let report = RwSignal::new(None::<IssuanceReport>);
    let is_ordered = ordered.is_some();
    // Before the certificate is issued, a test request could only fail.
    let is_testable = Memo::new(move |was: Option<&bool>| {
        let is_issued =
            report.with(|it| it.as_ref().is_some_and(|it| it.state == IssuanceState::Current));
        protocol.is_http() && (!is_ordered || is_issued || was == Some(&true))
    });
    let members = Memo::new(move |_| {
        live.declared.with(|declared| {
            let mut pools = declared.iter().flat_map(|declared| &declared.pools);
            let found = pools.find(|it| it.name == pool)?;
            let members = live
                .status
                .with(|status| Reports::new(status.as_ref()).members(&found.name, &found.spec));
            let down = members.iter().filter_map(|row| Some((row.name.clone(), down_reason(row)?)));
            Some(down.take(DOWN_MAX_COUNT).collect::<Vec<_>>())
        })
    });
    let health = move || {
        let down = members.get()?;
        let line = |(name, diagnostic): (String, Diagnostic)| {
            view! { <li><strong>{name}</strong> " " <Said diagnostic /></li> }
        };
        (!down.is_empty()).then(|| {
            let label = tr!("Members that are down");
            view! { <ul class="problems" aria-label=label>{down.into_iter().map(line).collect_view()}</ul> }
        })
    };
    let waiting = || SiteState::new(State::Waiting, tr!("Checking"), String::new());
    let title = say!("Site {name} created", name);
    view! {
        <section class="card stack" aria-labelledby="made-head">
            <h2 id="made-head">{title}</h2>
            <div class="site-verdict" role="status">{move || verdict(state.get().unwrap_or_else(waiting))}</div>
            {health}
            <ul class="objects">{links.collect_view()}</ul>
            {next_steps(form)}
        </section>
        {ordered.map(|name| view! { <Order name report /> })}
        <Show when=move || is_testable.get()>
            <TestRequest name=server.clone() host=host.clone() />
        </Show>
    }
}

/// The progress of the certificate order.
#[component]
fn Order(name: String, report: RwSignal<Option<IssuanceReport>>) -> impl IntoView {
    let state = Memo::new(move |_| report.with(|it| it.as_ref().map(|it| it.state)));
    let text = move || match state.get() {
        Some(IssuanceState::Current) => tr!("The certificate was issued."),
        Some(IssuanceState::Failed) => {
            tr!("The order failed. Clients get a certificate error until it succeeds.")
        }
        _ => tr!("Ordering the certificate. You can leave this page."),
    };
    let renewed = name.clone();
    view! {
        <section class="card" aria-labelledby="order-head">
            <div class="card-head">
                <h2 id="order-head">{tr!("Certificate")}</h2>
                <Show when=move || state.get() == Some(IssuanceState::Failed)>
                    <RenewButton name=renewed.clone() is_first=true />
                </Show>
            </div>
            <p role="status">{text}</p>
            <Issuance name report />
        </section>
    }
}
