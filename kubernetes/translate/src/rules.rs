//! The HTTP rules of Ingresses and routes, before they become the routes and protections of a site.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::cluster::items;
use crate::output::{local_name, stable_hash, unique_name};
use crate::{Context, Fault, Id, Kind};

/// The fields of a RouteFilter. The others could reach another team's pools, or files on the nodes.
const EXTENSION_FILTERS: [&str; 7] =
    ["api_key", "basic_auth", "cache", "challenge", "compression", "lua", "waf"];
const EXTENSION_FIELDS: [&str; 6] =
    ["body_max_bytes", "deny_regions", "persistence", "rate_limits", "require_jwt", "timeouts"];

/// A route with its protections.
#[derive(Clone)]
pub(crate) struct Rule<'a> {
    pub(crate) source: &'a Id,
    /// Which of the source's rules it comes from, and which variant of that it is.
    pub(crate) number: [usize; 2],
    pub(crate) conditions: Vec<Value>,
    /// Left out if Ballast refuses the rule, so that a broken deny rule fails closed.
    pub(crate) extra_condition: Option<Value>,
    /// Replaces `conditions` if Ballast refuses them, so that a restricted path does not fall through to an open one.
    pub(crate) broader_condition: Option<Value>,
    /// The fields of the route, except `name` and `when`.
    pub(crate) fields: Value,
    /// The fields of each protection, except `name` and `routes`.
    pub(crate) protections: Vec<Value>,
}

impl<'a> Rule<'a> {
    /// Moves the fields that restrict access into a protection.
    pub(crate) fn new(source: &'a Id, number: [usize; 2], mut fields: Value) -> Self {
        Self {
            source,
            number,
            conditions: Vec::new(),
            extra_condition: None,
            broader_condition: None,
            protections: take_protection(&mut fields).into_iter().collect(),
            fields,
        }
    }

    /// Whether no request gets past it.
    pub(crate) fn takes_all(&self) -> bool {
        self.conditions.is_empty()
            && self.extra_condition.is_none()
            && !self.fields["action"].is_null()
    }
}

/// Removes the fields that a site has in its protections.
pub(crate) fn take_protection(fields: &mut Value) -> Option<Value> {
    let mut protection = serde_json::Map::new();
    let mut take = |from: Option<&mut Value>, names: &[&str]| {
        if let Some(Value::Object(from)) = from {
            protection.extend(names.iter().filter_map(|it| from.remove_entry(*it)));
        }
    };
    take(fields.get_mut("filters"), &["api_key", "basic_auth", "challenge", "waf"]);
    take(Some(fields), &["deny_regions", "rate_limits", "require_jwt"]);
    (!protection.is_empty()).then(|| protection.into())
}

/// The source and the number of a rule that responds with 500 instead, and why.
pub(crate) type Broken<'a> = (&'a Id, usize, Fault);

impl Context<'_> {
    /// Copies the settings of a RouteFilter in the namespace of `from` into a rule.
    pub(crate) fn extend(&self, from: &Id, name: &str, fields: &mut Value) -> Result<(), Fault> {
        let id = Id::new(Kind::RouteFilter, &from.namespace, name);
        let filter = self
            .cluster
            .filters
            .get(&id)
            .ok_or_else(|| Fault("FilterNotFound", format!("{id} does not exist")))?;
        for (key, value) in &filter.spec {
            let place = match key.as_str() {
                "rate_limits" if value.is_array() => {
                    let limits = items(value).enumerate().map(|(index, it)| {
                        with_zone(it.clone(), index, from, (&id, &filter.metadata.uid))
                    });
                    fields[key] = items(&fields[key]).cloned().chain(limits).collect();
                    continue;
                }
                key if EXTENSION_FILTERS.contains(&key) => &mut fields["filters"][key],
                key if EXTENSION_FIELDS.contains(&key) => &mut fields[key],
                _ => {
                    return Err(Fault(
                        "UnsupportedValue",
                        format!("{id} has the unknown field {key}"),
                    ));
                }
            };
            if !std::mem::replace(place, value.clone()).is_null() {
                return Err(Fault(
                    "IncompatibleFilters",
                    format!("{id} sets {key}, which the rule already has"),
                ));
            }
        }
        Ok(())
    }
}

/// Gives all rules of `user` one counter. A named zone is shared by the users of `filter`, but not with other teams.
fn with_zone(mut limit: Value, index: usize, user: &Id, (filter, uid): (&Id, &str)) -> Value {
    let zone = limit["zone"].as_str().map_or_else(
        || local_name(user, &format!("{}_{index}", filter.name)),
        |zone| local_name(filter, zone),
    );
    if limit.is_object() {
        limit["zone"] = private_zone(&zone, uid).into();
        // The rules can be in several sites.
        limit["across_policies"] = true.into();
    }
    limit
}

/// A rate limit zone that others cannot name without reading the object with this `uid`.
pub(crate) fn private_zone(name: &str, uid: &str) -> String {
    unique_name(&format!("{name}_{:x}", stable_hash(uid)))
}

pub(crate) fn respond(status: u16) -> Value {
    json!({"action": {"respond": {"status": status}}})
}

/// Matches at least the paths that a regular expression does, even an unsupported one.
pub(crate) fn literal_prefix(regex: &str) -> Value {
    json!({"path": {"regex": format!("(?i)^{}", literal_start(regex))}})
}

/// The text that every match of a regular expression starts with.
pub(crate) fn literal_start(regex: &str) -> &str {
    let end = regex.find(|it: char| !it.is_ascii_alphanumeric() && !"/-_".contains(it));
    let (mut prefix, rest) = regex.split_at(end.unwrap_or(regex.len()));
    let mut depth = 0;
    let has_alternative = rest.chars().any(|it| {
        depth += i32::from(it == '(') - i32::from(it == ')');
        it == '|' && (depth <= 0 || rest.contains(['\\', '[']))
    });
    if has_alternative {
        prefix = "";
    } else if rest.starts_with(['?', '*', '{']) {
        prefix = &prefix[..prefix.len().saturating_sub(1)];
    }
    prefix
}

/// Whether a rule with these fields may keep some clients out.
pub(crate) fn may_restrict(fields: &Value) -> bool {
    let is_harmless = |name: &String| matches!(name.as_str(), "cache" | "compression" | "cors");
    let mut filters = fields["filters"].as_object().into_iter().flatten();
    filters.any(|(name, _)| !is_harmless(name))
        || ["deny_regions", "require_jwt"].iter().any(|it| !fields[it].is_null())
        || fields["action"]["respond"].is_object()
}

/// Keeps text from being read as a template.
pub(crate) fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

/// The action for pools with weights, in whole percentages of at least 1. Returns `None` if all weights are 0.
pub(crate) fn forward(pools: impl IntoIterator<Item = (String, u32)>) -> Option<Value> {
    let mut weights = BTreeMap::<String, u64>::new();
    for (pool, weight) in pools.into_iter().filter(|it| it.1 > 0) {
        *weights.entry(pool).or_default() += u64::from(weight);
    }
    if weights.len() < 2 {
        return weights.pop_first().map(|(pool, _)| json!({ "pool": pool }));
    }
    // Each further percent goes to the pool that is furthest below its share.
    let total: u64 = weights.values().sum();
    let mut shares: Vec<_> = weights.into_iter().map(|(pool, weight)| (pool, weight, 1)).collect();
    for _ in shares.len()..100 {
        shares
            .iter_mut()
            .max_by_key(|(_, weight, percent)| (100 * weight).saturating_sub(percent * total))?
            .2 += 1;
    }
    let pools: Value = shares
        .into_iter()
        .map(|(pool, _, percent)| json!({"pool": pool, "percent": percent}))
        .collect();
    Some(json!({"split": {"pools": pools}}))
}
