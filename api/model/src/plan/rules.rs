//! Warns of policy rules that never run, and of authentication and deny rules that requests can get around.

use std::collections::{BTreeMap, BTreeSet};

use super::Warning;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::config::Config;
use crate::message;
use crate::spec::policy::reach::{Analysis, Bypass, Cause, Outline};
use crate::spec::policy::{PolicyRule, PolicySpec};

const CODE: &str = "rule_unreachable";
const BYPASSED: &str = "guard_bypassed";
/// Most rules that are named for one policy or virtual server.
const NAMED_MAX_COUNT: usize = 20;

/// Rules that an earlier rule of the same policy covers, and guards that another of its rules bypasses.
pub fn unreachable_in_policy(name: &str, policy: &PolicySpec) -> Vec<Warning> {
    let outlines: Vec<_> = policy.rules.iter().map(Outline::from).collect();
    let mut found: Vec<_> = Analysis::default().unreachable(&outlines).into_iter().collect();
    found.sort_by_key(|(later, _)| !policy.rules[*later].protects());
    let warning = |(later, earlier): &(usize, usize)| {
        let (later, earlier) = (&policy.rules[*later], &policy.rules[*earlier].name);
        let message = sentence(later, &later.name, earlier);
        Warning::about(CODE, Kind::Policy, name, message)
            .with("rule", format!("{name}/{}", later.name))
            .with("covered_by", format!("{name}/{earlier}"))
    };
    let named = found.iter().take(NAMED_MAX_COUNT).map(warning);
    let rules: Vec<_> = policy.rules.iter().collect();
    let bypasses = bypasses(&rules, None, &mut Analysis::default());
    let bypassed = bypasses.iter().take(NAMED_MAX_COUNT).map(|it| {
        let (guard, by) = (&rules[it.guard].name, &rules[it.by].name);
        let message = bypass_sentence(it.cause, guard, by);
        Warning::about(BYPASSED, Kind::Policy, name, message)
            .with("rule", format!("{name}/{guard}"))
            .with("bypassed_by", format!("{name}/{by}"))
    });
    named.chain(more(Kind::Policy, name, found.len())).chain(bypassed).collect()
}

/// Unreachable rules and bypassed guards that no single policy shows, on
/// virtual servers that are in `servers` or use one of `policies`.
pub fn unreachable_across_policies(
    config: &Config,
    servers: &BTreeSet<&str>,
    policies: &BTreeSet<&str>,
) -> Vec<Warning> {
    let affected = config.virtual_servers.iter().filter(|server| {
        let used = &server.spec.policies;
        !used.is_empty()
            && (servers.contains(server.name.as_str())
                || used.iter().any(|name| policies.contains(name.as_str())))
    });
    let mut analysis = Analysis::default();
    let (mut known, mut checked) = (BTreeMap::new(), BTreeSet::new());
    let (mut bypass_analysis, mut known_bypasses) = (Analysis::default(), BTreeMap::new());
    let mut warnings = super::variables::of_persistence(config, servers, policies);
    warnings.extend(super::identity::warnings(config, servers, policies));
    warnings.extend(super::combinations::warnings(config, servers, policies));
    for server in affected {
        let (name, used) = (&server.name, &server.spec.policies);
        let found = known.entry(used).or_insert_with(|| across(config, used, &mut analysis));
        for ((policy, rule), (by_policy, by_rule)) in found.iter().take(NAMED_MAX_COUNT) {
            let later = format!("{policy}/{}", rule.name);
            let earlier = format!("{by_policy}/{}", by_rule.name);
            let message = sentence(rule, &later, &earlier);
            let warning = Warning::about(CODE, Kind::VirtualServer, name, message)
                .naming(Kind::Policy, policy)
                .naming(Kind::Policy, by_policy);
            warnings.push(warning.with("rule", later).with("covered_by", earlier));
        }
        warnings.extend(more(Kind::VirtualServer, name, found.len()));
        // Virtual servers with the same policies would get the same warnings.
        if checked.insert(used) {
            warnings.extend(super::variables::warnings(config, name, used));
        }
        let pool = Some(server.spec.pool.as_str()).filter(|pool| !pool.is_empty());
        let found = known_bypasses
            .entry((used, pool))
            .or_insert_with(|| bypasses_across(config, used, pool, &mut bypass_analysis));
        for (cause, (policy, guard), (by_policy, by)) in found.iter().take(NAMED_MAX_COUNT) {
            let (guard, by) =
                (format!("{policy}/{}", guard.name), format!("{by_policy}/{}", by.name));
            let message = bypass_sentence(*cause, &guard, &by);
            let warning = Warning::about(BYPASSED, Kind::VirtualServer, name, message)
                .naming(Kind::Policy, policy)
                .naming(Kind::Policy, by_policy);
            warnings.push(warning.with("rule", guard).with("bypassed_by", by));
        }
    }
    warnings
}

/// A rule and the name of its policy.
type Placed<'a> = (&'a str, &'a PolicyRule);

/// Each unreachable rule with the rule of another policy that covers it, guards first.
fn across<'a>(
    config: &'a Config,
    names: &[String],
    analysis: &mut Analysis,
) -> Vec<(Placed<'a>, Placed<'a>)> {
    if analysis.is_exhausted() || names.len() < 2 {
        return Vec::new();
    }
    let rules = placed(config, names);
    let outlines: Vec<_> = rules.iter().map(|(_, rule)| Outline::from(*rule)).collect();
    let pairs = analysis.unreachable(&outlines).into_iter().map(|(at, by)| (rules[at], rules[by]));
    let mut found: Vec<_> = pairs.filter(|(later, earlier)| later.0 != earlier.0).collect();
    found.sort_by_key(|((_, rule), _)| !rule.protects());
    found
}

fn placed<'a>(config: &'a Config, names: &[String]) -> Vec<Placed<'a>> {
    let policies = names.iter().filter_map(|name| config.policies.get(name));
    policies.flat_map(|it| it.spec.rules.iter().map(|rule| (it.name.as_str(), rule))).collect()
}

fn bypasses(rules: &[&PolicyRule], pool: Option<&str>, analysis: &mut Analysis) -> Vec<Bypass> {
    let found = analysis.bypasses(rules, pool);
    reachable(found, rules, analysis)
}

/// Keeps the bypasses of guards that run at all: the others are reported as unreachable.
fn reachable(
    mut found: Vec<Bypass>,
    rules: &[&PolicyRule],
    analysis: &mut Analysis,
) -> Vec<Bypass> {
    if !found.is_empty() {
        let outlines: Vec<_> = rules.iter().copied().map(Outline::from).collect();
        let unreachable = analysis.unreachable(&outlines);
        found.retain(|it| !unreachable.contains_key(&it.guard));
    }
    found
}

/// Each guard and the rule that bypasses it, where that depends on another policy or on the default pool.
fn bypasses_across<'a>(
    config: &'a Config,
    names: &[String],
    pool: Option<&str>,
    analysis: &mut Analysis,
) -> Vec<(Cause, Placed<'a>, Placed<'a>)> {
    if analysis.is_exhausted() {
        return Vec::new();
    }
    let placed = placed(config, names);
    let rules: Vec<_> = placed.iter().map(|(_, rule)| *rule).collect();
    let mut found = bypasses(&rules, pool, analysis);
    found.truncate(NAMED_MAX_COUNT);
    found.retain(|it| {
        let (policy, guard) = placed[it.guard];
        let own: Vec<_> = placed.iter().filter(|it| it.0 == policy).map(|it| it.1).collect();
        let is_same =
            |other: &Bypass| other.cause == it.cause && own[other.guard].name == guard.name;
        policy != placed[it.by].0 || !analysis.bypasses(&own, None).iter().any(is_same)
    });
    let policies: Vec<_> = placed.iter().map(|(policy, _)| *policy).collect();
    let mut misordered = analysis.routed_by_earlier_policy(&rules, &policies);
    misordered.retain(|it| found.iter().all(|old| (old.guard, old.cause) != (it.guard, it.cause)));
    found.extend(reachable(misordered, &rules, analysis));
    found.iter().map(|it| (it.cause, placed[it.guard], placed[it.by])).collect()
}

fn bypass_sentence(cause: Cause, guard: &str, by: &str) -> Message {
    match cause {
        Cause::Routing => message!(
            "plan.bypassed_by_routing",
            "rule {guard} does not protect the requests that rule {by} routes first; move it above that rule, or \
             exclude those requests from its condition",
            guard,
            by
        ),
        Cause::Replacement => message!(
            "plan.bypassed_by_replacement",
            "rule {by} replaces the authentication filter of rule {guard}, so its allow list does not apply; move \
             rule {guard} below that rule, or give it a final action",
            guard,
            by
        ),
        Cause::Rewrite => message!(
            "plan.bypassed_by_rewrite",
            "rule {by} rewrites requests to what rule {guard} protects, but conditions see the request before any \
             rewrite; make rule {guard} match the original request too",
            guard,
            by
        ),
    }
}

fn sentence(rule: &PolicyRule, later: &str, earlier: &str) -> Message {
    match rule.protects() {
        true => message!(
            "plan.guard_unreachable",
            "rule {later} is never reached, because rule {earlier} handles all of its requests first; it protects \
             nothing until it is moved above that rule",
            later,
            earlier
        ),
        false => message!(
            "plan.rule_unreachable",
            "rule {later} is never reached, because rule {earlier} handles all of its requests first; move it above \
             that rule, or remove it",
            later,
            earlier
        ),
    }
}

fn more(kind: Kind, name: &str, count: usize) -> Option<Warning> {
    let message = match count.saturating_sub(NAMED_MAX_COUNT) {
        0 => return None,
        1 => message!("plan.one_more_unreachable", "1 more rule is never reached"),
        count => message!("plan.more_unreachable", "{count} more rules are never reached", count),
    };
    Some(Warning::about(CODE, kind, name, message))
}
