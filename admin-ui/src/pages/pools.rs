//! Pools: those with members that don't answer come first.

use std::sync::Arc;

use ballast_model::{Kind, Resource};
use leptos::prelude::*;

use super::{NewButton, algorithm_text, deletions, name_page};
use crate::components::{Column, Empty, List, Loading, Symbol};
use crate::declared::PoolView;
use crate::facts;
use crate::i18n::tr;
use crate::index::Index;
use crate::kind;
use crate::list::{Cell, Row};
use crate::live::Live;
use crate::summary::{Reports, counts};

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
        Column { title: tr!("Members"), class: "wide" },
        Column { title: tr!("Algorithm"), class: "spare" },
        Column { title: tr!("Monitors"), class: "spare" },
        Column { title: tr!("Used by"), class: "" },
    ];
    let rows = Memo::new(move |_| {
        let rows = live.declared.with(|declared| {
            live.status.with(|status| {
                live.index.with(|index| {
                    let reports = Reports::new(status.as_ref());
                    let pools = declared.iter().flat_map(|declared| &declared.pools);
                    pools.map(|pool| row(&reports, index, pool)).collect::<Vec<_>>()
                })
            })
        });
        Arc::new(rows)
    });
    view! { <List caption=tr!("Pools") columns rows actions=deletions(Kind::Pool) first=0 /> }
}

fn row(reports: &Reports<'_>, index: &Index, pool: &Resource<PoolView>) -> Row {
    let members = reports.members(&pool.name, &pool.spec);
    let or_none = |names: Vec<String>| {
        if names.is_empty() { "–".to_owned() } else { facts::listed(names.into_iter()) }
    };
    // A virtual server may reach it through a policy alone.
    let mut users: Vec<_> =
        index.serves(Kind::Pool, &pool.name).into_iter().map(|it| it.virtual_server).collect();
    users.dedup();
    let sought = users.clone();
    let cells = vec![
        Cell::Counts(counts(&members)),
        Cell::Text(algorithm_text(pool.spec.algorithm).to_owned()),
        Cell::Text(or_none(pool.spec.monitors.clone())),
        Cell::Text(or_none(users)),
    ];
    let mut others: Vec<String> =
        pool.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    others.extend(sought);
    others.extend(members.iter().map(|member| member.name.clone()));
    others.extend(members.iter().map(|member| member.spec.endpoint()));
    Row::new(&pool.name, kind::path(Kind::Pool, &pool.name), &pool.description, cells)
        .also_found_by(&others.join("\n"))
}
