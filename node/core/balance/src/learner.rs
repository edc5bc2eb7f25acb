//! The learner of the `adaptive` algorithm.
//!
//! ```text
//! workers ─► recorder ─► evidence ─► assessment ─► published atomics ─► pick, kernel tables
//!                └─────► hold-out: use the weights, or revert to P2C
//! ```
//!
//! Invariant: requests only read what is published. If [`Pool::learn`] is no longer called, the weights stay as they
//! are, and selection still follows the requests in flight.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use ballast_model::adaptive::AdaptiveState;
use ballast_model::{AdaptiveMode, AdaptiveSettings, Algorithm, PoolSpec};

use crate::pool::Pool;
use crate::recorder::{LEARNING_MAX_COUNT, Recorder, Timing};

mod assess;
mod evidence;
mod holdout;
mod published;
mod report;

use evidence::{Evidence, Horizon};
use holdout::Holdout;
pub(crate) use published::{Curve, CurveCell, Learned};
pub use report::utc_time;

/// How often [`Pool::learn`] should be called, in ms.
pub const LEARN_INTERVAL_MS: u64 = 100;
/// Interval of the slower steps: load reports, health checks, kernel weights and the hold-out verdict.
const SLOW_INTERVAL_MS: u64 = 1_000;
/// A kernel-mode pool learns from health checks after this long without a proxied request.
const PROBE_AFTER_MS: u64 = 10_000;

/// The optional parts of a pool that record and learn.
#[derive(Clone, Debug, Default)]
pub(crate) struct Autopilot {
    pub(crate) recorder: Option<Arc<Recorder>>,
    pub(crate) learner: Option<Arc<Learner>>,
    pub(crate) settings: AdaptiveSettings,
}

/// What a node learns about one pool. It outlives recompilation.
#[derive(Debug, Default)]
pub(crate) struct Learner {
    /// The curve of a member that does not differ from the median.
    pub(crate) typical: CurveCell,
    /// The load that selected members usually have, as an `f32`.
    pub(crate) usual_load: AtomicU32,
    /// Sum of the configured weights of the members that take new requests. 0 before the first step.
    pub(crate) serving_weight: AtomicU64,
    /// The same without failing and stalled members.
    pub(crate) healthy_weight: AtomicU64,
    /// The [`published::chance`] that a request follows the learned weights.
    pub(crate) adaptive_chance: AtomicU32,
    /// Whether a kernel lookup table uses the pool.
    pub(crate) has_table: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The pool that `members` is aligned with.
    generation: Option<u64>,
    members: Vec<Evidence>,
    /// Member IDs and their indices, sorted.
    by_id: Vec<(u32, usize)>,
    /// The recorder that `cursors` point into.
    recorder: Weak<Recorder>,
    cursors: Vec<u64>,
    holdout: Holdout,
    stepped_ms: u64,
    slow_step_ms: u64,
    last_row_ms: u64,
    is_streams: bool,
    from_health_checks: bool,
}

impl Autopilot {
    pub(crate) fn of(
        spec: &PoolSpec,
        worker_count: usize,
        kept: Option<&Self>,
        now_ms: u64,
    ) -> Self {
        let settings = spec.adaptive.unwrap_or_default();
        let learner = (spec.algorithm == Algorithm::Adaptive).then(|| {
            let learner = kept.and_then(|kept| kept.learner.clone()).unwrap_or_default();
            let mut state = learner.lock();
            if kept.is_some_and(|kept| kept.settings.mode != settings.mode) {
                state.holdout = Holdout::default();
            }
            learner.adaptive_chance.store(state.holdout.adaptive_chance(&settings), Relaxed);
            drop(state);
            learner
        });
        let recorder =
            Recorder::of(spec, worker_count, kept.and_then(|kept| kept.recorder.as_ref()), now_ms);
        Self { recorder, learner, settings }
    }
}

impl Learner {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Pool {
    /// Whether its algorithm is `adaptive`.
    #[inline]
    pub fn learns(&self) -> bool {
        self.autopilot().learner.is_some()
    }

    /// Learns from the attempts since the last call, and publishes new weights. Returns the new state if it changed.
    pub fn learn(&self, now_ms: u64) -> Option<AdaptiveState> {
        let Autopilot { recorder: Some(recorder), learner: Some(learner), settings } =
            self.autopilot()
        else {
            return None;
        };
        let state = &mut *learner.lock();
        let is_realigned = state.align(self, recorder, now_ms);
        let row_count = state.absorb(recorder, now_ms);
        let is_slow_step = now_ms.abs_diff(state.slow_step_ms) >= SLOW_INTERVAL_MS;
        if row_count == 0 && !is_slow_step && !is_realigned {
            return None;
        }
        let mut probe_count = 0;
        if is_slow_step {
            state.slow_step_ms = now_ms;
            probe_count = state.absorb_probes(learner, now_ms);
        }
        let serving = self.serving(now_ms);
        let horizon = Horizon {
            elapsed_ms: now_ms.saturating_sub(std::mem::replace(&mut state.stepped_ms, now_ms)),
            samples_per_member: (row_count + probe_count) as f64
                / serving.iter().filter(|it| **it).count().max(1) as f64,
            from_health_checks: state.from_health_checks,
        };
        for (evidence, serves) in state.members.iter_mut().zip(serving) {
            // A member that returns may have been repaired.
            if serves && evidence.was_out && !settings.frozen {
                evidence.forget(now_ms);
            }
            (evidence.is_serving, evidence.was_out) = (serves, !serves);
            evidence.step(&horizon, now_ms);
        }
        let before = state.holdout.state(settings);
        if is_slow_step {
            assess::follow_load_reports(&mut state.members, settings, now_ms);
            if !settings.frozen {
                let has_broken = state.members.iter().any(|it| it.is_serving && it.is_broken());
                state
                    .holdout
                    .judge(state.members.iter().any(Evidence::follows_reports), has_broken);
            }
            state.holdout.age();
        }
        // A frozen pool is still assessed, so that the status stays true.
        let outcome = assess::assess(self, state, now_ms);
        let weight = |it: &Evidence| u64::from(it.member.weight);
        let serving = || state.members.iter().filter(|it| it.is_serving);
        learner.serving_weight.store(serving().map(weight).sum(), Relaxed);
        if settings.frozen {
            return None;
        }
        learner
            .healthy_weight
            .store(serving().filter(|it| !it.is_broken()).map(weight).sum(), Relaxed);
        learner.typical.store(outcome.typical);
        learner.usual_load.store(outcome.usual_load.to_bits(), Relaxed);
        if outcome.has_new_outlier || outcome.has_new_failure {
            state.holdout.reopen(outcome.has_new_failure);
        }
        if is_slow_step
            && assess::move_table_parts(&state.members)
            && settings.mode == AdaptiveMode::Auto
        {
            self.queue().note_member_change();
        }
        learner.adaptive_chance.store(state.holdout.adaptive_chance(settings), Relaxed);
        Some(state.holdout.state(settings)).filter(|after| *after != before)
    }
}

impl State {
    /// Follows a recompiled pool, and returns whether it was.
    fn align(&mut self, pool: &Pool, recorder: &Arc<Recorder>, now_ms: u64) -> bool {
        if self.generation.replace(pool.generation()) == Some(pool.generation()) {
            return false;
        }
        if self.recorder.as_ptr() != Arc::as_ptr(recorder) {
            self.recorder = Arc::downgrade(recorder);
            self.cursors = vec![0; recorder.worker_count()];
        }
        let mut kept: Vec<_> = std::mem::take(&mut self.members).into_iter().map(Some).collect();
        for member in pool.members() {
            let old = self.index_of(member.id()).and_then(|index| kept[index].take());
            let old = old.filter(|old| Arc::ptr_eq(&old.member.state, &member.state));
            let mut evidence = old.unwrap_or_else(|| Evidence::new(member, now_ms));
            evidence.member = Arc::clone(member);
            evidence.load_scale = pool.load_scale(member).into();
            self.members.push(evidence);
        }
        self.by_id = pool.members().iter().map(|member| member.id()).zip(0..).collect();
        self.by_id.sort_unstable();
        true
    }

    fn index_of(&self, id: u32) -> Option<usize> {
        self.by_id.binary_search_by_key(&id, |(id, _)| *id).ok().map(|found| self.by_id[found].1)
    }

    /// Adds the new rows to the evidence, and returns their number.
    fn absorb(&mut self, recorder: &Recorder, now_ms: u64) -> usize {
        let (mut rows, mut count) = (Vec::new(), 0);
        for worker in 0..self.cursors.len() {
            self.cursors[worker] =
                recorder.read(worker, self.cursors[worker], LEARNING_MAX_COUNT, &mut rows);
            if !rows.is_empty() {
                self.last_row_ms = now_ms;
                self.set_source(false, now_ms);
            }
            for row in rows.iter().filter(|row| row.status != Timing::REJECTED) {
                let Some(index) = self.index_of(row.member) else { continue };
                self.is_streams = row.is_stream;
                self.members[index].add(row);
                self.holdout.add(row, self.members[index].assessment.is_refusing);
                count += 1;
            }
        }
        count
    }

    /// The kernel reports no response times, so the duration of health checks stands in for them.
    fn absorb_probes(&mut self, learner: &Learner, now_ms: u64) -> usize {
        let is_quiet = now_ms.saturating_sub(self.last_row_ms) >= PROBE_AFTER_MS;
        if !is_quiet || !learner.has_table.load(Relaxed) {
            return 0;
        }
        self.set_source(true, now_ms);
        self.members.iter_mut().map(|evidence| usize::from(evidence.add_probe())).sum()
    }

    /// The times of checks and of requests are not comparable, so a change of the source discards the evidence.
    fn set_source(&mut self, from_health_checks: bool, now_ms: u64) {
        if std::mem::replace(&mut self.from_health_checks, from_health_checks) != from_health_checks
        {
            self.members.iter_mut().for_each(|evidence| evidence.forget(now_ms));
        }
    }
}

#[cfg(test)]
mod tests;
