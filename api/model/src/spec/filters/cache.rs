//! Settings of the cache filter, and of the filter that handles `PURGE` requests.

use super::FilterSettings;
use crate::base::kind::Kind;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::monitor::StatusRange;
use crate::spec::policy::{Cidr, syntax};

/// Maximum number of entries in each list.
const LIST_MAX_COUNT: usize = 32;
/// The longest configurable lifetime: one year.
const LIFETIME_MAX_S: u32 = 365 * 86_400;

/// A shared HTTP cache (RFC 9111) on each node. It stores responses to `GET` for as long as their headers allow. Without
/// `overrides`, it stores no response that is private or sets a cookie. Responses to authenticated requests need
/// `public` or `s-maxage`, unless `key.per_user` is set.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cache {
    /// Lifetimes for responses that have no `max-age`, `s-maxage` or `Expires`. The first entry that lists the status
    /// applies. If none does, the response is not stored.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub default_ttl: Vec<CacheTtl>,
    /// Stores responses although their headers forbid it, or for another time than they state.
    #[field(since = EDGE)]
    pub overrides: CacheOverrides,
    /// An alias for `*` in `ignore_cookie_names`.
    #[schema(deprecated)]
    pub ignore_cookies: bool,
    /// Cookies that responses do not depend on, such as those of analytics. `default_ttl` and `overrides` apply to requests
    /// that have only these. A trailing `*` matches any suffix, as in `_ga*`, and `*` alone matches all cookies. If a
    /// response does depend on one, one user's page is served to others. Members still receive them.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub ignore_cookie_names: Vec<String>,
    /// Whether to ignore `no-cache`, `max-age` and similar directives in requests, so that clients cannot force a
    /// request to a member. `no-store` always prevents storing.
    pub ignore_request_directives: bool,
    /// What distinguishes stored responses, besides the URL, the pool and `Vary`.
    #[field(omit_default)]
    pub key: CacheKey,
    /// The largest response body that is stored in one piece, in bytes. Larger ones are stored in slices, or forwarded.
    #[field(default = 8 * 1024 * 1024, range = 1024..=1 << 30)]
    pub max_object_bytes: u32,
    /// The largest response body that is stored in slices, in bytes. Each slice is fetched with a range request. 0 turns
    /// slicing off. The default is the size of the node's disk cache, which is 0 unless `node.toml` sets it.
    #[field(range = 0..=1 << 50, since = EDGE)]
    pub max_sliced_bytes: Option<u64>,
    /// How many requests it takes until a response is stored. Use 2 to keep rarely used URLs out.
    #[field(default = 1, range = 1..=10)]
    pub min_uses: u8,
    /// How long an expired response is still served while it is refreshed in the background, in seconds. The response's
    /// own `stale-while-revalidate` directive takes precedence.
    #[field(range = 0..=LIFETIME_MAX_S)]
    pub stale_while_revalidate_s: u32,
    /// How long an expired response is still served if members are unreachable or respond with 500, 502, 503 or 504, in
    /// seconds. The response's own `stale-if-error` directive takes precedence.
    #[field(range = 0..=LIFETIME_MAX_S)]
    pub stale_if_error_s: u32,
    /// How long a request waits for another request that is fetching the same response, in ms. After that, it is
    /// forwarded itself. 0 disables request collapsing.
    #[field(default = 5_000, range = 0..=60_000)]
    pub collapse_timeout_ms: u32,
    /// A response header, such as `X-Cache-Status`, that is set to `HIT`, `STALE`, `REVALIDATED`, `MISS`, `EXPIRED` or
    /// `BYPASS`. The standard `Cache-Status` header is always added.
    pub status_header: Option<String>,
}

/// Replaces what members say about caching. It applies only to requests without credentials, and whose cookies are all
/// ignored or in the key. Other requests never get a response that was stored this way.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CacheOverrides {
    /// Lifetimes that replace the member's, including `no-cache` and `max-age=0`. The first entry that lists the status
    /// applies. Clients still get the member's headers.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub ttl: Vec<CacheTtl>,
    /// Whether to store responses that have `no-store`.
    pub ignore_no_store: bool,
    /// Whether to store responses that have `private`.
    pub ignore_private: bool,
    /// Whether to store responses that have `Set-Cookie`, without that header. Only the client whose request reached the
    /// member gets the cookies.
    pub strip_set_cookie: bool,
}

/// The lifetime of responses with certain statuses.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct CacheTtl {
    /// Status codes or ranges, such as `200` or `300-302`.
    #[field(count = 1..=LIST_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub statuses: Vec<StatusRange>,
    /// The lifetime, in seconds.
    #[field(range = 1..=LIFETIME_MAX_S)]
    pub ttl_s: u32,
}

/// The configurable parts of the cache key.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct CacheKey {
    /// Whether responses to authenticated requests are stored separately for each user, so that they need not be
    /// `public`. The key then contains every identity of the request: users, API keys, JWTs, the client certificate and
    /// `Authorization`.
    #[field(since = IDENTITIES)]
    pub per_user: bool,
    /// Request headers whose values are added to the key. Listing `authorization`, or a header in which a filter passes
    /// the user to members, implies `per_user`.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub headers: Vec<String>,
    /// Cookies whose values are added to the key.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub cookies: Vec<String>,
    /// Query parameters that are left out of the key. A trailing `*` matches any suffix, as in `utm_*`. Members still
    /// receive them.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub ignore_parameters: Vec<String>,
    /// The only query parameters that count, in any order. Others are removed from `GET` and `HEAD` requests, so that no
    /// response depends on them. A trailing `*` matches any suffix. If the list is empty, all parameters count.
    #[field(count = 0..=LIST_MAX_COUNT, since = EDGE)]
    pub parameters: Vec<String>,
    /// Whether URLs share a response if only the order of their query parameters differs.
    #[field(since = EDGE)]
    pub sort_parameters: bool,
    /// Whether all host names share stored responses. Enable it only if the responses do not depend on `Host`.
    pub ignore_host: bool,
}

/// Handles `PURGE` requests, which remove their URL from the cache. A URL that ends with `*` is a prefix. Other methods
/// are not affected.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CachePurge {
    /// Client addresses and networks that may purge. Others get 403.
    #[field(count = 1..=LIST_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub sources: Vec<Cidr>,
    /// The virtual server whose cache is purged, together with those of its sites. If omitted, the one that receives the request.
    pub virtual_server: Option<String>,
    /// A prefix that is removed from the request's path. With `/purge`, `PURGE /purge/a.css` purges `/a.css`.
    pub strip_prefix: Option<String>,
    /// Whether to purge the path for all host names, instead of only for the request's `Host`.
    #[field(default)]
    pub all_hosts: bool,
    /// Whether to purge on all traffic nodes, instead of only on the one that receives the request. The response is 503
    /// if a node does not confirm.
    #[field(default)]
    pub all_nodes: bool,
}

impl Cache {
    /// Whether no cookie makes a request personal.
    pub fn ignores_all_cookies(&self) -> bool {
        self.ignore_cookies || self.ignore_cookie_names.iter().any(|name| name == "*")
    }

    /// Whether any override is set.
    pub fn has_overrides(&self) -> bool {
        self.overrides != CacheOverrides::default()
    }
}

impl FilterSettings for Cache {
    fn validate(&self, errors: &mut FieldErrors) {
        errors.within("ignore_cookie_names", |errors| {
            for (i, pattern) in self.ignore_cookie_names.iter().enumerate().take(LIST_MAX_COUNT) {
                let name = pattern.strip_suffix('*').unwrap_or(pattern);
                if pattern != "*" {
                    syntax::cookie_name(errors, &i.to_string(), name);
                }
            }
        });
        errors.within("key", |errors| {
            type Check = fn(&mut FieldErrors, &str, &str);
            let lists: [(_, _, Check); 4] = [
                ("headers", &self.key.headers, syntax::field_name),
                ("cookies", &self.key.cookies, syntax::cookie_name),
                ("parameters", &self.key.parameters, parameter_pattern),
                ("ignore_parameters", &self.key.ignore_parameters, parameter_pattern),
            ];
            for (field, names, check) in lists {
                errors.within(field, |errors| {
                    for (i, name) in names.iter().enumerate().take(LIST_MAX_COUNT) {
                        check(errors, &i.to_string(), name);
                    }
                });
            }
        });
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
