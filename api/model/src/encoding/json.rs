//! Reads JSON as people and their programs write it: with a byte-order mark, in UTF-16, with `null` for what is
//! not set.
//!
//! Invariant: what is read means one thing only. A key that stands twice in an object is refused, where readers
//! usually keep one of the two and say nothing.

use std::borrow::Cow;
use std::cell::RefCell;
use std::fmt;

use serde::Deserializer;
use serde::de::{DeserializeSeed, Error as _, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use crate::base::message::Message;
use crate::message;

mod given;
mod mismatch;
pub mod references;
mod spaces;
mod stored;
mod typed;

pub use given::Given;
pub(crate) use mismatch::{OBJECT_OR_BOOLEAN, invalid};
pub use spaces::false_spaces;
pub(crate) use stored::buffered;
pub use stored::{from_slice, from_value};
pub use typed::read_as;
pub(crate) use typed::type_error;

/// Longest text of an input that a message repeats, in characters.
const SHOWN_MAX_CHARS: usize = 60;

/// Why a text can't be read, and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} column {column}: {why}")]
pub struct JsonError {
    /// What is wrong and what would be right, in a sentence without a full stop.
    pub why: String,
    /// The line, from 1.
    pub line: usize,
    /// The character in the line, from 1.
    pub column: usize,
}

/// A [`JsonError`] with a message key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SyntaxError {
    why: Message,
    line: usize,
    column: usize,
}

impl From<SyntaxError> for JsonError {
    fn from(SyntaxError { why, line, column }: SyntaxError) -> Self {
        Self { why: why.text, line, column }
    }
}

impl From<SyntaxError> for Message {
    fn from(SyntaxError { why, line, column }: SyntaxError) -> Self {
        message!(
            "json.syntax_error",
            "line {line}, column {column}: {cause}",
            line,
            column,
            cause = why
        )
    }
}

/// The text in `bytes`: UTF-8, or UTF-16 as PowerShell's `>` writes it, without the byte-order mark.
///
/// # Errors
/// Where it is in another encoding: which one can't be known, and a guess might change names.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, JsonError> {
    Ok(decode_keyed(bytes)?)
}

/// Like [`decode`], but the error has a message key.
///
/// # Errors
/// Those of [`decode`].
pub fn decode_keyed(bytes: &[u8]) -> Result<Cow<'_, str>, SyntaxError> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks();
        let mut text = String::with_capacity(bytes.len() / 2);
        for c in char::decode_utf16(pairs.iter().copied().map(unit)) {
            match c {
                Ok('\u{feff}') if text.is_empty() => {}
                Ok(c) => text.push(c),
                Err(_) => return Err(SyntaxError::at(&text, text.len(), invalid_utf16())),
            }
        }
        match rest {
            [] => Ok(Cow::Owned(text)),
            _ => Err(SyntaxError::at(&text, text.len(), invalid_utf16())),
        }
    };
    match bytes {
        [0, 0, 0xfe, 0xff, ..] | [0xff, 0xfe, 0, 0, ..] => Err(SyntaxError::at(
            "",
            0,
            message!("json.utf32", "UTF-32 is not supported; save the file as UTF-8"),
        )),
        // Without a mark it is told by the first character, which is one of ASCII in JSON (RFC 4627 §3).
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(bytes, u16::from_be_bytes),
        _ => match std::str::from_utf8(bytes) {
            Ok(text) => Ok(Cow::Borrowed(text.trim_start_matches('\u{feff}'))),
            Err(error) => {
                let (good, bad) = bytes.split_at(error.valid_up_to());
                let good = String::from_utf8_lossy(good);
                let byte = bad.first().copied().unwrap_or_default();
                let why = message!(
                    "json.invalid_utf8",
                    "byte {byte} is not valid UTF-8; save the file as UTF-8",
                    byte = format!("0x{byte:02x}")
                );
                Err(SyntaxError::at(&good, good.len(), why))
            }
        },
    }
}

fn invalid_utf16() -> Message {
    message!(
        "json.invalid_utf16",
        "the input begins as UTF-16 but is not valid UTF-16; save the file as \
         UTF-8"
    )
}

/// Reads a document from bytes; see [`decode`] and [`parse`].
///
/// # Errors
/// Where it is no JSON, or could mean two things.
pub fn read(bytes: &[u8]) -> Result<Value, JsonError> {
    parse(&decode(bytes)?)
}

/// Reads a document.
///
/// # Errors
/// Where it is no JSON, or a key stands twice in one object.
pub fn parse(text: &str) -> Result<Value, JsonError> {
    Ok(parse_keyed(text)?)
}

/// Like [`parse`], but the error has a message key.
///
/// # Errors
/// Those of [`parse`].
pub fn parse_keyed(text: &str) -> Result<Value, SyntaxError> {
    let place = RefCell::default();
    let mut reader = serde_json::Deserializer::from_str(text);
    let read = Tree { place: &place }.deserialize(&mut reader);
    let read = read.and_then(|value| reader.end().map(|()| value));
    read.map_err(|error| explained(text, &error, &place.into_inner()))
}

/// Reads a value in which no key stands twice.
#[derive(Clone, Copy)]
struct Tree<'a> {
    /// Where the object with such a key is, from the inside out.
    place: &'a RefCell<Vec<String>>,
}

impl Tree<'_> {
    /// Notes on the way out of a value that can't be read where it stands.
    fn within<T, E>(self, read: Result<T, E>, segment: impl FnOnce() -> String) -> Result<T, E> {
        if read.is_err() {
            self.place.borrow_mut().push(segment());
        }
        read
    }
}

impl<'de> DeserializeSeed<'de> for Tree<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Tree<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(Number::from_f64(value).map_or(Value::Null, Value::Number))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_string<E>(self, value: String) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(value) =
            self.within(list.next_element_seed(self), || values.len().to_string())?
        {
            values.push(value);
        }
        Ok(Value::Array(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Value, A::Error> {
        let mut fields = Map::new();
        while let Some(key) = object.next_key::<String>()? {
            if fields.contains_key(&key) {
                self.place.borrow_mut().push(key);
                return Err(A::Error::custom("duplicate key"));
            }
            let value = self.within(object.next_value_seed(self), || key.clone())?;
            fields.insert(key, value);
        }
        Ok(Value::Object(fields))
    }
}

/// The beginning of a text, in one line.
fn shown(text: &str) -> String {
    let line = text.lines().next().unwrap_or_default();
    match line.char_indices().nth(SHOWN_MAX_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}

/// What serde said, with the cause where that is another than it seems.
fn explained(text: &str, error: &serde_json::Error, place: &[String]) -> SyntaxError {
    let offset = offset(text, error.line(), error.column());
    let said = error.to_string();
    let said = said.rsplit_once(" at line ").map_or(said.as_str(), |(said, _)| said);
    // A duplicate key is the only data error that `Tree` raises. It is the innermost segment of the place.
    if error.is_data()
        && let Some((key, place)) = place.split_first()
    {
        // The reader stands behind the key.
        let before = &text.as_bytes()[..offset];
        // Looked at for quotes alone: a key may be backslashes for a megabyte.
        let escapes =
            |i: usize| before[..i].iter().rev().take_while(|byte| **byte == b'\\').count();
        let is_quote = |i: &usize| before[*i] == b'"' && escapes(*i).is_multiple_of(2);
        let start = (0..before.len()).rev().find(is_quote).unwrap_or(offset);
        let object: String =
            place.iter().rev().map(|segment| format!("/{}", shown(segment))).collect();
        let key = shown(key);
        let why = match object.is_empty() {
            true => message!("json.duplicate_key", "duplicate key {key:?}", key),
            false => {
                message!("json.duplicate_key_in", "duplicate key {key:?} in {object}", key, object)
            }
        };
        return SyntaxError::at(text, start, why);
    }
    SyntaxError::at(text, offset, cause(text, offset, said))
}

/// Why the text can't be read from `offset` on.
fn cause(text: &str, offset: usize, said: &str) -> Message {
    let rest = &text[offset..];
    let start = text.trim_start();
    if start.is_empty() {
        return message!("json.empty", "the input is empty");
    }
    if rest.starts_with("//") || rest.starts_with("/*") || rest.starts_with('#') {
        return message!(
            "json.comment",
            "JSON does not allow comments; use a resource's description field instead"
        );
    }
    if !start.starts_with(['{', '[', '"']) {
        let start = shown(start);
        return message!(
            "json.not_json",
            "expected a JSON object, but the input begins with {start:?}; YAML \
             and other formats are not accepted",
            start
        );
    }
    if rest.starts_with(['\'', '‘', '’', '“', '”', '„', '«']) {
        return message!("json.wrong_quotes", "strings must be in straight double quotes");
    }
    let word = rest.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
    match said {
        "expected value" if !word.is_empty() => {
            message!(
                "json.unquoted_string",
                "{word:?} is not a valid value; strings must be in double quotes",
                word = shown(word)
            )
        }
        "key must be a string" => message!("json.unquoted_key", "keys must be in double quotes"),
        "recursion limit exceeded" => {
            message!("json.too_deep", "lists and objects are nested too deeply")
        }
        "number out of range" => message!("json.number_too_large", "the number is too large"),
        "trailing comma" => message!("json.trailing_comma", "trailing comma"),
        "trailing characters" => message!("json.trailing_characters", "trailing characters"),
        "expected `,` or `}`" => message!("json.object_not_continued", "expected `,` or `}}`"),
        "expected `,` or `]`" => message!("json.list_not_continued", "expected `,` or `]`"),
        "expected `:`" => message!("json.no_colon", "expected `:`"),
        "expected value" => message!("json.no_value", "expected value"),
        "expected ident" => message!("json.no_literal", "expected true, false or null"),
        "invalid escape" => message!("json.invalid_escape", "invalid escape"),
        "invalid number" => message!("json.invalid_number", "invalid number"),
        _ if said.starts_with("control character") => message!(
            "json.control_character",
            "a string contains a line break or another control character; check for a missing quote"
        ),
        _ if said.starts_with("EOF ") => {
            message!("json.truncated", "the input is truncated ({cause})", cause = said)
        }
        _ => Message::verbatim(said),
    }
}

/// Where in `text` serde's place is: the beginning of a character.
fn offset(text: &str, line: usize, column: usize) -> usize {
    let before = text.split_inclusive('\n').take(line.saturating_sub(1)).map(str::len);
    let offset = before.sum::<usize>() + column.saturating_sub(1);
    text.floor_char_boundary(offset)
}

impl SyntaxError {
    /// A fault at `offset`, which is where a character of `text` begins, or its end.
    fn at(text: &str, offset: usize, why: Message) -> Self {
        let before = &text[..offset];
        let line_start = before.rfind('\n').map_or(0, |end| end + 1);
        Self {
            why,
            line: before.matches('\n').count() + 1,
            column: before[line_start..].chars().count() + 1,
        }
    }
}

#[cfg(test)]
mod tests;
