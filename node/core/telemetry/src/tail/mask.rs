//! What of a record is nobody's business: values of query parameters and header fields whose names say
//! that they are secret.
//!
//! Invariant: a value is shown or replaced as a whole; names, order and number stay.

use std::borrow::Cow;

use crate::access_log::HeaderValues;

/// What stands in the place of a secret.
const MASK: &[u8] = b"***";
/// A name with one of these in it is a secret's, whatever its case.
const SECRET_PARTS: &[&str] = &[
    "access_key",
    "access-key",
    "api_key",
    "api-key",
    "apikey",
    "authorization",
    "cookie",
    "credential",
    "jwt",
    "passw",
    "pwd",
    "secret",
    "session",
    "signature",
    "token",
];
/// As is one that is one of these.
const SECRET_NAMES: &[&str] = &["auth", "code", "key", "otp", "pass", "pin", "sid", "sig"];

/// The target of a request, with what its query and the parameters of its path (RFC 3986 §3.3) keep secret replaced.
pub(super) fn target(uri: &[u8]) -> Cow<'_, [u8]> {
    if !uri.contains(&b'=') {
        return Cow::Borrowed(uri);
    }
    let query_at = uri.iter().position(|byte| *byte == b'?').map_or(uri.len(), |at| at + 1);
    let (path, query) = uri.split_at(query_at);
    let mut masked = Vec::with_capacity(uri.len());
    let mut parts = path.split_inclusive(|byte| *byte == b';');
    masked.extend_from_slice(parts.next().unwrap_or_default());
    for part in parts {
        push_pair(part, |byte| matches!(byte, b';' | b'/' | b'?'), &mut masked);
    }
    for part in query.split_inclusive(|byte| matches!(byte, b'&' | b';')) {
        push_pair(part, |byte| matches!(byte, b'&' | b';'), &mut masked);
    }
    Cow::Owned(masked)
}

/// Appends a name with its value, which is replaced if it is secret, and what follows from an octet on that `ends` it.
fn push_pair(part: &[u8], ends: impl Fn(&u8) -> bool, masked: &mut Vec<u8>) {
    let end = part.iter().position(ends).unwrap_or(part.len());
    let (pair, rest) = part.split_at(end);
    let value_at = pair.iter().position(|byte| *byte == b'=').map(|at| at + 1);
    match value_at.filter(|at| is_secret(&pair[..at - 1]) || holds_secret(&pair[*at..])) {
        Some(at) => {
            masked.extend_from_slice(&pair[..at]);
            masked.extend_from_slice(MASK);
        }
        None => masked.extend_from_slice(pair),
    }
    masked.extend_from_slice(rest);
}

/// Values of header fields, for [`HeaderValues`], with those that are secret replaced.
pub(super) fn headers(headers: HeaderValues<'_>) -> Vec<u8> {
    let mut values = Vec::with_capacity(headers.values.len());
    for (name, value) in headers.iter() {
        let value = value.map(|value| if is_secret(name.as_bytes()) { MASK } else { value });
        HeaderValues::keep(&mut values, value);
    }
    values
}

/// Whether a value is a target itself, with a secret in it.
fn holds_secret(value: &[u8]) -> bool {
    let value = value.to_ascii_lowercase();
    let has = |part: &str| value.windows(part.len()).any(|window| window == part.as_bytes());
    (has("=") || has("%3d")) && SECRET_PARTS.iter().any(|part| has(part))
}

fn is_secret(name: &[u8]) -> bool {
    // Whoever writes a name in escapes may mean any.
    if name.contains(&b'%') {
        return true;
    }
    let name = name.to_ascii_lowercase();
    let has = |part: &&str| name.windows(part.len()).any(|window| window == part.as_bytes());
    SECRET_PARTS.iter().any(has) || SECRET_NAMES.iter().any(|known| name == known.as_bytes())
}

#[cfg(test)]
mod tests;
