//! `schema`: a JSON Schema of configuration files for editors, made from the API's OpenAPI document.

use ballast_model::Kind;
use clap::Args;
use serde_json::{Map, Value, json};

use super::Context;
use crate::failure::Failure;

const OPENAPI: &str = include_str!("../../../server/openapi.json");
const COMPONENTS: &str = "#/components/schemas/";

/// Print the JSON Schema for configuration files, for completion and validation in editors
#[derive(Debug, Args)]
pub(crate) struct Schema {}

impl Schema {
    #[expect(clippy::unused_self, reason = "every command is run this way")]
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let openapi = serde_json::from_str(OPENAPI);
        let openapi = openapi.map_err(|error| {
            Failure::io("cannot read the built-in OpenAPI document", error.into())
        })?;
        context.output.json(&of_files(&openapi))
    }
}

/// Draft 7, which every editor supports. A document is lists by kind, a resource with its `kind`, or a list of those.
fn of_files(openapi: &Value) -> Value {
    let schemas = &openapi["components"]["schemas"];
    let (mut definitions, mut wanted) = (Map::new(), vec!["Declaration".to_owned()]);
    while let Some(name) = wanted.pop() {
        if !definitions.contains_key(&name) {
            let mut schema = schemas[&name].clone();
            adapt(&mut schema, &mut wanted);
            definitions.insert(name, schema);
        }
    }
    let (mut kinds, mut cases) = (Vec::new(), Vec::new());
    for kind in Kind::ALL.iter().filter(|kind| kind.is_declarable()) {
        let draft = definitions["Declaration"]["properties"][kind.field()]["items"].clone();
        let name = draft["$ref"].as_str().and_then(|path| path.rsplit('/').next());
        let Some(schema) = name.and_then(|name| definitions.get_mut(name)) else { continue };
        schema["properties"]["kind"] = json!({ "const": kind.singular() });
        kinds.push(kind.singular());
        cases.push(json!({ "if": { "properties": { "kind": { "const": kind.singular() } } }, "then": draft }));
    }
    let kind = json!({ "description": "The kind of resource.", "enum": kinds });
    let resource =
        json!({ "required": ["kind", "name"], "properties": { "kind": kind }, "allOf": cases });
    definitions.insert("Resource".to_owned(), resource);
    definitions.insert("Outside".to_owned(), outside());
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Ballast configuration file",
        "type": ["array", "null", "object"],
        "items": definition("Resource"),
        "properties": { "kind": kind },
        "if": { "type": "object" },
        "then": {
            "if": { "required": ["kind"] },
            "then": definition("Resource"),
            "else": definition("Declaration"),
        },
        "definitions": definitions,
    })
}

/// Makes a schema of the API one of files, and adds the names that it refers to to `wanted`.
fn adapt(schema: &mut Value, wanted: &mut Vec<String>) {
    let Value::Object(keywords) = schema else { return };
    // With values from outside, several alternatives can fit.
    if let Some(forms) = keywords.remove("oneOf") {
        keywords.insert("anyOf".to_owned(), forms);
    }
    for (keyword, value) in keywords.iter_mut() {
        match (keyword.as_str(), value) {
            ("$ref", Value::String(path)) => {
                let name = path.trim_start_matches(COMPONENTS).to_owned();
                *path = format!("#/definitions/{name}");
                wanted.push(name);
            }
            ("allOf" | "anyOf", Value::Array(forms)) => {
                forms.iter_mut().for_each(|it| adapt(it, wanted));
            }
            ("properties", Value::Object(fields)) => {
                fields.values_mut().for_each(|it| adapt(it, wanted));
            }
            ("additionalProperties" | "items", inner) => {
                // Labels and header values need no quotes.
                if keyword == "additionalProperties" && inner["type"] == "string" {
                    inner["type"] = json!(["boolean", "number", "string"]);
                }
                adapt(inner, wanted);
            }
            _ => {}
        }
    }
    let first_type = schema["type"].as_str().or(schema["type"][0].as_str());
    let is_tag = schema["enum"].as_array().is_some_and(|values| values.len() == 1);
    if matches!(first_type, Some("boolean" | "integer" | "number" | "string")) && !is_tag {
        let description = schema.get("description").cloned();
        *schema = json!({ "anyOf": [schema.take(), definition("Outside")] });
        if let Some(description) = description {
            schema["description"] = description;
        }
    }
}

/// A value from outside: an object in JSON; of a YAML tag editors see only the variable's name.
fn outside() -> Value {
    let text = json!({ "type": "string" });
    json!({ "anyOf": [
        {
            "type": "object",
            "properties": { "$env": text, "$env-value": text, "$file": text },
            "additionalProperties": false,
            "minProperties": 1,
            "maxProperties": 1,
        },
        { "type": "string", "pattern": "^[A-Z][A-Z0-9_]*$|\\$\\{" },
    ] })
}

fn definition(name: &str) -> Value {
    json!({ "$ref": format!("#/definitions/{name}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_described_and_every_reference_resolves() {
        let schema = of_files(&serde_json::from_str(OPENAPI).unwrap());
        let kind_count = Kind::ALL.iter().filter(|kind| kind.is_declarable()).count();
        assert_eq!(
            schema["definitions"]["Resource"]["allOf"].as_array().unwrap().len(),
            kind_count
        );
        for rest in schema.to_string().split(r##""$ref":"#"##).skip(1) {
            let pointer = rest.split('"').next().unwrap();
            assert!(schema.pointer(pointer).is_some_and(Value::is_object), "{pointer}");
        }
    }
}
