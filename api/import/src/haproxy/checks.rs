//! Health checks.

use std::collections::HashMap;

use serde_json::{Value, json};

use super::backend::{self, Server};
use super::{Config, Proxy};
use crate::address::{merge, push};
use crate::context::Context;
use crate::directive::{Directive, after, is_in, word};
use crate::note::{Converted, no_equivalent, undefined};
use crate::policy::regex::{Regex, is_match, unescape};
use crate::probe;
use crate::units::duration_ms;

const KINDS: &str = "httpchk tcp-check ssl-hello-chk mysql-check pgsql-check redis-check smtpchk ldap-check external-check";

/// Adds the monitors of a backend, and returns the names of each server's.
pub(super) fn monitors<'a>(
    cx: &mut Context<'_>,
    config: &Config<'a>,
    backend: &Proxy<'a>,
    servers: &[Server<'a>],
) -> Vec<Vec<String>> {
    let mut tracked = HashMap::new();
    let of_server = |server: &Server<'a>| {
        let own = match server.get("track") {
            _ if !cx.spend(backend.lines.len()) => None,
            Some(name) => tracking_monitor(cx, config, backend, (server, name), &mut tracked),
            None if server.has("check") => {
                require_own_address(cx, server, server);
                monitor(cx, config, backend, server, server.get("port"))
            }
            None => None,
        };
        own.into_iter()
            .chain(server.has("agent-check").then(|| agent(cx, backend, server)))
            .collect()
    };
    servers.iter().map(of_server).collect()
}

/// Reports a server whose state depends on the check of another address.
fn require_own_address(cx: &mut Context<'_>, own: &Server<'_>, checked: &Server<'_>) {
    let address = checked.get("addr").unwrap_or(checked.host());
    if address != own.host() {
        let why = note!(
            "Monitors probe the member's own address, {}, instead of {}. If it does not respond on the check's port, the member is down.",
            own.host(),
            address
        );
        cx.unconverted(own.line.id, why.affects("health-check").affects("failover"));
    }
}

fn agent(cx: &mut Context<'_>, backend: &Proxy<'_>, server: &Server<'_>) -> String {
    let interval_ms =
        server.get("agent-inter").and_then(|it| duration_ms(it, 1).ok()).unwrap_or(2_000);
    let port = server.get("agent-port").and_then(|it| it.parse::<u16>().ok());
    let spec = json!({ "type": "agent", "port": port, "interval_ms": interval_ms.max(100), "agent": { "send": server.get("agent-send") } });
    cx.add_described("monitors", &format!("{}-agent", backend.name()), server.line.id, "", spec)
}

/// The monitor of the server `[BACKEND/]SERVER` that `own` tracks. `known` has the servers of backends, by their names.
fn tracking_monitor<'a>(
    cx: &mut Context<'_>,
    config: &Config<'a>,
    backend: &Proxy<'a>,
    (own, name): (&Server<'a>, &str),
    known: &mut HashMap<String, Vec<Server<'a>>>,
) -> Option<String> {
    let (other, server) = match name.split_once('/') {
        Some((other, server)) => (config.backend(other), server),
        None => (Some(backend), name),
    };
    let found = other.and_then(|other| {
        let servers =
            known.entry(other.name().to_owned()).or_insert_with(|| backend::servers(cx, other));
        cx.spend(servers.len());
        Some((other, servers.iter().find(|it| it.line.arg(0) == server && it.has("check"))?))
    });
    let (other, tracked) =
        cx.settle(own.line.id, found.ok_or_else(|| undefined(name).affects("health-check")))?;
    require_own_address(cx, own, tracked);
    if tracked.has("disabled") && !own.has("disabled") {
        let why = note!(
            "The tracked server is disabled, but this member gets traffic. Disable it too if it must not."
        );
        cx.unconverted(own.line.id, why.affects("health-check"));
    }
    let port =
        if own.port() == tracked.port() { tracked.get("port") } else { Some(tracked.check_port()) };
    monitor(cx, config, other, tracked, port)
}

fn monitor(
    cx: &mut Context<'_>,
    config: &Config<'_>,
    backend: &Proxy<'_>,
    server: &Server<'_>,
    port: Option<&str>,
) -> Option<String> {
    let ms = |option| {
        server
            .get(option)
            .and_then(|it| duration_ms(it, 1).ok())
            .map(|it| it.clamp(100, 86_400_000))
    };
    let count = |option| {
        server.get(option).and_then(|it| it.parse::<u64>().ok()).map(|it| it.clamp(1, 100))
    };
    let interval_ms = ms("inter").unwrap_or(2_000);
    if ["rise", "fall"]
        .iter()
        .any(|it| server.get(it).and_then(|it| it.parse::<u64>().ok()) > Some(100))
    {
        let why = note!(
            "`rise` and `fall` are at most 100. To keep traffic on a backup after the primary recovers, set the pool's `failback` to false."
        );
        cx.unconverted(server.line.id, why.affects("health-check"));
    }
    let timeout_ms =
        backend.setting("timeout", "check").and_then(|it| cx.timeout_ms(it.id, it.arg(1), 1));
    let mut spec = json!({
        "type": "tcp", "interval_ms": interval_ms, "timeout_ms": timeout_ms.unwrap_or(interval_ms),
        "transition_interval_ms": ms("fastinter"), "down_interval_ms": ms("downinter"), "rise": count("rise"), "fall": count("fall"),
        "port": port.and_then(|it| it.parse::<u16>().ok()),
    });
    let option = backend.all("option").rfind(|it| it.name() == "option" && is_in(KINDS, it.arg(0)));
    if let Some(line) = option {
        let result = kind(cx, backend, line, &mut spec);
        cx.settle(line.id, result);
    }
    if server.has("check-ssl") || spec["encryption"].is_object() {
        let tls = backend::tls(cx, config, server);
        let mut encryption = json!({ "server_name": server.get("check-sni") });
        for key in ["verify", "verify_name", "ca_pem", "client_certificate", "server_name"] {
            merge(&mut encryption[key], tls[key].clone());
        }
        spec["encryption"] = encryption;
    }
    Some(cx.add_described(
        "monitors",
        backend.name(),
        option.map_or(server.line.id, |it| it.id),
        "",
        spec,
    ))
}

fn kind(
    cx: &mut Context<'_>,
    backend: &Proxy<'_>,
    line: &Directive,
    spec: &mut Value,
) -> Converted {
    let user = after(line.args(), "user");
    let fields = match line.arg(0) {
        "httpchk" => json!({ "type": "http", "http": http(cx, backend, line, spec) }),
        "tcp-check" => json!({ "tcp": tcp(cx, backend, spec) }),
        "ssl-hello-chk" => json!({ "type": "tls" }),
        // The server greets with a four-byte header and the protocol version 10.
        "mysql-check" if user.is_none() => {
            json!({ "tcp": { "steps": [{ "expect_regex": r"(?s)^.{4}\x0a" }] } })
        }
        "mysql-check" => json!({ "type": "mysql", "mysql": { "user": user } }),
        "pgsql-check" => {
            let why = note!(
                "If the server trusts the connection without a password, the user must exist."
            );
            cx.differs(line.id, why.rare());
            json!({ "type": "postgresql", "postgresql": { "user": user.unwrap_or("postgres") } })
        }
        "redis-check" => json!({ "type": "redis" }),
        "ldap-check" => json!({ "type": "ldap" }),
        "smtpchk" => {
            json!({ "type": "smtp", "smtp": line.args().get(2).map(|it| json!({ "hello": it })) })
        }
        _ => {
            let command = backend
                .setting("external-check", "command")
                .ok_or_else(|| undefined("external-check command"))?;
            backend.all("external-check").for_each(|it| cx.converted(it.id));
            json!({ "type": "external", "external": { "program": cx.node.program(command.arg(1)) } })
        }
    };
    merge(spec, fields);
    Ok(())
}

fn http(cx: &mut Context<'_>, backend: &Proxy<'_>, option: &Directive, spec: &mut Value) -> Value {
    let mut http = json!({});
    let request = match option.args_from(1) {
        [] => "OPTIONS /".to_owned(),
        [path] => format!("OPTIONS {path}"),
        words => words.join(" "),
    };
    probe::http_request(cx, option.id, &request, &mut http);
    if option.has("*") {
        cx.differs(
            option.id,
            note!("The monitor requests `/` instead of `*`. Check that the members accept it."),
        );
    }
    let why = note!(
        "HTTP monitors use HTTP/1.1, and send the member's address as the host unless one is set."
    );
    if http["host"].is_null() && !cx.defaults.contains(&why) {
        cx.defaults.push(why);
    }
    let last_send = backend.setting("http-check", "send").map(|it| it.id);
    for line in backend.all("http-check") {
        let result = match line.arg(0) {
            "send" => {
                after(line.args(), "meth").inspect(|it| probe::method(cx, line.id, it, &mut http));
                merge(&mut http, json!({ "path": after(line.args(), "uri") }));
                for header in line.args().windows(3).filter(|it| it[0] == "hdr") {
                    probe::header(cx, line.id, &header[1], &header[2], &mut http);
                }
                if Some(line.id) != last_send {
                    Err(note!(
                        "A monitor sends one request, so only the last one is converted. Add a monitor for each other request."
                    ))
                } else {
                    Ok(())
                }
            }
            "expect" => expect(line.args_from(1), &mut http),
            "connect" => {
                connect(line, spec);
                Ok(())
            }
            "comment" => Ok(()),
            other => Err(no_equivalent(&format!("http-check {other}"))),
        };
        cx.settle(line.id, result);
    }
    // Any `expect` rule replaces the default test of the status.
    let tests_status = backend
        .all("http-check")
        .any(|it| it.arg(0) == "expect" && expectation(it.args_from(1)).1.ends_with("status"));
    if !http["expect_body"].is_null() && !tests_status {
        http["expect_status"] = probe::statuses(|_| true);
    }
    if !http["expect_body"].is_null() && http["method"] == "HEAD" {
        http["method"] = Value::Null;
    }
    http
}

fn connect(line: &Directive, spec: &mut Value) {
    merge(
        spec,
        json!({ "port": after(line.args(), "port").and_then(|it| it.parse::<u16>().ok()) }),
    );
    if line.has("ssl") {
        spec["encryption"] = json!({});
    }
}

/// The test of an `expect` rule: whether it is negated, its kind, and its pattern.
fn expectation(words: &[String]) -> (bool, &str, &str) {
    let at = words.iter().position(|it| {
        is_in(
            "status rstatus string rstring binary rbinary hdr fhdr string-lf",
            it.trim_start_matches('!'),
        )
    });
    let at = at.unwrap_or(0);
    (
        words.iter().take(at + 1).any(|it| it.starts_with('!')),
        word(words, at).trim_start_matches('!'),
        word(words, at + 1),
    )
}

fn expect(words: &[String], http: &mut Value) -> Converted {
    match expectation(words) {
        (is_negated, "status", list) => {
            http["expect_status"] =
                probe::statuses(|it| probe::is_listed(list.split(','), it) != is_negated);
        }
        (is_negated, "rstatus", regex) => {
            let pattern = Regex::from_pcre(regex, false)?.pattern;
            http["expect_status"] =
                probe::statuses(|it| is_match(&pattern, &it.to_string()) != is_negated);
        }
        (false, kind @ ("string" | "rstring"), text) => {
            let text = if kind == "string" { Some(text.to_owned()) } else { unescape(text) };
            http["expect_body"] = json!(text.ok_or_else(|| note!(
                "An HTTP monitor can look only for a fixed string, so this one checks only the status."
            ))?);
        }
        (true, ..) => {
            return Err(note!(
                "An HTTP monitor cannot require that something is absent, so this test is left out."
            ));
        }
        _ => {
            return Err(note!(
                "An HTTP monitor can look only for a fixed string, so this one checks only the status."
            ));
        }
    }
    Ok(())
}

/// Moves the password of Redis's `AUTH` command to the monitor's `password`, which viewers cannot read.
fn without_password(text: &str, spec: &mut Value) -> String {
    let command = text
        .strip_suffix("\r\n")
        .filter(|it| it.to_ascii_uppercase().starts_with("AUTH ") && !it.contains('\n'));
    match command.and_then(|it| it.rsplit_once(' ')) {
        Some((start, password)) if spec["password"].is_null() => {
            spec["password"] = json!(password);
            format!("{start} ${{password}}\r\n")
        }
        _ => text.to_owned(),
    }
}

fn tcp(cx: &mut Context<'_>, backend: &Proxy<'_>, spec: &mut Value) -> Value {
    let (mut steps, mut connect_count) = (Value::Null, 0);
    for line in backend.all("tcp-check") {
        let step = match (line.arg(0), expectation(line.args_from(1))) {
            ("connect", _) => {
                connect_count += 1;
                if connect_count == 1 {
                    connect(line, spec);
                }
                Ok(Value::Null)
            }
            ("comment", _) => Ok(Value::Null),
            ("send", _) => Ok(json!({ "send": without_password(line.arg(1), spec) })),
            ("send-binary", _) => Ok(json!({ "send_hex": line.arg(1) })),
            ("expect", (false, "string", text)) => Ok(json!({ "expect": text })),
            ("expect", (false, "binary", text)) => Ok(json!({ "expect_hex": text })),
            ("expect", (false, "rstring", text)) => {
                Regex::from_pcre(text, false).map(|it| json!({ "expect_regex": it.pattern }))
            }
            _ => Err(no_equivalent(&line.words.join(" "))),
        };
        let step = if connect_count > 1 {
            Err(note!("A monitor opens one connection. Add a monitor for each further connection."))
        } else {
            step
        };
        if let Some(step) = cx.settle(line.id, step).filter(|it| !it.is_null()) {
            push(&mut steps, step);
        }
    }
    if steps.is_null() { steps } else { json!({ "steps": steps }) }
}
