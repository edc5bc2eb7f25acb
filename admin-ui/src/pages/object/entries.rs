//! The lists on a resource's page: the members that a monitor checks, and the users and keys of a credential set.

use std::collections::BTreeMap;

use std::collections::BTreeSet;
use std::sync::Arc;

use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::Value;

use crate::components::{Column, List};
use crate::format::{self, f64_of};
use crate::i18n::tr;
use crate::kind;
use crate::list::{Cell, Row, State};
use crate::live::{Live, clock};
use crate::pages::member::note;
use crate::subscribe::subscribe;
use crate::summary::Reports;

/// The members of every pool that uses the monitor, those that fail first.
pub(super) fn checked_members(monitor: String) -> AnyView {
    let live = Live::here();
    let rows = Memo::new(move |_| {
        let (declared, status, now_ms) =
            (live.declared.read(), live.status.read(), live.now_ms.get());
        let (reports, mut rows) = (Reports::new(status.as_ref()), Vec::new());
        let pools = declared.iter().flat_map(|declared| &declared.pools);
        for pool in pools {
            let of_members = pool.spec.members.iter().filter(|it| !it.monitors.is_empty());
            let own: BTreeMap<_, _> =
                of_members.map(|it| (it.name(), it.monitors.contains(&monitor))).collect();
            let is_of_hosts = pool.spec.dns_members.iter().any(|it| it.monitors.contains(&monitor));
            let is_shared = is_of_hosts || pool.spec.monitors.contains(&monitor);
            if !is_shared && own.values().all(|it| !it) {
                continue;
            }
            let is_checked = |name: &str| own.get(name).copied().unwrap_or(is_shared);
            // Sidecars check workloads, and the nodes do not have those results.
            let members = reports.members(&pool.name, &pool.spec);
            for member in members.into_iter().filter(|it| !it.is_workload && is_checked(&it.name)) {
                let took_us = member.seen.iter().filter_map(|it| it.status.last_probe_us).max();
                let took = took_us.map_or_else(|| "–".to_owned(), format::duration);
                let cells = vec![
                    Cell::Member(member.condition, note(&member, None, now_ms), None),
                    Cell::Number(f64_of(took_us.unwrap_or_default()), took),
                ];
                let name = format!("{} / {}", pool.name, member.name);
                rows.push(Row::new(&name, kind::path(Kind::Pool, &pool.name), "", cells));
            }
        }
        Arc::new(rows)
    });
    let columns = [(tr!("State"), "state"), (tr!("Last check took"), "number spare")];
    card(
        tr!("Checked members"),
        Some(tr!(
            "A member's state combines all monitors of its pool. To try a monitor safely, add it to a pool that no virtual server uses."
        )),
        &columns,
        rows,
    )
}

/// The users and API keys of a credential set, expired keys first.
pub(super) fn credentials(document: Memo<Value>) -> AnyView {
    let live = Live::here();
    let now_minute = Memo::new(move |_| live.now_ms.get() / 60_000);
    let rows = Memo::new(move |_| {
        subscribe(now_minute);
        let (document, now_ms) = (document.read(), live.now_ms.get_untracked());
        let (mut rows, mut names) = (Vec::new(), BTreeSet::new());
        for (field, kind) in [("users", tr!("User")), ("api_keys", tr!("API key"))] {
            for entry in document["spec"][field].as_array().into_iter().flatten() {
                let name = entry["name"].as_str().unwrap_or_default();
                // A user and a key may share a name, but rows may not. Neither name can contain a colon.
                let name =
                    if names.insert(name) { name.to_owned() } else { format!("{name}: {kind}") };
                let expires_ms = entry["expires_at_ms"].as_u64();
                let (rank, state, text) = match expires_ms.is_some_and(|at_ms| at_ms <= now_ms) {
                    true => (0, State::Bad, tr!("Expired")),
                    false => (1, State::Good, tr!("Active" @ "credential")),
                };
                let expires = expires_ms.map_or_else(|| tr!("never").to_owned(), clock);
                let expires = expires.trim_end_matches(".000").to_owned();
                let cells = vec![
                    Cell::State { rank, state, text: text.to_owned(), reason: String::new() },
                    Cell::Text(kind.to_owned()),
                    Cell::Number(expires_ms.map_or(f64::MAX, f64_of), expires),
                ];
                rows.push(Row::new(&name, String::new(), "", cells));
            }
        }
        Arc::new(rows)
    });
    let columns = [(tr!("State"), ""), (tr!("Type"), ""), (tr!("Expires"), "")];
    card(tr!("Users and API keys"), None, &columns, rows)
}

/// A list that is sorted by its first column.
fn card(
    title: &'static str,
    hint: Option<&'static str>,
    columns: &[(&'static str, &'static str)],
    rows: Memo<Arc<Vec<Row>>>,
) -> AnyView {
    let columns: Vec<_> = columns.iter().map(|&(title, class)| Column { title, class }).collect();
    let is_empty = Memo::new(move |_| rows.with(|rows| rows.is_empty()));
    let list = move || match is_empty.get() {
        true => view! { <p class="quiet">{tr!("none")}</p> }.into_any(),
        false => view! { <List caption=title columns=columns.clone() rows first=0 /> }.into_any(),
    };
    view! {
        <section class="card stack entries" aria-label=title>
            <h2>{title}</h2>
            {list}
            {hint.map(|hint| view! { <p class="quiet small">{hint}</p> })}
        </section>
    }
    .into_any()
}
