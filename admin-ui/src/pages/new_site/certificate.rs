//! The site's certificate: ordered with ACME, uploaded, or an existing one.

use ballast_model::Kind;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::parts::{checkbox, choice, error_unless};
use super::{ACME, Checks, NEW, SiteForm};
use crate::certificate::{self, chain, joined};
use crate::components::{Button, Icon, SelectField, Symbol, TextField, TextOrFiles};
use crate::editor::Editor;
use crate::i18n::{say, words};
use crate::live::Live;
use crate::pages::certificate::{PemFacts, incomplete_chain};
use crate::site::hosts::shown_all;
use crate::site::{Part, Source};

words! {
    /// Labels and hints.
    Words {
        account: "ACME account", "ACME 账户";
        acme: "Automatic (ACME)", "自动申请（ACME）";
        acme_hint: "The cluster orders the certificate and renews it automatically. Unless the account uses DNS validation, the domains must already point to this cluster, and the CA must be able to reach port 80 (port 443 for tls-alpn-01).", "集群会自动申请并续期证书。除非账户使用 DNS 验证，否则域名必须已解析到此集群，且 CA 能够访问 80 端口（tls-alpn-01 为 443 端口）。";
        advanced: "Set up an account with more options…", "使用更多选项创建账户…";
        directory: "ACME directory URL", "ACME 目录 URL";
        directory_hint: "The default is Let's Encrypt.", "默认为 Let's Encrypt。";
        email: "Contact email", "联系邮箱";
        email_hint: "Optional.", "可选。";
        no_account: "No ACME account is shared with your team. Ask an administrator to create one with the label shared=true.", "没有与您的团队共享的 ACME 账户。请联系管理员创建一个带有 shared=true 标签的账户。";
        pem: "Certificate and key", "证书和私钥";
        pem_hint: "Paste PEM, or choose PEM or DER files. The certificate and key can be in one file or in separate files.", "粘贴 PEM，或选择 PEM、DER 文件。证书和私钥可以在同一个文件中，也可以分开。";
        terms: "I accept the terms of service of this certificate authority (CA)", "我接受该证书颁发机构（CA）的服务条款";
        title: "Certificate", "证书";
        upload: "Upload or paste", "上传或粘贴";
    }
}

/// The certificate that is presented to clients.
#[component]
pub(super) fn CertificatePart(form: SiteForm, checks: Checks) -> impl IntoView {
    let (words, live) = (Words::chosen(), Live::here());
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
    let sources =
        vec![(ACME.to_owned(), words.acme.to_owned()), (NEW.to_owned(), words.upload.to_owned())];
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
                view! { <p class="fault" tabindex="-1">{words.no_account}</p> }.into_any()
            }
            true => view! { <NewAccount form checks /> }.into_any(),
            false => {
                view! { <SelectField label=words.account value=form.account choices /> }.into_any()
            }
        }
    };
    let covering = Memo::new(move |_| covering_certificate(checks).filter(|_| is_acme.get()));
    let suggestion = move || {
        let name = covering.get()?;
        let text = say!(
            "Certificate {name} already covers these domains. Select it above to avoid a new order.",
            "证书 {name} 已包含这些域名。在上方选择它即可，无需重新申请。"
        );
        Some(view! { <p class="small" role="status">{text}</p> })
    };
    view! {
        <section class="card stack" aria-labelledby="certificate-head">
            <h2 id="certificate-head">{words.title}</h2>
            {choice(words.title, Kind::Certificate, form.certificate, sources, error)}
            <Show when=move || is_acme.get()>
                {account}
                <p class="quiet small">{words.acme_hint}</p>
            </Show>
            <Show when=move || is_uploaded.get()>
                <TextOrFiles
                    label=words.pem
                    value=form.pem
                    joined
                    hint=words.pem_hint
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
    let (words, editor) = (Words::chosen(), Editor::here());
    view! {
        <div class="grid">
            <TextField
                label=words.directory
                value=form.directory_url
                hint=words.directory_hint
                error=checks.error(Part::Directory)
            />
            <TextField
                label=words.email
                value=form.email
                kind="email"
                autocomplete="email"
                hint=words.email_hint
                error=checks.error(Part::Email)
            />
        </div>
        {checkbox(words.terms, form.terms_agreed, checks.error(Part::Terms))}
        <div class="button-row start">
            <Button text=words.advanced press=move || editor.create(Kind::AcmeAccount) />
        </div>
    }
}

/// Names the site's domains that the chosen certificate does not cover.
fn coverage_warning(checks: Checks) -> Option<AnyView> {
    let missing = checks.site.with(|site| {
        let names = match &site.certificate {
            Source::Existing(name) => checks.hosts.with(|it| it.certificates.get(name).cloned())?,
            Source::Pem(pem) => certificate::read(pem)?.names,
            Source::Acme(_) | Source::AcmeWithNewAccount { .. } => return None,
        };
        Some(shown_all(&certificate::uncovered(&names, &site.domains)))
    });
    let missing = missing.filter(|missing| !missing.is_empty())?;
    let text = say!("This certificate does not cover {missing}.", "该证书不包含 {missing}。");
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
