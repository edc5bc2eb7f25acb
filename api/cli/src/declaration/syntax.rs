//! Finds out whether a file is JSON or YAML, and parses it.

use std::path::Path;

use ballast_model::json;
use serde_json::Value;

use super::files::Source;
use super::places;
use super::yaml::{self, Document};

pub(super) fn is_empty(source: &Source) -> bool {
    json::decode(&source.bytes).is_ok_and(|text| text.trim().is_empty())
}

/// Whether the file at `path` holds nothing but empty lists.
pub(crate) fn only_names_kinds(path: &Path) -> bool {
    let Ok(bytes) = std::fs::read(path) else { return false };
    let is_empty_list = |value: &Value| value.as_array().is_some_and(Vec::is_empty);
    documents(&Source { path: path.to_owned(), bytes }).is_ok_and(|documents| {
        documents
            .iter()
            .all(|it| it.value.as_object().is_some_and(|lists| lists.values().all(is_empty_list)))
    })
}

/// Parses a file as JSON or YAML.
pub(super) fn documents(source: &Source) -> Result<Vec<Document>, json::JsonError> {
    let text = json::decode(&source.bytes)?;
    let extension = source.path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    let start = text.trim_start();
    let is_json = match extension.as_str() {
        // Some `.json` files actually contain YAML.
        "json" => !start.starts_with(|c: char| c.is_alphabetic() || c == '-'),
        "yaml" | "yml" => false,
        _ => start.starts_with(['{', '[']),
    };
    match json::parse(&text) {
        Ok(value) => Ok(vec![Document { value, places: places::of_json(&text) }]),
        Err(error) if is_json || start.is_empty() => Err(error),
        Err(_) => yaml::parse(&text),
    }
}

/// Parses YAML text into its documents.
pub(crate) fn yaml_documents(text: &str) -> Result<Vec<Value>, json::JsonError> {
    Ok(yaml::parse(text)?.into_iter().map(|document| document.value).collect())
}
