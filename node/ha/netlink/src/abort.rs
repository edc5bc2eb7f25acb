//! Looks up or aborts a TCP connection of any process, as `ss --kill` does (sock_diag(7)).
//!
//! Invariant: only the socket with the given inode is aborted. The kernel's lookup by addresses falls back to the
//! listener once the connection is gone, so the socket is identified first and then named by its cookie.

use std::io;
use std::net::{IpAddr, SocketAddr};

use netlink_packet_core::{NLM_F_ACK, NLM_F_REQUEST};
use netlink_sys::Socket;
use netlink_sys::protocols::NETLINK_SOCK_DIAG;
use rustix::net::sockopt::{Timeout, set_socket_timeout};

use super::{ANSWER_LIMIT, ANSWER_MAX_BYTES, Answers, decode};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
/// The size of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 16 + 56;
/// `INET_DIAG_NOCOOKIE`.
const ANY_COOKIE: [u8; 8] = [0xff; 8];
/// Offsets in `inet_diag_msg`.
const COOKIE_OFFSET: usize = 44;
const INODE_OFFSET: usize = 68;

/// Aborts the connection with these addresses and this inode, if it still exists. Its process gets `ECONNABORTED`.
///
/// # Errors
/// The caller lacks `CAP_NET_ADMIN`, or the kernel lacks `CONFIG_INET_DIAG_DESTROY`.
pub fn abort_connection(local: SocketAddr, remote: SocketAddr, inode: u64) -> io::Result<()> {
    let socket = Socket::new(NETLINK_SOCK_DIAG)?;
    set_socket_timeout(&socket, Timeout::Recv, Some(ANSWER_LIMIT))?;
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
    let socket = Socket::new(NETLINK_SOCK_DIAG)?;
    set_socket_timeout(&socket, Timeout::Recv, Some(ANSWER_LIMIT))?;
    let found = ask(&socket, SOCK_DIAG_BY_FAMILY, local, remote, ANY_COOKIE)?;
    Ok(match found.list.first().and_then(|answer| answer.body.get(1).copied()) {
        None | Some(LISTEN) => Handshake::Unknown,
        Some(SYN_RECV) => Handshake::HalfOpen,
        Some(_) => Handshake::Complete,
    })
}

fn ask(
    socket: &Socket,
    kind: u16,
    local: SocketAddr,
    remote: SocketAddr,
    cookie: [u8; 8],
) -> io::Result<Answers> {
    let sequence = u32::from(kind);
    let family = if local.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let request: [&[u8]; 13] = [
        &REQUEST_BYTES.to_ne_bytes(),
        &kind.to_ne_bytes(),
        &(NLM_F_REQUEST | NLM_F_ACK).to_ne_bytes(),
        &sequence.to_ne_bytes(),
        &[0; 4],
        &[family as u8, libc::IPPROTO_TCP as u8, 0, 0],
        // Any state.
        &[0xff; 4],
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
        let mut buffer = Vec::with_capacity(ANSWER_MAX_BYTES);
        socket.recv(&mut buffer, 0)?;
        if answers.take(&buffer, sequence)? {
            return Ok(answers);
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
