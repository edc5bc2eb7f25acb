//! Which flows this node forwards, and which are only copies.
//!
//! A flow's flags change only with a packet, so they can't tell who has an idle connection after a failover. The floating
//! address can.
//!
//! Invariant: a connection to a floating address belongs to the node that holds the address.

use std::collections::HashSet;
use std::net::IpAddr;

use ballast_l4_packet::layout::{Address, Flow, FlowKey, flow_flags};
use ballast_model::Config;
use ballast_netlink::Device;
use rustc_hash::FxHashMap;

/// A flow with a packet within this many seconds counts as forwarded here, whichever node holds its address.
const RECENT_S: u32 = 2;

/// Who holds each floating address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ownership(FxHashMap<Address, Holder>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    ThisNode,
    Another,
    /// All nodes announce it with BGP, so a connection belongs to the one that got its last packet.
    All,
}

impl Ownership {
    pub(crate) fn of(config: &Config, devices: &[Device]) -> Self {
        let held = devices.iter().flat_map(|device| &device.addresses);
        let held: HashSet<IpAddr> = held.map(|it| it.address).collect();
        let mut holders = FxHashMap::default();
        for group in config.traffic_groups.iter() {
            holders.extend(group.spec.addresses.iter().map(
                |it| match held.contains(&it.address) {
                    _ if group.spec.bgp.is_some() => (it.address.into(), Holder::All),
                    true => (it.address.into(), Holder::ThisNode),
                    false => (it.address.into(), Holder::Another),
                },
            ));
        }
        Self(holders)
    }

    /// Whether the node holds an address that it did not hold `before`.
    pub(crate) fn has_gained(&self, before: &Self) -> bool {
        self.0.iter().any(|(address, holder)| {
            *holder == Holder::ThisNode && before.0.get(address) != Some(holder)
        })
    }

    /// Whether an address is floating, and this node holds it.
    pub(crate) fn is_held_here(&self, address: IpAddr) -> bool {
        self.0.get(&address.into()) == Some(&Holder::ThisNode)
    }

    /// Whether an address is floating, and another node holds it.
    pub(crate) fn is_held_elsewhere(&self, address: IpAddr) -> bool {
        self.0.get(&address.into()) == Some(&Holder::Another)
    }

    /// Whether a flow, in the client's direction, is known to be another node's. A copy of a connection to a routed address
    /// is not: its next packet may come here.
    pub(crate) fn is_elsewhere(&self, key: &FlowKey, flow: &Flow, now_s: u32) -> bool {
        match self.0.get(&key.destination) {
            Some(Holder::Another) => {
                is_synced_copy(flow) || now_s.saturating_sub(flow.seen_s) > RECENT_S
            }
            Some(Holder::All) => is_synced_copy(flow),
            Some(Holder::ThisNode) | None => false,
        }
    }

    /// Whether a flow is listed as a copy.
    pub(crate) fn is_copy(&self, key: &FlowKey, flow: &Flow, now_s: u32) -> bool {
        self.is_elsewhere(key, flow, now_s)
            || is_synced_copy(flow) && !self.0.contains_key(&key.destination)
    }
}

fn is_synced_copy(flow: &Flow) -> bool {
    flow.flags & flow_flags::FROM_PEER != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_connection_belongs_to_the_holder_of_its_address() {
        let [held, other, routed, anycast] = [1, 2, 3, 4].map(Address::ipv4);
        let ownership = Ownership(
            [(held, Holder::ThisNode), (other, Holder::Another), (anycast, Holder::All)]
                .into_iter()
                .collect(),
        );
        for (destination, flags, seen_s, expected) in [
            (held, flow_flags::FROM_PEER, 0, (false, false)),
            (other, flow_flags::FROM_PEER, 100, (true, true)),
            (other, flow_flags::SYNCED, 0, (true, true)),
            (other, flow_flags::SYNCED, 100, (false, false)),
            (anycast, flow_flags::FROM_PEER, 100, (true, true)),
            (anycast, flow_flags::SYNCED, 0, (false, false)),
            (routed, flow_flags::FROM_PEER, 0, (false, true)),
            (routed, flow_flags::SYNCED, 0, (false, false)),
        ] {
            let key = FlowKey { destination, ..FlowKey::default() };
            let flow = Flow { flags, seen_s, ..Flow::default() };
            let found =
                (ownership.is_elsewhere(&key, &flow, 100), ownership.is_copy(&key, &flow, 100));
            assert_eq!(found, expected, "{destination:?} {flags} {seen_s}");
        }
        assert!(ownership.has_gained(&Ownership::default()) && !ownership.has_gained(&ownership));
    }
}
