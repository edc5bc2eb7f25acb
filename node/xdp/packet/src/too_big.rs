//! Sends the ICMP errors for path MTU discovery (RFC 1191, RFC 8201).
//!
//! Invariant: each CPU sends at most `budget_per_s` errors per second.

use crate::checksum::Sum;
use crate::forward::Context;
use crate::frame::Frame;
use crate::header::{Header, header_bytes};
use crate::icmp::{
    HEADER_BYTES, IPV4_QUOTED_BYTES, IPV6_QUOTED_BYTES, fragmentation_needed, packet_too_big,
};
use crate::layout::{Drop, Hop};
use crate::next_hop;
use crate::packet::{Packet, marks, protocol};
use crate::verdict::Verdict;
use crate::world::World;

/// Sends an ICMP error to the sender of a packet that exceeds the MTU.
#[inline(always)]
pub fn too_big<W: World>(frame: &mut W::Frame, world: &W, mtu: u32, service: u32) -> Verdict {
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    if packet.read(frame).is_none() {
        return Verdict::PASS;
    }
    let context = Context::new(world, settings);
    world.count_drop(service, Drop::TooBig as u32);
    next_hop::return_hop(frame, &packet)
        .and_then(|hop| send_too_big(frame, &context, &packet, mtu, &hop))
        .unwrap_or(Drop::TooBig.into())
}

/// Turns the packet into an ICMP error that reports `mtu`. Returns `None` if this second's budget is exhausted.
#[inline(always)]
pub(crate) fn send_too_big<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    mtu: u32,
    hop: &Hop,
) -> Option<Verdict> {
    if !context.world.spend(context.settings.budget_per_s) {
        return None;
    }
    send_error(frame, packet, hop, |sum, quoted_bytes| {
        if packet.has(marks::IPV4) {
            fragmentation_needed(mtu as u16, sum)
        } else {
            packet_too_big(&packet.key.destination, &packet.key.source, mtu, sum, quoted_bytes)
        }
    })
}

/// Turns a packet into an ICMP error that quotes it. `message` builds the ICMP header from the quote's sum and length.
#[inline(always)]
pub(crate) fn send_error(
    frame: &mut impl Frame,
    packet: &Packet,
    hop: &Hop,
    message: impl FnOnce(Sum, u32) -> [u8; HEADER_BYTES],
) -> Option<Verdict> {
    let is_ipv4 = packet.has(marks::IPV4);
    let most = if is_ipv4 { IPV4_QUOTED_BYTES } else { IPV6_QUOTED_BYTES };
    let there = frame.length().checked_sub(packet.network_at)?;
    let quoted = packet.length.min(there).min(most);
    if !frame.grow_tail(-((there - quoted) as i32)) {
        return None;
    }
    let sum = Sum::default().add_u16(frame.sum(packet.network_at, quoted)?);
    let (from, to) = (&packet.key.destination, &packet.key.source);
    let added = header_bytes(to) + HEADER_BYTES;
    let at = next_hop::write(frame, packet, hop, added as i32, packet.ether_type())?;
    let header = Header {
        source: from,
        destination: to,
        protocol: if is_ipv4 { protocol::ICMP } else { protocol::ICMPV6 },
        class: 0,
        flow: 0,
        content: HEADER_BYTES + quoted,
    };
    let at = header.write(frame, at)?;
    *frame.bytes_mut::<HEADER_BYTES>(at)? = message(sum, quoted as u32);
    Some(Verdict::send(hop.interface))
}
