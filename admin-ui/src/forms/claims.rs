//! Required JWT claims as rows of name, comparison and value.
//!
//! Invariant: rows that are not valid yet are stored in the document as a string, which blocks saving and loses nothing.

use serde_json::{Map, Value, json};

/// Name, comparison (`equals` or `contains`) and value, as typed.
pub(crate) type Claim = [String; 3];

/// The rows for the `claims` of a rule.
pub(crate) fn rows(claims: Option<&Value>) -> Vec<Claim> {
    if let Some(Value::String(unfinished)) = claims {
        return serde_json::from_str(unfinished).unwrap_or_default();
    }
    let row = |(name, test): (&String, &Value)| {
        let (comparison, value) = test.as_object()?.iter().next()?;
        let typed = match value {
            Value::String(text) if !text.is_empty() && parse(text) == *value => text.clone(),
            other => other.to_string(),
        };
        Some([name.clone(), comparison.clone(), typed])
    };
    claims.and_then(Value::as_object).into_iter().flatten().filter_map(row).collect()
}

/// The `claims` for these rows. Blank rows are ignored.
pub(crate) fn value(rows: &[Claim]) -> Option<Value> {
    let mut claims = Map::new();
    for [name, comparison, typed] in rows {
        let (name, typed) = (name.trim(), typed.trim());
        if name.is_empty() && typed.is_empty() {
            continue;
        }
        if name.is_empty() || typed.is_empty() || claims.contains_key(name) {
            return Some(Value::from(json!(rows).to_string()));
        }
        claims.insert(name.to_owned(), json!({ comparison.as_str(): parse(typed) }));
    }
    (!claims.is_empty()).then_some(Value::Object(claims))
}

/// Booleans, integers and quoted strings are read as JSON; anything else is a string.
fn parse(typed: &str) -> Value {
    let parsed = serde_json::from_str::<Value>(typed).ok();
    let parsed = parsed.filter(|it| it.is_boolean() || it.is_i64() || it.is_string());
    parsed.unwrap_or_else(|| Value::from(typed.trim()))
}

#[cfg(test)]
mod tests;
