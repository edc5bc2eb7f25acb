//! A fault that only a standby has is no outage, because no clients go there. Other problems still name it.

use ballast_model::diagnostic::{ServingProblem, SiteProblem};
use ballast_model::ha::GroupState;
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic, VirtualServerSpec};

use crate::status::groups::part;
use crate::status::members::observers;

/// None if the outage affects only standbys. If no other node has reported, the outage stays, and names the standbys.
pub(crate) fn for_clients(
    config: &Config,
    reports: &[NodeReport],
    outage: Diagnostic,
) -> Option<Diagnostic> {
    let reporters = || observers(reports).into_iter().map(|it| it.0.to_owned()).collect::<Vec<_>>();
    let are_standbys = |nodes: &[String], servers: &[&VirtualServerSpec]| {
        let mut affected = reports.iter().filter(|it| nodes.contains(&it.name));
        !servers.is_empty()
            && affected.all(|node| servers.iter().all(|it| is_standby(config, node, it)))
    };
    // Returns whether the outage stays.
    let settle = |nodes: &mut Vec<String>, servers: Vec<&VirtualServerSpec>| {
        if !nodes.is_empty() {
            return !are_standbys(nodes, &servers);
        }
        if are_standbys(&reporters(), &servers) {
            *nodes = reporters();
        }
        true
    };
    if let Some(mut problem) = outage.read::<ServingProblem>()
        && let ServingProblem::Unserved { virtual_servers, nodes, .. } = &mut problem
    {
        let servers = virtual_servers.iter().filter_map(|it| config.virtual_servers.get(it));
        return settle(nodes, servers.map(|it| &it.spec).collect()).then(|| problem.into());
    }
    if let Some(mut problem) = outage.read::<SiteProblem>()
        && let SiteProblem::Unserved { sites, nodes, .. } = &mut problem
    {
        let sites = sites.iter().filter_map(|it| config.sites.get(it));
        let servers = sites.flat_map(|it| config.servers_of(&it.spec)).map(|it| &it.spec);
        return settle(nodes, servers.collect()).then(|| problem.into());
    }
    Some(outage)
}

/// Whether all addresses of the virtual server are floating, and other nodes own them. If clients use a wildcard
/// listener on the node's own address, their outcomes show the failure.
fn is_standby(config: &Config, node: &NodeReport, server: &VirtualServerSpec) -> bool {
    server.addresses.iter().all(|own| {
        let groups = config.traffic_groups.iter().filter(|group| {
            let mut addresses = group.spec.addresses.iter().map(|it| it.address);
            group.spec.enabled && (own.is_unspecified() || addresses.any(|it| it == *own))
        });
        let is_backup =
            |name: &str| part(node, name).is_some_and(|it| it.state == GroupState::Backup);
        groups.map(|it| is_backup(&it.name)).min() == Some(true)
    })
}
