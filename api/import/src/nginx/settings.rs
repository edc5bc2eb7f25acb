//! Settings that blocks inherit: limits, timeouts and filters.

use serde_json::{Map, Value, json};

use super::listen::Server;
use super::location::Pass;
use super::{Scope, files, waf};
use crate::address::{merge, push};
use crate::context::Context;
use crate::directive::is_in;
use crate::networks::network;
use crate::note::Note;
use crate::policy::{Cond, Rules, Step};
use crate::units::size;

/// Stands for `client_max_body_size 0` where an outer block sets a limit.
const UNLIMITED_BYTES: u64 = 1 << 40;
/// The limit of `http.buffering.request_max_bytes`.
const BUFFER_MAX_BYTES: u64 = 64 << 20;

pub(super) fn describe_defaults(cx: &mut Context<'_>) {
    crate::defaults::describe_common(cx);
    let has = |name: &str| {
        cx.records.iter().any(|it| it.text.split([' ', ';', '(']).next() == Some(name))
    };
    let proxies = has("proxy_pass") || cx.resources.mention("sites", "\"pool\"");
    let rare_unless = |matters: bool, note: Note| if matters { note } else { note.rare() };
    let notes = [
        rare_unless(proxies, note!("Ballast passes the member's Server and Date headers on, and adds no Server header of its own.").visible().affects("response-header:server")),
        rare_unless(proxies, note!("Where the original sets none, Ballast's timeouts apply: 3 seconds to connect to a member, 10 seconds for the request headers, and 1 hour for an idle WebSocket.")),
        rare_unless(has("error_page"), note!("An error page gets the response headers of the request's location, and not those of its own. It keeps the headers of an intercepted response.").visible()),
        rare_unless(has("internal"), note!("X-Accel-Redirect works only for `internal` prefix locations that serve files. Other X-Accel-* headers have no effect, and reach the client.").visible()),
        rare_unless(has("if") && has("try_files"), note!("An `if` that only sets variables does not turn off `try_files` or the settings of an earlier `if`, as it does in nginx.").visible()),
        note!("Request headers with underscores in their names reach the members, unless they could be mistaken for one that a rule sets.").rare().affects("request-header:*_*"),
        note!("Members are reached with HTTP/1.1 and keep-alive. Bodies are streamed, unless you set `http.buffering`.").rare(),
        note!("WebSockets work in every location.").visible().rare().affects("upgrade"),
        note!("Redirects to a path have a relative Location header.").visible().rare(),
        note!("In a regular expression, `$` does not match before a line feed (`%0A`) at the end of a path.").visible().rare(),
        note!("Request headers can be longer than nginx's 8 KiB. To limit them, set `http.header_max_bytes`.").rare(),
        note!("`proxy_redirect` becomes `url_mapping`, which also maps Content-Location and WebDAV's Destination. Remove it for a WebDAV server that checks the host.").visible().rare(),
        note!("TRACE requests reach the members, a path with a backslash gets 400, and chunked request bodies stay chunked.").visible().rare(),
        note!("Members get the path as the client encoded it, even if `proxy_pass` has a path.").visible().rare(),
    ];
    cx.defaults.extend(notes);
    if !cx.node.directories.is_empty() {
        let why = note!(
            "Static files have Ballast's media types and ETags. Dotfiles and PHP source are never sent. A directory without an index counts as a missing file, and does not get 403. Methods other than GET and HEAD get 405 for a file or directory, and 404 for a missing one."
        );
        cx.defaults.push(why.visible().affects("static-files"));
        let is_elsewhere = cx.node.directories.iter().any(|it| cx.files.source.list(it).is_none());
        let why = note!(
            "Symbolic links that leave the root are not followed, unless `symlink_targets` lists their targets (docs/static-files.md#symbolic-links-out-of-the-root)."
        );
        cx.defaults.push(rare_unless(is_elsewhere, why.visible()));
    }
}

/// The settings of a virtual server, which its default server decides.
pub(super) fn of_listener(
    cx: &mut Context<'_>,
    default: &Server<'_>,
    servers: &[&Server<'_>],
    has_proxy_protocol: bool,
    spec: &mut Value,
) {
    const SHARED: [&str; 4] = [
        "client_header_timeout",
        "keepalive_timeout",
        "large_client_header_buffers",
        "underscores_in_headers",
    ];
    let scope = &default.scope;
    let mut http = crate::defaults::http();
    merge(
        &mut http,
        json!({
            "header_timeout_ms": scope.timeout_ms(cx, "client_header_timeout"),
            "body_idle_timeout_ms": 60_000, "buffering": buffering(servers),
        }),
    );
    match scope.take(cx, "keepalive_timeout").map(|it| it.arg(0)) {
        Some("0") => http["keep_alive"] = json!(false),
        _ => {
            http["keep_alive_timeout_ms"] =
                json!(scope.timeout_ms(cx, "keepalive_timeout").unwrap_or(75_000));
        }
    }
    let buffers = scope.take(cx, "large_client_header_buffers");
    let total = buffers.and_then(|it| size(it.arg(1)).ok()?.checked_mul(it.arg(0).parse().ok()?));
    http["header_max_bytes"] = json!(total.filter(|it| *it > 65_536).map(|it| it.min(1 << 20)));
    spec["http"] = http;
    real_ip(
        cx,
        servers
            .iter()
            .map(|it| &it.scope)
            .find(|it| it.peek("set_real_ip_from").is_some())
            .unwrap_or(scope),
        has_proxy_protocol,
        spec,
    );
    for server in servers {
        if let Some(line) = server.scope.enabled(cx, "underscores_in_headers") {
            cx.differs(
                line.id,
                note!("`$http_a_b` stands only for the header A-B, and not for A_B.").visible(),
            );
        }
        for line in SHARED.iter().flat_map(|it| server.scope.list(&[it])) {
            if scope.list(&[line.name()]).iter().all(|it| it.words != line.words) {
                cx.differs(line.id, note!("`{}` applies to a whole virtual server, so all servers on this port share one value.", line.name()));
            }
            cx.converted(line.id);
        }
    }
}

/// FastCGI and uwsgi need the length of a body, so a chunked upload has to fit in the buffer.
fn buffering(servers: &[&Server<'_>]) -> Option<Value> {
    let limits = servers.iter().flat_map(|server| {
        let mut lines = server.block.descendants();
        let needs_length = lines.iter().any(|it| is_in("fastcgi_pass uwsgi_pass", it.name()));
        lines.extend(server.scope.peek("client_max_body_size"));
        lines.into_iter().filter(move |it| needs_length && it.name() == "client_max_body_size")
    });
    let limits = limits
        .filter_map(|it| size(it.arg(0)).ok())
        .map(|it| if it == 0 { UNLIMITED_BYTES } else { it });
    let bytes = limits.max().filter(|it| *it > 1 << 20)?.min(BUFFER_MAX_BYTES);
    Some(
        json!({ "request_max_bytes": bytes, "connection_max_bytes": (bytes > 4 << 20).then_some(bytes) }),
    )
}

/// The proxies whose word on the client's address counts.
pub(super) fn real_ip(
    cx: &mut Context<'_>,
    scope: &Scope<'_>,
    has_proxy_protocol: bool,
    spec: &mut Value,
) {
    let lines = scope.list(&["set_real_ip_from"]);
    let mut trusted: Vec<_> = lines
        .iter()
        .filter_map(|it| cx.settle(it.id, network(it.arg(0))))
        .map(|it| it.to_string())
        .collect();
    trusted.sort();
    trusted.dedup();
    let header = scope.take(cx, "real_ip_header");
    scope.take(cx, "real_ip_recursive");
    if has_proxy_protocol {
        let sources = if trusted.is_empty() {
            vec!["0.0.0.0/0".to_owned(), "::/0".to_owned()]
        } else {
            trusted
        };
        spec["accept_proxy_protocol"] = json!({ "trusted_sources": sources });
        if header.is_none_or(|it| it.arg(0) != "proxy_protocol") {
            let why = note!(
                "The client's address is taken from the PROXY protocol. Without `real_ip_header proxy_protocol`, nginx uses that of the connection."
            );
            for line in scope.own("listen").filter(|it| it.has("proxy_protocol")) {
                cx.differs(line.id, why.clone().visible());
            }
        }
        for line in lines {
            cx.differs(
                line.id,
                note!(
                    "Only these addresses can connect, because the port expects the PROXY protocol."
                )
                .visible(),
            );
        }
    } else if !lines.is_empty()
        && !spec["http"].is_null()
        && header.is_none_or(|it| it.arg(0) != "proxy_protocol")
    {
        spec["http"]["trusted_proxies"] = json!(trusted);
        let name = header.map_or("X-Real-IP", |it| it.arg(0));
        if !trusted.is_empty() && !name.eq_ignore_ascii_case("x-forwarded-for") {
            spec["http"]["client_address_header"] = json!(name);
        }
    }
}

/// Adds a rule with the settings of the pass's block that earlier rules have not set.
pub(super) fn apply(cx: &mut Context<'_>, rules: &mut Rules, pass: &mut Pass<'_, '_>) {
    let mut wanted = of_block(cx, rules, pass);
    if pass.lookup.is_some() {
        // The files keep the settings of their location, and gain the fallback's protections.
        let added = json!({ "body_max_bytes": wanted["body_max_bytes"], "filters": { "waf": wanted["filters"]["waf"] } });
        wanted = pass.settings.clone();
        merge(&mut wanted, added);
    }
    let mut body = json!({});
    let none = Map::new();
    let (new_filters, old_filters) = (
        wanted["filters"].as_object().unwrap_or(&none),
        pass.settings["filters"].as_object().unwrap_or(&none),
    );
    for (name, filter) in new_filters.iter().filter(|it| old_filters.get(it.0) != Some(it.1)) {
        body["filters"][name] = filter.clone();
    }
    for name in old_filters.keys().filter(|it| !new_filters.contains_key(*it)) {
        push(&mut body["filters"]["disable"], json!(name));
    }
    for (key, unset) in [
        ("body_max_bytes", json!(UNLIMITED_BYTES)),
        ("timeouts", Value::Null),
        ("access_log", json!(true)),
    ] {
        if wanted[key] != pass.settings[key] {
            merge(
                &mut body,
                json!({ key: if wanted[key].is_null() { &unset } else { &wanted[key] } }),
            );
        }
    }
    rules.push(cx, &pass.step.part(pass.step.id, "settings", &Cond::TRUE), body);
    pass.settings = wanted;
}

/// nginx checks the length in each location that a path selects, and so not in a named one.
pub(super) fn body_limit(cx: &mut Context<'_>, pass: &Pass<'_, '_>) -> u64 {
    let line = pass.scope.peek("client_max_body_size");
    let own = line.and_then(|it| cx.settle(it.id, size(it.arg(0)))).unwrap_or(1 << 20);
    let own = if own == 0 { UNLIMITED_BYTES } else { own };
    let is_named = pass.location.is_some_and(|it| it.arg(0).starts_with('@'));
    pass.body_max_bytes.map_or(own, |earlier| if is_named { earlier } else { earlier.min(own) })
}

fn of_block(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>) -> Value {
    let scope = &pass.scope;
    cx.spend(300 + pass.server.block.children().len());
    let limit = body_limit(cx, pass);
    let idle_ms =
        scope.timeout_ms(cx, "client_body_timeout").max(scope.timeout_ms(cx, "send_timeout"));
    scope.take(cx, "server_tokens");
    let waf = waf::filter(cx, scope).unwrap_or_else(|why| {
        let id = scope.peek("modsecurity").map_or(pass.step.id, |it| it.id);
        rules.deny(cx, &Step { id, ..pass.step.clone() }, why);
        Value::Null
    });
    let internal = files::internal_locations(cx, pass);
    let filters = json!({
        "compression": compression(cx, scope), "error_pages": files::error_pages(cx, pass), "substitution": substitution(cx, pass),
        "bandwidth": bandwidth(cx, scope), "waf": waf, "static_files": (!internal.is_null()).then(|| json!({ "internal_locations": internal })),
    });
    let mut settings = json!({ "filters": {} });
    merge(
        &mut settings,
        json!({
            "body_max_bytes": (limit < UNLIMITED_BYTES).then_some(limit), "timeouts": idle_ms.map(|ms| json!({ "body_idle_timeout_ms": ms })),
            "access_log": scope.peek("access_log").filter(|it| it.arg(0) == "off").map(|_| false), "filters": filters,
        }),
    );
    settings
}

fn bandwidth(cx: &mut Context<'_>, scope: &Scope<'_>) -> Value {
    let mut bytes = |name| {
        let line = scope.peek(name)?;
        let bytes = if line.arg(0).contains('$') {
            Err(crate::note::no_equivalent(line.arg(0)))
        } else {
            size(line.arg(0))
        };
        cx.settle(line.id, bytes).filter(|it| *it > 0)
    };
    let (rate, after) = (bytes("limit_rate"), bytes("limit_rate_after"));
    if let Some(line) = scope.peek("limit_rate").filter(|_| rate.is_some_and(|it| it < 1_024)) {
        cx.differs(line.id, note!("The lowest rate is 1,024 bytes per second.").visible());
    }
    json!(rate.map(|it| json!({ "download_bytes_per_s": it.max(1_024), "after_bytes": after })))
}

fn compression(cx: &mut Context<'_>, scope: &Scope<'_>) -> Value {
    let algorithms: Vec<_> =
        ["brotli", "gzip"].into_iter().filter(|it| scope.enabled(cx, it).is_some()).collect();
    let decompress = scope.enabled(cx, "gunzip").map(|_| true);
    if algorithms.is_empty() && decompress.is_none() {
        return Value::Null;
    }
    crate::defaults::describe_compression(cx);
    scope.take(cx, "gzip_vary");
    let lines = [scope.list(&["gzip_types"]), scope.list(&["brotli_types"])].concat();
    // nginx accepts entries that no response can have.
    let types = lines.iter().inspect(|it| cx.converted(it.id)).flat_map(|it| it.args());
    let types = types
        .map(String::as_str)
        .filter(|it| *it == "*" || it.contains('/') && !it.contains([',', ';']));
    let types: std::collections::BTreeSet<_> =
        types.chain(["text/html"]).flat_map(media_ranges).collect();
    let proxied = scope
        .enabled(cx, "gzip_proxied")
        .map_or(Vec::new(), |it| it.args().iter().map(|it| it.replace('-', "_")).collect());
    json!({
        "algorithms": algorithms, "content_types": types, "decompress": decompress, "proxied": (proxied != ["any"]).then_some(proxied),
        "gzip_level": scope.take(cx, "gzip_comp_level").and_then(|it| it.arg(0).parse::<u8>().ok()),
        "min_bytes": scope.peek("gzip_min_length").and_then(|it| cx.settle(it.id, size(it.arg(0)))).unwrap_or(20),
    })
}

/// Ballast has no range for all types, so `*` stands for those that can be text.
fn media_ranges(name: &str) -> Vec<&str> {
    if name == "*" {
        vec!["text/*", "application/*", "font/*", "image/svg+xml"]
    } else {
        vec![name]
    }
}

fn substitution(cx: &mut Context<'_>, pass: &Pass<'_, '_>) -> Value {
    let (scope, mut filter) = (&pass.scope, Value::Null);
    for line in scope.list(&["sub_filter"]) {
        let texts = [0, 1].map(|at| pass.expand(cx, line.arg(at)));
        let pair = texts[0].constant().zip(texts[1].constant());
        if let Some((find, replace)) = cx.settle(
            line.id,
            pair.ok_or_else(|| {
                note!("Replacements in bodies cannot contain variables.").affects("body")
            }),
        ) {
            let once = scope.take(cx, "sub_filter_once").is_none_or(|it| it.arg(0) != "off");
            push(
                &mut filter["replacements"],
                json!({ "find": find, "replace": replace, "once": once, "ignore_case": true }),
            );
            cx.mark(
                line.id,
                crate::Outcome::Converted,
                Some(
                    note!("The ETag of a changed response gets a suffix.")
                        .affects("response-header:etag")
                        .affects("request-header:accept-encoding"),
                ),
            );
        }
    }
    if let Some(line) = scope.take(cx, "sub_filter_types").filter(|_| !filter.is_null()) {
        let types = line.args().iter().flat_map(|it| media_ranges(it)).chain(["text/html"]);
        filter["content_types"] = json!(types.collect::<std::collections::BTreeSet<_>>());
    }
    if let Some(line) = scope.enabled(cx, "charset") {
        filter["default_charset"] = json!(line.arg(0).to_ascii_lowercase());
        let why = note!("The charset is also added to the Content-Type of redirects.");
        cx.differs(line.id, why.affects("redirect-type"));
    }
    filter
}
