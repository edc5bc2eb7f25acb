//! SipHash-1-3 of a flow: a keyed hash for short inputs that needs only operations that eBPF has.
//!
//! Invariant: all nodes compute the same hash, regardless of their byte order.

use crate::layout::FlowKey;

/// Hashes the bytes of the addresses, the ports, `step` and `purpose`, in that order.
#[inline(always)]
pub(super) fn hash(key: &[u64; 2], flow: &FlowKey, step: u32, purpose: u8) -> u64 {
    let [a, b, c, d] = flow.source.0;
    let [e, f, g, h] = flow.destination.0;
    let ports = u32::from(u16::from_le(flow.source_port))
        | u32::from(u16::from_le(flow.destination_port)) << 16;
    let state = State::new(key);
    // Skip the constant IPv4-mapped prefix. The length in the last word distinguishes the address families.
    let (state, length) = if flow.destination.is_ipv4() {
        (state.with(joined(d, h)), 17)
    } else {
        let source = state.with(joined(a, b)).with(joined(c, d));
        (source.with(joined(e, f)).with(joined(g, h)), 41)
    };
    let last = u64::from(purpose) | length << 56;
    state.with(u64::from(ports) | u64::from(step) << 32).with(last).finish()
}

/// Combines two 32-bit words of an address into one message word.
#[inline(always)]
const fn joined(first: u32, second: u32) -> u64 {
    u32::from_le(first) as u64 | (u32::from_le(second) as u64) << 32
}

/// The internal state of SipHash (Aumasson and Bernstein, "SipHash: a fast short-input PRF").
#[derive(Clone, Copy)]
struct State([u64; 4]);

impl State {
    #[inline(always)]
    const fn new(key: &[u64; 2]) -> Self {
        let [first, second] = *key;
        Self([
            first ^ 0x736f_6d65_7073_6575,
            second ^ 0x646f_7261_6e64_6f6d,
            first ^ 0x6c79_6765_6e65_7261,
            second ^ 0x7465_6462_7974_6573,
        ])
    }

    #[inline(always)]
    const fn with(self, word: u64) -> Self {
        let [a, b, c, d] = self.0;
        let [a, b, c, d] = Self([a, b, c, d ^ word]).round().0;
        Self([a ^ word, b, c, d])
    }

    #[inline(always)]
    const fn finish(self) -> u64 {
        let [a, b, c, d] = self.0;
        let [a, b, c, d] = Self([a, b, c ^ 0xff, d]).round().round().round().0;
        a ^ b ^ c ^ d
    }

    #[inline(always)]
    const fn round(self) -> Self {
        let [a, b, c, d] = self.0;
        let (a, c) = (a.wrapping_add(b), c.wrapping_add(d));
        let (b, d) = (b.rotate_left(13) ^ a, d.rotate_left(16) ^ c);
        let (a, c) = (a.rotate_left(32).wrapping_add(d), c.wrapping_add(b));
        let (b, d) = (b.rotate_left(17) ^ c, d.rotate_left(21) ^ a);
        Self([a, b, c.rotate_left(32), d])
    }
}
