//! Splits query strings and request bodies into arguments.
//!
//! Invariant: no byte escapes inspection. Whatever a parser cannot read becomes the argument `unparsed`.

use crate::transform;
use crate::values::Values;
use crate::variable::Source;

mod json;
mod multipart;
mod xml;

pub(crate) use multipart::{NO_BOUNDARY, boundary};

/// The limit on the arguments of a query string or body, and on XML attributes and multipart headers.
pub const ARGUMENTS_MAX_COUNT: usize = 10_000;
/// The limit on the nesting of JSON and XML.
pub const BODY_MAX_DEPTH: usize = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Processor {
    UrlEncoded,
    Multipart,
    Json,
    Xml,
}

/// Why parsing stopped, and the input that was left.
struct Stop<'a> {
    reason: &'static str,
    rest: &'a [u8],
}

const TOO_MANY: &str = "more than 10,000 arguments";
const TOO_DEEP: &str = "more than 128 levels of nesting";

impl Processor {
    pub(crate) fn of(content_type: &[u8]) -> Option<Self> {
        let media_type =
            content_type.split(|it| matches!(it, b';' | b',' | b' ' | b'\t')).next()?;
        match &media_type.to_ascii_lowercase()[..] {
            name if name.starts_with(b"application/x-www-form-urlencoded") => {
                Some(Self::UrlEncoded)
            }
            name if name.starts_with(b"multipart/form-data") => Some(Self::Multipart),
            [.., b'/' | b'+', b'j', b's', b'o', b'n'] => Some(Self::Json),
            [.., b'/' | b'+', b'x', b'm', b'l'] => Some(Self::Xml),
            _ => None,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::UrlEncoded => "URLENCODED",
            Self::Multipart => "MULTIPART",
            Self::Json => "JSON",
            Self::Xml => "XML",
        }
    }
}

pub(crate) fn add_query(values: &mut Values, query: &[u8]) {
    if let Err(stop) = url_encoded(values, Source::Query, query) {
        values.add(Source::Query, b"unparsed", stop.rest);
        set_error(values, stop.reason);
    }
}

/// Adds at most `max_bytes` of a body, not counting uploaded files. Returns whether that was all of it. `is_whole` is
/// false if `body` is only a prefix.
pub(crate) fn add_body(
    values: &mut Values,
    processor: Option<Processor>,
    (body, is_whole): (&[u8], bool),
    max_bytes: usize,
) -> bool {
    let prefix = &body[..body.len().min(max_bytes)];
    let mut fits = prefix.len() == body.len();
    values.set_number(Source::BodyLength, body.len());
    if processor != Some(Processor::Multipart) {
        values.set(Source::Body, prefix);
    }
    let result = match processor {
        None => Ok(()),
        Some(Processor::UrlEncoded) => url_encoded(values, Source::Form, prefix),
        Some(Processor::Json) => json::parse(values, prefix),
        Some(Processor::Xml) => xml::parse(values, prefix),
        Some(Processor::Multipart) => {
            let result = multipart::parse(values, body, max_bytes);
            fits = result
                .as_ref()
                .err()
                .is_none_or(|it| it.reason != multipart::TOO_LARGE && it.rest.len() <= max_bytes);
            result
        }
    };
    if let Err(Stop { reason, rest }) = result {
        values.add(Source::Form, b"unparsed", &rest[..rest.len().min(max_bytes)]);
        if is_whole && fits {
            set_error(values, reason);
            values.set_number(
                Source::MultipartError,
                u8::from(processor == Some(Processor::Multipart)),
            );
        }
    }
    is_whole && fits
}

pub(crate) fn set_error(values: &mut Values, reason: &str) {
    values.set(Source::BodyError, b"1");
    values.set(Source::BodyErrorMessage, reason.as_bytes());
}

fn url_encoded<'a>(
    values: &mut Values,
    source: Source,
    mut rest: &'a [u8],
) -> Result<(), Stop<'a>> {
    while !rest.is_empty() {
        if values.list(source).len() >= ARGUMENTS_MAX_COUNT {
            return Err(Stop { reason: TOO_MANY, rest });
        }
        let pair;
        (pair, rest) = split(rest, b'&');
        let (name, value) = split(pair, b'=');
        let name = values.store_with(|out| transform::url(name, out));
        let value = values.store_with(|out| transform::url(value, out));
        values.push(source, name, value);
    }
    Ok(())
}

/// Splits at the first `separator`. Without one, the second half is empty.
pub(crate) fn split(text: &[u8], separator: u8) -> (&[u8], &[u8]) {
    memchr::memchr(separator, text).map_or((text, &[]), |at| (&text[..at], &text[at + 1..]))
}
