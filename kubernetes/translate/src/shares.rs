//! Divides a host's limits between the namespaces that have rules for it.

use std::collections::BTreeMap;

use ballast_model::limits::POLICY_REGEX_TOTAL_MAX_COST;
use ballast_model::spec::policy::syntax::Regex;
use serde_json::Value;

use crate::cluster::items;

/// The parts that must go for the sizes to fit `limit`, and at least `min_count` of them. Each comes with the namespace
/// and the name of its object, and with its size. The largest object of the namespace that uses the most goes first.
pub(crate) fn excess<'a, T>(
    parts: impl Iterator<Item = ([&'a str; 2], usize, T)>,
    limit: usize,
    min_count: usize,
) -> Vec<T> {
    let mut objects = BTreeMap::<_, (usize, Vec<T>)>::new();
    for (object, size, part) in parts {
        let object = objects.entry(object).or_default();
        object.0 += size;
        object.1.push(part);
    }
    let mut namespaces = BTreeMap::<_, (usize, Vec<_>)>::new();
    for ([namespace, _], object) in objects {
        let namespace = namespaces.entry(namespace).or_default();
        namespace.0 += object.0;
        namespace.1.push(object);
    }
    namespaces.values_mut().for_each(|it| it.1.sort_by_key(|it| (it.0, it.1.len())));
    let mut removed = Vec::new();
    while (removed.len() < min_count || namespaces.values().map(|it| it.0).sum::<usize>() > limit)
        && let Some((total, objects)) = namespaces.values_mut().max_by_key(|it| (it.0, it.1.len()))
        && let Some((size, parts)) = objects.pop()
    {
        *total -= size;
        removed.extend(parts);
    }
    removed
}

/// The size of the regular expressions in a route. One that Ballast refuses fits no host.
pub(crate) fn regex_cost(value: &Value) -> usize {
    let cost = |(name, value): (&String, &Value)| match value.as_str() {
        Some(text) if ["regex", "pattern", "extract"].contains(&name.as_str()) => {
            Regex::parse(text).map_or(POLICY_REGEX_TOTAL_MAX_COST + 1, |it| it.cost)
        }
        _ => regex_cost(value),
    };
    value.as_object().into_iter().flatten().map(cost).chain(items(value).map(regex_cost)).sum()
}
