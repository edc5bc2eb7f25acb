//! Sets up the translation of a new NAT flow, and allocates its source port.
//!
//! Invariant: two clients never have the same address and port at one member. A port is allocated by inserting the
//! reply direction, which fails if that key is already in use.

use crate::flow::{Draft, reverse};
use crate::layout::{Drop, FlowKey, Member, Service, SourceAddress, flow_flags, service_flags};
use crate::world::World;

/// Maximum number of attempts to find a free port.
const TRY_MAX_COUNT: u32 = 16;
/// Lower ports are reserved for servers.
const FIRST_CLIENT_PORT: u32 = 1_024;

/// Computes the translated addresses and ports of a new NAT flow, and inserts its reply direction.
#[inline(always)]
pub(crate) fn allocate_port<W: World>(
    world: &W,
    protocol: u8,
    key: &FlowKey,
    service: &Service,
    member: &Member,
    draft: &mut Draft,
) -> Result<(), Drop> {
    let is_one_way = service.flags & service_flags::ONE_WAY != 0;
    draft.flow.translated_key = towards(key, service, member);
    let (mut port_at, mut port_count) = (FIRST_CLIENT_PORT, 65_536 - FIRST_CLIENT_PORT);
    let has_own_source = service.flags & service_flags::OWN_SOURCE != 0;
    if has_own_source {
        let source = own_source(world, service).ok_or(Drop::NoPort)?;
        draft.flow.translated_key.source = source.address;
        (port_at, port_count) = (u32::from(source.port_at), u32::from(source.port_count));
    }
    (draft.reply_key, draft.reply) = reverse(key, &draft.flow);
    // Without SNAT the client keeps its port, unless another flow to this member already uses that address and port.
    let (mut needs_port, mut is_new) = (has_own_source, true);
    for _ in 0..TRY_MAX_COUNT {
        if needs_port {
            let port = port(world, port_at, port_count);
            (draft.flow.translated_key.source_port, draft.reply_key.destination_port) =
                (port, port);
        }
        if is_one_way || world.insert_flow(protocol, &draft.reply_key, &draft.reply, is_new) {
            return Ok(());
        }
        is_new = needs_port || !is_new || !is_same_client(world, protocol, draft);
        needs_port = is_new;
    }
    Err(Drop::NoPort)
}

/// The translated key with destination NAT only: the source is unchanged.
#[inline(always)]
pub(crate) fn towards(key: &FlowKey, service: &Service, member: &Member) -> FlowKey {
    // All ones if the port is kept. Selecting between two memory locations would force the packet out of registers.
    let keeps_port = (((service.flags / service_flags::KEEP_PORT) & 1) as u16).wrapping_neg();
    FlowKey {
        source: key.source,
        destination: member.address,
        source_port: key.source_port,
        destination_port: key.destination_port & keeps_port | member.port & !keeps_port,
    }
}

/// Picks a random SNAT address.
#[inline(always)]
pub(crate) fn own_source<'a>(
    world: &'a impl World,
    service: &Service,
) -> Option<&'a SourceAddress> {
    world.source(service.source_at + share(world.random(), service.source_count))
}

/// Picks a random port out of `count` from `first`, and returns it in network byte order.
#[inline(always)]
pub(crate) fn port(world: &impl World, first: u32, count: u32) -> u16 {
    ((first + share(world.random(), count)) as u16).to_be()
}

/// Whether the existing entry for the reply direction belongs to the same client.
#[inline(always)]
fn is_same_client<W: World>(world: &W, protocol: u8, draft: &Draft) -> bool {
    world.flow(protocol, &draft.reply_key).is_some_and(|known| {
        known.flags & flow_flags::TO_CLIENT != 0
            && known.translated_key.is(&draft.reply.translated_key)
    })
}

/// Scales a random number to the range `0..count`.
#[inline(always)]
const fn share(chance: u32, count: u32) -> u32 {
    ((chance as u64 * count as u64) >> 32) as u32
}
