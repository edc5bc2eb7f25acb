//! Validates the result with the server's rules, and takes out what it would reject.
//!
//! Invariant: nothing that restricts access is just removed. Its rule denies instead, or its virtual server is disabled.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::json::read_draft_fully;
use ballast_model::{Config, Edit, FieldError, Kind, Rejection};
use serde_json::{Value, json};

use super::{ORIGIN, RESTRICTS};
use crate::context::{Context, Id};
use crate::note::Note;
use crate::policy::denial;

/// A removal can make what contains it, or refers to it, invalid in turn.
const ROUND_MAX_COUNT: usize = 24;
/// Fields of a rule or virtual server that limit who gets in.
const GUARDS: [&str; 10] = [
    "basic_auth",
    "by_name",
    "client_auth",
    "connection_rules",
    "forward_auth",
    "accept_proxy_protocol",
    "policies",
    "packets",
    "require_jwt",
    "waf",
];

const RULE_LISTS: [&str; 3] = ["protections", "routes", "rules"];

/// The stand-ins for files and variables, by their pointers.
type Placeholders = BTreeSet<String>;

pub(super) fn repair(cx: &mut Context<'_>, document: &mut Value) {
    let mut reasons = BTreeMap::new();
    for _ in 0..ROUND_MAX_COUNT {
        let errors = errors(cx, document);
        if errors.is_empty() || !cx.spend(document.to_string().len() / 8) {
            return;
        }
        // Later elements of a list go first, so that the pointers to earlier ones stay valid.
        let key = |pointer: &str| {
            pointer.split('/').skip(1).map(|it| (it.len(), it.to_owned())).collect()
        };
        let errors: BTreeMap<Vec<_>, _> =
            errors.into_iter().map(|it| (key(&it.pointer), it)).collect();
        let mut last_unit = String::new();
        for (path, error) in errors.into_iter().rev() {
            let path: Vec<_> = path.iter().map(|it| it.1.as_str()).collect();
            let unit =
                pointer(
                    &path[..path.len().min(
                        if path.get(3).is_some_and(|it| RULE_LISTS.contains(it)) { 5 } else { 4 },
                    )],
                );
            if unit != last_unit && !last_unit.starts_with(&format!("{unit}/")) {
                take_out(cx, document, (&path, &error), &mut reasons);
            }
            last_unit = unit;
        }
    }
}

fn pointer(path: &[&str]) -> String {
    path.iter().flat_map(|it| ["/", it]).collect()
}

/// Reports an error, and removes the smallest part of the document that contains it.
fn take_out(
    cx: &mut Context<'_>,
    document: &mut Value,
    (path, error): (&[&str], &FieldError),
    reasons: &mut BTreeMap<(Id, String), Note>,
) {
    let origin = |length| document.pointer(&pointer(&path[..length]))?.get(ORIGIN)?.as_u64();
    let Some(id) = (2..=path.len()).rev().find_map(origin).map(|it| Id(it as usize)) else {
        return;
    };
    let field: Vec<_> =
        path.iter().skip(3).filter(|it| it.parse::<usize>().is_err()).copied().collect();
    let name = document.pointer(&pointer(&path[..2])).and_then(|it| it["name"].as_str());
    let resource = format!("{}/{}", path[0].replace('_', "-"), name.unwrap_or_default());
    // A removal causes further errors, which would only hide the first.
    let why = reasons.entry((id, resource.clone())).or_insert_with(|| {
        let field = if field.is_empty() { "spec".to_owned() } else { field.join(".") };
        note!("In the resulting {}, `{}` {}. Configure it by hand.", resource, field, error.message)
    });
    let why = why.clone();
    let is_guard = path.iter().skip(3).any(|it| GUARDS.contains(it));
    let is_in_list =
        matches!(path, ["policies" | "sites", _, _, list, ..] if RULE_LISTS.contains(list));
    let is_rule = is_in_list && path.len() > 4;
    let whole = document.pointer_mut(&pointer(&path[..if is_rule { 5 } else { 2 }]));
    let Some(whole) = whole else { return };
    let mut length = path.len();
    if is_rule && path[3] == "protections" {
        let mut protection = json!({ "name": whole["name"], "deny": true, ORIGIN: id.0 });
        for selector in
            ["routes", "except_routes", "when"].into_iter().filter(|it| path.get(5) != Some(it))
        {
            crate::address::merge(&mut protection, json!({ selector: whole[selector] }));
        }
        *whole = protection;
        return cx.denied(id, why);
    } else if path[0] == "sites" && !is_rule && (is_guard || is_in_list) {
        let spec = &whole["spec"];
        whole["spec"] = json!({ "domains": spec["domains"], "virtual_servers": spec["virtual_servers"], "routes": [denial(cx, id)] });
        whole["spec"]["routes"][0]["name"] = json!("unconverted");
        return cx.denied(id, why);
    } else if is_rule
        && (is_guard
            || whole[RESTRICTS] == true
            || path.get(5) == Some(&"variables") && !whole["when"].is_null())
    {
        let mut rule = denial(cx, id);
        let when = whole.get("when").filter(|_| path.get(5) != Some(&"when"));
        crate::address::merge(
            &mut rule,
            json!({ "name": whole["name"], "when": when, ORIGIN: id.0 }),
        );
        *whole = rule;
        return cx.denied(id, why);
    } else if is_rule && (path.get(5) == Some(&"action") || path.get(5) == Some(&"fastcgi")) {
        // The pool's own FastCGI settings could run other scripts.
        whole.as_object_mut().and_then(|it| it.remove("fastcgi"));
        // Later rules are not meant for these requests.
        whole["action"] = json!({ "respond": { "status": 503 } });
        return cx.unconverted(id, why);
    } else if is_rule && path.get(5).is_none_or(|it| *it == "when") {
        length = 5;
    } else if is_guard && path[0] == "virtual_servers" {
        whole["spec"]["enabled"] = json!(false);
        cx.denied(id, note!("The virtual server is disabled, because one of its restrictions is not valid in Ballast."));
    } else if path.first() == Some(&"policies") && path.len() <= 4 {
        whole["spec"] = json!({ "rules": [denial(cx, id)] });
        whole["spec"]["rules"][0]["name"] = json!("unconverted");
        return cx.denied(id, why);
    }
    cx.unconverted(id, why);
    while length > 2 && (length == 3 || document.pointer(&pointer(&path[..length])).is_none()) {
        length -= 1;
    }
    if length == 2 {
        cx.unconverted(id, note!("The result has no {}.", resource));
    }
    remove(document, &path[..length]);
}

fn remove(document: &mut Value, path: &[&str]) {
    let Some((key, parent)) = path.split_last() else { return };
    let key = key.replace("~1", "/").replace("~0", "~");
    match document.pointer_mut(&pointer(parent)) {
        Some(Value::Object(fields)) => drop(fields.remove(&key)),
        Some(Value::Array(list)) => {
            drop(key.parse().ok().filter(|i| *i < list.len()).map(|i| list.remove(i)));
        }
        _ => {}
    }
}

fn errors(cx: &mut Context<'_>, document: &Value) -> Vec<FieldError> {
    let (mut errors, mut edits, mut pointers) = (Vec::new(), Vec::new(), BTreeMap::new());
    let mut placeholders = Placeholders::new();
    for (key, list) in document.as_object().into_iter().flatten() {
        let Some(kind) = Kind::from_noun(key) else { continue };
        for (i, resource) in list.as_array().into_iter().flatten().enumerate() {
            let mut pointer = format!("/{key}/{i}");
            let resource = filled(resource, &mut pointer, &mut placeholders);
            match read_draft_fully(kind, resource, &pointer) {
                Ok(mut draft) => {
                    draft.tidy();
                    let edit = Edit::put(draft, "");
                    pointers.insert(edit.resource(), pointer);
                    edits.push(edit);
                }
                Err(found) => errors.extend(found),
            }
        }
    }
    cx.spend(100 * edits.len());
    if let (true, Err(Rejection::Invalid { errors: found })) =
        (errors.is_empty(), Config::default().edited(&edits, 1, 0))
    {
        errors.extend(found.into_iter().filter_map(|mut error| {
            error.pointer.insert_str(0, pointers.get(error.resource.as_ref()?)?);
            Some(error)
        }));
    }
    // The server adds the rest of a key or password when it stores one.
    let is_secret =
        |it: &FieldError| it.code == "required" && it.pointer.ends_with("/private_key_pem");
    errors.retain(|it| !placeholders.contains(&it.pointer) && !is_secret(it));
    errors
}

/// A copy without origins, and with stand-ins for what is read when the result is applied.
fn filled(value: &Value, pointer: &mut String, placeholders: &mut Placeholders) -> Value {
    if let Some(stand_in) = stand_in(value, pointer, placeholders.len()) {
        placeholders.insert(pointer.clone());
        return stand_in;
    }
    let mut below = |segment: &str, value| {
        let length = pointer.len();
        pointer.extend(["/", &segment.replace('~', "~0").replace('/', "~1")]);
        let value = filled(value, pointer, placeholders);
        pointer.truncate(length);
        value
    };
    match value {
        Value::Array(list) => {
            list.iter().enumerate().map(|(i, it)| below(&i.to_string(), it)).collect()
        }
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(key, _)| *key != ORIGIN && *key != RESTRICTS);
            fields.map(|(key, it)| (key.clone(), below(key, it))).collect()
        }
        _ => value.clone(),
    }
}

fn stand_in(value: &Value, pointer: &str, count: usize) -> Option<Value> {
    let pem = |label| format!("-----BEGIN {label}-----\nMAA=\n-----END {label}-----\n");
    let field = pointer.rsplit('/').find(|it| it.parse::<usize>().is_err()).unwrap_or_default();
    value.get("$file").or(value.get("$env")).or(value.get("$env-value"))?;
    Some(match field {
        _ if value.get("$env-value").is_some() => json!(200 + count % 50),
        "address" | "addresses" => {
            json!(format!("198.18.{}.{}", count / 250 % 250, count % 250 + 1))
        }
        // A replacement can refer to the pattern's groups.
        "pattern" | "extract" => {
            let text = value["$env"].as_str().unwrap_or_default();
            let pieces = text.split("$$").map(|it| it.replace("${", "\\{"));
            json!(pieces.collect::<Vec<_>>().join("$"))
        }
        "private_key_pem" => json!(pem("PRIVATE KEY")),
        "crl_pem" => json!(pem("X509 CRL")),
        "chain_pem" | "ca_pem" => json!(pem("CERTIFICATE")),
        _ => json!(format!("value{count}")),
    })
}
