//! Repairs malformed response heads from the members of a pool with `lenient_responses`.
//!
//! Invariant: a repaired head still has to pass the strict parser, so clients never receive anything that a
//! well-behaved member could not have sent. A repaired final response closes the member's connection.

use memchr::memchr_iter;

use super::parse::scan_response;
use super::scanner::HeadScanner;
use crate::codec::request::Method;
use crate::codec::response::{HEADER_MAX_BYTES, ParsedResponse};

/// What to do with the input before the strict parser sees it.
#[derive(Debug)]
pub enum Inspection {
    /// Read more first.
    Incomplete,
    /// Nothing: the head is well-formed, or beyond repair.
    Unchanged,
    /// Replace the head.
    Malformed(Repaired),
}

/// Inspects the response head at the front of `input`.
pub fn inspect(input: &[u8]) -> Inspection {
    if !input.starts_with(b"HTTP/1.") {
        return Inspection::Unchanged;
    }
    let Some(length) = head_length(input) else {
        let has_room = input.len() < HEADER_MAX_BYTES;
        return if has_room { Inspection::Incomplete } else { Inspection::Unchanged };
    };
    let found = scan_response(&mut HeadScanner::default(), input).ok().flatten();
    // Neither the method nor an upgrade affects whether a head is well-formed.
    let is_valid = |(length, count)| {
        ParsedResponse::parse(&input[..length], count, Method::Get, true, &mut Vec::new()).is_ok()
    };
    if length > HEADER_MAX_BYTES || found.is_some_and(is_valid) {
        return Inspection::Unchanged;
    }
    repair(input).map_or(Inspection::Unchanged, Inspection::Malformed)
}

/// A well-formed replacement for the head at the front of the input.
#[derive(Debug, PartialEq, Eq)]
pub struct Repaired {
    /// The length of the original head, in bytes.
    pub original_bytes: usize,
    /// The replacement, including its empty line.
    pub head: Vec<u8>,
}

/// Repairs the head at the front of `input`; none if it is not complete yet.
#[cold]
fn repair(input: &[u8]) -> Option<Repaired> {
    let original_bytes = head_length(input)?;
    let mut lines = unfolded(&input[..original_bytes]).into_iter();
    let mut head = lines.next().unwrap_or_default();
    let mut fields: Vec<_> = lines.filter_map(|line| split_field(&line)).collect();
    let is = |name: &[u8], wanted: &str| name.eq_ignore_ascii_case(wanted.as_bytes());
    // RFC 9112 §6.3: chunked coding overrides a length.
    if fields.iter().any(|(name, _)| is(name, "transfer-encoding")) {
        fields.retain(|(name, _)| !is(name, "content-length"));
        if head.starts_with(b"HTTP/1.0") {
            head[7] = b'1';
        }
    }
    for name in ["content-length", "transfer-encoding"] {
        merge_repeated(&mut fields, name);
    }
    let is_interim = head.get(9) == Some(&b'1');
    head.extend_from_slice(b"\r\n");
    for (name, value) in fields {
        head.extend_from_slice(&[&name[..], b": ", &value, b"\r\n"].concat());
    }
    if !is_interim {
        // Where this response ends is now a guess, so nothing that follows it can be trusted.
        head.extend_from_slice(b"Connection: close\r\n");
    }
    head.extend_from_slice(b"\r\n");
    Some(Repaired { original_bytes, head })
}

/// The offset after the first empty line. RFC 9112 §2.2 allows a bare LF as the end of a line.
fn head_length(input: &[u8]) -> Option<usize> {
    memchr_iter(b'\n', input).find_map(|at| match input[at + 1..] {
        [b'\n', ..] => Some(at + 2),
        [b'\r', b'\n', ..] => Some(at + 3),
        _ => None,
    })
}

/// The lines of a head, with folded lines joined (RFC 9112 §5.2) and control characters replaced by spaces (RFC 9110
/// §5.5).
fn unfolded(head: &[u8]) -> Vec<Vec<u8>> {
    let mut lines: Vec<Vec<u8>> = Vec::new();
    for line in head.split(|byte| *byte == b'\n') {
        let is_folded = matches!(line.first(), Some(b' ' | b'\t'));
        let printable = |byte: &u8| if byte.is_ascii_control() { b' ' } else { *byte };
        let text = line.trim_ascii().iter().map(printable);
        match &mut lines[..] {
            [_, .., field] if is_folded => field.extend(std::iter::once(b' ').chain(text)),
            // RFC 9112 §2.2: a line that starts with whitespace after the status line is ignored.
            [_] if is_folded => {}
            _ => lines.push(text.collect()),
        }
    }
    lines
}

/// The name and value of a line; none if it is not a header.
fn split_field(line: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let (name, rest) = line.split_at(memchr::memchr(b':', line)?);
    // RFC 9112 §5.1: a proxy removes whitespace before the colon.
    let name = name.trim_ascii_end();
    let is_token = |byte: &u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(byte);
    let is_valid = !name.is_empty() && name.iter().all(is_token);
    is_valid.then(|| (name.to_vec(), rest[1..].trim_ascii().to_vec()))
}

/// Keeps one header called `name` if all its values are equal. Different values are left for the parser to reject.
fn merge_repeated(fields: &mut Vec<(Vec<u8>, Vec<u8>)>, name: &str) {
    let is_named = |field: &(Vec<u8>, Vec<u8>)| field.0.eq_ignore_ascii_case(name.as_bytes());
    let Some(at) = fields.iter().position(is_named) else { return };
    let values = fields.iter().filter(|field| is_named(field));
    let mut values = values.flat_map(|(_, it)| it.split(|b| *b == b',').map(<[u8]>::trim_ascii));
    let first = values.next().unwrap_or_default();
    if values.all(|value| value.eq_ignore_ascii_case(first)) {
        let merged = (fields[at].0.clone(), first.to_vec());
        fields.retain(|field| !is_named(field));
        fields.insert(at, merged);
    }
}

#[cfg(test)]
mod tests;
