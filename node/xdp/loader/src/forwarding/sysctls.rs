//! The forwarding sysctls that virtual servers depend on.
//!
//! The XDP program looks up routes as if packets had arrived on `lo`, so forwarding must be on for `lo`. Linux turns it
//! off whenever `net.ipv6.conf.all.forwarding=0` is written or `net.ipv4.ip_forward` changes to 0. In mode `nat` without
//! SNAT the node is also the members' gateway, and has to route their other traffic.
//!
//! Invariant: only the settings of `lo` are written. Whether the machine is a router is the operator's decision.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::{fs, io};

use ballast_model::status::{KernelSysctl, SysctlState};

/// An address family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Family {
    Ipv4,
    Ipv6,
}

/// What the current virtual servers need.
#[derive(Debug, Default)]
pub(crate) struct Needs {
    /// Families in which the XDP program looks up routes.
    pub(crate) lookups: BTreeSet<Family>,
    /// Interfaces on which the node is the members' gateway.
    pub(crate) gateways: BTreeSet<(Family, String)>,
}

/// Restores the settings of `lo`, and watches the others.
#[derive(Debug)]
pub(crate) struct Sysctls {
    root: PathBuf,
    /// Gateway interfaces on which this process has seen forwarding on.
    seen_on: BTreeSet<(Family, String)>,
    status: Vec<KernelSysctl>,
}

impl Family {
    pub(crate) fn of(is_ipv4: bool) -> Self {
        if is_ipv4 { Self::Ipv4 } else { Self::Ipv6 }
    }

    /// The machine-wide setting, below `/proc/sys`.
    pub(crate) fn global(self) -> &'static str {
        match self {
            Self::Ipv4 => "net/ipv4/ip_forward",
            Self::Ipv6 => "net/ipv6/conf/all/forwarding",
        }
    }

    /// The setting of one interface, below `/proc/sys`.
    pub(crate) fn on(self, interface: &str) -> String {
        let family = if self == Self::Ipv4 { "ipv4" } else { "ipv6" };
        format!("net/{family}/conf/{interface}/forwarding")
    }
}

impl Default for Sysctls {
    fn default() -> Self {
        Self { root: "/proc/sys".into(), seen_on: BTreeSet::new(), status: Vec::new() }
    }
}

impl Sysctls {
    /// Reads the settings, and restores those of `lo`.
    pub(crate) fn check(&mut self, needs: &Needs) {
        let lookups = needs.lookups.iter().filter_map(|family| self.restore(*family));
        let mut status: Vec<_> = lookups.collect();
        self.seen_on.retain(|gateway| needs.gateways.contains(gateway));
        status.extend(needs.gateways.iter().filter_map(|gateway| self.watch(gateway)));
        // Several interfaces may depend on one machine-wide setting: the worst state counts.
        status.sort_by(|one, other| (&one.name, other.state).cmp(&(&other.name, one.state)));
        status.dedup_by(|one, other| one.name == other.name);
        let new = status.iter().filter(|sysctl| !self.status.contains(sysctl));
        new.filter_map(fault).for_each(|fault| tracing::error!("{fault}"));
        self.status = status;
    }

    /// The settings as of the last check.
    pub(crate) fn status(&self) -> Vec<KernelSysctl> {
        self.status.clone()
    }

    /// Why another node should own the floating addresses.
    pub(crate) fn fault(&self) -> Option<String> {
        self.status.iter().find_map(fault)
    }

    /// Whether a setting is on; none if the machine does not have it.
    pub(crate) fn is_on(&self, path: &str) -> Option<bool> {
        fs::read_to_string(self.root.join(path)).ok().map(|text| text.trim() != "0")
    }

    /// Whether this process may write a setting. Does not change it.
    pub(crate) fn check_writable(&self, path: &str) -> io::Result<()> {
        fs::File::options().write(true).open(self.root.join(path)).map(drop)
    }

    fn restore(&self, family: Family) -> Option<KernelSysctl> {
        let path = family.on("lo");
        let mut sysctl = KernelSysctl::new(name(&path), SysctlState::On);
        if self.is_on(&path)? {
            return Some(sysctl);
        }
        match fs::write(self.root.join(&path), "1") {
            Ok(()) => tracing::info!(sysctl = sysctl.name, "enabled forwarding for route lookups"),
            Err(error) => {
                sysctl.state = SysctlState::SwitchedOff;
                sysctl.error = Some(error.to_string());
            }
        }
        Some(sysctl)
    }

    fn watch(&mut self, gateway: &(Family, String)) -> Option<KernelSysctl> {
        let (family, interface) = gateway;
        let (global, own) = (family.global(), family.on(interface));
        let is_global_on = self.is_on(global)?;
        // IPv4 goes by the interface on which a packet arrives, IPv6 by the machine-wide setting.
        let is_on = if *family == Family::Ipv4 { self.is_on(&own)? } else { is_global_on };
        if is_on {
            self.seen_on.insert(gateway.clone());
            return Some(KernelSysctl::new(name(global), SysctlState::On));
        }
        let was_on = self.seen_on.contains(gateway);
        let state = if was_on { SysctlState::SwitchedOff } else { SysctlState::Off };
        Some(KernelSysctl::new(name(if is_global_on { &own } else { global }), state))
    }
}

/// The name that sysctl(8) uses: dots and slashes are swapped.
pub(crate) fn name(path: &str) -> String {
    let swap = |c| match c {
        '/' => '.',
        '.' => '/',
        other => other,
    };
    path.chars().map(swap).collect()
}

fn fault(sysctl: &KernelSysctl) -> Option<String> {
    let name = &sysctl.name;
    (sysctl.state == SysctlState::SwitchedOff).then(|| match &sysctl.error {
        Some(error) => format!("{name} is 0 and cannot be restored: {error}"),
        None => {
            format!("{name} was set to 0, and members in mode nat use this node as their gateway")
        }
    })
}

#[cfg(test)]
mod tests;
