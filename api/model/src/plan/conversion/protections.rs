//! Turns the protection in ordered rules into protections, which have no order. What the order meant becomes an
//! exception.

use std::collections::BTreeSet;

use super::unused_name;
use crate::spec::filters::{FilterName, Filters};
use crate::spec::policy::{Condition, PathMatch, PolicyRule};
use crate::spec::site::Protection;

/// The protections for `rules`. `everywhere` has the virtual server's own filters, which the rules can replace.
pub(super) fn of(rules: &[PolicyRule], everywhere: &Protection) -> Vec<Protection> {
    let first =
        PolicyRule { filters: everywhere.filters(), ..PolicyRule::new(&everywhere.name, None) };
    let rules: Vec<_> = std::iter::once(&first).chain(rules).collect();
    let (mut all, mut names) = (Vec::<Protection>::new(), BTreeSet::new());
    for (at, rule) in rules.iter().enumerate() {
        let when = rule.when.as_ref();
        let skipped = final_conditions(&rules[..at], when);
        let own = Protection {
            allow_sources: rule.allow_sources.clone(),
            deny_regions: rule.deny_regions.clone(),
            rate_limits: rule.rate_limits.clone(),
            require_jwt: rule.require_jwt.clone(),
            ..Protection::default()
        };
        // Each part has the exceptions that it needs; parts with the same ones are joined.
        let mut parts = vec![(skipped.clone(), own, rule.filters.clone())];
        for name in rule.filters.configured().filter(|name| name.protects()) {
            let Some(replaced) = replacements(&rules[at..], name) else {
                take(&mut parts[0].2, name);
                continue;
            };
            if !replaced.is_empty() {
                let filter = take(&mut parts[0].2, name);
                parts.push(([skipped.clone(), replaced].concat(), Protection::default(), filter));
            }
        }
        for (mut exceptions, rest, mut filters) in parts {
            let protection = Protection {
                when: when.cloned(),
                except: if exceptions.len() > 1 {
                    Some(Condition::Any(exceptions))
                } else {
                    exceptions.pop()
                },
                allow_sources: rest.allow_sources,
                deny_regions: rest.deny_regions,
                rate_limits: rest.rate_limits,
                require_jwt: rest.require_jwt,
                ..Protection::take_from(&mut filters, "")
            };
            if !protection.is_empty() {
                all.push(Protection {
                    name: unused_name(&rule.name, &mut names, |_| false),
                    ..protection
                });
            }
        }
    }
    all
}

/// The conditions of the rules that end the evaluation for requests that may also match `when`.
fn final_conditions(rules: &[&PolicyRule], when: Option<&Condition>) -> Vec<Condition> {
    let finals = rules
        .iter()
        .filter(|rule| !rule.action.is_continue())
        .filter_map(|rule| rule.when.as_ref());
    finals.filter(|it| !are_disjoint(Some(it), when)).cloned().collect()
}

/// The requests for which a later rule replaces or disables the filter `name` of the first one; none if all are.
fn replacements(rules: &[&PolicyRule], name: FilterName) -> Option<Vec<Condition>> {
    let mut found = Vec::new();
    let own = rules[0];
    for (at, rule) in rules.iter().enumerate().skip(1).filter(|_| own.action.is_continue()) {
        let replaces =
            rule.filters.disable.contains(&name) || rule.filters.configured().any(|it| it == name);
        if !replaces || are_disjoint(own.when.as_ref(), rule.when.as_ref()) {
            continue;
        }
        let earlier =
            final_conditions(&rules[..at], rule.when.as_ref()).into_iter().map(Condition::negated);
        let mut all: Vec<_> = rule.when.iter().cloned().chain(earlier).collect();
        found.push(if all.len() > 1 { Condition::All(all) } else { all.pop()? });
    }
    Some(found)
}

/// Moves one protecting filter out of `filters`.
fn take(filters: &mut Filters, name: FilterName) -> Filters {
    let mut one = Filters::default();
    match name {
        FilterName::ApiKey => one.api_key = filters.api_key.take(),
        FilterName::BasicAuth => one.basic_auth = filters.basic_auth.take(),
        FilterName::Challenge => one.challenge = filters.challenge.take(),
        FilterName::ForwardAuth => one.forward_auth = filters.forward_auth.take(),
        FilterName::Waf => one.waf = filters.waf.take(),
        _ => {}
    }
    one
}

/// Whether both are plainly written paths, and neither starts with the other.
fn are_disjoint(one: Option<&Condition>, other: Option<&Condition>) -> bool {
    fn plain(condition: Option<&Condition>) -> Option<&str> {
        let Condition::Path(PathMatch::Exact(path) | PathMatch::Prefix(path)) = condition? else {
            return None;
        };
        let is_plain = !path.contains(['%', ';']) && !path.contains("//") && !path.contains("/.");
        is_plain.then(|| path.trim_end_matches('/'))
    }
    plain(one)
        .zip(plain(other))
        .is_some_and(|(one, other)| !one.starts_with(other) && !other.starts_with(one))
}
