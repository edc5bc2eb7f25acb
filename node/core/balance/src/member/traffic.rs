//! What is sent to a member and comes of it, counted by all workers.
//!
//! Invariant: each worker writes a shard of its own; whoever asks adds them up. A member that is never asked has none.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use ballast_model::Algorithm;
use ballast_model::status::MemberResponses;

use super::in_flight::{InFlight, Slot};
use super::shard::Shard;
use crate::latency::Averaging;
use crate::padded::Padded;

/// The counts of a member's requests or connections.
#[derive(Debug)]
pub struct MemberTraffic {
    /// Each an allocation of its own: the count of who holds it stands beside it, and moves between no caches
    /// either. A worker makes its own with its first request, for which no other can wait.
    shards: Box<[OnceLock<Arc<Padded<Shard>>>]>,
}

/// What came of the attempts of a member that were observed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcomes {
    pub(crate) successes: u64,
    pub(crate) failures: u64,
    /// What the successes took together.
    time_us: u64,
}

impl Outcomes {
    /// Those that are not in `before`.
    pub(crate) fn since(self, before: Self) -> Self {
        Self {
            successes: self.successes.saturating_sub(before.successes),
            failures: self.failures.saturating_sub(before.failures),
            time_us: self.time_us.saturating_sub(before.time_us),
        }
    }

    /// The part of them that went well.
    pub(crate) fn success_rate(self) -> f64 {
        self.successes as f64 / (self.successes + self.failures).max(1) as f64
    }

    /// What each success took; none where there were none.
    pub(crate) fn mean_time_us(self) -> Option<u64> {
        self.time_us.checked_div(self.successes)
    }
}

impl MemberTraffic {
    pub(super) fn new(worker_count: usize) -> Self {
        Self { shards: (0..worker_count.max(1)).map(|_| OnceLock::new()).collect() }
    }

    /// Those that there are.
    fn shards(&self) -> impl Iterator<Item = &Shard> {
        self.shards.iter().filter_map(OnceLock::get).map(|shard| &shard.0)
    }

    /// Counts a response whose first byte arrived after `took_us`. Only `worker` itself may call this.
    #[inline]
    pub fn count_response(&self, worker: usize, took_us: u64) {
        let shard = self.shard(worker);
        for (counter, more) in [(&shard.responses_total, 1), (&shard.response_time_us, took_us)] {
            counter.store(counter.load(Relaxed).wrapping_add(more), Relaxed);
        }
    }

    /// The responses that all workers have received.
    pub fn responses(&self) -> MemberResponses {
        let mut sum = MemberResponses::default();
        for shard in self.shards() {
            sum.count += shard.responses_total.load(Relaxed);
            sum.error_count += shard.errors_total.load(Relaxed);
            sum.time_us = sum.time_us.wrapping_add(shard.response_time_us.load(Relaxed));
        }
        sum
    }

    /// Requests or connections in flight, of all workers.
    pub fn in_flight(&self) -> u64 {
        self.shards().map(|shard| u64::from(shard.in_flight.load(Relaxed))).sum()
    }

    /// Requests or connections sent to the member.
    pub fn requests_total(&self) -> u64 {
        self.shards().map(|shard| shard.requests_total.load(Relaxed)).sum()
    }

    /// Those that failed on the member's side.
    pub fn failures_total(&self) -> u64 {
        self.shards().map(|shard| shard.failures_total.load(Relaxed)).sum()
    }

    /// When the member last responded or accepted a TCP connection, in ms since the Unix epoch. 0 if it never has.
    pub fn responded_at_ms(&self) -> u64 {
        self.shards().map(|shard| shard.responded_at_ms.load(Relaxed)).max().unwrap_or_default()
    }

    /// How many failed one after the other until now; 0 where the last one of some worker did not.
    pub fn failures_in_row(&self) -> u64 {
        let used = self.shards().filter(|shard| shard.requests_total.load(Relaxed) > 0);
        used.map(|shard| shard.failures_in_row()).sum::<Option<u64>>().unwrap_or_default()
    }

    /// Ends the row of failures, because the member has recovered since.
    pub(super) fn forget_failures_in_row(&self) {
        self.shards().for_each(|shard| shard.failures_in_row.store(0, Relaxed));
    }

    /// Takes in how long the member took to answer `worker`, for the algorithms that go by that: the time to
    /// the first byte, or to connect. `now_ms` is the time of [`PickInput`](crate::PickInput).
    pub fn observe_latency(&self, worker: usize, algorithm: Algorithm, took_us: u64, now_ms: u64) {
        let averaging = match algorithm {
            Algorithm::PeakEwma => Averaging::Peak,
            _ => Averaging::Mean,
        };
        self.shard(worker).latency.observe(took_us, averaging, now_ms);
    }

    /// Takes in that an attempt of `worker` failed after `took_us`: as one of a second at least.
    pub fn observe_failed_attempt(&self, worker: usize, took_us: u64, now_ms: u64) {
        self.shard(worker).latency.observe_failure(took_us, now_ms);
    }

    /// How long the member takes, in µs, as of all workers that have measured it: their mean, or the worst
    /// for [`Algorithm::PeakEwma`]. None where nothing was measured lately.
    pub fn latency_us(&self, algorithm: Algorithm, now_ms: u64) -> Option<u64> {
        let values = self.shards().filter_map(|shard| shard.latency.value(now_ms));
        let (sum, max, count) = values.fold((0.0, 0.0_f64, 0_u32), |(sum, max, count), value| {
            (sum + value, max.max(value), count + 1)
        });
        let value = if algorithm == Algorithm::PeakEwma { max } else { sum / f64::from(count) };
        (count > 0).then_some(value as u64)
    }

    /// Notes the utilization in a load report that `worker` received.
    pub fn report_load(&self, worker: usize, utilization: f64) {
        self.shard(worker).load_report.store((utilization as f32).to_bits(), Relaxed);
    }

    /// The mean of the workers' latest load reports, if any arrived since the last call.
    pub(crate) fn take_load_report(&self) -> Option<f64> {
        let reports = self.shards().map(|shard| f32::from_bits(shard.load_report.swap(0, Relaxed)));
        let (sum, count) = reports
            .filter(|it| *it > 0.0)
            .fold((0.0, 0.0), |(sum, count), it| (sum + it, count + 1.0));
        (count > 0.0).then(|| f64::from(sum / count))
    }

    /// Counts what came of an attempt of `worker` after `took_us`.
    pub(crate) fn count_outcome(&self, worker: usize, took_us: u64, failed: bool) {
        let shard = self.shard(worker);
        shard.observed.fetch_add(1, Relaxed);
        if failed {
            shard.observed_failed.fetch_add(1, Relaxed);
        } else {
            shard.observed_time_us.fetch_add(took_us, Relaxed);
        }
    }

    /// What came of the attempts that were observed.
    pub(crate) fn outcomes(&self) -> Outcomes {
        let sum = |of: fn(&Shard) -> &AtomicU64| -> u64 {
            self.shards().map(|shard| of(shard).load(Relaxed)).sum()
        };
        // In this order, so that one that is counted in between is no failure without an attempt.
        let failures = sum(|shard| &shard.observed_failed);
        let time_us = sum(|shard| &shard.observed_time_us);
        Outcomes {
            successes: sum(|shard| &shard.observed).saturating_sub(failures),
            failures,
            time_us,
        }
    }

    /// Counts a request or connection of `worker` as in flight until the guard goes.
    pub(super) fn begin(&self, worker: usize, slot: Option<Slot>) -> InFlight {
        let shard = self.shard(worker);
        shard.in_flight.fetch_add(1, Relaxed);
        shard.requests_total.fetch_add(1, Relaxed);
        InFlight::new(Arc::clone(shard), slot)
    }

    /// Counts a download that will send more requests as in flight, so that a drain waits for it. It takes no slot.
    pub fn hold(&self, worker: usize) -> InFlight {
        let shard = self.shard(worker);
        shard.in_flight.fetch_add(1, Relaxed);
        InFlight::new(Arc::clone(shard), None)
    }

    fn shard(&self, worker: usize) -> &Arc<Padded<Shard>> {
        self.shards[worker % self.shards.len()].get_or_init(Arc::default)
    }
}
