//! Connection tracking: updates the state of a flow from its packets.
//!
//! Invariant: both directions of a NAT flow have the same state, except briefly while one of them is updated.

use crate::choice::choose;
use crate::forward::Context;
use crate::frame::Frame;
use crate::layout::{Flow, FlowKey, Service, flow_flags, flow_state};
use crate::next_hop;
use crate::packet::{Packet, tcp_flags};
use crate::world::World;

/// The two directions of a flow refresh each other's timestamp once every 2^`TOUCH_SHIFT` seconds.
const TOUCH_SHIFT: u32 = 3;

/// The changes in one direction that must be propagated. Nonzero means true. The fields are integers derived from the
/// changed values, because the verifier would explore each combination of separate `bool`s.
#[derive(Clone, Copy, Default)]
pub(crate) struct Updates {
    /// The opposite direction must be updated.
    pub(crate) for_other: u32,
    /// The flow must be synced to the peers.
    pub(crate) for_nodes: u32,
}

/// Updates an existing flow for a packet from the client.
#[inline(always)]
pub(crate) fn from_client<W: World>(
    frame: &impl Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    service: &Service,
    flow: &mut Flow,
) {
    let mut updates = touch(context, flow);
    let translated = u32::from(flow.flags & flow_flags::TRANSLATED);
    // Replies go to whichever router delivered the client's latest packet.
    if translated != 0
        && let Some(return_hop) = next_hop::return_hop(frame, packet)
    {
        updates.for_other |= return_hop.difference(&flow.return_hop);
        flow.return_hop = return_hop;
    }
    if flow.epoch != service.epoch {
        flow.epoch = service.epoch;
        compare(context, packet, service, flow, &mut updates);
    }
    // If the flow came from a peer, this node forwards it now, and syncs it from now on.
    let heard = flow.flags & flow_flags::FROM_PEER;
    updates.for_other |= u32::from(heard);
    // A retransmitted SYN may mean that the reply direction was evicted.
    updates.for_other |= u32::from(packet.tcp_flags & tcp_flags::SYN);
    flow.flags = (flow.flags & !heard) | (heard / flow_flags::FROM_PEER * flow_flags::SYNCED);
    if packet.is_fin_or_rst() {
        end(context, packet, flow, &mut updates);
    } else if packet.is_tcp() && !packet.is_syn() && can_establish(flow) {
        open(context, flow, &mut updates);
    }
    propagate(context, packet, flow, updates);
}

/// Fast path of [`from_client`]: updates only the timestamp. Returns false and changes nothing if more is needed.
#[inline(always)]
pub(crate) fn fast_from_client(
    frame: &impl Frame,
    packet: &Packet,
    service: &Service,
    flow: &mut Flow,
    now_s: u32,
) -> bool {
    let is_same_way = || {
        next_hop::return_hop(frame, packet)
            .is_some_and(|return_hop| return_hop.difference(&flow.return_hop) == 0)
    };
    let is_unusual = packet.tcp_flags & (tcp_flags::SYN | tcp_flags::FIN | tcp_flags::RST) != 0;
    !(is_unusual || packet.is_tcp() && flow.state != flow_state::OPEN && can_establish(flow))
        && flow.epoch == service.epoch
        && flow.flags & flow_flags::FROM_PEER == 0
        && (flow.flags & flow_flags::TRANSLATED == 0 || is_same_way())
        && touch_fast(flow, now_s)
}

/// Checks the flow's member against the current lookup table. If they differ, peers could not derive the member, so the
/// flow is synced.
#[inline(always)]
fn compare<W: World>(
    context: &Context<'_, W>,
    packet: &Packet,
    service: &Service,
    flow: &mut Flow,
    updates: &mut Updates,
) {
    if flow.flags & (flow_flags::TRANSLATED | flow_flags::SYNCED) != 0 {
        return;
    }
    let chosen = choose(context.world, context.settings, service, &packet.key).unwrap_or(0);
    // After a failover, least connections needs to know all flows.
    let differs = chosen ^ flow.member | u32::from(flow.flags & flow_flags::COUNTED);
    if differs != 0 {
        flow.flags |= flow_flags::SYNCED;
        updates.for_nodes |= differs;
    }
}

/// Updates an existing flow for a packet from the member.
#[inline(always)]
pub(crate) fn from_member<W: World>(context: &Context<'_, W>, packet: &Packet, flow: &mut Flow) {
    // A member keeps retransmitting its SYN-ACK to a spoofed client. That must not keep the half-open flow alive.
    let is_unheard = packet.is_tcp() && flow.state == flow_state::OPENING;
    let mut updates = if is_unheard { Updates::default() } else { touch(context, flow) };
    if packet.is_fin_or_rst() {
        end(context, packet, flow, &mut updates);
    } else if !packet.is_tcp() && flow.state == flow_state::OPENING {
        open(context, flow, &mut updates);
    }
    propagate(context, packet, flow, updates);
}

/// Fast path of [`from_member`]: updates only the timestamp. Returns false and changes nothing if more is needed.
#[inline(always)]
pub(crate) fn fast_from_member(packet: &Packet, flow: &mut Flow, now_s: u32) -> bool {
    !packet.is_fin_or_rst()
        && if flow.state == flow_state::OPENING { packet.is_tcp() } else { touch_fast(flow, now_s) }
}

/// Updates the timestamp, at most once a second. Returns false instead if the opposite direction is due for a refresh.
#[inline(always)]
fn touch_fast(flow: &mut Flow, now_s: u32) -> bool {
    if flow.seen_s != now_s {
        if (flow.seen_s ^ now_s) >> TOUCH_SHIFT != 0 {
            return false;
        }
        flow.seen_s = now_s;
    }
    true
}

/// Updates the timestamp. Periodically it also asks to refresh the opposite direction, which may be idle for a long
/// time.
#[inline(always)]
fn touch<W: World>(context: &Context<'_, W>, flow: &mut Flow) -> Updates {
    let (before, now) = (flow.seen_s, context.now_s());
    flow.seen_s = now;
    Updates { for_other: (before ^ now) >> TOUCH_SHIFT, for_nodes: 0 }
}

/// Whether a segment from the client establishes the flow: it is either half-open, or was closed by a spoofed RST.
#[inline(always)]
const fn can_establish(flow: &Flow) -> bool {
    flow.state == flow_state::OPENING
        || flow.state == flow_state::CLOSED && flow.flags & flow_flags::FIN_SEEN == 0
}

/// Marks the flow as established.
#[inline(always)]
pub(crate) fn open<W: World>(context: &Context<'_, W>, flow: &mut Flow, updates: &mut Updates) {
    flow.state = flow_state::OPEN;
    if let Some(mut counts) = context.world.counts(flow.service) {
        counts.opened += 1;
    }
    let translated = flow.flags & flow_flags::TRANSLATED;
    flow.flags |= translated / flow_flags::TRANSLATED * flow_flags::SYNCED;
    updates.for_other |= u32::from(translated);
    updates.for_nodes |= u32::from(translated);
}

/// Handles a FIN or RST.
#[inline(always)]
fn end<W: World>(
    context: &Context<'_, W>,
    packet: &Packet,
    flow: &mut Flow,
    updates: &mut Updates,
) {
    // Without NAT the member's FIN is never seen, so the client's is the last that other nodes can hear.
    if flow.flags & (flow_flags::COUNTED | flow_flags::TRANSLATED) != flow_flags::TRANSLATED
        && flow_state::is_active(flow.state)
    {
        if flow.flags & flow_flags::COUNTED != 0 {
            context.world.add_load(flow.member, -1);
        }
        updates.for_nodes |= u32::from(flow.flags & flow_flags::SYNCED);
    }
    if packet.tcp_flags & tcp_flags::RST != 0 {
        updates.for_other |= u32::from(flow.state ^ flow_state::CLOSED);
        flow.state = flow_state::CLOSED;
    } else if flow.flags & flow_flags::FIN_SEEN == 0 {
        flow.flags |= flow_flags::FIN_SEEN;
        flow.state = flow_state::CLOSING;
        updates.for_other |= u32::from(flow.flags);
    }
}

/// Makes peers drop their copies of a flow that a new one is about to replace. The flow keeps its state, because the
/// packet may still be rejected. In that case the flow is synced again.
#[inline(always)]
pub(crate) fn supersede<W: World>(
    context: &Context<'_, W>,
    protocol: u8,
    key: &FlowKey,
    flow: &mut Flow,
) {
    let (state, synced) = (flow.state, flow_flags::SYNCED | flow_flags::FROM_PEER);
    if flow.flags & synced != 0 && state != flow_state::CLOSED {
        flow.flags &= !synced;
        (flow.state, flow.seen_s) = (flow_state::CLOSED, context.now_s());
        context.world.report_flow(protocol, key, flow);
        flow.state = state;
    }
}

/// Propagates the changes in this direction to the opposite direction, and reports them to the node.
#[inline(always)]
pub(crate) fn propagate<W: World>(
    context: &Context<'_, W>,
    packet: &Packet,
    flow: &mut Flow,
    updates: Updates,
) {
    if updates.for_other | updates.for_nodes == 0 {
        return;
    }
    let client = flow.translated_key.reversed();
    let mut other = if flow.flags & flow_flags::TRANSLATED == 0 {
        None
    } else {
        context.world.flow(packet.protocol, &client)
    };
    if let Some(other) = &mut other {
        if flow.flags & other.flags & flow_flags::FIN_SEEN != 0 {
            flow.state = flow_state::CLOSED;
        }
        let shared = flow_flags::SYNCED | flow_flags::FROM_PEER;
        other.flags = other.flags & !shared | flow.flags & shared;
        other.state = flow.state;
        other.seen_s = flow.seen_s;
        other.return_hop = flow.return_hop;
        other.sequence_delta = flow.sequence_delta;
        other.timestamp_delta = flow.timestamp_delta;
        other.window_shift = flow.window_shift;
    } else if flow.flags & (flow_flags::TRANSLATED | flow_flags::TO_CLIENT)
        == flow_flags::TRANSLATED
    {
        // The reply direction was evicted from a full table, so no reply would get through. Invalidate the flow, so
        // that the next packet recreates it.
        flow.generation = !flow.generation;
    }
    let has_ended = flow.state == flow_state::CLOSED && packet.is_fin_or_rst();
    if has_ended && let Some(mut counts) = context.world.member_counts(flow.member) {
        counts.ended += 1;
    }
    if updates.for_nodes != 0 || has_ended && flow.flags & flow_flags::SYNCED != 0 {
        // Only the original direction is reported to the node.
        match &other {
            Some(other) if flow.flags & flow_flags::TO_CLIENT != 0 => {
                context.world.report_flow(packet.protocol, &client, other);
            }
            _ => context.world.report_flow(packet.protocol, &packet.key, flow),
        }
    }
}
