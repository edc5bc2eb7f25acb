//! Translation catalogs: one text file per language, described in `admin-ui/locales/README.md`.
//!
//! English is not in a catalog. Whatever a catalog lacks is shown in English.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::base::message::{CLAUSES, KIND, LIST, Message, MessageKey, RESOURCE};

/// The translations for one language, by section and key.
#[derive(Debug, Default)]
pub struct Catalog(BTreeMap<String, BTreeMap<String, String>>);

impl Catalog {
    /// Parses a catalog file. Malformed lines are ignored.
    pub fn parse(text: &str) -> Self {
        let mut sections = BTreeMap::new();
        let mut section: Option<&mut BTreeMap<_, _>> = None;
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                section = Some(sections.entry(name.to_owned()).or_default());
            } else if let (Some(section), Some((key, text))) = (&mut section, entry(line)) {
                section.insert(key, text);
            }
        }
        Self(sections)
    }

    /// Looks up a translation.
    pub fn get(&self, section: &str, key: &str) -> Option<&str> {
        self.0.get(section)?.get(key).map(String::as_str)
    }

    /// The keys and translations of a section.
    pub fn entries(&self, section: &str) -> impl Iterator<Item = (&str, &str)> {
        self.0.get(section).into_iter().flatten().map(|(key, text)| (key.as_str(), text.as_str()))
    }

    /// Translates a message. Returns `None` if the ID or a parameter is unknown, as with a message from a newer node.
    pub fn message(&self, key: &MessageKey) -> Option<String> {
        let parameter = |name: &str| key.parameters.get(name);
        let kind = || self.get("kinds", parameter(KIND)?.as_str()?);
        match key.id.as_str() {
            KIND => kind().map(str::to_owned),
            RESOURCE => Some(format!("{} {}", kind()?, parameter("name")?.as_str()?)),
            LIST => Some(self.value(parameter("items")?, ", ")),
            CLAUSES => Some(self.value(parameter("items")?, "; ")),
            id => {
                let value = |name: &str| Some(self.value(parameter(name)?, ", "));
                expand(self.get("messages", id)?, &value, push_spaced)
            }
        }
    }

    /// Strings are shown as they are. Nested messages are translated where possible.
    fn value(&self, parameter: &Value, separator: &str) -> String {
        if let Some(text) = parameter.as_str() {
            return text.to_owned();
        }
        let text = |Message { text, key }| key.and_then(|key| self.message(&key)).unwrap_or(text);
        let texts: Vec<_> = Message::all_in(parameter).into_iter().map(text).collect();
        texts.join(self.get("phrases", separator).unwrap_or(separator))
    }
}

/// Replaces each `{name}` in a template; `{{` and `}}` are braces, as in `format!`. Returns `None` if the template is
/// malformed or a parameter is missing.
pub fn fill(template: &str, parameter: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    expand(template, parameter, String::push_str)
}

/// Whether Chinese typography puts a space between these characters: one is Chinese, the other a Latin letter or digit.
pub fn needs_space(a: char, b: char) -> bool {
    let is_chinese = |c| ('\u{4e00}'..='\u{9fff}').contains(&c);
    (is_chinese(a) && b.is_ascii_alphanumeric()) || (a.is_ascii_alphanumeric() && is_chinese(b))
}

/// Parses `key | text`. Either side may be a JSON string.
fn entry(line: &str) -> Option<(String, String)> {
    let unquote = |text: &str| match text.starts_with('"') {
        true => serde_json::from_str(text).ok(),
        false => Some(text.to_owned()),
    };
    let end = if line.starts_with('"') { line.find("\" | ")? + 1 } else { line.find(" | ")? };
    let (key, text) = line.split_at(end);
    Some((unquote(key)?, unquote(text.strip_prefix(" | ")?.trim())?))
}

fn expand(
    template: &str,
    parameter: &dyn Fn(&str) -> Option<String>,
    push: fn(&mut String, &str),
) -> Option<String> {
    let mut filled = String::new();
    let mut rest = template;
    while let Some(at) = rest.find(['{', '}']) {
        push(&mut filled, &rest[..at]);
        rest = &rest[at..];
        if rest.starts_with("{{") || rest.starts_with("}}") {
            filled.push_str(&rest[..1]);
            rest = &rest[2..];
        } else {
            let (name, after) = rest.strip_prefix('{')?.split_once('}')?;
            push(&mut filled, &parameter(name)?);
            rest = after;
        }
    }
    push(&mut filled, rest);
    Some(filled)
}

/// Appends a piece, after a space where Chinese and Latin text would touch.
fn push_spaced(text: &mut String, piece: &str) {
    let seam = text.chars().next_back().zip(piece.chars().next());
    if seam.is_some_and(|(last, first)| needs_space(last, first)) {
        text.push(' ');
    }
    text.push_str(piece);
}
