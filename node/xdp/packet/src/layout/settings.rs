//! Node-wide settings, and hashed bitmaps of the addresses that the XDP program handles.
//!
//! Invariant: the bitmaps have no false negatives. A false positive costs only a map lookup.

use super::Address;

/// Number of 64-bit words in an address bitmap.
const WORD_COUNT: usize = 512;

/// The only element of `SETTINGS`: the node-wide settings.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The secret key for SYN cookies, which is the same on every node.
    pub cookie_key: [u64; 2],
    /// Per-CPU limit on the ICMP errors and fragments that are processed each second. It also limits the ICMP errors
    /// that are sent.
    pub budget_per_s: u32,
    /// Index into `SERVICES` of the virtual server whose packets are captured, or 0 for none.
    pub sampled_service: u32,
    /// Sampling rate: one in this many packets is captured.
    pub sampled_of: u32,
    /// Number of bytes captured from each packet.
    pub sampled_bytes: u32,
    /// Incremented when `LISTENERS` or `RANGES` changes, which invalidates the per-CPU lookup caches. Never 0.
    pub listeners_epoch: u32,
    /// Unix time minus the time since boot, in seconds. Nodes need a common clock to validate each other's cookies.
    pub clock_offset_s: u32,
    /// Hashed bitmap of the virtual IP addresses. A packet that matches neither this bitmap nor `answering` is passed
    /// to the network stack immediately.
    pub served: [u64; WORD_COUNT],
    /// Hashed bitmap of the addresses of NAT members and of the SNAT addresses.
    pub answering: [u64; WORD_COUNT],
}

impl Default for Settings {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl Settings {
    /// Settings that match no address.
    pub const EMPTY: Self = Self {
        cookie_key: [0; 2],
        budget_per_s: 0,
        sampled_service: 0,
        sampled_of: 0,
        sampled_bytes: 0,
        listeners_epoch: 1,
        clock_offset_s: 0,
        served: [0; WORD_COUNT],
        answering: [0; WORD_COUNT],
    };

    /// The word and bit index of an address in [`Settings::served`] and [`Settings::answering`].
    #[inline(always)]
    const fn place_of(address: &Address) -> (usize, u32) {
        let hash = address.multiplied();
        ((hash >> (32 - WORD_COUNT.ilog2())) as usize, (hash >> (26 - WORD_COUNT.ilog2())) % 64)
    }

    /// Adds a virtual IP address.
    pub const fn serve(&mut self, address: &Address) {
        let (word, bit) = Self::place_of(address);
        self.served[word] |= 1 << bit;
    }

    /// Adds the address of a NAT member, or an SNAT address.
    pub const fn answer(&mut self, address: &Address) {
        let (word, bit) = Self::place_of(address);
        self.answering[word] |= 1 << bit;
    }

    /// Whether `address` may be a virtual IP address.
    #[inline(always)]
    pub const fn may_serve(&self, address: &Address) -> bool {
        let (word, bit) = Self::place_of(address);
        self.served[word] >> bit & 1 != 0
    }

    /// Whether `address` may be the address of a NAT member, or an SNAT address.
    #[inline(always)]
    pub const fn may_answer(&self, address: &Address) -> bool {
        let (word, bit) = Self::place_of(address);
        self.answering[word] >> bit & 1 != 0
    }
}
