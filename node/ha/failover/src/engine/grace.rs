//! The time after a group has moved between two nodes that are both there. Clients learn of it one by one,
//! between any two segments of a connection: what they have begun with the owner before ends there, which
//! keeps its addresses so long, and gets from the new one what comes for it.
//!
//! ```text
//! new owner:    ├─ passes on what is of no connection here ──────────────────┤ announces again
//! owner before: ├─ has the addresses, answers no neighbour, lets clients finish ┤ lets go
//!                                                    says that it is done ──┘
//! ```
//!
//! Invariant: the new owner passes nothing on any more when the one before lets its addresses go.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use ballast_vrrp::announce::MacAddress;
use ballast_vrrp::{NodeId, Time};
use serde::{Deserialize, Serialize};

use crate::kernel::{ArpSuppressor, Ends, Relay};
use crate::wanted::Layout;

/// How long the owner before keeps its addresses at least once it has heard the new one: until then segments are on their
/// way to it, and clients that have not heard of the move. So long do nodes of older versions.
pub(crate) const LINGER_MIN_TIME: Duration = Duration::from_millis(300);
/// How long it keeps them at most, for clients that it still answers.
pub(crate) const LINGER_MAX_TIME: Duration = Duration::from_secs(10);
/// How much sooner the new owner ends, where the one before does not say that it is done.
const SOONER: Duration = Duration::from_millis(100);

/// Nodes that are known; a cluster has fewer.
const NODE_MAX_COUNT: usize = 64;

/// Another node, as a new owner needs to know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Neighbour {
    /// Its MAC address on the group's primary interface.
    pub(crate) mac: MacAddress,
    /// Its interfaces, if the group has several there.
    pub(crate) interfaces: Vec<PeerInterface>,
    /// How long it keeps addresses at most that have moved.
    pub(crate) linger_time: Duration,
}

/// An interface of a group, as nodes report it to each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerInterface {
    pub(crate) mac: MacAddress,
    /// The floating addresses that identify its network.
    pub(crate) addresses: Vec<IpAddr>,
}

impl PeerInterface {
    /// What this node reports; nothing for a group with one interface.
    pub(crate) fn list(layout: &Layout) -> Vec<Self> {
        let all = layout.interfaces.iter().map(|interface| {
            let addresses = interface.addresses.iter().filter(|it| layout.on_link.contains(it));
            Self { mac: interface.mac, addresses: addresses.copied().collect() }
        });
        all.filter(|interface| !interface.addresses.is_empty()).collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct Grace {
    neighbours: BTreeMap<NodeId, Neighbour>,
    relaying: Option<Relaying>,
    lingering: Option<Lingering>,
}

/// What passes on to which node, and until when.
#[derive(Debug)]
struct Relaying {
    to: NodeId,
    until: Time,
    _relays: Vec<Relay>,
}

/// Addresses that have moved and are still here.
#[derive(Debug, Default)]
struct Lingering {
    until: Time,
    addresses: Vec<IpAddr>,
    suppressors: Vec<ArpSuppressor>,
}

impl Grace {
    /// Notes where a node is reached.
    pub(super) fn note_neighbour(&mut self, node_id: NodeId, neighbour: Neighbour) {
        if self.neighbours.len() < NODE_MAX_COUNT || self.neighbours.contains_key(&node_id) {
            self.neighbours.insert(node_id, neighbour);
        }
    }

    /// When something is to be done next.
    pub(super) fn deadline(&self) -> Option<Time> {
        let relaying = self.relaying.as_ref().map(|relaying| relaying.until);
        let lingering = self.lingering.as_ref().map(|lingering| lingering.until);
        relaying.into_iter().chain(lingering).min()
    }

    /// Relays segments of unknown connections to the previous owner, which was `heard` last, on each interface where
    /// its MAC address is known. None if that node is unknown; else the first failure.
    pub(super) fn relay(
        &mut self,
        heard: NodeId,
        (layout, is_gateway): (&Layout, bool),
        now: Time,
    ) -> Option<io::Result<()>> {
        let before = self.neighbours.get(&heard)?;
        let time = before.linger_time.min(LINGER_MAX_TIME).saturating_sub(SOONER);
        let (mut relays, mut result) = (Vec::new(), Ok(()));
        for (place, own) in layout.interfaces.iter().enumerate() {
            let mut theirs = before.interfaces.iter();
            let same = theirs.find(|it| it.addresses.iter().any(|it| own.addresses.contains(it)));
            let mac = same.map(|it| it.mac).or((place == 0).then_some(before.mac));
            let Some(mac) = mac.filter(|_| !own.addresses.is_empty()) else { continue };
            let ends =
                Ends { here: own.mac, before: mac, quic_server_id: heard as u16, is_gateway };
            match Relay::start(own.index, ends, &own.addresses, time) {
                Ok(relay) => relays.push(relay),
                Err(error) => result = result.and(Err(error)),
            }
        }
        if !relays.is_empty() {
            self.relaying = Some(Relaying { to: heard, until: now + time, _relays: relays });
        }
        Some(result)
    }

    /// Passes nothing on to that node any more: it is done. Whether something was.
    pub(super) fn stop_relay(&mut self, to: NodeId) -> bool {
        self.relaying.take_if(|relaying| relaying.to == to).is_some()
    }

    /// Whether something is passed on.
    pub(super) fn is_relaying(&self) -> bool {
        self.relaying.is_some()
    }

    /// The group goes on to another node. What is passed on to that one still is: clients that have not heard of it yet
    /// may have begun there before. No other node is to get anything, or it could go round.
    pub(super) fn leave_to(&mut self, owner: Option<NodeId>) {
        self.relaying.take_if(|relaying| Some(relaying.to) != owner);
    }

    /// Has addresses stay for a while that were to go now, and tells nobody on these devices of them. Where that can't be
    /// had, neighbours get two answers: the time is short then.
    pub(super) fn keep(&mut self, devices: &[u32], addresses: &[IpAddr], now: Time) {
        // All addresses on each device: Linux answers ARP for an address on any interface.
        let started =
            devices.iter().map(|device| ArpSuppressor::start(*device, addresses, LINGER_MAX_TIME));
        let started: io::Result<Vec<_>> = started.collect();
        let time = if started.is_ok() { LINGER_MAX_TIME } else { LINGER_MIN_TIME };
        let lingering = self.lingering.get_or_insert_default();
        lingering.until = now + time;
        lingering.addresses.extend_from_slice(addresses);
        lingering.suppressors.extend(started.unwrap_or_default());
    }

    /// The addresses that stay for a while.
    pub(super) fn kept(&self) -> &[IpAddr] {
        self.lingering.as_ref().map_or(&[], |lingering| &lingering.addresses)
    }

    /// Ends what is over; the addresses that are to go now.
    pub(super) fn expire(&mut self, now: Time) -> Vec<IpAddr> {
        self.relaying.take_if(|relaying| relaying.until <= now);
        let over = self.lingering.take_if(|lingering| lingering.until <= now);
        over.map(|lingering| lingering.addresses).unwrap_or_default()
    }

    /// Keeps nothing any more; the addresses that are to go now, unless they are owned again.
    pub(super) fn stop_lingering(&mut self) -> Vec<IpAddr> {
        self.lingering.take().map(|lingering| lingering.addresses).unwrap_or_default()
    }

    /// Ends all of it; the addresses that are to go now.
    pub(super) fn end(&mut self) -> Vec<IpAddr> {
        self.relaying = None;
        self.stop_lingering()
    }
}

#[cfg(test)]
mod tests;
