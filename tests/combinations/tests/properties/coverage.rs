//! The generator knows every filter, action and condition of the API.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::generate::Generator;

const OPENAPI: &str = include_str!("../../../../api/server/openapi.json");

/// The fields of a schema, or the names of its variants.
fn names(schema: &Value, all: &Value) -> BTreeSet<String> {
    if let Some(name) = schema["$ref"].as_str().and_then(|it| it.rsplit('/').next()) {
        return names(&all[name], all);
    }
    let list = |field: &str| schema[field].as_array().cloned().unwrap_or_default();
    let mut found: BTreeSet<_> =
        list("oneOf").iter().flat_map(|variant| names(variant, all)).collect();
    found.extend(list("enum").iter().filter_map(|it| Some(it.as_str()?.to_owned())));
    match schema["properties"].get("type") {
        Some(tag) => found.extend(names(tag, all)),
        None => found.extend(own_names(&schema["properties"])),
    }
    found
}

fn own_names(value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) => fields.keys().cloned().collect(),
        other => other.as_str().map(str::to_owned).into_iter().collect(),
    }
}

fn conditions(when: &Value) -> Vec<String> {
    let lists = ["all", "any"].iter().filter_map(|name| when[name].as_array()).flatten();
    own_names(when).into_iter().chain(lists.chain(when.get("not")).flat_map(conditions)).collect()
}

#[test]
fn every_filter_action_condition_and_rule_setting_is_generated() {
    let schemas = &serde_json::from_str::<Value>(OPENAPI).unwrap()["components"]["schemas"];
    let rules: Vec<_> =
        (0..1_000).flat_map(|seed| Generator::new(seed).scenario(&[]).rules).collect();
    let of_rules =
        |read: fn(&Value) -> Vec<String>| rules.iter().flat_map(read).collect::<BTreeSet<_>>();
    for (schema, generated) in [
        ("Filters", of_rules(|rule| own_names(&rule["filters"]))),
        ("Action", of_rules(|rule| own_names(&rule["action"]))),
        ("Condition", of_rules(|rule| conditions(&rule["when"]))),
        ("Persistence", of_rules(|rule| own_names(&rule["persistence"]["type"]))),
        ("PolicyRule", of_rules(own_names)),
    ] {
        assert_eq!(
            generated,
            names(&schemas[schema], schemas),
            "add the missing {schema} to generate.rs"
        );
    }
}
