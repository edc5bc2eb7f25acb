//! Notices when the MAC address that NAT flows send their responses to has become stale.
//!
//! A flow responds to the MAC address that its client's last packet came from. A client that only receives sends nothing
//! that would correct it after its router has failed over. Such a flow falls back to the routing table.
//!
//! Invariant: an address stays stale until a whole round of ageing has looked for it.

use std::collections::HashMap;

use ballast_l4_packet::layout::Hop;
use ballast_netlink::Neighbour;
use rustc_hash::FxHashSet;

use crate::routes::NextHop;

/// Stale addresses that wait for a round.
const STALE_MAX_COUNT: usize = 4_096;

/// The neighbours' MAC addresses, and which have become stale.
#[derive(Debug, Default)]
pub(crate) struct ReturnHops {
    /// As of the last check, each with whether the neighbour was a default router.
    known: HashMap<NextHop, ([u8; 6], bool)>,
    stale: StaleMacs,
}

/// MAC addresses that responses must not be sent to.
#[derive(Clone, Debug, Default)]
pub(crate) struct StaleMacs(FxHashSet<[u8; 6]>);

impl ReturnHops {
    /// Compares the neighbour table with the previous one; whether an address has become stale. That happens when a neighbour
    /// has another one, stops responding, or stops being a default router.
    pub(super) fn follow(&mut self, neighbours: &[Neighbour], routers: &[NextHop]) -> bool {
        let (before, count) = (std::mem::take(&mut self.known), self.stale.0.len());
        for neighbour in neighbours {
            let hop = (neighbour.interface, neighbour.address);
            let is_router = routers.contains(&hop);
            if let Some(&(mac, was_router)) = before.get(&hop)
                && (neighbour.mac != Some(mac) || was_router && !is_router)
                && self.stale.0.len() < STALE_MAX_COUNT
            {
                self.stale.0.insert(mac);
            }
            self.known.extend(neighbour.mac.map(|mac| (hop, (mac, is_router))));
        }
        self.stale.0.len() > count
    }

    /// What a round has to look for.
    pub(crate) fn stale(&self) -> StaleMacs {
        self.stale.clone()
    }

    /// Forgets what a round has looked for.
    pub(crate) fn settle(&mut self, done: &StaleMacs) {
        self.stale.0.retain(|mac| !done.0.contains(mac));
    }
}

impl StaleMacs {
    /// Whether a hop leads to one of them.
    pub(crate) fn has(&self, hop: &Hop) -> bool {
        let ([a, b, c, d], [e, f, ..]) = (hop.link[0].to_ne_bytes(), hop.link[1].to_ne_bytes());
        !self.0.is_empty() && hop.interface != 0 && self.0.contains(&[a, b, c, d, e, f])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mac_address_is_stale_once_its_router_changes_fails_or_is_replaced() {
        let address = [192, 0, 2, 1].into();
        let router = |mac: Option<[u8; 6]>| {
            let is_known = mac.is_some();
            vec![Neighbour {
                interface: 2,
                address,
                is_known,
                mac,
                is_permanent: false,
                is_managed: true,
            }]
        };
        let (old, default) = ([2, 0, 0, 0, 0, 1], vec![(2, address)]);
        let hop = Hop { interface: 2, link: Hop::link(old, [4; 6]), tags: [0; 2] };
        for (neighbours, routers, is_stale) in [
            (router(Some(old)), default.clone(), false),
            (Vec::new(), default.clone(), false),
            (router(Some([2; 6])), default.clone(), true),
            (router(None), default.clone(), true),
            (router(Some(old)), Vec::new(), true),
        ] {
            let mut hops = ReturnHops::default();
            assert!(!hops.follow(&router(Some(old)), &default));
            assert_eq!(hops.follow(&neighbours, &routers), is_stale, "{neighbours:?}");
            let stale = hops.stale();
            assert_eq!(stale.has(&hop), is_stale);
            hops.settle(&stale);
            assert!(!hops.stale().has(&hop));
        }
    }
}
