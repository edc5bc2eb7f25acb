//! What one worker counts of a member.
//!
//! Invariant: a request that goes well writes only its counters and times. Failures in a row are worked out where a request
//! fails.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};

use crate::latency::Latency;

/// Counters that one worker writes.
#[derive(Debug, Default)]
pub(super) struct Shard {
    pub(super) in_flight: AtomicU32,
    pub(super) requests_total: AtomicU64,
    pub(super) failures_total: AtomicU64,
    /// Requests that got a 5xx status from the member. They are not in `failures_total`, but count toward a row.
    pub(super) errors_total: AtomicU64,
    /// Responses, and the time until their first byte, added up, in µs.
    pub(super) responses_total: AtomicU64,
    pub(super) response_time_us: AtomicU64,
    /// When the member last responded or accepted a TCP connection, in ms since the Unix epoch.
    pub(super) responded_at_ms: AtomicU64,
    /// Failures since the last request that did not fail, and how many had not failed at the last failure.
    pub(super) failures_in_row: AtomicU64,
    others_at_failure: AtomicU64,
    /// Attempts that were observed, and those of them that failed.
    pub(super) observed: AtomicU64,
    pub(super) observed_failed: AtomicU64,
    /// What the others took together, in µs.
    pub(super) observed_time_us: AtomicU64,
    pub(super) latency: Latency,
    /// The latest utilization that the member reported, as an `f32`. 0 once the learner has taken it.
    pub(super) load_report: AtomicU32,
}

impl Shard {
    /// Counts one that has ended and failed. `has_response`: it only had a 5xx status.
    pub(super) fn count_failure(&self, has_response: bool) {
        if has_response { &self.errors_total } else { &self.failures_total }.fetch_add(1, Relaxed);
        let others = self.others_total();
        if self.others_at_failure.swap(others, Relaxed) != others {
            self.failures_in_row.store(0, Relaxed);
        }
        self.failures_in_row.fetch_add(1, Relaxed);
    }

    /// Requests or connections that have ended and did not fail.
    fn others_total(&self) -> u64 {
        let failed = self.failures_total.load(Relaxed) + self.errors_total.load(Relaxed);
        let open = u64::from(self.in_flight.load(Relaxed)) + failed;
        self.requests_total.load(Relaxed).saturating_sub(open)
    }

    /// Failures since the last that ended otherwise; none where nothing has failed since.
    pub(super) fn failures_in_row(&self) -> Option<u64> {
        let is_last = self.others_at_failure.load(Relaxed) == self.others_total();
        Some(self.failures_in_row.load(Relaxed)).filter(|count| *count > 0 && is_last)
    }
}
