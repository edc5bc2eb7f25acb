//! What a configuration would ask of this machine's network, found out without doing it.
//!
//! Invariant: the same rules as those that the VRRP thread goes by.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ballast_model::Config;

use crate::kernel::{Device, Netlink};
use crate::serving::duplicates::{ADDRESS_MAX_COUNT, probe, written};
use crate::serving::routes::FAR_AWAY;
use crate::wanted::{Hints, by_subnet, floating, has_subnet_of, wanted};

/// One interface of a traffic group that a node has a part in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedGroup {
    /// Its name.
    pub name: String,
    /// One of its interfaces, or why one is missing, in a sentence.
    pub place: Result<Place, String>,
}

/// Where a group would run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// Number of the device.
    pub device: u32,
    /// Addresses of the node's own that it would advertise from, one for each family; none on a further
    /// interface.
    pub sources: Vec<IpAddr>,
    /// Floating addresses, and whether the device has one of its own in their subnet.
    pub addresses: Vec<(IpAddr, bool)>,
    /// Whether it advertises by multicast.
    pub is_multicast: bool,
    /// Whether it wants hardware addresses of its own.
    pub has_virtual_mac: bool,
}

/// The traffic groups that `node` has a part in, once for each of their interfaces.
pub fn planned_groups(config: &Config, node: &str, devices: &[Device]) -> Vec<PlannedGroup> {
    let never_own = floating(config);
    let mut planned = Vec::new();
    for group in wanted(config, node, devices, &Hints::default()) {
        let mut add = |place| planned.push(PlannedGroup { name: group.name.clone(), place });
        let plan = match &group.plan {
            Ok(plan) => plan,
            Err(why) => {
                add(Err(why.clone()));
                continue;
            }
        };
        for interface in &plan.layout.interfaces {
            let is_primary = interface.index == plan.device;
            let device = devices.iter().find(|device| device.index == interface.index);
            let in_subnet =
                |address| device.is_some_and(|device| has_subnet_of(device, address, &never_own));
            let instances = plan.machine.instances.iter().filter(|_| is_primary);
            add(Ok(Place {
                device: interface.index,
                sources: instances.map(|one| one.source).collect(),
                addresses: interface.addresses.iter().map(|it| (*it, in_subnet(*it))).collect(),
                is_multicast: is_primary && plan.peers.is_none(),
                has_virtual_mac: plan.virtual_mac_alias.is_some(),
            }));
        }
        for (address, why) in &plan.layout.unplaced {
            add(Err(format!("no interface for {address}: {why}")));
        }
    }
    planned
}

/// The device that a floating address would go on, if it names no network.
pub fn device_for(address: IpAddr, devices: &[Device]) -> Option<&Device> {
    by_subnet(address, devices, &BTreeSet::from([address]), None)
}

/// The gateways of this machine's default routes.
pub fn default_gateways(netlink: &mut Netlink) -> Vec<IpAddr> {
    let routes = netlink.routes_to(&FAR_AWAY).unwrap_or_default();
    routes.into_iter().filter_map(|route| route.ok()?.gateway).collect()
}

/// Those of the first 16 `addresses` on a local subnet that another host uses, with its MAC address (RFC 5227 §2.1).
///
/// Blocks for up to 400 ms. Finds nothing without `CAP_NET_RAW`.
pub fn used_elsewhere(addresses: &[IpAddr], devices: &[Device]) -> BTreeMap<IpAddr, String> {
    let targets = addresses.iter().filter_map(|it| Some((device_for(*it, devices)?, *it)));
    let targets: Vec<_> = targets.take(ADDRESS_MAX_COUNT).collect();
    if targets.is_empty() {
        return BTreeMap::new();
    }
    // The caller's thread may belong to a runtime, and could then not start another.
    let replies = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, || {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
            Some(runtime.block_on(probe(targets.into_iter(), devices)))
        });
        thread.ok()?.join().ok()?
    });
    replies.into_iter().flatten().map(|(address, mac)| (address, written(mac))).collect()
}
