//! Settings of the cache filter, and of the filter that handles `PURGE` requests.

use serde::{Deserialize, Serialize};

use super::FilterSettings;
use crate::base::kind::Kind;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::monitor::StatusRange;
use crate::spec::policy::{Cidr, syntax};

/// Maximum number of entries in each list.
const LIST_MAX_COUNT: usize = 32;
/// The longest configurable lifetime: one year.
const LIFETIME_MAX_S: u32 = 365 * 86_400;

/// A shared HTTP cache (RFC 9111) in each node's memory. It stores responses to `GET` for as long as `Cache-Control` or
/// `Expires` allows. It never stores responses with `private`, `no-store` or `Set-Cookie`. Responses to authenticated
/// requests need `public` or `s-maxage`, unless `key.per_user` is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Cache {
    /// Lifetimes for responses that have no `max-age`, `s-maxage` or `Expires` (up to 32). The first entry that lists
    /// the status applies. If none does, the response is not stored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub default_ttl: Vec<CacheTtl>,
    /// Whether `default_ttl` also applies to requests that have cookies. Enable it only if the responses do not depend
    /// on cookies: otherwise one user's page is served to others.
    pub ignore_cookies: bool,
    /// Cookies (up to 32) that responses do not depend on, such as those of analytics. `default_ttl` applies to requests
    /// that have only these. A trailing `*` matches any suffix, as in `_ga*`. Members still receive them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignore_cookie_names: Vec<String>,
    /// Whether to ignore `no-cache`, `max-age` and similar directives in requests, so that clients cannot force a
    /// request to a member. `no-store` always prevents storing.
    pub ignore_request_directives: bool,
    /// What distinguishes stored responses, besides the URL, the pool and `Vary`.
    #[serde(skip_serializing_if = "CacheKey::is_default")]
    pub key: CacheKey,
    /// The largest response body that is stored, in bytes (1,024 to 1,073,741,824). Larger ones are forwarded.
    pub max_object_bytes: u32,
    /// How many requests it takes until a response is stored (1 to 10). Use 2 to keep rarely used URLs out.
    pub min_uses: u8,
    /// How long an expired response is still served while it is refreshed in the background, in seconds (0 to
    /// 31,536,000). The response's own `stale-while-revalidate` directive takes precedence.
    pub stale_while_revalidate_s: u32,
    /// How long an expired response is still served if members are unreachable or respond with 500, 502, 503 or 504,
    /// in seconds (0 to 31,536,000). The response's own `stale-if-error` directive takes precedence.
    pub stale_if_error_s: u32,
    /// How long a request waits for another request that is fetching the same response, in ms (0 to 60,000). After
    /// that, it is forwarded itself. 0 disables request collapsing.
    pub collapse_timeout_ms: u32,
    /// A response header, such as `X-Cache-Status`, that is set to `HIT`, `STALE`, `REVALIDATED`, `MISS`, `EXPIRED` or
    /// `BYPASS`. The standard `Cache-Status` header is always added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_header: Option<String>,
}

impl Default for Cache {
    fn default() -> Self {
        Self {
            default_ttl: Vec::new(),
            ignore_cookies: false,
            ignore_cookie_names: Vec::new(),
            ignore_request_directives: false,
            key: CacheKey::default(),
            max_object_bytes: 8 * 1024 * 1024,
            min_uses: 1,
            stale_while_revalidate_s: 0,
            stale_if_error_s: 0,
            collapse_timeout_ms: 5_000,
            status_header: None,
        }
    }
}

/// The lifetime of responses that do not state their own.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CacheTtl {
    /// Status codes or ranges, such as `200` or `300-302` (1 to 32).
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub statuses: Vec<StatusRange>,
    /// The lifetime, in seconds (1 to 31,536,000).
    pub ttl_s: u32,
}

/// The configurable parts of the cache key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct CacheKey {
    /// Whether responses to authenticated requests are stored separately for each user, so that they need not be
    /// `public`. The key then contains every identity of the request: users, API keys, JWTs, the client certificate and
    /// `Authorization`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub per_user: bool,
    /// Request headers whose values are added to the key (up to 32). Listing `authorization`, or a header in which a
    /// filter passes the user to members, implies `per_user`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<String>,
    /// Cookies whose values are added to the key (up to 32).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cookies: Vec<String>,
    /// Query parameters that are left out of the key (up to 32). A trailing `*` matches any suffix, as in `utm_*`.
    /// Members still receive them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignore_parameters: Vec<String>,
    /// Whether all host names share stored responses. Enable it only if the responses do not depend on `Host`.
    pub ignore_host: bool,
}

impl CacheKey {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Handles `PURGE` requests, which remove their URL from the cache. A URL that ends with `*` is a prefix. Other methods
/// are not affected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CachePurge {
    /// Client addresses and networks that may purge (1 to 32). Others get 403.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub sources: Vec<Cidr>,
    /// The virtual server whose cache is purged. If omitted, the one that receives the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub virtual_server: Option<String>,
    /// A prefix that is removed from the request's path. With `/purge`, `PURGE /purge/a.css` purges `/a.css`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strip_prefix: Option<String>,
    /// Whether to purge the path for all host names, instead of only for the request's `Host`.
    #[serde(default)]
    pub all_hosts: bool,
    /// Whether to purge on all traffic nodes, instead of only on the one that receives the request. The response is 503
    /// if a node does not confirm.
    #[serde(default)]
    pub all_nodes: bool,
}

impl FilterSettings for Cache {
    fn validate(&self, errors: &mut FieldErrors) {
        errors.count("default_ttl", self.default_ttl.len(), 0, LIST_MAX_COUNT);
        errors.within("default_ttl", |errors| {
            for (i, ttl) in self.default_ttl.iter().enumerate().take(LIST_MAX_COUNT) {
                errors.within(i, |errors| {
                    errors.count("statuses", ttl.statuses.len(), 1, LIST_MAX_COUNT);
                    errors.range("ttl_s", ttl.ttl_s, 1, LIFETIME_MAX_S);
                });
            }
        });
        errors.count("ignore_cookie_names", self.ignore_cookie_names.len(), 0, LIST_MAX_COUNT);
        errors.within("ignore_cookie_names", |errors| {
            for (i, pattern) in self.ignore_cookie_names.iter().enumerate().take(LIST_MAX_COUNT) {
                let name = pattern.strip_suffix('*').unwrap_or(pattern);
                syntax::cookie_name(errors, &i.to_string(), name);
            }
        });
        errors.within("key", |errors| {
            type Check = fn(&mut FieldErrors, &str, &str);
            let lists: [(_, _, Check); 3] = [
                ("headers", &self.key.headers, syntax::field_name),
                ("cookies", &self.key.cookies, syntax::cookie_name),
                ("ignore_parameters", &self.key.ignore_parameters, parameter_pattern),
            ];
            for (field, names, check) in lists {
                errors.count(field, names.len(), 0, LIST_MAX_COUNT);
                errors.within(field, |errors| {
                    for (i, name) in names.iter().enumerate().take(LIST_MAX_COUNT) {
                        check(errors, &i.to_string(), name);
                    }
                });
            }
        });
        errors.range("max_object_bytes", self.max_object_bytes, 1024, 1 << 30);
        errors.range("min_uses", self.min_uses, 1, 10);
        errors.range("stale_while_revalidate_s", self.stale_while_revalidate_s, 0, LIFETIME_MAX_S);
        errors.range("stale_if_error_s", self.stale_if_error_s, 0, LIFETIME_MAX_S);
        errors.range("collapse_timeout_ms", self.collapse_timeout_ms, 0, 60_000);
        if let Some(name) = &self.status_header {
            syntax::editable_field(errors, "status_header", name);
        }
    }
}

fn parameter_pattern(errors: &mut FieldErrors, segment: &str, pattern: &str) {
    let name = pattern.strip_suffix('*').unwrap_or(pattern);
    let is_valid = (1..=256).contains(&pattern.len())
        && name.bytes().all(|byte| byte.is_ascii_graphic() && !b"&=*#;".contains(&byte));
    errors.require(is_valid, segment, "invalid_name", || {
        message!(
            "cache.invalid_parameter",
            "must be the name of a query parameter, optionally followed by *"
        )
    });
}

impl FilterSettings for CachePurge {
    fn validate(&self, errors: &mut FieldErrors) {
        errors.count("sources", self.sources.len(), 1, LIST_MAX_COUNT);
        if let Some(prefix) = &self.strip_prefix {
            syntax::path(errors, "strip_prefix", prefix);
        }
    }

    fn visit_references(&self, visit: &mut dyn FnMut(&str, Kind, &str)) {
        if let Some(name) = &self.virtual_server {
            visit("/virtual_server", Kind::VirtualServer, name);
        }
    }
}
