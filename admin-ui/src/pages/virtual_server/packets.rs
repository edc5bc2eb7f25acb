//! Kernel forwarding statistics of a virtual server: counters per node and per member, and drops by reason.

use ballast_model::Kind;
use ballast_model::status::{KernelMember, KernelVirtualServer, ServedBy};
use leptos::prelude::*;
use leptos_router::components::A;

use super::Site;
use crate::components::{Badge, Empty, Foreign, Symbol, Table, Tone};
use crate::format;
use crate::i18n::tr;
use crate::kind;
use crate::packets::{dropped, meaning, members, seen, served_by};

/// Renders the Packets card.
pub(super) fn draw(site: Site) -> AnyView {
    let seen = Memo::new(move |_| {
        site.live.status.with(|status| site.name.with_value(|name| seen(status.as_ref(), name)))
    });
    let is_empty = Memo::new(move |_| seen.with(Vec::is_empty));
    let content = move || {
        match is_empty.get() {
        true => view! { <Empty symbol=Symbol::Waiting title=tr!("No node has reported data yet") /> }.into_any(),
        false => view! {
            {nodes(seen)}
            {drops(seen)}
            {of_members(seen)}
            <p class="hint">{tr!("Member figures are pool totals: they include all virtual servers that use the pool.")}</p>
            <p class="hint">{tr!("Totals are counted since each node started. In dr and tunnel modes (DSR), responses bypass the node.")}</p>
        }
        .into_any(),
    }
    };
    view! {
        <section class="card" aria-labelledby="packets-head">
            <div class="card-head">
                <h2 id="packets-head">{tr!("Packets")}</h2>
            </div>
            {content}
        </section>
    }
    .into_any()
}

type Seen = Memo<Vec<(String, KernelVirtualServer)>>;

/// The headings of the counter columns, which the node and member tables share.
fn counted() -> [(&'static str, &'static str); 4] {
    [
        (tr!("Packets"), "number"),
        (tr!("Bytes"), "number"),
        (tr!("Total connections"), "number"),
        (tr!("Active" @ "connections"), "number"),
    ]
}

fn cells(packets: u64, bytes: u64, flows: u64, open: u64) -> AnyView {
    view! {
        <td class="number">{format::count(packets)}</td>
        <td class="number">{format::size(bytes)}</td>
        <td class="number">{format::count(flows)}</td>
        <td class="number">{format::count(open)}</td>
    }
    .into_any()
}

fn nodes(seen: Seen) -> AnyView {
    let row = |(node, server): (String, KernelVirtualServer)| {
        let (tone, symbol) = match server.served_by {
            ServedBy::Kernel => (Tone::Good, Symbol::Up),
            ServedBy::Nobody => (Tone::Bad, Symbol::Down),
            ServedBy::Workers => (Tone::Warning, Symbol::Partial),
        };
        let reason =
            server.reason.map(|text| ballast_model::Message::from_parts(text, server.reason_key));
        let reason = reason.map(|text| view! { <p class="reason"><Foreign text /></p> });
        let packets = server.packets_in + server.packets_out;
        let bytes = server.bytes_in + server.bytes_out;
        view! {
            <tr>
                <th scope="row">{node}</th>
                <td>
                    <Badge tone symbol text=served_by(server.served_by) />
                    {reason}
                </td>
                {cells(packets, bytes, server.flows, server.open_flows)}
            </tr>
        }
    };
    let mut heads = vec![(tr!("Node"), ""), (tr!("Forwarded by"), "")];
    heads.extend(counted());
    view! {
        <Table caption=tr!("Packets") heads>
            {move || seen.get().into_iter().map(row).collect_view()}
        </Table>
    }
    .into_any()
}

/// Dropped packets by reason, with an explanation of each reason.
fn drops(seen: Seen) -> AnyView {
    let dropped = Memo::new(move |_| seen.with(|seen| dropped(seen)));
    let line = |(reason, count): (String, u64)| {
        view! {
            <li class="failure">
                <div>
                    <strong>{reason.clone()}</strong>
                    <p class="quiet small">{meaning(&reason)}</p>
                </div>
                <span class="number">{format::count(count)}</span>
            </li>
        }
    };
    view! {
        <Show when=move || dropped.with(|dropped| !dropped.is_empty())>
            <h3 class="answers-why">{tr!("Dropped packets")}</h3>
        </Show>
        <ul class="lines" aria-label=tr!("Dropped packets")>
            {move || dropped.get().into_iter().map(line).collect_view()}
        </ul>
    }
    .into_any()
}

fn of_members(seen: Seen) -> AnyView {
    let row = |member: KernelMember| {
        let href = kind::path(Kind::Pool, &member.pool);
        let text = if member.ejected {
            tr!("Handshakes failing, ejected")
        } else {
            tr!("Handshakes failing")
        };
        let badge = (member.handshakes_failing || member.ejected)
            .then(|| view! { " " <Badge tone=Tone::Bad symbol=Symbol::Down text /> });
        view! {
            <tr>
                <th scope="row">{member.member}{badge}</th>
                <td>
                    <A href>{member.pool}</A>
                </td>
                {cells(member.packets_in, member.bytes_in, member.flows, member.open_flows)}
            </tr>
        }
    };
    let mut heads = vec![(tr!("Members"), ""), (tr!("Pool"), "")];
    heads.extend(counted());
    view! {
        <Table caption=tr!("Members") heads>
            {move || seen.with(|seen| members(seen)).into_iter().map(row).collect_view()}
        </Table>
    }
    .into_any()
}
