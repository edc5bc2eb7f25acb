//! Slow start: a member that came up gets a growing part of its share.
//!
//! Each pick looks away from such a member with the probability of what its share still lacks. One that goes by
//! keys looks away by key: each key comes over once, and does not go back and forth.
//!
//! Algorithms that look for the least load of all would send a member that has none whatever looks at it. For
//! them its load counts as if it were for its whole share; and while it is idle it gets its part of the requests,
//! however idle the others are.
//!
//! Invariant: what a member is admitted to only ever grows while its share does.

use ballast_model::{Algorithm, PoolSpec};

use super::PickInput;
use crate::age::age_ms;
use crate::hash::{hash_address, mix};
use crate::member::Member;

/// The smallest part of its share that a member gets: 2^-4, so that it is warmed up at all.
const SMALLEST_PART_BITS: u32 = 4;

/// How members that came up are treated in one pick.
#[derive(Clone, Copy)]
pub(super) struct Ramp {
    length_ms: u64,
    now_ms: u64,
    seed: u64,
}

impl Ramp {
    /// None where the pool has no slow start.
    pub(super) fn new(spec: &PoolSpec, input: &PickInput<'_>) -> Option<Self> {
        if spec.slow_start_s == 0 {
            return None;
        }
        let seed = match spec.algorithm {
            Algorithm::ConsistentHash => {
                input.key.map_or_else(|| hash_address(input.client), |key| key.0)
            }
            Algorithm::SourceHash => hash_address(input.client),
            _ => input.random,
        };
        let length_ms = u64::from(spec.slow_start_s) * 1_000;
        Some(Self { length_ms, now_ms: input.now_ms, seed })
    }

    /// The same beside any pick: for [`Self::part`] alone.
    pub(super) fn at(spec: &PoolSpec, now_ms: u64) -> Option<Self> {
        let length_ms = u64::from(spec.slow_start_s) * 1_000;
        (length_ms > 0).then_some(Self { length_ms, now_ms, seed: 0 })
    }

    /// When `member` has its whole share, in ms since the Unix epoch.
    pub(super) fn end_ms(self, member: &Member) -> u64 {
        member.state.ramps_from_ms().saturating_add(self.length_ms)
    }

    /// How long the share takes to grow by a sixteenth, in ms.
    pub(super) fn step_ms(self) -> u64 {
        self.length_ms / 16 + 1
    }

    /// Whether this pick looks at `member`.
    pub(super) fn admits(self, member: &Member) -> bool {
        self.part(member).is_none_or(|part| self.draw(member) < part.0)
    }

    /// Whether this pick is of those that `member` gets for its part of its share, which is `weight` of `total`.
    pub(super) fn is_for(self, member: &Member, part: Part, total: u64) -> bool {
        let share = u128::from(part.0) * u128::from(member.weight) / u128::from(total.max(1));
        u128::from(self.draw(member)) < share
    }

    fn draw(self, member: &Member) -> u64 {
        mix(self.seed ^ member.hash_seed.rotate_left(17))
    }

    /// What `member` gets of its share now; none: all of it.
    pub(super) fn part(self, member: &Member) -> Option<Part> {
        let since_ms = member.state.ramps_from_ms();
        let age_ms = match age_ms(self.now_ms, since_ms) {
            Some(age_ms) => age_ms,
            // Its share grows from the end of the ejection on: where it serves before, as in a panic, it gets no more
            // than then.
            None if member.state.ejection.is_active(self.now_ms) => 0,
            // The clock was set back.
            None => return None,
        };
        if since_ms == 0 || age_ms >= self.length_ms {
            return None;
        }
        let part = (u128::from(age_ms) << 64) / u128::from(self.length_ms);
        let part = u64::try_from(part).unwrap_or(u64::MAX);
        Some(Part(part.max(1 << (64 - SMALLEST_PART_BITS))))
    }
}

/// A part of a share, in 2^-64: from 2^-4 to less than 1.
#[derive(Clone, Copy)]
pub(super) struct Part(u64);

impl Part {
    /// In sixteenths, rounded down: 1 to 15.
    pub(super) fn sixteenths(self) -> u8 {
        (self.0 >> 60).clamp(1, 15) as u8
    }

    /// What the load of a member that gets this part would be with its whole share, counting the request that it
    /// would get. From 1 to 2^54: it is never as idle as those that get their whole share.
    pub(super) fn whole_load(self, amount: u64) -> u64 {
        let in_256ths = self.0 >> 56;
        ((amount + 1) * 256 / in_256ths.max(1) - 1).clamp(1, 1 << 54)
    }
}
