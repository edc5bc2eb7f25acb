//! Converts between the text of an input and a value in a document.
//!
//! Invariant: text that cannot be parsed is kept as a string, which the validation in `crate::document` then reports.

use serde_json::{Map, Number, Value};

use crate::forms::{Field, Forms, Shape};

mod escapes;
pub(crate) mod idn;

/// List fields whose values contain no spaces or commas. Other lists take one value per line.
const WORD_LISTS: [&str; 22] = [
    "addresses",
    "allow_sources",
    "allowed_networks",
    "alpn_protocols",
    "cidrs",
    "contacts",
    "content_type",
    "exempt_sources",
    "expect_status",
    "member_addresses",
    "method",
    "port_ranges",
    "remove",
    "request_headers",
    "resolvers",
    "response_headers",
    "routes",
    "scopes",
    "source",
    "trusted_proxies",
    "trusted_sources",
    "upgrades",
];

/// The text format of a value in an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InputFormat {
    /// An integer, or any number.
    Number {
        is_whole: bool,
    },
    /// One list entry per line.
    Lines(Entry),
    /// One `name = value` per line.
    Pairs,
    /// One `Name: value` or `Name = value` per line.
    Headers,
    /// A host name, which may be internationalized.
    Host,
    /// An IP address, optionally with a prefix length that goes into another field.
    Prefixed,
    Json,
    Text,
    /// Text with backslash escapes for control characters, which a one-line input would drop.
    Escaped,
    /// Text without surrounding whitespace, such as a name.
    Word,
}

/// The type of a list's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    /// IP addresses, separated by line breaks, commas or spaces.
    Address,
    /// Numbers, separated in the same way.
    Number,
    /// Host names, separated in the same way.
    Host,
    /// Other values that never contain a separator, such as scopes, methods and networks.
    Word,
    Text,
}

impl InputFormat {
    /// The format for a type, or `None` if the type has dedicated controls.
    pub(crate) fn of(forms: &Forms, shape: &Shape) -> Option<Self> {
        Some(match forms.resolve(shape) {
            Shape::Address => Self::Word,
            Shape::Text => Self::Text,
            Shape::Json | Shape::Named(_) => Self::Json,
            Shape::List(entry) => match forms.resolve(entry) {
                Shape::Address => Self::Lines(Entry::Address),
                Shape::Number { .. } => Self::Lines(Entry::Number),
                Shape::Text => Self::Lines(Entry::Text),
                _ => return None,
            },
            Shape::Map => Self::Pairs,
            Shape::Number { is_whole } => Self::Number { is_whole: *is_whole },
            Shape::Choice(_) | Shape::Object(_) | Shape::Toggle | Shape::Variants(_) => {
                return None;
            }
        })
    }

    /// The format for a field, which also depends on whether whitespace is significant in it.
    pub(crate) fn of_field(forms: &Forms, field: &Field) -> Option<Self> {
        Some(match (Self::of(forms, &field.shape)?, field.name.as_str()) {
            (Self::Text, _) if is_verbatim(field) => Self::Text,
            (Self::Text, "host" | "server_name") if field.shape == Shape::Text => Self::Host,
            (Self::Text, _) => Self::Word,
            (Self::Pairs, "add" | "set") => Self::Headers,
            (Self::Lines(Entry::Text), "domains" | "host" | "names" | "server_names") => {
                Self::Lines(Entry::Host)
            }
            (Self::Lines(Entry::Text), name) if WORD_LISTS.contains(&name) => {
                Self::Lines(Entry::Word)
            }
            (manner, _) => manner,
        })
    }

    /// Switches to backslash escapes if the field at `pointer`, whose initial value is `value`, needs them.
    pub(crate) fn with_escapes(self, field: &Field, pointer: &str, value: Option<&Value>) -> Self {
        let is_payload = field.name == "send"
            || (pointer.starts_with("/spec/tcp/steps/")
                && matches!(field.name.as_str(), "expect" | "send_line"));
        let has_controls = value
            .and_then(Value::as_str)
            .is_some_and(|it| it.contains(|c: char| c.is_ascii_control()));
        let is_one_line = matches!(self, Self::Text | Self::Word) && !field.is_long();
        if is_one_line && (is_payload || has_controls) { Self::Escaped } else { self }
    }

    /// Whether the format needs a multi-line input.
    pub(crate) fn is_multiline(self) -> bool {
        matches!(self, Self::Lines(_) | Self::Pairs | Self::Headers | Self::Json)
    }

    /// Parses the input. `None` if it is blank.
    pub(crate) fn read(self, typed: &str) -> Option<Value> {
        if typed.trim().is_empty() {
            return None;
        }
        Some(match self {
            Self::Number { is_whole } => number(typed, is_whole),
            Self::Lines(entry) => Value::Array(lines(entry, typed)),
            Self::Pairs => pairs(typed, &['=']).unwrap_or_else(|| Value::from(typed)),
            Self::Headers => pairs(typed, &[':', '=']).unwrap_or_else(|| Value::from(typed)),
            Self::Host => Value::from(idn::to_ascii(typed.trim())),
            Self::Prefixed => Value::from(split_prefix(typed).map_or(typed.trim(), |it| it.0)),
            Self::Json => serde_json::from_str(typed).unwrap_or_else(|_| Value::from(typed)),
            Self::Text => Value::from(typed),
            Self::Escaped => Value::from(escapes::decode(typed)),
            Self::Word => Value::from(typed.trim()),
        })
    }

    /// Formats a value for an input.
    pub(crate) fn write(self, value: Option<&Value>) -> String {
        match value {
            None | Some(Value::Null) => String::new(),
            Some(Value::String(text)) if self == Self::Escaped => escapes::encode(text),
            Some(Value::String(text)) => text.clone(),
            Some(value) if self == Self::Json => {
                serde_json::to_string_pretty(value).unwrap_or_default()
            }
            Some(Value::Array(entries)) => {
                let lines: Vec<String> =
                    entries.iter().map(|it| Self::Text.write(Some(it))).collect();
                lines.join("\n")
            }
            Some(Value::Object(pairs)) => {
                let separator = if self == Self::Headers { ": " } else { " = " };
                let line = |(name, value): (&String, &Value)| {
                    format!("{name}{separator}{}", Self::Text.write(Some(value)))
                };
                pairs.iter().map(line).collect::<Vec<_>>().join("\n")
            }
            Some(other) => other.to_string(),
        }
    }
}

/// Splits `192.0.2.1/24` into the address and the prefix length.
pub(crate) fn split_prefix(typed: &str) -> Option<(&str, u8)> {
    let (address, length) = typed.trim().split_once('/')?;
    Some((address, length.parse().ok()?))
}

/// Whether leading and trailing whitespace can be part of the value.
fn is_verbatim(field: &Field) -> bool {
    match field.name.as_str() {
        "equals" | "expect" | "expect_body" | "expect_regex" | "send" | "send_line" => true,
        "extract" | "find" | "replace" => true,
        // Optional in a header, cookie or query match; required in a path match, and paths have no spaces.
        "prefix" | "regex" => !field.is_required,
        _ => field.is_long() || field.is_secret(),
    }
}

fn number(typed: &str, is_whole: bool) -> Value {
    let text = typed.trim();
    let whole = text.parse::<u64>().map(Number::from);
    let whole = whole.or_else(|_| text.parse::<i64>().map(Number::from));
    match whole {
        Ok(whole) => Value::Number(whole),
        Err(_) if is_whole => Value::from(typed),
        Err(_) => {
            let number = text.parse().ok().and_then(Number::from_f64);
            number.map_or_else(|| Value::from(typed), Value::Number)
        }
    }
}

fn lines(entry: Entry, typed: &str) -> Vec<Value> {
    let is_end = |c: char| match entry {
        Entry::Text => c == '\n',
        Entry::Address | Entry::Host | Entry::Number | Entry::Word => {
            c.is_whitespace() || matches!(c, ',' | ';' | '，')
        }
    };
    let found = typed.split(is_end).map(str::trim).filter(|text| !text.is_empty());
    let value = |text: &str| match entry {
        Entry::Number => number(text, true),
        Entry::Host => Value::from(idn::to_ascii(text)),
        Entry::Address | Entry::Text | Entry::Word => Value::from(text),
    };
    found.map(value).collect()
}

/// None if a line has no separator or repeats a name.
fn pairs(typed: &str, separators: &[char]) -> Option<Value> {
    let mut pairs = Map::new();
    for line in typed.lines().filter(|line| !line.trim().is_empty()) {
        let (name, value) = line.split_once(separators)?;
        if pairs.insert(name.trim().to_owned(), Value::from(value.trim())).is_some() {
            return None;
        }
    }
    Some(Value::Object(pairs))
}

#[cfg(test)]
mod tests;
