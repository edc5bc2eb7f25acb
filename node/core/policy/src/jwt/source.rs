//! Finds the tokens that a request carries.

use ballast_model::spec::jwt_provider::TokenSource;

use super::{JwtError, bearer};
use crate::request::{RequestView, split_once};
use crate::value::decoded_octets;

/// Maximum number of tokens in one request.
const TOKEN_MAX_COUNT: usize = 4;

/// All tokens in the header, query and cookie that `source` names, in that order. The caller must verify every one,
/// because the member may trust any of them.
///
/// # Errors
/// There are too many.
pub fn tokens<'r>(
    request: &'r impl RequestView,
    source: &TokenSource,
) -> Result<Vec<&'r [u8]>, JwtError> {
    let values = |name| {
        let headers = request.headers();
        headers.filter(move |(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    };
    let mut found: Vec<&[u8]> = Vec::new();
    if let Some(name) = &source.header {
        let is_authorization = name.eq_ignore_ascii_case("authorization");
        let token = |value| bearer(value).ok().or((!is_authorization).then_some(value));
        found.extend(values(name.as_bytes()).filter_map(token));
    }
    if let (Some(name), Some(query)) = (&source.query, request.query()) {
        let pairs = query.split(|byte| *byte == b'&').filter_map(|pair| split_once(pair, b'='));
        found.extend(pairs.filter(|it| decoded_octets(it.0).eq(name.bytes())).map(|it| it.1));
    }
    if let Some(name) = &source.cookie {
        let pairs = values(b"cookie").flat_map(|value| value.split(|byte| *byte == b';'));
        let pairs = pairs.filter_map(|pair| split_once(pair, b'='));
        let named = pairs.filter(|it| it.0.trim_ascii() == name.as_bytes());
        found.extend(named.map(|(_, value)| unquoted(value.trim_ascii())));
    }
    // Applications sign users out by emptying the cookie.
    found.retain(|token| !token.is_empty());
    if found.len() > TOKEN_MAX_COUNT { Err(JwtError::Malformed) } else { Ok(found) }
}

/// RFC 6265 §4.1.1 allows quotes around a cookie's value.
fn unquoted(value: &[u8]) -> &[u8] {
    match value {
        [b'"', inner @ .., b'"'] => inner,
        _ => value,
    }
}
