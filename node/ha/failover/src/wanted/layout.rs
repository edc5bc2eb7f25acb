//! Which interface each address of a traffic group goes on, and which one carries its advertisements.
//!
//! Invariant: an address that belongs on a further interface is never put on the primary one instead. It would not be
//! reachable there, and the node would look healthy.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ballast_model::diagnostic::Hindrance;
use ballast_model::{NodeSpec, TrafficGroupSpec, VirtualAddress};
use ballast_vrrp::announce::MacAddress;

use super::{is_in_subnet, own_addresses};
use crate::kernel::Device;

/// An interface that a group uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Interface {
    pub(crate) index: u32,
    pub(crate) name: String,
    pub(crate) mac: MacAddress,
    pub(crate) link_up: bool,
    /// The floating addresses that go on it.
    pub(crate) addresses: Vec<IpAddr>,
}

/// Where the addresses of a group go on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layout {
    /// The primary interface, which carries the advertisements, comes first.
    pub(crate) interfaces: Vec<Interface>,
    /// Addresses whose interface is missing, with the reason.
    pub(crate) unplaced: BTreeMap<IpAddr, String>,
    /// If there are several interfaces: the addresses whose subnets selected them. See [`Hints::on_link`].
    pub(crate) on_link: BTreeSet<IpAddr>,
}

/// What is known besides the configuration and the devices.
#[derive(Clone, Debug, Default)]
pub(crate) struct Hints {
    /// Addresses that this node or another one has placed by their subnet. If no interface has such a subnet, the
    /// interface is missing; any other address without a subnet is routed to the primary interface.
    pub(crate) on_link: BTreeSet<IpAddr>,
    /// Whether the cluster has a node that keeps each group on one interface. It advertises on the first device
    /// that has the subnet of any address, and the others must listen there.
    pub(crate) has_single_interface_node: bool,
}

/// What a layout is made from.
pub(super) struct Site<'a> {
    pub(super) node: &'a NodeSpec,
    pub(super) devices: &'a [Device],
    pub(super) floating: &'a BTreeSet<IpAddr>,
    pub(super) hints: &'a Hints,
}

impl Layout {
    /// The interface with that index, if the group uses it.
    pub(crate) fn interface(&self, index: u32) -> Option<&Interface> {
        self.interfaces.iter().find(|interface| interface.index == index)
    }

    /// The interface of an address. The virtual router's link-local address is on the primary one.
    pub(crate) fn interface_of(&self, address: IpAddr) -> Option<&Interface> {
        let found = self.interfaces.iter().find(|it| it.addresses.contains(&address));
        found.or_else(|| self.interfaces.first().filter(|_| !self.unplaced.contains_key(&address)))
    }

    /// Further interfaces that are down or missing. Without the primary one, the node takes no part at all.
    pub(crate) fn faults(&self) -> impl Iterator<Item = Hindrance> {
        let down = self.interfaces.iter().skip(1).filter(|interface| !interface.link_up);
        let down = down.map(|interface| Hindrance::NoLink { device: interface.name.clone() });
        down.chain(self.unplaced.iter().map(|(address, error)| Hindrance::NoInterface {
            address: address.to_string(),
            error: error.clone(),
        }))
    }

    /// Whether there are any [`Layout::faults`].
    pub(crate) fn is_impaired(&self) -> bool {
        self.faults().next().is_some()
    }

    fn add(&mut self, device: &Device, address: Option<IpAddr>) {
        match self.interfaces.iter_mut().find(|interface| interface.index == device.index) {
            Some(interface) => interface.addresses.extend(address),
            None => self.interfaces.push(Interface {
                index: device.index,
                name: device.name.clone(),
                mac: device.mac,
                link_up: device.up,
                addresses: Vec::from_iter(address),
            }),
        }
    }
}

impl<'a> Site<'a> {
    /// The primary interface and the layout of a group.
    ///
    /// # Errors
    /// Why there is no primary interface, in a sentence.
    pub(super) fn lay_out(&self, spec: &TrafficGroupSpec) -> Result<(&'a Device, Layout), String> {
        let named = spec.network.as_deref().and_then(|network| self.named(network)).transpose()?;
        let (primary, anchor) = match named {
            Some(named) => (named, None),
            None => self.primary_by_subnet(spec)?,
        };
        let homes = spec.addresses.iter().map(|address| self.locate(address, Some(primary)));
        let mut homes: Vec<_> = homes.collect();
        // A group that names a network has addresses on it, even if another interface has their subnet.
        let is_on_primary = |home: &Result<Option<&Device>, String>| {
            home.as_ref().is_ok_and(|home| home.is_none_or(|home| home.index == primary.index))
        };
        if named.is_some() && !homes.iter().any(is_on_primary) {
            let all = homes.iter_mut().zip(&spec.addresses);
            let by_subnet = all.filter(|(home, it)| home.is_ok() && it.network.is_none());
            by_subnet.for_each(|(home, _)| *home = Ok(None));
        }
        let mut layout = Layout::default();
        layout.add(primary, None);
        for (home, address) in homes.into_iter().zip(spec.addresses.iter().map(|it| it.address)) {
            match home {
                Ok(home) => layout.add(home.unwrap_or(primary), Some(address)),
                Err(why) => drop(layout.unplaced.insert(address, why)),
            }
        }
        let further = layout.interfaces.iter().skip(1).flat_map(|it| it.addresses.iter().copied());
        let anchor = anchor.filter(|_| layout.interfaces.len() > 1);
        layout.on_link = further.chain(anchor).collect();
        Ok((primary, layout))
    }

    /// The interface of the first address that has one, and that address. Interface numbers must not decide: they
    /// differ between nodes.
    fn primary_by_subnet(
        &self,
        spec: &TrafficGroupSpec,
    ) -> Result<(&'a Device, Option<IpAddr>), String> {
        if self.hints.has_single_interface_node
            && let Some(device) = self.first_with_any_subnet(spec)
        {
            return Ok((device, None));
        }
        for address in &spec.addresses {
            let found = self.locate(address, None);
            let found = found.map_err(|why| format!("no interface for {}: {why}", address.address));
            if let Some(device) = found? {
                return Ok((device, Some(address.address)));
            }
        }
        if let Some(without_mac) = self.first_with_any_subnet(spec) {
            return Ok((without_mac, None));
        }
        let addresses: Vec<_> = spec.addresses.iter().map(|it| it.address.to_string()).collect();
        Err(format!(
            "no interface has a non-floating address in the subnet of {}; set the traffic group's `network` and \
             map it to an interface in the node's `interfaces`",
            addresses.join(", ")
        ))
    }

    fn first_with_any_subnet(&self, spec: &TrafficGroupSpec) -> Option<&'a Device> {
        let is_near = |device: &Device, may_be_leased: bool| {
            let mut own = own_addresses(device, self.floating);
            own.any(|own| {
                (may_be_leased || !own.leased)
                    && spec.addresses.iter().any(|it| is_in_subnet(own, it.address))
            })
        };
        let mut candidates = self.devices.iter().filter(|device| !device.loopback);
        let permanent = candidates.clone().find(|device| is_near(device, false));
        permanent.or_else(|| candidates.find(|device| is_near(device, true)))
    }

    /// The interface that an address names, or the one with its subnet; none for a routed address.
    fn locate(
        &self,
        address: &VirtualAddress,
        primary: Option<&Device>,
    ) -> Result<Option<&'a Device>, String> {
        let network = address.network.as_deref();
        if let Some(named) = network.and_then(|network| self.named(network)) {
            return named.map(Some);
        }
        let found = by_subnet(address.address, self.devices, self.floating, primary);
        match (found, network) {
            (Some(device), _) => Ok(Some(device)),
            (None, Some(network)) => {
                Err(format!("the node's `interfaces` has no entry for network {network}"))
            }
            (None, None) if self.hints.on_link.contains(&address.address) => Err(
                "no interface has an address in its subnet; add one, or set the address's `network`"
                    .to_owned(),
            ),
            (None, None) => Ok(None),
        }
    }

    /// The device that the node names for a network; none if it names none.
    fn named(&self, network: &str) -> Option<Result<&'a Device, String>> {
        let name = &self.node.interface(network)?.device;
        let found = self.devices.iter().find(|device| device.name == *name);
        let missing = || {
            format!("interface {name}, which is configured for network {network}, does not exist")
        };
        Some(found.ok_or_else(missing))
    }
}

/// The device with the most specific subnet that contains `address`. Among equals: `primary`, then one with a permanent
/// address, then the first.
pub(crate) fn by_subnet<'a>(
    address: IpAddr,
    devices: &'a [Device],
    floating: &BTreeSet<IpAddr>,
    primary: Option<&Device>,
) -> Option<&'a Device> {
    // An address can't be announced on a tunnel, which has no MAC address.
    let candidates = devices.iter().filter(|device| !device.loopback && device.mac != [0; 6]);
    let subnets = candidates.rev().flat_map(|device| {
        let own = own_addresses(device, floating).filter(move |own| is_in_subnet(own, address));
        own.map(move |own| (device, own))
    });
    let best = subnets.max_by_key(|(device, own)| {
        (own.prefix_length, primary.is_some_and(|it| it.index == device.index), !own.leased)
    });
    best.map(|(device, _)| device)
}
