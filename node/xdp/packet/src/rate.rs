//! Token buckets for per-source rate limits, and per-CPU budgets for each second.
//!
//! Invariant: no timestamp or rate causes an overflow. A clock that lags behind another CPU's adds no tokens.

#[cfg(test)]
mod tests;

use crate::layout::{Drop, Rate, Service};

/// The cost of one packet or one flow in the units of [`Rate`].
const WHOLE: u64 = 1_000_000;

/// Full buckets, for a source that has not been seen before.
#[inline(always)]
pub fn fresh(service: &Service, now_ns: u64) -> Rate {
    Rate { at_ns: now_ns, packets: most(service.packet_burst), flows: most(service.flow_burst) }
}

/// Takes a packet token, and also a flow token for a new flow. Returns the drop reason if a bucket is empty.
#[inline(always)]
pub fn take(rate: &mut Rate, service: &Service, now_ns: u64, is_new_flow: bool) -> Option<Drop> {
    let passed_us = now_ns.saturating_sub(rate.at_ns) / 1_000;
    // Fractions of a microsecond carry over to the next call.
    rate.at_ns = rate.at_ns.wrapping_add(passed_us * 1_000);
    rate.packets = filled(rate.packets, passed_us, service.packet_rate, service.packet_burst);
    rate.flows = filled(rate.flows, passed_us, service.flow_rate, service.flow_burst);
    if service.packet_rate != 0 {
        match rate.packets.checked_sub(WHOLE) {
            Some(left) => rate.packets = left,
            None => return Some(Drop::PacketRate),
        }
    }
    if is_new_flow && service.flow_rate != 0 {
        match rate.flows.checked_sub(WHOLE) {
            Some(left) => rate.flows = left,
            None => return Some(Drop::FlowRate),
        }
    }
    None
}

/// The capacity of a bucket. It is at least one token, so that a source can send even with a burst size of 0.
#[inline(always)]
fn most(burst: u32) -> u64 {
    u64::from(burst.max(1)) * WHOLE
}

/// The tokens in a bucket after a refill. A rate of 1 per second adds one millionth of a token each microsecond.
#[inline(always)]
fn filled(left: u64, passed_us: u64, per_s: u32, burst: u32) -> u64 {
    // The product needs up to 96 bits, and eBPF has no such multiplication. `high` is in units of 2^32 µs. If it is
    // nonzero, the bucket is full unless the burst is very large and the rate small.
    let high = (passed_us >> 32) * u64::from(per_s);
    let low = (passed_us & 0xffff_ffff) * u64::from(per_s);
    let earned = if high >> 31 == 0 { low.saturating_add(high << 32) } else { u64::MAX };
    left.saturating_add(earned).min(most(burst))
}

/// A per-CPU rate limit with a fixed window of one second.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Budget {
    /// Start of the current window, in nanoseconds since boot.
    pub since_ns: u64,
    /// Number of operations in the current window.
    pub spent: u64,
}

impl Budget {
    /// Counts one operation, or returns false if this window already had `per_s` of them.
    #[inline(always)]
    pub fn spend(&mut self, now_ns: u64, per_s: u32) -> bool {
        if now_ns.saturating_sub(self.since_ns) >= 1_000_000_000 {
            *self = Self { since_ns: now_ns, spent: 0 };
        }
        let has_room = self.spent < u64::from(per_s);
        self.spent += u64::from(has_room);
        has_room
    }
}
