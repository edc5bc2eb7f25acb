//! Dates, times and time ranges in the browser's time zone.

use web_sys::js_sys::Date;

use crate::format::f64_of;
use crate::i18n::tr;

/// An hour, in ms.
const HOUR_MS: u64 = 60 * 60 * 1_000;

/// The time range of the history filter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Span {
    #[default]
    All,
    Hour,
    Today,
    Week,
    Yesterday,
}

/// The start of today and of yesterday, which are shown by name instead of by date.
#[derive(Clone, Copy)]
pub(super) struct Days {
    today_ms: u64,
    yesterday_ms: u64,
}

impl Span {
    /// All ranges with their labels.
    pub(super) fn choices() -> Vec<(Self, &'static str)> {
        vec![
            (Self::All, tr!("Any time")),
            (Self::Hour, tr!("Last hour")),
            (Self::Today, tr!("Today")),
            (Self::Yesterday, tr!("Yesterday")),
            (Self::Week, tr!("Last 7 days")),
        ]
    }

    /// The start and end of the range, in ms since the Unix epoch.
    pub(super) fn bounds(self, now_ms: u64) -> (Option<u64>, Option<u64>) {
        let days = Days::of(now_ms);
        match self {
            Self::All => (None, None),
            Self::Hour => (Some(now_ms.saturating_sub(HOUR_MS)), None),
            Self::Today => (Some(days.today_ms), None),
            Self::Week => (Some(midnight(now_ms, 6)), None),
            Self::Yesterday => (Some(days.yesterday_ms), Some(days.today_ms.saturating_sub(1))),
        }
    }
}

impl Days {
    pub(super) fn of(now_ms: u64) -> Self {
        Self { today_ms: midnight(now_ms, 0), yesterday_ms: midnight(now_ms, 1) }
    }

    /// The day of a timestamp: "Today", "Yesterday" or the date.
    pub(super) fn name(self, at_ms: u64) -> String {
        match at_ms {
            at_ms if at_ms >= self.today_ms => tr!("Today").to_owned(),
            at_ms if at_ms >= self.yesterday_ms => tr!("Yesterday").to_owned(),
            _ => {
                let at = Date::new(&f64_of(at_ms).into());
                let (year, month, day) = (at.get_full_year(), at.get_month() + 1, at.get_date());
                format!("{year}-{month:02}-{day:02}")
            }
        }
    }
}

/// Formats the time of day, for places where the date is shown separately.
pub(super) fn hour(at_ms: u64) -> String {
    let at = Date::new(&f64_of(at_ms).into());
    format!("{:02}:{:02}:{:02}", at.get_hours(), at.get_minutes(), at.get_seconds())
}

/// The start of the day `days_ago` days before today, in ms since the Unix epoch.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a time after 1970, in whole ms"
)]
fn midnight(now_ms: u64, days_ago: i32) -> u64 {
    let now = Date::new(&f64_of(now_ms).into());
    let part = |part: u32| i32::try_from(part).unwrap_or_default();
    let (month, day) = (part(now.get_month()), part(now.get_date()));
    // `Date` rolls a day below 1 over into the previous month.
    Date::new_with_year_month_day(now.get_full_year(), month, day - days_ago).get_time() as u64
}
