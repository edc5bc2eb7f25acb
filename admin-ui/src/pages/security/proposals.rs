//! Proposed WAF exclusions. Applying one is an ordinary change of the virtual server, with an undo.

use std::sync::Arc;

use ballast_model::security::{WafEvent, WafEvidence, WafProposal, WafProposalList};
use ballast_model::{SecuritySettings, WafExclusion};
use leptos::prelude::*;

use super::events::matched;
use super::servers::change_button;
use super::{Page, Query, missing, quiet};
use crate::components::{Badge, Tone};
use crate::i18n::{say, tr};

const ROW_MAX_COUNT: usize = 30;

pub(super) fn section(page: Page) -> AnyView {
    let read = move |client: ballast_client::Client, [server, _]: Query| {
        // An undo brings a proposal back.
        page.live.index.track();
        async move { client.waf_proposals(server.as_deref()).await }
    };
    page.load(read, list)
}

fn list(
    page: Page,
    WafProposalList { proposals, large_bodies, unreachable_nodes }: WafProposalList,
) -> AnyView {
    let hint = match proposals.is_empty() {
        true => tr!(
            "No proposals. They appear when a virtual server's WAF filter detects or blocks requests. Restarting a node clears its matches and counts."
        ),
        false => tr!(
            "Real attacks appear here too. Apply an exclusion only if its evidence shows legitimate input, typically from many clients."
        ),
    };
    let count = proposals.len().saturating_sub(ROW_MAX_COUNT);
    let more = (count > 0).then(|| quiet(say!("Not shown: {count} with fewer clients", count)));
    let rows = proposals.into_iter().take(ROW_MAX_COUNT).map(|it| row(page, it)).collect_view();
    view! { {missing(&unreachable_nodes)} {quiet(hint)} <div class="security-list">{rows}</div> {more} {too_large(&large_bodies)} }.into_any()
}

fn too_large(events: &[WafEvent]) -> Option<AnyView> {
    let paths = events
        .iter()
        .map(|it| format!("{} {}{}", it.method, it.host, it.path))
        .reduce(|a, b| format!("{a}, {b}"))?;
    let text = say!(
        "These recent requests exceeded the body limits of the WAF filter. Unless you raise the limits, block mode refuses them with 413: {paths}",
        paths
    );
    Some(
        view! { <p><Badge tone=Tone::Warning text=tr!("Body too large") /> " " {text}</p> }
            .into_any(),
    )
}

fn row(page: Page, proposal: WafProposal) -> AnyView {
    let WafProposal {
        virtual_server,
        exclusion,
        request_count,
        success_count,
        client_count,
        evidence,
        ..
    } = proposal;
    let title = describe(&exclusion);
    let counts = say!(
        "{virtual_server} · requests: {request_count} · accepted by the application: {success_count}",
        virtual_server,
        request_count,
        success_count
    );
    let tone = if client_count > 1 { Tone::Accent } else { Tone::Warning };
    let (text, label) =
        (say!("Clients: {client_count}", client_count), say!("Apply: {title}", title));
    let is_wide = exclusion.rule_ids.is_empty() || exclusion.target.is_none();
    let wide = is_wide.then(|| view! { <Badge tone=Tone::Warning text=tr!("Broad") /> " " });
    let sample = evidence.iter().find_map(|it| it.example.excerpt.clone());
    let add = move |it: &mut SecuritySettings| _ = it.add_exclusion(exclusion.clone());
    let button = change_button(page, virtual_server, (tr!("Apply"), label), Arc::new(add));
    let rule = |WafEvidence { example, request_count, client_count }: WafEvidence| {
        matched(
            example,
            say!(
                "requests: {request_count} · clients: {client_count}",
                request_count,
                client_count
            ),
        )
    };
    view! {
        <div class="security-proposal">
            <details>
                <summary>
                    <Badge tone text /> " " {wide} {title} <span class="quiet small">{counts}</span> <code>{sample}</code>
                </summary>
                <ul>{evidence.into_iter().map(rule).collect_view()}</ul>
            </details>
            {button}
        </div>
    }
    .into_any()
}

pub(super) fn describe(exclusion: &WafExclusion) -> String {
    let ids = exclusion.rule_ids.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
    let place =
        [exclusion.host.as_deref().unwrap_or(""), exclusion.path.as_deref().unwrap_or("/**")]
            .concat();
    match &exclusion.target {
        None => say!("Turn off {ids} at {place}", ids, place),
        Some(target) if ids.is_empty() => {
            say!("Exclude {target} from all rules at {place}", target, place)
        }
        Some(target) => {
            say!("Exclude {target} from {ids} at {place}", target, ids, place)
        }
    }
}
