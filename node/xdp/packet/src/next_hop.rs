//! Resolves the next hop of a packet, and writes its Ethernet header.
//!
//! Invariant: every transmitted frame starts with a complete, newly written Ethernet header.

use crate::bytes::{set_half, set_word, word};
use crate::frame::Frame;
use crate::layout::{Address, Drop, Flow, Hop, KEPT_TAGS, Member};
use crate::packet::{ETHERNET_BYTES, Packet};
use crate::world::{Route, World};

/// How long a member's next hop is cached, in nanoseconds. A changed route or MAC address takes effect within this
/// time.
const CACHE_TTL_NS: u64 = 100_000_000;
/// How long to wait before another lookup if the next hop's MAC address is unresolved, in nanoseconds.
const UNRESOLVED_RETRY_NS: u64 = 10_000_000;

/// The next hop to a member. A cached hop stays in use while the kernel resolves its MAC address again.
#[inline(always)]
pub(crate) fn to_member(
    world: &impl World,
    at: u32,
    member: &Member,
    is_on_link: bool,
    now_ns: u64,
) -> Result<Hop, Drop> {
    let mut known = world.cached_hop(at).ok_or(Drop::NoRoute)?;
    if known.until_ns <= now_ns {
        known.until_ns = now_ns + CACHE_TTL_NS;
        match world.route(&member.node_address, &member.address) {
            Route::Known { hop, is_on_link: is_next } if is_next || !is_on_link => known.hop = hop,
            Route::NoNeighbour => {
                known.until_ns = now_ns + UNRESOLVED_RETRY_NS;
                world.resolve_neighbour(false);
            }
            _ => known.hop.interface = 0,
        }
    }
    if known.hop.interface == 0 { Err(Drop::NoRoute) } else { Ok(known.hop) }
}

/// The next hop to the client of a NAT flow: the learned return hop, or a FIB lookup if no client packet has arrived
/// yet.
#[inline(always)]
pub(crate) fn to_client_of(world: &impl World, flow: &Flow) -> Result<Hop, Drop> {
    if flow.return_hop.interface != 0 {
        return Ok(flow.return_hop);
    }
    to_client(world, &flow.translated_key.source, &flow.translated_key.destination)
}

/// Looks up the next hop to a client in the FIB.
#[inline(always)]
pub(crate) fn to_client(world: &impl World, from: &Address, client: &Address) -> Result<Hop, Drop> {
    match world.route(from, client) {
        Route::Known { hop, .. } => Ok(hop),
        // A client that awaits a reply sends nothing to learn the hop from, so resolve it. The member will retransmit.
        Route::NoNeighbour => {
            world.resolve_neighbour(true);
            Err(Drop::NoRoute)
        }
        Route::None => Err(Drop::NoRoute),
    }
}

/// The return hop: the interface, MAC address and VLAN tags that a packet came from.
#[inline(always)]
pub(crate) fn return_hop(frame: &impl Frame, packet: &Packet) -> Option<Hop> {
    let header = frame.bytes::<12>(0)?;
    let came = [word::<0, _>(header), word::<4, _>(header), word::<8, _>(header)];
    Some(Hop { interface: frame.interface(), link: Hop::reverse_link(came), tags: packet.tags })
}

/// Writes the Ethernet header for `hop`, and inserts `grown_bytes` bytes after it, or removes bytes if that is
/// negative. Returns the offset after the Ethernet header.
#[inline(always)]
pub(crate) fn write(
    frame: &mut impl Frame,
    packet: &Packet,
    hop: &Hop,
    grown_bytes: i32,
    ether_type: u16,
) -> Option<usize> {
    let tags = if hop.tags[0] == KEPT_TAGS { packet.tags } else { hop.tags };
    let tag_count = usize::from(tags[0] != 0) + usize::from(tags[1] != 0);
    let link_bytes = ETHERNET_BYTES + 4 * tag_count;
    let grown = link_bytes as i32 + grown_bytes - packet.network_at as i32;
    if grown != 0 && !frame.grow_head(grown) {
        return None;
    }
    let header = frame.bytes_mut::<ETHERNET_BYTES>(0)?;
    set_word::<0, _>(header, hop.link[0]);
    set_word::<4, _>(header, hop.link[1]);
    set_word::<8, _>(header, hop.link[2]);
    set_half::<12, _>(header, ether_type);
    if tag_count != 0 {
        set_word::<0, _>(frame.bytes_mut::<4>(12)?, tags[0]);
        if tag_count == 2 {
            set_word::<0, _>(frame.bytes_mut::<4>(16)?, tags[1]);
        }
        set_half::<0, _>(frame.bytes_mut::<2>(link_bytes - 2)?, ether_type);
    }
    Some(link_bytes)
}
