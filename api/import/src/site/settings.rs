//! Moves what all routes of a site have in common to the site, or to one route before the others.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::{has_only, is_final, items, take};
use crate::address::merge;
use crate::output::{Names, ORIGIN};

/// The fields of a route that a site has too.
const SETTINGS: [&str; 3] = ["body_max_bytes", "filters", "timeouts"];
/// Most conditions that one route gets from its neighbors.
const CONDITION_MAX_COUNT: usize = 32;

pub(super) fn move_up(spec: &mut Value) {
    let Value::Array(mut routes) = spec["routes"].take() else { return };
    if let Some(first) =
        routes.first_mut().filter(|it| it["when"].is_null() && it["rematch"] != true)
    {
        // Files belong to the action of their route.
        let serves_files = !first["filters"]["static_files"]["root"].is_null();
        for field in SETTINGS.into_iter().filter(|it| *it != "filters" || !serves_files) {
            merge(spec, json!({ field: take(first, &[field]) }));
        }
    }
    join_equal(&mut routes, &spec["protections"]);
    share_request_headers(&mut routes);
    list_exceptions(spec, &routes);
    choose_pool(spec, &mut routes);
    routes.retain(|it| !has_only(it, &[]));
    spec["routes"] = json!((!routes.is_empty()).then_some(routes));
    // This is the default.
    if spec["redirect_to_https"] == true {
        take(spec, &["redirect_to_https"]);
    }
}

/// Makes one route of neighbors that differ only in their conditions, such as the redirects that add a slash.
fn join_equal(routes: &mut Vec<Value>, protections: &Value) {
    let named: HashSet<_> = items(protections).iter().flat_map(|it| items(&it["routes"])).collect();
    let body = |route: &Value| {
        let is_free = !route["action"].is_null()
            && !route["when"].is_null()
            && !named.contains(&route["name"]);
        let fields = route
            .as_object()
            .filter(|_| is_free && route["action"]["pool"].is_null())?
            .clone()
            .into_iter();
        Some(
            fields
                .filter(|(key, _)| !["name", "when", ORIGIN].contains(&key.as_str()))
                .collect::<Vec<_>>(),
        )
    };
    routes.dedup_by(|route, first| {
        let is_simple = |when: &Value| !when["path"].is_null();
        let mut list =
            first["when"]["any"].as_array().cloned().unwrap_or_else(|| vec![first["when"].clone()]);
        list.push(route["when"].clone());
        let is_equal = list.len() <= CONDITION_MAX_COUNT
            && list.iter().all(is_simple)
            && body(first).is_some_and(|it| Some(it) == body(route));
        if is_equal {
            first["when"] = json!({ "any": list });
        }
        is_equal
    });
}

/// Sets the headers that all forwarding routes set alike in a route of their own.
fn share_request_headers(routes: &mut Vec<Value>) {
    let forwards = |route: &Value| !route["action"]["pool"].is_null();
    let mut forwarding = routes.iter().filter(|it| forwards(it));
    let Some(first) = forwarding.next() else { return };
    let mut shared = first["request_headers"]["set"].as_object().cloned().unwrap_or_default();
    shared.retain(|name, value| {
        let is_fixed = value.as_str().is_some_and(|it| !it.contains("${var."));
        is_fixed && forwarding.clone().all(|it| it["request_headers"]["set"][name] == *value)
    });
    let has_others = routes.iter().any(|it| !is_final(it) && !it["request_headers"].is_null());
    if forwarding.next().is_none() || shared.is_empty() || has_others {
        return;
    }
    let origin = first[ORIGIN].clone();
    for route in routes.iter_mut().filter(|it| forwards(it)) {
        shared.keys().for_each(|it| drop(take(route, &["request_headers", "set", it])));
    }
    let mut names = Names::default();
    routes.iter().filter_map(|it| it["name"].as_str()).for_each(|it| drop(names.unique(it)));
    let name = names.unique("proxy-headers");
    routes.insert(0, json!({ "name": name, "request_headers": { "set": shared }, ORIGIN: origin }));
}

/// Lets the protections of the route for all other requests list their exceptions, so that new routes inherit them.
fn list_exceptions(spec: &mut Value, routes: &[Value]) {
    let Some(last) = routes.last().filter(|it| it["when"].is_null()) else { return };
    for protection in
        spec.get_mut("protections").and_then(Value::as_array_mut).into_iter().flatten()
    {
        let named = items(&protection["routes"]);
        let others: Vec<_> = routes
            .iter()
            .filter(|it| !it["action"].is_null() && !named.contains(&it["name"]))
            .collect();
        // nginx runs `return` before its access checks, so such a location says nothing about the server's.
        let responds = |it: &&Value| {
            it["action"]["respond"].is_object() || it["action"]["redirect"].is_object()
        };
        let is_inherited = named.contains(&last["name"])
            || !named.is_empty()
                && protection["when"].is_null()
                && responds(&last)
                && others.iter().all(responds);
        let others: Vec<_> = others.iter().map(|it| it["name"].clone()).collect();
        if is_inherited && (1..=super::protections::ROUTE_MAX_COUNT).contains(&others.len()) {
            take(protection, &["routes"]);
            protection["except_routes"] = others.into();
        }
    }
}

/// Makes the pool of a last route without a condition the site's pool.
fn choose_pool(spec: &mut Value, routes: &mut [Value]) {
    let Some((last, others)) = routes.split_last_mut() else { return };
    // `stop` would send the requests of the other routes to the site's pool.
    if !last["when"].is_null()
        || last["action"]["pool"].is_null()
        || others.iter().any(|it| it["action"] == "stop")
    {
        return;
    }
    spec["pool"] = last["action"]["pool"].take();
    let is_protected =
        items(&spec["protections"]).iter().any(|it| items(&it["routes"]).contains(&last["name"]));
    let is_needed = is_protected || !has_only(last, &["action"]) && others.iter().any(is_final);
    last["action"] = json!(is_needed.then_some("stop"));
}
