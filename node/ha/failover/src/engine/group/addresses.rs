//! Adds and removes the addresses of a group, each on its own interface.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

use ballast_vrrp::{Family, State};

use super::{Running, all};
use crate::engine::virtual_mac::Homes;
use crate::engine::{LEASE, Shell};
use crate::kernel::{Device, Relay};
use crate::wanted::Layout;

impl Running {
    /// The devices that hold the addresses.
    pub(crate) fn homes(&self) -> &Homes {
        &self.homes
    }

    /// Whether `address` is a floating address of this group that should not be on `device`.
    pub(crate) fn is_stray(&self, device: u32, address: IpAddr) -> bool {
        let configured = self.plan.prefixes.iter().map(|(floating, _)| *floating);
        let instances = self.machine.config().instances.iter();
        let mut ours = configured.chain(instances.flat_map(|one| one.addresses.iter().copied()));
        let is_kept = self.grace.kept().contains(&address);
        let is_held = self.machine.held_addresses().contains(&address) || is_kept;
        ours.any(|floating| floating == address) && !(is_held && self.home(address) == Some(device))
    }

    /// Brings up virtual MAC devices that hold addresses, if they were set down or recreated.
    pub(crate) fn restore_virtual_macs(&mut self, devices: &[Device], shell: &mut Shell) {
        let is_up = |index: &u32| {
            let there = devices.iter().find(|device| device.index == *index);
            there.and_then(|device| device.macvlan.as_ref()).is_some_and(|macvlan| macvlan.set_up)
        };
        let homes = self.virtual_homes(self.machine.held_addresses());
        if homes.iter().all(is_up) {
            return;
        }
        for home in homes {
            self.raised.insert(home);
            self.counters.failures_total += u64::from(shell.netlink.set_up(home, true).is_err());
        }
        self.put_held(shell);
    }

    /// Reacts to interfaces that were added, removed, or changed their link state.
    pub(super) fn follow_layout(&mut self, before: &Layout, shell: &mut Shell) {
        self.is_changed = true;
        if self.plan.layout.is_impaired() != before.is_impaired() {
            self.give_standing(shell);
        }
        if self.plan.layout.interfaces.iter().any(|it| before.interface(it.index).is_none()) {
            self.prepare_relays(shell);
        }
        if self.machine.state() == State::Active {
            self.put_held(shell);
        }
        self.announce_again(shell);
    }

    /// Repeats the announcements of an owner, because neighbors may have missed them.
    pub(crate) fn announce_again(&mut self, shell: &mut Shell) {
        if self.machine.state() == State::Active {
            let announced = self.announce(self.plan.machine.announce.repeat_count, shell);
            self.counters.failures_total += u64::from(announced.is_err());
        }
    }

    pub(super) fn prepare_relays(&self, shell: &mut Shell) {
        if self.plan.machine.signed && self.plan.virtual_mac_alias.is_none() {
            for interface in &self.plan.layout.interfaces {
                // A failure is reported when the group moves.
                let _ = Relay::prepare(interface.index, &mut shell.netlink);
            }
        }
    }

    /// The device that holds an address, or `None` while its interface is missing.
    pub(super) fn home(&self, address: IpAddr) -> Option<u32> {
        let interface = self.plan.layout.interface_of(address)?.index;
        Some(self.homes.get(&(interface, Family::of(address))).copied().unwrap_or(interface))
    }

    /// The device and prefix length that an address should have.
    pub(super) fn target(&self, address: IpAddr) -> Option<(u32, u8)> {
        Some((self.home(address)?, self.plan.prefix_length(address)))
    }

    pub(super) fn add_addresses(
        &mut self,
        addresses: &[IpAddr],
        shell: &mut Shell,
    ) -> io::Result<()> {
        let homes = self.virtual_homes(addresses);
        let is_up = all(homes.iter().map(|home| shell.netlink.set_up(*home, true)));
        self.raised.extend(homes);
        let added = addresses.iter().map(|address| self.put_address(*address, shell));
        is_up.and(all(added))
    }

    /// Adds or renews an address. If its device or prefix length has changed, the old one is removed.
    pub(super) fn put_address(&mut self, address: IpAddr, shell: &mut Shell) -> io::Result<()> {
        let Some((home, length)) = self.target(address) else {
            return self.added.remove(&address).map_or(Ok(()), |old| remove(address, old, shell));
        };
        let mut old = self.added.get(&address).copied().filter(|old| *old != (home, length));
        // Re-adding an IPv6 address to a device keeps its old prefix length. For IPv4 it creates a second address.
        if let Some(old) = old.take_if(|(device, _)| *device == home && address.is_ipv6()) {
            remove(address, old, shell)?;
        }
        shell.netlink.add_address(home, address, length, LEASE)?;
        self.added.insert(address, (home, length));
        old.map_or(Ok(()), |old| remove(address, old, shell))
    }

    pub(super) fn remove_addresses(
        &mut self,
        addresses: &[IpAddr],
        shell: &mut Shell,
    ) -> io::Result<()> {
        all(addresses.iter().map(|address| {
            let added = self.added.remove(address).or_else(|| self.target(*address));
            added.map_or(Ok(()), |added| remove(*address, added, shell))
        }))
    }

    /// Removes addresses that were kept briefly after a move, unless this node owns them again.
    pub(super) fn release_lingering(&mut self, mut addresses: Vec<IpAddr>, shell: &mut Shell) {
        addresses.retain(|address| !self.machine.held_addresses().contains(address));
        let removed = self.remove_addresses(&addresses, shell);
        self.counters.failures_total += u64::from(removed.is_err());
    }

    /// RFC 9568 §6.4.2: a router that is not Active must discard frames for the virtual MAC. This runs last, because it
    /// takes the kernel about 10 ms, and a device without addresses does not respond anyway.
    pub(super) fn lower_unused(&mut self, shell: &mut Shell) {
        let used = self.virtual_homes(self.machine.held_addresses());
        for home in std::mem::take(&mut self.raised) {
            if used.contains(&home) {
                self.raised.insert(home);
            } else if shell.netlink.set_up(home, false).is_err() {
                self.counters.failures_total += 1;
            }
        }
    }

    /// The virtual MAC devices that hold these addresses.
    fn virtual_homes(&self, addresses: &[IpAddr]) -> BTreeSet<u32> {
        let homes = addresses.iter().filter_map(|address| self.home(*address));
        homes.filter(|home| self.plan.layout.interface(*home).is_none()).collect()
    }
}

fn remove(address: IpAddr, (device, length): (u32, u8), shell: &mut Shell) -> io::Result<()> {
    match shell.netlink.remove_address(device, address, length) {
        // The address was removed together with its device.
        Err(error) if error.raw_os_error() == Some(libc::ENODEV) => Ok(()),
        removed => removed,
    }
}
