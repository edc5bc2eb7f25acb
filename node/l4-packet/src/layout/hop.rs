//! Hardware addresses in one piece, as frames begin with them.
//!
//! Invariant: `link` is 12 bytes in the order of frames, whatever order the machine's numbers have.

use super::{Hop, KEPT_TAGS};

impl Hop {
    /// The first bytes of frames to one hardware address from another.
    pub const fn link(to: [u8; 6], from: [u8; 6]) -> [u32; 3] {
        [
            u32::from_ne_bytes([to[0], to[1], to[2], to[3]]),
            u32::from_ne_bytes([to[4], to[5], from[0], from[1]]),
            u32::from_ne_bytes([from[2], from[3], from[4], from[5]]),
        ]
    }

    /// The first bytes of the answer to a frame with these.
    #[inline(always)]
    pub const fn answer(link: [u32; 3]) -> [u32; 3] {
        let (a, b, c) = (u32::from_le(link[0]), u32::from_le(link[1]), u32::from_le(link[2]));
        [(b >> 16 | c << 16).to_le(), (c >> 16 | a << 16).to_le(), (a >> 16 | b << 16).to_le()]
    }

    /// Whether it is known, and a frame without tags has none on it either.
    #[inline(always)]
    pub(crate) const fn is_plain(&self) -> bool {
        self.interface != 0 && (self.tags[0] == KEPT_TAGS || self.tags[0] | self.tags[1] == 0)
    }

    /// 0 where both are the same: one comparison, where `==` makes several.
    #[inline(always)]
    pub const fn difference(&self, other: &Self) -> u32 {
        let ([a, b, c], [d, e, f]) = (self.link, other.link);
        let ([g, h], [i, j]) = (self.tags, other.tags);
        (self.interface ^ other.interface) | (a ^ d) | (b ^ e) | (c ^ f) | (g ^ i) | (h ^ j)
    }
}
