//! Creates new flows: checks admission, selects the member and inserts the flow entry.
//!
//! Invariant: a flow is inserted only after its client has passed every check that can reject it.

use crate::choice::choose;
use crate::flow::Draft;
use crate::forward::{Context, Served, is_ttl_expired, limit};
use crate::frame::Frame;
use crate::guard;
use crate::layout::{Drop, Flow, flow_flags, flow_state, mode, service_flags};
use crate::next_hop;
use crate::packet::{Packet, tcp_flags};
use crate::port_allocation::allocate_port;
use crate::verdict::{Fate, Verdict};
use crate::world::World;

/// Creates a flow in `draft`. If the packet starts no flow here, returns its verdict as the error.
#[inline(always)]
pub(crate) fn start_flow<W: World>(
    frame: &W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    draft: &mut Draft,
) -> Result<(), Verdict> {
    let service = served.service;
    if served.leaves != 0 {
        return Err(Verdict::PASS);
    }
    if packet.is_tcp() {
        let is_nat = service.mode == mode::NAT;
        let asks = service.flags & service_flags::COOKIES != 0 && context.world.sends_challenges();
        if !packet.is_syn() {
            if context.world.has_connection(&packet.key) {
                return Err(Verdict::PASS);
            }
            // The segment may be the response to a SYN cookie or a challenge.
            if is_nat && context.world.sends_challenges()
                || asks && packet.tcp_flags & tcp_flags::RST != 0
            {
                return Err(Verdict::of(Fate::ChallengeResponse));
            }
        } else if asks && (is_nat || !is_proven(context, packet)) {
            return Err(Verdict::of(Fate::SynChallenge));
        }
    }
    admit(frame, context, packet, served, draft, &Flow::default())
}

/// Whether a client in mode `dr` or `tunnel` has recently answered a challenge.
#[inline(always)]
fn is_proven<W: World>(context: &Context<'_, W>, packet: &Packet) -> bool {
    let client = packet.key.source;
    let proof = context.world.proof(&client);
    proof.is_some_and(|proof| proof.until_s > context.now_s())
}

/// Selects a member for a client that needs no further validation, and inserts the flow. `start` supplies initial
/// values for the flow entry.
#[inline(always)]
pub(crate) fn admit<W: World>(
    frame: &W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    draft: &mut Draft,
    start: &Flow,
) -> Result<(), Verdict> {
    let service = served.service;
    if guard::is_martian(&packet.key.source, &packet.key.destination) {
        return Err(Drop::Malformed.into());
    }
    // The TTL expires here. The network stack answers traceroute probes, and packets cannot loop forever.
    if is_ttl_expired(packet, service.mode) {
        return Err(Verdict::PASS);
    }
    let (chosen, epoch) = if service.flags & service_flags::SELECTS == 0 {
        limit(context, packet, served, true)?;
        let chosen = choose(context.world, context.settings, service, &packet.key);
        (chosen.ok_or(Verdict::reject(Drop::NoMember))?, service.epoch)
    } else {
        match context.world.selected() {
            0 => return Err(Verdict::of(Fate::Select)),
            // The member was never compared with the lookup table.
            selected => (selected, 0),
        }
    };
    let counted =
        ((service.flags / service_flags::LEAST_CONNECTIONS) & 1) as u8 * flow_flags::COUNTED;
    let member = context.world.member(chosen).ok_or(Drop::NoMember)?;
    draft.flow = Flow {
        member: chosen,
        generation: member.generation,
        service: served.at,
        epoch: frame.barrier_var(epoch),
        flags: start.flags | counted,
        seen_s: context.now_s(),
        mode: service.mode,
        ..*start
    };
    if service.mode == mode::NAT {
        draft.flow.flags |= flow_flags::TRANSLATED;
        draft.flow.return_hop = next_hop::return_hop(frame, packet).ok_or(Drop::Malformed)?;
        allocate_port(context.world, packet.protocol, &packet.key, service, member, draft)?;
    } else if !packet.is_tcp() {
        // Without NAT, replies bypass the node, so no later packet would establish the flow.
        draft.flow.state = flow_state::OPEN;
    }
    insert_flow(context, packet, service.flags, draft)
}

/// Inserts the original (client-to-member) direction of a new flow.
#[inline(always)]
fn insert_flow<W: World>(
    context: &Context<'_, W>,
    packet: &Packet,
    service_flags: u32,
    draft: &Draft,
) -> Result<(), Verdict> {
    // A RST needs no entry because nothing follows it. Neither does a datagram with one-packet scheduling.
    if packet.tcp_flags & tcp_flags::RST != 0 || service_flags & service_flags::ONE_WAY != 0 {
        return Ok(());
    }
    let key = packet.key;
    if !context.world.insert_flow(packet.protocol, &key, &draft.flow, false) {
        return Err(Drop::NoRoom.into());
    }
    count_new(context.world, draft.flow.service, draft.flow.member);
    if draft.flow.flags & flow_flags::COUNTED != 0 {
        context.world.add_load(draft.flow.member, 1);
    }
    Ok(())
}

/// Counts a new flow.
#[inline(always)]
pub(crate) fn count_new(world: &impl World, service: u32, member: u32) {
    if let Some(mut counts) = world.counts(service) {
        counts.flows += 1;
    }
    if let Some(mut counts) = world.member_counts(member) {
        counts.flows += 1;
    }
}
