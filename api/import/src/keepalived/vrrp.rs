//! VRRP instances and sync groups.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::{command, leftover, tracking};
use crate::Outcome;
use crate::address::merge;
use crate::context::{Context, has_marker};
use crate::directive::{Directive, is_in};
use crate::note::{bad_value, tuning, undefined};
use crate::units::{duration_ms, number};

const UNICAST_NETWORK: &str = "vrrp";
const ADDRESS_MAX_COUNT: usize = 64;

/// The instances that become one traffic group.
struct Group<'d> {
    /// The sync group, or else the first instance.
    owner: &'d Directive,
    instances: Vec<&'d Directive>,
}

pub(super) fn convert(cx: &mut Context<'_>, top: &Directive) {
    let groups = groups(cx, top);
    let all: HashSet<_> =
        top.all("vrrp_instance").map(|it| value(it, "virtual_router_id")).collect();
    let mut free = (1..=255_u8).rev().filter(|it| !all.contains(it.to_string().as_str()));
    let mut used = HashSet::new();
    let preferences: HashSet<_> = groups
        .iter()
        .map(|it| ["state", "priority"].map(|name| value(it.instances[0], name)))
        .collect();
    for group in &groups {
        let first = group.instances[0];
        let mut new_id = None;
        let taken = first.child("virtual_router_id").filter(|it| !used.insert(it.arg(0)));
        if let Some((line, id)) = taken.and_then(|it| Some((it, free.next()?))) {
            new_id = Some(id);
            cx.differs(line.id, note!("Each traffic group needs its own ID, so this one gets {}. Check that no other router on the segment uses it.", id));
        }
        if let Some(line) =
            first.child("state").or(first.child("priority")).filter(|_| preferences.len() > 1)
        {
            cx.differs(line.id, note!("All groups prefer the same node. To keep them on different nodes, give each group's `nodes` a different order.").visible());
        }
        traffic_group(cx, top, group, new_id, &mut free);
    }
    if !groups.is_empty() {
        cx.defaults.push(note!("Ballast speaks VRRP version 3. Stop keepalived before you apply the result, or both hold the addresses (docs/high-availability.md#migrate-from-keepalived).").visible());
    }
}

fn value<'d>(block: &'d Directive, name: &str) -> &'d str {
    block.child(name).map_or("", |it| it.arg(0))
}

fn address_lines(instance: &Directive) -> impl Iterator<Item = &Directive> {
    let lists = instance.children().iter().filter(|it| it.name().starts_with("virtual_ipaddress"));
    lists.flat_map(Directive::children)
}

/// The groups, each with at least one instance.
fn groups<'d>(cx: &mut Context<'_>, top: &'d Directive) -> Vec<Group<'d>> {
    let (mut groups, mut done) = (Vec::new(), HashSet::new());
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
        groups.extend((!instances.is_empty()).then_some(Group { owner: sync, instances }));
    }
    let mut seen = HashSet::new();
    let identity = |instance: &'d Directive| {
        let tracked = instance.children().iter().filter(|it| it.name().starts_with("track_"));
        let tracked: Vec<_> = tracked.flat_map(Directive::children).map(|it| &it.words).collect();
        (["virtual_router_id", "interface", "state"].map(|it| value(instance, it)), tracked)
    };
    for instance in top.all("vrrp_instance") {
        let first_address = address_lines(instance).next().map(Directive::name);
        if !seen.insert((value(instance, "virtual_router_id"), first_address)) {
            let why = note!(
                "This is the peer of an earlier instance. One traffic group covers all nodes."
            );
            cx.mark_all(instance, Outcome::NotNeeded, Some(&why));
        } else if !done.contains(&instance.id) && cx.spend(10 * groups.len()) {
            // keepalived needs an instance for each address family, but a traffic group covers both.
            match groups.iter_mut().find(|it| identity(it.instances[0]) == identity(instance)) {
                Some(group) => group.instances.push(instance),
                None => groups.push(Group { owner: instance, instances: vec![instance] }),
            }
        }
    }
    groups
}

/// Adds a traffic group. `new_id` replaces the instances' VRID, and `free` has the VRIDs for further groups.
fn traffic_group(
    cx: &mut Context<'_>,
    top: &Directive,
    group: &Group<'_>,
    new_id: Option<u8>,
    free: &mut dyn Iterator<Item = u8>,
) {
    let Group { owner, instances } = group;
    let sync = Some(*owner).filter(|it| it.name() == "vrrp_sync_group");
    // The first instance comes last, so that its settings apply.
    let blocks = instances.iter().rev().copied().chain(sync);
    let mut addresses = Vec::new();
    for line in instances.iter().flat_map(|it| address_lines(it)) {
        address(cx, line, &mut addresses);
    }
    if addresses.is_empty() {
        let why = note!(
            "A traffic group needs a floating address. Add the address that the scripts move, and run them from a failover hook (docs/clouds.md)."
        );
        return blocks.for_each(|it| cx.mark_all(it, Outcome::Unconverted, Some(&why)));
    }
    let mut spec =
        json!({ "advert_interval_ms": 1_000, "failback": { "enabled": true, "delay_s": 0 } });
    let interfaces: Vec<_> = instances.iter().map(|it| value(it, "interface")).collect();
    let mut hooks = Vec::new();
    for block in blocks {
        cx.converted(block.id);
        for line in block.children() {
            match line.name() {
                "track_script" | "track_process" | "track_file" => {
                    tracking::convert(cx, top, line, &mut spec);
                }
                "track_interface" => track_interfaces(cx, line, &interfaces),
                // keepalived ignores it.
                "nopreempt" if value(block, "state") == "MASTER" => {}
                name if name.starts_with("notify") => hooks.push((block, line)),
                _ => setting(cx, line, &mut spec),
            }
            cx.converted(line.id);
        }
    }
    for line in instances.iter().skip(1).filter_map(|it| it.child("virtual_router_id")) {
        cx.differs(line.id, note!("The instances become one traffic group, which uses the first instance's ID and interface."));
    }
    for instance in instances {
        address_lines(instance).for_each(|line| describe_interface(cx, instance, line));
    }
    let mut chunks = addresses.chunks(ADDRESS_MAX_COUNT);
    merge(&mut spec, json!({ "virtual_router_id": new_id, "addresses": chunks.next() }));
    let name = cx.add("traffic_groups", owner.arg(0), owner.id, spec.clone());
    for chunk in chunks {
        let id = free.next().unwrap_or(0);
        merge(&mut spec, json!({ "virtual_router_id": id, "addresses": chunk }));
        cx.add("traffic_groups", owner.arg(0), owner.id, spec.clone());
        cx.differs(owner.id, note!("A traffic group has up to 64 addresses, so another group with the ID {} holds more of them. It can fail over separately.", id).visible());
    }
    hooks.into_iter().for_each(|(block, line)| hook(cx, &name, block, line));
}

/// Interfaces belong to the nodes, which an import does not know.
fn describe_interface(cx: &mut Context<'_>, instance: &Directive, address: &Directive) {
    let own = crate::directive::after(&address.words, "dev").map(|name| (address.id, name));
    let common = instance.child("interface").map(|it| (it.id, it.arg(0)));
    for (id, name) in
        common.into_iter().chain(own.filter(|it| it.1 != value(instance, "interface")))
    {
        let why = note!(
            "Nodes choose the interface by the address's subnet. If the address is outside the subnets of {}, the group has no owner or uses another interface: set `network`, and map it to the interface in each node's `interfaces`.",
            name
        );
        let has_subnet = address.name().split_once('/').is_some_and(|it| !is_in("32 128", it.1));
        cx.differs(id, if has_subnet { why } else { why.visible() });
    }
}

fn setting(cx: &mut Context<'_>, line: &Directive, spec: &mut Value) {
    match line.name() {
        "virtual_router_id" if has_marker(line.arg(0)) => spec["virtual_router_id"] = json!({ "$env-value": line.arg(0) }),
        "virtual_router_id" => spec["virtual_router_id"] = json!(cx.settle(line.id, number::<u8>(line.arg(0)))),
        "advert_int" => {
            let ms = cx.settle(line.id, duration_ms(line.arg(0), 1_000)).unwrap_or(1_000);
            let limited = (ms / 10 * 10).clamp(20, 40_950);
            if limited != ms {
                cx.differs(line.id, note!("The nearest interval that Ballast supports is {} ms.", limited));
            }
            spec["advert_interval_ms"] = json!(limited);
        }
        "nopreempt" => spec["failback"] = Value::Null,
        "preempt_delay" if !spec["failback"].is_null() => {
            let seconds = cx.settle(line.id, duration_ms(line.arg(0), 1_000)).unwrap_or(0) / 1_000;
            spec["failback"]["delay_s"] = json!(cx.clamp(line.id, seconds, 0, 300));
        }
        "use_vmac" => spec["virtual_mac"] = json!(true),
        "state" | "priority" => cx.differs(line.id, note!("Nodes are preferred in the order of their names. To change that, list them in the group's `nodes`.")),
        "authentication" => cx.mark_all(line, Outcome::Converted, Some(&note!("Advertisements are signed with the cluster's key, so no password is needed."))),
        "unicast_peer" => {
            merge(spec, json!({ "transport": "unicast", "network": UNICAST_NETWORK }));
            let why = note!("The peers are the cluster's nodes. The group has no owner until each node has the network `{}` with its own address in `interfaces` (docs/high-availability.md#networks-without-multicast).", UNICAST_NETWORK);
            cx.mark_all(line, Outcome::Different, Some(&why.visible()));
        }
        "group" | "interface" | "preempt" | "preempt_delay" | "version" | "mcast_src_ip" | "unicast_src_ip" | "lvs_sync_daemon_interface" | "accept" | "native_ipv6" => {}
        name if name.starts_with("virtual_ipaddress") => {}
        name if is_in("garp_* gna_* debug vmac_* promote_secondaries *strict_mode skip_check_adv_addr *_advert check_unicast_src *_tracking* kernel_rx_buf_size", name) => {
            cx.not_needed(line.id, tuning());
        }
        _ => leftover(cx, line),
    }
}

fn address(cx: &mut Context<'_>, line: &Directive, list: &mut Vec<Value>) {
    // A block on one line can list several addresses.
    let words = line
        .words
        .iter()
        .take_while(|it| !it.starts_with(|c: char| c.is_ascii_alphabetic()) || it.contains(':'));
    for text in words {
        let (address, length) = text.split_once('/').unwrap_or((text, ""));
        let is_valid = address.parse::<std::net::IpAddr>().is_ok() || has_marker(address);
        if address.parse::<std::net::Ipv6Addr>().is_ok_and(|it| it.is_unicast_link_local()) {
            cx.unconverted(line.id, note!("A link-local address cannot be a floating address."));
        } else if cx.settle(line.id, if is_valid { Ok(()) } else { Err(bad_value(text)) }).is_some()
        {
            list.push(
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

fn hook(cx: &mut Context<'_>, group: &str, block: &Directive, line: &Directive) {
    let kind = if block.name() == "vrrp_instance" { "INSTANCE" } else { "GROUP" };
    let name = crate::output::resource_name(block.arg(0));
    let priority =
        value(block, "priority").parse::<u8>().unwrap_or(if kind == "GROUP" { 0 } else { 100 });
    let with_state = |state| format!("{} {kind} {name} {state} {priority}", command(line));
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
