//! Field sections: validates those of requests (RFC 9114 §4.2, §4.3), and encodes those of responses.
//!
//! Invariant: the limits apply while a section is decoded, so many short references to the static table never become a
//! large head.

use ballast_http::{FieldName, Headers};

use super::{RequestFault, frame, qpack};
use crate::codec::client_head::Preamble;
use crate::codec::http1::syntax;
use crate::codec::http2::is_padded;
use crate::codec::{Rule, trailer};

/// The pseudo-header fields of a request.
const PSEUDO: [&[u8]; 5] = [b":method", b":scheme", b":authority", b":path", b":protocol"];
/// How many more bytes they may take than a request line and `host`. The exact limit is applied to the finished head.
const PSEUDO_SLACK_BYTES: usize = 128;

/// The limits of a field section.
#[derive(Clone, Copy, Debug)]
pub struct SectionLimits {
    /// Its size as HTTP/1.1 lines, in bytes.
    pub max_bytes: usize,
    /// Its regular fields. All cookies count as one.
    pub max_count: usize,
}

fn malformed<T>(rule: &'static &'static str) -> Result<T, RequestFault> {
    Err(RequestFault::Malformed(Rule(rule)))
}

/// Decodes a section into the empty `fields`: pseudo-header fields first, and cookies joined at the end.
///
/// # Errors
/// The section is invalid, or exceeds the limits.
pub fn decode(
    section: &[u8],
    limits: SectionLimits,
    [scratch, cookies]: [&mut Vec<u8>; 2],
    fields: &mut Headers,
) -> Result<(), RequestFault> {
    let (mut seen, mut regular_count, mut has_regular) = ([false; PSEUDO.len()], 0, false);
    qpack::decode(section, scratch, |name, value| {
        if !syntax::is_field_value(value) {
            return malformed(&"a header value has a control character");
        }
        if name.starts_with(b":") {
            let position = PSEUDO.iter().position(|known| *known == name);
            if has_regular || position.is_none_or(|at| std::mem::replace(&mut seen[at], true)) {
                return malformed(&"an unknown, duplicate or misplaced pseudo-header");
            }
        } else if !syntax::is_lowercase_token(name) {
            return malformed(&"a header name is not a token in lower case");
        } else {
            has_regular = true;
        }
        if is_padded(value) {
            return malformed(&"header value has leading or trailing whitespace");
        }
        if name == b"cookie" {
            cookies.extend_from_slice(if cookies.is_empty() || value.is_empty() {
                b""
            } else {
                b"; "
            });
            cookies.extend_from_slice(value);
        } else {
            regular_count += usize::from(has_regular);
            fields.push_unchecked(FieldName::Other, name, value);
        }
        let size_bytes = fields.lines().len() + cookies.len();
        let fits = size_bytes <= limits.max_bytes + PSEUDO_SLACK_BYTES
            && regular_count <= limits.max_count;
        if fits { Ok(()) } else { Err(RequestFault::TooLarge) }
    })?;
    if !cookies.is_empty() {
        fields.push_unchecked(FieldName::Other, b"cookie", cookies);
    }
    Ok(())
}

/// The regular fields of a decoded section.
pub(crate) fn regular(fields: &Headers) -> impl Iterator<Item = (&[u8], &[u8])> {
    fields.iter().skip_while(|(name, _)| name.starts_with(b":"))
}

/// The pseudo-header fields of a decoded request head.
pub(crate) fn preamble(fields: &Headers) -> Result<Preamble<'_>, RequestFault> {
    let mut it = Preamble::default();
    for (name, value) in fields.iter() {
        match name {
            b":method" => it.method = value,
            b":scheme" => it.scheme = Some(value),
            b":authority" => it.authority = Some(value),
            b":path" => it.path = Some(value),
            b":protocol" => it.protocol = Some(value),
            b"host" => it.hosts[usize::from(it.hosts[0].is_some())] = Some(value),
            b"trailer" => it.expects_trailers = true,
            b"content-type" => it.expects_trailers |= value.starts_with(b"application/grpc"),
            _ => {}
        }
    }
    if it.method.is_empty() || !syntax::is_token(it.method) {
        return malformed(&"missing or invalid :method");
    }
    let is_plain_connect = it.method == b"CONNECT" && it.protocol.is_none();
    if it.protocol.is_some() && it.method != b"CONNECT" {
        return malformed(&":protocol without CONNECT");
    }
    if it.scheme.is_some() == is_plain_connect || it.path.is_some() == is_plain_connect {
        return malformed(&":scheme and :path are required, and not allowed with CONNECT");
    }
    Ok(it)
}

/// The trailers in a decoded section.
pub(crate) fn trailers(fields: &Headers) -> Result<Headers, RequestFault> {
    let mut trailers = Headers::new();
    for (name, value) in fields.iter() {
        if name.starts_with(b":") || trailer::frames_a_message(name) {
            return malformed(&"invalid field in the trailer section");
        }
        trailers.push_unchecked(FieldName::identify(name), name, value);
    }
    Ok(trailers)
}

/// Appends a HEADERS frame: a response head, or trailers if there is no `status`.
pub(crate) fn encode<'a>(
    output: &mut Vec<u8>,
    status: Option<u16>,
    fields: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) {
    // The length is not known yet, so it gets 4 bytes.
    output.extend([frame::HEADERS as u8, 0, 0, 0, 0]);
    let start = output.len();
    output.extend(qpack::PREFIX);
    if let Some(status) = status {
        qpack::put_status(output, status);
    }
    fields.for_each(|(name, value)| qpack::put_field(output, name, value));
    let length = 0x8000_0000 | (output.len() - start) as u32;
    output[start - 4..start].copy_from_slice(&length.to_be_bytes());
}
