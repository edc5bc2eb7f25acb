//! Sees the TCP connection attempts that arrive, before the firewall and the routing table decide on them.

use std::io;
use std::net::{IpAddr, SocketAddr};

use socket2::{Domain, SockFilter, Socket, Type};

use super::half_open::TEST_TTL;
use super::raw;

const ETHERTYPE_IPV4: u16 = 0x0800;
const ETHERTYPE_IPV6: u16 = 0x86dd;
const IPV6_HEADER_BYTES: u32 = 40;
/// The longest IPv4 header, and the start of the TCP header.
const KEPT_BYTES: usize = 68;
const RECEIVE_BUFFER_BYTES: usize = 128 * 1024;
/// Most packets that one call reads from a socket.
const READ_MAX_COUNT: usize = 256;
// linux/bpf_common.h
const LOAD_BYTE: u16 = 0x30;
const LOAD_WORD: u16 = 0x20;
const LOAD_HALF: u16 = 0x28;
const LOAD_BYTE_AFTER_INDEX: u16 = 0x50;
const INDEX_FROM_VALUE: u16 = 0x01;
const INDEX_FROM_IPV4_HEADER: u16 = 0xb1;
const AND: u16 = 0x54;
const JUMP_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;
/// `SKF_AD_OFF + SKF_AD_PKTTYPE` (linux/filter.h).
const PACKET_TYPE: u32 = 0xffff_f004;

/// A connection attempt. Its retransmissions are equal to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Syn {
    /// Where it came from.
    pub client: SocketAddr,
    /// Where it went.
    pub listener: SocketAddr,
    /// Its sequence number.
    pub sequence: u32,
}

/// A packet socket for each address family, on all interfaces. Opening and closing them can block for many milliseconds.
#[derive(Debug)]
pub struct SynTap([Socket; 2]);

impl SynTap {
    /// Starts listening.
    ///
    /// # Errors
    /// Without `CAP_NET_RAW`.
    pub fn open() -> io::Result<Self> {
        let open = |protocol| {
            let socket = Socket::new(Domain::PACKET, Type::DGRAM.nonblocking().cloexec(), None)?;
            socket.attach_filter(&filter(protocol == ETHERTYPE_IPV6))?;
            socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
            raw::bind_packet(&socket, 0, protocol).map(|()| socket)
        };
        Ok(Self([open(ETHERTYPE_IPV4)?, open(ETHERTYPE_IPV6)?]))
    }

    /// The attempts since the last call, or some of them if there were many.
    pub fn read(&self) -> Vec<Syn> {
        let (mut all, mut buffer) = (Vec::new(), [0; KEPT_BYTES]);
        for socket in &self.0 {
            for _ in 0..READ_MAX_COUNT {
                let Ok(length) = rustix::io::read(socket, &mut buffer) else { break };
                all.extend(parse(&buffer[..length]));
            }
        }
        all
    }
}

/// Accepts TCP packets with SYN and without ACK, in frames that are addressed to this machine.
fn filter(is_ipv6: bool) -> Vec<SockFilter> {
    let step = |code, value| SockFilter::new(code, 0, 0, value);
    let require = |value| [SockFilter::new(JUMP_EQUAL, 1, 0, value), step(RETURN, 0)];
    let mut program = vec![step(LOAD_WORD, PACKET_TYPE)];
    program.extend(require(libc::PACKET_HOST.into()));
    program.push(step(LOAD_BYTE, if is_ipv6 { 6 } else { 9 }));
    program.extend(require(libc::IPPROTO_TCP as u32));
    if is_ipv6 {
        program.push(step(INDEX_FROM_VALUE, IPV6_HEADER_BYTES));
    } else {
        // Only the first fragment has a TCP header.
        program.extend([step(LOAD_HALF, 6), step(AND, 0x1fff)]);
        program.extend(require(0));
        program.push(step(INDEX_FROM_IPV4_HEADER, 0));
    }
    program.extend([step(LOAD_BYTE_AFTER_INDEX, 13), step(AND, 0x12)]);
    program.extend(require(0x02));
    program.push(step(RETURN, KEPT_BYTES as u32));
    program
}

/// None for a short packet, and for another node's test, which may have passed a few routers.
fn parse(packet: &[u8]) -> Option<Syn> {
    fn at<const N: usize>(packet: &[u8], offset: usize) -> Option<[u8; N]> {
        packet.get(offset..)?.first_chunk().copied()
    }
    let first = *packet.first()?;
    let (source, destination, tcp): (IpAddr, IpAddr, _) = match first >> 4 {
        4 => {
            (at::<4>(packet, 12)?.into(), at::<4>(packet, 16)?.into(), usize::from(first & 15) * 4)
        }
        _ => {
            (at::<16>(packet, 8)?.into(), at::<16>(packet, 24)?.into(), IPV6_HEADER_BYTES as usize)
        }
    };
    if (TEST_TTL - 8..=TEST_TTL).contains(&packet[if source.is_ipv4() { 8 } else { 7 }]) {
        return None;
    }
    Some(Syn {
        client: SocketAddr::new(source, u16::from_be_bytes(at(packet, tcp)?)),
        listener: SocketAddr::new(destination, u16::from_be_bytes(at(packet, tcp + 2)?)),
        sequence: u32::from_be_bytes(at(packet, tcp + 4)?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_families_are_read_and_short_packets_are_ignored() {
        let tcp = [0x9c, 0x40, 0, 80, 0, 0, 0, 7];
        let v4 = [&[0x46][..], &[0; 11], &[192, 0, 2, 1, 192, 0, 2, 2], &[0; 4], &tcp].concat();
        let v6 = [&[0x60][..], &[0; 22], &[1], &[0; 15], &[2], &tcp].concat();
        for (packet, client, listener) in
            [(v4, "192.0.2.1:40000", "192.0.2.2:80"), (v6, "[::1]:40000", "[::2]:80")]
        {
            let (client, listener) = (client.parse().unwrap(), listener.parse().unwrap());
            assert_eq!(parse(&packet), Some(Syn { client, listener, sequence: 7 }));
            assert!((0..packet.len()).all(|length| parse(&packet[..length]).is_none()));
        }
    }
}
