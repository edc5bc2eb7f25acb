//! Validates responses to SYN cookies and challenges, and handles TCP segments in NAT mode that match no flow.
//!
//! Invariant: a challenged client gets a flow only after it has returned a value that was sent only to its address.

use crate::begin::admit;
use crate::carry::{Scene, Served, count_in, counted, is_good, served, to_member};
use crate::checksum::Sum;
use crate::cookie;
use crate::frame::Frame;
use crate::layout::{Drop, Flow, Proof, flow_flags, flow_state, mode, service_flags};
use crate::options;
use crate::packet::{Packet, tcp_flags};
use crate::segment::{Numbers, Options, Segment};
use crate::verdict::{Fate, Verdict};
use crate::way;
use crate::world::World;

/// How long a client in mode `dr` or `tunnel` is exempt from further challenges, in seconds.
const PROVEN_S: u32 = 3_600;

/// The connection parameters recovered from a valid SYN cookie.
struct Returned {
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
pub fn answer<W: World>(frame: &mut W::Frame, world: &W) -> Verdict {
    let Some(settings) = world.settings() else { return Verdict::PASS };
    let mut packet = Packet::default();
    let Some(numbers) = Numbers::read(frame, &mut packet) else { return Verdict::PASS };
    let scene = Scene::new(world, settings);
    let Some(served) = served(world, settings, &packet) else { return Verdict::PASS };
    let verdict = hear(frame, &scene, &packet, served, &numbers);
    counted(world, served.at, verdict)
}

#[inline(always)]
fn hear<W: World>(
    frame: &mut W::Frame,
    scene: &Scene<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    numbers: &Numbers,
) -> Result<Verdict, Verdict> {
    let is_reset = packet.tcp_flags & tcp_flags::RST != 0;
    let mut draft = scene.world.draft().ok_or(Drop::NoRoom)?;
    if served.service.mode != mode::NAT {
        prove(scene, packet, served, numbers)?;
    } else if is_reset {
        return Err(Verdict::PASS);
    } else {
        let known = scene.world.flow(packet.protocol, &packet.key);
        if let Some(returned) = returned(frame, scene, packet, numbers) {
            if let Some(flow) = known.filter(|flow| flow.state == flow_state::ASKING) {
                // Our SYN to the member, or its SYN-ACK, was lost.
                draft.flow = *flow;
            } else {
                admit(frame, scene, packet, served, &mut draft, &returned.start)?;
            }
            return connect(frame, scene, packet, served, &draft.flow, &returned);
        }
        if let Some(flow) = known {
            if flow.state == flow_state::ASKING {
                return Err(Drop::Asking.into());
            }
            // A late segment of a closed connection. If its member no longer serves, a new member is selected below.
            if flow.state == flow_state::CLOSED && is_good(scene, packet, &flow) {
                if flow.flags & flow_flags::SPLICED != 0 {
                    return Ok(Verdict::of(Fate::Spliced));
                }
                draft.flow = *flow;
                return to_member(frame, scene, packet, served, &draft.flow, Sum::default());
            }
        } else if served.service.flags & service_flags::COOKIES != 0 {
            return Err(Drop::BadCookie.into());
        }
    }
    // The connection has no flow entry any more, so the lookup table selects its member again.
    admit(frame, scene, packet, served, &mut draft, &Flow::default())?;
    to_member(frame, scene, packet, served, &draft.flow, Sum::default())
}

/// Checks whether a RST from a client in mode `dr` or `tunnel` answers our challenge. If so, the client's address is
/// not spoofed, and its retransmitted SYN will be forwarded.
#[inline(always)]
fn prove<W: World>(
    scene: &Scene<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    numbers: &Numbers,
) -> Result<(), Verdict> {
    let step = cookie::step(scene.clock_s());
    if !cookie::is_answered(&scene.settings.cookie_key, &packet.key, numbers.sequence, step) {
        return Ok(());
    }
    let proof = Proof { until_s: scene.now_s().saturating_add(PROVEN_S) };
    scene.world.remember_proof(&packet.key.source, &proof);
    if let Some(mut counts) = scene.world.counts(served.at) {
        counts.cookies_good += 1;
    }
    // Consume the RST: no member has seen this connection.
    Err(Verdict::TAKEN)
}

/// Decodes the connection parameters, if the segment acknowledges a valid SYN cookie.
#[inline(always)]
fn returned<W: World>(
    frame: &W::Frame,
    scene: &Scene<'_, W>,
    packet: &Packet,
    numbers: &Numbers,
) -> Option<Returned> {
    let answer = cookie::check(
        &scene.settings.cookie_key,
        &packet.key,
        numbers.sequence,
        numbers.acknowledgement,
        cookie::step(scene.clock_s()),
    )?;
    let times = options::read(frame, numbers.options_at, numbers.options_bytes).timestamps;
    let request = cookie::request(answer.mss, times);
    let ecn = if request.has_ecn { tcp_flags::ECE | tcp_flags::CWR } else { 0 };
    let scale = frame.veiled(request.options.window_scale.unwrap_or(0).into()) as i8;
    let shift = frame.veiled(request.window_shift as u32) as i8;
    Some(Returned {
        start: Flow {
            state: flow_state::ASKING,
            flags: flow_flags::SPLICED,
            sequence_delta: numbers.acknowledgement.wrapping_sub(1),
            time_delta: frame.veiled(times.map_or(0, |times| times.echo)),
            window_shift: shift,
            ..Flow::default()
        },
        sequence: answer.client_sequence,
        flags: frame.veiled((tcp_flags::SYN | ecn).into()) as u8,
        // The window in a SYN is never scaled.
        window: options::window(numbers.window, scale),
        options: Options::new(frame, &request.options),
    })
}

/// Sends a SYN to the member on behalf of the client.
#[inline(always)]
fn connect<W: World>(
    frame: &mut W::Frame,
    scene: &Scene<'_, W>,
    packet: &Packet,
    served: Served<'_>,
    flow: &Flow,
    returned: &Returned,
) -> Result<Verdict, Verdict> {
    if served.service.flags & service_flags::SERVER_NAMES != 0
        && !scene.world.start_scan(&packet.key, returned.sequence.wrapping_add(1))
    {
        return Err(Drop::NoRoom.into());
    }
    let member = scene.world.member(flow.member).ok_or(Drop::NoMember)?;
    let hop = way::to_member(scene.world, flow.member, member, false, scene.now_ns)?;
    let syn = Segment {
        key: flow.becomes,
        sequence: returned.sequence,
        acknowledgement: 0,
        flags: returned.flags,
        window: returned.window,
        options: returned.options,
    };
    syn.write(frame, packet, &hop).ok_or(Drop::NoRoom)?;
    if let Some(mut counts) = scene.world.counts(served.at) {
        counts.cookies_good += 1;
    }
    count_in(scene.world, served.at, flow.member, packet);
    Ok(Verdict::send(hop.interface))
}
