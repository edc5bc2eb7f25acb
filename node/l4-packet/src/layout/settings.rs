//! What holds for the whole node, and which addresses are worth a look at all.
//!
//! Invariant: an address that was entered is found; others may be, which costs a look-up and nothing else.

use super::Address;

/// 64-bit words of a set of addresses.
const WORD_COUNT: usize = 512;

/// The one element of `SETTINGS`: what holds for the whole node.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The key of cookies, the same on every node.
    pub cookie_key: [u64; 2],
    /// ICMP errors and fragments that are looked at each second, on each CPU; so many ICMP errors are sent, too.
    pub budget_per_s: u32,
    /// The virtual server whose packets are copied for people to look at, in `SERVICES`; 0: none.
    pub sampled_service: u32,
    /// Of how many such packets one is copied.
    pub sampled_of: u32,
    /// Bytes that are copied of each.
    pub sampled_bytes: u32,
    /// Rises after `LISTENERS` or `RANGES` have changed: CPUs remember what they found there. Never 0.
    pub listeners_epoch: u32,
    /// What the machine's seconds since its start lack of those since 1970: nodes check each other's cookies.
    pub clock_offset_s: u32,
    /// By hash, the addresses of virtual servers. Whatever is neither to one of them nor between members and clients is let
    /// through at once.
    pub served: [u64; WORD_COUNT],
    /// By hash, the addresses of members of NAT, and those that their clients are given.
    pub answering: [u64; WORD_COUNT],
}

impl Default for Settings {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl Settings {
    /// Nothing is served.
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

    /// The place of an address in [`Settings::served`] and [`Settings::answering`]: the word, and the number of its bit.
    #[inline(always)]
    const fn place_of(address: &Address) -> (usize, u32) {
        let hash = address.multiplied();
        ((hash >> (32 - WORD_COUNT.ilog2())) as usize, (hash >> (26 - WORD_COUNT.ilog2())) % 64)
    }

    /// Enters a virtual server's address.
    pub const fn serve(&mut self, address: &Address) {
        let (word, bit) = Self::place_of(address);
        self.served[word] |= 1 << bit;
    }

    /// Enters the address of a member of NAT, or one that clients are given.
    pub const fn answer(&mut self, address: &Address) {
        let (word, bit) = Self::place_of(address);
        self.answering[word] |= 1 << bit;
    }

    /// Whether it may be a virtual server's address.
    #[inline(always)]
    pub const fn may_serve(&self, address: &Address) -> bool {
        let (word, bit) = Self::place_of(address);
        self.served[word] >> bit & 1 != 0
    }

    /// Whether it may be the address of a member of NAT, or one that a client was given.
    #[inline(always)]
    pub const fn may_answer(&self, address: &Address) -> bool {
        let (word, bit) = Self::place_of(address);
        self.answering[word] >> bit & 1 != 0
    }
}
