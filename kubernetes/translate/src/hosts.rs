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
