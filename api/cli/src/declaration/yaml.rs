//! Reads YAML 1.2 with its core schema: `no`, `on` and `22:22` are strings, and `1.20` is a number.
//!
//! Invariant: accepted input is unambiguous, and a small input never expands to a large value. Duplicate keys are
//! rejected, as are numbers that YAML 1.1 parsers read differently. Alias expansion is bounded.

use std::collections::BTreeMap;

use ballast_model::json::JsonError;
use ballast_model::json::references::{ENV, ENV_VALUE, FILE};
use saphyr_parser::{Event, Parser, ScalarStyle, Span, StrInput, Tag};
use serde_json::{Map, Number, Value};

use super::places::{Children, Places};
use super::strings::takes_string;

/// Maximum nesting depth of lists and objects. The server reads JSON to the same depth.
const DEPTH_MAX: usize = 100;
/// Maximum amount of data that anchors and aliases may copy, in bytes.
const REPEATED_MAX_BYTES: usize = 64 * 1024 * 1024;
/// Approximate memory overhead of a value, excluding its text, in bytes.
const VALUE_BYTES: usize = 128;

/// One document in a file.
#[derive(Clone, Debug)]
pub(super) struct Document {
    /// The document's content.
    pub(super) value: Value,
    /// The source locations of its values.
    pub(super) places: Places,
}

/// Parses every document in `text`.
pub(super) fn parse(text: &str) -> Result<Vec<Document>, JsonError> {
    let parser = Parser::new_from_str(text);
    let mut reader =
        Reader { parser, anchors: BTreeMap::new(), repeated_bytes: 0, keys: Vec::new() };
    let mut documents = Vec::new();
    loop {
        match reader.next()? {
            (Event::StreamEnd, _) => return Ok(documents),
            (Event::DocumentStart(_), _) => {
                let first = reader.next()?;
                let Read { value, places, .. } = reader.value(first, 0)?;
                documents.push(Document { value, places });
            }
            _ => {}
        }
    }
}

/// A parsed value.
#[derive(Clone)]
struct Read {
    value: Value,
    places: Places,
    /// Its approximate size in memory.
    bytes: usize,
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// Anchored values, by the parser's anchor ID.
    anchors: BTreeMap<usize, Read>,
    repeated_bytes: usize,
    /// The keys that lead to the value being read.
    keys: Vec<String>,
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<(Event<'a>, Span), JsonError> {
        match self.parser.next_event() {
            Some(Ok(event)) => Ok(event),
            Some(Err(error)) => Err(JsonError {
                why: error.info().to_owned(),
                line: error.marker().line(),
                column: error.marker().col() + 1,
            }),
            None => Err(error_at(Span::default(), "unexpected end of file")),
        }
    }

    fn value(&mut self, (event, span): (Event<'a>, Span), depth: usize) -> Result<Read, JsonError> {
        if depth > DEPTH_MAX {
            return Err(error_at(span, "lists and objects are nested too deeply"));
        }
        let (read, anchor) = match event {
            Event::Alias(anchor) => {
                let repeated = self.anchors.get(&anchor).cloned();
                let repeated = repeated.ok_or_else(|| {
                    error_at(span, "recursive alias: it refers to a value that contains it")
                })?;
                self.repeat(repeated.bytes, span)?;
                return Ok(repeated);
            }
            Event::Scalar(text, style, anchor, tag) => {
                let is_null = plain(&text).is_ok_and(|(value, _)| value.is_null());
                let is_string = tag.is_none() && !is_null && takes_string(&self.keys);
                let style = if is_string { ScalarStyle::DoubleQuoted } else { style };
                (scalar(&text, style, tag.as_deref(), span)?, anchor)
            }
            Event::SequenceStart(anchor, tag) => {
                check_tag(tag.as_deref(), "seq", span)?;
                (self.list(span, depth)?, anchor)
            }
            Event::MappingStart(anchor, tag) => {
                check_tag(tag.as_deref(), "map", span)?;
                (self.object(span, depth)?, anchor)
            }
            _ => return Err(error_at(span, "a value is missing")),
        };
        if anchor > 0 {
            self.repeat(read.bytes, span)?;
            self.anchors.insert(anchor, read.clone());
        }
        Ok(read)
    }

    /// Counts a copy of a value against the expansion limit.
    fn repeat(&mut self, bytes: usize, span: Span) -> Result<(), JsonError> {
        self.repeated_bytes = self.repeated_bytes.saturating_add(bytes);
        if self.repeated_bytes > REPEATED_MAX_BYTES {
            return Err(error_at(
                span,
                "aliases expand to too much data; use fewer or smaller aliases",
            ));
        }
        Ok(())
    }

    fn list(&mut self, span: Span, depth: usize) -> Result<Read, JsonError> {
        let (mut values, mut places, mut bytes) = (Vec::new(), Vec::new(), VALUE_BYTES);
        loop {
            let next = self.next()?;
            if next.0 == Event::SequenceEnd {
                break;
            }
            let read = self.value(next, depth + 1)?;
            bytes += read.bytes;
            values.push(read.value);
            places.push(read.places);
        }
        let within = Children::List(places);
        let places = Places { within, ..Places::of_line(span.start.line()) };
        Ok(Read { value: Value::Array(values), places, bytes })
    }

    fn object(&mut self, span: Span, depth: usize) -> Result<Read, JsonError> {
        let mut fields = Map::new();
        let mut places = BTreeMap::<String, Places>::new();
        let (mut merged, mut bytes) = (None, VALUE_BYTES);
        loop {
            let (event, at) = self.next()?;
            let (key, is_merge) = match event {
                Event::MappingEnd => break,
                Event::Scalar(text, style, _, tag) => {
                    let is_merge = text == "<<" && style == ScalarStyle::Plain && tag.is_none();
                    (text.into_owned(), is_merge)
                }
                _ => return Err(error_at(at, "a key must be a string")),
            };
            let next = self.next()?;
            self.keys.push(key.clone());
            let read = self.value(next, depth + 1)?;
            self.keys.pop();
            bytes += read.bytes + key.len();
            if is_merge {
                if merged.replace((read, at)).is_some() {
                    return Err(error_at(
                        at,
                        "duplicate merge key <<; use a list instead, such as <<: [*one, *two]",
                    ));
                }
                continue;
            }
            if let Some(first) = places.get(&key) {
                let why = format!("duplicate key {key:?}; first defined on line {}", first.line);
                return Err(error_at(at, why));
            }
            places.insert(key.clone(), Places { line: at.start.line(), ..read.places });
            fields.insert(key, read.value);
        }
        if let Some((read, at)) = merged {
            merge(read, at, &mut fields, &mut places)?;
        }
        let within = Children::Fields(places);
        let places = Places { within, ..Places::of_line(span.start.line()) };
        Ok(Read { value: Value::Object(fields), places, bytes })
    }
}

/// Adds the fields of `<<` that the object does not have itself (<https://yaml.org/type/merge.html>).
fn merge(
    read: Read,
    at: Span,
    fields: &mut Map<String, Value>,
    places: &mut BTreeMap<String, Places>,
) -> Result<(), JsonError> {
    let sources: Vec<_> = match (read.value, read.places.within) {
        (Value::Array(values), Children::List(places)) => {
            values.into_iter().zip(places.into_iter().map(|it| it.within)).collect()
        }
        one => vec![one],
    };
    for source in sources {
        let (Value::Object(values), Children::Fields(mut from)) = source else {
            return Err(error_at(
                at,
                "the merge key << requires an object or a list of objects, such as <<: *name",
            ));
        };
        for (key, value) in values {
            if !fields.contains_key(&key) {
                places.insert(key.clone(), from.remove(&key).unwrap_or_default());
                fields.insert(key, value);
            }
        }
    }
    Ok(())
}

fn error_at(span: Span, why: impl Into<String>) -> JsonError {
    let start = span.start;
    JsonError { why: why.into(), line: start.line().max(1), column: start.col() + 1 }
}

/// Rejects any tag on a list or an object other than the default one.
fn check_tag(tag: Option<&Tag>, usual: &str, span: Span) -> Result<(), JsonError> {
    match tag {
        Some(tag) if !(tag.is_yaml_core_schema() && tag.suffix == usual) => Err(unknown(tag, span)),
        _ => Ok(()),
    }
}

fn unknown(tag: &Tag, span: Span) -> JsonError {
    let tag = if tag.is_yaml_core_schema() { format!("!!{}", tag.suffix) } else { tag.to_string() };
    let why = format!(
        "tag {tag:?} is not valid here; the supported tags are !env, !env-value and !file, followed by a \
            string"
    );
    error_at(span, why)
}

fn scalar(
    text: &str,
    style: ScalarStyle,
    tag: Option<&Tag>,
    span: Span,
) -> Result<Read, JsonError> {
    let reference = |key: &str| {
        let mut fields = Map::new();
        fields.insert(key.to_owned(), text.into());
        (Value::Object(fields), None)
    };
    let (value, hint) = match tag {
        None if style == ScalarStyle::Plain => plain(text).map_err(|why| error_at(span, why))?,
        None => (text.into(), None),
        Some(tag) if tag.is_yaml_core_schema() => {
            let (value, hint) = match tag.suffix.as_str() {
                "str" => (text.into(), None),
                _ => plain(text).map_err(|why| error_at(span, why))?,
            };
            let fits = match tag.suffix.as_str() {
                "str" => true,
                "int" => value.is_i64() || value.is_u64(),
                "float" => value.is_number(),
                "bool" => value.is_boolean(),
                "null" => value.is_null(),
                _ => false,
            };
            if !fits {
                return Err(unknown(tag, span));
            }
            (value, hint)
        }
        Some(tag) => match (tag.handle.as_str(), tag.suffix.as_str()) {
            ("!", "env") => reference(ENV),
            ("!", "env-value") => reference(ENV_VALUE),
            ("!", "file") => reference(FILE),
            // The non-specific tag makes any scalar a string (YAML 1.2 §6.9.1).
            ("", "!") | ("!", "") => (text.into(), None),
            _ => return Err(unknown(tag, span)),
        },
    };
    let places =
        Places { hint, is_reference: value.is_object(), ..Places::of_line(span.start.line()) };
    Ok(Read { value, places, bytes: VALUE_BYTES + text.len() })
}

/// Resolves an unquoted scalar (YAML 1.2 §10.3.2). Also returns a hint in case the author meant another type.
///
/// # Errors
/// Fails if YAML parsers disagree on the value, or if JSON cannot represent it.
pub(super) fn plain(text: &str) -> Result<(Value, Option<Box<str>>), String> {
    let value = match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" => Value::Bool(true),
        "false" | "False" | "FALSE" => Value::Bool(false),
        _ => match number(text)? {
            Some(number) => Value::Number(number),
            None => return Ok((text.into(), hint_of_text(text))),
        },
    };
    let hint = match &value {
        Value::Null if text.is_empty() => None,
        Value::Null => Some(format!("unquoted {text} is null; write \"{text}\" for a string")),
        Value::Bool(_) => {
            Some(format!("unquoted {text} is a boolean; write \"{text}\" for a string"))
        }
        _ => Some(format!("unquoted {text} is a number; write \"{text}\" for a string")),
    };
    Ok((value, hint.map(String::into_boxed_str)))
}

/// Returns a hint for a string that YAML 1.1 parsers read as another type.
fn hint_of_text(text: &str) -> Option<Box<str>> {
    let is_switch =
        ["y", "n", "yes", "no", "on", "off"].iter().any(|it| it.eq_ignore_ascii_case(text));
    let is_numeric = text.bytes().all(|byte| byte.is_ascii_digit() || b":_,.".contains(&byte));
    let hint = match (is_switch, is_numeric) {
        (true, _) => format!("{text} is a string in YAML 1.2; write true or false"),
        (false, true) => format!("{text} is a string; a number must contain only digits"),
        (false, false) => return None,
    };
    Some(hint.into_boxed_str())
}

fn number(text: &str) -> Result<Option<Number>, String> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let too_large = || format!("{text} is too large for a number; quote it if it is a string");
    let based = [("0x", 16), ("0o", 8)].into_iter().find_map(|(prefix, base)| {
        let digits = text.strip_prefix(prefix)?;
        let fits = !digits.is_empty() && digits.chars().all(|digit| digit.is_digit(base));
        fits.then_some((digits, base))
    });
    if let Some((digits, base)) = based {
        let number = u64::from_str_radix(digits, base).map_err(|_| too_large())?;
        return Ok(Some(number.into()));
    }
    if matches!(digits, ".inf" | ".Inf" | ".INF") || matches!(text, ".nan" | ".NaN" | ".NAN") {
        return Err(format!("{text} is not a supported number; quote it if it is a string"));
    }
    if digits.is_empty() || !digits.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return Ok(None);
    }
    if digits.bytes().all(|byte| byte.is_ascii_digit()) {
        if digits.len() > 1 && digits.starts_with('0') {
            return Err(format!(
                "{text} has a leading zero, which some parsers read as octal; write \"{text}\" for a string, or \
                 remove the zero for a number"
            ));
        }
        let unsigned = text.strip_prefix('+').unwrap_or(text);
        let number = unsigned.parse::<u64>().map(Number::from);
        let number = number.or_else(|_| unsigned.parse::<i64>().map(Number::from));
        return number.map(Some).map_err(|_| too_large());
    }
    if !digits.bytes().all(|byte| byte.is_ascii_digit() || b".eE+-".contains(&byte)) {
        return Ok(None);
    }
    match text.parse::<f64>() {
        Ok(number) => Number::from_f64(number).map(Some).ok_or_else(too_large),
        Err(_) => Ok(None),
    }
}

#[cfg(test)]
mod tests;
