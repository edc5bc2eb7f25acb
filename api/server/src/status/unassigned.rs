//! Addresses of virtual servers that no node and no traffic group has. Listeners bind to any address, so they do not fail.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ballast_model::diagnostic::ServingProblem;
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{Config, Diagnostic, NodeRole};

/// Most addresses that are looked up for one status. Each takes a socket.
const ADDRESS_MAX_COUNT: usize = 256;

/// Fills in the unassigned addresses of a node's virtual servers. `lacks` says whether the node lacks an address.
pub fn note_unassigned_addresses(
    config: &Config,
    status: &mut NodeStatus,
    lacks: impl Fn(IpAddr) -> bool,
) {
    let (floating, mut checked) = (config.groups_by_address(), BTreeMap::new());
    for own in &mut status.virtual_servers {
        let server = config.virtual_servers.get(&own.name);
        let server = server.filter(|it| it.spec.enabled && it.spec.is_listened_for());
        for address in server.into_iter().flat_map(|it| &it.spec.addresses) {
            if checked.len() < ADDRESS_MAX_COUNT && !floating.contains_key(address) {
                checked.entry(*address).or_insert_with(|| lacks(*address));
            }
            if checked.get(address) == Some(&true) {
                own.unassigned_addresses.push(address.to_string());
            }
        }
    }
}

/// One problem for each virtual server with addresses that every traffic node lacks. A node that is silent may have them.
pub(super) fn problems(nodes: &[NodeReport]) -> impl Iterator<Item = Diagnostic> {
    let of_nodes = nodes.iter().filter(|it| it.role == NodeRole::Traffic).map(|node| {
        let servers = node.status.iter().flat_map(|it| &it.virtual_servers);
        let all =
            servers.flat_map(|it| it.unassigned_addresses.iter().map(move |ip| (&it.name, ip)));
        all.collect::<BTreeSet<_>>()
    });
    let mut servers = BTreeMap::<_, Vec<_>>::new();
    for (name, address) in of_nodes.reduce(|all, own| &all & &own).unwrap_or_default() {
        servers.entry(name.clone()).or_default().push(address.clone());
    }
    servers.into_iter().map(|(virtual_server, addresses)| {
        ServingProblem::AddressUnassigned { virtual_server, addresses }.into()
    })
}
