//! Kernel forwarding statistics of a virtual server: counters per node and per member, and drops by reason.

use ballast_model::Kind;
use ballast_model::status::{KernelMember, KernelVirtualServer, ServedBy};
use leptos::prelude::*;
use leptos_router::components::A;

use super::Site;
use crate::components::{Badge, Empty, Foreign, Symbol, Table, Tone};
use crate::format;
use crate::i18n::{texts, words};
use crate::kind;
use crate::packets::{dropped, meaning, members, seen, served_by};

words! {
    /// UI strings of the card.
    Words {
        bytes: "Bytes", "字节";
        dropped: "Dropped packets", "被丢弃的数据包";
        flows: "Total connections", "累计连接数";
        ejected: "Handshakes failing, ejected", "握手失败，已剔除";
        failing: "Handshakes failing", "握手失败";
        node: "Node", "节点";
        nothing_yet: "No node has reported data yet", "尚无节点上报数据";
        open: "Active", "活动连接";
        packets: "Packets", "数据包";
        pool_totals: "Member figures are pool totals: they include all virtual servers that use the pool.", "成员数据为服务器池的总计：包含使用该池的所有虚拟服务器。";
        served_by: "Forwarded by", "转发方式";
        since: "Totals are counted since each node started. In dr and tunnel modes (DSR), responses bypass the node.", "累计值从各节点启动时开始统计。在 dr 和 tunnel 模式（DSR）下，响应不经过节点。";
        title: "Packets", "数据包";
    }
}

/// Renders the Packets card.
pub(super) fn draw(site: Site) -> AnyView {
    let words = Words::chosen();
    let seen = Memo::new(move |_| {
        site.live.status.with(|status| site.name.with_value(|name| seen(status.as_ref(), name)))
    });
    let is_empty = Memo::new(move |_| seen.with(Vec::is_empty));
    let content = move || match is_empty.get() {
        true => view! { <Empty symbol=Symbol::Waiting title=words.nothing_yet /> }.into_any(),
        false => view! {
            {nodes(seen)}
            {drops(seen)}
            {of_members(seen)}
            <p class="hint">{words.pool_totals}</p>
            <p class="hint">{words.since}</p>
        }
        .into_any(),
    };
    view! {
        <section class="card" aria-labelledby="packets-head">
            <div class="card-head">
                <h2 id="packets-head">{words.title}</h2>
            </div>
            {content}
        </section>
    }
    .into_any()
}

type Seen = Memo<Vec<(String, KernelVirtualServer)>>;

/// The headings of the counter columns, which the node and member tables share.
fn counted(words: &Words) -> [(&'static str, &'static str); 4] {
    [
        (words.packets, "number"),
        (words.bytes, "number"),
        (words.flows, "number"),
        (words.open, "number"),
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
    let words = Words::chosen();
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
    let mut heads = vec![(words.node, ""), (words.served_by, "")];
    heads.extend(counted(words));
    view! {
        <Table caption=words.title heads>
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
            <h3 class="answers-why">{Words::chosen().dropped}</h3>
        </Show>
        <ul class="lines" aria-label=Words::chosen().dropped>
            {move || dropped.get().into_iter().map(line).collect_view()}
        </ul>
    }
    .into_any()
}

fn of_members(seen: Seen) -> AnyView {
    let (t, words) = (texts(), Words::chosen());
    let row = |member: KernelMember| {
        let href = kind::path(Kind::Pool, &member.pool);
        let words = Words::chosen();
        let text = if member.ejected { words.ejected } else { words.failing };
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
    let mut heads = vec![(t.members, ""), (t.pool, "")];
    heads.extend(counted(words));
    view! {
        <Table caption=t.members heads>
            {move || seen.with(|seen| members(seen)).into_iter().map(row).collect_view()}
        </Table>
    }
    .into_any()
}
