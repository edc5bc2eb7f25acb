//! Where the program is attached.
//!
//! Invariant: a program of somebody else stays where it is. Ours runs in the drivers of all devices or of none: a driver
//! drops what it is to send by a device without XDP, and tells nobody.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::os::fd::BorrowedFd;

use ballast_l4_packet::layout;
use ballast_model::status::{KernelDriver, KernelInterface};
use ballast_netlink::{Device, Link};

use crate::link;
use crate::options::{Driver, Interfaces};
use crate::pins::Pins;

/// Why such a device never gets the program.
pub(crate) const NO_ETHERNET: &str =
    "it is no Ethernet device, and the program forwards Ethernet frames alone";

/// The interfaces that have the program, or should.
#[derive(Debug, Default)]
pub(crate) struct Attachments {
    attached: BTreeMap<u32, Attached>,
    /// Those that should and have not, with the reason.
    missing: Vec<KernelInterface>,
}

#[derive(Debug)]
struct Attached {
    name: String,
    link: link::Link,
    is_native: bool,
    /// Whether it runs in the network stack only because it does so at another device.
    gives_way: bool,
    /// Why it does not run as it could.
    note: Option<String>,
}

impl Attached {
    /// Takes the program away.
    fn end(self, interface: u32, pins: Option<&Pins>) {
        if let Err(error) = self.link.detach() {
            tracing::debug!(device = self.name, %error, "the program leaves with its link");
        }
        pins.into_iter().for_each(|pins| remove(&pins.link(interface, self.is_native)));
    }
}

/// Where the program should be: numbers of interfaces, and names of those that can't have it, with the reason.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Places {
    pub(crate) interfaces: BTreeSet<u32>,
    pub(crate) refused: BTreeMap<String, String>,
}

/// Where packets come and go.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Network<'a> {
    pub(crate) links: &'a [Link],
    pub(crate) devices: &'a [Device],
    /// Addresses of virtual servers.
    pub(crate) served: &'a [IpAddr],
    /// Interfaces on the ways to members.
    pub(crate) used: &'a [u32],
    /// Those on the way to everybody else: packets for addresses that no device has come by them.
    pub(crate) elsewhere: &'a [u32],
}

impl Network<'_> {
    /// The interfaces that packets of virtual servers come and go by.
    fn carrying(self) -> BTreeSet<u32> {
        let has = |device: &Device, address: IpAddr| {
            let mut own = device.addresses.iter();
            own.any(|own| shares(own.address, own.prefix_length, address))
        };
        let mut wanted: BTreeSet<u32> = self.used.iter().copied().collect();
        for address in self.served {
            let mut devices = self.devices.iter().filter(|device| !device.loopback);
            match devices.find(|device| has(device, *address)) {
                Some(device) => wanted.extend([device.index]),
                None => wanted.extend(self.elsewhere),
            }
        }
        wanted
    }
}

impl Places {
    /// Those that were declared, or follow from the addresses.
    pub(crate) fn wanted(interfaces: &Interfaces, network: Network<'_>) -> Self {
        match interfaces {
            Interfaces::Off => Self::default(),
            Interfaces::Named(names) => {
                let mut places = Self::default();
                for name in names {
                    match network.links.iter().find(|link| link.name == *name) {
                        Some(link) => places.add(link),
                        None => {
                            let why = "there is no such device".to_owned();
                            places.refused.insert(name.clone(), why);
                        }
                    }
                }
                places
            }
            Interfaces::Auto => Self::found(network),
        }
    }

    fn found(network: Network<'_>) -> Self {
        let mut places = Self::default();
        for index in network.carrying() {
            let Some(link) = below(index, network.links).filter(|link| !link.is_loopback) else {
                continue;
            };
            if link.kind == "veth" {
                let why = "it is a veth device: what is sent there arrives only if the device at its other end has an \
                           XDP program too; where it has, name this one in kernel.interfaces";
                places.refused.insert(link.name.clone(), why.to_owned());
            } else {
                places.add(link);
            }
        }
        places
    }

    /// Has `show_tags` prepare each device that such packets pass with VLAN tags, and refuses those that it can't.
    pub(crate) fn prepare_vlans(
        &mut self,
        network: Network<'_>,
        show_tags: impl Fn(&Link, &[Link]) -> Result<(), String>,
    ) {
        let carrying = network.carrying();
        let frames = frames(network.links).into_iter();
        let tagged = frames.filter(|(index, frame)| carrying.contains(index) && frame.tags[0] != 0);
        let tagged: BTreeSet<u32> = tagged.map(|(_, frame)| frame.interface).collect();
        for link in network.links.iter().filter(|link| tagged.contains(&link.index)) {
            if self.interfaces.contains(&link.index)
                && let Err(why) = show_tags(link, network.links)
            {
                self.interfaces.remove(&link.index);
                self.refused.insert(link.name.clone(), why);
            }
        }
    }

    fn add(&mut self, link: &Link) {
        if link.lacks_ethernet {
            self.refused.insert(link.name.clone(), NO_ETHERNET.to_owned());
        } else {
            self.interfaces.insert(link.index);
        }
    }
}

/// Whether two addresses share their first bits.
fn shares(one: IpAddr, bits: u8, other: IpAddr) -> bool {
    let (one, other) = (layout::Address::from(one), layout::Address::from(other));
    one.is_ipv4() == other.is_ipv4() && one.network(bits) == other.network(bits)
}

/// The device that frames of another one come by.
pub(crate) fn below(index: u32, links: &[Link]) -> Option<&Link> {
    let mut link = links.iter().find(|link| link.index == index)?;
    // A VLAN may be on top of another one.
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

/// What frames of each device look like on the wire.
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
        // The outer one first.
        tags.reverse();
        let mut tags = tags.into_iter().map(u32::from_ne_bytes);
        let tags = [tags.next().unwrap_or(0), tags.next().unwrap_or(0)];
        Some((link.index, layout::Link { interface: at.index, tags, mtu: link.mtu }))
    });
    frames.take(layout::LINK_MAX_COUNT as usize).collect()
}

impl Attachments {
    /// Takes over what another process has attached, with the program that is there.
    pub(crate) fn take_over(&mut self, pins: &Pins, links: &[Link]) {
        for (interface, is_native) in pins.linked() {
            let path = pins.link(interface, is_native);
            let name = links.iter().find(|link| link.index == interface).map(|it| it.name.clone());
            match (link::Link::open(&path), name) {
                (Ok(link), Some(name)) => {
                    let attached = Attached { name, link, is_native, gives_way: false, note: None };
                    self.attached.insert(interface, attached);
                }
                // The device is gone, and the link with it.
                _ => remove(&path),
            }
        }
    }

    /// Has this program take the place of whatever is attached.
    pub(crate) fn renew(&mut self, program: BorrowedFd<'_>, pins: &Pins) {
        // Where a device is gone, its link has no place any more.
        let gone = self.attached.extract_if(.., |_, it| it.link.replace(program).is_err());
        gone.for_each(|(interface, it)| remove(&pins.link(interface, it.is_native)));
    }

    /// Attaches the program where it should be, and takes it away elsewhere.
    pub(crate) fn follow(
        &mut self,
        places: &Places,
        program: BorrowedFd<'_>,
        (driver, pins): (Driver, Option<&Pins>),
        links: &[Link],
    ) {
        let is_there = |interface: u32| links.iter().any(|link| link.index == interface);
        let gone = self.attached.extract_if(.., |interface, _| {
            !places.interfaces.contains(interface) || !is_there(*interface)
        });
        gone.for_each(|(interface, attached)| attached.end(interface, pins));
        let refused = places.refused.iter().map(|(name, why)| KernelInterface {
            name: name.clone(),
            error: Some(why.clone()),
            ..KernelInterface::default()
        });
        self.missing = refused.collect();
        let wanted = || links.iter().filter(|link| places.interfaces.contains(&link.index));
        for link in wanted() {
            if !self.attached.contains_key(&link.index) {
                self.add(link, program, (driver, pins));
            }
        }
        if driver != Driver::Auto {
            return;
        }
        for link in wanted() {
            let needs_stack = self.slow_device().is_some();
            let is_wrong = |it: &Attached| if needs_stack { it.is_native } else { it.gives_way };
            if self.attached.get(&link.index).is_some_and(is_wrong)
                && let Some(attached) = self.attached.remove(&link.index)
            {
                attached.end(link.index, pins);
                self.add(link, program, (driver, pins));
            }
        }
    }

    /// A device whose driver does not run the program.
    fn slow_device(&self) -> Option<&str> {
        let slow = self.attached.values().find(|it| !it.is_native && !it.gives_way);
        slow.map(|attached| attached.name.as_str())
    }

    /// Attaches the program to a device, or notes why it can't.
    fn add(
        &mut self,
        link: &Link,
        program: BorrowedFd<'_>,
        (driver, pins): (Driver, Option<&Pins>),
    ) {
        let attached = match self.slow_device().filter(|_| driver == Driver::Auto) {
            Some(slow) => give_way(link, program, slow),
            None => attach(link, program, driver),
        };
        let attached = match attached {
            Ok(attached) => attached,
            Err(error) => {
                let (name, error) = (link.name.clone(), Some(error));
                return self.missing.push(KernelInterface {
                    name,
                    error,
                    ..KernelInterface::default()
                });
            }
        };
        let pinned = pins.map(|it| attached.link.pin(&it.link(link.index, attached.is_native)));
        if let Some(Err(error)) = pinned {
            tracing::warn!(device = link.name, %error, "the program does not outlive the process there");
        }
        tracing::info!(
            device = link.name,
            native = attached.is_native,
            "forwarding packets in the kernel"
        );
        self.attached.insert(link.index, attached);
    }

    /// Takes the program away from everywhere.
    pub(crate) fn detach(&mut self, pins: Option<&Pins>) {
        for (interface, attached) in std::mem::take(&mut self.attached) {
            attached.end(interface, pins);
        }
    }

    /// Where it is missing.
    pub(crate) fn missing(&self) -> &[KernelInterface] {
        &self.missing
    }

    /// Whether it is anywhere.
    pub(crate) fn is_any(&self) -> bool {
        !self.attached.is_empty()
    }

    /// For people.
    pub(crate) fn status(&self) -> Vec<KernelInterface> {
        let attached = self.attached.values().map(|attached| KernelInterface {
            name: attached.name.clone(),
            driver: if attached.is_native { KernelDriver::Native } else { KernelDriver::Generic },
            error: attached.note.clone(),
        });
        attached.chain(self.missing.iter().cloned()).collect()
    }
}

/// Attaches the program to a device as well as that can.
fn attach(link: &Link, program: BorrowedFd<'_>, driver: Driver) -> Result<Attached, String> {
    let attached = |link: &Link, made: link::Link, is_native, note| Attached {
        name: link.name.clone(),
        link: made,
        is_native,
        gives_way: false,
        note,
    };
    let native = match driver {
        Driver::Generic => None,
        Driver::Auto | Driver::Native => Some(link::Link::create(program, link.index, true)),
    };
    let refused = match native {
        Some(Ok(made)) => return Ok(attached(link, made, true, None)),
        Some(Err(error)) if driver == Driver::Native || is_taken(&error) => {
            return Err(why(link, &error));
        }
        Some(Err(error)) => Some(why(link, &error)),
        None => None,
    };
    let made = link::Link::create(program, link.index, false).map_err(|error| why(link, &error))?;
    let note = refused.map(|why| format!("it runs in the network stack, which is slower: {why}"));
    Ok(attached(link, made, false, note))
}

/// Attaches the program in the network stack, because it runs there at the device `slow`.
fn give_way(link: &Link, program: BorrowedFd<'_>, slow: &str) -> Result<Attached, String> {
    let note = format!(
        "it runs in the network stack, which is slower: so it does at {slow}, and drivers can't send packets by such a \
         device"
    );
    Ok(Attached { gives_way: true, note: Some(note), ..attach(link, program, Driver::Generic)? })
}

fn is_taken(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EBUSY | libc::EEXIST))
}

/// Why a device does not take the program, and what to do.
fn why(link: &Link, error: &io::Error) -> String {
    let Link { name, mtu, .. } = link;
    match error.raw_os_error() {
        Some(libc::EBUSY | libc::EEXIST) => {
            let number = link.xdp_program.map(|id| format!(" (number {id})")).unwrap_or_default();
            format!(
                "another XDP program{number} runs there and is left alone: take it away (ip link set dev {name} xdp off), \
                 or name other devices in kernel.interfaces"
            )
        }
        Some(libc::EPERM | libc::EACCES) => {
            "the process needs CAP_NET_ADMIN and CAP_BPF".to_owned()
        }
        Some(libc::EOPNOTSUPP) => {
            "its driver has no XDP, or not with its present settings".to_owned()
        }
        Some(libc::EINVAL | libc::ERANGE) => format!(
            "its driver refuses XDP with its present settings, often because of the MTU ({mtu}) or of large receive \
             offload (ethtool -K {name} lro off)"
        ),
        Some(libc::ENOMEM | libc::ENOSPC) => {
            format!(
                "its driver has too few queues or too little memory for XDP (ethtool -L {name})"
            )
        }
        _ => error.to_string(),
    }
}

fn remove(path: &std::path::Path) {
    if let Err(error) = std::fs::remove_file(path) {
        tracing::debug!(path = %path.display(), %error, "a link is gone already");
    }
}

#[cfg(test)]
mod tests;
