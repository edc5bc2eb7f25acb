//! TCP options: parses and builds those of SYNs and SYN-ACKs, and translates those of connections that began with a SYN
//! cookie.
//!
//! Invariant: no length in a packet is trusted. Parsing stops at an option that is truncated or has an invalid length,
//! and the options before it remain valid.

#[cfg(test)]
mod tests;

use core::hint::black_box;

use crate::checksum::Sum;
use crate::frame::Frame;

/// Maximum length of the TCP options, in bytes.
const MAX_BYTES: usize = 40;

/// Length of the options that [`write`] builds, in bytes.
pub const WRITTEN_BYTES: usize = 20;

/// The maximum window scale. Larger values are clamped to it (RFC 7323 §2.3).
const MAX_WINDOW_SCALE: u8 = 14;

/// Kinds of options (RFC 9293 §3.2, RFC 7323, RFC 2018).
mod kind {
    pub(super) const END: u8 = 0;
    pub(super) const PADDING: u8 = 1;
    pub(super) const MSS: u8 = 2;
    pub(super) const WINDOW_SCALE: u8 = 3;
    pub(super) const SACK_PERMITTED: u8 = 4;
    pub(super) const SACK: u8 = 5;
    pub(super) const TIMESTAMPS: u8 = 8;
}

/// The options of a SYN or SYN-ACK.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SynOptions {
    /// The sender's maximum segment size, in bytes.
    pub mss: Option<u16>,
    /// The sender's window scale, 14 at most.
    pub window_scale: Option<u8>,
    /// Whether the SACK-permitted option is present.
    pub has_sack: bool,
    /// The timestamps option.
    pub timestamps: Option<Timestamps>,
}

/// The TCP timestamps option. 0 is a valid timestamp.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timestamps {
    /// TSval: the sender's timestamp.
    pub value: u32,
    /// TSecr: the peer's timestamp that the sender echoes.
    pub echo: u32,
}

/// Offsets to add to the options of a connection that began with a SYN cookie. 0 leaves a value unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deltas {
    /// Added to TSval.
    pub value: u32,
    /// Added to TSecr, unless TSecr is 0, which means that no timestamp has been received yet.
    pub echo: u32,
    /// Added to both edges of each SACK block.
    pub sack: u32,
}

/// Parses `length` bytes of options at offset `at`: the options of a SYN or SYN-ACK, or the timestamps of any segment.
#[inline(always)]
pub fn read(frame: &impl Frame, at: usize, length: usize) -> SynOptions {
    let (mut seen, mut mss, mut window_scale, mut timestamps) = (0, 0, 0, Timestamps::default());
    let mut place = 0;
    for _ in 0..MAX_BYTES {
        let Some((kind, size)) = option(frame, at + place, length.saturating_sub(place)) else {
            break;
        };
        let content = at + place + 2;
        // Derive the bit from packet data and hide it from the compiler. If the verifier knew which options were seen,
        // it would explore each combination separately.
        let bit = black_box(bit_of(kind));
        seen |= match (kind, size) {
            (kind::MSS, 4) => {
                mss = u16::from_be_bytes(content_of(frame, content));
                bit
            }
            (kind::WINDOW_SCALE, 3) => {
                [window_scale] = content_of(frame, content);
                bit
            }
            (kind::SACK_PERMITTED, 2) => bit,
            (kind::TIMESTAMPS, 10) => {
                let [a, b, c, d, e, f, g, h] = content_of(frame, content);
                timestamps.value = u32::from_be_bytes([a, b, c, d]);
                timestamps.echo = u32::from_be_bytes([e, f, g, h]);
                bit
            }
            _ => 0,
        };
        place = next(place, size);
    }
    let has = |kind| seen & bit_of(kind) != 0;
    SynOptions {
        mss: (has(kind::MSS) && mss != 0).then_some(mss),
        window_scale: has(kind::WINDOW_SCALE).then_some(window_scale.min(MAX_WINDOW_SCALE)),
        has_sack: has(kind::SACK_PERMITTED),
        timestamps: has(kind::TIMESTAMPS).then_some(timestamps),
    }
}

/// Builds the options of a SYN or SYN-ACK. Absent options are replaced with NOPs, so the length is constant.
#[inline(always)]
pub fn write(options: &SynOptions) -> [u8; WRITTEN_BYTES] {
    let mut bytes = [kind::PADDING; WRITTEN_BYTES];
    if let Some(mss) = options.mss {
        let [high, low] = mss.to_be_bytes();
        [bytes[0], bytes[1], bytes[2], bytes[3]] = [kind::MSS, 4, high, low];
    }
    if options.has_sack {
        [bytes[4], bytes[5]] = [kind::SACK_PERMITTED, 2];
    }
    if let Some(times) = options.timestamps {
        [bytes[6], bytes[7]] = [kind::TIMESTAMPS, 10];
        [bytes[8], bytes[9], bytes[10], bytes[11]] = times.value.to_be_bytes();
        [bytes[12], bytes[13], bytes[14], bytes[15]] = times.echo.to_be_bytes();
    }
    if let Some(scale) = options.window_scale {
        [bytes[17], bytes[18], bytes[19]] = [kind::WINDOW_SCALE, 3, scale];
    }
    bytes
}

/// Translates the timestamps and SACK blocks in `length` bytes of options at offset `at`. Returns the checksum delta.
#[inline(always)]
pub fn translate(frame: &mut impl Frame, at: usize, length: usize, by: &Deltas) -> Sum {
    // Locate the options first and modify them afterwards. The verifier simulates every iteration, so keep the loop
    // small.
    let nowhere = frame.barrier_var(0);
    let (mut times_at, mut blocks_at, mut blocks_bytes) = (nowhere, nowhere, nowhere);
    let mut place = 0;
    for _ in 0..MAX_BYTES {
        let Some((kind, size)) = option(frame, at + place, length.saturating_sub(place)) else {
            break;
        };
        let content = frame.barrier_var(place as u32 + 2);
        if kind == kind::TIMESTAMPS && size == 10 {
            times_at = content;
        } else if kind == kind::SACK {
            (blocks_at, blocks_bytes) = (content, frame.barrier_var(size as u32 - 2));
        }
        place = next(place, size);
    }
    let mut sum = Sum::default();
    if times_at != 0 {
        let change = translate_timestamps(frame, at + (times_at & 63) as usize, by);
        sum = sum.add_sum(in_place(change, times_at));
    }
    if blocks_at != 0 && by.sack != 0 {
        let blocks_at_frame = at + (blocks_at & 63) as usize;
        let change = translate_blocks(frame, blocks_at_frame, blocks_bytes as usize, by.sack);
        sum = sum.add_sum(in_place(change, blocks_at));
    }
    sum
}

/// Adjusts a checksum delta for its offset. Options need not be aligned, and at an odd offset the sum is byte-swapped.
#[inline(always)]
const fn in_place(change: Sum, at: u32) -> Sum {
    if at & 1 == 0 { change } else { change.at_odd_offset() }
}

/// Rescales a window for a receiver whose scale is `shift` bits less than the sender's. The result is rounded down and
/// saturates at 65,535. The window of a SYN or SYN-ACK is never scaled (RFC 7323 §2.2).
#[inline(always)]
pub const fn window(window: u16, shift: i8) -> u16 {
    let bits = (shift.unsigned_abs() & 15) as u32;
    if shift < 0 {
        return window >> bits;
    }
    let shifted = (window as u32) << bits;
    if shifted > 0xffff { 0xffff } else { shifted as u16 }
}

/// The kind and total length of the option at offset `at`, with `left` bytes of options remaining. Returns `None` at
/// the end of the list, or if the option is truncated.
#[inline(always)]
fn option(frame: &impl Frame, at: usize, left: usize) -> Option<(u8, usize)> {
    if left == 0 {
        return None;
    }
    // If only one byte is left in the frame, it can only be padding.
    let [kind, size] = *frame.bytes::<2>(at)?;
    match (kind, usize::from(size)) {
        (kind::END, _) => None,
        (kind::PADDING, _) => Some((kind, 1)),
        (_, size) => (size >= 2 && size <= left).then_some((kind, size)),
    }
}

/// The offset of the next option. After the mask, all offsets look the same to the verifier, so it checks the loop once
/// for each iteration instead of once for each offset. `black_box` stops the compiler from removing the mask.
#[inline(always)]
fn next(place: usize, size: usize) -> usize {
    black_box(place + size) & 63
}

/// The bit that [`read`] uses to record that it has seen an option of this kind.
#[inline(always)]
const fn bit_of(kind: u8) -> u32 {
    1 << (kind & 31)
}

/// The data of an option, or zeros if the frame ends before it.
#[inline(always)]
fn content_of<const N: usize>(frame: &impl Frame, at: usize) -> [u8; N] {
    frame.bytes::<N>(at).copied().unwrap_or([0; N])
}

/// Translates TSval and TSecr at offset `at`.
#[inline(always)]
fn translate_timestamps(frame: &mut impl Frame, at: usize, by: &Deltas) -> Sum {
    let Some(bytes) = frame.bytes_mut::<8>(at) else { return Sum::default() };
    let [a, b, c, d, e, f, g, h] = *bytes;
    let (value, value_change) = add([a, b, c, d], by.value);
    let (echo, echo_change) = match [e, f, g, h] {
        [0, 0, 0, 0] => ([0; 4], Sum::default()),
        echo => add(echo, by.echo),
    };
    [bytes[0], bytes[1], bytes[2], bytes[3]] = value;
    [bytes[4], bytes[5], bytes[6], bytes[7]] = echo;
    value_change.add_sum(echo_change)
}

/// Translates the edges of the SACK blocks in `length` bytes at offset `at`.
#[inline(always)]
fn translate_blocks(frame: &mut impl Frame, at: usize, length: usize, by: u32) -> Sum {
    let mut change = Sum::default();
    // At most 4 blocks with 2 edges each.
    for end in 0..8 {
        if 4 * end + 4 > length {
            break;
        }
        let Some(bytes) = frame.bytes_mut::<4>(at + 4 * end) else { break };
        let (moved, moved_change) = add(*bytes, by);
        *bytes = moved;
        change = change.add_sum(moved_change);
    }
    change
}

/// Adds `by` to a big-endian field, and returns the new bytes and the checksum delta.
#[inline(always)]
fn add(old: [u8; 4], by: u32) -> ([u8; 4], Sum) {
    let new = u32::from_be_bytes(old).wrapping_add(by).to_be_bytes();
    (new, Sum::default().replace_u32(u32::from_ne_bytes(old), u32::from_ne_bytes(new)))
}
