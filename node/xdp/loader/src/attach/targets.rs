//! Determines which devices need the XDP program, and the VLAN tags and MTU of each device.
//!
//! Invariant: the result depends only on addresses, routes and devices. This module has no side effects.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ballast_l4_packet::layout;
use ballast_model::{Message, message};
use ballast_netlink::{Device, Link};

use crate::options::{Interfaces, KernelOptions};

/// Why a non-Ethernet device never gets the XDP program.
pub(crate) fn no_ethernet() -> Message {
    message!(
        "kernel.not_ethernet",
        "not an Ethernet interface; the XDP program forwards only Ethernet frames"
    )
}

/// The indexes of the interfaces that need the XDP program, and the names of those that cannot have it, with the
/// reason.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct AttachTargets {
    pub(crate) interfaces: BTreeSet<u32>,
    pub(crate) refused: BTreeMap<String, Message>,
}

/// Where the XDP program runs although no virtual server needs it there, so that NICs are not reset later.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Spare {
    /// Whether a native program stays on any device. If devices are named, it runs only on those.
    pub(crate) keeps_native: bool,
    /// Devices that get a native program in advance.
    pub(crate) interfaces: BTreeSet<u32>,
}

/// The devices and routes that determine where packets are received and sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Network<'a> {
    pub(crate) links: &'a [Link],
    pub(crate) devices: &'a [Device],
    /// The virtual IP addresses.
    pub(crate) served: &'a [IpAddr],
    /// The egress interfaces of the routes to members.
    pub(crate) used: &'a [u32],
    /// The interfaces of the default routes. Packets for virtual IP addresses outside any local subnet arrive on them.
    pub(crate) default_interfaces: &'a [u32],
}

impl Network<'_> {
    /// The device in the same subnet as `address`. Dummy devices are skipped, because they receive no frames.
    pub(crate) fn device_for(self, address: IpAddr) -> Option<u32> {
        let is_dummy = |index| self.links.iter().any(|it| it.index == index && it.kind == "dummy");
        let mut near = self.near(address).filter(|it| !it.loopback && !is_dummy(it.index));
        near.next().map(|device| device.index)
    }

    /// The devices that have an address in the same subnet as `address`.
    pub(crate) fn near(&self, address: IpAddr) -> impl Iterator<Item = &Device> {
        self.devices.iter().filter(move |device| {
            device.addresses.iter().any(|own| shares(own.address, own.prefix_length, address))
        })
    }

    /// The interfaces that receive or send the traffic of virtual servers.
    fn carrying(self) -> BTreeSet<u32> {
        let mut wanted: BTreeSet<u32> = self.used.iter().copied().collect();
        for address in self.served {
            match self.device_for(*address) {
                Some(device) => wanted.extend([device]),
                None => wanted.extend(self.default_interfaces),
            }
        }
        wanted
    }

    /// The interfaces of members and virtual IP addresses that `interfaces` lists neither directly, nor by a device below them.
    pub(crate) fn unlisted(self, interfaces: &Interfaces) -> Vec<u32> {
        let Interfaces::Named(names) = interfaces else { return Vec::new() };
        let base = |index| below(index, self.links).filter(|it| !it.is_loopback).map(|it| it.index);
        let listed = self.links.iter().filter(|link| names.contains(&link.name));
        let covered: Vec<_> =
            listed.flat_map(|link| [base(link.index), link.master]).flatten().collect();
        let is_unlisted = |index: &u32| base(*index).is_some_and(|it| !covered.contains(&it));
        let of_clients = self.served.iter().filter_map(|address| self.device_for(*address));
        self.used.iter().copied().chain(of_clients).filter(is_unlisted).collect()
    }

    /// The VLANs that carry the traffic of virtual servers, each with its lower device.
    pub(crate) fn vlans(self) -> Vec<(u32, u32)> {
        let mut frames = frames(self.links);
        frames.retain(|(_, frame)| frame.tags[0] != 0);
        let carrying = if frames.is_empty() { BTreeSet::new() } else { self.carrying() };
        frames.retain(|(index, _)| carrying.contains(index));
        frames.into_iter().map(|(index, frame)| (index, frame.interface)).collect()
    }
}

impl AttachTargets {
    /// The configured interfaces, or in automatic mode those that the addresses and routes require.
    pub(crate) fn wanted(interfaces: &Interfaces, network: Network<'_>) -> Self {
        match interfaces {
            Interfaces::Off => Self::default(),
            Interfaces::Named(names) => {
                let mut targets = Self::default();
                for name in names {
                    match network.links.iter().find(|link| link.name == *name) {
                        Some(link) => targets.add(link),
                        None => {
                            let why =
                                message!("kernel.no_interface", "the interface does not exist");
                            targets.refused.insert(name.clone(), why);
                        }
                    }
                }
                targets
            }
            Interfaces::Auto => Self::found(network),
        }
    }

    fn found(network: Network<'_>) -> Self {
        let mut targets = Self::default();
        for index in network.carrying() {
            let Some(link) = below(index, network.links).filter(|link| !link.is_loopback) else {
                continue;
            };
            if link.kind == "veth" {
                let why = message!(
                    "kernel.veth",
                    "packets sent on a veth interface arrive only if its peer also has an XDP program; if it does, \
                 list this interface in kernel.interfaces"
                );
                targets.refused.insert(link.name.clone(), why);
            } else if link.kind == "bridge" && !leads_out(link, network.links) {
                let why = message!(
                    "kernel.local_bridge",
                    "this bridge connects local containers or virtual machines, whose packets have no checksums; if \
                 they do have checksums, list it in kernel.interfaces"
                );
                targets.refused.insert(link.name.clone(), why);
            } else {
                targets.add(link);
            }
        }
        targets
    }

    fn add(&mut self, link: &Link) {
        if link.lacks_ethernet {
            self.refused.insert(link.name.clone(), no_ethernet());
        } else {
            self.interfaces.insert(link.index);
        }
    }
}

impl Spare {
    /// With `attach_at_start`, these are the NICs and bonds that have an address, or carry a VLAN that has one.
    pub(crate) fn of(options: &KernelOptions, network: Network<'_>) -> Self {
        let is_auto = options.interfaces == Interfaces::Auto;
        let has_address = |device: &&Device| {
            let mut all = device.addresses.iter().map(|own| own.address);
            all.any(|address| !matches!(address, IpAddr::V6(ip) if ip.is_unicast_link_local()))
        };
        let devices = network.devices.iter().filter(|_| is_auto && options.attach_at_start);
        let links = devices.filter(has_address).filter_map(|it| below(it.index, network.links));
        let nics = links.filter(|link| {
            matches!(link.kind.as_str(), "" | "bond") && !link.is_loopback && !link.lacks_ethernet
        });
        Self { keeps_native: is_auto, interfaces: nics.map(|link| link.index).collect() }
    }
}

/// Whether a bridge has a port that leads to other machines.
fn leads_out(bridge: &Link, links: &[Link]) -> bool {
    let mut ports = links.iter().filter(|link| link.master == Some(bridge.index));
    ports.any(|port| !matches!(port.kind.as_str(), "veth" | "tun" | "dummy"))
}

/// Whether two addresses have the same prefix of `bits` bits.
fn shares(one: IpAddr, bits: u8, other: IpAddr) -> bool {
    let (one, other) = (layout::Address::from(one), layout::Address::from(other));
    one.is_ipv4() == other.is_ipv4() && one.network(bits) == other.network(bits)
}

/// The lowest device below a VLAN, macvlan or ipvlan. Any other device is returned itself.
pub(crate) fn below(index: u32, links: &[Link]) -> Option<&Link> {
    let mut link = links.iter().find(|link| link.index == index)?;
    // VLANs can be stacked.
    for _ in 0..4 {
        let is_on_top = matches!(link.kind.as_str(), "vlan" | "macvlan" | "ipvlan");
        let parent = link.parent.filter(|_| is_on_top);
        match parent.and_then(|parent| links.iter().find(|link| link.index == parent)) {
            Some(parent) => link = parent,
            None => break,
        }
    }
    Some(link)
}

/// The entries of `LINKS`: the lower device, VLAN tags and MTU of each device.
pub(crate) fn frames(links: &[Link]) -> Vec<(u32, layout::Link)> {
    let frames = links.iter().filter(|link| !link.is_loopback).filter_map(|link| {
        let mut tags = Vec::new();
        let mut at = link;
        while let Some(parent) =
            at.parent.filter(|_| matches!(at.kind.as_str(), "vlan" | "macvlan"))
        {
            tags.extend(at.vlan_tag);
            at = links.iter().find(|link| link.index == parent)?;
            if tags.len() > 2 {
                return None;
            }
        }
        // The outer tag comes first.
        tags.reverse();
        let mut tags = tags.into_iter().map(u32::from_ne_bytes);
        let tags = [tags.next().unwrap_or(0), tags.next().unwrap_or(0)];
        Some((link.index, layout::Link { interface: at.index, tags, mtu: link.mtu }))
    });
    frames.take(layout::LINK_MAX_COUNT as usize).collect()
}

#[cfg(test)]
mod tests;
