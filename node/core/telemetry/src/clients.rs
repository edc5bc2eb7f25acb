//! A sample of the addresses that clients have connected from.
//!
//! Invariant: a slot is written once between two readings, so busy workers mostly only read the shared cache lines.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

const SLOT_BITS: u32 = 8;
/// Marks an IPv4 address. It is in the multicast range, so no IPv6 client has it.
const IPV4: u64 = 0xffff_ffff << 32;

/// Up to 256 of the clients since the last reading.
#[derive(Debug)]
pub struct ClientSample(Box<[AtomicU64]>);

impl Default for ClientSample {
    fn default() -> Self {
        Self((0..1 << SLOT_BITS).map(|_| AtomicU64::new(0)).collect())
    }
}

impl ClientSample {
    /// Notes that a client has completed a handshake.
    #[inline]
    pub fn offer(&self, client: IpAddr) {
        let key = key(client);
        let slot = &self.0[(key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - SLOT_BITS)) as usize];
        if slot.load(Relaxed) == 0 {
            slot.store(key, Relaxed);
        }
    }

    /// Empties the sample. The addresses are those that [`Self::identify`] returns.
    pub fn take(&self) -> Vec<IpAddr> {
        self.0.iter().map(|it| it.swap(0, Relaxed)).filter(|it| *it != 0).map(address).collect()
    }

    /// The address that stands for a client: its IPv4 address, or its IPv6 /64.
    pub fn identify(client: IpAddr) -> IpAddr {
        address(key(client))
    }
}

fn key(client: IpAddr) -> u64 {
    match client.to_canonical() {
        IpAddr::V4(address) => IPV4 | u64::from(address.to_bits()),
        IpAddr::V6(address) => (address.to_bits() >> 64) as u64,
    }
}

fn address(key: u64) -> IpAddr {
    match key & IPV4 {
        IPV4 => Ipv4Addr::from_bits(key as u32).into(),
        _ => Ipv6Addr::from_bits(u128::from(key) << 64).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_is_taken_once() {
        let (sample, ip) = (ClientSample::default(), |text: &str| text.parse::<IpAddr>().unwrap());
        for client in ["192.0.2.1", "::ffff:192.0.2.1", "2001:db8::1", "2001:db8::2"] {
            sample.offer(ip(client));
        }
        let mut taken = sample.take();
        taken.sort_unstable();
        assert_eq!(taken, [ip("192.0.2.1"), ip("2001:db8::")]);
        assert!(sample.take().is_empty());
    }
}
