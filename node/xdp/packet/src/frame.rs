//! Access to an Ethernet frame, shared by the XDP program and the model.
//!
//! Invariant: nothing outside the frame is ever read or written. An access that is out of bounds returns `None`.

/// An Ethernet frame that can be read, modified, and resized at both ends. Offsets are in bytes from its start.
///
/// The BPF verifier requires a bounds check for each access. Borrow a whole header with one call, and read its fields
/// with [`half`](crate::bytes::half) and [`word`](crate::bytes::word).
pub trait Frame {
    /// Index of the ingress interface.
    fn interface(&self) -> u32;

    /// Length of the frame, in bytes.
    fn length(&self) -> usize;

    /// Borrows `N` bytes at offset `at`, or returns `None` if the frame is too short. `at` must be below 65,536.
    fn bytes<const N: usize>(&self, at: usize) -> Option<&[u8; N]>;

    /// Like [`bytes`](Self::bytes), but borrows the bytes mutably.
    fn bytes_mut<const N: usize>(&mut self, at: usize) -> Option<&mut [u8; N]>;

    /// Returns `number` unchanged, but hides its value from the compiler and the verifier. The verifier can then prune
    /// states instead of exploring each possible value separately.
    fn barrier_var(&self, number: u32) -> u32 {
        number
    }

    /// Makes the verifier forget earlier bounds checks, so that it does not explore each checked length separately. The
    /// frame is unchanged.
    fn forget_bounds_checks(&mut self) {}

    /// Adds `by` uninitialized bytes at the start, or removes bytes if `by` is negative. Returns false and leaves the
    /// frame unchanged if there is not enough headroom.
    fn grow_head(&mut self, by: i32) -> bool;

    /// Adds `by` uninitialized bytes at the end, or removes bytes if `by` is negative. Returns false and leaves the
    /// frame unchanged if there is not enough tailroom.
    fn grow_tail(&mut self, by: i32) -> bool;

    /// The folded ones' complement sum of `length` bytes at offset `at`, without byte swapping. An odd last byte is
    /// padded with 0. Returns `None` if the frame is too short, or if this program cannot compute sums: the entry
    /// program leaves per-byte work to tail calls.
    fn sum(&self, at: usize, length: usize) -> Option<u16>;
}
