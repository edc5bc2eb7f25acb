//! Client and server SSL profiles.

use serde_json::{Value, json};

use super::profiles::{Lines, Settings, take};
use super::{Objects, filestore};
use crate::address::{merge, push};
use crate::context::{Context, Id};
use crate::directive::{Directive, is_in};
use crate::policy::{Expr, Field};
use crate::tls;

impl Settings {
    pub(super) fn client_ssl(
        &mut self,
        cx: &mut Context<'_>,
        objects: &Objects<'_>,
        id: Id,
        lines: &mut Lines<'_>,
    ) {
        if lines
            .remove("mode")
            .inspect(|it| cx.converted(it.id))
            .is_some_and(|it| it.arg(0) == "disabled")
        {
            return;
        }
        let server_name = take(cx, lines, "server-name").map(|it| it.arg(0).to_ascii_lowercase());
        let own = Directive {
            id,
            words: Vec::new(),
            block: Some(
                ["cert", "key", "chain"]
                    .iter()
                    .filter_map(|it| take(cx, lines, it).cloned())
                    .collect(),
            ),
        };
        let pairs = take(cx, lines, "cert-key-chain")
            .map_or(std::slice::from_ref(&own), Directive::children);
        let is_default = take(cx, lines, "sni-default").is_some_and(|it| it.arg(0) == "true");
        for pair in pairs.iter().filter(|it| it.child("usage").is_none_or(|it| it.arg(0) != "CA")) {
            let name = json!(certificate(
                cx,
                objects,
                pair,
                server_name.as_deref().filter(|_| !is_default)
            ));
            let list = &mut self.server["certificates"];
            if list.as_array().is_none_or(|it| !it.contains(&name)) {
                push(list, name);
                list.as_array_mut()
                    .filter(|_| is_default)
                    .into_iter()
                    .for_each(|it| it.rotate_right(1));
            }
        }
        let mut settings = versions_and_ciphers(cx, lines);
        let ca = take(cx, lines, "ca-file");
        if let Some(line) = take(cx, lines, "peer-cert-mode").filter(|it| it.arg(0) != "ignore") {
            let mode = if line.arg(0) == "require" { "required" } else { "optional_unverified" };
            let ca = ca.map(|it| filestore::reference(cx, objects, it));
            for check in
                ["crl", "ocsp"].into_iter().filter_map(|it| take(cx, lines, it)).collect::<Vec<_>>()
            {
                self.restrictions.push((check.id, note!("Ballast checks client certificates only against a CRL file. Set `tls.client_auth.crl_pem`.")));
            }
            settings["client_auth"] = json!({ "mode": mode, "identity_headers": false, "ca_pem": ca, "crl_pem": take(cx, lines, "crl-file").map(|it| filestore::reference(cx, objects, it)) });
        }
        if let Some(line) = take(cx, lines, "sni-require").filter(|it| it.arg(0) == "true") {
            self.server["tls"]["unknown_name"] = json!("refuse");
            self.refused.push((line.id, Expr::from(Field::Sni).is_set().not()));
        }
        let at = if is_default { 0 } else { self.handshakes.len() };
        self.handshakes.insert(at, (id, server_name, tls::tidy(settings)));
    }

    /// Combines the client SSL profiles. One that has a server name applies only to that name.
    pub(super) fn finish_tls(&mut self, cx: &mut Context<'_>) {
        let mut handshakes = std::mem::take(&mut self.handshakes).into_iter();
        let Some((.., first)) = handshakes.next() else { return };
        let tls = &mut self.server["tls"];
        merge(tls, first.clone());
        for (id, name, settings) in handshakes.filter(|it| it.2 != first) {
            if let Some(name) = name {
                let settings = if settings.is_null() { json!({}) } else { settings };
                push(&mut tls["by_name"], json!({ "server_names": [name], "tls": settings }));
                continue;
            }
            if tls["client_auth"]["mode"] != "required" && settings["client_auth"].is_object() {
                tls["client_auth"] = settings["client_auth"].clone();
            }
            cx.differs(id, note!("This profile has no `server-name`, so its names share the settings of the default profile. If either requires client certificates, all names do.").visible());
        }
    }

    pub(super) fn server_ssl(
        &mut self,
        cx: &mut Context<'_>,
        objects: &Objects<'_>,
        id: Id,
        lines: &mut Lines<'_>,
    ) {
        let [sent, verified] = ["server-name", "authenticate-name"].map(|it| take(cx, lines, it));
        if let Some((line, name)) = sent.zip(verified).filter(|(a, b)| a.arg(0) != b.arg(0)) {
            cx.differs(
                line.id,
                note!("The name that is verified, `{}`, is also sent as SNI.", name.arg(0)),
            );
        }
        take(cx, lines, "crl-file")
            .inspect(|it| cx.unconverted(it.id, crate::note::no_equivalent(it.name())));
        let mut settings = json!({ "server_name": verified.or(sent).map(|it| it.arg(0)) });
        merge(&mut settings, tls::tidy(versions_and_ciphers(cx, lines)));
        let ca = take(cx, lines, "ca-file");
        if take(cx, lines, "peer-cert-mode").is_some_and(|it| it.arg(0) == "require") {
            settings["ca_pem"] = json!(ca.map(|it| filestore::reference(cx, objects, it)));
            settings["verify_name"] =
                json!((settings["server_name"].is_null() && ca.is_some()).then_some(false));
        } else {
            settings["verify"] = json!(false);
        }
        let pair = Directive {
            id,
            words: Vec::new(),
            block: Some(
                ["cert", "key"].iter().filter_map(|it| take(cx, lines, it).cloned()).collect(),
            ),
        };
        if pair.child("cert").is_some() {
            settings["client_certificate"] = json!(certificate(cx, objects, &pair, None));
        }
        self.pool["tls"] = settings;
    }
}

/// Adds the certificate of a block with `cert` and `key`. Their values are names of files, or PEM text from AS3.
fn certificate(
    cx: &mut Context<'_>,
    objects: &Objects<'_>,
    pair: &Directive,
    server_name: Option<&str>,
) -> String {
    let names = server_name.map(|it| [it]);
    let value = |name, default| pair.child(name).map_or(default, |it| it.arg(0));
    let (chain, key) = (value("cert", "default.crt"), value("key", "default.key"));
    if key.contains("ENCRYPTED") || pair.child("passphrase").is_some_and(|it| it.arg(0) != "none") {
        cx.unconverted(
            pair.id,
            note!(
                "The private key is encrypted. Decrypt it with `openssl pkey`, and use the result."
            ),
        );
    }
    if chain.contains("-----BEGIN") {
        let spec = json!({ "chain_pem": format!("{}\n{}", chain.trim(), value("chain", "")), "private_key_pem": key, "server_names": names });
        cx.differs(pair.id, note!("The private key is written into the result. Move it to a file before you share the result."));
        return cx.add_described("certificates", pair.name(), pair.id, "", spec);
    }
    if let Some(line) = pair.child("chain").filter(|it| !is_in("none", it.arg(0))) {
        cx.differs(line.id, note!("Append this chain to the certificate's file."));
    }
    let [chain_pem, key_pem] = [("cert", chain), ("key", key)].map(|(key, name)| {
        let line =
            Directive { id: pair.id, words: vec![key.to_owned(), name.to_owned()], block: None };
        filestore::reference(cx, objects, &line)
    });
    let spec = json!({ "chain_pem": chain_pem, "private_key_pem": key_pem, "server_names": names });
    cx.add_described("certificates", crate::files::stem(chain), pair.id, "", spec)
}

fn versions_and_ciphers(cx: &mut Context<'_>, lines: &mut Lines<'_>) -> Value {
    let mut settings = json!({});
    if let Some(line) = take(cx, lines, "ciphers") {
        tls::ciphers(cx, line.id, line.arg(0), false, &mut settings);
    }
    if let Some(line) = take(cx, lines, "options") {
        let has = |name| line.child(name).is_some();
        let min = if has("no-tlsv1.2") {
            3
        } else if has("no-tlsv1") && has("no-tlsv1.1") {
            2
        } else {
            0
        };
        tls::versions(
            cx,
            line.id,
            (min, if has("no-tlsv1.3") && min < 3 { 2 } else { 3 }),
            &mut settings,
        );
    }
    settings
}
