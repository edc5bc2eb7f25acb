//! The shell commands that join a new machine to the cluster.
//!
//! Invariant: user input cannot break out of the here-document or the string that it is inserted into.

use std::net::{IpAddr, SocketAddr};

use ballast_model::NodeRole;

/// The default port for communication between nodes.
const PORT: u16 = 7400;

/// A machine that is about to join the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Machine {
    name: String,
    /// The address that the other nodes connect to.
    advertise: String,
    /// The address that it listens on for other nodes.
    listen: String,
}

impl Machine {
    /// Whether `name` is a valid node name.
    pub(crate) fn is_name(name: &str) -> bool {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_plain)
    }

    /// `address` is an IP address or a host name, with an optional port. `None` if the name or address is invalid.
    pub(crate) fn new(name: &str, address: &str) -> Option<Self> {
        let (advertise, port, is_ipv6) = parse_address(address.trim())?;
        let any = if is_ipv6 { "[::]" } else { "0.0.0.0" };
        let is_named = Self::is_name(name);
        is_named.then(|| Self { name: name.to_owned(), advertise, listen: format!("{any}:{port}") })
    }

    /// The commands that write its `node.toml` and join the cluster through `peer`.
    pub(crate) fn commands(&self, role: NodeRole, token: &str, peer: &str) -> String {
        let Self { name, advertise, listen } = self;
        let role = role.as_str();
        format!(
            "cat > /etc/ballast/node.toml <<'EOF'\n\
             name = \"{name}\"\n\
             role = \"{role}\"\n\
             \n\
             [cluster]\n\
             listen = \"{listen}\"\n\
             advertise = \"{advertise}\"\n\
             \n\
             [api]\n\
             on_floating_addresses = false\n\
             EOF\n\
             ballastd join --token {token} --peer {peer} &&\n\
             systemctl enable --now ballast\n"
        )
    }
}

/// Parses an address into `host:port`, the port, and whether it is IPv6.
fn parse_address(address: &str) -> Option<(String, u16, bool)> {
    let bare = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address);
    if let Ok(ip) = bare.parse::<IpAddr>() {
        return Some((SocketAddr::new(ip, PORT).to_string(), PORT, ip.is_ipv6()));
    }
    if let Ok(address) = address.parse::<SocketAddr>() {
        let port = address.port();
        return (port != 0).then(|| (address.to_string(), port, address.is_ipv6()));
    }
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) => (host, port.parse::<u16>().ok().filter(|port| *port != 0)?),
        None => (address, PORT),
    };
    Machine::is_name(host).then(|| (format!("{host}:{port}"), port, false))
}

/// Suggests a node name that continues the existing numbering: `lb3` after `lb1` and `lb2`.
pub(crate) fn next_name(names: &[String]) -> String {
    let numbered = names.iter().filter_map(|name| {
        let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
        Some((name[stem.len()..].parse::<u32>().ok()?, stem))
    });
    let last = numbered.max_by_key(|(number, _)| *number);
    last.and_then(|(number, stem)| Some(format!("{stem}{}", number.checked_add(1)?)))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests;
