//! The addresses and ports by which the XDP program looks up virtual servers.
//!
//! Invariant: an address and port map to one virtual server. After they are removed from it, they still map to it for
//! existing flows only, until those have ended or another virtual server takes them.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use ballast_l4_packet::layout::{
    Address, FlowKey, LISTENER_DRAINING, LISTENER_MAX_COUNT, ListenerKey, RANGE_MAX_COUNT,
    RangeData,
};
use ballast_model::{Transport, VirtualServerSpec};

use super::changes::{Changes, Prefix};

/// The bits of [`RangeData`] that precede the port: the address and the protocol.
const BEFORE_PORT_BITS: u32 = 136;

/// An entry of `LISTENERS` or `RANGES`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Entry {
    Port(ListenerKey),
    Range(Prefix<RangeData>),
}

/// The contents of `LISTENERS` and `RANGES`.
#[derive(Debug, Default)]
pub(crate) struct Listeners {
    /// The index into `SERVICES`, with [`LISTENER_DRAINING`] if only existing flows continue.
    owners: HashMap<Entry, u32>,
    /// The draining entries, each with the ageing round in which it started draining.
    leaving: HashMap<Entry, u64>,
    range_count: usize,
}

impl Listeners {
    /// Starts from the entries of a previous process. All of them drain unless they are added again.
    pub(crate) fn new(found: impl Iterator<Item = (Entry, u32)>) -> Self {
        let owners: HashMap<Entry, u32> = found.collect();
        let leaving = owners.keys().map(|entry| (*entry, 0)).collect();
        let range_count = owners.keys().filter(|entry| matches!(entry, Entry::Range(_))).count();
        Self { owners, leaving, range_count }
    }

    /// Maps entries to a virtual server, and returns how many did not fit.
    pub(crate) fn enter(
        &mut self,
        entries: &[Entry],
        service: u32,
        changes: &mut Changes,
    ) -> usize {
        let mut refused_count = 0;
        for entry in entries {
            self.leaving.remove(entry);
            let is_known = self.owners.contains_key(entry);
            if !is_known && !self.has_room(entry) {
                refused_count += 1;
                continue;
            }
            if self.owners.insert(*entry, service) != Some(service) {
                changes.enter(*entry, service);
            }
            self.range_count += usize::from(!is_known && matches!(entry, Entry::Range(_)));
        }
        refused_count
    }

    /// Starts draining entries of a virtual server. Its existing flows continue.
    pub(crate) fn leave(
        &mut self,
        entries: &[Entry],
        service: u32,
        round: u64,
        changes: &mut Changes,
    ) {
        for entry in entries {
            if let Some(owner) = self.owners.get_mut(entry).filter(|owner| **owner == service) {
                *owner |= LISTENER_DRAINING;
                self.leaving.insert(*entry, round);
                changes.enter(*entry, *owner);
            }
        }
    }

    /// Removes entries of a virtual server, whether or not they are draining.
    pub(crate) fn remove(&mut self, entries: &[Entry], service: u32, changes: &mut Changes) {
        for entry in entries {
            if self.owners.get(entry).is_some_and(|owner| owner & !LISTENER_DRAINING == service) {
                self.forget(entry, changes);
            }
        }
    }

    /// Removes the entries that started draining before an ageing round, and matched no flow in that round.
    pub(crate) fn release(&mut self, round: u64, used: &HashSet<Entry>, changes: &mut Changes) {
        let ended =
            self.leaving.iter().filter(|(entry, left)| **left < round && !used.contains(*entry));
        for entry in ended.map(|(entry, _)| *entry).collect::<Vec<_>>() {
            self.forget(&entry, changes);
        }
    }

    /// The entry that the original direction of a flow matches, if that entry is draining.
    pub(crate) fn left_by(&self, protocol: u8, key: &FlowKey) -> Option<Entry> {
        if self.leaving.is_empty() {
            return None;
        }
        let (address, port) = (key.destination, key.destination_port);
        let listener = ListenerKey { address, port, protocol, zero: 0 };
        let exact = Entry::Port(listener);
        if self.owners.contains_key(&exact) {
            return Some(exact).filter(|entry| self.leaving.contains_key(entry));
        }
        let ranges = (0..=16).rev().map(|bits| range(address, protocol, u16::from_be(port), bits));
        let found = ranges.map(Entry::Range).find(|entry| self.owners.contains_key(entry));
        found.filter(|entry| self.leaving.contains_key(entry))
    }

    /// Whether any entry is draining.
    pub(crate) fn is_any_leaving(&self) -> bool {
        !self.leaving.is_empty()
    }

    /// The virtual IP addresses of all entries.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = Address> + '_ {
        self.owners.keys().map(|entry| match entry {
            Entry::Port(key) => key.address,
            Entry::Range(prefix) => prefix.data.address,
        })
    }

    /// Starts draining the previous process's entries that this process has not added again.
    pub(crate) fn leave_unclaimed(&mut self, changes: &mut Changes) {
        for entry in self.leaving.keys() {
            if let Some(owner) =
                self.owners.get_mut(entry).filter(|it| **it & LISTENER_DRAINING == 0)
            {
                *owner |= LISTENER_DRAINING;
                changes.enter(*entry, *owner);
            }
        }
    }

    /// The virtual servers that any entry maps to.
    pub(crate) fn services(&self) -> HashSet<u32> {
        self.owners.values().map(|owner| owner & !LISTENER_DRAINING).collect()
    }

    fn forget(&mut self, entry: &Entry, changes: &mut Changes) {
        self.owners.remove(entry);
        self.leaving.remove(entry);
        match entry {
            Entry::Port(key) => changes.gone_listeners.push(*key),
            Entry::Range(prefix) => {
                self.range_count -= 1;
                changes.gone_ranges.push(*prefix);
            }
        }
    }

    fn has_room(&self, entry: &Entry) -> bool {
        match entry {
            Entry::Port(_) => self.owners.len() - self.range_count < LISTENER_MAX_COUNT as usize,
            Entry::Range(_) => self.range_count < RANGE_MAX_COUNT as usize,
        }
    }
}

impl Changes {
    fn enter(&mut self, entry: Entry, owner: u32) {
        match entry {
            Entry::Port(key) => self.listeners.push((key, owner)),
            Entry::Range(prefix) => self.ranges.push((prefix, owner)),
        }
    }
}

/// The IP protocol number of a transport.
pub(crate) fn protocol(transport: Transport) -> u8 {
    match transport {
        Transport::Tcp => 6,
        Transport::Udp => 17,
    }
}

/// The entries of a virtual server, for those of its addresses that `wants` accepts.
pub(crate) fn entries(spec: &VirtualServerSpec, wants: impl Fn(IpAddr) -> bool) -> Vec<Entry> {
    let protocol = protocol(spec.protocol.transport());
    let mut entries = Vec::new();
    for address in spec.addresses.iter().filter(|address| wants(**address)) {
        let address = Address::from(*address);
        let ports = spec.ports.iter().map(|port| {
            Entry::Port(ListenerKey { address, port: port.to_be(), protocol, zero: 0 })
        });
        entries.extend(ports);
        let prefixes = spec.port_ranges.iter().flat_map(|range| range.prefixes());
        entries.extend(
            prefixes.map(|(port, bits)| Entry::Range(range(address, protocol, port, bits))),
        );
    }
    entries
}

/// All ports of a virtual server at one address, including those of HTTP/3.
pub(crate) fn prefixes(
    spec: &VirtualServerSpec,
    address: IpAddr,
) -> impl Iterator<Item = Prefix<RangeData>> {
    let ranges = spec.port_ranges.iter().flat_map(|range| range.prefixes());
    let ports = spec.ports.iter().map(|port| (*port, 16)).chain(ranges);
    ports.flat_map(move |(port, bits)| {
        spec.transports().map(move |it| range(address.into(), protocol(it), port, bits))
    })
}

/// The ports that share their `bits` leading bits with `port`.
fn range(address: Address, protocol: u8, port: u16, bits: u8) -> Prefix<RangeData> {
    let mask = u16::MAX.checked_shl(16 - u32::from(bits)).unwrap_or(0);
    let data = RangeData { address, protocol, port: (port & mask).to_be_bytes(), zero: 0 };
    Prefix { bits: BEFORE_PORT_BITS + u32::from(bits), data }
}

#[cfg(test)]
mod tests;
