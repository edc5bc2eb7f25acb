//! VRRP instances and sync groups.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::{command, leftover};
use crate::Outcome;
use crate::address::push;
use crate::context::{Context, has_marker};
use crate::directive::{Directive, after, is_in};
use crate::note::{bad_value, tuning, undefined};
use crate::units::{duration_ms, number};

pub(super) fn convert(cx: &mut Context<'_>, top: &Directive) {
    let mut done = HashSet::new();
    for sync in top.all("vrrp_sync_group") {
        let mut instances = Vec::new();
        for line in sync.all("group").flat_map(Directive::children) {
            for name in
                line.words.iter().filter(|_| cx.spend(top.children().len())).collect::<Vec<_>>()
            {
                let found = top
                    .all("vrrp_instance")
                    .find(|it| it.arg(0) == name)
                    .ok_or_else(|| undefined(name));
                instances.extend(cx.settle(line.id, found).filter(|it| done.insert(it.id)));
            }
        }
        group(cx, top, Some(sync), &instances);
    }
    let mut seen = HashSet::new();
    for instance in top.all("vrrp_instance") {
        let identity =
            ["virtual_router_id", "interface"].map(|it| instance.child(it).map(|it| it.arg(0)));
        let first_address = instance
            .child("virtual_ipaddress")
            .and_then(|it| it.children().first())
            .map(Directive::name);
        if !seen.insert((identity[0], first_address)) {
            cx.mark_all(
                instance,
                Outcome::NotNeeded,
                Some(&note!(
                    "This is the peer of an earlier instance. One traffic group covers all nodes."
                )),
            );
        } else if !done.contains(&instance.id) {
            group(cx, top, None, &[instance]);
        }
    }
    if top.child("vrrp_instance").is_some() {
        cx.defaults.push(note!("Ballast speaks VRRP version 3. Stop keepalived before you apply the result, or both hold the addresses (docs/high-availability.md#migrate-from-keepalived).").visible());
    }
}

fn group(
    cx: &mut Context<'_>,
    top: &Directive,
    sync: Option<&Directive>,
    instances: &[&Directive],
) {
    let Some(owner) = sync.or(instances.first().copied()).filter(|_| !instances.is_empty()) else {
        return;
    };
    let mut spec =
        json!({ "advert_interval_ms": 1_000, "failback": { "enabled": true, "delay_s": 0 } });
    let interfaces: Vec<_> =
        instances.iter().filter_map(|it| it.child("interface")).map(|it| it.arg(0)).collect();
    let mut hooks = Vec::new();
    // The first instance comes last, so that its settings apply.
    for block in instances.iter().rev().copied().chain(sync) {
        cx.converted(block.id);
        for line in block.children() {
            match line.name() {
                "track_script" => {
                    line.children().iter().for_each(|it| track_script(cx, top, it, &mut spec));
                }
                "track_interface" => track_interfaces(cx, line, &interfaces),
                name if name.starts_with("notify") => hooks.push((block, line)),
                _ => setting(cx, line, &mut spec),
            }
            cx.converted(line.id);
        }
    }
    for line in instances.iter().skip(1).filter_map(|it| it.child("virtual_router_id")) {
        cx.differs(line.id, note!("A sync group becomes one traffic group, which uses the first instance's ID and interface."));
    }
    for list in instances
        .iter()
        .flat_map(|it| it.children())
        .filter(|it| it.name().starts_with("virtual_ipaddress"))
    {
        list.children().iter().for_each(|line| address(cx, line, &mut spec));
    }
    let name = cx.add("traffic_groups", owner.arg(0), owner.id, spec);
    hooks.into_iter().for_each(|(block, line)| hook(cx, &name, block, line));
}

fn setting(cx: &mut Context<'_>, line: &Directive, spec: &mut Value) {
    match line.name() {
        "virtual_router_id" if has_marker(line.arg(0)) => spec["virtual_router_id"] = json!({ "$env-value": line.arg(0) }),
        "virtual_router_id" => spec["virtual_router_id"] = json!(cx.settle(line.id, number::<u8>(line.arg(0)))),
        "advert_int" => {
            let ms = cx.settle(line.id, duration_ms(line.arg(0), 1_000)).unwrap_or(1_000);
            spec["advert_interval_ms"] = json!(cx.clamp(line.id, ms / 10 * 10, 20, 40_950));
        }
        "nopreempt" => spec["failback"] = Value::Null,
        "preempt_delay" if !spec["failback"].is_null() => {
            let seconds = cx.settle(line.id, duration_ms(line.arg(0), 1_000)).unwrap_or(0) / 1_000;
            spec["failback"]["delay_s"] = json!(cx.clamp(line.id, seconds, 0, 300));
        }
        "use_vmac" => spec["virtual_mac"] = json!(true),
        "state" | "priority" => cx.differs(line.id, note!("Nodes are preferred in the order of their names. To change that, list them in the group's `nodes`.")),
        "interface" => cx.mark(line.id, Outcome::Converted, Some(note!("Each node uses the interface that is in the address's subnet."))),
        "authentication" => cx.mark_all(line, Outcome::Converted, Some(&note!("Advertisements are signed with the cluster's key, so no password is needed."))),
        "unicast_peer" | "unicast_src_ip" => {
            let why = note!("The group uses multicast. For unicast, list each node's address in its `interfaces`, and set the group's `network` and `transport`.");
            cx.mark_all(line, Outcome::Different, Some(&why));
        }
        "group" | "preempt" | "preempt_delay" | "version" | "mcast_src_ip" | "lvs_sync_daemon_interface" | "accept" | "native_ipv6" => {}
        name if name.starts_with("virtual_ipaddress") => {}
        name if is_in("garp_* gna_* debug vmac_* promote_secondaries *strict_mode skip_check_adv_addr *_advert check_unicast_src *_tracking* kernel_rx_buf_size", name) => {
            cx.not_needed(line.id, tuning());
        }
        _ => leftover(cx, line),
    }
}

fn address(cx: &mut Context<'_>, line: &Directive, spec: &mut Value) {
    // A block on one line can list several addresses.
    let words = line
        .words
        .iter()
        .take_while(|it| !it.starts_with(|c: char| c.is_ascii_alphabetic()) || it.contains(':'));
    for text in words {
        let (address, length) = text.split_once('/').unwrap_or((text, ""));
        let is_valid = address.parse::<std::net::IpAddr>().is_ok() || has_marker(address);
        if cx.settle(line.id, if is_valid { Ok(()) } else { Err(bad_value(text)) }).is_some() {
            push(
                &mut spec["addresses"],
                json!({ "address": address, "prefix_length": length.parse::<u8>().ok(), crate::output::ORIGIN: line.id.0 }),
            );
        }
    }
    if !cx.is_settled(line.id) {
        cx.unconverted(line.id, bad_value(line.name()));
    }
}

fn track_interfaces(cx: &mut Context<'_>, block: &Directive, own: &[&str]) {
    for line in block.children() {
        let why = note!(
            "List the interface in each node's `interfaces`, and add its network to the group's `tracking.networks`."
        );
        cx.settle(line.id, if own.contains(&line.name()) { Ok(()) } else { Err(why) });
    }
}

/// A script becomes the external monitor of a pool that the group tracks.
fn track_script(cx: &mut Context<'_>, top: &Directive, line: &Directive, spec: &mut Value) {
    cx.spend(top.children().len());
    let found = top
        .all("vrrp_script")
        .find(|it| it.arg(0) == line.name())
        .ok_or_else(|| undefined(line.name()));
    let Some(script) = cx.settle(line.id, found) else { return };
    let command = script.child("script").map(command).unwrap_or_default();
    if ["haproxy", "nginx"]
        .iter()
        .any(|it| format!("{command} {}", line.name()).to_ascii_lowercase().contains(it))
    {
        let why = note!(
            "The check is left out, because it is for a proxy that Ballast replaces. A node gives up its addresses when it stops serving."
        );
        return cx.mark_all(script, Outcome::Different, Some(&why));
    }
    cx.mark_all(script, Outcome::Converted, None);
    let ms = |name| script.child(name).and_then(|it| duration_ms(it.arg(0), 1_000).ok());
    let count = |name| {
        script.child(name).and_then(|it| it.arg(0).parse::<u64>().ok()).unwrap_or(1).clamp(1, 100)
    };
    let interval_ms = ms("interval").unwrap_or(1_000).max(100);
    let monitor = json!({
        "type": "external", "external": { "program": cx.node.program(&command) }, "interval_ms": interval_ms,
        "timeout_ms": ms("timeout").unwrap_or(interval_ms), "fall": count("fall"), "rise": count("rise"),
    });
    let monitor = cx.add("monitors", line.name(), script.id, monitor);
    let members = json!([{ "name": "local", "address": "127.0.0.1", "port": 1 }]);
    let pool = cx.add(
        "pools",
        line.name(),
        script.id,
        json!({ "members": members, "monitors": [monitor] }),
    );
    let weight = after(&line.words, "weight")
        .or(script.child("weight").map(|it| it.arg(0)))
        .and_then(|it| it.parse::<i64>().ok());
    let tracked = json!({ "pool": pool, "up_min_percent": 100, "weight": weight.filter(|it| *it != 0).map_or(100, |it| it.unsigned_abs().min(100)) });
    if spec["tracking"]["pools"].as_array().is_none_or(|it| !it.contains(&tracked)) {
        push(&mut spec["tracking"]["pools"], tracked);
    }
    cx.differs(script.id, note!("The script runs as the user ballast. A node where it fails hands the group to one where it passes, whatever the weight."));
}

fn hook(cx: &mut Context<'_>, group: &str, block: &Directive, line: &Directive) {
    let kind = if block.name() == "vrrp_instance" { "INSTANCE" } else { "GROUP" };
    let with_state = |state| {
        format!("{} {kind} {} {state}", command(line), crate::output::resource_name(block.arg(0)))
    };
    let commands = match line.name() {
        "notify" => vec![("gained", with_state("MASTER")), ("lost", with_state("BACKUP"))],
        "notify_master" => vec![("gained", command(line))],
        "notify_backup" => vec![("lost", command(line))],
        _ if block.child("notify_backup").is_none() && is_in("notify_fault notify_stop", line.name()) => vec![("lost", command(line))],
        _ => return cx.differs(line.id, note!("A node only gains or loses a group, so the command of `notify_backup` runs in place of this one.")),
    };
    for (event, command) in commands {
        let list = cx.node.hooks.entry((event, group.to_owned())).or_default();
        list.extend((!list.contains(&command)).then_some(command));
    }
    cx.differs(line.id, note!("The failover hook in node.toml runs this as the user ballast, and may run it more than once."));
}
