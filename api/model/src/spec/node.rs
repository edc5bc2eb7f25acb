//! Nodes: the machines of the cluster.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::base::kind::Kind;
use crate::base::limits::INTERFACE_MAX_COUNT;
use crate::base::resource::Spec;
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// A machine in the cluster. The resource is created when the node joins; only `availability`, `capacity`,
/// `interfaces` and `voter` can be edited.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSpec {
    /// Numeric ID of the node in the cluster. IDs are never reused after a node is removed.
    pub node_id: u64,
    /// Role of the node: traffic node or witness.
    pub role: NodeRole,
    /// Address (`host:port`) at which the other nodes reach this node over mTLS.
    pub cluster_address: String,
    /// Addresses (`host:port`) of the node's REST API and console.
    #[field(default)]
    pub api_addresses: Vec<String>,
    /// Whether the node can own floating IP addresses (VIPs).
    #[field(default)]
    pub availability: Availability,
    /// Relative load that the node can handle. It is weighed against the capacity of other nodes and the `load_factor`
    /// of traffic groups.
    #[field(default = 100, range = 1..=100_000)]
    pub capacity: u32,
    /// Mappings from network names to the node's interfaces. For a network that is not listed, the interface is
    /// detected from the subnets of the node's addresses.
    #[field(omit_default, count = 0..=INTERFACE_MAX_COUNT)]
    pub interfaces: Vec<NodeInterface>,
    /// Whether the node votes in Raft. A node that does not vote still gets the configuration and serves traffic, but
    /// writes do not wait for it and the quorum does not depend on it.
    #[field(default = true, since = OPERATIONS)]
    pub voter: bool,
}

/// Whether a node can own floating IP addresses (VIPs).
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Availability {
    /// The node can own floating addresses.
    #[default]
    Available,
    /// The node owns floating addresses only if no other node can. Use this for maintenance during which the node stays
    /// reachable.
    Maintenance,
    /// The node never owns floating addresses.
    Offline,
}

/// A network interface of a node and the network that it is attached to.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInterface {
    /// Name of the network, such as `front`. Use the same name on every node.
    pub network: String,
    /// Name of the interface on this node, such as `eth0` (1 to 15 characters).
    pub device: String,
    /// IPv4 source address for VRRP advertisements. If omitted, the interface's first IPv4 address is used.
    #[schema(value_type = Option<String>)]
    pub ipv4: Option<Ipv4Addr>,
    /// Link-local IPv6 source address for VRRP advertisements. If omitted, the interface's first link-local address is
    /// used.
    #[schema(value_type = Option<String>)]
    pub ipv6: Option<Ipv6Addr>,
}

/// The role of a node in the cluster.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeRole {
    /// Votes, stores the Raft log and serves traffic.
    #[default]
    Traffic,
    /// Votes and stores the Raft log, but serves no traffic and owns no floating addresses.
    Witness,
}

impl NodeSpec {
    /// A node as it joins, available and with defaults.
    pub fn new(
        node_id: u64,
        role: NodeRole,
        cluster_address: impl Into<String>,
        api_addresses: Vec<String>,
    ) -> Self {
        Self {
            node_id,
            role,
            cluster_address: cluster_address.into(),
            api_addresses,
            availability: Availability::default(),
            capacity: Self::default_capacity(),
            interfaces: Vec::new(),
            voter: true,
        }
    }

    /// Its device on that network, where one is named.
    pub fn interface(&self, network: &str) -> Option<&NodeInterface> {
        self.interfaces.iter().find(|interface| interface.network == network)
    }

    /// Its own addresses, each with the pointer of its field. Host names are not resolved.
    pub fn own_addresses(&self) -> Vec<(String, IpAddr)> {
        let apis = self.api_addresses.iter().enumerate();
        let apis = apis.map(|(i, address)| (format!("/spec/api_addresses/{i}"), address));
        let reached = std::iter::once(("/spec/cluster_address".to_owned(), &self.cluster_address));
        let reached = reached.chain(apis).filter_map(|(pointer, address)| {
            Some((pointer, address.parse::<SocketAddr>().ok()?.ip().to_canonical()))
        });
        let interfaces = self.interfaces.iter().enumerate().flat_map(|(i, interface)| {
            let ipv4 = interface.ipv4.map(|ip| ("ipv4", IpAddr::V4(ip)));
            let ipv6 = interface.ipv6.map(|ip| ("ipv6", IpAddr::V6(ip)));
            let both = ipv4.into_iter().chain(ipv6);
            both.map(move |(field, ip)| (format!("/spec/interfaces/{i}/{field}"), ip))
        });
        reached.chain(interfaces).collect()
    }

    /// Whether both say the same of what joining set.
    pub fn is_same_member(&self, other: &Self) -> bool {
        self.node_id == other.node_id
            && self.role == other.role
            && self.cluster_address == other.cluster_address
            && self.api_addresses == other.api_addresses
    }
}

impl Spec for NodeSpec {
    const KIND: Kind = Kind::Node;

    fn check_rules(&self, errors: &mut FieldErrors) {
        errors.require(self.node_id != 0, "node_id", "out_of_range", || {
            message!("node.invalid_id", "must be at least 1 (got 0)")
        });
        errors.require(!self.cluster_address.is_empty(), "cluster_address", "required", || {
            message!("field.required", "is required")
        });
        errors.require(
            self.voter || self.role == NodeRole::Traffic,
            "voter",
            "not_allowed",
            || {
                message!(
                    "node.witness_must_vote",
                    "must be true for a witness, which exists to vote"
                )
            },
        );
        let mut networks = BTreeSet::new();
        errors.within("interfaces", |errors| {
            for (i, interface) in self.interfaces.iter().enumerate() {
                errors.within(i, |errors| {
                    interface.validate(errors);
                    let is_new = networks.insert(&interface.network);
                    errors.require(is_new, "network", "duplicate", || {
                        message!(
                            "node.duplicate_network",
                            "is a duplicate: this network already has an interface"
                        )
                    });
                });
            }
        });
    }
}

impl NodeInterface {
    fn validate(&self, errors: &mut FieldErrors) {
        validate::name(errors, "network", &self.network);
        // What Linux takes for a name (net/core/dev.c, dev_valid_name).
        let fits = (1..=15).contains(&self.device.len())
            && !matches!(self.device.as_str(), "." | "..")
            && !self.device.contains(|c: char| c == '/' || c == ':' || c.is_whitespace());
        errors.require(fits, "device", "invalid_device", || {
            message!(
                "node.invalid_device",
                "must be a network interface name: 1 to 15 characters without '/', \
                 ':' or spaces"
            )
        });
        let is_link_local = self.ipv6.is_none_or(|address| address.is_unicast_link_local());
        errors.require(is_link_local, "ipv6", "invalid_address", || {
            message!(
                "node.ipv6_not_link_local",
                "must be a link-local address, which VRRP for IPv6 uses as its source \
                 (RFC 9568 §5.1.2.1)"
            )
        });
    }
}
