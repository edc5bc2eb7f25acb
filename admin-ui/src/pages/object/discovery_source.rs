//! A discovery source's page: what each node sees in it.

use ballast_model::Kind;
use ballast_model::discovery::DiscoveryStatus;
use leptos::prelude::*;
use leptos_router::components::A;

use crate::components::{Badge, Tone};
use crate::i18n::{say, tr};
use crate::kind;
use crate::live::Live;

pub(super) fn card(name: String) -> AnyView {
    let live = Live::here();
    let seen = Memo::new(move |_| {
        live.status.with(|status| {
            let nodes = status.iter().flat_map(|it| &it.nodes).flat_map(|it| &it.status);
            let seen = nodes.filter_map(|node| {
                Some((node.name.clone(), node.discovery.iter().find(|it| it.name == name)?.clone()))
            });
            seen.collect::<Vec<_>>()
        })
    });
    let title = tr!("What the nodes see");
    view! {
        <section class="card stack" aria-label=title>
            <div class="card-head"><h2>{title}</h2></div>
            {move || seen.get().into_iter().map(of_node).collect_view()}
        </section>
    }
    .into_any()
}

fn of_node((node, status): (String, DiscoveryStatus)) -> AnyView {
    let (tone, text) = match (&status.error, status.is_connected) {
        (Some(_), _) => (Tone::Bad, tr!("Failing")),
        (None, true) => (Tone::Good, tr!("Connected")),
        (None, false) => (Tone::Accent, tr!("Connecting")),
    };
    let available = match status.available.join(", ") {
        _ if !status.is_connected => status
            .relayed_by
            .map(|node| say!("Takes its members from node {node}", node))
            .unwrap_or_default(),
        names if names.is_empty() => {
            tr!("No services. A container needs the label ballast.service.").to_owned()
        }
        names => say!("Services: {names}", names),
    };
    let used = status.services.into_iter().map(|it| {
        let href = format!("{}/{}", kind::list_path(Kind::Pool), it.pool);
        let text =
            say!("members from {service}: {count}", service = it.service, count = it.member_count);
        let names = it.not_ready.join(", ");
        let not_ready = (!names.is_empty())
            .then(|| view! { <p class="quiet">{say!("Not ready: {names}", names)}</p> });
        view! { <li><A href>{it.pool}</A> " · " {text} {not_ready}</li> }
    });
    let names = status.sites.iter().map(|it| &*it.domain).collect::<Vec<_>>().join(", ");
    let domains = (!names.is_empty()).then(
        || view! { <p class="quiet">{say!("Domains in container labels: {names}", names)}</p> },
    );
    view! {
        <div class="stack">
            <div class="line-head"><strong>{node}</strong><Badge tone text /><span class="quiet">{available}</span></div>
            <ul class="lines">{used.collect_view()}</ul>
            {domains}
        </div>
    }
    .into_any()
}
