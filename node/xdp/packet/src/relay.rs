//! Relays ICMP errors about encapsulated packets that exceed the MTU of a router between the node and a member.
//!
//! Invariant: the client gets the error as if that router were between it and the virtual server (RFC 2003 §4).

use crate::error::{mtu, quoted};
use crate::forward::{Context, served};
use crate::frame::Frame;
use crate::icmp::{HEADER_BYTES, concerns_flows};
use crate::layout::{Drop, mode};
use crate::next_hop;
use crate::packet::{Packet, UDP_BYTES, marks, protocol};
use crate::too_big;
use crate::verdict::Verdict;
use crate::world::World;

/// Processes an ICMP error that matched no flow.
#[inline(always)]
pub fn relay<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    if packet.read(frame).is_none() || packet.has(marks::FIRST_FRAGMENT | marks::LATER_FRAGMENT) {
        return Verdict::PASS;
    }
    let context = Context::new(world, settings);
    to_client(frame, &context, &packet).unwrap_or(Verdict::PASS)
}

#[inline(always)]
fn to_client<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
) -> Option<Verdict> {
    let is_ipv4 = packet.has(marks::IPV4);
    let header = frame.bytes::<HEADER_BYTES>(packet.transport_at)?;
    if !concerns_flows(is_ipv4, header) {
        return None;
    }
    let mtu = mtu(is_ipv4, header);
    let outer_at = packet.transport_at + HEADER_BYTES;
    let outer = quoted(frame, outer_at, is_ipv4)?;
    let at = match outer.protocol {
        protocol::IPV4 | protocol::IPV6 => outer.transport_at,
        protocol::UDP => outer.transport_at + UDP_BYTES,
        _ => return None,
    };
    let is_ipv4 = frame.bytes::<1>(at)?[0] >> 4 == 4;
    let mut inner = quoted(frame, at, is_ipv4)?;
    // The inner packet was addressed to a virtual server, so undo the key reversal of `quoted`.
    inner.key = inner.key.reversed();
    if mtu == 0
        || !context.settings.may_serve(&inner.key.destination)
        || served(context.world, context.settings, &inner)?.service.mode < mode::IP_TUNNEL
    {
        return None;
    }
    let fits = mtu.checked_sub((at - outer_at) as u32)?;
    let hop = next_hop::to_client(context.world, &inner.key.destination, &inner.key.source).ok()?;
    if !frame.grow_head(packet.network_at as i32 - at as i32) {
        return None;
    }
    (inner.network_at, inner.tags) = (packet.network_at, packet.tags);
    // The frame has been modified, so it can no longer be passed to the network stack.
    let answer = too_big::send_too_big(frame, context, &inner, fits, &hop);
    Some(answer.unwrap_or_else(|| Drop::TooBig.into()))
}
