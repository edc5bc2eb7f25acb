//! Telling members who the client is, in front of everything else.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use crate::base::settings::settings;

/// A version of the PROXY protocol (HAProxy's `proxy-protocol.txt`).
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProxyProtocolVersion {
    /// Version 1 (text).
    V1,
    /// Version 2 (binary).
    V2,
}

/// Which of a client's UDP datagrams carry the PROXY protocol header, since UDP has no connection setup.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AnnouncedDatagrams {
    /// Every datagram, as DNS servers expect (Unbound, dnsdist, Knot, PowerDNS).
    #[default]
    Each,
    /// Only the first datagram of each session, as in nginx.
    First,
}

impl AnnouncedDatagrams {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl ProxyProtocolVersion {
    /// The header of a connection of which nothing is said (§2.1 `UNKNOWN`, §2.2 `LOCAL`).
    pub fn local_header(self) -> &'static [u8] {
        match self {
            Self::V1 => b"PROXY UNKNOWN\r\n",
            Self::V2 => b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0",
        }
    }

    /// The header of a connection of the node's own, such as a health check, from `source` to
    /// `destination`. Senders are not to use `UNKNOWN` for these, as some receivers refuse it (§2.1).
    pub fn own_header(self, source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
        match self {
            Self::V1 => tcp_line(source, destination),
            Self::V2 => self.local_header().to_vec(),
        }
    }
}

/// The line of version 1 for a TCP connection from `source` to `destination` (§2.1).
pub fn tcp_line(source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    let (from_port, to_port) = (source.port(), destination.port());
    let line = match (source.ip().to_canonical(), destination.ip().to_canonical()) {
        (IpAddr::V4(from), IpAddr::V4(to)) => format!("TCP4 {from} {to}"),
        // A line has one family.
        (from, to) => format!("TCP6 {} {}", ipv6_text(from), ipv6_text(to)),
    };
    format!("PROXY {line} {from_port} {to_port}\r\n").into_bytes()
}

/// In hexadecimal digits and colons alone, which is what the line has for IPv6.
fn ipv6_text(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => {
            let [.., high, low] = address.to_ipv6_mapped().segments();
            format!("::ffff:{high:x}:{low:x}")
        }
        IpAddr::V6(address) => Ipv6Addr::to_string(&address),
    }
}

#[cfg(test)]
mod tests;
