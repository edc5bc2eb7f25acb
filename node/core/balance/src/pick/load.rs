//! How busy a member is, beside others.
//!
//! Invariant: loads are compared without dividing and without leaving 64 bits.

use std::cmp::Ordering;

/// An amount relative to a weight.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) amount: u64,
    pub(super) weight: u64,
}

impl Load {
    /// Compares `amount / weight` without dividing. Amounts stay below 2^54 and weights below 2^9.
    pub(super) fn compare(self, other: Self) -> Ordering {
        (self.amount * other.weight).cmp(&(other.amount * self.weight))
    }
}

/// Longest time that is told from longer ones, in µs: 2^32, which is 71 minutes.
pub(super) const TIME_MAX_US: u64 = 1 << 32;
/// Beyond this, requests in flight make no difference; keeps products within 64 bits.
pub(super) const IN_FLIGHT_MAX_COUNT: u64 = 1 << 20;

/// A time without what lies below its three leading bits: times that differ by less than an eighth
/// are taken as equal, or noise would decide between members that are as fast as each other.
pub(super) fn comparable(time_us: u64) -> u64 {
    let time_us = time_us.clamp(1, TIME_MAX_US);
    let noise_bits = (64 - time_us.leading_zeros()).saturating_sub(3);
    time_us >> noise_bits << noise_bits
}
