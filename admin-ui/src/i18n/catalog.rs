//! The API's errors and warnings in Chinese, by message ID. The console loads `assets/messages.txt` when Chinese is chosen.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use ballast_model::message::{CLAUSES, KIND, LIST, RESOURCE};
use ballast_model::{Kind, Message, MessageKey};
use serde::Deserialize;
use serde_json::Value;

static LOADED: OnceLock<Catalog> = OnceLock::new();

/// Templates by message ID, and titles by `=` and error code.
#[derive(Debug, Default)]
pub(crate) struct Catalog(BTreeMap<String, String>);

/// Loads the catalog from the file's text.
pub(crate) fn learn(text: &str) {
    LOADED.get_or_init(|| Catalog::parse(text));
}

/// The message in Chinese. `None` if it has no key, the ID is from a newer node, or the catalog is not loaded.
pub(super) fn translate(key: Option<&MessageKey>) -> Option<String> {
    LOADED.get()?.translate(key?)
}

/// The title of errors with this code.
pub(super) fn title(code: &str) -> Option<&'static str> {
    LOADED.get()?.0.get(&format!("={code}")).map(String::as_str)
}

impl Catalog {
    fn parse(text: &str) -> Self {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let entries = lines.filter_map(|line| line.split_once(" | "));
        Self(entries.map(|(id, chinese)| (id.to_owned(), chinese.trim().to_owned())).collect())
    }

    fn translate(&self, key: &MessageKey) -> Option<String> {
        let parameter = |name: &str| key.parameters.get(name);
        let kind = || Kind::deserialize(parameter(KIND)?).ok().map(crate::kind::in_chinese);
        match key.id.as_str() {
            KIND => kind().map(str::to_owned),
            RESOURCE => Some(format!("{} {}", kind()?, parameter("name")?.as_str()?)),
            LIST => Some(self.value(parameter("items")?, "、")),
            CLAUSES => Some(self.value(parameter("items")?, "；")),
            id => fill(self.0.get(id)?, |name| Some(self.value(parameter(name)?, "、"))),
        }
    }

    /// Strings are shown as they are. Nested messages are translated where possible.
    fn value(&self, parameter: &Value, separator: &str) -> String {
        if let Some(text) = parameter.as_str() {
            return text.to_owned();
        }
        let text =
            |Message { text, key, .. }| key.and_then(|key| self.translate(&key)).unwrap_or(text);
        Message::all_in(parameter).into_iter().map(text).collect::<Vec<_>>().join(separator)
    }
}

/// Replaces each `{name}`; `{{` and `}}` are braces, as in `format!`. `None` if a parameter is missing.
fn fill(template: &str, mut parameter: impl FnMut(&str) -> Option<String>) -> Option<String> {
    let mut filled = String::new();
    let mut rest = template;
    while let Some(at) = rest.find(['{', '}']) {
        append(&mut filled, &rest[..at]);
        rest = &rest[at..];
        if rest.starts_with("{{") || rest.starts_with("}}") {
            filled.push_str(&rest[..1]);
            rest = &rest[2..];
        } else {
            let (name, after) = rest.strip_prefix('{')?.split_once('}')?;
            append(&mut filled, &parameter(name)?);
            rest = after;
        }
    }
    append(&mut filled, rest);
    Some(filled)
}

/// Appends a piece, after a space where Chinese and Latin text would touch.
fn append(text: &mut String, piece: &str) {
    let seam = text.chars().next_back().zip(piece.chars().next());
    if seam.is_some_and(|(last, first)| crate::format::needs_space(last, first)) {
        text.push(' ');
    }
    text.push_str(piece);
}

#[cfg(test)]
mod tests;
