//! Allocates indexes in an eBPF array.
//!
//! Invariant: a name keeps its index until it is released. The index that has been free for longest is allocated first.

use std::collections::{HashMap, HashSet, VecDeque};
use std::ops::Range;

/// The allocated indexes of one array, keyed by name hash.
#[derive(Debug)]
pub(crate) struct IndexAllocator {
    range: Range<u32>,
    /// The lowest index that has never been allocated.
    next: u32,
    by_name: HashMap<u64, u32>,
    free: VecDeque<u32>,
}

/// An allocated index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Taken {
    pub(crate) index: u32,
    /// Whether the index was newly allocated.
    pub(crate) is_new: bool,
    /// Whether the index was newly allocated and had belonged to another name.
    pub(crate) is_reused: bool,
}

impl IndexAllocator {
    pub(crate) fn new(range: Range<u32>) -> Self {
        Self { next: range.start, range, by_name: HashMap::new(), free: VecDeque::new() }
    }

    /// Restores a previous process's allocations from pairs of index and name hash.
    pub(crate) fn restored(range: Range<u32>, names: impl Iterator<Item = (u32, u64)>) -> Self {
        let mut indexes = Self::new(range.clone());
        let mut taken = HashSet::new();
        for (index, name) in names.filter(|(index, name)| range.contains(index) && *name != 0) {
            if indexes.by_name.insert(name, index).is_none() {
                taken.insert(index);
            }
            indexes.next = indexes.next.max(index + 1);
        }
        let free = (indexes.range.start..indexes.next).filter(|index| !taken.contains(index));
        indexes.free = free.collect();
        indexes
    }

    /// Returns the index of a name, and allocates one if it has none. Returns `None` if the array is full.
    pub(crate) fn take(&mut self, name: u64) -> Option<Taken> {
        if let Some(index) = self.by_name.get(&name) {
            return Some(Taken { index: *index, is_new: false, is_reused: false });
        }
        let is_reused = self.next == self.range.end;
        let index = if is_reused { self.free.pop_front()? } else { self.next };
        self.next += u32::from(!is_reused);
        self.by_name.insert(name, index);
        Some(Taken { index, is_new: true, is_reused })
    }

    /// Moves the index of `old` to `new`. Returns false if `old` has no index, or `new` has one already.
    pub(crate) fn rename(&mut self, old: u64, new: u64) -> bool {
        if self.by_name.contains_key(&new) {
            return false;
        }
        self.by_name.remove(&old).map(|index| self.by_name.insert(new, index)).is_some()
    }

    /// Releases the index of a name.
    pub(crate) fn release(&mut self, name: u64) -> Option<u32> {
        let index = self.by_name.remove(&name)?;
        self.free.push_back(index);
        Some(index)
    }

    /// Looks up the index of a name.
    pub(crate) fn find(&self, name: u64) -> Option<u32> {
        self.by_name.get(&name).copied()
    }

    /// The number of free indexes.
    pub(crate) fn free_count(&self) -> usize {
        (self.range.end - self.next) as usize + self.free.len()
    }

    /// All names with their indexes.
    pub(crate) fn names(&self) -> impl Iterator<Item = (u64, u32)> + '_ {
        self.by_name.iter().map(|(name, index)| (*name, *index))
    }
}

#[cfg(test)]
mod tests;
