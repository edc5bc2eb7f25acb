//! Makes the pool of a backend.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::bind::{TlsOptions, socket_name};
use super::{Config, Proxy, checks, limits, settings};
use crate::address::{Member, port, push, split_port};
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::note::{Converted, no_equivalent, undefined};
use crate::units::{duration_ms, number};

/// Options of a server that are followed by a value.
const WITH_VALUE: &str = "addr agent-addr agent-inter agent-port agent-send alpn ca-file check-alpn check-proto check-sni \
    ciphers ciphersuites cookie crl-file crt curves downinter error-limit fall fastinter id init-addr init-state inter \
    log-proto max-reuse maxconn maxqueue minconn namespace npn observe on-error on-marked-down on-marked-up pool-* port \
    proto proxy-v2-options redir resolve-* resolvers rise slowstart sni socks4 source ssl-m*-ver tcp-ut track verify \
    verifyhost weight ws hash-key guid";
/// Options that are converted, or that make no difference.
const KNOWN: &str = "addr agent-check agent-inter agent-port agent-send alpn backup ca-file check check-send-proxy check-sni \
    check-ssl ciphers ciphersuites cookie crt curves disabled downinter enabled error-limit fall fastinter force-tlsv1* guid \
    id init-addr inter max-reuse maxconn maxqueue no-sslv3 no-tls* no-ssl-reuse observe on-error on-marked-down pool-* port proto \
    resolve-opts resolve-prefer resolvers rise send-proxy send-proxy-v2 slowstart sni source ssl ssl-m*-ver tcp-ut tfo track \
    verify verifyhost weight ws";
/// Options that Ballast sets for a whole pool.
const POOL_WIDE: [&str; 7] =
    ["ca-file", "crt", "proto", "send-proxy-v2", "slowstart", "sni", "verifyhost"];

/// A `server` or `server-template` line, with the options of `default-server`.
pub(super) struct Server<'a> {
    pub(super) line: &'a Directive,
    address: &'a str,
    options: BTreeMap<&'a str, &'a str>,
}

impl<'a> Server<'a> {
    pub(super) fn get(&self, option: &str) -> Option<&'a str> {
        self.options.get(option).copied()
    }

    pub(super) fn has(&self, option: &str) -> bool {
        self.options.contains_key(option)
    }

    pub(super) fn host(&self) -> &'a str {
        split_port(self.address).0
    }

    pub(super) fn port(&self) -> &'a str {
        split_port(self.address).1
    }

    pub(super) fn check_port(&self) -> &'a str {
        self.get("port").unwrap_or(self.port())
    }

    fn proxy_protocol(&self) -> Option<&'static str> {
        let is_v2 = self.options.keys().any(|it| it.starts_with("send-proxy-v2"));
        is_v2.then_some("v2").or(self.has("send-proxy").then_some("v1"))
    }
}

pub(super) fn has_no_port(address: &str) -> bool {
    socket_name(address).is_none()
        && !address.starts_with('_')
        && matches!(split_port(address).1, "" | "0" | "+0")
}

pub(super) fn servers<'a>(cx: &mut Context<'_>, backend: &Proxy<'a>) -> Vec<Server<'a>> {
    let (mut defaults, mut servers) = (BTreeMap::new(), Vec::new());
    for line in
        backend.lines.iter().filter(|it| is_in("server server-template default-server", it.name()))
    {
        let skipped = ["default-server", "", "server", "server-template"]
            .iter()
            .position(|it| *it == line.name())
            .unwrap_or(0);
        if !cx.spend(20 + defaults.len() + line.words.len()) {
            break;
        }
        let mut options = defaults.clone();
        let mut words = line.args_from(skipped).iter().map(String::as_str);
        cx.converted(line.id);
        while let Some(option) = words.next() {
            let value =
                if is_in(WITH_VALUE, option) { words.next().unwrap_or_default() } else { "" };
            match option
                .strip_prefix("no-")
                .filter(|it| is_in("agent-check backup check* send-proxy* ssl verifyhost", it))
            {
                Some(positive) => drop(options.remove(positive)),
                None if is_in(KNOWN, option) => drop(options.insert(option, value)),
                None => {
                    options.insert(option, value);
                    let why = match option {
                        "non-stick" => note!(
                            "With `stick` rules by client, a client that reaches this server stays on it after the others recover."
                        ),
                        _ => note!("The parameter `{}` is left out.", option),
                    };
                    let is_visible =
                        is_in("minconn namespace non-stick on-marked-up redir socks4", option);
                    cx.differs(line.id, if is_visible { why.visible() } else { why });
                }
            }
        }
        match skipped {
            0 => defaults = options,
            _ => servers.push(Server { line, address: line.arg(skipped - 1), options }),
        }
    }
    servers
}

/// Adds the pool, and returns its name. `default_port` is for servers without one.
pub(super) fn pool<'a>(
    cx: &mut Context<'_>,
    config: &Config<'a>,
    backend: &Proxy<'a>,
    is_http: bool,
    default_port: &str,
) -> String {
    let needs_port = backend.all("server").any(|it| has_no_port(it.arg(1)));
    let key =
        (backend.name().to_owned(), is_http, if needs_port { default_port } else { "" }.to_owned());
    if let Some(name) = config.pools.borrow().get(&key) {
        return name.clone();
    }
    let servers = servers(cx, backend);
    let spec = spec(cx, config, backend, &servers, (is_http, default_port));
    let description = settings::description(cx, backend);
    let name = cx.add_described("pools", backend.name(), backend.section.id, &description, spec);
    config.pools.borrow_mut().insert(key, name.clone());
    name
}

/// Adds a pool with the one server that a `use-server` rule names.
pub(super) fn single_server<'a>(
    cx: &mut Context<'_>,
    config: &Config<'a>,
    backend: &Proxy<'a>,
    line: &Directive,
    usage: (bool, &str),
) -> Option<String> {
    let server = servers(cx, backend).into_iter().find(|it| it.line.arg(0) == line.arg(0));
    let mut server = cx.settle(line.id, server.ok_or_else(|| undefined(line.arg(0))))?;
    server.options.retain(|option, _| *option != "weight" && *option != "backup");
    cx.differs(line.id, note!("The server gets a pool of its own, so its traffic does not move to other servers while it is down.").visible());
    let spec = spec(cx, config, backend, &[server], usage);
    Some(cx.add("pools", &format!("{}-{}", backend.name(), line.arg(0)), line.id, spec))
}

fn spec<'a>(
    cx: &mut Context<'_>,
    config: &Config<'a>,
    backend: &Proxy<'a>,
    servers: &[Server<'a>],
    (is_http, default_port): (bool, &str),
) -> Value {
    let mut spec = json!({});
    for line in [backend.section].into_iter().chain(backend.last("mode")) {
        cx.converted(line.id);
    }
    balance(cx, backend, &mut spec);
    connections(cx, backend, is_http, &mut spec);
    server_settings(cx, config, backend, servers, &mut spec);
    let monitors = checks::monitors(cx, config, backend, servers);
    let shared = monitors.iter().find(|it| !it.is_empty());
    let keeps_one = limits::has_one_key(backend);
    let mut partners = Vec::new();
    if let Some(table) = limits::shared_table(cx, config, backend).filter(|_| !keeps_one) {
        spec["persistence_table"]["group"] = cx.resources.shared_name(&table).into();
        partners = config.backend(&table).map(|it| self::servers(cx, it)).unwrap_or_default();
    }
    let partners = numbered(&partners);
    let mut servers = numbered(servers);
    if spec["algorithm"] == "first" {
        servers.sort_by_key(|it| it.0);
    }
    let has_backups = servers.iter().any(|it| it.2.has("backup"));
    let uses_all_backups = backend.option(cx, "allbackups").is_some();
    let mut backup_priority = 100_u64;
    for &(id, i, server) in &servers {
        let member = member(cx, config, server, default_port);
        let Some(mut member) = cx.settle(server.line.id, member) else { continue };
        member.spec["weight"] =
            json!(server.get("weight").and_then(|it| it.parse::<u64>().ok()).filter(|it| *it != 1));
        member.spec["connection_limit"] =
            json!(server.get("maxconn").and_then(|it| it.parse::<u64>().ok()).filter(|it| *it > 0));
        if server.has("disabled") || backend.last("disabled").is_some() {
            member.spec["admin_state"] = json!("forced_offline");
            let why = note!(
                "The member stays offline until you enable it, even if you apply a file without `admin_state`."
            );
            cx.differs(server.line.id, why);
        }
        if server.has("backup") {
            // HAProxy uses one backup at a time.
            backup_priority = if uses_all_backups { 99 } else { backup_priority.saturating_sub(1) };
        }
        if has_backups || keeps_one {
            let own = 100 + if keeps_one { servers.len() - 1 - i } else { 0 };
            member.spec["priority"] =
                if server.has("backup") { json!(backup_priority) } else { json!(own) };
        }
        opt_out(server, &spec, &mut member);
        member.set_monitors(&monitors[i], shared);
        member.spec[crate::output::ORIGIN] = json!(server.line.id.0);
        // HAProxy pairs the servers of a shared table by name and then by ID. Ballast pairs them by name.
        cx.spend(partners.len());
        let named = partners.iter().find(|it| it.2.line.arg(0) == server.line.arg(0));
        let partner = named.or_else(|| partners.iter().find(|it| it.0 == id));
        member.add_to(cx, &mut spec, Some(partner.map_or(server, |it| it.2).line.arg(0)));
    }
    if has_backups || keeps_one {
        spec["priority_min_members"] = json!(1);
        // Nothing keeps the clients on a server with `non-stick`.
        let stays = keeps_one && servers.iter().skip(1).any(|it| !it.2.has("non-stick"));
        spec["failback"] = json!(stays.then_some(false));
        if stays && backend.option(cx, "redispatch").is_some() && spec["outlier_ejection"].is_null()
        {
            // A retry never reaches the standby, so failed connections must cause the failover.
            spec["outlier_ejection"] = json!({
                "consecutive_failures": 3, "ignore_statuses": is_http.then_some(true), "success_rate_deviations_percent": 0,
                "max_ejected_percent": 100,
            });
            let why = note!(
                "The next member takes over after three failed connections, which are not retried there."
            );
            cx.differs(backend.section.id, why.visible());
        }
    }
    spec["monitors"] = json!(shared);
    spec
}

/// Each server with its ID and its position. One without an `id` gets the lowest that is free.
fn numbered<'s, 'a>(servers: &'s [Server<'a>]) -> Vec<(u64, usize, &'s Server<'a>)> {
    let declared = |it: &Server<'_>| it.get("id")?.parse::<u64>().ok();
    let taken: BTreeSet<_> = servers.iter().filter_map(declared).collect();
    let mut free = (1..).filter(|it| !taken.contains(it));
    let all = servers.iter().enumerate();
    all.map(|(at, it)| (declared(it).or_else(|| free.next()).unwrap_or_default(), at, it)).collect()
}

/// Exempts a member from the settings of the pool that its server does not have.
fn opt_out(server: &Server<'_>, pool: &Value, member: &mut Member) {
    let exceptions = [
        (
            "send_proxy_protocol",
            !pool["send_proxy_protocol"].is_null() && server.proxy_protocol().is_none(),
        ),
        ("tls", !pool["tls"].is_null() && !server.has("ssl")),
    ];
    for (setting, _) in exceptions.into_iter().filter(|it| it.1) {
        push(&mut member.spec["opt_out"], json!(setting));
    }
}

fn member(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    server: &Server<'_>,
    default_port: &str,
) -> Converted<Member> {
    if let Some(name) = socket_name(server.address) {
        return match config.socket_port(name) {
            Some(port) => Member::new(cx, "127.0.0.1", port),
            None if name.starts_with('/') => Ok(Member::socket(cx, name)),
            None => Err(no_equivalent(server.address)),
        };
    }
    let address = server.address.split_once('@').map_or(server.address, |it| it.1);
    let (host, own_port) = split_port(address);
    if own_port.starts_with(['+', '-']) && own_port != "+0" {
        return Err(no_equivalent(address));
    }
    let is_local = ["", "*", "0.0.0.0"].contains(&host);
    if is_local {
        cx.differs(
            server.line.id,
            note!("The member is 127.0.0.1, and not the address that the client connected to."),
        );
    }
    let host = if is_local { "127.0.0.1" } else { host };
    let is_service = host.starts_with('_');
    let text = if has_no_port(address) {
        [default_port, server.get("port").unwrap_or(""), "80"]
            .into_iter()
            .find(|it| !it.is_empty())
            .unwrap_or("")
    } else {
        own_port
    };
    let mut member = Member::new(cx, host, if is_service { Value::Null } else { port(text)? })?;
    if !member.is_dns() {
        return Ok(member);
    }
    if is_service {
        member.spec["record"] = json!("srv");
        member.spec["lookup"] = Value::Null;
    }
    let count = server.line.arg(1).rsplit('-').next().and_then(|it| it.parse::<u64>().ok());
    member.spec["address_max_count"] =
        json!(count.filter(|_| server.line.name() != "server").unwrap_or(1).clamp(1, 256));
    member.spec["family"] = json!(server.get("resolve-prefer"));
    if let Some(name) = server.get("resolvers") {
        let section = config.section("resolvers", name).ok_or_else(|| undefined(name))?;
        resolvers(cx, section, &mut member.spec);
    }
    Ok(member)
}

fn resolvers(cx: &mut Context<'_>, section: &Directive, member: &mut Value) {
    cx.converted(section.id);
    for line in section.children() {
        match line.name() {
            "nameserver" if member["resolvers"].as_array().is_none_or(|it| it.len() < 4) => {
                let address = line.arg(1).split_once('@').map_or(line.arg(1), |it| it.1);
                push(
                    &mut member["resolvers"],
                    json!(if address.contains(':') {
                        address.to_owned()
                    } else {
                        format!("{address}:53")
                    }),
                );
                member["lookup"] = Value::Null;
                cx.converted(line.id);
            }
            "parse-resolv-conf" => cx.converted(line.id),
            _ => cx.differs(
                line.id,
                note!(
                    "Ballast resolves names when their TTL expires, and keeps the last good result."
                ),
            ),
        }
    }
}

fn balance(cx: &mut Context<'_>, backend: &Proxy<'_>, spec: &mut Value) {
    let Some(line) = backend.last("balance") else { return };
    let call = super::sample::calls(if line.arg(0) == "hash" { line.arg(1) } else { line.arg(0) })
        .remove(0);
    let hash = |key: Value| Ok(("consistent_hash", key));
    let result = match call.name.as_str() {
        "roundrobin" | "static-rr" | "" => return cx.converted(line.id),
        "first" => Ok(("first", Value::Null)),
        "leastconn" => Ok(("least_connections", Value::Null)),
        "random" => Ok((if call.arg(0) == "1" { "random" } else { "p2c" }, Value::Null)),
        "source" | "src" => Ok(("source_hash", Value::Null)),
        "uri" | "path" | "pathq" | "url" => hash(json!({ "type": "path" })),
        "url_param" | "urlp" => hash(
            json!({ "type": "query", "name": if call.args.is_empty() { line.arg(1) } else { call.arg(0) } }),
        ),
        "hdr" | "req.hdr" | "req.fhdr" => hash(json!({ "type": "header", "name": call.arg(0) })),
        "req.cook" | "cook" => hash(json!({ "type": "cookie", "name": call.arg(0) })),
        other => Err(no_equivalent(&format!("balance {other}")).affects("member")),
    };
    let Some((algorithm, key)) = cx.settle(line.id, result) else { return };
    spec["algorithm"] = json!(algorithm);
    if algorithm.ends_with("hash") {
        cx.differs(line.id, crate::note::other_hash());
        backend.last("hash-type").inspect(|it| cx.converted(it.id));
    }
    for word in line.args_from(1).iter().filter(|it| is_in("depth len whole check_post", it)) {
        cx.differs(
            line.id,
            note!("The parameter `{}` is left out.", word).visible().affects("member"),
        );
    }
    if !key.is_null() {
        let factor = backend
            .last("hash-balance-factor")
            .and_then(|it| cx.settle(it.id, number::<u64>(it.arg(0))));
        spec["consistent_hash"] = json!({ "key": key, "load_excess_percent": factor.filter(|it| *it > 100).map(|it| it - 100) });
    }
}

fn source(address: &str) -> Value {
    json!(
        Some([split_port(address).0])
            .filter(|[it]| !is_in("0.0.0.0 ::", it) && !["", "*"].contains(it))
    )
}

/// The settings for connections to members.
fn connections(cx: &mut Context<'_>, backend: &Proxy<'_>, is_http: bool, spec: &mut Value) {
    let mut timeout =
        |name| backend.setting("timeout", name).and_then(|it| cx.timeout_ms(it.id, it.arg(1), 1));
    let connect_ms = timeout("connect");
    spec["connect_timeout_ms"] = json!(connect_ms);
    let mut limited = backend
        .all("server")
        .chain(backend.all("server-template"))
        .chain(backend.all("default-server"));
    if limited.any(|it| it.has("maxconn")) {
        spec["queue"] =
            json!({ "timeout_ms": timeout("queue").or(connect_ms), "max_count": 100_000 });
    }
    if let Some(line) = backend.last("source") {
        let result = if line.has("usesrc") {
            Err(note!("Transparent proxying needs the kernel mode nat (docs/packets.md)."))
        } else {
            Ok(())
        };
        spec["source_addresses"] =
            cx.settle(line.id, result).map(|()| source(line.arg(0))).unwrap_or_default();
    }
    backend.option(cx, "redispatch");
    if !is_http {
        return;
    }
    let closes =
        ["httpclose", "forceclose", "http-server-close"].map(|it| backend.option(cx, it).is_some());
    let reuse = backend.last("http-reuse").inspect(|it| cx.converted(it.id));
    backend.option(cx, "http-keep-alive");
    if closes.contains(&true) || reuse.is_some_and(|it| it.arg(0) == "never") {
        spec["idle_connection_max_count"] = json!(0);
    }
    if ["accept-invalid-http-response", "accept-unsafe-violations-in-http-response"]
        .iter()
        .any(|it| backend.option(cx, it).is_some())
    {
        spec["lenient_responses"] = json!(true);
    }
    if let Some(attempts) = settings::attempts(cx, backend, 10) {
        spec["retry"]["max_attempts"] = json!(attempts);
    }
    if let Some(line) = backend.last("retry-on") {
        cx.converted(line.id);
        let has_all = line.has("all-retryable-errors");
        let mut statuses: Vec<u16> = line.args().iter().filter_map(|it| it.parse().ok()).collect();
        statuses.extend(
            [500, 502, 503, 504].into_iter().filter(|it| has_all && !line.has(&it.to_string())),
        );
        let causes = [
            ("conn-failure", "connect_failure"),
            ("empty-response", "reset_before_response"),
            ("response-timeout", "timeout"),
        ];
        let causes = causes.into_iter().filter(|it| has_all || line.has(it.0)).map(|it| it.1);
        let causes: Vec<_> = causes.chain((!statuses.is_empty()).then_some("status")).collect();
        crate::address::merge(
            &mut spec["retry"],
            match causes.is_empty() {
                true => json!({ "max_attempts": 1 }),
                false => {
                    json!({ "causes": causes, "statuses": (!statuses.is_empty()).then_some(statuses) })
                }
            },
        );
    }
}

/// The options of servers that Ballast sets on the pool. The first server that has one decides.
fn server_settings(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    backend: &Proxy<'_>,
    servers: &[Server<'_>],
    spec: &mut Value,
) {
    let first = |option: &str| servers.iter().find_map(|it| it.get(option));
    for option in POOL_WIDE {
        let wanted = first(option);
        for server in
            servers.iter().filter(|it| it.get(option).is_some_and(|own| Some(own) != wanted))
        {
            cx.differs(
                server.line.id,
                note!("`{}` applies to a whole pool, so the first server's value is used.", option)
                    .visible(),
            );
        }
    }
    spec["send_proxy_protocol"] = json!(servers.iter().find_map(Server::proxy_protocol));
    spec["slow_start_s"] = json!(
        first("slowstart")
            .and_then(|it| duration_ms(it, 1).ok())
            .map(|ms| ms.div_ceil(1_000).min(3_600))
    );
    spec["on_member_down"] = json!(first("on-marked-down").map(|_| "reset"));
    if let Some(address) = first("source") {
        spec["source_addresses"] = source(address);
    }
    if first("proto") == Some("h2")
        || first("alpn").is_some_and(|it| it.starts_with("h2")) && backend.is_http()
    {
        spec["protocol"] = json!("http2");
    }
    if first("observe").is_some() {
        spec["outlier_ejection"] = json!({ "consecutive_failures": first("error-limit").and_then(|it| it.parse().ok()).unwrap_or(10), "max_ejected_percent": 100 });
        spec["outlier_ejection"]["ignore_statuses"] =
            json!((first("observe") == Some("layer4")).then_some(true));
    }
    let lengths: Option<Vec<u64>> =
        servers.iter().map(|it| it.get("maxqueue")?.parse().ok().filter(|it| *it > 0)).collect();
    if let Some(lengths) = lengths.filter(|it| !it.is_empty() && !spec["queue"].is_null()) {
        spec["queue"]["max_count"] =
            json!(lengths.iter().fold(0_u64, |a, b| a.saturating_add(*b)).min(100_000));
    }
    let encrypted = || servers.iter().filter(|it| it.has("ssl"));
    let default = config.global.last("ssl-server-verify").map(|it| it.arg(0));
    let verifies = |it: &&Server<'_>| it.get("verify").or(default) != Some("none");
    let strict = encrypted().find(verifies);
    for server in encrypted().filter(|it| strict.is_some() && !verifies(it)) {
        cx.differs(server.line.id, note!("Another server of the pool verifies certificates, so this one must pass the same verification.").visible().affects("status:502"));
    }
    if let Some(server) = strict.or(encrypted().next()) {
        spec["tls"] = tls(cx, config, server);
    }
}

/// The settings for TLS connections to a server.
pub(super) fn tls(cx: &mut Context<'_>, config: &Config<'_>, server: &Server<'_>) -> Value {
    let (id, mut options) = (server.line.id, TlsOptions::default());
    options.defaults(cx, config, "server");
    for (option, value) in &server.options {
        options.option(cx, id, option, value);
    }
    let mut tls = json!({});
    crate::address::merge(&mut tls, options.finish(cx, id));
    let global = config.global.last("ssl-server-verify").inspect(|it| cx.converted(it.id));
    let sni = server.get("sni").map(|it| super::sample::calls(it).remove(0));
    let name =
        server.get("verifyhost").or(sni.as_ref().filter(|it| it.name == "str").map(|it| it.arg(0)));
    tls["server_name"] = json!(name);
    if sni.as_ref().is_some_and(|it| it.name != "str") {
        tls["server_name_from_host"] = json!(true);
    }
    if server.get("verify").or(global.map(|it| it.arg(0))) == Some("none") {
        tls["verify"] = json!(false);
    } else if let Some(path) = server.get("ca-file") {
        let is_system = crate::tls::is_system_bundle(path);
        if !is_system {
            let path = config.based(cx, "ca-base", path);
            tls["ca_pem"] = cx.file_reference(&path);
        }
        if name.is_none() && sni.is_none() && is_system {
            let why = note!(
                "With the system's CAs, Ballast also checks the name in a member's certificate. Set the pool's `tls.server_name`, or requests fail."
            );
            cx.differs(
                id,
                why.visible().affects("status:502").affects("status:503").affects("health-check"),
            );
        } else if name.is_none() && sni.is_none() {
            tls["verify_name"] = json!(false);
        }
    }
    if let Some(path) = server.get("crt") {
        let path = config.based(cx, "crt-base", path);
        tls["client_certificate"] = json!(crate::tls::certificate(cx, id, &path, None));
    }
    tls
}
