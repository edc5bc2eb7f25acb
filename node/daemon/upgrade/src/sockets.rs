//! Reads the TCP connections of an old process from `/proc`, for versions that can't report them (proc(5)).
//!
//! Invariant: a socket that was seen once is listed for as long as the process holds it. The kernel's table is not
//! read atomically, and may skip a socket while others are opened and closed.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::start::VARIABLE;

const STATE_LISTEN: &str = "0A";

/// A TCP connection. IPv4-mapped addresses are given as IPv4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TcpConnection {
    /// The process's end.
    pub local: SocketAddr,
    /// The other end.
    pub remote: SocketAddr,
    /// Whether a client opened it: there is a listener at `local`.
    pub is_inbound: bool,
}

/// Connections by the inodes of their sockets.
pub type TcpConnections = HashMap<u64, TcpConnection>;

/// The process that `pid` took over from, if it is still running.
pub fn predecessor_of(pid: u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim();
    let wanted = format!("{VARIABLE}={parent}");
    let environment = fs::read(format!("/proc/{pid}/environ")).ok()?;
    let mut variables = environment.split(|byte| *byte == 0);
    variables.any(|it| it == wanted.as_bytes()).then(|| parent.parse().ok()).flatten()
}

/// The connections that `pid` holds. `before` is the previous result for that process. Blocks.
///
/// # Errors
/// The process has ended, or the caller may not inspect it.
pub fn tcp_connections(pid: u32, before: &TcpConnections) -> io::Result<TcpConnections> {
    let held = socket_inodes(pid)?;
    let (mut connections, mut listeners) = (TcpConnections::new(), HashSet::new());
    for table in ["tcp", "tcp6"] {
        let file = match File::open(format!("/proc/{pid}/net/{table}")) {
            // IPv6 is disabled.
            Err(error) if table == "tcp6" && error.kind() == io::ErrorKind::NotFound => continue,
            file => file?,
        };
        for line in BufReader::new(file).lines() {
            let Some((inode, is_listener, connection)) = parse_row(&line?) else { continue };
            if is_listener {
                listeners.insert(connection.local);
            } else if held.contains(&inode) {
                connections.insert(inode, connection);
            }
        }
    }
    for connection in connections.values_mut() {
        let TcpConnection { local, .. } = *connection;
        let addresses = [local.ip(), Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
        connection.is_inbound =
            addresses.iter().any(|ip| listeners.contains(&SocketAddr::new(*ip, local.port())));
    }
    connections.extend(before.iter().filter(|(inode, _)| held.contains(inode)));
    Ok(connections)
}

fn socket_inodes(pid: u32) -> io::Result<HashSet<u64>> {
    let mut inodes = HashSet::new();
    for entry in fs::read_dir(format!("/proc/{pid}/fd"))? {
        let target = match fs::read_link(entry?.path()) {
            // Closed meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            target => target?,
        };
        let inode = target.to_str().and_then(|it| it.strip_prefix("socket:[")?.strip_suffix(']'));
        inodes.extend(inode.and_then(|inode| inode.parse::<u64>().ok()));
    }
    Ok(inodes)
}

/// The inode, whether it is a listener, and the addresses. None for the header line.
fn parse_row(line: &str) -> Option<(u64, bool, TcpConnection)> {
    let mut fields = line.split_ascii_whitespace().skip(1);
    let (local, remote) = (parse_address(fields.next()?)?, parse_address(fields.next()?)?);
    let is_listener = fields.next()? == STATE_LISTEN;
    let inode = fields.nth(5)?.parse().ok()?;
    Some((inode, is_listener, TcpConnection { local, remote, is_inbound: false }))
}

/// The kernel prints an address as 32-bit words in host byte order.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let mut bytes = [0; 16];
    for (index, chunk) in bytes.chunks_mut(4).take(words.len() / 8).enumerate() {
        let word = u32::from_str_radix(words.get(index * 8..)?.get(..8)?, 16).ok()?;
        chunk.copy_from_slice(&word.to_ne_bytes());
    }
    let address = match words.len() {
        8 => IpAddr::from(*bytes.first_chunk::<4>()?),
        32 => IpAddr::from(bytes).to_canonical(),
        _ => return None,
    };
    Some(SocketAddr::new(address, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests;
