//! The ICMP probe: one echo request (RFC 792, RFC 4443 §4.1).
//!
//! Invariant: only a reply from the member that echoes this probe's random payload counts.

use std::io;
use std::net::{IpAddr, SocketAddr};

use ballast_model::diagnostic::{Awaited, CheckFailure};
use ballast_workers::source;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

use super::{Fault, cannot_run, elapsed_ms};

const HEADER_BYTES: usize = 8;

pub(super) async fn check(
    address: IpAddr,
    sources: &[IpAddr],
    begin: Instant,
    deadline: Instant,
) -> Result<String, Fault> {
    let address = address.to_canonical();
    let (socket, is_raw) = open(address)?;
    let socket = connect(socket, address, sources).map_err(Fault::Connect)?;
    let (request_type, reply_type) = if address.is_ipv4() { (8, 0) } else { (128, 129) };
    // The identifier and the sequence number are random too.
    let mut request: [u8; HEADER_BYTES + 16] = rand::random();
    request[..4].copy_from_slice(&[request_type, 0, 0, 0]);
    // The kernel computes the checksum of ICMPv6.
    if address.is_ipv4() {
        let checksum = checksum(&request);
        request[2..4].copy_from_slice(&checksum.to_be_bytes());
    }
    socket.send(&request).await.map_err(Fault::Connect)?;
    let mut buffer = [0; 128];
    loop {
        let Ok(received) = timeout_at(deadline, socket.recv(&mut buffer)).await else {
            return Err(Fault::Answer(CheckFailure::TimedOut {
                address: address.to_string(),
                awaited: Awaited::Answer,
                timeout_ms: u64::try_from((deadline - begin).as_millis()).unwrap_or(u64::MAX),
            }));
        };
        let count = received.map_err(Fault::Connect)?;
        // A raw IPv4 socket also delivers the IP header.
        let start = if is_raw && address.is_ipv4() { usize::from(buffer[0] & 0xf) * 4 } else { 0 };
        if let Some([kind, 0, _, _, _, _, _, _, payload @ ..]) = buffer.get(start..count)
            && *kind == reply_type
            && *payload == request[HEADER_BYTES..]
        {
            return Ok(format!("echo reply after {} ms", elapsed_ms(begin)));
        }
    }
}

/// Opens a ping socket, which needs no capability, or else a raw socket. Returns whether it is raw.
fn open(address: IpAddr) -> Result<(Socket, bool), Fault> {
    let (domain, protocol) = match address {
        IpAddr::V4(_) => (Domain::IPV4, Protocol::ICMPV4),
        IpAddr::V6(_) => (Domain::IPV6, Protocol::ICMPV6),
    };
    if let Ok(socket) = Socket::new(domain, Type::DGRAM, Some(protocol)) {
        return Ok((socket, false));
    }
    match Socket::new(domain, Type::RAW, Some(protocol)) {
        Ok(socket) => Ok((socket, true)),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(cannot_run(
            "ICMP is not permitted; grant CAP_NET_RAW, or add the service's group to net.ipv4.ping_group_range",
        )),
        Err(error) => Err(Fault::Connect(error)),
    }
}

fn connect(socket: Socket, address: IpAddr, sources: &[IpAddr]) -> io::Result<UdpSocket> {
    if !sources.is_empty() {
        // Connecting a UDP socket selects the source address, and sends nothing.
        let local = source::connect_udp(SocketAddr::new(address, 9), sources)?.local_addr()?;
        socket.bind(&SocketAddr::new(local.ip(), 0).into())?;
    }
    socket.set_nonblocking(true)?;
    socket.connect(&SocketAddr::new(address, 0).into())?;
    UdpSocket::from_std(socket.into())
}

/// RFC 1071, for an even number of bytes.
fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes.as_chunks::<2>().0.iter().map(|pair| u16::from_be_bytes(*pair));
    !words.fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    })
}
