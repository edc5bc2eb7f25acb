//! What was made: where it is, how its servers are, and what it answers.

use ballast_model::{Kind, Protocol};
use leptos::prelude::*;
use leptos_router::hooks::use_location;
use serde_json::Value;

use super::SiteForm;
use crate::certificate;
use crate::components::{Button, HealthBar, ObjectLink, Symbol};
use crate::i18n::{either, say};
use crate::index::reference;
use crate::live::Live;
use crate::pages::test_request::TestRequest;
use crate::site::Site;
use crate::summary::{Reports, counts};

/// Where the page is.
const PATH: &str = "/new-site";

/// A site that was made.
#[derive(Clone, PartialEq)]
pub(super) struct Made {
    name: String,
    pool: String,
    protocol: Protocol,
    /// The host that its certificate names first.
    host: String,
}

impl Made {
    pub(super) fn new(site: &Site, declaration: &Value) -> Self {
        let pool = declaration.pointer("/virtual_servers/0/spec/pool").and_then(Value::as_str);
        let names = certificate::read(&site.pem).map(|facts| facts.names).unwrap_or_default();
        let host = names.into_iter().find(|name| !name.starts_with('*'));
        Self {
            name: site.name.clone(),
            pool: pool.unwrap_or_default().to_owned(),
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
    let Made { name, pool, protocol, host } = made;
    let resources = [reference(Kind::VirtualServer, &name), reference(Kind::Pool, &pool)];
    let links = resources.map(|resource| view! { <li><ObjectLink resource /></li> });
    let members = Memo::new(move |_| {
        live.declared.with(|declared| {
            let mut pools = declared.iter().flat_map(|declared| &declared.pools);
            let found = pools.find(|it| it.name == pool)?;
            let members = live
                .status
                .with(|status| Reports::new(status.as_ref()).members(&found.name, &found.spec));
            Some(counts(&members))
        })
    });
    let health = move || members.get().map(|counts| view! { <HealthBar counts /> });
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
        {protocol.is_http().then(|| view! { <TestRequest name host /> })}
    }
}
