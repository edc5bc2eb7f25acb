//! Profiles and persistence, which become settings of the virtual server and its pools.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::virtuals::security_module;
use super::{Objects, inherited};
use crate::Outcome;
use crate::address::merge;
use crate::context::{Context, Id};
use crate::directive::{Directive, is_in};
use crate::files::file_name;
use crate::note::{Converted, Note, no_equivalent, tuning, undefined};
use crate::policy::regex::{Regex, from_glob};
use crate::policy::{Cond, Edit, Expr, Field, Pattern, Side};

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

const OTHER_BUILT_IN: &str =
    "ftp ntlm ipother dns sip rtsp radiusLB diameter sctp smtps tftp xml html rewrite";
const CLIENT_SSL_BUILT_IN: &str =
    "clientssl clientssl-insecure-compatible clientssl-secure clientssl-quic *-default-clientssl";
/// The properties of profiles that change what clients or members see.
const BEHAVIOR: &str = "fallback-* encrypt-cookies basic-auth-realm proxy-type via-request via-response *-permitted \
    ssl-forward-proxy ssl-c3d allow-non-ssl proxy-ssl content-type-exclude selective";
const AS3_TUNING: &str = "*Chunking multiplexTransformations pipelineAction *Timeout *Size renegotiat* secureRenegotiation \
    *Dh* sessionTickets insertEmptyFragmentsEnabled retainCertificateEnabled authenticationFrequency authenticationDepth \
    authenticationInviteCA gzip* cpuSaver* allowHTTP10 preferMethod varyHeader keepAcceptEncoding serverHeaderValue truncatedRedirects";
const KNOWN_METHODS: &str = "CONNECT DELETE GET HEAD LOCK OPTIONS POST PROPFIND PUT TRACE UNLOCK";

/// What the profiles of a virtual server amount to.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) server: Value,
    pub(super) pool: Value,
    pub(super) is_http: bool,
    pub(super) is_fast: bool,
    pub(super) idle_ms: Option<u64>,
    pub(super) edits: Vec<(Id, Side, String, Edit)>,
    /// The URL that clients are sent to while their pool is down.
    pub(super) fallback: Option<(Id, String)>,
    /// The restrictions that are not converted.
    pub(super) restrictions: Vec<(Id, Note)>,
    /// The requests that are refused, and those that bypass a filter.
    pub(super) refused: Vec<(Id, Cond)>,
    pub(super) exclusions: Vec<(Id, &'static str, Cond)>,
    /// The line, server name and settings of each client SSL profile. The default one is first.
    pub(super) handshakes: Vec<(Id, Option<String>, Value)>,
}

pub(super) type Lines<'a> = BTreeMap<&'a str, &'a Directive>;

/// Removes a property, which now counts as converted. `None` if it is unset or off.
pub(super) fn take<'a>(
    cx: &mut Context<'_>,
    lines: &mut Lines<'a>,
    name: &str,
) -> Option<&'a Directive> {
    let line = lines.remove(name).inspect(|it| cx.mark_all(it, Outcome::Converted, None));
    line.filter(|it| !is_in("none disabled", it.arg(0)))
}

pub(super) fn is_built_in(name: &str) -> bool {
    KINDS.iter().any(|it| is_in(it.1, file_name(name)))
}

/// Reports a property of a profile that no setting was made from.
fn report_other(cx: &mut Context<'_>, kind: &str, line: &Directive) {
    let name = line.name();
    let is_off = match &line.block {
        Some(block) => block.is_empty(),
        None => is_in("none disabled preserve reverse", line.arg(0)),
    };
    // AS3's properties keep their own spelling if they have no counterpart.
    let is_unknown = name.contains(|c: char| c.is_ascii_uppercase())
        && is_in("http *-ssl http-compression", kind)
        && !is_in(AS3_TUNING, name);
    match (is_in(BEHAVIOR, name) || is_unknown) && !is_off {
        true => cx.mark_all(line, Outcome::Unconverted, Some(&no_equivalent(name))),
        false => cx.mark_all(line, Outcome::NotNeeded, Some(&tuning())),
    }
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
        if objects.find("security", line.name(), owner).is_ok() {
            cx.mark_all(line, Outcome::Converted, None);
            self.restrictions.push((line.id, security_module()));
            return Ok(());
        }
        let (lineage, root) = objects.lineage("profile", line.name(), owner);
        let guessed = KINDS.iter().find(|it| is_in(it.1, file_name(root))).map(|it| it.0);
        let other = is_in(OTHER_BUILT_IN, root).then_some(root);
        let kind = lineage.first().map(|it| it.arg(0)).or(guessed).or(other);
        let mut lines = inherited(cx, &lineage);
        if objects.find("profile", root, owner).is_err() && !is_in(CLIENT_SSL_BUILT_IN, root) {
            self.missing_root(cx, line, root, kind, &lines);
        }
        let kind = kind.ok_or_else(|| undefined(line.name()))?;
        cx.mark_all(line, Outcome::Converted, None);
        match kind {
            "tcp" | "udp" | "fastl4" => {
                self.is_fast |= kind == "fastl4";
                let seconds = take(cx, &mut lines, "idle-timeout")
                    .map(|it| it.arg(0).parse().unwrap_or(86_400));
                self.idle_ms = self.idle_ms.max(seconds.map(|it: u64| it.clamp(1, 86_400) * 1_000));
            }
            "http" | "fasthttp" => {
                self.http(cx, &mut lines);
                self.enforcement(cx, &lineage);
            }
            "http2" => self.server["http"]["http2"] = json!(true),
            "client-ssl" => self.client_ssl(cx, objects, line.id, &mut lines),
            "server-ssl" => self.server_ssl(cx, objects, line.id, &mut lines),
            "http-compression" => {
                self.compression(cx, &mut lines);
            }
            "web-acceleration" => self.cache(cx, line.id, &mut lines),
            "security" | "access" | "web-security" => {
                self.restrictions.push((line.id, security_module()));
            }
            "one-connect" | "websocket" | "analytics" | "request-log" | "statistics"
            | "httprouter" => {}
            other => {
                let why = no_equivalent(&format!("ltm profile {other}"));
                lineage.iter().for_each(|it| cx.mark_all(it, Outcome::Unconverted, Some(&why)));
                return Err(why);
            }
        }
        lines.into_values().for_each(|line| report_other(cx, kind, line));
        Ok(())
    }

    /// Reports a profile, or the one that it inherits from, that is not in the files.
    fn missing_root(
        &mut self,
        cx: &mut Context<'_>,
        line: &Directive,
        root: &str,
        kind: Option<&str>,
        lines: &Lines<'_>,
    ) {
        let may_be_tls = line.child("context").is_some_and(|it| it.arg(0) == "clientside")
            && !["tcp", "udp", "classification"].iter().any(|it| root.contains(it));
        if kind.map_or(may_be_tls, |it| it == "client-ssl") && !lines.contains_key("peer-cert-mode")
        {
            self.restrictions.push((line.id, note!("`{}` is not defined in these files, and may require client certificates. Import the file that defines it too.", root)));
        } else if !is_built_in(root)
            && kind.is_some_and(|it| is_in("http tcp *-ssl web-acceleration", it))
        {
            cx.unconverted(line.id, undefined(root));
        }
    }

    fn compression(&mut self, cx: &mut Context<'_>, lines: &mut Lines<'_>) {
        let types =
            take(cx, lines, "content-type-include").map(Directive::children).unwrap_or_default();
        let types: Vec<_> = types
            .iter()
            .flat_map(|it| {
                let (start, list) = it.name().split_once('(').unwrap_or(("", it.name()));
                list.trim_end_matches(')').split('|').map(move |end| format!("{start}{end}"))
            })
            .map(|it| if it.ends_with('/') { format!("{it}*") } else { it })
            .collect();
        self.exclude(cx, lines, "uri", "compression");
        self.server["http"]["filters"]["compression"] = json!({ "algorithms": ["gzip", "deflate"], "content_types": (!types.is_empty()).then_some(types) });
        crate::defaults::describe_compression(cx);
    }

    fn http(&mut self, cx: &mut Context<'_>, lines: &mut Lines<'_>) {
        self.is_http = true;
        self.fallback = take(cx, lines, "fallback-host").map(|it| (it.id, it.arg(0).to_owned()));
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
        if let Some(line) = take(cx, lines, "redirect-rewrite") {
            cx.differs(
                line.id,
                note!("Only redirects to the request's own host are rewritten.").visible(),
            );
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
        lines.remove("enforcement");
    }

    /// Applies a `web-acceleration` profile.
    fn cache(&mut self, cx: &mut Context<'_>, id: Id, lines: &mut Lines<'_>) {
        let ttl_s = take(cx, lines, "cache-max-age")
            .and_then(|it| it.arg(0).parse::<u32>().ok())
            .unwrap_or(3_600);
        self.server["http"]["filters"]["cache"] =
            json!({ "default_ttl": [{ "statuses": ["200"], "ttl_s": ttl_s }] });
        crate::defaults::describe_cache(cx, id);
        self.exclude(cx, lines, "cache-uri", "cache");
    }

    /// Limits a filter by the lists of URIs whose names start with `key`.
    fn exclude(
        &mut self,
        cx: &mut Context<'_>,
        lines: &mut Lines<'_>,
        key: &str,
        filter: &'static str,
    ) {
        let target = Expr::concat([Field::Path.into(), Field::QuerySuffix.into()]);
        for (suffix, is_included) in [("include", true), ("exclude", false)] {
            let Some(line) = take(cx, lines, &format!("{key}-{suffix}")) else { continue };
            let matches = line.children().iter().map(|it| {
                let text = it.name().replace("\\*", "*");
                let regex = Regex::from_pcre(&text, !is_included)
                    .or_else(|_| Regex::from_pcre(&from_glob(&text), false));
                regex.map_or_else(Cond::from, |it| target.matches_regex(&it.pattern))
            });
            self.exclusions.push((line.id, filter, Cond::any(matches).negated_if(is_included)));
        }
    }

    /// Applies the `enforcement` blocks of an HTTP profile, whose properties are inherited one by one.
    fn enforcement(&mut self, cx: &mut Context<'_>, lineage: &[&Directive]) {
        let blocks: Vec<_> = lineage.iter().flat_map(|it| it.all("enforcement")).collect();
        blocks.iter().for_each(|it| cx.mark_all(it, Outcome::Converted, None));
        let line = |name| blocks.iter().find_map(|it| it.child(name));
        let mut value = |name, default, (min, max)| match line(name) {
            Some(it) => cx.clamp(it.id, it.arg(0).parse().unwrap_or(default), min, max),
            None => default,
        };
        let fields = json!({ "header_max_count": value("max-header-count", 64, (8, 1_024)), "header_max_bytes": value("max-header-size", 32_768, (16_384, 1 << 20)) });
        merge(&mut self.server["http"], fields);
        if let Some(action) = line("unknown-method").filter(|it| it.arg(0) == "reject") {
            let mut known: Vec<_> = KNOWN_METHODS.split(' ').collect();
            for list in blocks.iter().rev().flat_map(|it| it.all("known-methods")) {
                let names = list.children().iter().map(Directive::name);
                match list.arg(0) {
                    "add" => known.extend(names),
                    "delete" => known.retain(|it| list.child(it).is_none()),
                    _ => known = names.collect(),
                }
            }
            let known = known.into_iter().map(|it| Pattern::Exact(it.to_owned())).collect();
            self.refused
                .push((action.id, Cond::matches(&Field::Method.into(), known, false).not()));
        }
    }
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
            let is_own =
                take(cx, &mut lines, "method").is_some_and(|it| is_in("hash passive", it.arg(0)));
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
            let rule = take(cx, &mut lines, "rule")
                .and_then(|it| objects.find("rule", it.arg(0), owner).ok());
            if let Some(persistence) = rule.and_then(|it| super::responses::session_cookie(cx, it))
            {
                return Ok(persistence);
            }
            return Err(
                if lineage.is_empty() && !is_in("hash universal dest-addr sip-info", other) {
                    undefined(line.name())
                } else {
                    no_equivalent(other)
                },
            );
        }
    };
    report_persistence(cx, lines);
    Ok(persistence)
}

/// The persistence group for the pool of a virtual server, if its profile has `match-across-services` or
/// `match-across-virtuals`.
pub(super) fn persistence_group(
    cx: &mut Context<'_>,
    objects: &Objects<'_>,
    owner: &Directive,
) -> Option<String> {
    let profile = owner.child("persist")?.children().first()?;
    let (lineage, _) = objects.lineage("persistence", profile.name(), owner);
    let is_enabled = |name| {
        lineage.iter().find_map(|it| it.child(name)).is_some_and(|it| it.arg(0) == "enabled")
    };
    let is_shared = is_enabled("match-across-services") || is_enabled("match-across-virtuals");
    is_shared.then(|| cx.resources.shared_name("match-across"))
}

fn report_persistence(cx: &mut Context<'_>, lines: Lines<'_>) {
    for (name, line) in lines {
        match name == "match-across-pools" && line.arg(0) == "enabled" {
            true => cx.differs(
                line.id,
                note!("A client stays with its server only if that is a member of the pool that the request goes to.")
                    .visible(),
            ),
            false if is_in("httponly secure", name) && line.arg(0) == "disabled" => {
                let why = note!("The cookie is always HttpOnly, and Secure over HTTPS.");
                cx.differs(line.id, why.visible().affects("response-header:set-cookie"));
            }
            false => cx.mark_all(line, Outcome::Converted, None),
        }
    }
}
