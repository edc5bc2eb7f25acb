//! Keeps the slices of a purged response until its running downloads end. Members may not have that version anymore.
//!
//! Invariant: new requests cannot find those slices, because the purge has removed the entry with their ID.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::CacheStore;
use crate::cache::key::{self, Key};

/// The sliced responses of one shard that clients are reading, by the IDs of their content.
#[derive(Default)]
pub(super) struct Downloads(Mutex<HashMap<u64, Readers>>);

#[derive(Default)]
struct Readers {
    count: usize,
    is_purged: bool,
}

impl Downloads {
    /// Returns true if the slice with this key is needed. The last download then removes it.
    pub(super) fn defers_removal(&self, slice_key: &[u8]) -> bool {
        let mut downloads = self.lock();
        let readers = key::content_id_of(slice_key).and_then(|id| downloads.get_mut(&id));
        readers.map(|it| it.is_purged = true).is_some()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Readers>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CacheStore {
    /// The content IDs of the sliced responses that clients are reading.
    pub(in crate::cache) fn downloading(&self) -> HashSet<u64> {
        let mut ids = HashSet::new();
        self.shards.iter().for_each(|shard| ids.extend(shard.downloads.lock().keys()));
        ids
    }
}

/// A running download.
pub(in crate::cache) struct Download {
    store: Arc<CacheStore>,
    /// The start of the keys of its slices.
    prefix: Key,
    content_id: u64,
}

impl Download {
    pub(in crate::cache) fn begin(store: &Arc<CacheStore>, key: &Key, content_id: u64) -> Self {
        store.shard(key).downloads.lock().entry(content_id).or_default().count += 1;
        let mut prefix = key.of_slice(content_id, 0);
        prefix.bytes.truncate(prefix.bytes.len() - size_of::<u64>());
        Self { store: Arc::clone(store), prefix, content_id }
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        let shard = self.store.shard(&self.prefix);
        let mut downloads = shard.downloads.lock();
        let Some(readers) = downloads.get_mut(&self.content_id) else { return };
        readers.count -= 1;
        if readers.count == 0 && downloads.remove(&self.content_id).is_some_and(|it| it.is_purged) {
            drop(downloads);
            shard.remove_where(&self.prefix.bytes, |_, _| true);
        }
    }
}
