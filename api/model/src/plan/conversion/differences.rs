//! Names the requests whose result a conversion to sites would change.

use std::collections::BTreeSet;

use super::hosts::rules_for;
use crate::base::message::Message;
use crate::base::resource::{Draft, Resource};
use crate::config::Config;
use crate::message;
use crate::spec::filters::Filters;
use crate::spec::policy::{Action, KeyPart, PolicyRule, PolicySpec};
use crate::spec::site::{RuleRole, SiteSpec};
use crate::spec::virtual_server::VirtualServerSpec;

/// The differences for one site. `all` are the virtual server's rules, and `own` those that the site replaces.
pub(super) fn of_site(
    server: &VirtualServerSpec,
    all: &[PolicyRule],
    own: &[PolicyRule],
    site: &SiteSpec,
) -> Vec<Message> {
    let lowered = site.rules();
    let protection_count =
        lowered.roles.iter().filter(|it| matches!(it, RuleRole::Protection { .. })).count();
    let protections = &lowered.policy.rules[..protection_count];
    let mut found = of_paths(own, protections);
    found.extend(of_order(own, protections));
    let by_target = |it: &PolicyRule| it.when.as_ref().is_some_and(|it| it.tests_target());
    if site.route_filters().any(|it| it.lua.is_some()) && protections.iter().any(by_target) {
        found.push(message!(
            "conversion.script_paths",
            "if a script sets a path that needs a protection which the request has not passed, the request now gets 403"
        ));
    }
    for rule in
        own.iter().filter(|it| matches!(&it.action, Action::Split(it) if it.stable_by.is_some()))
    {
        found.push(message!(
            "conversion.split",
            "clients of the split in route {route} are reassigned to its pools, in the same proportions",
            route = rule.name
        ));
    }
    if let Some(status) =
        server.http.no_route_status.filter(|it| *it != 404 && site.pool.is_empty())
    {
        found.push(message!(
            "conversion.no_route",
            "requests that match no route get 404 instead of {status}",
            status
        ));
    }
    found.extend(lost_strictness(server, all, &lowered.policy.rules));
    found
}

fn looks_at_paths(rules: &[PolicyRule]) -> bool {
    rules.iter().any(PolicyRule::looks_at_path)
}

/// Protections cover more spellings of a path than rules do.
fn of_paths(own: &[PolicyRule], protections: &[PolicyRule]) -> Vec<Message> {
    let mut found = Vec::new();
    let by_target =
        protections.iter().filter(|it| it.when.as_ref().is_some_and(|it| it.tests_target()));
    let names = by_target.map(|it| it.name.as_str()).collect::<Vec<_>>().join(", ");
    let rewrites = |rule: &&PolicyRule| {
        rule.rewrite.as_ref().is_some_and(|it| it.path.is_some() || !it.query.is_keep())
    };
    for rule in own.iter().filter(|_| !names.is_empty()).filter(rewrites) {
        found.push(message!(
            "conversion.rewrite",
            "requests that route {route} rewrites must now also pass the protections of their new path: {names}",
            route = rule.name,
            names = &names
        ));
    }
    if protections.iter().any(|it| it.when.as_ref().is_some_and(|it| it.exempts_target())) {
        found.push(message!(
            "conversion.parameters",
            "a path with a ; parameter is no longer exempt from a protection if it is exempt only without the parameter"
        ));
    }
    if !names.is_empty() {
        found.push(message!(
            "conversion.path_info",
            "a path with a script, such as /index.php/a, must now also pass the protections of /index.php and of /a: {names}",
            names
        ));
    }
    found
}

/// Rules stop at the first check that fails, and protections have no order.
fn of_order(own: &[PolicyRule], protections: &[PolicyRule]) -> Vec<Message> {
    let mut found = Vec::new();
    let gates = |rules: &[PolicyRule]| {
        let gates =
            rules.iter().filter(|it| it.require_jwt.is_some() || !it.rate_limits.is_empty());
        gates.map(|it| it.name.clone()).collect::<Vec<_>>()
    };
    if gates(own) != gates(protections) {
        found.push(message!(
            "conversion.order",
            "tokens and rate limits are checked in another order ({names}), so a request that fails one can count \
             toward other limits than before",
            names = gates(protections).join(", ")
        ));
    }
    let denies =
        |rule: &PolicyRule| !rule.allow_sources.is_empty() || !rule.deny_regions.is_empty();
    let shapes_response = |rule: &&PolicyRule| {
        !rule.response_headers.is_empty() || !rule.filters.is_empty() || rule.keep_alive.is_some()
    };
    if let Some(at) = own.iter().position(denies)
        && let Some(rule) = own[at..].iter().find(shapes_response)
    {
        found.push(message!(
            "conversion.denial_headers",
            "requests that are denied by their address still get 403, now with the response headers and filters of \
             all matching routes, such as {route}",
            route = rule.name
        ));
    }
    found
}

/// What `before` made strict for all hosts, and `after` does not.
fn lost_strictness(
    server: &VirtualServerSpec,
    before: &[PolicyRule],
    after: &[PolicyRule],
) -> Vec<Message> {
    let mut found = Vec::new();
    if !server.http.allow_ambiguous_paths && looks_at_paths(before) && !looks_at_paths(after) {
        found.push(message!(
            "conversion.ambiguous_paths",
            "paths with %2F, a backslash or .. are no longer rejected with 400, because none of its own rules \
             matches on paths"
        ));
    }
    let identities = |rules: &[PolicyRule]| {
        let headers = rules.iter().flat_map(|rule| rule.filters.identity_headers());
        headers.map(str::to_ascii_lowercase).collect::<BTreeSet<_>>()
    };
    let mut exposed = identities(before);
    exposed.extend(server.http.filters.identity_headers().map(str::to_ascii_lowercase));
    let exposed: Vec<_> = exposed.difference(&identities(after)).cloned().collect();
    if !exposed.is_empty() {
        found.push(message!(
            "conversion.identity_headers",
            "clients can now send {headers} to its members, because only other hosts use these as identity headers",
            headers = exposed.join(", ")
        ));
    }
    found
}

/// The differences that are not about one site. `sites` has the rules of each, and `pruned` the changed policies.
pub(super) fn of_server(
    config: &Config,
    server: &Resource<VirtualServerSpec>,
    (all, sites): (&[PolicyRule], &[&[PolicyRule]]),
    pruned: &[Draft<PolicySpec>],
) -> Vec<Message> {
    let spec = &server.spec;
    let policy = |name: &String| {
        let draft = pruned.iter().find(|it| it.name == *name).map(|it| &it.spec);
        draft.or_else(|| config.policies.get(name).map(|it| &it.spec))
    };
    let own = PolicyRule { filters: spec.http.filters.clone(), ..PolicyRule::new("", None) };
    let left: Vec<_> = spec
        .policies
        .iter()
        .filter_map(policy)
        .flat_map(|it| &it.rules)
        .cloned()
        .chain([own])
        .collect();
    let mut found = lost_strictness(spec, all, &left);
    let unnamed = rules_for(all, None);
    for rule in
        all.iter().filter(|it| it.rate_limits.iter().any(|it| !it.key.contains(&KeyPart::Host)))
    {
        let users = sites.iter().copied().chain([&unnamed[..]]);
        let has_zone = rule.rate_limits.iter().any(|it| it.zone.is_some());
        if has_zone || users.filter(|rules| rules.iter().any(|it| it.name == rule.name)).count() > 1
        {
            found.push(message!(
                "conversion.limit_per_site",
                "the rate limit of rule {rule} now counts the requests of each site separately",
                rule = rule.name
            ));
        }
    }
    let filters = || all.iter().map(|rule| &rule.filters).chain([&spec.http.filters]);
    let has_state = |it: &Filters| it.cache.is_some() || it.challenge.is_some();
    if filters().any(has_state)
        || spec.security.auto_ban.is_some()
        || all.iter().any(|it| !it.rate_limits.is_empty())
    {
        found.push(message!(
            "conversion.state",
            "each site has its own cache, rate limits, challenge cookies and automatic bans, and they start empty"
        ));
    }
    if !spec.site_policies.is_empty() {
        found.push(message!(
            "conversion.site_policies",
            "its site_policies now apply to the converted hosts"
        ));
    }
    found
}
