//! Sends a packet on: where to, and what Ethernet says of it.
//!
//! Invariant: a frame that is sent begins with a whole Ethernet header of its own.

use crate::bytes::{set_half, set_word, word};
use crate::frame::Frame;
use crate::layout::{Address, Drop, Flow, Hop, KEPT_TAGS, Member};
use crate::packet::{LINK_BYTES, Packet};
use crate::world::{Route, World};

/// For how long a way to a member holds, in ns: so soon another route or hardware address counts.
const HOLDS_NS: u64 = 100_000_000;
/// The same where none was found.
const MISSING_NS: u64 = 10_000_000;

/// The way to a member. A way that was good stays while the kernel finds out the hardware address once more.
#[inline(always)]
pub(crate) fn to_member(
    world: &impl World,
    at: u32,
    member: &Member,
    is_on_link: bool,
    now_ns: u64,
) -> Result<Hop, Drop> {
    let mut known = world.known_hop(at).ok_or(Drop::NoRoute)?;
    if known.until_ns <= now_ns {
        known.until_ns = now_ns + HOLDS_NS;
        match world.route(&member.node_address, &member.address) {
            Route::Known { hop, is_on_link: is_next } if is_next || !is_on_link => known.hop = hop,
            Route::NoNeighbour => {
                known.until_ns = now_ns + MISSING_NS;
                world.tell_neighbour(false);
            }
            _ => known.hop.interface = 0,
        }
    }
    if known.hop.interface == 0 { Err(Drop::NoRoute) } else { Ok(known.hop) }
}

/// The way to the client of a flow of NAT: where its packets come from. Where none has come yet, the kernel's.
#[inline(always)]
pub(crate) fn to_client_of(world: &impl World, flow: &Flow) -> Result<Hop, Drop> {
    if flow.back.interface != 0 {
        return Ok(flow.back);
    }
    to_client(world, &flow.becomes.source, &flow.becomes.destination)
}

/// The kernel's way to a client.
#[inline(always)]
pub(crate) fn to_client(world: &impl World, from: &Address, client: &Address) -> Result<Hop, Drop> {
    match world.route(from, client) {
        Route::Known { hop, .. } => Ok(hop),
        // A client that waits for an answer sends nothing that would show the way. The member sends again.
        Route::NoNeighbour => {
            world.tell_neighbour(true);
            Err(Drop::NoRoute)
        }
        Route::None => Err(Drop::NoRoute),
    }
}

/// The way back to where a packet came from.
#[inline(always)]
pub(crate) fn back(frame: &impl Frame, packet: &Packet) -> Option<Hop> {
    let header = frame.bytes::<12>(0)?;
    let came = [word::<0, _>(header), word::<4, _>(header), word::<8, _>(header)];
    Some(Hop { interface: frame.interface(), link: Hop::answer(came), tags: packet.tags })
}

/// Gives the frame the Ethernet header of its way, and `grown_bytes` more behind it than there were, or fewer where that is
/// negative. Returns where they begin.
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
    let link_bytes = LINK_BYTES + 4 * tag_count;
    let grown = link_bytes as i32 + grown_bytes - packet.network_at as i32;
    if grown != 0 && !frame.grow_head(grown) {
        return None;
    }
    let header = frame.bytes_mut::<LINK_BYTES>(0)?;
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
