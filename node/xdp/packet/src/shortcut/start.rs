//! The short way to a new flow: both directions are written straight into their slots.
//!
//! Slots are seldom in the CPU's cache. They are written last and never read, so the CPU need not wait for them.
//!
//! Invariant: that of [`shortcut`](super). A way that is taken in a bucket is made ready, or given back.

use super::client::{Sent, open_way, send};
use super::head::Plain;
use super::{Shortcuts, Spot, Target, Word};
use crate::choice::choose_in;
use crate::flow::reverse;
use crate::guard;
use crate::layout::{
    Address, Flow, FlowKey, Member, Service, flow_flags, flow_state, mode, service_flags,
};
use crate::new_flow::count_new;
use crate::next_hop;
use crate::packet::{Packet, marks};
use crate::port_allocation;
use crate::table::{Shape, Slot, Ways};
use crate::verdict::{Fate, Verdict};
use crate::world::{Time, World};

/// Decides about a packet that has no flow.
#[inline(always)]
pub(super) fn start<'a, W: Shortcuts>(
    head: &mut impl Plain,
    world: &'a W,
    target: Target<'_>,
    (now, shape): (&Time, &Shape),
) -> Option<Sent<'a>> {
    let (Target { settings, at, service }, packet) = (target, head.packet());
    if packet.is_tcp() && !packet.is_syn() || service.flags & service_flags::DRAINING != 0 {
        return None;
    }
    if packet.is_tcp() && service.flags & service_flags::COOKIES != 0 {
        return (service.mode == mode::NAT)
            .then_some(Sent::Decided(Verdict::of(Fate::SynChallenge)));
    }
    // A rate would be charged twice if the long way had to go on.
    if service.region_list != 0
        || service.flags
            & (service_flags::RATES | service_flags::SELECTS | service_flags::SERVER_NAMES)
            != 0
        || packet.ttl <= 1
        || guard::is_martian(&packet.key.source, &packet.key.destination)
    {
        return None;
    }
    let pool = world.pool(service.pool)?;
    let chosen = choose_in(world, settings, service, pool, &head.packet().key, 0)?;
    let member = world.member(chosen)?;
    let spot = Spot::of(world, shape, packet.protocol, &head.packet().key)?;
    let new = |packet: &Packet| Flow {
        member: chosen,
        generation: member.generation,
        service: at,
        epoch: service.epoch,
        seen_s: now.s as u32,
        mode: service.mode,
        state: if packet.is_tcp() { flow_state::OPENING } else { flow_state::OPEN },
        ..Flow::default()
    };
    if service.mode != mode::NAT {
        let known = open_way(head, world, (chosen, member), service.mode, now)?;
        let (way, mut slot) = spot.room(world, shape)?;
        spot.take(way)?;
        let packet = head.packet();
        let flow = new(&packet);
        count_new(world, at, chosen);
        let sent = send(head, world, target, &flow, (member, &known.hop));
        world.fill(&mut slot, Slot { key: packet.key, flow });
        spot.word.make_ready(spot.place, way);
        return Some(sent);
    }
    let translated_key = translated_key(head, world, service, member)?;
    // Little stands between the two buckets, so the CPU waits for both at once.
    let other = Spot::of(world, shape, packet.protocol, &translated_key.reversed())?;
    let known = open_way(head, world, (chosen, member), mode::NAT, now)?;
    let (way, mut slot) = spot.room(world, shape)?;
    let (other_way, mut other_slot) = other.room(world, shape)?;
    other.take(other_way)?;
    if spot.take(way).is_none() {
        other.word.add(other.place.tag_in(other_way).wrapping_neg());
        return None;
    }
    count_new(world, at, chosen);
    let packet = head.packet();
    let return_hop = next_hop::return_hop(head, &packet).unwrap_or_default();
    let (flags, state) = (flow_flags::TRANSLATED, flow_state::OPENING);
    let flow = Flow { translated_key, return_hop, flags, state, mode: mode::NAT, ..new(&packet) };
    let sent = send(head, world, target, &flow, (member, &known.hop));
    let (key, answering) = reverse(&packet.key, &flow);
    world.fill(&mut other_slot, Slot { key, flow: answering });
    world.fill(&mut slot, Slot { key: packet.key, flow });
    // The member's direction comes first: a flow that lacks it begins anew.
    other.word.make_ready(other.place, other_way);
    spot.word.make_ready(spot.place, way);
    Some(sent)
}

/// What the packets of a new flow of NAT become, if nobody else has that port.
#[inline(always)]
fn translated_key(
    head: &impl Plain,
    world: &impl World,
    service: &Service,
    member: &Member,
) -> Option<FlowKey> {
    let packet = head.packet();
    let mut translated_key = port_allocation::towards(&packet.key, service, member);
    if service.flags & service_flags::OWN_SOURCE != 0 {
        let source = port_allocation::own_source(world, service)?;
        translated_key.source_port =
            port_allocation::port(world, source.port_at.into(), source.port_count.into());
        translated_key.source = source.address;
    }
    if packet.has(marks::IPV4) {
        // NAT keeps the family, which the compiler does not know.
        translated_key.source = Address::ipv4(translated_key.source.0[3]);
        translated_key.destination = Address::ipv4(translated_key.destination.0[3]);
    }
    Some(translated_key)
}

impl<'a, W: Shortcuts> Spot<'a, W> {
    /// A free way and its slot, where nobody can have the key.
    #[inline(always)]
    fn room(&self, world: &'a W, shape: &Shape) -> Option<(Ways, W::MutRef<'a, Slot>)> {
        let way = self.seen.room_for(self.place)?;
        Some((way, world.flow_slot(shape.slot(self.place.bucket, way))?))
    }

    /// Takes a way, unless the bucket has changed.
    #[inline(always)]
    fn take(&self, way: Ways) -> Option<()> {
        self.word.exchange(self.seen, self.seen.with(self.place, way)).then_some(())
    }
}
