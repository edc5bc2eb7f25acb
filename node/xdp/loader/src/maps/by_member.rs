//! What the program has counted of members.
//!
//! Invariant: it takes no memory for the gap between the two halves of `MEMBERS`, which is megabytes wide.

use ballast_l4_packet::layout::MemberCounts;

/// For each half its first index, and the counts from there on.
#[derive(Clone, Debug, Default)]
pub(crate) struct ByMember(pub(crate) [(u32, Vec<MemberCounts>); 2]);

impl ByMember {
    /// The counts of a index in `MEMBERS`; all 0 where it was not read.
    pub(crate) fn of(&self, index: u32) -> MemberCounts {
        let mut halves = self.0.iter();
        let found =
            halves.find_map(|(first, counts)| counts.get(index.checked_sub(*first)? as usize));
        found.copied().unwrap_or_default()
    }

    /// The counts of all places that were read.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, &MemberCounts)> {
        self.0.iter().flat_map(|(first, counts)| (*first..).zip(counts))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_found_in_both_halves_and_nowhere_between() {
        let counts = |flows| MemberCounts { flows, ..MemberCounts::default() };
        let all = ByMember([(0, vec![counts(1), counts(2)]), (100, vec![counts(3)])]);
        assert_eq!([0, 1, 2, 99, 100, 101].map(|index| all.of(index).flows), [1, 2, 0, 0, 3, 0]);
    }
}
