//! SYN proxy: splices the two halves of a connection that began with a SYN cookie, by translating sequence numbers.
//!
//! Invariant: each side sees one connection, whose sequence numbers continue from its own handshake.
//!
//! ```text
//!  client            node                         member
//!    │── SYN ─────────▶│                             │
//!    │◀─ SYN-ACK, cookie, window 0                   │
//!    │── ACK ─────────▶│── SYN ─────────────────────▶│
//!    │◀─ ACK, window ──│◀──────────────────── SYN-ACK│   numbers are translated from now on
//!    │                 │── ACK ─────────────────────▶│
//!    │── data ────────▶│── data ────────────────────▶│
//! ```
//! The XDP program can turn the SYN-ACK into only one packet, so the node sends the ACK to the member from user space.
//! See [`acknowledge`].

use crate::bytes::{set_half, set_word};
use crate::checksum::Sum;
use crate::cut;
use crate::forward::{Context, counted, served, to_client, to_member};
use crate::frame::Frame;
use crate::layout::{Drop, Flow, FrameEvent, flow_flags, flow_state, frame_event};
use crate::next_hop;
use crate::options::{self, Deltas, SynOptions, Timestamps};
use crate::packet::{Packet, TCP_BYTES, tcp_flags};
use crate::progress::{self, Updates};
use crate::segment::{Options, Segment, TcpFields};
use crate::verdict::Verdict;
use crate::world::World;

/// The window that the node advertises to the member on behalf of the client. It is enough for a new connection's first
/// flight, and the client's next segment carries the real window.
const FIRST_WINDOW: u16 = 0x4000;

/// Processes a segment whose TCP header must be rewritten, because its flow began with a SYN cookie or is being reset.
#[inline(always)]
pub fn spliced<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    let Some(numbers) = TcpFields::read(frame, &mut packet) else { return Verdict::PASS };
    let context = Context::new(world, settings);
    let Some(mut flow) = world.flow(packet.protocol, &packet.key) else { return Verdict::PASS };
    let service = flow.service;
    if cut::is_cut(world, &packet, &flow) && cut::make_reset(frame, world, &mut packet).is_none() {
        return counted(world, service, Err(Drop::Malformed.into()));
    }
    let both = tcp_flags::SYN | tcp_flags::ACK;
    let verdict = if flow.flags & flow_flags::TO_CLIENT == 0 {
        from_client(frame, &context, &packet, &numbers, &mut flow)
    } else if packet.tcp_flags & both == both {
        join(frame, &context, &packet, &numbers, &mut flow)
    } else if flow.state == flow_state::CONNECTING && packet.tcp_flags & tcp_flags::RST == 0 {
        reset_earlier(frame, &packet, &numbers)
    } else {
        from_member(frame, &context, &packet, &numbers, &mut flow)
    };
    counted(world, service, verdict)
}

#[inline(always)]
fn from_client<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    numbers: &TcpFields,
    flow: &mut Flow,
) -> Result<Verdict, Verdict> {
    let served = served(context.world, context.settings, packet).ok_or(Verdict::PASS)?;
    let by = 0_u32.wrapping_sub(flow.sequence_delta);
    let shifts = Deltas { value: 0, echo: 0_u32.wrapping_sub(flow.timestamp_delta), sack: by };
    let mut change = shift_options(frame, numbers, &shifts);
    if packet.tcp_flags & tcp_flags::ACK != 0 {
        let header = frame.bytes_mut::<TCP_BYTES>(packet.transport_at).ok_or(Drop::Malformed)?;
        let acknowledgement = numbers.acknowledgement.wrapping_add(by).to_be();
        set_word::<8, _>(header, acknowledgement);
        change = change.replace_u32(numbers.acknowledgement.to_be(), acknowledgement);
    }
    progress::from_client(frame, context, packet, served.service, flow);
    to_member(frame, context, packet, served, flow, change)
}

#[inline(always)]
fn from_member<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    numbers: &TcpFields,
    flow: &mut Flow,
) -> Result<Verdict, Verdict> {
    let shifts = Deltas { value: flow.timestamp_delta, echo: 0, sack: 0 };
    let change = shift_options(frame, numbers, &shifts);
    // A member that refuses the connection has no sequence number yet. Its RST must carry the one that the client
    // expects.
    let sequence = if flow.state == flow_state::CONNECTING {
        flow.sequence_delta.wrapping_add(1)
    } else {
        numbers.sequence.wrapping_add(flow.sequence_delta)
    };
    let window = options::window(numbers.window, flow.window_shift);
    let header = frame.bytes_mut::<TCP_BYTES>(packet.transport_at).ok_or(Drop::Malformed)?;
    set_word::<4, _>(header, sequence.to_be());
    set_half::<14, _>(header, window.to_be());
    let change = change
        .replace_u32(numbers.sequence.to_be(), sequence.to_be())
        .replace_u16(numbers.window.to_be(), window.to_be());
    progress::from_member(context, packet, flow);
    to_client(frame, context, packet, flow, change)
}

/// The member still has an earlier connection with these ports, and has responded on that one. A client would reset it
/// (RFC 9293 §3.10.7.3), so the node does. The client's next window probe triggers another SYN to the member.
#[inline(always)]
fn reset_earlier(
    frame: &mut impl Frame,
    packet: &Packet,
    numbers: &TcpFields,
) -> Result<Verdict, Verdict> {
    let reset = Segment {
        key: packet.key.reversed(),
        sequence: numbers.acknowledgement,
        acknowledgement: 0,
        flags: tcp_flags::RST,
        window: 0,
        options: Options::new(frame, &SynOptions::default()),
    };
    let hop = next_hop::return_hop(frame, packet).ok_or(Drop::Malformed)?;
    reset.write(frame, packet, &hop).ok_or(Drop::NoRoom)?;
    Ok(Verdict::send(hop.interface))
}

/// Translates the timestamps and SACK blocks, and returns the checksum delta.
#[inline(always)]
fn shift_options(frame: &mut impl Frame, numbers: &TcpFields, by: &Deltas) -> Sum {
    let change = options::translate(frame, numbers.options_at, numbers.options_bytes, by);
    // Hide the result, so that the verifier can merge all the paths that lead here.
    Sum::default().add_u32(frame.barrier_var(change.fold().into()))
}

/// Turns a member's SYN-ACK into the ACK that completes its handshake. A server that speaks first waits for that.
pub fn acknowledge(frame: &mut impl Frame) -> Option<()> {
    let mut packet = Packet::default();
    let numbers = TcpFields::read(frame, &mut packet)?;
    let member = options::read(frame, numbers.options_at, numbers.options_bytes);
    let timestamps = member.timestamps.map(|it| Timestamps { value: it.echo, echo: it.value });
    let options = Options::new(frame, &SynOptions { timestamps, ..SynOptions::default() });
    let hop = next_hop::return_hop(frame, &packet)?;
    acknowledgement(&packet, &numbers, options).write(frame, &packet, &hop)
}

/// The ACK of a SYN-ACK, on behalf of the client.
#[inline(always)]
const fn acknowledgement(packet: &Packet, numbers: &TcpFields, options: Options) -> Segment {
    Segment {
        key: packet.key.reversed(),
        sequence: numbers.acknowledgement,
        acknowledgement: numbers.sequence.wrapping_add(1),
        flags: tcp_flags::ACK,
        window: FIRST_WINDOW,
        options,
    }
}

/// Handles the member's SYN-ACK. The first one opens the client's window, and the node acknowledges it from user space.
/// A retransmitted one is acknowledged here.
#[inline(always)]
fn join<W: World>(
    frame: &mut W::Frame,
    context: &Context<'_, W>,
    packet: &Packet,
    numbers: &TcpFields,
    flow: &mut Flow,
) -> Result<Verdict, Verdict> {
    if flow.state == flow_state::CONNECTING {
        let (kind, interface) = (frame_event::SYN_ACK, frame.interface());
        context.world.hand_over(frame, FrameEvent { kind, interface, ..FrameEvent::default() });
    }
    let is_first = flow.state == flow_state::CONNECTING;
    let member = options::read(frame, numbers.options_at, numbers.options_bytes);
    let told_time = if is_first { flow.timestamp_delta } else { 0 };
    let timestamps = member.timestamps.map(|times| {
        if is_first {
            // The timestamps that the client sees continue from the one in our SYN-ACK.
            Timestamps { value: told_time, echo: times.echo }
        } else {
            Timestamps { value: times.echo, echo: times.value }
        }
    });
    let options = Options::new(frame, &SynOptions { timestamps, ..SynOptions::default() });
    let member_time = frame.barrier_var(member.timestamps.map_or(told_time, |times| times.value));
    let member_scale = frame.barrier_var(member.window_scale.unwrap_or(0).into()) as i8;
    let (answer, hop) = if is_first {
        let (cookie, told_shift) = (flow.sequence_delta, flow.window_shift);
        flow.sequence_delta = cookie.wrapping_sub(numbers.sequence);
        flow.timestamp_delta = told_time.wrapping_sub(member_time);
        flow.window_shift = told_shift.wrapping_add(member_scale);
        let mut updates = Updates::default();
        progress::open(context, flow, &mut updates);
        progress::propagate(context, packet, flow, updates);
        let update = Segment {
            key: flow.translated_key,
            sequence: cookie.wrapping_add(1),
            acknowledgement: numbers.acknowledgement,
            flags: tcp_flags::ACK,
            // The window in a SYN-ACK is not scaled.
            window: options::window(numbers.window, told_shift),
            options,
        };
        (update, next_hop::to_client_of(context.world, flow)?)
    } else {
        (
            acknowledgement(packet, numbers, options),
            next_hop::return_hop(frame, packet).ok_or(Drop::Malformed)?,
        )
    };
    answer.write(frame, packet, &hop).ok_or(Drop::NoRoom)?;
    Ok(Verdict::send(hop.interface))
}
