//! The `[kernel]` section of `node.toml`: where and how the kernel forwards packets for virtual servers.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use ballast_l4_kernel::{Driver, Interfaces};
use serde::Deserialize;

/// Selects the interfaces automatically.
const AUTO: &str = "auto";
/// The maximum number of interfaces that can be listed.
const INTERFACE_MAX_COUNT: usize = 64;
/// The maximum length of an interface name, in bytes (netdevice(7)).
const INTERFACE_NAME_MAX_BYTES: usize = 15;
/// The valid range of the flow table size.
const FLOWS: RangeInclusive<u32> = 65_536..=16_777_216;
/// By default, the table has one flow per this much machine memory. A TCP and a UDP flow use 400 bytes together.
const MEMORY_BYTES_PER_FLOW: u64 = 16 * 1024;

/// The section as written in the file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct KernelSection {
    interfaces: Vec<String>,
    driver: DriverChoice,
    attach_at_start: bool,
    pin_dir: PathBuf,
    flow_max_count: u32,
}

/// The mode in which the XDP program is attached to an interface.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
enum DriverChoice {
    #[default]
    Auto,
    Native,
    Generic,
}

/// Where and how the kernel forwards packets for virtual servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KernelConfig {
    /// The interfaces that the XDP program is attached to.
    pub interfaces: Interfaces,
    /// The XDP attach mode.
    pub driver: Driver,
    /// Whether the XDP program is attached before any virtual server needs it.
    pub attach_at_start: bool,
    /// Where the XDP program is pinned, so that it outlives the process. With `None`, it is unloaded on exit.
    pub pin_dir: Option<PathBuf>,
    /// The maximum number of TCP flows, and separately of UDP flows.
    pub flow_max_count: u32,
}

impl KernelConfig {
    /// Disables kernel forwarding, so that only the workers forward traffic.
    pub fn off() -> Self {
        Self {
            interfaces: Interfaces::Off,
            driver: Driver::Auto,
            attach_at_start: false,
            pin_dir: None,
            flow_max_count: *FLOWS.start(),
        }
    }
}

impl Default for KernelSection {
    fn default() -> Self {
        Self {
            interfaces: vec![AUTO.to_owned()],
            driver: DriverChoice::Auto,
            attach_at_start: false,
            pin_dir: PathBuf::from("/run/ballast/bpf"),
            flow_max_count: 0,
        }
    }
}

impl KernelSection {
    pub(super) fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        let is_auto = self.interfaces.iter().any(|name| name == AUTO);
        if is_auto && self.interfaces.len() > 1 {
            faults.push(
                "kernel.interfaces: must be either \"auto\" or interface names, not both"
                    .to_owned(),
            );
        }
        if self.interfaces.len() > INTERFACE_MAX_COUNT {
            faults.push(format!(
                "kernel.interfaces: must have at most {INTERFACE_MAX_COUNT} entries"
            ));
        }
        if let Some(name) = self.interfaces.iter().find(|name| !is_device_name(name)) {
            faults.push(format!("kernel.interfaces: {name:?} is not a valid interface name"));
        }
        if !self.pin_dir.as_os_str().is_empty() && !self.pin_dir.is_absolute() {
            faults.push("kernel.pin_dir: must be an absolute path or \"\"".to_owned());
        }
        if self.flow_max_count != 0 && !FLOWS.contains(&self.flow_max_count) {
            let (least, most) = (FLOWS.start(), FLOWS.end());
            faults.push(format!("kernel.flow_max_count: must be 0, or between {least} and {most}"));
        }
        faults
    }

    pub(super) fn resolve(self) -> KernelConfig {
        KernelConfig {
            interfaces: match self.interfaces.first() {
                None => Interfaces::Off,
                Some(name) if name == AUTO => Interfaces::Auto,
                Some(_) => Interfaces::Named(self.interfaces),
            },
            driver: match self.driver {
                DriverChoice::Auto => Driver::Auto,
                DriverChoice::Native => Driver::Native,
                DriverChoice::Generic => Driver::Generic,
            },
            attach_at_start: self.attach_at_start,
            pin_dir: Some(self.pin_dir).filter(|directory| !directory.as_os_str().is_empty()),
            flow_max_count: match self.flow_max_count {
                0 => by_memory(memory_bytes().unwrap_or_default()),
                given => given,
            },
        }
    }
}

/// Whether the kernel's `dev_valid_name()` accepts the name.
fn is_device_name(name: &str) -> bool {
    let is_allowed = |byte: u8| !byte.is_ascii_whitespace() && byte != b'/' && byte != b':';
    (1..=INTERFACE_NAME_MAX_BYTES).contains(&name.len())
        && name != "."
        && name != ".."
        && name.bytes().all(is_allowed)
}

/// The default flow table size for a machine with this much memory.
pub(super) fn by_memory(bytes: u64) -> u32 {
    let flows = u32::try_from(bytes / MEMORY_BYTES_PER_FLOW).unwrap_or(u32::MAX);
    flows.clamp(*FLOWS.start(), *FLOWS.end())
}

/// The machine's memory (proc(5)).
fn memory_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib * 1024)
}
