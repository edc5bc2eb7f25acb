//! Finds the delimiters of a head, 16 bytes at a time.

use wide::u8x16;

/// The bytes that are compared at once.
pub(super) const BLOCK_BYTES: usize = 16;

/// The line feeds in the block that starts at `at`, as one bit per byte.
#[inline(always)]
pub(super) fn line_feeds(bytes: &[u8], at: usize) -> u32 {
    matches(bytes, at, |block| block.simd_eq(u8x16::splat(b'\n')))
}

/// The offset of the first control character (RFC 5234 `CTL`) from `at` on, or the length if there is none.
#[inline(always)]
pub(super) fn control(bytes: &[u8], at: usize) -> usize {
    first(bytes, at, |block| in_range(block, 0, 0x1f) | block.simd_eq(u8x16::splat(0x7f)))
}

/// The offset of the first byte from `at` on that is not a letter, a digit or `-`, or the length if there is none.
#[inline(always)]
pub(super) fn word_end(bytes: &[u8], at: usize) -> usize {
    first(bytes, at, |block| {
        let is_letter = in_range(block | u8x16::splat(0x20), b'a', b'z');
        !(is_letter | in_range(block, b'0', b'9') | block.simd_eq(u8x16::splat(b'-')))
    })
}

#[inline(always)]
fn in_range(block: u8x16, low: u8, high: u8) -> u8x16 {
    let offset = block - u8x16::splat(low);
    offset.min(u8x16::splat(high - low)).simd_eq(offset)
}

#[inline(always)]
fn first(bytes: &[u8], mut at: usize, test: impl Fn(u8x16) -> u8x16) -> usize {
    let (blocks, rest) = bytes.get(at..).unwrap_or_default().as_chunks();
    for block in blocks {
        let found = test(u8x16::from_array(*block)).to_bitmask();
        if found != 0 {
            return at + found.trailing_zeros() as usize;
        }
        at += BLOCK_BYTES;
    }
    let found = if rest.is_empty() { 0 } else { matches(bytes, at, test) };
    bytes.len().min(at + found.trailing_zeros() as usize)
}

/// One bit for each byte of the block at `at` that passes `test`. `at` must be within `bytes`.
#[inline(always)]
fn matches(bytes: &[u8], at: usize, test: impl Fn(u8x16) -> u8x16) -> u32 {
    let rest = &bytes[at..];
    let bits = |block: &[u8; BLOCK_BYTES]| test(u8x16::from_array(*block)).to_bitmask();
    if let Some(block) = rest.first_chunk() {
        return bits(block);
    }
    // The last block overlaps the one before it.
    let block = bytes.last_chunk().copied().unwrap_or_else(|| padded(bytes));
    bits(&block) >> (BLOCK_BYTES - rest.len())
}

/// A block that ends with `bytes`.
#[cold]
fn padded(bytes: &[u8]) -> [u8; BLOCK_BYTES] {
    let mut block = [0; BLOCK_BYTES];
    block[BLOCK_BYTES - bytes.len()..].copy_from_slice(bytes);
    block
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_classified_at_every_offset() {
        for length in [1, 15, 16, 17, 40] {
            for (position, byte) in (0..length).flat_map(|at| (0..=255).map(move |it| (at, it))) {
                let mut bytes = vec![b'a'; length];
                bytes[position] = byte;
                for at in [0, position, position + 1] {
                    let expected =
                        |is_found| if is_found && at <= position { position } else { length };
                    assert_eq!(control(&bytes, at), expected(byte.is_ascii_control()));
                    let is_word = byte.is_ascii_alphanumeric() || byte == b'-';
                    assert_eq!(word_end(&bytes, at), expected(!is_word));
                }
                let bit = u32::from(byte == b'\n') << (position % BLOCK_BYTES);
                assert_eq!(line_feeds(&bytes, position - position % BLOCK_BYTES), bit);
            }
        }
    }
}
