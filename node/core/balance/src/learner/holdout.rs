//! Compares the learned weights with plain P2C on live traffic, and decides which of them most requests use.
//!
//! ```text
//! measuring ◄──► gain        weights in use, a small control group on P2C
//!   ▲  │          ▲
//!   │  ▼          │
//! no gain ◄──► worse         P2C in use, a small group on the weights
//! ```

use ballast_model::adaptive::{AdaptiveState, ArmResult};
use ballast_model::{AdaptiveMode, AdaptiveSettings};

use super::published::chance;
use crate::recorder::{Arm, Timing};

/// Histogram bins cover 0.1 ms to about 4 minutes.
const BIN_COUNT: usize = 128;
const BINS_PER_OCTAVE: f64 = 6.0;
const FIRST_BIN_US: f64 = 100.0;
/// Requests in the smaller group before any verdict, and before the verdict "no gain".
const VERDICT_MIN_COUNT: f64 = 50.0;
const NO_GAIN_MIN_COUNT: f64 = 1_000.0;
/// Results last for the longer of this many requests in the smaller group and this many steps.
const WINDOW_COUNT: f64 = 1_200.0;
const WINDOW_STEP_COUNT: f64 = 60.0;
/// The verdict is tested every second, so the usual 2 standard deviations would be reached by chance.
const SIGNIFICANT_Z: f64 = 4.0;
/// The part of the control group that remains while a gain is measured.
const GAIN_HOLDOUT_PART: f64 = 0.2;
/// A gain is kept down to this.
const KEEP_Z: f64 = 1.5;

#[derive(Debug)]
pub(super) struct Holdout {
    verdict: AdaptiveState,
    adaptive: Group,
    control: Group,
}

#[derive(Debug)]
struct Group {
    bins: [f64; BIN_COUNT],
    failure_count: f64,
    new_count: f64,
}

impl Default for Holdout {
    fn default() -> Self {
        let group = || Group { bins: [0.0; BIN_COUNT], failure_count: 0.0, new_count: 0.0 };
        Self { verdict: AdaptiveState::Measuring, adaptive: group(), control: group() }
    }
}

impl Holdout {
    /// `is_refusing`: the member's 4xx responses count as errors. Those of other members are neither good nor bad.
    pub(super) fn add(&mut self, row: &Timing, is_refusing: bool) {
        let group = match row.basis.arm {
            Some(Arm::Adaptive) => &mut self.adaptive,
            Some(Arm::Holdout) => &mut self.control,
            None => return,
        };
        group.new_count += 1.0;
        if row.is_failure() || (is_refusing && row.status >= 400) {
            group.failure_count += 1.0;
        } else if row.status < 400 {
            let bin = (f64::from(row.took_us) / FIRST_BIN_US).log2() * BINS_PER_OCTAVE;
            group.bins[(bin as usize).min(BIN_COUNT - 1)] += 1.0;
        }
    }

    pub(super) fn state(&self, settings: &AdaptiveSettings) -> AdaptiveState {
        match settings.mode {
            AdaptiveMode::Advise => AdaptiveState::Advising,
            AdaptiveMode::Auto if settings.holdout_percent == 0 => AdaptiveState::Measuring,
            AdaptiveMode::Auto => self.verdict,
        }
    }

    /// The [`chance`] that a request follows the learned weights.
    pub(super) fn adaptive_chance(&self, settings: &AdaptiveSettings) -> u32 {
        let holdout = f64::from(settings.holdout_percent) / 100.0;
        chance(match self.state(settings) {
            AdaptiveState::Advising => 0.0,
            AdaptiveState::Measuring => 1.0 - holdout,
            // The control group's requests now measurably suffer.
            AdaptiveState::Gain => 1.0 - holdout * GAIN_HOLDOUT_PART,
            AdaptiveState::NoGain | AdaptiveState::Worse => holdout,
        })
    }

    /// Updates the verdict. `is_requested`: members ask for their weights, which need not show in latency.
    /// `has_broken`: a member fails, so only errors count.
    pub(super) fn judge(&mut self, is_requested: bool, has_broken: bool) {
        let count = self.adaptive.count().min(self.control.count());
        if count >= VERDICT_MIN_COUNT {
            let (errors, tail) = self.advantages();
            // Errors outweigh latency: avoiding a failing member puts more load on the others.
            let advantage =
                if has_broken || errors.abs() >= SIGNIFICANT_Z || tail.abs() < errors.abs() {
                    errors
                } else {
                    tail
                };
            let verdict = match self.verdict {
                _ if advantage >= SIGNIFICANT_Z => AdaptiveState::Gain,
                _ if advantage <= -SIGNIFICANT_Z => AdaptiveState::Worse,
                AdaptiveState::Gain if advantage >= KEEP_Z || count < NO_GAIN_MIN_COUNT / 2.0 => {
                    AdaptiveState::Gain
                }
                AdaptiveState::Worse if advantage <= -KEEP_Z || count < NO_GAIN_MIN_COUNT => {
                    AdaptiveState::Worse
                }
                AdaptiveState::Gain => AdaptiveState::Measuring,
                _ if is_requested || has_broken => AdaptiveState::Measuring,
                _ if count >= NO_GAIN_MIN_COUNT => AdaptiveState::NoGain,
                unchanged => unchanged,
            };
            // Both groups must cover the same period. If their sizes change, older results would weigh more in one.
            match (self.verdict, verdict) {
                (AdaptiveState::Measuring, AdaptiveState::Gain) => {
                    self.control.fade(GAIN_HOLDOUT_PART);
                }
                (old, new) if old == new || !(old.is_active() || new.is_active()) => {}
                _ => *self = Self::default(),
            }
            self.verdict = verdict;
        }
    }

    /// Fades the results by one step.
    pub(super) fn age(&mut self) {
        let age = self.adaptive.new_count.min(self.control.new_count).max(0.1) / WINDOW_COUNT;
        for group in [&mut self.adaptive, &mut self.control] {
            group.fade((-age.min(1.0 / WINDOW_STEP_COUNT)).exp());
        }
    }

    /// Discards results from before a member became an outlier. A verdict of "worse" only yields to a new failure.
    pub(super) fn reopen(&mut self, is_failure: bool) {
        let count = self.adaptive.count().min(self.control.count());
        let is_outdated = match self.verdict {
            AdaptiveState::NoGain => true,
            AdaptiveState::Worse => is_failure,
            AdaptiveState::Measuring => count >= NO_GAIN_MIN_COUNT / 2.0,
            _ => false,
        };
        if is_outdated {
            *self = Self::default();
        }
    }

    pub(super) fn results(&self) -> (ArmResult, ArmResult) {
        (self.adaptive.result(), self.control.result())
    }

    /// How many standard deviations fewer errors, and fewer responses among the slowest 10%, the weights have.
    fn advantages(&self) -> (f64, f64) {
        let (own, other) = (&self.adaptive, &self.control);
        let mut tail = (0.0, 0.0);
        for (own_bin, other_bin) in own.bins.iter().zip(&other.bins).rev() {
            if tail.0 + tail.1 >= 0.1 * (own.count() + other.count()) {
                break;
            }
            tail = (tail.0 + own_bin, tail.1 + other_bin);
        }
        let z = |(own_count, other_count): (f64, f64)| {
            let (own_rate, other_rate) = (own_count / own.count(), other_count / other.count());
            // The larger variance keeps a few events in the small group from looking significant.
            let variance = |rate: f64| rate * (1.0 - rate);
            let variance = variance(own_rate).max(variance(other_rate)).max(1e-3);
            (other_rate - own_rate) / (variance * (1.0 / own.count() + 1.0 / other.count())).sqrt()
        };
        (z((own.failure_count, other.failure_count)), z(tail))
    }
}

impl Group {
    fn count(&self) -> f64 {
        self.failure_count + self.bins.iter().sum::<f64>()
    }

    fn fade(&mut self, kept: f64) {
        self.bins.iter_mut().for_each(|bin| *bin *= kept);
        self.failure_count *= kept;
        self.new_count = 0.0;
    }

    fn result(&self) -> ArmResult {
        ArmResult {
            request_count: self.count().round() as u64,
            p50_ms: self.quantile_ms(0.5),
            p99_ms: self.quantile_ms(0.99),
            error_percent: 100.0 * self.failure_count / self.count().max(1.0),
        }
    }

    fn quantile_ms(&self, quantile: f64) -> f64 {
        let mut left = quantile * (self.count() - self.failure_count);
        for (index, count) in self.bins.iter().enumerate().filter(|(_, count)| **count > 0.0) {
            if left <= *count {
                return FIRST_BIN_US / 1_000.0
                    * ((index as f64 + left / count) / BINS_PER_OCTAVE).exp2();
            }
            left -= count;
        }
        0.0
    }
}
