//! What the learner publishes for requests to read without a lock.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU16, AtomicU64};

use crate::pick::WHOLE_SHARE;

/// A probability as a threshold for 16 random bits: 65,536 is certainty.
pub(crate) fn chance(probability: f64) -> u32 {
    (probability.clamp(0.0, 1.0) * 65_536.0).round() as u32
}

/// The expected cost of a request as a function of the member's load. The unit is milliseconds, times a penalty for
/// errors.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Curve {
    /// The cost at an idle member.
    pub(crate) base: f32,
    /// The added cost of each request in flight.
    pub(crate) slope: f32,
}

impl Curve {
    /// Before anything is learned, this makes the least loaded member win.
    pub(crate) const UNKNOWN: Self = Self { base: 1.0, slope: 1.0 };

    /// The tangent at `load`, where the cost is `cost` and grows with `elasticity` (d ln cost / d ln (1 + load)).
    pub(super) fn through(load: f64, cost: f64, elasticity: f64) -> Self {
        let slope = cost * elasticity / (1.0 + load);
        Self { base: (cost - slope * load) as f32, slope: slope as f32 }
    }

    #[inline]
    pub(crate) fn at(self, load: f32) -> f32 {
        self.base + self.slope * load
    }
}

/// An optional curve in one word, so that a reader never sees half of an update.
#[derive(Debug, Default)]
pub(crate) struct CurveCell(AtomicU64);

impl CurveCell {
    #[inline]
    pub(crate) fn load(&self) -> Option<Curve> {
        let word = self.0.load(Relaxed);
        (word != 0).then(|| Curve {
            base: f32::from_bits(word as u32),
            slope: f32::from_bits((word >> 32) as u32),
        })
    }

    pub(super) fn store(&self, curve: Option<Curve>) {
        let pack =
            |curve: Curve| u64::from(curve.base.to_bits()) | u64::from(curve.slope.to_bits()) << 32;
        self.0.store(curve.map_or(0, pack), Relaxed);
    }
}

/// What is published about one member. All zeros describe a typical member.
#[derive(Debug, Default)]
pub(crate) struct Learned {
    pub(crate) curve: CurveCell,
    /// The [`chance`] that a selection uses `curve` instead of the pool's typical curve.
    pub(crate) own_curve_chance: AtomicU16,
    /// The [`chance`] that a selection skips the member, because of load reports or an agent.
    pub(crate) skip_chance: AtomicU16,
    /// Sixteenths of its share that it does not get in kernel lookup tables.
    pub(super) withheld_part: AtomicU8,
}

impl Learned {
    pub(super) fn set(
        &self,
        curve: Option<Curve>,
        own_curve_probability: f64,
        skip_probability: f64,
    ) {
        let narrow = |probability| u16::try_from(chance(probability)).unwrap_or(u16::MAX);
        self.curve.store(curve);
        self.own_curve_chance.store(narrow(own_curve_probability), Relaxed);
        self.skip_chance.store(narrow(skip_probability), Relaxed);
    }

    /// Scales a part of the member's share, in sixteenths, by its learned weight. The result is at least 1.
    pub(crate) fn scale_part(&self, part: u8) -> u8 {
        let own = u16::from(WHOLE_SHARE - self.withheld_part.load(Relaxed));
        (u16::from(part) * own).div_ceil(WHOLE_SHARE.into()) as u8
    }
}
