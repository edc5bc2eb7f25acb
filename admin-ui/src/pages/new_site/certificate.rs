//! The site's certificate: ordered with ACME, uploaded, or an existing one.

use ballast_model::Kind;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::parts::{checkbox, choice, error_unless};
use super::{ACME, Checks, INHERITED, NEW, SiteForm};
use crate::certificate::{self, chain, joined};
use crate::components::{Button, Icon, SelectField, Symbol, TextField, TextOrFiles};
use crate::editor::Editor;
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::pages::certificate::{PemFacts, incomplete_chain};
use crate::site::hosts::shown_all;
use crate::site::{Part, Source};

/// The certificate that is presented to clients.
#[component]
pub(super) fn CertificatePart(form: SiteForm, checks: Checks) -> impl IntoView {
    let live = Live::here();
    let accounts = Memo::new(move |_| live.index.with(|index| index.names(Kind::AcmeAccount)));
    // If the cluster has an ACME account, an automatic certificate is the default.
    Effect::new(move |had_account: Option<bool>| {
        let accounts = accounts.get();
        if !accounts.contains(&form.account.get_untracked()) {
            form.account.set(accounts.first().map_or(NEW, String::as_str).to_owned());
        }
        let is_untouched =
            form.certificate.get_untracked() == NEW && form.pem.with_untracked(String::is_empty);
        if !accounts.is_empty() && had_account != Some(true) && is_untouched {
            form.certificate.set(ACME.to_owned());
        }
        !accounts.is_empty()
    });
    let is_uploaded = Memo::new(move |_| form.certificate.with(|name| name == NEW));
    let is_acme = Memo::new(move |_| form.certificate.with(|name| name == ACME));
    let sources = vec![
        (ACME.to_owned(), tr!("Automatic (ACME)").to_owned()),
        (NEW.to_owned(), tr!("Upload or paste").to_owned()),
        (INHERITED.to_owned(), tr!("Use the virtual server's certificate").to_owned()),
    ];
    let error = error_unless(is_uploaded, checks.error(Part::Certificate));
    // Scoped accounts can't create ACME accounts.
    let (is_scoped, client) = (RwSignal::new(false), checks.session.client());
    spawn_local(async move {
        if client.account().await.is_ok_and(|account| !account.scope.is_empty()) {
            is_scoped.try_set(true);
        }
    });
    let account = move || {
        let choices: Vec<_> = accounts.get().into_iter().map(|it| (it.clone(), it)).collect();
        match choices.is_empty() {
            true if is_scoped.get() => {
                view! { <p class="fault" tabindex="-1">{tr!("No ACME account is shared with your team. Ask an administrator to create one with the label shared=true.")}</p> }.into_any()
            }
            true => view! { <NewAccount form checks /> }.into_any(),
            false => {
                view! { <SelectField label=tr!("ACME account") value=form.account choices /> }.into_any()
            }
        }
    };
    let covering = Memo::new(move |_| covering_certificate(checks).filter(|_| is_acme.get()));
    let suggestion = move || {
        let name = covering.get()?;
        let text = say!(
            "Certificate {name} already covers these domains. Select it above to avoid a new order.",
            name
        );
        Some(view! { <p class="small" role="status">{text}</p> })
    };
    view! {
        <section class="card stack" aria-labelledby="certificate-head">
            <h2 id="certificate-head">{tr!("Certificate")}</h2>
            {choice(tr!("Certificate"), Kind::Certificate, form.certificate, sources, error)}
            <Show when=move || is_acme.get()>
                {account}
                <p class="quiet small">{tr!("The cluster orders the certificate and renews it automatically. Unless the account uses DNS validation, the domains must already point to this cluster, and the CA must be able to reach port 80 (port 443 for tls-alpn-01).")}</p>
            </Show>
            <Show when=move || is_uploaded.get()>
                <TextOrFiles
                    label=tr!("Certificate and key")
                    value=form.pem
                    joined
                    hint=tr!("Paste PEM, or choose PEM or DER files. The certificate and key can be in one file or in separate files.")
                    placeholder="-----BEGIN CERTIFICATE-----"
                    error=checks.error(Part::Certificate)
                />
                <PemFacts pem=form.pem />
                <Show when=move || form.pem.with(|pem| chain::lacks_issuer(pem))>
                    <p class="notice warning" role="status">
                        <Icon symbol=Symbol::Warning />
                        {incomplete_chain()}
                    </p>
                </Show>
            </Show>
            {suggestion}
            {move || coverage_warning(checks)}
        </section>
    }
}

/// The fields of the cluster's first ACME account.
#[component]
fn NewAccount(form: SiteForm, checks: Checks) -> impl IntoView {
    let editor = Editor::here();
    view! {
        <div class="grid">
            <TextField
                label=tr!("ACME directory URL")
                value=form.directory_url
                hint=tr!("The default is Let's Encrypt.")
                error=checks.error(Part::Directory)
            />
            <TextField
                label=tr!("Contact email")
                value=form.email
                kind="email"
                autocomplete="email"
                hint=tr!("Optional.")
                error=checks.error(Part::Email)
            />
        </div>
        {checkbox(tr!("I accept the terms of service of this certificate authority (CA)"), form.terms_agreed, checks.error(Part::Terms))}
        <div class="button-row start">
            <Button text=tr!("Set up an account with more options…") press=move || editor.create(Kind::AcmeAccount) />
        </div>
    }
}

/// Names the site's domains that the chosen certificate does not cover.
fn coverage_warning(checks: Checks) -> Option<AnyView> {
    let missing = checks.site.with(|site| {
        let names = match &site.certificate {
            Source::Existing(name) => checks.hosts.with(|it| it.certificates.get(name).cloned())?,
            Source::Pem(pem) => certificate::read(pem)?.names,
            Source::Acme(_) | Source::AcmeWithNewAccount { .. } | Source::Inherited => return None,
        };
        Some(shown_all(&certificate::uncovered(&names, &site.domains)))
    });
    let missing = missing.filter(|missing| !missing.is_empty())?;
    let text = say!("This certificate does not cover {missing}.", missing);
    Some(
        view! { <p class="notice warning" role="status"><Icon symbol=Symbol::Warning />{text}</p> }
            .into_any(),
    )
}

/// An existing, valid certificate that covers all of the site's domains.
fn covering_certificate(checks: Checks) -> Option<String> {
    let (site, hosts, now_ms) = (checks.site.read(), checks.hosts.read(), checks.live.now_ms.get());
    let found = hosts.validities.iter().find(|(_, validity)| {
        validity.facts.as_ref().is_some_and(|facts| {
            now_ms < facts.not_after_ms
                && certificate::uncovered(&facts.names, &site.domains).is_empty()
        })
    });
    found.filter(|_| !site.domains.is_empty()).map(|(name, _)| name.clone())
}
