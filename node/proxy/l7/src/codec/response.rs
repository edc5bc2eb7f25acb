//! Response heads from members, read as strictly as requests are (RFC 9112 §4 and §6.3).
//!
//! Invariant: the end of a response's body is certain before any of it reaches a client.

use std::fmt;
use std::ops::RangeInclusive;

use ballast_http::{FieldName, HeadersRef, ResponseHead, Span};

use super::Rule;
use super::framing::{BodyLength, FramingError, FramingFields};
use super::head::{ConnectionOptions, HeadError};
use super::request::Method;

/// Largest response head accepted, in bytes.
pub const HEADER_MAX_BYTES: usize = 128 * 1024;
/// Most fields of a response.
pub const HEADER_MAX_COUNT: usize = 512;

/// Status codes that are passed on. Beyond 599 there are none, but a client takes them for 5xx (RFC 9110
/// §15).
const STATUSES: RangeInclusive<u16> = 100..=999;

/// Why a member's response is not passed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResponseError {
    /// Its syntax, or the size of its head.
    Head(#[from] HeadError),
    /// Where its body ends is not certain.
    Framing(#[from] FramingError),
    /// A status code that HTTP/1.1 has not, or an unasked-for `101`.
    Status(u16),
}

impl ResponseError {
    /// Whether something is said more than once that may be the same.
    pub fn is_repetition(self) -> bool {
        use FramingError::{RepeatedChunked, RepeatedContentLength};
        matches!(self, Self::Framing(RepeatedChunked | RepeatedContentLength))
    }

    /// The rule that is broken.
    pub fn rule(self) -> Rule {
        match self {
            Self::Head(error) => error.rule(),
            Self::Framing(error) => error.rule(),
            Self::Status(101) => Rule(&"status 101 without an upgrade request"),
            Self::Status(_) => Rule(&"status code below 100"),
        }
    }
}

impl fmt::Display for ResponseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rule().fmt(f)
    }
}

/// The parts of a status line.
pub(crate) struct StatusLine {
    pub(crate) status: u16,
    /// Status code and reason phrase.
    pub(crate) status_text: Span,
    pub(crate) is_http_10: bool,
    /// Where the next line begins.
    pub(crate) end: usize,
}

/// A validated response head. Spans are positions in the buffer of its fields.
#[derive(Clone, Copy, Debug, Default)]
pub struct ParsedResponse {
    /// Its status code.
    pub status: u16,
    /// Status code and reason phrase as they came.
    pub status_text: Span,
    /// Its length, the empty line included.
    pub length: usize,
    /// How long its body is.
    pub body: BodyLength,
    /// `Content-Length`, even where there is no body (`HEAD`, 304).
    pub content_length: Option<u64>,
    /// What `Connection` says.
    pub connection: ConnectionOptions,
    /// Whether the member speaks HTTP/1.0.
    pub is_http_10: bool,
    /// Whether it says when it was made.
    pub has_date: bool,
    /// Whether it says that there is a body where there can be none: what follows it may be that.
    is_body_denied: bool,
}

impl ParsedResponse {
    /// A head from a codec that has no connection options.
    pub(crate) fn new(
        status: u16,
        body: BodyLength,
        content_length: Option<u64>,
        has_date: bool,
    ) -> Self {
        Self { status, body, content_length, has_date, ..Self::default() }
    }

    /// The framing of a response from a filter or from Ballast, whose body has `length`, to a request with `method`.
    pub(crate) fn of_local(head: &ResponseHead, length: Option<u64>, method: Method) -> Self {
        let status = head.status;
        let content_length = match status {
            ..200 | 204 => None,
            304 => length.filter(|length| *length > 0),
            _ => length,
        };
        let body = match has_no_body(method, status) {
            true => BodyLength::None,
            false => length.map_or(BodyLength::Chunked, BodyLength::Exact),
        };
        let has_date = head.headers.view().fields.iter().any(|it| it.name == FieldName::Date);
        Self::new(status, body, content_length, has_date)
    }

    /// Validates a decoded HTTP/1 head, in response to a request with `method`.
    #[inline]
    pub(super) fn from_parts(
        line: &StatusLine,
        HeadersRef { bytes: head, fields }: HeadersRef<'_>,
        method: Method,
        asked_for_upgrade: bool,
        mut framing: FramingFields,
    ) -> Result<Self, ResponseError> {
        let status = line.status;
        if !STATUSES.contains(&status) || (status == 101 && !asked_for_upgrade) {
            return Err(ResponseError::Status(status));
        }
        let mut connection = ConnectionOptions::default();
        let mut has_date = false;
        for field in fields {
            let value = field.value.of_head(head);
            match field.name {
                FieldName::ContentLength => framing.content_length(value)?,
                FieldName::TransferEncoding => framing.transfer_encoding(value)?,
                FieldName::Connection => connection.add(value)?,
                FieldName::Date => has_date = true,
                _ => {}
            }
        }
        let declared = framing.length(line.is_http_10)?;
        let has_no_body = has_no_body(method, status);
        Ok(Self {
            status,
            status_text: line.status_text,
            length: head.len(),
            body: match declared {
                _ if has_no_body => BodyLength::None,
                Some(length) => length,
                None => BodyLength::UntilClose,
            },
            content_length: match declared {
                Some(BodyLength::Exact(length)) if status >= 200 && status != 204 => Some(length),
                _ => None,
            },
            connection,
            is_http_10: line.is_http_10,
            has_date,
            is_body_denied: has_no_body && method != Method::Head && is_body_said(status, declared),
        })
    }

    /// Whether another response follows (1xx other than 101).
    pub fn is_interim(&self) -> bool {
        self.status < 200 && self.status != 101
    }

    /// Whether the member lets the connection be used again once the body is read.
    pub fn keeps_alive(&self) -> bool {
        let wanted = !self.is_http_10 || self.connection.keep_alive;
        wanted
            && !self.connection.close
            && self.body != BodyLength::UntilClose
            && !self.is_body_denied
    }
}

/// Whether a response without a body says that it has one. With 304 a length is that of what the client
/// has already (RFC 9110 §8.6).
fn is_body_said(status: u16, declared: Option<BodyLength>) -> bool {
    match declared {
        Some(BodyLength::Exact(length)) => length > 0 && status != 304,
        Some(BodyLength::Chunked) => true,
        Some(BodyLength::None | BodyLength::UntilClose) | None => false,
    }
}

fn has_no_body(method: Method, status: u16) -> bool {
    method == Method::Head || matches!(status, ..200 | 204 | 304)
}

/// The reason phrase of a status (RFC 9110 §15), or the name of its class if it has none.
pub(crate) fn reason_phrase(status: u16) -> &'static str {
    match status {
        413 => "Content Too Large",
        _ => match http::StatusCode::from_u16(status).ok().and_then(|it| it.canonical_reason()) {
            Some(phrase) => phrase,
            None if status < 300 => "Success",
            None if status < 400 => "Redirection",
            None => "Error",
        },
    }
}

#[cfg(test)]
mod tests;
