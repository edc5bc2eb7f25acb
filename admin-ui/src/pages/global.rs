//! The Global DNS page: the health and load of each location, and where each global name sends its clients.

mod differences;
mod explain;

use ballast_client::ActionOptions;
use ballast_model::gslb::{
    GlobalNameStatus, GlobalSiteStatus, GlobalTargetStatus, GslbSummary, SiteLink, TargetState,
};
use ballast_model::incident::ActionType;
use ballast_model::{Kind, ResourceRef};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::incident::Actions;
use super::{NewButton, name_page, problems_where};
use crate::components::{Badge, Button, Empty, Loading, Symbol, Table, Toasts, Tone};
use crate::i18n::{self, tr};
use crate::live::Live;
use crate::{format, kind};

const KINDS: [Kind; 3] = [Kind::DnsZone, Kind::GlobalSite, Kind::GlobalName];

#[component]
pub(crate) fn GlobalDns() -> impl IntoView {
    let (title, live) = (tr!("Global DNS"), Live::here());
    name_page(title);
    let summary = Memo::new(move |_| live.status.with(|it| it.as_ref().map(GslbSummary::of)));
    let is_empty = Memo::new(move |_| {
        summary.with(|it| it.as_ref().map(|it| it.sites.is_empty() && it.names.is_empty()))
    });
    let body = move || match is_empty.get() {
        None => view! { <Loading /> }.into_any(),
        Some(true) => {
            let hint = tr!(
                "Send each client to the best healthy data center. Create a DNS zone, a location and a pool for each data center, and then a global name."
            );
            let title = tr!("No locations yet");
            view! { <section class="card"><Empty symbol=Symbol::Regions title hint /></section> }
                .into_any()
        }
        Some(false) => cards(Memo::new(move |_| summary.get().unwrap_or_default())),
    };
    let link = |kind| view! { <a href=kind::list_path(kind)>{kind::many(kind)}</a> };
    view! {
        <header class="page-head">
            <h1>{title}</h1>
            <div class="global-row">{KINDS.map(|kind| view! { <NewButton kind is_second={kind != Kind::GlobalName} /> }).collect_view()}</div>
        </header>
        <p class="global-row">{KINDS.map(link).collect_view()}</p>
        {problems_where(|it| it.resource.as_ref().and_then(|it| Kind::from_noun(&it.kind)).is_some_and(|it| KINDS.contains(&it)))}
        {body}
    }
}

fn cards(summary: Memo<GslbSummary>) -> AnyView {
    let sites = Memo::new(move |_| {
        summary.with(|it| it.sites.iter().map(|it| it.site.clone()).collect::<Vec<_>>())
    });
    let names = Memo::new(move |_| {
        summary.with(|it| it.names.iter().map(|it| it.name.clone()).collect::<Vec<_>>())
    });
    let site_rows =
        move || sites.get().into_iter().map(|name| site_row(name, summary)).collect_view();
    let name_rows = move || summary.with(|it| it.names.iter().flat_map(name_rows).collect_view());
    let site_heads = vec![
        (tr!("Location" @ "global DNS"), ""),
        (tr!("State"), ""),
        (tr!("Healthy names"), ""),
        (tr!("Configuration" @ "location"), ""),
        (tr!("Reporting nodes"), "number"),
        (tr!("Connections"), "number"),
        (tr!("Spillover"), "number"),
        ("", ""),
    ];
    let name_heads = vec![
        (tr!("Global name"), ""),
        (tr!("Location" @ "global DNS"), ""),
        (tr!("State"), ""),
        (tr!("Addresses"), ""),
        (tr!("Share of recent responses"), ""),
    ];
    let (sites_title, names_title) = (kind::many(Kind::GlobalSite), tr!("Traffic share"));
    view! {
        <section class="card stack" aria-label=sites_title>
            <h2>{sites_title}</h2>
            <Table caption=sites_title heads=site_heads>{site_rows}</Table>
        </section>
        {differences::card(summary)}
        <section class="card stack" aria-label=names_title>
            <h2>{names_title}</h2>
            <Table caption=names_title heads=name_heads>{name_rows}</Table>
        </section>
        {move || Some(names.get()).filter(|it| !it.is_empty()).map(explain::card)}
    }
    .into_any()
}

/// The button outlives updates of the figures, so that a click is not lost.
fn site_row(name: String, summary: Memo<GslbSummary>) -> AnyView {
    let (path, name) = (kind::path(Kind::GlobalSite, &name), StoredValue::new(name));
    let site = Memo::new(move |_| {
        summary.with(|it| {
            it.sites.iter().find(|it| it.site == *name.read_value()).cloned().unwrap_or_default()
        })
    });
    let is_drained = Memo::new(move |_| site.with(|it| it.drained));
    let figure = move |text: fn(&GlobalSiteStatus) -> String| {
        view! { <td class="number">{move || site.with(|it| if it.link == SiteLink::ThirdParty { "–".to_owned() } else { text(it) })}</td> }
    };
    let (actions, live, toasts) = (Actions::here(), Live::here(), Toasts::here());
    let resource = move || ResourceRef { kind: Kind::GlobalSite, name: name.get_value() };
    let button = move || {
        let drains = !is_drained.get();
        let text = if drains { tr!("Drain") } else { tr!("Enable") };
        let press = move || {
            let site = resource();
            spawn_local(async move {
                if let Err(problem) = set_drained(actions, live, &site, drains).await {
                    toasts.bad(kind::title(Kind::GlobalSite, &site.name), &problem);
                }
            });
        };
        actions.may_change(&resource()).then(|| view! { <Button text press /> })
    };
    view! {
        <tr>
            <th scope="row"><a href=path>{name.get_value()}</a></th>
            <td>{move || site.with(site_badges)}</td>
            <td>{move || summary.with(|it| health_badge(it.name_health(&name.read_value())))}</td>
            <td>{move || site.with(differences::badge)}</td>
            {figure(|it| format!("{} / {}", it.reporting_count, it.node_count))}
            {figure(|it| format::count(it.connections))}
            {figure(|it| format!("{}%", it.spill_percent))}
            <td>{button}</td>
        </tr>
    }
    .into_any()
}

async fn set_drained(
    actions: Actions,
    live: Live,
    site: &ResourceRef,
    drained: bool,
) -> Result<(), ballast_model::Problem> {
    let is_drained_here = live.status.with_untracked(|status| {
        status.iter().flat_map(|it| &it.actions).any(|it| it.resource == *site)
    });
    if !drained && !is_drained_here {
        let detail = tr!("The location is drained in its own cluster. Enable it there.");
        return Err(ballast_model::Problem::new(
            0,
            "drained_elsewhere",
            tr!("Cannot enable the location"),
            detail,
        ));
    }
    actions.set(site, drained.then_some(ActionType::Drain), ActionOptions::default()).await
}

fn site_badges(site: &GlobalSiteStatus) -> AnyView {
    let (tone, text) = match site.link {
        SiteLink::Connected => (Tone::Good, tr!("Connected")),
        SiteLink::Connecting => (Tone::Neutral, tr!("Connecting")),
        SiteLink::Local => (Tone::Good, tr!("This cluster")),
        SiteLink::ThirdParty => (Tone::Neutral, tr!("Third party")),
        SiteLink::Unreachable => (Tone::Bad, tr!("Unreachable")),
    };
    let drained = site.drained.then(|| state_badge(TargetState::Drained));
    view! { <Badge tone text /> " " {drained} }.into_any()
}

fn health_badge((healthy, all): (usize, usize)) -> AnyView {
    let tone = match healthy {
        _ if all == 0 => return "–".into_any(),
        0 => Tone::Bad,
        _ if healthy < all => Tone::Warning,
        _ => Tone::Good,
    };
    let text = format!("{healthy} / {all}");
    view! { <Badge tone text /> }.into_any()
}

fn name_rows(name: &GlobalNameStatus) -> Vec<AnyView> {
    let row = |(at, target): (usize, &GlobalTargetStatus)| {
        let head = (at == 0).then(|| {
            let (path, text) = (kind::path(Kind::GlobalName, &name.name), name.name.clone());
            view! { <th scope="rowgroup" rowspan=name.targets.len().to_string()><a href=path>{text}</a></th> }
        });
        let addresses: Vec<_> = target.addresses.iter().map(ToString::to_string).collect();
        view! {
            <tr>
                {head}
                <td>{target.site.clone()}</td>
                <td>{state_badge(target.state)}</td>
                <td>{addresses.join(", ")}</td>
                <td>{name.share_percent(target).map(share_bar)}</td>
            </tr>
        }
        .into_any()
    };
    name.targets.iter().enumerate().map(row).collect()
}

fn state_badge(state: TargetState) -> AnyView {
    let (tone, text) = match state {
        TargetState::Up => (Tone::Good, tr!("Up")),
        TargetState::Drained => (Tone::Warning, tr!("Drained")),
        _ => (Tone::Bad, tr!("Down" @ "location")),
    };
    let why = (!state.is_healthy()).then(|| i18n::phrase(state.describe()));
    view! { <Badge tone text /> " " <span class="quiet">{why}</span> }.into_any()
}

fn share_bar(percent: u64) -> AnyView {
    view! {
        <span class="global-share">
            <progress max="100" value=percent.to_string() aria-hidden="true"></progress>
            {format!("{percent}%")}
        </span>
    }
    .into_any()
}
