//! Whether the other nodes can be reached where they say that they are.

use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use ballastd_config::NodeConfig;

use super::{Check, Known, Verdict};

/// Longest wait for a connection.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);

pub(super) fn check(config: &NodeConfig, known: &Known) -> Vec<Check> {
    let address = &config.cluster_advertise;
    let own = known.config.nodes.get(&config.name);
    let moved = own.and_then(|own| moved(address, &own.spec.cluster_address));
    let advertised = advertised(address);
    let mut checks = vec![match moved {
        Some(moved) if advertised.verdict == Verdict::Ok => moved,
        _ => advertised,
    }];
    let others = known.config.nodes.iter().filter(|node| node.name != config.name);
    checks.extend(others.map(|node| reach(&node.name, &node.spec.cluster_address)));
    checks
}

/// What the others are told to connect to.
fn advertised(address: &str) -> Check {
    let what = "cluster.advertise";
    match address.to_socket_addrs().map(|mut found| found.next()) {
        // Debian maps the host name to 127.0.1.1. Test clusters on one machine use addresses or localhost.
        Ok(Some(found))
            if found.ip().is_loopback()
                && address.parse::<SocketAddr>().is_err()
                && !address.starts_with("localhost:") =>
        {
            Check::warning(
                what,
                format!("{address} resolves to the loopback address {}", found.ip()),
                "use this node's IP address, unless the other nodes can resolve the name to it",
            )
        }
        Ok(Some(found)) => Check::ok(what, format!("{address} resolves to {}", found.ip())),
        Ok(None) => Check::failed(
            what,
            format!("{address} does not resolve to any address"),
            "correct the host name",
        ),
        Err(error) => Check::failed(
            what,
            format!("cannot resolve {address}: {error}"),
            "correct the host name, or use an IP address",
        ),
    }
}

/// Whether the others still look for this node elsewhere.
fn moved(address: &str, known: &str) -> Option<Check> {
    (address != known).then(|| {
        Check::warning(
            "cluster.advertise",
            format!("the cluster knows this node as {known}, not {address}"),
            "start the node while a majority is up; it announces its new address, and the other \
             nodes must be able to reach it there. Move one node at a time",
        )
    })
}

pub(super) fn reach(node: &str, address: &str) -> Check {
    let what = format!("node {node}");
    let found = match address.to_socket_addrs() {
        Ok(found) => found,
        Err(error) => {
            let remedy = "make the name resolvable on this host, or set that node's \
                 cluster.advertise to an IP address";
            return Check::failed(what, format!("cannot resolve {address}: {error}"), remedy);
        }
    };
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for address in found {
        match TcpStream::connect_timeout(&address, CONNECT_LIMIT) {
            Ok(_) => return Check::ok(what, format!("{address} accepts connections")),
            Err(error) => last = error,
        }
    }
    if last.kind() == io::ErrorKind::ConnectionRefused {
        return Check::warning(
            what,
            format!("{address} is reachable, but nothing is listening on the port"),
            "start the node if it should be running",
        );
    }
    Check::failed(
        what,
        format!("cannot reach {address}: {last}"),
        "allow TCP to that port between the nodes; check cables, routes and firewalls",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_name_for_a_loopback_address_gets_a_warning() {
        // The resolver accepts "127.1", which is not an IP address to Rust, so no entry in /etc/hosts is needed.
        let verdicts =
            ["127.1:7400", "127.0.0.1:7400", "localhost:7400"].map(|it| advertised(it).verdict);
        assert_eq!(verdicts, [Verdict::Warning, Verdict::Ok, Verdict::Ok]);
    }
}
