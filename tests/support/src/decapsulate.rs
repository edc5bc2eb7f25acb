//! A member's tunnel endpoint, for kernels without tunnel devices. It decapsulates packets from IP and UDP tunnels and
//! delivers them to their destination host.
//!
//! It replaces `ip link add type ipip`, `ip6tnl` and `fou`.
//!
//! Invariant: the inner packet is passed on unchanged. Bad checksums stay bad, for the kernel to detect.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6, UdpSocket};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use rustix::net::{
    AddressFamily, Protocol, RecvFlags, SendFlags, SocketType, ipproto, recv, sendto, socket,
};

use crate::lab::Host;
use crate::process::Process;
use crate::programs;

/// Size of the receive buffer.
const PACKET_MAX_BYTES: usize = 65_535;

/// A running tunnel endpoint. It stops when dropped.
#[derive(Debug)]
pub struct Decapsulator {
    log: PathBuf,
    _process: Process,
}

impl Decapsulator {
    /// Starts an endpoint on a host that has the inner destination addresses. It receives GUE on `gue_port`.
    ///
    /// # Errors
    /// If the process cannot be started.
    pub async fn start(host: &Host, gue_port: u16) -> Result<Self> {
        let mut command = host.command(programs::find("ballast-decapsulate")?);
        command.arg(gue_port.to_string());
        let log = host.dir()?.join("decapsulate.log");
        let process = Process::start_ready("ballast-decapsulate", command, &log).await?;
        Ok(Self { log, _process: process })
    }

    /// The encapsulations seen so far, such as `IPv4 in IPv4` or `IPv6 in UDP`.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub fn seen(&self) -> Result<BTreeSet<String>> {
        let text = std::fs::read_to_string(&self.log)?;
        Ok(text.lines().map(str::to_owned).collect())
    }
}

/// Raw sockets for delivering the inner packets.
struct InnerSockets {
    ipv4: OwnedFd,
    ipv6: OwnedFd,
}

/// The implementation of `ballast-decapsulate PORT`.
///
/// # Errors
/// Without root, or if the port is in use.
pub fn run(gue_port: u16) -> Result<()> {
    let raw = |family, protocol: Protocol| {
        socket(family, SocketType::RAW, Some(protocol)).context("a raw socket, which needs root")
    };
    let inside = Arc::new(InnerSockets {
        ipv4: raw(AddressFamily::INET, ipproto::RAW)?,
        ipv6: raw(AddressFamily::INET6, ipproto::RAW)?,
    });
    let datagrams = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, gue_port))?;
    let ends = [
        ("IPv4", raw(AddressFamily::INET, ipproto::IPIP)?),
        ("IPv4", raw(AddressFamily::INET, ipproto::IPV6)?),
        ("IPv6", raw(AddressFamily::INET6, ipproto::IPIP)?),
        ("IPv6", raw(AddressFamily::INET6, ipproto::IPV6)?),
        ("UDP", OwnedFd::from(datagrams)),
    ];
    println!("ready");
    let threads = ends.map(|(outside, end)| {
        let inside = Arc::clone(&inside);
        std::thread::spawn(move || decapsulate(outside, &end, &inside))
    });
    for thread in threads {
        // The threads only exit on errors.
        thread.join().ok().context("a thread has panicked")??;
    }
    Ok(())
}

fn decapsulate(outside: &str, end: &OwnedFd, inside: &InnerSockets) -> Result<()> {
    let mut storage = vec![0; PACKET_MAX_BYTES];
    let mut seen = BTreeSet::new();
    loop {
        let (count, _) = recv(end, storage.as_mut_slice(), RecvFlags::empty())?;
        let received = &storage[..count];
        // raw(7): IPv4 raw sockets return the IP header, but IPv6 raw sockets do not.
        let header_bytes = match (outside, received.first()) {
            ("IPv4", Some(first)) => usize::from(first & 0x0f) * 4,
            _ => 0,
        };
        let packet = received.get(header_bytes..).unwrap_or_default();
        let Some((what, to)) = destination(packet) else { continue };
        if seen.insert(what) {
            eprintln!("{what} in {outside}");
        }
        let way = if to.is_ipv4() { &inside.ipv4 } else { &inside.ipv6 };
        // Undeliverable packets are dropped, as in any network.
        let _lost = sendto(way, packet, SendFlags::empty(), &to);
    }
}

/// A packet's IP version and destination address.
fn destination(packet: &[u8]) -> Option<(&'static str, SocketAddr)> {
    match packet.first()? >> 4 {
        4 => {
            let address: [u8; 4] = packet.get(16..20)?.try_into().ok()?;
            Some(("IPv4", SocketAddrV4::new(Ipv4Addr::from(address), 0).into()))
        }
        6 => {
            let address: [u8; 16] = packet.get(24..40)?.try_into().ok()?;
            Some(("IPv6", SocketAddrV6::new(Ipv6Addr::from(address), 0, 0, 0).into()))
        }
        _ => None,
    }
}
