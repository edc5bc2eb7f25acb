//! Rewrites the real servers of keepalived.conf and of `ipvsadm` output as `server` lines.
//!
//! Invariant: every line keeps its number. Virtual addresses never become members.

use super::{is_endpoint, server, statements, words};

/// The rewritten text; none if it names no real server.
pub(super) fn rewritten(text: &str) -> Option<String> {
    let mut lines = Vec::<String>::new();
    // The line of the last `real_server`, which a `weight` statement belongs to.
    let (mut last, mut is_lvs) = (None, false);
    for line in text.lines() {
        let mut new = String::new();
        for statement in statements(line.split('!').next().unwrap_or_default()) {
            let words = words(statement);
            let option = |names: [&str; 2]| {
                words.get(words.iter().position(|word| names.contains(word))? + 1).copied()
            };
            let real = match words[..] {
                ["real_server", ref place @ ..] => place.join(" "),
                ["sorry_server", ref place @ ..] => format!("{} backup", place.join(" ")),
                ["->", place, ref rest @ ..] if place != "RemoteAddress:Port" => {
                    format!("{place}{}", weight(rest.get(1).copied()))
                }
                ["-a" | "ipvsadm", ..] => match option(["-r", "--real-server"]) {
                    Some(place) => format!("{place}{}", weight(option(["-w", "--weight"]))),
                    None => continue,
                },
                ["weight", number] => {
                    if let Some(at) = last.take() {
                        lines.get_mut(at).unwrap_or(&mut new).push_str(&weight(Some(number)));
                    }
                    continue;
                }
                // Servers in other notations may be mixed in.
                [first, ..] if server(statement).is_some() || has_port(first) => {
                    new = format!("{new};{statement}");
                    continue;
                }
                _ => continue,
            };
            new = format!("{new};server {real}");
            (last, is_lvs) = (Some(lines.len()), true);
        }
        lines.push(new);
    }
    is_lvs.then(|| lines.join("\n"))
}

/// A bare address may be an entry of `virtual_ipaddress`.
fn has_port(word: &str) -> bool {
    is_endpoint(word)
        && (word.contains("]:") || word.matches(':').count() == 1 || word.contains("://"))
}

/// In IPVS, a server with weight 0 gets no new connections.
fn weight(number: Option<&str>) -> String {
    match number {
        Some("0") => " disabled".to_owned(),
        Some(number) => format!(" weight={number}"),
        None => String::new(),
    }
}
