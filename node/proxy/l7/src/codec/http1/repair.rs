//! Rewrites request heads that are accepted but cannot be forwarded as they are.
//!
//! Invariant: a repaired head is parsed again from its start, so that rules, members and logs all see the same request.

use ballast_http::Field;
use ballast_model::HttpSettings;

use super::escape::escape_target;
use super::syntax::is_token;
use crate::codec::head::HeadError;
use crate::codec::request::{ParsedRequest, RequestError, RequestLimits};
use crate::io::buffer::Buffer;

/// The number of different repairs. A head needs each at most once.
const REPAIR_COUNT: usize = 3;

/// Repairs the head of `length` bytes at the front of `input`, which failed with `error`, as far as `http` allows.
#[cold]
pub(super) fn parse_again(
    mut error: RequestError,
    (input, length): (&mut Buffer, &mut usize),
    field_count: usize,
    (http, limits): (&HttpSettings, &RequestLimits),
    fields: &mut Vec<Field>,
) -> Result<ParsedRequest, RequestError> {
    for _ in 0..REPAIR_COUNT {
        *length = match error {
            RequestError::NotAscii if http.escape_non_ascii => escape_target(input, *length),
            RequestError::EmptyPath => replace_head(input, *length, with_root_path),
            RequestError::Head(HeadError::FieldName) if http.drop_invalid_headers => {
                replace_head(input, *length, without_invalid_fields)
            }
            _ => break,
        };
        match ParsedRequest::parse(&input.data()[..*length], field_count, limits, fields) {
            Err(next) if next != error => error = next,
            parsed => return parsed,
        }
    }
    Err(error)
}

/// Returns the length of the new head.
fn replace_head(input: &mut Buffer, length: usize, repair: fn(&[u8]) -> Vec<u8>) -> usize {
    let (head, rest) = input.data().split_at(length);
    let mut data = repair(head);
    let length = data.len();
    data.extend_from_slice(rest);
    input.clear();
    input.push(&data);
    length
}

/// Inserts the path `/` before the query of an absolute target (RFC 9112 §3.2.1).
fn with_root_path(head: &[u8]) -> Vec<u8> {
    let (before, after) = head.split_at(memchr::memchr(b'?', head).unwrap_or(0));
    [before, b"/", after].concat()
}

/// Removes the fields whose name is not a token. Names with whitespace or control characters stay and are rejected,
/// because a proxy in front may have read them as `Content-Length` or `Transfer-Encoding`.
fn without_invalid_fields(head: &[u8]) -> Vec<u8> {
    let is_dropped = |line: &[u8]| {
        let name = &line[..memchr::memchr(b':', line).unwrap_or(0)];
        let text = line.strip_suffix(b"\r\n").unwrap_or(line);
        !name.is_empty()
            && !is_token(name)
            && !name.iter().any(|byte| matches!(byte, b' ' | b'\t'))
            && !text.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t')
    };
    let mut lines = head.split_inclusive(|byte| *byte == b'\n');
    let request_line = lines.next();
    request_line
        .into_iter()
        .chain(lines.filter(|line| !is_dropped(line)))
        .flatten()
        .copied()
        .collect()
}
