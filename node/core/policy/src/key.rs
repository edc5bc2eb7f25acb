//! What a rate limit counts by.
//!
//! Invariant: a credential has one key, however a client writes it; else each way to write it would have a
//! burst of its own. That some which differ share a key does no harm.

use std::net::IpAddr;

use ballast_model::spec::policy::KeyPart;

use crate::normalize::escaped;
use crate::request::{RequestView, Subject};

/// Writes the key of a request: its parts, each with its length, so that `a` and `bc` are not `ab`
/// and `c`. Variables have the values that they had after the rule at position `last_rule`.
pub(crate) fn write<R: RequestView>(
    subject: &Subject<'_, R>,
    parts: &[KeyPart],
    last_rule: u32,
    buffer: &mut Vec<u8>,
) {
    for part in parts {
        match part {
            KeyPart::Address => match subject.request.source().to_canonical() {
                IpAddr::V4(address) => push(&address.octets(), buffer),
                // A client has all addresses that share the first 64 bits.
                IpAddr::V6(address) => push(&address.octets()[..8], buffer),
            },
            KeyPart::Host => push(subject.host, buffer),
            KeyPart::Path => push(subject.path, buffer),
            KeyPart::Header(name) => {
                let value = only(subject.header(name.as_bytes()));
                if name.eq_ignore_ascii_case("authorization") {
                    push_written(buffer, |buffer| write_credentials(value, buffer));
                } else {
                    push_written(buffer, |buffer| write_runs(value, is_dressing, buffer));
                }
            }
            KeyPart::Cookie(name) => {
                let octets = cookie_octets(only(subject.cookie(name.as_bytes())));
                push_written(buffer, |buffer| buffer.extend(octets.filter(|b| !is_dressing(*b))));
            }
            KeyPart::Variable(name) => {
                push(subject.variables.get(name.as_bytes(), last_rule).text, buffer);
            }
            KeyPart::Claim(name) => push_written(buffer, |buffer| {
                subject.claims.iter().for_each(|claims| claims.write(name, buffer));
            }),
        }
    }
}

/// Whether the key does not tell clients apart: it has no address, and a header, cookie or variable in it is missing.
pub(crate) fn is_anonymous<R: RequestView>(subject: &Subject<'_, R>, parts: &[KeyPart]) -> bool {
    let is_missing = |part: &KeyPart| match part {
        KeyPart::Header(name) => subject.header(name.as_bytes()).next().is_none(),
        KeyPart::Cookie(name) => subject.cookie(name.as_bytes()).next().is_none(),
        KeyPart::Variable(name) => subject.variables.get(name.as_bytes(), u32::MAX).text.is_empty(),
        _ => false,
    };
    !parts.contains(&KeyPart::Address) && parts.iter().any(is_missing)
}

/// The one value that there is. Where several differ none counts, so that all who send such requests share a limit:
/// members would take one of them, and the others could be made up anew for each request.
fn only<'a>(mut values: impl Iterator<Item = &'a [u8]>) -> &'a [u8] {
    let first = values.next().unwrap_or_default();
    if values.all(|value| value == first) { first } else { &[] }
}

/// Whether applications may take it off a value: blanks and quotes.
fn is_dressing(octet: u8) -> bool {
    matches!(octet, b' ' | b'\t' | b'"')
}

/// Writes the value of `Authorization`: the scheme in lower case (RFC 9110 §11.1), and of what follows letters and
/// digits alone. Many decoders of base64 pass over what is none, and take `-` for `+`.
fn write_credentials(value: &[u8], buffer: &mut Vec<u8>) {
    let scheme_bytes = value.iter().position(|b| is_dressing(*b)).unwrap_or(0);
    let (scheme, credentials) = value.split_at(scheme_bytes);
    buffer.extend(scheme.iter().map(u8::to_ascii_lowercase));
    write_runs(credentials, |b| !b.is_ascii_alphanumeric(), buffer);
}

/// Writes a text without the octets that are `left_out`.
fn write_runs(text: &[u8], left_out: impl Fn(u8) -> bool, buffer: &mut Vec<u8>) {
    text.split(|b| left_out(*b)).for_each(|run| buffer.extend(run));
}

/// The octets of a cookie's value, as those applications see them that undo `%4B` (PHP, Express), and those that undo
/// `\113` and `\K` (Python).
fn cookie_octets(value: &[u8]) -> impl Iterator<Item = u8> {
    let mut rest = value;
    std::iter::from_fn(move || {
        let (octet, length) = match rest {
            [] => return None,
            [b'%', tail @ ..] => escaped(tail).map_or((b'%', 1), |octet| (octet, 3)),
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', ..] => {
                ((a - b'0') << 6 | (b - b'0') << 3 | (c - b'0'), 4)
            }
            [b'\\', octet, ..] => (*octet, 2),
            [octet, ..] => (*octet, 1),
        };
        rest = &rest[length..];
        Some(octet)
    })
}

/// Writes a part that `write` appends, and its length.
fn push_written(buffer: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = buffer.len();
    push(&[], buffer);
    let written = buffer.len();
    write(buffer);
    let length = (buffer.len() - written) as u64;
    buffer[start..written].copy_from_slice(&length.to_be_bytes());
}

/// Writes a part and its length.
pub(crate) fn push(part: &[u8], buffer: &mut Vec<u8>) {
    buffer.extend((part.len() as u64).to_be_bytes());
    buffer.extend(part);
}
