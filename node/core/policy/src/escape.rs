//! Escapes text for the place where a template inserts it.
//!
//! Invariant: no value can end a header line. A [supplied](push_supplied) value also cannot add a path segment, a
//! query parameter, a cookie attribute or a URL's authority.

use crate::authority;
use crate::normalize::push_escape;

/// Where a text is inserted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// A variable or key, which is escaped when it is used.
    Text,
    /// A header value (RFC 9110 §5.5). Control characters are removed.
    FieldValue,
    /// The value of `Cookie` or `Set-Cookie`.
    Cookie,
    /// The value of a header that holds a URL.
    Url,
    /// A host. Invalid characters are removed.
    Host,
    /// A path (RFC 3986 §3.3). Invalid characters are percent-encoded.
    Path,
    /// A query (RFC 3986 §3.4). Invalid characters are percent-encoded.
    Query,
}

impl Place {
    /// The place for the value of the header `name`.
    pub(crate) fn of_header(name: &str) -> Self {
        let is_one_of = |names: &[&str]| names.iter().any(|it| it.eq_ignore_ascii_case(name));
        if is_one_of(&["cookie", "set-cookie"]) {
            Self::Cookie
        } else if is_one_of(&["location", "content-location", "destination", "link", "refresh"]) {
            Self::Url
        } else {
            Self::FieldValue
        }
    }

    fn allows(self, octet: u8) -> bool {
        match self {
            Self::Text => true,
            Self::FieldValue | Self::Cookie | Self::Url => {
                octet == b'\t' || (octet >= b' ' && octet != 0x7f)
            }
            Self::Host => authority::may_hold(octet) || b":[]".contains(&octet),
            // Escapes stay, and so do the characters that browsers send unescaped.
            Self::Path => is_unreserved(octet) || b"!$&'()*+,;=:@/%[]^`{|}".contains(&octet),
            Self::Query => octet == b'?' || Self::Path.allows(octet),
        }
    }
}

/// Appends text whose delimiters are meant, such as a literal or the request's path.
pub(crate) fn push(text: &[u8], place: Place, out: &mut Vec<u8>) {
    if place == Place::FieldValue && text.iter().fold(true, |all, it| all & !it.is_ascii_control())
    {
        return out.extend_from_slice(text);
    }
    for octet in text {
        if place.allows(*octet) {
            out.push(*octet);
        } else if matches!(place, Place::Path | Place::Query) {
            push_escape(*octet, out);
        }
    }
}

/// Appends part of a path, or a variable made of literals and such parts. Slashes and escapes keep their meaning.
pub(crate) fn push_part(text: &[u8], place: Place, out: &mut Vec<u8>) {
    match place {
        Place::Host | Place::Cookie => push_supplied(text.iter().copied(), place, out),
        Place::Query => {
            let is_kept = |octet| place.allows(octet) && !b"&+;=".contains(&octet);
            encode(text.iter().copied(), is_kept, out);
        }
        _ => push(text, place, out),
    }
}

/// Appends text that the client chose freely, such as a header value, as one opaque value.
pub(crate) fn push_supplied(
    text: impl Iterator<Item = u8> + Clone,
    place: Place,
    out: &mut Vec<u8>,
) {
    match place {
        Place::Text | Place::FieldValue => out.extend(text.filter(|octet| place.allows(*octet))),
        Place::Cookie => {
            encode(text, |octet| octet.is_ascii_graphic() && !b"\",;\\".contains(&octet), out);
        }
        Place::Host => {
            let start = out.len();
            out.extend(text);
            if !authority::is_host(&out[start..]) {
                out.truncate(start);
            }
        }
        // Escaping would not help: members decode `%2E` and often `%2F` before they resolve dot segments.
        Place::Path if has_dot_segment(text.clone()) => {}
        Place::Url | Place::Path | Place::Query => encode(text, is_unreserved, out),
    }
}

fn encode(text: impl Iterator<Item = u8>, is_kept: impl Fn(u8) -> bool, out: &mut Vec<u8>) {
    for octet in text {
        if is_kept(octet) { out.push(octet) } else { push_escape(octet, out) }
    }
}

fn has_dot_segment(text: impl Iterator<Item = u8>) -> bool {
    let mut dot_count = Some(0_usize);
    text.chain(*b"/").any(|octet| {
        let is_found = b"/\\;".contains(&octet) && matches!(dot_count, Some(1 | 2));
        dot_count = match octet {
            b'/' | b'\\' => Some(0),
            b'.' => dot_count.map(|count| count + 1),
            _ => None,
        };
        is_found
    })
}

/// RFC 3986 §2.3.
fn is_unreserved(octet: u8) -> bool {
    octet.is_ascii_alphanumeric() || b"-._~".contains(&octet)
}
