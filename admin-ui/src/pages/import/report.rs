//! The import report: a bar with the share of each outcome, and a table of the directives.

use std::collections::{BTreeMap, HashMap};

use leptos::prelude::*;
use serde::Deserialize;

use crate::components::{Badge, Button, Icon, Symbol, Table, Tone};
use crate::i18n::{say, tr};

/// Rows shown at first, and added by each click on "Show more".
const PAGE_ROW_COUNT: usize = 100;
/// Directives with the same notes share a row, which lists this many and folds the rest.
const LISTED_COUNT: usize = 5;
const FOLDED_MAX_COUNT: usize = 1_000;

/// What happened to each directive.
#[derive(Clone, Deserialize)]
pub(super) struct Report {
    #[serde(default)]
    copied_files: Vec<String>,
    defaults: Vec<Note>,
    entries: Vec<Entry>,
    missing_files: Vec<String>,
    pub(super) missing_variables: Vec<String>,
    node_settings: String,
    product: String,
    resource_counts: BTreeMap<String, usize>,
}

#[derive(Clone, Deserialize)]
struct Entry {
    directive: String,
    file: String,
    line: usize,
    notes: Vec<Note>,
    outcome: String,
    #[serde(default)]
    within: String,
}

#[derive(Clone, Deserialize, PartialEq, Eq, Hash)]
struct Note {
    clients_notice: bool,
    #[serde(default)]
    rare: bool,
    text: String,
}

/// The outcomes in the report's order, each with its tone and label.
fn outcomes() -> [(&'static str, Tone, &'static str); 6] {
    [
        ("denied", Tone::Bad, tr!("Denied" @ "import")),
        ("invalid", Tone::Bad, tr!("Error")),
        ("unconverted", Tone::Warning, tr!("Not converted")),
        ("different", Tone::Accent, tr!("With a difference")),
        ("converted", Tone::Good, tr!("Converted")),
        ("not_needed", Tone::Neutral, tr!("Not needed")),
    ]
}

/// The report.
#[component]
pub(super) fn ReportCard(report: Report) -> impl IntoView {
    let overview = overview(&report);
    let Report { copied_files, defaults, entries, missing_files, node_settings, .. } = report;
    let counts =
        outcomes().map(|(name, ..)| entries.iter().filter(|it| it.outcome == name).count());
    let needs_review = counts[..4].iter().any(|count| *count > 0);
    let shown = RwSignal::new([true, true, true, true, !needs_review, false]);
    let row_count = RwSignal::new(PAGE_ROW_COUNT);
    let entries = StoredValue::new(entries);
    let fold = |title: &'static str, is_open: bool, items: Vec<AnyView>| {
        (!items.is_empty()).then(|| {
            let items = items.into_iter().map(|it| view! { <li>{it}</li> }).collect_view();
            view! {
                <details class="fold" open=is_open>
                    <summary>{title}</summary>
                    <ul class="import-list">{items}</ul>
                </details>
            }
        })
    };
    let (rare, defaults): (Vec<_>, Vec<_>) = defaults.into_iter().partition(|it| it.rare);
    let copied =
        copied_files.into_iter().map(|it| view! { <code>{it}</code> }.into_any()).collect();
    let folds = [
        fold(tr!("Copied once: Ballast does not see later changes to these files"), true, copied),
        fold(tr!("Defaults that differ"), true, defaults.into_iter().map(note).collect()),
        fold(tr!("Differences that rarely matter"), false, rare.into_iter().map(note).collect()),
    ];
    let node = (!node_settings.is_empty()).then(|| {
        view! {
            <strong>{tr!("Add this to node.toml on each traffic node")}</strong>
            <pre class="import-text" tabindex="0">{node_settings}</pre>
        }
    });
    view! {
        <section class="card stack">
            <h2>{tr!("Report")}</h2>
            <p class="quiet">{overview}</p>
            {alerts(counts[0], counts[1], missing_files)}
            {shares(counts, shown)}
            {move || entries.with_value(|entries| table(entries, shown.get(), row_count))}
            {node}
            {folds}
        </section>
    }
}

fn overview(report: &Report) -> String {
    let product = super::PRODUCTS.iter().find(|(name, _)| *name == report.product);
    let product = product.map_or("", |(_, title)| title);
    let count = |kind| report.resource_counts.get(kind).copied().unwrap_or(0);
    let [sites, servers, pools, groups] =
        ["sites", "virtual_servers", "pools", "traffic_groups"].map(count);
    say!(
        "Read as {product}. Sites: {sites}, virtual servers: {servers}, pools: {pools}, traffic groups: {groups}",
        product,
        sites,
        servers,
        pools,
        groups
    )
}

fn alerts(denied: usize, invalid: usize, missing: Vec<String>) -> AnyView {
    let alert = |class: &'static str, title: String, items: Vec<String>| {
        let items = (!items.is_empty()).then(|| {
            let items = items.into_iter().map(|it| view! { <li><code>{it}</code></li> });
            view! { <ul class="import-list">{items.collect_view()}</ul> }
        });
        view! {
            <div class=class role="alert">
                <Icon symbol=Symbol::Warning />
                <div><strong>{title}</strong> {items}</div>
            </div>
        }
    };
    let mut alerts = Vec::new();
    if denied > 0 {
        let title = say!(
            "Access restrictions that could not be converted: {denied}. The result denies the traffic that they cover",
            denied
        );
        alerts.push(alert("notice bad", title, Vec::new()));
    }
    if invalid > 0 {
        let title = say!(
            "Errors in the original files: {invalid}. Fix them, and add the files again",
            invalid
        );
        alerts.push(alert("notice bad", title, Vec::new()));
    }
    if !missing.is_empty() {
        alerts.push(alert(
            "notice warning",
            tr!("These files are missing. Add them above").to_owned(),
            missing,
        ));
    }
    alerts.into_any()
}

/// The bar, and a checkbox for each outcome that selects its rows.
fn shares(counts: [usize; 6], shown: RwSignal<[bool; 6]>) -> AnyView {
    let (mut bar, mut boxes) = (Vec::new(), Vec::new());
    for (i, (name, _, label)) in outcomes().into_iter().enumerate().filter(|(i, _)| counts[*i] > 0)
    {
        let class = format!("import-share {name}");
        let grow = counts[i].to_string();
        bar.push(view! { <span class=class.clone() style:flex-grow=grow></span> });
        let toggle = move |_| shown.update(|shown| shown[i] = !shown[i]);
        boxes.push(view! {
            <label>
                <input type="checkbox" prop:checked=move || shown.get()[i] on:change=toggle />
                <span class=class></span>
                {format!("{label} {}", counts[i])}
            </label>
        });
    }
    view! {
        <div class="import-bar" aria-hidden="true">{bar}</div>
        <div class="import-legend">{boxes}</div>
    }
    .into_any()
}

fn table(entries: &[Entry], shown: [bool; 6], row_count: RwSignal<usize>) -> AnyView {
    let outcomes = outcomes();
    let (mut groups, mut positions) = (Vec::<(usize, Vec<&Entry>)>::new(), HashMap::new());
    for entry in entries {
        let outcome = outcomes.iter().position(|(name, ..)| *name == entry.outcome);
        let Some(i) = outcome.filter(|i| shown[*i]) else { continue };
        let at = *positions.entry((i, &entry.notes)).or_insert(groups.len());
        groups.resize(groups.len().max(at + 1), (i, Vec::new()));
        groups[at].1.push(entry);
    }
    if groups.is_empty() {
        return view! { <p class="quiet">{tr!("No directives match the selection.")}</p> }
            .into_any();
    }
    let rows = groups.iter().take(row_count.get());
    let rows: Vec<_> = rows.map(|(i, group)| row(group, outcomes[*i].1, outcomes[*i].2)).collect();
    let more = (rows.len() < groups.len()).then(|| {
        let press = move || row_count.update(|count| *count += PAGE_ROW_COUNT);
        view! { <div class="button-row start"><Button text=tr!("Show more") press /></div> }
    });
    let heads = vec![(tr!("Result"), ""), (tr!("Directives"), "")];
    view! {
        <div class="import-entries"><Table caption=tr!("Report") heads>{rows}</Table></div>
        {more}
    }
    .into_any()
}

fn row(group: &[&Entry], tone: Tone, label: &'static str) -> AnyView {
    let notes = group.iter().take(1).flat_map(|entry| entry.notes.clone());
    let notes = notes.map(|it| view! { <p>{note(it)}</p> }).collect_view();
    let (listed, rest) = group.split_at(group.len().min(LISTED_COUNT));
    let more = rest.len();
    let rest = (more > 0).then(|| {
        let summary = say!("and {more} more" @ "names", more);
        view! { <details class="fold"><summary>{summary}</summary>{places(rest)}</details> }
    });
    view! {
        <tr>
            <td><Badge tone text=label /></td>
            <td>{notes} {places(listed)} {rest}</td>
        </tr>
    }
    .into_any()
}

fn places(entries: &[&Entry]) -> AnyView {
    let items = entries.iter().take(FOLDED_MAX_COUNT).map(|entry| {
        let place = format!("{}:{} {}", entry.file, entry.line, entry.within);
        view! { <li><code>{entry.directive.clone()}</code> <span class="quiet">{place}</span></li> }
    });
    view! { <ul class="import-places">{items.collect_view()}</ul> }.into_any()
}

fn note(note: Note) -> AnyView {
    let lead =
        note.clients_notice.then(|| view! { <strong>{tr!("Clients can notice: ")}</strong> });
    let pieces =
        note.text.split('`').map(str::to_owned).enumerate().map(|(i, piece)| match i % 2 {
            0 => piece.into_any(),
            _ => view! { <code>{piece}</code> }.into_any(),
        });
    view! { {lead} {pieces.collect_view()} }.into_any()
}
