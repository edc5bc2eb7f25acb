//! The subject and time range of the metrics page. Both are encoded in the URL, so that a view can be shared.

use std::fmt::Write;

use ballast_model::measurements::{KEPT_MS, SHORT_STEPS_KEPT_MS};

use crate::rates::Subject;

const SECOND_MS: u64 = 1_000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
pub(crate) const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
/// The preset time ranges, which end now.
pub(crate) const LENGTHS_MS: [u64; 6] =
    [15 * MINUTE_MS, HOUR_MS, 6 * HOUR_MS, DAY_MS, 7 * DAY_MS, 30 * DAY_MS];
/// The shortest time range.
const LENGTH_MIN_MS: u64 = 5 * MINUTE_MS;
/// The shortest time range for data that is so old that it only has long steps.
const OLD_LENGTH_MIN_MS: u64 = 2 * HOUR_MS;

/// The latest time that a JavaScript `Date` can represent, in ms since the Unix epoch.
const MOMENT_MAX_MS: u64 = 8_640_000_000_000_000;

/// What the page shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) of: Subject,
    /// The node whose metrics are shown, or `None` for all nodes combined.
    pub(crate) node: Option<String>,
    pub(crate) period: Period,
}

/// A time range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Period {
    /// A fixed start and end, in ms since the Unix epoch.
    Between(u64, u64),
    /// A duration that ends now, in ms.
    Last(u64),
}

impl View {
    /// The last hour.
    pub(crate) fn new(of: Subject) -> Self {
        Self { of, node: None, period: Period::Last(HOUR_MS) }
    }

    /// Parses a view from the URL query parameters that `get` returns. Invalid parameters are ignored.
    pub(crate) fn read(get: &dyn Fn(&str) -> Option<String>) -> Self {
        let given = |name: &str| get(name).filter(|value| !value.is_empty());
        let of = match (given("virtual_server"), given("pool"), given("member")) {
            (Some(name), _, _) => Subject::VirtualServer(name),
            (None, Some(pool), Some(member)) => Subject::Member { pool, member },
            (None, Some(pool), None) => Subject::Pool(pool),
            (None, None, _) => Subject::All,
        };
        let moment =
            |name: &str| given(name)?.parse::<u64>().ok().filter(|at_ms| *at_ms <= MOMENT_MAX_MS);
        let period = match (moment("since_ms"), moment("until_ms")) {
            (Some(since_ms), Some(until_ms)) if since_ms < until_ms => {
                Period::Between(since_ms, until_ms)
            }
            _ => {
                let length_ms = given("last").and_then(|text| length_ms(&text));
                Period::Last(length_ms.unwrap_or(HOUR_MS).clamp(LENGTH_MIN_MS, KEPT_MS))
            }
        };
        Self { of, node: given("node"), period }
    }

    /// The URL path and query of this view.
    pub(crate) fn path(&self) -> String {
        let mut path = "/measurements".to_owned();
        let mut put = |name: &str, value: &str| {
            let before = if path.contains('?') { '&' } else { '?' };
            path.push(before);
            path.push_str(name);
            path.push('=');
            escape(&mut path, value);
        };
        match &self.of {
            Subject::All => {}
            Subject::Member { pool, member } => {
                put("pool", pool);
                put("member", member);
            }
            Subject::Pool(pool) => put("pool", pool),
            Subject::VirtualServer(name) => put("virtual_server", name),
        }
        if let Some(node) = &self.node {
            put("node", node);
        }
        match self.period {
            Period::Between(since_ms, until_ms) => {
                put("since_ms", &since_ms.to_string());
                put("until_ms", &until_ms.to_string());
            }
            Period::Last(HOUR_MS) => {}
            Period::Last(length_ms) => put("last", &length_text(length_ms)),
        }
        path
    }

    /// The same view of another subject.
    pub(crate) fn of(&self, of: Subject) -> Self {
        Self { of, ..self.clone() }
    }

    /// The same view for one node, or for all nodes.
    pub(crate) fn on(&self, node: Option<String>) -> Self {
        Self { node, ..self.clone() }
    }

    /// The same view for another time range.
    pub(crate) fn at(&self, period: Period) -> Self {
        Self { period, ..self.clone() }
    }
}

impl Period {
    /// The start and end, in ms since the Unix epoch.
    pub(crate) fn ends(self, now_ms: u64) -> (u64, u64) {
        match self {
            Self::Between(since_ms, until_ms) => (since_ms, until_ms),
            Self::Last(length_ms) => (now_ms.saturating_sub(length_ms), now_ms),
        }
    }

    /// Shifts the range back by half its length. `None` if that would exceed the retention period.
    pub(crate) fn earlier(self, now_ms: u64) -> Option<Self> {
        let (since_ms, until_ms) = self.ends(now_ms);
        let by_ms = (until_ms - since_ms) / 2;
        let is_kept = since_ms + KEPT_MS > now_ms + by_ms;
        is_kept.then(|| Self::Between(since_ms - by_ms, until_ms - by_ms))
    }

    /// Shifts the range forward by half its length. `None` if it already ends now.
    pub(crate) fn later(self, now_ms: u64) -> Option<Self> {
        let Self::Between(since_ms, until_ms) = self else { return None };
        let length_ms = until_ms - since_ms;
        Some(Self::around(since_ms + length_ms, length_ms, now_ms))
    }

    /// Zooms out to twice the length. `None` if the range already covers the retention period.
    pub(crate) fn wider(self, now_ms: u64) -> Option<Self> {
        let (since_ms, until_ms) = self.ends(now_ms);
        let length_ms = until_ms - since_ms;
        if length_ms >= KEPT_MS {
            return None;
        }
        let length_ms = (length_ms * 2).min(KEPT_MS);
        Some(match self {
            Self::Last(_) => Self::Last(length_ms),
            Self::Between(..) => {
                Self::around(since_ms + (until_ms - since_ms) / 2, length_ms, now_ms)
            }
        })
    }

    /// Zooms in to half the length, centered on `moment_ms` if given. `None` if that would show no more detail.
    pub(crate) fn closer(self, moment_ms: Option<u64>, now_ms: u64) -> Option<Self> {
        let (since_ms, until_ms) = self.ends(now_ms);
        let length_ms = (until_ms - since_ms) / 2;
        if length_ms < least_length_ms(since_ms, now_ms) {
            return None;
        }
        Some(match (self, moment_ms) {
            (Self::Last(_), None) => Self::Last(length_ms),
            (_, moment_ms) => {
                Self::around(moment_ms.unwrap_or(since_ms + length_ms), length_ms, now_ms)
            }
        })
    }

    /// The range that was selected by dragging, extended to the minimum length if necessary.
    pub(crate) fn chosen(since_ms: u64, until_ms: u64, now_ms: u64) -> Self {
        let length_ms = until_ms.abs_diff(since_ms).max(least_length_ms(since_ms, now_ms));
        Self::around(since_ms / 2 + until_ms / 2, length_ms, now_ms)
    }

    /// A range of `length_ms` centered on `middle_ms`, or ending now if it would extend into the future.
    fn around(middle_ms: u64, length_ms: u64, now_ms: u64) -> Self {
        let until_ms = middle_ms + length_ms / 2;
        if until_ms >= now_ms {
            return Self::Last(length_ms);
        }
        // Stay within the retention period.
        let since_ms = until_ms.saturating_sub(length_ms).max(now_ms.saturating_sub(KEPT_MS));
        Self::Between(since_ms, since_ms + length_ms)
    }
}

fn least_length_ms(since_ms: u64, now_ms: u64) -> u64 {
    let is_old = now_ms.saturating_sub(since_ms) > SHORT_STEPS_KEPT_MS;
    if is_old { OLD_LENGTH_MIN_MS } else { LENGTH_MIN_MS }
}

/// Formats a duration as `15m`, `1h` or `7d`.
fn length_text(length_ms: u64) -> String {
    let units = [(DAY_MS, 'd'), (HOUR_MS, 'h'), (MINUTE_MS, 'm')];
    let fitting = units.into_iter().find(|(unit_ms, _)| length_ms.is_multiple_of(*unit_ms));
    let (unit_ms, letter) = fitting.unwrap_or((SECOND_MS, 's'));
    format!("{}{letter}", length_ms / unit_ms)
}

fn length_ms(text: &str) -> Option<u64> {
    let unit_ms = match text.chars().next_back()? {
        'd' => DAY_MS,
        'h' => HOUR_MS,
        'm' => MINUTE_MS,
        's' => SECOND_MS,
        _ => return None,
    };
    text[..text.len() - 1].parse::<u64>().ok()?.checked_mul(unit_ms)
}

/// Appends a percent-encoded value to a URL.
fn escape(path: &mut String, value: &str) {
    for byte in value.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~:".contains(&byte) {
            path.push(char::from(byte));
        } else {
            let _infallible = write!(path, "%{byte:02X}");
        }
    }
}
