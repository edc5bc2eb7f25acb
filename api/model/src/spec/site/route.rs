//! Routes: where the requests of a site go, and how they are changed on the way.

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::filters::Filters;
use crate::spec::policy::variables::VARIABLE_MAX_COUNT;
use crate::spec::policy::{
    Action, Condition, HeaderEdits, Mirror, Piece, PolicyRule, RequestTimeouts, Rewrite,
    SetVariable,
};
use crate::spec::pool::cgi::FastCgiSettings;
use crate::spec::pool::queue::QUEUE_PRIORITY_MAX;
use crate::spec::virtual_server::Persistence;

/// A condition and what to do with the requests that match it. It is a policy rule without the settings that protect.
/// If several routes match, their header edits and rewrites are applied in sequence; for other settings, the last one
/// wins.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Route {
    /// Name of the route, unique within the site.
    pub name: String,
    /// Whether the route is used. A disabled route matches nothing.
    #[field(default = true, omit_default)]
    pub enabled: bool,
    /// Condition that a request must match. If omitted, the route matches every request.
    pub when: Option<Condition>,
    /// Variables to set, in order. This and later routes read them as `${var.NAME}`.
    #[field(omit_default, count = 0..=VARIABLE_MAX_COUNT)]
    pub variables: Vec<SetVariable>,
    /// Changes to the request headers sent to the member.
    pub request_headers: Option<Box<HeaderEdits>>,
    /// Changes to the response headers sent to the client.
    pub response_headers: Option<Box<HeaderEdits>>,
    /// Rewrites the host, path or query string sent to the member.
    pub rewrite: Option<Box<Rewrite>>,
    /// Whether routing starts over with the rewritten path and query string, up to 10 times. Only the routes that match
    /// the final path apply. Such a route can have nothing but `when`, `variables` and `rewrite`.
    #[field(omit_default)]
    pub rematch: bool,
    /// FastCGI settings that replace the pool's, so that one pool can serve several applications. They have no effect
    /// on pools with another protocol.
    pub fastcgi: Option<Box<FastCgiSettings>>,
    /// Copies a percentage of requests to another pool (traffic mirroring). That pool's responses are discarded.
    pub mirror: Option<Mirror>,
    /// Session persistence (sticky sessions) for matching requests. If omitted, the site's setting applies.
    pub persistence: Option<Persistence>,
    /// Timeouts that override the site's for matching requests.
    #[field(default)]
    #[serde(skip_serializing_if = "RequestTimeouts::is_empty")]
    pub timeouts: RequestTimeouts,
    /// Priority of a request that is queued for a member. Higher values are served first. If omitted, the virtual
    /// server's `queue_priority` applies.
    #[field(range = -QUEUE_PRIORITY_MAX..=QUEUE_PRIORITY_MAX)]
    pub queue_priority: Option<i8>,
    /// Maximum size of the request body, in bytes. It replaces the site's limit, and can be higher or lower.
    pub body_max_bytes: Option<u64>,
    /// Whether matching requests are written to the access log. If omitted, the site's settings apply.
    pub access_log: Option<bool>,
    /// Whether an HTTP/1.1 client connection stays open after the response. If omitted, the virtual server's
    /// `keep_alive` applies.
    pub keep_alive: Option<bool>,
    /// Filters for matching requests, such as compression and caching. Authentication, the WAF and the challenge belong
    /// in `protections`.
    #[field(default)]
    #[serde(skip_serializing_if = "Filters::is_empty")]
    pub filters: Filters,
    /// Action to take on matching requests. If omitted, the next route is tried, and after the last one the request goes
    /// to the site's pool.
    #[field(omit_default)]
    pub action: Action,
}

impl Route {
    /// The route that does what `rule` does, apart from its protection.
    pub(crate) fn of_rule(rule: PolicyRule) -> Self {
        let PolicyRule {
            allow_sources: _,
            deny_regions: _,
            rate_limits: _,
            require_jwt: _,
            name,
            when,
            variables,
            request_headers,
            response_headers,
            rewrite,
            mirror,
            persistence,
            timeouts,
            queue_priority,
            body_max_bytes,
            access_log,
            keep_alive,
            mut filters,
            action,
        } = rule;
        super::Protection::take_from(&mut filters, "");
        filters.disable.retain(|name| !name.protects());
        Self {
            name,
            enabled: true,
            when,
            variables,
            request_headers: (!request_headers.is_empty()).then(|| request_headers.into()),
            response_headers: (!response_headers.is_empty()).then(|| response_headers.into()),
            rewrite: rewrite.map(Box::new),
            rematch: false,
            fastcgi: None,
            mirror,
            persistence,
            timeouts,
            queue_priority,
            body_max_bytes,
            access_log,
            keep_alive,
            filters,
            action,
        }
    }

    /// The equivalent rule, without `enabled`, `rematch` and `fastcgi`.
    pub(crate) fn to_rule(&self) -> PolicyRule {
        let route = self.clone();
        PolicyRule {
            variables: route.variables,
            request_headers: route.request_headers.map(|it| *it).unwrap_or_default(),
            response_headers: route.response_headers.map(|it| *it).unwrap_or_default(),
            rewrite: route.rewrite.map(|it| *it),
            mirror: route.mirror,
            persistence: route.persistence,
            timeouts: route.timeouts,
            queue_priority: route.queue_priority,
            body_max_bytes: route.body_max_bytes,
            access_log: route.access_log,
            keep_alive: route.keep_alive,
            filters: route.filters,
            action: route.action,
            ..PolicyRule::new(route.name, route.when)
        }
    }

    /// Checks what a rule does not.
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.within("filters", |errors| {
            for name in self.filters.configured().filter(|name| name.protects()) {
                let message = message!(
                    "site.protection_in_route",
                    "is not allowed in a route; add it to the site's protections, where it applies \
                     whichever route serves the request"
                );
                errors.push(name.as_str(), "not_allowed", message);
            }
            let disables = self.filters.disable.iter().any(|name| name.protects());
            errors.require(!disables, "disable", "not_allowed", || {
                message!(
                    "site.exception_in_route",
                    "cannot turn off a protection; state the exception in the protection's except"
                )
            });
        });
        if let Some(fastcgi) = &self.fastcgi {
            errors.within("fastcgi", |errors| fastcgi.validate(errors));
        }
        let rewriting =
            PolicyRule { rewrite: self.rewrite.as_deref().cloned(), ..PolicyRule::new("", None) };
        errors.require(!uses_claims(&rewriting), "rewrite", "not_allowed", || {
            message!(
                "site.rewrite_with_claim",
                "cannot use JWT claims, because protections check the new path before the token; pass the claim \
                 in a request header"
            )
        });
        if self.rematch {
            self.validate_rematch(errors);
        }
    }

    fn validate_rematch(&self, errors: &mut FieldErrors) {
        let rule = self.to_rule();
        let rewrite = self.rewrite.as_deref().cloned().filter(|it| it.host.is_none());
        let changes = rewrite.as_ref().is_some_and(|it| it.path.is_some() || !it.query.is_keep());
        let plain = PolicyRule {
            variables: self.variables.clone(),
            rewrite,
            ..PolicyRule::new(&self.name, self.when.clone())
        };
        let is_plain = changes && rule == plain && self.fastcgi.is_none();
        errors.require(is_plain, "rematch", "not_allowed", || {
            message!(
                "site.rematch_not_plain",
                "needs a rewrite of the path or query, and no other settings; put those on the route \
                 that matches the new path"
            )
        });
    }
}

fn uses_claims(rule: &PolicyRule) -> bool {
    let mut pieces = rule.templates().into_iter().flat_map(|it| it.pieces().unwrap_or_default());
    pieces.any(|piece| matches!(piece, Piece::Claim(_)))
}
