//! The destination and source MAC address as one value, as they appear at the start of a frame.
//!
//! Invariant: `link` holds 12 bytes in wire order, regardless of the host's byte order.

use super::{Hop, KEPT_TAGS};

impl Hop {
    /// Packs a destination and a source MAC address into the first 12 bytes of a frame.
    pub const fn link(to: [u8; 6], from: [u8; 6]) -> [u32; 3] {
        [
            u32::from_ne_bytes([to[0], to[1], to[2], to[3]]),
            u32::from_ne_bytes([to[4], to[5], from[0], from[1]]),
            u32::from_ne_bytes([from[2], from[3], from[4], from[5]]),
        ]
    }

    /// Swaps the source and destination MAC address, for a reply.
    #[inline(always)]
    pub const fn reverse_link(link: [u32; 3]) -> [u32; 3] {
        let (a, b, c) = (u32::from_le(link[0]), u32::from_le(link[1]), u32::from_le(link[2]));
        [(b >> 16 | c << 16).to_le(), (c >> 16 | a << 16).to_le(), (a >> 16 | b << 16).to_le()]
    }

    /// Whether the hop is resolved and adds no VLAN tag to an untagged frame.
    #[inline(always)]
    pub(crate) const fn is_plain(&self) -> bool {
        self.interface != 0 && (self.tags[0] == KEPT_TAGS || self.tags[0] | self.tags[1] == 0)
    }

    /// Returns 0 if and only if the hops are equal. This takes one comparison, whereas `==` takes several.
    #[inline(always)]
    pub const fn difference(&self, other: &Self) -> u32 {
        let ([a, b, c], [d, e, f]) = (self.link, other.link);
        let ([g, h], [i, j]) = (self.tags, other.tags);
        (self.interface ^ other.interface) | (a ^ d) | (b ^ e) | (c ^ f) | (g ^ i) | (h ^ j)
    }
}
