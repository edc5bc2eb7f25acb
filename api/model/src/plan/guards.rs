//! Changes that take requests away from a rule or route that refuses or authenticates them.

use std::collections::{HashMap, HashSet};

use super::{Warning, rules};
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::config::Config;
use crate::message;
use crate::spec::policy::{Action, Condition, PathMatch, PolicyRule, PolicySpec};

/// Longer lists are not compared, because the work grows with the square of their length.
const RULE_MAX_COUNT: usize = 1_000;
const WARNING_MAX_COUNT: usize = 10;

/// Warnings about the policies that are `is_edited`.
pub(super) fn of_policies(
    before: &Config,
    config: &Config,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let edited = config.policies.iter().filter(|it| is_edited(Kind::Policy, &it.name));
    let warnings = edited.flat_map(|policy| {
        let old = before.policies.get(&policy.name).map_or(&[][..], |it| &it.spec.rules);
        let all = lost(old, &policy.spec.rules, true).into_iter();
        all.map(|message| Warning::about("guard_lost", Kind::Policy, &policy.name, message))
    });
    warnings.collect()
}

/// A message for each guard of `old` that requests can avoid in `new`. If `has_pool`, those that no rule takes are served.
pub(super) fn lost(old: &[PolicyRule], new: &[PolicyRule], has_pool: bool) -> Vec<Message> {
    if old.len().max(new.len()) > RULE_MAX_COUNT {
        return Vec::new();
    }
    let (before, now) = (by_name(old), by_name(new));
    let forwarding: Vec<_> = new.iter().enumerate().filter(|it| forwards(it.1)).collect();
    // These take the same requests as before, or fewer.
    let settled: HashSet<_> = (forwarding.iter().map(|it| it.1))
        .filter(|rule| {
            let was = before.get(&rule.name[..]).map(|it| it.1);
            was.is_some_and(|it| forwards(it) && includes(it.when.as_ref(), rule.when.as_ref()))
        })
        .map(|it| &it.name)
        .collect();
    let loss = |(position, guard): (usize, &PolicyRule)| {
        let is_same =
            |it: &PolicyRule| is_guard(it) && includes(it.when.as_ref(), guard.when.as_ref());
        let kept = now.get(&guard.name[..]).filter(|it| is_same(it.1)).map(|it| it.0);
        let kept = kept.or_else(|| new.iter().position(|it| is_guard(it) && it.when == guard.when));
        let mut takers = forwarding.iter().filter(|(_, it)| {
            let was_ahead = settled.contains(&it.name) && before[&it.name[..]].0 < position;
            !was_ahead && !is_guard(it) && may_overlap(it.when.as_ref(), guard.when.as_ref())
        });
        match kept {
            Some(at) => Some(message!(
                "plan.guard_overtaken",
                "{rule} can now take requests that {guard} refuses or checks; unless that is intended, move it below {guard}",
                rule = &takers.next().filter(|it| it.0 < at)?.1.name,
                guard = &new[at].name
            )),
            None => (has_pool || takers.next().is_some()).then(|| {
                message!(
                    "plan.guard_removed",
                    "requests that {guard} used to refuse or check can now be served without that check",
                    guard = &guard.name
                )
            }),
        }
    };
    old.iter()
        .enumerate()
        .filter(|it| is_guard(it.1))
        .filter_map(loss)
        .take(WARNING_MAX_COUNT)
        .collect()
}

fn by_name(rules: &[PolicyRule]) -> HashMap<&str, (usize, &PolicyRule)> {
    rules.iter().enumerate().map(|(at, it)| (&it.name[..], (at, it))).collect()
}

/// A response without a condition only says what becomes of the remaining requests, so it is no guard.
pub(super) fn is_guard(rule: &PolicyRule) -> bool {
    refuses(&rule.action) && rule.when.is_some()
        || rule.filters.authenticates()
        || rule.require_jwt.is_some()
        || !rule.allow_sources.is_empty()
}

pub(super) fn refuses(action: &Action) -> bool {
    *action == Action::Close
        || matches!(action, Action::Respond(it) if matches!(it.status, 401 | 403..=405))
}

fn forwards(rule: &PolicyRule) -> bool {
    matches!(rule.action, Action::Pool(_) | Action::Split(_) | Action::Stop)
}

/// Whether `one` is known to match every request that `other` does.
pub(super) fn includes(one: Option<&Condition>, other: Option<&Condition>) -> bool {
    let rule = |when: Option<&Condition>| PolicyRule {
        action: Action::Stop,
        ..PolicyRule::new("", when.cloned())
    };
    one == other
        || !rules::unreachable_in_policy("", &PolicySpec::new(vec![rule(one), rule(other)]))
            .is_empty()
}

/// Whether a request may match both. Only paths and exact hosts are compared.
pub(super) fn may_overlap(one: Option<&Condition>, other: Option<&Condition>) -> bool {
    let mut pairs = path_start(one).bytes().zip(path_start(other).bytes());
    let both = hosts(one).zip(hosts(other));
    pairs.all(|(a, b)| a.eq_ignore_ascii_case(&b))
        && both.is_none_or(|(one, other)| one.iter().any(|it| other.contains(it)))
}

/// The only hosts that can match a condition.
pub(super) fn hosts(condition: Option<&Condition>) -> Option<&[String]> {
    match condition? {
        Condition::Host(all) => all.iter().all(|it| !it.contains('*')).then_some(all),
        Condition::All(all) => all.iter().find_map(|it| hosts(Some(it))),
        _ => None,
    }
}

/// What all paths that match a condition start with, ignoring case.
pub(super) fn path_start(condition: Option<&Condition>) -> &str {
    match condition {
        Some(Condition::Path(PathMatch::Regex(pattern))) if !pattern.contains('|') => {
            let rest = pattern.trim_start_matches("(?i)").strip_prefix('^').unwrap_or_default();
            let end = rest
                .find(|it: char| !it.is_ascii_alphanumeric() && !"/-_".contains(it))
                .unwrap_or(rest.len());
            // A repetition can leave the last character out.
            &rest[..end.saturating_sub(usize::from(rest[end..].starts_with(['?', '*', '{'])))]
        }
        Some(Condition::Path(
            PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::PrefixIgnoreCase(path),
        )) => path.trim_end_matches('/'),
        Some(Condition::All(all)) => {
            all.iter().map(|it| path_start(Some(it))).max_by_key(|it| it.len()).unwrap_or_default()
        }
        _ => "",
    }
}
