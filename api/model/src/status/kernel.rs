//! What a node's kernel does for virtual servers whose packets it forwards.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What a node's kernel does for virtual servers in the modes `nat`, `dr` and `tunnel`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelStatus {
    /// Whether the kernel can forward packets here.
    pub available: bool,
    /// Why not, and what to do, in a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Where the program is attached, or should be.
    #[serde(default)]
    pub interfaces: Vec<KernelInterface>,
    /// Each enabled virtual server in one of these modes.
    #[serde(default)]
    pub virtual_servers: Vec<KernelVirtualServer>,
    /// The lookup tables of their pools. Nodes that carry out the same configuration have the same.
    #[serde(default)]
    pub tables: Vec<KernelTable>,
    /// Flows that are remembered. NAT has two for each connection.
    #[serde(default)]
    pub flow_count: u64,
    /// Most that can be: of more, those are forgotten that have been silent for longest.
    #[serde(default)]
    pub flow_max_count: u64,
    /// How flows get to the other traffic nodes and come from them, so that connections outlive this one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub flow_peers: Vec<FlowPeerStatus>,
    /// The forwarding sysctls that the virtual servers depend on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sysctls: Vec<KernelSysctl>,
    /// Why devices that have the XDP program lose packets, in sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub device_errors: Vec<String>,
    /// Present while the node has a change to make that can reset its NICs. Nodes make these one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attach_phase: Option<AttachPhase>,
}

/// A forwarding sysctl that virtual servers depend on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct KernelSysctl {
    /// Its name, such as `net.ipv4.ip_forward`.
    pub name: String,
    /// Its state.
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
    /// It has always been off. Members may have another gateway for their own traffic.
    Off,
    /// It was switched off while it was in use, or can't be restored. The node hands over its traffic groups.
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

/// How far a node is with a change that can reset its NICs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AttachPhase {
    /// It makes the change, or waits for its links to come back.
    Attaching,
    /// It waits for other nodes.
    Waiting,
}

/// A network device that the program is attached to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelInterface {
    /// The device, such as `eth0`.
    pub name: String,
    /// How the program runs there.
    pub driver: KernelDriver,
    /// Why it is not attached, or not as it should be, in a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// How a program runs at a network device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum KernelDriver {
    /// In the kernel's network stack: with any driver, and slower.
    #[default]
    Generic,
    /// In the device's driver.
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

/// A virtual server as a node's kernel serves it; all counts since the node started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelVirtualServer {
    /// The virtual server.
    pub name: String,
    /// Who serves it on this node.
    pub served_by: ServedBy,
    /// Why the kernel does not, in a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Packets from clients that went to members.
    #[serde(default)]
    pub packets_in: u64,
    /// Their bytes, IP headers included.
    #[serde(default)]
    pub bytes_in: u64,
    /// Packets from members that went to clients. In `dr` and `tunnel` none come through the node.
    #[serde(default)]
    pub packets_out: u64,
    /// Their bytes, IP headers included.
    #[serde(default)]
    pub bytes_out: u64,
    /// Flows that began: connections of TCP, and what one client sends by UDP from one port.
    #[serde(default)]
    pub flows: u64,
    /// Flows in flight through this node, without the copies that a standby keeps.
    #[serde(default)]
    pub open_flows: u64,
    /// Whether new clients must answer a cookie now before a member hears of them.
    #[serde(default)]
    pub cookies: bool,
    /// Whether new clients were lately turned away because the `source_addresses` had no port left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub out_of_ports: bool,
    /// Whether it is dropping new connections because it, or every available member of a pool, is at its `connection_limit`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_connection_limit: bool,
    /// Packets that were dropped, by reason; see [`DropReason`](crate::packets::DropReason).
    #[serde(default)]
    pub drops: BTreeMap<String, u64>,
    /// The members that it sends packets to.
    #[serde(default)]
    pub members: Vec<KernelMember>,
}

/// Who serves a virtual server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ServedBy {
    /// The node's kernel.
    Kernel,
    /// Nobody: packets are answered by whatever else the machine has at that address.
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

/// A member as a node's kernel sends it packets, of all virtual servers that have its pool; all counts since the node
/// started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelMember {
    /// Its pool: that of the virtual server, or of a region.
    #[serde(default)]
    pub pool: String,
    /// Its name.
    pub member: String,
    /// Packets that went to it.
    #[serde(default)]
    pub packets_in: u64,
    /// Their bytes, IP headers included.
    #[serde(default)]
    pub bytes_in: u64,
    /// Flows that began.
    #[serde(default)]
    pub flows: u64,
    /// Flows in flight through this node, without the copies that a standby keeps.
    #[serde(default)]
    pub open_flows: u64,
    /// Whether its address is this node's own, so that the node forwards nothing to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_node: bool,
    /// For `dr`: whether there is a router between the node and it, so that it gets nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub off_link: bool,
    /// Whether it receives SYNs of this virtual server and completes no TCP handshake.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub handshakes_failing: bool,
    /// Whether it is ejected for that reason. This stays set during the periodic retries, in which it gets clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ejected: bool,
}

/// The lookup table by which clients get members of a pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KernelTable {
    /// The pool.
    pub pool: String,
    /// The hash of the table as it follows from the configuration, in hexadecimal.
    pub hash: String,
    /// How many slots it has.
    pub slot_count: u32,
}

/// How a node and another one tell each other of flows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FlowPeerStatus {
    /// The other node.
    pub node: String,
    /// Whether it answered the last message.
    pub reachable: bool,
    /// Flows that wait to be told to it.
    #[serde(default)]
    pub pending_count: u64,
    /// Whether this node has every flow that the other one told of.
    pub in_step: bool,
}
