//! Remembers new flows, and finds ports for those of NAT.
//!
//! Invariant: two clients never look the same to one member. A port is taken by entering the member's direction, which fails
//! where somebody has it.

use crate::flow::{Draft, reverse};
use crate::layout::{Drop, FlowKey, Member, Service, SourceAddress, flow_flags, service_flags};
use crate::world::World;

/// How many ports are tried.
const TRY_MAX_COUNT: u32 = 16;
/// Ports below are for servers.
const FIRST_CLIENT_PORT: u32 = 1_024;

/// Finds out what the packets of a new flow of NAT become, and remembers the member's direction of it.
#[inline(always)]
pub(crate) fn claim<W: World>(
    world: &W,
    protocol: u8,
    key: &FlowKey,
    service: &Service,
    member: &Member,
    draft: &mut Draft,
) -> Result<(), Drop> {
    let is_one_way = service.flags & service_flags::ONE_WAY != 0;
    draft.flow.becomes = towards(key, service, member);
    let (mut port_at, mut port_count) = (FIRST_CLIENT_PORT, 65_536 - FIRST_CLIENT_PORT);
    let has_own_source = service.flags & service_flags::OWN_SOURCE != 0;
    if has_own_source {
        let source = own_source(world, service).ok_or(Drop::NoPort)?;
        draft.flow.becomes.source = source.address;
        (port_at, port_count) = (u32::from(source.port_at), u32::from(source.port_count));
    }
    (draft.answer, draft.answering) = reverse(key, &draft.flow);
    // Without a source of the node's own, the client keeps its port unless another client has that at this member.
    let (mut needs_port, mut is_new) = (has_own_source, true);
    for _ in 0..TRY_MAX_COUNT {
        if needs_port {
            let port = port(world, port_at, port_count);
            (draft.flow.becomes.source_port, draft.answer.destination_port) = (port, port);
        }
        if is_one_way || world.remember(protocol, &draft.answer, &draft.answering, is_new) {
            return Ok(());
        }
        is_new = needs_port || !is_new || !comes_again(world, protocol, draft);
        needs_port = is_new;
    }
    Err(Drop::NoPort)
}

/// What a client's packets become that keep their source.
#[inline(always)]
pub(crate) fn towards(key: &FlowKey, service: &Service, member: &Member) -> FlowKey {
    // All ones where the port stays. A choice between two places in memory would keep the packet out of registers.
    let keeps_port = (((service.flags / service_flags::KEEP_PORT) & 1) as u16).wrapping_neg();
    FlowKey {
        source: key.source,
        destination: member.address,
        source_port: key.source_port,
        destination_port: key.destination_port & keeps_port | member.port & !keeps_port,
    }
}

/// One of the addresses of full NAT, by chance.
#[inline(always)]
pub(crate) fn own_source<'a>(
    world: &'a impl World,
    service: &Service,
) -> Option<&'a SourceAddress> {
    world.source(service.source_at + share(world.random(), service.source_count))
}

/// One of `count` ports, by chance, as in packets.
#[inline(always)]
pub(crate) fn port(world: &impl World, first: u32, count: u32) -> u16 {
    ((first + share(world.random(), count)) as u16).to_be()
}

/// Whether it is the same client that has the member's direction already.
#[inline(always)]
fn comes_again<W: World>(world: &W, protocol: u8, draft: &Draft) -> bool {
    world.flow(protocol, &draft.answer).is_some_and(|known| {
        known.flags & flow_flags::TO_CLIENT != 0 && known.becomes.is(&draft.answering.becomes)
    })
}

/// A place below `count`, by chance.
#[inline(always)]
const fn share(chance: u32, count: u32) -> u32 {
    ((chance as u64 * count as u64) >> 32) as u32
}
