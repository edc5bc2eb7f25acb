//! Parses complete HTTP/1 heads in place. The fields are indexed, not copied.

use ballast_http::{Field, HeadersRef};

use super::scanner::{HeadScanner, Scan};
use super::syntax;
use crate::codec::framing::FramingFields;
use crate::codec::head::HeadError;
use crate::codec::request::{Method, ParsedRequest, RequestError, RequestLimits, RequestLine};
use crate::codec::response::{HEADER_MAX_BYTES, HEADER_MAX_COUNT, ParsedResponse, ResponseError};

impl ParsedRequest {
    /// Parses `head`, which has `field_count` field lines and ends in an empty line. Replaces `fields` with its index.
    ///
    /// # Errors
    /// The request is invalid. `fields` has those that precede the error.
    pub fn parse(
        head: &[u8],
        field_count: usize,
        limits: &RequestLimits,
        fields: &mut Vec<Field>,
    ) -> Result<Self, RequestError> {
        fields.clear();
        limits.check_count(field_count)?;
        let syntax::RequestLine { method, target, is_http_10, end } = syntax::request_line(head)?;
        syntax::field_lines(head, end, fields)?;
        let line = RequestLine { method, target, is_http_10 };
        Self::from_parts(line, HeadersRef { bytes: head, fields }, None, limits)
    }
}

/// Returns the length and field count of the response head at the front of `input`, or `None` if it is incomplete.
///
/// # Errors
/// The input is not a response head, or is too long.
pub fn scan_response(
    scanner: &mut HeadScanner,
    input: &[u8],
) -> Result<Option<(usize, usize)>, HeadError> {
    match scanner.advance(input)? {
        Scan::Complete { length, field_count } if length <= HEADER_MAX_BYTES => {
            Ok(Some((length, field_count)))
        }
        // A server that greets in another protocol may never send more.
        Scan::Partial if input.len() < HEADER_MAX_BYTES && may_begin(input) => Ok(None),
        _ if may_begin(input) => Err(HeadError::TooLong { max_bytes: HEADER_MAX_BYTES }),
        _ => Err(HeadError::StartLine),
    }
}

/// Whether `input` can be the start of a response (RFC 9112 §4).
fn may_begin(input: &[u8]) -> bool {
    input.iter().zip(b"HTTP/1.").all(|(came, expected)| came == expected)
}

impl ParsedResponse {
    /// Parses `head`, which has `field_count` field lines and ends in an empty line, as the response to a request with
    /// `method`. Replaces `fields` with its index.
    ///
    /// # Errors
    /// The response is invalid.
    pub fn parse(
        head: &[u8],
        field_count: usize,
        method: Method,
        asked_for_upgrade: bool,
        fields: &mut Vec<Field>,
    ) -> Result<Self, ResponseError> {
        let framing = FramingFields::default();
        Self::parse_framed(head, field_count, method, asked_for_upgrade, fields, framing)
    }

    /// Like [`parse`](Self::parse), but accepts a length that is repeated with the same value.
    ///
    /// # Errors
    /// See [`parse`](Self::parse).
    #[cold]
    pub fn parse_repeated(
        head: &[u8],
        field_count: usize,
        method: Method,
        asked_for_upgrade: bool,
        fields: &mut Vec<Field>,
    ) -> Result<Self, ResponseError> {
        let framing = FramingFields::accepting_repeated();
        Self::parse_framed(head, field_count, method, asked_for_upgrade, fields, framing)
    }

    fn parse_framed(
        head: &[u8],
        field_count: usize,
        method: Method,
        asked_for_upgrade: bool,
        fields: &mut Vec<Field>,
        framing: FramingFields,
    ) -> Result<Self, ResponseError> {
        fields.clear();
        if field_count > HEADER_MAX_COUNT {
            return Err(HeadError::TooManyFields { max_count: HEADER_MAX_COUNT }.into());
        }
        let line = syntax::status_line(head)?;
        syntax::field_lines(head, line.end, fields)?;
        Self::from_parts(
            &line,
            HeadersRef { bytes: head, fields },
            method,
            asked_for_upgrade,
            framing,
        )
    }
}
