//! Enforces bans and lists of server names before anything else sees a packet.
//!
//! ```text
//! entry ─► gate ─► drop
//!           │ └──► scan ⟲ ─► drop
//!           ▼        │ unchanged, or turned into a RST
//!       fast path ◄──┘
//! ```
//! The node enables the gate's tail call only while a virtual server needs it.
//!
//! Invariant: only connections whose handshake this node saw are scanned, so a failover resets none.

use core::hint::black_box;

use crate::cut;
use crate::forward::Context;
use crate::frame::Frame;
use crate::layout::gate::{
    AddressBits, GateCount, HAS_BANS, HAS_NAMES, IS_PROXIED, NUMBER_MASK, NameKey, Scan,
    address_bit, ban_key,
};
use crate::layout::{Address, FlowKey, ListenerKey, NetworkData, flow_state};
use crate::packet::{Packet, TCP_BYTES, marks, protocol, tcp_flags};
use crate::segment::TcpFields;
use crate::server_name::NameVerdict;
use crate::world::World;

/// The bytes that one run looks at. The verifier checks each iteration.
const STEP_COUNT: u32 = 80;
/// Enough for 1,500 bytes. The kernel allows 33 tail calls, and forwarding needs some.
const RUN_MAX_COUNT: u32 = 20;

/// The gate's maps.
pub trait Gate: World {
    /// The element of `GATED`.
    fn gated(&self) -> Option<&AddressBits>;
    /// A value of `TARGETS`.
    fn target(&self, key: &ListenerKey) -> Option<u32>;
    /// The longest match in `BANS`: when it ends, in s since the Unix epoch.
    fn ban(&self, key: &NetworkData) -> Option<u32>;
    /// A value of `NAMES`, or 0.
    fn name(&self, key: &NameKey) -> u32;
    /// A value of `SCANS`.
    fn scan(&self, key: &FlowKey) -> Option<Self::MutRef<'_, Scan>>;
    /// Removes it.
    fn end_scan(&self, key: &FlowKey);
    /// Increments a virtual server's counter.
    fn count(&self, number: u32, count: GateCount);

    /// Whether `TARGETS` may have an address.
    #[inline(always)]
    fn may_guard(&self, address: &Address) -> bool {
        let (word, bit) = address_bit(address);
        self.gated().is_some_and(|bits| bits[word] & bit != 0)
    }
}

/// Where a frame goes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// To the fast path.
    Forward,
    /// To [`scan`].
    Scan,
    /// Nowhere.
    Drop,
}

/// Checks a frame that has just arrived.
#[inline(always)]
pub fn gate<W: Gate>(frame: &mut W::Frame, world: &W) -> Next {
    check(frame, world).unwrap_or(Next::Forward)
}

#[inline(always)]
fn check<W: Gate>(frame: &mut W::Frame, world: &W) -> Option<Next> {
    let mut packet = Packet::default();
    packet.read(frame)?;
    if !world.may_guard(&packet.key.destination) || packet.has(marks::LATER_FRAGMENT) {
        return None;
    }
    packet.read_ports(frame)?;
    let target = world.target(&ListenerKey::of(&packet))?;
    let number = target & NUMBER_MASK;
    let is_banned = target & HAS_BANS != 0 && is_banned(world, number, &packet);
    if packet.is_syn() {
        world.count(number, if is_banned { GateCount::BannedSyn } else { GateCount::Syn });
    }
    if is_banned {
        world.count(number, GateCount::Banned);
        return reset_banned(frame, world, &mut packet, target).or(Some(Next::Drop));
    }
    if target & HAS_NAMES == 0
        || packet.has(marks::MALFORMED)
        || packet.tcp_flags & tcp_flags::RST != 0
    {
        return None;
    }
    if !has_data(frame, &packet)? && !packet.has(marks::FIRST_FRAGMENT) {
        return None;
    }
    // A client of TCP Fast Open retransmits its SYN without data.
    if !packet.is_syn() {
        world.scan(&packet.key)?.run_count = 0;
        if !packet.has(marks::FIRST_FRAGMENT) {
            return Some(Next::Scan);
        }
    }
    world.count(number, GateCount::Unscanned);
    Some(Next::Drop)
}

#[inline(always)]
fn has_data(frame: &mut impl Frame, packet: &Packet) -> Option<bool> {
    let header_bytes = usize::from(frame.bytes::<TCP_BYTES>(packet.transport_at)?[12] >> 4) * 4;
    Some(packet.transport_bytes() > header_bytes)
}

/// Turns a segment of a banned client's open connection into a RST, which frees its socket and its connection slot.
#[inline(always)]
fn reset_banned<W: Gate>(
    frame: &mut W::Frame,
    world: &W,
    packet: &mut Packet,
    target: u32,
) -> Option<Next> {
    if !packet.is_tcp() || packet.is_syn() || packet.has(marks::MALFORMED | marks::FIRST_FRAGMENT) {
        return None;
    }
    let may_be_open = if target & IS_PROXIED == 0 {
        flow_state::is_active(world.flow(protocol::TCP, &packet.key)?.state)
    } else {
        packet.tcp_flags & (tcp_flags::FIN | tcp_flags::RST) != 0 || has_data(frame, packet)?
    };
    // With this flag set already, the client gets no response.
    packet.tcp_flags = may_be_open.then_some(tcp_flags::RST)?;
    cut::make_reset(frame, world, packet).map(|()| Next::Forward)
}

/// The kernel checks the time too, so that bans end while `ballastd` is not running.
#[inline(always)]
fn is_banned(world: &impl Gate, number: u32, packet: &Packet) -> bool {
    let find = |is_exempt| {
        world.ban(&ban_key(number, is_exempt, packet.has(marks::IPV4), packet.key.source))
    };
    let Some(until_s) = find(false) else { return false };
    world.settings().is_some_and(|it| Context::new(world, it).clock_s() < until_s.into())
        && find(true).is_none()
}

/// Scans a segment of a connection that has not named its server yet.
#[inline(always)]
pub fn scan<W: Gate>(frame: &mut W::Frame, world: &W) -> Next {
    scan_segment(frame, world).unwrap_or(Next::Drop)
}

#[inline(always)]
fn scan_segment<W: Gate>(frame: &mut W::Frame, world: &W) -> Option<Next> {
    let mut packet = Packet::default();
    let numbers = TcpFields::read(frame, &mut packet)?;
    let number = world.target(&ListenerKey::of(&packet))? & NUMBER_MASK;
    let mut scan = world.scan(&packet.key)?;
    if !scan.scanner.is_done() {
        // A keepalive can begin before the first byte.
        let start = numbers.sequence.wrapping_sub(scan.first_sequence);
        scan.run_count += 1;
        if scan.scanner.position.wrapping_sub(start).cast_signed() < 0
            || scan.run_count > RUN_MAX_COUNT
        {
            world.count(number, GateCount::Unscanned);
            return None;
        }
        let origin = ((numbers.options_at + numbers.options_bytes) as u32).wrapping_sub(start);
        let end = (packet.network_at + packet.length) as u32;
        if let Some(next) = advance(frame, &mut scan, origin, end) {
            return Some(next);
        }
        let count = match scan
            .scanner
            .verdict(|hash| frame.barrier_var(world.name(&[number.into(), hash])))
        {
            NameVerdict::Allowed => {
                world.end_scan(&packet.key);
                return Some(Next::Forward);
            }
            NameVerdict::Denied => GateCount::DeniedName,
            NameVerdict::Missing => GateCount::MissingName,
        };
        world.count(number, count);
    }
    cut::make_reset(frame, world, &mut packet)?;
    Some(Next::Forward)
}

/// Returns `None` once the scanner is done. The stream's first byte would be at `origin` in the frame.
#[inline(always)]
fn advance(frame: &mut impl Frame, scan: &mut Scan, origin: u32, end: u32) -> Option<Next> {
    frame.forget_bounds_checks();
    let (origin, end) = (frame.barrier_var(origin), frame.barrier_var(end));
    for _ in 0..STEP_COUNT {
        // The verifier does not track values in a map, so all paths through an iteration merge here.
        let scanner = black_box(&mut scan.scanner);
        scanner.skip(end.saturating_sub(origin.wrapping_add(scanner.position)));
        let scanner = black_box(scanner);
        let at = origin.wrapping_add(scanner.position);
        if frame.barrier_var(at) >= end {
            return Some(Next::Forward);
        }
        let Some(&[byte]) = frame.bytes(at as usize & 0x7fff) else { return Some(Next::Drop) };
        scanner.push(byte);
        if black_box(scanner).is_done() {
            return None;
        }
    }
    Some(Next::Scan)
}
