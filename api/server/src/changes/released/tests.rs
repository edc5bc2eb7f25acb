//! The views, checked against every field and value of today's OpenAPI document.

use std::collections::BTreeSet;

use ballast_model::Kind;
use ballast_model::format::{ADDED, PACKETS, added_fields};
use serde_json::{Map, json};

use super::*;
use crate::base::schema::schema_of;

/// Every leaf of a schema: its pointer, with `*` for list elements and map entries, and its value if it is an enum's.
fn leaves(
    schemas: &Map<String, Value>,
    schema: &Value,
    at: &str,
    open: &mut Vec<String>,
    found: &mut BTreeSet<String>,
) {
    if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
        if !open.iter().any(|it| it == name) {
            open.push(name.to_owned());
            leaves(schemas, &schemas[name], at, open, found);
            open.pop();
        }
        return;
    }
    // These never reach the log.
    if schema["description"].as_str().is_some_and(|text| text.contains("Write-only")) {
        return;
    }
    found.insert(at.to_owned());
    found.extend(schema["enum"].as_array().into_iter().flatten().map(|it| format!("{at}={it}")));
    for keyword in ["allOf", "anyOf", "oneOf"] {
        for form in schema[keyword].as_array().into_iter().flatten() {
            leaves(schemas, form, at, open, found);
        }
    }
    for inner in [&schema["items"], &schema["additionalProperties"]] {
        if inner.is_object() {
            leaves(schemas, inner, &format!("{at}/*"), open, found);
        }
    }
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        leaves(schemas, inner, &format!("{at}/{name}"), open, found);
    }
}

/// Today's schemas.
/// The OpenAPI document. Another test checks that it is up to date.
fn committed() -> Value {
    serde_json::from_str(include_str!("../../../openapi.json")).unwrap()
}

fn present() -> Map<String, Value> {
    committed()["components"]["schemas"].as_object().unwrap().clone()
}

#[test]
fn every_setting_since_the_last_release_has_a_log_format() {
    let (present, fields, mut missing) = (present(), added_fields(), Vec::new());
    for kind in Kind::ALL {
        let reference = schema_of("Resource", *kind);
        let name = reference["$ref"].as_str().unwrap().rsplit('/').next().unwrap();
        let settings = |schemas: &Map<String, Value>| {
            let (schema, mut found) = (schemas.get(name).unwrap_or(&Value::Null), BTreeSet::new());
            leaves(schemas, &schema["properties"]["spec"], "/spec", &mut Vec::new(), &mut found);
            found
        };
        let is_listed = |setting: &str| {
            let added = ADDED.iter().map(|it| (it.kind, it.since, it.pointer));
            let added = added.chain(fields.iter().map(|it| (it.kind, it.since, &*it.pointer)));
            added.filter(|it| it.0 == *kind && it.1 > PACKETS).any(|(.., pointer)| {
                let rest = setting.strip_prefix(pointer);
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '=']))
            })
        };
        let (now, released) = (settings(&present), settings(&RELEASES[1].schemas.schemas));
        assert!(now.len() > 1, "{name} has no settings");
        missing.extend(
            now.difference(&released).filter(|it| !is_listed(it)).map(|it| format!("{name}{it}")),
        );
    }
    assert_eq!(missing, [""; 0], "declare them with `since`, and the newest log format");
}

/// Fields that requests may omit now, and that every response still has.
const ALWAYS_RETURNED: [(Kind, &str); 2] =
    [(Kind::Region, "cidrs"), (Kind::TrafficGroup, "virtual_router_id")];

#[test]
fn fields_that_became_optional_are_always_returned() {
    let specs = [
        json!({"countries": ["DE"]}),
        json!({"addresses": [{"address": "192.0.2.1"}], "bgp": {"peers": ["tor"]}}),
    ];
    for ((kind, field), spec) in ALWAYS_RETURNED.into_iter().zip(specs) {
        let draft =
            ballast_model::AnyDraft::from_value(kind, json!({"name": "a", "spec": spec})).unwrap();
        assert!(serde_json::to_string(&draft).unwrap().contains(&format!("\"{field}\":")));
    }
}

/// A value of a schema. `pick` chooses among enum values and alternatives; `is_full` also gives optional fields.
struct Sample<'a> {
    schemas: &'a Map<String, Value>,
    pick: usize,
    is_full: bool,
}

impl Sample<'_> {
    fn of(&self, schema: &Value, depth: usize) -> Value {
        if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
            return self.of(&self.schemas[name], depth);
        }
        // Conditions and TLS settings nest.
        let (is_deep, pick) = if depth > 9 { (true, 0) } else { (false, self.pick) };
        if let Some(values) = schema["enum"].as_array() {
            return values[pick % values.len()].clone();
        }
        if let Some(forms) = schema["oneOf"].as_array().or(schema["anyOf"].as_array()) {
            let forms: Vec<_> = forms.iter().filter(|form| form["type"] != "null").collect();
            return self.of(forms[pick % forms.len()], depth);
        }
        if let Some(parts) = schema["allOf"].as_array() {
            let parts = parts.iter().map(|part| self.of(part, depth).as_object().unwrap().clone());
            return Value::Object(parts.flatten().collect());
        }
        match schema["type"].as_str().or(schema["type"][0].as_str()) {
            Some("array") if is_deep => json!([]),
            Some("array") => json!([self.of(&schema["items"], depth + 1)]),
            Some("boolean") => json!(true),
            Some("integer" | "number") => json!(1),
            Some("object") => {
                let is_required = |name: &str| {
                    schema["required"].as_array().is_some_and(|it| it.contains(&name.into()))
                        || ALWAYS_RETURNED.iter().any(|it| it.1 == name)
                };
                let fields = schema["properties"].as_object().into_iter().flatten();
                let fields =
                    fields.filter(|(name, _)| is_required(name) || (self.is_full && !is_deep));
                Value::Object(
                    fields.map(|(name, it)| (name.clone(), self.of(it, depth + 1))).collect(),
                )
            }
            _ => json!("text"),
        }
    }
}

/// Fails when a change makes a whole response unreadable: a required field that became optional or changed its type,
/// or a new value of an enum at the top of a response.
#[test]
fn every_response_of_a_release_has_a_view() {
    let (present, document) = (present(), committed());
    for release in &RELEASES {
        assert!(release.schemas.responses.len() > 50, "{}", release.version);
        for (operation, name) in &release.schemas.responses {
            let [method, path, status] = operation.split(' ').collect::<Vec<_>>()[..] else {
                panic!()
            };
            let response = &document["paths"][path][method.to_lowercase()]["responses"][status];
            let schema = &response["content"]["application/json"]["schema"];
            assert!(schema.is_object(), "{operation} is gone");
            for (pick, is_full) in (0..16).flat_map(|pick| [(pick, false), (pick, true)]) {
                let value = Sample { schemas: &present, pick, is_full }.of(schema, 0);
                let view = release.schemas.view(name, &value);
                // A resource of a new type has none, and is left out of lists.
                let may_be_hidden = name.starts_with("Resource_") && pick > 0;
                assert!(
                    view.is_some() || may_be_hidden,
                    "{} can't read {operation}: {value}",
                    release.version
                );
            }
        }
    }
}

#[test]
fn a_view_has_no_setting_that_its_release_does_not_know() {
    fn pointers(value: &Value, at: &str, found: &mut Vec<String>) {
        match value {
            Value::Array(list) => {
                list.iter().for_each(|it| pointers(it, &format!("{at}/*"), found));
            }
            Value::Object(fields) => {
                fields.iter().for_each(|(name, it)| pointers(it, &format!("{at}/{name}"), found));
            }
            Value::String(text) if !["", "text"].contains(&text.as_str()) => {
                found.push(format!("{at}={value}"));
            }
            _ => found.push(at.to_owned()),
        }
    }
    let present = present();
    for release in &RELEASES {
        let (schemas, mut known) = (&release.schemas.schemas, BTreeSet::new());
        leaves(schemas, &schemas["Declaration"], "", &mut Vec::new(), &mut known);
        for pick in 0..16 {
            let value =
                Sample { schemas: &present, pick, is_full: true }.of(&present["Declaration"], 0);
            let mut found = Vec::new();
            pointers(&release.schemas.view("Declaration", &value).unwrap(), "", &mut found);
            assert!(found.len() > 100, "{found:?}");
            // `leaves` does not follow a schema into itself.
            let is_nested = |it: &str| {
                ["/all/", "/any/", "/not/", "/by_name/"].iter().any(|part| it.contains(part))
            };
            found.retain(|it| !known.contains(it) && !is_nested(it));
            assert_eq!(found, [""; 0], "{}", release.version);
        }
    }
}

#[test]
fn events_are_reduced_and_those_of_unknown_kinds_are_skipped() {
    let changed =
        json!([{ "kind": "acme-account", "name": "ca" }, { "kind": "pool", "name": "web" }]);
    let origin = json!({ "actor": "", "source": "", "request_id": "" });
    let mut event = json!({ "id": 1, "at_ms": 2, "node": "a", "kind": "config", "index": 3, "changed": changed, "origin": origin });
    let view = RELEASES[0].event(&serde_json::from_value(event.clone()).unwrap()).unwrap();
    assert_eq!(serde_json::from_str::<Value>(&view).unwrap()["changed"], json!([changed[1]]));
    event["kind"] = "weather".into();
    assert_eq!(RELEASES[1].schemas.view("Event", &event), None);
}
