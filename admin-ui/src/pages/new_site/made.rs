//! What was made: where it is, how its servers are, and what it answers.

use ballast_model::issuance::{IssuanceReport, IssuanceState};
use ballast_model::{Diagnostic, Kind, Protocol, ResourceRef};
use leptos::prelude::*;
use leptos_router::hooks::use_location;
use serde_json::Value;

use super::SiteForm;
use crate::certificate;
use crate::components::{Button, HealthBar, ObjectLink, Said, Symbol};
use crate::i18n::{either, say};
use crate::index::reference;
use crate::live::Live;
use crate::pages::certificate::{Issuance, RenewButton};
use crate::pages::member::down_reason;
use crate::pages::test_request::TestRequest;
use crate::site::{Site, Source};
use crate::summary::{Reports, counts};

/// Where the page is.
const PATH: &str = "/new-site";
/// Most members whose failure is shown.
const DOWN_MAX_COUNT: usize = 5;

/// A site that was made.
#[derive(Clone, PartialEq)]
pub(super) struct Made {
    name: String,
    /// The virtual server, which is named differently if the site shares it.
    server: String,
    pool: String,
    /// The resources that were created or changed.
    resources: Vec<ResourceRef>,
    /// The certificate that is being ordered.
    ordered: Option<String>,
    protocol: Protocol,
    /// The host to test: the site's first domain, or else the certificate's.
    host: String,
}

impl Made {
    pub(super) fn new(site: &Site, declaration: &Value) -> Self {
        let first = |kind: Kind| declaration[kind.field()][0]["name"].as_str().map(str::to_owned);
        let server = first(Kind::VirtualServer).unwrap_or_default();
        let pool = site.pool.clone().or_else(|| first(Kind::Pool)).unwrap_or_default();
        let mut resources =
            vec![reference(Kind::VirtualServer, &server), reference(Kind::Pool, &pool)];
        for kind in [Kind::Policy, Kind::Certificate] {
            resources.extend(first(kind).map(|name| reference(kind, &name)));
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
            ordered: first(Kind::Certificate).filter(|_| site.certificate.is_acme()),
            protocol: site.protocol,
            host: host.unwrap_or_default(),
        }
    }
}

/// What stands in the place of the form.
#[component]
pub(super) fn MadeSite(form: SiteForm, made: Made) -> impl IntoView {
    let live = Live::here();
    let here = use_location().pathname;
    on_cleanup(move || {
        // The next visit begins with an empty form.
        if here.try_get_untracked().is_some_and(|here| here != PATH) {
            form.made.try_set(None);
        }
    });
    let Made { name, server, pool, resources, ordered, protocol, host } = made;
    let links = resources.into_iter().map(|resource| view! { <li><ObjectLink resource /></li> });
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
            Some((counts(&members), down.take(DOWN_MAX_COUNT).collect::<Vec<_>>()))
        })
    });
    let health = move || {
        let (counts, down) = members.get()?;
        let line = |(name, diagnostic): (String, Diagnostic)| {
            view! { <li><strong>{name}</strong> " " <Said diagnostic /></li> }
        };
        let down = (!down.is_empty()).then(|| {
            let label = either("Members that are down", "故障成员");
            view! { <ul class="problems" aria-label=label>{down.into_iter().map(line).collect_view()}</ul> }
        });
        Some(view! { <HealthBar counts /> {down} })
    };
    let title = say!("Site {name} created", "站点 {name} 已创建");
    view! {
        <section class="card stack" aria-labelledby="made-head">
            <h2 id="made-head">{title}</h2>
            <ul class="objects">{links.collect_view()}</ul>
            {health}
            <div class="button-row start">
                <Button
                    symbol=Symbol::Add
                    text=either("Create another site", "再建一个站点")
                    press=move || form.made.set(None)
                />
            </div>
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
        Some(IssuanceState::Current) => either("The certificate was issued.", "证书已签发。"),
        Some(IssuanceState::Failed) => either(
            "The order failed. Clients get a certificate error until it succeeds.",
            "证书申请失败。申请成功之前，客户端会遇到证书错误。",
        ),
        _ => either(
            "Ordering the certificate. You can leave this page.",
            "正在申请证书，您可以离开此页面。",
        ),
    };
    let renewed = name.clone();
    view! {
        <section class="card" aria-labelledby="order-head">
            <div class="card-head">
                <h2 id="order-head">{either("Certificate", "证书")}</h2>
                <Show when=move || state.get() == Some(IssuanceState::Failed)>
                    <RenewButton name=renewed.clone() />
                </Show>
            </div>
            <p role="status">{text}</p>
            <Issuance name report />
        </section>
    }
}
