//! Validates responses to SYN cookies and challenges, and handles TCP segments in NAT mode that match no flow.
//!
//! Invariant: a challenged client gets a flow only after it has returned a value that was sent only to its address.

use crate::checksum::Sum;
use crate::cookie;
use crate::forward::{Context, Served, count_in, counted, is_usable, served, to_member};
use crate::frame::Frame;
use crate::layout::{Drop, Flow, Proof, flow_flags, flow_state, mode, service_flags};
use crate::new_flow::admit;
use crate::next_hop;
use crate::options;
use crate::packet::{Packet, tcp_flags};
use crate::segment::{Options, Segment, TcpFields};
use crate::verdict::{Fate, Verdict};
use crate::world::World;

/// How long a client in mode `dr` or `tunnel` is exempt from further challenges, in seconds.
const PROVEN_S: u32 = 3_600;

/// The connection parameters recovered from a valid SYN cookie.
struct ValidCookie {
    /// The initial state of the flow.
    start: Flow,
    /// This field and the following ones make up the SYN to the member.
    sequence: u32,
    flags: u8,
    window: u16,
    options: Options,
}

/// Processes a segment that may be the response to a SYN cookie or a challenge.
#[inline(always)]
pub fn challenge_response<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    let Some(numbers) = TcpFields::read(frame, &mut packet) else { return Verdict::PASS };
    let context = Context::new(world, settings);
    let Some(served) = served(world, settings, &packet) else { return Verdict::PASS };
    let verdict = process(frame, &context, &packet, served, &numbers);
    counted(world, served.at, verdict)
}

#[inline(always)]
fn process<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    numbers: &TcpFields,
) -> Result<Verdict, Verdict> {
    let is_reset = packet.tcp_flags & tcp_flags::RST != 0;
    let mut draft = context.world.draft().ok_or(Drop::NoRoom)?;
    if served.service.mode != mode::NAT {
        prove(context, packet, served, numbers)?;
    } else if is_reset {
        return Err(Verdict::PASS);
    } else {
        let known = context.world.flow(packet.protocol, &packet.key);
        if let Some(returned) = returned(frame, context, packet, numbers) {
            if let Some(flow) = known.filter(|flow| flow.state == flow_state::CONNECTING) {
                // Our SYN to the member, or its SYN-ACK, was lost.
                draft.flow = *flow;
            } else {
                admit(frame, context, packet, served, &mut draft, &returned.start)?;
            }
            return connect(frame, context, packet, served, &draft.flow, &returned);
        }
        if let Some(flow) = known {
            if flow.state == flow_state::CONNECTING {
                return Err(Drop::Asking.into());
            }
            // A late segment of a closed connection. If its member no longer serves, a new member is selected below.
            if flow.state == flow_state::CLOSED && is_usable(context, packet, &flow) {
                if flow.flags & flow_flags::SPLICED != 0 {
                    return Ok(Verdict::of(Fate::Spliced));
                }
                draft.flow = *flow;
                return to_member(frame, context, packet, served, &draft.flow, Sum::default());
            }
        } else if served.service.flags & service_flags::COOKIES != 0 {
            return Err(Drop::BadCookie.into());
        }
    }
    // The connection has no flow entry any more, so the lookup table selects its member again.
    admit(frame, context, packet, served, &mut draft, &Flow::default())?;
    to_member(frame, context, packet, served, &draft.flow, Sum::default())
}

/// Checks whether a RST from a client in mode `dr` or `tunnel` answers our challenge. If so, the client's address is
/// not spoofed, and its retransmitted SYN will be forwarded.
#[inline(always)]
fn prove<W: World>(
    context: &Context<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    numbers: &TcpFields,
) -> Result<(), Verdict> {
    let step = cookie::step(context.clock_s());
    if !cookie::is_answered(&context.settings.cookie_key, &packet.key, numbers.sequence, step) {
        return Ok(());
    }
    let proof = Proof { until_s: context.now_s().saturating_add(PROVEN_S) };
    context.world.store_proof(&packet.key.source, &proof);
    if let Some(mut counts) = context.world.counts(served.at) {
        counts.cookies_good += 1;
    }
    // Consume the RST: no member has seen this connection.
    Err(Verdict::TAKEN)
}

/// Decodes the connection parameters, if the segment acknowledges a valid SYN cookie.
#[inline(always)]
fn returned<W: World>(
    frame: &W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    numbers: &TcpFields,
) -> Option<ValidCookie> {
    let answer = cookie::check(
        &context.settings.cookie_key,
        &packet.key,
        numbers.sequence,
        numbers.acknowledgement,
        cookie::step(context.clock_s()),
    )?;
    let times = options::read(frame, numbers.options_at, numbers.options_bytes).timestamps;
    let request = cookie::request(answer.mss, times);
    let ecn = if request.has_ecn { tcp_flags::ECE | tcp_flags::CWR } else { 0 };
    let scale = frame.barrier_var(request.options.window_scale.unwrap_or(0).into()) as i8;
    let shift = frame.barrier_var(request.window_shift as u32) as i8;
    Some(ValidCookie {
        start: Flow {
            state: flow_state::CONNECTING,
            flags: flow_flags::SPLICED,
            sequence_delta: numbers.acknowledgement.wrapping_sub(1),
            timestamp_delta: frame.barrier_var(times.map_or(0, |times| times.echo)),
            window_shift: shift,
            ..Flow::default()
        },
        sequence: answer.client_sequence,
        flags: frame.barrier_var((tcp_flags::SYN | ecn).into()) as u8,
        // The window in a SYN is never scaled.
        window: options::window(numbers.window, scale),
        options: Options::new(frame, &request.options),
    })
}

/// Sends a SYN to the member on behalf of the client.
#[inline(always)]
fn connect<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    flow: &Flow,
    returned: &ValidCookie,
) -> Result<Verdict, Verdict> {
    if served.service.flags & service_flags::SERVER_NAMES != 0
        && !context.world.start_scan(&packet.key, returned.sequence.wrapping_add(1))
    {
        return Err(Drop::NoRoom.into());
    }
    let member = context.world.member(flow.member).ok_or(Drop::NoMember)?;
    let hop = next_hop::to_member(context.world, flow.member, member, false, context.now_ns)?;
    let syn = Segment {
        key: flow.translated_key,
        sequence: returned.sequence,
        acknowledgement: 0,
        flags: returned.flags,
        window: returned.window,
        options: returned.options,
    };
    syn.write(frame, packet, &hop).ok_or(Drop::NoRoom)?;
    if let Some(mut counts) = context.world.counts(served.at) {
        counts.cookies_good += 1;
    }
    count_in(context.world, served.at, flow.member, packet);
    Ok(Verdict::send(hop.interface))
}
