//! The details of a certificate (domains, issuer and validity), and the dialog that replaces it.

mod issuance;
mod list;

use std::sync::Arc;

use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::Value;
use web_sys::js_sys::Date;

use super::change::{ChangeDialog, Edit};
use super::object::pair;
use crate::certificate::{self, chain, joined, upload};
use crate::components::{Button, Icon, Said, Symbol, TextOrFiles};
use crate::editor::Editor;
use crate::format;
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::site::hosts::shown_all;
pub(super) use issuance::{Issuance, RenewButton};
pub(super) use list::{CertificateTable, expiry};

/// The details of the first certificate in `pem`. Renders nothing if there is none.
#[component]
pub(crate) fn PemFacts(#[prop(into)] pem: Signal<String>) -> impl IntoView {
    let live = Live::here();
    let facts = Memo::new(move |_| pem.with(|pem| certificate::read(pem)));
    let left = Memo::new(move |_| {
        let now_ms = live.now_ms.get();
        let until_ms = facts.with(|facts| facts.as_ref().map_or(0, |facts| facts.not_after_ms));
        match until_ms.checked_sub(now_ms) {
            Some(left_ms) => {
                let left = format::span(left_ms);
                say!("{left} left", left)
            }
            None => tr!("expired").to_owned(),
        }
    });
    move || {
        let facts = facts.get()?;
        let (from, until) = (day(facts.not_before_ms), day(facts.not_after_ms));
        let valid = view! {
            <span class="unbroken">{from}</span>
            " – "
            <span class="unbroken">{until}</span>
            " · "
            <span class="unbroken">{left}</span>
        };
        let issuers = pem.with(|pem| chain::issuers(pem)).join(", ");
        let issuers = if issuers.is_empty() { tr!("none").to_owned() } else { issuers };
        Some(view! {
            <dl class="facts-list">
                {pair(tr!("Domains"), shown_all(&facts.names).into_any())}
                {pair(tr!("Issuer"), facts.issuer.into_any())}
                {pair(tr!("Validity"), valid.into_any())}
                {pair(tr!("CA certificates in the chain"), issuers.into_any())}
            </dl>
        })
    }
}

/// The warning about a certificate that comes without its issuer.
pub(crate) fn incomplete_chain() -> &'static str {
    tr!(
        "The chain has no intermediate certificate. Unless a root CA issued this certificate directly, many clients will reject it. Add the CA's bundle (chain) file."
    )
}

/// Formats a timestamp as a date in the browser's time zone.
fn day(at_ms: u64) -> String {
    let at = Date::new(&format::f64_of(at_ms).into());
    let (year, month, date) = (at.get_full_year(), at.get_month() + 1, at.get_date());
    format!("{year}-{month:02}-{date:02}")
}

/// The certificate-specific card on a certificate's page.
#[component]
pub(super) fn CertificateCard(name: String, document: Memo<Value>) -> impl IntoView {
    let (live, editor) = (Live::here(), Editor::here());
    let replacing = RwSignal::new(false);
    let chain = Signal::derive(move || {
        let text = |document: &Value| {
            document.pointer("/spec/chain_pem").and_then(Value::as_str).map(str::to_owned)
        };
        document.with(text).unwrap_or_default()
    });
    // An upload would be ignored for an ACME certificate, so offer renewal instead of replacement.
    let is_obtained = Memo::new(move |_| {
        document.with(|it| it.pointer("/spec/acme").is_some_and(|acme| !acme.is_null()))
    });
    let is_awaited = Memo::new(move |_| chain.with(String::is_empty));
    let replace = move || {
        view! {
            <Show when=move || editor.may_write(Kind::Certificate)>
                <Button
                    symbol=Symbol::Edit
                    text=tr!("Replace…" @ "certificate")
                    press=move || replacing.set(true)
                />
            </Show>
        }
    };
    let obtained = StoredValue::new(name.clone());
    let (wanted, subject) = (name.clone(), name.clone());
    let problems = Memo::new(move |_| {
        live.status.with(|status| {
            let nodes = status.iter().flat_map(|status| &status.nodes);
            let told = nodes.filter_map(|report| report.status.as_ref());
            let mut certificates = told.flat_map(|node| &node.certificates);
            let found = certificates.find(|certificate| certificate.name == wanted);
            found.map(|certificate| certificate.diagnostics.clone()).unwrap_or_default()
        })
    });
    let problems = move || {
        let subject = say!("Certificate {subject}: ", subject);
        let line =
            |diagnostic| view! { <li class="reason">{subject.clone()}<Said diagnostic /></li> };
        let lines: Vec<_> = problems.get().into_iter().map(line).collect();
        (!lines.is_empty()).then(|| view! { <ul>{lines}</ul> })
    };
    view! {
        <section class="card" aria-labelledby="certificate-head">
            <div class="card-head">
                <h2 id="certificate-head">{tr!("Certificate details")}</h2>
                <Show when=move || is_obtained.get() fallback=replace>
                    {move || view! { <RenewButton name=obtained.get_value() is_first=is_awaited.get() /> }}
                </Show>
            </div>
            {problems}
            <PemFacts pem=chain />
            <Show when=move || is_obtained.get()>
                <Issuance name=obtained.get_value() />
            </Show>
        </section>
        <ReplaceDialog name current=chain open=replacing />
    }
}

/// Replaces a certificate in place, for all resources that use it.
#[component]
fn ReplaceDialog(name: String, current: Signal<String>, open: RwSignal<bool>) -> impl IntoView {
    let pem = RwSignal::new(String::new());
    let completed = Memo::new(move |_| chain::completed(&pem.read(), &current.read()));
    let whole = Memo::new(move |_| completed.get().unwrap_or_else(|| chain::in_order(&pem.read())));
    let error = Memo::new(move |_| upload::fault(&pem.read(), false));
    let edit: Edit = Arc::new(move |document: &mut Value| {
        let pem = whole.get();
        let is_there = !pem.trim().is_empty() && error.with(Option::is_none);
        if is_there {
            document["spec"]["chain_pem"] = Value::from(pem);
        }
        is_there
    });
    let title = say!("Replace certificate {name}", name);
    let saved = Callback::new(move |()| pem.set(String::new()));
    let new = Memo::new(move |_| pem.with(|pem| certificate::read(pem)));
    let warnings = Memo::new(move |_| replacement_warnings(&whole.read(), &current.read()));
    // A confirmation applies only to the warnings that were shown when it was given.
    let confirmed = RwSignal::new(Vec::<String>::new());
    let is_confirmed = move || confirmed.get() == warnings.get();
    let is_blocked = Signal::derive(move || {
        error.with(Option::is_some) || (!warnings.with(Vec::is_empty) && !is_confirmed())
    });
    let confirm = move |event| {
        confirmed.set(if event_target_checked(&event) {
            warnings.get_untracked()
        } else {
            Vec::new()
        });
    };
    let warning = move || {
        warnings.get().into_iter().map(|text| view! { <p role="alert">{text}</p> }).collect_view()
    };
    view! {
        <ChangeDialog kind=Kind::Certificate name title=title.as_str() open edit saved is_blocked>
            <TextOrFiles
                label=tr!("Certificate and key")
                value=pem
                joined
                hint=tr!("Paste PEM, or choose PEM or DER files. Omit the key to keep the current one.")
                placeholder="-----BEGIN CERTIFICATE-----"
                focus=true
                error
            />
            <div class="certificate-pair">
                <div role="group" aria-label=tr!("Current certificate")>
                    <strong>{tr!("Current certificate")}</strong>
                    <PemFacts pem=current />
                </div>
                <Show when=move || new.with(Option::is_some)>
                    <div role="group" aria-label=tr!("New certificate")>
                        <strong>{tr!("New certificate")}</strong>
                        <PemFacts pem=whole />
                    </div>
                </Show>
            </div>
            <Show when=move || completed.with(Option::is_some)>
                <p role="status">{tr!("The current intermediate certificates issued this certificate, so they are kept.")}</p>
            </Show>
            <Show when=move || !warnings.with(Vec::is_empty)>
                <div class="notice warning">
                    <Icon symbol=Symbol::Warning />
                    <div class="stack">
                        {warning}
                        <label class="check">
                            <input type="checkbox" prop:checked=is_confirmed on:change=confirm />
                            <span>{tr!("Replace it anyway")}</span>
                        </label>
                    </div>
                </div>
            </Show>
        </ChangeDialog>
    }
}

/// What clients would lose if `new` replaced `current`.
fn replacement_warnings(new: &str, current: &str) -> Vec<String> {
    let both = certificate::read(new).zip(certificate::read(current));
    let lost = both.map(|(new, old)| certificate::uncovered(&new.names, &old.names));
    let mut warnings = Vec::new();
    if let Some(names) = lost.filter(|lost| !lost.is_empty()).map(|lost| shown_all(&lost)) {
        warnings.push(say!("The new certificate does not cover {names}. Clients that request these domains will get a certificate error, unless another certificate covers them.", names));
    }
    if chain::lacks_issuer(new) {
        warnings.push(incomplete_chain().to_owned());
    }
    warnings
}
