//! Free lists of heap values, so that a request on a warm worker allocates nothing.

use std::cell::RefCell;

use ballast_http::{Headers, RequestHead};

/// The most values that a list keeps.
const SPARE_MAX_COUNT: usize = 1_024;
/// The most heap memory that a kept value may hold, in bytes.
const SPARE_MAX_BYTES: usize = 8 * 1024;

/// A value whose memory can be reused.
pub(crate) trait Reusable: Default {
    /// Empties the value, and returns the heap memory that it still holds, in bytes.
    fn reset(&mut self) -> usize;
}

impl Reusable for Vec<u8> {
    fn reset(&mut self) -> usize {
        self.clear();
        self.capacity()
    }
}

impl Reusable for Headers {
    fn reset(&mut self) -> usize {
        self.clear();
        self.capacity_bytes()
    }
}

impl Reusable for RequestHead {
    fn reset(&mut self) -> usize {
        self.target.reset() + self.headers.reset()
    }
}

impl<T: Reusable> Reusable for Box<T> {
    fn reset(&mut self) -> usize {
        T::reset(self)
    }
}

/// A worker's free list.
#[derive(Debug, Default)]
pub(crate) struct Spares<T>(RefCell<Vec<T>>);

impl<T: Reusable> Spares<T> {
    /// Returns an empty value.
    #[inline]
    pub(crate) fn take(&self) -> T {
        self.0.borrow_mut().pop().unwrap_or_default()
    }

    /// Keeps `value` for reuse, unless it is large or the list is full.
    #[inline]
    pub(crate) fn give(&self, mut value: T) {
        if (1..=SPARE_MAX_BYTES).contains(&value.reset()) {
            let mut spares = self.0.borrow_mut();
            if spares.len() < SPARE_MAX_COUNT {
                spares.push(value);
            }
        }
    }
}
