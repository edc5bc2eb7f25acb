//! The current time by the server's clock. Timestamps come from the server, and the browser's clock may be wrong.

use std::sync::atomic::{AtomicI64, Ordering};

use web_sys::js_sys::Date;

/// How far the server's clock is ahead of the browser's, in ms.
static AHEAD_MS: AtomicI64 = AtomicI64::new(0);

/// Sets how far the server's clock is ahead of the browser's.
pub(super) fn follow(ahead_ms: i64) {
    AHEAD_MS.store(ahead_ms, Ordering::Relaxed);
}

/// How far the server's clock is ahead of the browser's, in ms.
pub(super) fn ahead_ms() -> i64 {
    AHEAD_MS.load(Ordering::Relaxed)
}

/// Now, in ms since the Unix epoch.
#[expect(clippy::cast_possible_truncation, reason = "a time, in whole ms")]
pub(crate) fn now_ms() -> u64 {
    (Date::now() as i64).saturating_add(ahead_ms()).try_into().unwrap_or(0)
}

/// Formats a timestamp in local time with millisecond precision, with the date unless it is today.
pub(crate) fn clock(at_ms: u64) -> String {
    let date = |ms: u64| Date::new(&crate::format::f64_of(ms).into());
    let (at, today) = (date(at_ms), date(now_ms()));
    let (hours, minutes) = (at.get_hours(), at.get_minutes());
    let (seconds, ms) = (at.get_seconds(), at.get_milliseconds());
    let time = format!("{hours:02}:{minutes:02}:{seconds:02}.{ms:03}");
    let day = |date: &Date| (date.get_full_year(), date.get_month() + 1, date.get_date());
    let (year, month, date) = day(&at);
    if day(&today) == (year, month, date) {
        time
    } else {
        format!("{year}-{month:02}-{date:02} {time}")
    }
}
