//! The first page: what is wrong, then what is going on.

mod tiles;
mod verdict;

use ballast_model::Kind;
use ballast_model::status::{ClusterStatus, NodeReport};
use leptos::prelude::*;
use leptos_router::components::A;

use super::{GroupLines, last_hour, name_page, role_text};
use crate::components::{
    Badge, Empty, Foreign, Frame, HealthBar, Loading, MetricsHistory, PageFailure, Symbol, Tone,
};
use crate::format;
use crate::i18n::{self, tr};
use crate::kind;
use crate::list::bad_count;
use crate::live::Live;
use crate::measured::view::View;
use crate::pages::virtual_servers::Servers;
use crate::rates::Subject;
use crate::summary::{self, Counts, Reports};

/// Most pools in the overview; those with dead members come first.
const POOL_MAX_COUNT: usize = 20;

/// The overview.
#[component]
pub(crate) fn Overview() -> impl IntoView {
    name_page(tr!("Overview"));
    let live = Live::here();
    let loaded = Memo::new(move |_| live.status.with(Option::is_some));
    view! {
        <h1 class="visually-hidden">{tr!("Overview")}</h1>
        {move || {
            if loaded.get() {
                view! { <Loaded /> }.into_any()
            } else {
                match live.problem.get() {
                    Some(problem) => view! { <PageFailure problem /> }.into_any(),
                    None => view! { <Loading /> }.into_any(),
                }
            }
        }}
    }
}

#[component]
fn Loaded() -> impl IntoView {
    let past = MetricsHistory::follow(Signal::stored(View::new(Subject::All)));
    let frame = Frame::new(past);
    view! {
        {verdict::draw(past)}
        {super::incident::list(None)}
        {super::pair_invitation(false)}
        {tiles::draw(past)}
        {last_hour(frame)}
        <GroupLines />
        <section class="card" aria-labelledby="servers-head">
            <div class="card-head">
                <h2 id="servers-head">{tr!("Virtual servers")}</h2>
                <A href="/virtual-servers">{tr!("Details")}</A>
            </div>
            <Servers brief=true />
        </section>
        <div class="columns">
            <section class="card" aria-labelledby="nodes-head">
                <div class="card-head">
                    <h2 id="nodes-head">{tr!("Nodes")}</h2>
                    <A href="/nodes">{tr!("Details")}</A>
                </div>
                <NodeList />
            </section>
            <section class="card" aria-labelledby="pools-head">
                <div class="card-head">
                    <h2 id="pools-head">{tr!("Pools")}</h2>
                    <A href="/pools">{tr!("Details")}</A>
                </div>
                <PoolList />
            </section>
        </div>
    }
}

#[component]
fn NodeList() -> impl IntoView {
    let live = Live::here();
    let draw = move |status: &ClusterStatus| {
        let now_ms = live.now_ms.get();
        let leader = status.leader.clone();
        let nodes = status.nodes.iter();
        nodes.map(|node| node_line(node, leader.as_deref(), status.index, now_ms)).collect_view()
    };
    view! { <ul class="lines">{move || live.status.with(|status| status.as_ref().map(draw))}</ul> }
}

fn node_line(report: &NodeReport, leader: Option<&str>, index: u64, now_ms: u64) -> AnyView {
    let name = report.name.clone();
    let is_leader = leader == Some(name.as_str());
    let (state, facts, error) = match &report.status {
        Some(status) => {
            let behind = index.saturating_sub(status.raft.applied_index);
            let uptime = format::span(now_ms.saturating_sub(status.started_at_ms));
            let applied = format::count(status.raft.applied_index);
            let facts = format!(
                "{} {applied} · {} {uptime} · v{}",
                tr!("index"),
                tr!("up for"),
                status.version
            );
            let late = (behind > 0).then(|| i18n::behind(behind).into());
            ((Symbol::Up, Tone::Good, tr!("Online")), facts, late)
        }
        None => (
            (Symbol::Down, Tone::Bad, tr!("Not responding")),
            String::new(),
            report.error_message(),
        ),
    };
    let (symbol, tone, text) = state;
    view! {
        <li>
            <div class="line-head">
                <strong>{name}</strong>
                <span class="quiet">{role_text(report.role)}</span>
                {is_leader
                    .then(|| {
                        view! { <Badge tone=Tone::Accent symbol=Symbol::Leader text=tr!("Leader") /> }
                    })}
                <span class="spacer"></span>
                <Badge tone symbol text />
            </div>
            <p class="quiet small">{facts}</p>
            {error.map(|text| view! { <p class="reason"><Foreign text /></p> })}
        </li>
    }
    .into_any()
}

#[component]
fn PoolList() -> impl IntoView {
    let live = Live::here();
    let pool = |(name, counts): (String, Counts)| {
        view! {
            <li>
                <div class="line-head">
                    <A href=kind::path(Kind::Pool, &name)>
                        <strong>{name.clone()}</strong>
                    </A>
                </div>
                <HealthBar counts />
            </li>
        }
    };
    let pools = Memo::new(move |_| pool_counts(live));
    move || {
        let pools = pools.get();
        if pools.is_empty() {
            view! { <Empty symbol=Symbol::Pools title=tr!("No pools yet") hint=tr!("A pool is a group of backend servers and the algorithm that balances load across them.") /> }
                .into_any()
        } else {
            view! { <ul class="lines pool-lines">{pools.into_iter().take(POOL_MAX_COUNT).map(pool).collect_view()}</ul> }.into_any()
        }
    }
}

/// Every pool with its members counted, the least healthy first.
fn pool_counts(live: Live) -> Vec<(String, Counts)> {
    let mut pools: Vec<_> = live.declared.with(|declared| {
        live.status.with(|status| {
            let reports = Reports::new(status.as_ref());
            let pools = declared.iter().flat_map(|declared| &declared.pools);
            let members = pools.map(|pool| (&pool.name, reports.members(&pool.name, &pool.spec)));
            members.map(|(name, rows)| (name.clone(), summary::counts(&rows))).collect()
        })
    });
    pools.sort_by_key(|(_, counts)| std::cmp::Reverse(bad_count(counts)));
    pools
}
