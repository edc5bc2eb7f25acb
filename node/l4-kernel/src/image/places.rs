//! Allocates indexes in an eBPF array.
//!
//! Invariant: a name keeps its index until it is released. The index that has been free for longest is allocated first.

use std::collections::{HashMap, HashSet, VecDeque};
use std::ops::Range;

/// The allocated indexes of one array, keyed by name hash.
#[derive(Debug)]
pub(crate) struct Places {
    range: Range<u32>,
    /// The lowest index that has never been allocated.
    next: u32,
    by_name: HashMap<u64, u32>,
    free: VecDeque<u32>,
}

/// An allocated index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Taken {
    pub(crate) place: u32,
    /// Whether the index was newly allocated.
    pub(crate) is_new: bool,
    /// Whether the index was newly allocated and had belonged to another name.
    pub(crate) is_reused: bool,
}

impl Places {
    pub(crate) fn new(range: Range<u32>) -> Self {
        Self { next: range.start, range, by_name: HashMap::new(), free: VecDeque::new() }
    }

    /// Restores a previous process's allocations from pairs of index and name hash.
    pub(crate) fn restored(range: Range<u32>, names: impl Iterator<Item = (u32, u64)>) -> Self {
        let mut places = Self::new(range.clone());
        let mut taken = HashSet::new();
        for (place, name) in names.filter(|(place, name)| range.contains(place) && *name != 0) {
            if places.by_name.insert(name, place).is_none() {
                taken.insert(place);
            }
            places.next = places.next.max(place + 1);
        }
        let free = (places.range.start..places.next).filter(|place| !taken.contains(place));
        places.free = free.collect();
        places
    }

    /// Returns the index of a name, and allocates one if it has none. Returns `None` if the array is full.
    pub(crate) fn take(&mut self, name: u64) -> Option<Taken> {
        if let Some(place) = self.by_name.get(&name) {
            return Some(Taken { place: *place, is_new: false, is_reused: false });
        }
        let is_reused = self.next == self.range.end;
        let place = if is_reused { self.free.pop_front()? } else { self.next };
        self.next += u32::from(!is_reused);
        self.by_name.insert(name, place);
        Some(Taken { place, is_new: true, is_reused })
    }

    /// Releases the index of a name.
    pub(crate) fn release(&mut self, name: u64) -> Option<u32> {
        let place = self.by_name.remove(&name)?;
        self.free.push_back(place);
        Some(place)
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
        self.by_name.iter().map(|(name, place)| (*name, *place))
    }
}

#[cfg(test)]
mod tests;
