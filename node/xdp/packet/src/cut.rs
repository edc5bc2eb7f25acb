//! Resets both ends of a TCP connection whose member no longer serves: it is down with `on_member_down: reset`, forced
//! offline, or past its drain deadline.
//!
//! Flows track no sequence numbers, but the client's next segment has both. It goes on to the member as a RST, and the node
//! gets a copy, which it answers with a RST to the client.
//!
//! Invariant: such a member receives nothing but resets.

use crate::bytes::{half, set_half};
use crate::checksum::{Sum, changed};
use crate::frame::Frame;
use crate::layout::{Flow, FrameEvent, flow_flags, flow_state, frame_event, member_flags};
use crate::packet::{Packet, TCP_BYTES, marks, tcp_flags};
use crate::world::World;

/// Whether a client's packet resets its connection at the member.
///
/// Once the flow is closed only resets do, which answer a challenge ACK (RFC 5961 §3.2). Other segments show that the client
/// missed its RST. They go to another member, which sends one.
#[inline(always)]
pub(crate) fn is_cut(world: &impl World, packet: &Packet, flow: &Flow) -> bool {
    world.member(flow.member).is_some_and(|member| {
        member.flags & member_flags::SERVES == 0 && member.generation == flow.generation
    }) && packet.is_tcp()
        && !packet.is_syn()
        && !packet.has(marks::FIRST_FRAGMENT | marks::LATER_FRAGMENT)
        && flow.flags & flow_flags::TO_CLIENT == 0
        && (flow.state < flow_state::CLOSED
            || flow.state == flow_state::CLOSED && packet.tcp_flags & tcp_flags::RST != 0)
}

/// Turns the client's segment into a RST, and has the node reset the client.
#[inline(always)]
pub(crate) fn make_reset<W: World>(
    frame: &mut W::Frame,
    world: &W,
    packet: &mut Packet,
) -> Option<()> {
    if packet.tcp_flags & tcp_flags::RST == 0 {
        let (kind, interface) = (frame_event::CUT, frame.interface());
        world.hand_over(frame, FrameEvent { kind, interface, ..FrameEvent::default() });
    }
    frame.forget_bounds_checks();
    packet.tcp_flags = frame.barrier_var(tcp_flags::RST.into()) as u8;
    let header = frame.bytes_mut::<TCP_BYTES>(packet.transport_at)?;
    let before = half::<12, _>(header);
    header[13] = tcp_flags::RST;
    let change = Sum::default().replace_u16(before, half::<12, _>(header));
    let checksum = changed(half::<16, _>(header), change);
    set_half::<16, _>(header, checksum);
    Some(())
}
