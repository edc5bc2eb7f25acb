//! Where the body of a stored response is: in memory, on disk, in both, or in slices.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, Weak,
};

use bytes::Bytes;
use tokio::sync::watch;

use super::disk::Extent;
use super::partition::{Charge, Partition};
use super::ranges::Progress;
use super::store::CacheStore;
use crate::MemberId;

#[derive(Clone, Default)]
pub(super) enum Content {
    /// It has not been received yet.
    #[default]
    Missing,
    Whole(Arc<Blob>),
    Sliced(Arc<Slices>),
}

impl Content {
    pub(super) fn length(&self) -> Option<u64> {
        match self {
            Self::Missing => None,
            Self::Whole(blob) => Some(blob.length),
            Self::Sliced(slices) => Some(slices.length),
        }
    }

    pub(super) fn slices(&self) -> Option<&Slices> {
        if let Self::Sliced(slices) = self { Some(slices) } else { None }
    }

    pub(super) fn blob(&self) -> Option<&Arc<Blob>> {
        if let Self::Whole(blob) = self { Some(blob) } else { None }
    }
}

/// A large body. Each of its slices is an entry of its own, which is fetched, stored and evicted separately.
pub(super) struct Slices {
    /// A random number in the keys of the slices, so that two versions of a file never share one.
    pub(super) id: u64,
    pub(super) length: u64,
    pub(super) slice_bytes: u64,
    /// A member that has this version. Others may have another `ETag` for the same file.
    member: Mutex<Option<MemberId>>,
    /// How long that member last took to respond.
    pub(super) response_ms: AtomicU64,
    /// How far the foremost client of the request below has read.
    pub(super) read_offset: AtomicU64,
    /// The progress of the request that is fetching all missing slices.
    bulk: Mutex<Weak<watch::Sender<Progress>>>,
}

impl Slices {
    pub(super) fn new(id: u64, length: u64, slice_bytes: u64) -> Self {
        Self {
            id,
            length,
            slice_bytes,
            member: Mutex::default(),
            response_ms: 0.into(),
            read_offset: 0.into(),
            bulk: Mutex::default(),
        }
    }

    pub(super) fn bulk(&self) -> MutexGuard<'_, Weak<watch::Sender<Progress>>> {
        self.bulk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn member(&self) -> MutexGuard<'_, Option<MemberId>> {
        self.member.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A complete body or slice.
#[derive(Default)]
pub(super) struct Blob {
    pub(super) length: u64,
    copies: RwLock<Copies>,
    pub(super) memory_use: Use,
    pub(super) disk_use: Use,
    /// How many bytes the node had read from disk when it last read this one. It is 0 if it never has.
    pub(super) last_read: AtomicU64,
}

#[derive(Default)]
pub(super) struct Copies {
    pub(super) memory: Option<Bytes>,
    pub(super) disk: Option<Extent>,
}

impl Blob {
    pub(super) fn new(length: u64, copies: Copies) -> Arc<Self> {
        Arc::new(Self { length, copies: RwLock::new(copies), ..Self::default() })
    }

    pub(super) fn copies(&self) -> RwLockReadGuard<'_, Copies> {
        self.copies.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn copies_mut(&self) -> RwLockWriteGuard<'_, Copies> {
        self.copies.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the copy in memory, if there is also one on disk.
    pub(super) fn demote(&self) -> Option<Bytes> {
        let Copies { memory, disk } = &mut *self.copies_mut();
        memory.take_if(|_| disk.is_some())
    }
}

/// Whether something has been used since eviction last considered it.
#[derive(Default)]
pub(super) struct Use(AtomicBool);

impl Use {
    pub(super) fn note(&self) {
        // Popular responses are only read, so that workers do not contend for the flag.
        if !self.0.load(Relaxed) {
            self.0.store(true, Relaxed);
        }
    }

    pub(super) fn take(&self) -> bool {
        self.0.swap(false, Relaxed)
    }
}

/// A body with its memory, which stays charged until the last client has received it.
pub(super) struct Buffer {
    pub(super) bytes: Vec<u8>,
    charge: Charge,
}

impl Buffer {
    /// Returns `None` if memory is short.
    pub(super) fn new(
        store: &CacheStore,
        partition: &Arc<Partition>,
        capacity: usize,
    ) -> Option<Self> {
        let mut buffer = Self { bytes: Vec::new(), charge: Charge::empty(partition) };
        buffer.grow(store, capacity).then_some(buffer)
    }

    /// Returns false if `data` does not fit.
    pub(super) fn append(&mut self, store: &CacheStore, data: &[u8], max_bytes: usize) -> bool {
        let (capacity, needed) = (self.charge.bytes(), self.bytes.len() + data.len());
        let fits = needed <= capacity
            || (needed <= max_bytes && self.grow(store, (capacity * 2).clamp(needed, max_bytes)));
        if fits {
            self.bytes.extend_from_slice(data);
        }
        fits
    }

    pub(super) fn freeze(mut self) -> Bytes {
        if self.bytes.capacity() > self.bytes.len() {
            // `shrink_to_fit` may keep the larger allocation, which would no longer be charged.
            self.bytes = self.bytes.as_slice().to_vec();
        }
        self.charge.shrink(self.charge.bytes() - self.bytes.len());
        Bytes::from_owner(self)
    }

    fn grow(&mut self, store: &CacheStore, capacity: usize) -> bool {
        let more_bytes = capacity - self.charge.bytes();
        store.reserve(&mut self.charge, more_bytes)
            && self.bytes.try_reserve_exact(capacity - self.bytes.len()).is_ok()
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
