//! The annotations of ingress-nginx.
//!
//! Invariant: each one is applied or gets an event. If one that may restrict access is not applied, requests get 403.

use serde_json::{Value, json};

use crate::cluster::Object;
use crate::objects::Ingress;
use crate::{Context, Fault, addresses, hosts};

const PREFIX: &str = "nginx.ingress.kubernetes.io/";
/// Browsers keep no cookie for longer.
const COOKIE_MAX_S: u64 = 400 * 86_400;
/// Names a RouteFilter.
const FILTER: &str = "ballast.lb/route-filter";
/// Parts of the names of annotations that may restrict access.
const RESTRICTING: [&str; 10] = [
    "filter",
    "auth-",
    "snippet",
    "source-range",
    "modsecurity",
    "owasp",
    "ssl-passthrough",
    "proxy-ssl-",
    "backend-protocol",
    "limit-rp",
];

/// Exceptions to the above, as prefixes.
const HARMLESS: [&str; 4] =
    ["auth-always-set-cookie", "auth-cache-", "auth-keepalive", "auth-tls-pass-certificate"];

/// What the annotations of an Ingress ask for.
#[derive(Default)]
pub(super) struct Options<'a> {
    /// Of each policy rule.
    pub(super) fields: Value,
    /// The settings of its pools, or null.
    pub(super) pool: Value,
    /// Conditions for 403.
    pub(super) denied: Vec<Value>,
    pub(super) is_closed: bool,
    pub(super) rewrite: Option<&'a str>,
}

pub(super) fn get<'a>(ingress: &'a Object<Ingress>, name: &str) -> Option<&'a str> {
    ingress.metadata.annotations.get(&format!("{PREFIX}{name}")).map(|it| it.trim())
}

pub(super) fn flag(ingress: &Object<Ingress>, name: &str) -> Option<bool> {
    match get(ingress, name)?.to_ascii_lowercase().as_str() {
        "true" | "t" | "1" => Some(true),
        "false" | "f" | "0" | "off" => Some(false),
        _ => None,
    }
}

pub(super) fn read<'a>(cx: &mut Context<'_>, ingress: &'a Object<Ingress>) -> Options<'a> {
    let mut options = Options {
        fields: json!({"request_headers": {"set": {"X-Real-IP": "${client_address}"}}}),
        ..Options::default()
    };
    for (key, value) in &ingress.metadata.annotations {
        // An Ingress has only one annotation with Ballast's prefix.
        let is_misspelled = key.starts_with("ballast.lb/") && key != FILTER;
        let Some(name) = key.strip_prefix(PREFIX).or(is_misspelled.then_some(key)) else {
            continue;
        };
        if options.apply(ingress, name, value.trim()).is_none() {
            let closes = RESTRICTING.iter().any(|it| name.contains(it))
                && !HARMLESS.iter().any(|it| name.starts_with(it))
                && (name.contains("source-range") || flag(ingress, name) != Some(false));
            let effect = if closes {
                "it may restrict access, so all requests get 403"
            } else {
                "it is ignored"
            };
            cx.warn(
                &ingress.id,
                Fault(
                    "UnsupportedAnnotation",
                    format!("{key} or its value is not supported; {effect}"),
                ),
            );
            options.is_closed |= closes;
        }
    }
    let authenticated = super::auth::apply(cx, ingress, &mut options.fields);
    let filter = ingress
        .metadata
        .annotations
        .get(FILTER)
        .map_or(Ok(()), |name| cx.extend(&ingress.id, name, &mut options.fields));
    if let Err(Fault(reason, why)) =
        authenticated.and(filter).and(super::tls::backend(cx, ingress, &mut options.pool))
    {
        cx.warn(&ingress.id, Fault(reason, format!("{why}; all requests get 403")));
        options.is_closed = true;
    }
    options
}

impl<'a> Options<'a> {
    /// Whether some clients may be refused.
    pub(super) fn may_restrict(&self) -> bool {
        let controls = ["filters", "require_jwt", "deny_regions"];
        self.is_closed
            || !self.denied.is_empty()
            || controls.iter().any(|it| !self.fields[it].is_null())
    }

    /// Returns `None` if the annotation or its value is not supported.
    fn apply(&mut self, ingress: &Object<Ingress>, name: &str, value: &'a str) -> Option<()> {
        let (fields, number) =
            (&mut self.fields, |name: &str| get(ingress, name)?.parse::<u32>().ok().map(u64::from));
        let ms = number(name).map(|seconds| (seconds * 1_000).clamp(100, 86_400_000));
        // nginx would expand variables.
        let text = Some(value).filter(|it| !it.contains('$'));
        match name {
            "rewrite-target" => {
                let has_only_groups = value
                    .split('$')
                    .skip(1)
                    .all(|it| it.starts_with(|it: char| it.is_ascii_digit()));
                self.rewrite =
                    Some((has_only_groups && value.starts_with(['/', '$'])).then_some(value)?);
            }
            "whitelist-source-range" | "allowlist-source-range" => {
                self.denied.push(json!({"not": {"source": addresses::networks(value)?}}));
            }
            "denylist-source-range" => {
                self.denied.push(json!({"source": addresses::networks(value)?}));
            }
            "proxy-body-size" => {
                fields["body_max_bytes"] = Some(size_bytes(value)?).filter(|it| *it > 0).into();
            }
            "proxy-connect-timeout" => self.pool["connect_timeout_ms"] = ms?.min(60_000).into(),
            "proxy-send-timeout" => fields["timeouts"]["body_idle_timeout_ms"] = ms?.into(),
            "proxy-read-timeout" => {
                for field in
                    ["response_timeout_ms", "response_idle_timeout_ms", "tunnel_idle_timeout_ms"]
                {
                    fields["timeouts"][field] = ms?.into();
                }
            }
            "upstream-vhost" => fields["rewrite"]["host"] = text?.into(),
            "x-forwarded-prefix" => {
                fields["request_headers"]["set"]["X-Forwarded-Prefix"] = text?.into();
            }
            "enable-access-log" => fields["access_log"] = flag(ingress, name)?.into(),
            "enable-cors" if flag(ingress, name)? => fields["filters"]["cors"] = cors(ingress)?,
            "affinity" if value == "cookie" => {
                let (name, ttl_s) = (
                    get(ingress, "session-cookie-name"),
                    number("session-cookie-max-age")
                        .or(number("session-cookie-expires"))
                        .map(|it| it.min(COOKIE_MAX_S)),
                );
                // An ejection would end sessions.
                self.pool["outlier_ejection"] = Value::Null;
                fields["persistence"] = json!({"type": "cookie", "name": name.unwrap_or("INGRESSCOOKIE"), "ttl_s": ttl_s});
            }
            "limit-rps" | "limit-rpm" => {
                let (requests, interval_s) =
                    (number(name).filter(|it| *it > 0)?, if name == "limit-rps" { 1 } else { 60 });
                let burst = requests * number("limit-burst-multiplier").unwrap_or(5);
                let zone = crate::output::local_name(&ingress.id, name);
                let zone = crate::rules::private_zone(&zone, &ingress.metadata.uid);
                let limit = json!({"key": ["address"], "requests": requests, "interval_s": interval_s, "burst": burst, "status": 503, "zone": zone, "across_policies": true});
                fields["rate_limits"] =
                    crate::cluster::items(&fields["rate_limits"]).cloned().chain([limit]).collect();
            }
            "permanent-redirect" => {
                fields["action"] =
                    redirect(value, number("permanent-redirect-code").unwrap_or(301))?;
            }
            "temporal-redirect" => {
                fields["action"] =
                    redirect(value, number("temporal-redirect-code").unwrap_or(302))?;
            }
            _ => self
                .apply_to_pool(name, value)
                .or(needs_nothing(ingress, name, value).then_some(()))?,
        }
        Some(())
    }

    fn apply_to_pool(&mut self, name: &str, value: &str) -> Option<()> {
        match name {
            "backend-protocol" => {
                let index = ["HTTP", "HTTPS", "GRPC", "GRPCS"]
                    .iter()
                    .position(|it| it.eq_ignore_ascii_case(value))?;
                self.pool["protocol"] = if index < 2 { "http1" } else { "http2" }.into();
                // ingress-nginx does not verify backends by default either.
                self.pool["tls"] = (index % 2 == 1).then(|| json!({"verify": false})).into();
            }
            "load-balance" if value == "ewma" => self.pool["algorithm"] = "peak_ewma".into(),
            "upstream-hash-by" => {
                self.pool["consistent_hash"] = json!({"key": hash_key(value)?});
                self.pool["algorithm"] = "consistent_hash".into();
            }
            _ => return None,
        }
        Some(())
    }
}

/// Whether an annotation is valid, and either is read elsewhere or describes what Ballast does anyway.
fn needs_nothing(ingress: &Object<Ingress>, name: &str, value: &str) -> bool {
    match name {
        "canary"
        | "cors-allow-credentials"
        | "enable-cors"
        | "force-ssl-redirect"
        | "from-to-www-redirect"
        | "ssl-redirect"
        | "use-regex" => flag(ingress, name).is_some(),
        "auth-tls-verify-depth"
        | "canary-weight"
        | "canary-weight-total"
        | "cors-max-age"
        | "limit-burst-multiplier"
        | "permanent-redirect-code"
        | "proxy-ssl-verify-depth"
        | "session-cookie-expires"
        | "session-cookie-max-age"
        | "temporal-redirect-code" => value.parse::<u32>().is_ok(),
        "app-root" => value.starts_with('/'),
        "configuration-snippet" | "server-snippet" => value.is_empty(),
        "auth-realm"
        | "auth-response-headers"
        | "auth-secret"
        | "auth-signin"
        | "auth-tls-secret"
        | "auth-url"
        | "canary-by-cookie"
        | "canary-by-header"
        | "canary-by-header-pattern"
        | "canary-by-header-value"
        | "cors-allow-headers"
        | "cors-allow-methods"
        | "cors-allow-origin"
        | "cors-expose-headers"
        | "proxy-ssl-name"
        | "proxy-ssl-secret"
        | "session-cookie-name" => true,
        "auth-tls-pass-certificate-to-upstream"
        | "proxy-buffering"
        | "proxy-request-buffering"
        | "service-upstream"
        | "ssl-passthrough" => flag(ingress, name) == Some(false),
        "server-alias" => value.split([',', ' ']).all(|it| it.is_empty() || hosts::is_valid(it)),
        _ => matches!(
            (name, value),
            ("affinity-mode", "persistent")
                | ("auth-method", "GET")
                | ("auth-secret-type", "auth-file")
                | ("auth-tls-verify-client", "on" | "off" | "optional")
                | ("auth-type", "basic")
                | ("load-balance", "round_robin")
                | ("proxy-http-version", "1.1")
                | ("proxy-ssl-server-name" | "proxy-ssl-verify", "on" | "off")
                | ("session-cookie-path", "/")
        ),
    }
}

/// The key for a single nginx variable.
fn hash_key(variable: &str) -> Option<Value> {
    let name = variable
        .strip_prefix('$')
        .filter(|it| it.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_'))?;
    Some(match name.split_once('_').unwrap_or(("", name)) {
        ("remote", "addr") | ("binary", "remote_addr") => json!({"type": "source_address"}),
        ("" | "request", "uri") => json!({"type": "path"}),
        ("http", name) | ("", name @ "host") => {
            json!({"type": "header", "name": name.replace('_', "-")})
        }
        ("cookie", name) => json!({"type": "cookie", "name": name}),
        ("arg", name) => json!({"type": "query", "name": name}),
        _ => return None,
    })
}

fn size_bytes(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let power =
        ["", "k", "m", "g"].iter().position(|it| it.eq_ignore_ascii_case(&text[digits.len()..]))?;
    digits.parse::<u64>().ok()?.checked_mul(1 << (10 * power))
}

fn cors(ingress: &Object<Ingress>) -> Option<Value> {
    let list = |name: &str| {
        Some(
            get(ingress, name)
                .filter(|it| *it != "*")?
                .split(',')
                .map(|it| it.trim().trim_end_matches('/'))
                .filter(|it| !it.is_empty())
                .collect::<Vec<_>>(),
        )
    };
    let origins = list("cors-allow-origin");
    origins.iter().flatten().all(|it| it.contains("://") && !it.contains('$')).then_some(())?;
    Some(json!({
        // Browsers ignore credentials together with `*`.
        "allow_credentials": origins.is_some() && flag(ingress, "cors-allow-credentials") != Some(false),
        "allow_origins": origins.unwrap_or_else(|| vec!["*"]),
        "allow_methods": list("cors-allow-methods"),
        "allow_headers": list("cors-allow-headers"),
        "expose_headers": list("cors-expose-headers"),
        "max_age_s": get(ingress, "cors-max-age").and_then(|it| it.parse().ok()).unwrap_or(u32::MAX).min(86_400),
    }))
}

/// To a fixed URL, or to a host followed by `$request_uri`.
fn redirect(url: &str, status: u64) -> Option<Value> {
    let kept = url.strip_suffix("$request_uri");
    let (scheme, rest) =
        Some(kept.unwrap_or(url)).filter(|it| !it.contains(['$', '#']))?.split_once("://")?;
    let (rest, query) = rest
        .split_once('?')
        .map_or((rest, json!("drop")), |(rest, query)| (rest, json!({ "set": query })));
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (host, port) =
        authority.rsplit_once(':').map_or(Some((authority, None)), |(host, port)| {
            Some((host, Some(port.parse::<u16>().ok()?)))
        })?;
    let (path, query) = match kept {
        Some(_) => (json!({"prefix": {"from": "/", "to": format!("/{path}")}}), json!("keep")),
        None => (json!({"set": format!("/{path}")}), query),
    };
    Some(
        json!({"redirect": {"status": status, "scheme": scheme, "host": host, "port": port, "path": path, "query": query}}),
    )
}
