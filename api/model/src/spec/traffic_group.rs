//! Traffic groups: virtual addresses that move together from node to node.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::node::NodeSpec;
use crate::base::kind::Kind;
use crate::base::limits::{
    ADVERT_INTERVAL_MAX_MS, ADVERT_INTERVAL_MIN_MS, FAILBACK_DELAY_MAX_S, FOREIGN_ROUTER_MAX_COUNT,
    GROUP_NODE_MAX_COUNT, TRACKED_MAX_COUNT, VIRTUAL_ADDRESS_MAX_COUNT,
};
use crate::base::resource::{Reference, Spec};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

mod bgp;

pub use bgp::{Community, GroupBgp, WithdrawWhen};

/// A set of floating IP addresses (VIPs) that fail over together. One node owns them at a time; the owner is elected by
/// VRRP (RFC 9568), never by Raft. With `bgp`, all healthy nodes announce them instead.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrafficGroupSpec {
    /// Whether the group is enabled. If false, no node owns its addresses.
    #[field(default = true)]
    pub enabled: bool,
    /// VRRP virtual router ID (VRID, 1 to 255). It must not be used by other VRRP routers on the same network segment.
    /// The same ID is used for IPv4 and IPv6. Required unless `bgp` is set.
    #[serde(default)]
    pub virtual_router_id: u8,
    /// Floating IP addresses (VIPs), IPv4 or IPv6. They can be on different interfaces or VLANs and still fail over
    /// together.
    #[field(count = 1..=VIRTUAL_ADDRESS_MAX_COUNT)]
    pub addresses: Vec<VirtualAddress>,
    /// Name of the network that carries VRRP advertisements. It also holds the addresses that are in no other
    /// interface's subnet. Each node's `interfaces` maps the name to an interface. If omitted, the network of the first
    /// address is used.
    pub network: Option<String>,
    /// Nodes that can own the group, most preferred first. If empty, all traffic nodes can, ordered by name.
    #[field(omit_default, count = 0..=GROUP_NODE_MAX_COUNT)]
    pub nodes: Vec<String>,
    /// How the next owner is chosen on failover.
    #[field(default)]
    pub placement: Placement,
    /// Relative load of this group. It is weighed against other groups and the `capacity` of the nodes.
    #[field(default = 1, range = 1..=1_000)]
    pub load_factor: u32,
    /// Interval between VRRP advertisements, in milliseconds. Must be a multiple of 10, because RFC 9568 counts in
    /// centiseconds. A failed owner is replaced after about three intervals, which is under 300 ms by default. Increase
    /// it if the network or the hypervisor can stall a node for that long.
    #[field(default = 80, range = ADVERT_INTERVAL_MIN_MS..=ADVERT_INTERVAL_MAX_MS)]
    pub advert_interval_ms: u32,
    /// Whether VRRP advertisements use multicast or unicast.
    #[field(default)]
    pub transport: AdvertTransport,
    /// Whether VRRP advertisements are signed and unsigned ones are rejected.
    #[field(default)]
    pub signing: Signing,
    /// Checksum variant for outgoing IPv4 advertisements. Both variants are accepted on incoming advertisements.
    #[field(default)]
    pub checksum: AdvertChecksum,
    /// Addresses of VRRP routers outside the cluster that can also own the floating addresses. Use this when migrating
    /// from keepalived, for example. These routers cannot sign advertisements.
    #[field(omit_default, count = 0..=FOREIGN_ROUTER_MAX_COUNT)]
    #[schema(value_type = Vec<crate::base::schema::IpAddress>)]
    pub foreign_routers: Vec<IpAddr>,
    /// Whether and when the group automatically returns to a preferred node (preemption).
    #[field(default)]
    pub failback: Failback,
    /// Gateways, pools and links whose failure makes a running node give up the group.
    #[field(default)]
    pub tracking: Tracking,
    /// Whether the addresses use a virtual MAC address (RFC 9568 §7.3) that fails over with them. It is created on a
    /// macvlan interface.
    #[field(default)]
    pub virtual_mac: bool,
    /// Announces the addresses with BGP instead of electing an owner with VRRP. Of the other fields, only `enabled`,
    /// `addresses`, `nodes`, `tracking.automatic` and `tracking.pools` then apply.
    #[field(since = OPERATIONS)]
    pub bgp: Option<GroupBgp>,
}

/// A floating IP address (VIP).
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VirtualAddress {
    /// Unicast IPv4 or IPv6 address. Loopback and IPv6 link-local addresses are not allowed.
    #[schema(value_type = crate::base::schema::IpAddress)]
    pub address: IpAddr,
    /// Prefix length (1 to 32 for IPv4, 1 to 128 for IPv6). If omitted, it is 32 or 128, so no subnet route is added.
    pub prefix_length: Option<u8>,
    /// Name of the network that the address is on. Each node's `interfaces` maps the name to an interface. If omitted,
    /// the interface whose subnet contains the address is used.
    #[field(since = OPERATIONS)]
    pub network: Option<String>,
}

impl VirtualAddress {
    /// An address without a prefix of its own.
    pub fn new(address: IpAddr) -> Self {
        Self { address, prefix_length: None, network: None }
    }

    /// Length of the prefix it is added with.
    pub fn prefix_length(&self) -> u8 {
        self.prefix_length.unwrap_or(if self.address.is_ipv4() { 32 } else { 128 })
    }
}

/// How the next owner of a traffic group is chosen.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Placement {
    /// The node with the lowest load relative to its capacity. Ties are broken by the order of `nodes`.
    Load,
    /// The first eligible node in the order of `nodes`.
    #[default]
    Order,
}

/// How VRRP advertisements are sent.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AdvertTransport {
    /// Multicast to 224.0.0.18 and `ff02::12` (RFC 9568 §5.1).
    #[default]
    Multicast,
    /// Unicast to each of the other nodes, for networks without multicast. Every node must list its addresses on that
    /// network in `interfaces`.
    Unicast,
}

/// Whether VRRP advertisements are signed.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Signing {
    /// Advertisements are signed unless `foreign_routers` is set.
    #[default]
    Auto,
    /// Advertisements are not signed, and any advertisement with the group's VRID is trusted.
    Off,
    /// Advertisements are signed with a cluster key; unsigned and replayed ones are dropped. Not allowed with
    /// `foreign_routers`.
    On,
}

/// What the checksum of IPv4 VRRP advertisements covers.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AdvertChecksum {
    /// The message and the IP pseudo-header, as in keepalived and FRR.
    PseudoHeader,
    /// The message only (RFC 9568 §5.2.8).
    #[default]
    Rfc9568,
}

/// Automatic failback of a traffic group to a preferred node.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failback {
    /// Whether the group automatically returns to a preferred node. If false, it stays on its current owner until that
    /// node fails.
    pub enabled: bool,
    /// How long the preferred node must be healthy before it takes over, in seconds.
    #[field(default = 60, range = 0..=FAILBACK_DELAY_MAX_S)]
    pub delay_s: u32,
}

/// Checks that affect a node's eligibility to own a traffic group. Each failed check subtracts its weight from the
/// node's priority, and a node with any failed check hands the group to a node with none.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracking {
    /// Moves the group, or withdraws its BGP routes, when a node cannot serve its virtual servers and another node can.
    /// This covers their pools and listeners, and the node's default route and gateway.
    #[field(default = true, since = HEALTH)]
    pub automatic: bool,
    /// Gateways that must respond to ARP or neighbor discovery on one of the group's interfaces.
    #[field(omit_default, count = 0..=TRACKED_MAX_COUNT)]
    pub gateways: Vec<TrackedGateway>,
    /// Pools that must have enough members up, as seen from the node.
    #[field(omit_default, count = 0..=TRACKED_MAX_COUNT)]
    pub pools: Vec<TrackedPool>,
    /// Additional networks whose link must be up.
    #[field(omit_default, count = 0..=TRACKED_MAX_COUNT)]
    pub networks: Vec<TrackedNetwork>,
}

/// A gateway that must be reachable.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrackedGateway {
    /// IP address of the gateway.
    #[schema(value_type = crate::base::schema::IpAddress)]
    pub address: IpAddr,
    /// Amount subtracted from the node's priority while the gateway is unreachable.
    #[field(default = 20, range = 1..=100)]
    pub weight: u8,
}

/// A pool that must have enough members up.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrackedPool {
    /// Name of the pool.
    pub pool: String,
    /// Minimum percentage of the pool's members that must be up.
    #[field(default = 50, range = 1..=100)]
    pub up_min_percent: u8,
    /// Amount subtracted from the node's priority while too few members are up.
    #[field(default = 20, range = 1..=100)]
    pub weight: u8,
}

/// A network whose link must be up.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrackedNetwork {
    /// Name of the network, as listed in the nodes' `interfaces`.
    pub network: String,
    /// Amount subtracted from the node's priority while the link is down.
    #[field(default = 20, range = 1..=100)]
    pub weight: u8,
}

impl TrafficGroupSpec {
    /// A group with default settings.
    pub fn new(virtual_router_id: u8, addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        Self {
            enabled: true,
            virtual_router_id,
            addresses: addresses.into_iter().map(VirtualAddress::new).collect(),
            network: None,
            nodes: Vec::new(),
            placement: Placement::default(),
            load_factor: Self::default_load_factor(),
            advert_interval_ms: Self::default_advert_interval_ms(),
            transport: AdvertTransport::default(),
            signing: Signing::default(),
            checksum: AdvertChecksum::default(),
            foreign_routers: Vec::new(),
            failback: Failback::default(),
            tracking: Tracking::default(),
            virtual_mac: false,
            bgp: None,
        }
    }

    /// Whether advertisements are signed and unsigned ones refused.
    pub fn is_signed(&self) -> bool {
        match self.signing {
            Signing::Auto => self.foreign_routers.is_empty(),
            Signing::Off => false,
            Signing::On => true,
        }
    }

    /// Whether it has IPv4 addresses, and whether it has IPv6 ones.
    pub fn families(&self) -> (bool, bool) {
        let has = |v4: bool| self.addresses.iter().any(|a| a.address.is_ipv4() == v4);
        (has(true), has(false))
    }

    /// Whether that address floats with it.
    pub fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.iter().any(|virtual_ip| virtual_ip.address == address)
    }

    /// Whether this node may own it by the HA order; an empty order allows every traffic node.
    pub fn may_run_on(&self, node: &str) -> bool {
        self.nodes.is_empty() || self.nodes.iter().any(|name| name == node)
    }

    /// Whether a node names an address on the group's network for each of its families, as others
    /// must know for unicast advertisements.
    pub fn has_unicast_addresses(&self, node: &NodeSpec) -> bool {
        let (v4, v6) = self.families();
        let interface = self.network.as_deref().and_then(|network| node.interface(network));
        interface.is_some_and(|it| (!v4 || it.ipv4.is_some()) && (!v6 || it.ipv6.is_some()))
    }
}

impl Spec for TrafficGroupSpec {
    const KIND: Kind = Kind::TrafficGroup;

    fn check_rules(&self, errors: &mut FieldErrors) {
        match &self.bgp {
            Some(bgp) => bgp.validate(self, errors),
            None => errors.range("virtual_router_id", self.virtual_router_id, 1, 255),
        }
        self.validate_addresses(errors);
        without_repeats(errors, "nodes", &self.nodes);
        let interval = self.advert_interval_ms;
        errors.require(interval.is_multiple_of(10), "advert_interval_ms", "not_a_multiple", || {
            message!(
                "traffic_group.interval_not_multiple",
                "must be a multiple of 10 ms, the resolution of VRRP (got {interval})",
                interval
            )
        });
        let may_sign = self.signing != Signing::On || self.foreign_routers.is_empty();
        errors.require(may_sign, "signing", "not_allowed", || {
            message!(
                "traffic_group.signing_with_foreign_routers",
                "must not be on when foreign_routers is set, because those routers \
                 cannot sign advertisements"
            )
        });
        if let Some(network) = &self.network {
            validate::name(errors, "network", network);
        }
        errors.within("tracking", |errors| self.tracking.validate(errors));
    }

    fn references(&self) -> Vec<Reference> {
        let nodes = self.nodes.iter().enumerate();
        let nodes =
            nodes.map(|(i, name)| Reference::new(format!("/spec/nodes/{i}"), Kind::Node, name));
        let pools = self.tracking.pools.iter().enumerate().map(|(i, tracked)| {
            let pointer = format!("/spec/tracking/pools/{i}/pool");
            Reference::new(pointer, Kind::Pool, &tracked.pool)
        });
        let peers = self
            .bgp
            .iter()
            .flat_map(|it| Reference::list("/spec/bgp/peers", Kind::BgpPeer, &it.peers));
        nodes.chain(pools).chain(peers).collect()
    }
}

impl TrafficGroupSpec {
    fn validate_addresses(&self, errors: &mut FieldErrors) {
        let addresses: Vec<_> =
            self.addresses.iter().map(|virtual_ip| virtual_ip.address).collect();
        without_repeats(errors, "addresses", &addresses);
        errors.within("addresses", |errors| {
            for (i, address) in self.addresses.iter().enumerate() {
                errors.within(i, |errors| address.validate(errors));
            }
        });
    }
}

impl VirtualAddress {
    fn validate(&self, errors: &mut FieldErrors) {
        let ip = self.address;
        let floats = !ip.is_multicast() && !ip.is_unspecified() && !ip.is_loopback();
        let link_local = matches!(ip, IpAddr::V6(v6) if v6.is_unicast_link_local());
        errors.require(floats && !link_local, "address", "invalid_address", || {
            message!(
                "traffic_group.invalid_address",
                "must be a unicast address that is not loopback or link-local (got {ip})",
                ip
            )
        });
        validate::not_mapped(errors, "address", ip);
        let max = if ip.is_ipv4() { 32 } else { 128 };
        errors.range("prefix_length", self.prefix_length(), 1, max);
        if let Some(network) = &self.network {
            validate::name(errors, "network", network);
        }
    }
}

impl Tracking {
    fn validate(&self, errors: &mut FieldErrors) {
        errors.within("networks", |errors| {
            for (i, network) in self.networks.iter().enumerate() {
                errors.within(i, |errors| {
                    validate::name(errors, "network", &network.network);
                });
            }
        });
    }
}

pub(super) fn without_repeats<T: Ord>(errors: &mut FieldErrors, segment: &str, list: &[T]) {
    let mut seen = BTreeSet::new();
    errors.within(segment, |errors| {
        for (i, item) in list.iter().enumerate() {
            errors.require(seen.insert(item), i, "duplicate", || {
                message!("field.duplicate", "is a duplicate of an earlier entry")
            });
        }
    });
}

#[cfg(test)]
mod tests;
