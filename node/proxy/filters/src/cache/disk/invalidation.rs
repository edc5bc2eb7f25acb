//! Keeps responses that unsafe requests have invalidated from being loaded from the disk, by this process or the next.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Weak};

use ballast_model::cache::PurgeRequest;

use super::Disk;

/// How many invalidated URLs are remembered until the disk is loaded. After more, its content is discarded.
const HASH_MAX_COUNT: usize = 100_000;
/// How many invalidations that the disk has not recorded are passed to the next process.
const UNRECORDED_MAX_COUNT: usize = 1_000;

/// The URL of an unsafe request.
pub(in crate::cache) struct Invalidation {
    cache: String,
    url: String,
}

#[derive(Default)]
pub(super) struct Invalidations {
    /// The hashes of the URLs that were invalidated while the disk was not loaded.
    pub(super) hashes: HashSet<u64>,
    /// Keeps invalidations in `open` until the writer has applied their removals.
    pub(super) unrecorded: Vec<Arc<Invalidation>>,
    open: Vec<Weak<Invalidation>>,
}

impl Disk {
    /// The purges that the next process must apply, by cache: for unsafe requests that are still running, or whose
    /// removals have not been written.
    pub fn open_invalidations(&self) -> BTreeMap<String, PurgeRequest> {
        let mut purges = BTreeMap::<_, PurgeRequest>::new();
        for open in self.queue().invalidations.open.iter().filter_map(Weak::upgrade) {
            purges.entry(open.cache.clone()).or_default().urls.push(open.url.clone());
        }
        purges
    }

    /// Registers an unsafe request, until the result is dropped.
    pub(in crate::cache) fn begin_invalidation(
        &self,
        cache: &str,
        host: &[u8],
        target: &[u8],
    ) -> Option<Arc<Invalidation>> {
        let url = String::from_utf8([b"http://", host, target].concat()).ok()?;
        let invalidation = Arc::new(Invalidation { cache: cache.to_owned(), url });
        let open = &mut self.queue().invalidations.open;
        if open.len() == open.capacity() {
            open.retain(|it| it.strong_count() > 0);
            open.reserve(open.len());
        }
        open.push(Arc::downgrade(&invalidation));
        Some(invalidation)
    }

    /// Call this after the request has succeeded, and has removed `removed_count` responses.
    pub(in crate::cache) fn end_invalidation(
        &self,
        invalidation: Arc<Invalidation>,
        removed_count: u64,
    ) {
        if removed_count > 0 || !self.is_loaded() {
            self.submit(|queue| {
                let unrecorded = &mut queue.invalidations.unrecorded;
                if unrecorded.len() < UNRECORDED_MAX_COUNT {
                    unrecorded.push(invalidation);
                }
            });
        }
    }

    /// Keeps the responses for a URL from being loaded later.
    pub(in crate::cache) fn note_invalidation(&self, url_hash: u64) {
        if !self.is_loaded() {
            let hashes = &mut self.queue().invalidations.hashes;
            if hashes.len() < HASH_MAX_COUNT {
                hashes.insert(url_hash);
            }
        }
    }

    pub(in crate::cache) fn was_invalidated(&self, url_hash: u64) -> bool {
        let hashes = &self.queue().invalidations.hashes;
        hashes.len() == HASH_MAX_COUNT || hashes.contains(&url_hash)
    }
}
