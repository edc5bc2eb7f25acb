//! Watches the node's default routes, without which it cannot reply to clients on other networks.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use ballast_model::diagnostic::Hindrance;
use ballast_model::ha::TrackedKind;
use ballast_model::{Cidr, Config};
use ballast_netlink::{Device, Netlink, Route};
use tokio::time::sleep;

use super::needs::Need;
use super::{GRACE, Serving};
use crate::Inner;
use crate::tracking::{Seen, Sighting, Target};

mod memory;

use memory::Memory;

const INTERVAL: Duration = Duration::from_millis(500);
/// Addresses that only a default route leads to (RFC 7600, RFC 9637). They are looked up, and nothing is sent to them.
pub(crate) const FAR_AWAY: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 0, 8)),
    IpAddr::V6(Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 1)),
];

/// The default route of one address family.
#[derive(Clone, Debug, Default)]
pub(crate) struct DefaultRoute {
    /// None until it has been looked up.
    exists: Option<bool>,
    /// Its gateway, if that is on an Ethernet interface.
    pub(crate) gateway: Option<Target>,
    /// Whether it has worked since the process started.
    has_worked: bool,
    /// Whether it had worked before that.
    is_expected: bool,
    /// Whether it is in a table that a rule selects for replies from a floating address.
    is_by_source: bool,
    /// The interface and gateway of the last route that was found.
    way_out: Option<(u32, Option<IpAddr>)>,
    /// Since when that rule has been missing, so that replies leave another way.
    rule_lost_at: Option<Instant>,
    /// The gateway, if the route to its subnet is missing. The default route outlives that one, but replies to the subnet go
    /// the wrong way.
    gateway_without_subnet: Option<IpAddr>,
}

/// Looks the routes up for the address families that traffic groups use, until the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let mut memories = [Memory::load(&inner, "ipv4").await, Memory::load(&inner, "ipv6").await];
    while inner.next_round(sleep(INTERVAL)).await {
        let floating = [false, true].map(|is_ipv6| {
            let snapshot = inner.snapshot.load();
            let groups = snapshot.state.config.traffic_groups.iter().filter(|it| it.spec.enabled);
            let addresses = groups.flat_map(|it| &it.spec.addresses).map(|it| it.address);
            addresses.filter(|it| it.is_ipv6() == is_ipv6).collect::<Vec<_>>()
        });
        let is_used = floating.each_ref().map(|it| !it.is_empty());
        if is_used == [false; 2] {
            inner.seen.lock().unwrap_or_else(PoisonError::into_inner).routes = Default::default();
            continue;
        }
        // The kernel can block a lookup for seconds.
        let lookup = tokio::task::spawn_blocking(move || {
            let mut netlink = Netlink::open()?;
            // A kernel may have no support for rules.
            let by_source = floating.map(|it| netlink.default_route_from(&it).ok().flatten());
            let found = netlink.routes_to(&FAR_AWAY)?.into_iter().zip(by_source);
            let found = found.map(|(main, by_source)| {
                let gateway = main.as_ref().ok().and_then(|it| it.gateway);
                (main, by_source, gateway.filter(|it| !is_on_link(&mut netlink, *it)))
            });
            std::io::Result::Ok(found.collect::<Vec<_>>())
        });
        let Some(Ok(Ok(found))) = inner.stop.run_until_cancelled(lookup).await else { continue };
        let mut are_expected = [false; 2];
        for family in [0, 1].into_iter().filter(|it| is_used[*it]) {
            let has_worked =
                inner.seen.lock().unwrap_or_else(PoisonError::into_inner).routes[family].has_worked;
            are_expected[family] = memories[family].update(&inner, has_worked).await;
        }
        let devices = Arc::clone(&inner.published.load().devices);
        let mut seen = inner.seen.lock().unwrap_or_else(PoisonError::into_inner);
        for (family, (main, by_source, indirect_gateway)) in found.into_iter().enumerate() {
            if !is_used[family] {
                seen.routes[family] = DefaultRoute::default();
                continue;
            }
            let (before, main) = (&seen.routes[family], main.ok());
            let way_out_of =
                |route: &Option<Route>| route.as_ref().map(|it| (it.interface, it.gateway));
            let has_lost_rule =
                by_source.is_none() && before.is_by_source && way_out_of(&main) != before.way_out;
            let rule_lost_at =
                has_lost_rule.then(|| before.rule_lost_at.unwrap_or_else(Instant::now));
            // A table that has never had a default route leaves that to the main table.
            let by_source = by_source.filter(|it| it.is_some() || before.is_by_source);
            let by_source = by_source.or(has_lost_rule.then_some(None));
            let (is_by_source, route) = (by_source.is_some(), by_source.unwrap_or(main));
            let way_out = way_out_of(&route).or(before.way_out);
            let gateway = route.as_ref().and_then(|route| {
                let device =
                    devices.iter().find(|it| it.index == route.interface && it.mac != [0; 6])?;
                Some(Target { device: device.name.clone(), gateway: route.gateway? })
            });
            let works = match (&route, &gateway) {
                (Some(_), Some(target)) => {
                    matches!(seen.gateway(target, Instant::now()), Sighting::Well { .. })
                }
                (Some(route), None) => route.gateway.is_none() || !devices.is_empty(),
                (None, _) => false,
            };
            let has_worked = seen.routes[family].has_worked || works;
            let gateway_without_subnet =
                indirect_gateway.filter(|it| !is_by_source && is_in_own_subnet(*it, &devices));
            seen.routes[family] = DefaultRoute {
                exists: Some(route.is_some()),
                gateway,
                has_worked,
                is_expected: are_expected[family],
                is_by_source,
                way_out,
                rule_lost_at,
                gateway_without_subnet,
            };
        }
    }
}

/// Whether the route to `gateway` is direct. A link-local address has no route of its own.
fn is_on_link(netlink: &mut Netlink, gateway: IpAddr) -> bool {
    let is_link_local = matches!(gateway, IpAddr::V6(it) if it.is_unicast_link_local());
    is_link_local || {
        let route = netlink.routes_to(&[gateway]).ok().and_then(|mut it| it.pop()?.ok());
        route.is_none_or(|it| it.gateway.is_none())
    }
}

/// Whether the node has an address in the subnet of `address`, and so should have a direct route to it.
pub(super) fn is_in_own_subnet(address: IpAddr, devices: &[Device]) -> bool {
    let mut own = devices.iter().flat_map(|it| &it.addresses);
    own.any(|it| Cidr::around(it.address, it.prefix_length).contains(address))
}

fn fault(seen: &Seen, is_ipv6: bool) -> Option<Hindrance> {
    default_route_fault(seen, is_ipv6).or_else(|| seen.misrouted[usize::from(is_ipv6)].clone())
}

fn default_route_fault(seen: &Seen, is_ipv6: bool) -> Option<Hindrance> {
    let route = &seen.routes[usize::from(is_ipv6)];
    if !route.exists? {
        return Some(Hindrance::NoDefaultRoute { is_ipv6 });
    }
    if let Some(gateway) = route.gateway_without_subnet {
        return Some(Hindrance::NoSubnetRoute { gateway: gateway.to_string() });
    }
    let target = route.gateway.as_ref()?;
    let Sighting::Lost { loss, .. } = seen.gateway(target, Instant::now()) else { return None };
    Some(Hindrance::TrackedLost {
        kind: TrackedKind::Gateway,
        name: target.gateway.to_string(),
        loss,
    })
}

impl Serving {
    /// Accepts that a routing rule was removed on purpose: another node does without one, or no node is better and clients
    /// still connect here.
    pub(super) fn review_lost_rules(&mut self, inner: &Inner, config: &Config, now: Instant) {
        let seen = || inner.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let lost_at = seen().routes.each_ref().map(|it| it.rule_lost_at);
        if lost_at == [None; 2] {
            self.accepted_total = None;
            return;
        }
        let total = inner.view.accepted_totals().values().sum();
        // The kernel modes count no connections here, and do not use the rule.
        let has_clients = self.accepted_total.replace(total).is_some_and(|before| total > before)
            || config.virtual_servers.iter().all(|it| it.spec.mode.forwards_packets());
        for (is_ipv6, lost_at) in [false, true].into_iter().zip(lost_at) {
            let Some(lost_at) = lost_at else { continue };
            let others = || self.peers.values().map(|it| &it.report);
            let is_best = || !others().any(|it| it.served.contains(&Need::Route { is_ipv6 }));
            if others().any(|it| it.uses_main_table[usize::from(is_ipv6)])
                || has_clients && now.duration_since(lost_at) >= GRACE && is_best()
            {
                seen().routes[usize::from(is_ipv6)].is_by_source = false;
            }
        }
    }
}

impl Inner {
    /// Whether replies take a default route of the main table that is known to work.
    pub(super) fn uses_main_table(&self, is_ipv6: bool) -> bool {
        self.has_route(is_ipv6) && {
            let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
            !seen.routes[usize::from(is_ipv6)].is_by_source
        }
    }

    /// What is wrong with a default route, whether or not the node ever had it.
    pub(super) fn route_fault(&self, is_ipv6: bool) -> Option<Hindrance> {
        fault(&self.seen.lock().unwrap_or_else(PoisonError::into_inner), is_ipv6)
    }

    /// What is wrong with a default route that has worked before.
    pub(super) fn lost_route(&self, is_ipv6: bool) -> Option<Hindrance> {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let route = &seen.routes[usize::from(is_ipv6)];
        fault(&seen, is_ipv6).filter(|_| route.has_worked || route.is_expected)
    }

    /// The gateway of a default route, with its interface as the scope of an IPv6 address.
    pub(super) fn default_gateway(&self, is_ipv6: bool) -> Option<SocketAddr> {
        let mut address = SocketAddr::new(self.gateway_target(is_ipv6)?.gateway, 0);
        if let SocketAddr::V6(address) = &mut address {
            address.set_scope_id(self.gateway_device(is_ipv6)?.index);
        }
        Some(address)
    }

    /// The interface that leads to the gateway of a default route.
    pub(super) fn gateway_device(&self, is_ipv6: bool) -> Option<Device> {
        let name = self.gateway_target(is_ipv6)?.device;
        self.published.load().devices.iter().find(|it| it.name == name).cloned()
    }

    fn gateway_target(&self, is_ipv6: bool) -> Option<Target> {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.routes[usize::from(is_ipv6)].gateway.clone()
    }

    /// The gateway of the default route, if a rule selects that route for replies from the floating addresses.
    pub(super) fn gateway_by_source(&self, is_ipv6: bool) -> Option<IpAddr> {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let route = &seen.routes[usize::from(is_ipv6)];
        route.way_out.filter(|_| route.is_by_source)?.1
    }

    /// Whether a default route is known to work.
    pub(super) fn has_route(&self, is_ipv6: bool) -> bool {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.routes[usize::from(is_ipv6)].has_worked && fault(&seen, is_ipv6).is_none()
    }
}
