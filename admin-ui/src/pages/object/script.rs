//! A script's page: its source, and its cost and errors on all nodes.

use ballast_model::script::{HandlerStatus, ScriptError, ScriptStatus};
use leptos::prelude::*;
use serde_json::Value;

use super::{pair, shared_table};
use crate::components::{Table, highlighted};
use crate::format;
use crate::i18n::tr;
use crate::live::{Live, clock};
use crate::script::{Totals, mean_time};

/// The cards, while the script exists.
pub(super) fn cards(name: String, document: Memo<Value>) -> AnyView {
    let exists = Memo::new(move |_| document.with(|document| !document.is_null()));
    let cards = move || {
        exists.get().then(|| {
            untrack(|| {
                let table = shared_table::card(name.clone(), document);
                vec![source(document), statistics(name.clone()), table]
            })
        })
    };
    cards.into_any()
}

fn source(document: Memo<Value>) -> AnyView {
    let title = tr!("Source code");
    let code = move || {
        document.with(|it| {
            highlighted(it["spec"]["source"].as_str().unwrap_or_default().trim_end(), None)
        })
    };
    let parameters = move || {
        let all = document.with(|it| it["spec"]["parameters"].as_object().cloned());
        let line = |(name, value): (String, Value)| {
            view! { <p class="script-text">{format!("parameters.{name} = {value}")}</p> }
        };
        all.into_iter().flatten().map(line).collect_view()
    };
    view! {
        <section class="card stack" aria-label=title>
            <h2>{title}</h2>
            <div class="lua-frame" tabindex="0"><pre class="lua">{code}</pre></div>
            {parameters}
        </section>
    }
    .into_any()
}

fn statistics(name: String) -> AnyView {
    let live = Live::here();
    let nodes: Memo<Vec<(String, ScriptStatus)>> = Memo::new(move |_| {
        live.status.with(|status| {
            let reports = status.iter().flat_map(|status| &status.nodes);
            let scripts = reports.filter_map(|report| {
                let script = report.status.as_ref()?.scripts.iter().find(|it| it.name == name)?;
                Some((report.name.clone(), script.clone()))
            });
            scripts.collect()
        })
    });
    let totals = move || {
        nodes.with(|nodes| match nodes.is_empty() {
            true => view! { <p class="quiet">{tr!("No node has reported statistics for this script yet.")}</p> }.into_any(),
            false => totals(Totals::of(nodes.iter().map(|(_, script)| script))),
        })
    };
    view! {
        <section class="card stack" aria-label=tr!("Statistics")>
            <h2>{tr!("Statistics")}</h2>
            {totals}
            {move || last_errors(nodes.get())}
        </section>
    }
    .into_any()
}

fn totals(totals: Totals) -> AnyView {
    let heads = vec![
        (tr!("Handler"), ""),
        (tr!("Calls" @ "count"), "number"),
        (tr!("Mean time"), "number"),
    ];
    let row = |it: HandlerStatus| {
        let (calls, mean) = (format::count(it.calls_total), mean_time(&it));
        view! {
            <tr>
                <th scope="row"><code>{it.handler}</code></th>
                <td class="number">{calls}</td>
                <td class="number">{mean}</td>
            </tr>
        }
    };
    let rows = totals.handlers.into_iter().map(row).collect_view();
    let errors = totals.errors.iter();
    let errors: Vec<_> =
        errors.map(|(it, count)| format!("{}: {}", cause(it), format::count(*count))).collect();
    let errors = if errors.is_empty() { tr!("none").to_owned() } else { errors.join(" · ") };
    let mut facts = vec![pair(tr!("Errors"), errors.into_any())];
    if totals.refused_writes > 0 {
        facts.push(pair(
            tr!("Writes refused by a full shared table"),
            format::count(totals.refused_writes).into_any(),
        ));
    }
    view! {
        <Table caption=tr!("Handlers") heads>{rows}</Table>
        <dl class="facts-list">{facts}</dl>
        <p class="quiet small">{tr!("Summed over all reachable nodes, since each node started.")}</p>
    }
    .into_any()
}

fn last_errors(nodes: Vec<(String, ScriptStatus)>) -> Option<AnyView> {
    let row = |(node, script): (String, ScriptStatus)| {
        let ScriptError { at_ms, message, .. } = script.last_error?;
        Some(view! {
            <tr>
                <th scope="row">{node}</th>
                <td>{clock(at_ms)}</td>
                <td class="script-text" lang="en">{message}</td>
            </tr>
        })
    };
    let rows: Vec<_> = nodes.into_iter().filter_map(row).collect();
    if rows.is_empty() {
        return None;
    }
    let heads = vec![(tr!("Node"), ""), (tr!("Time"), ""), (tr!("Last error"), "")];
    Some(view! { <Table caption=tr!("Last error") heads>{rows}</Table> }.into_any())
}

fn cause(code: &str) -> &str {
    match code {
        "body" => tr!("Body size limit"),
        "error" => tr!("Runtime error"),
        "memory" => tr!("Memory limit"),
        "steps" => tr!("Step limit"),
        "time" => tr!("Time limit"),
        other => other,
    }
}
