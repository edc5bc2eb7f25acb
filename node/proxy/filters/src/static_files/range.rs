//! Parses the `Range` header (RFC 9110 §14.1).

use std::ops::Range;

use ballast_http::list;

const RANGE_MAX_COUNT: usize = 32;

/// The satisfiable ranges of content with `length` bytes, which may be none. Returns `None` if the header is to be
/// ignored: it is invalid, has too many ranges, or asks for more than the whole content (§14.2).
pub(super) fn parse(value: &[u8], length: u64) -> Option<Vec<Range<u64>>> {
    let (unit, set) = value.split_at_checked("bytes=".len())?;
    let count = list(set).count();
    if !unit.eq_ignore_ascii_case(b"bytes=") || !(1..=RANGE_MAX_COUNT).contains(&count) {
        return None;
    }
    let (mut ranges, mut total) = (Vec::new(), 0_u64);
    for element in list(set) {
        let range = match str::from_utf8(element).ok()?.split_once('-')? {
            ("", suffix) => length.saturating_sub(number(suffix)?)..length,
            (first, "") => number(first)?..length,
            (first, last) => {
                let (first, last) = (number(first)?, number(last)?);
                (first <= last).then_some(first..last.saturating_add(1).min(length))?
            }
        };
        if !range.is_empty() {
            total = total.saturating_add(range.end - range.start);
            ranges.push(range);
        }
    }
    (length > 0 && total <= length).then_some(ranges)
}

/// Saturates, because a position may be arbitrarily large.
fn number(digits: &str) -> Option<u64> {
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().unwrap_or(u64::MAX))
}
