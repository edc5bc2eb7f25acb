//! Byte buffers of two fixed sizes, lent by their worker and given back when they are empty.
//!
//! Invariant: `start <= end <= capacity`; a buffer without storage holds nothing.

use std::cell::{Cell, RefCell};

use ballast_workers::splice::PipePool;

/// Size of a lent buffer, in bytes: the content of a TLS record, and a head before it.
pub(crate) const BUFFER_BYTES: usize = 20 * 1024;
/// Size of a buffer for responses, in bytes. With the fields that are added to a head, it fits the 64 KiB that rustls
/// accepts in one write.
pub(crate) const LARGE_BUFFER_BYTES: usize = 62 * 1024;
/// Idle buffers of each size that a worker keeps though none of them was needed lately.
const IDLE_MIN_COUNT: usize = 256;
const LARGE_IDLE_MIN_COUNT: usize = 4;

/// The idle buffers of one worker.
#[derive(Debug, Default)]
pub(crate) struct BufferPool {
    usual: FreeList,
    large: FreeList,
    /// For content that needs no buffer.
    pub(crate) pipes: PipePool,
}

/// The idle buffers of one size.
#[derive(Debug, Default)]
struct FreeList {
    idle: RefCell<Vec<Box<[u8]>>>,
    /// Fewest that were idle at once since the last [`BufferPool::trim`]: so many were not needed.
    spare_count: Cell<usize>,
}

impl BufferPool {
    /// Storage of [`BUFFER_BYTES`].
    #[inline]
    pub(crate) fn take(&self) -> Box<[u8]> {
        self.usual.take(BUFFER_BYTES)
    }

    /// Takes storage back.
    #[inline]
    pub(crate) fn give(&self, storage: Box<[u8]>) {
        let list = match storage.len() {
            BUFFER_BYTES => &self.usual,
            LARGE_BUFFER_BYTES => &self.large,
            _ => return,
        };
        list.idle.borrow_mut().push(storage);
    }

    /// Frees what was not needed since the last time; call it every second or so, for as long as it says that there may
    /// be more.
    pub(crate) fn trim(&self) -> bool {
        self.usual.trim(IDLE_MIN_COUNT) | self.large.trim(LARGE_IDLE_MIN_COUNT)
    }
}

impl FreeList {
    #[inline]
    fn take(&self, bytes: usize) -> Box<[u8]> {
        let mut idle = self.idle.borrow_mut();
        let storage = idle.pop();
        self.spare_count.set(self.spare_count.get().min(idle.len()));
        storage.unwrap_or_else(|| vec![0; bytes].into_boxed_slice())
    }

    fn trim(&self, min_count: usize) -> bool {
        let mut idle = self.idle.borrow_mut();
        let surplus = idle.len().saturating_sub(min_count).min(self.spare_count.get());
        let kept = idle.len() - surplus;
        idle.truncate(kept);
        self.spare_count.set(kept);
        kept > min_count
    }
}

/// Bytes that came and are not used yet.
#[derive(Debug, Default)]
pub(crate) struct Buffer {
    storage: Box<[u8]>,
    start: usize,
    end: usize,
    /// See [`Buffer::keep`].
    is_kept: bool,
}

impl Buffer {
    /// The bytes it holds.
    #[inline]
    pub(crate) fn data(&self) -> &[u8] {
        &self.storage[self.start..self.end]
    }

    /// The bytes it holds, for decoding in place.
    pub(crate) fn data_mut(&mut self) -> &mut [u8] {
        &mut self.storage[self.start..self.end]
    }

    /// How many bytes it holds.
    pub(crate) fn len(&self) -> usize {
        self.end - self.start
    }

    /// Whether it holds nothing.
    pub(crate) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// How many bytes fit behind those it holds.
    pub(crate) fn free(&self) -> usize {
        if self.is_spent() { self.storage.len() } else { self.storage.len() - self.end }
    }

    /// Whether nothing that was put in is wanted any more.
    fn is_spent(&self) -> bool {
        self.is_empty() && !self.is_kept
    }

    /// Makes its storage that large, if it is smaller.
    pub(crate) fn grow(&mut self, bytes: usize) {
        self.reserve_total(bytes);
    }

    /// Borrows storage from `pool` if it has none.
    #[inline]
    pub(crate) fn acquire(&mut self, pool: &BufferPool) {
        if self.storage.is_empty() {
            self.storage = pool.take();
        }
    }

    /// Borrows storage of [`LARGE_BUFFER_BYTES`] from `pool` if it has none.
    #[inline]
    pub(crate) fn acquire_large(&mut self, pool: &BufferPool) {
        if self.storage.is_empty() {
            self.storage = pool.large.take(LARGE_BUFFER_BYTES);
        }
    }

    /// Gives the storage back to `pool` if it holds nothing.
    #[inline]
    pub(crate) fn release(&mut self, pool: &BufferPool) {
        if self.is_empty() && !self.storage.is_empty() {
            pool.give(std::mem::take(&mut self.storage));
            self.clear();
        }
    }

    /// Forgets what it holds, and what it keeps.
    pub(crate) fn clear(&mut self) {
        (self.start, self.end) = (0, 0);
        self.is_kept = false;
    }

    /// Drops all but the first `count` bytes.
    pub(crate) fn truncate(&mut self, count: usize) {
        self.end = self.end.min(self.start.saturating_add(count));
    }

    /// Drops the first `count` bytes. They can be had back by [`Buffer::rewind`] until something
    /// else is put in, or for longer where the buffer [keeps](Buffer::keep) them.
    pub(crate) fn consume(&mut self, count: usize) {
        debug_assert!(count <= self.len());
        self.start += count;
    }

    /// Has bytes stay that are consumed, until [`Buffer::clear`]: what is put in comes behind them.
    pub(crate) fn keep(&mut self) {
        self.is_kept = true;
    }

    /// How many bytes were consumed since the buffer was filled.
    pub(crate) fn consumed(&self) -> usize {
        self.start
    }

    /// Takes back everything that was consumed since the buffer was filled.
    pub(crate) fn rewind(&mut self) {
        self.start = 0;
    }

    /// The space behind the bytes it holds, to be filled and then [`Buffer::filled`].
    #[inline]
    pub(crate) fn space(&mut self) -> &mut [u8] {
        if self.is_spent() {
            self.clear();
        }
        &mut self.storage[self.end..]
    }

    /// Notes that `count` bytes of [`Buffer::space`] were filled.
    pub(crate) fn filled(&mut self, count: usize) {
        debug_assert!(count <= self.free());
        self.end += count;
    }

    /// Makes room for at least one more byte behind those it holds, by moving them to the front or
    /// by growing up to `max_bytes`. False where it is as large as that and full.
    pub(crate) fn make_room(&mut self, max_bytes: usize) -> bool {
        if self.free() > 0 || self.is_spent() {
            return true;
        }
        if self.start > 0 {
            self.storage.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
            return true;
        }
        let wanted = (self.storage.len() * 2).clamp(BUFFER_BYTES, max_bytes.max(BUFFER_BYTES));
        self.reserve_total(wanted);
        self.free() > 0
    }

    /// Appends `bytes`, growing if it must: for heads, whose size is limited by who parsed them.
    // Inlined, so that a few bytes of known length are stored and not copied by a call.
    #[inline]
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        if self.is_spent() {
            self.clear();
        }
        let end = self.end + bytes.len();
        if end > self.storage.len() {
            self.grow_to(end);
        }
        self.storage[self.end..end].copy_from_slice(bytes);
        self.end = end;
    }

    /// Makes room up to `end`.
    #[cold]
    fn grow_to(&mut self, end: usize) {
        let wanted = if end <= BUFFER_BYTES { BUFFER_BYTES } else { end.next_power_of_two() };
        self.reserve_total(wanted);
    }

    /// Appends `number` in decimal.
    pub(crate) fn push_decimal(&mut self, number: u64) {
        self.push(itoa::Buffer::new().format(number).as_bytes());
    }

    fn reserve_total(&mut self, bytes: usize) {
        if bytes > self.storage.len() {
            let mut storage = std::mem::take(&mut self.storage).into_vec();
            storage.resize(bytes, 0);
            self.storage = storage.into_boxed_slice();
        }
    }
}

#[cfg(test)]
mod tests;
