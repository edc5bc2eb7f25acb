//! What a rule changes or asks for besides its action.

use std::collections::BTreeMap;

use super::action::pool;
use super::headers::HeaderReplacement;
use super::template::{Place, Template};
use super::{PolicyRule, syntax, variables};
use crate::base::limits::{
    POLICY_CLAIM_MAX_COUNT, POLICY_HEADER_EDIT_MAX_COUNT, POLICY_KEY_PART_MAX_COUNT,
    POLICY_RATE_INTERVAL_MAX_S, POLICY_RATE_MAX_COUNT, POLICY_TEXT_MAX_BYTES, TIMEOUT_MAX_MS,
};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;
use crate::spec::jwt_provider::TokenSource;

/// Header changes, applied in the order `remove`, `replace`, `expires_s`, `set`, `add`.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct HeaderEdits {
    /// Names of the headers to remove.
    #[field(omit_default, count = 0..=POLICY_HEADER_EDIT_MAX_COUNT)]
    pub remove: Vec<String>,
    /// Headers to set, replacing any existing values. Values can contain variables such as `${client_address}`.
    #[field(omit_default, count = 0..=POLICY_HEADER_EDIT_MAX_COUNT)]
    #[schema(value_type = BTreeMap<String, String>)]
    pub set: BTreeMap<String, Template>,
    /// Headers to add, keeping any existing values. Values can contain variables such as `${client_address}`.
    #[field(omit_default, count = 0..=POLICY_HEADER_EDIT_MAX_COUNT)]
    #[schema(value_type = BTreeMap<String, String>)]
    pub add: BTreeMap<String, Template>,
    /// Regular expression replacements within header values.
    #[field(omit_default, count = 0..=POLICY_HEADER_EDIT_MAX_COUNT)]
    pub replace: Vec<HeaderReplacement>,
    /// For responses only: sets `Cache-Control: max-age` and `Expires` to this lifetime, in seconds. Set to 0 for
    /// `no-cache`. Unless statuses are listed, it applies only to statuses 200 to 399.
    #[field(range = 0..=3_650 * 86_400)]
    pub expires_s: Option<u32>,
    /// For responses only: the statuses that these changes apply to. If this and `status_ranges` are omitted, they
    /// apply to every response.
    #[field(omit_default, count = 0..=POLICY_HEADER_EDIT_MAX_COUNT, range = 100..=599)]
    pub statuses: Vec<u16>,
    /// For responses only: ranges of statuses that these changes apply to, such as `200-399`.
    #[field(omit_default, count = 0..=POLICY_HEADER_EDIT_MAX_COUNT)]
    pub status_ranges: Vec<String>,
    /// For responses only: the media types that these changes apply to, such as `text/html` or `image/*`. The response
    /// must also have one of the listed statuses, if any. If omitted, they apply to every type.
    #[field(omit_default, count = 0..=POLICY_HEADER_EDIT_MAX_COUNT)]
    pub content_types: Vec<String>,
    /// For responses only: the media types that these changes do not apply to. With either list, a 304 response without
    /// `Content-Type` is left unchanged.
    #[field(omit_default, count = 0..=POLICY_HEADER_EDIT_MAX_COUNT)]
    pub except_content_types: Vec<String>,
}

impl HeaderEdits {
    /// Whether nothing is changed.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors, group_count: usize) {
        self.validate_replacements(errors);
        self.validate_response_settings(errors);
        errors.within("remove", |errors| {
            for (i, name) in self.remove.iter().enumerate().take(POLICY_HEADER_EDIT_MAX_COUNT) {
                syntax::editable_field(errors, &i.to_string(), name);
            }
        });
        for (segment, fields) in [("set", &self.set), ("add", &self.add)] {
            errors.within(segment, |errors| {
                for (name, value) in fields.iter().take(POLICY_HEADER_EDIT_MAX_COUNT) {
                    syntax::editable_field(errors, name, name);
                    value.validate_with_groups(errors, name, Place::FieldValue, group_count);
                }
            });
        }
    }
}

/// Traffic mirroring: sends copies of requests to another pool.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct Mirror {
    /// Name of the pool that receives the copies.
    pub pool: String,
    /// Percentage of requests to mirror, sampled at random.
    #[field(default = 100, range = 0..=100)]
    pub percent: u8,
}

impl Mirror {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        pool(errors, &self.pool);
    }
}

/// Timeout overrides for a rule. An omitted timeout keeps the virtual server's value.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestTimeouts {
    /// Idle timeout while receiving the request body, in milliseconds. It overrides the virtual server's
    /// `body_idle_timeout_ms` wherever that applies.
    #[field(range = 100..=TIMEOUT_MAX_MS)]
    pub body_idle_timeout_ms: Option<u64>,
    /// Idle timeout while receiving the member's response, in milliseconds.
    #[field(range = 100..=TIMEOUT_MAX_MS, since = PROTOCOL_SETTINGS)]
    pub response_idle_timeout_ms: Option<u64>,
    /// Timeout for the first byte of the member's response, in milliseconds.
    #[field(range = 100..=TIMEOUT_MAX_MS)]
    pub response_timeout_ms: Option<u64>,
    /// Idle timeout for upgraded (WebSocket) connections, in milliseconds. Traffic in either direction resets it.
    #[field(range = 100..=TIMEOUT_MAX_MS)]
    pub tunnel_idle_timeout_ms: Option<u64>,
}

impl RequestTimeouts {
    /// Whether none is given.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A limit on the rate of requests that share a key.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct RateLimit {
    /// Request attributes that together form the rate limit key. A missing attribute counts as an empty value, so
    /// clients cannot bypass the limit by omitting it.
    #[field(default = vec![KeyPart::Address], count = 1..=POLICY_KEY_PART_MAX_COUNT)]
    pub key: Vec<KeyPart>,
    /// Number of requests allowed per interval, spread evenly over it.
    #[field(range = 1..=POLICY_RATE_MAX_COUNT)]
    pub requests: u32,
    /// Length of the interval, in seconds.
    #[field(default = 1, range = 1..=POLICY_RATE_INTERVAL_MAX_S)]
    pub interval_s: u32,
    /// Number of requests allowed in a burst. If omitted, it equals `requests`.
    #[field(range = 1..=POLICY_RATE_MAX_COUNT)]
    pub burst: Option<u32>,
    /// Status for requests over the limit. If omitted, it is 429.
    #[field(range = 400..=599)]
    pub status: Option<u16>,
    /// Name of a counter that several rules of this policy share. Their limits must have the same key, rate and burst.
    /// If omitted, the limit has its own counter.
    pub zone: Option<String>,
    /// Whether `zone` is shared with equal limits in all policies and sites that also set this. A scoped account cannot
    /// join a zone that is used outside its scope.
    #[field(omit_default)]
    pub across_policies: bool,
}

/// A component of a rate limit key, such as `"address"` or `{"header": "X-Api-Key"}`.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyPart {
    /// The client's IP address. For IPv6, only the first 64 bits are used, because one client controls a whole /64.
    Address,
    /// The host name, in lowercase and without the port.
    Host,
    /// The normalized path.
    Path,
    /// The value of the named header. It is empty if the header occurs with different values.
    Header(String),
    /// The value of the named cookie. It is empty if the cookie occurs with different values.
    Cookie(String),
    /// The value of the named JWT claim. The token must have been validated by `require_jwt` in this rule or an earlier
    /// one; otherwise the value is empty. A name that starts with `/` is a JSON pointer into the claims.
    Claim(String),
    /// The value of the named variable, after all rules have been evaluated.
    Variable(String),
}

impl RateLimit {
    /// A limit by the client's address.
    pub fn new(requests: u32, interval_s: u32) -> Self {
        Self {
            key: Self::default_key(),
            requests,
            interval_s,
            burst: None,
            status: None,
            zone: None,
            across_policies: false,
        }
    }

    /// Requests that may come at once.
    pub fn burst(&self) -> u32 {
        self.burst.unwrap_or(self.requests)
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.within("key", |errors| {
            for (i, part) in self.key.iter().enumerate().take(POLICY_KEY_PART_MAX_COUNT) {
                let repeats = self.key[..i].contains(part);
                errors.require(!repeats, i, "duplicate", || {
                    message!("field.duplicate", "is a duplicate of an earlier entry")
                });
                errors.within(i, |errors| match part {
                    KeyPart::Address | KeyPart::Host | KeyPart::Path => {}
                    KeyPart::Header(name) => syntax::field_name(errors, "header", name),
                    KeyPart::Cookie(name) => syntax::cookie_name(errors, "cookie", name),
                    KeyPart::Variable(name) => {
                        variables::validate_name_at(errors, "variable", name);
                    }
                    KeyPart::Claim(name) => {
                        errors.length("claim", name.len(), 1, POLICY_TEXT_MAX_BYTES);
                    }
                });
            }
        });
        if self.burst.is_none() {
            errors.range("burst", self.burst(), 1, POLICY_RATE_MAX_COUNT);
        }
        errors.require(self.zone.is_some() || !self.across_policies, "zone", "required", || {
            message!("field.required", "is required")
        });
        if let Some(zone) = &self.zone {
            validate::name(errors, "zone", zone);
        }
    }
}

/// Checks that the limits of each zone count in the same way.
pub(super) fn validate_zones(rules: &[PolicyRule], field: &str, errors: &mut FieldErrors) {
    let mut zones = BTreeMap::new();
    for (i, rule) in rules.iter().enumerate() {
        for (j, limit) in rule.rate_limits.iter().enumerate() {
            let Some(zone) = &limit.zone else { continue };
            let counter = (&limit.key, limit.requests, limit.interval_s, limit.burst());
            let (first, name) = *zones.entry(zone).or_insert((counter, &rule.name));
            if first != counter {
                errors.at(&format!("/{field}/{i}/rate_limits/{j}/zone"), "conflict", || {
                    message!(
                        "policy.zone_differs",
                        "is also used by rule {name}, with a different key, rate or burst",
                        name
                    )
                });
            }
        }
    }
}

/// JWT validation: requests must carry a valid token (RFC 7519).
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct RequireJwt {
    /// Name of the JWT provider that defines the keys, issuer and audience.
    pub provider: String,
    /// Required claims, by name. A name that starts with `/` is a JSON pointer into the claims, such as
    /// `/realm_access/roles`.
    #[field(omit_default, count = 0..=POLICY_CLAIM_MAX_COUNT)]
    pub claims: BTreeMap<String, ClaimMatch>,
    /// Required scopes. All of them must be in the token's `scope` (RFC 8693 §4.2) or `scp` claim.
    #[field(omit_default, count = 0..=POLICY_CLAIM_MAX_COUNT)]
    pub scopes: Vec<String>,
    /// Header, query parameter or cookie that contains the token. If omitted, the token must be in
    /// `Authorization: Bearer`.
    #[field(since = OPERATIONS)]
    pub token_from: Option<Box<TokenSource>>,
}

/// A match on a JWT claim: `{"equals": "x"}` or `{"contains": "x"}`.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClaimMatch {
    /// The claim equals this value.
    Equals(ClaimValue),
    /// The claim is a list that contains this value.
    Contains(ClaimValue),
}

/// A string, integer or boolean.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[serde(untagged)]
pub enum ClaimValue {
    /// A boolean.
    Bool(bool),
    /// An integer.
    Integer(i64),
    /// A string.
    Text(String),
}

impl RequireJwt {
    /// Any valid token of that provider.
    pub fn new(provider: impl Into<String>) -> Self {
        Self {
            provider: provider.into(),
            claims: BTreeMap::new(),
            scopes: Vec::new(),
            token_from: None,
        }
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        validate::name(errors, "provider", &self.provider);
        if let Some(source) = &self.token_from {
            errors.within("token_from", |errors| source.validate(errors));
        }
        errors.within("claims", |errors| {
            for (name, wanted) in self.claims.iter().take(POLICY_CLAIM_MAX_COUNT) {
                let (ClaimMatch::Equals(value) | ClaimMatch::Contains(value)) = wanted;
                let short =
                    !matches!(value, ClaimValue::Text(t) if t.len() > POLICY_TEXT_MAX_BYTES);
                let named = !name.is_empty() && name.len() <= POLICY_TEXT_MAX_BYTES;
                errors.require(named && short, name, "invalid_claim", || {
                    message!(
                        "policy.invalid_claim",
                        "must have a name of 1 to {max} bytes and a value of at most {max} bytes",
                        max = POLICY_TEXT_MAX_BYTES
                    )
                });
            }
        });
        errors.within("scopes", |errors| {
            for (i, scope) in self.scopes.iter().enumerate().take(POLICY_CLAIM_MAX_COUNT) {
                errors.require(syntax::is_scope(scope), i, "invalid_scope", || {
                    message!(
                        "policy.invalid_scope",
                        "must be 1 to 256 visible ASCII characters without double quotes or \
                         backslashes"
                    )
                });
            }
        });
    }
}
