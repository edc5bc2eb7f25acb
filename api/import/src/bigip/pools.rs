//! Pools, their members and their nodes.

use serde_json::{Value, json};

use super::names::{split_destination, without_route_domain};
use super::{Objects, description, label, monitors, properties};
use crate::Outcome;
use crate::address::{Member, merge};
use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::files::file_name;
use crate::note::{Converted, no_equivalent, tuning};
use crate::units::{number, scale_weights};

/// What a virtual server adds to the pools that it uses.
#[derive(Clone, Default)]
pub(super) struct Usage {
    pub(super) fields: Value,
    /// The port of members that accept any port.
    pub(super) port: Option<u16>,
    /// Whether all members get that port.
    pub(super) keeps_port: bool,
    pub(super) is_udp: bool,
}

/// Whether a member of the pool accepts any port.
pub(super) fn has_any_port(pool: &Directive) -> bool {
    pool.child("members").is_some_and(|it| {
        it.children().iter().any(|it| split_destination(it.name()).is_ok_and(|it| it.1 == 0))
    })
}

/// Adds a pool, and returns its name.
pub(super) fn add<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    pool: &'a Directive,
    usage: &Usage,
) -> String {
    cx.converted(pool.id);
    let mut spec = json!({ "slow_start_s": 10 });
    for line in properties(pool) {
        let result = setting(cx, line, &mut spec);
        if !cx.is_settled(line.id) || result.is_err() {
            cx.settle(line.id, result);
        }
    }
    let lines = pool.child("members").map_or(&[][..], Directive::children);
    // A monitor that every member has replaces the pool's.
    let own =
        |it: &'a Directive| it.child("monitor").filter(|it| !is_in("default none", it.arg(0)));
    let shared = lines
        .first()
        .and_then(own)
        .filter(|first| lines.iter().all(|it| own(it).is_some_and(|it| it.words == first.words)));
    if let Some(line) = shared.or(pool.child("monitor")) {
        spec["monitors"] = monitors::add_all(cx, objects, (pool, usage), line);
    }
    let mode = pool.child("load-balancing-mode").map_or("", |it| it.arg(0));
    let uses_ratios = mode.contains("ratio") || mode.starts_with("weighted");
    let ratio = |line: &'a Directive| {
        let node = || objects.find("node", split_destination(line.name()).ok()?.0, pool).ok();
        (if mode.ends_with("-node") { node() } else { Some(line) })
            .and_then(|it| it.child("ratio"))
            .filter(|_| uses_ratios)
            .and_then(|it| it.arg(0).parse().ok())
            .unwrap_or(1)
    };
    let mut weights: Vec<u64> = lines.iter().map(ratio).collect();
    if !scale_weights(&mut weights) {
        cx.differs(pool.id, note!("The weights are scaled to the range 1 to 256."));
    }
    for (line, weight) in lines.iter().zip(weights) {
        let member = member(cx, objects, (pool, line), usage, shared.is_some());
        let Some((mut member, name)) = cx.settle(line.id, member) else { continue };
        merge(
            &mut member.spec,
            json!({ "weight": (weight != 1).then_some(weight), crate::output::ORIGIN: line.id.0 }),
        );
        if spec["priority_min_members"].is_null() {
            member.spec["priority"] = Value::Null;
        }
        member.add_to(cx, &mut spec, name);
    }
    merge(&mut spec, usage.fields.clone());
    let description = description(cx, pool);
    cx.add_described("pools", label(pool), pool.id, &description, spec)
}

fn setting(cx: &mut Context<'_>, line: &Directive, spec: &mut Value) -> Converted {
    let value = line.arg(0);
    match line.name() {
        "members" | "description" | "monitor" => {}
        "load-balancing-mode" => {
            let algorithm = match value {
                "round-robin" | "ratio-member" | "ratio-node" => return Ok(()),
                _ if value.starts_with("fastest") => "least_time",
                _ => "least_connections",
            };
            spec["algorithm"] = json!(algorithm);
            if !is_in(
                "least-connections-member ratio-least-connections-member fastest-app-response",
                value,
            ) {
                cx.differs(
                    line.id,
                    note!("Ballast has no `{}`, so it uses `{}`.", value, algorithm),
                );
            }
        }
        "min-active-members" => {
            spec["priority_min_members"] = json!(Some(number::<u32>(value)?).filter(|it| *it > 0));
        }
        "slow-ramp-time" => {
            spec["slow_start_s"] =
                json!(Some(number::<u32>(value)?.min(3_600)).filter(|it| *it > 0));
        }
        "service-down-action" => {
            spec["on_member_down"] = json!((value != "none").then_some("reset"));
        }
        "queue-depth-limit" => {
            spec["queue"]["max_count"] = json!(Some(number::<u32>(value)?).filter(|it| *it > 0));
        }
        "queue-time-limit" => {
            spec["queue"]["timeout_ms"] = json!(Some(number::<u32>(value)?).filter(|it| *it > 0));
        }
        "min-up-members-checking" if value == "enabled" => {
            return Err(note!("Let the traffic group track the pool (docs/high-availability.md)."));
        }
        name if is_in(
            "allow-*nat reselect-tries queue-on-connection-limit ip-tos-* link-qos-* min-up-* ignore-persisted-weight",
            name,
        ) =>
        {
            cx.not_needed(line.id, tuning());
        }
        _ if value == "none" => {}
        name => return Err(no_equivalent(name)),
    }
    Ok(())
}

/// A member, and its name unless that is just its address.
fn member<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    (pool, line): (&'a Directive, &'a Directive),
    usage: &Usage,
    shares_monitor: bool,
) -> Converted<(Member, Option<&'a str>)> {
    cx.spend(50);
    let (node_name, port) = split_destination(line.name())?;
    let node = objects.find("node", node_name, pool).ok().inspect(|it| cx.converted(it.id));
    let lines: Vec<_> = node.into_iter().chain([line]).flat_map(properties).collect();
    let last = |name: &str| lines.iter().rfind(|it| it.name() == name);
    let host = last("fqdn")
        .and_then(|it| it.child("name"))
        .or(last("address").copied())
        .map_or(file_name(node_name), |it| it.arg(0));
    let (host, has_route_domain) = without_route_domain(host);
    if has_route_domain {
        cx.differs(
            line.id,
            note!("Route domains are left out. Make sure that the node routes to this address."),
        );
    }
    let port = Some(port).filter(|it| *it > 0 && !usage.keeps_port).or(usage.port).unwrap_or(80);
    let mut member = Member::new(cx, &host, json!(port))?;
    for setting in &lines {
        match (setting.name(), setting.arg(0)) {
            ("session", "user-disabled") if member.spec["admin_state"].is_null() => {
                member.spec["admin_state"] = json!("disabled");
            }
            ("state", "user-down") => member.spec["admin_state"] = json!("forced_offline"),
            ("connection-limit", value) => {
                member.spec["connection_limit"] =
                    json!(value.parse::<u32>().ok().filter(|it| *it > 0));
            }
            ("priority-group", value) => member.spec["priority"] = json!(value.parse::<u32>().ok()),
            ("monitor", value) if !is_in("default none", value) && !shares_monitor => {
                cx.unconverted(
                    setting.id,
                    note!("Monitors apply to a whole pool, so only the pool's are used."),
                );
            }
            (name, _)
                if is_in(
                    "address fqdn ratio session state monitor description dynamic-ratio logging ephemeral inherit-profile",
                    name,
                ) => {}
            (_, "0" | "none" | "disabled") => {}
            (name, _) => cx.unconverted(setting.id, no_equivalent(name)),
        }
        cx.mark_all(setting, Outcome::Converted, None);
    }
    Ok((
        member,
        Some(file_name(node_name))
            .filter(|it| without_route_domain(it).0.parse::<std::net::IpAddr>().is_err()),
    ))
}
