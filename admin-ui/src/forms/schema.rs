//! Parses the schemas in the OpenAPI document. Only the subset of JSON Schema that resources use is supported.

use std::collections::btree_map::{BTreeMap, Entry};

use serde_json::{Map, Value};

use super::notes::{Notes, readable};
use super::{ENVELOPE, Field, Form, Shape, Variant, Word};
use crate::i18n::Localized;

/// The name prefix of request body schemas, as in `Draft_PoolSpec`.
const DRAFT: &str = "Draft_";

/// Every type that a resource can hold, by name.
pub(super) fn read(openapi: &Value, notes: &Notes) -> BTreeMap<String, Shape> {
    let schemas = &openapi["components"]["schemas"];
    let mut reader = Reader { schemas, notes, open: Vec::new() };
    let mut types = BTreeMap::new();
    for (name, schema) in schemas.as_object().into_iter().flatten() {
        let Some(spec) = name.strip_prefix(DRAFT) else { continue };
        types.insert(spec.to_owned(), reader.shape(&schema["properties"]["spec"], spec));
        if !types.contains_key(ENVELOPE) {
            let mut envelope = schema.clone();
            if let Some(properties) = envelope["properties"].as_object_mut() {
                properties.remove("spec");
            }
            types.insert(ENVELOPE.to_owned(), reader.shape(&envelope, ENVELOPE));
        }
    }
    while let Some(name) = reader.open.pop() {
        if let Entry::Vacant(place) = types.entry(name) {
            let shape = reader.shape(&schemas[place.key()], place.key());
            place.insert(shape);
        }
    }
    types
}

struct Reader<'a> {
    schemas: &'a Value,
    notes: &'a Notes,
    /// Types that have been referenced but not parsed yet.
    open: Vec<String>,
}

impl Reader<'_> {
    /// Parses `schema`, which is part of the type `owner`.
    fn shape(&mut self, schema: &Value, owner: &str) -> Shape {
        if let Some(name) = named(schema) {
            self.open.push(name.to_owned());
            return Shape::Named(name.to_owned());
        }
        if let Some(options) = schema["oneOf"].as_array() {
            let options: Vec<&Value> = options.iter().filter(|it| !is_null(it)).collect();
            return match options.as_slice() {
                [only] => self.shape(only, owner),
                several => self.variants(several, owner).map_or(Shape::Json, Shape::Variants),
            };
        }
        // `anyOf` describes an IPv4 or IPv6 address.
        if schema.get("anyOf").is_some() {
            return Shape::Address;
        }
        if let Some(words) = schema["enum"].as_array() {
            let words = words.iter().filter_map(Value::as_str).map(|word| self.word(owner, word));
            return Shape::Choice(words.collect());
        }
        match type_of(schema) {
            "array" => Shape::List(Box::new(self.shape(&schema["items"], owner))),
            "boolean" => Shape::Toggle,
            "integer" => Shape::Number { is_whole: true },
            "number" => Shape::Number { is_whole: false },
            "object" => match schema["properties"].as_object() {
                Some(properties) => Shape::Object(self.fields(schema, properties, owner)),
                None if type_of(&schema["additionalProperties"]) == "string" => Shape::Map,
                None => Shape::Json,
            },
            "string" => Shape::Text,
            _ => Shape::Json,
        }
    }

    fn fields(
        &mut self,
        schema: &Value,
        properties: &Map<String, Value>,
        owner: &str,
    ) -> Vec<Field> {
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        let mut fields = Vec::new();
        for (name, property) in properties {
            let is_read_only = property["readOnly"] == true;
            if !is_read_only && !self.notes.is_hidden(owner, name) {
                let is_required = required.iter().any(|it| it == name.as_str());
                fields.push(self.field(property, owner, name, is_required));
            }
        }
        let place = |field: &Field| self.notes.place(owner, &field.name);
        fields.sort_by_key(|field| place(field).unwrap_or(usize::MAX));
        fields
    }

    fn field(&mut self, schema: &Value, owner: &str, name: &str, is_required: bool) -> Field {
        let options = schema["oneOf"].as_array();
        let is_nullable = options.is_some_and(|options| options.iter().any(is_null))
            || schema["type"].as_array().is_some_and(|types| types.iter().any(|it| it == "null"));
        // A nullable field has its description on the non-null alternative.
        let inner = options.into_iter().flatten().find_map(|it| it["description"].as_str());
        let help = schema["description"].as_str().or(inner).unwrap_or_default();
        let help = self.notes.hint(owner, name).unwrap_or_else(|| help.replace('\n', " "));
        let (stem, unit) = unit_of(name);
        let label = self.notes.label(owner, name).unwrap_or_else(|| readable(stem));
        let keys = [format!("{owner}.{name}"), name.to_owned()];
        let alternatives = self.notes.alternatives(owner, name);
        let is_required = is_required || !alternatives.is_empty();
        Field {
            name: name.to_owned(),
            label: Localized::new(label, "fields", &keys, 0),
            help: Localized::new(help, "fields", &keys, 1),
            unit,
            shape: self.shape(schema, owner),
            is_required,
            alternatives,
            is_nullable,
            default: schema.get("default").filter(|default| !default.is_null()).cloned(),
            example: self.notes.example(owner, name),
            refers: self.notes.refers(owner, name),
            when: self.notes.when(owner, name),
            is_primary: is_required || self.notes.place(owner, name).is_some(),
        }
    }

    /// The variants of a `oneOf`. `None` if the alternatives are plain types, such as a string or a number.
    fn variants(&mut self, options: &[&Value], owner: &str) -> Option<Vec<Variant>> {
        options.iter().map(|option| self.variant(option, owner)).collect()
    }

    fn variant(&mut self, option: &Value, owner: &str) -> Option<Variant> {
        let schemas = self.schemas;
        let option = named(option).map_or(option, |name| &schemas[name]);
        if let Some(word) = only_word(option) {
            return Some(Variant { word: self.word(owner, word), form: Form::Word });
        }
        let properties = option["properties"].as_object()?;
        if let Some(tag) = properties.get("type").and_then(only_word) {
            let mut others = properties.clone();
            others.remove("type");
            let form = Form::Tagged(self.fields(option, &others, owner));
            return Some(Variant { word: self.word(owner, tag), form });
        }
        let (name, property) = properties.iter().next().filter(|_| properties.len() == 1)?;
        let form = Form::Wrapped(Box::new(self.field(property, owner, name, true)));
        Some(Variant { word: self.word(owner, name), form })
    }

    fn word(&self, owner: &str, word: &str) -> Word {
        Word { value: word.to_owned(), label: self.notes.word(owner, word) }
    }
}

fn named(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.rsplit('/').next()
}

fn is_null(schema: &Value) -> bool {
    schema["type"] == "null"
}

/// The type that is not `null`.
fn type_of(schema: &Value) -> &str {
    match &schema["type"] {
        Value::Array(types) => {
            types.iter().filter_map(Value::as_str).find(|it| *it != "null").unwrap_or_default()
        }
        other => other.as_str().unwrap_or_default(),
    }
}

/// The value of an enum that has exactly one.
fn only_word(schema: &Value) -> Option<&str> {
    match schema["enum"].as_array()?.as_slice() {
        [only] => only.as_str(),
        _ => None,
    }
}

/// Splits a field name into its stem and the unit that its suffix indicates.
fn unit_of(name: &str) -> (&str, Localized) {
    let units = [
        ("_bytes_per_s", Localized::console("bytes/s")),
        ("_per_s", Localized::console("/s")),
        ("_ms", Localized::console("ms")),
        ("_s", Localized::console("s")),
        ("_bytes", Localized::console("bytes")),
        ("_percent", Localized::console("%")),
        ("_days", Localized::console("days")),
        ("_bits", Localized::console("bits")),
    ];
    let found = units.into_iter().find_map(|(end, unit)| Some((name.strip_suffix(end)?, unit)));
    found.unwrap_or((name, Localized::default()))
}
