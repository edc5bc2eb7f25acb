//! Allocates contiguous ranges of an eBPF array, for example for lookup tables.
//!
//! Invariant: allocated spans never overlap, and adjacent free spans are merged.

use std::collections::BTreeMap;
use std::ops::Range;

/// A contiguous range of elements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) at: u32,
    pub(crate) count: u32,
}

/// The free elements of one array.
#[derive(Debug)]
pub(crate) struct Spans {
    /// The length of each free span, keyed by its start.
    free: BTreeMap<u32, u32>,
}

impl Spans {
    pub(crate) fn new(range: Range<u32>) -> Self {
        Self { free: BTreeMap::from([(range.start, range.end - range.start)]) }
    }

    /// Allocates the first free span that is long enough.
    pub(crate) fn take(&mut self, count: u32) -> Option<Span> {
        let (at, length) = self.free.iter().find(|(_, length)| **length >= count)?;
        let (at, length) = (*at, *length);
        self.free.remove(&at);
        if length > count {
            self.free.insert(at + count, length - count);
        }
        Some(Span { at, count })
    }

    /// Allocates a specific span, and returns whether it was free.
    pub(crate) fn claim(&mut self, span: Span) -> bool {
        let end = span.at.saturating_add(span.count);
        let before = self.free.range(..=span.at).next_back().map(|(at, length)| (*at, *length));
        let Some((at, length)) = before.filter(|(at, length)| at + length >= end) else {
            return false;
        };
        self.free.remove(&at);
        if at < span.at {
            self.free.insert(at, span.at - at);
        }
        if at + length > end {
            self.free.insert(end, at + length - end);
        }
        true
    }

    /// Frees a span.
    pub(crate) fn release(&mut self, span: Span) {
        let (mut at, mut count) = (span.at, span.count);
        if let Some(behind) = self.free.remove(&(at + count)) {
            count += behind;
        }
        let before = self.free.range(..at).next_back().map(|(at, length)| (*at, *length));
        if let Some((first, length)) = before.filter(|(first, length)| first + length == at) {
            at = first;
            count += length;
        }
        self.free.insert(at, count);
    }
}

#[cfg(test)]
mod tests;
