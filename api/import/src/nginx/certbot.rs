//! Certificates that Certbot renews. It needs nginx for that, so Ballast takes the renewal over.

use ballast_model::spec::site::ANY_DOMAIN;
use serde_json::{Value, json};

use super::Scope;
use crate::context::{Context, has_marker};

const DIRECTORY_URL: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// The `acme` field of a site with these domains, if its certificate comes from Certbot.
pub(super) fn renewal(
    cx: &mut Context<'_>,
    scope: &Scope<'_>,
    domains: &[String],
) -> Option<Value> {
    let line = scope
        .list(&["ssl_certificate"])
        .into_iter()
        .find(|it| it.arg(0).contains("letsencrypt/live/"))?;
    let is_public = |name: &String| {
        let is_name = name.contains('.') && name.parse::<std::net::IpAddr>().is_err();
        (is_name || has_marker(name)) && !name.starts_with('*')
    };
    let mut names = domains.iter().filter(|it| *it != ANY_DOMAIN).peekable();
    // One name that fails validation would block the others, and a wildcard needs the DNS challenge.
    if names.peek().is_none()
        || !names.all(is_public)
        || !crate::x509::covers(cx, line.arg(0), domains)
    {
        let why = note!(
            "The certificate is a copy, and expires unless you act. Order it with ACME, or run `ballastctl apply` from a deploy hook of Certbot (docs/migration.md#certbot)."
        );
        cx.unconverted(line.id, why.visible());
        return None;
    }
    let why = note!(
        "Ballast takes over from Certbot: it accepts the terms of Let's Encrypt and orders a certificate through port 80. This copy serves until then; remove it afterward."
    );
    cx.differs(line.id, why);
    let account = json!({ "directory_url": DIRECTORY_URL, "terms_of_service_agreed": true });
    Some(
        json!({ "account": cx.add_described("acme_accounts", "letsencrypt", line.id, "", account) }),
    )
}
