//! Whether a member is left out for a while because it served badly, whatever the monitors say.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};

use ballast_model::diagnostic::MemberProblem;
use ballast_model::status::Health;
use ballast_model::{Diagnostic, Message};

use super::HealthReport;
use crate::age::age_ms;
use crate::eject::trial::TrialState;

/// The ejection of a member. Workers read it at each choice.
#[derive(Debug, Default)]
pub struct MemberEjection {
    from_ms: AtomicU64,
    until_ms: AtomicU64,
    /// Locked by status reports, and where it is ejected. Boxed, so that what workers read lies together.
    last: Box<Mutex<LastEjection>>,
    /// Observed failures since the last success; written where there are any.
    failures_in_row: AtomicU32,
    /// Whether it has to prove itself afterwards.
    trial: TrialState,
}

/// The last time that a member was ejected.
#[derive(Debug, Default)]
struct LastEjection {
    /// How often in a row; the time grows with it.
    count: u32,
    since_ms: u64,
    /// Why; none before the first time.
    why: Option<Box<Diagnostic>>,
}

/// An ejection that has begun.
pub(super) struct Begun {
    pub(super) until_ms: u64,
    /// The whole reason.
    pub(super) text: String,
}

impl MemberEjection {
    /// Whether the member is left out at `now_ms`. Not where the clock was set back to before the ejection: it would
    /// be out for as much longer.
    pub fn is_active(&self, now_ms: u64) -> bool {
        now_ms < self.until_ms.load(Relaxed) && age_ms(now_ms, self.from_ms.load(Relaxed)).is_some()
    }

    /// When the ejection ends, in ms since the Unix epoch; none where there is none at `now_ms`.
    pub(crate) fn ends_ms(&self, now_ms: u64) -> Option<u64> {
        self.is_active(now_ms).then(|| self.until_ms.load(Relaxed))
    }

    /// Whether it has to prove itself.
    pub(crate) fn trial(&self) -> &TrialState {
        &self.trial
    }

    /// Counts an attempt; how many have failed since the last that did not.
    pub(crate) fn count_outcome(&self, failed: bool) -> u32 {
        if failed {
            return self.failures_in_row.fetch_add(1, Relaxed) + 1;
        }
        // Read first, because other workers read the same cache line.
        if self.failures_in_row.load(Relaxed) != 0 {
            self.failures_in_row.store(0, Relaxed);
        }
        0
    }

    /// Ends the ejection, and forgets what led to it.
    pub(super) fn clear(&self) {
        self.until_ms.store(0, Relaxed);
        self.failures_in_row.store(0, Relaxed);
        self.trial.pass();
    }

    /// Leaves the member out for `base_ms` longer than the last time, at most `max_ms`.
    pub(super) fn begin(&self, now_ms: u64, base_ms: u64, max_ms: u64, why: &Message) -> Begun {
        let mut last = self.lock();
        let ended_ms = self.until_ms.load(Relaxed);
        let was_well_for_long = now_ms.saturating_sub(ended_ms) >= max_ms;
        last.count = if was_well_for_long { 1 } else { last.count.saturating_add(1) };
        let for_ms = base_ms.saturating_mul(last.count.into()).min(max_ms);
        let until_ms = now_ms.saturating_add(for_ms);
        last.since_ms = now_ms;
        let problem = MemberProblem::Ejected { error: why.text.clone(), until_ms };
        let why = Diagnostic::from(problem).with_error_key(why.key.as_deref());
        let text = why.message.clone();
        last.why = Some(Box::new(why));
        self.from_ms.store(now_ms, Relaxed);
        self.until_ms.store(until_ms, Relaxed);
        self.trial.require();
        self.failures_in_row.store(0, Relaxed);
        Begun { until_ms, text }
    }

    /// What the monitors found, or that the member is ejected or on trial.
    pub(super) fn amend(&self, mut report: HealthReport, now_ms: u64) -> HealthReport {
        let with_monitors = |text: &str| match report.health {
            Health::Unmonitored => text.to_owned(),
            _ => format!("{text}; monitors: {}", report.reason),
        };
        if self.is_active(now_ms) {
            let last = self.lock();
            let text = last.why.as_ref().map_or("", |why| &why.message);
            return HealthReport {
                health: Health::Down,
                reason: with_monitors(text),
                failure: last.why.clone(),
                since_ms: last.since_ms,
                // No probe says so, and other nodes must not take it for the verdict of one.
                last_probe_us: None,
            };
        }
        let is_up = matches!(report.health, Health::Up | Health::Unmonitored);
        if self.trial.is_required() && is_up {
            report.reason = with_monitors("re-admitted on probation after an ejection");
        }
        report
    }

    fn lock(&self) -> MutexGuard<'_, LastEjection> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
