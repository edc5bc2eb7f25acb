//! Computes duration statistics from histogram buckets.
//!
//! Buckets are additive and quantiles are not, so files store buckets and quantiles are computed at query time.

use crate::columns::Columns;
use crate::names::{ABOVE, SUM};

/// The buckets of a series.
#[derive(Clone, Debug)]
pub struct Histogram<'a> {
    /// In ascending order.
    buckets: Vec<Bucket<'a>>,
    sum_us: Option<&'a [u64]>,
}

#[derive(Clone, Copy, Debug)]
struct Bucket<'a> {
    /// The exclusive lower bound.
    above_us: u64,
    /// The inclusive upper bound, or `None` for the overflow bucket.
    up_to_us: Option<u64>,
    counts: &'a [u64],
}

impl<'a> Histogram<'a> {
    /// The histogram whose column names start with `name`, such as [`LATENCY`](crate::names::LATENCY).
    pub fn of(columns: &'a Columns, name: &'a str) -> Self {
        let bucket = |(bound, counts): (&str, &'a [u64])| {
            Some(match bound.strip_prefix(ABOVE) {
                Some(longest) => Bucket { above_us: longest.parse().ok()?, up_to_us: None, counts },
                None => {
                    let up_to_us: u64 = bound.parse().ok()?;
                    Bucket { above_us: up_to_us / 2, up_to_us: Some(up_to_us), counts }
                }
            })
        };
        let mut buckets: Vec<_> = columns.starting_with(name).filter_map(bucket).collect();
        buckets.sort_by_key(|bucket| bucket.above_us);
        let mut sums = columns.starting_with(name).filter(|(rest, _)| *rest == SUM);
        Self { buckets, sum_us: sums.next().map(|(_, sums)| sums) }
    }

    /// The number of observations in a step.
    pub fn count(&self, place: usize) -> u64 {
        self.buckets.iter().map(|bucket| bucket.count(place)).fold(0, u64::saturating_add)
    }

    /// The mean in a step, in µs, or `None` if there are no observations.
    pub fn mean_us(&self, place: usize) -> Option<u64> {
        let sum_us = self.sum_us.and_then(|sums| sums.get(place)).copied().unwrap_or_default();
        sum_us.checked_div(self.count(place))
    }

    /// The `part` quantile in a step, in µs, or `None` if there are no observations. It is interpolated within its
    /// bucket, whose bounds differ by a factor of 2. In the overflow bucket, it is the largest bound.
    pub fn quantile_us(&self, place: usize, part: f64) -> Option<u64> {
        let rank = self.count(place) as f64 * part;
        let mut before = 0.0;
        for bucket in self.buckets.iter().filter(|bucket| bucket.count(place) > 0) {
            let count = bucket.count(place) as f64;
            if before + count >= rank {
                let within = ((rank - before) / count).clamp(0.0, 1.0);
                return Some(bucket.at(within));
            }
            before += count;
        }
        None
    }
}

impl Bucket<'_> {
    fn count(&self, place: usize) -> u64 {
        self.counts.get(place).copied().unwrap_or_default()
    }

    /// The `part` quantile within this bucket, assuming a log-uniform distribution, which is typical of durations.
    fn at(&self, part: f64) -> u64 {
        match self.up_to_us {
            Some(up_to_us) => (up_to_us as f64 * (part - 1.0).exp2()).round() as u64,
            None => self.above_us,
        }
    }
}

#[cfg(test)]
mod tests;
