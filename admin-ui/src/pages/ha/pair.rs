//! The guide to an active-active pair: a second node, a floating address for each, and a failover test.
//!
//! The first two steps are derived from the cluster's state, so they also count if they were done in another way.

mod addresses;
mod rehearsal;

use ballast_model::{Kind, Role};
use leptos::prelude::*;
use leptos_router::components::A;

use super::groups::Groups;
use super::move_group::MoveDialog;
use super::{Desk, Verdict, is_obstacle, is_outage, reported};
use crate::components::{Badge, Icon, Symbol, Tone};
use crate::ha::Ownership;
use crate::i18n::{self, say, tr};
use crate::live::Live;
use crate::pages::name_page;
use crate::pages::nodes::add_node;
use crate::session::Session;

/// A link to the guide while there is no traffic group. Unless `is_lasting`, the first virtual server hides it too.
pub(crate) fn pair_invitation(is_lasting: bool) -> AnyView {
    let (live, session) = (Live::here(), Session::here());
    let is_shown = move || {
        session.may(Role::Admin)
            && live.index.with(|it| {
                it.has_any(Kind::Node)
                    && !it.has_any(Kind::TrafficGroup)
                    && (is_lasting || !it.has_any(Kind::VirtualServer))
            })
    };
    view! {
        <Show when=is_shown>
            <div class="card line-head">
                <Icon symbol=Symbol::HighAvailability />
                <span>{tr!("Two machines can share the traffic, and take over for each other.")}</span>
                <span class="spacer"></span>
                <A href="/ha/pair" attr:class="button">{tr!("Set up a pair")}</A>
            </div>
        </Show>
    }
    .into_any()
}

/// The page.
#[component]
pub(crate) fn Pair() -> impl IntoView {
    name_page(tr!("Set up a pair"));
    let desk = Desk::new();
    let pair = Memo::new(move |_| {
        desk.nodes.with(|nodes| {
            let mut running = nodes.iter().filter(|it| it.says.is_some()).map(|it| it.name.clone());
            Some([running.next()?, running.next()?])
        })
    });
    let has_groups = Memo::new(move |_| !desk.groups.with(Vec::is_empty));
    let (outages, obstacles) = (reported(is_outage), reported(is_obstacle));
    let has_obstacle = move || !obstacles.with(Vec::is_empty);
    let is_blocked = move || has_obstacle() || !outages.with(Vec::is_empty);
    let failures = move || {
        let notice = |text: String| view! { <div class="notice bad" role="alert"><Icon symbol=Symbol::Warning /><p>{text}</p></div> };
        outages.with(|it| it.iter().map(i18n::sentence).map(notice).collect_view())
    };
    let is_ready = Signal::derive(move || {
        let is_owned = |it: &Ownership| matches!(it, Ownership::One(_) | Ownership::Off);
        has_groups.get()
            && !is_blocked()
            && pair.with(Option::is_some)
            && desk
                .groups
                .with(|it| it.iter().all(|it| is_owned(&it.ownership) && it.concerns().is_empty()))
    });
    let groups = move || match has_groups.get() {
        true => view! { <Verdict desk /> <Groups desk /> }.into_any(),
        false => pair.get().map(addresses::form).into_any(),
    };
    let addresses = view! {
        <p class="quiet">{tr!("Clients connect to these addresses. Each node serves one, and takes both if the other node fails.")}</p>
        {failures}
        {groups}
        <Show when=has_obstacle>
            <p>{tr!("Check that firewalls and switches let VRRP (IP protocol 112) pass in both directions, and that no other router uses these VRIDs.")}</p>
        </Show>
    };
    let has_passed = RwSignal::new(false);
    Effect::new(move |_| {
        if has_passed.get() && (is_blocked() || !has_groups.get()) {
            has_passed.set(false);
        }
    });
    view! {
        <header class="page-head"><h1>{tr!("Set up a pair")}</h1></header>
        {step(tr!("1. Add the second node"), Signal::derive(move || pair.with(Option::is_some)), second_node(desk, pair))}
        {step(tr!("2. Create two floating addresses"), is_ready, addresses.into_any())}
        {step(tr!("3. Test a failover"), has_passed.into(), rehearsal::draw(desk, is_ready, has_passed))}
        <MoveDialog desk />
    }
}

fn second_node(desk: Desk, pair: Memo<Option<[String; 2]>>) -> AnyView {
    let text = move || {
        match pair.get() {
        Some([first, second]) => view! { <p>{say!("{first} and {second} share one configuration.", first, second)}</p> }.into_any(),
        None => view! {
            <p>{tr!("With the appliance image: start a second VM on the same network, and choose to join a cluster on its screen. It asks for this node's address and your password.")}</p>
            <p>{tr!("With a package: install it on a second machine on the same network, and select Add node to get the commands.")}</p>
            <p>{tr!("If the machines have firewalls, first allow VRRP (IP protocol 112), TCP ports 7400 and 7443, and the ports of your sites on both.")}</p>
        }
        .into_any(),
    }
    };
    let is_offered =
        Signal::derive(move || pair.with(Option::is_none) && desk.session.may(Role::Admin));
    view! { {text} {add_node(is_offered)} }.into_any()
}

fn step(title: &'static str, is_done: Signal<bool>, content: AnyView) -> AnyView {
    view! {
        <section class="card stack" aria-label=title>
            <div class="line-head">
                <h2>{title}</h2>
                <Show when=move || is_done.get()>
                    <Badge tone=Tone::Good symbol=Symbol::Up text=tr!("Completed") />
                </Show>
            </div>
            {content}
        </section>
    }
    .into_any()
}
