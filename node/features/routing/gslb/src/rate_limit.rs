//! Response rate limiting, so that queries with a forged source cannot turn the node against a victim.
//!
//! Invariant: the table has a fixed size. Networks that share a slot share a budget, and a secret key decides which do.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::select::mix;

const SLOT_COUNT: usize = 16_384;

/// What to do with a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Respond,
    /// Send an empty, truncated response, so that a real resolver retries over TCP.
    Truncate,
    Drop,
}

pub(crate) struct RateLimiter {
    key: u64,
    /// The second in the upper half, and its count in the lower.
    slots: Box<[AtomicU64]>,
}

impl RateLimiter {
    pub(crate) fn new(key: u64) -> Self {
        Self { key, slots: (0..SLOT_COUNT).map(|_| AtomicU64::new(0)).collect() }
    }

    pub(crate) fn check(&self, source: IpAddr, limit_per_s: u32, now_s: u32) -> Verdict {
        let network = match source {
            IpAddr::V4(address) => 1 << 63 | u64::from(address.to_bits() >> 8),
            IpAddr::V6(address) => (address.to_bits() >> 72) as u64,
        };
        let slot = &self.slots[mix(network ^ self.key) as usize % SLOT_COUNT];
        let before = slot.fetch_add(1, Relaxed);
        if (before >> 32) as u32 != now_s {
            slot.store(u64::from(now_s) << 32 | 1, Relaxed);
            return Verdict::Respond;
        }
        match before as u32 {
            count if count < limit_per_s => Verdict::Respond,
            count if count % 2 == 0 => Verdict::Truncate,
            _ => Verdict::Drop,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Drop, Respond, Truncate};
    use super::*;

    #[test]
    fn a_network_over_its_limit_is_slowed_for_the_rest_of_the_second() {
        let limiter = RateLimiter::new(7);
        let check = |source: &str, now_s| limiter.check(source.parse().unwrap(), 2, now_s);
        let sources = ["192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4", "192.0.3.1"];
        assert_eq!(sources.map(|it| check(it, 1)), [Respond, Respond, Truncate, Drop, Respond]);
        assert_eq!(check("192.0.2.1", 2), Respond);
        let sources =
            ["2001:db8:0:1::1", "2001:db8:0:2::1", "2001:db8:0:ff::1", "2001:db8:0:100::1"];
        assert_eq!(sources.map(|it| check(it, 1)), [Respond, Respond, Truncate, Respond]);
    }
}
