//! Shortens resource documents by omitting fields that have their default value.
//!
//! Invariant: the result is equivalent to the input. A default is discovered by parsing the document without the field,
//! so no list of defaults is needed. The result is parsed again, and the full document is returned if they differ.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::base::kind::Kind;
use crate::config::AnyDraft;

/// Fields that matter even when they have their default value: a member without a state keeps its current one.
const ALWAYS_KEPT: [&str; 2] = ["admin_state", "drain_until_ms"];

/// A cache of the field defaults discovered so far.
#[derive(Clone, Debug, Default)]
pub struct Defaults {
    /// Keyed by kind and path, without list indexes. `None` if the field is required or has no default.
    known: BTreeMap<String, Option<Value>>,
}

/// One segment of the path to a field.
enum Step {
    Field(String),
    Item(usize),
}

/// The full document that is being shortened.
#[derive(Clone, Copy)]
struct FullDocument<'a> {
    kind: Kind,
    document: &'a Value,
}

impl Defaults {
    /// Returns `document`, a resource of `kind`, without the `spec` fields that have their default value.
    pub fn leave_out(&mut self, kind: Kind, document: &Value) -> Value {
        let Some(meant) = normalize(kind, document.clone()) else { return document.clone() };
        let whole = FullDocument { kind, document };
        let shorter = self.shortened(whole);
        if normalize(kind, shorter.clone()).as_ref() == Some(&meant) {
            return shorter;
        }
        // Some defaults depend on other fields, so discover them again from this document.
        let shorter = Self::default().shortened(whole);
        match normalize(kind, shorter.clone()).as_ref() == Some(&meant) {
            true => shorter,
            false => document.clone(),
        }
    }

    fn shortened(&mut self, whole: FullDocument<'_>) -> Value {
        let mut shorter = whole.document.clone();
        if let Some(spec) = shorter.get_mut("spec") {
            let mut path = vec![Step::Field("spec".to_owned())];
            self.shorten(whole, spec, &mut path, whole.kind.field());
        }
        shorter
    }

    /// Removes fields that have their default from `value`, which is located at `path`.
    fn shorten(
        &mut self,
        whole: FullDocument<'_>,
        value: &mut Value,
        path: &mut Vec<Step>,
        place: &str,
    ) {
        match value {
            Value::Object(fields) => {
                // Fields with the same name can have different defaults in different variants.
                let variant = fields.get("type").and_then(Value::as_str).unwrap_or_default();
                let place = format!("{place}({variant})");
                let names: Vec<String> = fields.keys().cloned().collect();
                for name in names.into_iter().filter(|it| !ALWAYS_KEPT.contains(&it.as_str())) {
                    let place = format!("{place}/{name}");
                    path.push(Step::Field(name.clone()));
                    let default = self.default_of(whole, path, &place);
                    if default.is_some() && default == fields.get(&name) {
                        fields.remove(&name);
                    } else if let Some(inner) = fields.get_mut(&name) {
                        self.shorten(whole, inner, path, &place);
                    }
                    path.pop();
                }
            }
            Value::Array(list) => {
                let place = format!("{place}/*");
                for (i, item) in list.iter_mut().enumerate().filter(|(_, item)| item.is_object()) {
                    path.push(Step::Item(i));
                    self.shorten(whole, item, path, &place);
                    path.pop();
                }
            }
            _ => {}
        }
    }

    fn default_of(
        &mut self,
        whole: FullDocument<'_>,
        path: &[Step],
        place: &str,
    ) -> Option<&Value> {
        self.known.entry(place.to_owned()).or_insert_with(|| discover_default(whole, path)).as_ref()
    }
}

/// Returns the value that the field at `path` gets when it is omitted.
fn discover_default(whole: FullDocument<'_>, path: &[Step]) -> Option<Value> {
    let read = normalize(whole.kind, without(whole.document, path))?;
    let mut value = &read;
    for step in path {
        value = match step {
            Step::Field(name) => value.get(name)?,
            // `without` removed the other entries.
            Step::Item(_) => value.get(0)?,
        };
    }
    Some(value.clone())
}

/// Returns `value` without the field at `path`. Lists along the path keep only the entry that leads to the field.
fn without(value: &Value, path: &[Step]) -> Value {
    match (value, path) {
        (Value::Object(fields), [Step::Field(left_out), rest @ ..]) => {
            let mut kept = Map::new();
            for (name, field) in fields {
                if name != left_out {
                    kept.insert(name.clone(), field.clone());
                } else if !rest.is_empty() {
                    kept.insert(name.clone(), without(field, rest));
                }
            }
            Value::Object(kept)
        }
        (Value::Array(list), [Step::Item(i), rest @ ..]) => {
            Value::Array(list.get(*i).map(|item| without(item, rest)).into_iter().collect())
        }
        (value, _) => value.clone(),
    }
}

/// Parses a document and serializes it again with all defaults filled in. Returns `None` if it is invalid.
fn normalize(kind: Kind, document: Value) -> Option<Value> {
    let draft = AnyDraft::from_value(kind, document).ok()?;
    serde_json::to_value(draft).ok()?.get_mut("draft").map(Value::take)
}

#[cfg(test)]
mod tests;
