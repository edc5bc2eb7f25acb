//! The tables of the traffic between services and of denied calls.

use ballast_model::Role;
use ballast_model::mesh::{DeniedCall, MeshEdge};
use leptos::prelude::*;

use super::dialogs::Task;
use super::{Listing, Page, cell};
use crate::components::{Badge, Button, Symbol, Tone};
use crate::format;
use crate::i18n::{either, say, texts};
use crate::mesh::{self, EdgeState};

/// The shape, color and name of a state.
pub(super) fn look(state: EdgeState) -> (Symbol, Tone, &'static str) {
    match state {
        EdgeState::Denied => (Symbol::Disabled, Tone::Bad, either("Denied", "已拒绝")),
        EdgeState::Failing => (Symbol::Down, Tone::Bad, either("Failing", "调用失败")),
        EdgeState::Logged => (Symbol::Warning, Tone::Warning, either("Logged only", "仅记录")),
        EdgeState::NoRule => {
            (Symbol::Warning, Tone::Warning, either("No allow rule", "无允许规则"))
        }
        EdgeState::Active => (Symbol::Up, Tone::Good, either("Active", "正常")),
        EdgeState::Idle => (Symbol::Waiting, Tone::Neutral, either("Idle", "空闲")),
    }
}

pub(super) fn badge(state: EdgeState) -> AnyView {
    let (symbol, tone, text) = look(state);
    view! { <Badge tone symbol text /> }.into_any()
}

pub(super) fn edges(page: Page) -> AnyView {
    let edges = Memo::new(move |_| {
        let status = page.status.read();
        let shown = status.edges.iter().filter(|it| page.shows(&it.from) || page.shows(&it.to));
        let mut edges: Vec<_> = shown.map(|it| (EdgeState::of(it, &status), it.clone())).collect();
        edges.sort_by_key(|(state, _)| !state.needs_attention());
        edges
    });
    let row = |edge: Memo<(EdgeState, MeshEdge)>| {
        let MeshEdge { from, to, .. } = edge.get_untracked().1;
        view! {
            <tr>
                <th scope="row">{format!("{from} → {to}")}</th>
                <td>{move || badge(edge.read().0)}</td>
                {cell(edge, "number", |(_, it)| Some(mesh::rate(it.calls_per_s)))}
                {cell(edge, "number", |(_, it)| Some(mesh::share(it.errors_per_s, it.calls_per_s)))}
                {cell(edge, "number", |(_, it)| Some(mesh::share(it.denied_per_s, it.calls_per_s)))}
                {cell(edge, "number nowrap", |(_, it)| mesh::latency(it))}
            </tr>
        }
        .into_any()
    };
    let listing = Listing {
        caption: either("Calls in the last 30 seconds", "最近 30 秒的调用"),
        heads: vec![
            (either("Caller and service", "调用方和服务"), ""),
            (texts().state, ""),
            (either("Calls", "调用"), "number"),
            (either("Errors", "错误率"), "number"),
            (either("Not allowed", "未被允许"), "number"),
            (either("Latency p50 / p99", "延迟 p50 / p99"), "number"),
        ],
        empty: either("No calls in the last 30 seconds", "最近 30 秒没有调用"),
    };
    listing.draw(edges, |(_, it)| format!("{} {}", it.from, it.to), row)
}

pub(super) fn denied(page: Page) -> AnyView {
    let calls = Memo::new(move |_| {
        let status = page.status.read();
        let shown = status.denied.iter().filter(|it| page.shows(&it.from) || page.shows(&it.to));
        shown.cloned().collect::<Vec<_>>()
    });
    let listing = Listing {
        caption: either("Calls that no rule allows", "没有规则允许的调用"),
        heads: vec![
            (either("Caller and service", "调用方和服务"), ""),
            (either("Request", "请求"), ""),
            (either("Result", "结果"), ""),
            (either("Count", "次数"), "number"),
            (either("Last seen", "最近一次"), "number"),
            ("", ""),
        ],
        empty: either("No denied calls in the last hour", "最近一小时没有被拒绝的调用"),
    };
    let key = |it: &DeniedCall| format!("{} {} {}", it.from, it.to, request(it));
    listing.draw(calls, key, move |call| denied_row(page, call))
}

fn denied_row(page: Page, call: Memo<DeniedCall>) -> AnyView {
    let first = call.get_untracked();
    let (request, DeniedCall { from, to, .. }) = (request(&first), first);
    let ends = format!("{from} → {to}");
    let label = say!("Allow {request} from {from} to {to}", "允许 {from} 对 {to} 的 {request}");
    let age = move |it: &DeniedCall| {
        let age = format::span(texts(), page.live.now_ms.get().saturating_sub(it.last_at_ms));
        Some(say!("{age} ago", "{age}前"))
    };
    view! {
        <tr>
            <th scope="row">{ends}</th>
            <td><code>{request}</code></td>
            <td>{move || badge(if call.read().enforced { EdgeState::Denied } else { EdgeState::Logged })}</td>
            {cell(call, "number", |it| Some(format::count(it.count)))}
            {cell(call, "number nowrap", age)}
            <td class="actions">
                <Show when=move || page.may(Role::Editor, &to)>
                    <Button text=either("Allow", "允许") label=label.clone() press=move || page.open(Task::Allow(call.get_untracked())) />
                </Show>
            </td>
        </tr>
    }
    .into_any()
}

fn request(call: &DeniedCall) -> String {
    match (&call.method, &call.path) {
        (Some(method), Some(path)) => format!("{method} {path}"),
        _ => "TCP".to_owned(),
    }
}
