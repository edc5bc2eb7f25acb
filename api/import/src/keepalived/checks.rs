//! The health checks of real servers.

use serde_json::{Value, json};

use super::{command, leftover};
use crate::Outcome;
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::note::{Converted, no_equivalent, tuning};
use crate::probe;
use crate::units::duration_ms;

pub(super) fn is_check(line: &Directive) -> bool {
    is_in("*_CHECK HTTP_GET SSL_GET", line.name())
}

/// Adds the monitors of a real server, and returns their names.
pub(super) fn monitors(
    cx: &mut Context<'_>,
    server: &Directive,
    real: &Directive,
    name: &str,
) -> Vec<String> {
    let mut names = Vec::new();
    for check in real.children().iter().filter(|it| is_check(it)) {
        cx.spend(10 * server.children().len());
        match specs(cx, [server, real, check]) {
            Ok(list) => names.extend(
                list.into_iter().map(|spec| cx.add_described("monitors", name, check.id, "", spec)),
            ),
            Err(why) => cx.mark_all(check, Outcome::Unconverted, Some(&why)),
        }
    }
    names
}

/// The monitors for one check. Its settings are inherited from the real and the virtual server.
fn specs(cx: &mut Context<'_>, blocks: [&Directive; 3]) -> Converted<Vec<Value>> {
    let [server, real, check] = blocks;
    cx.converted(check.id);
    let mut take = |names: &[&str]| {
        blocks
            .iter()
            .rev()
            .find_map(|block| names.iter().find_map(|it| block.child(it)))
            .inspect(|it| cx.converted(it.id))
    };
    let mut ms = |names: &[&str], default| {
        take(names)
            .and_then(|it| duration_ms(it.arg(0), 1_000).ok())
            .filter(|it| *it > 0)
            .unwrap_or(default)
    };
    let mut spec = json!({
        "interval_ms": ms(&["delay_loop"], 60_000), "timeout_ms": ms(&["connect_timeout", "misc_timeout"], 5_000),
        "transition_interval_ms": ms(&["delay_before_retry"], if check.name().ends_with("_GET") { 3_000 } else { 1_000 }), "rise": 1,
    });
    let retries = take(&["retry", "nb_get_retry"]).and_then(|it| it.arg(0).parse::<u64>().ok());
    spec["fall"] = json!(retries.unwrap_or(u64::from(check.name() != "MISC_CHECK")).min(99) + 1);
    spec["port"] = json!(
        take(&["connect_port"])
            .map(|it| it.arg(0))
            .filter(|it| *it != real.arg(1))
            .and_then(|it| it.parse::<u16>().ok())
    );
    let host = take(&["virtualhost"]).map(|it| it.arg(0));
    let fields = match check.name() {
        "TCP_CHECK" => vec![json!({ "type": "tcp" })],
        "PING_CHECK" => vec![json!({ "type": "icmp" })],
        "SMTP_CHECK" => vec![
            json!({ "type": "smtp", "smtp": take(&["helo_name"]).map(|it| json!({ "hello": it.arg(0) })) }),
        ],
        "UDP_CHECK" => {
            let udp = json!({ "answer_required": take(&["require_reply"]).is_some(), "send_hex": take(&["payload"]).map(|it| it.args().concat()) });
            vec![json!({ "type": "udp", "udp": udp })]
        }
        "DNS_CHECK" => vec![dns(
            take(&["name"]).map_or(".", |it| it.arg(0)),
            take(&["type"]).map_or("SOA", |it| it.arg(0)),
        )],
        "MISC_CHECK" => {
            let line = take(&["misc_path"]).ok_or_else(|| crate::note::undefined("misc_path"))?;
            vec![
                json!({ "type": "external", "external": { "program": program(cx, server, real, line) } }),
            ]
        }
        "HTTP_GET" | "SSL_GET" => check.all("url").map(|url| http(cx, check, url, host)).collect(),
        other => return Err(no_equivalent(other)),
    };
    for line in check.children() {
        match line.name() {
            _ if cx.is_settled(line.id) => {}
            "connect_ip" if line.arg(0) == real.arg(0) => cx.converted(line.id),
            name if is_in("warmup alpha user http_protocol fast_recovery enable_sni", name) => {
                cx.not_needed(line.id, tuning());
            }
            _ => leftover(cx, line),
        }
    }
    let with_timing = |mut fields| {
        crate::address::merge(&mut fields, spec.clone());
        fields
    };
    Ok(fields.into_iter().map(with_timing).collect())
}

/// The program for a `misc_path`. It gets the member's address and port as its third and fourth argument.
fn program(cx: &mut Context<'_>, server: &Directive, real: &Directive, line: &Directive) -> String {
    let general = |real: &Directive, line| {
        let word = |it: &str| {
            if it == real.arg(1) { "\"$4\"".to_owned() } else { it.replace(real.arg(0), "\"$3\"") }
        };
        command(line).split(' ').map(word).collect::<Vec<_>>().join(" ")
    };
    let commands = |real| -> Vec<_> {
        Directive::all(real, "MISC_CHECK")
            .filter_map(|it| Some(general(real, it.child("misc_path")?)))
            .collect()
    };
    let mut all: Vec<_> = server.all("real_server").map(|it| (it, commands(it))).collect();
    all.retain(|it| !it.1.is_empty());
    cx.spend(20 * all.len());
    if all.iter().all(|it| it.1 == all[0].1) {
        return cx.node.program(&general(real, line));
    }
    let cases = all.iter().map(|(real, commands)| {
        let port =
            if real.arg(1).parse::<u16>().is_ok_and(|it| it > 0) { real.arg(1) } else { "*" };
        format!("{}/{port}) {} ;; ", real.arg(0), commands.join(" && "))
    });
    let script = format!("case \"$3/$4\" in {}*) false ;; esac", cases.collect::<String>());
    cx.node.named_program(command(line).split(' ').next().unwrap_or_default(), &script)
}

fn http(cx: &mut Context<'_>, check: &Directive, url: &Directive, host: Option<&str>) -> Value {
    let mut http = json!({ "host": host, "expect_status": ["200-299"] });
    cx.converted(url.id);
    for line in url.children() {
        match (line.name(), crate::policy::regex::unescape(line.arg(0))) {
            ("path", _) => http["path"] = json!(line.arg(0)),
            ("virtualhost", _) => http["host"] = json!(line.arg(0)),
            ("status_code", _) => {
                http["expect_status"] = probe::statuses(|it| {
                    probe::is_listed(line.args().iter().map(String::as_str), it)
                });
            }
            ("regex", Some(text)) if url.child("regex_no_match").is_none() => {
                http["expect_body"] = json!(text);
            }
            _ => cx.unconverted(
                line.id,
                note!("An HTTP monitor can look only for a fixed string, so this one checks only the status."),
            ),
        }
        cx.converted(line.id);
    }
    json!({ "type": "http", "http": http, "encryption": (check.name() == "SSL_GET").then(|| json!({ "verify": false })) })
}

/// A UDP monitor that sends a query, and expects a response without an error (RFC 1035 §4.1).
fn dns(name: &str, kind: &str) -> Value {
    let types = [("A", 1), ("NS", 2), ("CNAME", 5), ("MX", 15), ("TXT", 16), ("AAAA", 28)];
    let kind = types.iter().find(|it| it.0.eq_ignore_ascii_case(kind)).map_or(6, |it| it.1);
    let labels = name
        .split('.')
        .filter(|it| !it.is_empty())
        .flat_map(|it| [it.len() as u8].into_iter().chain(it.bytes()));
    let query =
        [0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0].into_iter().chain(labels).chain([0, 0, kind, 0, 1]);
    let hex: String = query.map(|byte| format!("{byte:02x}")).collect();
    json!({ "type": "udp", "udp": { "send_hex": hex, "expect": r"(?s)^\x00\x01[\x80-\xff][\x00\x10\x20\x30\x80\x90\xa0\xb0]" } })
}
