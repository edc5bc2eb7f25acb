//! Frames (RFC 9114 §7.1) and variable-length integers (RFC 9000 §16), read from input that arrives in any pieces.

use bytes::{Buf, Bytes};

use super::{Violation, code};

pub(crate) const DATA: u64 = 0x00;
pub(crate) const HEADERS: u64 = 0x01;
pub(crate) const CANCEL_PUSH: u64 = 0x03;
pub(crate) const SETTINGS: u64 = 0x04;
pub(crate) const PUSH_PROMISE: u64 = 0x05;
pub(crate) const GOAWAY: u64 = 0x07;
pub(crate) const MAX_PUSH_ID: u64 = 0x0d;
/// RFC 9218 §7.2: for a request, and for a push.
pub(crate) const PRIORITY_UPDATES: [u64; 2] = [0xf0700, 0xf0701];
/// Types of HTTP/2 that have no equivalent (RFC 9114 §7.2.8).
pub(crate) const OF_HTTP2: [u64; 4] = [0x02, 0x06, 0x08, 0x09];

/// The largest frame other than DATA and HEADERS, in bytes.
const OTHER_MAX_BYTES: u64 = 16 * 1024;

/// Appends `number`, which is below 2⁶², as a variable-length integer.
pub fn put_varint(output: &mut Vec<u8>, number: u64) {
    match number {
        0..0x40 => output.push(number as u8),
        0x40..0x4000 => output.extend((0x4000 | number as u16).to_be_bytes()),
        0x4000..0x4000_0000 => output.extend((0x8000_0000 | number as u32).to_be_bytes()),
        _ => output.extend((0xc0 << 56 | number).to_be_bytes()),
    }
}

/// Appends the type and length of a frame.
pub fn put_header(output: &mut Vec<u8>, kind: u64, length: usize) {
    put_varint(output, kind);
    put_varint(output, length as u64);
}

/// Reads a variable-length integer.
#[derive(Debug, Default)]
pub(super) struct VarintReader {
    number: u64,
    missing_bytes: u8,
}

impl VarintReader {
    /// Consumes `input` up to the end of the integer, and returns it if it is complete.
    pub(super) fn read(&mut self, input: &mut impl Buf) -> Option<u64> {
        loop {
            let byte = input.try_get_u8().ok()?;
            (self.number, self.missing_bytes) = match self.missing_bytes {
                0 => (u64::from(byte & 0x3f), (1 << (byte >> 6)) - 1),
                missing => (self.number << 8 | u64::from(byte), missing - 1),
            };
            if self.missing_bytes == 0 {
                return Some(self.number);
            }
        }
    }
}

/// What to do with the payload of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handling {
    /// Return it in the pieces in which it arrives.
    Stream,
    /// Return it once it is complete.
    Collect,
    /// Discard it, and return an empty payload at its end.
    Skip,
}

/// Rejects a control frame or an unknown frame that is too long to be sincere.
pub(super) fn check_length(length: u64) -> Result<(), Violation> {
    match length {
        0..=OTHER_MAX_BYTES => Ok(()),
        _ => Err(Violation::new(code::EXCESSIVE_LOAD, &"a control frame exceeds 16 KiB")),
    }
}

/// Splits a stream into frames.
#[derive(Debug, Default)]
pub(super) struct FrameReader {
    varint: VarintReader,
    kind: Option<u64>,
    /// Once the length is known: the handling, and the bytes of the payload that are missing.
    payload: Option<(Handling, u64)>,
    collected: Vec<u8>,
}

impl FrameReader {
    /// Returns the next type and payload, or none once `input` is used up. `decide` gets each frame's type and length.
    pub(super) fn next<E>(
        &mut self,
        input: &mut Bytes,
        decide: impl FnOnce(u64, u64) -> Result<Handling, E>,
    ) -> Result<Option<(u64, Bytes)>, E> {
        self.kind = self.kind.or_else(|| self.varint.read(input));
        let Some(kind) = self.kind else { return Ok(None) };
        let (handling, missing) = match self.payload {
            Some(payload) => payload,
            None => match self.varint.read(input) {
                Some(length) => (decide(kind, length)?, length),
                None => return Ok(None),
            },
        };
        let piece = input.split_to(missing.min(input.len() as u64) as usize);
        let missing = missing - piece.len() as u64;
        let is_complete = missing == 0;
        (self.kind, self.payload) =
            if is_complete { (None, None) } else { (Some(kind), Some((handling, missing))) };
        let payload = match handling {
            Handling::Stream => (is_complete || !piece.is_empty()).then_some(piece),
            Handling::Collect if is_complete && self.collected.is_empty() => Some(piece),
            Handling::Collect => {
                self.collected.extend_from_slice(&piece);
                is_complete.then(|| std::mem::take(&mut self.collected).into())
            }
            Handling::Skip => is_complete.then(Bytes::new),
        };
        Ok(payload.map(|payload| (kind, payload)))
    }

    /// Whether the stream may end here.
    pub(super) fn is_between_frames(&self) -> bool {
        self.kind.is_none() && self.varint.missing_bytes == 0
    }

    /// The bytes of an incomplete frame that it holds.
    pub(super) fn held_bytes(&self) -> usize {
        self.collected.len()
    }
}
