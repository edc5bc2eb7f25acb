//! An array of the kernel in this process's memory.
//!
//! Invariant: programs write it at any time, so it is reached by atomic or volatile accesses alone.
#![expect(unsafe_code, reason = "the kernel's memory is mapped")]

use std::io;
use std::os::fd::AsFd;
use std::ptr::{self, NonNull};
use std::sync::atomic::{AtomicU32, AtomicU64};

use aya::Pod;
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};

use crate::maps::raw::RawMap;

/// An array that was made with `BPF_F_MMAPABLE`.
#[derive(Debug)]
pub(crate) struct SharedArray<T> {
    start: NonNull<T>,
    count: u32,
    /// Parts of the program that are loaded later name the map by this descriptor.
    _map: RawMap<u32, T>,
}

// SAFETY: the memory belongs to no thread, and no plain reference to it is made.
unsafe impl<T: Pod> Send for SharedArray<T> {}
// SAFETY: the same.
unsafe impl<T: Pod> Sync for SharedArray<T> {}

impl<T: Pod> SharedArray<T> {
    pub(crate) fn new(map: RawMap<u32, T>) -> io::Result<Self> {
        // The kernel would leave gaps between the elements.
        const { assert!(size_of::<T>().is_multiple_of(8)) };
        let count = map.max_count();
        let (anywhere, bytes) = (ptr::null_mut(), count as usize * size_of::<T>());
        let rights = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: a new mapping changes no memory that is in use.
        let start = unsafe { mmap(anywhere, bytes, rights, MapFlags::SHARED, map.as_fd(), 0) };
        let start = NonNull::new(start?.cast()).ok_or(io::ErrorKind::OutOfMemory)?;
        Ok(Self { start, count, _map: map })
    }

    pub(crate) fn count(&self) -> u32 {
        self.count
    }

    /// A copy of an element. Each number in it is whole, whatever a program writes meanwhile.
    pub(crate) fn read(&self, at: u32) -> T {
        // SAFETY: the element is mapped, and any bytes are a value.
        unsafe { self.place(at).read_volatile() }
    }

    pub(crate) fn write(&self, at: u32, value: T) {
        // SAFETY: the element is mapped.
        unsafe { self.place(at).write_volatile(value) }
    }

    /// The 4 bytes at `OFFSET` of an element.
    pub(crate) fn field<const OFFSET: usize>(&self, at: u32) -> &AtomicU32 {
        const { assert!(OFFSET.is_multiple_of(4) && OFFSET + 4 <= size_of::<T>()) };
        // SAFETY: the bytes are within the element, aligned, and mapped as long as `self` lives.
        unsafe { AtomicU32::from_ptr(self.place(at).byte_add(OFFSET).cast().as_ptr()) }
    }

    fn place(&self, at: u32) -> NonNull<T> {
        assert!(at < self.count, "element {at} of {}", self.count);
        // SAFETY: it lies in the mapping.
        unsafe { self.start.add(at as usize) }
    }
}

impl SharedArray<u64> {
    pub(crate) fn word(&self, at: u32) -> &AtomicU64 {
        // SAFETY: the word is aligned, and mapped as long as `self` lives. Programs change it atomically too.
        unsafe { AtomicU64::from_ptr(self.place(at).as_ptr()) }
    }
}

impl<T> Drop for SharedArray<T> {
    fn drop(&mut self) {
        let bytes = self.count as usize * size_of::<T>();
        // SAFETY: this is the mapping of `new`, and nothing borrows from it any more.
        if let Err(error) = unsafe { munmap(self.start.as_ptr().cast(), bytes) } {
            tracing::warn!(%error, "cannot unmap a flow table");
        }
    }
}
