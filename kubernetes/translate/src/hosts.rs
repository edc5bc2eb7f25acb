//! Host names with wildcards. The empty name stands for all hosts.

use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Whether `wide` matches every host that `narrow` does.
pub(crate) fn covers(wide: &str, narrow: &str) -> bool {
    wide.is_empty()
        || wide == narrow
        || wide.strip_prefix('*').is_some_and(|it| narrow.ends_with(it))
}

pub(crate) fn is_exact(host: &str) -> bool {
    !host.is_empty() && !host.starts_with('*')
}

/// Whether TLS settings can list it: a lowercase name or wildcard, and not an address.
pub(crate) fn is_valid(host: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };
    let is_numeric =
        host.rsplit('.').next().is_some_and(|last| last.bytes().all(|it| it.is_ascii_digit()));
    host.len() <= 253
        && !is_numeric
        && host.strip_prefix("*.").unwrap_or(host).split('.').all(is_label)
}

/// Sorts exact names first, then wildcards from the longest to the shortest.
pub(crate) fn precedence(host: &str) -> (bool, Reverse<usize>, &str) {
    (!is_exact(host), Reverse(host.len()), host)
}

/// The names that both a listener and a route match.
pub(crate) fn intersection<'a>(listener: &'a str, route: &'a [String]) -> BTreeSet<&'a str> {
    let narrower = |host: &'a String| {
        if covers(listener, host) {
            Some(host.as_str())
        } else {
            covers(host, listener).then_some(listener)
        }
    };
    route.iter().filter_map(narrower).chain(route.is_empty().then_some(listener)).collect()
}
