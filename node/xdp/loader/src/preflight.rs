//! Checks whether this machine supports the kernel modes, before a virtual server needs them.
//!
//! Invariant: nothing is attached, mounted or pinned, because attaching an XDP program interrupts traffic on some NICs.

use std::net::IpAddr;
use std::path::Path;

use ballast_netlink::{Link, Netlink};
use rustix::fs::statfs;
use rustix::thread::{CapabilitySet, capabilities};

use crate::attach::{no_ethernet, xdp_features};
use crate::forwarding::sysctls::{self, Family, Sysctls};
use crate::options::{Driver, Interfaces};
use crate::pins::BPF_FS_MAGIC;
use crate::program::Program;
use crate::requirements;

/// Flow table size for the trial load. It is small to save memory.
const FLOW_COUNT: u32 = 1_024;
/// The largest MTU that drivers allow for single-buffer XDP programs: one page minus the driver's overhead, in bytes.
const MTU_MAX: u32 = 3_498;
/// Linux drivers that support native XDP.
const NATIVE_DRIVERS: &[&str] = &[
    "atlantic",
    "bnxt_en",
    "cpsw",
    "dpaa2_eth",
    "ena",
    "fec",
    "fsl_dpa",
    "fsl_dpaa2_eth",
    "fsl_enetc",
    "funeth",
    "gve",
    "hv_netvsc",
    "i40e",
    "ice",
    "igb",
    "igbvf",
    "igc",
    "ixgbe",
    "ixgbevf",
    "mana",
    "mlx4_core",
    "mlx5_core",
    "mtk_soc_eth",
    "mvneta",
    "mvpp2",
    "netsec",
    "nfp",
    "nicvf",
    "qede",
    "rvu_nicpf",
    "rvu_nicvf",
    "sfc",
    "stmmac",
    "tsnep",
    "virtio_net",
    "vmxnet3",
    "xen_netfront",
];

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What was checked, such as `interface eth0`.
    pub what: String,
    /// The severity of the result.
    pub grade: Grade,
    /// What was found, as a sentence without a final period.
    pub found: String,
    /// How to fix it, if that is possible.
    pub remedy: Option<String>,
}

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grade {
    /// No problem was found.
    Fine,
    /// Forwarding works, but with limitations.
    Limited,
    /// Forwarding does not work.
    Impossible,
}

/// Checks the kernel, the candidate devices and the pin directory. It briefly loads the XDP program, and leaves nothing
/// behind.
pub fn check(interfaces: &Interfaces, driver: Driver, pin_dir: Option<&Path>) -> Vec<Finding> {
    if *interfaces == Interfaces::Off {
        return Vec::new();
    }
    let mut findings = vec![program()];
    let links = Netlink::open().and_then(|mut netlink| netlink.links()).unwrap_or_default();
    match interfaces {
        Interfaces::Named(names) => findings.extend(names.iter().map(|name| {
            let link = links.iter().find(|link| link.name == *name);
            link.map_or_else(|| missing(name), |link| device(link, driver, &links))
        })),
        Interfaces::Auto | Interfaces::Off => {
            // Check all physical devices, because virtual servers and members determine which ones are used.
            let hardware = links.iter().filter(|link| {
                link.is_up && !link.is_loopback && !link.lacks_ethernet && link.kind.is_empty()
            });
            findings.extend(hardware.map(|link| device(link, driver, &links)));
        }
    }
    findings.extend(pin_dir.map(pins));
    findings
}

/// Checks the forwarding sysctls. `gateways` are the addresses of virtual servers in mode `nat` without SNAT.
pub fn forwarding(gateways: &[IpAddr]) -> Vec<Finding> {
    let (sysctls, mut findings) = (Sysctls::default(), Vec::new());
    for family in [Family::Ipv4, Family::Ipv6] {
        let path = family.on("lo");
        let Some(is_on) = sysctls.is_on(&path) else { continue };
        let what = sysctls::name(&path);
        findings.push(match sysctls.check_writable(&path) {
            Ok(()) => finding(
                what,
                Grade::Fine,
                "the node keeps it at 1 while the XDP program needs it",
                None,
            ),
            Err(error) => {
                let (grade, found) = match is_on {
                    true => (
                        Grade::Limited,
                        format!("is 1, but the node cannot restore it if it changes: {error}"),
                    ),
                    false => (
                        Grade::Impossible,
                        format!(
                            "must be 1 for the XDP program, but is 0 and cannot be written: {error}"
                        ),
                    ),
                };
                let remedy =
                    "run the node with CAP_NET_ADMIN and a writable /proc/sys/net, or set it to 1";
                finding(what, grade, found, Some(remedy))
            }
        });
        if gateways.iter().any(|address| Family::of(address.is_ipv4()) == family) {
            let what = sysctls::name(family.global());
            let remedy = Some("set it to 1, and persist the setting in /etc/sysctl.d");
            if sysctls.is_on(family.global()) != Some(true) {
                let found = "set to 0, so members in mode nat cannot reach other networks through this node";
                findings.push(finding(what, Grade::Limited, found, remedy));
                continue;
            }
            let exceptions = interfaces_not_forwarding(&sysctls, family);
            if exceptions.is_empty() {
                findings.push(finding(
                    what,
                    Grade::Fine,
                    "the node routes traffic for members in mode nat",
                    None,
                ));
            }
            let found = "set to 0, so the node does not route packets that arrive on this interface, which members in \
                 mode nat may need";
            findings.extend(
                exceptions.into_iter().map(|it| finding(it, Grade::Limited, found, remedy)),
            );
        }
    }
    findings
}

/// The per-interface sysctls that override the global one. Only IPv4 has these.
fn interfaces_not_forwarding(sysctls: &Sysctls, family: Family) -> Vec<String> {
    let devices = Netlink::open().and_then(|mut netlink| netlink.devices()).unwrap_or_default();
    let with_ipv4 = devices.iter().filter(|device| {
        family == Family::Ipv4
            && !device.loopback
            && device.addresses.iter().any(|it| it.address.is_ipv4())
    });
    let paths = with_ipv4.map(|device| family.on(&device.name));
    paths
        .filter(|path| sysctls.is_on(path) == Some(false))
        .map(|path| sysctls::name(&path))
        .collect()
}

fn finding(
    what: impl Into<String>,
    grade: Grade,
    found: impl Into<String>,
    remedy: Option<&str>,
) -> Finding {
    Finding { what: what.into(), grade, found: found.into(), remedy: remedy.map(str::to_owned) }
}

fn program() -> Finding {
    let what = "eBPF program";
    if let Some(missing) = requirements::missing() {
        let remedy = "until this is fixed, virtual servers in mode nat are served in user space, and those in modes dr and \
             tunnel are not served";
        return finding(what, Grade::Impossible, missing.text, Some(remedy));
    }
    let loaded = Program::load(FLOW_COUNT, None);
    match loaded.and_then(|(mut program, _maps, _events)| program.finish()) {
        Ok(()) => finding(what, Grade::Fine, "the kernel loads the XDP program", None),
        Err(why) => {
            let remedy = "upgrade the kernel; until then, virtual servers in mode nat are served in user space";
            finding(
                what,
                Grade::Impossible,
                format!("the kernel rejected the XDP program: {why}"),
                Some(remedy),
            )
        }
    }
}

fn missing(name: &str) -> Finding {
    let remedy = "set kernel.interfaces to existing interfaces or to \"auto\"";
    finding(
        format!("interface {name}"),
        Grade::Impossible,
        "the interface does not exist",
        Some(remedy),
    )
}

fn device(link: &Link, driver: Driver, links: &[Link]) -> Finding {
    let what = format!("interface {}", link.name);
    if link.lacks_ethernet {
        return finding(what, Grade::Impossible, no_ethernet().text, None);
    }
    if let Some(id) = link.xdp_program {
        let found = format!("an XDP program (ID {id}) is already attached");
        let remedy = "if it does not belong to this node, detach it or list other interfaces in kernel.interfaces";
        return finding(what, Grade::Limited, found, Some(remedy));
    }
    if link.kind == "veth" {
        let found =
            "packets sent on a veth interface arrive only if its peer also has an XDP program";
        return finding(what, Grade::Limited, found, None);
    }
    if driver == Driver::Generic {
        let found = "uses generic XDP, as set by kernel.driver";
        return finding(what, Grade::Fine, found, None);
    }
    let name = std::fs::read_link(format!("/sys/class/net/{}/device/driver", link.name)).ok();
    let name = name.and_then(|path| Some(path.file_name()?.to_str()?.to_owned()));
    let name = name.unwrap_or_else(|| "none".to_owned());
    let is_native = NATIVE_DRIVERS.contains(&name.as_str());
    let without = if driver == Driver::Native { Grade::Impossible } else { Grade::Limited };
    if !is_native {
        let found = format!(
            "the driver ({name}) is not known to support native XDP; only the slower generic XDP is available"
        );
        return finding(what, without, found, None);
    }
    if link.mtu > MTU_MAX {
        let found = format!("MTU {} may be too large for native XDP with driver {name}", link.mtu);
        return finding(what, without, found, Some("set the MTU to 3498 or less"));
    }
    if let Some(limit) = xdp_features::redirect_limit(link, links, false) {
        let remedy =
            "with clients and members on different NICs, the node needs the slower generic XDP";
        return finding(what, Grade::Limited, limit.text, Some(remedy));
    }
    finding(what, Grade::Fine, format!("driver {name} supports native XDP"), None)
}

fn pins(directory: &Path) -> Finding {
    let what = "kernel.pin_dir";
    let existing = directory.ancestors().find(|path| path.exists()).unwrap_or(directory);
    if statfs(existing).is_ok_and(|found| found.f_type as u64 == BPF_FS_MAGIC) {
        return finding(what, Grade::Fine, "connections survive a process restart", None);
    }
    let may_mount =
        capabilities(None).is_ok_and(|it| it.effective.contains(CapabilitySet::SYS_ADMIN));
    if may_mount {
        return finding(what, Grade::Fine, "a BPF file system will be mounted there", None);
    }
    let found = "not on a BPF file system, so connections are lost if the process is killed";
    let remedy =
        "mount one on a parent directory (mount -t bpf bpf DIRECTORY), as the systemd unit does";
    finding(what, Grade::Limited, found, Some(remedy))
}
