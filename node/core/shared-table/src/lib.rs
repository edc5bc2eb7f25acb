//! The replicated key-value table behind scripts and bans. Each node has a copy, and sends its changes to the others.
//!
//! Invariant: of two writes to a key, the one with the higher version wins on every node, in whatever order they arrive.
//! A deletion is a write of `null`, which is kept until its room is needed.

#![forbid(unsafe_code)]

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_model::script::{SharedEntries, SharedEntry};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// How many entries are listed at most.
const LIST_MAX_COUNT: usize = 1_000;

/// A write, as nodes exchange it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    key: Arc<str>,
    value: Value,
    /// `u64::MAX` if it does not expire.
    expires_at_ms: u64,
    /// The time of the write in ms, and the ID of the copy that made it.
    version: (u64, u64),
}

impl Record {
    /// The key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The value, or `null` for a deletion.
    pub fn value(&self) -> &Value {
        &self.value
    }

    /// When it was written, in ms since the Unix epoch.
    pub fn written_at_ms(&self) -> u64 {
        self.version.0
    }

    /// When it expires, in ms since the Unix epoch.
    pub fn expires_at_ms(&self) -> u64 {
        self.expires_at_ms
    }

    /// From when its room may be reused, in ms since the Unix epoch.
    fn free_at_ms(&self) -> u64 {
        if self.value.is_null() { 0 } else { self.expires_at_ms }
    }
}

/// The table has no room for another key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

#[derive(Debug, Default)]
struct Inner {
    /// Each record with its position in `changes`.
    records: BTreeMap<Arc<str>, (Record, u64)>,
    changes: BTreeMap<u64, Arc<str>>,
    by_expiry: BTreeSet<(u64, Arc<str>)>,
    last_position: u64,
    capacity: usize,
    refused_count: u64,
}

/// This node's copy of a table.
#[derive(Debug)]
pub struct SharedTable {
    id: u64,
    inner: Mutex<Inner>,
}

impl Default for SharedTable {
    fn default() -> Self {
        Self { id: RandomState::new().hash_one(0_u8), inner: Mutex::default() }
    }
}

impl SharedTable {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A random number that identifies this copy. A node that has restarted has another one.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Sets how many keys it holds. Keys above a lowered capacity stay until they expire.
    pub fn set_capacity(&self, capacity: usize) {
        self.lock().capacity = capacity;
    }

    /// The number of entries that were not deleted, and of refused writes.
    pub fn counts(&self) -> (u64, u64) {
        let inner = self.lock();
        let deleted_count = inner.by_expiry.iter().take_while(|(at_ms, _)| *at_ms == 0).count();
        ((inner.records.len() - deleted_count) as u64, inner.refused_count)
    }

    /// The value of `key`, or `null`.
    pub fn get(&self, key: &str, now_ms: u64) -> Value {
        let inner = self.lock();
        let live = inner.records.get(key).filter(|(record, _)| record.free_at_ms() > now_ms);
        live.map_or(Value::Null, |(record, _)| record.value.clone())
    }

    /// Sets `key`, or deletes it if `value` is `null`. The caller has validated the sizes.
    ///
    /// # Errors
    /// The key is new, and no entry has expired.
    pub fn set(
        &self,
        key: &str,
        value: Value,
        ttl_s: Option<u32>,
        now_ms: u64,
    ) -> Result<(), Full> {
        let mut inner = self.lock();
        // A write follows the one that it replaces, even if another node's clock is ahead.
        let after_ms = inner.records.get(key).map_or(0, |(it, _)| it.version.0.saturating_add(1));
        let expires_at_ms = ttl_s.map_or(u64::MAX, |ttl_s| now_ms + u64::from(ttl_s) * 1_000);
        let version = (now_ms.max(after_ms), self.id);
        inner.put(Record { key: key.into(), value, expires_at_ms, version }, now_ms)
    }

    /// Applies another node's write, unless this copy has a later one or is full.
    pub fn merge(&self, record: Record, now_ms: u64) {
        let mut inner = self.lock();
        let is_news = match inner.records.get(&record.key) {
            Some((known, _)) => known.version < record.version,
            // Full copies would otherwise keep replacing one dead record with another, and sending that back.
            None => record.free_at_ms() > now_ms || inner.records.len() < inner.capacity,
        };
        if is_news {
            let _counted = inner.put(record, now_ms);
        }
    }

    /// The position of the last change, or 0.
    pub fn position(&self) -> u64 {
        self.lock().last_position
    }

    /// Up to `max_count` changes after `position`, and the position of the last one.
    pub fn changes(&self, position: u64, max_count: usize) -> (Vec<Record>, u64) {
        let inner = self.lock();
        let (mut records, mut last) = (Vec::new(), position);
        for (position, key) in inner.changes.range(position + 1..).take(max_count) {
            records.extend(inner.records.get(key).map(|(record, _)| record.clone()));
            last = *position;
        }
        (records, last)
    }

    /// The first entries whose keys start with `prefix`.
    pub fn list(&self, prefix: &str, now_ms: u64) -> SharedEntries {
        let (inner, mut list) = (self.lock(), SharedEntries::default());
        let following = inner.records.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let matching = following.take_while(|(key, _)| key.starts_with(prefix)).map(|it| &it.1.0);
        let mut live = matching.filter(|record| record.free_at_ms() > now_ms);
        for record in live.by_ref().take(LIST_MAX_COUNT) {
            let mut entry = SharedEntry::default();
            (entry.key, entry.value) = (record.key.to_string(), record.value.clone());
            entry.expires_at_ms = Some(record.expires_at_ms).filter(|it| *it != u64::MAX);
            list.entries.push(entry);
        }
        list.has_more = live.next().is_some();
        list
    }
}

impl Inner {
    fn put(&mut self, record: Record, now_ms: u64) -> Result<(), Full> {
        if !self.remove(&record.key) && self.records.len() >= self.capacity {
            match self.by_expiry.first().filter(|(at_ms, _)| *at_ms <= now_ms).cloned() {
                Some((_, key)) => _ = self.remove(&key),
                None if record.value.is_null() => return Ok(()),
                None => {
                    self.refused_count += 1;
                    return Err(Full);
                }
            }
        }
        self.last_position += 1;
        self.changes.insert(self.last_position, Arc::clone(&record.key));
        self.by_expiry.insert((record.free_at_ms(), Arc::clone(&record.key)));
        self.records.insert(Arc::clone(&record.key), (record, self.last_position));
        Ok(())
    }

    fn remove(&mut self, key: &str) -> bool {
        let Some((record, position)) = self.records.remove(key) else { return false };
        self.changes.remove(&position);
        self.by_expiry.remove(&(record.free_at_ms(), record.key))
    }
}
