//! What clients have to send back before anybody remembers them: SYN cookies (RFC 4987 §3.6) and wrong
//! acknowledgements.
//!
//! Invariant: a number can be checked by any node that has the cluster's key and its clock, and nothing else is kept
//! of it.
//!
//! ```text
//!  cookie: the sequence number of our SYN-ACK        wrong acknowledgement: the last bits of that of our SYN-ACK
//!   31  30 29     27 26                       0       15  14 13                     0
//!  +------+---------+--------------------------+     +------+------------------------+
//!  | step | MSS     | hash + client's number   |     | step | hash                   |
//!  +------+---------+--------------------------+     +------+------------------------+
//! ```
//!
//! Steps last 64 s. The hash is made of the whole number of the step; its last two bits say which one that was. What
//! was made in this step or the one before is good, and so is the next one: nodes' clocks differ a little.

mod hash;
#[cfg(test)]
mod tests;

use crate::layout::FlowKey;
use crate::options::{SynOptions, Timestamps};
use hash::hash;

/// What segments may hold for clients that are known by a cookie: the greatest that is not above their own. Nearly all
/// clients on the internet say one of the upper half, or a little more; the first one is for small devices.
const IPV4_MSS: [u16; 8] = [88, 512, 1_200, 1_300, 1_380, 1_420, 1_460, 8_960];
/// The same for IPv6.
const IPV6_MSS: [u16; 8] = [88, 512, 1_220, 1_320, 1_380, 1_420, 1_440, 8_940];
/// What holds where a client does not say it (RFC 9293 §3.7.1), for IPv4 and IPv6.
const UNSAID_MSS: (u16, u16) = (536, 1_220);

/// The bits of a cookie that are the hash and the client's number.
const HASH_BITS: u32 = 27;
/// The same of a wrong acknowledgement.
const SHORT_HASH_BITS: u32 = 14;
/// Odd, and within `HASH_BITS`. Without it, a later ACK would pass as a cookie if both sides had sent equally many bytes.
const SEQUENCE_FACTOR: u32 = 0x04f1_bbcf;
/// What the hash of wrong acknowledgements is for: no cookie has this place in a table of MSS.
const ACKNOWLEDGEMENT: u8 = 0xff;

/// By how many bits clients are told that our windows are shifted. Most members say the same, so nothing is rounded.
pub const WINDOW_SCALE: u8 = 7;

/// A client that sent a cookie back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The sequence number of its SYN.
    pub client_sequence: u32,
    /// The largest segment that it takes, or somewhat less.
    pub mss: u16,
}

/// What the member is asked for in the name of a client that sent a cookie back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request {
    /// The options of the SYN. It has nothing that the client did not ask for.
    pub options: SynOptions,
    /// The client wants to hear of congestion (ECN).
    pub has_ecn: bool,
    /// By how much less than the client was told the member's windows are shifted so far: its answer's `window_scale`
    /// is to be added. The window of that answer itself has no scale.
    pub window_shift: i8,
}

/// The step at a time, in s since 1970.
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

/// Checks a packet with an ACK by its two numbers.
///
/// It is mostly the one that ends the handshake, whose sequence number is one more than the SYN's. Where that was
/// lost, the client asks for our window by one with the SYN's own number, as keep-alives have it (RFC 9293 §3.8.4).
/// The number is added to the hash, not hashed, so that one hash tells both.
#[inline(always)]
pub fn check(
    key: &[u64; 2],
    flow: &FlowKey,
    sequence: u32,
    acknowledgement: u32,
    step: u32,
) -> Option<Answer> {
    let cookie = acknowledgement.wrapping_sub(1);
    let made = made_in(cookie >> 30, step)?;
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

/// The options of the SYN-ACK with a cookie, for a client whose SYN had these. `mss` is what members take, and
/// `clock_ms` any clock.
///
/// What the client asked for is kept in our timestamp, which it sends back. Without timestamps nothing but its MSS is
/// kept, so nothing else is offered then: nor is ECN.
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

/// What to ask the member for, by the MSS and the timestamps that came back with a cookie.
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

/// The acknowledgement of a SYN-ACK that no client takes: it answers with a RST that has this number (RFC 9293
/// §3.10.7.3), and sends its SYN again. So a client of `dr` and `tunnel` proves that it is there.
///
/// It is less than the SYN's own number by at most 65,535: firewalls and NAT in front of the client would not let
/// others through. For the same reason the SYN-ACK must have the greatest window. That leaves 16 bits, so that who
/// guesses needs some 20,000 packets for each address that it pretends to have.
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

/// Whether a RST with this sequence number answers a wrong acknowledgement.
#[inline(always)]
pub fn is_answered(key: &[u64; 2], flow: &FlowKey, sequence: u32, step: u32) -> bool {
    let Some(made) = made_in(sequence >> SHORT_HASH_BITS & 3, step) else { return false };
    (hash(key, flow, made, ACKNOWLEDGEMENT) as u32 ^ sequence) & mask(SHORT_HASH_BITS) == 0
}

/// The step whose last two bits are these, unless that was too long ago.
#[inline(always)]
const fn made_in(bits: u32, step: u32) -> Option<u32> {
    let next = step.wrapping_add(1);
    let age = next.wrapping_sub(bits) & 3;
    if age < 3 { Some(next.wrapping_sub(age)) } else { None }
}

/// As many bits.
#[inline(always)]
const fn mask(bits: u32) -> u32 {
    (1 << bits) - 1
}

#[inline(always)]
const fn mss_table(is_ipv4: bool) -> &'static [u16; 8] {
    if is_ipv4 { &IPV4_MSS } else { &IPV6_MSS }
}

/// The place in the table of the greatest MSS that is not above the client's.
#[inline(always)]
fn mss_place(is_ipv4: bool, mss: Option<u16>) -> u8 {
    let unsaid = if is_ipv4 { UNSAID_MSS.0 } else { UNSAID_MSS.1 };
    let mss = mss.unwrap_or(unsaid);
    let mut found = 0;
    for place in 1..8 {
        if mss_table(is_ipv4)[usize::from(place)] <= mss {
            found = place;
        }
    }
    found
}

/// The last bits of our timestamps, as Linux has them too.
mod kept {
    /// How many there are.
    pub(super) const BITS: u32 = 6;
    /// By how much the client's windows are shifted; 15: it did not say.
    pub(super) const WINDOW_SCALE: u32 = 15;
    /// It takes selective acknowledgements.
    pub(super) const SACK: u32 = 1 << 4;
    /// It wants to hear of congestion.
    pub(super) const ECN: u32 = 1 << 5;
}

/// Our timestamp for a client whose SYN had these options. It never goes back while the clock does not.
#[inline(always)]
fn stamp(client: &SynOptions, has_ecn: bool, clock_ms: u32) -> u32 {
    let window_scale = client.window_scale.map_or(kept::WINDOW_SCALE, u32::from);
    clock_ms & !mask(kept::BITS)
        | window_scale & kept::WINDOW_SCALE
        | if client.has_sack { kept::SACK } else { 0 }
        | if has_ecn { kept::ECN } else { 0 }
}
