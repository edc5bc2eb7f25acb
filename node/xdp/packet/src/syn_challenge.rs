//! SYN flood protection: answers a SYN statelessly to validate the client's address before a member sees it.
//!
//! Invariant: a spoofed SYN causes only a reply to the spoofed address, which is barely larger than the SYN.

use crate::choice::choose;
use crate::cookie;
use crate::forward::{Context, Served, counted, limit, served};
use crate::frame::Frame;
use crate::layout::{Drop, mode};
use crate::next_hop;
use crate::options::{self, SynOptions};
use crate::packet::{IPV4_BYTES, IPV6_BYTES, Packet, TCP_BYTES, marks, tcp_flags};
use crate::segment::{Options, Segment, TcpFields};
use crate::select::persistent_member;
use crate::verdict::Verdict;
use crate::world::World;

/// The MTU to assume if the route to the member has none.
const ETHERNET_MTU: u16 = 1_500;

/// Answers a SYN with a SYN cookie in NAT mode. In other modes it sends a challenge: a SYN-ACK with a wrong
/// acknowledgment number, which the client resets.
#[inline(always)]
pub fn syn_challenge<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    let Some(numbers) = TcpFields::read(frame, &mut packet) else { return Verdict::PASS };
    let context = Context::new(world, settings);
    let Some(served) = served(world, settings, &packet) else { return Verdict::PASS };
    let verdict = send_challenge(frame, &context, &packet, served, &numbers);
    counted(world, served.at, verdict)
}

#[inline(always)]
fn send_challenge<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    numbers: &TcpFields,
) -> Result<Verdict, Verdict> {
    let service = served.service;
    limit(context, packet, served, false)?;
    let chosen = choose(context.world, context.settings, service, &packet.key)
        .or_else(|| persistent_member(context.world, service, &packet.key.source))
        .ok_or(Verdict::reject(Drop::NoMember))?;
    let member = context.world.member(chosen).ok_or(Drop::NoMember)?;
    let step = cookie::step(context.clock_s());
    let answer = if service.mode == mode::NAT {
        let headers = if packet.has(marks::IPV4) { IPV4_BYTES } else { IPV6_BYTES } + TCP_BYTES;
        let mtu = if member.mtu == 0 { ETHERNET_MTU } else { member.mtu };
        offer(frame, context, packet, numbers, mtu.saturating_sub(headers as u16), step)
    } else {
        let key = &context.settings.cookie_key;
        Segment {
            key: packet.key.reversed(),
            sequence: context.world.random(),
            acknowledgement: cookie::wrong_acknowledgement(
                key,
                &packet.key,
                numbers.sequence,
                step,
            ),
            flags: tcp_flags::SYN | tcp_flags::ACK,
            // With a smaller window, firewalls in front of the client would drop its RST.
            window: u16::MAX,
            options: Options::new(frame, &SynOptions::default()),
        }
    };
    let hop = next_hop::return_hop(frame, packet).ok_or(Drop::Malformed)?;
    answer.write(frame, packet, &hop).ok_or(Drop::NoRoom)?;
    if let Some(mut counts) = context.world.counts(served.at) {
        counts.cookies_sent += 1;
    }
    Ok(Verdict::send(hop.interface))
}

/// Builds the SYN-ACK with a cookie. `mss` is the members' MSS.
#[inline(always)]
fn offer<W: World>(
    frame: &W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    numbers: &TcpFields,
    mss: u16,
    step: u32,
) -> Segment {
    let client = options::read(frame, numbers.options_at, numbers.options_bytes);
    let both = tcp_flags::ECE | tcp_flags::CWR;
    let has_ecn = packet.tcp_flags & both == both && client.timestamps.is_some();
    let clock_ms = (context.now_ns >> 20) as u32;
    let flags = tcp_flags::SYN | tcp_flags::ACK | if has_ecn { tcp_flags::ECE } else { 0 };
    let key = &context.settings.cookie_key;
    Segment {
        options: Options::new(frame, &cookie::offer(&client, mss, has_ecn, clock_ms)),
        flags: frame.barrier_var(flags.into()) as u8,
        sequence: cookie::make(key, &packet.key, numbers.sequence, client.mss, step),
        acknowledgement: numbers.sequence.wrapping_add(1),
        key: packet.key.reversed(),
        // The zero window holds back the client's data until the member has accepted the connection.
        window: 0,
    }
}
