//! A certificate that the cluster gets by itself: from whom, how far it is, and the next one before its time.

use ballast_model::issuance::{IssuanceReport, IssuanceState};
use ballast_model::{Kind, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{Button, Foreign, ObjectLink, Symbol};
use crate::heed::heed;
use crate::i18n::{either, words};
use crate::index::reference;
use crate::live::{Live, clock};
use crate::pages::object::pair;
use crate::session::Session;
use crate::writing::Writer;

words! {
    /// What stands at it.
    Words {
        by: "ACME account", "ACME 账户";
        next: "Next renewal", "下次续期";
        next_try: "Next attempt", "下次尝试";
        renew: "Renew now", "立即续期";
        state: "Renewal", "续期";
    }
}

/// How far it is, read again whenever the cluster has gone on with something.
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
        heed(index);
        let (client, name) = (session.client(), name.clone());
        spawn_local(async move {
            match client.issuance(&name).await {
                Ok(read) => {
                    report.try_set(Some(read));
                }
                Err(error) if error.status() == Some(401) => session.expired(),
                // The overview tells of what is wrong all the same.
                Err(_) => {}
            }
        });
    });
    move || report.get().map(|report| facts(&report))
}

fn facts(report: &IssuanceReport) -> AnyView {
    let words = Words::chosen();
    let account = reference(Kind::AcmeAccount, &report.account);
    let state = match report.state {
        IssuanceState::Current => either("automatic", "自动"),
        IssuanceState::Due => either("due", "即将申请"),
        IssuanceState::Failed => either("failed", "失败"),
        IssuanceState::Ordered => either("ordered", "已申请"),
    };
    let next = match report.state {
        IssuanceState::Current => Some(words.next),
        IssuanceState::Failed => Some(words.next_try),
        IssuanceState::Due | IssuanceState::Ordered => None,
    };
    let next = next.map(|name| pair(name, clock(report.next_at_ms).into_any()));
    let failure = report.failure.as_ref().map(|failure| {
        let (title, text) = (either("Last error: ", "最近一次错误："), failure.to_message());
        view! { <p class="reason">{title}<Foreign text /></p> }
    });
    view! {
        <dl class="facts-list">
            {pair(words.by, view! { <ObjectLink resource=account /> }.into_any())}
            {pair(words.state, state.into_any())}
            {next}
        </dl>
        {failure}
    }
    .into_any()
}

/// Orders the next one now; only for users who may.
#[component]
pub(crate) fn RenewButton(name: String) -> impl IntoView {
    let (session, writer) = (Session::here(), Writer::here());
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
            <Button symbol=Symbol::Checking text=Words::chosen().renew busy press />
        </Show>
    }
}
