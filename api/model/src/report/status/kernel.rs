//! The status of kernel forwarding on a node.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::message::MessageKey;

/// The status of kernel forwarding on a node, for virtual servers in `nat`, `dr` and `tunnel` mode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelStatus {
    /// Whether kernel forwarding is available on this node.
    pub available: bool,
    /// Why it is unavailable, and how to fix that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The interfaces to which the XDP program is, or should be, attached.
    #[serde(default)]
    pub interfaces: Vec<KernelInterface>,
    /// The enabled virtual servers in a kernel mode.
    #[serde(default)]
    pub virtual_servers: Vec<KernelVirtualServer>,
    /// The lookup tables of their pools. Nodes that have applied the same configuration have identical tables.
    #[serde(default)]
    pub tables: Vec<KernelTable>,
    /// Number of tracked flows. NAT uses two per connection.
    #[serde(default)]
    pub flow_count: u64,
    /// Maximum number of tracked flows. Beyond it, the flows that have been idle longest are evicted.
    #[serde(default)]
    pub flow_max_count: u64,
    /// The status of flow synchronization with the other traffic nodes, which lets connections survive a failover.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub flow_peers: Vec<FlowPeerStatus>,
    /// The forwarding sysctls that the virtual servers depend on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sysctls: Vec<KernelSysctl>,
    /// Human-readable reasons why interfaces with the XDP program attached are losing packets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub device_errors: Vec<String>,
    /// The ID and parameters of each of `device_errors`, in the same order. Not sent by older versions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub device_error_keys: Vec<Option<MessageKey>>,
    /// Present while the node has a pending change that can reset its NICs. Nodes apply such changes one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attach_phase: Option<AttachPhase>,
    /// Packets from banned clients that XDP has dropped for virtual servers in mode `proxy`, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ban_drops: BTreeMap<String, u64>,
}

/// A forwarding sysctl that virtual servers depend on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct KernelSysctl {
    /// The sysctl name, such as `net.ipv4.ip_forward`.
    pub name: String,
    /// The state of the sysctl.
    pub state: SysctlState,
    /// Why the node could not restore it. Only the settings of `lo` are restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl KernelSysctl {
    /// A setting without an error.
    pub fn new(name: String, state: SysctlState) -> Self {
        Self { name, state, error: None }
    }
}

/// The state of a forwarding sysctl, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SysctlState {
    /// Forwarding is on.
    On,
    /// Forwarding has always been off. Members may use another gateway for their own traffic.
    Off,
    /// Forwarding was turned off while in use, or cannot be restored. The node hands over its traffic groups.
    SwitchedOff,
}

impl SysctlState {
    /// The name used in the API and in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::On => "on",
            Self::Off => "off",
            Self::SwitchedOff => "switched_off",
        }
    }
}

/// A node's progress with a change that can reset its NICs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AttachPhase {
    /// The node is applying the change, or waiting for its links to come back up.
    Attaching,
    /// The node is waiting for other nodes.
    Waiting,
}

/// A network interface to which the XDP program is attached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelInterface {
    /// The interface name, such as `eth0`.
    pub name: String,
    /// The XDP attach mode.
    pub driver: KernelDriver,
    /// Why the XDP program is not attached, or not attached as intended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The XDP attach mode of a network interface.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum KernelDriver {
    /// Generic XDP, in the kernel's network stack. It works with any driver but is slower.
    #[default]
    Generic,
    /// Native XDP, in the NIC driver.
    Native,
}

impl KernelDriver {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Generic => "generic",
            Self::Native => "native",
        }
    }
}

/// The status of a virtual server in a kernel mode on one node. Counters are totals since the node started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelVirtualServer {
    /// The virtual server.
    pub name: String,
    /// The component that serves the virtual server on this node.
    pub served_by: ServedBy,
    /// Why the kernel does not serve it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The ID and parameters of `reason`, for translating it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_key: Option<Box<MessageKey>>,
    /// Packets forwarded from clients to members.
    #[serde(default)]
    pub packets_in: u64,
    /// Bytes forwarded from clients to members, including IP headers.
    #[serde(default)]
    pub bytes_in: u64,
    /// Packets forwarded from members to clients. In `dr` and `tunnel` mode, return traffic bypasses the node.
    #[serde(default)]
    pub packets_out: u64,
    /// Bytes forwarded from members to clients, including IP headers.
    #[serde(default)]
    pub bytes_out: u64,
    /// Flows opened. A flow is a TCP connection, or the UDP traffic from one client address and port.
    #[serde(default)]
    pub flows: u64,
    /// Active flows through this node, excluding synced copies held as a standby.
    #[serde(default)]
    pub open_flows: u64,
    /// Whether SYN cookies are active, so that new clients must return a cookie before they reach a member.
    #[serde(default)]
    pub cookies: bool,
    /// Whether new clients were recently rejected because the `source_addresses` ran out of SNAT ports.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub out_of_ports: bool,
    /// Whether new connections are being dropped because the virtual server, or every available member of a pool, is at
    /// its `connection_limit`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_connection_limit: bool,
    /// Dropped packets, by reason. See [`DropReason`](crate::packets::DropReason).
    #[serde(default)]
    pub drops: BTreeMap<String, u64>,
    /// The members to which packets are forwarded.
    #[serde(default)]
    pub members: Vec<KernelMember>,
}

/// The component that serves a virtual server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ServedBy {
    /// The node's kernel.
    Kernel,
    /// The virtual server is not served. Packets go to whatever else listens on that address on the host.
    #[default]
    Nobody,
    /// The node's workers, in user space, as in mode `proxy`.
    Workers,
}

impl ServedBy {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Kernel => "kernel",
            Self::Nobody => "nobody",
            Self::Workers => "workers",
        }
    }
}

/// Kernel forwarding statistics for a member on one node, across all virtual servers that use its pool. Counters are
/// totals since the node started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelMember {
    /// The member's pool: the virtual server's own pool, or one selected by a region.
    #[serde(default)]
    pub pool: String,
    /// The member's name.
    pub member: String,
    /// Packets forwarded to the member.
    #[serde(default)]
    pub packets_in: u64,
    /// Bytes forwarded to the member, including IP headers.
    #[serde(default)]
    pub bytes_in: u64,
    /// Flows opened.
    #[serde(default)]
    pub flows: u64,
    /// Active flows through this node, excluding synced copies held as a standby.
    #[serde(default)]
    pub open_flows: u64,
    /// Whether the member's address belongs to this node. If so, the node forwards nothing to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_node: bool,
    /// In `dr` mode, whether the member is behind a router. If so, it receives no traffic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub off_link: bool,
    /// Whether the member receives SYNs for this virtual server but completes no TCP handshakes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub handshakes_failing: bool,
    /// Whether the member is ejected for failing handshakes. Stays true during the periodic retries that send it
    /// clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ejected: bool,
}

/// The lookup table that maps clients to the members of a pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelTable {
    /// The pool.
    pub pool: String,
    /// The hash of the table as computed from the configuration, in hexadecimal.
    pub hash: String,
    /// Number of slots in the table.
    pub slot_count: u32,
}

/// The status of flow synchronization with another node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FlowPeerStatus {
    /// The other node.
    pub node: String,
    /// Whether the other node responded to the last message.
    pub reachable: bool,
    /// Flows waiting to be sent to the other node.
    #[serde(default)]
    pub pending_count: u64,
    /// Whether this node has every flow that the other node has announced.
    pub in_step: bool,
}
