//! Reduces a JSON value to what a schema of an earlier release describes.
//!
//! | in the value | in the view |
//! |---|---|
//! | an unknown field | left out if the release rejects it, otherwise kept |
//! | an unknown value of an optional field, or an unknown list element | left out |
//! | an unknown value of a required field | the enclosing object is unknown |
//! | a missing string or list that the release requires | empty |

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Map, Value};

/// The response schemas of a release.
#[derive(Default, Deserialize)]
pub(super) struct Schemas {
    /// Names of schemas by method, path and status, such as `GET /api/v1/export 200`.
    pub(super) responses: BTreeMap<String, String>,
    pub(super) schemas: Map<String, Value>,
}

impl Schemas {
    /// Reads a file of `api/server/released`.
    pub(super) fn read(text: &str) -> Self {
        serde_json::from_str(text).unwrap_or_default()
    }

    pub(super) fn of_response(&self, operation: &str) -> Option<&str> {
        self.responses.get(operation).map(String::as_str)
    }

    /// What the schema called `name` can represent of `value`; none where that is nothing.
    pub(super) fn view(&self, name: &str, value: &Value) -> Option<Value> {
        self.reduce(self.schemas.get(name)?, value, false)
    }

    fn resolve<'a>(&'a self, schema: &'a Value) -> &'a Value {
        let name = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next());
        name.and_then(|name| self.schemas.get(name)).unwrap_or(schema)
    }

    /// `is_strict`: inside an object that rejects unknown fields. Its enums do too, though their schemas don't say so.
    fn reduce(&self, schema: &Value, value: &Value, is_strict: bool) -> Option<Value> {
        let schema = self.resolve(schema);
        if let Some(parts) = schema["allOf"].as_array() {
            return parts
                .iter()
                .try_fold(value.clone(), |value, part| self.reduce(part, &value, false));
        }
        if let Some(forms) = schema["oneOf"].as_array().or(schema["anyOf"].as_array()) {
            return forms.iter().find_map(|form| self.reduce_form(form, value, is_strict));
        }
        let is_known = schema["enum"].as_array().is_none_or(|values| values.contains(value));
        if !is_known || !has_type(&schema["type"], value) {
            return None;
        }
        Some(match value {
            Value::Array(list) => {
                list.iter().filter_map(|it| self.reduce(&schema["items"], it, is_strict)).collect()
            }
            Value::Object(fields) => self.reduce_object(schema, fields, is_strict)?.into(),
            scalar => scalar.clone(),
        })
    }

    /// One alternative of a union. Its required fields identify it, so none of them is filled in.
    fn reduce_form(&self, form: &Value, value: &Value, is_strict: bool) -> Option<Value> {
        let is_it = required(form).all(|name| value.get(name).is_some());
        is_it.then(|| self.reduce(form, value, is_strict)).flatten()
    }

    fn reduce_object(
        &self,
        schema: &Value,
        fields: &Map<String, Value>,
        is_strict: bool,
    ) -> Option<Map<String, Value>> {
        let (known, others) = (&schema["properties"], &schema["additionalProperties"]);
        let is_strict = is_strict || *others == false;
        let mut view = Map::new();
        for (name, value) in fields {
            let reduced = match known.get(name) {
                Some(schema) => self.reduce(schema, value, is_strict),
                None if others.is_object() => self.reduce(others, value, is_strict),
                None if is_strict && known.is_object() => None,
                None => Some(value.clone()),
            };
            view.extend(reduced.map(|reduced| (name.clone(), reduced)));
        }
        for name in required(schema) {
            if view.contains_key(name) {
                continue;
            }
            let empty = match self.resolve(&known[name]) {
                schema if fields.contains_key(name) || schema.get("enum").is_some() => return None,
                schema if schema["type"] == "array" => Value::Array(Vec::new()),
                schema if schema["type"] == "string" => Value::String(String::new()),
                _ => return None,
            };
            view.insert(name.to_owned(), empty);
        }
        Some(view)
    }
}

fn required(schema: &Value) -> impl Iterator<Item = &str> {
    schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str)
}

fn has_type(wanted: &Value, value: &Value) -> bool {
    match wanted {
        Value::Array(types) => types.iter().any(|wanted| has_type(wanted, value)),
        Value::String(name) => match name.as_str() {
            "array" => value.is_array(),
            "boolean" => value.is_boolean(),
            "integer" => value.is_i64() || value.is_u64(),
            "null" => value.is_null(),
            "number" => value.is_number(),
            "object" => value.is_object(),
            _ => value.is_string(),
        },
        _ => true,
    }
}
