//! Rewrites the addresses and ports of a packet (NAT).
//!
//! Invariant: callers have checked the TTL. Checksums are updated incrementally, so a corrupt packet keeps an invalid
//! checksum.

use crate::bytes::{half, set_half, set_word};
use crate::checksum::{Sum, changed, changed_udp};
use crate::frame::Frame;
use crate::layout::{Address, FlowKey};
use crate::packet::{IPV4_BYTES, IPV6_BYTES, Packet, marks};

/// Rewrites the addresses and ports to those of `to`, which must be of the same address family, and decrements the TTL.
/// `change` is the delta of any other changes to data that the TCP or UDP checksum covers.
#[inline(always)]
pub(crate) fn translate(
    frame: &mut impl Frame,
    packet: &Packet,
    to: &FlowKey,
    change: Sum,
) -> Option<()> {
    let addresses = rewrite_addresses(frame, packet, &to.source, &to.destination)?;
    if packet.has(marks::LATER_FRAGMENT) {
        return Some(());
    }
    let ports = Sum::default()
        .replace_u16(packet.key.source_port, to.source_port)
        .replace_u16(packet.key.destination_port, to.destination_port);
    let change = change.add_sum(addresses).add_sum(ports);
    if packet.is_tcp() {
        let header = frame.bytes_mut::<18>(packet.transport_at)?;
        set_ports(header, to);
        let checksum = changed(half::<16, _>(header), change);
        set_half::<16, _>(header, checksum);
    } else {
        let header = frame.bytes_mut::<8>(packet.transport_at)?;
        set_ports(header, to);
        let checksum = changed_udp(half::<6, _>(header), change);
        set_half::<6, _>(header, checksum);
    }
    Some(())
}

/// Rewrites the addresses and decrements the TTL. Returns the delta for checksums that cover a pseudo-header.
#[inline(always)]
pub(crate) fn rewrite_addresses(
    frame: &mut impl Frame,
    packet: &Packet,
    source: &Address,
    destination: &Address,
) -> Option<Sum> {
    if packet.has(marks::IPV4) {
        let header = frame.bytes_mut::<IPV4_BYTES>(packet.network_at)?;
        let change = Sum::default()
            .replace_u32(packet.key.source.0[3], source.0[3])
            .replace_u32(packet.key.destination.0[3], destination.0[3]);
        decrement_ipv4_ttl(header, 1, change);
        set_word::<12, _>(header, source.0[3]);
        set_word::<16, _>(header, destination.0[3]);
        return Some(change);
    }
    let header = frame.bytes_mut::<IPV6_BYTES>(packet.network_at)?;
    header[7] = header[7].wrapping_sub(1);
    set_addresses(header, source, destination);
    let change = Sum::default().replace_address(&packet.key.source, source);
    Some(change.replace_address(&packet.key.destination, destination))
}

/// Decrements the TTL or hop limit by `hops`.
#[inline(always)]
pub(crate) fn decrement_ttl(frame: &mut impl Frame, packet: &Packet, hops: u8) -> Option<()> {
    if packet.has(marks::IPV4) {
        decrement_ipv4_ttl(frame.bytes_mut::<IPV4_BYTES>(packet.network_at)?, hops, Sum::default());
    } else {
        let header = frame.bytes_mut::<8>(packet.network_at)?;
        header[7] = header[7].wrapping_sub(hops);
    }
    Some(())
}

/// Decrements the TTL and updates the header checksum. `change` is the delta of any other changes to the header.
#[inline(always)]
fn decrement_ipv4_ttl(header: &mut [u8; IPV4_BYTES], hops: u8, change: Sum) {
    let old = half::<8, _>(header);
    header[8] = header[8].wrapping_sub(hops);
    let change = change.replace_u16(old, half::<8, _>(header));
    let checksum = changed(half::<10, _>(header), change);
    set_half::<10, _>(header, checksum);
}

/// Writes the addresses into an IPv6 header.
#[inline(always)]
pub(crate) fn set_addresses(
    header: &mut [u8; IPV6_BYTES],
    source: &Address,
    destination: &Address,
) {
    set_word::<8, _>(header, source.0[0]);
    set_word::<12, _>(header, source.0[1]);
    set_word::<16, _>(header, source.0[2]);
    set_word::<20, _>(header, source.0[3]);
    set_word::<24, _>(header, destination.0[0]);
    set_word::<28, _>(header, destination.0[1]);
    set_word::<32, _>(header, destination.0[2]);
    set_word::<36, _>(header, destination.0[3]);
}

#[inline(always)]
fn set_ports<const N: usize>(header: &mut [u8; N], to: &FlowKey) {
    set_half::<0, _>(header, to.source_port);
    set_half::<2, _>(header, to.destination_port);
}
