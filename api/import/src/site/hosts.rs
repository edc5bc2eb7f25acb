//! Divides the rules of a virtual server among sites, if they route by host.
//!
//! ```text
//! rules ─► the first ones, which test no host ─► site_policies
//!       └► the others, once for each host, with its host conditions decided ─► sites
//! ```
//! Invariant: rules that a site would evaluate differently stay one policy.

use ballast_model::limits::SITE_DOMAIN_MAX_COUNT;
use ballast_model::spec::site::{ANY_DOMAIN, covers};
use serde_json::{Value, json};

use super::{Draft, is_final, items, origin, take};
use crate::address::merge;
use crate::context::{Context, Id};
use crate::output::ORIGIN;
use crate::policy::Rules;

/// What sites have only as protections, and what [`super::protections`] does not move there.
const UNMOVABLE: [&str; 6] =
    ["allow_sources", "api_key", "challenge", "client_auth", "deny_regions", "require_jwt"];
const AUTHENTICATION: [&str; 3] = ["basic_auth", "forward_auth", "waf"];

/// Adds an HTTP virtual server with its rules, as sites or as a policy.
pub(crate) fn add_server(
    cx: &mut Context<'_>,
    (id, name, description): (Id, &str, &str),
    rules: Rules,
    mut server: Value,
) {
    let (mut rules, secrets) = rules.into_json(cx);
    let divided = secrets.is_null().then(|| divide(cx, (id, name), &rules, &server)).flatten();
    let (mut field, mut sites) = ("policies", Vec::new());
    if let Some((shared_count, list)) = divided {
        rules.truncate(shared_count);
        let filters = take(&mut server, &["http", "filters"]);
        rules.splice(
            ..0,
            filters.map(|it| json!({ "name": "all-sites", "filters": it, ORIGIN: id.0 })),
        );
        (server["pool"], server["sites_only"]) = (Value::Null, true.into());
        (field, sites) = ("site_policies", list);
    }
    if !rules.is_empty() {
        let mut spec = json!({ "rules": rules });
        merge(&mut spec, json!({ "secrets": secrets }));
        server[field] = json!([cx.add_described("policies", name, id, "", spec)]);
    }
    let persistence = if sites.is_empty() { Value::Null } else { server["persistence"].take() };
    let (tls, port) =
        ((server["protocol"] == "https").then(|| json!({})), server["ports"][0].clone());
    let added = cx.add_described("virtual_servers", name, id, description, server);
    for (domains, routes) in sites {
        let name = match domains.iter().any(|it| it == ANY_DOMAIN) {
            true => format!("{name}-default"),
            false => domains[0].trim_start_matches("*.").to_owned(),
        };
        let id = routes.iter().rev().find_map(origin).unwrap_or(id);
        let mut spec = json!({ "routes": routes });
        merge(&mut spec, json!({ "persistence": persistence }));
        cx.sites.add(Draft { id, name, domains, spec, tls: tls.clone() }, (&added, &port));
    }
}

/// The domains and routes of a site.
type Site = (Vec<String>, Vec<Value>);

/// The number of rules that all sites share, and the sites.
fn divide(
    cx: &mut Context<'_>,
    (id, name): (Id, &str),
    rules: &[Value],
    server: &Value,
) -> Option<(usize, Vec<Site>)> {
    let forwards =
        |rule: &Value| !rule["action"]["pool"].is_null() || !rule["action"]["split"].is_null();
    let mut domains = Vec::new();
    rules.iter().for_each(|it| collect_hosts(&it["when"], &mut domains));
    let is_routed = rules.iter().any(|it| forwards(it) && decide(&it["when"], ANY_DOMAIN) == false);
    let is_unmovable = |it: &Value| mentions(it, &UNMOVABLE) || it["action"] == "stop";
    if !is_routed
        || rules.iter().chain([server]).any(is_unmovable)
        || mentions(server, &AUTHENTICATION)
        || !cx.spend(20 * domains.len() * (rules.len() + domains.len() / 20))
    {
        return None;
    }
    // Shared rules are also tested against rewritten paths, and a site cannot turn off their authentication.
    let has_rewrites = rules.iter().any(|it| !it["rewrite"]["path"].is_null());
    let shared_count = rules.iter().position(|it| {
        forwards(it)
            || mentions(&it["when"], &["host"])
            || mentions(it, &AUTHENTICATION)
            || mentions(it, &["zone"])
            || has_rewrites && mentions(&it["when"], &["path", "uri"])
    })?;
    let mut own = rules[shared_count..].to_vec();
    own.extend(
        server["pool"]
            .as_str()
            .map(|it| json!({ "name": "(pool)", "action": { "pool": it }, ORIGIN: id.0 })),
    );
    own.iter_mut().for_each(|it| prepare(it, name, rules));
    let mut sites = Vec::<Site>::new();
    for domain in domains.into_iter().chain([ANY_DOMAIN.to_owned()]) {
        let routes = routes_for(&own, &domain);
        let has_room = |it: &&mut Site| it.0.len() < SITE_DOMAIN_MAX_COUNT;
        match sites.iter_mut().filter(has_room).find(|it| is_same(&it.1, &routes)) {
            Some(site) => site.0.push(domain),
            None => sites.push((vec![domain], routes)),
        }
    }
    // Rules for all hosts between those for single hosts would be repeated in every site.
    let route_count: usize = sites.iter().map(|it| it.1.len()).sum();
    (route_count <= 2 * own.len() + sites.len()).then_some((shared_count, sites))
}

/// Gives the default rule a name, and each rate limit a zone, so that its copies in several sites count together.
fn prepare(rule: &mut Value, server: &str, others: &[Value]) {
    if rule["name"] == "(pool)" {
        let mut names =
            (1..).map(|it| if it == 1 { "default".to_owned() } else { format!("default-{it}") });
        rule["name"] = json!(names.find(|name| others.iter().all(|it| it["name"] != *name)));
    }
    let zone = format!("{server}-{}", rule["name"].as_str().unwrap_or_default());
    let limits = rule.get_mut("rate_limits").and_then(Value::as_array_mut).into_iter().flatten();
    for (at, limit) in limits.enumerate().filter(|it| it.1["zone"].is_null()) {
        limit["zone"] = format!("{zone}-{at}").into();
    }
}

fn routes_for(rules: &[Value], domain: &str) -> Vec<Value> {
    let mut routes = Vec::new();
    for rule in rules {
        let when = decide(&rule["when"], domain);
        if when != false {
            let mut route = rule.clone();
            route["when"] = if when == true { Value::Null } else { when };
            let is_last = route["when"].is_null() && is_final(&route);
            routes.push(route);
            if is_last {
                break;
            }
        }
    }
    routes
}

/// Whether two lists of routes differ only in their names.
fn is_same(a: &[Value], b: &[Value]) -> bool {
    fn fields(route: &Value) -> impl Iterator<Item = (&String, &Value)> {
        let all = route.as_object().into_iter().flatten();
        all.filter(|(key, value)| *key != "name" && *key != ORIGIN && !value.is_null())
    }
    a.len() == b.len() && a.iter().zip(b).all(|(a, b)| fields(a).eq(fields(b)))
}

/// `when` for the requests of the site with this domain: `true`, `false`, or a condition that tests no host.
fn decide(when: &Value, domain: &str) -> Value {
    let Some((kind, inner)) = when.as_object().and_then(|it| it.iter().next()) else {
        return true.into();
    };
    match kind.as_str() {
        "host" => items(inner)
            .iter()
            .filter_map(Value::as_str)
            .any(|it| covers(&it.to_ascii_lowercase(), domain))
            .into(),
        "not" => match decide(inner, domain) {
            Value::Bool(holds) => (!holds).into(),
            rest => json!({ "not": rest }),
        },
        "all" | "any" => {
            let neutral = kind == "all";
            let mut parts: Vec<_> = items(inner)
                .iter()
                .map(|it| decide(it, domain))
                .filter(|it| *it != neutral)
                .collect();
            match parts.len() {
                _ if parts.iter().any(Value::is_boolean) => (!neutral).into(),
                0 => neutral.into(),
                1 => parts.swap_remove(0),
                _ => json!({ kind: parts }),
            }
        }
        _ => when.clone(),
    }
}

fn collect_hosts(when: &Value, hosts: &mut Vec<String>) {
    for host in items(&when["host"]).iter().filter_map(Value::as_str).map(str::to_ascii_lowercase) {
        hosts.extend((!hosts.contains(&host)).then_some(host));
    }
    let parts = items(&when["all"]).iter().chain(items(&when["any"])).chain(when.get("not"));
    parts.for_each(|it| collect_hosts(it, hosts));
}

/// Whether one of these fields is set anywhere in `value`.
fn mentions(value: &Value, fields: &[&str]) -> bool {
    let mut own = value.as_object().into_iter().flatten();
    own.any(|(key, it)| !it.is_null() && fields.contains(&key.as_str()) || mentions(it, fields))
        || items(value).iter().any(|it| mentions(it, fields))
}
