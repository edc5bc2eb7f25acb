//! The string code of HPACK and QPACK (RFC 7541 §5.2 and Appendix B), read byte by byte without keeping any.
//!
//! Invariant: what is not a string of that code, padding included, is an error here as it is for the
//! protocol's own reader.

/// How many bits the code of each byte has, and of the end of a string (EOS).
const CODE_BITS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28,
    28, 28, 28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5,
    5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6,
    6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22,
    23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22,
    21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20,
    22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19,
    21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22,
    22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
];
const MAX_BITS: usize = 30;
const EOS: u16 = 256;
/// Codes of so many bits are found in one step; what is printable is mostly among them.
const SHORT_BITS: u32 = 8;

/// The code of Appendix B is canonical: codes of the same length follow each other in the order of
/// their symbols, and longer ones follow shorter ones. So lengths are all there is to know.
struct Code {
    /// Symbol and length by the next [`SHORT_BITS`] bits; a length of 0 where the code is longer.
    short: [(u8, u8); 1 << SHORT_BITS],
    /// By length: the first code, how many there are, and where their symbols begin.
    first: [u32; MAX_BITS + 1],
    count: [u32; MAX_BITS + 1],
    offset: [u16; MAX_BITS + 1],
    symbols: [u16; 257],
}

static CODE: Code = code();

const fn code() -> Code {
    let mut it = Code {
        short: [(0, 0); 1 << SHORT_BITS],
        first: [0; MAX_BITS + 1],
        count: [0; MAX_BITS + 1],
        offset: [0; MAX_BITS + 1],
        symbols: [0; 257],
    };
    let (mut next_code, mut next_symbol, mut bits) = (0_u32, 0_usize, 1_usize);
    while bits <= MAX_BITS {
        next_code <<= 1;
        it.first[bits] = next_code;
        it.offset[bits] = next_symbol as u16;
        let mut symbol = 0;
        while symbol < CODE_BITS.len() {
            if CODE_BITS[symbol] as usize == bits {
                it.symbols[next_symbol] = symbol as u16;
                if bits <= SHORT_BITS as usize {
                    let free_bits = SHORT_BITS as usize - bits;
                    let mut entry = (next_code as usize) << free_bits;
                    let end = entry + (1 << free_bits);
                    while entry < end {
                        it.short[entry] = (symbol as u8, bits as u8);
                        entry += 1;
                    }
                }
                next_code += 1;
                next_symbol += 1;
                it.count[bits] += 1;
            }
            symbol += 1;
        }
        bits += 1;
    }
    it
}

/// What is no string of the code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Undecodable;

/// Calls `see` with each byte that `bytes` stand for.
#[inline]
pub(crate) fn decode(mut bytes: &[u8], mut see: impl FnMut(u8)) -> Result<(), Undecodable> {
    let (mut window, mut window_bits) = (0_u64, 0_u32);
    loop {
        if window_bits < 32 && !bytes.is_empty() {
            let count = bytes.len().min((63 - window_bits as usize) / 8);
            let word = bytes
                .first_chunk()
                .copied()
                .unwrap_or_else(|| std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0)));
            // Bits beyond `count` bytes are set again, to the same values, by the next refill.
            window |= u64::from_be_bytes(word) >> window_bits;
            window_bits += 8 * count as u32;
            bytes = &bytes[count..];
        }
        while window_bits >= SHORT_BITS
            && let (symbol, bits @ 1..) = CODE.short[(window >> (64 - SHORT_BITS)) as usize]
        {
            see(symbol);
            window <<= bits;
            window_bits -= u32::from(bits);
        }
        if window_bits < 32 && !bytes.is_empty() {
            continue;
        }
        let (symbol, bits) = CODE.short[(window >> (64 - SHORT_BITS)) as usize];
        let (symbol, bits) = match bits {
            0 => long(window, window_bits)?,
            bits => (u16::from(symbol), u32::from(bits)),
        };
        if bits > window_bits || symbol == EOS {
            return padding(window, window_bits);
        }
        see(symbol as u8);
        window <<= bits;
        window_bits -= bits;
    }
}

/// The symbol of a code that is longer than [`SHORT_BITS`], and its length.
#[cold]
fn long(window: u64, window_bits: u32) -> Result<(u16, u32), Undecodable> {
    for bits in SHORT_BITS + 1..=MAX_BITS as u32 {
        let place = (window >> (64 - bits)) as u32;
        let index = bits as usize;
        if place.wrapping_sub(CODE.first[index]) < CODE.count[index] {
            let symbol = CODE.offset[index] as usize + (place - CODE.first[index]) as usize;
            return Ok((CODE.symbols[symbol], bits));
        }
    }
    // Bits that are missing count as 0, so what is left may be padding still.
    if window_bits < 8 { Ok((EOS, window_bits)) } else { Err(Undecodable) }
}

/// RFC 7541 §5.2: fewer than 8 bits, all of them 1.
fn padding(window: u64, window_bits: u32) -> Result<(), Undecodable> {
    let is_padding = window_bits < 8 && window.leading_ones() >= window_bits;
    if is_padding { Ok(()) } else { Err(Undecodable) }
}

#[cfg(test)]
pub(crate) mod tests;
