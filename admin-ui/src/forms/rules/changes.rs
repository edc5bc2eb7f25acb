//! Compares two versions of a rule list. Rules have no ID, so they are matched by name, and then by content.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::name;
use crate::facts::listed;
use crate::i18n::tr;

/// What happened to a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Added,
    Changed,
    Moved,
}

/// The differences between two rule lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// By position in the newer list.
    pub(crate) marks: BTreeMap<usize, Vec<Change>>,
    /// The names of the deleted rules.
    pub(crate) deleted: Vec<String>,
}

impl Change {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Added => tr!("Added"),
            Self::Changed => tr!("Changed"),
            Self::Moved => tr!("Moved"),
        }
    }
}

impl Changes {
    pub(crate) fn new(before: &[Value], after: &[Value]) -> Self {
        if before == after {
            return Self::default();
        }
        let origins = origins(before, after);
        let kept: Vec<usize> = origins.iter().flatten().copied().collect();
        let unmoved = longest_ascending(&kept);
        let mut marks = BTreeMap::<usize, Vec<Change>>::new();
        for (at, origin) in origins.into_iter().enumerate() {
            let mut mark = |change| marks.entry(at).or_default().push(change);
            let Some(origin) = origin else {
                mark(Change::Added);
                continue;
            };
            if before[origin] != after[at] {
                mark(Change::Changed);
            }
            if !unmoved.contains(&origin) {
                mark(Change::Moved);
            }
        }
        let kept: BTreeSet<usize> = kept.into_iter().collect();
        let deleted = (0..before.len()).filter(|at| !kept.contains(at));
        Self { marks, deleted: deleted.map(|at| name(&before[at]).to_owned()).collect() }
    }

    /// One line for each type of change, such as "Moved: a, b". `after` is the newer list.
    pub(crate) fn lines(&self, after: &[Value]) -> Vec<String> {
        let named = |change: Change| {
            let marked = self.marks.iter().filter(|(_, marks)| marks.contains(&change));
            (change.label(), marked.map(|(at, _)| name(&after[*at]).to_owned()).collect())
        };
        let groups: [(&str, Vec<String>); 4] = [
            named(Change::Added),
            named(Change::Changed),
            named(Change::Moved),
            (tr!("Deleted"), self.deleted.clone()),
        ];
        let line = |(label, names): (&str, Vec<String>)| {
            format!("{label}{}{}", tr!(": "), listed(names.into_iter()))
        };
        groups.into_iter().filter(|(_, names)| !names.is_empty()).map(line).collect()
    }
}

/// For each rule of `after`, its position in `before`. A renamed rule is recognized by its other fields, or by its condition.
pub(crate) fn origins(before: &[Value], after: &[Value]) -> Vec<Option<usize>> {
    let keys: [fn(&Value) -> Option<String>; 3] = [
        |rule| Some(name(rule).to_owned()),
        |rule| Some(unnamed(rule).to_string()),
        |rule| rule.get("when").map(Value::to_string),
    ];
    let mut origins = vec![None; after.len()];
    let mut is_matched = vec![false; before.len()];
    for key in keys {
        let mut candidates = BTreeMap::<String, Vec<usize>>::new();
        for at in (0..before.len()).rev().filter(|at| !is_matched[*at]) {
            if let Some(key) = key(&before[at]) {
                candidates.entry(key).or_default().push(at);
            }
        }
        for (origin, rule) in origins.iter_mut().zip(after).filter(|(it, _)| it.is_none()) {
            *origin = key(rule).and_then(|key| candidates.get_mut(&key)?.pop());
            if let Some(at) = *origin {
                is_matched[at] = true;
            }
        }
    }
    origins
}

/// A rule without its name.
pub(super) fn unnamed(rule: &Value) -> Value {
    let mut rule = rule.clone();
    if let Some(fields) = rule.as_object_mut() {
        fields.remove("name");
    }
    rule
}

/// A longest increasing subsequence, by patience sorting.
fn longest_ascending(values: &[usize]) -> BTreeSet<usize> {
    let mut tails = Vec::<usize>::new();
    let mut previous = Vec::with_capacity(values.len());
    for (at, value) in values.iter().enumerate() {
        let length = tails.partition_point(|tail| values[*tail] < *value);
        previous.push(length.checked_sub(1).map(|shorter| tails[shorter]));
        match tails.get_mut(length) {
            Some(tail) => *tail = at,
            None => tails.push(at),
        }
    }
    std::iter::successors(tails.last().copied(), |at| previous[*at]).map(|at| values[at]).collect()
}
