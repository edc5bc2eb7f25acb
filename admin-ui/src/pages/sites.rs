//! All sites with their domains, pools, certificates and states; those with problems come first.

mod deleting;
pub(super) mod state;

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_model::{Kind, ResourceRef};
use leptos::prelude::*;
use leptos_router::hooks::use_navigate;

use super::certificate::expiry;
use super::{ImportLink, NewSiteLink, name_page};
use crate::components::{Button, Column, Empty, List, Loading, Look, RowActions, Symbol};
use crate::editor::Editor;
use crate::facts::listed;
use crate::i18n::{say, tr};
use crate::kind;
use crate::list::{Cell, Row};
use crate::live::Live;
use crate::site::hosts::{self, Hosts, shown};
use crate::site::listing::{self, Listed};
use deleting::DeleteSite;
pub(crate) use deleting::OfflineDomains;
use state::Observed;

/// The sites, by the unique name of their row.
type Named = BTreeMap<String, Listed>;

/// The page.
#[component]
pub(crate) fn Sites() -> impl IntoView {
    let title = tr!("Sites");
    name_page(title);
    let (live, hosts) = (Live::here(), hosts::watch());
    let sites = Memo::new(move |_| {
        let (declared, hosts) = (live.declared.read(), hosts.read());
        Some(named(listing::sites(declared.as_ref().filter(|_| hosts.is_loaded)?, &hosts)))
    });
    let is_empty = Memo::new(move |_| sites.with(|sites| sites.as_ref().map(Named::is_empty)));
    let deleting = RwSignal::new(None::<Listed>);
    let editor = Editor::here();
    let content = move || match is_empty.get() {
        None => view! { <Loading /> }.into_any(),
        Some(true) => {
            let title = tr!("No sites yet");
            let hint =
                tr!("A site sends the requests for its domains to a pool of backend servers.");
            view! { <Empty symbol=Symbol::Language title hint /> }.into_any()
        }
        Some(false) => view! { <SiteList sites hosts deleting /> }.into_any(),
    };
    view! {
        <header class="page-head">
            <h1>{title}</h1>
            <div class="button-row">
                <Show when=move || editor.may_write(Kind::Site)>
                    <Button text=tr!("New site with all settings…") press=move || editor.create(Kind::Site) />
                </Show>
                <ImportLink />
                <NewSiteLink />
            </div>
        </header>
        <section class="card sites">{content}</section>
        {move || deleting.get().map(|site| view! { <DeleteSite site deleting /> })}
    }
}

/// The policy or virtual server distinguishes sites with the same name.
fn named(mut sites: Vec<Listed>) -> Named {
    sites.sort_by_key(|site| (!site.is_resource, site.policy.is_some()));
    let mut named = Named::new();
    for site in sites {
        let name = match named.contains_key(&site.name) {
            true => format!("{}/{}", site.home().name, site.name),
            false => site.name.clone(),
        };
        named.insert(name, site);
    }
    named
}

#[component]
fn SiteList(
    sites: Memo<Option<Named>>,
    hosts: RwSignal<Hosts>,
    deleting: RwSignal<Option<Listed>>,
) -> impl IntoView {
    let (live, editor) = (Live::here(), Editor::here());
    let columns = vec![
        Column { title: tr!("State"), class: "state" },
        Column { title: tr!("Domains"), class: "domains" },
        Column { title: tr!("Pool"), class: "site-pool" },
        Column { title: tr!("Certificate"), class: "spare" },
        Column { title: tr!("Expires"), class: "expiry" },
        Column { title: tr!("Virtual server"), class: "spare" },
    ];
    let rows = Memo::new(move |_| {
        let (declared, status, hosts) = (live.declared.read(), live.status.read(), hosts.read());
        let Some(declared) = declared.as_ref() else { return Arc::new(Vec::new()) };
        let now_ms = live.now_ms.get();
        let observed = Observed::new(declared, status.as_ref(), &hosts, now_ms);
        let one = |(name, site): (&String, &Listed)| row(name, site, &observed, &hosts, now_ms);
        Arc::new(sites.with(|sites| sites.iter().flatten().map(one).collect::<Vec<_>>()))
    });
    let find = move |name: &str| sites.with_untracked(|sites| sites.as_ref()?.get(name).cloned());
    let navigate = StoredValue::new_local(use_navigate());
    let open = Callback::new(move |name: String| {
        if let Some(ResourceRef { kind, name }) = find(&name).as_ref().map(Listed::home) {
            navigate.with_value(|navigate| navigate(&kind::path(kind, &name), Default::default()));
        }
    });
    let buttons = move |name: &str| {
        let Some(site) = find(name) else { return ().into_any() };
        let (home, key) = (site.home(), StoredValue::new(name.to_owned()));
        let is_rule = site.policy.is_some();
        let (kind, own_name) = (home.kind, StoredValue::new(site.name));
        let may_change = Memo::new(move |_| editor.may_change(home.kind, &home.name));
        let edit = move || match is_rule {
            true => open.run(key.get_value()),
            false => editor.edit(kind, &own_name.get_value()),
        };
        let buttons = move || {
            let name = key.get_value();
            let edit_label = say!("Edit site {name}", name);
            let delete_label = say!("Delete site {name}", name);
            may_change.get().then(|| {
                view! {
                    <div class="button-row tight">
                        <Button look=Look::Quiet symbol=Symbol::Edit icon_only=true text=edit_label press=edit />
                        <Button
                            look=Look::Quiet
                            symbol=Symbol::Remove
                            icon_only=true
                            text=delete_label
                            press=move || deleting.set(find(&key.get_value()))
                        />
                    </div>
                }
            })
        };
        buttons.into_any()
    };
    let row_actions = RowActions { open, buttons: Arc::new(buttons) };
    view! { <List caption=tr!("Sites") columns rows row_actions first=0 /> }
}

fn row(name: &str, site: &Listed, observed: &Observed<'_>, hosts: &Hosts, now_ms: u64) -> Row {
    let state = observed.state(site);
    let domains: Vec<_> = site.domains.iter().map(|domain| shown(domain)).collect();
    let link = |kind, names: &[String]| match names.first() {
        Some(first) if names.len() == 1 => Cell::Link(first.clone(), kind::path(kind, first)),
        // The site's page links to each of them.
        Some(_) => Cell::Text(listed(names.iter().cloned())),
        None => Cell::Text("–".to_owned()),
    };
    let facts = site.certificates.iter().filter_map(|it| hosts.validities.get(it)?.facts.as_ref());
    let expires = facts.map(|facts| facts.not_after_ms).min();
    let cells = vec![
        Cell::State {
            rank: state.rank(),
            state: state.state,
            text: state.text,
            reason: state.reason,
        },
        Cell::Text(match domains.is_empty() {
            true => tr!("Any").to_owned(),
            false => listed(domains.iter().cloned()),
        }),
        link(Kind::Pool, &site.pools),
        link(Kind::Certificate, &site.certificates),
        expires.map_or_else(|| Cell::Number(f64::MAX, "–".to_owned()), |at| expiry(at, now_ms)),
        link(Kind::VirtualServer, &site.servers),
    ];
    let rollout = site.canary.as_ref().map(|pool| say!("Rolling out to pool {pool}", pool));
    let note = match &site.policy {
        Some(_) => tr!("Host rule"),
        None if site.is_from_labels && rollout.is_none() => tr!("From container labels"),
        None if site.is_resource => rollout.as_deref().unwrap_or_default(),
        None => tr!("Default site"),
    };
    let home = site.home();
    Row::new(name, kind::path(home.kind, &home.name), note, cells)
        .also_found_by(&domains.join("\n"))
}
