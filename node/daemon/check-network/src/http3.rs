//! Whether HTTP/3 can work: the size of UDP buffers, and whether the UDP ports respond where the TCP ports do.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs, UdpSocket};
use std::time::Duration;
use std::{fs, io, thread};

use ballast_model::NodeRole;
use ballast_quic::BUFFER_BYTES;
use ballast_workers::reconcile::any_address;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::RcvBufForce;

use super::{Check, Known};

/// How long a listener may take to respond to one attempt.
const TIMEOUT: Duration = Duration::from_millis(500);
const ATTEMPT_COUNT: usize = 3;

pub(super) fn check(known: &Known) -> Vec<Check> {
    if known.http3_listeners.is_empty() {
        return Vec::new();
    }
    let nodes = known.config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic);
    let node_addresses: Vec<_> = nodes
        .filter_map(|node| Some(node.spec.cluster_address.to_socket_addrs().ok()?.next()?.ip()))
        .collect();
    let targets = known.http3_listeners.iter().flat_map(|listener| {
        let of_nodes = node_addresses.iter().filter(|ip| ip.is_ipv4() == listener.is_ipv4());
        match listener.ip().is_unspecified() {
            true => of_nodes.map(|ip| SocketAddr::new(*ip, listener.port())).collect(),
            false => vec![*listener],
        }
    });
    let targets: BTreeSet<_> = targets.collect();
    let ports = thread::scope(|scope| {
        let probes: Vec<_> = targets.iter().map(|target| scope.spawn(|| port(*target))).collect();
        probes.into_iter().filter_map(|probe| probe.join().ok().flatten()).collect::<Vec<_>>()
    });
    [buffers()].into_iter().chain(ports).collect()
}

fn buffers() -> Check {
    let (what, wanted) = ("UDP buffers", format!("{} MiB", BUFFER_BYTES >> 20));
    let socket = UdpSocket::bind("0.0.0.0:0").or_else(|_| UdpSocket::bind("[::]:0"));
    if socket.is_ok_and(|socket| setsockopt(&socket, RcvBufForce, &BUFFER_BYTES).is_ok()) {
        return Check::ok(what, format!("{wanted} for each HTTP/3 socket"));
    }
    let limit = |name: &str| {
        let text = fs::read_to_string(format!("/proc/sys/net/core/{name}")).unwrap_or_default();
        text.trim().parse::<usize>().unwrap_or(0)
    };
    match limit("rmem_max").min(limit("wmem_max")) {
        BUFFER_BYTES.. => Check::ok(what, format!("{wanted} for each HTTP/3 socket")),
        bytes => Check::warning(
            what,
            format!(
                "limited to {} KiB instead of {wanted}: HTTP/3 loses packets under load",
                bytes >> 10
            ),
            format!(
                "grant the service CAP_NET_ADMIN, or run `sysctl -w net.core.rmem_max={BUFFER_BYTES} \
                 net.core.wmem_max={BUFFER_BYTES}` and restart the node"
            ),
        ),
    }
}

/// None if nobody listens there at all, such as on a node that is stopped.
fn port(address: SocketAddr) -> Option<Check> {
    let what = format!("HTTP/3 at {address}");
    if (0..ATTEMPT_COUNT).any(|_| probe(address).is_ok()) {
        return Some(Check::ok(
            what,
            "responds over UDP; to test this node's own firewall, run this on another node",
        ));
    }
    TcpStream::connect_timeout(&address, TIMEOUT).ok()?;
    Some(Check::warning(
        what,
        "responds over TCP, but not over UDP: clients fall back to HTTP/2 after a delay",
        format!("allow UDP port {} in the firewalls, in both directions", address.port()),
    ))
}

/// Offers a reserved QUIC version, which a server answers without creating a connection (RFC 9000 §6.3).
fn probe(address: SocketAddr) -> io::Result<()> {
    let socket = UdpSocket::bind((any_address(address).ip(), 0))?;
    socket.connect(address)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    let mut packet = [0; 1_200];
    packet[..6].copy_from_slice(&[0xc0, 0x1a, 0x2a, 0x3a, 0x4a, 8]);
    socket.send(&packet)?;
    match socket.recv(&mut packet).map(|count| &packet[..count])? {
        [0x80..=0xff, 0, 0, 0, 0, ..] => Ok(()),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}
