//! Stateless validation of client addresses: SYN cookies (RFC 4987 §3.6), and challenges that use a deliberately wrong
//! acknowledgment number.
//!
//! Invariant: any node that has the cluster's key and a synchronized clock can validate a value. No state is kept.
//!
//! ```text
//!  cookie: the sequence number of our SYN-ACK        challenge: the low bits of its acknowledgment number
//!   31  30 29     27 26                       0       15  14 13                     0
//!  +------+---------+--------------------------+     +------+------------------------+
//!  | step | MSS     | hash + client's ISN      |     | step | hash                   |
//!  +------+---------+--------------------------+     +------+------------------------+
//! ```
//!
//! A time step lasts 64 seconds. The hash covers the full step number, and the value carries its two low bits. Values
//! from the current and the previous step are valid. So are those from the next step, to tolerate clock skew between
//! nodes.

mod hash;
#[cfg(test)]
mod tests;

use crate::layout::FlowKey;
use crate::options::{SynOptions, Timestamps};
use hash::hash;

/// The MSS values that an IPv4 cookie can encode. A client gets the largest one that does not exceed its own. Nearly
/// all clients on the internet advertise a value in the upper half, or slightly more. The first value is for small
/// devices.
const IPV4_MSS: [u16; 8] = [88, 512, 1_200, 1_300, 1_380, 1_420, 1_460, 8_960];
/// The MSS values that an IPv6 cookie can encode.
const IPV6_MSS: [u16; 8] = [88, 512, 1_220, 1_320, 1_380, 1_420, 1_440, 8_940];
/// The default MSS for IPv4 and IPv6, if the client sends no MSS option (RFC 9293 §3.7.1).
const DEFAULT_MSS: (u16, u16) = (536, 1_220);

/// Number of bits in a cookie that hold the hash and the client's initial sequence number (ISN).
const HASH_BITS: u32 = 27;
/// Number of hash bits in a challenge.
const SHORT_HASH_BITS: u32 = 14;
/// Must be odd and fit in `HASH_BITS`. Without this factor, a later ACK would pass as a cookie if both sides had sent
/// the same number of bytes.
const SEQUENCE_FACTOR: u32 = 0x04f1_bbcf;
/// Separates the hashes of challenges from those of cookies: no MSS index has this value.
const ACKNOWLEDGEMENT: u8 = 0xff;

/// The window scale that is advertised to clients. Most members use the same, so no precision is lost in translation.
pub const WINDOW_SCALE: u8 = 7;

/// The values recovered from a valid cookie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The sequence number of the client's SYN.
    pub client_sequence: u32,
    /// The client's MSS, rounded down to a value that a cookie can encode.
    pub mss: u16,
}

/// The parameters of the SYN that is sent to the member after a client has returned a valid cookie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request {
    /// The options of the SYN. They include only what the client asked for.
    pub options: SynOptions,
    /// Whether the client requested ECN.
    pub has_ecn: bool,
    /// The negated window scale that was advertised to the client. Add the `window_scale` of the member's SYN-ACK to
    /// get the shift for the flow. The window of the SYN-ACK itself is not scaled.
    pub window_shift: i8,
}

/// The time step for a Unix time in seconds.
#[inline(always)]
pub const fn step(clock_s: u64) -> u32 {
    (clock_s >> 6) as u32
}

/// The cookie for a SYN with this sequence number and MSS.
#[inline(always)]
pub fn make(
    key: &[u64; 2],
    flow: &FlowKey,
    client_sequence: u32,
    mss: Option<u16>,
    step: u32,
) -> u32 {
    let place = mss_place(flow.destination.is_ipv4(), mss);
    let hash = (hash(key, flow, step, place) as u32)
        .wrapping_add(client_sequence.wrapping_mul(SEQUENCE_FACTOR));
    (step & 3) << 30 | u32::from(place) << HASH_BITS | hash & mask(HASH_BITS)
}

/// Validates the cookie in an ACK, given the segment's sequence and acknowledgment numbers.
///
/// Usually the segment is the final ACK of the handshake, whose sequence number is the ISN plus one. If that was lost,
/// the client sends a window probe with the ISN itself, like a keep-alive (RFC 9293 §3.8.4). The ISN is added to the
/// hash rather than hashed, so that one hash validates both.
#[inline(always)]
pub fn check(
    key: &[u64; 2],
    flow: &FlowKey,
    sequence: u32,
    acknowledgement: u32,
    step: u32,
) -> Option<Answer> {
    let cookie = acknowledgement.wrapping_sub(1);
    let made = full_step(cookie >> 30, step)?;
    let place = (cookie >> HASH_BITS & 7) as u8;
    let hash = hash(key, flow, made, place) as u32;
    let before = sequence.wrapping_sub(1);
    let ahead = cookie.wrapping_sub(hash).wrapping_sub(before.wrapping_mul(SEQUENCE_FACTOR))
        & mask(HASH_BITS);
    (ahead == 0 || ahead == SEQUENCE_FACTOR).then(|| Answer {
        client_sequence: before.wrapping_add(ahead & 1),
        mss: mss_table(flow.destination.is_ipv4())[usize::from(place & 7)],
    })
}

/// The options of a SYN-ACK with a cookie, given the options of the client's SYN. `mss` is the members' MSS, and
/// `clock_ms` may be any clock.
///
/// The client's options are encoded in our timestamp, which the client echoes. Without timestamps only the MSS can be
/// recovered, so no other option is offered, and neither is ECN.
#[inline(always)]
pub fn offer(client: &SynOptions, mss: u16, has_ecn: bool, clock_ms: u32) -> SynOptions {
    let Some(times) = client.timestamps else {
        return SynOptions { mss: Some(mss), ..SynOptions::default() };
    };
    SynOptions {
        mss: Some(mss),
        window_scale: client.window_scale.map(|_| WINDOW_SCALE),
        has_sack: client.has_sack,
        timestamps: Some(Timestamps { value: stamp(client, has_ecn, clock_ms), echo: times.value }),
    }
}

/// Reconstructs the SYN for the member from the MSS and the timestamps that came back with a cookie.
#[inline(always)]
pub fn request(mss: u16, timestamps: Option<Timestamps>) -> Request {
    let options = SynOptions { mss: Some(mss), ..SynOptions::default() };
    let Some(Timestamps { value, echo }) = timestamps else {
        return Request { options, has_ecn: false, window_shift: 0 };
    };
    let window_scale = Some((echo & kept::WINDOW_SCALE) as u8).filter(|scale| *scale <= 14);
    Request {
        options: SynOptions {
            window_scale,
            has_sack: echo & kept::SACK != 0,
            timestamps: Some(Timestamps { value, echo: 0 }),
            ..options
        },
        has_ecn: echo & kept::ECN != 0,
        window_shift: if window_scale.is_some() { -(WINDOW_SCALE as i8) } else { 0 },
    }
}

/// An unacceptable acknowledgment number for a SYN-ACK. The client answers with a RST that has this sequence number
/// (RFC 9293 §3.10.7.3), and retransmits its SYN. In modes `dr` and `tunnel`, this proves that its address is not
/// spoofed.
///
/// The number is at most 65,535 below the client's ISN, because firewalls and NAT devices in front of the client would
/// drop other values. For the same reason, the SYN-ACK must advertise the maximum window. That leaves 16 bits, so a
/// blind attacker needs about 20,000 packets for each spoofed address.
#[inline(always)]
pub fn wrong_acknowledgement(
    key: &[u64; 2],
    flow: &FlowKey,
    client_sequence: u32,
    step: u32,
) -> u32 {
    let hash = hash(key, flow, step, ACKNOWLEDGEMENT) as u32 & mask(SHORT_HASH_BITS);
    let last = (step & 3) << SHORT_HASH_BITS | hash;
    client_sequence.wrapping_sub(client_sequence.wrapping_sub(last) & 0xffff)
}

/// Whether a RST with this sequence number answers a challenge.
#[inline(always)]
pub fn is_answered(key: &[u64; 2], flow: &FlowKey, sequence: u32, step: u32) -> bool {
    let Some(made) = full_step(sequence >> SHORT_HASH_BITS & 3, step) else { return false };
    (hash(key, flow, made, ACKNOWLEDGEMENT) as u32 ^ sequence) & mask(SHORT_HASH_BITS) == 0
}

/// Recovers the full time step from its two low bits. Returns `None` if that step has expired.
#[inline(always)]
const fn full_step(bits: u32, step: u32) -> Option<u32> {
    let next = step.wrapping_add(1);
    let age = next.wrapping_sub(bits) & 3;
    if age < 3 { Some(next.wrapping_sub(age)) } else { None }
}

/// A mask of the `bits` low bits.
#[inline(always)]
const fn mask(bits: u32) -> u32 {
    (1 << bits) - 1
}

#[inline(always)]
const fn mss_table(is_ipv4: bool) -> &'static [u16; 8] {
    if is_ipv4 { &IPV4_MSS } else { &IPV6_MSS }
}

/// The index of the largest MSS in the table that does not exceed the client's.
#[inline(always)]
fn mss_place(is_ipv4: bool, mss: Option<u16>) -> u8 {
    let unsaid = if is_ipv4 { DEFAULT_MSS.0 } else { DEFAULT_MSS.1 };
    let mss = mss.unwrap_or(unsaid);
    let mut found = 0;
    for place in 1..8 {
        if mss_table(is_ipv4)[usize::from(place)] <= mss {
            found = place;
        }
    }
    found
}

/// The options encoded in the low bits of our timestamps. The layout is the same as in Linux.
mod kept {
    /// Number of bits that hold options.
    pub(super) const BITS: u32 = 6;
    /// The client's window scale, or 15 if it sent none.
    pub(super) const WINDOW_SCALE: u32 = 15;
    /// The client permits SACK.
    pub(super) const SACK: u32 = 1 << 4;
    /// The client requested ECN.
    pub(super) const ECN: u32 = 1 << 5;
}

/// Our timestamp for a client whose SYN had these options. It is monotonic as long as the clock is.
#[inline(always)]
fn stamp(client: &SynOptions, has_ecn: bool, clock_ms: u32) -> u32 {
    let window_scale = client.window_scale.map_or(kept::WINDOW_SCALE, u32::from);
    clock_ms & !mask(kept::BITS)
        | window_scale & kept::WINDOW_SCALE
        | if client.has_sack { kept::SACK } else { 0 }
        | if has_ecn { kept::ECN } else { 0 }
}
