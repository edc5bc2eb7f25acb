//! Estimates the server's clock offset from `Date` headers, which give the second in which a response was generated.
//!
//! Each response bounds the offset to a range. Intersecting the ranges of several responses narrows it.

/// The resolution of the `Date` header, in ms.
const SECOND_MS: i64 = 1_000;
/// The maximum drift between two clocks is 1 ms in this many ms.
const DRIFT_DIVISOR: i64 = 2_000;

/// How far the server's clock is ahead of the browser's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Clock {
    known: Option<Range>,
}

/// Bounds on the offset, from `least_ms` to `most_ms`, as of `at_ms` on the browser's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Range {
    least_ms: i64,
    most_ms: i64,
    at_ms: i64,
}

impl Clock {
    /// Records the `Date` of a response. `asked_ms` and `came_ms` are the browser's send and receive times.
    pub(super) fn observe(&mut self, date_ms: i64, asked_ms: i64, came_ms: i64) {
        let observed = Range {
            least_ms: date_ms - came_ms,
            most_ms: date_ms + SECOND_MS - asked_ms,
            at_ms: came_ms,
        };
        let known = self.known.and_then(|known| known.widened_until(came_ms).intersect(observed));
        // If the ranges do not overlap, one of the clocks was set, so start over.
        self.known = Some(known.unwrap_or(observed));
    }

    /// How far the server's clock is ahead, or 0 before the first response.
    pub(super) fn ahead_ms(self) -> i64 {
        self.known.map_or(0, |known| i64::midpoint(known.least_ms, known.most_ms))
    }
}

impl Range {
    /// Widens the range by the drift that is possible until `at_ms`.
    fn widened_until(self, at_ms: i64) -> Self {
        let drift_ms = (at_ms - self.at_ms).max(0) / DRIFT_DIVISOR;
        Self { least_ms: self.least_ms - drift_ms, most_ms: self.most_ms + drift_ms, at_ms }
    }

    fn intersect(self, other: Self) -> Option<Self> {
        let least_ms = self.least_ms.max(other.least_ms);
        let most_ms = self.most_ms.min(other.most_ms);
        (least_ms <= most_ms).then_some(Self { least_ms, most_ms, ..other })
    }
}

#[cfg(test)]
mod tests;
