//! A frame in user-space memory.
//!
//! Invariant: added bytes are filled with 0xff, so that tests detect bytes that were never written.

use std::vec::Vec;

use crate::checksum::Sum;
use crate::frame::Frame;

/// The headroom in bytes, as in the kernel (`XDP_PACKET_HEADROOM`).
const HEAD_MAX_BYTES: usize = 256;
/// The tailroom in bytes.
const TAIL_MAX_BYTES: usize = 192;

/// A frame in user-space memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wire {
    bytes: Vec<u8>,
    interface: u32,
    head_room: usize,
    tail_room: usize,
    pub(crate) has_sums: bool,
}

impl Wire {
    /// Creates a frame that was received on `interface`.
    pub fn new(bytes: Vec<u8>, interface: u32) -> Self {
        let (head_room, tail_room) = (HEAD_MAX_BYTES, TAIL_MAX_BYTES);
        Self { bytes, interface, head_room, tail_room, has_sums: true }
    }

    /// The bytes of the frame.
    pub fn content(&self) -> &[u8] {
        &self.bytes
    }
}

/// The headroom or tailroom that remains after growing by `by` bytes, or `None` if there is not enough.
fn left(room: usize, by: i32) -> Option<usize> {
    let left = room as i64 - i64::from(by);
    usize::try_from(left).ok()
}

impl Frame for Wire {
    fn interface(&self) -> u32 {
        self.interface
    }

    fn length(&self) -> usize {
        self.bytes.len()
    }

    fn bytes<const N: usize>(&self, at: usize) -> Option<&[u8; N]> {
        self.bytes.get(at..)?.first_chunk()
    }

    fn bytes_mut<const N: usize>(&mut self, at: usize) -> Option<&mut [u8; N]> {
        self.bytes.get_mut(at..)?.first_chunk_mut()
    }

    fn grow_head(&mut self, by: i32) -> bool {
        let Some(room) = left(self.head_room, by) else { return false };
        let gone = usize::try_from(-by).unwrap_or(0);
        if gone + 14 > self.bytes.len() {
            return false;
        }
        self.head_room = room;
        let added = usize::try_from(by).unwrap_or(0);
        self.bytes.splice(..gone, core::iter::repeat_n(0xff, added));
        true
    }

    fn grow_tail(&mut self, by: i32) -> bool {
        let Some(room) = left(self.tail_room, by) else { return false };
        let Some(length) = left(self.bytes.len(), -by).filter(|length| *length >= 14) else {
            return false;
        };
        self.tail_room = room;
        self.bytes.resize(length, 0xff);
        true
    }

    fn sum(&self, at: usize, length: usize) -> Option<u16> {
        let bytes = self.bytes.get(at..at + length).filter(|_| self.has_sums)?;
        let sum = bytes.chunks(2).fold(Sum::default(), |sum, pair| match pair {
            [first, second] => sum.add_bytes(&[*first, *second]),
            rest => sum.add_bytes(&[rest[0]]),
        });
        Some(sum.fold())
    }
}
