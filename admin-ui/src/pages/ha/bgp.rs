//! BGP on the High availability page: each peer and each address, by node.

use ballast_model::Kind;
use ballast_model::bgp::{
    BfdState, BgpRouteStatus, BgpSessionStatus, BgpState, BgpStatus, RouteReason, RouteState,
};
use leptos::prelude::*;

use crate::components::{Badge, Table, Tone};
use crate::i18n::tr;
use crate::kind;
use crate::live::Live;
use crate::pages::problems_where;

/// Whether the cluster uses BGP.
pub(super) fn is_used(live: Live) -> bool {
    let has_group = live
        .declared
        .with(|it| it.iter().flat_map(|it| &it.traffic_groups).any(|it| it.spec.bgp.is_some()));
    has_group || !reports(live).is_empty()
}

#[component]
pub(super) fn BgpCard() -> impl IntoView {
    let live = Live::here();
    let nodes = Memo::new(move |_| reports(live));
    let groups = Memo::new(move |_| {
        live.declared.with(|declared| {
            let groups = declared
                .iter()
                .flat_map(|it| &it.traffic_groups)
                .filter(|it| it.spec.bgp.is_some());
            groups
                .flat_map(|group| {
                    group.spec.addresses.iter().map(|it| (group.name.clone(), it.address))
                })
                .collect::<Vec<_>>()
        })
    });
    let sessions = move || {
        let nodes = nodes.get();
        let mut peers: Vec<_> =
            nodes.iter().flat_map(|it| &it.1.sessions).map(|it| it.peer.clone()).collect();
        peers.sort();
        peers.dedup();
        let row = |peer: String| {
            let cells = nodes.iter().filter_map(|(node, bgp)| {
                Some(session(node, bgp.sessions.iter().find(|it| it.peer == peer)?))
            });
            let cells = cells.collect_view();
            view! {
                <tr>
                    <th scope="row"><a href=kind::path(Kind::BgpPeer, &peer)>{peer.clone()}</a></th>
                    <td><ul class="by-node">{cells}</ul></td>
                </tr>
            }
        };
        peers.into_iter().map(row).collect_view()
    };
    let routes = move || {
        let nodes = nodes.get();
        let row = |(group, address): (String, std::net::IpAddr)| {
            let cells = nodes.iter().filter_map(|(node, bgp)| {
                Some(route(
                    node,
                    bgp.routes.iter().find(|it| it.address == address)?,
                    bgp.announces(address),
                ))
            });
            let cells = cells.collect_view();
            view! {
                <tr>
                    <th scope="row">
                        {address.to_string()}<br /><a href=kind::path(Kind::TrafficGroup, &group)>{group.clone()}</a>
                    </th>
                    <td><ul class="by-node">{cells}</ul></td>
                </tr>
            }
        };
        groups.get().into_iter().map(row).collect_view()
    };
    let heads = |first| vec![(first, "by-node-head"), (tr!("Nodes"), "")];
    view! {
        <section class="card stack" aria-labelledby="bgp-head">
            <div class="card-head">
                <h2 id="bgp-head">"BGP"</h2>
                <a href=kind::list_path(Kind::BgpPeer)>{kind::many(Kind::BgpPeer)}</a>
            </div>
            {problems_where(|it| it.code.starts_with("bgp_") || it.code.starts_with("bfd_"))}
            <Table caption=tr!("BGP sessions") heads=heads(tr!("Peer"))>{sessions}</Table>
            <Table caption=tr!("Announced routes") heads=heads(tr!("Address"))>{routes}</Table>
        </section>
    }
}

fn reports(live: Live) -> Vec<(String, BgpStatus)> {
    live.status.with(|status| {
        let nodes = status.iter().flat_map(|it| &it.nodes);
        nodes.filter_map(|it| Some((it.name.clone(), it.status.as_ref()?.bgp.clone()?))).collect()
    })
}

fn session(node: &str, session: &BgpSessionStatus) -> AnyView {
    let (tone, text) = match session.state {
        BgpState::Established => (Tone::Good, tr!("Established")),
        _ => (Tone::Bad, tr!("Down" @ "BGP")),
    };
    let bfd =
        session.bfd.map(|it| if it == BfdState::Up { tr!("BFD up") } else { tr!("BFD down") });
    cell(node, tone, text, bfd)
}

fn route(node: &str, route: &BgpRouteStatus, is_sent: bool) -> AnyView {
    let (tone, text) = match route.state {
        RouteState::Withdrawn if route.reason.is_some_and(RouteReason::is_failure) => {
            (Tone::Bad, tr!("Withdrawn"))
        }
        RouteState::Withdrawn => (Tone::Neutral, tr!("Withdrawn")),
        _ if !is_sent => (Tone::Bad, tr!("No session")),
        RouteState::Announced => (Tone::Good, tr!("Announced")),
        RouteState::Draining => (Tone::Warning, tr!("Least preferred")),
    };
    cell(node, tone, text, route.reason.map(|it| crate::i18n::phrase(it.describe())))
}

fn cell(node: &str, tone: Tone, text: &'static str, detail: Option<&'static str>) -> AnyView {
    view! { <li><strong>{node.to_owned()}</strong> <Badge tone text /> <span class="quiet">{detail}</span></li> }.into_any()
}
