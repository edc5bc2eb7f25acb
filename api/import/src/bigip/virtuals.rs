//! Virtual servers.

use std::collections::HashMap;

use serde_json::{Value, json};

use super::cases::is_disjoint;
use super::irule::Flow;
use super::listeners::{Groups, Listener};
use super::names::without_route_domain;
use super::pools::{self, Usage};
use super::profiles::{self, Settings};
use super::responses::session_cookie;
use super::values::POOL;
use super::{Objects, description, label, properties};
use crate::Outcome;
use crate::address::{merge, push};
use crate::context::{Context, Id};
use crate::directive::{Directive, is_in};
use crate::files::file_name;
use crate::note::{Converted, Note, no_equivalent, suggests_restriction, tuning};
use crate::policy::{Cond, Edit, Expr, Field, Request, Rules, Step};
use crate::stream::{Admission, without_pool_state};

const RESTRICTIONS: &str =
    "fw-enforced-policy per-flow-request-access-policy ip-intelligence-policy waf-policy auth";
const READ_ELSEWHERE: &str = "destination source source-address-list traffic-matching-criteria mask ip-protocol description \
    disabled enabled profiles rules policies translate-* vlans-* source-address-translation snat* serverssl-use-sni";
const TUNING: &str = "auto-lasthop cmp-enabled gtm-score syn-cookie-status source-port mirror address-status \
    security-log-profiles nat64 service-down-* rate-limit-*";

pub(super) fn security_module() -> Note {
    note!(
        "Firewall, WAF and access policies are not converted. Set up connection rules, the WAF or authentication, and then remove the rule that denies all traffic."
    )
}

/// The pool of a virtual server that has no rules, restrictions or TLS of its own.
pub(super) fn only_pool(object: &Directive) -> Option<&str> {
    let is_plain = |line: &Directive| match line.name() {
        "profiles" => line
            .children()
            .iter()
            .all(|it| is_in("http tcp* f5-tcp-* fastL4 oneconnect", file_name(it.name()))),
        "source" => line.arg(0).ends_with("/0"),
        name => {
            !is_in(
                "rules policies reject disabled source-address-list traffic-matching-criteria",
                name,
            ) && !is_in(RESTRICTIONS, name)
        }
    };
    object.child("pool").filter(|_| properties(object).all(is_plain)).map(|it| it.arg(0))
}

pub(super) fn convert(cx: &mut Context<'_>, objects: &Objects<'_>) {
    let (mut groups, mut listeners) = (Groups::default(), Vec::new());
    for object in objects.of_kind("virtual") {
        match Listener::new(cx, objects, object) {
            Ok(listener) => listeners.push(listener),
            Err(why) => leave_out(cx, object, why),
        }
    }
    let mut by_address: HashMap<_, Vec<_>> = HashMap::new();
    for listener in &listeners {
        listener.addresses.iter().for_each(|it| by_address.entry(it).or_default().push(listener));
    }
    let firewalls: Vec<_> = objects.of_kind("firewall").map(|it| it.id).collect();
    for listener in &listeners {
        let beside = listener.addresses.iter().flat_map(|it| &by_address[it]).copied();
        let beside: Vec<_> = beside.filter(|it| cx.spend(5) && it.is_beside(listener)).collect();
        let rivals = beside.iter().copied().filter(|it| it.ports == listener.ports);
        let winner =
            rivals.reduce(|best, it| if it.beats(best) { it } else { best }).unwrap_or(listener);
        let object = listener.object;
        let result = if listener.rejects() {
            // The port is closed, or the virtual server that shares it denies these clients.
            cx.mark_all(object, Outcome::Converted, None);
            Ok(())
        } else if std::ptr::eq(winner, listener) {
            virtual_server(cx, objects, (listener, &beside), &firewalls)
                .map(|snat| groups.add(listener, snat))
        } else {
            let why = note!(
                "`{}` has the same address and port, and Ballast allows only one virtual server there. Merge them, or use another port.",
                label(winner.object)
            );
            if listener.sources.1 != winner.sources.1 && listener.is_enabled() {
                cx.denied(object.id, why.clone());
            }
            Err(why)
        };
        result.unwrap_or_else(|why| leave_out(cx, object, why));
    }
    groups.finish(cx);
    if objects.all.iter().any(|it| is_in("rule policy", it.name())) && cx.resources.has_http() {
        cx.defaults.extend([
            note!("Rules compare host names without their port and case, and a redirect to another scheme leaves out the port.").visible(),
            note!("If a request repeats a header, a condition matches any of its values. BIG-IP tests the last one.").visible(),
        ]);
    }
}

fn leave_out(cx: &mut Context<'_>, object: &Directive, why: Note) {
    cx.unconverted(object.id, why);
    let part = note!("It belongs to a virtual server that is not converted.");
    properties(object).for_each(|line| cx.mark_all(line, Outcome::Unconverted, Some(&part)));
}

/// Refuses the clients that BIG-IP gives to no virtual server, or to another one on the same port.
fn admission(cx: &mut Context<'_>, listener: &Listener<'_>, beside: &[&Listener<'_>]) -> Admission {
    let clients = |it: &Listener<'_>| {
        it.sources.1.clone().map_or_else(Cond::from, |it| Cond::source(it, None))
    };
    let mut admission = Admission::default();
    admission.add(cx, listener.sources.0, &clients(listener).not(), "drop");
    for other in
        beside.iter().filter(|it| !std::ptr::eq(**it, listener) && it.is_narrower(listener))
    {
        let overlaps =
            |own: &(u16, u16)| other.ports.iter().any(|it| it.0 <= own.1 && own.0 <= it.1);
        if other.ports == listener.ports
            || listener.has_own_ports() && listener.ports.iter().any(overlaps) && other.rejects()
        {
            admission.add(cx, other.sources.0, &clients(other), "deny");
        }
    }
    admission
}

/// Adds a virtual server, and returns its SNAT addresses.
fn virtual_server<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    (listener, beside): (&Listener<'a>, &[&Listener<'a>]),
    firewalls: &[Id],
) -> Converted<Vec<String>> {
    let Listener { object, transport, .. } = *listener;
    if !is_in("tcp udp any", transport) {
        return Err(no_equivalent(&format!("ip-protocol {transport}")));
    }
    let mut settings = Settings { server: listener.fields(beside), ..Settings::default() };
    settings.restrictions.extend(firewalls.iter().map(|id| (*id, security_module())));
    for line in object.child("profiles").map_or(&[][..], Directive::children) {
        let result = settings.add(cx, objects, object, line);
        cx.settle(line.id, result);
    }
    settings.finish_tls(cx);
    settings.is_http |= has_http_events(objects, object);
    if settings.is_fast
        && object.child("ip-protocol").is_none()
        && object.child("destination").is_some()
    {
        cx.differs(object.id, only_tcp());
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
    spec["protocol"] = json!(protocol);
    spec["enabled"] = json!((!listener.is_enabled()).then_some(false));
    let keeps_port = object.child("translate-port").is_some_and(|it| it.arg(0) == "disabled");
    spec["translate_port"] = json!((keeps_port && !settings.is_http).then_some(false));
    let mut usage = Usage {
        fields: settings.pool.take(),
        port: listener.ports.first().filter(|it| it.0 == it.1).map(|it| it.0),
        keeps_port: keeps_port && settings.is_http,
        is_udp: transport == "udp",
    };
    let snat = forwarding(cx, objects, object, (&mut spec, &mut usage.fields), settings.is_fast);
    let mut flow = Flow {
        objects,
        usage: &usage,
        rules: Rules::default(),
        admission: admission(cx, listener, beside),
        request: Request::new(is_tls, &spec),
        selections: Vec::new(),
        unencrypted: Cond::FALSE,
        disabled: Vec::new(),
    };
    for line in properties(object) {
        let result = setting(cx, &mut flow, (object, line), &mut spec, &mut settings.restrictions);
        if !cx.is_settled(line.id) || result.is_err() {
            cx.settle(line.id, result);
        }
    }
    timeouts(&settings, &mut spec);
    run(cx, &mut flow, object, &settings, &mut spec)?;
    listener.named.inspect(|it| super::listeners::report_address(cx, it));
    finish(cx, flow, object, spec);
    Ok(snat)
}

fn only_tcp() -> Note {
    note!("Only TCP is forwarded. Add another virtual server for UDP.").visible()
}

/// Whether its iRules show that it has an HTTP profile, which may be missing from the files.
fn has_http_events(objects: &Objects<'_>, object: &Directive) -> bool {
    let names = object.child("rules").map_or(&[][..], Directive::children).iter();
    let rules = names.filter_map(|it| objects.find("rule", it.name(), object).ok());
    let mut profiles = object.child("profiles").map_or(&[][..], Directive::children).iter();
    profiles.any(|it| {
        objects.find("profile", it.name(), object).is_err() && !profiles::is_built_in(it.name())
    }) && rules.flat_map(|it| it.all("when")).any(|it| it.arg(0) == "HTTP_REQUEST")
}

/// Turns connection rules into the regions of a kernel mode. Only the last rule can be without a list.
fn filter_packets(cx: &mut Context<'_>, object: &Directive, spec: &mut Value) {
    let Value::Array(rules) = spec["connection_rules"].take() else { return };
    for rule in &rules {
        let (key, suffix) = if rule["action"] == "allow" {
            ("allow_regions", "allowed")
        } else {
            ("deny_regions", "denied")
        };
        let region = match (rule.get("regions"), rule.get("sources")) {
            (Some(regions), _) => regions[0].clone(),
            (_, None) if rules.iter().any(|it| it["action"] == "allow") => continue,
            (_, sources) => {
                let cidrs = sources.cloned().unwrap_or_else(|| json!(["0.0.0.0/0", "::/0"]));
                let name = format!("{}-{suffix}", label(object));
                json!(cx.add_described("regions", &name, object.id, "", json!({ "cidrs": cidrs })))
            }
        };
        push(&mut spec["packets"][key], region);
    }
}

fn finish(cx: &mut Context<'_>, flow: Flow<'_, '_>, object: &Directive, mut spec: Value) {
    let Flow { rules, admission, objects, .. } = flow;
    admission.write(cx, object.id, label(object), &mut spec);
    if !spec["mode"].is_null() && (spec["port_ranges"].is_array() || spec["mode"] == "dr") {
        filter_packets(cx, object, &mut spec);
    } else if !spec["mode"].is_null() && !spec["connection_rules"].is_null() {
        // Only the proxy mode has connection rules.
        (spec["mode"], spec["packets"]) = (Value::Null, Value::Null);
        cx.differs(object.id, note!("Members see the node's address, not the client's. Use X-Forwarded-For or the PROXY protocol."));
    }
    if let Some(group) = profiles::persistence_group(cx, objects, object) {
        let pool = spec["pool"].as_str().and_then(|it| cx.resources.spec("pools", it));
        pool.into_iter().for_each(|it| it["persistence_table"]["group"] = json!(group));
    }
    cx.converted(object.id);
    let description = description(cx, object);
    let rules = if spec["http"].is_object() { rules } else { Rules::default() };
    crate::site::add_server(cx, (object.id, label(object), &description), rules, spec);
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
    if is_plain && (is_direct || is_fast && kind != "automap" || spec["port_ranges"].is_array()) {
        spec["mode"] = json!(if is_direct { "dr" } else { "nat" });
        spec["packets"] = json!(
            (!addresses.is_empty() && !is_direct).then(|| json!({ "source_addresses": addresses }))
        );
        if kind == "automap" {
            cx.differs(block.unwrap_or(object).id, note!("Mode nat has no automatic SNAT. Add an address to the traffic group and to `packets.source_addresses`.").visible());
        }
    } else if !addresses.is_empty() {
        pool["source_addresses"] = json!(addresses);
        cx.differs(block.unwrap_or(object).id, note!("Each node uses the first of these addresses that it holds, so connections fail on a standby, and while the traffic group is disabled. Add an address of each node to the pool's `source_addresses`."));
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
    restrictions: &mut Vec<(Id, Note)>,
) -> Converted {
    let value = line.arg(0);
    match line.name() {
        _ if value == "none" => {}
        "pool" => {
            let pool = flow.objects.find("pool", value, object)?;
            flow.request.variables.insert(POOL.to_owned(), pool.arg(1).into());
            spec["pool"] = json!(pools::add(cx, flow.objects, pool, flow.usage));
            if (spec["port_ranges"].is_array() || spec["ports"][1].is_u64())
                && !is_in("http https", spec["protocol"].as_str().unwrap_or_default())
                && pools::has_any_port(pool)
            {
                spec["translate_port"] = json!(false);
            }
        }
        "persist" => {
            for profile in line.children().iter().take(1) {
                let persistence = profiles::persistence(cx, flow.objects, object, profile);
                spec["persistence"] = json!(cx.settle(profile.id, persistence));
            }
        }
        "destination" if value.contains('%') => cx.differs(
            line.id,
            note!("Route domains are left out. Make sure that the node routes to this address."),
        ),
        "connection-limit" => {
            spec["connection_limit"] = json!(value.parse::<u32>().ok().filter(|it| *it > 0));
        }
        "rate-limit"
            if object.child("rate-limit-mode").is_some_and(|it| it.arg(0).contains("source")) =>
        {
            spec["source_limits"] = json!(
                value
                    .parse::<u32>()
                    .ok()
                    .filter(|it| *it > 0)
                    .map(|it| json!({ "connection_rate_per_s": it }))
            );
        }
        "vlans" => {
            cx.mark_all(line, Outcome::Converted, None);
            if !line.children().is_empty() {
                spec["enabled"] = json!(false);
                cx.denied(line.id, note!("A virtual server cannot be limited to VLANs, so it is disabled. Keep other networks out with connection rules or a firewall, and enable it."));
            }
        }
        "ip-protocol" if value == "any" => cx.differs(line.id, only_tcp()),
        name if is_in(RESTRICTIONS, name) => {
            cx.mark_all(line, Outcome::Converted, None);
            restrictions.push((line.id, security_module()));
        }
        name if is_in(READ_ELSEWHERE, name) => {}
        name if is_in(TUNING, name) => cx.mark_all(line, Outcome::NotNeeded, Some(&tuning())),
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
    let mut denials = settings.restrictions.clone();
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
    let (mut rules, policies) = (find(cx, "rules", "rule"), find(cx, "policies", "policy"));
    rules.retain(|rule| {
        let persistence = settings.is_http.then(|| session_cookie(cx, rule)).flatten();
        persistence.map(|it| spec["persistence"] = it).is_none()
    });
    let initialized = with_libraries(cx, flow.objects, &rules);
    flow.events(cx, &initialized, "RULE_INIT", &Cond::TRUE);
    flow.assume_other_clients(cx, &rules);
    flow.events(cx, &rules, "CLIENT_ACCEPTED", &Cond::TRUE);
    flow.assume_earlier_requests(cx, &rules);
    flow.assume_other_events(cx, &rules);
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
            match without_pool_state(cx, step.id, &step.when) {
 Cond::Const(false) => {}
                Cond::Const(true) => spec["pool"] = json!(pool),
                _ => cx.unconverted(step.id, note!("TCP connections can be routed only by TLS server name, ALPN or their first bytes, and only without TLS termination. Use separate ports.")),
            }
        }
        for (id, _) in &settings.refused {
            cx.differs(*id, note!("Clients that send no server name are accepted.").visible());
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

/// The iRules, after the others that only set global variables.
fn with_libraries<'a>(
    cx: &mut Context<'_>,
    objects: &Objects<'a>,
    rules: &[&'a Directive],
) -> Vec<&'a Directive> {
    cx.spend(objects.all.len() / 8);
    let is_library = |rule: &&Directive| {
        rule.child("when").is_some()
            && rule.all("when").all(|it| it.arg(0) == "RULE_INIT")
            && rules.iter().all(|it| it.id != rule.id)
    };
    let libraries = objects.of_kind("rule").filter(|_| !rules.is_empty()).filter(is_library);
    libraries.chain(rules.iter().copied()).collect()
}

fn http_rules<'a>(
    cx: &mut Context<'_>,
    flow: &mut Flow<'_, 'a>,
    object: &'a Directive,
    settings: &Settings,
    (rules, policies): (&[&'a Directive], &[&'a Directive]),
) {
    let step = |id, name| Step::new(id, name, &Cond::TRUE);
    for (id, cond) in &settings.refused {
        flow.rules.restrict(cx, &step(*id, "profile").and(cond), json!({ "action": "close" }));
    }
    for (id, filter, cond) in &settings.exclusions {
        cond.unknown().inspect(|why| cx.unconverted(*id, (*why).clone()));
        flow.disable(cx, &step(*id, filter).and(cond), filter);
    }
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
        let edit = match edit {
            Edit::Add(text) if text.start().contains('[') => {
                &Edit::Add(flow.expand(cx, object, text.start()))
            }
            _ => edit,
        };
        let result = flow.header(cx, &step(*id, "headers"), (*side, name, edit));
        cx.settle(*id, result);
    }
    policies.iter().for_each(|policy| flow.policy(cx, policy));
    flow.events(cx, rules, "HTTP_REQUEST", &Cond::TRUE);
    flow.outage(cx, (object, rules), settings.fallback.as_ref());
    flow.events(cx, rules, "HTTP_RESPONSE HTTP_RESPONSE_RELEASE", &Cond::TRUE);
    let result = flow.rewrite(cx, &step(object.id, "rewrite"));
    cx.settle(object.id, result);
    flow.select_unencrypted(cx, object);
    // The last selection counts. Those that exclude each other keep their order.
    let mut selections = std::mem::take(&mut flow.selections);
    let is_exclusive = selections.len() < 256
        && selections.iter().enumerate().all(|(i, it)| {
            selections[..i]
                .iter()
                .all(|other| cx.spend(10) && is_disjoint(&it.0.when, &other.0.when))
        });
    if !is_exclusive {
        selections.reverse();
    }
    for (step, pool) in selections {
        flow.rules.push(cx, &step, json!({ "action": { "pool": pool } }));
    }
}
