//! Warnings about what kernel-mode virtual servers require of members and of the network.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::Warning;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::policy::Cidr;
use crate::spec::pool::PoolSpec;
use crate::spec::traffic_group::{TrafficGroupSpec, VirtualAddress};
use crate::spec::virtual_server::{Mode, Transport, VirtualServerSpec};

/// The SSH port.
const SSH_PORT: u16 = 22;

/// Warnings about the requirements of the virtual servers in `drafts`.
pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let mut pools = BTreeMap::new();
    let stored = config.traffic_groups.iter();
    let mut groups: BTreeMap<_, _> = stored.map(|it| (it.name.as_str(), &it.spec)).collect();
    for draft in drafts {
        match draft {
            AnyDraft::Pool(draft) => _ = pools.insert(draft.name.as_str(), &draft.spec),
            AnyDraft::TrafficGroup(draft) => _ = groups.insert(draft.name.as_str(), &draft.spec),
            _ => {}
        }
    }
    let floating: Vec<_> =
        groups.values().flat_map(|it| &it.addresses).map(|it| it.address).collect();
    let mut warnings = Vec::new();
    for draft in drafts {
        let AnyDraft::VirtualServer(draft) = draft else { continue };
        let spec = &draft.spec;
        let before = config.virtual_servers.get(&draft.name).map(|server| &server.spec);
        let stored = || config.pools.get(&spec.pool).map(|pool| &pool.spec);
        let pool = pools.get(spec.pool.as_str()).copied().or_else(stored);
        let mut messages = Vec::from_iter(change(before, spec, || gateway(&groups, spec, pool)));
        if spec.mode.forwards_packets() {
            messages.extend(pool.into_iter().flat_map(|pool| pool_warnings(spec, pool)));
            let sources = spec.packet_settings().source_addresses.iter();
            messages.extend(sources.filter(|source| !floating.contains(source)).map(|source| {
                message!(
                    "plan.source_not_floating",
                    "source address {source} is not in any traffic group, so \
                    responses from members are lost unless the network routes them to the node",
                    source
                )
            }));
            messages.extend(lost_ssh(config, spec));
        }
        let about =
            |message| Warning::about("kernel_mode", Kind::VirtualServer, &draft.name, message);
        warnings.extend(messages.into_iter().map(about));
    }
    warnings.extend(nic_reset(config, drafts));
    warnings
}

/// The first virtual server in the kernel makes the nodes attach the XDP program.
fn nic_reset(config: &Config, drafts: &[AnyDraft]) -> Option<Warning> {
    let needs_program = |spec: &VirtualServerSpec| spec.enabled && spec.mode.forwards_packets();
    if config.virtual_servers.iter().any(|server| needs_program(&server.spec)) {
        return None;
    }
    let name = drafts.iter().find_map(|draft| match draft {
        AnyDraft::VirtualServer(draft) if needs_program(&draft.spec) => Some(&draft.name),
        _ => None,
    })?;
    let message = message!(
        "plan.nic_reset",
        "nodes that do not run the XDP program yet attach it one at a time, standby nodes first. Many drivers then \
         take the link down for a few seconds, which can cause a failover and break proxied connections; \
         kernel.attach_at_start in node.toml avoids this"
    );
    Some(Warning::about("nic_reset", Kind::VirtualServer, name, message))
}

/// In mode `nat`, responses must pass the node that owns the virtual server's address. Warns unless that address's group
/// also has one on the members' network, which can be their gateway.
fn gateway(
    groups: &BTreeMap<&str, &TrafficGroupSpec>,
    server: &VirtualServerSpec,
    pool: Option<&PoolSpec>,
) -> Option<Message> {
    let is_near_members = |floating: &VirtualAddress| {
        // A floating address rarely states its subnet, so assume the usual size.
        let usual = if floating.address.is_ipv4() { 24 } else { 64 };
        let network = Cidr::around(floating.address, floating.prefix_length.unwrap_or(usual));
        let mut members = pool.iter().flat_map(|pool| &pool.members);
        members.any(|it| network.contains(it.socket_address().ip()))
    };
    let near = groups.iter().filter(|(_, group)| group.addresses.iter().any(is_near_members));
    let (own, others): (Vec<_>, Vec<_>) = near.partition(|(_, group)| {
        group.addresses.iter().any(|it| server.addresses.contains(&it.address))
    });
    own.is_empty().then(|| match others.first() {
        Some((group, _)) => message!(
            "plan.mode_nat_other_group",
            "in mode nat, responses return through the members' gateway, but only traffic group {group} has an \
             address on their network; use an address of that group, or set packets.source_addresses",
            group
        ),
        None => message!(
            "plan.mode_nat",
            "in mode nat, members see the client's address, so their gateway must be a floating address of the \
             virtual server's traffic group, or responses are lost"
        ),
    })
}

/// Describes how members must be set up when the mode changes.
fn change(
    before: Option<&VirtualServerSpec>,
    after: &VirtualServerSpec,
    gateway: impl FnOnce() -> Option<Message>,
) -> Option<Message> {
    let was = before.map(|spec| spec.mode).unwrap_or_default();
    let sources = &after.packet_settings().source_addresses;
    let saw_clients = before.is_some_and(|it| it.packet_settings().source_addresses.is_empty());
    let is_same = was == after.mode && (was != Mode::Nat || saw_clients == sources.is_empty());
    if is_same {
        return None;
    }
    let list = |addresses: &[IpAddr]| {
        let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        addresses.join(", ")
    };
    let addresses = list(&after.addresses);
    Some(match after.mode {
        Mode::Proxy => message!(
            "plan.mode_proxy",
            "in mode proxy, members see the node's address instead of the client's"
        ),
        Mode::Nat if sources.is_empty() => gateway()?,
        Mode::Nat => message!(
            "plan.mode_snat",
            "members will see connections from {sources} (SNAT); allow these addresses on the members",
            sources = list(sources)
        ),
        Mode::Dr => message!(
            "plan.mode_dr",
            "in mode dr, members respond to clients directly (DSR): each member needs {addresses} on its loopback \
             interface and must not respond to ARP for it",
            addresses
        ),
        Mode::Tunnel => message!(
            "plan.mode_tunnel",
            "in mode tunnel, members respond to clients directly (DSR): each member needs a tunnel interface, and \
             {addresses} on its loopback interface",
            addresses
        ),
    })
}

/// Warnings about missing or ineffective pool settings in a kernel mode.
fn pool_warnings(server: &VirtualServerSpec, pool: &PoolSpec) -> Vec<Message> {
    let (mode, pool_name) = (server.mode.as_str(), &server.pool);
    let mut messages = Vec::new();
    let has_members = !pool.members.is_empty() || pool.has_discovery();
    if has_members && pool.monitors.is_empty() {
        messages.push(message!(
            "plan.no_monitor",
            "pool {pool} has no monitor, and mode {mode} has no other way to \
            detect that a member is down",
            pool = pool_name,
            mode
        ));
    }
    let ignored = [
        ("slow_start_s", pool.slow_start_s > 0),
        ("outlier_ejection", pool.outlier_ejection.is_some()),
    ];
    for (field, _) in ignored.into_iter().filter(|(_, is_set)| *is_set) {
        messages.push(message!(
            "plan.setting_ignored",
            "{field} of pool {pool} has no effect in mode {mode}",
            field,
            pool = pool_name,
            mode
        ));
    }
    messages
}

/// Warns if SSH to a node's own address would be forwarded, which locks out its administrators.
fn lost_ssh(config: &Config, server: &VirtualServerSpec) -> Option<Message> {
    if server.protocol.transport() != Transport::Tcp || !server.has_port(SSH_PORT) {
        return None;
    }
    config.nodes.iter().find_map(|node| {
        let own = node.spec.own_addresses();
        let (_, address) = own.into_iter().find(|(_, ip)| server.addresses.contains(ip))?;
        Some(message!(
            "plan.ssh_forwarded",
            "port 22 of {address} is forwarded to members, so node {node} cannot be \
            reached by SSH at that address",
            address,
            node = node.name
        ))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::applied;

    #[test]
    fn only_a_nat_server_outside_the_gateways_group_is_warned() {
        let group = |name, vrid, addresses: &[&str]| {
            let addresses: Vec<_> = addresses.iter().map(|it| json!({"address": it})).collect();
            json!({"name": name, "spec": {"virtual_router_id": vrid, "addresses": addresses}})
        };
        let file = json!({
            "pools": [{"name": "web", "spec": {"members": [{"address": "10.0.2.7", "port": 80}]}}],
            "traffic_groups": [group("a", 1, &["192.0.2.1", "10.0.2.1"]), group("b", 2, &["192.0.2.2"])],
        });
        let config = applied(&Config::default(), &file, 1).unwrap();
        let about_gateway = |address: &str| {
            let spec = json!({"protocol": "tcp", "mode": "nat", "addresses": [address], "ports": [80], "pool": "web"});
            let draft =
                AnyDraft::from_value(Kind::VirtualServer, json!({"name": "v", "spec": spec}));
            let plan = crate::plan::plan(&config, 1, &[draft.unwrap()], &Default::default());
            plan.warnings.into_iter().find(|it| it.contains("gateway"))
        };
        assert_eq!(about_gateway("192.0.2.1"), None);
        assert!(about_gateway("192.0.2.2").unwrap().contains("only traffic group a has"));
    }
}
