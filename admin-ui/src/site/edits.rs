//! The edits that a site's page makes to its document. Each returns false if there is nothing to change.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::unused_name;
use crate::document::{edit_list, write};
use crate::forms::rules::{is_final, name, unreachable};

pub(crate) const ROUTES: &str = "/spec/routes";
pub(crate) const PROTECTIONS: &str = "/spec/protections";
/// The name of the route that the canary dialog manages.
const CANARY: &str = "canary";
/// The fields of a protection that only name it or select its requests.
const SELECTORS: [&str; 3] = ["name", "when", "except"];
/// The fields of a protection that a policy rule has in `filters`.
const PROTECTING_FILTERS: [&str; 5] = ["basic_auth", "api_key", "forward_auth", "waf", "challenge"];

/// The entries of the list at `pointer`.
pub(crate) fn entries<'a>(site: &'a Value, pointer: &str) -> &'a [Value] {
    site.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Adds an entry under an unused name, and returns its position. A route goes before one that takes all requests.
pub(crate) fn insert(entries: &mut Vec<Value>, mut entry: Value) -> usize {
    let stem = entry["name"].as_str().unwrap_or_default();
    entry["name"] = unused_name(stem, |name| entries.iter().any(|it| it["name"] == name)).into();
    let takes_all =
        |it: &Value| it["when"].is_null() && !it["action"].is_null() && it["action"] != "continue";
    let position = entries.iter().position(takes_all).unwrap_or(entries.len());
    entries.insert(position, entry);
    position
}

/// The protections that have a route in the list `field`, which is `routes` or `except_routes`.
pub(crate) fn protections_naming<'a>(site: &'a Value, field: &str, route: &str) -> Vec<&'a str> {
    let names_it =
        |it: &&Value| it[field].as_array().is_some_and(|all| all.iter().any(|it| it == route));
    entries(site, PROTECTIONS)
        .iter()
        .filter(names_it)
        .filter_map(|it| it["name"].as_str())
        .collect()
}

/// The pointers to the places where protections name a route.
pub(crate) fn references(site: &Value, route: &str) -> Vec<String> {
    let lists = (0..entries(site, PROTECTIONS).len()).flat_map(|at| {
        ["routes", "except_routes"].map(|field| format!("{PROTECTIONS}/{at}/{field}"))
    });
    let find = |list: String| {
        Some(format!("{list}/{}", entries(site, &list).iter().position(|it| it == route)?))
    };
    lists.filter_map(find).collect()
}

/// Removes a route, its name from the protections, and the protections that had no other route.
pub(crate) fn remove_route(site: &mut Value, name: &str) -> bool {
    if !references(site, name).is_empty() {
        edit_list(site, PROTECTIONS, |protections| {
            protections.retain(|it| it["routes"] != json!([name]));
            let fields = protections.iter_mut().filter_map(Value::as_object_mut).flatten();
            for (_, list) in fields.filter(|it| it.0.ends_with("routes")) {
                list.as_array_mut().into_iter().for_each(|all| all.retain(|it| it != name));
            }
        });
    }
    with_entry(site, ROUTES, name, |routes, at| drop(routes.remove(at)))
}

/// Calls `edit` with the list at `pointer` and the position of the entry called `name`.
pub(crate) fn with_entry(
    site: &mut Value,
    pointer: &str,
    name: &str,
    edit: impl FnOnce(&mut Vec<Value>, usize),
) -> bool {
    let before = entries(site, pointer).to_vec();
    let Some(position) = before.iter().position(|it| it["name"] == name) else { return false };
    edit_list(site, pointer, |entries| edit(entries, position));
    entries(site, pointer) != before
}

/// Maps the name of each route that never matches to that of the earlier route that takes its requests.
pub(crate) fn shadowed_routes(site: &Value) -> BTreeMap<String, String> {
    let mut routes = entries(site, ROUTES).to_vec();
    routes.retain(|route| route["enabled"] != false);
    let named = |at: usize| name(&routes[at]).to_owned();
    unreachable(&routes)
        .into_iter()
        .map(|(later, earlier)| (named(later), named(earlier)))
        .collect()
}

/// The first route that keeps requests from `route`, if `route` seems to apply to all: it has no condition and continues.
pub(crate) fn route_that_precedes(site: &Value, route: &Value) -> Option<String> {
    let earlier = entries(site, ROUTES).iter().take_while(|it| name(it) != name(route));
    let taker = earlier.filter(|it| it["enabled"] != false).find(|it| is_final(it))?;
    (route["when"].is_null() && !is_final(route)).then(|| name(taker).to_owned())
}

/// The percent-encoded prefix that a typed path stands for. `/admin/*` means `/admin`. `None` for a pattern, a query or a list.
pub(crate) fn typed_prefix(typed: &str) -> Option<String> {
    let typed = typed.trim();
    let prefix = typed.strip_suffix("/*").map_or(typed, |it| if it.is_empty() { "/" } else { it });
    let encoded = prefix.bytes().map(|byte| match byte.is_ascii_graphic() {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    });
    let is_list = prefix.contains(" /") || prefix.contains(",/") || prefix.contains(";/");
    (!is_list && !prefix.contains(['*', '?', '#'])).then(|| encoded.collect())
}

/// Turns a filter of the whole site on with its defaults, or off.
pub(crate) fn set_filter(site: &mut Value, name: &str, is_on: bool) -> bool {
    let is_change = site["spec"]["filters"][name].is_object() != is_on;
    if is_change {
        write(site, &format!("/spec/filters/{name}"), is_on.then(|| json!({})));
    }
    is_change
}

/// The settings of the site's strictest WAF, and whether it inspects all requests.
pub(crate) fn waf(site: &Value) -> Option<(&Value, bool)> {
    let all = entries(site, PROTECTIONS).iter().chain([&site["spec"]["filters"]]);
    let wafs = all.filter(|it| it["waf"].is_object()).map(|it| {
        (
            &it["waf"],
            ["when", "except", "routes", "except_routes"].iter().all(|field| it[field].is_null()),
        )
    });
    wafs.max_by_key(|(waf, is_whole)| (waf["mode"] == "block", waf["mode"] != "off", *is_whole))
}

/// The protection that the site's own filters amount to, in the form of a rule. `None` if they protect nothing.
pub(crate) fn filters_as_rule(site: &Value) -> Option<Value> {
    let mut filters = site["spec"]["filters"].as_object()?.clone();
    filters.retain(|name, it| PROTECTING_FILTERS.contains(&name.as_str()) && it.is_object());
    (!filters.is_empty()).then(|| json!({ "filters": filters }))
}

/// A protection that inspects all requests, and only records what it finds.
pub(crate) fn waf_protection(rule_set: &str) -> Value {
    json!({ "name": "waf", "waf": { "rule_set": rule_set, "mode": "detect" } })
}

/// Sets the mode of every WAF of the site. `off` keeps their settings.
pub(crate) fn set_waf_mode(site: &mut Value, mode: &str) -> bool {
    let protections =
        (0..entries(site, PROTECTIONS).len()).map(|at| format!("{PROTECTIONS}/{at}/waf"));
    let mut is_change = false;
    for pointer in protections.chain(["/spec/filters/waf".to_owned()]) {
        if let Some(waf) = site.pointer_mut(&pointer).filter(|it| it.is_object()) {
            is_change |= waf["mode"] != mode;
            waf["mode"] = mode.into();
        }
    }
    is_change
}

/// A protection of the paths that start with `prefix`, named after it. It ignores case, as many backends do.
pub(crate) fn path_protection(
    prefix: &str,
    sources: &[String],
    credential_set: Option<&str>,
) -> Value {
    let words = prefix.split(|c: char| !c.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
    let name: String =
        words.collect::<Vec<_>>().join("-").to_lowercase().chars().take(40).collect();
    let name = Some(name.trim_end_matches('-')).filter(|it| !it.is_empty()).unwrap_or("all");
    let mut protection =
        json!({ "name": name, "when": { "path": { "prefix_ignore_case": prefix } } });
    if !sources.is_empty() {
        protection["allow_sources"] = json!(sources);
    }
    if let Some(name) = credential_set {
        protection["basic_auth"] = json!({ "credential_set": name });
    }
    protection
}

/// The policy rule that does what a protection does, so that it can be described like one.
pub(crate) fn as_rule(protection: &Value) -> Value {
    let mut rule = json!({});
    for (field, value) in
        protection.as_object().into_iter().flatten().filter(|(_, it)| !it.is_null())
    {
        match field.as_str() {
            "deny" if value == true => rule["action"] = json!({ "respond": { "status": 403 } }),
            name if PROTECTING_FILTERS.contains(&name) => rule["filters"][name] = value.clone(),
            name if !SELECTORS.contains(&name) => rule[name] = value.clone(),
            _ => {}
        }
    }
    let except =
        Some(&protection["except"]).filter(|it| !it.is_null()).map(|it| json!({ "not": it }));
    rule["when"] = match (&protection["when"], except) {
        (when, None) => when.clone(),
        (Value::Null, Some(except)) => except,
        (when, Some(except)) => json!({ "all": [when, except] }),
    };
    rule
}

/// The pool and the percentage of the current canary.
pub(crate) fn canary(site: &Value) -> Option<(&str, u64)> {
    let route = entries(site, ROUTES).iter().find(|it| it["name"] == CANARY)?;
    let share = route.pointer("/action/split/pools/1")?;
    Some((share["pool"].as_str()?, share["percent"].as_u64()?))
}

/// Makes the canary's pool the site's pool, and removes the canary route.
pub(crate) fn finish_canary(site: &mut Value) -> bool {
    let Some(pool) = canary(site).map(|it| it.0.to_owned()) else { return false };
    site["spec"]["pool"] = pool.into();
    with_entry(site, ROUTES, CANARY, |routes, at| drop(routes.remove(at)))
}

/// Whether the site has a canary route that is turned off.
pub(crate) fn is_canary_off(site: &Value) -> bool {
    entries(site, ROUTES).iter().any(|it| it["name"] == CANARY && it["enabled"] == false)
}

/// Sends `percent` of the clients that no other route takes to `pool`, and the others to the site's pool. A canary route
/// that was turned off is turned on again.
pub(crate) fn set_canary(site: &mut Value, pool: &str, percent: u8) -> bool {
    let pools = json!([
        { "pool": site["spec"]["pool"], "percent": 100_u8.saturating_sub(percent) },
        { "pool": pool, "percent": percent },
    ]);
    if canary(site).is_some() {
        return with_entry(site, ROUTES, CANARY, |routes, at| {
            routes[at]["action"]["split"]["pools"] = pools;
            if routes[at]["enabled"] == false {
                routes[at]["enabled"] = true.into();
            }
        });
    }
    let action = json!({ "split": { "pools": pools, "stable_by": "source" } });
    let protections = site["spec"]["protections"].clone();
    let is_named = |name: &Value| {
        let lists = protections
            .as_array()
            .into_iter()
            .flatten()
            .flat_map(|it| [&it["routes"], &it["except_routes"]]);
        lists.filter_map(Value::as_array).any(|it| it.contains(name))
    };
    edit_list(site, ROUTES, |routes| {
        // Imports end with such a route. Without its action, it applies to the canary too.
        let is_rest = |it: &&mut Value| {
            it["when"].is_null() && it["action"] == "stop" && it["rewrite"]["path"].is_null()
        };
        if let Some(last) = routes.last_mut().filter(|it| is_rest(it) && !is_named(&it["name"])) {
            last["action"] = "continue".into();
        }
        insert(routes, json!({ "name": CANARY, "action": action }));
    });
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_route_leaves_no_reference_and_widens_no_protection() {
        let mut site = json!({ "spec": { "routes": [{ "name": "a" }, { "name": "b" }], "protections": [
            { "name": "only", "routes": ["a"] }, { "name": "both", "routes": ["b", "a"] }, { "name": "rest", "except_routes": ["a"] },
        ] } });
        assert_eq!(references(&site, "a")[1], "/spec/protections/1/routes/1");
        assert!(remove_route(&mut site, "a"));
        let expected =
            json!([{ "name": "both", "routes": ["b"] }, { "name": "rest", "except_routes": [] }]);
        assert_eq!(site["spec"]["protections"], expected);
    }

    #[test]
    fn a_new_route_is_not_hidden_behind_the_canary() {
        let mut site = json!({ "spec": { "pool": "web" } });
        assert!(set_canary(&mut site, "next", 10));
        edit_list(&mut site, ROUTES, |routes| {
            insert(routes, json!({ "name": "api", "when": { "path": { "prefix": "/api" } } }));
        });
        assert!(set_canary(&mut site, "next", 50) && !set_canary(&mut site, "next", 50));
        let names: Vec<_> = entries(&site, ROUTES).iter().map(|it| it["name"].clone()).collect();
        assert_eq!(names, ["api", "canary"]);
        assert_eq!(canary(&site), Some(("next", 50)));
        assert_eq!(site.pointer("/spec/routes/1/action/split/pools/0/percent"), Some(&json!(50)));
        assert!(finish_canary(&mut site) && !finish_canary(&mut site));
        assert_eq!((&site["spec"]["pool"], entries(&site, ROUTES).len()), (&json!("next"), 1));
    }

    #[test]
    fn a_canary_is_reached_behind_the_last_route_of_an_import() {
        let root = json!({ "name": "root", "rewrite": { "host": "a" }, "action": "stop" });
        let mut site = json!({ "spec": { "pool": "web", "routes": [root] } });
        assert!(set_canary(&mut site, "next", 10) && shadowed_routes(&site).is_empty());
        assert_eq!(entries(&site, ROUTES)[1]["name"], "canary");
    }

    #[test]
    fn saving_a_canary_turns_its_route_on_and_a_shadowed_route_is_marked() {
        let mut site = json!({ "spec": { "pool": "web" } });
        set_canary(&mut site, "next", 10);
        edit_list(&mut site, ROUTES, |routes| {
            routes[0]["enabled"] = false.into();
            routes.push(json!({ "name": "api", "when": { "path": { "prefix": "/api" } } }));
        });
        assert!(is_canary_off(&site) && shadowed_routes(&site).is_empty());
        assert!(set_canary(&mut site, "next", 10));
        assert_eq!(shadowed_routes(&site)["api"], "canary");
    }

    #[test]
    fn the_waf_switch_covers_the_filters_of_the_site_too() {
        let protection =
            json!({ "when": { "path": { "prefix": "/wp" } }, "waf": { "mode": "detect" } });
        let mut site = json!({ "spec": { "protections": [protection], "filters": { "waf": { "mode": "block" } } } });
        assert_eq!(waf(&site), Some((&json!({ "mode": "block" }), true)));
        assert!(set_waf_mode(&mut site, "off") && !set_waf_mode(&mut site, "off"));
        assert_eq!(waf(&site).unwrap().0["mode"], "off");
    }

    #[test]
    fn a_trailing_wildcard_means_the_prefix_and_other_patterns_are_refused() {
        assert_eq!(["/hr, /pay", "/hr,/pay", "/hr /pay"].map(typed_prefix), [None, None, None]);
        let prefixes = [" /a/* ", "/*", "/é b", "/a*", "/*.php", "/a?b"].map(typed_prefix);
        let expected = [Some("/a"), Some("/"), Some("/%C3%A9%20b"), None, None, None];
        assert_eq!(prefixes.each_ref().map(Option::as_deref), expected);
    }

    #[test]
    fn a_protection_is_named_after_its_path_and_described_with_its_exception() {
        let name = |prefix| path_protection(prefix, &[], None)["name"].clone();
        assert_eq!([name("/wp-Admin/"), name("/"), name("/管理")], ["wp-admin", "all", "all"]);
        let except = json!({ "path": { "exact": "/health" } });
        let rule = as_rule(&json!({ "name": "a", "deny": true, "except": except }));
        assert_eq!(
            rule,
            json!({ "when": { "not": except }, "action": { "respond": { "status": 403 } } })
        );
    }
}
