//! Health monitors.

use serde_json::{Value, json};

use super::names::split_destination;
use super::pools::Usage;
use super::profiles::Lines;
use super::{Objects, inherited};
use crate::context::{Context, Id};
use crate::directive::{Directive, is_in};
use crate::files::file_name;
use crate::note::{Converted, no_equivalent, tuning, undefined};
use crate::policy::regex::{Regex, is_match};
use crate::probe;

const BUILT_IN: &str = "http https http2 http2_head_f5 http_head_f5 https_443 https_head_f5 tcp tcp_half_open tcp_echo udp icmp gateway_icmp smtp ldap";
const OVER_UDP: &str = "radius* dns sip snmp wap tftp";

/// Adds the monitors of a pool's `monitor` line, and returns their names.
pub(super) fn add_all<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    owner: (&Directive, &Usage),
    line: &'a Directive,
) -> Value {
    let names = if line.arg(0) == "min" { line.args_from(3) } else { line.args() };
    if line.arg(0) == "min" && line.arg(1) != names.len().to_string() {
        cx.differs(line.id, note!("A member is up only while all of its monitors pass."));
    }
    let mut added = Vec::new();
    for name in names.iter().filter(|it| !is_in("none default", it)) {
        let result = add(cx, objects, owner, line, name);
        added.extend(cx.settle(line.id, result));
    }
    json!((!added.is_empty()).then_some(added))
}

fn add<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    (pool, usage): (&Directive, &Usage),
    line: &Directive,
    name: &'a str,
) -> Converted<String> {
    let (lineage, root) = objects.lineage("monitor", name, pool);
    let kind = lineage
        .first()
        .map(|it| it.arg(0))
        .or(is_in(BUILT_IN, root).then_some(root))
        .ok_or_else(|| undefined(name))?;
    let mut lines = inherited(cx, &lineage);
    let id = lineage.first().map_or(line.id, |it| it.id);
    let mut take = |name: &str| take(cx, &mut lines, name);
    let mut seconds = |name, default| {
        take(name).and_then(|it| it.arg(0).parse::<u64>().ok()).unwrap_or(default).clamp(1, 86_400)
    };
    let (interval_s, timeout_s) = (seconds("interval", 5), seconds("timeout", 16));
    let destination =
        take("destination").and_then(|it| Some((it.id, split_destination(it.arg(0)).ok()?)));
    let port = destination.map(|it| it.1.1).filter(|it| *it > 0);
    // BIG-IP marks a member down when no check has passed within the timeout.
    let mut spec = json!({
        "interval_ms": interval_s * 1_000, "timeout_ms": interval_s * 1_000, "fall": (timeout_s / interval_s).clamp(1, 100), "rise": 1,
        "port": port.or((root == "https_443").then_some(443)),
    });
    if let Some((id, _)) =
        destination.filter(|it| !is_in("any any6 0.0.0.0 ::", it.1.0) && it.1.0 != "*")
    {
        cx.differs(id, note!("Monitors probe the member's own address."));
    }
    crate::address::merge(&mut spec, check(cx, (id, kind), usage, &mut lines)?);
    lines.into_values().for_each(|line| other_setting(cx, line));
    let description = lineage.first().map(|it| super::description(cx, it)).unwrap_or_default();
    Ok(cx.add_described("monitors", file_name(name), id, &description, spec))
}

fn take<'a>(cx: &mut Context<'_>, lines: &mut Lines<'a>, name: &str) -> Option<&'a Directive> {
    super::profiles::take(cx, lines, name).filter(|it| !it.arg(0).is_empty())
}

/// The type of the monitor, and the fields for that type.
fn check(
    cx: &mut Context<'_>,
    (id, kind): (Id, &str),
    usage: &Usage,
    lines: &mut Lines<'_>,
) -> Converted<Value> {
    let mut take = |name: &str| take(cx, lines, name);
    let (send, receive, user, database) =
        (take("send"), take("recv"), take("username"), take("database"));
    let is_tcp = take("mode").is_some_and(|it| is_in("tcp tls sips", it.arg(0)));
    // Without the inversion or the password, healthy members would fail the test.
    let obstacle = take("reverse").or(user.filter(|_| kind.starts_with("http")));
    let receive = receive.filter(|_| obstacle.is_none());
    obstacle.inspect(|it| {
        cx.unconverted(
            it.id,
            note!("Ballast has no `{}`, so this monitor accepts any response.", it.name()),
        );
    });
    let send = send.map(|it| (it.id, it.arg(0).replace("\\r", "\r").replace("\\n", "\n")));
    let text = send.as_ref().map(|it| &it.1);
    // BIG-IP ignores case, and searches across lines.
    let pattern = receive.map(|it| Regex::from_pcre(it.arg(0), false)).transpose()?;
    let pattern = pattern.map(|it| format!("(?is){}", it.pattern));
    Ok(match kind.split(['_', '-']).next().unwrap_or(kind) {
        "http" | "https" | "http2" => {
            http(cx, kind, send.unwrap_or((id, "GET /".to_owned())), pattern.as_deref())
        }
        "tcp" if text.is_some() || pattern.is_some() => {
            json!({ "type": "tcp", "tcp": { "steps": [{ "send": text, "expect_regex": pattern }] } })
        }
        "tcp" => json!({ "type": "tcp" }),
        "udp" => {
            json!({ "type": "udp", "udp": { "send": text, "answer_required": pattern.is_some(), "expect": pattern } })
        }
        "icmp" | "gateway" => json!({ "type": "icmp", "port": null }),
        "smtp" | "ldap" => json!({ "type": kind }),
        "mysql" | "postgresql" => {
            json!({ "type": kind, kind: { "user": user.map(|it| it.arg(0)), "database": database.map(|it| it.arg(0)) } })
        }
        _ if !is_tcp && (usage.is_udp || is_in(OVER_UDP, kind)) => {
            cx.differs(id, note!("A UDP monitor replaces the `{}` check. It fails only if the port is unreachable.", kind));
            json!({ "type": "udp", "udp": { "answer_required": false } })
        }
        _ => {
            cx.differs(id, note!("A TCP monitor replaces the `{}` check.", kind));
            json!({ "type": "tcp" })
        }
    })
}

fn other_setting(cx: &mut Context<'_>, line: &Directive) {
    let key = line.name();
    match (key, line.arg(0)) {
        (_, "none" | "disabled" | "0" | "no" | "") => cx.converted(line.id),
        _ if is_in("adaptive* ip-dscp cipherlist compatibility ssl-profile debug count", key) => {
            cx.mark_all(line, crate::Outcome::NotNeeded, Some(&tuning()));
        }
        ("password", _) => cx.unconverted(
            line.id,
            note!("The password is encrypted with the device's key. Set it on the monitor."),
        ),
        _ => cx.unconverted(line.id, no_equivalent(key)),
    }
}

/// BIG-IP searches the status line, the headers and the body. A TCP script does the same, so it is used unless the
/// pattern is about the status and an HTTP monitor can send the request.
fn http(
    cx: &mut Context<'_>,
    kind: &str,
    (id, request): (Id, String),
    pattern: Option<&str>,
) -> Value {
    let encryption = kind.starts_with("https").then(|| json!({ "verify": false }));
    let statuses = pattern
        .filter(|it| it.contains(|c: char| c.is_ascii_digit()) && cx.spend(20_000))
        .and_then(statuses);
    let mut names =
        request.lines().skip(1).filter_map(|it| Some(it.split_once(':')?.0.to_ascii_lowercase()));
    let is_plain =
        is_in("GET* HEAD* OPTIONS*", &request) && names.all(|it| is_in("host connection", &it));
    if pattern.is_some() && !(statuses.is_some() && is_plain) && kind != "http2" {
        let send = match (request.contains("\r\n\r\n"), request.contains(" HTTP/")) {
            (true, _) => request,
            (false, true) => format!("{}\r\n\r\n", request.trim_end()),
            (false, false) => format!("{} HTTP/1.0\r\n\r\n", request.trim_end()),
        };
        return json!({ "type": "tcp", "tcp": { "steps": [{ "send": send, "expect_regex": pattern }] }, "encryption": encryption });
    }
    if let Some(pattern) = pattern.filter(|_| statuses.is_none()) {
        cx.unconverted(
            id,
            note!(
                "Ballast has no `{}`, so this monitor accepts any response.",
                format!("recv {}", &pattern[5..])
            ),
        );
    }
    let mut http = json!({ "expect_status": statuses.unwrap_or_else(|| json!(["200-599"])) });
    probe::http_request(cx, id, &request, &mut http);
    json!({ "type": "http", "http": http, "encryption": encryption })
}

/// The statuses whose status line the pattern matches, if a healthy member can have one of them.
fn statuses(pattern: &str) -> Option<Value> {
    const REASONS: [(u16, &str); 4] =
        [(200, "OK"), (301, "Moved Permanently"), (302, "Found"), (401, "Unauthorized")];
    let matches = |status: u16| {
        let reason = REASONS.iter().find(|it| it.0 == status).map_or("", |it| it.1);
        ["1.0", "1.1"]
            .iter()
            .any(|version| is_match(pattern, &format!("HTTP/{version} {status} {reason}")))
    };
    REASONS.iter().any(|it| matches(it.0)).then(|| probe::statuses(matches))
}
