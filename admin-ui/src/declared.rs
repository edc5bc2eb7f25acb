//! Partial views of the configuration, with only the fields that pages display.
//!
//! Complete resources are handled as JSON documents (`crate::document`). Their Rust types, with the code that
//! deserializes and validates them, would make up most of the console's size.

use std::net::{IpAddr, SocketAddr};

use ballast_model::status::ClusterStatus;
use ballast_model::{
    AdminState, Algorithm, DnsMember, ListenerSpan, MemberSpec, Mode, NodeSpec, PortRange,
    Protocol, Resource, TrafficGroupSpec, VirtualServerSpec,
};
use serde::Deserialize;

/// The configured resources that pages keep up to date.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Declared {
    pub(crate) index: u64,
    pub(crate) pools: Vec<Resource<PoolView>>,
    pub(crate) virtual_servers: Vec<Resource<ServerView>>,
    pub(crate) nodes: Vec<Resource<NodeSpec>>,
    pub(crate) traffic_groups: Vec<Resource<TrafficGroupSpec>>,
}

impl Declared {
    /// The other pools in which a member with the same address and port as `member` is enabled.
    pub(crate) fn also_enabled_in(&self, pool: &str, member: &MemberSpec) -> Vec<String> {
        let is_same = |it: &MemberSpec| {
            it.admin_state == AdminState::Enabled
                && (it.socket_address(), &it.path) == (member.socket_address(), &member.path)
        };
        let others = self.pools.iter().filter(|it| it.name != pool);
        others.filter(|it| it.spec.members.iter().any(is_same)).map(|it| it.name.clone()).collect()
    }
}

/// The displayed fields of a pool.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct PoolView {
    pub(crate) algorithm: Algorithm,
    pub(crate) adaptive: Option<ballast_model::AdaptiveSettings>,
    pub(crate) record_timings: bool,
    pub(crate) monitors: Vec<String>,
    pub(crate) fail_open: bool,
    pub(crate) members: Vec<MemberSpec>,
    pub(crate) dns_members: Vec<DnsMember>,
    pub(crate) services: Vec<ballast_model::PoolService>,
    pub(crate) discovered_states: Vec<ballast_model::spec::pool::discovered::DiscoveredState>,
}

/// The displayed fields of a virtual server.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct ServerView {
    pub(crate) enabled: bool,
    #[serde(default)]
    pub(crate) mode: Mode,
    pub(crate) protocol: Protocol,
    pub(crate) addresses: Vec<IpAddr>,
    #[serde(default)]
    pub(crate) ports: Vec<u16>,
    #[serde(default)]
    pub(crate) port_ranges: Vec<PortRange>,
    pub(crate) pool: String,
    #[serde(default)]
    pub(crate) sites_only: bool,
    #[serde(default)]
    pub(crate) policies: Vec<String>,
    #[serde(default)]
    pub(crate) certificates: Vec<String>,
    #[serde(default)]
    pub(crate) http: HttpView,
}

/// The displayed fields of a virtual server's HTTP settings.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct HttpView {
    /// Set if every request is redirected to HTTPS.
    pub(crate) force_https: Option<serde_json::Value>,
    pub(crate) http3: bool,
}

impl ServerView {
    /// A virtual server that listens on a single address.
    #[cfg(test)]
    pub(crate) fn new(protocol: Protocol, listen: SocketAddr, pool: &str) -> Self {
        Self {
            enabled: true,
            mode: Mode::Proxy,
            protocol,
            addresses: vec![listen.ip()],
            ports: vec![listen.port()],
            port_ranges: Vec::new(),
            pool: pool.to_owned(),
            sites_only: false,
            policies: Vec::new(),
            certificates: Vec::new(),
            http: HttpView::default(),
        }
    }

    /// The addresses that it listens on while it is enabled. Each port range is one entry.
    pub(crate) fn listener_spans(&self) -> Vec<ListenerSpan> {
        let listen = SocketAddr::from(([0, 0, 0, 0], 0));
        let spec = VirtualServerSpec {
            addresses: self.addresses.clone(),
            ports: self.ports.clone(),
            port_ranges: self.port_ranges.clone(),
            ..VirtualServerSpec::new(self.protocol, listen, "")
        };
        spec.listener_spans().collect()
    }
}

/// The members that are out of service while there is no quorum, as pool, member and state. Their state can change then
/// although the index does not, so the configuration is read again when this changes.
pub(crate) fn states_without_quorum(status: &ClusterStatus) -> Vec<(String, String, AdminState)> {
    let nodes = status.nodes.iter().filter(|_| !status.writable);
    let members = nodes.filter_map(|node| node.status.as_ref()).flat_map(|node| &node.members);
    let out = members.filter(|it| it.admin_state != AdminState::Enabled);
    out.map(|it| (it.pool.clone(), it.member.clone(), it.admin_state)).collect()
}

#[cfg(test)]
mod tests;
