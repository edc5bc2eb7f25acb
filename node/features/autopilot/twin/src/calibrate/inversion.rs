//! Reconstructs each request's work from arrivals and departures, and rates how well a [`Shape`] explains them.
//!
//! Under the right shape, the reconstructed work does not depend on how busy the member was, so its distribution is as
//! narrow as it can be. The rating is the log-likelihood of the departures, with that distribution estimated from the
//! same data. Matching latency percentiles instead can be wrong by a factor of 50 once the load changes.

use std::collections::VecDeque;

use ballast_balance::Timing;

use super::total_us;
use crate::station::Shape;

/// The density of ln(time) is estimated on bins of this width, with a triangular kernel.
const BIN_WIDTH: f64 = 0.02;
const KERNEL: [f64; 9] = [1.0, 2.0, 3.0, 4.0, 5.0, 4.0, 3.0, 2.0, 1.0];
/// Enough for any `u32`.
const BIN_COUNT: usize = 1_120;
/// The density of ln(time) for a request that the shape cannot explain.
const OUTLIER_DENSITY: f64 = 0.002;
/// A request counts as delayed if it took this many times its work.
const DELAYED_FACTOR: f64 = 1.25;

/// The successful requests of one member.
#[derive(Debug)]
pub(super) struct Trace {
    /// Start and duration in µs, in the order of arrival.
    requests: Vec<(u64, u32)>,
    /// The part of each duration that came after the first byte, in µs.
    pub(super) bodies_us: Vec<u32>,
    /// Their indices, in the order of departure.
    departures: Vec<usize>,
}

#[derive(Debug)]
pub(super) struct Inversion {
    /// Each request's work in µs. None if it left before the shape would have started it.
    pub(super) work_us: Vec<Option<f64>>,
    pub(super) log_likelihood: f64,
    pub(super) delayed_count: usize,
}

impl Trace {
    pub(super) fn new(timings: &[&Timing]) -> Self {
        let requests: Vec<_> = timings.iter().map(|it| (it.start_us, total_us(it))).collect();
        let mut departures: Vec<usize> = (0..requests.len()).collect();
        departures.sort_by_key(|index| requests[*index].0 + u64::from(requests[*index].1));
        Self { requests, bodies_us: timings.iter().map(|it| it.body_us).collect(), departures }
    }

    pub(super) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(super) fn shortest_us(&self) -> u32 {
        self.requests.iter().map(|(_, took_us)| *took_us).min().unwrap_or(0)
    }

    /// The most requests that were in flight at once.
    pub(super) fn peak_count(&self) -> u32 {
        let ends = self.departures.iter().map(|index| self.end_us(*index)).enumerate();
        let counts = ends.map(|(done, end_us)| {
            self.requests.partition_point(|it| it.0 < end_us).saturating_sub(done)
        });
        counts.max().unwrap_or(0).max(1) as u32
    }

    fn end_us(&self, index: usize) -> u64 {
        self.requests[index].0 + u64::from(self.requests[index].1)
    }

    /// `shape.delay_us` must not exceed [`Self::shortest_us`].
    pub(super) fn invert(&self, shape: Shape) -> Inversion {
        let mut started_at: Vec<Option<f64>> = vec![None; self.len()];
        let mut work_us = vec![None; self.len()];
        let (mut waiting, mut has_left) = (VecDeque::new(), vec![false; self.len()]);
        let (mut active_count, mut progress_us, mut next, mut log_rates) = (0, 0.0, 0, 0.0);
        let mut now_us = self.requests.first().map_or(0, |it| it.0);
        for &leaving in &self.departures {
            let end_us = self.end_us(leaving) - u64::from(shape.delay_us);
            loop {
                let arrival_us =
                    self.requests.get(next).map(|it| it.0).filter(|at_us| *at_us <= end_us);
                let at_us = arrival_us.unwrap_or(end_us);
                progress_us += (at_us - now_us) as f64 * shape.rate(active_count);
                now_us = at_us;
                if arrival_us.is_some() {
                    waiting.push_back(next);
                    next += 1;
                } else if let Some(started_us) = started_at[leaving] {
                    work_us[leaving] = Some(progress_us - started_us);
                    let rate = shape.rate(active_count);
                    log_rates += if rate < 1.0 { rate.ln() } else { 0.0 };
                    active_count -= 1;
                } else {
                    has_left[leaving] = true;
                }
                while active_count < shape.slots as usize
                    && let Some(first) = waiting.pop_front()
                {
                    if !has_left[first] {
                        started_at[first] = Some(progress_us);
                        active_count += 1;
                    }
                }
                if arrival_us.is_none() {
                    break;
                }
            }
        }
        let delay_us = f64::from(shape.delay_us);
        let pairs = work_us.iter().zip(&self.requests);
        let delayed = pairs.filter(|(work, it)| {
            work.is_some_and(|work| f64::from(it.1) > DELAYED_FACTOR * (work + delay_us))
        });
        let delayed_count = delayed.count();
        Inversion {
            log_likelihood: log_rates + self.log_density(&work_us, delay_us),
            work_us,
            delayed_count,
        }
    }

    /// The sum of each request's log density, by a leave-one-out kernel estimate.
    fn log_density(&self, work_us: &[Option<f64>], delay_us: f64) -> f64 {
        let (mut bins, mut sum) = ([0.0; BIN_COUNT + KERNEL.len()], 0.0);
        for (work_us, (_, took_us)) in work_us.iter().zip(&self.requests) {
            // The delay is added back, so that all shapes are smoothed on the same scale.
            let log_time =
                work_us.map_or(f64::from(*took_us), |work_us| work_us + delay_us).max(1.0).ln();
            sum -= log_time;
            match work_us {
                Some(_) => {
                    bins[((log_time / BIN_WIDTH) as usize).min(BIN_COUNT - 1)
                        + KERNEL.len() / 2] += 1.0;
                }
                None => sum += OUTLIER_DENSITY.ln(),
            }
        }
        let (middle, scale) =
            (KERNEL.len() / 2, KERNEL.iter().sum::<f64>() * BIN_WIDTH * self.len() as f64);
        let terms =
            bins.windows(KERNEL.len()).filter(|window| window[middle] > 0.0).map(|window| {
                let others =
                    window.iter().zip(KERNEL).map(|(count, weight)| count * weight).sum::<f64>()
                        - KERNEL[middle];
                window[middle] * (others / scale + OUTLIER_DENSITY).ln()
            });
        sum + terms.sum::<f64>()
    }
}
