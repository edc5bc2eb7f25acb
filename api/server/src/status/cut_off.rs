//! Names the virtual servers and sites whose clients fail in the network, where no outcome is counted.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ballast_model::diagnostic::{HaProblem, NodeHindrance, RoutingProblem, Severity};
use ballast_model::plan::needs;
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic, Kind};

/// The part of a group that a fault affects. An empty list means all.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Extent {
    group: String,
    pools: Vec<String>,
    servers: Vec<String>,
}

/// What fails in that part.
#[derive(Default)]
struct Fault {
    /// The affected addresses. Empty if all are.
    addresses: Vec<IpAddr>,
    causes: Vec<NodeHindrance>,
    /// False if the nodes only warn, because the clients that fail may be blocked on purpose.
    is_critical: bool,
}

/// The problems for the groups that `outages` say nobody serves, and for the faults that nodes report.
pub(super) fn problems(
    config: &Config,
    nodes: &[NodeReport],
    outages: &[Diagnostic],
) -> Vec<Diagnostic> {
    let mut faults = BTreeMap::<Extent, Fault>::new();
    let whole = |group| Extent { group, ..Extent::default() };
    let statuses = nodes.iter().filter_map(|it| it.status.as_ref()?.ha.as_ref());
    for problem in statuses.flat_map(|it| &it.diagnostics).chain(outages) {
        match problem.read() {
            Some(HaProblem::ClientsCutOff {
                group,
                pools,
                causes,
                virtual_servers: servers,
                ..
            }) => {
                let fault = faults.entry(Extent { group, pools, servers }).or_default();
                fault.causes.extend(causes);
                fault.is_critical |= problem.severity == Severity::Critical;
            }
            Some(HaProblem::GroupUnowned { group, .. }) => {
                faults.entry(whole(group)).or_default().is_critical = true;
            }
            _ => {}
        }
        if let Some(RoutingProblem::AddressUnannounced { group, address, .. }) = problem.read() {
            let fault = faults.entry(whole(group)).or_default();
            fault.addresses.extend(address.parse::<IpAddr>());
            fault.is_critical = true;
        }
    }
    faults.into_iter().filter_map(|(extent, fault)| named(config, extent, fault)).collect()
}

/// None if the fault affects no virtual server or site.
fn named(config: &Config, extent: Extent, fault: Fault) -> Option<Diagnostic> {
    let Extent { group, pools, servers } = extent;
    let Fault { mut addresses, causes, is_critical } = fault;
    if addresses.is_empty() || !causes.is_empty() {
        addresses =
            config.traffic_groups.get(&group)?.spec.addresses.iter().map(|it| it.address).collect();
    }
    let is_affected = |own: &IpAddr| {
        addresses
            .iter()
            .any(|it| it == own || own.is_unspecified() && it.is_ipv4() == own.is_ipv4())
    };
    let is_listed =
        |kind: Kind, name: &str| kind == Kind::Pool && pools.iter().any(|it| it == name);
    let (mut virtual_servers, mut sites, sites_by_server) =
        (Vec::new(), Vec::new(), config.sites_by_server());
    for server in config
        .virtual_servers
        .iter()
        .filter(|it| it.spec.enabled && it.spec.addresses.iter().any(is_affected))
        .filter(|it| servers.is_empty() || servers.contains(&it.name))
    {
        if pools.is_empty()
            || needs::of_server(config, server).keys().any(|(kind, name)| is_listed(*kind, name))
        {
            virtual_servers.push(server.name.clone());
        }
        let own = sites_by_server.get(server.name.as_str()).into_iter().flatten().filter(|site| {
            site.spec.is_serving()
                && (pools.is_empty()
                    || needs::of_site(config, &site.spec)
                        .keys()
                        .any(|(kind, name)| is_listed(*kind, name)))
        });
        sites.extend(own.map(|it| it.name.clone()));
    }
    sites.sort_unstable();
    sites.dedup();
    let affects_any = !virtual_servers.is_empty() || !sites.is_empty();
    let problem = HaProblem::ClientsCutOff { group, virtual_servers, sites, pools, causes };
    let severity = if is_critical { Severity::Critical } else { Severity::Warning };
    affects_any.then(|| Diagnostic { severity, ..problem.into() })
}
