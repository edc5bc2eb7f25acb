//! Policies: ordered rules that say what becomes of a request.
//!
//! The first rule with a final action that matches decides; rules before it that match and
//! `continue` add what they modify.

use std::collections::BTreeSet;

use super::filters::Filters;
use super::pool::queue::QUEUE_PRIORITY_MAX;
use super::virtual_server::Persistence;
use crate::base::kind::Kind;
use crate::base::limits::{
    POLICY_LIST_MAX_COUNT, POLICY_RATE_LIMIT_MAX_COUNT, POLICY_REGEX_TOTAL_MAX_COST,
    POLICY_RULE_MAX_COUNT,
};
use crate::base::resource::{Reference, Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

pub mod action;
pub mod cidr;
pub mod condition;
pub mod connection;
pub mod headers;
mod looks;
pub mod modify;
mod path_info;
pub mod reach;
mod region_source;
pub mod rewrite;
mod secrets;
pub mod syntax;
pub mod template;
pub mod variables;

pub(crate) use action::validate_content_type;
pub use action::{Action, Respond, Split, SplitPool, StableBy};
pub use cidr::{Cidr, RegionSpec, TemporaryNetwork};
pub use condition::{Condition, FieldMatch, PathMatch, PoolDown, UriMatch, ValueMatch};
pub use connection::{CertificateField, CertificateMatch};
pub use headers::HeaderReplacement;
pub use modify::{
    ClaimMatch, ClaimValue, HeaderEdits, KeyPart, Mirror, RateLimit, RequestTimeouts, RequireJwt,
};
pub use path_info::script_paths;
pub use region_source::{LoadedNetworks, RegionSource};
pub use rewrite::{
    PathRewrite, PrefixRewrite, QueryRewrite, Redirect, RegexRewrite, Rewrite, Scheme,
};
pub use secrets::Secrets;
pub use template::{Piece, Template, Variable};
pub use variables::SetVariable;

/// An ordered list of rules that route, modify or reject HTTP requests. The first matching rule with a final action
/// decides; if there is none, the request goes to the virtual server's pool.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct PolicySpec {
    /// Rules, in evaluation order.
    #[field(count = 0..=POLICY_RULE_MAX_COUNT)]
    pub rules: Vec<PolicyRule>,
    /// Named secrets that request headers can reference as `${secret.NAME}`. Write-only, and encrypted at rest. An
    /// omitted secret keeps its stored value; a secret that no header references is deleted.
    #[serde(skip_serializing_if = "Secrets::is_empty")]
    #[schema(value_type = std::collections::BTreeMap<String, String>)]
    pub secrets: Secrets,
    /// The secrets, encrypted with the cluster key. Set by the server only, never returned.
    #[field(since = OPERATIONS)]
    pub secrets_sealed: Option<Sealed>,
}

impl PolicySpec {
    /// A policy of these rules, without secrets.
    pub fn new(rules: Vec<PolicyRule>) -> Self {
        Self { rules, ..Self::default() }
    }

    /// Checks the rules as the list called `field`.
    pub(crate) fn validate_as(&self, field: &str, errors: &mut FieldErrors) {
        let mut names = BTreeSet::new();
        errors.within(field, |errors| {
            for (i, rule) in self.rules.iter().enumerate().take(POLICY_RULE_MAX_COUNT) {
                if errors.is_full() {
                    return;
                }
                errors.within(i, |errors| {
                    rule.validate(errors);
                    errors.require(names.insert(&rule.name), "name", "duplicate", || {
                        message!(
                            "policy.duplicate_rule",
                            "is a duplicate: rule {name} is already listed",
                            name = rule.name
                        )
                    });
                });
            }
        });
        self.validate_regex_cost(field, errors);
        self.validate_secrets(field, errors);
        modify::validate_zones(&self.rules, field, errors);
    }

    pub(crate) fn validate_regex_cost(&self, field: &str, errors: &mut FieldErrors) {
        if errors.is_full() {
            return;
        }
        let costs = self.rules.iter().take(POLICY_RULE_MAX_COUNT).map(PolicyRule::regex_cost);
        let size = costs.fold(0, usize::saturating_add);
        errors.require(size <= POLICY_REGEX_TOTAL_MAX_COST, field, "regex_too_large", || {
            message!(
                "policy.regexes_too_large",
                "must not exceed a total regular expression size of {max} (got {size})",
                max = POLICY_REGEX_TOTAL_MAX_COST,
                size
            )
        });
    }
}

/// A condition and what to do with the requests that match it.
///
/// A matching rule applies `allow_sources`, `deny_regions`, `require_jwt` and `rate_limits` in that order, and then its
/// other settings unless the request was rejected. No credentials are checked for a request that a rule denies.
/// Tokens and rate limits are checked in rule order, so a rate limit that follows a
/// JWT check counts only requests with a valid token. If several rules match, their header edits and rewrites are
/// applied in sequence; for settings with one value, such as `mirror`, `persistence` and each timeout, the last one
/// wins. Conditions and templates always see the original request; use `variables` to pass a value to later rules.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct PolicyRule {
    /// Name of the rule, unique within the policy. Hit counts, rate limits and split assignments are keyed
    /// by this name.
    pub name: String,
    /// Condition that a request must match. If omitted, the rule matches every request.
    pub when: Option<Condition>,
    /// Addresses and networks that may send matching requests. Other clients get 403, regardless of the action and of
    /// their credentials. If omitted, all addresses are allowed.
    #[field(count = 0..=POLICY_LIST_MAX_COUNT, since = IDENTITIES)]
    #[schema(value_type = Vec<String>)]
    pub allow_sources: Vec<Cidr>,
    /// Regions whose clients are denied with 403, regardless of the action.
    #[field(omit_default, count = 0..=POLICY_LIST_MAX_COUNT)]
    pub deny_regions: Vec<String>,
    /// Rate limits per client or other key. Requests over a limit get 429.
    #[field(omit_default, count = 0..=POLICY_RATE_LIMIT_MAX_COUNT)]
    pub rate_limits: Vec<RateLimit>,
    /// Requires a valid JSON Web Token (JWT). Requests without one get 401; requests whose token lacks the required
    /// claims get 403.
    pub require_jwt: Option<RequireJwt>,
    /// Variables to set, in order. Templates in this and later rules read them as `${var.NAME}`, and later rules can
    /// match them with the `variable` condition.
    #[field(omit_default, count = 0..=variables::VARIABLE_MAX_COUNT)]
    pub variables: Vec<SetVariable>,
    /// Changes to the request headers sent to the member.
    #[field(default)]
    #[serde(skip_serializing_if = "HeaderEdits::is_empty")]
    pub request_headers: HeaderEdits,
    /// Changes to the response headers sent to the client.
    #[field(default)]
    #[serde(skip_serializing_if = "HeaderEdits::is_empty")]
    pub response_headers: HeaderEdits,
    /// Rewrites the host, path or query string sent to the member.
    pub rewrite: Option<Rewrite>,
    /// Copies a percentage of requests to another pool (traffic mirroring). That pool's responses are discarded.
    pub mirror: Option<Mirror>,
    /// Session persistence (sticky sessions) for matching requests. If omitted, the virtual server's setting applies.
    pub persistence: Option<Persistence>,
    /// Timeouts that override the virtual server's for matching requests.
    #[field(default)]
    #[serde(skip_serializing_if = "RequestTimeouts::is_empty")]
    pub timeouts: RequestTimeouts,
    /// Priority of a request that is queued for a member. Higher values are served first. If omitted, the virtual
    /// server's `queue_priority` applies.
    #[field(range = -QUEUE_PRIORITY_MAX..=QUEUE_PRIORITY_MAX)]
    pub queue_priority: Option<i8>,
    /// Maximum size of the request body, in bytes. It replaces the virtual server's `body_max_bytes`, and can be higher
    /// or lower. Larger requests get 413.
    pub body_max_bytes: Option<u64>,
    /// Whether matching requests are written to the access log. If true, all of them are logged, regardless of the
    /// virtual server's `enabled`, `sample_percent` and `failures_only`. If omitted, those settings apply.
    pub access_log: Option<bool>,
    /// Whether an HTTP/1.1 client connection stays open after the response. If omitted, the virtual server's
    /// `keep_alive` applies.
    pub keep_alive: Option<bool>,
    /// Filters for matching requests, such as compression, caching and authentication.
    #[field(since = OPERATIONS)]
    #[serde(skip_serializing_if = "Filters::is_empty")]
    pub filters: Filters,
    /// Action to take on matching requests. If omitted, the action is `continue`.
    #[field(omit_default)]
    pub action: Action,
}

impl PolicyRule {
    /// A rule that does nothing yet.
    pub fn new(name: impl Into<String>, when: Option<Condition>) -> Self {
        Self {
            name: name.into(),
            when,
            allow_sources: Vec::new(),
            deny_regions: Vec::new(),
            rate_limits: Vec::new(),
            require_jwt: None,
            request_headers: HeaderEdits::default(),
            response_headers: HeaderEdits::default(),
            rewrite: None,
            mirror: None,
            persistence: None,
            timeouts: RequestTimeouts::default(),
            queue_priority: None,
            variables: Vec::new(),
            body_max_bytes: None,
            access_log: None,
            keep_alive: None,
            filters: Filters::default(),
            action: Action::Continue,
        }
    }

    /// The same with an action.
    #[must_use]
    pub fn then(self, action: Action) -> Self {
        Self { action, ..self }
    }

    /// The regular expression whose capture groups the rule's templates can use: the first path regex that every
    /// matching request satisfies.
    pub fn path_regex(&self) -> Option<&str> {
        self.when.as_ref()?.required_path_regex()
    }

    /// The regions that it names, with pointers relative to the rule.
    pub fn regions(&self) -> Vec<(String, &str)> {
        let mut found = Vec::new();
        for (i, name) in self.deny_regions.iter().enumerate() {
            found.push((format!("/deny_regions/{i}"), name.as_str()));
        }
        if let Some(when) = &self.when {
            when.visit("/when", &mut |pointer, condition| {
                if let Condition::Region(names) = condition {
                    for (i, name) in names.iter().enumerate() {
                        found.push((format!("{pointer}/region/{i}"), name.as_str()));
                    }
                }
            });
        }
        found
    }
}

impl Spec for PolicySpec {
    const KIND: Kind = Kind::Policy;

    fn check_rules(&self, errors: &mut FieldErrors) {
        self.validate_as("rules", errors);
    }

    fn redact(&mut self) {
        (self.secrets, self.secrets_sealed) = (Secrets::default(), None);
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.secrets_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.secrets_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secrets_sealed.is_some().then_some("secrets_sealed")
    }

    /// Pools, regions and providers of tokens.
    fn references(&self) -> Vec<Reference> {
        let mut found = Vec::new();
        for (i, rule) in self.rules.iter().enumerate() {
            rule.visit_references(&mut |place, kind, name| {
                found.push(Reference::new(format!("/spec/rules/{i}{place}"), kind, name));
            });
        }
        found
    }
}

impl PolicyRule {
    pub(crate) fn visit_references(&self, visit: &mut impl FnMut(&str, Kind, &str)) {
        for (place, region) in self.regions() {
            visit(&place, Kind::Region, region);
        }
        if let Some(when) = &self.when {
            when.visit("/when", &mut |pointer, condition| {
                if let Condition::PoolDown(test) = condition {
                    visit(&format!("{pointer}/pool_down/pool"), Kind::Pool, &test.pool);
                }
            });
        }
        if let Some(require_jwt) = &self.require_jwt {
            visit("/require_jwt/provider", Kind::JwtProvider, &require_jwt.provider);
        }
        if let Some(mirror) = &self.mirror {
            visit("/mirror/pool", Kind::Pool, &mirror.pool);
        }
        self.filters.visit_references(|pointer, kind, name| {
            visit(&format!("/filters{pointer}"), kind, name);
        });
        match &self.action {
            Action::Pool(name) => visit("/action/pool", Kind::Pool, name),
            Action::Split(split) => {
                for (j, share) in split.pools.iter().enumerate() {
                    visit(&format!("/action/split/pools/{j}/pool"), Kind::Pool, &share.pool);
                }
            }
            Action::Continue
            | Action::Stop
            | Action::Close
            | Action::Redirect(_)
            | Action::Respond(_) => {}
        }
    }
}

impl PolicyRule {
    fn validate(&self, errors: &mut FieldErrors) {
        validate::name(errors, "name", &self.name);
        if let Some(when) = &self.when {
            errors.within("when", |errors| when.validate(errors));
        }
        errors.within("deny_regions", |errors| {
            for (i, name) in self.deny_regions.iter().enumerate().take(POLICY_LIST_MAX_COUNT) {
                validate::name(errors, &i.to_string(), name);
            }
        });
        errors.within("rate_limits", |errors| {
            for (i, limit) in self.rate_limits.iter().enumerate() {
                errors.within(i, |errors| limit.validate(errors));
            }
        });
        if let Some(require_jwt) = &self.require_jwt {
            errors.within("require_jwt", |errors| require_jwt.validate(errors));
        }
        // An invalid pattern is reported once, with the condition.
        let group_count = self.path_regex().map_or(0, syntax::group_count);
        variables::validate(&self.variables, errors, group_count);
        errors.within("request_headers", |errors| {
            self.request_headers.validate(errors, group_count);
            self.request_headers.reject_response_settings(errors);
        });
        errors.within("response_headers", |errors| {
            self.response_headers.validate(errors, group_count);
        });
        if let Some(rewrite) = &self.rewrite {
            errors.within("rewrite", |errors| rewrite.validate(errors, group_count));
        }
        if let Some(mirror) = &self.mirror {
            errors.within("mirror", |errors| mirror.validate(errors));
        }
        if let Some(persistence) = &self.persistence {
            errors.within("persistence", |errors| persistence.validate(errors));
        }
        errors.within("filters", |errors| self.filters.validate(errors));
        errors.within("action", |errors| self.action.validate(errors, group_count));
    }

    /// The size of its regular expressions together, see [`syntax::Regex::cost`].
    fn regex_cost(&self) -> usize {
        let mut patterns = Vec::new();
        if let Some(when) = &self.when {
            when.visit("", &mut |_, condition| patterns.extend(condition.regex()));
        }
        patterns.extend(self.rewrite.as_ref().and_then(|r| r.path.as_ref()?.regex()));
        if let Action::Redirect(redirect) = &self.action {
            patterns.extend(redirect.path.as_ref().and_then(PathRewrite::regex));
        }
        patterns.extend(self.variables.iter().filter_map(|it| it.extract.as_deref()));
        let replacements =
            self.request_headers.replace.iter().chain(&self.response_headers.replace);
        patterns.extend(replacements.map(|it| it.pattern.as_str()));
        let costs = patterns.into_iter().filter_map(|p| Some(syntax::Regex::parse(p).ok()?.cost));
        costs.fold(0, usize::saturating_add)
    }
}

#[cfg(test)]
mod tests;
