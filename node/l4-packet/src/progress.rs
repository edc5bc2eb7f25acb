//! How far a flow has come, as its packets tell.
//!
//! Invariant: both directions of a flow of NAT are in the same state, but for moments in which one of them changes.

use crate::carry::Scene;
use crate::choice::choose;
use crate::frame::Frame;
use crate::layout::{Flow, FlowKey, Service, flow_flags, flow_state};
use crate::packet::{Packet, tcp_flags};
use crate::way;
use crate::world::World;

/// How often the two directions of a flow tell each other that they are alive, as a power of two, in s.
const TOUCH_SHIFT: u32 = 3;

/// What has changed in one direction: not 0 where somebody has to know. They are numbers that come from what has changed, as the
/// verifier would follow each combination of several `bool` by itself.
#[derive(Clone, Copy, Default)]
pub(crate) struct News {
    /// The other direction has to know.
    pub(crate) for_other: u32,
    /// So have other nodes.
    pub(crate) for_nodes: u32,
}

/// Notes a packet from a client, whose flow is known.
#[inline(always)]
pub(crate) fn from_client<W: World>(
    frame: &impl Frame,
    scene: &Scene<'_, W>,
    packet: &Packet,
    service: &Service,
    flow: &mut Flow,
) {
    let mut news = see(scene, flow);
    let translated = u32::from(flow.flags & flow_flags::TRANSLATED);
    // The way back to the client is where its packets come from, whichever router that is today.
    if translated != 0
        && let Some(back) = way::back(frame, packet)
    {
        news.for_other |= back.difference(&flow.back);
        flow.back = back;
    }
    if flow.epoch != service.epoch {
        flow.epoch = service.epoch;
        compare(scene, packet, service, flow, &mut news);
    }
    // Another node told of it. This one carries it now, and tells the others from now on.
    let heard = flow.flags & flow_flags::HEARD;
    news.for_other |= u32::from(heard);
    // A client that asks again may have lost the way of its answers.
    news.for_other |= u32::from(packet.tcp_flags & tcp_flags::SYN);
    flow.flags = (flow.flags & !heard) | (heard / flow_flags::HEARD * flow_flags::TOLD);
    if packet.is_last() {
        end(scene, packet, flow, &mut news);
    } else if packet.is_tcp() && !packet.is_syn() && is_to_open(flow) {
        open(scene, flow, &mut news);
    }
    tell(scene, packet, flow, news);
}

/// The same where nothing changes but the time; false otherwise, and nothing is noted.
#[inline(always)]
pub(crate) fn quietly_from_client(
    frame: &impl Frame,
    packet: &Packet,
    service: &Service,
    flow: &mut Flow,
    now_s: u32,
) -> bool {
    let is_same_way =
        || way::back(frame, packet).is_some_and(|back| back.difference(&flow.back) == 0);
    let is_unusual = packet.tcp_flags & (tcp_flags::SYN | tcp_flags::FIN | tcp_flags::RST) != 0;
    !(is_unusual || packet.is_tcp() && flow.state != flow_state::OPEN && is_to_open(flow))
        && flow.epoch == service.epoch
        && flow.flags & flow_flags::HEARD == 0
        && (flow.flags & flow_flags::TRANSLATED == 0 || is_same_way())
        && see_quietly(flow, now_s)
}

/// Compares the member with the one that the table gives now. Where that is another, other nodes would not find this one.
#[inline(always)]
fn compare<W: World>(
    scene: &Scene<'_, W>,
    packet: &Packet,
    service: &Service,
    flow: &mut Flow,
    news: &mut News,
) {
    if flow.flags & (flow_flags::TRANSLATED | flow_flags::TOLD) != 0 {
        return;
    }
    let chosen = choose(scene.world, scene.settings, service, &packet.key).unwrap_or(0);
    // After a failover, least connections needs to know all flows.
    let differs = chosen ^ flow.member | u32::from(flow.flags & flow_flags::COUNTED);
    if differs != 0 {
        flow.flags |= flow_flags::TOLD;
        news.for_nodes |= differs;
    }
}

/// Notes a packet from a member, whose flow is known.
#[inline(always)]
pub(crate) fn from_member<W: World>(scene: &Scene<'_, W>, packet: &Packet, flow: &mut Flow) {
    // Members send their answer again for long to a client that is not there: it is not remembered for longer by that.
    let is_unheard = packet.is_tcp() && flow.state == flow_state::OPENING;
    let mut news = if is_unheard { News::default() } else { see(scene, flow) };
    if packet.is_last() {
        end(scene, packet, flow, &mut news);
    } else if !packet.is_tcp() && flow.state == flow_state::OPENING {
        open(scene, flow, &mut news);
    }
    tell(scene, packet, flow, news);
}

/// The same where nothing changes but the time; false otherwise, and nothing is noted.
#[inline(always)]
pub(crate) fn quietly_from_member(packet: &Packet, flow: &mut Flow, now_s: u32) -> bool {
    !packet.is_last()
        && if flow.state == flow_state::OPENING {
            packet.is_tcp()
        } else {
            see_quietly(flow, now_s)
        }
}

/// Notes when the last packet came, unless the other direction has to hear of it. So the flow is written once a second.
#[inline(always)]
fn see_quietly(flow: &mut Flow, now_s: u32) -> bool {
    if flow.seen_s != now_s {
        if (flow.seen_s ^ now_s) >> TOUCH_SHIFT != 0 {
            return false;
        }
        flow.seen_s = now_s;
    }
    true
}

/// Notes when the last packet came. Now and then the other direction hears of it, which may be silent for long.
#[inline(always)]
fn see<W: World>(scene: &Scene<'_, W>, flow: &mut Flow) -> News {
    let (before, now) = (flow.seen_s, scene.now_s());
    flow.seen_s = now;
    News { for_other: (before ^ now) >> TOUCH_SHIFT, for_nodes: 0 }
}

/// Whether a flow is open that was not known to be: it begins, or somebody made up a reset.
#[inline(always)]
const fn is_to_open(flow: &Flow) -> bool {
    flow.state == flow_state::OPENING
        || flow.state == flow_state::CLOSED && flow.flags & flow_flags::ENDED == 0
}

/// Both sides are there.
#[inline(always)]
pub(crate) fn open<W: World>(scene: &Scene<'_, W>, flow: &mut Flow, news: &mut News) {
    flow.state = flow_state::OPEN;
    if let Some(mut counts) = scene.world.counts(flow.service) {
        counts.opened += 1;
    }
    let translated = flow.flags & flow_flags::TRANSLATED;
    flow.flags |= translated / flow_flags::TRANSLATED * flow_flags::TOLD;
    news.for_other |= u32::from(translated);
    news.for_nodes |= u32::from(translated);
}

/// One side ends, or says that there is no such connection.
#[inline(always)]
fn end<W: World>(scene: &Scene<'_, W>, packet: &Packet, flow: &mut Flow, news: &mut News) {
    // Without NAT the member's FIN is never seen, so the client's is the last that other nodes can hear.
    if flow.flags & (flow_flags::COUNTED | flow_flags::TRANSLATED) != flow_flags::TRANSLATED
        && flow_state::is_active(flow.state)
    {
        if flow.flags & flow_flags::COUNTED != 0 {
            scene.world.add_load(flow.member, -1);
        }
        news.for_nodes |= u32::from(flow.flags & flow_flags::TOLD);
    }
    if packet.tcp_flags & tcp_flags::RST != 0 {
        news.for_other |= u32::from(flow.state ^ flow_state::CLOSED);
        flow.state = flow_state::CLOSED;
    } else if flow.flags & flow_flags::ENDED == 0 {
        flow.flags |= flow_flags::ENDED;
        flow.state = flow_state::CLOSING;
        news.for_other |= u32::from(flow.flags);
    }
}

/// Has other nodes drop their copies of a flow that a new one is about to replace. The flow keeps its state, because the
/// packet may yet be refused; it is then synced again.
#[inline(always)]
pub(crate) fn supersede<W: World>(
    scene: &Scene<'_, W>,
    protocol: u8,
    key: &FlowKey,
    flow: &mut Flow,
) {
    let (state, synced) = (flow.state, flow_flags::TOLD | flow_flags::HEARD);
    if flow.flags & synced != 0 && state != flow_state::CLOSED {
        flow.flags &= !synced;
        (flow.state, flow.seen_s) = (flow_state::CLOSED, scene.now_s());
        scene.world.tell_flow(protocol, key, flow);
        flow.state = state;
    }
}

/// Tells the other direction, and the node, of what has changed in this one.
#[inline(always)]
pub(crate) fn tell<W: World>(scene: &Scene<'_, W>, packet: &Packet, flow: &mut Flow, news: News) {
    if news.for_other | news.for_nodes == 0 {
        return;
    }
    let client = flow.becomes.answer();
    let mut other = if flow.flags & flow_flags::TRANSLATED == 0 {
        None
    } else {
        scene.world.flow(packet.protocol, &client)
    };
    if let Some(other) = &mut other {
        if flow.flags & other.flags & flow_flags::ENDED != 0 {
            flow.state = flow_state::CLOSED;
        }
        let shared = flow_flags::TOLD | flow_flags::HEARD;
        other.flags = other.flags & !shared | flow.flags & shared;
        other.state = flow.state;
        other.seen_s = flow.seen_s;
        other.back = flow.back;
        other.sequence_delta = flow.sequence_delta;
        other.time_delta = flow.time_delta;
        other.window_shift = flow.window_shift;
    } else if flow.flags & (flow_flags::TRANSLATED | flow_flags::TO_CLIENT)
        == flow_flags::TRANSLATED
    {
        // A full table has forgotten the member's direction, so no answer would come. The next packet begins anew.
        flow.generation = !flow.generation;
    }
    let has_ended = flow.state == flow_state::CLOSED && packet.is_last();
    if has_ended && let Some(mut counts) = scene.world.member_counts(flow.member) {
        counts.ended += 1;
    }
    if news.for_nodes != 0 || has_ended && flow.flags & flow_flags::TOLD != 0 {
        // The node hears of the client's direction alone.
        match &other {
            Some(other) if flow.flags & flow_flags::TO_CLIENT != 0 => {
                scene.world.tell_flow(packet.protocol, &client, other);
            }
            _ => scene.world.tell_flow(packet.protocol, &packet.key, flow),
        }
    }
}
