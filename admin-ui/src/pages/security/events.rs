//! Recent requests that matched WAF rules.

use ballast_model::security::{WafEvent, WafEventList, WafMatch, WafOutcome};
use leptos::prelude::*;

use super::{Page, Query, missing, quiet};
use crate::components::{Badge, Tone};
use crate::i18n::{say, tr};
use crate::live::clock;

const ROW_MAX_COUNT: usize = 30;

pub(super) fn section(page: Page) -> AnyView {
    let read = move |client: ballast_client::Client, [server, search]: Query| {
        page.search.track();
        async move { client.waf_events(server.as_deref(), search.as_deref()).await }
    };
    page.load(read, list)
}

fn list(_page: Page, WafEventList { events, unreachable_nodes }: WafEventList) -> AnyView {
    let none = tr!(
        "No events. A block ID has 16 characters. Nodes keep only recent events; older block IDs are in the access log."
    );
    let (none, is_open) = (events.is_empty().then(|| quiet(none)), events.len() == 1);
    let rows = events.into_iter().take(ROW_MAX_COUNT).map(|it| row(it, is_open)).collect_view();
    view! { {missing(&unreachable_nodes)} {none} <div class="security-list">{rows}</div> }
        .into_any()
}

fn row(event: WafEvent, is_open: bool) -> AnyView {
    let WafEvent {
        id,
        at_ms,
        node,
        virtual_server,
        client,
        method,
        host,
        path,
        status,
        outcome,
        score,
        matches,
    } = event;
    let (tone, text) = match outcome {
        WafOutcome::Blocked => (Tone::Bad, tr!("Blocked")),
        WafOutcome::Detected => (Tone::Warning, tr!("Would block")),
        WafOutcome::Shadow => (Tone::Accent, tr!("Shadow level")),
        WafOutcome::Passed => (Tone::Neutral, tr!("Below threshold")),
    };
    let facts = say!(
        "ID {id} · score {score} · status {status} · {virtual_server} on node {node}",
        id,
        score,
        status,
        virtual_server,
        node
    );
    let rule = |it: WafMatch| {
        let note = it.target.clone();
        matched(it, note)
    };
    view! {
        <details open=is_open>
            <summary>
                <Badge tone text /> " " <span class="script-text">{format!("{method} {host}{path}")}</span> " "
                <span class="quiet small">{format!("{client} · {}", clock(at_ms))}</span>
            </summary>
            {quiet(facts)}
            <ul>{matches.into_iter().map(rule).collect_view()}</ul>
        </details>
    }
    .into_any()
}

/// A list item with a rule and what it matched.
pub(super) fn matched(found: WafMatch, note: String) -> AnyView {
    let id = (found.rule_id > 0).then(|| format!("{} ", found.rule_id));
    let shadow =
        found.is_shadow.then(|| view! { <Badge tone=Tone::Accent text=tr!("Shadow level") /> });
    let excerpt = match found.excerpt {
        Some(text) => view! { <code>{text}</code> }.into_any(),
        None => quiet(tr!("The value is hidden, because it may contain credentials.")),
    };
    view! {
        <li>
            <strong>{id}</strong><span lang="en">{found.message}</span> " "
            <span class="quiet small">{note}</span> " " {shadow} {excerpt}
        </li>
    }
    .into_any()
}
