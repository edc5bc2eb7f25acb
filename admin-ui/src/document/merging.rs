//! The three-way merge of the local changes (`mine`) and the remote changes (`theirs`) since `base`.
//!
//! Invariant: a rule, route or protection is merged as a whole, and never combines the fields of two versions.

use std::collections::BTreeMap;

use ballast_model::Kind;
use serde_json::{Map, Value};

use super::{escaped, write};
use crate::forms::rules::RULES;
use crate::forms::rules::merge::{Choices, Merge};
use crate::site::edits::{PROTECTIONS, ROUTES, entries};

/// The conflicts that the user has resolved, by the pointer of their list.
pub(crate) type ListChoices = BTreeMap<&'static str, Choices>;

/// The local changes on top of a newer version.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rebased {
    pub(crate) document: Value,
    /// The pointers of the fields outside the lists of rules that both sides changed. They keep the local value.
    pub(crate) both: Vec<String>,
    /// The pointer and the merge of each list of rules.
    pub(crate) lists: Vec<(&'static str, Merge)>,
    /// Whether every conflict has a choice. Until then, `document` is provisional.
    pub(crate) is_resolved: bool,
}

/// The pointers of a kind's lists of rules.
pub(crate) fn rule_lists(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Policy => &[RULES],
        Kind::Site => &[ROUTES, PROTECTIONS],
        _ => &[],
    }
}

impl Rebased {
    pub(crate) fn new(
        kind: Kind,
        [base, mine, theirs]: [&Value; 3],
        choices: &ListChoices,
    ) -> Self {
        let rest = [base, mine, theirs].map(|document| {
            let mut document = document.clone();
            rule_lists(kind).iter().for_each(|list| write(&mut document, list, None));
            document
        });
        let (document, both) = merged(&rest[0], &rest[1], &rest[2]);
        let mut rebased = Self { document, both, lists: Vec::new(), is_resolved: true };
        for list in rule_lists(kind) {
            let choices = choices.get(list).cloned().unwrap_or_default();
            let merge = Merge::new(
                entries(base, list),
                entries(mine, list),
                entries(theirs, list),
                &choices,
            );
            if !merge.rules.is_empty() || theirs.pointer(list).is_some() {
                write(&mut rebased.document, list, Some(merge.rules.clone().into()));
            }
            rebased.is_resolved &= merge.is_resolved(&choices);
            rebased.lists.push((list, merge));
        }
        rebased
    }

    /// The new pointer of the list entry that `mine` has at `pointer`. `None` if the entry is gone.
    pub(crate) fn follow(&self, mine: &Value, pointer: &str) -> Option<String> {
        let (list, at) = pointer.rsplit_once('/')?;
        let position = match self.lists.iter().find(|it| it.0 == list) {
            Some((_, merge)) => (*merge.positions.get(at.parse::<usize>().ok()?)?)?,
            None => {
                let own = identity(mine.pointer(pointer)?);
                entries(&self.document, list).iter().rposition(|it| identity(it) == own)?
            }
        };
        Some(format!("{list}/{position}"))
    }
}

/// Merges field by field. Also returns the pointers of the fields that both changed, which keep the local value.
pub(super) fn merged(base: &Value, mine: &Value, theirs: &Value) -> (Value, Vec<String>) {
    let mut both = Vec::new();
    let merged = merge(Some(base), Some(mine), Some(theirs), &mut String::new(), &mut both);
    (merged.unwrap_or_default(), both)
}

fn merge(
    base: Option<&Value>,
    mine: Option<&Value>,
    theirs: Option<&Value>,
    at: &mut String,
    both: &mut Vec<String>,
) -> Option<Value> {
    if mine == base || mine == theirs {
        return theirs.cloned();
    }
    if theirs == base {
        return mine.cloned();
    }
    match (mine, theirs) {
        (Some(Value::Object(mine)), Some(Value::Object(theirs))) => {
            let names = theirs.keys().chain(mine.keys().filter(|name| !theirs.contains_key(*name)));
            let mut fields = Map::new();
            for name in names {
                let length = at.len();
                at.push('/');
                at.push_str(&escaped(name));
                let before = base.and_then(|base| base.get(name));
                let value = merge(before, mine.get(name), theirs.get(name), at, both);
                fields.extend(value.map(|value| (name.clone(), value)));
                at.truncate(length);
            }
            Some(Value::Object(fields))
        }
        (Some(Value::Array(mine)), Some(Value::Array(theirs))) => {
            let base = base.and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
            match merge_lists(base, mine, theirs, at, both) {
                Some(list) => Some(Value::Array(list)),
                None => {
                    both.push(at.clone());
                    Some(Value::Array(mine.clone()))
                }
            }
        }
        _ => {
            both.push(at.clone());
            mine.cloned()
        }
    }
}

/// Merges lists entry by entry, in the order of `theirs`. Returns `None` unless every entry can be identified by its
/// name or address.
fn merge_lists(
    base: &[Value],
    mine: &[Value],
    theirs: &[Value],
    at: &mut String,
    both: &mut Vec<String>,
) -> Option<Vec<Value>> {
    if !base.iter().chain(mine).chain(theirs).all(|entry| identity(entry).is_some()) {
        return None;
    }
    let find = |list: &[Value], entry: &Value| {
        list.iter().find(|it| identity(it) == identity(entry)).cloned()
    };
    let new = mine.iter().filter(|entry| find(theirs, entry).is_none());
    let mut merged = Vec::new();
    for entry in theirs.iter().chain(new) {
        let length = at.len();
        at.push_str(&format!("/{}", merged.len()));
        let (before, mine, theirs) = (find(base, entry), find(mine, entry), find(theirs, entry));
        match (&before, &mine, &theirs) {
            // Two new entries with one name are still two entries. Validation asks for another name.
            (None, Some(own), Some(other)) if own != other => {
                merged.extend([other, own].map(Value::clone));
            }
            _ => merged.extend(merge(before.as_ref(), mine.as_ref(), theirs.as_ref(), at, both)),
        }
        at.truncate(length);
    }
    Some(merged)
}

/// The key that identifies a list entry across versions.
fn identity(entry: &Value) -> Option<(&Value, Option<&Value>)> {
    let socket = || entry.get("path").filter(|path| path.is_string());
    match (entry.get("name"), entry.get("address").or_else(|| entry.get("host")).or_else(socket)) {
        (Some(name), _) => Some((name, None)),
        (None, Some(address)) => Some((address, entry.get("port"))),
        (None, None) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn site(protections: &[&Value]) -> Value {
        json!({ "spec": { "protections": protections } })
    }

    #[test]
    fn two_new_protections_with_one_name_stay_two() {
        let deny =
            json!({ "name": "protection", "when": { "path": { "exact": "/.env" } }, "deny": true });
        let limit = json!({ "name": "protection", "when": { "path": { "exact": "/login" } }, "rate_limits": [] });
        let mine = site(&[&limit]);
        let rebased =
            Rebased::new(Kind::Site, [&site(&[]), &mine, &site(&[&deny])], &ListChoices::new());
        let own = rebased
            .document
            .pointer(&rebased.follow(&mine, "/spec/protections/0").unwrap())
            .unwrap();
        assert_eq!((&own["when"], &own["deny"]), (&limit["when"], &Value::Null));
        assert_ne!(own["name"], deny["name"]);
        assert_eq!(rebased.document["spec"]["protections"][0], deny);
    }

    #[test]
    fn an_edited_entry_is_followed_when_others_are_removed() {
        let [a, b, c] =
            ["a", "b", "c"].map(|name| json!({ "name": name, "allow_sources": [name] }));
        let edited = json!({ "name": "b", "allow_sources": ["new"] });
        let (base, mine, choices) =
            (site(&[&a, &b, &c]), site(&[&a, &edited, &c]), ListChoices::new());
        let rebased = Rebased::new(Kind::Site, [&base, &mine, &site(&[&b, &c])], &choices);
        assert_eq!(rebased.follow(&mine, "/spec/protections/1").unwrap(), "/spec/protections/0");
        assert!(!Rebased::new(Kind::Site, [&base, &mine, &site(&[&a, &c])], &choices).is_resolved);

        let pool = |members: &[&Value]| json!({ "spec": { "members": members } });
        let (base, mine) = (pool(&[&a, &b]), pool(&[&a, &edited, &c]));
        let other = json!({ "name": "c", "weight": 2 });
        let rebased = Rebased::new(Kind::Pool, [&base, &mine, &pool(&[&b, &other])], &choices);
        assert_eq!(rebased.document, pool(&[&edited, &other, &c]));
        assert_eq!(rebased.follow(&mine, "/spec/members/2").unwrap(), "/spec/members/2");
        assert_eq!(rebased.follow(&mine, "/spec/members/0"), None);
    }
}
