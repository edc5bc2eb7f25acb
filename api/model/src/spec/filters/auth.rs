//! Settings of the authentication filters.

use std::collections::{BTreeMap, BTreeSet};

use super::{FilterSettings, Filters};
use crate::base::kind::Kind;
use crate::base::limits::{POLICY_RATE_INTERVAL_MAX_S, POLICY_RATE_MAX_COUNT};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;
use crate::spec::credential_set::{CREDENTIAL_MAX_BYTES, ENTRY_MAX_COUNT};
use crate::spec::jwt_provider::validate_parameter_name;
use crate::spec::policy::syntax;

/// Stands for the requested URL in [`ForwardAuth::sign_in_url`].
pub const URL_PLACEHOLDER: &str = "${url}";

/// Stands for the requested path and query in [`ForwardAuth::headers`].
pub const URI_PLACEHOLDER: &str = "${uri}";
/// Stands for `http` or `https` in [`ForwardAuth::headers`].
pub const SCHEME_PLACEHOLDER: &str = "${scheme}";
/// The upper limit of [`ForwardAuthCache::ttl_s`].
pub const DECISION_TTL_MAX_S: u32 = 3_600;
const COPY_HEADER_MAX_COUNT: usize = 64;
const URL_MAX_BYTES: usize = 2_048;

/// HTTP basic authentication (RFC 7617). Requests without a valid username and password get 401.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BasicAuth {
    /// Name of the credential set whose `users` are accepted.
    pub credential_set: String,
    /// Users of the set who are admitted (1 to 5,000). The others get 403. If omitted, all are admitted.
    #[schema(value_type = Vec<String>, required = false)]
    pub allowed_users: Option<Vec<String>>,
    /// Rate limit for each user.
    pub rate_limit: Option<UserRateLimit>,
    /// Realm in the `WWW-Authenticate` header. Browsers remember one password per realm.
    #[field(default = "Restricted", length = 1..=256)]
    pub realm: String,
    /// Request header that passes the username to the member, such as `Remote-User`. Clients cannot set it, and
    /// rules cannot read it. If omitted, the username is only logged.
    pub user_header: Option<String>,
    /// Whether the member also receives the `Authorization` header, which contains the password.
    #[field(default)]
    pub forward_credentials: bool,
}

/// API key authentication. Requests without a valid key get 401.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApiKeyAuth {
    /// Name of the credential set whose `api_keys` are accepted.
    pub credential_set: String,
    /// Names of the keys in the set that are admitted (1 to 5,000). The others get 403. If omitted, all are admitted.
    #[schema(value_type = Vec<String>, required = false)]
    pub allowed_keys: Option<Vec<String>>,
    /// Rate limit for each key.
    pub rate_limit: Option<UserRateLimit>,
    /// Request header that contains the key. With `Authorization`, the value must be `Bearer` followed by the key.
    #[field(default = "X-API-Key")]
    pub header: String,
    /// Query parameter that can contain the key instead of the header. Its value is masked in the access log. If
    /// omitted, only the header is accepted.
    pub query: Option<String>,
    /// Request header that passes the key's name to the member, such as `X-Consumer`. Clients cannot set it, and
    /// rules cannot read it. If omitted, the name is only logged.
    pub user_header: Option<String>,
    /// Whether the member also receives the key.
    #[field(default)]
    pub forward_credentials: bool,
}

/// Forward authentication: an external service, such as Authelia, authentik or oauth2-proxy, decides on each request. A
/// 2xx response admits the request. Any other response is sent to the client. Without a response, the client gets 503.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ForwardAuth {
    /// Name of the pool that contains the authentication service.
    pub pool: String,
    /// Path and optional query of the service's endpoint, such as `/api/authz/forward-auth`. It receives a `GET` request
    /// with the client's headers and no body.
    #[field(default = "/")]
    pub path: String,
    /// `Host` header sent to the service. If omitted, the client's is used.
    pub host: Option<String>,
    /// Additional headers for the service, which replace those of the same name. In a value, `${url}` is the requested
    /// URL, `${uri}` its path and query, and `${scheme}` its scheme. An empty value removes the header.
    #[field(count = 0..=COPY_HEADER_MAX_COUNT, since = MIGRATION)]
    #[schema(value_type = BTreeMap<String, String>)]
    pub headers: BTreeMap<String, String>,
    /// Headers of the service's response that are passed to the member, such as `Remote-User`. Clients cannot set them,
    /// and rules cannot read them.
    #[field(omit_default, count = 0..=COPY_HEADER_MAX_COUNT)]
    pub copy_headers: Vec<String>,
    /// Headers of the service's response that are passed to the member under another name, such as
    /// `X-Auth-Request-Email` (the key) as `X-Webauth-User` (the value). Clients cannot set either name, and rules
    /// cannot read them.
    #[field(omit_default, count = 0..=COPY_HEADER_MAX_COUNT)]
    #[schema(value_type = BTreeMap<String, String>)]
    pub copy_headers_as: BTreeMap<String, String>,
    /// Header of the service's response that names the user. Required for `allowed_users` and `rate_limit`. If omitted,
    /// the access log uses the first copied header whose name ends in `-User` or `-Username`.
    pub user_from: Option<String>,
    /// Users who are admitted (1 to 5,000), exactly as the service names them in `user_from`. The others get 403. If
    /// omitted, the service alone decides.
    #[schema(value_type = Vec<String>, required = false)]
    pub allowed_users: Option<Vec<String>>,
    /// Rate limit for each user that the service admits.
    pub rate_limit: Option<UserRateLimit>,
    /// Whether the service gets the `X-Forwarded-Method`, `X-Forwarded-Host`, `X-Forwarded-Port` and `X-Forwarded-Uri`
    /// that a proxy in `http.trusted_proxies` sends. Enable it only if those proxies set or remove all four headers.
    #[field(default)]
    pub trust_forwarded_headers: bool,
    /// URL or path that clients are redirected to if the service responds with 401, such as `/oauth2/start?rd=${url}`.
    /// `${url}` is the requested URL, percent-encoded. Requests from scripts in a browser still get the 401 response,
    /// as all requests do if this is omitted.
    pub sign_in_url: Option<String>,
    /// Whether `${url}` in `sign_in_url` is only the path and query. oauth2-proxy needs this unless it has
    /// `--whitelist-domain`.
    #[field(since = MIGRATION)]
    pub relative_return_url: bool,
    /// Time limit for the service's complete response, in milliseconds.
    #[field(default = 5_000, range = 1..=60_000)]
    pub timeout_ms: u64,
    /// Reuses the service's decision to admit a request. If omitted, the service decides on every request.
    #[field(since = EDGE)]
    pub cache: Option<ForwardAuthCache>,
}

/// Caches the 2xx responses of an authentication service. A decision is reused only for requests with the same client
/// address, method, URL and headers. Denials and responses that set a cookie are never cached.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ForwardAuthCache {
    /// How long a decision is reused, in seconds. A revoked session keeps working for up to this long. The service can
    /// shorten the time with `Cache-Control`.
    #[field(default = 30, range = 1..=DECISION_TTL_MAX_S)]
    pub ttl_s: u32,
    /// Whether a decision also applies to other paths. Enable it only if the service gives a user the same access to
    /// every path that this filter protects. Requires `user_from`; decisions that name no user are then not cached.
    pub ignore_path: bool,
}

/// A rate limit that counts each authenticated user or API key separately, across the cluster. Requests over the limit
/// get 429. On one virtual server, filters of the same type with the same credential set or pool and the same limit
/// share their counters.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UserRateLimit {
    /// Number of requests allowed per interval, spread evenly over it.
    #[field(range = 1..=POLICY_RATE_MAX_COUNT)]
    pub requests: u32,
    /// Length of the interval, in seconds.
    #[field(default = 1, range = 1..=POLICY_RATE_INTERVAL_MAX_S)]
    pub interval_s: u32,
    /// Number of requests allowed in a burst. If omitted, it equals `requests`.
    #[field(range = 1..=POLICY_RATE_MAX_COUNT)]
    pub burst: Option<u32>,
}

impl ForwardAuth {
    /// Each copied header, by its name in the service's response and its name in the member's request.
    pub fn copied(&self) -> impl Iterator<Item = (&str, &str)> {
        let unchanged = self.copy_headers.iter().map(|name| (name, name));
        unchanged.chain(&self.copy_headers_as).map(|(from, to)| (from.as_str(), to.as_str()))
    }

    /// The headers that describe the user to Ballast or to the member. Names can repeat.
    pub fn identity_headers(&self) -> impl Iterator<Item = &str> {
        let renamed = self.copy_headers_as.iter().flat_map(|(from, to)| [from, to]);
        self.copy_headers.iter().chain(renamed).chain(&self.user_from).map(String::as_str)
    }

    fn validate_identity(&self, errors: &mut FieldErrors) {
        errors.within("copy_headers", |errors| {
            for (i, name) in self.copy_headers.iter().enumerate().take(COPY_HEADER_MAX_COUNT) {
                syntax::editable_field(errors, &i.to_string(), name);
            }
        });
        let mut taken: BTreeSet<_> = self.copy_headers.iter().map(|it| folded(it)).collect();
        errors.within("copy_headers_as", |errors| {
            for (from, to) in self.copy_headers_as.iter().take(COPY_HEADER_MAX_COUNT) {
                syntax::editable_field(errors, from, from);
                syntax::editable_field(errors, from, to);
                errors.require(taken.insert(folded(to)), from, "duplicate", || {
                    message!(
                        "forward_auth.duplicate_header",
                        "must not be {name}, which another header is already copied to",
                        name = to
                    )
                });
            }
        });
        let ignores_path = self.cache.is_some_and(|cache| cache.ignore_path);
        errors.require(!ignores_path || self.user_from.is_some(), "user_from", "required", || {
            message!(
                "forward_auth.user_from_required_for_cache",
                "is required with cache.ignore_path; set it to the response header that names the user"
            )
        });
        let needs_user = self.allowed_users.is_some() || self.rate_limit.is_some();
        match &self.user_from {
            Some(name) => syntax::editable_field(errors, "user_from", name),
            None => errors.require(!needs_user, "user_from", "required", || {
                message!(
                    "forward_auth.user_from_required",
                    "is required with allowed_users or rate_limit; set it to the response header that names the user"
                )
            }),
        }
        validate_allowed(errors, "allowed_users", self.allowed_users.as_deref());
    }
}

impl Filters {
    /// Whether an authentication filter is configured here.
    pub fn authenticates(&self) -> bool {
        self.basic_auth.is_some() || self.api_key.is_some() || self.forward_auth.is_some()
    }

    /// The request headers in which these filters pass an identity to members.
    pub fn identity_headers(&self) -> impl Iterator<Item = &str> {
        let basic = self.basic_auth.iter().flat_map(|it| &it.user_header);
        let key = self.api_key.iter().flat_map(|it| &it.user_header);
        let copied = self.forward_auth.iter().flat_map(|it| it.identity_headers());
        basic.chain(key).map(String::as_str).chain(copied)
    }
}

impl FilterSettings for BasicAuth {
    fn validate(&self, errors: &mut FieldErrors) {
        validate::name(errors, "credential_set", &self.credential_set);
        validate_allowed(errors, "allowed_users", self.allowed_users.as_deref());
        errors.require(!self.realm.contains(char::is_control), "realm", "invalid_value", || {
            message!(
                "credentials.control_character",
                "must not contain control characters or line breaks"
            )
        });
        if let Some(name) = &self.user_header {
            syntax::editable_field(errors, "user_header", name);
        }
    }

    fn visit_references(&self, visit: &mut dyn FnMut(&str, Kind, &str)) {
        visit("/credential_set", Kind::CredentialSet, &self.credential_set);
    }
}

impl FilterSettings for ApiKeyAuth {
    fn validate(&self, errors: &mut FieldErrors) {
        validate::name(errors, "credential_set", &self.credential_set);
        validate_allowed(errors, "allowed_keys", self.allowed_keys.as_deref());
        syntax::editable_field(errors, "header", &self.header);
        if let Some(name) = &self.query {
            validate_parameter_name(errors, "query", name);
        }
        if let Some(name) = &self.user_header {
            syntax::editable_field(errors, "user_header", name);
        }
    }

    fn visit_references(&self, visit: &mut dyn FnMut(&str, Kind, &str)) {
        visit("/credential_set", Kind::CredentialSet, &self.credential_set);
    }
}

impl FilterSettings for ForwardAuth {
    fn validate(&self, errors: &mut FieldErrors) {
        validate::name(errors, "pool", &self.pool);
        let is_target = self.path.starts_with('/') && !self.path.contains('#');
        errors.require(is_target && is_url_text(&self.path), "path", "invalid_path", || {
            message!(
                "forward_auth.invalid_path",
                "must be a path with an optional query, such as /oauth2/auth, without spaces"
            )
        });
        if let Some(host) = &self.host {
            let is_host_byte = |b: u8| b.is_ascii_alphanumeric() || b"-._:[]".contains(&b);
            let is_host = (1..=260).contains(&host.len()) && host.bytes().all(is_host_byte);
            errors.require(is_host, "host", "invalid_host", || {
                message!("forward_auth.invalid_host", "must be a hostname with an optional port")
            });
        }
        self.validate_identity(errors);
        errors.within("headers", |errors| {
            for (name, value) in self.headers.iter().take(COPY_HEADER_MAX_COUNT) {
                syntax::editable_field(errors, name, name);
                let placeholders = [URL_PLACEHOLDER, URI_PLACEHOLDER, SCHEME_PLACEHOLDER];
                let text = placeholders.iter().fold(value.clone(), |text, it| text.replace(it, ""));
                let is_valid = is_url_text(&text.replace(' ', "")) && !text.contains("${");
                errors.require(is_valid && value.len() <= URL_MAX_BYTES, name, "invalid_value", || {
                    message!(
                        "forward_auth.invalid_header",
                        "must be up to {max} ASCII characters; the only variables are {variables}",
                        max = URL_MAX_BYTES,
                        variables = placeholders.join(", ")
                    )
                });
            }
        });
        if let Some(url) = &self.sign_in_url {
            let is_url = ["/", "http://", "https://"].iter().any(|start| url.starts_with(start));
            let is_valid =
                is_url && is_url_text(url) && !url.replace(URL_PLACEHOLDER, "").contains('$');
            errors.require(is_valid, "sign_in_url", "invalid_url", || {
                message!(
                    "forward_auth.invalid_sign_in_url",
                    "must be a path or an http[s] URL without spaces; the only variable is {variable}",
                    variable = URL_PLACEHOLDER
                )
            });
        }
    }

    fn visit_references(&self, visit: &mut dyn FnMut(&str, Kind, &str)) {
        visit("/pool", Kind::Pool, &self.pool);
    }
}

/// A header name as applications compare it: in lowercase, with `-` for everything but letters and digits.
pub(crate) fn folded(name: &str) -> String {
    let fold = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    name.chars().map(fold).collect()
}

/// An empty list is an error, so that removing the last name does not admit everyone.
fn validate_allowed(errors: &mut FieldErrors, segment: &str, names: Option<&[String]>) {
    let Some(names) = names else { return };
    errors.count(segment, names.len(), 1, ENTRY_MAX_COUNT);
    errors.within(segment, |errors| {
        for (i, name) in names.iter().enumerate().take(ENTRY_MAX_COUNT) {
            errors.length(&i.to_string(), name.len(), 1, CREDENTIAL_MAX_BYTES);
        }
    });
}

fn is_url_text(text: &str) -> bool {
    text.len() <= URL_MAX_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::base::settings::Settings;

    #[test]
    fn settings_that_would_admit_or_name_the_wrong_user_are_rejected() {
        let twice =
            json!({"pool": "p", "copy_headers": ["X-A"], "copy_headers_as": {"X-B": "x_a"}});
        for (filter, settings, field) in [
            ("basic_auth", json!({"credential_set": "s", "allowed_users": []}), "allowed_users"),
            ("api_key", json!({"credential_set": "s", "allowed_keys": [""]}), "allowed_keys/0"),
            (
                "api_key",
                json!({"credential_set": "s", "rate_limit": {"requests": 0}}),
                "rate_limit/requests",
            ),
            ("forward_auth", json!({"pool": "p", "allowed_users": ["ann"]}), "user_from"),
            ("forward_auth", json!({"pool": "p", "rate_limit": {"requests": 1}}), "user_from"),
            ("forward_auth", twice, "copy_headers_as/X-B"),
        ] {
            let filters: Filters = serde_json::from_value(json!({filter: settings})).unwrap();
            let mut errors = FieldErrors::default();
            filters.check_limits(&mut errors);
            filters.validate(&mut errors);
            let pointers: Vec<_> = errors.into_vec().into_iter().map(|it| it.pointer).collect();
            assert_eq!(pointers, [format!("/{filter}/{field}")]);
        }
    }
}
