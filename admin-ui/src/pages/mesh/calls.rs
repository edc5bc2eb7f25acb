//! The tables of the traffic between services and of denied calls.

use ballast_model::Role;
use ballast_model::mesh::{DeniedCall, MeshEdge};
use leptos::prelude::*;

use super::dialogs::Task;
use super::{Listing, Page, cell};
use crate::components::{Badge, Button, Symbol, Tone};
use crate::format;
use crate::i18n::{say, tr};
use crate::mesh::{self, EdgeState};

/// The shape, color and name of a state.
pub(super) fn look(state: EdgeState) -> (Symbol, Tone, &'static str) {
    match state {
        EdgeState::Denied => (Symbol::Disabled, Tone::Bad, tr!("Denied")),
        EdgeState::Failing => (Symbol::Down, Tone::Bad, tr!("Failing")),
        EdgeState::Logged => (Symbol::Warning, Tone::Warning, tr!("Logged only")),
        EdgeState::NoRule => (Symbol::Warning, Tone::Warning, tr!("No allow rule")),
        EdgeState::Active => (Symbol::Up, Tone::Good, tr!("Active" @ "calls")),
        EdgeState::Idle => (Symbol::Waiting, Tone::Neutral, tr!("Idle")),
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
        caption: tr!("Calls in the last 30 seconds"),
        heads: vec![
            (tr!("Caller and service"), ""),
            (tr!("State"), ""),
            (tr!("Calls"), "number"),
            (tr!("Errors" @ "rate"), "number"),
            (tr!("Not allowed"), "number"),
            (tr!("Latency p50 / p99"), "number"),
        ],
        empty: tr!("No calls in the last 30 seconds"),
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
        caption: tr!("Calls that no rule allows"),
        heads: vec![
            (tr!("Caller and service"), ""),
            (tr!("Request"), ""),
            (tr!("Result"), ""),
            (tr!("Count"), "number"),
            (tr!("Last seen"), "number"),
            ("", ""),
        ],
        empty: tr!("No denied calls in the last hour"),
    };
    let key = |it: &DeniedCall| format!("{} {} {}", it.from, it.to, request(it));
    listing.draw(calls, key, move |call| denied_row(page, call))
}

fn denied_row(page: Page, call: Memo<DeniedCall>) -> AnyView {
    let first = call.get_untracked();
    let (request, DeniedCall { from, to, .. }) = (request(&first), first);
    let ends = format!("{from} → {to}");
    let label = say!("Allow {request} from {from} to {to}", request, from, to);
    let age = move |it: &DeniedCall| {
        let age = format::span(page.live.now_ms.get().saturating_sub(it.last_at_ms));
        Some(say!("{age} ago", age))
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
                    <Button text=tr!("Allow") label=label.clone() press=move || page.open(Task::Allow(call.get_untracked())) />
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
