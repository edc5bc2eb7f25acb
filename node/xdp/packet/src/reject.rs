//! Responds to packets that can't be forwarded: a TCP reset or ICMP port unreachable where no member is available, and ICMP
//! time exceeded where the TTL has expired.
//!
//! Invariant: resets, ICMP errors and non-first fragments get no response (RFC 1812 §4.3.2.7), and a CPU sends at most
//! `budget_per_s` responses in a second.

use crate::bytes::word;
use crate::choice::pool_of;
use crate::forward::served;
use crate::frame::Frame;
use crate::guard;
use crate::icmp;
use crate::layout::{Drop, Hop, POOL_IS_DOWN};
use crate::next_hop;
use crate::options::SynOptions;
use crate::packet::{Packet, TCP_BYTES, marks, tcp_flags};
use crate::segment::{Options, Segment};
use crate::too_big;
use crate::verdict::{Fate, Verdict};
use crate::world::World;

/// Responds to a packet that was counted as dropped for `reason`, a [`Drop`].
#[inline(always)]
pub fn reject<W: World>(frame: &mut W::Frame, world: &W, reason: u32) -> Verdict {
    let dropped = Verdict { fate: Fate::Drop, detail: reason, service: 0 };
    respond(frame, world, reason == Drop::NoMember as u32).unwrap_or(dropped)
}

#[inline(always)]
fn respond<W: World>(frame: &mut W::Frame, world: &W, has_no_member: bool) -> Option<Verdict> {
    let settings = world.settings()?;
    let mut packet = Packet::default();
    packet.read(frame)?;
    if packet.has(marks::LATER_FRAGMENT) {
        return None;
    }
    packet.read_ports(frame)?;
    let (client, server) = (&packet.key.source, &packet.key.destination);
    if packet.tcp_flags & tcp_flags::RST != 0 || guard::is_martian(client, server) {
        return None;
    }
    if has_no_member {
        let service = served(world, settings, &packet)?.service;
        if world.pool(pool_of(world, service, client))?.chunk_at != POOL_IS_DOWN {
            return None;
        }
    }
    if !world.spend_on_rejection(settings.budget_per_s) {
        return None;
    }
    let hop = next_hop::return_hop(frame, &packet)?;
    if has_no_member && packet.is_tcp() {
        return reset(frame, &packet, &hop);
    }
    let is_ipv4 = packet.has(marks::IPV4);
    let kind =
        if has_no_member { icmp::port_unreachable(is_ipv4) } else { icmp::time_exceeded(is_ipv4) };
    let [a, b] = kind.map(|byte| frame.barrier_var(byte.into()) as u8);
    too_big::send_error(frame, &packet, &hop, |sum, quoted_bytes| {
        icmp::error([a, b], server, client, sum, quoted_bytes)
    })
}

/// Turns a client's TCP segment into the RST that answers it.
pub fn reset_client(frame: &mut impl Frame) -> Option<()> {
    let mut packet = Packet::default();
    packet.read(frame)?;
    packet.read_ports(frame)?;
    let hop = next_hop::return_hop(frame, &packet)?;
    reset(frame, &packet, &hop).map(drop)
}

/// Replaces a segment with the reset that a closed port sends (RFC 9293 §3.10.7.1).
#[inline(always)]
fn reset(frame: &mut impl Frame, packet: &Packet, hop: &Hop) -> Option<Verdict> {
    let header = frame.bytes::<TCP_BYTES>(packet.transport_at)?;
    let (sequence, acknowledgement, flags) = if packet.tcp_flags & tcp_flags::ACK != 0 {
        (u32::from_be(word::<8, _>(header)), 0, tcp_flags::RST)
    } else {
        // Only a SYN lacks ACK, and it takes one sequence number.
        let content = packet.transport_bytes().saturating_sub(usize::from(header[12] >> 4) * 4);
        let next = u32::from_be(word::<4, _>(header)).wrapping_add(content as u32 + 1);
        (0, next, tcp_flags::RST | tcp_flags::ACK)
    };
    let options = Options::new(frame, &SynOptions::default());
    let key = packet.key.reversed();
    Segment { key, sequence, acknowledgement, flags, window: 0, options }
        .write(frame, packet, hop)?;
    Some(Verdict::send(hop.interface))
}
