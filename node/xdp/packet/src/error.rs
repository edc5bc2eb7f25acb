//! Forwards ICMP errors about packets of flows to the original sender, with the addresses that this sender used.
//!
//! Invariant: any other ICMP error is passed to the network stack unmodified.

use crate::bytes::{half, set_half, set_word, word};
use crate::checksum::{Sum, changed, changed_udp};
use crate::choice::choose;
use crate::forward::{Context, Served, counted, is_ttl_expired, served, to_member};
use crate::frame::Frame;
use crate::icmp::{HEADER_BYTES, concerns_flows};
use crate::layout::{Drop, Flow, FlowKey, flow_flags, mode};
use crate::next_hop;
use crate::packet::{IPV4_BYTES, IPV6_BYTES, Packet, marks, protocol};
use crate::translate::{rewrite_addresses, set_addresses};
use crate::verdict::{Fate, Verdict};
use crate::world::World;

/// Processes an ICMP error.
#[inline(always)]
pub fn error<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    if packet.read(frame).is_none() || packet.has(marks::FIRST_FRAGMENT | marks::LATER_FRAGMENT) {
        return Verdict::PASS;
    }
    let is_ipv4 = packet.has(marks::IPV4);
    let Some(header) = frame.bytes::<HEADER_BYTES>(packet.transport_at) else {
        return Verdict::PASS;
    };
    if !concerns_flows(is_ipv4, header) {
        return Verdict::PASS;
    }
    let mtu = mtu(is_ipv4, header);
    let Some(quoted) = quoted(frame, packet.transport_at + HEADER_BYTES, is_ipv4) else {
        return Verdict::PASS;
    };
    let context = Context::new(world, settings);
    // A reply from a member has the virtual IP address as its source, whether or not it passed through this node.
    if settings.may_serve(&quoted.key.destination)
        && let Some(served) = served(world, settings, &quoted)
    {
        let verdict = forward_error_to_member(frame, &context, &packet, &quoted, served);
        return counted(world, served.at, verdict);
    }
    if settings.may_answer(&quoted.key.source)
        && let Some(flow) = world.flow(quoted.protocol, &quoted.key)
        && flow.flags & flow_flags::TO_CLIENT != 0
    {
        let service = flow.service;
        return counted(
            world,
            service,
            forward_error_to_client(frame, &context, &packet, &quoted, &flow),
        );
    }
    if mtu == 0 { Verdict::PASS } else { Verdict::of(Fate::Relay) }
}

/// The MTU reported by a "fragmentation needed" or "packet too big" error, in bytes. Returns 0 for other errors.
#[inline(always)]
pub(crate) fn mtu(is_ipv4: bool, header: &[u8; HEADER_BYTES]) -> u32 {
    match (is_ipv4, header[0], header[1]) {
        (true, 3, 4) => u32::from(u16::from_be(half::<6, _>(header))),
        (false, 2, _) => u32::from_be(word::<4, _>(header)),
        _ => 0,
    }
}

/// Parses the packet that an ICMP error quotes, which often ends 8 bytes after the IP header. The key is reversed,
/// because the flow is stored under the key of the opposite direction.
#[inline(always)]
pub(crate) fn quoted(frame: &impl Frame, at: usize, is_ipv4: bool) -> Option<Packet> {
    let mut quoted = Packet { network_at: at, ..Packet::default() };
    if is_ipv4 {
        quoted.read_ipv4(frame)?;
    } else {
        quoted.read_ipv6(frame)?;
    }
    let ports = frame.bytes::<4>(quoted.transport_at)?;
    quoted.key = FlowKey {
        source: quoted.key.destination,
        destination: quoted.key.source,
        source_port: half::<2, _>(ports),
        destination_port: half::<0, _>(ports),
    };
    quoted.marks = frame.barrier_var(quoted.marks);
    quoted.protocol = frame.barrier_var(quoted.protocol.into()) as u8;
    quoted.network_at = frame.barrier_var(quoted.network_at as u32) as usize & 0xff;
    quoted.transport_at = frame.barrier_var(quoted.transport_at as u32) as usize & 0x3fff;
    Some(quoted)
}

/// Forwards an error about a member's reply to that member.
#[inline(always)]
fn forward_error_to_member<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    quoted: &Packet,
    served: Served<'_>,
) -> Result<Verdict, Verdict> {
    if !context.world.spend(context.settings.budget_per_s) {
        return Err(Drop::Budget.into());
    }
    let mut draft = context.world.draft().ok_or(Drop::NoRoom)?;
    if let Some(flow) = context.world.flow(quoted.protocol, &quoted.key) {
        draft.flow = *flow;
    } else {
        // Every NAT connection has a flow, so this one belongs to a local socket or does not exist.
        if served.service.mode == mode::NAT || served.leaves != 0 {
            return Err(Verdict::PASS);
        }
        let member = choose(context.world, context.settings, served.service, &quoted.key);
        let member = member.ok_or(Drop::NoMember)?;
        draft.flow = Flow { member, mode: served.service.mode, ..Flow::default() };
    }
    let flow = &draft.flow;
    if flow.mode != mode::NAT {
        return to_member(frame, context, packet, served, flow, Sum::default());
    }
    let member = context.world.member(flow.member).ok_or(Drop::NoMember)?;
    let hop = next_hop::to_member(context.world, flow.member, member, false, context.now_ns)?;
    // Translate the quoted sequence number back from the client's sequence space to the member's.
    let shift = 0_u32.wrapping_sub(flow.sequence_delta);
    translate_error(frame, packet, quoted, &flow.translated_key, shift).ok_or(Drop::Malformed)?;
    next_hop::write(frame, packet, &hop, 0, packet.ether_type()).ok_or(Drop::NoRoom)?;
    Ok(Verdict::send(hop.interface))
}

/// Forwards an error about a client's packet to a NAT member back to that client.
#[inline(always)]
fn forward_error_to_client<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    quoted: &Packet,
    flow: &Flow,
) -> Result<Verdict, Verdict> {
    if !context.world.spend(context.settings.budget_per_s) {
        return Err(Drop::Budget.into());
    }
    let hop = next_hop::to_client_of(context.world, flow)?;
    translate_error(frame, packet, quoted, &flow.translated_key, 0).ok_or(Drop::Malformed)?;
    next_hop::write(frame, packet, &hop, 0, packet.ether_type()).ok_or(Drop::NoRoom)?;
    Ok(Verdict::send(hop.interface))
}

/// Translates an ICMP error and its quoted packet to the addresses that its receiver knows. `answer` is the key of the
/// packets that the receiver gets. `shift` is added to the quoted sequence number.
#[inline(always)]
fn translate_error(
    frame: &mut impl Frame,
    packet: &Packet,
    quoted: &Packet,
    answer: &FlowKey,
    shift: u32,
) -> Option<()> {
    if is_ttl_expired(packet, mode::NAT) {
        return None;
    }
    let mut change = translate_quoted(frame, quoted, answer, shift)?;
    // Translate the source only if the quoted packet's destination sent the error. Routers keep their own addresses.
    let is_from_receiver = packet.key.source.is(&quoted.key.source);
    let source = if is_from_receiver { &answer.source } else { &packet.key.source };
    let addresses = rewrite_addresses(frame, packet, source, &answer.destination)?;
    if !packet.has(marks::IPV4) {
        change = change.add_sum(addresses);
    }
    let message = frame.bytes_mut::<4>(packet.transport_at)?;
    let checksum = changed(half::<2, _>(message), change);
    set_half::<2, _>(message, checksum);
    Some(())
}

/// Translates the quoted packet, and returns the delta for the ICMP checksum.
#[inline(always)]
fn translate_quoted(
    frame: &mut impl Frame,
    quoted: &Packet,
    answer: &FlowKey,
    shift: u32,
) -> Option<Sum> {
    let addresses = Sum::default()
        .replace_address(&quoted.key.destination, &answer.destination)
        .replace_address(&quoted.key.source, &answer.source);
    let mut change = Sum::default();
    if quoted.has(marks::IPV4) {
        let header = frame.bytes_mut::<IPV4_BYTES>(quoted.network_at)?;
        // The updated header checksum compensates for the new addresses, so the sum of the header is unchanged.
        let checksum = changed(half::<10, _>(header), addresses);
        set_half::<10, _>(header, checksum);
        set_word::<12, _>(header, answer.destination.0[3]);
        set_word::<16, _>(header, answer.source.0[3]);
    } else {
        let header = frame.bytes_mut::<IPV6_BYTES>(quoted.network_at)?;
        set_addresses(header, &answer.destination, &answer.source);
        change = addresses;
    }
    let header = frame.bytes_mut::<8>(quoted.transport_at)?;
    set_half::<0, _>(header, answer.destination_port);
    set_half::<2, _>(header, answer.source_port);
    let mut content = Sum::default()
        .replace_u16(quoted.key.destination_port, answer.destination_port)
        .replace_u16(quoted.key.source_port, answer.source_port);
    if quoted.protocol == protocol::TCP {
        let old = word::<4, _>(header);
        let new = u32::from_be(old).wrapping_add(shift).to_be();
        set_word::<4, _>(header, new);
        content = content.replace_u32(old, new);
        // The quote often ends before the TCP checksum.
        if let Some(checksum) = frame.bytes_mut::<2>(quoted.transport_at + 16) {
            let old = half::<0, _>(checksum);
            let new = changed(old, content.add_sum(addresses));
            set_half::<0, _>(checksum, new);
            change = change.replace_u16(old, new);
        }
    } else {
        let old = half::<6, _>(header);
        let new = changed_udp(old, content.add_sum(addresses));
        set_half::<6, _>(header, new);
        change = change.replace_u16(old, new);
    }
    Some(change.add_sum(content))
}
