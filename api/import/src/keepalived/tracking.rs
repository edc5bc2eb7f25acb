//! Tracked scripts, processes and files. Each becomes the external monitor of a pool that the group tracks.

use serde_json::{Value, json};

use super::{command, leftover};
use crate::Outcome;
use crate::address::push;
use crate::context::Context;
use crate::directive::{Directive, after, is_in};
use crate::files::file_name;
use crate::note::undefined;
use crate::units::duration_ms;

const PROXIES: [&str; 2] = ["haproxy", "nginx"];
/// What a command or a script's name consists of, besides the proxy's name, if it only tests that the proxy runs.
const LIVENESS_WORDS: &str = "active alive bash check checker chk ck exit grep health healthcheck is keepalived \
    killall l monitor null pgrep pid pidof pkill proc process ps py run running script service sh state status \
    sudo systemctl test track up wc";

/// Converts a `track_script`, `track_process` or `track_file` block.
pub(super) fn convert(cx: &mut Context<'_>, top: &Directive, list: &Directive, spec: &mut Value) {
    let kinds = match list.name() {
        "track_script" => "vrrp_script",
        "track_process" => "vrrp_track_process",
        _ => "vrrp_track_file track_file",
    };
    for line in list.children() {
        cx.spend(top.children().len());
        let found =
            top.children().iter().find(|it| is_in(kinds, it.name()) && it.arg(0) == line.name());
        if let Some(check) = cx.settle(line.id, found.ok_or_else(|| undefined(line.name()))) {
            track(cx, line, check, spec);
        }
    }
}

fn track(cx: &mut Context<'_>, line: &Directive, check: &Directive, spec: &mut Value) {
    let weighted = Some(line).filter(|it| it.has("weight")).or(check.child("weight"));
    let weight = weighted.and_then(|it| after(&it.words, "weight")?.parse::<i64>().ok());
    let is_file = check.name().ends_with("_file");
    let weight = weight.unwrap_or(is_file.into());
    // A file's value is multiplied by the weight, so with a positive weight, zero is the bad state.
    let is_reversed = weighted.is_some_and(|it| it.has("reverse")) != (is_file && weight > 0);
    let command = test_command(check);
    if !is_reversed && tests_only_the_proxy(&command) {
        let why = note!(
            "The check is left out, because it is for a proxy that Ballast replaces. A node gives up its addresses when it stops serving."
        );
        return cx.mark_all(check, Outcome::Different, Some(&why));
    }
    cx.converted(check.id);
    for setting in check.children() {
        match is_in(
            "script process file weight interval timeout rise fall user init_fail",
            setting.name(),
        ) {
            true => cx.converted(setting.id),
            false => leftover(cx, setting),
        }
    }
    let text = format!("{command} {}", line.name()).to_ascii_lowercase();
    if !is_file && PROXIES.iter().chain(&["localhost", "127.0.0.1"]).any(|it| text.contains(it)) {
        cx.differs(check.id, note!("If the check needs the proxy that Ballast replaces, or its status page, it fails on every node. Adapt or remove it."));
    }
    let command = if is_reversed { format!("! ({command})") } else { command };
    let pool = pool(cx, check, &command);
    let penalty = if weight == 0 { 100 } else { weight.unsigned_abs().min(100) };
    let tracked = json!({ "pool": pool, "up_min_percent": 100, "weight": penalty });
    if spec["tracking"]["pools"].as_array().is_none_or(|it| !it.contains(&tracked)) {
        push(&mut spec["tracking"]["pools"], tracked);
    }
    cx.differs(check.id, note!("The script runs as the user ballast. A node where it fails hands the group to one where it passes, whatever the weight."));
    if weight == 0 || weight <= -254 {
        cx.differs(check.id, note!("If the check fails on every node, keepalived releases the addresses, but Ballast keeps them on one node. To keep clients away from an unfit server, such as a replica, use a virtual server with a monitor.").visible());
    }
}

/// A shell command that succeeds if the script does, the process runs, or the file is absent or holds zero.
fn test_command(check: &Directive) -> String {
    let quoted = |line: &Directive| format!("'{}'", line.arg(0).replace('\'', r"'\''"));
    match (check.child("process"), check.child("file")) {
        (Some(line), _) => format!("pgrep -x {}", quoted(line)),
        (_, Some(line)) => format!("! grep -qs '[1-9]' {}", quoted(line)),
        _ => check.child("script").map(command).unwrap_or_default(),
    }
}

fn tests_only_the_proxy(command: &str) -> bool {
    let names = command.split_whitespace().filter(|it| !it.starts_with('-')).map(file_name);
    let text = names.collect::<Vec<_>>().join(" ").to_ascii_lowercase();
    let rest = PROXIES.iter().fold(text.clone(), |text, it| text.replace(it, " "));
    let mut words = rest.split(|c: char| !c.is_ascii_alphabetic());
    rest != text && words.all(|it| it.is_empty() || is_in(LIVENESS_WORDS, it))
}

fn pool(cx: &mut Context<'_>, check: &Directive, command: &str) -> String {
    let ms = |name| check.child(name).and_then(|it| duration_ms(it.arg(0), 1_000).ok());
    let count = |name| {
        check.child(name).and_then(|it| it.arg(0).parse::<u64>().ok()).unwrap_or(1).clamp(1, 100)
    };
    let interval_ms = ms("interval").unwrap_or(1_000).max(100);
    let monitor = json!({
        "type": "external", "external": { "program": cx.node.named_program(check.arg(0), command) }, "interval_ms": interval_ms,
        "timeout_ms": ms("timeout").unwrap_or(interval_ms), "fall": count("fall"), "rise": count("rise"),
    });
    let monitor = cx.add("monitors", check.arg(0), check.id, monitor);
    let members = json!([{ "name": "local", "address": "127.0.0.1", "port": 1 }]);
    cx.add("pools", check.arg(0), check.id, json!({ "members": members, "monitors": [monitor] }))
}
