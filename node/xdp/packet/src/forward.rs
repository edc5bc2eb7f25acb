//! Forwards a TCP or UDP packet to the member or the client of its flow, or passes it to the network stack.
//!
//! Invariant: a packet that belongs to no virtual server is passed unmodified. An existing flow keeps its member while
//! that member serves, unless a QUIC connection ID names another.

use crate::bytes::word;
use crate::checksum::Sum;
use crate::cut::is_cut;
use crate::encap::{self, Encapsulation};
use crate::frame::Frame;
use crate::guard;
use crate::layout::{
    Drop, Flow, LISTENER_DRAINING, ListenerKey, Member, RateKey, Service, Settings, flow_flags,
    flow_state, member_flags, mode, service_flags,
};
use crate::new_flow::start_flow;
use crate::next_hop;
use crate::oversized::may_fragment;
use crate::packet::{Packet, marks, protocol, tcp_flags};
use crate::progress;
use crate::rate;
use crate::select::names_another_member;
use crate::translate::{decrement_ttl, translate};
use crate::verdict::{Fate, Verdict};
use crate::world::{Time, World};

/// The standard Ethernet MTU. Replies up to this size are not checked against the MTU of the client-side interface.
pub(crate) const ETHERNET_MTU: usize = 1_500;
/// Idle time, in seconds, after which a SYN may replace an established flow of which the node sees only one direction.
const SILENT_S: u32 = 60;

/// The context in which a packet is processed: the maps, the settings and the current time.
pub(crate) struct Context<'a, W> {
    pub(crate) world: &'a W,
    pub(crate) settings: &'a Settings,
    pub(crate) now_ns: u64,
    now_s: u32,
}

impl<'a, W: World> Context<'a, W> {
    /// Creates a context with the current time.
    #[inline(always)]
    pub(crate) fn new(world: &'a W, settings: &'a Settings) -> Self {
        Self::at(world, settings, world.now())
    }

    /// Creates a context with a time that the caller has already read.
    #[inline(always)]
    pub(crate) const fn at(world: &'a W, settings: &'a Settings, now: Time) -> Self {
        Self { world, settings, now_ns: now.ns, now_s: now.s as u32 }
    }

    /// The time since boot, in seconds.
    #[inline(always)]
    pub(crate) const fn now_s(&self) -> u32 {
        self.now_s
    }

    /// The Unix time in seconds, which all nodes share.
    #[inline(always)]
    pub(crate) const fn clock_s(&self) -> u64 {
        self.now_s().wrapping_add(self.settings.clock_offset_s) as u64
    }
}

/// The virtual server that a packet is addressed to.
#[derive(Clone, Copy)]
pub(crate) struct Served<'a> {
    /// Index into `SERVICES`.
    pub(crate) at: u32,
    pub(crate) service: &'a Service,
    /// Nonzero if the listener or the virtual server is draining, and accepts no new clients.
    pub(crate) leaves: u32,
}

impl ListenerKey {
    /// The listener key for a packet's destination.
    #[inline(always)]
    pub(crate) const fn of(packet: &Packet) -> Self {
        let (address, port) = (packet.key.destination, packet.key.destination_port);
        Self { address, port, protocol: packet.protocol, zero: 0 }
    }
}

/// Looks up the virtual server for a packet's destination address and port.
#[inline(always)]
pub(crate) fn served<'a, W: World>(
    world: &'a W,
    settings: &Settings,
    packet: &Packet,
) -> Option<Served<'a>> {
    let found = world.listener(&ListenerKey::of(packet), settings.listeners_epoch);
    let at = found & !LISTENER_DRAINING;
    if at == 0 {
        return None;
    }
    let service = world.service(at)?;
    let leaves = found & LISTENER_DRAINING | service.flags & service_flags::DRAINING;
    Some(Served { at, service, leaves })
}

/// Processes a packet whose IP header has been parsed.
#[inline(always)]
pub(crate) fn forward<W: World>(frame: &mut W::Frame, world: &W, packet: &mut Packet) -> Verdict {
    if matches!(packet.protocol, protocol::ICMP | protocol::ICMPV6) {
        let is_error = frame.bytes::<1>(packet.transport_at).is_some_and(|kind| {
            if packet.has(marks::IPV4) {
                matches!(kind[0], 3 | 11 | 12)
            } else {
                matches!(kind[0], 1..=4)
            }
        });
        return if is_error { Verdict::of(Fate::Error) } else { Verdict::PASS };
    }
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let is_served = settings.may_serve(&packet.key.destination);
    if !is_served && !may_be_reply(settings, packet) {
        return Verdict::PASS;
    }
    if !packet.has(marks::LATER_FRAGMENT) && packet.read_ports(frame).is_none() {
        return Verdict::PASS;
    }
    if is_served && let Some(served) = served(world, settings, packet) {
        // If a member has been selected, this is the packet's second pass, and it was sampled in the first.
        if served.at == settings.sampled_service && world.selected() == 0 {
            world.sample(frame, served.at, settings);
        }
        let verdict = from_client(frame, world, settings, packet, served);
        return counted(world, served.at, verdict);
    }
    if may_be_reply(settings, packet) {
        return from_member(frame, &Context::new(world, settings), packet);
    }
    Verdict::PASS
}

/// Whether a packet may be a reply from a NAT member to a client.
#[inline(always)]
pub(crate) fn may_be_reply(settings: &Settings, packet: &Packet) -> bool {
    settings.may_answer(&packet.key.source) || settings.may_answer(&packet.key.destination)
}

/// Unwraps the verdict from either variant, and counts the packet if it is dropped.
#[inline(always)]
pub(crate) fn counted(
    world: &impl World,
    service: u32,
    verdict: Result<Verdict, Verdict>,
) -> Verdict {
    let (Ok(verdict) | Err(verdict)) = verdict;
    if matches!(verdict.fate, Fate::Drop | Fate::Reject) {
        world.count_drop(service, verdict.detail);
    }
    verdict
}

#[inline(always)]
fn from_client<W: World>(
    frame: &mut W::Frame,
    world: &W,
    settings: &Settings,
    packet: &Packet,
    served: Served<'_>,
) -> Result<Verdict, Verdict> {
    let service = served.service;
    if packet.has(marks::MALFORMED) {
        return Err(Drop::Malformed.into());
    }
    if !guard::is_allowed(world, service, &packet.key.source) {
        return Err(Drop::Denied.into());
    }
    let context = &Context::new(world, settings);
    // BPF helpers need the key in memory. Passing a copy lets the parsed packet stay in registers.
    let key = packet.key;
    let mut known = None;
    if service.flags & service_flags::ONE_WAY == 0
        && let Some(mut flow) = context.world.flow(packet.protocol, &key)
    {
        if flow.flags & flow_flags::LOCAL != 0 {
            flow.seen_s = context.now_s();
            return Ok(Verdict::PASS);
        }
        if is_usable(context, packet, &flow)
            && !names_another_member(frame, world, packet, service, flow.member)
        {
            limit(context, packet, served, false)?;
            if may_ack_cookie(packet, service, &flow) {
                return Ok(Verdict::of(Fate::ChallengeResponse));
            }
            if flow.flags & flow_flags::SPLICED != 0 {
                let is_asking = flow.state == flow_state::CONNECTING;
                let fate = if is_asking { Fate::ChallengeResponse } else { Fate::Spliced };
                return Ok(Verdict::of(fate));
            }
            progress::from_client(frame, context, packet, service, &mut flow);
            known = Some(flow);
        } else if is_cut(world, packet, &flow) {
            return Ok(Verdict::of(Fate::Spliced));
        } else {
            progress::supersede(context, packet.protocol, &key, &mut flow);
        }
    }
    // Existing and new flows share one call to `to_member`, because the verifier checks every inlined copy.
    let mut draft = context.world.draft().ok_or(Drop::NoRoom)?;
    let flow: &Flow = if let Some(flow) = &known {
        flow
    } else {
        start_flow(frame, context, packet, served, &mut draft)?;
        &draft.flow
    };
    if service.flags & service_flags::SERVER_NAMES != 0
        && packet.is_syn()
        && flow.state == flow_state::OPENING
    {
        let header = frame.bytes::<8>(packet.transport_at).ok_or(Drop::Malformed)?;
        if !world.start_scan(&key, u32::from_be(word::<4, _>(header)).wrapping_add(1)) {
            return Err(Drop::NoRoom.into());
        }
    }
    to_member(frame, context, packet, served, flow, Sum::default())
}

/// Whether a packet can use this existing flow and its member.
#[inline(always)]
pub(crate) fn is_usable<W: World>(context: &Context<'_, W>, packet: &Packet, flow: &Flow) -> bool {
    let Some(member) = context.world.member(flow.member) else { return false };
    if !serves(member, packet, flow) {
        return false;
    }
    // A SYN on an established connection goes to its member, which can tell whether it is stale or spoofed
    // (RFC 5961 §4).
    !packet.is_syn()
        || flow.state == flow_state::OPENING
        || flow.state == flow_state::OPEN
            && (flow.flags & flow_flags::TRANSLATED != 0
                || context.now_s().wrapping_sub(flow.seen_s) < SILENT_S)
}

/// Whether `member` is still the flow's member, and accepts the flow's packets.
#[inline(always)]
pub(crate) const fn serves(member: &Member, packet: &Packet, flow: &Flow) -> bool {
    let needed = member_flags::SERVES | if packet.is_tcp() { 0 } else { member_flags::IS_UP };
    flow.generation == member.generation && member.flags & needed == needed
}

/// Whether a packet on a closed flow may acknowledge a SYN cookie. Clients reuse the ports of recently closed
/// connections.
#[inline(always)]
pub(crate) fn may_ack_cookie(packet: &Packet, service: &Service, flow: &Flow) -> bool {
    flow.state == flow_state::CLOSED
        && service.flags & service_flags::COOKIES != 0
        && service.mode == mode::NAT
        && packet.tcp_flags & (tcp_flags::SYN | tcp_flags::RST | tcp_flags::ACK) == tcp_flags::ACK
}

/// Applies the per-source rate limits to a packet.
#[inline(always)]
pub(crate) fn limit<W: World>(
    context: &Context<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    is_new_flow: bool,
) -> Result<(), Drop> {
    let service = served.service;
    if service.flags & service_flags::RATES == 0 {
        return Ok(());
    }
    let bits = if packet.has(marks::IPV4) { service.ipv4_bits } else { service.ipv6_bits };
    let key = RateKey { address: packet.key.source.network(bits), service: served.at };
    let Some(mut left) = context.world.rate(&key, &rate::fresh(service, context.now_ns)) else {
        return Ok(());
    };
    rate::take(&mut left, service, context.now_ns, is_new_flow).map_or(Ok(()), Err)
}

/// Sends a packet to the member of its flow. `change` is the checksum delta of any changes already made to it.
#[inline(always)]
pub(crate) fn to_member<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    flow: &Flow,
    change: Sum,
) -> Result<Verdict, Verdict> {
    let member = context.world.member(flow.member).ok_or(Drop::NoMember)?;
    let is_last_hop = served.service.flags & service_flags::LAST_HOP != 0;
    if is_ttl_expired(packet, flow.mode) {
        // Another node may have sent it to this one as a member.
        return Err(if is_last_hop { Verdict::PASS } else { Verdict::reject(Drop::NoRoute) });
    }
    let is_direct = flow.mode == mode::DR;
    let hop = next_hop::to_member(context.world, flow.member, member, is_direct, context.now_ns)?;
    if let Err(too_big) = fits(member, packet, flow.mode, served.at)
        && !may_fragment(frame, packet)
    {
        return Err(too_big);
    }
    frame.forget_bounds_checks();
    if flow.mode >= mode::IP_TUNNEL {
        let encapsulation = Encapsulation { mode: flow.mode, port: served.service.tunnel_port };
        encap::encapsulate(frame, packet, member, &hop, encapsulation)?;
    } else {
        if is_direct {
            let is_last_hop = served.service.flags & service_flags::LAST_HOP != 0;
            let hops = if is_last_hop { packet.ttl.wrapping_sub(1) } else { 1 };
            decrement_ttl(frame, packet, frame.barrier_var(hops.into()) as u8)
                .ok_or(Drop::Malformed)?;
        } else {
            translate(frame, packet, &flow.translated_key, change).ok_or(Drop::Malformed)?;
        }
        next_hop::write(frame, packet, &hop, 0, packet.ether_type()).ok_or(Drop::NoRoom)?;
    }
    count_in(context.world, served.at, flow.member, packet);
    if fits(member, packet, flow.mode, served.at).is_err() {
        return Ok(Verdict::oversized(hop.interface, member.mtu, served.at));
    }
    Ok(Verdict::send(hop.interface))
}

/// Whether a packet would leave with a TTL of 0. Tunnels don't decrement it.
#[inline(always)]
pub(crate) const fn is_ttl_expired(packet: &Packet, mode: u8) -> bool {
    packet.ttl <= 1 && (mode <= mode::DR || packet.ttl == 0)
}

/// Checks that the packet fits the MTU of the route to its member, including any encapsulation overhead.
#[inline(always)]
pub(crate) fn fits(
    member: &Member,
    packet: &Packet,
    mode: u8,
    service: u32,
) -> Result<(), Verdict> {
    let outer_bytes = if mode >= mode::IP_TUNNEL { encap::outer_bytes(member, mode) } else { 0 };
    let mtu = usize::from(member.mtu);
    if packet.length + outer_bytes > mtu && mtu != 0 {
        return Err(Verdict::too_big(mtu.saturating_sub(outer_bytes) as u32, service));
    }
    Ok(())
}

/// Counts a packet that was forwarded to a member.
#[inline(always)]
pub(crate) fn count_in(world: &impl World, service: u32, member: u32, packet: &Packet) {
    if let Some(mut counts) = world.counts(service) {
        counts.packets_in += 1;
        counts.bytes_in += packet.length as u64;
    }
    if let Some(mut counts) = world.member_counts(member) {
        counts.packets_in += 1;
        counts.bytes_in += packet.length as u64;
    }
}

/// Forwards a member's reply to the client of its flow.
#[inline(always)]
fn from_member<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
) -> Verdict {
    let key = packet.key;
    let Some(mut flow) = context.world.flow(packet.protocol, &key) else { return Verdict::PASS };
    if flow.flags & flow_flags::TO_CLIENT == 0 {
        return Verdict::PASS;
    }
    let service = flow.service;
    if service == context.settings.sampled_service {
        context.world.sample(frame, service, context.settings);
    }
    if flow.flags & flow_flags::SPLICED != 0 {
        return Verdict::of(Fate::Spliced);
    }
    progress::from_member(context, packet, &mut flow);
    counted(context.world, service, to_client(frame, context, packet, &flow, Sum::default()))
}

/// Sends a packet to the client of its flow. `change` is the checksum delta of any changes already made to it.
#[inline(always)]
pub(crate) fn to_client<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    flow: &Flow,
    change: Sum,
) -> Result<Verdict, Verdict> {
    if packet.has(marks::MALFORMED) {
        return Err(Drop::Malformed.into());
    }
    if is_ttl_expired(packet, mode::NAT) {
        return Err(Verdict::reject(Drop::NoRoute));
    }
    let hop = next_hop::to_client_of(context.world, flow)?;
    let mut verdict = Verdict::send(hop.interface);
    if packet.length > ETHERNET_MTU
        && let Some(link) = context.world.link(hop.interface)
        && packet.length > link.mtu as usize
    {
        if !may_fragment(frame, packet) {
            return Err(Verdict::too_big(link.mtu, flow.service));
        }
        verdict = Verdict::oversized(hop.interface, link.mtu as u16, flow.service);
    }
    translate(frame, packet, &flow.translated_key, change).ok_or(Drop::Malformed)?;
    next_hop::write(frame, packet, &hop, 0, packet.ether_type()).ok_or(Drop::NoRoom)?;
    count_out(context.world, flow.service, packet);
    Ok(verdict)
}

/// Counts a packet that was forwarded to a client.
#[inline(always)]
pub(crate) fn count_out(world: &impl World, service: u32, packet: &Packet) {
    if let Some(mut counts) = world.counts(service) {
        counts.packets_out += 1;
        counts.bytes_out += packet.length as u64;
    }
}
