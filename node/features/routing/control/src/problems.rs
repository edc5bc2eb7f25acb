//! Problems with BGP, global load balancing and GeoIP databases, from the reports of all nodes.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ballast_model::bgp::{BfdState, BgpState, RouteReason};
use ballast_model::diagnostic::{RoutingProblem, Severity, short};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{Config, Diagnostic, GlobalMethod, NodeRole};

/// The critical problems, and the others.
pub(crate) fn problems(
    config: &Config,
    reports: &[NodeReport],
) -> (Vec<Diagnostic>, Vec<Diagnostic>) {
    let nodes = reports
        .iter()
        .filter_map(|it| it.status.as_ref())
        .filter(|it| it.role == NodeRole::Traffic);
    let nodes: Vec<_> = nodes.collect();
    let all = [
        routes(config, &nodes),
        sessions(&nodes),
        global(&nodes),
        differences(&nodes),
        geoip(config, &nodes),
    ];
    all.into_iter()
        .flatten()
        .map(Diagnostic::from)
        .partition(|it| it.severity == Severity::Critical)
}

fn routes(config: &Config, nodes: &[&NodeStatus]) -> Vec<RoutingProblem> {
    let mut problems = Vec::new();
    for group in config.traffic_groups.iter().filter(|it| it.spec.enabled && it.spec.bgp.is_some())
    {
        for ip in group.spec.addresses.iter().map(|it| it.address) {
            let reasons = by_key(nodes, |node| route_reason(node, ip));
            let (group, address) = (group.name.clone(), ip.to_string());
            if nodes.iter().any(|node| node.bgp.as_ref().is_some_and(|it| it.announces(ip))) {
                problems.extend(reasons.into_iter().filter_map(|(reason, nodes)| {
                    let reason = reason.filter(|it| it.is_failure())?;
                    Some(RoutingProblem::RouteWithdrawn {
                        group: group.clone(),
                        address: address.clone(),
                        nodes,
                        reason,
                    })
                }));
            } else if !reasons.contains_key(&Some(RouteReason::Unused)) {
                // A node that would announce the route, and so lacks a session, comes first.
                let reason = reasons.into_keys().next().unwrap_or(Some(RouteReason::Offline));
                problems.push(RoutingProblem::AddressUnannounced { group, address, reason });
            }
        }
    }
    problems
}

/// None if the node has no such route, and `Some(None)` if it wants to announce it.
fn route_reason(node: &NodeStatus, address: IpAddr) -> Option<Option<RouteReason>> {
    let route = node.bgp.as_ref()?.routes.iter().find(|it| it.address == address)?;
    Some(route.reason.filter(|it| *it != RouteReason::Maintenance))
}

fn sessions(nodes: &[&NodeStatus]) -> Vec<RoutingProblem> {
    let found = by_key(nodes, |node| {
        let sessions = node.bgp.iter().flat_map(|it| &it.sessions);
        sessions.filter_map(|it| match it.state {
            BgpState::Established => {
                it.bfd.filter(|it| *it != BfdState::Up).map(|_| (&it.peer, None))
            }
            _ => Some((
                &it.peer,
                Some(short(it.last_error.as_deref().unwrap_or("the first attempt is in progress"))),
            )),
        })
    });
    let problems = found.into_iter().map(|((peer, error), nodes)| match error {
        Some(error) => RoutingProblem::SessionDown { peer: peer.clone(), nodes, error },
        None => RoutingProblem::BfdDown { peer: peer.clone(), nodes },
    });
    problems.collect()
}

fn global(nodes: &[&NodeStatus]) -> Vec<RoutingProblem> {
    let zones = by_key(nodes, |node| {
        node.gslb
            .iter()
            .flat_map(|it| &it.zones)
            .filter_map(|it| Some((&it.zone, it.error.as_ref()?)))
    });
    let sites = by_key(nodes, |node| {
        node.gslb
            .iter()
            .flat_map(|it| &it.sites)
            .filter_map(|it| Some((&it.site, it.error.as_ref()?)))
    });
    let names = by_key(nodes, |node| {
        let names = node.gslb.iter().flat_map(|it| &it.names);
        names.filter(|it| !it.targets.iter().any(|it| it.state.is_healthy())).map(|it| &it.name)
    });
    let targets = by_key(nodes, |node| {
        node.gslb.iter().flat_map(|it| &it.names).flat_map(|name| {
            name.targets
                .iter()
                .filter(|it| !it.state.is_healthy())
                .map(|it| (&name.name, &it.site, it.state))
        })
    });
    let mut problems = Vec::new();
    problems.extend(zones.into_iter().map(|((zone, error), nodes)| {
        RoutingProblem::ZoneNotListening { zone: zone.clone(), nodes, error: short(error) }
    }));
    problems.extend(
        names
            .into_iter()
            .map(|(name, nodes)| RoutingProblem::NameDown { name: name.clone(), nodes }),
    );
    problems.extend(sites.into_iter().map(|((site, error), nodes)| {
        RoutingProblem::SiteLinkFailed { site: site.clone(), nodes, error: short(error) }
    }));
    problems.extend(targets.into_iter().map(|((name, site, state), nodes)| {
        RoutingProblem::TargetDown { name: name.clone(), site: site.clone(), nodes, state }
    }));
    problems
}

fn differences(nodes: &[&NodeStatus]) -> Vec<RoutingProblem> {
    let sites = nodes.iter().flat_map(|node| &node.gslb).flat_map(|it| &it.sites);
    let found = sites.flat_map(|site| {
        let overdue = site.differences.iter().filter(|it| it.overdue);
        overdue.map(|it| ((it.kind, &it.name, &site.site), it.state))
    });
    let found: BTreeMap<_, _> = found.collect();
    let problems = found.into_iter().map(|((kind, name, site), state)| {
        RoutingProblem::ConfigurationDiffers { kind, name: name.clone(), site: site.clone(), state }
    });
    problems.collect()
}

fn geoip(config: &Config, nodes: &[&NodeStatus]) -> Vec<RoutingProblem> {
    let regions = by_key(nodes, |node| {
        config
            .regions
            .iter()
            .filter(|it| !it.spec.is_resolved_by(&node.geoip_databases))
            .map(|it| &it.name)
    });
    let names = by_key(nodes, |node| {
        let has_locations = node.geoip_databases.iter().any(|it| it.has_locations);
        config
            .global_names
            .iter()
            .filter(move |it| !has_locations && it.spec.method == GlobalMethod::Distance)
            .map(|it| &it.name)
    });
    let regions = regions
        .into_iter()
        .map(|(region, nodes)| RoutingProblem::RegionUnresolved { region: region.clone(), nodes });
    regions
        .chain(
            names.into_iter().map(|(name, nodes)| RoutingProblem::LocationsMissing {
                name: name.clone(),
                nodes,
            }),
        )
        .collect()
}

/// Each key that `keys` returns for any node, with the names of those nodes.
fn by_key<'a, K: Ord, I: IntoIterator<Item = K>>(
    nodes: &[&'a NodeStatus],
    keys: impl Fn(&'a NodeStatus) -> I,
) -> BTreeMap<K, Vec<String>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for node in nodes {
        keys(node)
            .into_iter()
            .for_each(|key| found.entry(key).or_default().push(node.name.clone()));
    }
    found
}
