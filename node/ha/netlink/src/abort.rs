//! Lists, looks up or aborts TCP connections of any process, as `ss --kill` does (sock_diag(7)).
//!
//! Invariant: only the socket with the given inode is aborted. The kernel's lookup by addresses falls back to the
//! listener once the connection is gone, so the socket is identified first and then named by its cookie.

use std::io;
use std::net::{IpAddr, SocketAddr};

use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST};
use netlink_sys::Socket;
use rustix::net::sockopt::{Timeout, set_socket_timeout};

use super::{ANSWER_LIMIT, Answers, decode, receive};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
/// The size of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 16 + 56;
/// `INET_DIAG_NOCOOKIE`.
const ANY_COOKIE: [u8; 8] = [0xff; 8];
/// Offsets in `inet_diag_msg`.
const COOKIE_OFFSET: usize = 44;
const WRITE_QUEUE_OFFSET: usize = 60;
const INODE_OFFSET: usize = 68;
/// Bounds the time and the memory of a search for queued connections.
const EXAMINED_MAX_COUNT: usize = 65_536;

/// Aborts the connection with these addresses and this inode, if it still exists. Its process gets `ECONNABORTED`.
///
/// # Errors
/// The caller lacks `CAP_NET_ADMIN`, or the kernel lacks `CONFIG_INET_DIAG_DESTROY`.
pub fn abort_connection(local: SocketAddr, remote: SocketAddr, inode: u64) -> io::Result<()> {
    let socket = open()?;
    let aborted = ask(&socket, SOCK_DIAG_BY_FAMILY, local, remote, ANY_COOKIE).and_then(|found| {
        let cookie = found.list.iter().find_map(|answer| {
            let is_it = u64::from(decode::read_u32(&answer.body, INODE_OFFSET)?) == inode;
            answer.body.get(COOKIE_OFFSET..)?.first_chunk().copied().filter(|_| is_it)
        });
        cookie.map_or(Ok(()), |cookie| ask(&socket, SOCK_DESTROY, local, remote, cookie).map(drop))
    });
    match aborted {
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESTALE)) => Ok(()),
        other => other,
    }
}

/// How far a client's connection has got on this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshake {
    /// The kernel knows nothing of it. If its SYN has arrived, it was dropped or reset.
    Unknown,
    /// The SYN has been answered, and the client's ACK has not arrived.
    HalfOpen,
    /// The handshake is complete.
    Complete,
}

/// Looks up the connection with these addresses.
///
/// # Errors
/// The kernel lacks `CONFIG_INET_DIAG`, or nothing listens on `local`.
pub fn handshake(local: SocketAddr, remote: SocketAddr) -> io::Result<Handshake> {
    // States in the second byte of `inet_diag_msg` (net/tcp_states.h).
    const SYN_RECV: u8 = 3;
    const LISTEN: u8 = 10;
    let found = ask(&open()?, SOCK_DIAG_BY_FAMILY, local, remote, ANY_COOKIE)?;
    Ok(match found.list.first().and_then(|answer| answer.body.get(1).copied()) {
        None | Some(LISTEN) => Handshake::Unknown,
        Some(SYN_RECV) => Handshake::HalfOpen,
        Some(_) => Handshake::Complete,
    })
}

/// A connection whose data has timed out without an acknowledgment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retransmitting {
    /// The address on this machine.
    pub local: SocketAddr,
    /// The peer's address.
    pub remote: SocketAddr,
    /// The timeouts since the peer last acknowledged anything.
    pub timeout_count: u8,
    /// What it has yet to acknowledge.
    pub queued_bytes: u32,
}

/// Examines about `max_count` connections of each address family, and returns those that are retransmitting.
///
/// # Errors
/// The kernel lacks `CONFIG_INET_DIAG`.
pub fn retransmitting(max_count: usize) -> io::Result<Vec<Retransmitting>> {
    // ESTABLISHED, FIN_WAIT1, CLOSE_WAIT, LAST_ACK and CLOSING (net/tcp_states.h).
    const STATES: u32 = 1 << 1 | 1 << 4 | 1 << 8 | 1 << 9 | 1 << 11;
    list(STATES, max_count, read_retransmitting)
}

/// Resets the connections to these addresses that still wait in the queue of a listening socket.
///
/// # Errors
/// See [`abort_connection`].
pub fn abort_unaccepted(addresses: &[IpAddr]) -> io::Result<()> {
    // ESTABLISHED and CLOSE_WAIT. In these states, a connection lacks an inode only until a process accepts it.
    const STATES: u32 = 1 << 1 | 1 << 8;
    let queued = list(STATES, EXAMINED_MAX_COUNT, |body| {
        let (local, remote) = read_ends(body)?;
        let is_queued = decode::read_u32(body, INODE_OFFSET)? == 0;
        (is_queued && addresses.contains(&local.ip())).then_some((local, remote))
    })?;
    queued.into_iter().try_for_each(|(local, remote)| abort_connection(local, remote, 0))
}

/// Examines about `max_count` connections of each address family that are in one of `states`.
fn list<T>(states: u32, max_count: usize, read: impl Fn(&[u8]) -> Option<T>) -> io::Result<Vec<T>> {
    let mut found = Vec::new();
    for any in [IpAddr::from([0_u8; 4]), IpAddr::from([0_u8; 16])] {
        // A dump that is left unfinished makes its socket useless.
        let (socket, any) = (open()?, SocketAddr::new(any, 0));
        let query = Query { kind: SOCK_DIAG_BY_FAMILY, flags: NLM_F_DUMP, states, max_count };
        match query.send(&socket, any, any, ANY_COOKIE) {
            Ok(all) => found.extend(all.list.iter().filter_map(|it| read(&it.body))),
            // IPv6 may be turned off.
            Err(error) if any.is_ipv4() => return Err(error),
            Err(_) => {}
        }
    }
    Ok(found)
}

/// Reads an `inet_diag_msg`.
fn read_retransmitting(body: &[u8]) -> Option<Retransmitting> {
    const RETRANSMIT_TIMER: u8 = 1;
    let &[_, _, RETRANSMIT_TIMER, timeout_count @ 1..=u8::MAX] = body.first_chunk()? else {
        return None;
    };
    let (local, remote) = read_ends(body)?;
    let queued_bytes = decode::read_u32(body, WRITE_QUEUE_OFFSET)?;
    Some(Retransmitting { local, remote, timeout_count, queued_bytes })
}

/// Reads the local and the remote address from an `inet_diag_msg`.
fn read_ends(body: &[u8]) -> Option<(SocketAddr, SocketAddr)> {
    let family = *body.first()?;
    let end = |port_at: usize, address_at: usize| {
        let bytes = body.get(address_at..)?;
        let address = match i32::from(family) {
            libc::AF_INET => IpAddr::from(*bytes.first_chunk::<4>()?),
            _ => IpAddr::from(*bytes.first_chunk::<16>()?).to_canonical(),
        };
        Some(SocketAddr::new(address, u16::from_be_bytes(*body.get(port_at..)?.first_chunk()?)))
    };
    Some((end(4, 8)?, end(6, 24)?))
}

fn open() -> io::Result<Socket> {
    let socket = Socket::new(libc::NETLINK_SOCK_DIAG)?;
    set_socket_timeout(&socket, Timeout::Recv, Some(ANSWER_LIMIT))?;
    Ok(socket)
}

/// A request for one connection in any state.
fn ask(
    socket: &Socket,
    kind: u16,
    local: SocketAddr,
    remote: SocketAddr,
    cookie: [u8; 8],
) -> io::Result<Answers> {
    Query { kind, flags: NLM_F_ACK, states: u32::MAX, max_count: usize::MAX }
        .send(socket, local, remote, cookie)
}

struct Query {
    kind: u16,
    flags: u16,
    /// One bit for each TCP state.
    states: u32,
    /// The rest of the response is not read after this many connections.
    max_count: usize,
}

impl Query {
    fn send(
        &self,
        socket: &Socket,
        local: SocketAddr,
        remote: SocketAddr,
        cookie: [u8; 8],
    ) -> io::Result<Answers> {
        let sequence = u32::from(self.kind);
        let family = if local.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
        let request: [&[u8]; 13] = [
            &REQUEST_BYTES.to_ne_bytes(),
            &self.kind.to_ne_bytes(),
            &(NLM_F_REQUEST | self.flags).to_ne_bytes(),
            &sequence.to_ne_bytes(),
            &[0; 4],
            &[family as u8, libc::IPPROTO_TCP as u8, 0, 0],
            &self.states.to_ne_bytes(),
            &local.port().to_be_bytes(),
            &remote.port().to_be_bytes(),
            &padded(local.ip()),
            &padded(remote.ip()),
            // Any interface.
            &[0; 4],
            &cookie,
        ];
        socket.send_to(&request.concat(), &netlink_sys::SocketAddr::new(0, 0), 0)?;
        let mut answers = Answers::default();
        loop {
            if answers.take(&receive(socket)?, sequence)? || answers.list.len() >= self.max_count {
                return Ok(answers);
            }
        }
    }
}

fn padded(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => (u128::from(address.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(address) => address.octets(),
    }
}

#[cfg(test)]
mod tests;
