//! A list's filter in the URL, and the URL that each list had last.

use std::cell::RefCell;
use std::collections::BTreeMap;

const PREFIX: &str = "q=";

thread_local! {
    /// Filtered URLs by path.
    static LAST_USED: RefCell<BTreeMap<String, String>> = const { RefCell::new(BTreeMap::new()) };
}

/// The percent-encoded filter in a query string.
pub(crate) fn filter_in(query: &str) -> &str {
    query.split('&').find_map(|pair| pair.strip_prefix(PREFIX)).unwrap_or_default()
}

/// The URL with this percent-encoded filter. Other parameters are kept.
pub(crate) fn with_filter(path: &str, query: &str, filter: &str) -> String {
    let own = format!("{PREFIX}{filter}");
    let others = query.split('&').filter(|pair| !pair.is_empty() && !pair.starts_with(PREFIX));
    let pairs: Vec<_> = others.chain((!filter.is_empty()).then_some(own.as_str())).collect();
    if pairs.is_empty() { path.to_owned() } else { format!("{path}?{}", pairs.join("&")) }
}

/// Remembers the percent-encoded filter of the list at `path`.
pub(crate) fn remember(path: &str, filter: &str) {
    LAST_USED.with_borrow_mut(|all| match filter.is_empty() {
        true => all.remove(path),
        false => all.insert(path.to_owned(), with_filter(path, "", filter)),
    });
}

/// The URL of the list at `path`, with the filter that it had last.
pub(crate) fn last_used(path: &str) -> String {
    LAST_USED.with_borrow(|all| all.get(path).cloned()).unwrap_or_else(|| path.to_owned())
}
