//! Builds the packet for a dry run of the XDP program, and interprets the result.
//!
//! Invariant: the packet is well-formed, with correct lengths and checksums.

use std::net::{IpAddr, SocketAddr};

use ballast_l4_packet::layout::{Explained, verdict};
use ballast_model::Transport;
use ballast_model::packets::{DropReason, FiveTuple, PacketFate, PacketVerdict};

use crate::image::Image;
use crate::image::listeners::protocol;

const ETHERNET_BYTES: usize = 14;
const IPV4_BYTES: usize = 20;
const IPV6_BYTES: usize = 40;
const TCP_BYTES: usize = 20;
const UDP_BYTES: usize = 8;
/// The UDP payload length that pads an IPv4 frame to the Ethernet minimum of 60 bytes.
const PAYLOAD_BYTES: usize = 18;
const SYN: u8 = 2;

/// Builds the first packet of a client: a SYN or a UDP datagram.
pub(crate) fn packet(tuple: &FiveTuple) -> Result<Vec<u8>, String> {
    let (source, destination) = (tuple.source, tuple.destination);
    let transport = match tuple.transport {
        Transport::Tcp => tcp(source, destination),
        Transport::Udp => udp(source, destination),
    };
    // Both MAC addresses are locally administered (RFC 7042 §2.1).
    let mut packet = vec![2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2];
    let number = protocol(tuple.transport);
    match (source.ip(), destination.ip()) {
        (IpAddr::V4(source), IpAddr::V4(destination)) => {
            packet.extend([0x08, 0x00]);
            let length = ((IPV4_BYTES + transport.len()) as u16).to_be_bytes();
            let mut header =
                [0x45, 0, length[0], length[1], 0, 0, 0x40, 0, 64, number, 0, 0].to_vec();
            header.extend(source.octets());
            header.extend(destination.octets());
            let sum = !folded(&header);
            header[10..12].copy_from_slice(&sum.to_be_bytes());
            packet.extend(header);
        }
        (IpAddr::V6(source), IpAddr::V6(destination)) => {
            packet.extend([0x86, 0xdd]);
            let length = (transport.len() as u16).to_be_bytes();
            packet.extend([0x60, 0, 0, 0, length[0], length[1], number, 64]);
            packet.extend(source.octets());
            packet.extend(destination.octets());
        }
        _ => return Err("the source and destination are in different address families".to_owned()),
    }
    packet.extend(transport);
    Ok(packet)
}

fn tcp(source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    let mut header = ports(source, destination);
    header.extend([0, 0, 0, 1, 0, 0, 0, 0, 0x50, SYN, 0xff, 0xff, 0, 0, 0, 0]);
    let sum = !with_addresses(&header, 6, source.ip(), destination.ip());
    header[16..18].copy_from_slice(&sum.to_be_bytes());
    debug_assert_eq!(header.len(), TCP_BYTES);
    header
}

fn udp(source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    let mut datagram = ports(source, destination);
    datagram.extend(((UDP_BYTES + PAYLOAD_BYTES) as u16).to_be_bytes());
    datagram.extend([0; 2 + PAYLOAD_BYTES]);
    let sum = !with_addresses(&datagram, 17, source.ip(), destination.ip());
    // A checksum of 0 would mean "no checksum" (RFC 768).
    let sum = if sum == 0 { u16::MAX } else { sum };
    datagram[6..8].copy_from_slice(&sum.to_be_bytes());
    datagram
}

fn ports(source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    [source.port().to_be_bytes(), destination.port().to_be_bytes()].concat()
}

/// The ones' complement sum of a segment and its pseudo-header (RFC 9293 §3.1).
fn with_addresses(bytes: &[u8], number: u8, source: IpAddr, destination: IpAddr) -> u16 {
    let octets = |address: IpAddr| match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let length = (bytes.len() as u16).to_be_bytes();
    let (source, destination) = (octets(source), octets(destination));
    folded(&[&source[..], &destination, &[0, number], &length, bytes].concat())
}

/// The ones' complement sum of 16-bit words (RFC 1071).
fn folded(bytes: &[u8]) -> u16 {
    let words =
        bytes.chunks(2).map(|word| u32::from(word[0]) << 8 | u32::from(*word.get(1).unwrap_or(&0)));
    let mut sum: u32 = words.sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    sum as u16
}

/// Converts the result of a dry run to a verdict, with names instead of map indexes.
pub(crate) fn verdict_of(
    explained: &Explained,
    tuple: &FiveTuple,
    sent: &[u8],
    image: &Image,
    now_ms: u64,
) -> PacketVerdict {
    let fate = match explained.verdict {
        verdict::SENT if explained.is_asked != 0 => PacketFate::Answered,
        verdict::SENT => PacketFate::Forwarded,
        verdict::DROPPED => PacketFate::Dropped,
        _ => PacketFate::Passed,
    };
    let served = image.served().find(|served| served.index == explained.service);
    let uids = served.map(|served| served.pools.as_slice()).unwrap_or_default();
    let mut members = uids.iter().flat_map(|uid| {
        let pool = image.pools().all().find(|(known, ..)| *known == uid).map(|(_, pool, _)| pool);
        image.pools().members_of(uid).map(move |(member, index, _)| (pool, member, index))
    });
    let member = members.find(|(.., index)| *index != 0 && *index == explained.member);
    let chosen = member.and_then(|(pool, ..)| pool);
    let pool = chosen.or_else(|| image.pools().pool_at(explained.pool));
    let region = served.and_then(|served| {
        let pool = pool?.name();
        let packets = served.resource.spec.packet_settings();
        let mut regions = packets.region_pools.iter().filter(|region| region.pool == pool);
        regions.find(|region| image.is_in_region(&region.region, tuple.source.ip(), now_ms))
    });
    let reason = DropReason::ALL.get(explained.reason as usize);
    PacketVerdict {
        fate,
        virtual_server: served.map(|served| served.resource.name.clone()),
        region: region.map(|region| region.region.clone()),
        pool: pool.map(|pool| pool.name().to_owned()),
        member: member.map(|(_, member, _)| member.name.to_string()),
        is_known_flow: explained.has_flow != 0,
        is_persistent: explained.is_persistent != 0 && fate != PacketFate::Dropped,
        at_connection_limit: false,
        slot: None,
        becomes: (fate == PacketFate::Forwarded).then(|| translated(sent, tuple)).flatten(),
        drop: (fate == PacketFate::Dropped)
            .then(|| reason.map(|it| it.as_str().to_owned()))
            .flatten(),
    }
}

/// The addresses and ports of the output packet, if they were translated and the packet is not encapsulated.
fn translated(sent: &[u8], tuple: &FiveTuple) -> Option<FiveTuple> {
    let number = protocol(tuple.transport);
    let (protocol_at, addresses_at, address_bytes, end) = match sent.get(12..14)? {
        [0x08, 0x00] => (9, 12, 4, IPV4_BYTES),
        [0x86, 0xdd] => (6, 8, 16, IPV6_BYTES),
        _ => return None,
    };
    let packet = sent.get(ETHERNET_BYTES..)?;
    if *packet.get(protocol_at)? != number {
        return None;
    }
    let address = |at: usize| -> Option<IpAddr> {
        let bytes = packet.get(at..at + address_bytes)?;
        match <[u8; 4]>::try_from(bytes) {
            Ok(bytes) => Some(bytes.into()),
            Err(_) => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
        }
    };
    let port = |at: usize| Some(u16::from_be_bytes(*packet.get(at..)?.first_chunk()?));
    let source = SocketAddr::new(address(addresses_at)?, port(end)?);
    let destination = SocketAddr::new(address(addresses_at + address_bytes)?, port(end + 2)?);
    let becomes = FiveTuple { transport: tuple.transport, source, destination };
    (becomes != *tuple).then_some(becomes)
}

#[cfg(test)]
mod tests;
