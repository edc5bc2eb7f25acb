//! The purges that a node knows of. Nodes exchange them directly, because a purge must work without a quorum.
//!
//! Invariant: a node that applies [`Journal::since`] removes at least what the purges after that position removed. The journal
//! stays small by forgetting what old purges selected, and they then count as purges of the whole cache.

use std::collections::{BTreeMap, VecDeque};

use ballast_model::cache::PurgeRequest;
use serde::{Deserialize, Serialize};

/// The approximate size of the purges that are kept in full, in bytes.
const RECORDS_MAX_BYTES: usize = 1024 * 1024;
/// The origin of purges that concern only the node that has them.
pub(crate) const LOCAL: u64 = u64::MAX;

/// For each origin, the number up to which all of its purges are known.
pub(crate) type Position = BTreeMap<u64, u64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Id {
    /// The node that received the purge.
    pub(crate) origin: u64,
    pub(crate) number: u64,
}

impl Id {
    pub(crate) fn is_after(self, position: &Position) -> bool {
        position.get(&self.origin).is_none_or(|known| self.number > *known)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) id: Id,
    pub(crate) caches: Vec<String>,
    pub(crate) request: PurgeRequest,
}

impl Record {
    fn bytes(&self) -> usize {
        let lists = [&self.caches, &self.request.urls, &self.request.prefixes, &self.request.tags];
        size_of::<Self>()
            + lists.into_iter().flatten().map(|it| size_of::<String>() + it.len()).sum::<usize>()
    }
}

/// A part of a journal, as nodes send it to each other and append it to their file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Delta {
    pub(crate) records: Vec<Record>,
    /// The last forgotten purge of each origin and cache.
    pub(crate) forgotten: Vec<(Id, String)>,
    pub(crate) position: Position,
}

impl Delta {
    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty() && self.forgotten.is_empty() && self.position.is_empty()
    }

    /// Leaves out what must not reach other nodes.
    pub(crate) fn shared(mut self) -> Self {
        self.records.retain(|it| it.id.origin != LOCAL);
        self.forgotten.retain(|(id, _)| id.origin != LOCAL);
        self.position.remove(&LOCAL);
        self
    }

    /// Its purges, merged so that each cache is scanned at most twice.
    pub(crate) fn purges(&self) -> Vec<(String, PurgeRequest)> {
        let mut merged = BTreeMap::<_, PurgeRequest>::new();
        for (_, cache) in &self.forgotten {
            merged.entry((cache, false)).or_default().all = true;
        }
        for Record { caches, request, .. } in &self.records {
            for cache in caches {
                let sum = merged.entry((cache, request.soft)).or_default();
                (sum.soft, sum.all) = (request.soft, sum.all || request.all);
                sum.urls.extend_from_slice(&request.urls);
                sum.prefixes.extend_from_slice(&request.prefixes);
                sum.tags.extend_from_slice(&request.tags);
            }
        }
        merged.into_iter().map(|((cache, _), request)| (cache.clone(), request)).collect()
    }
}

#[derive(Default)]
pub(crate) struct Journal {
    /// Oldest first. Some can be beyond `position`, because purges are also sent one by one, in any order.
    records: VecDeque<Record>,
    record_bytes: usize,
    forgotten: BTreeMap<(u64, String), u64>,
    pub(crate) position: Position,
}

impl Journal {
    /// Numbers follow the clock, so that they still increase after a node has lost its journal.
    pub(crate) fn next_id(&self, origin: u64, now_ms: u64) -> Id {
        let last = self.position.get(&origin).copied().unwrap_or(0);
        Id { origin, number: last.saturating_add(1).max(now_ms * 1_000) }
    }

    /// What a node at `position` lacks.
    pub(crate) fn since(&self, position: &Position) -> Delta {
        let forgotten = self.forgotten.iter().filter_map(|((origin, cache), number)| {
            let id = Id { origin: *origin, number: *number };
            id.is_after(position).then(|| (id, cache.clone()))
        });
        Delta {
            records: self.records.iter().filter(|it| it.id.is_after(position)).cloned().collect(),
            forgotten: forgotten.collect(),
            position: self.position.clone(),
        }
    }

    /// Removes from `delta` what this journal has already.
    pub(crate) fn retain_new(&self, delta: &mut Delta) {
        let is_new = |id: Id| id.is_after(&self.position);
        delta
            .records
            .retain(|new| is_new(new.id) && !self.records.iter().rev().any(|it| it.id == new.id));
        delta.forgotten.retain(|(id, _)| is_new(*id));
        delta.position.retain(|&origin, &mut number| is_new(Id { origin, number }));
    }

    pub(crate) fn add(&mut self, delta: Delta) {
        let Delta { records, mut forgotten, position } = delta;
        self.position.extend(position);
        self.record_bytes += records.iter().map(Record::bytes).sum::<usize>();
        self.records.extend(records);
        while let Some(old) = self.records.pop_front_if(|_| self.record_bytes > RECORDS_MAX_BYTES) {
            self.record_bytes -= old.bytes();
            forgotten.extend(old.caches.into_iter().map(|cache| (old.id, cache)));
        }
        for (id, cache) in forgotten {
            let last = self.forgotten.entry((id.origin, cache)).or_default();
            *last = id.number.max(*last);
        }
    }

    /// Drops what it knows about the old purges of deleted caches.
    pub(crate) fn retain_caches(&mut self, exists: impl Fn(&str) -> bool) {
        self.forgotten.retain(|(_, cache), _| exists(cache));
    }
}
