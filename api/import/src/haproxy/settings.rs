//! The settings of frontends and backends that are not rules.

use serde_json::{Value, json};

use super::phases::Flow;
use super::{Config, Proxy};
use crate::address::{merge, push};
use crate::context::Context;
use crate::directive::{Directive, after, is_in};
use crate::note::{Converted, bad_value, undefined};
use crate::units::{duration_ms, number};

const NO_TIMEOUT_MS: u64 = ballast_model::limits::TIMEOUT_MAX_MS;

pub(super) fn describe_defaults(cx: &mut Context<'_>) {
    crate::defaults::describe_common(cx);
    cx.defaults.extend([
        note!("Conditions on a host name ignore its port, and a redirect to another scheme drops the port.").visible().affects("host-port"),
        note!("Conditions also split a header at commas inside quotes.").visible().rare(),
        note!("A failed connection is always retried on another member, as with `option redispatch`."),
        note!("If connecting to the members fails, the status is 502 instead of 503, and the error page for 502 is used.").visible().affects("status:502"),
    ]);
}

/// A section's `description`, or its comment.
pub(super) fn description(cx: &mut Context<'_>, proxy: &Proxy<'_>) -> String {
    match proxy.last("description") {
        Some(line) => line.args().join(" "),
        None => cx.records[proxy.section.id.0].comment.clone(),
    }
}

fn timeout(cx: &mut Context<'_>, proxy: &Proxy<'_>, name: &str) -> Option<u64> {
    proxy.setting("timeout", name).and_then(|it| cx.timeout_ms(it.id, it.arg(1), 1))
}

/// The number of connection attempts that `retries` allows.
pub(super) fn attempts(cx: &mut Context<'_>, backend: &Proxy<'_>, max: u64) -> Option<u64> {
    let line = backend.last("retries")?;
    let retries = cx.settle(line.id, number::<u32>(line.arg(0)))?;
    Some(cx.clamp(line.id, u64::from(retries) + 1, 1, max))
}

fn keeps_alive(cx: &mut Context<'_>, proxy: &Proxy<'_>) -> bool {
    ["tcpka", "clitcpka", "srvtcpka"].map(|it| proxy.option(cx, it).is_some()).contains(&true)
}

/// The `http` settings of the virtual server.
pub(super) fn http(cx: &mut Context<'_>, flow: &mut Flow<'_, '_>) {
    let frontend = flow.frontend;
    let client_ms = timeout(cx, frontend, "client");
    let header_ms = timeout(cx, frontend, "http-request").or(client_ms);
    let mut http = crate::defaults::http();
    merge(
        &mut http,
        json!({
            "body_idle_timeout_ms": client_ms, "header_timeout_ms": header_ms,
            "keep_alive_timeout_ms": timeout(cx, frontend, "http-keep-alive").or(header_ms),
            "tcp_keep_alive_s": keeps_alive(cx, frontend).then_some(7_200),
        }),
    );
    if let Some(line) = flow.config.global.last("tune.bufsize")
        && let Ok(bytes @ 16_385..) = crate::units::size(line.arg(0))
    {
        let bytes = cx.clamp(line.id, bytes, 0, 1 << 20);
        merge(
            &mut http,
            json!({ "header_max_bytes": (bytes > 65_536).then_some(bytes), "uri_max_bytes": bytes }),
        );
        cx.converted(line.id);
    }
    let options = [
        ("httpclose", json!({ "keep_alive": false })),
        ("forceclose", json!({ "keep_alive": false })),
        ("abortonclose", json!({ "client_half_close": "abort" })),
        ("http-buffer-request", json!({ "buffering": { "request_max_bytes": 16_384 } })),
        (
            "accept-invalid-http-request",
            json!({ "escape_non_ascii": true, "drop_invalid_headers": true }),
        ),
        (
            "accept-unsafe-violations-in-http-request",
            json!({ "escape_non_ascii": true, "drop_invalid_headers": true }),
        ),
        ("http-keep-alive", Value::Null),
    ];
    for (option, fields) in options {
        if frontend.option(cx, option).is_some() {
            merge(&mut http, fields);
        }
    }
    merge(&mut http, json!({ "filters": filters(cx, flow.config, frontend) }));
    merge(&mut flow.server["http"], http);
}

/// The timeouts for responses of a backend.
pub(super) fn timeouts(cx: &mut Context<'_>, frontend: &Proxy<'_>, backend: &Proxy<'_>) -> Value {
    let (server_ms, client_ms) = (timeout(cx, backend, "server"), timeout(cx, frontend, "client"));
    // The shorter one does not run while its side waits for the other.
    let tunnel_ms =
        timeout(cx, backend, "tunnel").or(server_ms.max(client_ms)).unwrap_or(NO_TIMEOUT_MS);
    let server_ms = server_ms.unwrap_or(NO_TIMEOUT_MS);
    json!({ "response_timeout_ms": server_ms, "response_idle_timeout_ms": server_ms, "tunnel_idle_timeout_ms": tunnel_ms })
}

/// The `tcp` settings of the virtual server. The longest timeout of its backends applies.
pub(super) fn tcp(cx: &mut Context<'_>, flow: &mut Flow<'_, '_>, backends: &[&Proxy<'_>]) {
    let idle = backends
        .iter()
        .filter_map(|it| timeouts(cx, flow.frontend, it)["tunnel_idle_timeout_ms"].as_u64())
        .max();
    let attempts = backends.iter().filter_map(|it| attempts(cx, it, 16)).max();
    let keep_alive = backends
        .iter()
        .chain([&flow.frontend])
        .filter_map(|it| keeps_alive(cx, it).then_some(7_200))
        .max();
    flow.server["tcp"] = json!({ "idle_timeout_ms": idle, "connect_attempt_max_count": attempts, "keep_alive_s": keep_alive });
}

/// The fields that a backend adds to the rule that selects it.
pub(super) fn of_backend(
    cx: &mut Context<'_>,
    flow: &mut Flow<'_, '_>,
    backend: &Proxy<'_>,
    is_separate: bool,
) -> Value {
    let mut body = json!({});
    if is_separate {
        let mut filters = filters(cx, flow.config, backend);
        let common = &flow.server["http"]["filters"];
        if let Some(own) = filters.as_object_mut() {
            own.retain(|name, filter| common[name] != *filter);
        }
        merge(&mut body, json!({ "filters": filters.as_object().filter(|it| !it.is_empty()) }));
        let closes = ["httpclose", "forceclose"].iter().any(|it| backend.option(cx, it).is_some());
        if closes && flow.server["http"]["keep_alive"].is_null() {
            body["keep_alive"] = json!(false);
        }
        if keeps_alive(cx, backend) {
            flow.server["http"]["tcp_keep_alive_s"] = json!(7_200);
        }
    }
    if [flow.frontend, backend].iter().any(|it| it.setting("compression", "offload").is_some()) {
        body["request_headers"]["remove"] = json!(["Accept-Encoding"]);
    }
    if let Some(line) = backend.last("appsession") {
        cx.converted(line.id);
        let timeout_s = after(line.args(), "timeout")
            .and_then(|it| duration_ms(it, 1).ok())
            .map(|ms| ms.div_ceil(1_000));
        body["persistence"] = json!({ "type": "application_cookie", "name": line.arg(0), "idle_timeout_s": timeout_s });
    }
    if let Some(line) = backend.last("cookie") {
        body["persistence"] = cookie(cx, line, &mut flow.server["http"]);
        for server in backend
            .all("server")
            .filter(|it| it.has("backup") && (!it.has("cookie") || it.has("non-stick")))
        {
            cx.differs(server.id, note!("Clients that reach this backup stay on it after the others have recovered. For a maintenance page, give it a pool of its own and a `pool_down` rule (docs/policies.md).").visible());
        }
    }
    body
}

fn cookie(cx: &mut Context<'_>, line: &Directive, http: &mut Value) -> Value {
    if !line.has("insert") || line.has("prefix") {
        let why = note!(
            "Ballast remembers which member set the cookie, and leaves its value alone. Existing sessions are balanced again once, at the cutover."
        );
        cx.differs(line.id, why.visible().affects("response-header:set-cookie"));
        return json!({ "type": "application_cookie", "name": line.arg(0), "idle_timeout_s": 86_400 });
    }
    let why = note!(
        "The cookie has another value and other attributes, and its name gets a suffix unless the pool is the default one. Existing sessions are balanced again once, at the cutover."
    );
    cx.differs(
        line.id,
        why.visible()
            .affects("response-header:set-cookie")
            .affects("response-header:cache-control"),
    );
    if line.has("secure") || line.has("attr") {
        cx.differs(line.id, note!("The cookie has `Secure` and `SameSite=None` if the client uses HTTPS, and neither otherwise. `attr` is left out.").visible());
    }
    if line.has("maxlife") {
        cx.differs(
            line.id,
            note!("`maxlife` becomes `Max-Age`, so the cookie outlasts the browser session.")
                .visible(),
        );
    }
    let options = json!({ "strip": line.has("indirect").then_some(true), "domain": after(line.args(), "domain").map(|it| it.trim_start_matches('.')) });
    if options.as_object().is_some_and(|it| it.values().any(|it| !it.is_null())) {
        merge(&mut http["persistence_cookie"], options);
    }
    let ttl_s = after(line.args(), "maxlife")
        .and_then(|it| duration_ms(it, 1_000).ok())
        .map(|ms| ms / 1_000);
    json!({ "type": "cookie", "name": line.arg(0), "ttl_s": ttl_s })
}

fn filters(cx: &mut Context<'_>, config: &Config<'_>, proxy: &Proxy<'_>) -> Value {
    let mut filters = Value::Null;
    if let Some(line) = proxy.all("compression").rfind(|it| is_in("algo algo-res", it.arg(0))) {
        proxy.all("compression").for_each(|it| cx.converted(it.id));
        let algorithms: Vec<_> =
            ["gzip", "deflate"].into_iter().filter(|it| line.has(it)).collect();
        let types = proxy
            .all("compression")
            .filter(|it| is_in("type type-res", it.arg(0)))
            .flat_map(|it| it.args_from(1));
        let types: std::collections::BTreeSet<_> =
            types.map(|it| if it.ends_with('/') { format!("{it}*") } else { it.clone() }).collect();
        if !algorithms.is_empty() {
            filters["compression"] = json!({ "algorithms": algorithms, "min_bytes": 0, "content_types": (!types.is_empty()).then_some(types) });
            crate::defaults::describe_compression(cx);
        }
    }
    let sections = proxy.all("errorfiles").filter_map(|it| {
        cx.settle(
            it.id,
            config.section("http-errors", it.arg(0)).ok_or_else(|| undefined(it.arg(0))),
        )
    });
    let lines: Vec<_> = sections
        .flat_map(Directive::children)
        .chain(proxy.all("errorfile"))
        .chain(proxy.all("http-error"))
        .collect();
    let mut pages = std::collections::BTreeMap::new();
    for line in lines {
        let page = error_page(cx, line);
        if let Some((status, mut page)) =
            cx.settle(line.id, page.map_err(|why| why.affects("error-body")))
        {
            if page["status"].as_u64().is_some_and(|it| it != u64::from(status))
                && proxy.has_servers()
            {
                cx.differs(
                    line.id,
                    note!("Only the body of the file is used. The status stays {}.", status)
                        .visible()
                        .affects(format!("status:{status}")),
                );
            }
            page["status"] = Value::Null;
            page["statuses"] = json!([status]);
            pages.insert(status, page);
        }
    }
    for (_, page) in
        pages.into_iter().filter(|(status, page)| *status >= 400 && page["body"].is_string())
    {
        push(&mut filters["error_pages"]["pages"], page);
    }
    filters
}

fn error_page(cx: &mut Context<'_>, line: &Directive) -> Converted<(u16, Value)> {
    let status = number(after(line.args(), "status").unwrap_or(line.arg(0)))?;
    let words = if line.name() == "errorfile" {
        vec!["errorfile".to_owned(), line.arg(1).to_owned()]
    } else {
        line.args().to_vec()
    };
    if let Some(path) = after(&words, "errorfile") {
        let file = cx.read(path)?;
        let head = file.text.lines().skip(1).take_while(|it| !it.trim().is_empty());
        for name in head.filter_map(|it| Some(it.split_once(':')?.0.to_ascii_lowercase())).take(64)
        {
            if !is_in("connection content-length content-type", &name) {
                cx.differs(
                    line.id,
                    note!("Of the file's headers, only Content-Type is used.")
                        .visible()
                        .affects(format!("response-header:{name}")),
                );
            }
        }
    }
    Ok((status, page(cx, &words)?.unwrap_or_default()))
}

/// The response of a backend without servers.
pub(super) fn unavailable(cx: &mut Context<'_>, backend: &Proxy<'_>) -> Value {
    let mut respond = json!({ "status": 503 });
    if let Some(Ok((_, page))) = backend.setting("errorfile", "503").map(|it| error_page(cx, it)) {
        merge(&mut respond, page);
    }
    respond
}

/// The body that the arguments of `return` or `deny` give, with its type.
pub(super) fn page(cx: &mut Context<'_>, words: &[String]) -> Converted<Option<Value>> {
    let content_type = after(words, "content-type");
    if let Some(path) = after(words, "errorfile") {
        let file = cx.read(path)?;
        let (head, body) = file.text.split_once("\n\n").ok_or_else(|| bad_value(path))?;
        let status = head.split_whitespace().nth(1).and_then(|it| it.parse::<u16>().ok());
        let header = head
            .lines()
            .filter_map(|it| it.split_once(':'))
            .find(|it| it.0.eq_ignore_ascii_case("content-type"));
        return Ok(Some(
            json!({ "status": status, "content_type": header.map(|it| it.1.trim()), "body": (!body.is_empty()).then_some(body) }),
        ));
    }
    let body = match (
        after(words, "string").or(after(words, "lf-string")),
        after(words, "file").or(after(words, "lf-file")),
    ) {
        (Some(text), _) => text.to_owned(),
        (None, Some(path)) => cx.read(path)?.text.clone(),
        (None, None) => return Ok(None),
    };
    if body.contains("%[") && words.iter().any(|it| it.starts_with("lf-")) {
        return Err(note!("The body of a fixed response cannot contain variables."));
    }
    Ok(Some(json!({ "content_type": content_type, "body": body })))
}

/// The filter for a `cache` section.
pub(super) fn cache(cx: &mut Context<'_>, config: &Config<'_>, name: &str) -> Converted<Value> {
    let section = config.section("cache", name).ok_or_else(|| undefined(name))?;
    cx.mark_all(section, crate::Outcome::Converted, None);
    let value = |name| section.child(name).and_then(|it| it.arg(0).parse::<u64>().ok());
    for line in section.all("max-age") {
        cx.differs(line.id, note!("This lifetime applies only to responses without one. It does not shorten longer ones.").visible());
    }
    crate::defaults::describe_cache(cx, section.id);
    let ttl = json!([{ "statuses": ["200"], "ttl_s": value("max-age").unwrap_or(60).max(1) }]);
    Ok(
        json!({ "default_ttl": ttl, "ignore_cookie_names": ["*"], "max_object_bytes": value("max-object-size").map(|it| it.max(1_024)) }),
    )
}

/// The filter for the users of a `userlist` who are in one of `groups`, or for all of them.
pub(super) fn basic_auth(cx: &mut Context<'_>, userlist: &Directive, groups: &[String]) -> Value {
    cx.mark_all(userlist, crate::Outcome::Converted, None);
    let (mut users, mut allowed) = (json!([]), Vec::new());
    for line in userlist.all("user") {
        let name = line.arg(0);
        let (password, hash) =
            (after(line.args(), "insecure-password"), after(line.args(), "password"));
        push(
            &mut users,
            json!({ "name": name, "password": password, "password_hash": hash, crate::output::ORIGIN: line.id.0 }),
        );
        let lists = |line: &Directive, key, wanted: &str| {
            after(line.args(), key).is_some_and(|it| it.split(',').any(|it| it == wanted))
        };
        let is_member = |group: &String| {
            lists(line, "groups", group)
                || userlist.all("group").any(|it| it.arg(0) == group && lists(it, "users", name))
        };
        if cx.spend(groups.len() * userlist.children().len()) && groups.iter().any(is_member) {
            allowed.push(name);
        }
    }
    let set = cx.add("credential_sets", userlist.arg(0), userlist.id, json!({ "users": users }));
    json!({ "credential_set": set, "forward_credentials": true, "allowed_users": (!groups.is_empty()).then_some(allowed) })
}
