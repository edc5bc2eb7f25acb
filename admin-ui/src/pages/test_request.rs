//! A test request that a node sends to a virtual server as a client would, and its response.

use ballast_model::Problem;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::server_test::{ServerTestReport, ServerTestRequest, ShownCertificateFault};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{
    Badge, Button, EnglishDetail, Failure, Foreign, Icon, Loading, Look, Symbol, TextField, Tone,
};
use crate::format;
use crate::i18n::{say, tr};
use crate::pages::virtual_server::reasons;
use crate::session::{Session, explain};

/// The result of a test request.
#[derive(Clone)]
enum Outcome {
    Refused(Problem),
    /// The response, and the node's explanation of how the request is routed, if available.
    Sent(ServerTestReport, Option<Box<ExplainReport>>),
}

/// The request form and the response. The first request is sent immediately.
#[component]
pub(crate) fn TestRequest(
    /// The virtual server.
    #[prop(into)]
    name: String,
    /// The initial value of the Host field.
    #[prop(optional, into)]
    host: String,
) -> impl IntoView {
    let session = Session::here();
    let (path, host) = (RwSignal::new("/".to_owned()), RwSignal::new(host));
    let busy = RwSignal::new(false);
    let outcome = RwSignal::new(None::<Outcome>);
    let send = move || {
        if busy.get_untracked() {
            return;
        }
        busy.set(true);
        let (client, name) = (session.client(), name.clone());
        let (host, path) = (host.get_untracked(), path.get_untracked());
        spawn_local(async move {
            let wanted = ServerTestRequest { host, path, ..ServerTestRequest::default() };
            let sent = match client.test_virtual_server(&name, &wanted).await {
                Ok(report) => {
                    let described = ExplainRequest::new(&name, &wanted.host, &wanted.path);
                    Outcome::Sent(report, client.explain(&described).await.ok().map(Box::new))
                }
                Err(error) => {
                    if error.status() == Some(401) {
                        session.expired();
                    }
                    Outcome::Refused(explain(&error))
                }
            };
            outcome.try_set(Some(sent));
            busy.try_set(false);
        });
    };
    send();
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        send();
    };
    let answer = move || match outcome.get() {
        None => view! { <Loading /> }.into_any(),
        Some(Outcome::Refused(problem)) => {
            view! { <Failure title=tr!("Could not send the request") problem /> }.into_any()
        }
        Some(Outcome::Sent(report, way)) => view! { <Answer report way /> }.into_any(),
    };
    view! {
        <section class="card stack" aria-labelledby="test-head">
            <h2 id="test-head">{tr!("Test request")}</h2>
            <form class="grid test-request" novalidate=true on:submit=submit>
                <TextField label=tr!("Path") value=path />
                <TextField label=tr!("Host") value=host hint=tr!("The host name that clients request. Leave empty to use the address.") />
                <div class="button-row start">
                    <Button look=Look::Primary symbol=Symbol::Move submit=true busy text=tr!("Send") />
                </div>
            </form>
            <div role="status">{answer}</div>
        </section>
    }
}

/// The response, with the node's explanation of how the request is routed.
#[component]
pub(super) fn Answer(report: ServerTestReport, way: Option<Box<ExplainReport>>) -> impl IntoView {
    let (tone, symbol) = match report.status {
        Some(..=399) => (Tone::Good, Symbol::Up),
        Some(400..=499) => (Tone::Warning, Symbol::Partial),
        _ => (Tone::Bad, Symbol::Down),
    };
    let status = report.status.map(|status| status.to_string());
    let text = status.unwrap_or_else(|| tr!("No response").to_owned());
    let (node, address) = (&report.node, &report.address);
    let took = format::duration(report.took_us);
    let from = match report.status {
        Some(_) => say!("from {address} after {took} (sent by node {node})", address, took, node),
        None => say!("from {address} (sent by node {node})", address, node),
    };
    let fault = report.fault.map(|text| {
        let title = tr!("The request failed: ");
        view! { <p class="reason">{title}<Foreign text /></p> }
    });
    let warning = report.certificate_fault.map(|fault| {
        view! {
            <p class="notice warning">
                <Icon symbol=Symbol::Warning />
                {certificate_text(fault)}
            </p>
        }
    });
    let fields = report.headers.into_iter().flat_map(|(name, values)| {
        values.into_iter().map(move |value| format!("{name}: {value}\n"))
    });
    let header: String = fields.collect();
    let header = (!header.is_empty()).then(|| {
        view! {
            <details>
                <summary>{tr!("Headers" @ "response")}</summary>
                <pre class="answer" tabindex="0">{header}</pre>
            </details>
        }
    });
    let body = (!report.body.is_empty()).then(|| {
        let end = if report.is_cut { "…" } else { "" };
        view! {
            <pre class="answer" tabindex="0" role="group" aria-label=tr!("Body preview")>
                {report.body}
                {end}
            </pre>
        }
    });
    view! {
        <div class="stack">
            <div class="line-head">
                <Badge tone symbol text />
                <span class="quiet">{from}</span>
            </div>
            {fault}
            {way.map(|way| {
                let filters = filter_steps(&way.filters);
                view! { {way_text(*way)} {filters} }
            })}
            {warning}
            {header}
            {body}
        </div>
    }
}

/// How the request is handled over HTTP/3, if that is available.
pub(super) fn http3_note(report: &ExplainReport) -> Option<AnyView> {
    let http3 = report.http3.as_ref()?;
    let early = match http3.served_early {
        None => tr!("0-RTT is off."),
        Some(true) => tr!("With 0-RTT, this request is served before the handshake completes."),
        Some(false) => tr!("With 0-RTT, this request waits for the handshake."),
    };
    let header = http3.alt_svc.as_ref().map(|it| view! { <code>{format!("Alt-Svc: {it}")}</code> });
    let available = tr!("HTTP/3 is available. ");
    Some(view! { <p class="quiet small">{available} {early} " " {header}</p> }.into_any())
}

/// What each filter would do, from lines of the form `filter: description`. Nodes describe this in English.
pub(super) fn filter_steps(lines: &[String]) -> Option<AnyView> {
    let step = |line: &String| {
        let (name, text) = line.split_once(": ").unwrap_or((line, ""));
        let label = match name {
            "fastcgi" | "uwsgi" => tr!("Backend protocol "),
            _ => tr!("Filter "),
        };
        let (name, text) = (name.to_owned(), text.to_owned());
        view! {
            <li>
                <div>
                    {label} <code>{name}</code>
                    <p class="small" lang="en">{text}</p>
                </div>
            </li>
        }
    };
    let (label, steps) = (tr!("Filters"), lines.iter().map(step).collect_view());
    (!lines.is_empty())
        .then(|| view! { <ol class="trial-steps" aria-label=label>{steps}</ol> }.into_any())
}

/// The member that would serve such a request, or why none would.
fn way_text(way: ExplainReport) -> AnyView {
    if let (Some(pool), Some(member)) = (&way.pool, &way.member) {
        let text = say!(
            "Pool {pool} handles such requests, for example with member {member}.",
            pool,
            member
        );
        return view! { <p>{text}</p> }.into_any();
    }
    let rule = way.rule.clone().filter(|_| way.pool.is_none()).map(|rule| {
        view! { <p>{say!("Rule {rule} handles this request.", rule)}</p> }
    });
    let failure = way.reason.map(|code| {
        let reasons = reasons();
        move || {
            let reason = reasons.with(|reasons| reasons.find(&code));
            let (text, advice) =
                (reason.text.chosen().to_owned(), reason.advice.chosen().to_owned());
            view! { <p><strong>{text}</strong> <br /> {advice}</p> }
        }
    });
    let is_explained = rule.is_some() || failure.is_some();
    let verdict = (!is_explained).then(|| view! { <EnglishDetail text=way.verdict /> });
    view! { {failure} {rule} {verdict} }.into_any()
}

/// Why browsers would warn.
fn certificate_text(fault: ShownCertificateFault) -> &'static str {
    match fault {
        ShownCertificateFault::Expired => {
            tr!("Browsers will show a warning: the certificate has expired or is not yet valid.")
        }
        ShownCertificateFault::NameMismatch => {
            tr!("Browsers will show a warning: the certificate does not match the host name.")
        }
        ShownCertificateFault::UnknownCa => tr!(
            "Browsers will show a warning: the certificate is not issued by a trusted CA, or its chain is incomplete."
        ),
        ShownCertificateFault::Unusable => {
            tr!("Browsers will reject the certificate.")
        }
    }
}
