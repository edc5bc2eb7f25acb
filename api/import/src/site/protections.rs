//! Moves the access checks of a site's rules into protections.
//!
//! A check applies to the requests that reach its rule and match it. Each of them ends in a later route with a final
//! action, so the protection names those routes.
//!
//! Invariant: where conditions cannot be compared, a protection names too many routes, and never too few.

use std::collections::{HashMap, HashSet};

use serde_json::{Value, json};

use super::{has_only, is_final, items, take};
use crate::address::merge;
use crate::context::Context;
use crate::output::{Names, ORIGIN};

const FILTERS: [&str; 3] = ["basic_auth", "forward_auth", "waf"];
/// Most routes that one protection can name.
pub(super) const ROUTE_MAX_COUNT: usize = 256;

/// A protection, before it has a name.
struct Check {
    /// The rule that it comes from first.
    at: usize,
    field: &'static str,
    settings: Value,
    /// Null if the conditions of the routes imply it.
    when: Value,
    routes: Vec<Value>,
}

pub(super) fn extract(cx: &mut Context<'_>, spec: &mut Value) {
    let Value::Array(mut routes) = spec["routes"].take() else { return };
    // A protection refuses a request before the error pages of its route are known.
    let mut pages = routes.iter().flat_map(|it| items(&it["filters"]["error_pages"]["pages"]));
    let has_error_pages =
        pages.any(|it| it["statuses"].is_null() || items(&it["statuses"]).contains(&json!(403)));
    let (mut checks, mut allow_lists) = (Vec::<Check>::new(), HashSet::new());
    // Later allow lists come first, because they stop being routes that a protection can name.
    for at in (0..routes.len()).rev().filter(|_| !has_error_pages) {
        let Some((sources, when)) = allow_list(&routes[at]) else { continue };
        let check = covering(cx, &routes, (at, &when), ("allow_sources", sources), &allow_lists);
        if check.when.is_null() && !check.routes.is_empty() {
            allow_lists.insert(at);
            add(&mut checks, check);
        }
    }
    for (at, route) in routes.iter().enumerate() {
        let filters = FILTERS.map(|name| (name, &route["filters"][name]));
        for (field, settings) in [("rate_limits", &route["rate_limits"])].into_iter().chain(filters)
        {
            if !settings.is_null() {
                let when = conjuncts(&route["when"]);
                add(
                    &mut checks,
                    covering(cx, &routes, (at, when), (field, settings), &allow_lists),
                );
            }
        }
    }
    checks.sort_by_key(|it| it.at);
    let final_count =
        routes.iter().filter(|it| !it["action"].is_null()).count() - allow_lists.len();
    let (mut names, mut protections) = (Names::default(), Vec::new());
    let rewrites = routes
        .iter()
        .any(|it| !it["rewrite"]["path"].is_null() || !it["rewrite"]["query"].is_null());
    for Check { at, field, settings, when, routes: named } in checks {
        // Without a list, it also covers the routes that are added later. Its condition must not depend on a route.
        let reads_variable = items(&settings)
            .iter()
            .flat_map(|it| items(&it["key"]))
            .any(|it| !it["variable"].is_null());
        let is_everywhere = !reads_variable
            && named.len() == final_count
            && (when.is_null() || !rewrites && is_of_request(&when));
        for chunk in named.chunks(if is_everywhere { usize::MAX } else { ROUTE_MAX_COUNT }) {
            let name = names.unique(&field.replace('_', "-"));
            let mut protection =
                json!({ "name": name, field: settings, ORIGIN: routes[at][ORIGIN] });
            merge(
                &mut protection,
                json!({ "when": when, "routes": (!is_everywhere).then_some(chunk) }),
            );
            protections.push(protection);
        }
    }
    routes.iter_mut().for_each(remove_checks);
    let kept = routes
        .into_iter()
        .enumerate()
        .filter(|(at, it)| !allow_lists.contains(at) && !has_only(it, &[]));
    spec["routes"] = kept.map(|it| it.1).collect();
    merge(spec, json!({ "protections": (!protections.is_empty()).then_some(protections) }));
}

/// The check of the rule at position `at`, for the requests that match all of `when`. The rules in `skipped` go away.
fn covering(
    cx: &mut Context<'_>,
    routes: &[Value],
    (at, when): (usize, &[Value]),
    (field, settings): (&'static str, &Value),
    skipped: &HashSet<usize>,
) -> Check {
    let includes = |all: &[Value], some: &[Value]| some.iter().all(|it| all.contains(it));
    // `implied` is the part of `when` that all named routes test themselves.
    let (mut named, mut replacements, mut implied) = (Vec::new(), Vec::new(), when.to_vec());
    let first = at + usize::from(field == "allow_sources");
    for (i, route) in routes.iter().enumerate().skip(first).take_while(|_| cx.spend(5)) {
        let (own, filters) = (conjuncts(&route["when"]), &route["filters"]);
        if i > at
            && (!filters[field].is_null() || items(&filters["disable"]).contains(&json!(field)))
        {
            replacements.push(own);
        }
        if !is_final(route) || skipped.contains(&i) {
            continue;
        }
        if route["rematch"] != true && !replacements.iter().any(|it| includes(own, it)) {
            named.push(route["name"].clone());
            implied.retain(|it| own.contains(it));
        }
        if includes(when, own) {
            break;
        }
    }
    let rest: Vec<_> = when.iter().filter(|it| !implied.contains(it)).collect();
    let when = match rest[..] {
        [] => Value::Null,
        [only] => only.clone(),
        _ => json!({ "all": rest }),
    };
    Check { at, field, settings: settings.clone(), when, routes: named }
}

/// Adds a check, or its routes to an equal one.
fn add(checks: &mut Vec<Check>, mut check: Check) {
    let is_same = |it: &&mut Check| {
        it.field == check.field && it.settings == check.settings && it.when == check.when
    };
    match checks.iter_mut().find(is_same) {
        Some(known) => {
            check.routes.retain(|it| !known.routes.contains(it));
            let position = if check.at < known.at { 0 } else { known.routes.len() };
            known.routes.splice(position..position, check.routes);
            known.at = known.at.min(check.at);
        }
        None => checks.push(check),
    }
}

/// The networks that a rule admits and its other conditions, if all that it does is to refuse other clients.
fn allow_list(route: &Value) -> Option<(&Value, Vec<Value>)> {
    let refuses =
        route["action"] == json!({ "respond": { "status": 403 } }) && has_only(route, &["action"]);
    let all = conjuncts(&route["when"]);
    let list = all.iter().find(|it| refuses && it["not"]["source"].is_array())?;
    Some((&list["not"]["source"], all.iter().filter(|it| *it != list).cloned().collect()))
}

/// Whether a condition tests only what no route can change, apart from the path.
fn is_of_request(when: &Value) -> bool {
    when.as_object().into_iter().flatten().all(|(key, value)| match key.as_str() {
        "all" | "any" => items(value).iter().all(is_of_request),
        "not" => is_of_request(value),
        key => ["path", "method", "source", "scheme"].contains(&key),
    })
}

fn conjuncts(when: &Value) -> &[Value] {
    match when {
        Value::Null => &[],
        _ => when["all"].as_array().map_or(std::slice::from_ref(when), Vec::as_slice),
    }
}

fn remove_checks(route: &mut Value) {
    take(route, &["rate_limits"]);
    for name in FILTERS {
        take(route, &["filters", name]);
    }
    if let Some(Value::Array(mut names)) = take(route, &["filters", "disable"]) {
        names.retain(|it| FILTERS.iter().all(|name| it != name));
        if !names.is_empty() {
            route["filters"]["disable"] = names.into();
        }
    }
}

/// Makes each rate limit zone that several sites use one counter.
pub(super) fn share_zones<'s>(cx: &Context<'_>, sites: impl Iterator<Item = &'s mut Value>) {
    let mut zones = HashMap::<String, Vec<(usize, &mut Value)>>::new();
    for (at, site) in sites.enumerate() {
        let protections =
            site.get_mut("protections").and_then(Value::as_array_mut).into_iter().flatten();
        for limit in
            protections.filter_map(|it| it.get_mut("rate_limits")?.as_array_mut()).flatten()
        {
            if let Some(zone) = limit["zone"].as_str() {
                zones.entry(zone.to_owned()).or_default().push((at, limit));
            }
        }
    }
    for (zone, limits) in zones.into_iter().filter(|(_, all)| all.iter().any(|it| it.0 != all[0].0))
    {
        for (_, limit) in limits {
            merge(
                limit,
                json!({ "zone": cx.resources.shared_name(&zone), "across_policies": true }),
            );
        }
    }
}
