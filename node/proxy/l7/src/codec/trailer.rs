//! Trailer fields on their way through (RFC 9110 §6.5).
//!
//! Invariant: no field passes that says where a message ends, or how its content is to be read: who looks at a message
//! when its head is there must not be told otherwise behind its body (§6.5.1). Of requests none passes either that says
//! where they go or who sends them.

use ballast_http::{FieldName, Headers, HeadersRef, is_same_to_applications};

use super::head::is_client_identity;

/// Which fields of a trailer section go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrailerOf {
    /// Those of a request: what members believe of a client must not come in this way.
    Request,
    /// Those of a response.
    Response,
    /// Those of a response to a call of gRPC, whose metadata is the application's own: libraries keep it apart from
    /// the header.
    Call,
    /// None.
    Nobody,
}

/// Fields that no trailer section may hold, in lower case.
const FORBIDDEN: [&[u8]; 28] = [
    b"age",
    b"authentication-info",
    b"cache-control",
    b"connection",
    b"content-encoding",
    b"content-length",
    b"content-location",
    b"content-range",
    b"content-type",
    b"date",
    b"expires",
    b"host",
    b"http2-settings",
    b"keep-alive",
    b"location",
    b"pragma",
    b"proxy-authenticate",
    b"proxy-connection",
    b"retry-after",
    b"set-cookie",
    b"strict-transport-security",
    b"te",
    b"trailer",
    b"transfer-encoding",
    b"upgrade",
    b"vary",
    b"warning",
    b"www-authenticate",
];
/// Those that it may not hold in a request besides.
const FORBIDDEN_TO_CLIENTS: [&[u8]; 15] = [
    b"authorization",
    b"cookie",
    b"expect",
    b"forwarded",
    b"if-match",
    b"if-modified-since",
    b"if-none-match",
    b"if-range",
    b"if-unmodified-since",
    b"max-forwards",
    b"proxy-authorization",
    b"range",
    b"traceparent",
    b"tracestate",
    b"x-request-id",
];
/// What the names of fields begin with that tell a member of its client.
const FORWARDED_PREFIX: &[u8] = b"x-forwarded-";

impl TrailerOf {
    /// Whether a trailer field is forwarded.
    pub fn allows(self, name: &[u8]) -> bool {
        match self {
            Self::Request => !is_forbidden_to_clients(name),
            Self::Response => !FORBIDDEN.iter().any(|it| name.eq_ignore_ascii_case(it)),
            Self::Call => !frames_a_message(name),
            Self::Nobody => false,
        }
    }
}

/// Indexes a trailer section that the chunked decoder has validated.
pub(crate) fn parse(section: &[u8]) -> Headers {
    let mut headers = Headers::new();
    for (name, value) in fields_of(section) {
        headers.push_unchecked(FieldName::identify(name), name, value);
    }
    headers
}

fn is_forbidden_to_clients(name: &[u8]) -> bool {
    let starts_forwarded = name
        .get(..FORWARDED_PREFIX.len())
        .is_some_and(|start| is_same_to_applications(start, FORWARDED_PREFIX));
    let mut forbidden = FORBIDDEN.iter().chain(&FORBIDDEN_TO_CLIENTS);
    starts_forwarded
        || is_client_identity(name)
        || forbidden.any(|it| is_same_to_applications(name, it))
}

/// The value of `grpc-status`. Valid ones are 0 to 16.
pub(crate) fn grpc_status(headers: HeadersRef<'_>) -> Option<u8> {
    std::str::from_utf8(headers.get("grpc-status")?).ok()?.parse().ok()
}

/// The fields of a section, names with their values.
pub(crate) fn fields_of(section: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    section.split(|byte| *byte == b'\n').filter_map(|line| {
        let at = line.iter().position(|byte| *byte == b':')?;
        Some((&line[..at], line[at + 1..].trim_ascii()))
    })
}

/// Whether a trailer section is likely to follow the content of a message with those fields, so that it
/// must be framed in a way that has room for one, whatever length it says: with gRPC always, and where one
/// is announced (RFC 9110 §6.6.2).
pub(crate) fn is_likely(fields: &http::HeaderMap) -> bool {
    let kind = fields.get(http::header::CONTENT_TYPE).map(http::HeaderValue::as_bytes);
    kind.is_some_and(|kind| kind.starts_with(b"application/grpc"))
        || fields.contains_key(http::header::TRAILER)
}

/// Whether `name` says where a message ends, or concerns one connection: in a trailer section it is an
/// attempt at something.
pub fn frames_a_message(name: &[u8]) -> bool {
    const NAMES: [&[u8]; 9] = [
        b"connection",
        b"content-length",
        b"host",
        b"keep-alive",
        b"proxy-connection",
        b"te",
        b"trailer",
        b"transfer-encoding",
        b"upgrade",
    ];
    NAMES.iter().any(|it| name.eq_ignore_ascii_case(it))
}

#[cfg(test)]
mod tests;
