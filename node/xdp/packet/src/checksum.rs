//! The Internet checksum (RFC 1071), and its incremental update (RFC 1624).
//!
//! Invariant: inputs, sums and checksums all stay in network byte order, so no byte swapping is needed.

#[cfg(test)]
mod tests;

use crate::layout::Address;

/// A ones' complement sum of 16-bit words whose carries are not folded in yet.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sum(u64);

impl Sum {
    /// Adds a 16-bit word.
    #[inline(always)]
    #[must_use]
    pub const fn add_u16(self, word: u16) -> Self {
        Self(self.0.wrapping_add(word as u64))
    }

    /// Adds two 16-bit words.
    #[inline(always)]
    #[must_use]
    pub const fn add_u32(self, words: u32) -> Self {
        // The upper word is weighted by 65,536, which equals 1 once the carries are folded in.
        Self(self.0.wrapping_add(words as u64))
    }

    /// Adds another sum.
    #[inline(always)]
    #[must_use]
    pub const fn add_sum(self, other: Self) -> Self {
        Self(self.0.wrapping_add(other.0))
    }

    /// Adds an address. For IPv4 only the last 4 bytes count, because the IPv4-mapped prefix sums to 0xffff, which is
    /// zero in ones' complement.
    #[inline(always)]
    #[must_use]
    pub const fn add_address(self, address: &Address) -> Self {
        let [a, b, c, d] = address.0;
        self.add_u32(a).add_u32(b).add_u32(c).add_u32(d)
    }

    /// Adds bytes that start at an even offset, padding an odd last byte with 0. The compiler unrolls the loop, so use
    /// this only for headers.
    #[inline(always)]
    #[must_use]
    pub fn add_bytes<const N: usize>(self, bytes: &[u8; N]) -> Self {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let mut sum = self;
        for pair in pairs {
            sum = sum.add_u16(u16::from_ne_bytes(*pair));
        }
        match rest {
            [last] => sum.add_u16(u16::from_ne_bytes([*last, 0])),
            _ => sum,
        }
    }

    /// Adds the delta of replacing a 16-bit word.
    #[inline(always)]
    #[must_use]
    pub const fn replace_u16(self, old: u16, new: u16) -> Self {
        self.add_u16(!old).add_u16(new)
    }

    /// Adds the delta of replacing two 16-bit words.
    #[inline(always)]
    #[must_use]
    pub const fn replace_u32(self, old: u32, new: u32) -> Self {
        self.add_u32(!old).add_u32(new)
    }

    /// Adds the delta of replacing an address.
    #[inline(always)]
    #[must_use]
    pub const fn replace_address(self, old: &Address, new: &Address) -> Self {
        let ([a, b, c, d], [e, f, g, h]) = (old.0, new.0);
        self.replace_u32(a, e).replace_u32(b, f).replace_u32(c, g).replace_u32(d, h)
    }

    /// Byte-swaps the sum, for data that starts at an odd offset in the packet (RFC 1071 §2 B).
    #[inline(always)]
    #[must_use]
    pub const fn at_odd_offset(self) -> Self {
        Self(self.fold().swap_bytes() as u64)
    }

    /// Folds the sum to 16 bits.
    #[inline(always)]
    pub const fn fold(self) -> u16 {
        // The multiplication adds the 16-bit words of the sum, with their carries, into the top word. This is correct
        // for sums below 2^48, which covers 256 KiB of data.
        (self.0.wrapping_mul(0x0001_0001_0001_0001) >> 48) as u16
    }

    /// The checksum of IPv4 headers, TCP, ICMP and ICMPv6.
    #[inline(always)]
    pub const fn checksum(self) -> u16 {
        !self.fold()
    }

    /// The UDP checksum. A result of 0 is sent as 0xffff, because 0 means "no checksum" (RFC 768).
    #[inline(always)]
    pub const fn udp_checksum(self) -> u16 {
        match self.checksum() {
            0 => 0xffff,
            checksum => checksum,
        }
    }

    /// Whether the checksum is valid, given that this sum covers all the data including the checksum field.
    #[inline(always)]
    pub const fn is_intact(self) -> bool {
        self.fold() == 0xffff
    }
}

/// The sum of the pseudo-header of TCP, UDP and ICMPv6 (RFC 9293 §3.1, RFC 8200 §8.1). `length` is the length of the
/// upper-layer header and payload, in bytes.
#[inline(always)]
pub const fn pseudo_header(
    source: &Address,
    destination: &Address,
    protocol: u8,
    length: u32,
) -> Sum {
    let addresses = Sum(0).add_address(source).add_address(destination);
    addresses.add_u32((protocol as u32).to_be()).add_u32(length.to_be())
}

/// Incrementally updates an IPv4 header, TCP, ICMP or ICMPv6 checksum (RFC 1624, equation 3).
#[inline(always)]
pub const fn changed(checksum: u16, change: Sum) -> u16 {
    change.add_u16(!checksum).checksum()
}

/// Incrementally updates a UDP checksum. A checksum of 0 means "no checksum" and stays 0.
#[inline(always)]
pub const fn changed_udp(checksum: u16, change: Sum) -> u16 {
    match checksum {
        0 => 0,
        _ => change.add_u16(!checksum).udp_checksum(),
    }
}
