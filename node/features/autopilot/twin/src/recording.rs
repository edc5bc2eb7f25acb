//! The recorded attempts of all nodes, and what they show without a model.

use std::collections::{BTreeMap, BTreeSet};

use ballast_balance::Timing;
use ballast_model::simulation::Measurement;

/// A pause this long separates earlier traffic from the current, unless traffic is always that sparse.
const GAP_MIN_US: u64 = 5_000_000;
const GAP_MIN_FACTOR: u64 = 50;
/// Traffic whose rate differs by this factor from the latest is another level of traffic.
const RATE_CHANGE_FACTOR: f64 = 1.3;
/// How much higher than the best member's a rate of 4xx responses must be to count as errors.
const REFUSAL_EXCESS_MIN: f64 = 0.1;

/// One attempt, and where it was balanced.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// The node, numbered from 0.
    pub node: u16,
    /// The worker on that node.
    pub worker: u16,
    /// Its times, by one clock for all nodes.
    pub timing: Timing,
}

/// The attempts of a pool, in the order in which they started.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    rows: Vec<Row>,
    /// When the pool's settings or available members last changed, in µs since the Unix epoch.
    pub stable_since_us: u64,
}

/// The results of some requests.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// The times of the successful requests, sorted, in µs.
    times_us: Vec<u32>,
    request_count: usize,
    failure_count: usize,
    duration_us: u64,
}

impl Row {
    pub(crate) fn arrival_us(&self) -> u64 {
        self.timing.start_us.saturating_sub(self.timing.queued_us.into())
    }

    fn is_refusal(&self) -> bool {
        self.timing.status >= 400 && !self.timing.is_failure()
    }

    pub(crate) fn is_success(&self) -> bool {
        !self.timing.is_failure() && self.timing.status != Timing::ABANDONED
    }
}

impl Recording {
    /// Sorts the rows. 4xx responses become failures at members that return far more of them than the others, so that
    /// a broken deployment does not look like a fast one.
    pub fn new(mut rows: Vec<Row>, stable_since_us: u64) -> Self {
        rows.sort_unstable_by_key(|row| row.timing.start_us);
        let refusing = refusing_members(&rows);
        for row in
            rows.iter_mut().filter(|row| row.is_refusal() && refusing.contains(&row.timing.member))
        {
            row.timing.status = Timing::CALL_FAILED;
        }
        Self { rows, stable_since_us }
    }

    /// All rows.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// The rows from `since_us` on.
    pub fn since(&self, since_us: u64) -> &[Row] {
        since(&self.rows, since_us)
    }

    /// The rows of the `window_us` before the latest one.
    pub(crate) fn latest(&self, window_us: u64) -> &[Row] {
        self.since(self.rows.last().map_or(0, |row| row.timing.start_us.saturating_sub(window_us)))
    }
}

/// Persistent sessions are left out, because one client can cause all the 4xx responses of its member.
fn refusing_members(rows: &[Row]) -> BTreeSet<u32> {
    let mut counts: BTreeMap<u32, (f64, f64)> = BTreeMap::new();
    for row in rows.iter().filter(|row| row.is_success() && !row.timing.is_persistent) {
        let (refusal_count, count) = counts.entry(row.timing.member).or_default();
        (*refusal_count, *count) = (*refusal_count + f64::from(row.is_refusal()), *count + 1.0);
    }
    // Each rate with the margin that chance explains.
    let rates = || {
        counts.iter().map(|(member, (refusal_count, count))| {
            (*member, refusal_count / count, 1.0 / count.sqrt())
        })
    };
    let usual = rates().map(|(_, rate, margin)| rate + margin).fold(1.0, f64::min);
    rates()
        .filter(|(_, rate, margin)| rate - margin > usual + REFUSAL_EXCESS_MIN)
        .map(|it| it.0)
        .collect()
}

pub(crate) fn since(rows: &[Row], since_us: u64) -> &[Row] {
    &rows[rows.partition_point(|row| row.timing.start_us < since_us)..]
}

/// The rows after the last long pause that has at least `min_count` rows after it, without stragglers at the end. If the
/// rate has changed, only the rows at the latest rate.
pub(crate) fn last_stretch(rows: &[Row], min_count: usize) -> &[Row] {
    let limit_us = GAP_MIN_US.max(GAP_MIN_FACTOR * span_us(rows) / rows.len().max(1) as u64);
    let mut stretches = rows.chunk_by(|a, b| b.timing.start_us - a.timing.start_us < limit_us);
    let rows = stretches.rfind(|stretch| stretch.len() >= min_count).unwrap_or(rows);
    let rate = |rows: &[Row]| rows.len() as f64 / span_us(rows).max(1) as f64;
    let parts: Vec<_> = rows.rchunks(min_count.max(rows.len() / 8)).collect();
    let is_alike = |part: &&&[Row]| {
        (rate(part) / rate(parts[0])).ln().abs() < RATE_CHANGE_FACTOR.ln() || part.len() < 50
    };
    &rows[rows.len() - parts.iter().take_while(is_alike).map(|part| part.len()).sum::<usize>()..]
}

fn span_us(rows: &[Row]) -> u64 {
    rows.first()
        .zip(rows.last())
        .map_or(0, |(first, last)| last.timing.start_us - first.timing.start_us)
}

impl Sample {
    /// The results of the requests in `rows`. A failed attempt that was retried is not a failed request.
    pub fn of(rows: &[Row]) -> Self {
        let count = |is: fn(&Timing) -> bool| rows.iter().filter(|row| is(&row.timing)).count();
        let retry_count = count(|it| it.is_retry);
        let successes = rows.iter().filter(|row| row.is_success());
        let times_us =
            successes.map(|row| row.timing.took_us.saturating_add(row.timing.queued_us)).collect();
        let failure_count = count(Timing::is_failure).saturating_sub(retry_count);
        Self::new(times_us, rows.len() - retry_count, failure_count, span_us(rows))
    }

    pub(crate) fn new(
        mut times_us: Vec<u32>,
        request_count: usize,
        failure_count: usize,
        duration_us: u64,
    ) -> Self {
        times_us.sort_unstable();
        Self { times_us, request_count, failure_count, duration_us }
    }

    /// The figures that reports show.
    pub fn measurement(&self) -> Measurement {
        Measurement {
            request_count: self.request_count as u64,
            duration_s: self.duration_us as f64 / 1e6,
            p50_ms: self.percentile_ms(50.0),
            p99_ms: self.percentile_ms(99.0),
            error_percent: 100.0 * self.failure_count as f64 / self.request_count.max(1) as f64,
        }
    }

    pub(crate) fn percentile_ms(&self, percentile: f64) -> f64 {
        let at =
            (self.times_us.len().saturating_sub(1) as f64 * percentile / 100.0).round() as usize;
        self.times_us.get(at).map_or(0.0, |time_us| f64::from(*time_us) / 1e3)
    }

    /// How many successful requests took longer than `time_ms`, and how many there are.
    pub(crate) fn count_above(&self, time_ms: f64) -> (usize, usize) {
        let count = self.times_us.len();
        (
            count - self.times_us.partition_point(|time_us| f64::from(*time_us) <= time_ms * 1e3),
            count,
        )
    }

    /// How many requests failed, and how many there are.
    pub(crate) fn failures(&self) -> (usize, usize) {
        (self.failure_count, self.request_count)
    }
}
