//! Takes an earlier change out of a document, and keeps the changes that were made after it.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

/// `current` without the change from `before` to `after`. Where a later change has set the same field, that value stays.
pub(crate) fn revert(before: &Value, after: &Value, current: &Value) -> Value {
    revert_field(Some(before), Some(after), Some(current)).unwrap_or_default()
}

fn revert_field(
    before: Option<&Value>,
    after: Option<&Value>,
    current: Option<&Value>,
) -> Option<Value> {
    if current == after {
        return before.cloned();
    }
    if before == after {
        return current.cloned();
    }
    // What the change has added goes, although someone has edited it since. It may be what makes the clients fail.
    if before.is_none() && [after, current].iter().all(|it| it.is_some_and(Value::is_object)) {
        return None;
    }
    let all = [before, after, current];
    // An empty list is usually omitted.
    if all.iter().flatten().all(|it| it.is_array()) {
        let lists = all.map(|it| it.and_then(Value::as_array).map_or(&[][..], Vec::as_slice));
        return revert_list(lists).map(Value::Array).or_else(|| current.cloned());
    }
    let [Some(Value::Object(before)), Some(Value::Object(after)), Some(Value::Object(current))] =
        all
    else {
        return current.cloned();
    };
    let names = current.keys().chain(before.keys().filter(|it| !current.contains_key(*it)));
    let fields = names.filter_map(|name| {
        Some((name.clone(), revert_field(before.get(name), after.get(name), current.get(name))?))
    });
    Some(Value::Object(fields.collect::<Map<_, _>>()))
}

/// Reverts entry by entry. None if two entries have the same key.
fn revert_list(lists: [&[Value]; 3]) -> Option<Vec<Value>> {
    let keys = lists.map(|list| list.iter().map(key).collect::<Vec<_>>());
    let positions = keys.each_ref().map(|it| it.iter().zip(0..).collect::<BTreeMap<_, usize>>());
    if positions.iter().zip(&keys).any(|(unique, all)| unique.len() < all.len()) {
        return None;
    }
    // The order of rules matters. The earlier order is restored, unless a later change has reordered the list too.
    let is_reordered = !keys[2].iter().filter_map(|it| positions[1].get(it)).is_sorted();
    let (leading, other) = if is_reordered { (2, 0) } else { (0, 2) };
    // An entry that only the other list has follows the entry that precedes it there.
    let (mut order, mut previous) = (Vec::new(), None);
    for key in &keys[other] {
        match positions[leading].get(key) {
            Some(position) => previous = Some(*position),
            None => order.push(((previous, 1), key)),
        }
    }
    order.extend(keys[leading].iter().zip(0..).map(|(key, position)| ((Some(position), 0), key)));
    order.sort_by_key(|it| it.0);
    let entries = order.into_iter().filter_map(|(_, key)| {
        let [before, after, current] =
            [0, 1, 2].map(|it| positions[it].get(key).map(|at| &lists[it][*at]));
        revert_field(before, after, current)
    });
    Some(entries.collect())
}

/// What identifies an entry across versions: its name, its address and port, or all of it.
fn key(entry: &Value) -> String {
    match (entry.get("name"), entry.get("address")) {
        (Some(name), _) => name.to_string(),
        (None, Some(address)) => format!("{address}:{}", entry["port"]),
        (None, None) => entry.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn later_changes_stay_and_removed_entries_return_to_their_place() {
        let rule = |name: &str, weight: u32| json!({ "name": name, "weight": weight });
        let before = json!({ "a": 1, "b": 1, "rules": [rule("deny", 1), rule("all", 1)] });
        let after =
            json!({ "a": 2, "b": 2, "rules": [rule("all", 2), rule("bad", 1)], "cidrs": ["x"] });
        let rules = [rule("all", 2), rule("later", 1), rule("bad", 1)];
        let current = json!({ "a": 2, "b": 3, "c": 3, "rules": rules, "cidrs": ["x", "y"] });
        let rules = [rule("deny", 1), rule("all", 1), rule("later", 1)];
        let expected = json!({ "a": 1, "b": 3, "c": 3, "rules": rules, "cidrs": ["y"] });
        assert_eq!(revert(&before, &after, &current), expected);
    }

    #[test]
    fn an_added_entry_is_removed_although_it_was_edited() {
        let [after, current] = ["", "edited"].map(|it| json!([{ "name": "bad", "note": it }]));
        assert_eq!(revert(&json!([]), &after, &current), json!([]));
    }

    #[test]
    fn a_later_order_stays() {
        let [before, after, current] = [json!([1, 2, 3]), json!([2, 3]), json!([3, 2])];
        assert_eq!(revert(&before, &after, &current), json!([1, 3, 2]));
        assert_eq!(revert(&json!([1, 2]), &json!([2, 1]), &json!([2, 1, 3])), json!([1, 3, 2]));
    }
}
