//! Health monitors.

use serde_json::{Value, json};

use super::names::split_destination;
use super::{Objects, inherited};
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::files::file_name;
use crate::note::{Converted, no_equivalent, tuning, undefined};
use crate::policy::regex::{Regex, is_match, unescape};
use crate::probe;

const BUILT_IN: &str = "http https http2 http_head_f5 https_443 https_head_f5 tcp tcp_half_open tcp_echo udp icmp gateway_icmp smtp ldap";

/// Adds the monitors of a pool's `monitor` line, and returns their names.
pub(super) fn add_all<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    pool: &Directive,
    line: &'a Directive,
) -> Value {
    let names = if line.arg(0) == "min" { line.args_from(3) } else { line.args() };
    if line.arg(0) == "min" && line.arg(1) != names.len().to_string() {
        cx.differs(line.id, note!("A member is up only while all of its monitors pass."));
    }
    let mut added = Vec::new();
    for name in names.iter().filter(|it| !is_in("none default", it)) {
        let result = add(cx, objects, pool, line, name);
        added.extend(cx.settle(line.id, result));
    }
    json!((!added.is_empty()).then_some(added))
}

fn add<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    pool: &Directive,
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
    let mut take = |name: &str| {
        lines
            .remove(name)
            .inspect(|it| cx.converted(it.id))
            .filter(|it| !is_in("none disabled", it.arg(0)) && !it.arg(0).is_empty())
    };
    let mut seconds = |name, default| {
        take(name).and_then(|it| it.arg(0).parse::<u64>().ok()).unwrap_or(default).clamp(1, 86_400)
    };
    let (interval_s, timeout_s) = (seconds("interval", 5), seconds("timeout", 16));
    let port = take("destination")
        .and_then(|it| split_destination(it.arg(0)).ok())
        .map(|it| it.1)
        .filter(|it| *it > 0);
    // BIG-IP marks a member down when no check has passed within the timeout.
    let mut spec = json!({
        "interval_ms": interval_s * 1_000, "timeout_ms": interval_s * 1_000, "fall": (timeout_s / interval_s).clamp(1, 100), "rise": 1,
        "port": port.or((root == "https_443").then_some(443)),
    });
    let (send, receive, user, database) =
        (take("send"), take("recv"), take("username"), take("database"));
    let send_text = send.map(|it| it.arg(0).replace("\\r", "\r").replace("\\n", "\n"));
    let pattern =
        receive.map(|it| Regex::from_pcre(it.arg(0), false).map(|it| it.pattern)).transpose()?;
    let fields = match kind.split(['_', '-']).next().unwrap_or(kind) {
        "http" | "https" | "http2" => {
            let mut http = json!({ "expect_status": ["200-599"] });
            send.zip(send_text)
                .inspect(|(line, text)| probe::http_request(cx, line.id, text, &mut http));
            receive
                .zip(pattern)
                .inspect(|(line, pattern)| expectation(cx, line, pattern, &mut http));
            json!({ "type": "http", "http": http, "encryption": if kind.starts_with("https") { json!({ "verify": false }) } else { Value::Null } })
        }
        "tcp" if send.is_some() || receive.is_some() => {
            json!({ "type": "tcp", "tcp": { "steps": [{ "send": send_text, "expect_regex": pattern }] } })
        }
        "tcp" => json!({ "type": "tcp" }),
        "udp" => {
            json!({ "type": "udp", "udp": { "send": send_text, "answer_required": pattern.is_some(), "expect": pattern } })
        }
        "icmp" | "gateway" => json!({ "type": "icmp", "port": null }),
        "smtp" | "ldap" => json!({ "type": kind }),
        "mysql" | "postgresql" => {
            json!({ "type": kind, kind: { "user": user.map(|it| it.arg(0)), "database": database.map(|it| it.arg(0)) } })
        }
        _ => {
            cx.differs(id, note!("A TCP monitor replaces the `{}` check.", kind));
            json!({ "type": "tcp" })
        }
    };
    crate::address::merge(&mut spec, fields);
    for (key, line) in lines {
        match (key, line.arg(0)) {
            (_, "none" | "disabled" | "0" | "no" | "") => cx.converted(line.id),
            _ if is_in(
                "adaptive* ip-dscp cipherlist compatibility ssl-profile debug count",
                key,
            ) =>
            {
                cx.mark_all(line, crate::Outcome::NotNeeded, Some(&tuning()));
            }
            ("password", _) => cx.unconverted(
                line.id,
                note!("The password is encrypted with the device's key. Set it on the monitor."),
            ),
            _ => cx.unconverted(line.id, no_equivalent(key)),
        }
    }
    let description = lineage.first().map(|it| super::description(cx, it)).unwrap_or_default();
    Ok(cx.add_described("monitors", file_name(name), id, &description, spec))
}

/// BIG-IP searches the whole response. A pattern that matches status lines is taken to mean them.
fn expectation(cx: &mut Context<'_>, line: &Directive, pattern: &str, http: &mut Value) {
    let matches = |status: u16| {
        let reason =
            [(200, "OK"), (301, "Moved Permanently"), (302, "Found"), (401, "Unauthorized")]
                .into_iter()
                .find(|it| it.0 == status);
        ["1.0", "1.1"].iter().any(|version| {
            is_match(pattern, &format!("HTTP/{version} {status} {}", reason.map_or("", |it| it.1)))
        })
    };
    let is_status = pattern.contains(|c: char| c.is_ascii_digit())
        && (200..500).any(matches)
        && cx.spend(20_000);
    match unescape(pattern) {
        _ if is_status => http["expect_status"] = probe::statuses(matches),
        Some(text) if http["method"] != "HEAD" => http["expect_body"] = json!(text),
        _ => {
            http["expect_status"] = Value::Null;
            cx.unconverted(
                line.id,
                note!("An HTTP monitor can look only for a fixed string, so this one checks only the status."),
            );
        }
    }
}
