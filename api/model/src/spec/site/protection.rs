//! Protections: who may request what in a site.

use std::collections::BTreeSet;

use super::Route;
use crate::base::kind::Kind;
use crate::base::limits::{
    POLICY_LIST_MAX_COUNT, POLICY_RATE_LIMIT_MAX_COUNT, SITE_PROTECTION_MAX_COUNT,
};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::filters::Filters;
use crate::spec::filters::auth::{ApiKeyAuth, BasicAuth, ForwardAuth};
use crate::spec::filters::challenge::BrowserChallenge;
use crate::spec::filters::waf::Waf;
use crate::spec::policy::{
    Action, Cidr, Condition, PolicyRule, PolicySpec, RateLimit, RequireJwt, Respond,
};

/// Most routes that one protection can name.
const ROUTE_MAX_COUNT: usize = 256;

/// Checks that requests must pass. A protection applies if it matches the path that the client requested, or any path
/// that routes rewrite it to. A request must pass every protection that applies, and their order has no effect.
#[settings]
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Protection {
    /// Name of the protection, unique within the site.
    pub name: String,
    /// Condition that a request must match. If omitted, the whole site is protected.
    pub when: Option<Condition>,
    /// Requests that are exempt from this protection. If a route rewrites such a request to a path that `when`
    /// matches, that path must be exempt too.
    pub except: Option<Condition>,
    /// Names of routes. If set, the protection applies only to the requests that one of these routes serves, and
    /// `when` and `except` see the path as that route does. Each route must have a final action.
    #[field(omit_default, count = 0..=ROUTE_MAX_COUNT)]
    pub routes: Vec<String>,
    /// Names of routes whose requests are exempt. The protection applies to all others, including routes that are added
    /// later, and requests that no route serves. Each route must have a final action. Not allowed with `routes`.
    #[field(omit_default, count = 0..=ROUTE_MAX_COUNT)]
    pub except_routes: Vec<String>,
    /// Whether all matching requests get 403.
    #[field(omit_default)]
    pub deny: bool,
    /// Addresses and networks that may send matching requests. Other clients get 403. If omitted, all addresses are
    /// allowed.
    #[field(omit_default, count = 0..=POLICY_LIST_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub allow_sources: Vec<Cidr>,
    /// Regions whose clients get 403.
    #[field(omit_default, count = 0..=POLICY_LIST_MAX_COUNT)]
    pub deny_regions: Vec<String>,
    /// Rate limits per client or other key. Requests over a limit get 429.
    #[field(omit_default, count = 0..=POLICY_RATE_LIMIT_MAX_COUNT)]
    pub rate_limits: Vec<RateLimit>,
    /// Requires a valid JSON Web Token (JWT). Rate limits of the same protection count only requests that have one.
    pub require_jwt: Option<RequireJwt>,
    /// HTTP basic authentication with the users of a credential set.
    pub basic_auth: Option<Box<BasicAuth>>,
    /// Authentication with the API keys of a credential set.
    pub api_key: Option<Box<ApiKeyAuth>>,
    /// Authentication by an external service, such as Authelia, authentik or oauth2-proxy.
    pub forward_auth: Option<Box<ForwardAuth>>,
    /// Web application firewall (WAF): inspects requests with ModSecurity rules.
    pub waf: Option<Box<Waf>>,
    /// Browser challenge: requires a cookie, and a proof of work from busy clients.
    pub challenge: Option<Box<BrowserChallenge>>,
}

impl Protection {
    /// Moves the filters that protect out of `filters`, into a protection of the whole site.
    pub(crate) fn take_from(filters: &mut Filters, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            basic_auth: filters.basic_auth.take(),
            api_key: filters.api_key.take(),
            forward_auth: filters.forward_auth.take(),
            waf: filters.waf.take(),
            challenge: filters.challenge.take(),
            ..Self::default()
        }
    }

    /// Whether it checks nothing.
    pub(crate) fn is_empty(&self) -> bool {
        let Self { name, when, except, routes, except_routes, .. } = self.clone();
        *self == Self { name, when, except, routes, except_routes, ..Self::default() }
    }

    /// Whether it is evaluated with the routes, and not before all of them.
    pub(crate) fn depends_on_routes(&self) -> bool {
        !self.routes.is_empty() || !self.except_routes.is_empty()
    }

    /// Its filters.
    pub fn filters(&self) -> Filters {
        Filters {
            basic_auth: self.basic_auth.clone(),
            api_key: self.api_key.clone(),
            forward_auth: self.forward_auth.clone(),
            waf: self.waf.clone(),
            challenge: self.challenge.clone(),
            ..Filters::default()
        }
    }

    /// The equivalent rule. An exception is the second of two conditions that must both hold.
    pub(super) fn to_rule(&self) -> PolicyRule {
        let mut rule = PolicyRule { filters: self.filters(), ..self.without_filters() };
        if let Some(except) = &self.except {
            let when = rule.when.take().unwrap_or(Condition::All(Vec::new()));
            rule.when = Some(when.and(except.clone().negated()));
        }
        rule
    }

    /// The rule that protects a route. It goes right before the route's own rule, whose condition is `route`.
    pub(super) fn to_rule_for(&self, route: Option<&Condition>) -> PolicyRule {
        let mut rule = self.to_rule();
        rule.when = [route.cloned(), rule.when].into_iter().flatten().reduce(Condition::and);
        // A limit counts the requests of all the routes together.
        for (i, limit) in rule.rate_limits.iter_mut().enumerate() {
            limit.zone.get_or_insert_with(|| format!("({}/{i})", self.name));
        }
        rule
    }

    /// The fields that have the same name in a rule.
    fn without_filters(&self) -> PolicyRule {
        PolicyRule {
            allow_sources: self.allow_sources.clone(),
            deny_regions: self.deny_regions.clone(),
            rate_limits: self.rate_limits.clone(),
            require_jwt: self.require_jwt.clone(),
            action: if self.deny { Action::Respond(Respond::new(403)) } else { Action::Continue },
            ..PolicyRule::new(&self.name, self.when.clone())
        }
    }

    pub(super) fn visit_references(&self, visit: &mut impl FnMut(&str, Kind, &str)) {
        self.without_filters().visit_references(visit);
        self.filters().visit_references(&mut *visit);
        PolicyRule::new("", self.except.clone()).visit_references(&mut |at, kind, name| {
            visit(&at.replacen("/when", "/except", 1), kind, name);
        });
    }

    /// `final_routes` are the names of the site's routes that have a final action.
    fn validate(&self, final_routes: &BTreeSet<&str>, errors: &mut FieldErrors) {
        self.filters().validate(errors);
        for (field, names) in [("routes", &self.routes), ("except_routes", &self.except_routes)] {
            super::require_distinct(errors, field, names);
            for (i, name) in names.iter().enumerate().take(ROUTE_MAX_COUNT) {
                errors.within(field, |errors| {
                    errors.require(final_routes.contains(name.as_str()), i, "unknown_reference", || {
                        message!("site.protected_route", "must name a route of this site that has a final action (got {name:?})", name)
                    });
                });
            }
        }
        errors.require(
            self.routes.is_empty() || self.except_routes.is_empty(),
            "except_routes",
            "conflict",
            || message!("site.both_route_lists", "cannot be combined with routes"),
        );
        if let Some(except) = &self.except {
            errors.within("except", |errors| except.validate(errors));
        }
        for (field, condition) in [("/when", &self.when), ("/except", &self.except)] {
            let Some(condition) = condition.as_ref().filter(|_| !self.depends_on_routes()) else {
                continue;
            };
            condition.visit(field, &mut |pointer, condition| {
                if matches!(condition, Condition::Variable(_)) {
                    errors.at(pointer, "not_allowed", || {
                        message!(
                            "site.variable_in_protection",
                            "must not test a variable, unless the protection names its routes"
                        )
                    });
                }
            });
        }
        if self.is_empty() {
            errors.here(
                "required",
                message!(
                    "site.protection_empty",
                    "protects nothing; set deny, allow_sources, a rate limit, authentication, waf or challenge"
                ),
            );
        }
    }
}

pub(super) fn validate(protections: &[Protection], routes: &[Route], errors: &mut FieldErrors) {
    let protections = &protections[..protections.len().min(SITE_PROTECTION_MAX_COUNT)];
    let rules = protections.iter().map(Protection::without_filters).collect();
    PolicySpec::new(rules).validate_as("protections", errors);
    let exceptions = protections.iter().map(|it| PolicyRule::new("", it.except.clone()));
    PolicySpec::new(exceptions.collect()).validate_regex_cost("protections", errors);
    let final_routes = routes
        .iter()
        .filter(|it| it.action != Action::Continue)
        .map(|it| it.name.as_str())
        .collect();
    errors.within("protections", |errors| {
        for (i, protection) in protections.iter().enumerate() {
            errors.within(i, |errors| protection.validate(&final_routes, errors));
        }
    });
}
