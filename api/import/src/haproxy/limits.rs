//! Rules that test the counters of stick tables, which become rate limits and per-source limits.

use serde_json::json;

use super::Proxy;
use super::acl::{Alternative, Special, split_condition};
use super::phases::{Flow, Pass};
use super::sample::{calls, client};
use crate::context::Context;
use crate::directive::{Directive, after, is_in, word};
use crate::note::{Converted, undefined};
use crate::policy::{Cond, Expr, Field, Step};
use crate::units::duration_ms;

/// Converts a rule that refuses requests above a counter. `status` is the response, if it sends one.
///
/// A limit does not decide who has access, so one that cannot be converted denies nothing.
pub(super) fn convert<'f, 'a>(
    cx: &mut Context<'_>,
    flow: &mut Flow<'f, 'a>,
    pass: &Pass<'f, 'a>,
    (step, counter): (&Step, &Special),
    status: Option<u16>,
) {
    let result = limit(cx, flow, pass, (step, counter), status);
    if cx.settle(step.id, result).is_none() {
        cx.unconverted(step.id, note!("The limit is not enforced.").visible());
    }
}

/// The variable that holds the client's address as the `track-sc` rule `id` saw it.
pub(super) fn tracked_source(id: crate::context::Id) -> String {
    format!("src.{}", id.0)
}

fn limit<'f, 'a>(
    cx: &mut Context<'_>,
    flow: &mut Flow<'f, 'a>,
    pass: &Pass<'f, 'a>,
    (step, counter): (&Step, &Special),
    status: Option<u16>,
) -> Converted {
    let Special::Counter { fetch, argument, max } = counter else { return Ok(()) };
    let (source, name) = fetch.split_once('_').unwrap_or_default();
    let mut arguments = argument.split(',');
    let slot = if source == "sc" {
        arguments.next().unwrap_or_default()
    } else {
        source.trim_start_matches("sc")
    };
    let rules = [pass.proxy, flow.frontend]
        .into_iter()
        .flat_map(|proxy| proxy.lines.iter().map(move |it| (proxy, *it)));
    let is_tracker = |word: &String| {
        word.strip_prefix("track-sc").is_some_and(|it| it == slot || source == "src")
    };
    let tracker = rules.into_iter().find_map(|(proxy, line)| {
        Some((proxy, &line.args()[line.args().iter().take(2).position(is_tracker)?..], line))
    });
    let (owner, words, line) =
        tracker.ok_or_else(|| note!("No rule tracks this counter, so it never changes."))?;
    let (action, condition) = split_condition(words);
    let table = arguments.next().filter(|it| !it.is_empty()).or(after(action, "table"));
    let table =
        stick_table(flow, owner, table).ok_or_else(|| undefined(table.unwrap_or("stick-table")))?;
    let mut request = pass.request.clone();
    let tracked = request.variables.remove(&tracked_source(line.id));
    request.variables.insert("src".to_owned(), tracked.unwrap_or_else(|| Field::Client.into()));
    let scope = super::sample::Scope {
        config: flow.config,
        proxy: owner,
        request: &request,
        is_response: false,
    };
    let key = key(cx, scope, word(action, 1));
    // HAProxy does not track a request that lacks the key.
    let is_optional = key.len() == 1
        && is_in("*hdr *hdr_ip *cook urlp url_param var", &calls(word(action, 1))[0].name);
    let has_key = if is_optional { key[0].is_set() } else { Cond::TRUE };
    let cond = scope.condition(cx, condition).and(&has_key);
    // A rule that runs before the tracker does not count the current connection yet.
    let max = max + u64::from(line.id > step.id && std::ptr::eq(owner, pass.proxy));
    let stored = table
        .args()
        .iter()
        .flat_map(|it| it.split(','))
        .find_map(|it| it.strip_prefix(name)?.strip_prefix('('));
    let period_s = stored
        .map(|it| duration_ms(it.trim_end_matches(')'), 1))
        .transpose()?
        .map(|ms| ms.div_ceil(1_000).max(1));
    cx.converted(table.id);
    let counted = pass.guard.and(&cond);
    if name == "http_req_rate"
        && step.when.and(&cond) != counted
        && crate::stream::addresses(&step.when).is_none()
    {
        cx.differs(
            step.id,
            note!("Only the requests that match this rule's condition count toward the limit.")
                .visible(),
        );
    }
    let step = step.and(&cond);
    match (name, period_s) {
        ("http_req_rate", Some(interval_s)) if max > 0 => {
            let is_shared =
                flow.frontend.all("bind").count() > 1 || after(action, "table").is_some();
            limit_requests(cx, flow, (&step, &key), (max, interval_s), (status, is_shared))?;
        }
        ("conn_cur" | "conn_rate" | "sess_rate", _) if max > 0 && key == [Field::Client.into()] => {
            limit_connections(cx, flow, &step, (max, period_s), status);
        }
        _ => {
            return Err(note!(
                "Ballast does not count `{}`. Use a rate limit or automatic bans (docs/security.md).",
                name
            ));
        }
    }
    Ok(())
}

impl<'f, 'a> Flow<'f, 'a> {
    /// The backend of a route, if that only turns away the clients above a limit.
    pub(super) fn limiting_backend(
        &self,
        line: &Directive,
        test: &Alternative,
    ) -> Option<&'f Proxy<'a>> {
        let backend = self
            .config
            .backend(line.arg(0))
            .filter(|it| self.frontend.is_http() && !it.has_servers());
        backend.filter(|_| matches!(test.special, Some((Special::Counter { .. }, false))))
    }

    /// Converts such routes to limits.
    pub(super) fn route_limits(&mut self, cx: &mut Context<'_>, pass: &Pass<'f, 'a>) {
        for line in self.frontend.all("use_backend") {
            for test in pass.scope(false).alternatives(cx, split_condition(line.args()).1) {
                let Some((backend, (counter, _))) =
                    self.limiting_backend(line, &test).zip(test.special.as_ref())
                else {
                    continue;
                };
                let mut statuses = backend.all("http-request").filter_map(|it| {
                    after(it.args(), "deny_status").or(after(it.args(), "status"))
                });
                let status = statuses.find_map(|it| it.parse().ok()).unwrap_or(429);
                convert(
                    cx,
                    self,
                    pass,
                    (&pass.step(line, "limit", &test.cond), counter),
                    Some(status),
                );
                cx.differs(
                    line.id,
                    note!(
                        "Clients above the limit get {}, and not the backend's own response.",
                        status
                    )
                    .visible()
                    .affects(format!("rate-limit:{status}")),
                );
            }
        }
    }
}

/// `is_shared` says whether other virtual servers may count in the same table.
fn limit_requests(
    cx: &mut Context<'_>,
    flow: &mut Flow<'_, '_>,
    (step, key): (&Step, &[Expr]),
    (max, interval_s): (u64, u64),
    (status, is_shared): (Option<u16>, bool),
) -> Converted {
    let key = key.iter().map(|it| flow.rules.key_part(cx, step, it));
    let key = key.collect::<Converted<Vec<_>>>()?;
    let effect = format!("rate-limit:{}", status.unwrap_or(429));
    if is_shared {
        let why = note!(
            "Each rule of each virtual server counts separately, even if they shared a table."
        );
        cx.differs(step.id, why.visible().affects(&effect));
    }
    let status = status.filter(|it| *it != 429 && *it >= 400);
    let limit = json!({ "key": key, "requests": max, "interval_s": interval_s, "status": status });
    let named = Step { name: "rate-limit".to_owned(), ..step.clone() };
    flow.rules.push(cx, &named, json!({ "rate_limits": [limit] }));
    let why = note!(
        "The limit is a token bucket that all nodes share. Refused requests do not count, so a client that stays above it gets the allowed rate."
    );
    cx.differs(step.id, why.visible().affects(effect));
    Ok(())
}

/// Limits each client's open connections, or its new ones per period.
fn limit_connections(
    cx: &mut Context<'_>,
    flow: &mut Flow<'_, '_>,
    step: &Step,
    (max, period_s): (u64, Option<u64>),
    status: Option<u16>,
) {
    let limits = &mut flow.server["source_limits"];
    if let Some(period_s) = period_s {
        limits["connection_rate_per_s"] = json!(max.div_ceil(period_s));
        limits["connection_burst_count"] = json!(max);
    } else {
        limits["connection_max_count"] = json!(max);
    }
    if status.is_some() {
        limits["on_excess"] = json!("respond");
    }
    if let Some(limited) = crate::stream::addresses(&step.when) {
        flow.admission.exempt(&limited.complement());
    } else {
        cx.differs(step.id, note!("The limit applies to all connections of the virtual server, regardless of the condition.").visible());
    }
    if period_s.is_some() {
        cx.differs(step.id, note!("The limit is a token bucket on each node, with a whole number of connections per second.").visible());
    }
}

/// The parts of a tracked key.
fn key(cx: &mut Context<'_>, scope: super::sample::Scope<'_, '_>, sample: &str) -> Vec<Expr> {
    match sample {
        "base32+src" | "url32+src" => {
            vec![Field::Host.into(), Field::Path.into(), client(scope.request)]
        }
        "base32" | "url32" => vec![Field::Host.into(), Field::Path.into()],
        _ => vec![scope.evaluate(cx, &calls(sample)).0],
    }
}

/// The `stick-table` line of a section, or a `table` line of a `peers` section.
pub(super) fn stick_table<'a>(
    flow: &Flow<'_, 'a>,
    own: &Proxy<'a>,
    name: Option<&str>,
) -> Option<&'a Directive> {
    let Some(name) = name else { return own.last("stick-table") };
    match name.split_once('/') {
        Some((peers, table)) => {
            flow.config.section("peers", peers)?.all("table").find(|it| it.arg(0) == table)
        }
        None => flow
            .config
            .proxies
            .iter()
            .filter(|it| it.name() == name)
            .find_map(|it| it.last("stick-table")),
    }
}

/// Whether a backend sticks on a key that all clients share. One server then gets all traffic until it fails.
pub(super) fn has_one_key(backend: &Proxy<'_>) -> bool {
    let line = backend.all("stick").find(|it| is_in("on match", it.arg(0)));
    line.is_some_and(|it| {
        is_in(
            "dst dst_port be_id be_name fe_id fe_name int(*) str(*) bool(*) always_true",
            it.arg(1),
        )
    })
}

/// The stick table of a backend, if another backend uses it too.
pub(super) fn shared_table<'a>(
    cx: &mut Context<'_>,
    config: &super::Config<'a>,
    backend: &Proxy<'a>,
) -> Option<String> {
    let tables = |proxy: &Proxy<'a>| -> Vec<String> {
        let names = proxy.all("stick").map(|it| after(it.args(), "table").unwrap_or(proxy.name()));
        names.map(str::to_owned).collect()
    };
    let own = tables(backend).into_iter().next()?;
    let mut others = config.proxies.iter().take_while(|_| cx.spend(10));
    others.any(|it| it.name() != backend.name() && tables(it).contains(&own)).then_some(own)
}

/// The persistence that a backend's `stick` rules give, and the requests that it applies to.
pub(super) fn stickiness<'f, 'a>(
    cx: &mut Context<'_>,
    flow: &mut Flow<'f, 'a>,
    pass: &Pass<'f, 'a>,
    is_http: bool,
) -> Option<(Cond, serde_json::Value)> {
    for line in pass
        .proxy
        .all("stick")
        .filter(|_| pass.proxy.all("stick").all(|it| it.arg(0).starts_with("store")))
    {
        cx.not_needed(line.id, note!("Without `stick match` or `stick on`, nothing reads the table, so the original has no persistence."));
    }
    let line = pass.proxy.all("stick").find(|it| it.arg(0) == "on" || it.arg(0) == "match")?;
    let (action, condition) = split_condition(line.args());
    let table = stick_table(flow, pass.proxy, after(action, "table"));
    pass.proxy.all("stick").chain(table).for_each(|it| cx.converted(it.id));
    if shared_table(cx, flow.config, pass.proxy).is_some() {
        let why = match has_one_key(pass.proxy) {
            true => note!(
                "The pools of this table fail over separately, so they can use different servers. To prevent that, give them the same monitors, or use one pool."
            ),
            false => note!(
                "A client that fails over to another server in one pool of this table keeps its server in the others."
            ),
        };
        cx.differs(line.id, why.visible().affects("failover"));
    }
    if has_one_key(pass.proxy) {
        // The pool gets priorities and `failback: false`.
        return None;
    }
    for other in
        pass.proxy.all("stick").filter(|it| is_in("on match", it.arg(0)) && it.id != line.id)
    {
        cx.unconverted(
            other.id,
            note!("Only the first `stick` rule of a backend is converted.").affects("persistence"),
        );
    }
    let scope = pass.scope(false);
    let (key, cond) = (scope.sample(cx, line.arg(1)), scope.condition(cx, condition));
    if !is_http && !condition.is_empty() {
        cx.differs(
            line.id,
            note!("All TCP connections persist, whatever the condition.").affects("persistence"),
        );
    }
    let mut persistence = match key.field() {
        Some(Field::Client) => json!({ "type": "source" }),
        _ if !is_http => {
            cx.differs(
                line.id,
                note!("TCP connections can persist only by the client's address, so that is used.")
                    .affects("persistence"),
            );
            json!({ "type": "source" })
        }
        Some(Field::Header(name)) => json!({ "type": "header", "name": name }),
        Some(Field::Cookie(name)) => json!({ "type": "application_cookie", "name": name }),
        _ => {
            cx.settle(line.id, key.unknown().cloned().map_or(Ok(()), Err))?;
            json!({ "type": "variable", "name": flow.rules.variable(cx, &pass.step(line, "stick", &Cond::TRUE), &key) })
        }
    };
    let expire_ms = table.and_then(|it| duration_ms(after(it.args(), "expire")?, 1).ok());
    persistence["idle_timeout_s"] =
        json!(expire_ms.map_or(u64::MAX, |ms| ms / 1_000).clamp(1, 30 * 86_400));
    Some((cond, persistence))
}
