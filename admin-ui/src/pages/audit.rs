//! The audit trail: all changes, all denied attempts, and the integrity check.

use ballast_model::Problem;
use ballast_model::history::{AuditNode, AuditReport};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::changes::{HistoryList, HistoryReader, Source};
use super::name_page;
use crate::components::{Badge, Button, Failure, Foreign, Symbol, Table, Tone};
use crate::format;
use crate::i18n::tr;
use crate::session::{Session, explain};

/// The Audit trail page.
#[component]
pub(crate) fn Audit() -> impl IntoView {
    let session = Session::here();
    name_page(tr!("Audit trail"));
    let reader = HistoryReader::new(Source::Trail);
    let busy = RwSignal::new(false);
    let found = RwSignal::new(None::<Result<AuditReport, Problem>>);
    let check = move || {
        busy.set(true);
        spawn_local(async move {
            match session.client().verify_audit().await {
                Err(error) if error.status() == Some(401) => session.expired(),
                report => {
                    found.try_set(Some(report.map_err(|error| explain(&error))));
                }
            }
            busy.try_set(false);
        });
    };
    let result = move || {
        Some(match found.get()? {
            Ok(report) => view! { <Report report /> }.into_any(),
            Err(problem) => {
                view! { <Failure title=tr!("Could not verify the audit trail") problem /> }
                    .into_any()
            }
        })
    };
    view! {
        <header class="page-head">
            <h1>{tr!("Audit trail")}</h1>
            <div class="button-row">
                // The `download` attribute makes the router ignore the click, so the browser saves the file.
                <a class="button" href=move || reader.file() download="audit.json">
                    {tr!("Download latest 500 (JSON)")}
                </a>
                <Button symbol=Symbol::Search text=tr!("Verify integrity") busy press=check />
            </div>
        </header>
        <div role="status">{result}</div>
        <section class="card" aria-labelledby="trail-head">
            <div class="card-head">
                <h2 id="trail-head">{tr!("All actions and denied attempts")}</h2>
            </div>
            <HistoryList reader undo=None />
        </section>
    }
}

#[component]
fn Report(report: AuditReport) -> impl IntoView {
    let (tone, symbol, text) = match report.is_intact {
        true => (Tone::Good, Symbol::Up, tr!("Intact and identical on every node that responded")),
        false => (Tone::Bad, Symbol::Warning, tr!("Integrity check failed")),
    };
    let fault = |fault: &String| {
        view! { <li class="reason"><Foreign text=format::sentence(fault) /></li> }
    };
    let faults = report.faults.iter().map(fault).collect_view();
    let heads = vec![
        (tr!("Name"), ""),
        (tr!("Latest change"), ""),
        (tr!("Latest denial"), ""),
        (tr!("Sign-ins and downloads"), ""),
    ];
    let rows = report.nodes.iter().map(row).collect_view();
    view! {
        <section class="card stack">
            <p><Badge tone symbol text /></p>
            <ul>{faults}</ul>
            <p class="quiet small">{tr!("Store these hashes outside the cluster. They let you prove later that no earlier entry was altered.")}</p>
            <Table caption=tr!("Audit trail") heads>
                {rows}
            </Table>
        </section>
    }
}

/// A table row with the heads of a node's hash chains.
fn row(node: &AuditNode) -> AnyView {
    let hash = |index: u64, sha256: &str| {
        let (index, sha256) = (index.to_string(), sha256.to_owned());
        view! { <td>{index} <br /> <code class="hash">{sha256}</code></td> }.into_any()
    };
    let cells = match &node.heads {
        Some(heads) => vec![
            hash(heads.index, &heads.sha256),
            hash(heads.refusals_index, &heads.refusals_sha256),
            view! { <td><code class="hash">{heads.accesses_sha256.clone()}</code></td> }.into_any(),
        ],
        None => {
            let why = node.unreachable.clone().unwrap_or_default();
            vec![view! { <td colspan="3"><Foreign text=format::sentence(&why) /></td> }.into_any()]
        }
    };
    view! {
        <tr>
            <th scope="row">{node.node.clone()}</th>
            {cells}
        </tr>
    }
    .into_any()
}
