//! Parses times given on the command line. Like the times that `ballastctl` prints, they are in UTC.

use ballast_clock::now_ms;
use chrono::{DateTime, NaiveDate, NaiveTime};

const SECOND_MS: u64 = 1_000;
const DAY_MS: u64 = 24 * 60 * 60 * SECOND_MS;

/// Parses an absolute or relative time in the past into ms since the Unix epoch.
pub(crate) fn past(text: &str) -> Result<u64, String> {
    read(text, now_ms()).ok_or_else(|| {
        "expected a time such as today, yesterday, 30m, 2h, 3d, 1w, 2026-12-01 or 2026-12-01T10:00:00Z".to_owned()
    })
}

fn read(text: &str, now_ms: u64) -> Option<u64> {
    let midnight_ms = now_ms - now_ms % DAY_MS;
    match text {
        "now" => return Some(now_ms),
        "today" => return Some(midnight_ms),
        "yesterday" => return Some(midnight_ms.saturating_sub(DAY_MS)),
        _ => {}
    }
    if let Some(ago_ms) = duration_ms(text) {
        return Some(now_ms.saturating_sub(ago_ms));
    }
    let at_ms = match NaiveDate::parse_from_str(text, "%Y-%m-%d") {
        Ok(date) => date.and_time(NaiveTime::MIN).and_utc().timestamp_millis(),
        Err(_) => DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis(),
    };
    u64::try_from(at_ms).ok()
}

/// Parses a duration such as `30m` or `2h` into ms.
pub(crate) fn duration_ms(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit_ms = match unit {
        "s" => SECOND_MS,
        "m" => 60 * SECOND_MS,
        "h" => 60 * 60 * SECOND_MS,
        "d" => DAY_MS,
        "w" => 7 * DAY_MS,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::utc;

    #[test]
    fn relative_and_absolute_times_are_parsed() {
        // 2023-11-14T22:13:20Z
        let now_ms = 1_700_000_000_000;
        let said = |text: &str| read(text, now_ms).map(utc).unwrap_or_default();
        assert_eq!(said("yesterday"), "2023-11-13T00:00:00Z");
        assert_eq!(said("today"), "2023-11-14T00:00:00Z");
        assert_eq!(said("2h"), "2023-11-14T20:13:20Z");
        assert_eq!(said("1w"), "2023-11-07T22:13:20Z");
        assert_eq!(said("2023-02-01"), "2023-02-01T00:00:00Z");
        assert_eq!(said("2023-02-01T10:00:00+02:00"), "2023-02-01T08:00:00Z");
        for wrong in ["", "h", "2 h", "ü", "2023-13-01", "99999999999999999999d", "tomorrow"] {
            assert_eq!(read(wrong, now_ms), None, "{wrong}");
        }
    }
}
