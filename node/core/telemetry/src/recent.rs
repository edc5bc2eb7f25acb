//! Recent outcomes, derived from samples of the counters. Requests do no extra work for it.
//!
//! Invariant: at most [`WINDOW_MAX`] of samples is kept.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use ballast_model::status::Outcomes;

/// Time between two samples.
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// The window is at least this long, so that a brief burst does not fill it.
const WINDOW_MIN: Duration = Duration::from_secs(10);
/// With little traffic the window grows up to this length.
const WINDOW_MAX: Duration = Duration::from_secs(60);
/// The window grows until it holds this many responses.
const WANTED_COUNT: u64 = 20;
/// The number of failures from which [`Outcomes::judge`] takes their share seriously.
const SIGNIFICANT_COUNT: u64 = 5;

/// Past totals, the oldest first.
#[derive(Debug)]
struct ResponseWindow(VecDeque<(Instant, Outcomes)>);

/// A window that sampling and status reports share. Requests never lock it.
#[derive(Debug)]
pub(crate) struct Recent(Mutex<ResponseWindow>);

impl Default for Recent {
    fn default() -> Self {
        Self(Mutex::new(ResponseWindow::new(Instant::now())))
    }
}

impl Recent {
    pub(crate) fn sample(&self, totals: Outcomes) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).sample(Instant::now(), totals);
    }

    /// The outcomes in the window that ends now with these `totals`.
    pub(crate) fn until(&self, totals: Outcomes) -> Outcomes {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).recent(Instant::now(), totals)
    }
}

impl ResponseWindow {
    /// For counters that are zero at `now`.
    fn new(now: Instant) -> Self {
        Self(VecDeque::from([(now, Outcomes::default())]))
    }

    fn sample(&mut self, now: Instant, totals: Outcomes) {
        // Of equal samples only the newest matters, so an idle virtual server keeps one.
        self.0.retain(|(at, past)| now.duration_since(*at) <= WINDOW_MAX && *past != totals);
        self.0.push_back((now, totals));
    }

    /// The responses in the window that ends at `now` with these `totals`.
    fn recent(&self, now: Instant, totals: Outcomes) -> Outcomes {
        let (mut recent, mut latest, mut failing) = (Outcomes::default(), None, None);
        let mut windows = self.0.iter().rev().map(|(at, past)| {
            let count = totals.count.saturating_sub(past.count);
            let failed_count = totals.failed_count.saturating_sub(past.failed_count).min(count);
            (now.duration_since(*at), Outcomes::new(count, failed_count))
        });
        for (length, outcomes) in windows.by_ref() {
            recent = outcomes;
            latest = latest.or((length >= SAMPLE_INTERVAL).then_some(recent));
            if length >= WINDOW_MIN {
                failing = recent.is_failing().then_some(recent).or(failing);
                if recent.count >= WANTED_COUNT {
                    break;
                }
            }
        }
        // Successes from before an outage must not dilute it.
        recent = failing.or_else(|| widened(recent, windows.map(|it| it.1))).unwrap_or(recent);
        // The last outcome came within a sample interval after the newest sample that lacks it.
        let is_sampled = self.0.back().is_some_and(|(_, past)| *past == totals);
        let before = self.0.iter().rev().find(|(_, past)| *past != totals);
        recent.is_stale =
            is_sampled && before.is_some_and(|(at, _)| now.duration_since(*at) >= WINDOW_MIN);
        let latest = if recent.is_stale { Outcomes::default() } else { latest.unwrap_or(recent) };
        (recent.latest_count, recent.latest_failed_count) = (latest.count, latest.failed_count);
        recent
    }
}

/// With light traffic, `recent` is too short for a failure rate of 10% to be significant. Returns the shortest of the
/// `longer` windows that shows such a trickle. An earlier burst of failures is not part of it.
fn widened(mut recent: Outcomes, longer: impl Iterator<Item = Outcomes>) -> Option<Outcomes> {
    if !(1..SIGNIFICANT_COUNT).contains(&recent.failed_count) {
        return None;
    }
    for window in longer {
        if window.failed_count.saturating_sub(recent.failed_count) >= SIGNIFICANT_COUNT {
            return None;
        }
        if window.failed_count >= SIGNIFICANT_COUNT {
            return Outcomes::judge(&[("", window)]).map(|_| window);
        }
        recent = window;
    }
    None
}

#[cfg(test)]
mod tests;
