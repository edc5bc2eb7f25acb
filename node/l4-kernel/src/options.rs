//! What the plane is started with.

use std::path::PathBuf;
use std::sync::Arc;

use crate::Defenses;

/// What the plane is started with.
#[derive(Clone, Debug)]
pub struct KernelOptions {
    /// Where the program is attached.
    pub interfaces: Interfaces,
    /// How it runs there.
    pub driver: Driver,
    /// Whether the XDP program is attached before any virtual server needs it.
    pub attach_at_start: bool,
    /// A directory on a BPF file system (bpffs) where program and maps outlive the process; it is made, and the file
    /// system mounted, where that is allowed. None: they go with the process.
    pub pin_dir: Option<PathBuf>,
    /// The key of SYN cookies, the same on every node.
    pub cookie_key: [u64; 2],
    /// This node's number, by which nodes share the ports of full NAT.
    pub node_id: u64,
    /// Most flows of TCP, and as many of UDP, that are remembered. NAT has two for each connection.
    pub flow_max_count: u32,
    /// Another process serves until this one has applied its first configuration.
    pub is_successor: bool,
    /// Where bans come from.
    pub defenses: Option<Arc<dyn Defenses>>,
}

/// Where the program is attached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Interfaces {
    /// Where virtual addresses are, and where the ways to members lead. Not on `veth` devices: the one at the other end
    /// would need a program too.
    #[default]
    Auto,
    /// On these.
    Named(Vec<String>),
    /// Nowhere: no packet is forwarded in the kernel.
    Off,
}

/// How the program runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Driver {
    /// In the device's driver, and where that can't, in the kernel's network stack.
    #[default]
    Auto,
    /// In the device's driver or not at all.
    Native,
    /// In the kernel's network stack: with any device, and slower.
    Generic,
}
