//! Tracks the size of each log entry, because a few large changes can fill a disk just as many small ones can.
//!
//! Invariant: the tracked entries are exactly those in the log, in the same order.

use std::collections::VecDeque;

/// The sizes of all stored entries.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Sizes {
    /// Each entry's index, with the cumulative size of all entries up to and including it since tracking began.
    ends: VecDeque<(u64, u64)>,
    /// The cumulative size at the last purged entry.
    purged: u64,
}

impl Sizes {
    /// Records an appended entry.
    pub(super) fn append(&mut self, index: u64, bytes: usize) {
        let before = self.ends.back().map_or(self.purged, |(_, end)| *end);
        self.ends.push_back((index, before.saturating_add(bytes as u64)));
    }

    /// Removes the entries from `index` onward.
    pub(super) fn truncate(&mut self, index: u64) {
        self.ends.truncate(self.ends.partition_point(|(at, _)| *at < index));
    }

    /// Removes the entries up to and including `index`.
    pub(super) fn purge(&mut self, index: u64) {
        while let Some((at, end)) = self.ends.front().copied()
            && at <= index
        {
            self.purged = end;
            self.ends.pop_front();
        }
    }

    /// The total size of the entries after `from`, up to and including `to`, in bytes.
    pub(crate) fn between(&self, from: u64, to: u64) -> u64 {
        self.up_to(to).saturating_sub(self.up_to(from))
    }

    /// Returns the last entry that can be purged while keeping about `keep_bytes` of the entries that a snapshot
    /// covers. `covered` is the snapshot's last index.
    pub(crate) fn last_purgeable(&self, covered: u64, keep_bytes: u64) -> Option<u64> {
        let limit = self.up_to(covered).checked_sub(keep_bytes)?;
        let count = self.ends.partition_point(|(at, end)| *at <= covered && *end <= limit);
        self.ends.get(count.checked_sub(1)?).map(|(at, _)| *at)
    }

    fn up_to(&self, index: u64) -> u64 {
        let count = self.ends.partition_point(|(at, _)| *at <= index);
        count
            .checked_sub(1)
            .and_then(|last| self.ends.get(last))
            .map_or(self.purged, |(_, end)| *end)
    }
}

#[cfg(test)]
mod tests {
    use super::Sizes;

    fn sizes(bytes: &[usize]) -> Sizes {
        let mut sizes = Sizes::default();
        for (index, bytes) in (1..).zip(bytes) {
            sizes.append(index, *bytes);
        }
        sizes
    }

    #[test]
    fn snapshotted_entries_are_purged_except_for_the_newest_bytes() {
        let mut sizes = sizes(&[100, 5, 100, 5, 100]);
        assert_eq!(sizes.between(0, 5), 310);
        assert_eq!(sizes.between(2, 4), 105);
        assert_eq!(sizes.last_purgeable(4, 105), Some(2));
        assert_eq!(sizes.last_purgeable(4, 104), Some(2));
        assert_eq!(sizes.last_purgeable(4, 0), Some(4));
        assert_eq!(sizes.last_purgeable(4, 210), None);
        assert_eq!(sizes.last_purgeable(4, 1_000), None);
        sizes.purge(2);
        assert_eq!(sizes.between(0, 5), 205);
        assert_eq!(sizes.last_purgeable(4, 105), None);
    }

    #[test]
    fn entries_that_were_overwritten_do_not_count() {
        let mut sizes = sizes(&[10, 20, 30]);
        sizes.truncate(2);
        sizes.append(2, 1);
        assert_eq!(sizes.between(0, 9), 11);
        sizes.purge(9);
        assert_eq!(sizes.between(0, 9), 0);
        sizes.append(10, 7);
        assert_eq!(sizes.between(9, 10), 7);
    }
}
