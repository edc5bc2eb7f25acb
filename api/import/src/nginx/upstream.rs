//! Makes pools from `upstream` blocks and from the addresses in `proxy_pass`.

use serde_json::{Value, json};

use super::{Config, Scope, ssl};
use crate::address::{Member, merge, port, push, split_port};
use crate::context::{Context, has_marker};
use crate::directive::{Directive, is_in};
use crate::note::{Converted, bad_value, undefined};
use crate::policy::{Expr, Url};
use crate::probe;
use crate::units::{duration_ms, number, scale_weights};

/// Where a directive such as `proxy_pass` leads.
pub(super) struct Target {
    /// `proxy`, `fastcgi`, `uwsgi` or `grpc`.
    pub(super) module: String,
    pub(super) is_tls: bool,
    /// The name of an upstream, or an address.
    pub(super) authority: String,
    socket: Option<String>,
}

impl Target {
    /// The target, and the URI that follows it.
    pub(super) fn read(module: &str, value: &Expr) -> Converted<(Self, Expr)> {
        value.unknown().cloned().map_or(Ok(()), Err)?;
        let (scheme, rest) = value
            .start()
            .split_once("://")
            .filter(|it| it.0 != "unix")
            .map_or(("", value.clone()), |(it, _)| (it, value.after(&format!("{it}://"))));
        if module == "proxy" && scheme.is_empty() {
            return Err(match has_marker(value.start()) {
                true => note!(
                    "The target comes from an environment variable that is not set. Set it, and import again."
                ),
                false => bad_value(value.start()),
            });
        }
        let mut target = Self {
            module: module.to_owned(),
            is_tls: is_in("https grpcs suwsgi", scheme),
            authority: "localhost".to_owned(),
            socket: None,
        };
        if let Some(socket) = rest.start().strip_prefix("unix:") {
            let path = socket.split_inclusive(':').next().unwrap_or(socket);
            target.socket = Some(path.trim_end_matches(':').replace("///", "/"));
            return Ok((target, rest.after(&format!("unix:{path}"))));
        }
        let url = Url::split(&Expr::concat(["http://".into(), rest.clone()]));
        let authority = url.authority.constant().filter(|it| !it.is_empty());
        authority
            .ok_or_else(|| {
                note!("The upstream depends on the request. Write a rule and a pool for each one.")
            })?
            .clone_into(&mut target.authority);
        let uri = rest.after(&target.authority);
        Ok((target, uri))
    }

    pub(super) fn is_socket(&self) -> bool {
        self.socket.is_some()
    }
}

/// Adds the pool of an upstream that no server uses.
pub(super) fn add_unused(cx: &mut Context<'_>, config: &Config<'_>, block: &Directive) {
    let mut spec = json!({});
    from_block(cx, config, block, &mut spec);
    cx.add("pools", block.arg(0), block.id, spec);
}

/// The name of the target's pool, and the persistence that its upstream asks for. `protocol` has further fields of the
/// pool; targets that differ in them get separate pools, except for their FastCGI settings.
pub(super) fn pool(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    scope: &Scope<'_>,
    (line, target): (&Directive, &Target),
    mut protocol: Value,
) -> Converted<(String, Value)> {
    let (host, own_port) = split_port(&target.authority);
    let block = config.named("upstream", &target.authority).filter(|_| target.socket.is_none());
    cx.spend(200 + config.top.own("upstream").count());
    if target.is_tls {
        protocol["tls"] = ssl::of_pool(cx, scope, host);
    }
    if target.module != "proxy" {
        protocol["protocol"] =
            json!(if target.module == "grpc" { "http2" } else { &target.module });
    }
    let name = target.socket.as_deref().map_or(target.authority.as_str(), crate::files::stem);
    let (tls, uwsgi) = (&protocol["tls"], &protocol["uwsgi"]);
    let key = format!("{} {} {:?} {tls} {uwsgi}", target.module, target.authority, target.socket);
    let mut spec = protocol;
    let persistence = match (block, &target.socket) {
        (Some(block), _) => from_block(cx, config, block, &mut spec),
        (None, Some(path)) => {
            Member::socket(cx, path).add_to(cx, &mut spec, None);
            Value::Null
        }
        (None, None)
            if own_port.is_empty()
                && (!is_in("proxy", &target.module)
                    || !config.is_http
                    || host.contains('_') && !host.contains('.')) =>
        {
            // The pool has no members, so that the rules are complete when the upstream is added.
            cx.unconverted(line.id, undefined(host).affects("status:503"));
            Value::Null
        }
        (None, None) => {
            let default_port = if target.is_tls { "443" } else { "80" };
            member(cx, scope, host, if own_port.is_empty() { default_port } else { own_port })?
                .add_to(cx, &mut spec, None);
            Value::Null
        }
    };
    let shared = connections(cx, config, scope, &target.module, block);
    let monitor =
        scope.own("health_check").next().map(|check| health_check(cx, config, check, name));
    let known = config.pools.borrow().get(&key).cloned();
    let pool = match known {
        Some((pool, first)) => {
            if first != shared {
                cx.differs(line.id, note!("The connect timeout and retries belong to the pool, so they are taken from the first location that uses it."));
            }
            pool
        }
        None => {
            merge(&mut spec, shared.clone());
            let description = block.map_or(String::new(), |it| cx.records[it.id.0].comment.clone());
            let pool =
                cx.add_described("pools", name, block.unwrap_or(line).id, &description, spec);
            config.pools.borrow_mut().insert(key, (pool.clone(), shared));
            pool
        }
    };
    if let Some((monitor, spec)) = monitor.zip(cx.resources.spec("pools", &pool))
        && spec["monitors"].as_array().is_none_or(|it| !it.contains(&json!(monitor)))
    {
        push(&mut spec["monitors"], json!(monitor));
    }
    Ok((pool, persistence))
}

fn member(cx: &mut Context<'_>, scope: &Scope<'_>, host: &str, number: &str) -> Converted<Member> {
    let host = if host == "0.0.0.0" { "127.0.0.1" } else { host };
    let mut member = Member::new(cx, host, port(number)?)?;
    if let Some(line) =
        scope.take(cx, "resolver").filter(|_| member.is_dns() && !host.contains('.'))
    {
        let servers =
            line.args().iter().filter(|it| it.parse::<std::net::Ipv4Addr>().is_ok()).take(4);
        let servers: Vec<_> = servers.map(|it| format!("{it}:53")).collect();
        if !servers.is_empty() {
            (member.spec["resolvers"], member.spec["lookup"]) = (json!(servers), Value::Null);
        }
    }
    Ok(member)
}

/// The settings that nginx has per location, and Ballast per pool.
fn connections(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    scope: &Scope<'_>,
    module: &str,
    block: Option<&Directive>,
) -> Value {
    let name = |suffix: &str| format!("{module}_{suffix}");
    let mut spec = json!({ "connect_timeout_ms": scope.timeout_ms(cx, &name("connect_timeout")) });
    if let Some(line) = scope.enabled(cx, "proxy_bind") {
        let address = line.arg(0).parse::<std::net::IpAddr>().map_err(|_| {
            note!("Transparent proxying needs the kernel mode nat (docs/packets.md).")
        });
        spec["source_addresses"] = json!(cx.settle(line.id, address).map(|it| [it]));
    }
    if let Some(line) = scope.peek(&name("next_upstream_timeout")) {
        cx.differs(line.id, note!("Retries are limited by their number, not by time."));
    }
    let tries = scope
        .take(cx, &name("next_upstream_tries"))
        .and_then(|it| it.arg(0).parse::<usize>().ok())
        .filter(|it| *it > 0);
    let line = scope.take(cx, &name("next_upstream"));
    let count = block.map_or(1, |it| it.all("server").count());
    if config.is_http && count > 1 {
        let has = |word| line.map_or(is_in("error timeout", word), |it| it.has(word));
        let statuses: Vec<u16> = line
            .iter()
            .flat_map(|it| it.args())
            .filter_map(|it| it.strip_prefix("http_")?.parse().ok())
            .collect();
        if let Some(line) = line.filter(|_| statuses.iter().any(|it| *it > 404)) {
            cx.differs(
                line.id,
                note!("These statuses cause a retry, but do not count toward `max_fails`."),
            );
        }
        let causes = [
            ("connect_failure", has("error") || has("timeout")),
            ("reset_before_response", has("error")),
            ("timeout", has("timeout")),
            ("status", !statuses.is_empty()),
        ];
        let causes: Vec<_> = causes.into_iter().filter(|it| it.1).map(|it| it.0).collect();
        spec["retry"] = match causes.is_empty() {
            true => json!({ "max_attempts": 1 }),
            false => json!({
                "causes": causes, "statuses": (!statuses.is_empty()).then_some(statuses),
                "max_attempts": tries.unwrap_or(count).min(10), "non_idempotent": has("non_idempotent").then_some(true),
            }),
        };
    }
    spec
}

/// Fills a pool from an `upstream` block, and returns its persistence.
fn from_block(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    block: &Directive,
    spec: &mut Value,
) -> Value {
    cx.converted(block.id);
    cx.spend(20 * block.children().len());
    servers(cx, config, block, spec);
    let mut persistence = Value::Null;
    for line in block.children() {
        let result = match line.name() {
            "least_conn" | "least_time" | "ip_hash" | "hash" | "random" => {
                algorithm(cx, line, spec)
            }
            "sticky" | "session_sticky" | "jvm_route" => {
                sticky(cx, line).map(|it| persistence = it)
            }
            "keepalive" => number::<u64>(line.arg(0))
                .map(|it| spec["idle_connection_max_count"] = json!(it.min(4_096))),
            "keepalive_timeout" => duration_ms(line.arg(0), 1_000)
                .map(|it| spec["idle_connection_timeout_ms"] = json!(it)),
            "queue" => number::<u64>(line.arg(0)).map(|it| {
                let timeout_ms =
                    line.parameter("timeout").and_then(|it| duration_ms(it, 1_000).ok());
                spec["queue"] =
                    json!({ "max_count": it, "timeout_ms": timeout_ms.unwrap_or(60_000) });
            }),
            "check" => {
                spec["monitors"] = json!([tengine_check(cx, block, line)]);
                Ok(())
            }
            "ntlm" => Ok(()),
            _ => continue,
        };
        cx.settle(line.id, result);
    }
    persistence
}

fn servers(cx: &mut Context<'_>, config: &Config<'_>, block: &Directive, spec: &mut Value) {
    let lines: Vec<_> = block.all("server").collect();
    let mut weights: Vec<u64> = lines
        .iter()
        .map(|it| it.parameter("weight").and_then(|it| it.parse().ok()).unwrap_or(1))
        .collect();
    if !scale_weights(&mut weights) {
        cx.differs(block.id, note!("The weights are scaled to the range 1 to 256."));
    }
    let has_backups = lines.iter().any(|it| it.has("backup"));
    for (line, weight) in lines.iter().zip(weights) {
        let member = match line.arg(0).strip_prefix("unix:") {
            Some(path) => Ok(Member::socket(cx, path)),
            None => match split_port(line.arg(0)) {
                (host, "") => member(cx, &config.top, host, "80"),
                (host, port) => member(cx, &config.top, host, port),
            },
        };
        let Some(mut member) = cx.settle(line.id, member) else { continue };
        merge(
            &mut member.spec,
            json!({
                "weight": (weight != 1).then_some(weight), "priority": (has_backups && !line.has("backup")).then_some(1),
                "connection_limit": line.parameter("max_conns").and_then(|it| it.parse::<u64>().ok()).filter(|it| *it > 0),
                "admin_state": line.has("down").then_some("forced_offline").or(line.has("drain").then_some("draining")),
                crate::output::ORIGIN: line.id.0,
            }),
        );
        if let Some(ms) = line.parameter("slow_start").and_then(|it| duration_ms(it, 1_000).ok()) {
            spec["slow_start_s"] = json!((ms / 1_000).min(3_600));
        }
        for other in line.args_from(1).iter().filter(|it| !is_in("weight=* max_* fail_timeout=* slow_start=* backup down drain resolve route=* srun_id=*", it)) {
            cx.differs(line.id, note!("The parameter `{}` is left out.", other));
        }
        member.add_to(cx, spec, None);
    }
    if has_backups {
        spec["priority_min_members"] = json!(1);
        for line in
            lines.iter().filter(|it| !it.has("backup") && it.parameter("max_conns").is_some())
        {
            cx.differs(
                line.id,
                note!("Requests above `max_conns` wait for a member, and do not go to the backup.")
                    .visible(),
            );
        }
    }
    let failures = lines
        .first()
        .map_or(0, |it| it.parameter("max_fails").and_then(|it| it.parse().ok()).unwrap_or(1));
    let ejection_ms = lines
        .first()
        .and_then(|it| duration_ms(it.parameter("fail_timeout")?, 1_000).ok())
        .unwrap_or(10_000);
    if lines.len() > 1 && failures > 0 && ejection_ms > 0 {
        let ms = ejection_ms.clamp(100, 86_400_000);
        spec["outlier_ejection"] = json!({
            "consecutive_failures": failures.min(1_000), "base_ejection_ms": ms, "max_ejection_ms": ms,
            "max_ejected_percent": 100, "success_rate_deviations_percent": 0, "ignore_statuses": config.is_http.then_some(true),
        });
        cx.differs(block.id, note!("The last available member is never ejected."));
    }
}

fn algorithm(cx: &mut Context<'_>, line: &Directive, spec: &mut Value) -> Converted {
    let variable = line.arg(0).trim_start_matches('$');
    let (algorithm, key) = match (line.name(), variable.split_once('_')) {
        ("least_conn", _) => ("least_connections", Value::Null),
        ("least_time", _) => ("least_time", Value::Null),
        ("random", _) => (if line.has("two") { "p2c" } else { "random" }, Value::Null),
        ("ip_hash", _) => ("source_hash", Value::Null),
        _ if variable.ends_with("remote_addr") => ("source_hash", Value::Null),
        _ if is_in("uri request_uri document_uri", variable) => {
            ("consistent_hash", json!({ "type": "path" }))
        }
        (_, Some(("http", name))) if !name.contains('$') => {
            ("consistent_hash", json!({ "type": "header", "name": name.replace('_', "-") }))
        }
        (_, Some(("cookie", name))) if !name.contains('$') => {
            ("consistent_hash", json!({ "type": "cookie", "name": name }))
        }
        (_, Some(("arg", name))) if !name.contains('$') => {
            ("consistent_hash", json!({ "type": "query", "name": name }))
        }
        _ => {
            return Err(note!(
                "The hash key must be the address, the path, or one header, cookie or parameter. Round robin is used."
            ));
        }
    };
    spec["algorithm"] = json!(algorithm);
    spec["consistent_hash"] = json!((!key.is_null()).then(|| json!({ "key": key })));
    if algorithm.ends_with("hash") {
        cx.differs(line.id, crate::note::other_hash());
    }
    Ok(())
}

fn sticky(cx: &mut Context<'_>, line: &Directive) -> Converted<Value> {
    let own_cookie = line
        .args()
        .iter()
        .find_map(|it| it.split_once("$cookie_"))
        .map(|it| it.1.split('|').next().unwrap_or(it.1));
    let why = note!("Existing sessions are balanced again once, at the cutover.")
        .visible()
        .affects("response-header:set-cookie");
    cx.differs(line.id, why);
    if let Some(name) = own_cookie {
        return Ok(json!({ "type": "application_cookie", "name": name }));
    }
    if is_in("route learn", line.arg(0)) {
        return Err(crate::note::no_equivalent(&format!("sticky {}", line.arg(0))));
    }
    let name = line
        .parameter("name")
        .or(line.parameter("cookie"))
        .or((line.arg(0) == "cookie").then_some(line.arg(1)));
    let ttl_s =
        line.parameter("expires").and_then(|it| duration_ms(it, 1_000).ok()).map(|ms| ms / 1_000);
    Ok(json!({ "type": "cookie", "name": name.unwrap_or("route"), "ttl_s": ttl_s }))
}

/// NGINX Plus's `health_check`.
fn health_check(cx: &mut Context<'_>, config: &Config<'_>, line: &Directive, pool: &str) -> String {
    let count = |key| line.parameter(key).and_then(|it| it.parse::<u64>().ok());
    let mut spec = json!({
        "type": if config.is_http { "http" } else if line.has("udp") { "udp" } else { "tcp" }, "port": count("port"),
        "interval_ms": line.parameter("interval").and_then(|it| duration_ms(it, 1_000).ok()), "fall": count("fails").unwrap_or(1), "rise": count("passes").unwrap_or(1),
    });
    cx.converted(line.id);
    if config.is_http {
        spec["http"]["path"] = json!(line.parameter("uri"));
    }
    let block = line.parameter("match").and_then(|name| {
        cx.settle(line.id, config.named("match", name).ok_or_else(|| undefined(name)))
    });
    block.inspect(|it| cx.converted(it.id));
    for test in block.into_iter().flat_map(Directive::children) {
        let text = test.words.last().map_or("", String::as_str);
        match (test.name(), crate::policy::regex::unescape(text)) {
            ("status", _) => {
                spec["http"]["expect_status"] = probe::statuses(|it| {
                    probe::is_listed(test.args().iter().map(String::as_str), it) != test.has("!")
                });
            }
            ("body", Some(text)) if test.arg(0) == "~" => spec["http"]["expect_body"] = json!(text),
            ("send", _) if spec["type"] == "tcp" => {
                push(&mut spec["tcp"]["steps"], json!({ "send": text }));
            }
            ("expect", _) if spec["type"] == "tcp" => push(
                &mut spec["tcp"]["steps"],
                json!({ if test.args().len() > 1 { "expect_regex" } else { "expect" }: text }),
            ),
            (other, _) => cx.unconverted(test.id, crate::note::no_equivalent(other)),
        }
        cx.converted(test.id);
    }
    cx.add_described("monitors", pool, line.id, "", spec)
}

/// Tengine's `check`.
fn tengine_check(cx: &mut Context<'_>, block: &Directive, line: &Directive) -> String {
    let value =
        |key, default: u64| line.parameter(key).and_then(|it| it.parse().ok()).unwrap_or(default);
    let mut spec = json!({
        "type": "tcp", "interval_ms": value("interval", 30_000), "timeout_ms": value("timeout", 1_000),
        "fall": value("fall", 5), "rise": value("rise", 2), "port": Some(value("port", 0)).filter(|it| *it > 0),
    });
    match line.parameter("type").unwrap_or("tcp") {
        "tcp" => {}
        "ssl_hello" => spec["type"] = json!("tls"),
        "http" => {
            spec["type"] = json!("http");
            block
                .child("check_http_send")
                .inspect(|it| probe::http_request(cx, it.id, it.arg(0), &mut spec["http"]));
            if let Some(alive) =
                block.child("check_http_expect_alive").inspect(|it| cx.converted(it.id))
            {
                spec["http"]["expect_status"] =
                    probe::statuses(|it| alive.has(&format!("http_{}xx", it / 100)));
            }
        }
        other => cx.differs(line.id, note!("A TCP monitor replaces the `{}` check.", other)),
    }
    cx.add_described("monitors", block.arg(0), line.id, "", spec)
}
