//! The annotations of ingress-nginx.
//!
//! Invariant: each one is applied or gets an event. If one that may restrict access is not applied, requests get 403.

mod known;

use std::collections::BTreeSet;
use std::rc::Rc;

use ballast_import::snippet::{self, Statement};
use serde_json::{Value, json};

use super::auth::{self, object};
use super::hosts::redirect;
use super::{backends, tls};
use crate::cluster::Object;
use crate::objects::{Ingress, IngressBackend};
use crate::rules::{literal, take_protection};
use crate::{Context, Fault, Id, Kind, hosts};

pub(crate) const PREFIX: &str = "nginx.ingress.kubernetes.io/";
/// Browsers keep no cookie for longer.
const COOKIE_MAX_S: u32 = 400 * 86_400;
/// Replaces the limit of the class. JSON clients can still read it exactly.
const UNLIMITED_BYTES: u64 = 1 << 50;
/// Names a RouteFilter.
const FILTER: &str = "ballast.lb/route-filter";

/// An Ingress, and what its annotations ask for.
pub(super) struct Options<'a> {
    pub(super) ingress: &'a Object<Ingress>,
    /// Identifies it in converted snippets.
    pub(super) author: Rc<str>,
    /// Of each route.
    pub(super) fields: Value,
    /// The protections of each route, apart from `authentication`, which ACME challenges skip.
    pub(super) protections: Vec<Value>,
    pub(super) authentication: Vec<Value>,
    /// The settings of its pools, or null.
    pub(super) pool: Value,
    /// Whether plain HTTP requests reach the pods without TLS, although `pool` has it.
    pub(super) follows_scheme: bool,
    /// The pool for Services without pods.
    pub(super) default_pool: Option<String>,
    /// The `persistence_cookie` of its sites, or null.
    pub(super) cookie: Value,
    /// Its `configuration-snippet`, and the annotations whose values have nginx variables.
    pub(super) statements: Vec<Statement>,
    /// `None` if it is missing or not supported.
    pub(super) server_snippet: Option<Vec<Statement>>,
    pub(super) certificates: Vec<tls::Certificate>,
    pub(super) is_closed: bool,
}

pub(super) fn read<'a>(cx: &mut Context<'_>, ingress: &'a Object<Ingress>) -> Options<'a> {
    let mut options = Options::new(ingress);
    for (key, value) in &ingress.metadata.annotations {
        // An Ingress has only one annotation with Ballast's prefix.
        let is_misspelled = key.starts_with("ballast.lb/") && key != FILTER;
        let Some(name) = key.strip_prefix(PREFIX).or(is_misspelled.then_some(key)) else {
            continue;
        };
        if options.apply(name, value.trim()).is_some() {
            continue;
        }
        if known::may_restrict(&options, name) {
            let why = format!("{key} or its value is not supported; it may restrict access");
            options.close(cx, Fault("UnsupportedAnnotation", why));
        } else {
            let why = match name {
                "custom-http-errors" => "needs default-backend, and statuses from 400 to 599",
                "enable-cors" => {
                    "must be true or false, and each cors-allow-origin must have the form SCHEME://HOST"
                }
                _ => "or its value is not supported",
            };
            let why = format!("{key} {why}; it is ignored");
            cx.warn(&ingress.id, Fault("UnsupportedAnnotation", why));
        }
    }
    if let Err(fault) = options.read_snippets().and_then(|()| options.resolve(cx)) {
        options.close(cx, fault);
    }
    options.resolve_optional(cx);
    options
}

/// Whether it is a path that nginx would use as it is.
pub(super) fn is_local_url(text: &str) -> bool {
    text.starts_with('/') && !text.starts_with("//") && is_plain(text)
}

/// Whether it is an absolute URL without variables.
pub(super) fn is_fixed_url(text: &str) -> bool {
    (text.starts_with("https://") || text.starts_with("http://")) && is_plain(text)
}

fn is_plain(text: &str) -> bool {
    text.bytes().all(|it| it.is_ascii_graphic() && it != b'$')
}

impl<'a> Options<'a> {
    /// Without reading the annotations.
    pub(super) fn new(ingress: &'a Object<Ingress>) -> Self {
        Self {
            ingress,
            author: ingress.id.to_string().into(),
            fields: json!({}),
            protections: Vec::new(),
            authentication: Vec::new(),
            pool: Value::Null,
            follows_scheme: false,
            default_pool: None,
            cookie: Value::Null,
            statements: Vec::new(),
            server_snippet: None,
            certificates: Vec::new(),
            is_closed: false,
        }
    }

    pub(super) fn id(&self) -> &'a Id {
        &self.ingress.id
    }

    pub(super) fn get(&self, name: &str) -> Option<&'a str> {
        self.ingress.metadata.annotations.get(&format!("{PREFIX}{name}")).map(|it| it.trim())
    }

    pub(super) fn flag(&self, name: &str) -> Option<bool> {
        match self.get(name)?.to_ascii_lowercase().as_str() {
            "true" | "t" | "1" => Some(true),
            "false" | "f" | "0" | "off" => Some(false),
            _ => None,
        }
    }

    pub(super) fn number(&self, name: &str) -> Option<u32> {
        self.get(name)?.parse().ok()
    }

    /// The hosts of its rules. One without rules has the empty name.
    pub(super) fn hosts(&self) -> BTreeSet<&'a str> {
        let rules = &self.ingress.spec.rules;
        rules.iter().map(|it| &it.host[..]).chain(rules.is_empty().then_some("")).collect()
    }

    /// The valid names in `server-alias`.
    pub(super) fn aliases(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.get("server-alias")
            .into_iter()
            .flat_map(|it| it.split([',', ' ']))
            .filter(|it| hosts::is_valid(it))
    }

    /// The name that `from-to-www-redirect` redirects to `host`.
    pub(super) fn www_name(&self, host: &str) -> Option<String> {
        let other = host.strip_prefix("www.").map_or_else(|| format!("www.{host}"), Into::into);
        (self.flag("from-to-www-redirect") == Some(true) && hosts::is_exact(host)).then_some(other)
    }

    pub(super) fn has_filter(&self) -> bool {
        self.ingress.metadata.annotations.contains_key(FILTER)
    }

    /// Whether only the importer can convert its paths.
    pub(super) fn needs_nginx(&self) -> bool {
        let is_simple = |target: &str| {
            let has_only_groups =
                target.split('$').skip(1).all(|it| it.starts_with(|it: char| it.is_ascii_digit()));
            target.is_empty() || has_only_groups && target.starts_with(['/', '$'])
        };
        !self.statements.is_empty() || !self.get("rewrite-target").is_none_or(is_simple)
    }

    fn close(&mut self, cx: &mut Context<'_>, Fault(reason, why): Fault) {
        cx.refuse(self.id(), Fault(reason, format!("{why}, so all requests get 403")));
        self.is_closed = true;
    }

    fn read_snippets(&mut self) -> Result<(), Fault> {
        let parse = |name: &str| {
            let parsed = self.get(name).map(|it| snippet::parse(&self.author, it)).transpose();
            let why =
                |why| format!("{PREFIX}{name} is not supported: {why}; it may restrict access");
            parsed.map_err(|it| Fault("UnsupportedAnnotation", why(it)))
        };
        let (server, own) = (parse("server-snippet")?, parse("configuration-snippet"));
        self.server_snippet = server;
        self.statements.splice(..0, own?.unwrap_or_default());
        Ok(())
    }

    /// Applies the annotations that name other objects, and without which it must not be served.
    fn resolve(&mut self, cx: &mut Context<'_>) -> Result<(), Fault> {
        let authentication = auth::protections(cx, self)?;
        self.protect(authentication);
        if let Some(name) = self.ingress.metadata.annotations.get(FILTER) {
            cx.extend(self.id(), name, &mut self.fields)?;
            self.protections.extend(take_protection(&mut self.fields));
        }
        tls::backend(cx, self)
    }

    /// Applies the other annotations that name objects.
    fn resolve_optional(&mut self, cx: &mut Context<'_>) {
        if self.get("custom-headers").is_some() {
            let id = object(self, Kind::ConfigMap, "custom-headers");
            match cx.cluster.data.get(&id) {
                Some(map) => map.spec.data.iter().for_each(|(name, value)| {
                    self.fields["response_headers"]["set"][name] = literal(value.trim()).into();
                }),
                None => cx.warn(
                    self.id(),
                    Fault(
                        "UnsupportedValue",
                        format!("custom-headers is ignored: {}", auth::missing(&id, "")),
                    ),
                ),
            }
        }
        let Some(name) = self.get("default-backend") else { return };
        let service = cx.cluster.services.get(&Id::new(Kind::Service, &self.id().namespace, name));
        let mut backend = IngressBackend::default();
        backend.service.name = name.to_owned();
        backend.service.port.number =
            service.and_then(|it| it.spec.ports.first()).map_or(80, |it| it.port);
        let pool = backends::of_ingress(cx, self.id(), &backend, &Value::Null);
        let ignored =
            |Fault(reason, why)| Fault(reason, format!("default-backend is ignored: {why}"));
        self.default_pool = pool.map_err(|fault| cx.warn(self.id(), ignored(fault))).ok();
        if let Some((pool, statuses)) = self.default_pool.as_ref().zip(self.error_statuses()) {
            self.fields["filters"]["error_pages"] =
                json!({"pages": [{"statuses": statuses, "pool": pool, "intercept": true}]});
        }
    }

    fn error_statuses(&self) -> Option<BTreeSet<u16>> {
        let statuses = self.get("custom-http-errors")?.split(',');
        statuses.map(|it| it.trim().parse().ok().filter(|it| (400..600).contains(it))).collect()
    }

    /// Returns `None` if the annotation or its value is not supported.
    fn apply(&mut self, name: &str, value: &'a str) -> Option<()> {
        let number = self.number(name).map(u64::from);
        let ms = number.map(|seconds| (seconds * 1_000).clamp(100, 86_400_000));
        let has_variables = value.contains('$');
        match name {
            "proxy-body-size" => {
                self.fields["body_max_bytes"] =
                    Some(size_bytes(value)?).filter(|it| *it > 0).unwrap_or(UNLIMITED_BYTES).into();
            }
            "proxy-connect-timeout" => self.pool["connect_timeout_ms"] = ms?.min(60_000).into(),
            "proxy-send-timeout" => self.fields["timeouts"]["body_idle_timeout_ms"] = ms?.into(),
            "proxy-read-timeout" => {
                for field in
                    ["response_timeout_ms", "response_idle_timeout_ms", "tunnel_idle_timeout_ms"]
                {
                    self.fields["timeouts"][field] = ms?.into();
                }
            }
            "upstream-vhost" if has_variables => self.add(&["proxy_set_header", "Host", value]),
            "upstream-vhost" => self.fields["rewrite"]["host"] = value.into(),
            "x-forwarded-prefix" if has_variables => {
                self.add(&["proxy_set_header", "X-Forwarded-Prefix", value]);
            }
            "x-forwarded-prefix" => {
                self.fields["request_headers"]["set"]["X-Forwarded-Prefix"] = value.into();
            }
            "enable-access-log" => self.fields["access_log"] = self.flag(name)?.into(),
            "enable-cors" if self.flag(name)? => self.fields["filters"]["cors"] = self.cors()?,
            "limit-rate" if number? > 0 => {
                let after_bytes = u64::from(self.number("limit-rate-after").unwrap_or(0)) * 1_024;
                self.fields["filters"]["bandwidth"] =
                    json!({"download_bytes_per_s": number? * 1_024, "after_bytes": after_bytes});
            }
            "custom-http-errors" if value.is_empty() => {}
            "custom-http-errors" => _ = self.error_statuses().zip(self.get("default-backend"))?,
            "affinity" if value == "cookie" => self.add_affinity(),
            "permanent-redirect" | "temporal-redirect" => {
                let status =
                    self.number(&format!("{name}-code")).filter(|it| (300..=308).contains(it));
                let status = status
                    .map_or(if name == "permanent-redirect" { 301 } else { 302 }, |it| it as u16);
                if has_variables {
                    self.add(&["return", &status.to_string(), value]);
                } else {
                    let fields = redirect(Some(value).filter(|it| is_fixed_url(it))?, status);
                    self.fields["action"] = fields["action"].clone();
                    self.fields["response_headers"] = fields["response_headers"].clone();
                }
            }
            "proxy-redirect-from" if value != "off" && value != "default" => {
                self.add(&["proxy_redirect", value, self.get("proxy-redirect-to")?]);
            }
            "proxy-cookie-domain" | "proxy-cookie-path" if value != "off" => {
                let (from, to) = value.split_once(' ')?;
                self.add(&[&name.replace('-', "_"), from, to.trim().trim_matches('"')]);
            }
            _ => self
                .apply_to_pool(name, value)
                .or_else(|| known::needs_nothing(self, name, value).then_some(()))?,
        }
        Some(())
    }

    fn add(&mut self, words: &[&str]) {
        self.statements.push(Statement::new(&self.author, words));
    }

    fn add_affinity(&mut self) {
        let ttl_s = self.number("session-cookie-max-age").or(self.number("session-cookie-expires"));
        let name = self.get("session-cookie-name").unwrap_or("INGRESSCOOKIE");
        self.fields["persistence"] =
            json!({"type": "cookie", "name": name, "ttl_s": ttl_s.map(|it| it.min(COOKIE_MAX_S))});
        // An ejection would end sessions.
        self.pool["outlier_ejection"] = Value::Null;
        let mut cookie = json!({
            "same_site": self.same_site(), "always_secure": self.flag("session-cookie-secure").filter(|it| *it),
            "domain": self.cookie_domain(),
        });
        crate::cluster::remove_nulls(&mut cookie);
        self.cookie = Some(cookie).filter(|it| *it != json!({})).into();
    }

    fn same_site(&self) -> Option<String> {
        let value = self.get("session-cookie-samesite")?.to_ascii_lowercase();
        ["none", "lax", "strict"].contains(&value.as_str()).then_some(value)
    }

    fn cookie_domain(&self) -> Option<&'a str> {
        let domain = self.get("session-cookie-domain")?.trim_start_matches('.');
        (hosts::is_exact(domain) && hosts::is_valid(domain)).then_some(domain)
    }

    fn apply_to_pool(&mut self, name: &str, value: &str) -> Option<()> {
        match name {
            "backend-protocol" => {
                let all = ["HTTP", "HTTPS", "GRPC", "GRPCS", "AUTO_HTTP"];
                let index = all.iter().position(|it| it.eq_ignore_ascii_case(value))?;
                self.pool["protocol"] =
                    if index == 2 || index == 3 { "http2" } else { "http1" }.into();
                // ingress-nginx does not verify backends by default either.
                self.pool["tls"] =
                    (index != 0 && index != 2).then(|| json!({"verify": false})).into();
                self.follows_scheme = index == 4;
            }
            "load-balance" if value == "ewma" => self.pool["algorithm"] = "peak_ewma".into(),
            "upstream-hash-by" => {
                self.pool["consistent_hash"] = json!({"key": hash_key(value)?});
                self.pool["algorithm"] = "consistent_hash".into();
            }
            "proxy-next-upstream" => {
                let has = |word| value.split_whitespace().any(|it| it == word);
                let statuses = value
                    .split_whitespace()
                    .filter_map(|it| it.strip_prefix("http_")?.parse().ok());
                let statuses: BTreeSet<u16> = statuses.collect();
                let causes = [
                    ("connect_failure", has("error") || has("timeout")),
                    ("reset_before_response", has("error")),
                    ("status", !statuses.is_empty()),
                    ("timeout", has("timeout")),
                ];
                let retry = &mut self.pool["retry"];
                retry["causes"] = causes.iter().filter(|it| it.1).map(|it| it.0).collect();
                retry["statuses"] = json!((!statuses.is_empty()).then_some(statuses));
                retry["non_idempotent"] = has("non_idempotent").into();
            }
            "proxy-next-upstream-tries" => {
                // In nginx, 0 means no limit.
                let count = self.number(name).map(|it| if it == 0 { 10 } else { it.min(10) });
                self.pool["retry"]["max_attempts"] = count?.into();
            }
            _ => return None,
        }
        Some(())
    }

    fn cors(&self) -> Option<Value> {
        let list = |name: &str| {
            let entries = self.get(name)?.split(',').map(|it| it.trim().trim_end_matches('/'));
            Some(entries.filter(|it| !it.is_empty()).collect::<Vec<_>>())
        };
        let limited = |name: &str| list(name).filter(|it| !it.contains(&"*"));
        let origins = limited("cors-allow-origin").filter(|it| !it.is_empty());
        origins.iter().flatten().all(|it| it.contains("://") && !it.contains('$')).then_some(())?;
        Some(json!({
            // Browsers ignore credentials together with `*`.
            "allow_credentials": origins.is_some() && self.flag("cors-allow-credentials") != Some(false),
            "direct_subdomains_only": origins.iter().flatten().any(|it| it.contains("*.")).then_some(true),
            "allow_origins": origins.unwrap_or_else(|| vec!["*"]),
            "allow_methods": limited("cors-allow-methods"),
            "allow_headers": limited("cors-allow-headers"),
            "expose_headers": list("cors-expose-headers"),
            "max_age_s": self.number("cors-max-age").unwrap_or(u32::MAX).min(86_400),
        }))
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
    let power = ["", "k", "m", "g", "t"]
        .iter()
        .position(|it| it.eq_ignore_ascii_case(&text[digits.len()..]))?;
    digits.parse::<u64>().ok()?.checked_mul(1 << (10 * power))
}
