//! IP addresses in network byte order.
//!
//! Invariant: IPv4 and IPv6 share one representation, so each map needs only one key type.

/// The third word of an IPv4-mapped IPv6 address, in network byte order.
const IPV4_PREFIX: u32 = u32::from_ne_bytes([0, 0, 0xff, 0xff]);

/// An IP address in network byte order. IPv4 is stored as the IPv4-mapped address `::ffff:a.b.c.d`.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address(pub [u32; 4]);

impl Address {
    /// Wraps an IPv4 address that is in network byte order.
    #[inline(always)]
    pub const fn ipv4(address: u32) -> Self {
        Self([0, 0, IPV4_PREFIX, address])
    }

    /// Whether it is an IPv4 address.
    #[inline(always)]
    pub const fn is_ipv4(&self) -> bool {
        self.0[0] | self.0[1] | (self.0[2] ^ IPV4_PREFIX) == 0
    }

    /// Tests for equality with one comparison, whereas `==` may compile to four.
    #[inline(always)]
    pub const fn is(&self, other: &Self) -> bool {
        self.difference(other) == 0
    }

    /// Tests for equality word by word. This compiles to less code when some of the words are constants.
    #[inline(always)]
    pub const fn equals(&self, other: &Self) -> bool {
        let ([a, b, c, d], [e, f, g, h]) = (&self.0, &other.0);
        *d == *h && *c == *g && *b == *f && *a == *e
    }

    /// Returns 0 if and only if the addresses are equal.
    #[inline(always)]
    pub(crate) const fn difference(&self, other: &Self) -> u32 {
        let ([a, b, c, d], [e, f, g, h]) = (self.0, other.0);
        (a ^ e) | (b ^ f) | (c ^ g) | (d ^ h)
    }

    /// Returns the 16 bytes of the address.
    pub const fn octets(&self) -> [u8; 16] {
        let mut octets = [0; 16];
        let mut at = 0;
        while at < 16 {
            octets[at] = self.0[at / 4].to_ne_bytes()[at % 4];
            at += 1;
        }
        octets
    }

    /// Creates an address from its 16 bytes.
    pub const fn from_octets(octets: [u8; 16]) -> Self {
        let mut words = [0; 4];
        let mut at = 0;
        while at < 4 {
            let first = 4 * at;
            words[at] = u32::from_ne_bytes([
                octets[first],
                octets[first + 1],
                octets[first + 2],
                octets[first + 3],
            ]);
            at += 1;
        }
        Self(words)
    }

    /// Masks the address to a prefix of `bits` bits: out of 32 for IPv4, and out of 128 for IPv6.
    #[inline(always)]
    pub const fn network(&self, bits: u8) -> Self {
        let [a, b, c, d] = self.0;
        if self.is_ipv4() {
            return Self([a, b, c, d & ((mask(bits as u32) >> 32) as u32).to_be()]);
        }
        let (first, second) = (mask(bits as u32), mask((bits as u32).saturating_sub(64)));
        Self([
            a & ((first >> 32) as u32).to_be(),
            b & (first as u32).to_be(),
            c & ((second >> 32) as u32).to_be(),
            d & (second as u32).to_be(),
        ])
    }

    /// A 32-bit hash of the address, with the high bits folded into the low ones.
    #[inline(always)]
    pub(crate) const fn folded(&self) -> u32 {
        let mixed = self.multiplied();
        mixed ^ (mixed >> 15)
    }

    /// A multiplicative hash of the address. Only its high bits are well distributed.
    #[inline(always)]
    pub(crate) const fn multiplied(&self) -> u32 {
        let [a, b, c, d] = self.0;
        (a ^ b.rotate_left(11) ^ c.rotate_left(19) ^ d).wrapping_mul(0x9e37_79b1)
    }
}

/// A mask of `bits` leading ones, 64 at most.
#[inline(always)]
const fn mask(bits: u32) -> u64 {
    if bits >= 64 { u64::MAX } else { !(u64::MAX >> bits) }
}

impl From<core::net::IpAddr> for Address {
    fn from(address: core::net::IpAddr) -> Self {
        match address {
            core::net::IpAddr::V4(address) => Self::ipv4(u32::from_ne_bytes(address.octets())),
            core::net::IpAddr::V6(address) => Self::from_octets(address.octets()),
        }
    }
}

impl From<Address> for core::net::IpAddr {
    fn from(address: Address) -> Self {
        if address.is_ipv4() {
            Self::V4(address.0[3].to_ne_bytes().into())
        } else {
            Self::V6(address.octets().into())
        }
    }
}
