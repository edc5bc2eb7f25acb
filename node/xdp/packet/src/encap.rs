//! Encapsulates packets for members in tunnel mode.
//!
//! Invariant: the inner packet is not modified.

use crate::bytes::set_half;
use crate::checksum::{Sum, pseudo_header};
use crate::frame::Frame;
use crate::header::{Header, header_bytes};
use crate::layout::{Drop, Hop, Member, mode};
use crate::next_hop;
use crate::packet::{IPV6_BYTES, Packet, UDP_BYTES, ether_type, marks, protocol};
use crate::verdict::{Fate, Verdict};

/// The first dynamic port (RFC 6335 §6). The GUE source port carries a flow hash, so that receive side scaling (RSS) on
/// the member spreads flows across its cores.
const DYNAMIC_PORTS: u16 = 0xc000;

/// The encapsulation parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Encapsulation {
    /// One of [`mode`].
    pub(crate) mode: u8,
    /// The member's UDP port, in network byte order.
    pub(crate) port: u16,
}

/// Length of the outer headers, from the outer IP header to the inner packet, in bytes.
#[inline(always)]
pub(crate) const fn outer_bytes(member: &Member, mode: u8) -> usize {
    header_bytes(&member.address) + if mode == mode::GUE_TUNNEL { UDP_BYTES } else { 0 }
}

/// Encapsulates the packet for its member.
#[inline(always)]
pub(crate) fn encapsulate(
    frame: &mut impl Frame,
    packet: &Packet,
    member: &Member,
    hop: &Hop,
    encapsulation: Encapsulation,
) -> Result<(), Verdict> {
    let is_ipv4 = member.address.is_ipv4();
    let inner = if encapsulation.mode == mode::GUE_TUNNEL && !is_ipv4 {
        inner_sum(frame, packet).ok_or(Verdict::of(Fate::Fragment))?
    } else {
        Sum::default()
    };
    let ether_type = if is_ipv4 { ether_type::IPV4 } else { ether_type::IPV6 };
    let outer_bytes = outer_bytes(member, encapsulation.mode);
    next_hop::write(frame, packet, hop, outer_bytes as i32, ether_type)
        .and_then(|at| write(frame, at, packet, member, encapsulation, inner))
        .ok_or(Drop::NoRoom.into())
}

/// The sum of the inner packet, for the outer UDP checksum. Usually the payload need not be read, as in local checksum
/// offload: a valid IPv4 header sums to zero, and a valid segment sums to the complement of its pseudo-header.
#[inline(always)]
fn inner_sum(frame: &impl Frame, packet: &Packet) -> Option<Sum> {
    let at = packet.network_at;
    let is_plain = packet.has(marks::IPV4) || packet.transport_at == at + IPV6_BYTES;
    if !is_plain
        || !packet.has(marks::HAS_CHECKSUM)
        || packet.has(marks::FIRST_FRAGMENT | marks::LATER_FRAGMENT)
    {
        return Some(Sum::default().add_u16(frame.sum(at, packet.length)?));
    }
    let beside = pseudo_header(
        &packet.key.source,
        &packet.key.destination,
        packet.protocol,
        packet.transport_bytes() as u32,
    );
    let content = Sum::default().add_u16(beside.checksum());
    if packet.has(marks::IPV4) {
        return Some(content);
    }
    Some(content.add_bytes(frame.bytes::<IPV6_BYTES>(at)?))
}

/// Writes the outer headers at offset `at`, directly before the inner packet.
#[inline(always)]
fn write(
    frame: &mut impl Frame,
    at: usize,
    packet: &Packet,
    member: &Member,
    encapsulation: Encapsulation,
    inner: Sum,
) -> Option<()> {
    let is_gue = encapsulation.mode == mode::GUE_TUNNEL;
    let content = packet.length + if is_gue { UDP_BYTES } else { 0 };
    let first = frame.bytes::<2>(at + outer_bytes(member, encapsulation.mode))?;
    let is_ipv4 = packet.has(marks::IPV4);
    let flow = packet.key.source.folded() ^ u32::from(packet.key.source_port).wrapping_mul(0x9e37);
    let header = Header {
        source: &member.node_address,
        destination: &member.address,
        protocol: match (is_gue, is_ipv4) {
            (true, _) => protocol::UDP,
            (false, true) => protocol::IPV4,
            (false, false) => protocol::IPV6,
        },
        // Copy DSCP and ECN from the inner header (RFC 6040 §4.1).
        class: if is_ipv4 { first[1] } else { first[0] << 4 | first[1] >> 4 },
        flow,
        content,
    };
    let at = header.write(frame, at)?;
    if is_gue {
        let header = frame.bytes_mut::<UDP_BYTES>(at)?;
        set_half::<0, _>(header, (DYNAMIC_PORTS | flow as u16).to_be());
        set_half::<2, _>(header, encapsulation.port);
        set_half::<4, _>(header, (content as u16).to_be());
        set_half::<6, _>(header, 0);
        // The UDP checksum is optional over IPv4 (RFC 768), and the inner packet has its own. IPv6 requires it
        // (RFC 8200 §8.1).
        if !member.address.is_ipv4() {
            let sum =
                pseudo_header(&member.node_address, &member.address, protocol::UDP, content as u32);
            let checksum = sum.add_bytes(header).add_sum(inner).udp_checksum();
            set_half::<6, _>(header, checksum);
        }
    }
    Some(())
}
