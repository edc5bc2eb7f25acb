//! Decaying sums of what one member did.
//!
//! Invariant: evidence fades with the pool's traffic, not with the member's. A member that gets few requests therefore
//! loses its bad record, and is tried again.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use ballast_model::adaptive::WeightCause;

use super::assess::Assessment;
use crate::member::Member;
use crate::recorder::Timing;

/// Added to every time before its logarithm is taken, so that differences below a millisecond do not count.
pub(super) const TIME_OFFSET_MS: f64 = 1.0;
/// Evidence lasts for the longer of this time and [`WINDOW_REQUEST_COUNT`], but at most [`WINDOW_MAX_MS`].
const WINDOW_MIN_MS: f64 = 2_000.0;
const WINDOW_MAX_MS: f64 = 180_000.0;
/// Per member, at an equal share.
const WINDOW_REQUEST_COUNT: f64 = 100.0;
const WINDOW_PROBE_COUNT: f64 = 6.0;
/// How many times longer the shape of the curve and the share are remembered than the level.
const LONG_WINDOW_FACTOR: f64 = 10.0;
const SHARE_WINDOW_FACTOR: f64 = 1.5;
/// The latest attempts replace the older ones if their error rate differs by this much, because the member has changed.
const LATEST_COUNT: f64 = 8.0;
const CHANGE_MIN: f64 = 0.45;
/// An attempt that ends without a response after this long is part of a stall, in µs.
const TIMEOUT_MIN_US: u32 = 500_000;
/// Requests without any response that make a member suspect.
const SILENT_MIN_COUNT: u64 = 3;
/// A silent member with nothing in flight is forgiven after this long without a new request.
const SILENCE_EXPIRY_MS: u64 = 10_000;

/// How much has happened in the pool since the last step.
pub(super) struct Horizon {
    pub(super) elapsed_ms: u64,
    pub(super) samples_per_member: f64,
    pub(super) from_health_checks: bool,
}

#[derive(Debug)]
pub(super) struct Evidence {
    pub(super) member: Arc<Member>,
    /// Converts its requests in flight to those of a member of average weight.
    pub(super) load_scale: f64,
    pub(super) is_serving: bool,
    pub(super) was_out: bool,
    /// Attempts outside persistent sessions. One client with a session must not be able to discredit its member.
    pub(super) attempt_count: f64,
    pub(super) failure_count: f64,
    /// 4xx responses.
    pub(super) refusal_count: f64,
    /// The rates of failures and of 4xx responses among about the last [`LATEST_COUNT`] attempts.
    latest: [f64; 2],
    /// The longest recent time of a successful attempt, in ms.
    pub(super) longest_ms: f64,
    /// Attempts, for the displayed share.
    pub(super) share_count: f64,
    /// Successful attempts, and their sums of ln(1 + load) and ln(time).
    pub(super) success_count: f64,
    log_load_sum: f64,
    log_time_sum: f64,
    /// Sums of deviations from those means, for the regression of time on load.
    pub(super) spread: Spread,
    /// The smoothed utilization that it reports, and when it last did.
    pub(super) utilization: Option<(f64, u64)>,
    /// The logarithm of the factor that load reports apply to its weight.
    pub(super) log_load_factor: f64,
    pub(super) assessment: Assessment,
    has_responded: bool,
    silence: Silence,
    last_probe_us: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Spread {
    pub(super) count: f64,
    pub(super) load_load: f64,
    pub(super) load_time: f64,
    pub(super) time_time: f64,
}

/// Requests that were sent since the last response.
#[derive(Clone, Copy, Debug, Default)]
struct Silence {
    total_at_response: u64,
    total: u64,
    first_ms: u64,
    last_ms: u64,
}

impl Evidence {
    pub(super) fn new(member: &Arc<Member>, now_ms: u64) -> Self {
        member.state.learned.set(None, 0.0, 0.0);
        member.state.learned.withheld_part.store(0, Relaxed);
        Self {
            member: Arc::clone(member),
            load_scale: 1.0,
            is_serving: false,
            was_out: false,
            latest: [0.0; 2],
            longest_ms: 0.0,
            attempt_count: 0.0,
            failure_count: 0.0,
            refusal_count: 0.0,
            share_count: 0.0,
            success_count: 0.0,
            log_load_sum: 0.0,
            log_time_sum: 0.0,
            spread: Spread::default(),
            utilization: None,
            log_load_factor: 0.0,
            assessment: Assessment::unmeasured(now_ms),
            has_responded: true,
            silence: Silence::default(),
            last_probe_us: None,
        }
    }

    /// Discards what was measured.
    pub(super) fn forget(&mut self, now_ms: u64) {
        *self = Self { load_scale: self.load_scale, ..Self::new(&self.member, now_ms) };
    }

    pub(super) fn add(&mut self, row: &Timing) {
        self.share_count += 1.0;
        if row.status == Timing::ABANDONED {
            return;
        }
        self.has_responded |= row.status != Timing::NO_RESPONSE || row.took_us < TIMEOUT_MIN_US;
        if !row.is_persistent {
            self.add_result(
                [row.is_failure(), !row.is_failure() && row.status >= 400].map(f64::from),
            );
        }
        if !row.is_failure() && row.status < 400 {
            self.longest_ms = self.longest_ms.max(f64::from(row.took_us) / 1_000.0);
            let load = row
                .basis
                .load
                .checked_sub(1)
                .map(|load| (f64::from(load) * self.load_scale).ln_1p());
            self.add_time(load.unwrap_or_else(|| self.log_load()), row.took_us.into());
        }
    }

    /// `result` says whether an attempt failed, and whether it got a 4xx response.
    fn add_result(&mut self, result: [f64; 2]) {
        self.attempt_count += 1.0;
        self.failure_count += result[0];
        self.refusal_count += result[1];
        self.latest = [0, 1]
            .map(|kind| self.latest[kind] + (result[kind] - self.latest[kind]) / LATEST_COUNT);
        let rates =
            [self.failure_count, self.refusal_count].map(|count| count / self.attempt_count);
        let has_changed =
            rates.iter().zip(self.latest).any(|(rate, latest)| (rate - latest).abs() > CHANGE_MIN);
        if has_changed && self.attempt_count > 2.0 * LATEST_COUNT {
            self.attempt_count = LATEST_COUNT / 2.0;
            [self.failure_count, self.refusal_count] =
                self.latest.map(|rate| rate * self.attempt_count);
        }
    }

    /// Adds the member's latest health check, and returns whether it is new.
    pub(super) fn add_probe(&mut self) -> bool {
        let health = &self.member.state.health;
        let took_us = health.report().last_probe_us.filter(|_| health.is_up());
        let is_new = std::mem::replace(&mut self.last_probe_us, took_us) != took_us;
        let Some(took_us) = took_us.filter(|_| is_new) else { return false };
        self.add_time(0.0, took_us as f64);
        true
    }

    fn add_time(&mut self, log_load: f64, took_us: f64) {
        let log_time = (took_us / 1_000.0 + TIME_OFFSET_MS).ln();
        if self.success_count >= 1.0 {
            let (load, time) = (log_load - self.log_load(), log_time - self.log_time());
            self.spread.count += 1.0;
            self.spread.load_load += load * load;
            self.spread.load_time += load * time;
            self.spread.time_time += time * time;
        }
        self.success_count += 1.0;
        self.log_load_sum += log_load;
        self.log_time_sum += log_time;
    }

    /// The mean of ln(1 + load).
    pub(super) fn log_load(&self) -> f64 {
        self.log_load_sum / self.success_count.max(f64::MIN_POSITIVE)
    }

    /// The mean of ln(time in ms).
    pub(super) fn log_time(&self) -> f64 {
        self.log_time_sum / self.success_count.max(f64::MIN_POSITIVE)
    }

    /// Ages the sums, and notes requests that got no response.
    pub(super) fn step(&mut self, horizon: &Horizon, now_ms: u64) {
        let window_count =
            if horizon.from_health_checks { WINDOW_PROBE_COUNT } else { WINDOW_REQUEST_COUNT };
        let elapsed_ms = horizon.elapsed_ms.min(2 * super::SLOW_INTERVAL_MS) as f64;
        let age = (horizon.samples_per_member / window_count)
            .clamp(elapsed_ms / WINDOW_MAX_MS, elapsed_ms / WINDOW_MIN_MS);
        let Self {
            attempt_count,
            failure_count,
            refusal_count,
            success_count,
            log_load_sum,
            log_time_sum,
            ..
        } = self;
        fade(
            [
                attempt_count,
                failure_count,
                refusal_count,
                success_count,
                log_load_sum,
                log_time_sum,
            ],
            age,
        );
        let Spread { count, load_load, load_time, time_time } = &mut self.spread;
        fade([count, load_load, load_time, time_time], age / LONG_WINDOW_FACTOR);
        fade([&mut self.longest_ms], elapsed_ms / WINDOW_MAX_MS / LONG_WINDOW_FACTOR);
        fade([&mut self.share_count], age / SHARE_WINDOW_FACTOR);

        let (traffic, silence) = (&self.member.state.traffic, &mut self.silence);
        let total = traffic.requests_total();
        let is_expired =
            now_ms.abs_diff(silence.last_ms) > SILENCE_EXPIRY_MS && total == silence.total;
        if std::mem::take(&mut self.has_responded) || (is_expired && traffic.in_flight() == 0) {
            *silence =
                Silence { total_at_response: total, total, first_ms: now_ms, last_ms: now_ms };
        } else if total > silence.total {
            let first_ms =
                if silence.total == silence.total_at_response { now_ms } else { silence.first_ms };
            *silence = Silence { total, first_ms, last_ms: now_ms, ..*silence };
        }
    }

    /// How long several requests have gone without any response, in ms.
    pub(super) fn silence_ms(&self, now_ms: u64) -> u64 {
        let Silence { total_at_response, total, first_ms, .. } = self.silence;
        if total - total_at_response >= SILENT_MIN_COUNT {
            now_ms.saturating_sub(first_ms)
        } else {
            0
        }
    }

    /// Whether it fails or does not respond.
    pub(super) fn is_broken(&self) -> bool {
        matches!(self.assessment.cause, WeightCause::Failing | WeightCause::Stalled)
    }

    /// Whether its weight follows what the member or its agent asks for.
    pub(super) fn follows_reports(&self) -> bool {
        self.is_serving && matches!(self.assessment.cause, WeightCause::Loaded | WeightCause::Agent)
    }
}

fn fade<const N: usize>(sums: [&mut f64; N], age: f64) {
    let kept = (-age).exp();
    for sum in sums {
        *sum *= kept;
    }
}
