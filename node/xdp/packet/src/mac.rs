//! Frames for other machines, which reach a node on a flooding switch or a promiscuous interface.
//!
//! Invariant: only frames addressed to the node are forwarded. Otherwise two nodes pass a flooded frame back and forth.

use crate::forward::may_be_reply;
use crate::frame::Frame;
use crate::layout::{Mac, flow_flags};
use crate::packet::{Packet, marks};
use crate::verdict::{Fate, Verdict};
use crate::world::{Route, World};

/// The destination MAC address of a frame.
#[inline(always)]
pub(crate) fn destination(frame: &impl Frame) -> Mac {
    frame.bytes::<6>(0).map_or(Mac(0), Mac::new)
}

/// Handles a frame for a virtual MAC that is not in `OWN_MACS`.
///
/// That map lags behind a failover, and meanwhile the network stack would reset the connections that have just moved here. So
/// the frame counts as the node's own if the node holds the virtual server's address.
#[inline(always)]
pub fn virtual_mac<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    if packet.read(frame).is_none() {
        return Verdict::PASS;
    }
    let mut address = packet.key.destination;
    if !settings.may_serve(&address) && !may_be_reply(settings, &packet) {
        return Verdict::PASS;
    }
    if !packet.has(marks::LATER_FRAGMENT)
        && packet.read_ports(frame).is_some()
        && let Some(flow) = world.flow(packet.protocol, &packet.key)
        && flow.flags & flow_flags::TO_CLIENT != 0
    {
        address = flow.translated_key.source;
    }
    // The kernel forwards nothing to a local address.
    match world.route(&packet.key.source, &address) {
        Route::None => Verdict::of(Fate::Fragment),
        _ => Verdict::PASS,
    }
}
