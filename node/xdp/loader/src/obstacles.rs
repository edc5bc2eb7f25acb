//! Virtual servers whose packets would pass a device at which the program can't do its work.
//!
//! Invariant: new clients are left to the workers only where those can get their packets.

use std::collections::HashMap;
use std::net::IpAddr;

use ballast_model::{Message, Mode, VirtualServerSpec, message};

use crate::attach::{Missing, Network, below};
use crate::routes::{Reachability, RouteCache};

/// Why the kernel does not serve a virtual server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Obstacle {
    pub(crate) why: Message,
    /// Whether workers serve it; else nobody does.
    pub(crate) is_left_to_workers: bool,
    /// Whether the cause is an interface that `kernel.interfaces` omits.
    pub(crate) is_unlisted: bool,
}

/// What is wrong with a device.
struct Fault<'a> {
    device: &'a str,
    why: &'a Message,
    /// Whether the program can send by it all the same. That is enough for members that answer clients themselves.
    sends: bool,
    /// Whether the program gets packets of clients there, and would answer them into another VLAN.
    misleads: bool,
    /// Whether the XDP program will never get the packets of clients there.
    is_unlisted: bool,
}

/// The devices that are in the way.
pub(crate) struct Obstacles<'a> {
    network: Network<'a>,
    routes: &'a RouteCache,
    /// By the number of an interface that routes name.
    faults: HashMap<u32, Fault<'a>>,
}

impl<'a> Obstacles<'a> {
    /// There are none yet.
    pub(crate) fn new(network: Network<'a>, routes: &'a RouteCache) -> Self {
        Self { network, routes, faults: HashMap::new() }
    }

    /// Notes devices that should have the program and have not. `is_native`: it runs in drivers at the others.
    pub(crate) fn note_missing(&mut self, missing: &'a [Missing], is_native: bool) {
        let links = self.network.links;
        let faults = links.iter().filter(|_| !missing.is_empty()).filter_map(|link| {
            let below = below(link.index, links)?;
            let why = &missing.iter().find(|it| it.name == below.name)?.why;
            let sends = !below.lacks_ethernet && (!is_native || below.xdp_program.is_some());
            Some((
                link.index,
                Fault { device: &below.name, why, sends, misleads: false, is_unlisted: false },
            ))
        });
        self.faults.extend(faults);
    }

    /// Notes interfaces that `kernel.interfaces` omits. Requests on them bypass XDP, and so do the responses in mode `nat`.
    pub(crate) fn note_unlisted(&mut self, interfaces: &[u32], why: &'a Message) {
        for link in self.network.links.iter().filter(|link| interfaces.contains(&link.index)) {
            self.faults.insert(
                link.index,
                Fault { device: &link.name, why, sends: true, misleads: false, is_unlisted: true },
            );
        }
    }

    /// Notes VLANs whose tags the program does not see, with the reasons.
    pub(crate) fn note_hidden(&mut self, vlans: &'a HashMap<u32, Message>) {
        let faults = self.network.links.iter().filter_map(|link| {
            let why = vlans.get(&link.index)?;
            Some((
                link.index,
                Fault { device: &link.name, why, sends: true, misleads: true, is_unlisted: false },
            ))
        });
        self.faults.extend(faults);
    }

    /// What keeps the kernel from serving a virtual server with these members. Workers reach all members, so one is enough
    /// to leave it to them. Where nobody else would serve, the kernel goes on while it has any other member.
    pub(crate) fn of(
        &self,
        spec: &VirtualServerSpec,
        mut members: impl Iterator<Item = IpAddr>,
    ) -> Option<Obstacle> {
        if self.faults.is_empty() {
            return None;
        }
        let is_nat = spec.mode == Mode::Nat;
        let of_address = |address: &IpAddr| {
            let &Fault { device, why, misleads, is_unlisted, .. } =
                self.faults.get(&self.network.device_for(*address)?)?;
            (is_unlisted || is_nat && misleads).then(|| {
                let why = message!(
                    "kernel.address_interface",
                    "{address} is on {device}: {why}",
                    address,
                    device,
                    why
                );
                (why, is_unlisted)
            })
        };
        let of_member = |member: IpAddr| {
            let Reachability::Via(route) = self.routes.to(member) else { return None };
            let &Fault { device, why, sends, is_unlisted, .. } =
                self.faults.get(&route.interface)?;
            (is_nat || !sends).then(|| {
                let why = message!(
                    "kernel.member_interface",
                    "member {member} is reached through {device}: {why}",
                    member,
                    device,
                    why
                );
                (why, is_unlisted)
            })
        };
        // The network stack gives workers no packets for an address that is only routed here.
        let is_near = |address: &IpAddr| self.network.near(*address).next().is_some();
        let is_left_to_workers = spec.is_listened_for() && spec.addresses.iter().all(is_near);
        let (why, is_unlisted) = spec.addresses.iter().find_map(of_address).or_else(|| {
            if is_left_to_workers {
                return members.find_map(of_member);
            }
            let first = of_member(members.next()?)?;
            members.all(|member| of_member(member).is_some()).then_some(first)
        })?;
        Some(Obstacle { why, is_left_to_workers, is_unlisted })
    }
}

#[cfg(test)]
mod tests;
