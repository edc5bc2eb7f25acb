//! Profiles and persistence, which become settings of the virtual server and its pools.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Objects, inherited};
use crate::Outcome;
use crate::address::{merge, push};
use crate::context::{Context, Id};
use crate::directive::{Directive, is_in};
use crate::files::file_name;
use crate::note::{Converted, no_equivalent, tuning, undefined};
use crate::policy::{Edit, Field, Side};
use crate::tls;

/// The kinds of profiles, and the names of built-in ones. A profile that is not in the files is guessed from its name.
const KINDS: [(&str, &str); 14] = [
    ("fastl4", "fastL4 *fastl4 *fastL4"),
    ("http-compression", "httpcompression *-compression"),
    ("web-acceleration", "webacceleration optimized-caching optimized-acceleration"),
    ("client-ssl", "clientssl* *clientssl *client-ssl"),
    ("server-ssl", "serverssl* *serverssl *server-ssl"),
    ("one-connect", "oneconnect"),
    ("websocket", "websocket"),
    ("http2", "http2"),
    ("security", "websecurity ASM_* access *accessProfile rba websso bot-defense*"),
    ("http", "http fasthttp http-transparent httprouter *-http"),
    ("tcp", "tcp tcp-* f5-tcp-* mptcp-* wom-tcp-*"),
    ("udp", "udp udp_*"),
    ("stream", "stream"),
    ("analytics", "analytics request-log stats tcp-analytics"),
];

/// What the profiles of a virtual server amount to.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) server: Value,
    pub(super) pool: Value,
    pub(super) is_http: bool,
    pub(super) is_fast: bool,
    pub(super) idle_ms: Option<u64>,
    pub(super) edits: Vec<(Id, Side, String, Edit)>,
    /// The lines that name a module which restricts access.
    pub(super) restrictions: Vec<Id>,
}

type Lines<'a> = BTreeMap<&'a str, &'a Directive>;

/// Removes a property, which now counts as converted. `None` if it is unset or off.
fn take<'a>(cx: &mut Context<'_>, lines: &mut Lines<'a>, name: &str) -> Option<&'a Directive> {
    let line = lines.remove(name).inspect(|it| cx.mark_all(it, Outcome::Converted, None));
    line.filter(|it| !is_in("none disabled", it.arg(0)))
}

impl Settings {
    /// Applies the profile that `line` names.
    pub(super) fn add<'a>(
        &mut self,
        cx: &mut Context<'_>,
        objects: &Objects<'a>,
        owner: &Directive,
        line: &'a Directive,
    ) -> Converted {
        let (lineage, root) = objects.lineage("profile", line.name(), owner);
        let guessed = KINDS.iter().find(|it| is_in(it.1, file_name(root))).map(|it| it.0);
        let kind = lineage
            .first()
            .map(|it| it.arg(0))
            .or(guessed)
            .ok_or_else(|| undefined(line.name()))?;
        let mut lines = inherited(cx, &lineage);
        cx.mark_all(line, Outcome::Converted, None);
        match kind {
            "tcp" | "udp" | "fastl4" => {
                self.is_fast |= kind == "fastl4";
                let seconds = take(cx, &mut lines, "idle-timeout")
                    .map(|it| it.arg(0).parse().unwrap_or(86_400));
                self.idle_ms = self.idle_ms.max(seconds.map(|it: u64| it.clamp(1, 86_400) * 1_000));
            }
            "http" | "fasthttp" => self.http(cx, &mut lines),
            "http2" => self.server["http"]["http2"] = json!(true),
            "client-ssl" => self.client_ssl(cx, line.id, &mut lines),
            "server-ssl" => self.server_ssl(cx, line.id, &mut lines),
            "http-compression" => {
                let types = take(cx, &mut lines, "content-type-include")
                    .map(Directive::children)
                    .unwrap_or_default();
                let types: Vec<_> = types
                    .iter()
                    .map(Directive::name)
                    .filter(|it| !it.contains('('))
                    .map(|it| if it.ends_with('/') { format!("{it}*") } else { it.to_owned() })
                    .collect();
                self.server["http"]["filters"]["compression"] = json!({ "algorithms": ["gzip", "deflate"], "content_types": (!types.is_empty()).then_some(types) });
                crate::defaults::describe_compression(cx);
            }
            "web-acceleration" => {
                let ttl_s = take(cx, &mut lines, "cache-max-age")
                    .and_then(|it| it.arg(0).parse::<u32>().ok())
                    .unwrap_or(3_600);
                self.server["http"]["filters"]["cache"] =
                    json!({ "default_ttl": [{ "statuses": ["200"], "ttl_s": ttl_s }] });
                crate::defaults::describe_cache(cx, line.id);
            }
            "security" | "access" | "web-security" => self.restrictions.push(line.id),
            "one-connect" | "websocket" | "analytics" | "request-log" | "statistics"
            | "httprouter" => {}
            other => {
                let why = no_equivalent(&format!("ltm profile {other}"));
                lineage.iter().for_each(|it| cx.mark_all(it, Outcome::Unconverted, Some(&why)));
                return Err(why);
            }
        }
        for (name, line) in lines {
            let is_behavior = is_in(
                "fallback-* encrypt-cookies basic-auth-realm explicit-proxy ssl-forward-proxy ssl-c3d allow-non-ssl proxy-ssl *-permitted",
                name,
            );
            match is_behavior && !is_in("none disabled", line.arg(0)) {
                true => cx.mark_all(line, Outcome::Unconverted, Some(&no_equivalent(name))),
                false => cx.mark_all(line, Outcome::NotNeeded, Some(&tuning())),
            }
        }
        Ok(())
    }

    fn http(&mut self, cx: &mut Context<'_>, lines: &mut Lines<'_>) {
        self.is_http = true;
        if let Some(line) = take(cx, lines, "header-erase") {
            self.edits.push((
                line.id,
                Side::Request,
                line.arg(0).trim_end_matches(':').to_owned(),
                Edit::Remove,
            ));
        }
        if let Some((line, (name, value))) =
            take(cx, lines, "header-insert").and_then(|it| Some((it, it.arg(0).split_once(':')?)))
        {
            self.edits.push((
                line.id,
                Side::Request,
                name.to_owned(),
                Edit::Add(value.trim().into()),
            ));
        }
        if let Some(line) = take(cx, lines, "insert-xforwarded-for") {
            self.edits.push((
                line.id,
                Side::Request,
                "X-Forwarded-For".to_owned(),
                Edit::Add(Field::Client.into()),
            ));
        }
        if take(cx, lines, "redirect-rewrite").is_some() {
            self.server["http"]["filters"]["url_mapping"] = json!({});
        }
        if let Some(hsts) = take(cx, lines, "hsts")
            .filter(|it| it.child("mode").is_some_and(|it| it.arg(0) == "enabled"))
        {
            let value = |name, default| hsts.child(name).map_or(default, |it| it.arg(0));
            let flags = [
                ("include-subdomains", "enabled", "; includeSubDomains"),
                ("preload", "disabled", "; preload"),
            ];
            let flags: String = flags
                .into_iter()
                .filter(|it| value(it.0, it.1) == "enabled")
                .map(|it| it.2)
                .collect();
            let text = format!("max-age={}{flags}", value("maximum-age", "16070400"));
            self.edits.push((
                hsts.id,
                Side::Response,
                "Strict-Transport-Security".to_owned(),
                Edit::Set(text.as_str().into()),
            ));
        }
        if let Some(limits) = take(cx, lines, "enforcement") {
            let value = |name| limits.child(name).and_then(|it| it.arg(0).parse::<u64>().ok());
            let fields = json!({ "header_max_count": value("max-header-count").map(|it| it.clamp(8, 1_024)), "header_max_bytes": value("max-header-size").map(|it| it.clamp(16_384, 1 << 20)) });
            merge(&mut self.server["http"], fields);
        }
    }

    fn client_ssl(&mut self, cx: &mut Context<'_>, id: Id, lines: &mut Lines<'_>) {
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
            let name = json!(certificate(cx, pair));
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
            let ca = ca.map(|it| cx.file_reference(file_name(it.arg(0))));
            settings["client_auth"] = json!({ "mode": mode, "ca_pem": ca, "crl_pem": take(cx, lines, "crl-file").map(|it| cx.file_reference(file_name(it.arg(0)))) });
        }
        merge(&mut self.server["tls"], tls::tidy(settings));
    }

    fn server_ssl(&mut self, cx: &mut Context<'_>, id: Id, lines: &mut Lines<'_>) {
        let mut settings = json!({ "server_name": take(cx, lines, "server-name").or(take(cx, lines, "authenticate-name")).map(|it| it.arg(0)) });
        merge(&mut settings, tls::tidy(versions_and_ciphers(cx, lines)));
        let ca = take(cx, lines, "ca-file");
        if take(cx, lines, "peer-cert-mode").is_some_and(|it| it.arg(0) == "require") {
            settings["ca_pem"] = json!(ca.map(|it| cx.file_reference(file_name(it.arg(0)))));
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
            settings["client_certificate"] = json!(certificate(cx, &pair));
        }
        self.pool["tls"] = settings;
    }
}

/// Adds the certificate of a block with `cert` and `key`. Their values are names of files, or PEM text from AS3.
fn certificate(cx: &mut Context<'_>, pair: &Directive) -> String {
    let value = |name, default| pair.child(name).map_or(default, |it| it.arg(0));
    let (chain, key) = (value("cert", "default.crt"), value("key", "default.key"));
    if chain.contains("-----BEGIN") {
        let spec = json!({ "chain_pem": format!("{}\n{}", chain.trim(), value("chain", "")), "private_key_pem": key });
        return cx.add_described("certificates", pair.name(), pair.id, "", spec);
    }
    if let Some(line) = pair.child("chain").filter(|it| !is_in("none", it.arg(0))) {
        cx.differs(line.id, note!("Append this chain to the certificate's file."));
    }
    tls::certificate(cx, pair.id, file_name(chain), Some(file_name(key)))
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

/// The persistence of the profile that `line` names.
pub(super) fn persistence<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    owner: &Directive,
    line: &'a Directive,
) -> Converted<Value> {
    let (lineage, root) = objects.lineage("persistence", line.name(), owner);
    let kind = lineage.first().map_or(root, |it| it.arg(0)).replace('_', "-");
    let mut lines = inherited(cx, &lineage);
    cx.mark_all(line, Outcome::Converted, None);
    let timeout_s = take(cx, &mut lines, "timeout")
        .map_or(180, |it| it.arg(0).parse::<u64>().unwrap_or(u64::MAX))
        .clamp(1, 30 * 86_400);
    let persistence = match kind.as_str() {
        "cookie" => {
            let name = take(cx, &mut lines, "cookie-name").map(|it| it.arg(0));
            cx.differs(
                line.id,
                note!("Existing sessions are balanced again once, at the cutover.")
                    .visible()
                    .affects("response-header:set-cookie"),
            );
            let is_own = take(cx, &mut lines, "method").is_some_and(|it| it.arg(0) == "hash");
            let parts = take(cx, &mut lines, "expiration")
                .into_iter()
                .flat_map(|it| it.arg(0).rsplit(':'))
                .zip([1, 60, 3_600, 86_400]);
            let ttl_s: u64 =
                parts.map(|(text, unit)| u64::from(text.parse::<u32>().unwrap_or(0)) * unit).sum();
            if is_own {
                json!({ "type": "application_cookie", "name": name })
            } else {
                json!({ "type": "cookie", "name": name, "ttl_s": (ttl_s > 0).then_some(ttl_s) })
            }
        }
        "source-addr" | "ssl" | "msrdp" => {
            if kind != "source-addr" {
                cx.differs(
                    line.id,
                    note!(
                        "TCP connections can persist only by the client's address, so that is used."
                    ),
                );
            }
            let mask = take(cx, &mut lines, "mask")
                .and_then(|it| crate::networks::network(&format!("0.0.0.0/{}", it.arg(0))).ok());
            json!({ "type": "source", "idle_timeout_s": timeout_s, "ipv4_prefix_bits": mask.map(|it| it.prefix_length()).filter(|it| *it < 32) })
        }
        other => {
            return Err(
                if lineage.is_empty() && !is_in("hash universal dest-addr sip-info", other) {
                    undefined(line.name())
                } else {
                    no_equivalent(other)
                },
            );
        }
    };
    for (name, line) in lines {
        match name.starts_with("match-across") && line.arg(0) == "enabled" {
            true => cx.differs(
                line.id,
                note!("Virtual servers share persistence only if they use the same pool.")
                    .visible(),
            ),
            false => cx.mark_all(line, Outcome::Converted, None),
        }
    }
    Ok(persistence)
}
