//! Pings an address with a full-size packet and a small one.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use tokio::time::timeout;

use super::raw;

/// The standard Ethernet MTU. On a path that is known to have a smaller one, the kernel sends fragments of that size.
const PACKET_BYTES: usize = 1_500;
const HEADER_BYTES: usize = 8;
/// Frames that are read after the timeout.
const LATE_MAX_COUNT: usize = 64;

/// The largest ping that was answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Echo {
    /// Neither.
    None,
    /// Only the small one.
    Small,
    /// The full-size one.
    Full,
}

/// Sends both pings, and waits up to `limit` for the reply to the full-size one. The port of `target` is ignored.
///
/// # Errors
/// Without `CAP_NET_RAW` or a route, or if a router responds with an ICMP error.
pub async fn echo(mut target: SocketAddr, limit: Duration) -> io::Result<Echo> {
    let (domain, protocol, request, reply, ip_header_bytes) = match target {
        SocketAddr::V4(_) => (Domain::IPV4, Protocol::ICMPV4, 8_u8, 0, 20),
        SocketAddr::V6(_) => (Domain::IPV6, Protocol::ICMPV6, 128, 129, 40),
    };
    let socket = Socket::new(domain, Type::RAW.nonblocking().cloexec(), Some(protocol))?;
    target.set_port(0);
    socket.connect(&target.into())?;
    // Tells the replies from those to other programs.
    let id = super::monotonic().0 as u16;
    for (size, bytes) in [(Echo::Full, PACKET_BYTES - ip_header_bytes), (Echo::Small, HEADER_BYTES)]
    {
        // The payload is zeros, so the checksum covers only these words. For IPv6 the kernel replaces it.
        let (kind, sequence) = (u16::from(request) << 8, size as u16);
        let (sum, carry) = (kind + sequence).overflowing_add(id);
        let mut packet =
            [kind, !(sum + u16::from(carry)), id, sequence].map(u16::to_be_bytes).concat();
        packet.resize(bytes, 0);
        socket.send(&packet)?;
    }
    let read =
        |socket: &Socket| -> io::Result<Echo> {
            let mut buffer = [0; 128];
            let length = rustix::io::read(socket, &mut buffer)?;
            // Only IPv4 sockets deliver the IP header.
            let start = if target.is_ipv4() { usize::from(buffer[0] & 0x0f) * 4 } else { 0 };
            Ok(match buffer[..length].get(start..start + HEADER_BYTES) {
                Some(&[kind, 0, _, _, high, low, 0, size])
                    if kind == reply && [high, low] == id.to_be_bytes() =>
                {
                    if size == Echo::Full as u8 { Echo::Full } else { Echo::Small }
                }
                _ => Echo::None,
            })
        };
    let (socket, mut largest) = (raw::watch(socket)?, Echo::None);
    let replies = async {
        while largest != Echo::Full {
            if let Ok(found) = socket.readable().await?.try_io(|it| read(it.get_ref())) {
                largest = largest.max(found?);
            }
        }
        io::Result::Ok(())
    };
    timeout(limit, replies).await.unwrap_or(Ok(()))?;
    // A reply that arrived while this task waited for its turn was in time.
    let late = std::iter::from_fn(|| read(socket.get_ref()).ok()).take(LATE_MAX_COUNT);
    Ok(late.fold(largest, Echo::max))
}
