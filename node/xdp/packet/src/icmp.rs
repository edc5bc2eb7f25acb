//! ICMP and ICMPv6 errors: builds those for path MTU discovery, and classifies those that routers send about packets of
//! flows.
//!
//! Invariant: an error, which anyone can spoof, changes nothing that the endpoint does not validate itself (RFC 5927).

#[cfg(test)]
mod tests;

use crate::checksum::{Sum, pseudo_header};
use crate::layout::Address;

/// Length of the ICMP header, which precedes the quoted packet, in bytes.
pub const HEADER_BYTES: usize = 8;
/// Maximum quote in an ICMP error. With both headers the packet is 576 bytes long (RFC 1812 §4.3.2.3).
pub const IPV4_QUOTED_BYTES: usize = 548;
/// Maximum quote in an ICMPv6 error. With both headers the packet is 1,280 bytes long (RFC 4443 §3.2).
pub const IPV6_QUOTED_BYTES: usize = 1_232;

/// The IP protocol number of ICMPv6.
const ICMPV6: u8 = 58;
/// The minimum IPv4 MTU (RFC 791). No router may report less.
const IPV4_MIN_MTU: u16 = 68;
/// The minimum IPv6 MTU (RFC 8200 §5).
const IPV6_MIN_MTU: u32 = 1_280;

/// Types and codes of ICMP.
mod ipv4 {
    pub(super) const UNREACHABLE: u8 = 3;
    pub(super) const PORT_UNREACHABLE: u8 = 3;
    pub(super) const FRAGMENTATION_NEEDED: u8 = 4;
    pub(super) const TIME_EXCEEDED: u8 = 11;
    pub(super) const PARAMETER_PROBLEM: u8 = 12;
}

/// Types and codes of ICMPv6.
mod ipv6 {
    pub(super) const UNREACHABLE: u8 = 1;
    pub(super) const PORT_UNREACHABLE: u8 = 4;
    pub(super) const TOO_BIG: u8 = 2;
    pub(super) const TIME_EXCEEDED: u8 = 3;
    pub(super) const PARAMETER_PROBLEM: u8 = 4;
}

/// Builds the header of an ICMP "fragmentation needed" error (RFC 1191 §4). `quoted` is the sum of the quoted packet.
#[inline(always)]
pub fn fragmentation_needed(mtu: u16, quoted: Sum) -> [u8; HEADER_BYTES] {
    let [high, low] = mtu.to_be_bytes();
    let header = [ipv4::UNREACHABLE, ipv4::FRAGMENTATION_NEEDED, 0, 0, 0, 0, high, low];
    with_checksum(header, quoted)
}

/// Builds the header of an ICMPv6 "packet too big" error (RFC 4443 §3.2). Its checksum covers a pseudo-header with the
/// addresses of the error itself, not those of the quoted packet.
#[inline(always)]
pub fn packet_too_big(
    source: &Address,
    destination: &Address,
    mtu: u32,
    quoted: Sum,
    quoted_bytes: u32,
) -> [u8; HEADER_BYTES] {
    let [a, b, c, d] = mtu.to_be_bytes();
    let length = quoted_bytes.wrapping_add(HEADER_BYTES as u32);
    let addresses = pseudo_header(source, destination, ICMPV6, length);
    with_checksum([ipv6::TOO_BIG, 0, 0, 0, a, b, c, d], quoted.add_sum(addresses))
}

/// Type and code of "port unreachable".
#[inline(always)]
pub(crate) const fn port_unreachable(is_ipv4: bool) -> [u8; 2] {
    if is_ipv4 {
        [ipv4::UNREACHABLE, ipv4::PORT_UNREACHABLE]
    } else {
        [ipv6::UNREACHABLE, ipv6::PORT_UNREACHABLE]
    }
}

/// Type and code of "time exceeded in transit".
#[inline(always)]
pub(crate) const fn time_exceeded(is_ipv4: bool) -> [u8; 2] {
    [if is_ipv4 { ipv4::TIME_EXCEEDED } else { ipv6::TIME_EXCEEDED }, 0]
}

/// The header of an error of either family that has only a type and a code.
#[inline(always)]
pub(crate) fn error(
    [kind, code]: [u8; 2],
    source: &Address,
    destination: &Address,
    mut quoted: Sum,
    quoted_bytes: u32,
) -> [u8; HEADER_BYTES] {
    if !destination.is_ipv4() {
        let length = quoted_bytes.wrapping_add(HEADER_BYTES as u32);
        quoted = quoted.add_sum(pseudo_header(source, destination, ICMPV6, length));
    }
    with_checksum([kind, code, 0, 0, 0, 0, 0, 0], quoted)
}

/// Whether an ICMP message is an error that should be delivered to the sender of the quoted packet.
///
/// Source Quench is deprecated (RFC 6633), and redirects are meant for the node itself, not for the members behind it.
/// An MTU below the minimum is an attempt to slow a connection down (RFC 5927 §7, RFC 8201 §4). An MTU of 0 comes from
/// old routers that do not report it (RFC 1191 §5). The member itself checks that the quoted sequence number is in
/// flight (RFC 5927 §4.1).
#[inline(always)]
pub const fn concerns_flows(is_ipv4: bool, header: &[u8; HEADER_BYTES]) -> bool {
    let [kind, code, _, _, a, b, c, d] = *header;
    if is_ipv4 {
        let mtu = u16::from_be_bytes([c, d]);
        return match (kind, code) {
            (ipv4::UNREACHABLE, ipv4::FRAGMENTATION_NEEDED) => mtu == 0 || mtu >= IPV4_MIN_MTU,
            (ipv4::UNREACHABLE | ipv4::TIME_EXCEEDED | ipv4::PARAMETER_PROBLEM, _) => true,
            _ => false,
        };
    }
    match kind {
        ipv6::TOO_BIG => u32::from_be_bytes([a, b, c, d]) >= IPV6_MIN_MTU,
        ipv6::UNREACHABLE | ipv6::TIME_EXCEEDED | ipv6::PARAMETER_PROBLEM => true,
        _ => false,
    }
}

#[inline(always)]
fn with_checksum(mut header: [u8; HEADER_BYTES], others: Sum) -> [u8; HEADER_BYTES] {
    [header[2], header[3]] = others.add_bytes(&header).checksum().to_ne_bytes();
    header
}
