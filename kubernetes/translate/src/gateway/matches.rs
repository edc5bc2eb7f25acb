//! The conditions and the precedence of HTTPRoute and GRPCRoute matches.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::objects::{Field, Match};

const REGEX: &str = "RegularExpression";

/// The specification ranks exact paths, then prefixes by length, then the method, headers and query parameters. It leaves
/// regular expressions open; they come before prefixes, or `/` would hide them.
pub(super) fn compile(wanted: &Match) -> (Vec<Value>, [usize; 5]) {
    let (path, [kind, length]) = match &wanted.path {
        _ if wanted.method.is_object() => grpc_path(&wanted.method),
        Some(Field { r#type, value, .. }) if r#type == "Exact" => {
            (Some(json!({ "exact": value })), [3, 0])
        }
        Some(Field { r#type, value, .. }) if r#type == REGEX => {
            (Some(json!({"regex": anchored(value)})), [2, value.len()])
        }
        Some(Field { value, .. }) if value != "/" => {
            (Some(json!({ "prefix": value })), [1, value.trim_end_matches('/').len()])
        }
        _ => (None, [1, 0]),
    };
    let method = wanted.method.as_str().map(|it| json!({"method": [it]}));
    // Only the first of several spellings of a header counts.
    let mut names = BTreeSet::new();
    let headers: Vec<_> = wanted
        .headers
        .iter()
        .filter(|it| names.insert(it.name.to_ascii_lowercase()))
        .map(|it| field("header", it))
        .collect();
    let rank = [kind, length, method.is_some().into(), headers.len(), wanted.query_params.len()];
    let queries = wanted.query_params.iter().map(|it| field("query", it));
    (
        path.map(|it| json!({ "path": it }))
            .into_iter()
            .chain(method)
            .chain(headers)
            .chain(queries)
            .collect(),
        rank,
    )
}

/// A condition that Ballast accepts, for at least the requests that `wanted` is meant to match.
pub(super) fn broader(wanted: &Match) -> Value {
    let service = wanted.method["service"].as_str().map(|it| format!("/{it}"));
    let path =
        wanted.path.as_ref().map(|it| it.value.trim_start_matches('^').trim_end_matches('/'));
    crate::rules::literal_prefix(service.as_deref().or(path).unwrap_or_default())
}

/// Ranked by the length of the service, then by that of the method.
fn grpc_path(wanted: &Value) -> (Option<Value>, [usize; 2]) {
    let [service, method] = ["service", "method"].map(|it| wanted[it].as_str());
    let path = match (service, method) {
        (Some(service), Some(method)) if wanted["type"] != REGEX => {
            json!({"exact": format!("/{service}/{method}")})
        }
        (Some(service), None) if wanted["type"] != REGEX => {
            json!({"prefix": format!("/{service}")})
        }
        _ => {
            json!({"regex": format!("^/(?:{})/(?:{})$", service.unwrap_or("[^/]+"), method.unwrap_or("[^/]+"))})
        }
    };
    (Some(path), [1 + service.map_or(0, str::len), method.map_or(0, str::len)])
}

fn field(kind: &str, Field { r#type, name, value }: &Field) -> Value {
    let (test, value) =
        if r#type == REGEX { ("regex", anchored(value)) } else { ("equals", value.clone()) };
    json!({kind: {"name": name, test: value}})
}

fn anchored(pattern: &str) -> String {
    format!("^(?:{pattern})$")
}
