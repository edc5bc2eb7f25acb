//! Tracks the devices, routes and neighbours that members and virtual servers need.
//!
//! Invariant: the kernel is queried again only after a change notification or a failed query.

use std::collections::{HashMap, HashSet};
use std::io;
use std::net::IpAddr;

use ballast_netlink::{Device, Link, Monitor, Netlink, RouteMonitor};

use crate::routes::{NextHop, Reachability, RouteCache};

pub(crate) mod return_hops;

use return_hops::ReturnHops;

/// Documentation addresses (RFC 5737, RFC 3849), which are looked up to find the default routes. Nothing is sent to
/// them.
const DEFAULT_ROUTE_PROBES: [IpAddr; 2] = [
    IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(std::net::Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// The cached state of the machine's network.
#[derive(Debug)]
pub(crate) struct Network {
    netlink: Netlink,
    devices_monitor: Monitor,
    route_monitor: RouteMonitor,
    pub(crate) links: Vec<Link>,
    pub(crate) devices: Vec<Device>,
    pub(crate) routes: RouteCache,
    pub(crate) return_hops: ReturnHops,
    /// The default gateways. After a failover, replies go there until a client's packet provides the return hop.
    routers: Vec<NextHop>,
    /// Next hops that the kernel is asked to keep resolved.
    kept: HashSet<NextHop>,
    /// Whether the kernel may have flushed some of those entries, as it does on carrier loss.
    may_have_flushed: bool,
    is_stale: bool,
}

impl Network {
    /// Opens the netlink sockets, and subscribes to changes.
    pub(crate) fn open() -> io::Result<Self> {
        // Subscribe first, so that no change is missed between a dump and the subscription.
        let (devices_monitor, route_monitor) = (Monitor::open()?, RouteMonitor::open()?);
        Ok(Self {
            netlink: Netlink::open()?,
            devices_monitor,
            route_monitor,
            links: Vec::new(),
            devices: Vec::new(),
            routes: RouteCache::default(),
            return_hops: ReturnHops::default(),
            routers: Vec::new(),
            kept: HashSet::new(),
            may_have_flushed: false,
            is_stale: true,
        })
    }

    /// Whether the network has changed, or has never been read.
    pub(crate) fn is_stale(&mut self) -> io::Result<bool> {
        self.is_stale |= self.devices_monitor.drain()?;
        self.is_stale |= self.route_monitor.drain()?;
        Ok(self.is_stale)
    }

    /// Rereads the devices and the routes to all members, and returns whether any route changed.
    pub(crate) fn renew(&mut self, members: &HashSet<IpAddr>) -> io::Result<bool> {
        self.is_stale = false;
        let listed = self.list(members);
        // Retry on the next call.
        self.is_stale |= listed.is_err();
        listed
    }

    fn list(&mut self, members: &HashSet<IpAddr>) -> io::Result<bool> {
        self.devices = self.netlink.devices()?;
        self.devices_monitor.note(&self.devices);
        self.links = self.netlink.links()?;
        self.devices_monitor.note_mtus(&self.links);
        let routes = self.netlink.routes_to(&DEFAULT_ROUTE_PROBES)?.into_iter().flatten();
        self.routers = routes.filter_map(|route| Some((route.interface, route.gateway?))).collect();
        self.may_have_flushed = true;
        self.routes.keep(|address| members.contains(&address));
        let all: Vec<IpAddr> = members.iter().copied().collect();
        self.ask(&all)
    }

    /// Looks up the routes to new members, and returns whether there were any.
    pub(crate) fn add_members(&mut self, members: &HashSet<IpAddr>) -> io::Result<bool> {
        let unknown =
            members.iter().filter(|address| self.routes.to(**address) == Reachability::Unknown);
        let unknown: Vec<IpAddr> = unknown.copied().collect();
        self.ask(&unknown)
    }

    fn ask(&mut self, addresses: &[IpAddr]) -> io::Result<bool> {
        let mut is_news = false;
        for (address, route) in addresses.iter().zip(self.netlink.routes_to(addresses)?) {
            is_news |= self.routes.note(*address, route.ok(), &self.links);
        }
        Ok(is_news)
    }

    /// The egress interfaces of the routes to members.
    pub(crate) fn used(&self) -> Vec<u32> {
        let used: HashSet<u32> = self.routes.all().map(|route| route.interface).collect();
        used.into_iter().collect()
    }

    /// The interfaces of the default routes.
    pub(crate) fn default_interfaces(&mut self) -> Vec<u32> {
        self.toward(&DEFAULT_ROUTE_PROBES)
    }

    /// The interfaces on the routes to `addresses`.
    pub(crate) fn toward(&mut self, addresses: &[IpAddr]) -> Vec<u32> {
        let routes = self.netlink.routes_to(addresses).unwrap_or_default().into_iter().flatten();
        routes.filter(|route| !route.is_local).map(|route| route.interface).collect()
    }

    /// Asks the kernel to keep all next hops resolved.
    pub(crate) fn keep_neighbours(&mut self) {
        let routes = self.routes.all().map(|route| (route.interface, route.next));
        let wanted: HashSet<_> = routes.chain(self.routers.iter().copied()).collect();
        let may_have_flushed = std::mem::take(&mut self.may_have_flushed);
        if wanted == self.kept && !may_have_flushed {
            return;
        }
        let found = self.netlink.neighbours().unwrap_or_default().into_iter();
        let found: HashMap<_, _> = found.map(|it| ((it.interface, it.address), it)).collect();
        let before = std::mem::replace(&mut self.kept, wanted);
        // After a flush, other traffic may have resolved a hop again, with an entry that will expire.
        let is_kept = |hop| {
            before.contains(hop) && found.get(hop).is_some_and(|it| it.is_known && it.is_managed)
        };
        let lacking = self.kept.iter().filter(|hop| !is_kept(hop));
        // Skip permanent entries, which the request would turn into dynamic ones.
        let is_ours = |hop: &&NextHop| !found.get(*hop).is_some_and(|it| it.is_permanent);
        let hops: Vec<_> =
            lacking.chain(before.difference(&self.kept)).filter(is_ours).copied().collect();
        hops.into_iter().for_each(|hop| self.seek(hop));
    }

    /// Reads the neighbour table, and returns whether the MAC address of a return hop has become stale.
    pub(crate) fn check_return_hops(&mut self) -> bool {
        let neighbours = self.netlink.neighbours();
        neighbours.is_ok_and(|neighbours| self.return_hops.follow(&neighbours, &self.routers))
    }

    /// Starts neighbour resolution for a next hop. The kernel keeps the entry resolved if the hop is in `kept`.
    pub(crate) fn seek(&mut self, hop: NextHop) {
        let (interface, address) = hop;
        if let Err(error) =
            self.netlink.seek_neighbour(interface, address, self.kept.contains(&hop))
        {
            tracing::debug!(%address, %error, "cannot start neighbor resolution (ARP or NDP)");
        }
    }
}
