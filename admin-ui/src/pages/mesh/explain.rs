//! Explains whether a call is allowed, and which workloads can receive it.

use std::collections::BTreeSet;

use ballast_model::mesh::{MeshExplainRequest, MeshExplanation};
use ballast_model::{INGRESS, MeshAllowRule, MeshProtocol};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::calls::badge;
use super::{Page, choices, quiet, service_choice};
use crate::components::{Badge, Button, Failure, SelectField, Symbol, TextField, Tone};
use crate::i18n::{say, tr};
use crate::mesh::{self, EdgeState};
use crate::pages::object::pair;
use crate::{facts, session};

pub(super) fn section(page: Page, services: Memo<Vec<String>>) -> AnyView {
    let (from, to) = (RwSignal::new(INGRESS.to_owned()), service_choice(page, services));
    let (method, path) = (RwSignal::new("GET".to_owned()), RwSignal::new("/".to_owned()));
    let result = RwSignal::new(None);
    let callers = Memo::new(move |_| {
        let names = page.status.with(mesh::names).into_iter();
        let names: BTreeSet<_> = names.chain([INGRESS.to_owned(), from.get()]).collect();
        Vec::from_iter(names)
    });
    let is_http = Memo::new(move |_| {
        let (status, to) = (page.status.read(), to.get());
        status.services.iter().any(|it| it.name == to && it.protocol == MeshProtocol::Http)
    });
    let call = Memo::new(move |_| {
        let typed = |text: String| Some(text.trim().to_owned()).filter(|it| !it.is_empty());
        let (method, path) = (typed(method.get()), typed(path.get()));
        (to.get(), MeshExplainRequest { from: from.get(), method, path })
    });
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let (asked, client) = (call.get_untracked(), page.session.client());
        spawn_local(async move {
            match client.explain_mesh_call(&asked.0, &asked.1).await {
                Err(error) if error.status() == Some(401) => page.session.expired(),
                found => {
                    _ = result.try_set(Some((asked, found.map_err(|it| session::explain(&it)))));
                }
            }
        });
    };
    let title = tr!("Could not explain the call");
    // An answer is hidden once the form describes another call.
    let outcome = move || {
        let (_, found) = result.get().filter(|(asked, _)| *asked == call.get())?;
        Some(match found {
            Ok(explanation) => outcome(explanation),
            Err(problem) => view! { <Failure title problem /> }.into_any(),
        })
    };
    let select = move |(_, names): (String, Vec<String>)| {
        view! { <SelectField label=tr!("Called service") value=to choices=choices(names) /> }
    };
    view! {
        <form class="mesh-form" on:submit=submit novalidate=true>
            {move || view! { <SelectField label=tr!("Caller") value=from choices=choices(callers.get()) /> }}
            <For each=move || [(page.selected.get(), services.get())] key=Clone::clone children=select />
            <Show when=move || is_http.get()>
                <TextField label=tr!("Method") value=method />
                <TextField label=tr!("Path") value=path />
            </Show>
            <Button submit=true text=tr!("Explain") />
        </form>
        <div class="stack" role="status">{outcome}</div>
    }
    .into_any()
}

fn outcome(explanation: MeshExplanation) -> AnyView {
    let MeshExplanation { allowed, rule_index, caller_rules, spiffe_id, workloads, .. } =
        explanation;
    let (verdict, why) = match rule_index.map(|index| index + 1) {
        Some(number) => (
            view! { <Badge tone=Tone::Good symbol=Symbol::Up text=tr!("Allowed") /> }.into_any(),
            say!("Rule {number} matches this call.", number),
        ),
        None if allowed => (
            badge(EdgeState::Logged),
            say!("No rule matches this call. It passes because authorization is set to log only."),
        ),
        None => (badge(EdgeState::Denied), say!("No rule matches this call.")),
    };
    let ambiguous = explanation.ambiguous_path.then(|| {
        quiet(tr!("The path contains .. or an encoded slash, so it matches no path prefix."))
    });
    let or_none = |text: String| if text.is_empty() { tr!("none").to_owned() } else { text };
    let rules = caller_rules.iter().map(rule_text).collect::<Vec<_>>().join("; ");
    let port = explanation.local_port.map(|port| port.to_string().into_any());
    view! {
        <p>{verdict} " " {why}</p>
        {ambiguous}
        <dl class="facts-list">
            {pair(tr!("Rules for this caller"), or_none(rules).into_any())}
            {pair(tr!("Caller's identity"), spiffe_id.into_any())}
            {port.map(|port| pair(tr!("Caller's local port"), port))}
            {pair(tr!("Available workloads"), or_none(facts::listed(workloads.into_iter())).into_any())}
        </dl>
    }
    .into_any()
}

fn rule_text(rule: &MeshAllowRule) -> String {
    let or =
        |list: &[String], all: &str| if list.is_empty() { all.to_owned() } else { list.join(", ") };
    let methods = or(&rule.methods, tr!("All methods"));
    format!("{methods} · {}", or(&rule.path_prefixes, tr!("all paths")))
}
