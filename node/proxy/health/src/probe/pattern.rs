//! The regular expressions of monitors, compiled once per thread.

use std::cell::RefCell;
use std::collections::HashMap;

use regex::bytes::{Regex, RegexBuilder};

use super::{Fault, unusable};

/// Size limit for a compiled expression.
const REGEX_MAX_BYTES: usize = 1024 * 1024;
/// The maximum number of compiled expressions that a thread caches.
const REGEX_MAX_COUNT: usize = 64;

/// The end offset of the first match of `pattern` in `bytes`.
pub(super) fn match_end(pattern: &str, bytes: &[u8]) -> Result<Option<usize>, Fault> {
    thread_local! {
        static COMPILED: RefCell<HashMap<String, Regex>> = RefCell::default();
    }
    let find = |regex: &Regex| regex.find(bytes).map(|found| found.end());
    COMPILED.with_borrow_mut(|compiled| {
        if let Some(regex) = compiled.get(pattern) {
            return Ok(find(regex));
        }
        let regex = RegexBuilder::new(pattern).unicode(false).size_limit(REGEX_MAX_BYTES).build();
        let regex = regex.map_err(|error| {
            unusable(format!("the monitor's expect pattern is invalid: {error}"))
        })?;
        let end = find(&regex);
        if compiled.len() >= REGEX_MAX_COUNT {
            compiled.clear();
        }
        compiled.insert(pattern.to_owned(), regex);
        Ok(end)
    })
}
