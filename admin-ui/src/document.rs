//! A resource that is being edited, held as a JSON document with the user's raw input.
//!
//! Invariant: input is never altered. An incomplete number is kept as a string, and another user's concurrent changes
//! are merged in only where they do not conflict.

pub(crate) mod merging;

use std::net::{IpAddr, SocketAddr};

use ballast_model::{FieldError, Kind};
use serde_json::{Map, Value, json};

use crate::forms::{Field, Form, Forms, Shape};
use crate::i18n::{self, say};

/// Fields that only the server sets. They are removed from a copy of a resource.
pub(crate) const SET_BY_SERVER: [&str; 6] =
    ["created_at_ms", "revision", "status", "uid", "updated_at_ms", "warnings"];

/// The first VRID to suggest. Other routers use low ones by default.
const VRID_FIRST: u64 = 51;

/// The initial document of a new resource, with the most common choices preselected. `taken` lists the VRIDs that
/// traffic groups already use.
pub(crate) fn initial_document(kind: Kind, taken: &[u8]) -> Value {
    let is_free = |vrid: &u64| taken.iter().all(|taken| u64::from(*taken) != *vrid);
    let vrid = (VRID_FIRST..=255).chain(1..VRID_FIRST).find(is_free).unwrap_or(VRID_FIRST);
    let spec = match kind {
        Kind::Monitor => json!({ "type": "http", "http": {} }),
        Kind::Pool => json!({ "members": [{}] }),
        Kind::DiscoverySource => json!({ "type": "consul" }),
        Kind::DnsZone => json!({ "name_servers": [{}] }),
        Kind::GlobalName => json!({ "targets": [{}] }),
        Kind::Notifier => json!({ "webhook": { "format": "slack" } }),
        Kind::WafRuleSet => json!({ "files": {} }),
        Kind::Script => json!({ "source": crate::script::EXAMPLE }),
        Kind::Token | Kind::User => json!({ "role": "viewer" }),
        Kind::TrafficGroup => json!({ "virtual_router_id": vrid, "addresses": [{}] }),
        Kind::VirtualServer => json!({ "protocol": "http" }),
        _ => json!({}),
    };
    json!({ "name": "", "spec": spec })
}

/// Sets the value at `pointer`, creating any missing parent objects. `None` removes the value.
pub(crate) fn write(document: &mut Value, pointer: &str, value: Option<Value>) {
    let Some((parent, last)) = pointer.rsplit_once('/') else { return };
    let parent = match value {
        Some(_) => reach(document, parent),
        None => document.pointer_mut(parent),
    };
    let Some(parent) = parent else { return };
    let last = unescaped(last);
    match (parent, value) {
        (Value::Array(list), Some(value)) => {
            if let Some(slot) = last.parse::<usize>().ok().and_then(|i| list.get_mut(i)) {
                *slot = value;
            }
        }
        (Value::Object(fields), Some(value)) => {
            fields.insert(last, value);
        }
        (Value::Object(fields), None) => {
            fields.remove(&last);
        }
        _ => {}
    }
}

/// Edits the list at `pointer`, creating an empty one first if there is none.
pub(crate) fn edit_list(document: &mut Value, pointer: &str, edit: impl FnOnce(&mut Vec<Value>)) {
    if document.pointer(pointer).is_none_or(Value::is_null) {
        write(document, pointer, Some(Value::Array(Vec::new())));
    }
    if let Some(Value::Array(list)) = document.pointer_mut(pointer) {
        edit(list);
    }
}

/// Returns the value at `pointer`, creating any missing objects along the path.
fn reach<'a>(document: &'a mut Value, pointer: &str) -> Option<&'a mut Value> {
    let mut here = document;
    for segment in pointer.split('/').skip(1) {
        if here.is_null() {
            *here = Value::Object(Map::new());
        }
        here = match here {
            Value::Array(list) => list.get_mut(segment.parse::<usize>().ok()?)?,
            Value::Object(fields) => fields.entry(unescaped(segment)).or_insert(Value::Null),
            _ => return None,
        };
    }
    if here.is_null() {
        *here = Value::Object(Map::new());
    }
    Some(here)
}

/// RFC 6901 §4.
fn unescaped(segment: &str) -> String {
    segment.replace("~1", "/").replace("~0", "~")
}

/// Escapes a name for use as a JSON pointer segment.
pub(crate) fn escaped(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

/// The initial document of a new resource that is a copy of this one.
pub(crate) fn copied(document: &Value) -> Value {
    let mut copy = document.clone();
    if let Some(fields) = copy.as_object_mut() {
        SET_BY_SERVER.iter().for_each(|name| drop(fields.remove(*name)));
        fields.insert("name".to_owned(), Value::from(""));
    }
    // A controller deletes resources with its label that it has not created.
    if copy["labels"].get("ballast.lb/controller").is_some() {
        copy["description"] = "".into();
    }
    if let Some(labels) = copy.get_mut("labels").and_then(Value::as_object_mut) {
        labels.retain(|key, _| !key.starts_with("ballast.lb/"));
    }
    copy
}

/// Removes the field that incident actions set, such as a site's maintenance. In a copy, it would have no deadline.
pub(crate) fn remove_incident_state(kind: Kind, document: &mut Value) {
    if let Some(pointer) =
        ballast_model::incident::field(kind).filter(|it| document.pointer(it).is_some())
    {
        write(document, pointer, None);
    }
}

/// The name of a pool member, which defaults to its address.
pub(crate) fn member_name(member: &Value) -> Option<String> {
    if let Some(name) = member.get("name").and_then(Value::as_str) {
        return Some(name.to_owned());
    }
    if let Some(path) = member.get("path").and_then(Value::as_str) {
        return Some(ballast_model::MemberSpec::unix(path).name().into_owned());
    }
    let address = member.get("address")?.as_str()?.parse().ok()?;
    let port = u16::try_from(member.get("port")?.as_u64()?).ok()?;
    Some(SocketAddr::new(address, port).to_string())
}

/// The document to send to the API, without inapplicable fields and without the administrative state of members.
pub(crate) fn outgoing(forms: &Forms, kind: Kind, document: &Value) -> Value {
    let mut sent = document.clone();
    let Some(spec) = sent.get_mut("spec") else { return sent };
    remove_inapplicable(forms, forms.spec(kind), spec);
    if kind == Kind::Pool {
        remove_blank_members(spec);
        remove_member_states(&mut sent);
    }
    sent
}

/// A new pool's form starts with a blank member, which a pool with discovered members does not need.
fn remove_blank_members(spec: &mut Value) {
    let has_discovery = ["dns_members", "services"].iter().any(|it| spec[it].get(0).is_some());
    if has_discovery && spec["members"] == json!([{}]) {
        spec["members"] = json!([]);
    }
}

/// Removes the administrative state of a pool's members, so that saving the pool does not change it.
pub(crate) fn remove_member_states(document: &mut Value) {
    document.get_mut("spec").and_then(|it| it.as_object_mut()?.remove("discovered_states"));
    for list in ["/spec/members", "/spec/dns_members"] {
        let members = document.pointer_mut(list).and_then(Value::as_array_mut);
        for member in members.into_iter().flatten().filter_map(Value::as_object_mut) {
            member.retain(|name, _| !matches!(name.as_str(), "admin_state" | "drain_until_ms"));
        }
    }
}

/// Recursively removes the fields that do not apply, given the values of their siblings.
fn remove_inapplicable(forms: &Forms, fields: &[Field], value: &mut Value) {
    let is_useless = |field: &&Field| {
        let may_be_absent = field.is_nullable
            || matches!(field.shape, Shape::List(_))
            || matches!(field.name.as_str(), "role_check" | "use_password");
        may_be_absent && !field.applies(value)
    };
    let useless: Vec<&str> = fields.iter().filter(is_useless).map(|it| it.name.as_str()).collect();
    let Some(map) = value.as_object_mut() else { return };
    map.retain(|name, _| !useless.contains(&name.as_str()));
    for field in fields {
        if let Some(inner) = map.get_mut(&field.name) {
            remove_inapplicable_nested(forms, &field.shape, inner);
        }
    }
}

fn remove_inapplicable_nested(forms: &Forms, shape: &Shape, value: &mut Value) {
    match forms.resolve(shape) {
        Shape::List(shape) => {
            for entry in value.as_array_mut().into_iter().flatten() {
                remove_inapplicable_nested(forms, shape, entry);
            }
        }
        Shape::Object(fields) => remove_inapplicable(forms, fields, value),
        _ => {}
    }
}

/// Client-side validation: finds missing fields and values that are not valid numbers, addresses or JSON.
pub(crate) fn faults(forms: &Forms, kind: Kind, document: &Value) -> Vec<FieldError> {
    let mut faults = Vec::new();
    let name = document.get("name").and_then(Value::as_str).unwrap_or_default();
    if name.is_empty() {
        faults.push(fault("/name", "required", "is required"));
    }
    check(forms, &Shape::Map, &document["labels"], "/labels", &mut faults);
    let mut spec = document["spec"].clone();
    remove_blank_members(&mut spec);
    check_fields(forms, forms.spec(kind), &spec, "/spec", &mut faults);
    faults
}

fn check_fields(
    forms: &Forms,
    fields: &[Field],
    parent: &Value,
    at: &str,
    faults: &mut Vec<FieldError>,
) {
    for field in fields.iter().filter(|field| field.applies(parent)) {
        let pointer = format!("{at}/{}", escaped(&field.name));
        match parent.get(&field.name) {
            Some(value) if !is_empty(value) => {
                check(forms, &field.shape, value, &pointer, faults);
            }
            // An empty list counts as set.
            Some(Value::Array(_)) => {}
            _ if field.alternatives.iter().any(|name| !is_empty(&parent[name])) => {}
            _ if field.is_required => faults.push(fault(&pointer, "required", "is required")),
            _ => {}
        }
    }
}

fn check(forms: &Forms, shape: &Shape, value: &Value, at: &str, faults: &mut Vec<FieldError>) {
    match (forms.resolve(shape), value) {
        (Shape::Number { .. }, Value::String(_)) => {
            faults.push(fault(at, "not_a_number", "is not a number"));
        }
        (Shape::Address, Value::String(text)) if text.parse::<IpAddr>().is_err() => {
            faults.push(fault(at, "invalid_address", "is not a valid IPv4 or IPv6 address"));
        }
        (Shape::List(inner), Value::Array(list)) => {
            for (i, entry) in list.iter().enumerate() {
                check(forms, inner, entry, &format!("{at}/{i}"), faults);
            }
        }
        (Shape::Object(fields), value) => check_fields(forms, fields, value, at, faults),
        (Shape::Variants(variants), value) => {
            let variant = variants.iter().find(|variant| variant.is_of(value));
            match variant.map(|variant| &variant.form) {
                Some(Form::Tagged(fields)) => check_fields(forms, fields, value, at, faults),
                Some(Form::Wrapped(field)) => {
                    check_fields(forms, std::slice::from_ref(&**field), value, at, faults);
                }
                Some(Form::Word) | None => {}
            }
        }
        (Shape::Json, Value::String(_)) => {
            faults.push(fault(at, "invalid_json", "is not valid JSON"));
        }
        (Shape::Map, Value::String(_)) => {
            let message = "must have a name and a value on each line, and each name only once";
            faults.push(fault(at, "invalid_pairs", message));
        }
        _ => {}
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Array(list) => list.is_empty(),
        Value::String(text) => text.is_empty(),
        other => other.is_null(),
    }
}

fn fault(pointer: &str, code: &str, message: &str) -> FieldError {
    FieldError {
        pointer: pointer.to_owned(),
        code: code.to_owned(),
        message: message.to_owned(),
        message_key: None,
        resource: None,
    }
}

/// The error messages for the form field at `pointer`, in the selected language.
pub(crate) fn messages_at(errors: &[FieldError], pointer: &str) -> Option<String> {
    let here = errors.iter().filter(|error| error.pointer == pointer);
    let messages: Vec<_> = here.map(message).collect();
    (!messages.is_empty()).then(|| messages.join("; "))
}

/// The API's message, unless it is written in terms of fields that the form does not show.
fn message(error: &FieldError) -> String {
    match error.message_key.as_ref().map(|key| key.id.as_str()) {
        Some("monitor.password_required") => say!(
            "Enter the password again. It is not kept in a copy, or if the type, port, TLS settings, query, script or program changes."
        ),
        _ => i18n::fault(error),
    }
}

#[cfg(test)]
mod tests;
