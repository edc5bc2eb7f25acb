//! Operations on the rules of a policy while it is being edited.
//!
//! Rules are JSON as it was typed, so any of them may be incomplete.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::plan::unreachable_in_policy;
use ballast_model::spec::policy::PolicySpec;
use ballast_model::spec::policy::reach::{Analysis, Outline};
use ballast_model::{Condition, Diagnostic, Plan};
use serde_json::{Value, json};

use crate::i18n::tr;

pub(crate) mod changes;
pub(crate) mod conditions;
pub(crate) mod history;
pub(crate) mod hits;
pub(crate) mod merge;
pub(crate) mod shadows;
mod summary;

#[cfg(any(test, feature = "app"))]
pub(crate) use summary::{Span, action, condition};
#[cfg(feature = "app")]
pub(crate) use summary::{checks, filters};

/// JSON pointer to the rules of a policy.
pub(crate) const RULES: &str = "/spec/rules";
/// How much of a rule's name its copy keeps, to leave room for the suffix.
const STEM_MAX_CHARS: usize = 48;

/// A starting point for a new rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preset {
    Forward,
    Split,
    Redirect,
    Respond,
    RateLimit,
    Jwt,
    Password,
    Cache,
    Headers,
}

impl Preset {
    pub(crate) const ALL: [Self; 9] = [
        Self::Forward,
        Self::Split,
        Self::Redirect,
        Self::Respond,
        Self::RateLimit,
        Self::Jwt,
        Self::Password,
        Self::Cache,
        Self::Headers,
    ];

    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Forward => tr!("Forward"),
            Self::Split => tr!("Split traffic"),
            Self::Redirect => tr!("Redirect"),
            Self::Respond => tr!("Direct response"),
            Self::RateLimit => tr!("Rate limit"),
            Self::Jwt => tr!("Require JWT"),
            Self::Password => tr!("Require a password"),
            Self::Cache => tr!("Caching"),
            Self::Headers => tr!("Modify headers"),
        }
    }

    /// A new rule whose name is not among `rules`. Its path is empty, so it can't be saved as a catch-all by accident.
    pub(crate) fn rule(self, rules: &[Value]) -> Value {
        let shares = json!([{ "percent": 90 }, { "percent": 10 }]);
        let (stem, field, value) = match self {
            Self::Forward => ("forward", "action", json!({ "pool": "" })),
            Self::Split => ("split", "action", json!({ "split": { "pools": shares } })),
            Self::Redirect => {
                ("redirect", "action", json!({ "redirect": { "path": { "set": "" } } }))
            }
            Self::Respond => ("respond", "action", json!({ "respond": {} })),
            Self::RateLimit => ("rate-limit", "rate_limits", json!([{ "key": ["address"] }])),
            Self::Jwt => ("jwt", "require_jwt", json!({})),
            Self::Password => ("password", "filters", json!({ "basic_auth": {} })),
            Self::Cache => ("cache", "filters", json!({ "cache": {} })),
            Self::Headers => ("headers", "request_headers", json!({})),
        };
        let when = json!({ "path": { "prefix": "" } });
        json!({ "name": unused_name(rules, stem), "when": when, field: value })
    }
}

/// The rules of a policy document.
pub(crate) fn of(document: &Value) -> &[Value] {
    entries(&document["spec"]["rules"])
}

/// The position of the rule that a JSON pointer leads into.
pub(crate) fn position(pointer: &str) -> Option<usize> {
    pointer.strip_prefix(RULES)?.split('/').nth(1)?.parse().ok()
}

/// Inserts a copy of a rule below it.
pub(crate) fn duplicate(rules: &mut Vec<Value>, at: usize) {
    let Some(mut copy) = rules.get(at).filter(|rule| rule.is_object()).cloned() else { return };
    let stem: String = name(&copy).chars().take(STEM_MAX_CHARS).collect();
    copy["name"] = Value::from(unused_name(&*rules, &format!("{stem}-copy")));
    rules.insert(at + 1, copy);
}

/// Moves a rule so that it ends up at position `to`.
pub(crate) fn reorder(rules: &mut Vec<Value>, from: usize, to: usize) {
    if from.max(to) < rules.len() {
        let rule = rules.remove(from);
        rules.insert(to, rule);
    }
}

/// Extends a condition with a blank one that must also match.
pub(crate) fn and_another(when: &Value) -> Value {
    let mut all = match when.get("all") {
        Some(all) => entries(all).to_vec(),
        None if when.is_null() => Vec::new(),
        None => vec![when.clone()],
    };
    let has_host = all.iter().any(|it| it.get("host").is_some());
    all.push(if has_host { json!({ "path": { "prefix": "" } }) } else { json!({ "host": [] }) });
    json!({ "all": all })
}

/// Maps the position of each unreachable rule to that of the earlier rule that takes all its requests.
pub(crate) fn unreachable(rules: &[Value]) -> BTreeMap<usize, usize> {
    let parsed: Vec<_> = rules.iter().map(Parsed::new).collect();
    Analysis::default().unreachable(&parsed.iter().map(Parsed::outline).collect::<Vec<_>>())
}

/// What the reachability analysis needs of a rule.
#[derive(Debug)]
struct Parsed {
    when: Option<Condition>,
    is_final: bool,
    is_guard: bool,
}

impl Parsed {
    fn new(rule: &Value) -> Self {
        let when = Some(&rule["when"]).filter(|when| !has_blank(when));
        match when.and_then(|when| ballast_model::json::from_value(when).ok()) {
            Some(when) => {
                let guards = ["require_jwt", "rate_limits", "allow_sources", "deny_regions"];
                let is_guard = guards.iter().any(|it| is_set(&rule[it])) || authenticates(rule);
                Self { when, is_final: is_final(rule), is_guard }
            }
            // An incomplete condition shadows nothing.
            None => Self { when: None, is_final: false, is_guard: false },
        }
    }

    fn outline(&self) -> Outline<'_> {
        Outline::new(self.when.as_ref(), self.is_final, self.is_guard)
    }
}

/// Maps the name of each guard that another rule of the policy bypasses to that rule's name.
pub(crate) fn bypassed(rules: &[Value]) -> BTreeMap<String, String> {
    let is_guard = |rule: &Value| {
        [
            &rule["require_jwt"],
            &rule["allow_sources"],
            &rule["deny_regions"],
            &rule["action"]["respond"],
        ]
        .into_iter()
        .any(is_set)
            || authenticates(rule)
    };
    if !rules.iter().any(is_guard) {
        return BTreeMap::new();
    }
    let complete = rules.iter().filter(|rule| !has_blank(&rule["when"]));
    let rules = complete.filter_map(|rule| ballast_model::json::from_value(rule).ok()).collect();
    let mut plan = Plan::default();
    plan.warn(unreachable_in_policy("", &PolicySpec { rules, ..PolicySpec::default() }));
    let pair = |warning: &Diagnostic| {
        let rule =
            |key: &str| Some(warning.parameters.get(key)?.as_str()?.split_once('/')?.1.to_owned());
        rule("rule").zip(rule("bypassed_by"))
    };
    plan.take_warnings().iter().filter_map(pair).collect()
}

/// Where the rule at `index` ends up when another rule, or this one, moves from `from` to `to`.
pub(crate) fn after_move(index: usize, from: usize, to: usize) -> usize {
    if index == from {
        return to;
    }
    let index = index - usize::from(index > from);
    index + usize::from(index >= to)
}

/// The name of a rule; empty if it has none yet.
pub(crate) fn name(rule: &Value) -> &str {
    rule["name"].as_str().unwrap_or_default()
}

/// Whether a rule's action ends the evaluation.
pub(crate) fn is_final(rule: &Value) -> bool {
    rule["action"].is_object() || rule["action"] == "close" || rule["action"] == "stop"
}

/// Whether a rule has an authentication filter.
pub(crate) fn authenticates(rule: &Value) -> bool {
    ["basic_auth", "api_key", "forward_auth"].iter().any(|name| is_set(&rule["filters"][name]))
}

/// Whether a setting of a rule has a value.
pub(crate) fn is_set(value: &Value) -> bool {
    !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty())
}

fn has_blank(value: &Value) -> bool {
    match value {
        Value::Array(list) => list.is_empty() || list.iter().any(has_blank),
        Value::Object(fields) => fields.values().any(has_blank),
        other => other == "",
    }
}

fn unused_name<'a>(rules: impl IntoIterator<Item = &'a Value>, stem: &str) -> String {
    let taken: BTreeSet<&str> = rules.into_iter().map(name).collect();
    let numbered = (2..=taken.len() + 1).map(|number| format!("{stem}-{number}"));
    let mut candidates = std::iter::once(stem.to_owned()).chain(numbered);
    candidates.find(|it| !taken.contains(it.as_str())).unwrap_or_default()
}

fn entries(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

#[cfg(test)]
mod tests;
