//! Builds the IP headers of packets that the node originates: tunnel packets and replies.
//!
//! Invariant: the caller supplies the full length of the payload.

use crate::bytes::{set_half, set_word, word};
use crate::checksum::Sum;
use crate::frame::Frame;
use crate::layout::Address;
use crate::packet::{IPV4_BYTES, IPV6_BYTES};
use crate::translate::set_addresses;

/// The initial TTL or hop limit.
const HOPS: u8 = 64;
/// The IPv4 Don't Fragment (DF) flag: routers send an ICMP error instead of fragmenting the packet.
const DONT_FRAGMENT: u16 = 0x4000_u16.to_be();

/// The fields of an IP header.
pub(crate) struct Header<'a> {
    pub(crate) source: &'a Address,
    pub(crate) destination: &'a Address,
    pub(crate) protocol: u8,
    /// The TOS or Traffic Class byte: DSCP and ECN.
    pub(crate) class: u8,
    /// A flow hash, whose upper 20 bits become the IPv6 flow label.
    pub(crate) flow: u32,
    /// Payload length, in bytes.
    pub(crate) content: usize,
}

/// Length of the IP header for this destination's address family, in bytes.
#[inline(always)]
pub(crate) const fn header_bytes(destination: &Address) -> usize {
    if destination.is_ipv4() { IPV4_BYTES } else { IPV6_BYTES }
}

impl Header<'_> {
    /// Writes the header at offset `at`, and returns the offset of the payload.
    #[inline(always)]
    pub(crate) fn write(&self, frame: &mut impl Frame, at: usize) -> Option<usize> {
        if self.destination.is_ipv4() {
            self.write_ipv4(frame.bytes_mut::<IPV4_BYTES>(at)?);
            return Some(at + IPV4_BYTES);
        }
        let header = frame.bytes_mut::<IPV6_BYTES>(at)?;
        let first = 6 << 28 | u32::from(self.class) << 20 | self.flow >> 12;
        set_word::<0, _>(header, first.to_be());
        set_half::<4, _>(header, (self.content as u16).to_be());
        [header[6], header[7]] = [self.protocol, HOPS];
        set_addresses(header, self.source, self.destination);
        Some(at + IPV6_BYTES)
    }

    #[inline(always)]
    fn write_ipv4(&self, header: &mut [u8; IPV4_BYTES]) {
        set_word::<0, _>(header, u32::from_ne_bytes([0x45, self.class, 0, 0]));
        set_half::<2, _>(header, ((IPV4_BYTES + self.content) as u16).to_be());
        set_half::<4, _>(header, 0);
        set_half::<6, _>(header, DONT_FRAGMENT);
        set_word::<8, _>(header, u32::from_ne_bytes([HOPS, self.protocol, 0, 0]));
        set_word::<12, _>(header, self.source.0[3]);
        set_word::<16, _>(header, self.destination.0[3]);
        let sum = Sum::default()
            .add_u32(word::<0, _>(header))
            .add_u32(word::<4, _>(header))
            .add_u32(word::<8, _>(header))
            .add_u32(word::<12, _>(header))
            .add_u32(word::<16, _>(header));
        set_half::<10, _>(header, sum.checksum());
    }
}
