//! Warnings that compare a change with the cluster's nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ballast_model::diagnostic::HaProblem;
use ballast_model::plan::{Plan, Warning};
use ballast_model::{Config, Diagnostic, Kind, NodeRole, Transport, message};

/// Traffic groups whose changed list of nodes leaves them without a standby, although another node could be one.
pub(super) fn without_standby(config: &Config, plan: &Plan) -> Vec<Warning> {
    let changed = plan.items.iter().filter(|item| {
        item.resource.kind == Kind::TrafficGroup
            && item.fields.iter().any(|field| field.pointer.starts_with("/spec/nodes"))
    });
    let groups = changed.filter_map(|item| config.traffic_groups.get(&item.resource.name));
    let warnings = groups.filter_map(|group| {
        let nodes = config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic);
        let (listed, excluded_nodes): (Vec<_>, Vec<_>) =
            nodes.map(|node| node.name.clone()).partition(|name| group.spec.may_run_on(name));
        let [owner] =
            <[String; 1]>::try_from(listed).ok().filter(|_| !excluded_nodes.is_empty())?;
        let problem = HaProblem::NoStandby { group: group.name.clone(), owner, excluded_nodes };
        Some(Warning::from(Diagnostic::from(problem)))
    });
    warnings.collect()
}

/// Those of `servers` that would listen on the API or cluster port of a traffic node.
pub(super) fn taken_ports(config: &Config, servers: &BTreeSet<&str>) -> Vec<Warning> {
    let nodes = config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic);
    let own = nodes.flat_map(|node| {
        let addresses = node.spec.api_addresses.iter().chain([&node.spec.cluster_address]);
        addresses.filter_map(|it| Some((it.parse::<SocketAddr>().ok()?, &node.name)))
    });
    let own: Vec<_> = own.collect();
    let servers = servers.iter().filter_map(|name| config.virtual_servers.get(name));
    let servers = servers.filter(|it| it.spec.enabled && it.spec.is_listened_for());
    let warnings = servers.filter_map(|server| {
        let mut sockets = server.spec.sockets().filter(|it| it.0 == Transport::Tcp);
        let (address, node) = sockets.find_map(|(_, wanted)| {
            let is_wildcard = wanted.ip().is_unspecified();
            own.iter().find(|(own, _)| {
                *own == wanted
                    || (is_wildcard
                        && own.port() == wanted.port()
                        && own.is_ipv4() == wanted.is_ipv4())
            })
        })?;
        let (name, port) = (&server.name, address.port());
        let message = message!(
            "warning.node_port_taken",
            "virtual server {name} cannot listen on port {port}: node {node} uses it for its API \
             or for cluster traffic",
            name,
            port,
            node
        );
        Some(Warning::new("listener_taken", Kind::VirtualServer, name, message))
    });
    warnings.collect()
}

/// Those of `servers` with an address that no traffic group has and this node lacks. Listeners bind to any address, so
/// nothing else would reveal a typing error.
pub(super) fn unassigned_addresses(
    lacks_address: &dyn Fn(IpAddr) -> bool,
    config: &Config,
    servers: &BTreeSet<&str>,
) -> Vec<Warning> {
    let floating = config.traffic_groups.iter().flat_map(|group| &group.spec.addresses);
    let of_nodes = config.nodes.iter().flat_map(|node| {
        let sockets = node.spec.api_addresses.iter().chain([&node.spec.cluster_address]);
        sockets.filter_map(|it| Some(it.parse::<SocketAddr>().ok()?.ip()))
    });
    let known: BTreeSet<_> = floating.map(|it| it.address).chain(of_nodes).collect();
    // Many virtual servers share an address.
    let mut checked = BTreeMap::new();
    let mut is_unassigned = |address: &&IpAddr| {
        !known.contains(*address)
            && *checked.entry(**address).or_insert_with(|| lacks_address(**address))
    };
    let servers = servers.iter().filter_map(|name| config.virtual_servers.get(name));
    let servers = servers.filter(|it| it.spec.enabled && it.spec.is_listened_for());
    let warnings = servers.filter_map(|server| {
        let (name, address) = (&server.name, server.spec.addresses.iter().find(&mut is_unassigned)?);
        let message = message!(
            "warning.address_not_assigned",
            "virtual server {name}: {address} is not in a traffic group or assigned to this node, so \
             clients can connect only if another node has it; check the address, or add it to a \
             traffic group",
            name,
            address
        );
        Some(Warning::new("address_not_assigned", Kind::VirtualServer, name, message))
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use ballast_model::{AnyDraft, PlanOptions, plan};
    use serde_json::{Value, json};

    use super::*;

    fn stored(name: &str, spec: &Value) -> Value {
        json!({ "name": name, "spec": spec, "uid": name, "revision": 1, "created_at_ms": 1, "updated_at_ms": 1 })
    }

    #[test]
    fn an_address_that_no_group_and_no_node_has_is_reported() {
        let server = |name: &str, address: &str| {
            stored(
                name,
                &json!({ "protocol": "tcp", "addresses": [address], "ports": [80], "pool": "web" }),
            )
        };
        let group = json!({ "virtual_router_id": 1, "addresses": [{ "address": "192.0.2.10" }] });
        let node = json!({ "node_id": 2, "role": "traffic", "cluster_address": "192.0.2.2:7400" });
        let config = json!({
            "nodes": [stored("lb2", &node)],
            "traffic_groups": [stored("tg1", &group)],
            "virtual_servers": [
                server("floating", "192.0.2.10"),
                server("local", "192.0.2.1"),
                server("peer", "192.0.2.2"),
                server("typo", "192.0.2.100"),
            ],
        });
        let config = serde_json::from_value(config).unwrap();
        let lacks = |address: IpAddr| address != IpAddr::from([192, 0, 2, 1]);
        let mut plan = Plan::default();
        plan.warn(unassigned_addresses(
            &lacks,
            &config,
            &["floating", "local", "peer", "typo"].into(),
        ));
        assert_eq!(plan.warnings.len(), 1, "{:?}", plan.warnings);
        assert!(plan.warnings[0].starts_with("virtual server typo: 192.0.2.100 is not in"));
    }

    #[test]
    fn a_change_that_takes_the_last_standby_from_a_group_is_reported() {
        let group = |nodes: &[&str], id: u8| json!({ "virtual_router_id": id, "addresses": [{ "address": "192.0.2.10" }], "nodes": nodes });
        let config = |group: &Value| -> Config {
            let nodes =
                [("lb1", "traffic"), ("lb2", "traffic"), ("w", "witness")].map(|(name, role)| {
                    stored(
                        name,
                        &json!({ "node_id": 1, "role": role, "cluster_address": "10.0.0.1:1" }),
                    )
                });
            let config = json!({ "nodes": nodes, "traffic_groups": [stored("tg1", group)] });
            serde_json::from_value(config).unwrap()
        };
        let warnings = |before: Value, after: Value| {
            let draft = json!({ "name": "tg1", "spec": after });
            let drafts = [AnyDraft::from_value(Kind::TrafficGroup, draft).unwrap()];
            let mut plan = plan::plan(&config(&before), 1, &drafts, &PlanOptions::default());
            plan.take_warnings();
            plan.warn(without_standby(&config(&after), &plan));
            plan.warnings.join("\n")
        };
        for before in [&["lb1", "lb2"][..], &["lb2", "lb1"], &[]] {
            let warning = warnings(group(before, 1), group(&["lb2"], 1));
            assert!(
                warning.contains("tg1 has no standby") && warning.contains("add lb1 to"),
                "{warning}"
            );
        }
        assert_eq!(warnings(group(&["lb2"], 1), group(&["lb2"], 2)), "");
        assert_eq!(warnings(group(&["lb1", "lb2"], 1), group(&[], 1)), "");
    }
}
