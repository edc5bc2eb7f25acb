//! A WAF rule set's page: its version, the directives that have no effect, and its files.

use leptos::prelude::*;
use serde_json::Value;

use crate::components::Table;
use crate::format;
use crate::i18n::{say, tr};
use crate::live::Live;

pub(super) fn card(name: String, document: Memo<Value>) -> AnyView {
    let (live, title) = (Live::here(), tr!("Rule files"));
    let compiled = Memo::new(move |_| {
        live.status.with(|status| {
            let nodes = status.as_ref()?.nodes.iter().flat_map(|node| &node.status);
            nodes.flat_map(|it| &it.waf_rule_sets).find(|it| it.name == name).cloned()
        })
    });
    let summary = move || {
        let set = compiled.get()?;
        let count = set.rule_count;
        let head = [set.signatures, vec![say!("Rules: {count}", count)]].concat().join(" · ");
        let line = |text: String| view! { <p class="script-text quiet" lang="en">{text}</p> };
        Some(
            view! { <p>{head}</p> {set.error.into_iter().chain(set.notices).map(line).collect_view()} },
        )
    };
    let row = |(path, text): (&String, &Value)| {
        let (path, size) = (path.clone(), format::size(text.as_str().map_or(0, str::len) as u64));
        view! { <tr><th scope="row" class="script-text">{path}</th><td class="number">{size}</td></tr> }
    };
    let rows = move || {
        document.with(|it| {
            it["spec"]["files"].as_object().into_iter().flatten().map(row).collect_view()
        })
    };
    let heads = vec![(tr!("File"), ""), (tr!("Size"), "number")];
    view! {
        <section class="card stack" aria-label=title>
            <h2>{title}</h2>
            {summary}
            <Table caption=title heads>{rows}</Table>
        </section>
    }
    .into_any()
}
