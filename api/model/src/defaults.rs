//! Shortens resource documents by omitting fields that have their default value.
//!
//! Invariant: the result is equivalent to the input. A default is discovered by parsing the document without the field,
//! so no list of defaults is needed. The result is parsed again, and the full document is returned if they differ.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::config::{AnyDraft, Kind};

/// Fields that matter even when they have their default value: a member without a state keeps its current one.
const ALWAYS_SAID: [&str; 2] = ["admin_state", "drain_until_ms"];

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
struct Whole<'a> {
    kind: Kind,
    document: &'a Value,
}

impl Defaults {
    /// Returns `document`, a resource of `kind`, without the `spec` fields that have their default value.
    pub fn leave_out(&mut self, kind: Kind, document: &Value) -> Value {
        let Some(meant) = read_again(kind, document.clone()) else { return document.clone() };
        let whole = Whole { kind, document };
        let shorter = self.shortened(whole);
        if read_again(kind, shorter.clone()).as_ref() == Some(&meant) {
            return shorter;
        }
        // Some defaults depend on other fields, so discover them again from this document.
        let shorter = Self::default().shortened(whole);
        match read_again(kind, shorter.clone()).as_ref() == Some(&meant) {
            true => shorter,
            false => document.clone(),
        }
    }

    fn shortened(&mut self, whole: Whole<'_>) -> Value {
        let mut shorter = whole.document.clone();
        if let Some(spec) = shorter.get_mut("spec") {
            let mut way = vec![Step::Field("spec".to_owned())];
            self.shorten(whole, spec, &mut way, whole.kind.field());
        }
        shorter
    }

    /// Removes fields that have their default from `value`, which is located at `way`.
    fn shorten(&mut self, whole: Whole<'_>, value: &mut Value, way: &mut Vec<Step>, place: &str) {
        match value {
            Value::Object(fields) => {
                // Fields with the same name can have different defaults in different variants.
                let variant = fields.get("type").and_then(Value::as_str).unwrap_or_default();
                let place = format!("{place}({variant})");
                let names: Vec<String> = fields.keys().cloned().collect();
                for name in names.into_iter().filter(|it| !ALWAYS_SAID.contains(&it.as_str())) {
                    let place = format!("{place}/{name}");
                    way.push(Step::Field(name.clone()));
                    let default = self.default_of(whole, way, &place);
                    if default.is_some() && default == fields.get(&name) {
                        fields.remove(&name);
                    } else if let Some(inner) = fields.get_mut(&name) {
                        self.shorten(whole, inner, way, &place);
                    }
                    way.pop();
                }
            }
            Value::Array(list) => {
                let place = format!("{place}/*");
                for (i, item) in list.iter_mut().enumerate().filter(|(_, item)| item.is_object()) {
                    way.push(Step::Item(i));
                    self.shorten(whole, item, way, &place);
                    way.pop();
                }
            }
            _ => {}
        }
    }

    fn default_of(&mut self, whole: Whole<'_>, way: &[Step], place: &str) -> Option<&Value> {
        self.known.entry(place.to_owned()).or_insert_with(|| learn(whole, way)).as_ref()
    }
}

/// Returns the value that the field at `way` gets when it is omitted.
fn learn(whole: Whole<'_>, way: &[Step]) -> Option<Value> {
    let read = read_again(whole.kind, without(whole.document, way))?;
    let mut value = &read;
    for step in way {
        value = match step {
            Step::Field(name) => value.get(name)?,
            // `without` removed the other entries.
            Step::Item(_) => value.get(0)?,
        };
    }
    Some(value.clone())
}

/// Returns `value` without the field at `way`. Lists along the path keep only the entry that leads to the field.
fn without(value: &Value, way: &[Step]) -> Value {
    match (value, way) {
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
fn read_again(kind: Kind, document: Value) -> Option<Value> {
    let draft = AnyDraft::from_value(kind, document).ok()?;
    serde_json::to_value(draft).ok()?.get_mut("draft").map(Value::take)
}

#[cfg(test)]
mod tests;
