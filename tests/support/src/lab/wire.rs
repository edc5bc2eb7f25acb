//! Makes a lab's veth links behave like physical ones for XDP programs, and injects packet loss.
//!
//! Invariant: changes to a host's link last as long as the lab.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{Host, Lab, Segment, namespaces, pass_program};

impl Lab {
    /// Randomly drops `per_mille` of every 1,000 TCP packets on a segment, until [`Lab::heal`].
    ///
    /// # Errors
    /// In a loopback lab, or if `nft` fails.
    pub fn lose(&self, segment: Segment, per_mille: u16) -> Result<()> {
        self.switch()?.lose(segment, per_mille)
    }

    /// Drops the frames that `from` sends to `to`, but not those in the other direction, until [`Lab::unblock`] or
    /// [`Lab::heal`].
    ///
    /// # Errors
    /// In a loopback lab, or if `nft` fails.
    pub fn block(&self, segment: Segment, from: &Host, to: &Host) -> Result<()> {
        self.switch()?.set_blocked(segment, [from.inner.last, to.inner.last], true)
    }

    /// Ends one [`Lab::block`], and leaves the others in place.
    ///
    /// # Errors
    /// If that direction is not blocked.
    pub fn unblock(&self, segment: Segment, from: &Host, to: &Host) -> Result<()> {
        self.switch()?.set_blocked(segment, [from.inner.last, to.inner.last], false)
    }
}

impl Host {
    /// Runs `ip` on the host with these space-separated arguments, and returns its output.
    ///
    /// # Errors
    /// If the command fails.
    pub async fn ip_command(&self, words: &str) -> Result<String> {
        let mut ip = self.command("ip");
        ip.args(words.split(' '));
        let output = crate::process::run(ip, std::time::Duration::from_secs(20)).await?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Sets sysctls on the host. Each is given without the prefix `net.`, such as `ipv4.ip_forward=1`.
    ///
    /// # Errors
    /// If the command fails.
    pub async fn set_sysctls(&self, settings: &[&str]) -> Result<()> {
        let mut sysctl = self.command("sysctl");
        sysctl.args(settings.iter().map(|it| format!("net.{it}")));
        crate::process::run(sysctl, std::time::Duration::from_secs(60)).await.map(drop)
    }

    /// Disables checksum offload. A lab's links have no NIC to fill in the checksums, so an XDP program or anything
    /// else that inspects packets in transit would see incomplete ones.
    ///
    /// # Errors
    /// In a loopback lab, or without `ethtool`.
    pub fn compute_checksums(&self) -> Result<()> {
        let namespace = self.namespace().context("a lab on loopback has no cables")?;
        for segment in Segment::ALL.into_iter().filter(|segment| self.lab().has(*segment)) {
            let interface = segment.interface();
            let ethtool = ["netns", "exec", namespace, "ethtool", "-K", interface, "tx", "off"];
            namespaces::ip(&ethtool).context("ethtool (Debian package ethtool)")?;
        }
        Ok(())
    }

    /// Sets the MTU of the host's switch port, which then drops larger packets without an ICMP error. Segmentation
    /// offload bypasses the limit, so senders need [`Host::compute_checksums`], which turns it off too.
    ///
    /// # Errors
    /// In a loopback lab, or if `ip` fails.
    pub fn set_switch_mtu(&self, segment: Segment, mtu_bytes: u16) -> Result<()> {
        self.lab().switch()?.set_mtu(segment, self.inner.last, mtu_bytes)
    }

    /// Lets a native XDP program transmit on this host's interfaces, except on the cluster network. A veth device
    /// accepts such frames from its peer only if it has an XDP program too, so this attaches one on the switch side.
    ///
    /// # Errors
    /// In a loopback lab, or if `ip` cannot load eBPF programs.
    pub fn enable_native_xdp_transmit(&self) -> Result<()> {
        let object = self.lab().dir().join("pass.o");
        fs::write(&object, pass_program::object())?;
        let object = object.to_str().context("a path of the lab is UTF-8")?;
        self.lab().switch()?.attach(self.inner.last, object, pass_program::SECTION)
    }

    /// Mounts a bpffs directory, where pinned programs and maps outlive their process until the lab is removed.
    ///
    /// # Errors
    /// Without root, or if the kernel does not support bpffs.
    pub fn bpf_dir(&self) -> Result<PathBuf> {
        let folder = self.dir()?.join("bpf");
        if !folder.is_dir() {
            fs::create_dir(&folder)?;
            let mut mount = Command::new("mount");
            let output = mount.args(["-t", "bpf", "bpf"]).arg(&folder).output()?;
            let message = String::from_utf8_lossy(&output.stderr);
            ensure!(output.status.success(), "mounting {}: {}", folder.display(), message.trim());
        }
        Ok(folder)
    }

    /// Adds a route to `to`, an address or a network, via `gateway`.
    ///
    /// # Errors
    /// In a loopback lab, or if `ip` fails.
    pub fn route(&self, to: &str, gateway: std::net::IpAddr) -> Result<()> {
        let namespace = self.namespace().context("a lab on loopback has no routes")?;
        let gateway = gateway.to_string();
        let interface = Segment::Clients.interface();
        namespaces::ip(&[
            "-n", namespace, "route", "replace", to, "via", &gateway, "dev", interface,
        ])
    }
}

/// Unmounts everything below `dir`, so that it can be removed.
pub(super) fn unmount_below(dir: &Path) {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let places = mounts.lines().filter_map(|line| line.split(' ').nth(1));
    for place in places.filter(|place| Path::new(place).starts_with(dir)) {
        drop(Command::new("umount").args(["--lazy", place]).output());
    }
}
