//! LVS virtual servers.

use serde_json::{Value, json};

use super::{checks, leftover};
use crate::Outcome;
use crate::address::{Member, listeners, port};
use crate::context::{Context, has_marker};
use crate::directive::{Directive, after, is_in};
use crate::note::{Converted, bad_value, no_equivalent, tuning, undefined};
use crate::units::{number, scale_weights};

pub(super) fn convert(cx: &mut Context<'_>, top: &Directive, block: &Directive) {
    cx.spend(top.children().len());
    let pairs = match addresses(cx, top, block) {
        Ok(pairs) => pairs,
        Err(why) => return cx.mark_all(block, Outcome::Unconverted, Some(&why)),
    };
    cx.converted(block.id);
    let (mut server, mut pool) = (json!({ "protocol": "tcp", "mode": "nat" }), json!({}));
    for line in block.children() {
        let result = setting(cx, line, &mut server, &mut pool);
        if let Err(why) = result {
            cx.unconverted(line.id, why);
        }
    }
    if block.child("protocol").is_none() {
        cx.differs(
            block.id,
            note!("It has no `protocol`, so TCP is used. Check it against `ipvsadm -L`."),
        );
    }
    timeouts(cx, top, &mut server);
    let name = if block.arg(0) == "group" {
        block.arg(1).to_owned()
    } else {
        format!("{}-{}", block.arg(0), block.arg(1))
    };
    let name = if server["protocol"] == "udp" { format!("{name}-udp") } else { name };
    let own_port = &pairs[0].1;
    let keeps_port = members(cx, (block, &name), own_port, &mut pool);
    if server["mode"] != "nat" && (!keeps_port || pairs.iter().any(|it| it.1 != *own_port))
        || own_port.is_string()
    {
        server["translate_port"] = json!(false);
    }
    for line in block
        .all("real_server")
        .chain(block.all("sorry_server"))
        .filter(|_| server["mode"] != "nat")
    {
        if own_port.is_u64() && port(line.arg(1)).is_ok_and(|it| it != *own_port) {
            cx.differs(line.id, note!("With DR and TUN, packets keep the port {}. Port {} is used only by health checks, as in LVS.", own_port, line.arg(1)));
        }
    }
    server["pool"] = json!(cx.add("pools", &name, block.id, pool));
    for mut listener in listeners(&pairs) {
        crate::address::merge(&mut listener, server.clone());
        if listener["port_ranges"].is_array() {
            listener["port_ranges"] = json!(other_ports(top, block));
        }
        cx.add("virtual_servers", &name, block.id, listener);
    }
}

/// The ports of a service for any port: those that no other service on its address has.
fn other_ports(top: &Directive, block: &Directive) -> Vec<String> {
    let is_udp = |it: &Directive| {
        it.child("protocol").is_some_and(|it| it.arg(0).eq_ignore_ascii_case("udp"))
    };
    let neighbors = top
        .all("virtual_server")
        .filter(|it| it.arg(0) == block.arg(0) && is_udp(it) == is_udp(block));
    let taken = neighbors.filter_map(|it| it.arg(1).parse::<u16>().ok().filter(|it| *it > 0));
    let free = crate::address::free_ports(taken.map(|it| (it, it)).collect());
    free.into_iter().map(|(first, last)| format!("{first}-{last}")).collect()
}

/// The addresses and ports; at least one.
fn addresses(
    cx: &mut Context<'_>,
    top: &Directive,
    block: &Directive,
) -> Converted<Vec<(String, Value)>> {
    let lines = match block.arg(0) {
        "group" => {
            let group = top
                .all("virtual_server_group")
                .find(|it| it.arg(0) == block.arg(1))
                .ok_or_else(|| undefined(block.arg(1)))?;
            cx.converted(group.id);
            group.children().iter().map(|it| (it.id, &it.words[..])).collect()
        }
        _ => vec![(block.id, block.args())],
    };
    let (mut pairs, mut why_empty) = (Vec::new(), bad_value(block.arg(1)));
    for (id, words) in lines {
        let (text, number) = (crate::directive::word(words, 0), crate::directive::word(words, 1));
        if text == "fwmark" {
            let why = note!(
                "Virtual servers do not match firewall marks. List the addresses and ports that the mark stands for."
            );
            cx.unconverted(id, why.clone());
            why_empty = why;
            continue;
        }
        let number =
            if number.is_empty() || number == "0" { json!("1-65535") } else { port(number)? };
        pairs.extend(range(text)?.into_iter().map(|it| (it, number.clone())));
        cx.converted(id);
        cx.spend(pairs.len());
    }
    if pairs.is_empty() { Err(why_empty) } else { Ok(pairs) }
}

/// The addresses of `192.0.2.10` or `192.0.2.10-20`.
fn range(text: &str) -> Converted<Vec<String>> {
    let Some((first, last)) = text.split_once('-') else {
        return if has_marker(text) {
            Ok(vec![text.to_owned()])
        } else {
            Ok(vec![number::<std::net::IpAddr>(text)?.to_string()])
        };
    };
    let [a, b, c, d] = number::<std::net::Ipv4Addr>(first)?.octets();
    let last: u8 = number(last.rsplit('.').next().unwrap_or(last))?;
    Ok((d..=last).map(|d| format!("{a}.{b}.{c}.{d}")).collect())
}

fn setting(
    cx: &mut Context<'_>,
    line: &Directive,
    server: &mut Value,
    pool: &mut Value,
) -> Converted {
    let value = line.arg(0).to_ascii_lowercase();
    match line.name() {
        "protocol" if is_in("tcp udp", &value) => server["protocol"] = json!(value),
        "lb_kind" | "lvs_method" => {
            server["mode"] = json!(if value == "tun" { "tunnel" } else { &value });
            if after(line.args(), "type") == Some("gue") {
                server["packets"] = json!({ "tunnel": "gue", "gue_port": after(line.args(), "port").and_then(|it| it.parse::<u16>().ok()) });
            }
        }
        "lb_algo" | "lvs_sched" => algorithm(cx, line, pool),
        "persistence_timeout" if value == "0" => {}
        "persistence_timeout" => {
            let seconds = if value.is_empty() { 360 } else { number::<u64>(&value)? };
            crate::address::merge(
                &mut server["persistence"],
                json!({ "type": "source", "idle_timeout_s": seconds }),
            );
        }
        "persistence_granularity" => {
            let bits = crate::networks::network(&format!(
                "{}/{value}",
                if value.contains('.') { "0.0.0.0" } else { "::" }
            ))?
            .prefix_length();
            let key = if value.contains('.') { "ipv4_prefix_bits" } else { "ipv6_prefix_bits" };
            crate::address::merge(
                &mut server["persistence"],
                json!({ "type": "source", key: bits }),
            );
        }
        "ops" => cx.differs(line.id, note!("Datagrams from the same address and port go to the same member until the flow is idle.").visible().affects("member")),
        "quorum" if value == "0" || value == "1" => {}
        // An absent member keeps its connections, as one with weight 0 does.
        "inhibit_on_failure" | "sorry_server_inhibit" | "real_server" | "sorry_server" => {}
        name if is_in("delay_loop delay_before_retry retry connect_timeout virtualhost", name) => {
            return Ok(());
        }
        name if is_in(
            "nat_mask alpha omega warmup ha_suspend ip_family mh-fallback sh-fallback",
            name,
        ) =>
        {
            cx.not_needed(line.id, tuning());
            return Ok(());
        }
        "protocol" => return Err(no_equivalent(line.arg(0))),
        _ => leftover(cx, line),
    }
    cx.converted(line.id);
    Ok(())
}

fn algorithm(cx: &mut Context<'_>, line: &Directive, pool: &mut Value) {
    let (algorithm, is_same) = match line.arg(0) {
        "rr" | "wrr" | "fo" => return,
        "lc" | "wlc" => ("least_connections", true),
        "sh" => ("source_hash", false),
        "mh" => ("consistent_hash", false),
        _ => ("least_connections", false),
    };
    pool["algorithm"] = json!(algorithm);
    if algorithm.ends_with("hash") {
        cx.differs(line.id, crate::note::other_hash());
    } else if !is_same {
        cx.differs(
            line.id,
            note!("Ballast has no `{}`, so it uses least connections.", line.arg(0)),
        );
    }
}

fn timeouts(cx: &mut Context<'_>, top: &Directive, server: &mut Value) {
    let line = top
        .all("global_defs")
        .filter_map(|it| it.child("lvs_timeouts"))
        .last()
        .inspect(|it| cx.converted(it.id));
    let (protocol, default_s) =
        if server["protocol"] == "udp" { ("udp", 300) } else { ("tcp", 900) };
    let seconds = line
        .and_then(|it| after(it.args(), protocol)?.parse::<u64>().ok())
        .filter(|it| *it > 0)
        .unwrap_or(default_s);
    server[protocol]["idle_timeout_ms"] = json!(seconds.min(86_400) * 1_000);
}

/// Adds the members, and returns whether all have the virtual server's port.
fn members(
    cx: &mut Context<'_>,
    (block, name): (&Directive, &str),
    own_port: &Value,
    pool: &mut Value,
) -> bool {
    let lines: Vec<_> = block.all("real_server").chain(block.all("sorry_server")).collect();
    let algorithm = block.child("lb_algo").or(block.child("lvs_sched")).map_or("", |it| it.arg(0));
    let ignores_weights = is_in("rr lc fo", algorithm);
    let weight =
        |line: &&Directive| line.child("weight").and_then(|it| it.arg(0).parse().ok()).unwrap_or(1);
    // `fo` sends everything to the available server with the highest weight, or to the last of several.
    let mut ranking: Vec<_> = block.all("real_server").filter(|_| algorithm == "fo").collect();
    ranking.sort_by_key(weight);
    cx.spend(ranking.len().pow(2));
    let mut weights: Vec<u64> =
        lines.iter().map(weight).map(|it| if ignores_weights { it.min(1) } else { it }).collect();
    if !scale_weights(&mut weights) {
        cx.differs(block.id, note!("The weights are scaled to the range 1 to 256."));
    }
    let (has_sorry, mut keeps_port) = (block.child("sorry_server").is_some(), true);
    let monitors: Vec<_> =
        lines.iter().map(|line| checks::monitors(cx, block, line, name)).collect();
    let shared = monitors.iter().find(|it| !it.is_empty());
    pool["monitors"] = json!(shared);
    for ((line, weight), own) in lines.into_iter().zip(weights).zip(&monitors) {
        let number = port(line.arg(1))
            .unwrap_or_else(|_| if own_port.is_string() { json!(80) } else { own_port.clone() });
        if own_port.is_string() && port(line.arg(1)).is_err() {
            cx.differs(line.id, note!("A member needs a port, so it gets 80, which only monitors use. Traffic keeps its port."));
        }
        keeps_port &= number == *own_port;
        let rank = ranking.iter().position(|it| it.id == line.id).map(|it| it + 1);
        let member = Member::new(cx, line.arg(0), number);
        let Some(mut member) = cx.settle(line.id, member) else { continue };
        let is_sorry = line.name() == "sorry_server";
        member.set_monitors(own, shared);
        crate::address::merge(
            &mut member.spec,
            json!({
                "weight": (weight != 1).then_some(weight), "priority": rank.or((has_sorry && !is_sorry).then_some(1)),
                "connection_limit": line.child("uthreshold").and_then(|it| it.arg(0).parse::<u64>().ok()).filter(|it| *it > 0),
                crate::output::ORIGIN: line.id.0,
            }),
        );
        for setting in line.children().iter().filter(|it| !checks::is_check(it)) {
            match setting.name() {
                "weight" | "uthreshold" | "inhibit_on_failure" => cx.converted(setting.id),
                name if is_in(
                    "delay_loop delay_before_retry retry connect_timeout virtualhost",
                    name,
                ) => {}
                _ => leftover(cx, setting),
            }
        }
        member.add_to(cx, pool, None);
    }
    pool["priority_min_members"] = json!((has_sorry || algorithm == "fo").then_some(1));
    keeps_port
}
