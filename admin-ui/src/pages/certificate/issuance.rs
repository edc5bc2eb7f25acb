//! The status of an automatic (ACME) certificate: its account, the state of its order, and early renewal.

use ballast_model::issuance::{IssuanceReport, IssuanceState};
use ballast_model::{Kind, Message, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{Button, Foreign, ObjectLink, Symbol, clock_to_s};
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::live::Live;
use crate::pages::object::pair;
use crate::session::Session;
use crate::subscribe::subscribe;
use crate::writing::Writer;

/// The issuance status. Reloaded whenever the cluster's log index advances.
#[component]
pub(crate) fn Issuance(
    name: String,
    /// Receives each report, for a page that depends on it.
    #[prop(optional)]
    report: RwSignal<Option<IssuanceReport>>,
) -> impl IntoView {
    let (session, live) = (Session::here(), Live::here());
    let index =
        Memo::new(move |_| live.status.with(|status| status.as_ref().map(|status| status.index)));
    Effect::new(move |_| {
        subscribe(index);
        let (client, name) = (session.client(), name.clone());
        spawn_local(async move {
            match client.issuance(&name).await {
                Ok(read) => {
                    report.try_set(Some(read));
                }
                Err(error) if error.status() == Some(401) => session.expired(),
                // Ignored: the overview still reports any issuance problem.
                Err(_) => {}
            }
        });
    });
    move || report.get().map(|report| facts(&report))
}

fn facts(report: &IssuanceReport) -> AnyView {
    let account = reference(Kind::AcmeAccount, &report.account);
    let state = match report.state {
        IssuanceState::Current => tr!("automatic"),
        IssuanceState::Due => tr!("due"),
        IssuanceState::Failed => tr!("failed"),
        IssuanceState::Ordered => tr!("ordered"),
    };
    let next = match report.state {
        IssuanceState::Current => {
            Some(pair(tr!("Next renewal"), super::day(report.next_at_ms).into_any()))
        }
        IssuanceState::Failed => {
            Some(pair(tr!("Next attempt"), clock_to_s(report.next_at_ms).into_any()))
        }
        IssuanceState::Due | IssuanceState::Ordered => None,
    };
    let heading = if report.obtained_at_ms.is_some() { tr!("Renewal") } else { tr!("Order") };
    let failure = report.failure.as_ref().map(|failure| {
        let (title, text) = (tr!("Last error: "), failure.to_message());
        let account = &report.account;
        let hint = is_untrusted(&text).then(|| {
            let hint = say!("The CA's TLS certificate is not trusted. Edit ACME account {account}, and add the CA's root under CA certificates.", account);
            view! { <p>{hint}</p> }
        });
        view! { <p class="reason">{title}<Foreign text /></p> {hint} }
    });
    view! {
        <dl class="facts-list">
            {pair(tr!("ACME account"), view! { <ObjectLink resource=account /> }.into_any())}
            {pair(heading, state.into_any())}
            {next}
        </dl>
        {failure}
    }
    .into_any()
}

/// Whether the failure or one of its causes is an untrusted certificate of the ACME server.
fn is_untrusted(message: &Message) -> bool {
    let causes = message.key.iter().flat_map(|key| key.parameters.values());
    message.id() == Some("tls.server_unknown_ca")
        // Older nodes pass on the rustls error name instead.
        || message.text.contains("UnknownIssuer")
        || causes.flat_map(Message::all_in).any(|cause| is_untrusted(&cause))
}

/// The button that orders a new certificate now. Requires the operator role.
#[component]
pub(crate) fn RenewButton(
    name: String,
    /// Whether no certificate has been issued yet.
    #[prop(optional)]
    is_first: bool,
) -> impl IntoView {
    let (session, writer) = (Session::here(), Writer::here());
    let text = if is_first { tr!("Retry now") } else { tr!("Renew now") };
    let busy = RwSignal::new(false);
    let press = Callback::new(move |()| {
        let name = name.clone();
        busy.set(true);
        spawn_local(async move {
            writer.renew_certificate(&name).await;
            busy.try_set(false);
        });
    });
    view! {
        <Show when=move || session.may(Role::Operator)>
            <Button symbol=Symbol::Checking text busy press />
        </Show>
    }
}
