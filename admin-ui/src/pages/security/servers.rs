//! Which defenses each virtual server and site has, and its WAF exclusions.

use std::sync::Arc;

use ballast_model::spec::site;
use ballast_model::{Kind, Problem, SecuritySettings, WafExclusion};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::{Value, json};

use super::proposals::describe;
use super::{Page, Query, quiet};
use crate::components::{Badge, Button, Tone};
use crate::editor::Editor;
use crate::i18n::{say, tr};
use crate::session::{explain, unusable};
use crate::writing::Writer;

const ROW_MAX_COUNT: usize = 20;

type Change = Arc<dyn Fn(&mut SecuritySettings) + Send + Sync>;

pub(super) fn section(page: Page) -> AnyView {
    let read = move |client: ballast_client::Client, [server, _]: Query| {
        page.live.index.track();
        async move {
            if let Some(name) = server {
                let (kind, name) = site::resolve(&name);
                return Ok(vec![client.get_value(kind, name).await?]);
            }
            let mut all: Vec<Value> = client
                .list_all_as(Kind::VirtualServer, ballast_client::ListQuery::default())
                .await?;
            all.extend(client.list_all_as(Kind::Site, ballast_client::ListQuery::default()).await?);
            all.retain(|it| {
                let spec = &it["spec"];
                !defenses(spec).is_empty()
                    || spec["security"].is_object()
                    || spec["waf_exclusions"].is_array()
            });
            Ok(all)
        }
    };
    page.load(read, list)
}

fn list(page: Page, servers: Vec<Value>) -> AnyView {
    let hint = (servers.is_empty() || servers.len() > ROW_MAX_COUNT).then(|| {
        quiet(tr!("To see or protect a virtual server, select it at the top of the page. The WAF and the browser challenge are among its HTTP filters."))
    });
    let rows = servers.into_iter().take(ROW_MAX_COUNT).map(|it| row(page, it)).collect_view();
    view! { <div class="security-list">{rows}</div> {hint} }.into_any()
}

fn defenses(spec: &Value) -> Vec<(Tone, &'static str)> {
    let protections = spec["protections"].as_array().into_iter().flatten();
    let filters: Vec<_> = protections.chain([&spec["filters"], &spec["http"]["filters"]]).collect();
    let has_waf = |mode: &str| filters.iter().any(|it| it["waf"]["mode"] == mode);
    let bans = spec["security"]["auto_ban"].is_object() || spec["auto_ban"].is_object();
    let all = [
        (has_waf("block"), Tone::Good, tr!("WAF: block")),
        (has_waf("detect"), Tone::Warning, tr!("WAF: detect only")),
        (has_waf("off"), Tone::Neutral, tr!("WAF: off")),
        (
            filters.iter().any(|it| it["challenge"].is_object()),
            Tone::Accent,
            tr!("Browser challenge"),
        ),
        (bans, Tone::Accent, tr!("Automatic bans")),
        (spec["packets"]["server_names"].is_object(), Tone::Accent, tr!("Server name lists")),
    ];
    all.into_iter().filter(|it| it.0).map(|it| (it.1, it.2)).collect()
}

fn row(page: Page, mut server: Value) -> AnyView {
    let (name, editor) = (server["name"].as_str().unwrap_or_default(), Editor::here());
    let name = if is_site(&server) { site::key(name) } else { name.to_owned() };
    let badges = defenses(&server["spec"])
        .into_iter()
        .map(|(tone, text)| view! { " " <Badge tone text /> })
        .collect_view();
    let exclusions = take_settings(&mut server).unwrap_or_default().waf_exclusions;
    let count = exclusions.len();
    let item = |exclusion: WafExclusion| {
        let title = describe(&exclusion);
        let remove =
            move |it: &mut SecuritySettings| it.waf_exclusions.retain(|it| *it != exclusion);
        let texts = (tr!("Remove"), say!("Remove: {title}", title));
        view! { <li class="security-proposal">{title}{change_button(page, name.clone(), texts, Arc::new(remove))}</li> }
    };
    let items = exclusions.into_iter().map(item).collect_view();
    let (label, title) = (say!("Edit {name}", name), name.clone());
    let disabled = is_read_only(name.clone());
    view! {
        <div class="security-proposal">
            <details>
                <summary>
                    <strong>{title}</strong>{badges}
                    <span class="quiet small">{say!("WAF exclusions: {count}", count)}</span>
                </summary>
                <ul>{items}</ul>
            </details>
            <Button text=tr!("Edit") label disabled press=move || { let (kind, name) = site::resolve(&name); editor.edit(kind, name); } />
        </div>
    }
    .into_any()
}

fn is_read_only(name: String) -> Signal<bool> {
    let editor = Editor::here();
    Signal::derive(move || {
        let (kind, name) = site::resolve(&name);
        !editor.may_change(kind, name)
    })
}

/// A button that changes the exclusions of a virtual server or `site:NAME`, with an undo.
pub(super) fn change_button(
    page: Page,
    name: String,
    (text, label): (&'static str, String),
    change: Change,
) -> AnyView {
    let (writer, busy, disabled) =
        (Writer::here(), RwSignal::new(false), is_read_only(name.clone()));
    let press = move || {
        busy.set(true);
        let (name, change) = (name.clone(), Arc::clone(&change));
        spawn_local(async move {
            if let Err(problem) = write(page, writer, &name, change).await {
                page.toasts.bad(tr!("Could not change the exclusions"), &problem);
            }
            busy.try_set(false);
            page.refresh();
        });
    };
    view! { <Button text label busy disabled press /> }.into_any()
}

async fn write(page: Page, writer: Writer, name: &str, change: Change) -> Result<(), Problem> {
    let (kind, name) = site::resolve(name);
    let server = page.session.client().get_value(kind, name).await;
    let mut server = server.map_err(|it| explain(&it))?;
    let mut security = take_settings(&mut server).map_err(|error| unusable(&error))?;
    change(&mut security);
    match kind {
        Kind::Site => server["spec"]["waf_exclusions"] = json!(security.waf_exclusions),
        _ => server["spec"]["security"] = json!(security),
    }
    writer.put(kind, &server, server["revision"].as_u64()).await.map(drop)
}

fn is_site(document: &Value) -> bool {
    document["spec"]["domains"].is_array()
}

fn take_settings(server: &mut Value) -> serde_json::Result<SecuritySettings> {
    let settings = match is_site(server) {
        true => {
            server["spec"].get("waf_exclusions").map(|it| json!({ "waf_exclusions": it })).into()
        }
        false => server["spec"]["security"].take(),
    };
    ballast_model::json::from_value(&settings).map(Option::unwrap_or_default)
}
