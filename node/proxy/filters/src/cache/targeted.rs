//! The headers that address only caches like this one: `CDN-Cache-Control` (RFC 9213) and `Surrogate-Control`.

use ballast_http::{Headers, is_token};

use super::control::{self, CacheControl};

/// The directives that replace `Cache-Control` and `Expires`. A header that has no lifetime and no restriction replaces
/// nothing, so that it cannot hide `private`.
pub(super) fn directives(headers: &Headers) -> Option<CacheControl> {
    let mut surrogate = CacheControl::default();
    for line in headers.get_all("surrogate-control") {
        surrogate.add_restrictions(line);
        // A directive with `;name` is for another device. `max-age=60+30` allows 30 s of stale use, which is ignored.
        let own = control::elements(line).filter(|it| !it.contains(&b';'));
        own.filter_map(|it| it.split(|byte| *byte == b'+').next()).for_each(|it| surrogate.add(it));
    }
    let (mut cdn, lines) = (CacheControl::default(), || headers.get_all("cdn-cache-control"));
    lines().for_each(|line| cdn.add_restrictions(line));
    if lines().flat_map(control::elements).all(is_valid) {
        lines().flat_map(control::elements).for_each(|directive| cdn.add(directive));
    }
    let is_decisive = |it: &CacheControl| {
        it.no_store || it.private || it.no_cache || it.max_age_ms.or(it.s_maxage_ms).is_some()
    };
    let mut chosen = [surrogate, cdn].into_iter().find(is_decisive)?;
    chosen.restrict(&cdn);
    Some(chosen)
}

/// An invalid directive makes the whole header invalid (RFC 9213 §2.1).
fn is_valid(directive: &[u8]) -> bool {
    let mut parts = directive.splitn(2, |byte| *byte == b'=');
    let (name, argument) = (parts.next().unwrap_or_default(), parts.next());
    let is_lifetime =
        name.eq_ignore_ascii_case(b"max-age") || name.eq_ignore_ascii_case(b"s-maxage");
    name.first().is_some_and(u8::is_ascii_alphabetic)
        && is_token(name)
        && (!is_lifetime || argument.and_then(control::number).is_some())
}
