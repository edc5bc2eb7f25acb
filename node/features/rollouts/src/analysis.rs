//! Decides whether a canary is within its limits. It has no clock and does no I/O.
//!
//! Each limit is compared with a confidence interval of the difference between the pools. A canary passes if the whole
//! interval is below the limit, and fails if the whole interval is above it. Otherwise, more traffic is needed.

use ballast_model::spec::site::rollout::{PoolComparison, PoolMeasurement, RolloutSettings};
use ballast_telemetry::histogram::{BUCKET_COUNT, upper_bound_us};
use serde::{Deserialize, Serialize};

/// Half the width of the intervals, in standard errors. The test for a failure is repeated from the first request on, so
/// it needs the wider one.
const PASS_Z: f64 = 2.0;
const FAIL_Z: f64 = 3.5;
/// Fewer errors than this never cause a rollback.
const ERROR_MIN_COUNT: u64 = 5;
/// How far the canary's share of 4xx responses may exceed the stable pool's, unless the limit for errors is higher. Clients
/// cause most of them, so the limit is wide.
pub(crate) const REFUSAL_LIMIT: f64 = 0.1;
/// The same for 3xx responses. A canary that loops, or that sends everyone to the sign-in page, causes no errors.
pub(crate) const REDIRECT_LIMIT: f64 = 0.25;
/// Each pool must have served this many requests before the canary passes, or before its response time fails it.
const SERVED_MIN_COUNT: u64 = 100;
/// A canary may be slow for this long at the start of a step, while its caches and connections warm up.
const WARM_UP_S: u64 = 60;
/// Added to the limit of the response time, so that differences that no client notices cause no rollback.
const SLACK_US: f64 = 1_000.0;
/// This many requests may be waiting for a response at any moment, however fast a pool is.
const WAITING_SLACK_COUNT: f64 = 5.0;

/// With the default timeout, a request that hangs is counted up to this long after it was sent.
pub(crate) const HANGING_MAX_S: u64 = 60;
/// The recent part of a step is between one and two times this long.
pub(crate) const RECENT_S: u64 = 60;
/// A step is searched for incidents of the stable pool in slices of this length.
pub(crate) const SLICE_S: u64 = 5;
/// In an incident, the stable pool's error rate is this far above the canary's, or its response time this many percent.
const INCIDENT_LIMITS: (f64, u32) = (0.01, 100);

/// What a pool has served.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub(crate) request_count: u64,
    pub(crate) error_count: u64,
    /// Attempts that failed at a member, and were retried. Requests that cannot be repeated would fail there.
    #[serde(default)]
    pub(crate) retry_count: u64,
    /// Responses with a 4xx status.
    #[serde(default)]
    pub(crate) refused_count: u64,
    /// Responses with a 3xx status.
    #[serde(default)]
    pub(crate) redirect_count: u64,
    /// The responses that the cache has served in its place: all, those with a 4xx status, and redirects.
    #[serde(default)]
    pub(crate) cached_counts: [u64; 3],
    /// A histogram of the response times.
    pub(crate) buckets: [u64; BUCKET_COUNT],
    pub(crate) sum_us: u64,
}

/// What both pools have served in the current step.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) duration_s: u64,
    pub(crate) stable: Counts,
    pub(crate) canary: Counts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Pass,
    Wait,
    TooManyErrors,
    TooSlow,
}

/// The verdict on a step, and the sample that it rests on. A canary also fails on the `recent` part alone, because a long
/// good start would hide that it has begun to fail.
///
/// The stable pool's `incidents` are left out, or they would excuse a bad canary. If they make up most of the step, they are
/// that pool's normal state, unless the rest of the step speaks against the canary.
pub(crate) fn decide_step(
    settings: &RolloutSettings,
    [whole, recent, incidents]: [&Sample; 3],
) -> (Verdict, Sample) {
    let rest = whole.without(incidents);
    let limits =
        (settings.max_error_increase_percent / 100.0, settings.max_latency_increase_percent);
    let is_normal = rest.canary.request_count < incidents.canary.request_count
        && !rest.is_worse(limits, PASS_Z);
    let whole = if is_normal { *whole } else { rest };
    match (decide(settings, &whole), decide(settings, recent)) {
        (Verdict::Pass | Verdict::Wait, failed @ (Verdict::TooManyErrors | Verdict::TooSlow)) => {
            (failed, *recent)
        }
        (verdict, _) => (verdict, whole),
    }
}

/// How the canary fails while the stable pool gets too little of its share for a comparison, as when `stable_by` sends one
/// large client to the canary. The stable pool's `earlier` requests are used instead. If those are too few as well, it counts as free
/// of errors, and response times are not compared.
pub(crate) fn failure_alone(
    settings: &RolloutSettings,
    percent: u8,
    sample: &Sample,
    earlier: &Counts,
) -> Option<Verdict> {
    let (stable_count, canary_count) = (sample.stable.request_count, sample.canary.request_count);
    let expected_count = canary_count as f64 * (100.0 / f64::from(percent.max(1)) - 1.0);
    let is_starved = stable_count < SERVED_MIN_COUNT
        && canary_count >= SERVED_MIN_COUNT
        && (stable_count as f64) < expected_count / 10.0;
    let mut stable = sample.stable.combine(earlier, u64::saturating_add);
    let is_timed = stable.served_count() >= SERVED_MIN_COUNT;
    stable.request_count = stable.request_count.max(SERVED_MIN_COUNT);
    let verdict = decide(settings, &Sample { stable, ..*sample });
    let fails = verdict == Verdict::TooManyErrors || verdict == Verdict::TooSlow && is_timed;
    (is_starved && fails).then_some(verdict)
}

/// The sample together with the cache's responses, if the canary then has clearly too many with a 4xx or 3xx status. The pool
/// sends a missing file's 404 once, but every client gets it. The cache's responses say nothing about errors or response times.
pub(crate) fn failure_in_cache(settings: &RolloutSettings, sample: &Sample) -> Option<Sample> {
    let [stable, canary] = [sample.stable, sample.canary].map(|it| {
        let [request_count, refused_count, redirect_count] = it.cached_counts;
        let cached = Counts { request_count, refused_count, redirect_count, ..Counts::default() };
        it.combine(&cached, u64::saturating_add)
    });
    let served = Sample { stable, canary, ..*sample };
    let [_, refusals, redirects, _] = served.levels(settings.max_error_increase_percent / 100.0);
    let fails = [refusals, redirects].iter().any(|(it, limit)| it.exceeds(*limit, FAIL_Z));
    (fails && canary.cached_counts[0] > 0).then_some(served)
}

pub(crate) fn decide(settings: &RolloutSettings, sample: &Sample) -> Verdict {
    let (error_limit, step_s) =
        (settings.max_error_increase_percent / 100.0, u64::from(settings.step_s));
    let levels = sample.levels(error_limit);
    if levels.iter().any(|(sample, limit)| sample.exceeds(*limit, FAIL_Z)) {
        return Verdict::TooManyErrors;
    }
    // A pool that fails or redirects many of its requests is often fast, so its response time is no yardstick.
    let is_repair = levels[1].0.error_increase(FAIL_Z).1 < -REFUSAL_LIMIT
        || levels[2].0.error_increase(FAIL_Z).1 < -REDIRECT_LIMIT;
    let stable_count =
        if is_repair { sample.stable.request_count } else { sample.stable.served_count() };
    if sample.canary.served_count().min(stable_count) < SERVED_MIN_COUNT {
        return Verdict::Wait;
    }
    let (excess_us, error_us) = sample.time_excess(settings.max_latency_increase_percent);
    let is_slow = excess_us > FAIL_Z * error_us
        || sample.is_mostly_slower(settings.max_latency_increase_percent);
    if !is_repair && sample.duration_s >= WARM_UP_S.min(step_s) && is_slow {
        return Verdict::TooSlow;
    }
    let is_within_limits = levels.iter().all(|(it, limit)| it.error_increase(PASS_Z).1 < *limit)
        && (is_repair || excess_us < -PASS_Z * error_us);
    if is_within_limits && sample.duration_s >= step_s { Verdict::Pass } else { Verdict::Wait }
}

impl Sample {
    /// Adds what another node has counted.
    pub(crate) fn add(&mut self, other: &Self) {
        self.duration_s = self.duration_s.max(other.duration_s);
        self.stable = self.stable.combine(&other.stable, u64::saturating_add);
        self.canary = self.canary.combine(&other.canary, u64::saturating_add);
    }

    /// The sample without a `part` of it.
    pub(crate) fn without(&self, part: &Self) -> Self {
        let [stable, canary] = [(self.stable, part.stable), (self.canary, part.canary)]
            .map(|(all, part)| all.combine(&part, u64::saturating_sub));
        Self { stable, canary, ..*self }
    }

    /// Adds `slice` if the stable pool was clearly worse than the canary during it.
    pub(crate) fn add_if_incident(&mut self, slice: &Self) {
        let swapped = Self { stable: slice.canary, canary: slice.stable, ..*slice };
        if swapped.is_worse(INCIDENT_LIMITS, FAIL_Z) {
            self.add(slice);
        }
    }

    /// Whether the canary is `z` standard errors above the limit for errors, or above that for its response time.
    fn is_worse(&self, (error_limit, latency_percent): (f64, u32), z: f64) -> bool {
        let (excess_us, error_us) = self.time_excess(latency_percent);
        self.stable.served_count() > 0 && excess_us > z * error_us
            || self.levels(error_limit).iter().any(|(it, limit)| it.exceeds(*limit, z))
    }

    /// Whether so many of the canary's requests still wait for a response that they could fail it. A request that hangs
    /// is counted only when it times out. The arguments are the waiting requests of each pool.
    pub(crate) fn awaits_responses(
        &self,
        settings: &RolloutSettings,
        [stable, canary]: [u64; 2],
    ) -> bool {
        // Little's law gives the usual number.
        let usual = self.canary.sum_us as f64 / 1e6 / self.duration_s.max(1) as f64;
        let stable_share = stable as f64 / self.stable.request_count.max(1) as f64;
        let share = stable_share + settings.max_error_increase_percent / 100.0;
        canary as f64 > WAITING_SLACK_COUNT + 3.0 * usual + share * self.canary.request_count as f64
    }

    /// The sample with up to `count` of the stable pool's errors charged to the canary instead.
    ///
    /// A request is counted when it ends. So when a step moves traffic, the stable pool still gets the slow failures of the
    /// requests that it had before, while the same number of the canary's are yet to come.
    pub(crate) fn with_errors_moved(&self, count: u64) -> Self {
        let count = count.min(self.stable.error_count);
        let moved = Counts { request_count: count, error_count: count, ..Counts::default() };
        let stable = self.stable.combine(&moved, u64::saturating_sub);
        Self { stable, canary: self.canary.combine(&moved, u64::saturating_add), ..*self }
    }

    /// The evidence.
    pub(crate) fn comparison(&self) -> PoolComparison {
        let Self { duration_s, stable, canary } = *self;
        let mut comparison = PoolComparison::default();
        comparison.duration_s = duration_s;
        (comparison.stable, comparison.canary) = (stable.measurement(), canary.measurement());
        comparison
    }

    /// The sample as it is, with 4xx responses as errors, with 3xx responses too, and with retries as failed requests. Each
    /// has the limit for its errors.
    fn levels(&self, error_limit: f64) -> [(Self, f64); 4] {
        let with = |sample: &Self, count: fn(&Counts) -> u64| {
            let [stable, canary] = [sample.stable, sample.canary]
                .map(|it| Counts { error_count: it.error_count.saturating_add(count(&it)), ..it });
            Self { stable, canary, ..*sample }
        };
        let (refusals, mut attempts) =
            (with(self, |it| it.refused_count), with(self, |it| it.retry_count));
        for pool in [&mut attempts.stable, &mut attempts.canary] {
            pool.request_count = pool.request_count.saturating_add(pool.retry_count);
        }
        [
            (*self, error_limit),
            (refusals, error_limit.max(REFUSAL_LIMIT)),
            (with(&refusals, |it| it.redirect_count), error_limit.max(REDIRECT_LIMIT)),
            (attempts, error_limit),
        ]
    }

    /// Whether the canary's error rate is more than `limit` above the stable pool's, by `z` standard errors.
    fn exceeds(&self, limit: f64, z: f64) -> bool {
        self.canary.error_count >= ERROR_MIN_COUNT && self.error_increase(z).0 > limit
    }

    /// The interval of the canary's error rate minus the stable pool's (Newcombe 1998, method 10).
    fn error_increase(&self, z: f64) -> (f64, f64) {
        let [canary_low, canary, canary_high] = self.canary.error_rate(z);
        let [stable_low, stable, stable_high] = self.stable.error_rate(z);
        (
            canary - stable - (canary - canary_low).hypot(stable_high - stable),
            canary - stable + (canary_high - canary).hypot(stable - stable_low),
        )
    }

    /// Whether most of the canary's responses exceed the limit even when it is applied to the stable pool's 75th percentile.
    /// Timeouts or long polls can raise the stable pool's average enough to hide that.
    fn is_mostly_slower(&self, increase_percent: u32) -> bool {
        let bounds = self.stable.percentile_bucket(0.75).zip(self.canary.percentile_bucket(0.5));
        let bounds = bounds.and_then(|(stable, canary)| {
            upper_bound_us(stable).zip(upper_bound_us(canary.checked_sub(1)?))
        });
        bounds.is_some_and(|(stable_us, canary_us)| {
            canary_us as f64
                > stable_us as f64 * (1.0 + f64::from(increase_percent) / 100.0) + SLACK_US
        })
    }

    /// How far the canary's average response time is above its limit, and the standard error of that, in µs.
    fn time_excess(&self, increase_percent: u32) -> (f64, f64) {
        let (stable, canary) = (&self.stable, &self.canary);
        let limit_us = stable.average_us() * (1.0 + f64::from(increase_percent) / 100.0);
        // A small sample often lacks the rare slow responses, so the canary's spread counts as at least the stable pool's.
        let canary_us = canary.average_us() * canary.spread().max(stable.spread())
            / canary.timed_count().sqrt();
        let stable_us = limit_us * stable.spread() / stable.timed_count().sqrt();
        (canary.average_us() - limit_us - SLACK_US, canary_us.hypot(stable_us))
    }
}

impl Counts {
    /// Applies `operation` to each pair of counters.
    pub(crate) fn combine(&self, other: &Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            request_count: operation(self.request_count, other.request_count),
            error_count: operation(self.error_count, other.error_count),
            retry_count: operation(self.retry_count, other.retry_count),
            refused_count: operation(self.refused_count, other.refused_count),
            redirect_count: operation(self.redirect_count, other.redirect_count),
            cached_counts: [0, 1, 2]
                .map(|i| operation(self.cached_counts[i], other.cached_counts[i])),
            buckets: std::array::from_fn(|i| operation(self.buckets[i], other.buckets[i])),
            sum_us: operation(self.sum_us, other.sum_us),
        }
    }

    pub(crate) fn measurement(&self) -> PoolMeasurement {
        let mut measurement = PoolMeasurement::default();
        (measurement.request_count, measurement.error_count) =
            (self.request_count, self.error_count);
        (measurement.client_error_count, measurement.redirect_count) =
            (self.refused_count, self.redirect_count);
        measurement.retry_count = self.retry_count;
        measurement.average_us = self.average_us() as u64;
        measurement
    }

    fn served_count(&self) -> u64 {
        self.request_count.saturating_sub(self.error_count)
    }

    /// The error rate, between the bounds of its Wilson score interval.
    fn error_rate(&self, z: f64) -> [f64; 3] {
        let count = self.request_count.max(1) as f64;
        let rate = (self.error_count as f64 / count).min(1.0);
        let center = rate * count + z * z / 2.0;
        let margin = z * (count * rate * (1.0 - rate) + z * z / 4.0).sqrt();
        [(center - margin) / (count + z * z), rate, (center + margin) / (count + z * z)]
    }

    fn timed_count(&self) -> f64 {
        self.buckets.iter().map(|it| *it as f64).sum::<f64>().max(1.0)
    }

    /// The bucket that contains the response time below which this `share` lies.
    fn percentile_bucket(&self, share: f64) -> Option<usize> {
        let mut left = share * self.timed_count();
        self.buckets.iter().position(|count| {
            left -= *count as f64;
            left <= 0.0
        })
    }

    fn average_us(&self) -> f64 {
        self.sum_us as f64 / self.timed_count()
    }

    /// The coefficient of variation of the response times, assuming that they are evenly distributed within each bucket.
    fn spread(&self) -> f64 {
        let (mut sum, mut squares, mut upper) = (0.0, 0.0, 0.0);
        for (bucket, count) in self.buckets.iter().enumerate() {
            let (lower, count) = (upper, *count as f64);
            upper = upper_bound_us(bucket).map_or(2.0 * lower, |it| it as f64);
            sum += count * (lower + upper) / 2.0;
            squares += count * (lower * lower + lower * upper + upper * upper) / 3.0;
        }
        (squares * self.timed_count() / (sum * sum).max(1.0) - 1.0).max(0.0).sqrt()
    }
}

#[cfg(test)]
mod tests;
