//! "Test a packet": shows which member would receive a packet, using the logic of the XDP program.

use ballast_model::Problem;
use ballast_model::packets::{PacketFate, PacketReport};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Site;
use crate::components::{Button, Failure, Icon, Look, Said, Symbol, TextField, focus_first_fault};
use crate::i18n::{say, tr};
use crate::packets::{PacketForm, PacketFormErrors, verdict};
use crate::session::explain;

/// Renders the packet test card.
pub(super) fn draw(site: Site) -> AnyView {
    let (source, destination) = (RwSignal::new(String::new()), RwSignal::new(String::new()));
    let server_name = RwSignal::new(String::new());
    let faults = RwSignal::new(PacketFormErrors::default());
    let busy = RwSignal::new(false);
    let answer = RwSignal::new(None::<Result<PacketReport, Problem>>);
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let (source, destination) = (source.get_untracked(), destination.get_untracked());
        let asked = PacketForm { source, destination };
        let question = site.name.with_value(|name| asked.question(name));
        faults.set(question.as_ref().err().cloned().unwrap_or_default());
        let Ok(mut question) = question else { return focus_first_fault() };
        question.server_name =
            Some(server_name.get_untracked().trim().to_owned()).filter(|it| !it.is_empty());
        busy.set(true);
        let client = site.session.client();
        spawn_local(async move {
            let told = client.explain_packet(&question).await;
            // The page may have been closed.
            busy.try_set(false);
            match told {
                Err(error) if error.status() == Some(401) => site.session.expired(),
                told => {
                    answer.try_set(Some(told.map_err(|error| explain(&error))));
                }
            }
        });
    };
    let result = move || {
        match answer.get() {
        None => view! { <p class="hint">{tr!("Shows which member would receive the packet. Nothing is sent.")}</p> }.into_any(),
        Some(Err(problem)) => view! { <Failure title=tr!("Could not run the test") problem /> }.into_any(),
        Some(Ok(report)) => told(&report),
    }
    };
    view! {
        <section class="card stack" aria-labelledby="packet-trial-head">
            <h2 id="packet-trial-head">{tr!("Test a packet")}</h2>
            <form class="stack" novalidate=true on:submit=submit>
                <TextField
                    label=tr!("Client address")
                    value=source
                    placeholder="203.0.113.9:4000"
                    error=Signal::derive(move || faults.get().source)
                />
                <TextField
                    label=tr!("Destination address")
                    value=destination
                    hint=tr!("Leave empty to use the virtual server's first address and port.")
                    error=Signal::derive(move || faults.get().destination)
                />
                <TextField label=tr!("Server name") value=server_name hint=tr!("The SNI or Host, if the virtual server filters by name.") />
                <div class="button-row start">
                    <Button look=Look::Primary text=tr!("Test") submit=true busy />
                </div>
            </form>
            <div role="status">{result}</div>
        </section>
    }
    .into_any()
}

/// The test result: where the packet would go, and why.
fn told(report: &PacketReport) -> AnyView {
    let (class, symbol) = match report.verdict.fate {
        PacketFate::Dropped => ("notice bad", Symbol::Down),
        PacketFate::Passed => ("notice warning", Symbol::Partial),
        _ if !report.diagnostics.is_empty() => ("notice warning", Symbol::Partial),
        PacketFate::Answered | PacketFate::Forwarded => ("notice good", Symbol::Up),
    };
    let mut lines = verdict(report).into_iter();
    let title = lines.next();
    let lines = lines.map(|line| view! { <p class="small">{line}</p> }).collect_view();
    let warnings = report.diagnostics.clone().into_iter();
    let warnings = warnings
        .map(|diagnostic| view! { <p class="reason"><Said diagnostic /></p> })
        .collect_view();
    let node = &report.node;
    let by = say!("Tested on node {node}", node);
    view! {
        <div class=class>
            <Icon symbol />
            <div>
                <strong>{title}</strong>
                {lines}
                {warnings}
                <p class="quiet small">{by}</p>
            </div>
        </div>
    }
    .into_any()
}
