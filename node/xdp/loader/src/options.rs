//! Startup options of the kernel data plane.

use std::path::PathBuf;
use std::sync::Arc;

use crate::Defenses;

/// Startup options of the kernel data plane.
#[derive(Clone, Debug)]
pub struct KernelOptions {
    /// The interfaces to attach the XDP program to.
    pub interfaces: Interfaces,
    /// The XDP mode.
    pub driver: Driver,
    /// Whether the XDP program is attached before any virtual server needs it.
    pub attach_at_start: bool,
    /// A directory on a BPF file system (bpffs) in which the XDP program and its maps are pinned. The directory is
    /// created and the file system is mounted if permitted. With `None`, the program and maps are removed when the
    /// process exits.
    pub pin_dir: Option<PathBuf>,
    /// The secret key for SYN cookies, which is the same on every node.
    pub cookie_key: [u64; 2],
    /// This node's ID, which determines its share of the SNAT ports.
    pub node_id: u64,
    /// Capacity of the flow table for TCP, and again for UDP. NAT takes two entries for each connection.
    pub flow_max_count: u32,
    /// Another process serves until this one has applied its first configuration.
    pub is_successor: bool,
    /// Where bans come from.
    pub defenses: Option<Arc<dyn Defenses>>,
}

/// The interfaces to attach the XDP program to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Interfaces {
    /// The interfaces that have virtual IP addresses or routes to members. `veth` devices are excluded, because their
    /// peer would need an XDP program too.
    #[default]
    Auto,
    /// The listed interfaces.
    Named(Vec<String>),
    /// No interfaces: the kernel data plane is disabled.
    Off,
}

/// The XDP mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Driver {
    /// Native XDP, falling back to generic XDP if the driver does not support it.
    #[default]
    Auto,
    /// Native XDP only, which runs in the driver.
    Native,
    /// Generic XDP, which runs in the network stack. It works with any device, but is slower.
    Generic,
}
