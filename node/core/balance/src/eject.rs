//! Leaves out members that serve badly, by what came of requests and not by monitors.
//!
//! Invariant: no more members are ejected at once than the pool allows, and never the last that takes
//! requests: every ejection is decided under one lock, off the path of requests that go well.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

use ballast_model::{Message, OutlierEjection, message};

use crate::age::age_ms;
use crate::member::{Member, Outcomes};
use crate::persistence::MemberKey;
use crate::pool::Pool;

pub(crate) mod trial;

/// A success rate that is less than this below the others' is chance: where all others are perfect, one failure
/// lies beyond any number of their deviations.
const SUCCESS_GAP_MIN: f64 = 0.05;

/// What came of one attempt to have a member answer.
#[derive(Clone, Copy, Debug)]
pub struct Attempt {
    /// Whose attempt it was.
    pub worker: usize,
    /// From its beginning to the first byte of the response, to the connection for TCP, or to its
    /// failure, in µs.
    pub took_us: u64,
    /// Whether it counts as one that failed.
    pub failed: bool,
    /// The time of [`PickInput`](crate::PickInput).
    pub now_ms: u64,
}

/// Why a member is ejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum EjectionCause {
    /// Failures in a row.
    ConsecutiveFailures,
    /// It takes much longer than the others.
    Latency,
    /// It fails more often than the others.
    SuccessRate,
}

impl EjectionCause {
    /// All of them.
    pub const ALL: &[Self] = &[Self::ConsecutiveFailures, Self::Latency, Self::SuccessRate];

    /// The name in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ConsecutiveFailures => "consecutive_failures",
            Self::Latency => "latency",
            Self::SuccessRate => "success_rate",
        }
    }
}

/// Finds the members of a pool that serve worse than the others. Outlives recompilation.
#[derive(Debug, Default)]
pub(crate) struct OutlierDetector {
    compared_at_ms: AtomicU64,
    /// What had come of each member's attempts at the last comparison.
    counts: Mutex<HashMap<MemberKey, Outcomes>>,
    /// Ejections so far, in the order of [`EjectionCause::ALL`].
    ejections: [AtomicU64; EjectionCause::ALL.len()],
}

impl Pool {
    /// Whether it wants to know what comes of attempts: [`Pool::observe`] does nothing otherwise.
    pub fn observes(&self) -> bool {
        let spec = self.spec();
        self.measures_time()
            || spec.outlier_ejection.is_some()
            || spec.adaptive_concurrency.is_some()
    }

    /// Takes in what came of an attempt. If the member is ejected for it, returns why.
    pub fn observe(&self, member: &Member, attempt: Attempt) -> Option<String> {
        let Attempt { worker, took_us, failed, now_ms } = attempt;
        let state = &member.state;
        if self.measures_time() {
            if failed {
                state.traffic.observe_failed_attempt(worker, took_us, now_ms);
            } else {
                state.traffic.observe_latency(worker, self.spec().algorithm, took_us, now_ms);
            }
        }
        if !failed {
            self.sample_time(took_us, now_ms);
        }
        let settings = self.spec().outlier_ejection.as_ref()?;
        state.traffic.count_outcome(worker, took_us, failed);
        let in_a_row = state.ejection.count_outcome(failed);
        let is_on_trial = state.ejection.trial().is_required() && !state.ejection.is_active(now_ms);
        if is_on_trial && !failed {
            state.ejection.trial().pass();
        }
        let limit = settings.consecutive_failures;
        if limit == 0 {
            // A failure on trial ejects nobody then, and another trial follows.
            return None;
        }
        let why = match is_on_trial && failed {
            true => message!("status.ejected_again", "failed again after re-admission"),
            false if in_a_row < limit => return None,
            false if in_a_row == 1 => message!("status.one_failure", "1 failure"),
            false => message!(
                "status.consecutive_failures",
                "{count} consecutive failures",
                count = in_a_row
            ),
        };
        self.eject(member, settings, now_ms, (EjectionCause::ConsecutiveFailures, &why))
    }

    /// How often members were ejected so far, by cause.
    pub fn ejections(&self) -> impl Iterator<Item = (EjectionCause, u64)> + '_ {
        let counts = &self.outlier_detector().ejections;
        EjectionCause::ALL.iter().zip(counts).map(|(cause, count)| (*cause, count.load(Relaxed)))
    }

    /// Compares the members with each other, if it is time to; call it now and then. Returns which were
    /// ejected, and why.
    pub fn compare(&self, now_ms: u64) -> Vec<(Arc<Member>, String)> {
        let Some(settings) = &self.spec().outlier_ejection else { return Vec::new() };
        let detector = self.outlier_detector();
        let last_ms = detector.compared_at_ms.load(Relaxed);
        // Not later because the clock was set back.
        let is_due = age_ms(now_ms, last_ms).is_none_or(|age_ms| age_ms >= settings.interval_ms);
        let claim = || detector.compared_at_ms.compare_exchange(last_ms, now_ms, Relaxed, Relaxed);
        if !is_due || claim().is_err() {
            return Vec::new();
        }
        let busy = self.busy(settings);
        if busy.len() < settings.min_members as usize {
            return Vec::new();
        }
        let found = [
            (EjectionCause::SuccessRate, by_success(settings, &busy)),
            (EjectionCause::Latency, by_latency(settings, &busy)),
        ];
        let mut ejected = Vec::new();
        for (cause, members) in found {
            for (member, why) in members {
                if let Some(text) = self.eject(&member, settings, now_ms, (cause, &why)) {
                    ejected.push((member, text));
                }
            }
        }
        ejected
    }

    /// The members that were asked often enough since the last comparison to be compared.
    fn busy(&self, settings: &OutlierEjection) -> Vec<Busy<'_>> {
        let mut counts =
            self.outlier_detector().counts.lock().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::take(&mut *counts);
        let mut busy = Vec::new();
        for member in self.members() {
            let outcomes = member.state.traffic.outcomes();
            counts.insert(member.key(), outcomes);
            let outcomes = outcomes.since(before.get(&member.key()).copied().unwrap_or_default());
            if outcomes.successes + outcomes.failures >= u64::from(settings.min_requests) {
                busy.push(Busy { member, outcomes });
            }
        }
        busy
    }

    /// Ejects a member, unless too many are ejected. Returns the whole reason.
    fn eject(
        &self,
        member: &Member,
        settings: &OutlierEjection,
        now_ms: u64,
        (cause, why): (EjectionCause, &Message),
    ) -> Option<String> {
        // One decision at a time, as each counts those before it.
        let _deciding =
            self.outlier_detector().counts.lock().unwrap_or_else(PoisonError::into_inner);
        if member.state.ejection.is_active(now_ms) {
            return None;
        }
        let serving = self.members().iter().filter(|m| m.weight > 0 && m.state.admin.takes_new());
        let (mut total, mut ejected, mut others) = (0, 0, 0);
        for other in serving {
            total += 1;
            ejected += usize::from(other.state.ejection.is_active(now_ms));
            let is_other = !Arc::ptr_eq(&other.state, &member.state);
            others += usize::from(is_other && other.state.is_available(now_ms));
        }
        let allowed = (total * settings.max_ejected_percent as usize / 100).max(1);
        if others == 0 || ejected >= allowed {
            return None;
        }
        self.outlier_detector().ejections[cause as usize].fetch_add(1, Relaxed);
        let base_ms = settings.base_ejection_ms;
        Some(member.state.eject(now_ms, base_ms, settings.max_ejection_ms, why))
    }
}

/// A member that was asked often enough to be compared.
struct Busy<'a> {
    member: &'a Arc<Member>,
    /// What came of that since the last comparison.
    outcomes: Outcomes,
}

/// Members whose time to first byte lies too far above the others'.
fn by_latency(settings: &OutlierEjection, busy: &[Busy<'_>]) -> Vec<(Arc<Member>, Message)> {
    let Some(percent) = settings.latency_percent else { return Vec::new() };
    // Failures have no first byte; success rates account for them.
    let mut times: Vec<_> =
        busy.iter().filter_map(|busy| Some((busy.member, busy.outcomes.mean_time_us()?))).collect();
    if times.len() < settings.min_members as usize {
        return Vec::new();
    }
    times.sort_by_key(|(_, time_us)| *time_us);
    let median_us = times[(times.len() - 1) / 2].1;
    let is_outlier =
        |time_us: u64| time_us.saturating_mul(100) > median_us.saturating_mul(percent.into());
    let outliers = times.into_iter().filter(|(_, time_us)| is_outlier(*time_us));
    let text = |time_us: u64| {
        let ms = |us: u64| format!("{:.1}", us as f64 / 1_000.0);
        message!(
            "status.slow_member",
            "time to first byte is {time} ms; the pool's median is {median} ms",
            time = ms(time_us),
            median = ms(median_us)
        )
    };
    outliers.map(|(member, time_us)| (Arc::clone(member), text(time_us))).collect()
}

/// Members whose success rate lies too far below that of the others.
///
/// Each is compared with the others alone. A member that fails everything would otherwise pull the mean down and
/// widen the deviation, and among few members never stand out.
fn by_success(settings: &OutlierEjection, busy: &[Busy<'_>]) -> Vec<(Arc<Member>, Message)> {
    let deviations = f64::from(settings.success_rate_deviations_percent) / 100.0;
    if deviations == 0.0 || busy.len() < 2 {
        return Vec::new();
    }
    let outlier = |index: usize| {
        let success_rate = busy[index].outcomes.success_rate();
        let others = || busy.iter().enumerate().filter(move |(other, _)| *other != index);
        let mean_of = |value: &dyn Fn(f64) -> f64| {
            others().map(|(_, other)| value(other.outcomes.success_rate())).sum::<f64>()
                / (busy.len() - 1) as f64
        };
        let mean = mean_of(&|rate| rate);
        let deviation = mean_of(&|rate| (rate - mean).powi(2)).sqrt();
        let gap = mean - success_rate;
        let is_outlier = gap > deviations * deviation && gap >= SUCCESS_GAP_MIN;
        let text = || {
            let percent = |rate: f64| format!("{:.1}", rate * 100.0);
            message!(
                "status.low_success_rate",
                "success rate is {rate}%; other members have {others}%",
                rate = percent(success_rate),
                others = percent(mean)
            )
        };
        is_outlier.then(|| (Arc::clone(busy[index].member), text()))
    };
    (0..busy.len()).filter_map(outlier).collect()
}

#[cfg(test)]
mod tests;
