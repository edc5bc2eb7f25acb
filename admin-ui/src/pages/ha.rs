//! High availability: who owns which traffic group, who would take over, what became of them; and
//! everything that an operator does about it.

mod actions;
mod bgp;
mod groups;
mod move_group;
mod nodes;
mod pair;
mod preview;
mod timeline;
mod what_if;

use ballast_model::{Diagnostic, Kind};
use leptos::prelude::*;
use leptos_router::components::A;

use super::object::problems_where;
use super::{NewButton, name_page};
use crate::components::{Empty, Icon, Loading, PageFailure, Symbol};
use crate::ha::{self, Concern, GroupRow, NodeRow};
use crate::i18n::{self, tr};
use crate::live::Live;
use crate::session::Session;

use actions::{ActionDialog, NodeAction};
use groups::Groups;
use move_group::MoveDialog;
use nodes::NodeCards;
use timeline::TimelineCard;
use what_if::WhatIfCard;

pub(crate) use groups::GroupLines;
pub(crate) use pair::{Pair, pair_invitation};
pub(super) use preview::{Answer, PreviewPane};

/// Whether a group has no owner, or more than one.
pub(crate) fn grave_concern(live: Live) -> Memo<bool> {
    let groups = groups_of(live);
    Memo::new(move |_| {
        groups.with(|rows| rows.iter().any(|row| row.concerns().iter().any(Concern::is_grave)))
    })
}

/// What the page shows, and what an operator is about to do.
#[derive(Clone, Copy)]
struct Desk {
    session: Session,
    live: Live,
    groups: Memo<Vec<GroupRow>>,
    nodes: Memo<Vec<NodeRow>>,
    /// The group that is about to be moved.
    moving: RwSignal<Option<String>>,
    /// What is about to be done to a node.
    asking: RwSignal<Option<(String, NodeAction)>>,
}

impl Desk {
    fn new() -> Self {
        let live = Live::here();
        Self {
            session: Session::here(),
            live,
            groups: groups_of(live),
            nodes: Memo::new(move |_| {
                live.declared.with(|declared| {
                    let Some(declared) = declared else { return Vec::new() };
                    let (groups, nodes) = (&declared.traffic_groups, &declared.nodes);
                    live.status.with(|status| ha::nodes(groups, nodes, status.as_ref()))
                })
            }),
            moving: RwSignal::new(None),
            asking: RwSignal::new(None),
        }
    }

    /// Client connections on the addresses of a group.
    fn connections(self, spec: &ballast_model::TrafficGroupSpec) -> u64 {
        self.live.declared.with(|declared| {
            let servers = declared.as_ref().map(|d| d.virtual_servers.as_slice());
            self.live
                .status
                .with(|s| ha::connections(spec, servers.unwrap_or_default(), s.as_ref()))
        })
    }
}

/// Every group over all traffic nodes.
fn groups_of(live: Live) -> Memo<Vec<GroupRow>> {
    Memo::new(move |_| {
        live.declared.with(|declared| {
            let Some(declared) = declared else { return Vec::new() };
            let (groups, nodes) = (&declared.traffic_groups, &declared.nodes);
            live.status.with(|status| ha::groups(groups, nodes, status.as_ref()))
        })
    })
}

/// The page.
#[component]
pub(crate) fn HighAvailability() -> impl IntoView {
    name_page(tr!("High availability"));
    let desk = Desk::new();
    let live = desk.live;
    let loaded = Memo::new(move |_| {
        live.declared.with(Option::is_some) && live.status.with(Option::is_some)
    });
    view! {
        <header class="page-head">
            <h1>{tr!("High availability")}</h1>
            // The form proposes what no group has: first it must be known what groups have.
            <Show when=move || loaded.get()>
                <NewButton kind=Kind::TrafficGroup />
            </Show>
        </header>
        {move || {
            if loaded.get() {
                return view! { <Loaded desk /> }.into_any();
            }
            match live.problem.get() {
                Some(problem) => view! { <PageFailure problem /> }.into_any(),
                None => view! { <Loading /> }.into_any(),
            }
        }}
        <MoveDialog desk />
        <ActionDialog desk />
    }
}

#[component]
fn Loaded(desk: Desk) -> impl IntoView {
    let is_empty = Memo::new(move |_| desk.groups.with(Vec::is_empty));
    let has_bgp = Memo::new(move |_| bgp::is_used(desk.live));
    let groups = move || {
        if is_empty.get() && has_bgp.get() {
            return ().into_any();
        }
        if is_empty.get() {
            return view! {
                <section class="card">
                    <Empty
                        symbol=Symbol::HighAvailability
                        title=tr!("No traffic groups yet")
                        hint=tr!("A traffic group is a set of floating IP addresses (VIPs) that one node owns at a time. If that node fails, another takes over within a second. Create a group, then use its addresses in your virtual servers.")
                    />
                </section>
            }
            .into_any();
        }
        view! {
            {problems_where(is_outage)}
            <Verdict desk />
            <section class="card" aria-labelledby="groups-head">
                <div class="card-head">
                    <h2 id="groups-head">{tr!("Traffic groups")}</h2>
                    <A href="/ha/pair">{tr!("Test a failover")}</A>
                </div>
                <Groups desk />
            </section>
        }
        .into_any()
    };
    view! {
        {pair_invitation(true)}
        {groups}
        <Show when=move || has_bgp.get()>
            <bgp::BgpCard />
        </Show>
        <section class="card" aria-labelledby="ha-nodes-head">
            <div class="card-head">
                <h2 id="ha-nodes-head">{tr!("Traffic nodes")}</h2>
            </div>
            <NodeCards desk />
        </section>
        <Show when=move || !is_empty.get()>
            <WhatIfCard desk />
        </Show>
        <TimelineCard desk />
    }
}

/// Whether every group is where it should be and can move; if not, everything that is wrong.
#[component]
fn Verdict(desk: Desk) -> impl IntoView {
    let concerns = Memo::new(move |_| {
        let all = desk
            .groups
            .with(|groups| groups.iter().flat_map(GroupRow::concerns).collect::<Vec<Concern>>());
        let (mut grave, others): (Vec<_>, Vec<_>) = all.into_iter().partition(Concern::is_grave);
        grave.extend(others);
        grave
    });
    let outages = reported(is_outage);
    let obstacles = reported(|it| is_obstacle(it) || it.code == "standby_listeners_blocked");
    move || {
        concerns.with(|concerns| {
            let mut texts: Vec<_> = concerns.iter().map(i18n::concern).collect();
            texts.extend(obstacles.read().iter().map(i18n::sentence));
            if texts.is_empty() && !outages.with(Vec::is_empty) {
                return None;
            }
            let (class, symbol, title) = if texts.is_empty() && desk.nodes.with(Vec::len) == 1 {
                (
                    "verdict warning",
                    Symbol::Warning,
                    tr!("There is only one traffic node, so no traffic group has a standby")
                        .to_owned(),
                )
            } else if texts.is_empty() {
                (
                    "verdict good",
                    Symbol::Up,
                    tr!("Every traffic group has one owner and a standby").to_owned(),
                )
            } else {
                let is_grave = concerns.first().is_some_and(Concern::is_grave);
                let class = if is_grave { "verdict bad" } else { "verdict warning" };
                (class, Symbol::Warning, i18n::problem_count(texts.len()))
            };
            let list = texts.into_iter().map(|text| view! { <li>{text}</li> });
            Some(view! {
                <section class=class aria-label=tr!("High availability")>
                    <Icon symbol />
                    <div>
                        <p class="verdict-title">{title}</p>
                        <ul class="problems">{list.collect_view()}</ul>
                    </div>
                </section>
            })
        })
    }
}

/// Some of the problems in the status.
fn reported(is_wanted: fn(&Diagnostic) -> bool) -> Memo<Vec<Diagnostic>> {
    let live = Live::here();
    Memo::new(move |_| {
        live.status.with(|it| {
            it.iter().flat_map(|it| &it.diagnostics).filter(|it| is_wanted(it)).cloned().collect()
        })
    })
}

/// Whether a problem can keep a standby from taking over, although it is ready.
fn is_obstacle(problem: &Diagnostic) -> bool {
    matches!(problem.code.as_str(), "takeover_waits" | "group_vrid_clash")
}

/// Whether a problem says that a group's clients fail. The groups' states do not show that.
fn is_outage(problem: &Diagnostic) -> bool {
    matches!(
        problem.code.as_str(),
        "group_clients_failing" | "failover_advised" | "listeners_blocked"
    )
}
