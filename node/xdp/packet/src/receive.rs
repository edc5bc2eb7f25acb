//! Entry point of the slow path, which dispatches each frame to the program that handles it.
//!
//! Invariant: a frame that cannot belong to a virtual server costs no flow lookup. Nearly all packets have no VLAN tags
//! or IP options and are not fragments, so their header offsets are compile-time constants.
//! [`fragment`](fn@crate::fragment) parses the others.

use crate::bytes::half;
use crate::forward::forward;
use crate::frame::Frame;
use crate::mac;
use crate::packet::{ETHERNET_BYTES, IPV4_BYTES, IPV6_BYTES, Packet, ether_type, protocol};
use crate::verdict::{Fate, Verdict};
use crate::world::World;

/// Processes a received frame.
#[inline(always)]
pub fn receive<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    world.clear_selected();
    let mac = mac::destination(frame);
    if !world.is_own_mac(mac) {
        return if mac.is_virtual() { Verdict::of(Fate::VirtualMac) } else { Verdict::PASS };
    }
    frame.forget_bounds_checks();
    let Some(link) = frame.bytes::<ETHERNET_BYTES>(0) else { return Verdict::PASS };
    match half::<12, _>(link) {
        ether_type::IPV4 => receive_ipv4(frame, world),
        ether_type::IPV6 => receive_ipv6(frame, world),
        ether_type::VLAN | ether_type::OUTER_VLAN => Verdict::of(Fate::Fragment),
        _ => Verdict::PASS,
    }
}

#[inline(always)]
fn receive_ipv4<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(header) = frame.bytes::<IPV4_BYTES>(ETHERNET_BYTES) else { return Verdict::PASS };
    if header[0] != 0x45 || half::<6, _>(header) & 0x3fff_u16.to_be() != 0 {
        return Verdict::of(Fate::Fragment);
    }
    let mut packet = Packet::plain_ipv4(header);
    forward(frame, world, &mut packet)
}

#[inline(always)]
fn receive_ipv6<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(header) = frame.bytes::<IPV6_BYTES>(ETHERNET_BYTES) else { return Verdict::PASS };
    let mut packet = Packet::plain_ipv6(header);
    if !matches!(packet.protocol, protocol::TCP | protocol::UDP | protocol::ICMPV6) {
        return Verdict::of(Fate::Fragment);
    }
    forward(frame, world, &mut packet)
}
