//! Virtual servers, and the traffic groups that hold their addresses.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::irule::Flow;
use super::names::{split_destination, without_route_domain};
use super::pools::{self, Usage};
use super::profiles::{self, Settings};
use super::{Objects, description, label, properties};
use crate::Outcome;
use crate::address::merge;
use crate::context::{Context, Id};
use crate::directive::{Directive, is_in};
use crate::files::file_name;
use crate::networks::Networks;
use crate::note::{Converted, Note, no_equivalent, suggests_restriction, tuning};
use crate::policy::{Cond, Expr, Field, Request, Rules, Step};
use crate::stream::Admission;

/// The addresses of each traffic group, and the first virtual server that has one.
type Groups<'a> = BTreeMap<&'a str, (Id, Vec<String>)>;

pub(super) fn security_module() -> Note {
    note!(
        "Firewall, WAF and access policies are not converted. Set up connection rules, the WAF or authentication, and then remove the rule that denies all traffic."
    )
}

pub(super) fn convert(cx: &mut Context<'_>, objects: &Objects<'_>) {
    let mut groups = Groups::new();
    for object in objects.of_kind("virtual") {
        if let Err(why) = virtual_server(cx, objects, object, &mut groups) {
            cx.unconverted(object.id, why);
            let part = note!("It belongs to a virtual server that is not converted.");
            properties(object)
                .for_each(|line| cx.mark_all(line, Outcome::Unconverted, Some(&part)));
        }
    }
    let chunks = groups.iter().flat_map(|(name, (id, addresses))| {
        addresses.chunks(64).map(move |chunk| (name, id, chunk))
    });
    for (number, (name, id, addresses)) in (1..).zip(chunks) {
        let addresses: Vec<_> = addresses.iter().map(|it| json!({ "address": it })).collect();
        cx.add_described(
            "traffic_groups",
            name,
            *id,
            "",
            json!({ "enabled": false, "addresses": addresses, "virtual_router_id": number }),
        );
    }
    if !groups.is_empty() {
        cx.defaults.push(note!("The traffic groups are disabled, so that they do not take the BIG-IP's addresses. Give each a free VRID, and enable it at the cutover."));
    }
}

/// The address and port, and the `virtual-address` object if there is one.
fn destination<'a>(
    objects: &Objects<'a>,
    object: &Directive,
) -> Converted<(String, u16, Option<&'a Directive>)> {
    let line = object.child("destination").ok_or_else(|| crate::note::undefined("destination"))?;
    let (name, port) = split_destination(line.arg(0))?;
    let named = objects.find("virtual-address", name, object).ok();
    let address = without_route_domain(
        named.and_then(|it| it.child("address")).map_or(file_name(name), |it| it.arg(0)),
    )
    .0;
    let is_host = object
        .child("mask")
        .is_none_or(|it| it.arg(0) == "255.255.255.255" || it.arg(0).ends_with(":ffff"));
    let forwards = ["ip-forward", "l2-forward", "internal", "dhcp-relay"]
        .iter()
        .any(|it| object.child(it).is_some());
    if forwards || !is_host || is_in("any any6 0.0.0.0 ::", &address) {
        return Err(note!(
            "It handles traffic for whole networks, as a router or transparent proxy does. Ballast serves only its own addresses, so use Linux routing or a firewall."
        ));
    }
    Ok((crate::address::listen_address(&address)?, port, named))
}

fn virtual_server<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    object: &'a Directive,
    groups: &mut Groups<'a>,
) -> Converted {
    let (address, port, named) = destination(objects, object)?;
    let transport = object.child("ip-protocol").map_or("tcp", |it| it.arg(0));
    if !is_in("tcp udp any", transport) {
        return Err(no_equivalent(&format!("ip-protocol {transport}")));
    }
    let mut settings =
        Settings { server: json!({ "addresses": [address] }), ..Settings::default() };
    for line in object.child("profiles").map_or(&[][..], Directive::children) {
        let result = settings.add(cx, objects, object, line);
        cx.settle(line.id, result);
    }
    let is_tls = !settings.server["certificates"].is_null();
    let protocol = match (transport, settings.is_http, is_tls) {
        ("udp", ..) => "udp",
        (_, true, true) => "https",
        (_, true, false) => "http",
        (_, false, true) => "tls",
        _ => "tcp",
    };
    let mut spec = settings.server.take();
    merge(
        &mut spec,
        if port == 0 { json!({ "port_ranges": ["1-65535"] }) } else { json!({ "ports": [port] }) },
    );
    spec["protocol"] = json!(protocol);
    let mut usage = Usage { fields: settings.pool.take(), port: Some(port).filter(|it| *it > 0) };
    let snat = forwarding(
        cx,
        objects,
        object,
        (&mut spec, &mut usage.fields),
        settings.is_fast || port == 0,
    );
    let request = Request::new(is_tls, &spec);
    let mut flow = Flow {
        objects,
        usage: &usage,
        rules: Rules::default(),
        admission: Admission::default(),
        request,
        selections: Vec::new(),
    };
    for line in properties(object) {
        let result = setting(cx, &mut flow, (object, line), &mut spec, &mut settings.restrictions);
        if !cx.is_settled(line.id) || result.is_err() {
            cx.settle(line.id, result);
        }
    }
    timeouts(&settings, &mut spec);
    run(cx, &mut flow, object, &settings, &mut spec)?;
    let group = named
        .and_then(|it| it.child("traffic-group"))
        .map_or("traffic-group-1", |it| file_name(it.arg(0)));
    let list = &mut groups.entry(group).or_insert((object.id, Vec::new())).1;
    cx.spend(list.len());
    list.extend(
        [address].into_iter().chain(snat).filter(|it| !list.contains(it)).collect::<Vec<_>>(),
    );
    named.inspect(|it| cx.mark_all(it, Outcome::Converted, None));
    finish(cx, flow, object, spec);
    Ok(())
}

fn finish(cx: &mut Context<'_>, flow: Flow<'_, '_>, object: &Directive, mut spec: Value) {
    let Flow { rules, admission, .. } = flow;
    admission.write(cx, object.id, label(object), &mut spec);
    if !spec["mode"].is_null() && !spec["connection_rules"].is_null() && spec["ports"].is_array() {
        // Only the proxy mode has connection rules.
        (spec["mode"], spec["packets"]) = (Value::Null, Value::Null);
        cx.differs(object.id, note!("Members see the node's address, not the client's. Use X-Forwarded-For or the PROXY protocol."));
    }
    spec["policies"] = json!(rules.finish(cx, label(object), object.id).map(|it| [it]));
    cx.converted(object.id);
    let description = description(cx, object);
    cx.add_described("virtual_servers", label(object), object.id, &description, spec);
}

fn timeouts(settings: &Settings, spec: &mut Value) {
    let idle_ms =
        settings.idle_ms.unwrap_or(if spec["protocol"] == "udp" { 60_000 } else { 300_000 });
    if !settings.is_http {
        spec["http"] = Value::Null;
        let key = if spec["protocol"] == "udp" { "udp" } else { "tcp" };
        return spec[key]["idle_timeout_ms"] = json!(idle_ms);
    }
    let has_http2 = spec["http"]["http2"].take().is_boolean();
    merge(&mut spec["http"], crate::defaults::http());
    for key in ["keep_alive", "response", "response_idle", "tunnel_idle", "body_idle"] {
        spec["http"][format!("{key}_timeout_ms")] = json!(idle_ms);
    }
    spec["http"]["http2"] = json!((!has_http2 && spec["protocol"] == "https").then_some(false));
}

/// Chooses the mode and the source address, and returns the SNAT addresses.
fn forwarding(
    cx: &mut Context<'_>,
    objects: &Objects<'_>,
    object: &Directive,
    (spec, pool): (&mut Value, &mut Value),
    is_fast: bool,
) -> Vec<String> {
    let block = object
        .child("source-address-translation")
        .inspect(|it| cx.mark_all(it, Outcome::Converted, None));
    let kind = block
        .and_then(|it| it.child("type"))
        .or(object.child("snat"))
        .map_or("none", |it| it.arg(0));
    let mut addresses = Vec::new();
    if let Some(line) = block
        .and_then(|it| it.child("pool"))
        .or(object.child("snatpool"))
        .filter(|it| it.arg(0) != "none")
    {
        let found = cx
            .settle(line.id, objects.find("snatpool", line.arg(0), object))
            .inspect(|it| cx.mark_all(it, Outcome::Converted, None));
        for member in found.and_then(|it| it.child("members")).map_or(&[][..], Directive::children)
        {
            let named = objects
                .find("snat-translation", member.name(), object)
                .ok()
                .inspect(|it| cx.mark_all(it, Outcome::Converted, None));
            addresses.push(
                without_route_domain(
                    named
                        .and_then(|it| it.child("address"))
                        .map_or(file_name(member.name()), |it| it.arg(0)),
                )
                .0,
            );
        }
    }
    let is_direct = object.child("translate-address").is_some_and(|it| it.arg(0) == "disabled");
    let is_plain =
        is_in("tcp udp", spec["protocol"].as_str().unwrap_or_default()) && pool["tls"].is_null();
    if is_plain && (is_direct || is_fast && kind != "automap" || spec["ports"].is_null()) {
        spec["mode"] = json!(if is_direct { "dr" } else { "nat" });
        spec["packets"] = json!(
            (!addresses.is_empty() && !is_direct).then(|| json!({ "source_addresses": addresses }))
        );
        if kind == "automap" {
            cx.differs(block.unwrap_or(object).id, note!("Mode nat has no automatic SNAT. Add an address to the traffic group and to `packets.source_addresses`.").visible());
        }
    } else if !addresses.is_empty() {
        pool["source_addresses"] = json!(addresses);
        cx.differs(block.unwrap_or(object).id, note!("Each node uses the first of these addresses that it holds, so health checks fail on a standby. Add an address of each node to the pool's `source_addresses`."));
    } else if kind == "none" && object.child("pool").is_some() {
        cx.differs(object.id, note!("Members see the node's address, not the client's. Use X-Forwarded-For or the PROXY protocol."));
    }
    addresses
}

fn setting<'a>(
    cx: &mut Context<'_>,
    flow: &mut Flow<'_, 'a>,
    (object, line): (&'a Directive, &'a Directive),
    spec: &mut Value,
    restrictions: &mut Vec<Id>,
) -> Converted {
    let value = line.arg(0);
    match line.name() {
        _ if value == "none" => {}
        "pool" => {
            let pool = flow.objects.find("pool", value, object)?;
            spec["pool"] = json!(pools::add(cx, flow.objects, pool, flow.usage));
            if spec["ports"].is_null() && pools::has_any_port(pool) {
                spec["translate_port"] = json!(false);
            }
        }
        "persist" => {
            for profile in line.children().iter().take(1) {
                let persistence = profiles::persistence(cx, flow.objects, object, profile);
                spec["persistence"] = json!(cx.settle(profile.id, persistence));
            }
        }
        "source" if is_in("0.0.0.0*/0 ::*/0", value) => {}
        "source" => {
            let allowed = Networks::parse([without_route_domain(value).0])
                .map_or_else(Cond::from, |it| Cond::source(it, None));
            flow.admission.add(cx, line.id, &allowed.not(), "drop");
        }
        "destination" if value.contains('%') => cx.differs(
            line.id,
            note!("Route domains are left out. Make sure that the node routes to this address."),
        ),
        "disabled" => spec["enabled"] = json!(false),
        "reject" => flow.admission.add(cx, line.id, &Cond::TRUE, "deny"),
        "connection-limit" => {
            spec["connection_limit"] = json!(value.parse::<u32>().ok().filter(|it| *it > 0));
        }
        "translate-port"
            if value == "disabled"
                && spec["http"].is_null()
                && !is_in("http https", spec["protocol"].as_str().unwrap_or_default()) =>
        {
            spec["translate_port"] = json!(false);
        }
        "vlans" => {
            let why = note!(
                "The address is served on every interface of the node. If other networks must not reach it, add connection rules or firewall rules."
            );
            cx.mark_all(line, Outcome::Different, Some(&why.visible()));
        }
        "ip-protocol" if value == "any" => cx.differs(
            line.id,
            note!("Only TCP is forwarded. Add another virtual server for UDP.").visible(),
        ),
        name if is_in(
            "fw-enforced-policy per-flow-request-access-policy ip-intelligence-policy waf-policy",
            name,
        ) =>
        {
            restrictions.push(line.id);
        }
        name if is_in(
            "destination mask ip-protocol description enabled profiles rules policies translate-* vlans-* source-address-translation snat* serverssl-use-sni",
            name,
        ) => {}
        name if is_in(
            "auto-lasthop cmp-enabled gtm-score syn-cookie-status source-port mirror address-status security-log-profiles nat64 service-down-* rate-limit-*",
            name,
        ) =>
        {
            cx.mark_all(line, Outcome::NotNeeded, Some(&tuning()));
        }
        _ if is_in("0 disabled", value) => {}
        name => return Err(no_equivalent(name)),
    }
    Ok(())
}

/// Runs the virtual server's profiles, policies and iRules.
fn run<'a>(
    cx: &mut Context<'_>,
    flow: &mut Flow<'_, 'a>,
    object: &'a Directive,
    settings: &Settings,
    spec: &mut Value,
) -> Converted {
    let mut denials: Vec<_> =
        settings.restrictions.iter().map(|id| (*id, security_module())).collect();
    let mut find = |cx: &mut Context<'_>, key, kind| -> Vec<&'a Directive> {
        let lines = object
            .child(key)
            .map_or(&[][..], Directive::children)
            .iter()
            .filter(|it| !it.name().ends_with("_sys_https_redirect"));
        let found = lines.filter_map(|line| {
            let found = cx.settle(line.id, flow.objects.find(kind, line.name(), object));
            denials.extend(
                suggests_restriction(line.name())
                    .filter(|_| found.is_none())
                    .map(|why| (line.id, why)),
            );
            found
        });
        found.collect()
    };
    let (rules, policies) = (find(cx, "rules", "rule"), find(cx, "policies", "policy"));
    flow.events(cx, &rules, "RULE_INIT");
    flow.events(cx, &rules, "CLIENT_ACCEPTED");
    for (id, why) in denials {
        match settings.is_http {
            true => flow.rules.deny(cx, &Step::new(id, "security", &Cond::TRUE), why),
            false => flow.admission.add(cx, id, &why.into(), "deny"),
        }
    }
    if settings.is_http {
        http_rules(cx, flow, object, settings, (&rules, &policies));
    } else {
        for (step, pool) in std::mem::take(&mut flow.selections) {
            match step.when == Cond::TRUE {
                true => spec["pool"] = json!(pool),
                false => cx.unconverted(step.id, note!("TCP connections can be routed only by TLS server name, ALPN or their first bytes, and only without TLS termination. Use separate ports.")),
            }
        }
        policies.iter().for_each(|it| {
            cx.mark_all(it, Outcome::Unconverted, Some(&note!("Policies need an HTTP profile.")));
        });
    }
    flow.other_events(cx, &rules);
    if spec["pool"].is_null() && !settings.is_http {
        return Err(note!("It has no backend that could be converted."));
    }
    if spec["pool"].is_null() {
        flow.rules.push(
            cx,
            &Step::new(object.id, "no-pool", &Cond::TRUE),
            json!({ "action": "close" }),
        );
    }
    Ok(())
}

fn http_rules<'a>(
    cx: &mut Context<'_>,
    flow: &mut Flow<'_, 'a>,
    object: &Directive,
    settings: &Settings,
    (rules, policies): (&[&'a Directive], &[&'a Directive]),
) {
    let step = |id, name| Step::new(id, name, &Cond::TRUE);
    for line in object
        .child("rules")
        .map_or(&[][..], Directive::children)
        .iter()
        .filter(|it| it.name().ends_with("_sys_https_redirect"))
    {
        let target = Expr::concat(["https://".into(), Field::Host.into(), flow.request.target()]);
        let result = flow.rules.redirect(
            cx,
            &step(line.id, "https"),
            (&flow.request, 302),
            &target,
            &json!({}),
        );
        cx.settle(line.id, result);
    }
    for (id, side, name, edit) in &settings.edits {
        let result = flow.header(cx, &step(*id, "headers"), (*side, name, edit));
        cx.settle(*id, result);
    }
    policies.iter().for_each(|policy| flow.policy(cx, policy));
    flow.events(cx, rules, "HTTP_REQUEST");
    flow.events(cx, rules, "HTTP_RESPONSE HTTP_RESPONSE_RELEASE");
    let result = flow.rules.rewrite(cx, &step(object.id, "rewrite"), &flow.request);
    cx.settle(object.id, result);
    // The last selection counts. Those that exclude each other keep their order.
    let mut selections = std::mem::take(&mut flow.selections);
    let is_exclusive = selections.len() < 64
        && selections.iter().enumerate().all(|(i, it)| {
            selections[..i].iter().all(|other| it.0.when.and(&other.0.when) == Cond::FALSE)
        });
    if !is_exclusive {
        selections.reverse();
    }
    for (step, pool) in selections {
        flow.rules.push(cx, &step, json!({ "action": { "pool": pool } }));
    }
}
