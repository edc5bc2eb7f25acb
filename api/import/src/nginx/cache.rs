//! `proxy_cache` and its relatives.

use serde_json::{Value, json};

use super::location::Pass;
use super::variables::is_true;
use crate::address::push;
use crate::context::Context;

use crate::policy::{Cond, Expr, Field, Part, Rules};
use crate::units::duration_ms;

/// How long an expired response is used where nginx sets no limit, in seconds.
const STALE_S: u64 = 86_400;
/// The largest sliced response, where nginx sets no limit: 1 TiB.
const SLICED_MAX_BYTES: u64 = 1 << 40;

/// Adds the rule that enables the cache. `module` is the prefix of the directives.
pub(super) fn apply(cx: &mut Context<'_>, rules: &mut Rules, pass: &Pass<'_, '_>, module: &str) {
    let (scope, name) = (&pass.scope, |suffix: &str| format!("{module}_{suffix}"));
    let Some(line) = scope.enabled(cx, &name("cache")) else { return };
    crate::defaults::describe_cache(cx, line.id);
    let is_zone = |it: &&crate::directive::Directive| {
        it.parameter("keys_zone").and_then(|it| it.split(':').next()) == Some(line.arg(0))
    };
    pass.config
        .top
        .own(&name("cache_path"))
        .find(is_zone)
        .inspect(|it| crate::defaults::describe_cache(cx, it.id));
    let mut filter = json!({ "ignore_request_directives": true });
    for line in scope.list(&[&name("cache_valid")]) {
        let Some((time, statuses)) = line.args().split_last() else { continue };
        let statuses = match statuses {
            [] => json!(["200", "301", "302"]),
            [any] if any == "any" => json!(["200-599"]),
            listed => json!(listed),
        };
        if let Some(ms) = cx.settle(line.id, duration_ms(time, 1_000)).filter(|ms| *ms >= 1_000) {
            push(
                &mut filter["default_ttl"],
                json!({ "statuses": statuses, "ttl_s": (ms / 1_000).min(31_536_000) }),
            );
        }
    }
    filter["min_uses"] = json!(
        scope
            .take(cx, &name("cache_min_uses"))
            .and_then(|it| it.arg(0).parse::<u64>().ok())
            .map(|it| it.clamp(1, 10))
    );
    if let Some(line) = scope.enabled(cx, &name("cache_use_stale")) {
        filter["stale_if_error_s"] =
            json!(line.args().iter().any(|it| it != "updating").then_some(STALE_S));
        filter["stale_while_revalidate_s"] = json!(line.has("updating").then_some(STALE_S));
    }
    for suffix in ["cache_lock", "cache_revalidate", "cache_background_update", "cache_methods"] {
        if let Some(line) = scope.take(cx, &name(suffix)).filter(|it| it.has("POST")) {
            cx.differs(line.id, note!("Responses to POST are never cached."));
        }
    }
    slices(cx, pass, &mut filter);
    overrides(cx, pass, module, &mut filter);
    if filter.get("overrides").is_none() {
        filter["ignore_cookie_names"] = json!(["*"]);
    }
    if let Some(line) = scope.take(cx, &name("cache_key"))
        && key(&pass.expand(cx, &without_slice_range(line.arg(0))), &mut filter).is_none()
    {
        let why = note!(
            "A cache key can contain only the URL, headers and cookies. Responses are not cached, so that no client gets those of another."
        );
        return cx.unconverted(line.id, why.visible().affects("cache"));
    }
    let status_header =
        scope.list(&["add_header"]).into_iter().find(|it| it.arg(1) == "$upstream_cache_status");
    filter["status_header"] = json!(status_header.map(|it| it.arg(0)));
    if let Some(line) = status_header.filter(|it| it.arg(2) != "always") {
        let why = note!("The header is sent with every status, as with `always`.").visible();
        cx.differs(line.id, why.affects(format!("response-header:{}", line.arg(0))));
    }
    let is_cached = bypass(cx, pass, module).not();
    rules.push(
        cx,
        &pass.step.part(line.id, "cache", &is_cached),
        json!({ "filters": { "cache": filter } }),
    );
}

/// Whether a request header only asks for the current slice, which the cache does automatically.
pub(super) fn is_slice_header(name: &str, value: &str) -> bool {
    name.eq_ignore_ascii_case("range") && !value.is_empty() && without_slice_range(value).is_empty()
}

fn without_slice_range(text: &str) -> String {
    text.replace("${slice_range}", "").replace("$slice_range", "")
}

fn slices(cx: &mut Context<'_>, pass: &Pass<'_, '_>, filter: &mut Value) {
    let Some(line) = pass.scope.take(cx, "slice").filter(|it| it.arg(0) != "0") else { return };
    cx.differs(line.id, note!("Ballast chooses the size of slices. They are kept in memory unless the nodes have a disk cache."));
    filter["max_sliced_bytes"] = json!(SLICED_MAX_BYTES);
    // nginx gives a lifetime to each slice (206), and Ballast to the whole response (200).
    for entry in filter.get_mut("default_ttl").and_then(Value::as_array_mut).into_iter().flatten() {
        let has =
            |status| entry["statuses"].as_array().is_some_and(|it| it.contains(&json!(status)));
        if has("206") && !has("200") {
            push(&mut entry["statuses"], json!("200"));
        }
    }
}

/// Converts `proxy_ignore_headers`.
fn overrides(cx: &mut Context<'_>, pass: &Pass<'_, '_>, module: &str, filter: &mut Value) {
    let list = |suffix: &str| pass.scope.list(&[&format!("{module}_{suffix}")]);
    let lists = |suffix, header: &str| {
        list(suffix).iter().flat_map(|it| it.args()).any(|it| it.eq_ignore_ascii_case(header))
    };
    // `overrides.ttl` replaces both headers, and cannot exempt a status as a time of 0 does.
    let replaces_lifetime = lists("ignore_headers", "cache-control")
        && lists("ignore_headers", "expires")
        && filter["default_ttl"].as_array().is_some_and(|it| it.len() == list("cache_valid").len());
    if replaces_lifetime {
        filter["overrides"] = json!({ "ttl": filter["default_ttl"], "ignore_no_store": true, "ignore_private": true });
    }
    let (hides_cookies, ignores_accel) =
        (lists("hide_header", "set-cookie"), lists("ignore_headers", "x-accel-expires"));
    for line in list("ignore_headers") {
        for header in line.args() {
            match header.to_ascii_lowercase().as_str() {
                "set-cookie" => {
                    filter["overrides"]["strip_set_cookie"] = json!(true);
                    if !hides_cookies {
                        let why = note!(
                            "nginx sends a stored Set-Cookie header to every client. Ballast stores the response without it."
                        );
                        cx.differs(line.id, why.visible().affects("response-header:set-cookie"));
                    }
                }
                "cache-control" | "expires" | "x-accel-expires" if replaces_lifetime => {
                    if !ignores_accel {
                        cx.differs(
                            line.id,
                            note!("The configured lifetime also replaces X-Accel-Expires."),
                        );
                    }
                }
                "cache-control" | "expires" | "x-accel-expires" => {
                    cx.unconverted(line.id, note!("To store responses despite these headers, set overrides in the cache filter."));
                    continue;
                }
                _ => {
                    cx.unconverted(line.id, note!("The parameter `{}` is left out.", header));
                    continue;
                }
            }
            let why = note!(
                "Requests with cookies or credentials still follow the member's headers, so that personal pages are not shared. List the cookies that do not affect responses in ignore_cookie_names."
            );
            cx.differs(line.id, why.visible().affects("cache"));
        }
    }
}

/// The requests that are not cached.
fn bypass(cx: &mut Context<'_>, pass: &Pass<'_, '_>, module: &str) -> Cond {
    let (scope, name) = (&pass.scope, |suffix: &str| format!("{module}_{suffix}"));
    let mut bypass = Vec::new();
    for line in [scope.list(&[&name("cache_bypass")]), scope.list(&[&name("no_cache")])].concat() {
        let cond = Cond::any(
            line.args().iter().map(|it| is_true(&pass.expand(cx, it))).collect::<Vec<_>>(),
        );
        cx.settle(line.id, cond.unknown().cloned().map_or(Ok(()), Err));
        // Not caching is the safe choice.
        bypass.push(cond.assuming(true));
    }
    Cond::any(bypass)
}

/// Adds the cookies and headers that a value depends on; `None` if it depends on more. The key always has the URL.
fn key(value: &Expr, filter: &mut Value) -> Option<()> {
    for part in value.parts() {
        let (list, name) = match part {
            Part::Field(Field::Cookie(name)) => ("cookies", name),
            Part::Field(Field::Header(name)) if name != "host" => ("headers", name),
            Part::Literal(_)
            | Part::Field(
                Field::Header(_)
                | Field::Host
                | Field::Method
                | Field::Parameter(_)
                | Field::Path
                | Field::Port
                | Field::Query
                | Field::QuerySuffix,
            ) => continue,
            Part::Capture { of, .. } => {
                key(of, filter)?;
                continue;
            }
            Part::Choice { arms, otherwise, .. } => {
                arms.iter().try_for_each(|(when, then)| {
                    key_of_condition(when, filter).and(key(then, filter))
                })?;
                key(otherwise, filter)?;
                continue;
            }
            _ => return None,
        };
        if filter["key"][list].as_array().is_none_or(|it| !it.contains(&json!(name))) {
            push(&mut filter["key"][list], json!(name));
        }
    }
    Some(())
}

fn key_of_condition(cond: &Cond, filter: &mut Value) -> Option<()> {
    match cond {
        Cond::All(list) | Cond::Any(list) => {
            list.iter().try_for_each(|it| key_of_condition(it, filter))
        }
        Cond::Not(inner) => key_of_condition(inner, filter),
        Cond::Match { subject, .. } => key(subject, filter),
        _ => None,
    }
}
