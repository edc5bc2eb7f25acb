//! Delta and run-length encoding for columns. A small change between steps takes one byte, and a run of equal values
//! takes one token.
//!
//! ```text
//! number   7 bits per byte, least significant first; the high bit is set if another byte follows (LEB128)
//! column   tokens:  n × 2      the next n steps repeat the previous value
//!                   z × 2 + 1  the next step differs by z, in zigzag encoding: 0, -1, 1, -2, 2 …
//! ```
//! The value before the first step is 0.

/// The largest value that can be encoded. Larger values are clamped to it.
pub(crate) const VALUE_MAX: u64 = (1 << 60) - 1;

pub(crate) fn put_number(mut number: u64, into: &mut Vec<u8>) {
    while number >= 0x80 {
        into.push((number & 0x7f) as u8 | 0x80);
        number >>= 7;
    }
    into.push(number as u8);
}

/// Decodes a number from the start of `from`, and advances past it.
pub(crate) fn take_number(from: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let (byte, rest) = from.split_first()?;
        *from = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

pub(crate) fn put_column(values: &[u64], into: &mut Vec<u8>) {
    let (mut before, mut unchanged_count) = (0, 0);
    for value in values.iter().map(|value| (*value).min(VALUE_MAX)) {
        if value == before {
            unchanged_count += 1;
            continue;
        }
        put_unchanged(unchanged_count, into);
        unchanged_count = 0;
        let change = value.wrapping_sub(before) as i64;
        let folded = ((change << 1) ^ (change >> 63)) as u64;
        put_number((folded << 1) | 1, into);
        before = value;
    }
    put_unchanged(unchanged_count, into);
}

fn put_unchanged(count: u64, into: &mut Vec<u8>) {
    if count > 0 {
        put_number(count << 1, into);
    }
}

/// Decodes a column of `count` steps from the start of `from`, and advances past it.
pub(crate) fn take_column(from: &mut &[u8], count: usize) -> Option<Vec<u64>> {
    let mut values = Vec::with_capacity(count);
    let mut value = 0_u64;
    while values.len() < count {
        let token = take_number(from)?;
        if token & 1 == 1 {
            let folded = token >> 1;
            value = value.wrapping_add_signed((folded >> 1) as i64 ^ -((folded & 1) as i64));
            values.push(value);
            continue;
        }
        let unchanged_count = usize::try_from(token >> 1).ok()?;
        if unchanged_count == 0 || unchanged_count > count - values.len() {
            return None;
        }
        values.resize(values.len() + unchanged_count, value);
    }
    Some(values)
}

/// Returns the first `N` bytes of `from`, and advances past them.
pub(crate) fn take_bytes<const N: usize>(from: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = from.split_first_chunk()?;
    *from = rest;
    Some(*first)
}

#[cfg(test)]
mod tests;
