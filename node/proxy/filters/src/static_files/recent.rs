//! Each worker's cache of recent lookups, so that a request for a small file needs no system call.
//!
//! The whole cache is emptied every second, so it needs no eviction or invalidation. It holds no file descriptors.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use super::lookup::{Found, Lookup};
use crate::files::Content;

const VALIDITY_MS: u64 = 1_000;
const MAX_BYTES: usize = 8 * 1024 * 1024;
/// The estimated size of an entry without its content and paths.
const OVERHEAD_BYTES: usize = 1_024;

#[derive(Default)]
struct Recent {
    entries: HashMap<Vec<u8>, Rc<Lookup>>,
    /// Scratch space for the key that is looked up.
    key: Vec<u8>,
    bytes: usize,
    emptied_at_ms: u64,
}

thread_local! {
    static RECENT: RefCell<Recent> = RefCell::default();
}

/// Looks up the concatenation of `parts`.
pub(super) fn get<const N: usize>(parts: [&[u8]; N], now_ms: u64) -> Option<Rc<Lookup>> {
    RECENT.with_borrow_mut(|recent| {
        // The clock can also be set back.
        if now_ms.abs_diff(recent.emptied_at_ms) >= VALIDITY_MS {
            recent.entries.clear();
            (recent.bytes, recent.emptied_at_ms) = (0, now_ms);
        }
        recent.key.clear();
        for part in parts {
            recent.key.extend_from_slice(part);
        }
        recent.entries.get(&recent.key).cloned()
    })
}

pub(super) fn insert(key: Vec<u8>, lookup: &Rc<Lookup>) {
    let content_bytes = match &lookup.found {
        Found::File(file) => match &file.content {
            Content::Memory(bytes) => bytes.len(),
            Content::File(..) => return,
        },
        Found::Listing(rows) => rows.len(),
        Found::Script(path) => path.len(),
        Found::Nothing => lookup.refused_link.as_ref().map_or(0, String::len),
    };
    let bytes = OVERHEAD_BYTES + key.len() + lookup.place.as_os_str().len() + content_bytes;
    RECENT.with_borrow_mut(|recent| {
        if recent.bytes + bytes <= MAX_BYTES && !recent.entries.contains_key(&key) {
            recent.bytes += bytes;
            recent.entries.insert(key, Rc::clone(lookup));
        }
    });
}
