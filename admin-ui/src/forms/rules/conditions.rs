//! Keeps what was typed when the user selects another type of condition.

use serde_json::{Value, json};

const PATH_COMPARISONS: [&str; 4] = ["exact", "prefix", "prefix_ignore_case", "regex"];

/// The same content as a `word` condition: a path with another comparison, a list with another operator, or the only
/// condition inside a `not`, `all` or `any`.
pub(crate) fn converted(before: &Value, word: &str) -> Option<Value> {
    let (kind, content) = before.as_object()?.iter().next()?;
    let is_among = |words: &[&str]| words.contains(&kind.as_str()) && words.contains(&word);
    if (is_among(&PATH_COMPARISONS) && content.is_string()) || is_among(&["all", "any"]) {
        return Some(json!({ word: content }));
    }
    let inner = match (kind.as_str(), content.as_array().map(Vec::as_slice)) {
        ("not", _) => content,
        ("all" | "any", Some([only])) => only,
        _ => return None,
    };
    inner.get(word).map(|_| inner.clone())
}

/// A condition inside a `not`, `all` or `any`, or a pool as the larger share of a `split`. `None` for other words.
pub(crate) fn wrapped(before: &Value, word: &str) -> Option<Value> {
    match word {
        _ if !before.is_object() => None,
        "not" => Some(json!({ "not": before })),
        "all" | "any" => Some(json!({ word: [before] })),
        "split" => {
            let pools = json!([{ "pool": before.get("pool")?, "percent": 90 }, { "percent": 10 }]);
            Some(json!({ "split": { "pools": pools } }))
        }
        _ => None,
    }
}
