//! Selects the member of a new flow by QUIC connection ID, source persistence and weighted least connections.
//!
//! It is a program of its own, because the verifier would check its loop once for each path of a larger one. It only notes the
//! member; the packet then takes the slow path again, which opens the flow.
//!
//! Invariant: without a server ID, a persistence entry or a less loaded member, the flow gets the member of the lookup table.

use crate::choice::{choose_in, pool_of};
use crate::forward::{Context, Served, counted, limit, served};
use crate::frame::Frame;
use crate::layout::{
    Address, CLIENT_PROTOCOL, Client, ClientKey, Drop, Selection, Service, member_flags, mode,
    service_flags,
};
use crate::packet::{Packet, UDP_BYTES, marks};
use crate::verdict::{Fate, Verdict};
use crate::world::World;
use crate::{fragment, quic};

/// A client that keeps opening connections is synced once in 2³ s.
const SYNC_SHIFT: u32 = 3;
/// The flags of a member that keeps its clients.
const USABLE: u16 = member_flags::SERVES | member_flags::IS_UP;

/// Selects the member for a packet that has no flow.
#[inline(always)]
pub fn select<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    world.set_selected(0);
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    if packet.read(frame).is_none() || read_ports(frame, world, &mut packet).is_none() {
        return Verdict::PASS;
    }
    let Some(served) = served(world, settings, &packet) else { return Verdict::PASS };
    if served.service.flags & service_flags::SELECTS == 0 {
        return Verdict::of(Fate::Fragment);
    }
    let server_id = frame.barrier_var(server_id(frame, &packet, served.service).into()) as u16;
    let verdict =
        member_for(&Context::new(world, settings), &packet, served, server_id).map(|member| {
            world.set_selected(member);
            Verdict::of(Fate::Fragment)
        });
    counted(world, served.at, verdict)
}

/// The member that a client persists to, if that is available.
#[inline(always)]
pub(crate) fn persistent_member(
    world: &impl World,
    service: &Service,
    client: &Address,
) -> Option<u32> {
    if service.flags & service_flags::PERSISTS == 0 {
        return None;
    }
    let selection = world.selection(Selection::key(pool_of(world, service, client), 0))?;
    let entry = world.client(&client_key(service, selection, client))?;
    is_usable(world, &entry).then_some(entry.member)
}

/// Whether the connection ID in a packet names a usable member other than `member`. A client has then migrated to the port of
/// another client's flow.
#[inline(always)]
pub(crate) fn names_another_member(
    frame: &impl Frame,
    world: &impl World,
    packet: &Packet,
    service: &Service,
    member: u32,
) -> bool {
    let server_id = frame.barrier_var(server_id(frame, packet, service).into()) as u16;
    server_id != 0
        && named_member(world, pool_of(world, service, &packet.key.source), server_id)
            .is_some_and(|named| named != member)
}

#[inline(always)]
fn read_ports<W: World>(frame: &mut W::Frame, world: &W, packet: &mut Packet) -> Option<()> {
    if !packet.has(marks::LATER_FRAGMENT) {
        return packet.read_ports(frame);
    }
    let ports = world.fragment(&fragment::key_of(packet))?;
    (packet.key.source_port, packet.key.destination_port) =
        (ports.source_port, ports.destination_port);
    Some(())
}

/// The QUIC server that a packet names; 0 if none.
#[inline(always)]
fn server_id(frame: &impl Frame, packet: &Packet, service: &Service) -> u16 {
    if service.flags & service_flags::QUIC_LB == 0 || packet.has(marks::LATER_FRAGMENT) {
        return 0;
    }
    frame.bytes(packet.transport_at + UDP_BYTES).map_or(0, quic::server_id)
}

/// The member with a QUIC server ID, if it still serves its clients.
#[inline(always)]
fn named_member(world: &impl World, pool_at: u32, server_id: u16) -> Option<u32> {
    let (key, index) = Selection::of_server_id(pool_at, server_id);
    let place = world.selection(key)?.candidates.get(index)?.member;
    (place != 0 && world.member(place)?.flags & USABLE == USABLE).then_some(place)
}

#[inline(always)]
fn member_for<W: World>(
    context: &Context<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    server_id: u16,
) -> Result<u32, Verdict> {
    const NO_MEMBER: Verdict = Verdict::reject(Drop::NoMember);
    let (world, service) = (context.world, served.service);
    limit(context, packet, served, true)?;
    let pool_at = pool_of(world, service, &packet.key.source);
    if server_id != 0
        && let Some(member) = named_member(world, pool_at, server_id)
    {
        return Ok(member);
    }
    let pool = world.pool(pool_at).ok_or(NO_MEMBER)?;
    let hashed = choose_in(world, context.settings, service, pool, &packet.key, 0).unwrap_or(0);
    let or_reject = |member: u32| if member == 0 { Err(NO_MEMBER) } else { Ok(member) };
    let Some(selection) = world.selection(Selection::key(pool_at, 0)) else {
        return or_reject(hashed);
    };
    let key = client_key(service, selection, &packet.key.source);
    let persists = service.flags & service_flags::PERSISTS != 0;
    let before = if persists { world.client(&key) } else { None };
    let seen = Client { service: served.at, seen_s: context.now_s(), ..Client::default() };
    if let Some(before) = before.filter(|before| is_usable(world, before)) {
        let entry = Client { member: before.member, generation: before.generation, ..seen };
        world.renew_client(&key, &entry);
        if (before.seen_s ^ entry.seen_s) >> SYNC_SHIFT | before.is_from_peer != 0 {
            sync(world, &key, &entry);
        }
        return Ok(entry.member);
    }
    // A segment from the middle of a connection is forged, or of a flow that was forgotten: only the hash can find its member.
    if hashed == 0 || !opens_connection(packet, service) {
        return or_reject(hashed);
    }
    let member = least_loaded(world, pool_at, selection, hashed);
    if !persists {
        return Ok(member);
    }
    let generation = world.member(member).ok_or(NO_MEMBER)?.generation;
    let entry = Client { member, generation, ..seen };
    if world.store_client(&key, &entry, before.is_none()) {
        sync(world, &key, &entry);
        return Ok(member);
    }
    // Another CPU has just entered this client. Or the table is full, and the hash of the address keeps the client in place.
    or_reject(world.client(&key).map_or(hashed, |entry| entry.member))
}

/// With SYN cookies in mode `nat`, the ACK that returns the cookie opens the connection.
#[inline(always)]
const fn opens_connection(packet: &Packet, service: &Service) -> bool {
    !packet.is_tcp()
        || packet.is_syn()
        || service.mode == mode::NAT && service.flags & service_flags::COOKIES != 0
}

/// The candidate with the fewest active connections per weight. Ties go to `hashed`, so that they follow the weights too. Of a
/// pool with several pages, one is drawn at random.
#[inline(always)]
fn least_loaded(world: &impl World, pool_at: u32, first: &Selection, hashed: u32) -> u32 {
    if first.page_count == 0 {
        return hashed;
    }
    let page = if first.page_count == 1 { 0 } else { world.random() % first.page_count };
    let Some(page) = world.selection(Selection::key(pool_at, page)) else { return hashed };
    // Any candidate beats weight 0.
    let mut best = (hashed, u64::from(u32::MAX), 0_u64);
    for candidate in &page.candidates {
        let weight = u64::from(candidate.weight);
        if weight == 0 {
            break;
        }
        let load = u64::from(world.load(candidate.member));
        let wins_ties = u64::from(candidate.member == hashed);
        if load * best.2 < best.1 * weight + wins_ties {
            best = (candidate.member, load, weight);
        }
    }
    best.0
}

#[inline(always)]
fn client_key(service: &Service, selection: &Selection, client: &Address) -> ClientKey {
    let bits = if client.is_ipv4() { service.ipv4_sticky_bits } else { service.ipv6_sticky_bits };
    ClientKey { network: client.network(bits), table: selection.table, prefix_bits: bits.into() }
}

/// Whether the member of an entry takes its clients: also while it is disabled, and until the deadline of a drain.
#[inline(always)]
fn is_usable(world: &impl World, entry: &Client) -> bool {
    world.member(entry.member).is_some_and(|member| {
        member.generation == entry.generation && member.flags & USABLE == USABLE
    })
}

#[inline(always)]
fn sync(world: &impl World, key: &ClientKey, entry: &Client) {
    world.report_flow(CLIENT_PROTOCOL, &key.to_flow(), &entry.to_flow());
}
