//! Sockets to members, bound to one of the pool's `source_addresses`.
//!
//! All nodes share one list, and the kernel decides which of the addresses this node has at that moment. That includes
//! floating addresses, which come and go.
//!
//! Invariant: if the list has an address of the member's family, no socket ever uses an address outside the list.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::{TcpSocket, TcpStream};

/// The node has none of the source addresses.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("this node has none of the pool's source_addresses; add one of its addresses to the list")]
struct NoSourceAddress;

/// Whether `error` means that the node has none of the source addresses.
pub fn is_missing(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<NoSourceAddress>())
}

/// Connects to `member` from the first usable address in `sources`.
///
/// # Errors
/// The connection failed, or the node has none of the addresses.
pub async fn connect_tcp(member: SocketAddr, sources: &[IpAddr]) -> io::Result<TcpStream> {
    let mut failure = None;
    for source in of_family(member, sources) {
        let socket = if member.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Otherwise bind(2) reserves a port, and all members together would be limited to one port range.
        setsockopt(&socket, sockopt::IpBindAddressNoPort, &true)?;
        match socket.bind((source, 0).into()) {
            Ok(()) => match socket.connect(member).await {
                Err(error) if is_unusable(&error) => failure = Some(error),
                connected => return connected,
            },
            Err(error) if is_unusable(&error) => failure = failure.or_else(missing),
            Err(error) => return Err(error),
        }
    }
    match failure {
        Some(error) => Err(error),
        None => TcpStream::connect(member).await,
    }
}

/// A blocking UDP socket that is connected to `member` from the first usable address in `sources`.
///
/// # Errors
/// There is no route or no free port, or the node has none of the addresses.
pub fn connect_udp(member: SocketAddr, sources: &[IpAddr]) -> io::Result<UdpSocket> {
    let connect = |socket: UdpSocket| socket.connect(member).map(|()| socket);
    let mut failure = None;
    for source in of_family(member, sources) {
        match UdpSocket::bind((source, 0)).map(connect) {
            Ok(Err(error)) if is_unusable(&error) => failure = Some(error),
            Ok(connected) => return connected,
            Err(error) if error.kind() == ErrorKind::AddrInUse => failure = Some(error),
            Err(error) if is_unusable(&error) => failure = failure.or_else(missing),
            Err(error) => return Err(error),
        }
    }
    let any: IpAddr = match member {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    failure.map_or_else(|| connect(UdpSocket::bind((any, 0))?), Err)
}

fn of_family(member: SocketAddr, sources: &[IpAddr]) -> impl Iterator<Item = IpAddr> + '_ {
    sources.iter().copied().filter(move |source| source.is_ipv4() == member.is_ipv4())
}

/// Whether the next address may work: this one is not local, has no free port, or has no route. With
/// `ip_nonlocal_bind`, a foreign IPv4 address passes bind(2) and has no route.
fn is_unusable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::AddrNotAvailable | ErrorKind::NetworkUnreachable | ErrorKind::InvalidInput
    )
}

fn missing() -> Option<io::Error> {
    Some(io::Error::other(NoSourceAddress))
}

#[cfg(test)]
mod tests;
