//! The Map page: every virtual server with its policies, pools and members, and their current health.
//!
//! Each route is a branch of nested lists, so CSS alone can highlight the whole route when its last element is
//! hovered or focused.

use std::sync::Arc;

use ballast_model::Kind;
use leptos::prelude::*;
use leptos_router::components::A;

use super::name_page;
use crate::components::{
    Badge, Button, Empty, Finder, HealthBar, Icon, Loading, ObjectLink, Said, Symbol, Tone,
    recalled,
};
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::kind;
use crate::live::Live;
use crate::map::{self, Pool, PoolRoute, Site};
use crate::summary::{Condition, ServerState};

/// Number of sites shown initially, and added by each "Show more".
const STEP_COUNT: usize = 60;

/// The display state of the map. Cheap to copy.
#[derive(Clone, Copy)]
struct View {
    sites: Memo<Arc<Vec<Site>>>,
    /// The hovered or focused pool, which is highlighted everywhere it appears.
    pointed: RwSignal<Option<String>>,
}

/// Identifies a route within a site: its policy, if any, and its pool.
type RouteKey = (Option<String>, String);

fn route_key(way: &PoolRoute) -> RouteKey {
    (way.policy.clone(), way.pool.name.clone())
}

/// The Map page.
#[component]
pub(crate) fn Map() -> impl IntoView {
    name_page(tr!("Map"));
    let live = Live::here();
    let loaded = Memo::new(move |_| {
        live.declared.with(Option::is_some) && live.status.with(Option::is_some)
    });
    view! {
        <header class="page-head">
            <h1>{tr!("Map")}</h1>
        </header>
        {move || match loaded.get() {
            true => view! { <Loaded /> }.into_any(),
            false => view! { <Loading /> }.into_any(),
        }}
    }
}

#[component]
fn Loaded() -> impl IntoView {
    let live = Live::here();
    let sites = Memo::new(move |_| {
        let sites = live.declared.with(|declared| {
            live.index.with(|index| {
                live.status.with(|status| {
                    let declared = declared.as_ref();
                    declared.map(|declared| map::sites(declared, index, status.as_ref()))
                })
            })
        });
        Arc::new(sites.unwrap_or_default())
    });
    let view = View { sites, pointed: RwSignal::new(None) };
    let search = recalled();
    // Start with only the unhealthy sites if there are any. Otherwise, show the whole map.
    let is_any_unhealthy = sites.with_untracked(|sites| sites.iter().any(Site::is_unhealthy));
    let only_unhealthy = RwSignal::new(is_any_unhealthy);
    let most = RwSignal::new(STEP_COUNT);
    let found = Memo::new(move |_| {
        let only_unhealthy = only_unhealthy.get();
        sites.with(|sites| search.with(|search| map::shown(sites, search, only_unhealthy)))
    });
    let drawn = Memo::new(move |_| {
        found.with(|found| found.iter().take(most.get()).cloned().collect::<Vec<_>>())
    });
    let count = Signal::derive(move || {
        let (found, all) = (found.with(Vec::len), sites.with(|sites| sites.len()));
        if found == all { all.to_string() } else { say!("{found} of {all}", found, all) }
    });
    let has_more = Memo::new(move |_| found.with(Vec::len) > most.get());
    let is_empty = Memo::new(move |_| found.with(Vec::is_empty));
    let empty = move || {
        if search.with(|search| !search.trim().is_empty()) {
            return view! { <Empty symbol=Symbol::Search title=tr!("No matches") /> }.into_any();
        }
        view! {
            <Empty symbol=Symbol::Up title=tr!("Everything is healthy") hint=tr!("All virtual servers are serving traffic, and all members are responding.") />
            <div class="map-all">
                <Button text=tr!("Show all") press=move || only_unhealthy.set(false) />
            </div>
        }
        .into_any()
    };
    let site = move |name: String| view! { <SiteLine view name /> };
    view! {
        <div class="map-filter">
            <Finder text=search hint=tr!("Search by name, address or member ( / )") count />
            <label class="check">
                <input type="checkbox" bind:checked=only_unhealthy />
                {tr!("Unhealthy only")}
            </label>
        </div>
        <Show when=move || is_empty.get()>
            <section class="card">{empty}</section>
        </Show>
        <ul class="map">
            <For each=move || drawn.get() key=String::clone children=site />
        </ul>
        <Show when=move || has_more.get()>
            <div class="map-all">
                <Button text=tr!("Show more") press=move || most.update(|most| *most += STEP_COUNT) />
            </div>
        </Show>
    }
}

/// A virtual server and the routes to its pools.
#[component]
fn SiteLine(view: View, name: String) -> impl IntoView {
    let wanted = name.clone();
    let site = Memo::new(move |_| {
        view.sites.with(|sites| sites.iter().find(|site| site.name == wanted).cloned())
    });
    let title = match name.is_empty() {
        true => view! { <strong>{tr!("Not used by any virtual server")}</strong> }.into_any(),
        false => {
            let resource = reference(Kind::VirtualServer, &name);
            view! { <ObjectLink resource /> }.into_any()
        }
    };
    let about = move || site.with(|site| site.as_ref().map(about));
    let ways = Memo::new(move |_| {
        site.with(|site| {
            let ways = site.iter().flat_map(|site| &site.ways);
            ways.map(route_key).collect::<Vec<_>>()
        })
    });
    let way = move |key: RouteKey| view! { <RouteLine view site key /> };
    let is_bad = move || site.with(|site| site.as_ref().is_some_and(|it| it.refusal.is_some()));
    view! {
        <li class="map-site">
            <div class="map-stop" class:bad=is_bad>
                {title}
                {about}
            </div>
            <ul class="map-ways">
                <For each=move || ways.get() key=RouteKey::clone children=way />
            </ul>
        </li>
    }
}

/// The state, addresses and policies of a virtual server.
fn about(site: &Site) -> AnyView {
    if site.name.is_empty() {
        return ().into_any();
    }
    let (tone, symbol, text) = match site.state {
        _ if site.refusal.is_some() => (Tone::Bad, Symbol::Down, tr!("Unavailable")),
        ServerState::Disabled => (Tone::Neutral, Symbol::Disabled, tr!("Disabled")),
        ServerState::Listening => (Tone::Good, Symbol::Up, tr!("Listening")),
        ServerState::NotListening => (Tone::Bad, Symbol::Down, tr!("Not listening")),
        ServerState::Starting => (Tone::Neutral, Symbol::Checking, tr!("Starting")),
    };
    let refusal = site.refusal.clone().map(|diagnostic| {
        view! {
            <p class="reason">
                <Said diagnostic />
            </p>
        }
    });
    let policies = site.policies.iter().map(|name| {
        let resource = reference(Kind::Policy, name);
        view! { <li><ObjectLink resource /></li> }
    });
    let policies = (!site.policies.is_empty())
        .then(|| view! { <ul class="objects small">{policies.collect_view()}</ul> });
    view! {
        <Badge tone symbol text />
        <code class="small">{site.addresses.clone()}</code>
        {policies}
        {refusal}
    }
    .into_any()
}

/// A route to a pool: the policy that sends requests there, the pool, and its members.
#[component]
fn RouteLine(view: View, site: Memo<Option<Site>>, key: RouteKey) -> impl IntoView {
    let (policy, pool) = key.clone();
    let health = Memo::new(move |_| {
        site.with(|site| {
            let way = site.iter().flat_map(|site| &site.ways).find(|way| route_key(way) == key);
            way.map(|way| Arc::clone(&way.pool))
        })
    });
    let policy = policy.map(|name| {
        let resource = reference(Kind::Policy, &name);
        view! {
            <div class="map-policy small">
                <ObjectLink resource />
            </div>
        }
    });
    let resource = reference(Kind::Pool, &pool);
    let name = StoredValue::new(pool);
    let is_pointed = move || {
        view.pointed.with(|pointed| pointed.as_ref().is_some_and(|it| *it == *name.read_value()))
    };
    let is_bad = move || health.with(|pool| pool.as_ref().is_some_and(|pool| pool.is_unhealthy()));
    let point = move || view.pointed.set(Some(name.get_value()));
    let leave = move || view.pointed.set(None);
    let counts = move || {
        let counts = health.with(|pool| pool.as_ref().map(|pool| pool.counts.clone()));
        counts.map(|counts| view! { <HealthBar counts /> })
    };
    view! {
        <li
            class="map-way"
            class:bad=is_bad
            class:pointed=is_pointed
            on:pointerenter=move |_| point()
            on:pointerleave=move |_| leave()
            on:focusin=move |_| point()
            on:focusout=move |_| leave()
        >
            {policy}
            <div class="map-stop">
                <ObjectLink resource />
                {counts}
            </div>
            {move || health.with(|pool| pool.as_deref().map(members))}
        </li>
    }
}

fn members(pool: &Pool) -> AnyView {
    let member = |(name, condition): &(String, Condition)| {
        let (symbol, tone, word) = condition.look();
        view! {
            <li class=format!("legend {}", tone.class())>
                <Icon symbol />
                {name.clone()}
                <span class="visually-hidden">" " {word}</span>
            </li>
        }
    };
    let more = (pool.more_count > 0).then(|| {
        let count = pool.more_count;
        let text = say!("and {count} more", count);
        let href = kind::path(Kind::Pool, &pool.name);
        view! { <li><A href>{text}</A></li> }
    });
    let none =
        pool.members.is_empty().then(|| view! { <li class="reason">{tr!("No members")}</li> });
    view! {
        <ul class="map-members small" aria-label=tr!("Members")>
            {pool.members.iter().map(member).collect_view()}
            {more}
            {none}
        </ul>
    }
    .into_any()
}
