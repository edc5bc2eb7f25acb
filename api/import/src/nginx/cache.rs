//! `proxy_cache` and its relatives.

use serde_json::{Value, json};

use super::location::Pass;
use super::variables::{is_true, references};
use crate::address::push;
use crate::context::Context;
use crate::policy::{Cond, Rules};
use crate::units::duration_ms;

/// How long an expired response is used where nginx sets no limit, in seconds.
const STALE_S: u64 = 86_400;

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
    let mut filter = json!({ "ignore_cookies": true, "ignore_request_directives": true });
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
    if let Some(line) = scope.peek(&name("ignore_headers")) {
        cx.unconverted(line.id, note!("The cache always obeys Cache-Control and Set-Cookie. Change these headers in the application."));
    }
    if let Some(line) = scope.take(cx, &name("cache_key")) {
        key(line.arg(0), &mut filter);
    }
    let status_header =
        scope.list(&["add_header"]).into_iter().find(|it| it.arg(1) == "$upstream_cache_status");
    filter["status_header"] = json!(status_header.map(|it| it.arg(0)));
    if let Some(line) = status_header.filter(|it| it.arg(2) != "always") {
        let why = note!("The header is sent with every status, as with `always`.").visible();
        cx.differs(line.id, why.affects(format!("response-header:{}", line.arg(0))));
    }
    let mut bypass = Vec::new();
    for line in [scope.list(&[&name("cache_bypass")]), scope.list(&[&name("no_cache")])].concat() {
        let cond = Cond::any(
            line.args().iter().map(|it| is_true(&pass.expand(cx, it))).collect::<Vec<_>>(),
        );
        cx.settle(line.id, cond.unknown().cloned().map_or(Ok(()), Err));
        // Not caching is the safe choice.
        bypass.push(cond.assuming(true));
    }
    rules.push(
        cx,
        &pass.step.part(line.id, "cache", &Cond::any(bypass).not()),
        json!({ "filters": { "cache": filter } }),
    );
}

/// Adds the cookies and headers of a key. Ballast's key always contains the whole URL.
fn key(text: &str, filter: &mut Value) {
    for name in references(text).into_iter().filter_map(|it| it.1) {
        match name.split_once('_') {
            Some(("cookie", cookie)) => push(&mut filter["key"]["cookies"], json!(cookie)),
            Some(("http", header)) if header != "host" => {
                push(&mut filter["key"]["headers"], json!(header.replace('_', "-")));
            }
            _ => {}
        }
    }
}
