//! What makes a lab's cables like real ones for programs that the kernel runs on packets (XDP), and for those who
//! want some frames lost.
//!
//! Invariant: what is done to a host's cable lasts as long as the lab.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{Host, Lab, Segment, namespaces, pass_program};

impl Lab {
    /// Loses so many of a thousand TCP packets on a network, at random, until [`Lab::heal`].
    ///
    /// # Errors
    /// On loopback, or when `nft` fails.
    pub fn lose(&self, segment: Segment, per_mille: u16) -> Result<()> {
        self.switch()?.lose(segment, per_mille)
    }
}

impl Host {
    /// Runs `ip` there with these words; what it prints.
    ///
    /// # Errors
    /// When it fails.
    pub async fn ip_command(&self, words: &str) -> Result<String> {
        let mut ip = self.command("ip");
        ip.args(words.split(' '));
        let output = crate::process::run(ip, std::time::Duration::from_secs(20)).await?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Has its kernel compute checksums by itself. It leaves them to network cards otherwise, and a lab's cables have
    /// none: whoever looks at packets on their way, as XDP does, would find unfinished ones.
    ///
    /// # Errors
    /// On loopback, or without `ethtool`.
    pub fn compute_checksums(&self) -> Result<()> {
        let namespace = self.namespace().context("a lab on loopback has no cables")?;
        for segment in Segment::ALL.into_iter().filter(|segment| self.lab().has(*segment)) {
            let interface = segment.interface();
            let ethtool = ["netns", "exec", namespace, "ethtool", "-K", interface, "tx", "off"];
            namespaces::ip(&ethtool).context("ethtool (Debian package ethtool)")?;
        }
        Ok(())
    }

    /// Lets a program in the driver of this host's device on the clients' network send packets: of two such devices one
    /// takes them only if it has a program too, whatever that does.
    ///
    /// # Errors
    /// On loopback, or where `ip` can't load programs.
    pub fn take_frames_of_drivers(&self) -> Result<()> {
        let object = self.lab().dir().join("pass.o");
        fs::write(&object, pass_program::object())?;
        let object = object.to_str().context("a path of the lab is UTF-8")?;
        self.lab().switch()?.attach(self.inner.last, object, pass_program::SECTION)
    }

    /// A folder in which programs and maps of the kernel outlive the process that made them, until the lab is removed.
    ///
    /// # Errors
    /// Without root, or where the kernel has no such filesystem.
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

    /// Sends packets for `to`, an address or a network, by way of `gateway`.
    ///
    /// # Errors
    /// On loopback, or when `ip` fails.
    pub fn route(&self, to: &str, gateway: std::net::IpAddr) -> Result<()> {
        let namespace = self.namespace().context("a lab on loopback has no routes")?;
        let gateway = gateway.to_string();
        let interface = Segment::Clients.interface();
        namespaces::ip(&[
            "-n", namespace, "route", "replace", to, "via", &gateway, "dev", interface,
        ])
    }
}

/// Unmounts what is mounted below `dir`: else it can't be removed.
pub(super) fn unmount_below(dir: &Path) {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let places = mounts.lines().filter_map(|line| line.split(' ').nth(1));
    for place in places.filter(|place| Path::new(place).starts_with(dir)) {
        drop(Command::new("umount").args(["--lazy", place]).output());
    }
}
