//! Passes a datagram to the worker that has its connection, in this process or in an old one.
//!
//! The kernel picks a socket by the client's address, which changes when the client migrates. After an upgrade only the new
//! process reads the sockets at all. So each worker listens on an abstract Unix socket that is named after it, and a refused
//! connection shows that its process has ended.
//!
//! Invariant: both ends run as the same user. Other versions of Ballast read these messages during an upgrade.

use std::cell::RefCell;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io::{self, IoSlice};
use std::net::{Ipv6Addr, SocketAddr, SocketAddrV6};
use std::os::fd::AsFd;
use std::time::Duration;

use quinn_proto::EcnCodepoint;
use rustix::net::sockopt::socket_peercred;
use rustix::process::geteuid;
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::{UnixListener, UnixStream};

use crate::ids::Owner;
use crate::socket::Datagram;

/// An IPv6 or IPv4-mapped address, its port and its scope.
const ADDRESS_BYTES: usize = 16 + 2 + 4;
/// Both addresses and the ECN bits.
const HEADER_BYTES: usize = 2 * ADDRESS_BYTES + 1;
/// The advertised `max_udp_payload_size` is 1,472 bytes.
const MESSAGE_MAX_BYTES: usize = HEADER_BYTES + 1_500;
const BACKLOG_COUNT: i32 = 1_024;
/// How long accepting pauses when the process has no descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What became of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Forwarded {
    Sent,
    /// The owner is not keeping up.
    Dropped,
    /// The owner's process has ended.
    OwnerGone,
}

/// A worker's links to other workers, each with whether it was used since the last sweep.
#[derive(Default)]
pub(crate) struct Links(RefCell<HashMap<Owner, (Socket, bool)>>);

impl Links {
    pub(crate) fn send(&self, owner: Owner, datagram: &Datagram<'_>) -> Forwarded {
        let mut links = self.0.borrow_mut();
        let link = match links.entry(owner) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => match connect(owner) {
                Ok(socket) => entry.insert((socket, true)),
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    return Forwarded::OwnerGone;
                }
                Err(_) => return Forwarded::Dropped,
            },
        };
        link.1 = true;
        let header = encode(datagram);
        let parts = [IoSlice::new(&header), IoSlice::new(datagram.bytes)];
        match link.0.send_vectored_with_flags(&parts, nix::libc::MSG_NOSIGNAL) {
            Ok(_) => Forwarded::Sent,
            Err(error) if is_closed(&error) => {
                links.remove(&owner);
                Forwarded::OwnerGone
            }
            Err(_) => Forwarded::Dropped,
        }
    }

    /// Closes the links that were not used since the last call. Returns whether any is left.
    pub(crate) fn sweep(&self) -> bool {
        let mut links = self.0.borrow_mut();
        links.retain(|_, (_, was_used)| std::mem::take(was_used));
        !links.is_empty()
    }
}

fn is_closed(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
}

fn address(Owner { process, worker, .. }: Owner) -> io::Result<SockAddr> {
    SockAddr::unix(format!("\0ballast-quic-1-{process:08x}-{worker}"))
}

/// Unlike a datagram socket, it is not limited to the 10 messages of `net.unix.max_dgram_qlen`.
fn socket() -> io::Result<Socket> {
    Socket::new(Domain::UNIX, Type::SEQPACKET.nonblocking(), None)
}

fn is_own_user(socket: impl AsFd) -> bool {
    socket_peercred(socket).is_ok_and(|peer| peer.uid == geteuid())
}

fn connect(owner: Owner) -> io::Result<Socket> {
    let socket = socket()?;
    socket.set_send_buffer_size(crate::BUFFER_BYTES)?;
    socket.connect(&address(owner)?)?;
    if is_own_user(&socket) { Ok(socket) } else { Err(io::ErrorKind::ConnectionRefused.into()) }
}

/// Calls `take` with each datagram that is passed to `own`, until the worker's runtime ends.
pub(crate) fn listen(own: Owner, take: impl Fn(Datagram<'_>) + Clone + 'static) -> io::Result<()> {
    let socket = socket()?;
    socket.bind(&address(own)?)?;
    socket.listen(BACKLOG_COUNT)?;
    let listener = UnixListener::from_std(socket.into())?;
    drop(tokio::task::spawn_local(async move {
        loop {
            match listener.accept().await {
                Ok((link, _)) if is_own_user(&link) => {
                    drop(tokio::task::spawn_local(receive(link, take.clone())));
                }
                Ok(_) => {}
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            }
        }
    }));
    Ok(())
}

async fn receive(link: UnixStream, take: impl Fn(Datagram<'_>)) {
    let mut message = [0; MESSAGE_MAX_BYTES];
    while link.readable().await.is_ok() {
        match link.try_read(&mut message) {
            Ok(count @ 1..) => decode(&message[..count]).into_iter().for_each(&take),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => return,
        }
        tokio::task::coop::consume_budget().await;
    }
}

fn encode(datagram: &Datagram<'_>) -> [u8; HEADER_BYTES] {
    let mut header = [datagram.ecn.map_or(0, |ecn| ecn as u8); HEADER_BYTES];
    for (place, address) in
        header.as_chunks_mut::<ADDRESS_BYTES>().0.iter_mut().zip([datagram.peer, datagram.local])
    {
        let (ip, scope) = match address {
            SocketAddr::V4(address) => (address.ip().to_ipv6_mapped(), 0),
            SocketAddr::V6(address) => (*address.ip(), address.scope_id()),
        };
        place[..16].copy_from_slice(&ip.octets());
        place[16..18].copy_from_slice(&address.port().to_be_bytes());
        place[18..].copy_from_slice(&scope.to_be_bytes());
    }
    header
}

fn decode(message: &[u8]) -> Option<Datagram<'_>> {
    let address = |[ip @ .., p0, p1, s0, s1, s2, s3]: [u8; ADDRESS_BYTES]| -> SocketAddr {
        let (ip, port) = (Ipv6Addr::from(ip), u16::from_be_bytes([p0, p1]));
        match ip.to_ipv4_mapped() {
            Some(ip) => (ip, port).into(),
            None => SocketAddrV6::new(ip, port, 0, u32::from_be_bytes([s0, s1, s2, s3])).into(),
        }
    };
    let (peer, rest) = message.split_first_chunk()?;
    let (local, rest) = rest.split_first_chunk()?;
    let (ecn, bytes) = rest.split_first()?;
    let ecn = EcnCodepoint::from_bits(*ecn);
    Some(Datagram { peer: address(*peer), local: address(*local), ecn, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_datagram_arrives_with_its_addresses() {
        for (peer, local) in [("192.0.2.7:5", "192.0.2.1:443"), ("[fe80::7%3]:5", "[fe80::1]:443")]
        {
            let (peer, local) = (peer.parse().unwrap(), local.parse().unwrap());
            let datagram = Datagram { peer, local, ecn: Some(EcnCodepoint::Ce), bytes: b"packet" };
            let message = [&encode(&datagram), datagram.bytes].concat();
            assert_eq!(decode(&message), Some(datagram));
            assert_eq!(decode(&message[..HEADER_BYTES - 1]), None);
        }
    }
}
