//! A cache of the routes to members.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use ballast_netlink::{Link, Route as NetlinkRoute};

/// The default MTU, which is that of Ethernet.
const DEFAULT_MTU: u16 = 1_500;

/// An interface index and the address of a next hop on that interface.
pub(crate) type NextHop = (u32, IpAddr);

/// The route to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    /// Index of the egress interface.
    pub(crate) interface: u32,
    /// The next hop: the gateway, or the destination itself.
    pub(crate) next: IpAddr,
    /// Whether the destination is on-link.
    pub(crate) is_on_link: bool,
    /// Whether the egress device uses Ethernet, which the XDP program requires.
    pub(crate) is_ethernet: bool,
    /// The preferred source address.
    pub(crate) source: Option<IpAddr>,
    /// The lower of the device's and the route's MTU, in bytes.
    pub(crate) mtu: u16,
}

/// The cached routes to members.
#[derive(Debug, Default)]
pub(crate) struct RouteCache {
    routes: HashMap<IpAddr, Option<Route>>,
    /// The addresses that are the node's own.
    local: HashSet<IpAddr>,
}

/// Whether an address is reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reachability {
    /// It is reachable over this route.
    Via(Route),
    /// There is no route, or the address is local.
    Unreachable,
    /// The route has not been looked up yet.
    Unknown,
}

impl RouteCache {
    pub(crate) fn to(&self, address: IpAddr) -> Reachability {
        match self.routes.get(&address) {
            Some(Some(cached)) => Reachability::Via(*cached),
            Some(None) => Reachability::Unreachable,
            None => Reachability::Unknown,
        }
    }

    /// Whether a member's address is the node's own.
    pub(crate) fn is_local(&self, address: IpAddr) -> bool {
        self.local.contains(&address)
    }

    /// Stores the result of a route lookup, and returns whether it changed.
    pub(crate) fn note(
        &mut self,
        address: IpAddr,
        route: Option<NetlinkRoute>,
        links: &[Link],
    ) -> bool {
        let has_moved = match route.is_some_and(|route| route.is_local) {
            true => self.local.insert(address),
            false => self.local.remove(&address),
        };
        let cached = route.filter(|route| !route.is_local).map(|route| {
            let link = links.iter().find(|link| link.index == route.interface);
            let mtu = link.map(|link| link.mtu).into_iter().chain(route.mtu).min();
            Route {
                interface: route.interface,
                next: route.gateway.unwrap_or(address),
                is_on_link: route.gateway.is_none(),
                is_ethernet: link.is_none_or(|link| !link.lacks_ethernet),
                source: route.source,
                mtu: mtu.map_or(DEFAULT_MTU, |mtu| u16::try_from(mtu).unwrap_or(u16::MAX)),
            }
        });
        self.routes.insert(address, cached) != Some(cached) || has_moved
    }

    /// Removes the addresses that are no longer needed.
    pub(crate) fn keep(&mut self, is_needed: impl Fn(IpAddr) -> bool) {
        self.routes.retain(|address, _| is_needed(*address));
        self.local.retain(|address| is_needed(*address));
    }

    /// All cached routes.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Route> {
        self.routes.values().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_route_has_the_lowest_mtu_and_follows_changes() {
        let links = [Link { index: 3, mtu: 9_000, ..Link::default() }];
        let address = IpAddr::from([192, 0, 2, 1]);
        let route = NetlinkRoute { interface: 3, mtu: Some(1_400), ..NetlinkRoute::default() };
        let mut routes = RouteCache::default();
        assert_eq!(routes.to(address), Reachability::Unknown);
        assert!(routes.note(address, Some(route), &links));
        assert!(!routes.note(address, Some(route), &links), "that is known");
        let Reachability::Via(cached) = routes.to(address) else { panic!("no way") };
        assert!(cached.mtu == 1_400 && cached.is_on_link && cached.next == address);
        let gateway = Some(IpAddr::from([192, 0, 2, 254]));
        assert!(routes.note(address, Some(NetlinkRoute { gateway, ..route }), &links));
        assert!(matches!(routes.to(address), Reachability::Via(cached) if !cached.is_on_link));
        assert!(routes.note(address, Some(NetlinkRoute { is_local: true, ..route }), &links));
        assert_eq!(routes.to(address), Reachability::Unreachable);
    }
}
