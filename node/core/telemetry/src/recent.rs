//! A virtual server's recent responses, derived from samples of its counters. Requests do no extra work for it.
//!
//! Invariant: at most [`WINDOW_MAX`] of samples is kept.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Time between two samples.
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// The window is at least this long, so that a brief burst does not fill it.
const WINDOW_MIN: Duration = Duration::from_secs(10);
/// With little traffic the window grows up to this length.
const WINDOW_MAX: Duration = Duration::from_secs(60);
/// The window grows until it holds this many responses.
const WANTED_COUNT: u64 = 20;

/// Numbers of HTTP responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Responses {
    pub(crate) count: u64,
    /// Those with a 5xx status.
    pub(crate) error_count: u64,
}

/// Past totals, the oldest first.
#[derive(Debug)]
pub(crate) struct ResponseWindow(VecDeque<(Instant, Responses)>);

impl ResponseWindow {
    /// For counters that are zero at `now`.
    pub(crate) fn new(now: Instant) -> Self {
        Self(VecDeque::from([(now, Responses::default())]))
    }

    pub(crate) fn sample(&mut self, now: Instant, totals: Responses) {
        // Of equal samples only the newest matters, so an idle virtual server keeps one.
        self.0.retain(|(at, past)| now.duration_since(*at) <= WINDOW_MAX && *past != totals);
        self.0.push_back((now, totals));
    }

    /// The responses in the window that ends at `now` with these `totals`.
    pub(crate) fn recent(&self, now: Instant, totals: Responses) -> Responses {
        let mut recent = Responses::default();
        for (at, past) in self.0.iter().rev() {
            let count = totals.count.saturating_sub(past.count);
            let error_count = totals.error_count.saturating_sub(past.error_count).min(count);
            recent = Responses { count, error_count };
            if count >= WANTED_COUNT && now.duration_since(*at) >= WINDOW_MIN {
                break;
            }
        }
        recent
    }
}

#[cfg(test)]
mod tests;
