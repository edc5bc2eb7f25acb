//! A pool's lookup table, for data planes that select members only by slot.
//!
//! The base table is derived from member names and weights, so it is the same on all nodes. If a member accepts no new
//! clients, each of its slots is rehashed to another slot, which spreads them evenly. The other slots do not change.
//!
//! Invariant: a slot's member depends only on the base table and on the members' shares.

use std::sync::Arc;

use ballast_model::Algorithm;

use crate::hash::{hash_bytes, mix};
use crate::maglev::Maglev;
use crate::pick::{Shares, WHOLE_SHARE};
use crate::pool::Pool;

/// Prime table sizes. The first one with more than 100 slots per member balances to within one percent.
const SLOT_COUNTS: [u32; 10] =
    [1_021, 2_039, 4_093, 8_191, 16_381, 32_749, 65_521, 131_071, 262_139, 524_287];
/// How often the slot of an unavailable member is rehashed before falling back to a weighted draw.
const ATTEMPT_MAX_COUNT: u64 = 64;

/// The lookup table of a pool.
#[derive(Debug, PartialEq, Eq)]
pub struct LookupTable {
    maglev: Maglev,
    /// A hash of each member's name, in pool order.
    seeds: Box<[u64]>,
    weights: Box<[u16]>,
    hash: u64,
}

impl LookupTable {
    /// Builds the table from the pool's configuration, or reuses `previous` if it would be identical. Returns `None` if
    /// all weights are zero.
    pub fn of(pool: &Pool, previous: Option<&Arc<Self>>) -> Option<Arc<Self>> {
        let members = pool.members().iter();
        let source: Vec<_> = members.map(|it| (Arc::clone(&it.name), it.weight)).collect();
        let slot_count = slot_count(pool);
        if let Some(kept) = previous.filter(|kept| kept.maglev.is_of(&source, slot_count)) {
            return Some(Arc::clone(kept));
        }
        let seeds: Box<[u64]> =
            source.iter().map(|(name, _)| hash_bytes(name.as_bytes())).collect();
        let weights = source.iter().map(|(_, weight)| *weight).collect();
        let maglev = Maglev::new(source, slot_count)?;
        let slots = maglev.slots().iter();
        let hash = slots.fold(0, |hash, index| mix(hash ^ seeds[usize::from(*index)]));
        Some(Arc::new(Self { maglev, seeds, weights, hash }))
    }

    /// Identifies the table. Nodes with the same table get the same hash.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// The number of slots, which is a prime.
    pub fn slot_count(&self) -> u32 {
        self.maglev.slots().len() as u32
    }

    /// The member index for each slot, using only members that have a share. Empty if no member has one.
    pub fn slots(&self, shares: &Shares) -> Box<[u16]> {
        let declared = self.maglev.slots();
        if shares.parts.iter().all(|part| *part == WHOLE_SHARE) {
            return declared.into();
        }
        let eligible = EligibleMembers::new(&self.weights, shares);
        if eligible.total == 0 {
            return Box::default();
        }
        let slots = declared.iter().zip(0_u64..);
        slots.map(|(index, slot)| self.member_for_slot(*index, slot, shares, &eligible)).collect()
    }

    fn member_for_slot(
        &self,
        declared: u16,
        slot: u64,
        shares: &Shares,
        eligible: &EligibleMembers,
    ) -> u16 {
        if self.accepts_slot(declared, slot, shares) {
            return declared;
        }
        let other = |attempt: u64| mix((slot << 8 | attempt).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let others =
            (1..=ATTEMPT_MAX_COUNT).map(|attempt| self.maglev.index_of(other(attempt)) as u16);
        let mut others = others.filter(|index| self.accepts_slot(*index, slot, shares));
        others.next().unwrap_or_else(|| eligible.draw(other(0)))
    }

    /// Whether a member accepts the clients of a slot. As its share grows, it gains slots and never loses any.
    fn accepts_slot(&self, index: u16, slot: u64, shares: &Shares) -> bool {
        match shares.parts.get(usize::from(index)).copied().unwrap_or(0) {
            0 => false,
            WHOLE_SHARE => true,
            part => mix(slot ^ self.seeds[usize::from(index)]) >> 60 < u64::from(part),
        }
    }
}

/// The members that accept clients, for a weighted draw.
struct EligibleMembers {
    /// The cumulative weight up to and including each member, and that member's index.
    sums: Vec<(u64, u16)>,
    total: u64,
}

impl EligibleMembers {
    fn new(weights: &[u16], shares: &Shares) -> Self {
        let mut total = 0;
        let members = weights.iter().zip(&shares.parts).zip(0_u16..);
        let eligible = members.filter(|((weight, part), _)| **weight > 0 && **part > 0);
        let sums = eligible.map(|((weight, part), index)| {
            total += u64::from(*weight) * u64::from(*part);
            (total, index)
        });
        let sums: Vec<_> = sums.collect();
        Self { total: sums.last().map_or(0, |(sum, _)| *sum), sums }
    }

    /// Draws a member by weight. There must be at least one.
    fn draw(&self, hash: u64) -> u16 {
        let point = ((u128::from(hash) * u128::from(self.total)) >> 64) as u64;
        let at = self.sums.partition_point(|(sum, _)| *sum <= point);
        self.sums[at.min(self.sums.len() - 1)].1
    }
}

fn slot_count(pool: &Pool) -> u32 {
    let spec = pool.spec();
    if spec.algorithm == Algorithm::ConsistentHash {
        return spec.consistent_hash.clone().unwrap_or_default().table_size;
    }
    let wanted = pool.members().len() as u64 * 100;
    let fitting = SLOT_COUNTS.iter().find(|count| u64::from(**count) > wanted);
    *fitting.unwrap_or(&SLOT_COUNTS[SLOT_COUNTS.len() - 1])
}

#[cfg(test)]
mod tests;
