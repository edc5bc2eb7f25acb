//! What each layer has blocked, and the most frequent sources, paths and fingerprints.

use ballast_model::security::{SecurityReport, TopEntry};
use leptos::prelude::*;

use super::{Page, bans, card, missing, quiet};
use crate::components::{Button, Look};
use crate::format;
use crate::i18n::{say, tr};

/// The layers and their labels, in the order in which a client meets them.
fn labels() -> [(&'static str, &'static str); 8] {
    [
        ("ban", tr!("Bans")),
        ("connection_limit", tr!("Connection limits")),
        ("access_rule", tr!("Access rules")),
        ("rate_limit", tr!("Rate limits")),
        ("challenge", tr!("Browser challenge")),
        ("waf", tr!("WAF")),
        ("waf_detected", tr!("WAF (detected only)")),
        ("authentication", tr!("Authentication")),
    ]
}

pub(super) fn layers(_page: Page, report: SecurityReport) -> AnyView {
    let SecurityReport { mut layers, kernel_drops, unreachable_nodes, .. } = report;
    let tiles = labels().map(|(name, label)| {
        let minutes = layers.remove(name).unwrap_or_default();
        let (total, peak) = (minutes.iter().sum(), minutes.iter().copied().fold(1, u64::max));
        let bar = |(at, count): (usize, &u64)| format!("M{at}.5 20v-{}", (count * 20).div_ceil(peak));
        let bars: String = minutes.iter().enumerate().map(bar).collect();
        view! {
            <li>
                <span class="quiet small">{label}</span>
                <strong>{format::count(total)}</strong>
                <svg viewBox="0 0 60 20" preserveAspectRatio="none" aria-hidden="true"><path d=bars /></svg>
            </li>
        }
    });
    let drops =
        kernel_drops.iter().map(|(reason, count)| format!("{reason} {}", format::count(*count)));
    let drops = drops.reduce(|a, b| format!("{a}, {b}"));
    let drops = drops.map(|it| quiet(say!("Packets dropped by XDP since it was loaded: {it}", it)));
    view! { {missing(&unreachable_nodes)} <ul class="security-layers">{Vec::from(tiles)}</ul> {drops} }.into_any()
}

pub(super) fn tops(page: Page, report: SecurityReport) -> AnyView {
    view! {
        <div class="security-tops">
            {card(tr!("Top sources"), ranking(report.sources, Some(page)))}
            {card(tr!("Top paths"), ranking(report.paths, None))}
            {card(tr!("Top JA4 fingerprints"), ranking(report.fingerprints, None))}
        </div>
    }
    .into_any()
}

/// With `page`, each entry has a button that bans it.
fn ranking(entries: Vec<TopEntry>, page: Option<Page>) -> AnyView {
    let Some(max) = entries.first().map(|it| it.count.to_string()) else {
        return quiet(tr!("None"));
    };
    let row = |TopEntry { virtual_server, value, count }: TopEntry| {
        let button = page.zip(value.parse().ok()).map(|(page, network)| {
            let (label, server) = (say!("Ban 1 h: {value}", value), virtual_server.clone());
            let press = move || bans::ban_briefly(page, server.clone(), network);
            view! { <Button look=Look::Quiet text=tr!("Ban 1 h") label press /> }
        });
        view! {
            <li>
                <div>
                    <span class="script-text">{value}</span> " " <span class="quiet small">{virtual_server}</span>
                    <progress max=max.clone() value=count.to_string() aria-hidden="true"></progress>
                </div>
                <span class="number">{format::count(count)}</span>
                {button}
            </li>
        }
    };
    view! { <ol class="security-ranking">{entries.into_iter().map(row).collect_view()}</ol> }
        .into_any()
}
