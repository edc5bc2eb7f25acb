//! Extracts the hash key for a pool's algorithm from a request.
//!
//! Invariant: a missing or empty value yields `None`, never an empty key. Otherwise all requests without the value
//! would go to the same member.

use ballast_balance::{KeyHash, key};
use ballast_http::HeadersRef;
use ballast_model::HashKey;

/// The hash of the part of a request that `wanted` names. Returns `None` if the request has no such part, or if the
/// client's address is wanted.
pub(crate) fn of_request(
    wanted: &HashKey,
    target: &[u8],
    headers: HeadersRef<'_>,
) -> Option<KeyHash> {
    let value = match wanted {
        HashKey::SourceAddress => return None,
        HashKey::Path => key::path(target),
        HashKey::Query { name } => key::query_value(target, name.as_bytes())?,
        HashKey::Cookie { name } => {
            headers.get_all("cookie").find_map(|value| key::cookie_value(value, name.as_bytes()))?
        }
        HashKey::Header { name } => headers.get(name)?,
    };
    (!value.is_empty()).then(|| KeyHash::of_bytes(value))
}
