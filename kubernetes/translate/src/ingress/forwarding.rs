//! What happens to the requests that a path gets: the redirect to HTTPS, access control, and the choice of a pool.

use serde_json::{Value, json};

use super::annotations::Options;
use super::backends;
use super::paths::Location;
use crate::Context;
use crate::objects::IngressBackend;
use crate::rules::{Rule, forward, respond};

/// The rules for the requests that match `base`, whose fields come from `rewrite-target` or a snippet.
pub(super) fn rules<'a>(
    cx: &mut Context<'a>,
    location: &Location<'_, 'a>,
    base: &Rule<'a>,
) -> Vec<Rule<'a>> {
    let (path, plain) = (&location.path, Options::new(location.path.options.ingress));
    let options = if path.is_solver() { &plain } else { path.options };
    let authentication = options.authentication.iter().filter(|_| !path.is_acme());
    let protections: Vec<_> = options.protections.iter().chain(authentication).cloned().collect();
    let mut fields = base.fields.clone();
    merge(&mut fields, &options.fields);
    let mut variants = Vec::new();
    if location.redirects {
        let redirect = json!({"action": {"redirect": {"status": 308, "scheme": "https"}}});
        variants.push((Some(json!({"scheme": "http"})), redirect, Vec::new()));
    }
    // A protection refuses a request before the filters of its route are known.
    let early =
        json!({"cors": fields["filters"]["cors"], "error_pages": fields["filters"]["error_pages"]});
    if !protections.is_empty() && early.as_object().into_iter().flatten().any(|it| !it.1.is_null())
    {
        variants.push((None, json!({ "filters": early }), Vec::new()));
    }
    let choices = match fields["action"].is_null() {
        true => choices(cx, location, options, &mut fields),
        false => vec![(None, json!({}))],
    };
    for (condition, choice) in choices {
        let mut fields = fields.clone();
        merge(&mut fields, &choice);
        variants.push((condition, fields, protections.clone()));
    }
    let rules = variants.into_iter().zip(base.number[1]..).map(
        |((extra_condition, fields, protections), at)| Rule {
            number: [base.number[0], at],
            extra_condition,
            fields,
            protections,
            ..base.clone()
        },
    );
    rules.collect()
}

/// The fields that select a pool, each with its additional condition.
fn choices(
    cx: &mut Context<'_>,
    Location { path, .. }: &Location<'_, '_>,
    options: &Options<'_>,
    fields: &mut Value,
) -> Vec<(Option<Value>, Value)> {
    let to = |pools: &[(&String, u32)]| json!({"action": forward(pools.iter().map(|(pool, weight)| ((*pool).clone(), *weight)))});
    let main = pool(cx, options, path.backend, options);
    let main = match (main, &options.default_pool) {
        (Some(main), None) => main,
        (Some(main), Some(_)) if cx.has_members(&main) => main,
        (_, Some(default)) => {
            let headers = json!({"set": {"X-Code": "503", "X-Format": "${header.Accept}"}});
            return vec![(None, json!({"request_headers": headers, "action": {"pool": default}}))];
        }
        (None, None) => return vec![(None, respond(503))],
    };
    let mut all = Vec::new();
    if options.follows_scheme {
        let plain = backends::of_ingress(cx, options.id(), path.backend, &Value::Null).ok();
        all.extend(plain.map(|it| (Some(json!({"scheme": "http"})), to(&[(&it, 1)]))));
    }
    let canary = path
        .canary
        .and_then(|(canary, backend)| Some((canary, pool(cx, options, backend, canary)?)));
    let Some((canary, other)) = canary.filter(|it| cx.has_members(&it.1)) else {
        all.push((None, to(&[(&main, 1)])));
        return all;
    };
    if fields["persistence"].is_null() {
        fields["persistence"] = canary.fields["persistence"].clone();
    }
    for (condition, is_canary) in canary_conditions(canary) {
        all.push((Some(condition), to(&[(if is_canary { &other } else { &main }, 1)])));
    }
    let (weight, total) = (canary.number("canary-weight"), canary.number("canary-weight-total"));
    let (weight, total) = (weight.unwrap_or(0), total.unwrap_or(100).max(1));
    all.push((None, to(&[(&main, total.saturating_sub(weight)), (&other, weight)])));
    all
}

/// A pool with the settings of `options`. `user` is the Ingress that names the backend.
fn pool(
    cx: &mut Context<'_>,
    options: &Options<'_>,
    backend: &IngressBackend,
    user: &Options<'_>,
) -> Option<String> {
    let pool = backends::of_ingress(cx, options.id(), backend, &options.pool);
    pool.map_err(|fault| cx.refuse(user.id(), fault)).ok()
}

/// In order, with whether each selects the canary.
fn canary_conditions(canary: &Options<'_>) -> Vec<(Value, bool)> {
    let get = |name: &str| canary.get(name).filter(|it| !it.is_empty());
    let custom = [("equals", "canary-by-header-value"), ("regex", "canary-by-header-pattern")];
    let custom = custom.into_iter().find_map(|(test, name)| Some((test, get(name)?, true)));
    let mut all = Vec::new();
    for (kind, custom) in [("header", custom), ("cookie", None)] {
        let Some(name) = get(&format!("canary-by-{kind}")) else { continue };
        let standard = || vec![("equals", "always", true), ("equals", "never", false)];
        let tests = custom.map_or_else(standard, |it| vec![it]).into_iter();
        all.extend(tests.map(|(test, value, is_canary)| {
            (json!({kind: {"name": name, test: value}}), is_canary)
        }));
    }
    all
}

/// Copies the fields of `from`, and merges the objects that both have.
fn merge(into: &mut Value, from: &Value) {
    for (key, value) in from.as_object().into_iter().flatten().filter(|it| !it.1.is_null()) {
        match &mut into[key] {
            own @ Value::Object(_) if value.is_object() && key != "action" => merge(own, value),
            own => *own = value.clone(),
        }
    }
}
