//! The Internet checksum (RFC 1071), whole or by what has changed (RFC 1624).
//!
//! Invariant: numbers are added as they stand in packets, and sums and checksums stand so too: nothing is swapped.

#[cfg(test)]
mod tests;

use crate::layout::Address;

/// A ones' complement sum of 16-bit words, with its carries still to be added.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sum(u64);

impl Sum {
    /// With one more word.
    #[inline(always)]
    #[must_use]
    pub const fn add_u16(self, word: u16) -> Self {
        Self(self.0.wrapping_add(word as u64))
    }

    /// With two more words.
    #[inline(always)]
    #[must_use]
    pub const fn add_u32(self, words: u32) -> Self {
        // A word in the upper half counts 65,536 times as much, which is once when carries are added.
        Self(self.0.wrapping_add(words as u64))
    }

    /// With all of another sum.
    #[inline(always)]
    #[must_use]
    pub const fn add_sum(self, other: Self) -> Self {
        Self(self.0.wrapping_add(other.0))
    }

    /// With the address as packets have it. Of IPv4 that is 4 bytes: what stands before them adds up to 0xffff, which
    /// is nothing in ones' complement.
    #[inline(always)]
    #[must_use]
    pub const fn add_address(self, address: &Address) -> Self {
        let [a, b, c, d] = address.0;
        self.add_u32(a).add_u32(b).add_u32(c).add_u32(d)
    }

    /// With these bytes, which begin at an even place; a last odd one is followed by 0. For headers: the compiler
    /// unrolls it.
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

    /// With a word that was exchanged for another.
    #[inline(always)]
    #[must_use]
    pub const fn replace_u16(self, old: u16, new: u16) -> Self {
        self.add_u16(!old).add_u16(new)
    }

    /// With two words that were exchanged.
    #[inline(always)]
    #[must_use]
    pub const fn replace_u32(self, old: u32, new: u32) -> Self {
        self.add_u32(!old).add_u32(new)
    }

    /// With an address that was exchanged.
    #[inline(always)]
    #[must_use]
    pub const fn replace_address(self, old: &Address, new: &Address) -> Self {
        let ([a, b, c, d], [e, f, g, h]) = (old.0, new.0);
        self.replace_u32(a, e).replace_u32(b, f).replace_u32(c, g).replace_u32(d, h)
    }

    /// The same for bytes that begin at an odd place of the packet (RFC 1071 §2 B): each stands in the other half of a
    /// word there.
    #[inline(always)]
    #[must_use]
    pub const fn at_odd_place(self) -> Self {
        Self(self.fold().swap_bytes() as u64)
    }

    /// The sum in 16 bits.
    #[inline(always)]
    pub const fn fold(self) -> u16 {
        // The product adds up the sum's words with their carries in its highest one. That holds below 2^48: for the words
        // of 256 KiB.
        (self.0.wrapping_mul(0x0001_0001_0001_0001) >> 48) as u16
    }

    /// The checksum of IPv4 headers, TCP, ICMP and ICMPv6.
    #[inline(always)]
    pub const fn checksum(self) -> u16 {
        !self.fold()
    }

    /// The checksum of UDP, where 0 would say that there is none (RFC 768).
    #[inline(always)]
    pub const fn udp_checksum(self) -> u16 {
        match self.checksum() {
            0 => 0xffff,
            checksum => checksum,
        }
    }

    /// Whether a packet is as it was sent, when this is the sum of all of it, checksum included.
    #[inline(always)]
    pub const fn is_intact(self) -> bool {
        self.fold() == 0xffff
    }
}

/// The sum of the pseudo-header that the checksums of TCP, UDP and ICMPv6 count (RFC 9293 §3.1, RFC 8200 §8.1):
/// `length` is that of their header and content, in bytes.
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

/// The checksum after a change (RFC 1624, equation 3): of IPv4 headers, TCP, ICMP and ICMPv6.
#[inline(always)]
pub const fn changed(checksum: u16, change: Sum) -> u16 {
    change.add_u16(!checksum).checksum()
}

/// The checksum of UDP after a change: 0 says that there is none, and stays.
#[inline(always)]
pub const fn changed_udp(checksum: u16, change: Sum) -> u16 {
    match checksum {
        0 => 0,
        _ => change.add_u16(!checksum).udp_checksum(),
    }
}
