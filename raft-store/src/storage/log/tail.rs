//! The newest entries, in memory: what replication and applying read, nearly always.
//!
//! Invariant: they are consecutive and exactly what is stored; what is not here is on the disk, and is read from there.

use std::collections::VecDeque;

use crate::raft::{Entry, command_bytes};

/// Bytes of commands that are kept.
const KEEP_MAX_BYTES: usize = 4 * 1024 * 1024;
/// Entries that are kept.
const KEEP_MAX_COUNT: usize = 1_024;

#[derive(Default)]
pub(super) struct Tail {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Entries before this one are on the disk.
    flushed_end: u64,
}

impl Tail {
    pub(super) fn append(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            let follows =
                self.entries.back().is_none_or(|last| last.log_id.index + 1 == entry.log_id.index);
            if !follows {
                self.clear();
            }
            self.bytes += command_bytes(&entry);
            self.entries.push_back(entry);
        }
        self.shrink();
    }

    /// The entries up to `index` are on the disk.
    pub(super) fn flushed(&mut self, index: u64) {
        self.flushed_end = index.saturating_add(1);
        self.shrink();
    }

    /// Forgets the oldest entries where there are too many. The newest stays however large it is, because it is about to
    /// be sent to every other node, and applied.
    fn shrink(&mut self) {
        let is_large =
            |tail: &Self| tail.bytes > KEEP_MAX_BYTES || tail.entries.len() > KEEP_MAX_COUNT;
        while is_large(self)
            && self.entries.len() > 1
            && self.first_index().is_some_and(|first| first < self.flushed_end)
        {
            self.pop_front();
        }
    }

    /// The oldest entry that is here.
    pub(super) fn first_index(&self) -> Option<u64> {
        self.entries.front().map(|entry| entry.log_id.index)
    }

    /// Removes the entries from `index` on.
    pub(super) fn truncate(&mut self, index: u64) {
        self.flushed_end = self.flushed_end.min(index);
        while self.entries.back().is_some_and(|entry| entry.log_id.index >= index) {
            if let Some(entry) = self.entries.pop_back() {
                self.bytes -= command_bytes(&entry);
            }
        }
    }

    /// Removes the entries up to `index`.
    pub(super) fn purge(&mut self, index: u64) {
        while self.entries.front().is_some_and(|entry| entry.log_id.index <= index) {
            self.pop_front();
        }
    }

    /// The entries of `start..end`, as many as fit `max_bytes` but at least one; none where they are
    /// not all here.
    pub(super) fn read(&self, start: u64, end: u64, max_bytes: usize) -> Option<Vec<Entry>> {
        let first = self.first_index()?;
        let skip = usize::try_from(start.checked_sub(first)?).ok()?;
        let mut found: Vec<Entry> = Vec::new();
        let mut bytes = 0;
        for entry in self.entries.iter().skip(skip) {
            bytes += command_bytes(entry);
            if entry.log_id.index >= end || (!found.is_empty() && bytes > max_bytes) {
                break;
            }
            found.push(entry.clone());
        }
        Some(found)
    }

    fn pop_front(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.bytes -= command_bytes(&entry);
        }
    }

    fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }
}
