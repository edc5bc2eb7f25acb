//! Evaluates the host conditions of rules in advance.
//!
//! A pattern stands for the hosts that no more specific pattern matches. Every host condition has one result for those.

use crate::spec::policy::{Condition, PolicyRule};
use crate::spec::site::covers;

/// The patterns in a rule's host conditions, in lowercase.
pub(in crate::plan) fn hosts_in(rule: &PolicyRule) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(when) = &rule.when {
        when.visit("", &mut |_, condition| {
            if let Condition::Host(hosts) = condition {
                found.extend(hosts.iter().map(|host| host.to_ascii_lowercase()));
            }
        });
    }
    found
}

/// The rules that requests for `pattern` can reach, without their host conditions. `None` stands for the hosts that
/// no rule names.
pub(super) fn rules_for(rules: &[PolicyRule], pattern: Option<&str>) -> Vec<PolicyRule> {
    let mut found = Vec::new();
    for rule in rules {
        let when = match rule.when.as_ref().map_or(Err(true), |when| simplified(when, pattern)) {
            Ok(when) => Some(when),
            Err(true) => None,
            Err(false) => continue,
        };
        let is_last = when.is_none() && !rule.action.is_continue();
        found.push(PolicyRule { when, ..rule.clone() });
        if is_last {
            break;
        }
    }
    found
}

/// Whether the rule can match a host that none of `domains` covers.
pub(super) fn can_match_others(rule: &PolicyRule, domains: &[String]) -> bool {
    let Some(when) = &rule.when else { return true };
    let hosts = hosts_in(rule);
    let others = hosts.iter().filter(|host| !domains.iter().any(|it| covers(it, host)));
    others.map(|it| Some(it.as_str())).chain([None]).any(|it| simplified(when, it) != Err(false))
}

/// What is left of `condition` for `pattern`, or else its constant result.
fn simplified(condition: &Condition, pattern: Option<&str>) -> Result<Condition, bool> {
    let (list, decisive) = match condition {
        Condition::Host(hosts) => {
            let matches =
                |pattern| hosts.iter().any(|it| covers(&it.to_ascii_lowercase(), pattern));
            return Err(pattern.is_some_and(matches));
        }
        Condition::Not(inner) => {
            return simplified(inner, pattern).map(Condition::negated).map_err(|result| !result);
        }
        Condition::All(list) => (list, false),
        Condition::Any(list) => (list, true),
        other => return Ok(other.clone()),
    };
    let mut rest = Vec::new();
    for inner in list {
        match simplified(inner, pattern) {
            Ok(inner) => rest.push(inner),
            Err(result) if result == decisive => return Err(result),
            Err(_) => {}
        }
    }
    match rest.len() {
        0 | 1 => rest.pop().ok_or(!decisive),
        _ if decisive => Ok(Condition::Any(rest)),
        _ => Ok(Condition::All(rest)),
    }
}
