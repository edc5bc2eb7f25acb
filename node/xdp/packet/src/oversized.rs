//! IPv4 packets without "don't fragment" that exceed the MTU: the node fragments them, as a router does (RFC 1812 §5.2.6).
//!
//! Invariant: no more than `budget_per_s` of them leave a CPU in a second.

use crate::frame::Frame;
use crate::layout::{Drop, FrameEvent, frame_event};
use crate::packet::{Packet, marks};
use crate::verdict::Verdict;
use crate::world::World;

/// In the seventh byte of an IPv4 header.
const DONT_FRAGMENT: u8 = 0x40;

/// Whether routers may fragment a packet.
#[inline(always)]
pub(crate) fn may_fragment(frame: &impl Frame, packet: &Packet) -> bool {
    packet.has(marks::IPV4)
        && frame.bytes::<7>(packet.network_at).is_some_and(|header| header[6] & DONT_FRAGMENT == 0)
}

/// Hands a finished frame to the node. The numbers are those of [`Verdict::oversized`].
#[inline(always)]
pub fn oversized<W: World>(
    frame: &mut W::Frame,
    world: &W,
    interface: u32,
    packed: u32,
) -> Verdict {
    let Some(settings) = world.settings() else { return Drop::TooBig.into() };
    let (mtu, service) = (packed >> 16, packed & 0xffff);
    let event =
        FrameEvent { kind: frame_event::OVERSIZED, interface, mtu, ..FrameEvent::default() };
    if world.spend(settings.budget_per_s) && world.hand_over(frame, event) {
        return Verdict::TAKEN;
    }
    world.count_drop(service, Drop::Budget as u32);
    Drop::Budget.into()
}
