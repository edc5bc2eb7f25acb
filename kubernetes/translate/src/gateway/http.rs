//! The sites of an HTTP or HTTPS port: one for each host name.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use serde_json::{Value, json};

use super::ports::Port;
use super::{Findings, backend_tls, filters, matches, routes};
use crate::objects::{Match, Reference, RouteRule};
use crate::rules::{Rule, forward, may_restrict, respond};
use crate::sites::{Site, to_route};
use crate::{Context, Fault, Id, Kind, hosts};

const DAY_MS: u64 = 86_400_000;

/// The rules for each host name, in order of precedence.
type ByHost<'a> = BTreeMap<&'a str, Vec<Rule<'a>>>;

pub(super) fn sites<'a>(
    cx: &mut Context<'a>,
    port: &Port<'_, 'a>,
    findings: &mut Findings<'a>,
) -> Vec<Site<'a>> {
    let (gateway, mut by_host) = (&port.site.gateway.id, by_host(cx, port, findings));
    let names: Vec<&'a str> = port.listeners.iter().map(|it| it.spec.hostname.as_str()).collect();
    for (index, name) in names.iter().enumerate().filter(|_| names.len() > 1) {
        // A request stays within its listener. It gets 404 instead of the routes of a wider one.
        if names[index + 1..].iter().any(|wider| hosts::covers(wider, name)) {
            by_host.entry(name).or_default().push(Rule::new(gateway, [404, 0], respond(404)));
        } else if port.protocol == "https" {
            // The rules that respond with 421 run only for sites.
            by_host.entry(name).or_default();
        }
    }
    let site = |host: &&'a str| {
        let rules = with_wider(&by_host, host);
        let source = by_host[host].first().map_or(gateway, |it| it.source);
        Site { source, hosts: vec![(*host).to_owned()], rules, spec: json!({}) }
    };
    by_host.keys().map(site).collect()
}

fn by_host<'a>(
    cx: &mut Context<'a>,
    port: &Port<'_, 'a>,
    findings: &mut Findings<'a>,
) -> ByHost<'a> {
    let (mut ranked, everything) = (BTreeMap::<_, Vec<_>>::new(), [Match::default()]);
    for (route, hosts) in port.routes() {
        for (number, rule) in route.spec.rules.iter().enumerate() {
            let all = if rule.matches.is_empty() { &everything[..] } else { &rule.matches };
            for (variant, wanted) in all.iter().enumerate() {
                let fields =
                    fields(cx, port, &route.id, (rule, wanted), findings).unwrap_or_else(|fault| {
                        findings.broken.push((&route.id, number, fault));
                        failure(&route.id)
                    });
                let (conditions, rank) = matches::compile(wanted);
                let rule = Rule {
                    conditions,
                    broader_condition: may_restrict(&fields).then(|| matches::broader(wanted)),
                    ..Rule::new(&route.id, [number, variant], fields)
                };
                for (host, rule) in hosts.iter().zip(std::iter::repeat_n(rule, hosts.len())) {
                    ranked.entry(*host).or_default().push((Reverse(rank), rule));
                }
            }
        }
    }
    let sorted = ranked.into_iter().map(|(host, mut rules)| {
        rules.sort_by_key(|it| it.0);
        (host, rules.into_iter().map(|it| it.1).collect())
    });
    sorted.collect()
}

/// A host's own rules, and then those of the wildcards that cover it, as far as requests can reach them.
fn with_wider<'a>(by_host: &ByHost<'a>, host: &str) -> Vec<Rule<'a>> {
    let (mut rules, mut seen) = (by_host[host].clone(), HashSet::new());
    seen.extend(rules.iter().map(|it| (it.source, it.number)));
    let mut is_complete = rules.iter().any(Rule::takes_all);
    let wider = host.match_indices('.').map(|(at, _)| format!("*{}", &host[at..]));
    let wider = wider.chain([String::new()]).filter_map(|it| by_host.get(it.as_str())).flatten();
    for rule in wider {
        if is_complete {
            break;
        }
        if seen.insert((rule.source, rule.number)) {
            is_complete = rule.takes_all();
            rules.push(rule.clone());
        }
    }
    rules
}

/// The rules for all sites of a port. A request gets 421 if its TLS handshake was for another listener.
pub(super) fn shared_rules(port: &Port<'_, '_>) -> Vec<Value> {
    let names: Vec<_> = port.listeners.iter().map(|it| it.spec.hostname.as_str()).collect();
    // As for Ingresses. Applications trust this header, so a client must not be able to set it.
    let real_ip =
        json!({"name": "real-ip", "request_headers": {"set": {"X-Real-IP": "${client_address}"}}});
    let mut rules = vec![real_ip];
    for (index, name) in
        names.iter().enumerate().filter(|_| names.len() > 1 && port.protocol == "https")
    {
        let narrower: Vec<_> = names[..index].iter().filter(|it| hosts::covers(name, it)).collect();
        let selects = |field: &str| -> Vec<Value> {
            let own = (!name.is_empty()).then(|| json!({field: [name]}));
            own.into_iter()
                .chain(narrower.chunks(1_024).map(|it| json!({"not": {field: it}})))
                .collect()
        };
        let conditions =
            selects("host").into_iter().chain([json!({"not": {"all": selects("sni")}})]);
        rules.push(to_route(&format!("misdirected-{index}"), conditions, respond(421)));
    }
    rules
}

/// gRPC clients read 503 as `UNAVAILABLE`.
fn failure(route: &Id) -> Value {
    respond(if route.kind == Kind::GRPCRoute { 503 } else { 500 })
}

fn fields<'a>(
    cx: &mut Context<'a>,
    port: &Port<'_, 'a>,
    route: &Id,
    (rule, wanted): (&RouteRule, &Match),
    findings: &mut Findings<'a>,
) -> Result<Value, Fault> {
    let unsupported =
        |what: &str| Err(Fault("UnsupportedValue", format!("{what} are not supported")));
    let backends: Vec<_> = rule.backend_refs.iter().filter(|it| it.weight != Some(0)).collect();
    if backends.len() > 1 && backends.iter().any(|it| !it.filters.is_empty()) {
        return unsupported("filters on one of several backends");
    }
    if rule.retry.is_some() || rule.session_persistence.is_some() {
        return unsupported("the experimental fields retry and sessionPersistence");
    }
    let mut fields = json!({});
    for filter in rule.filters.iter().chain(backends.iter().flat_map(|it| &it.filters)) {
        let mirror = &filter.request_mirror;
        if filter.r#type != "RequestMirror" {
            filters::apply(cx, port, route, (filter, wanted), &mut fields)?;
        } else if fields.get("mirror").is_some() {
            return unsupported("several mirrors in one rule");
        } else if let Some(pool) = pool(cx, port, route, &mirror.backend_ref, findings) {
            let fraction = mirror
                .fraction
                .as_ref()
                .map(|it| (100 * it.numerator).div_ceil(it.denominator.unwrap_or(100).max(1)));
            fields["mirror"] = json!({"pool": pool, "percent": mirror.percent.or(fraction)});
        }
    }
    if fields.get("action").is_some() {
        return Ok(fields);
    }
    let pools: Vec<_> = backends
        .iter()
        .map(|it| (pool(cx, port, route, it, findings), it.weight.unwrap_or(1)))
        .collect();
    if pools.iter().all(|it| it.0.is_none()) {
        return Ok(failure(route));
    }
    for (backend, (pool, _)) in backends.iter().zip(&pools).filter(|_| pools.len() > 1) {
        if pool.as_ref().is_some_and(|it| !cx.has_members(it)) {
            let why = format!(
                "backend {} has no ready pods, so its share of the requests gets 503",
                backend.name
            );
            cx.warn(route, Fault("NoEndpoints", why));
        }
    }
    // The share of an invalid backend must fail, so it goes to an empty pool.
    let pools = pools
        .into_iter()
        .map(|(pool, weight)| Ok((pool.map_or_else(|| cx.merged_pool(route, &[]), Ok)?, weight)));
    fields["action"] = forward(pools.collect::<Result<Vec<_>, Fault>>()?).into();
    if let Some(limit_ms) = rule.timeouts.values().map(|it| timeout_ms(it)).min() {
        fields["timeouts"] =
            json!({"response_timeout_ms": limit_ms, "response_idle_timeout_ms": limit_ms});
    }
    Ok(fields)
}

fn pool<'a>(
    cx: &mut Context<'a>,
    port: &Port<'_, 'a>,
    route: &Id,
    reference: &Reference,
    findings: &mut Findings<'a>,
) -> Option<String> {
    // The route's `ResolvedRefs` has this error.
    let backend = routes::backend(cx, route, reference).ok()?;
    let is_http2 = route.kind == Kind::GRPCRoute
        || matches!(&*backend.port.app_protocol, "kubernetes.io/h2c" | "grpc");
    let pool = backend_tls::pool(
        cx,
        port.site,
        backend,
        if is_http2 { "http2" } else { "http1" },
        findings,
    );
    pool.map_err(|fault| cx.warn(route, fault)).ok()
}

/// Reads a duration such as `1m30s` (GEP-2257). Zero turns the timeout off.
fn timeout_ms(text: &str) -> u64 {
    let numbers = text.split(char::is_alphabetic).filter_map(|it| it.parse::<u32>().ok());
    let units = text.split(char::is_numeric).filter(|it| !it.is_empty()).map(|unit| match unit {
        "h" => 3_600_000,
        "m" => 60_000,
        "s" => 1_000,
        _ => 1,
    });
    match numbers.zip(units).map(|(number, unit)| u64::from(number) * unit).sum::<u64>() {
        0 => DAY_MS,
        total => total.clamp(100, DAY_MS),
    }
}
