//! Pools: those with members that don't answer come first.

use std::collections::BTreeSet;
use std::sync::Arc;

use ballast_model::{Kind, Resource};
use leptos::prelude::*;

use super::{NewButton, algorithm_text, deletions, name_page};
use crate::components::{Column, Empty, List, Loading, Symbol};
use crate::declared::PoolView;
use crate::facts;
use crate::i18n::tr;
use crate::index::{Index, Served};
use crate::kind;
use crate::list::{Cell, Row};
use crate::live::Live;
use crate::rates::{Meter, Subject};
use crate::summary::{Reports, counts, with_finished_drains};

/// The page.
#[component]
pub(crate) fn Pools() -> impl IntoView {
    name_page(tr!("Pools"));
    let live = Live::here();
    // The list forgets its search when it is drawn anew: that must not depend on how many there are.
    let is_empty =
        Memo::new(move |_| live.declared.with(|d| d.as_ref().map(|d| d.pools.is_empty())));
    view! {
        <header class="page-head">
            <h1>{tr!("Pools")}</h1>
            <NewButton kind=Kind::Pool />
        </header>
        <section class="card">
            {move || match is_empty.get() {
                None => view! { <Loading /> }.into_any(),
                Some(true) => {
                    view! { <Empty symbol=Symbol::Pools title=tr!("No pools yet") hint=tr!("A pool is a group of backend servers and the algorithm that balances load across them.") /> }
                        .into_any()
                }
                Some(false) => view! { <PoolList /> }.into_any(),
            }}
        </section>
    }
}

#[component]
fn PoolList() -> impl IntoView {
    let live = Live::here();
    let columns = vec![
        Column { title: tr!("Members"), class: "pool-members" },
        Column { title: tr!("Requests"), class: "number" },
        Column { title: tr!("Errors" @ "rate"), class: "number spare" },
        Column { title: tr!("Response time"), class: "number spare" },
        Column { title: tr!("Monitors"), class: "spare" },
        Column { title: tr!("Used by"), class: "spare" },
    ];
    let rows = Memo::new(move |_| {
        let rows = live.declared.with(|declared| {
            live.status.with(|status| {
                live.index.with(|index| {
                    let reports = Reports::new(status.as_ref());
                    let pools = declared.iter().flat_map(|declared| &declared.pools);
                    let (meter, now_ms) =
                        (live.meter.read_untracked(), live.now_ms.get_untracked());
                    pools
                        .map(|pool| row(&reports, index, (&meter, now_ms), pool))
                        .collect::<Vec<_>>()
                })
            })
        });
        Arc::new(rows)
    });
    view! { <List caption=tr!("Pools") columns rows actions=deletions(Kind::Pool) first=0 /> }
}

fn row(
    reports: &Reports<'_>,
    index: &Index,
    (meter, now_ms): (&Meter, u64),
    pool: &Resource<PoolView>,
) -> Row {
    let members = with_finished_drains(reports.members(&pool.name, &pool.spec), now_ms);
    let [rate, errors, response_time] = meter.cells(&Subject::Pool(pool.name.clone()));
    let or_none = |names: Vec<String>| {
        if names.is_empty() { "–".to_owned() } else { facts::listed(names.into_iter()) }
    };
    let served = index.serves(Kind::Pool, &pool.name);
    let sought: Vec<_> = served.iter().map(|it| it.virtual_server.clone()).collect();
    // A site says more than the virtual server that it shares with others.
    let user = |it: Served| match it.through {
        Some(site) if site.kind == Kind::Site => site.name,
        _ => it.virtual_server,
    };
    let users: BTreeSet<_> = served.into_iter().map(user).collect();
    let cells = vec![
        Cell::Counts(counts(&members)),
        rate,
        errors,
        response_time,
        Cell::Text(or_none(pool.spec.monitors.clone())),
        Cell::Text(or_none(users.iter().cloned().collect())),
    ];
    let mut others: Vec<String> =
        pool.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    others.extend(sought.into_iter().chain(users));
    others.push(algorithm_text(pool.spec.algorithm).to_owned());
    others.extend(members.iter().map(|member| member.name.clone()));
    others.extend(members.iter().map(|member| member.spec.endpoint()));
    Row::new(&pool.name, kind::path(Kind::Pool, &pool.name), &pool.description, cells)
        .also_found_by(&others.join("\n"))
}
