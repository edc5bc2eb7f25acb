//! The overview's tiles with cluster-wide totals.

use leptos::prelude::*;

use super::pool_counts;
use crate::components::{MetricsHistory, Sparkline};
use crate::format;
use crate::i18n::{self, tr};
use crate::live::Live;
use crate::rates::{Rates, Subject};
use crate::summary::{Condition, Counts};

/// The placeholder for a value that is not known yet.
const UNKNOWN: &str = "–";

/// Renders the tiles.
pub(super) fn draw(past: MetricsHistory) -> AnyView {
    let live = Live::here();
    let rates = move || live.meter.with(|m| m.rates(&Subject::All));
    // Rates are unknown until there are two samples.
    let told = move |part: fn(&Rates) -> f64| {
        rates().map_or_else(|| UNKNOWN.to_owned(), |rates| format::rate(part(&rates)))
    };
    let is_failing = move || rates().is_some_and(|rates| rates.failures >= 0.05);
    let requests = move || {
        let values = live.meter.with(|m| m.history(&Subject::All));
        view! { <Sparkline values label=tr!("Requests per second") /> }
    };
    let throughput = move || {
        let rates = rates().unwrap_or_default();
        let (received, sent) = (rates.received_bytes, rates.sent_bytes);
        format!("↓ {}  ↑ {}", format::bit_rate(received), format::bit_rate(sent))
    };
    let p99 = Memo::new(move |_| {
        let p99_us = past.with(|measured| Some(measured.total.as_ref()?.latency?.p99_us));
        p99_us.flatten().map_or_else(|| UNKNOWN.to_owned(), format::duration)
    });
    view! {
        <div class="tiles many">
            <div class="tile">
                <span class="tile-name">{tr!("Requests per second")}</span>
                <span class="tile-value">{move || told(|rates| rates.requests)}</span>
                {requests}
            </div>
            <div class="tile">
                <span class="tile-name">{tr!("Failures per second")}</span>
                <span class="tile-value" class:bad=is_failing>
                    {move || told(|rates| rates.failures)}
                </span>
                <span class="tile-note">{tr!("across all virtual servers")}</span>
            </div>
            <div class="tile">
                <span class="tile-name">{tr!("Response time p99")}</span>
                <span class="tile-value">{p99}</span>
                <span class="tile-note">{tr!("99th percentile, last hour")}</span>
            </div>
            <div class="tile">
                <span class="tile-name">{tr!("Connections")}</span>
                <span class="tile-value">{move || format::count(connections(live))}</span>
                <span class="tile-note">{throughput}</span>
            </div>
            {members(live)}
        </div>
    }
    .into_any()
}

fn connections(live: Live) -> u64 {
    live.status.with(|status| {
        let nodes = status.iter().flat_map(|status| &status.nodes);
        let servers = nodes.filter_map(|n| n.status.as_ref()).flat_map(|n| &n.virtual_servers);
        servers.map(|server| server.connections).sum()
    })
}

fn members(live: Live) -> AnyView {
    let counted = Memo::new(move |_| {
        let pools = pool_counts(live);
        let of =
            |condition| move |counts: &Counts| counts.get(&condition).copied().unwrap_or_default();
        let all = |counts: &Counts| counts.values().sum::<usize>();
        let sum = |count: &dyn Fn(&Counts) -> usize| {
            pools.iter().map(|(_, counts)| count(counts)).sum::<usize>()
        };
        (sum(&of(Condition::Up)), sum(&all), pools.len(), sum(&of(Condition::Unmonitored)))
    });
    view! {
        <div class="tile">
            <span class="tile-name">{tr!("Members up")}</span>
            <span class="tile-value">
                {move || counted.get().0} <small>{move || format!(" / {}", counted.get().1)}</small>
            </span>
            <span class="tile-note">
                {move || match counted.get() {
                    (.., pool_count, 0) => i18n::in_pools(pool_count),
                    (.., count) => i18n::say!("{count} not monitored", count),
                }}
            </span>
        </div>
    }
    .into_any()
}
