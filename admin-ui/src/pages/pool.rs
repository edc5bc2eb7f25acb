//! One pool: its members as they are now, and everything an operator does to them.

mod changes;
mod health_check;
mod members;

use ballast_model::{Diagnostic, Kind, Resource};
use leptos::prelude::*;
use leptos_router::hooks::use_params_map;

use super::object::{BackToAll, ObjectHead, ObjectTabs, pair, problems_where};
use super::{algorithm_text, name_page};
use crate::components::{Button, Empty, HealthBar, Loading, Symbol, UsedBy, Uses};
use crate::declared::PoolView;
use crate::editor::Editor;
use crate::format;
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::pages::member::{Actions, DrainDialog, LastMemberDialog, TakeOutDialog};
use crate::summary::{self, Reports};
use health_check::HealthCheckDialog;
use members::{Members, troubled};

/// The page.
#[component]
pub(crate) fn Pool() -> impl IntoView {
    let params = use_params_map();
    let name = Memo::new(move |_| params.with(|params| params.get("name").unwrap_or_default()));
    move || view! { <Named name=name.get() /> }
}

#[component]
fn Named(name: String) -> impl IntoView {
    name_page(&name);
    let live = Live::here();
    let wanted = StoredValue::new(name.clone());
    let pool = Memo::new(move |_| {
        live.declared.with(|declared| {
            let mut pools = declared.iter().flat_map(|declared| &declared.pools);
            pools.find(|pool| pool.name == *wanted.read_value()).cloned()
        })
    });
    let loaded = Memo::new(move |_| live.declared.with(Option::is_some));
    let there = Memo::new(move |_| pool.with(Option::is_some));
    view! {
        <BackToAll kind=Kind::Pool />
        {move || match (loaded.get(), there.get()) {
            (false, _) => view! { <Loading /> }.into_any(),
            (true, false) => {
                view! {
                    <h1>{name.clone()}</h1>
                    <Empty symbol=Symbol::Pools title=tr!("Pool not found") />
                }
                    .into_any()
            }
            (true, true) => view! { <Found name=name.clone() pool /> }.into_any(),
        }}
    }
}

#[component]
fn Found(name: String, pool: Memo<Option<Resource<PoolView>>>) -> impl IntoView {
    let live = Live::here();
    let actions = Actions::new(name.clone());
    let stored = StoredValue::new(name.clone());
    let rows = Memo::new(move |_| {
        pool.with(|pool| {
            let members = |pool: &Resource<PoolView>| {
                live.status.with(|s| Reports::new(s.as_ref()).members(&pool.name, &pool.spec))
            };
            summary::with_finished_drains(
                pool.as_ref().map(members).unwrap_or_default(),
                live.now_ms.get(),
            )
        })
    });
    let (editor, is_adding_check) = (Editor::here(), RwSignal::new(false));
    let is_unmonitored = Memo::new(move |_| {
        pool.with(|it| it.as_ref().is_some_and(|it| it.spec.monitors.is_empty()))
    });
    // The table shows why members are down.
    let is_of_pool = move |it: &Diagnostic| {
        let subject = it.resource.as_ref().filter(|it| it.kind == Kind::Pool.singular());
        subject.is_some_and(|it| it.name == *stored.read_value())
            && (it.code.starts_with("adaptive_")
                || it.code.starts_with("discovery_")
                || matches!(
                    it.code.as_str(),
                    "member_failing" | "pool_failing" | "pool_fails_on_node"
                ))
    };
    let is_of_source = move |it: &Diagnostic| {
        let source = it.resource.as_ref().filter(|_| it.code == "discovery_failing");
        source.is_some_and(|source| {
            pool.read().iter().flat_map(|it| &it.spec.services).any(|it| it.source == source.name)
        })
    };
    view! {
        <ObjectHead kind=Kind::Pool name=name.clone() />
        <ObjectTabs kind=Kind::Pool name>
            {problems_where(move |it| is_of_pool(it) || is_of_source(it))}
            <section class="card" aria-label=tr!("Summary")>
                {move || view! { <HealthBar counts=summary::counts(&rows.read()) /> }}
                {move || troubled(&rows.read(), live.now_ms.get())}
                {move || pool.with(|pool| pool.as_ref().map(|pool| facts(live, pool)))}
                <Show when=move || is_unmonitored.get() && editor.may_change(Kind::Pool, &stored.read_value())>
                    <p>
                        <Button
                            text=tr!("Add a health check…")
                            press=move || is_adding_check.set(true)
                        />
                    </p>
                </Show>
            </section>
            <section class="card" aria-labelledby="members-head">
                <Members name=stored.get_value() rows actions />
            </section>
        </ObjectTabs>
        <HealthCheckDialog pool=stored.get_value() open=is_adding_check />
        <DrainDialog actions />
        <TakeOutDialog actions />
        <LastMemberDialog actions />
    }
}

/// What is declared of a pool besides its members.
fn facts(live: Live, pool: &Resource<PoolView>) -> AnyView {
    let or_none = |text: String| if text.is_empty() { tr!("none").to_owned() } else { text };
    let name = pool.name.as_str();
    let is_hidden =
        |monitor: &String| live.index.with(|it| it.find(Kind::Monitor, monitor).is_none());
    let monitors = match pool.spec.monitors.iter().any(is_hidden) {
        true => pool.spec.monitors.join(", ").into_any(),
        false => view! { <Uses kind=Kind::Pool name only=Kind::Monitor /> }.into_any(),
    };
    let when_all_down = if pool.spec.fail_open {
        tr!("send to all members (fail open)")
    } else {
        tr!("reject traffic (503 for HTTP)")
    };
    let hosts = live.status.with(|s| summary::host_names(name, &pool.spec, s.as_ref()));
    let hosts = hosts.into_iter().map(|host| {
        let addresses: Vec<_> = host.addresses.into_iter().collect();
        let faults = host.faults.into_iter();
        let faults: Vec<_> =
            faults.map(|(node, why)| say!("lookup failed on {node}: {why}", node, why)).collect();
        let addresses = or_none(addresses.join(", "));
        let text = [vec![format!("{}: {addresses}", host.host)], faults].concat().join("; ");
        pair(tr!("Host name"), text.into_any())
    });
    let services = pool.spec.services.iter().map(|it| {
        let href = format!("{}/{}", crate::kind::list_path(Kind::DiscoverySource), it.source);
        pair(tr!("Discovered service"), view! { <a href=href>{it.key()}</a> }.into_any())
    });
    view! {
        <dl class="facts-list">
            {pair(tr!("Algorithm"), algorithm_text(pool.spec.algorithm).into_any())}
            {pair(tr!("Monitors"), monitors)}
            {pair(tr!("Used by"), view! { <UsedBy kind=Kind::Pool name /> }.into_any())}
            {pair(tr!("If all members are down"), when_all_down.into_any())}
            {pair(tr!("Revision"), format::count(pool.revision).into_any())}
            {hosts.collect_view()}
            {services.collect_view()}
        </dl>
    }
    .into_any()
}
