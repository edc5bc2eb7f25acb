//! TLS towards clients and towards upstreams.

use serde_json::{Value, json};

use super::listen::Server;
use super::{Scope, certbot};
use crate::address::merge;
use crate::context::{Context, Id};
use crate::tls;

/// The TLS settings of a virtual server, which its default server decides. Client certificates belong to the sites.
pub(super) fn of_port(cx: &mut Context<'_>, default: &Server<'_>) -> Value {
    let mut settings = of_server(cx, &default.scope);
    settings["client_auth"] = Value::Null;
    tls::tidy(settings)
}

/// The TLS fields of the site that has these servers.
pub(super) fn of_site(
    cx: &mut Context<'_>,
    servers: &[&Server<'_>],
    default: &Server<'_>,
    domains: &[String],
) -> Value {
    let (mut site, mut names) = (json!({}), Vec::new());
    for (i, server) in servers.iter().rev().enumerate() {
        let client_auth = of_server(cx, &server.scope)["client_auth"].clone();
        if i == 0 {
            site["client_auth"] = client_auth;
        } else if client_auth != site["client_auth"] {
            site["enabled"] = json!(false);
            cx.denied(server.block.id, note!("Client certificates cannot be set up for these server names alone, so the default site is disabled."));
        }
        // Without a certificate, the handshake fails.
        if server.scope.enabled(cx, "ssl_reject_handshake").is_some() {
            continue;
        }
        let scope = if server.scope.peek("ssl_certificate").is_some() {
            &server.scope
        } else {
            &default.scope
        };
        let own = certificates(cx, scope);
        let own = if own.is_empty() { vec![missing_certificate(cx, server.block.id)] } else { own };
        names.extend(own.into_iter().filter(|it| !names.contains(it)).collect::<Vec<_>>());
        merge(&mut site, json!({ "acme": certbot::renewal(cx, scope, domains) }));
    }
    site["certificates"] = json!((!names.is_empty()).then_some(names));
    site
}

pub(super) fn missing_certificate(cx: &mut Context<'_>, id: Id) -> String {
    cx.unconverted(id, note!("It uses TLS, but has no `ssl_certificate`. The result refers to certificate.pem in its place."));
    tls::certificate(cx, id, "certificate.pem", None)
}

pub(super) fn certificates(cx: &mut Context<'_>, scope: &Scope<'_>) -> Vec<String> {
    let keys = scope.list(&["ssl_certificate_key"]);
    let mut names = Vec::new();
    for (i, line) in scope.list(&["ssl_certificate"]).into_iter().enumerate() {
        if line.arg(0).contains('$') {
            cx.unconverted(line.id, note!("Certificates cannot be selected by a variable. Add each one, and Ballast selects by server name."));
            continue;
        }
        let key = keys.get(i).inspect(|it| cx.converted(it.id)).map(|it| it.arg(0));
        let name = tls::certificate(cx, line.id, line.arg(0), key);
        if let Some(stapling) = scope.enabled(cx, "ssl_stapling") {
            if !crate::x509::has_ocsp_responder(cx, line.arg(0)) {
                cx.differs(stapling.id, note!("The certificate is missing or names no OCSP responder, so `ocsp_fetch` stays off."));
            } else if let Some(spec) = cx.resources.spec("certificates", &name) {
                spec["ocsp_fetch"] = json!(true);
            }
        }
        cx.converted(line.id);
        names.push(name);
    }
    names
}

fn protocols(cx: &mut Context<'_>, scope: &Scope<'_>, keyword: &str, settings: &mut Value) {
    if let Some(line) = scope.peek(keyword) {
        let versions = line.args().iter().map(|it| tls::version(it));
        tls::versions(
            cx,
            line.id,
            (versions.clone().min().unwrap_or(2), versions.max().unwrap_or(3)),
            settings,
        );
    }
}

pub(super) fn of_server(cx: &mut Context<'_>, scope: &Scope<'_>) -> Value {
    let mut settings = json!({});
    protocols(cx, scope, "ssl_protocols", &mut settings);
    if let Some(line) = scope.peek("ssl_ciphers") {
        tls::ciphers(cx, line.id, line.arg(0), false, &mut settings);
    }
    if let Some(line) = scope.peek("ssl_ecdh_curve") {
        tls::curves(cx, line.id, line.arg(0), &mut settings);
    }
    if let Some(line) = scope.enabled(cx, "ssl_verify_client") {
        let mode = match line.arg(0) {
            "optional" => "optional",
            "optional_no_ca" => "optional_unverified",
            _ => "required",
        };
        let mut file = |name| scope.take(cx, name).map(|it| cx.file_reference(it.arg(0)));
        let ca = file("ssl_client_certificate").or_else(|| file("ssl_trusted_certificate"));
        settings["client_auth"] = json!({ "mode": mode, "ca_pem": ca, "crl_pem": file("ssl_crl"), "identity_headers": false });
        let why =
            note!("Every CA in the file is trusted, with any number of intermediate CAs below it.");
        cx.differs(scope.peek("ssl_verify_depth").unwrap_or(line).id, why.visible());
        if mode == "required" {
            cx.differs(
                line.id,
                note!("Without a valid client certificate, the handshake fails. In `http`, nginx responds with 400.")
                    .visible()
                    .affects("handshake"),
            );
        }
    }
    tls::tidy(settings)
}

/// The `tls` settings of a pool whose upstream has the name `host`.
pub(super) fn of_pool(cx: &mut Context<'_>, scope: &Scope<'_>, host: &str) -> Value {
    let mut settings = json!({});
    protocols(cx, scope, "proxy_ssl_protocols", &mut settings);
    let verifies = scope.enabled(cx, "proxy_ssl_verify").is_some();
    if verifies {
        settings["ca_pem"] = json!(
            scope
                .take(cx, "proxy_ssl_trusted_certificate")
                .filter(|it| !tls::is_system_bundle(it.arg(0)))
                .map(|it| cx.file_reference(it.arg(0)))
        );
    } else {
        settings["verify"] = json!(false);
    }
    if scope.enabled(cx, "proxy_ssl_server_name").is_some() || verifies {
        match scope.take(cx, "proxy_ssl_name").map_or(host, |it| it.arg(0)) {
            "$proxy_host" => settings["server_name"] = json!(host),
            name if name.contains('$') => settings["server_name_from_host"] = json!(true),
            name => settings["server_name"] = json!(name),
        }
    }
    if let Some(line) = scope.take(cx, "proxy_ssl_certificate") {
        let key = scope.take(cx, "proxy_ssl_certificate_key").map(|it| it.arg(0));
        settings["client_certificate"] = json!(tls::certificate(cx, line.id, line.arg(0), key));
    }
    settings
}
