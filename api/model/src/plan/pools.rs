//! Warnings about pool settings that depend on the cluster, or on other settings, to work.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::base::message::Message;
use crate::config::Config;
use crate::message;
use crate::spec::node::NodeRole;
use crate::spec::pool::dns::DnsMember;
use crate::spec::pool::{MemberSpec, PoolSpec};

/// Warns if TLS or the PROXY protocol is turned on or off while the members keep their ports.
pub(super) fn changed_protocol(
    before: &PoolSpec,
    after: &PoolSpec,
) -> Option<(&'static str, Message)> {
    let is_on = |pool: &PoolSpec| {
        [("tls", pool.tls.is_some()), ("send_proxy_protocol", pool.send_proxy_protocol.is_some())]
    };
    let (field, _) = is_on(after).into_iter().find(|it| !is_on(before).contains(it))?;
    let endpoints = |pool: &PoolSpec| -> BTreeSet<_> {
        pool.members
            .iter()
            .map(MemberSpec::endpoint)
            .chain(pool.dns_members.iter().map(DnsMember::name))
            .chain(pool.services.iter().map(|it| it.key()))
            .collect()
    };
    let message = message!(
        "plan.member_protocol_changed",
        "{field} changes, but the members keep their ports; all requests fail unless the members expect the change",
        field
    );
    (!endpoints(before).is_disjoint(&endpoints(after)))
        .then_some(("member_protocol_changed", message))
}

/// The code and message of each warning about `pool`.
pub(super) fn warnings(config: &Config, pool: &PoolSpec) -> Vec<(&'static str, Message)> {
    let mut warnings = Vec::new();
    if !pool.failback && pool.monitors.is_empty() && pool.outlier_ejection.is_none() {
        warnings.push((
            "failback_unmonitored",
            message!(
                "plan.failback_unmonitored",
                "failback is false, but no monitor detects a failed member, so traffic returns to \
                 it as soon as it accepts connections; add a monitor"
            ),
        ));
    }
    let priorities = pool.members.iter().map(|member| member.priority);
    if pool.priority_min_members.is_none() && priorities.clone().min() != priorities.max() {
        warnings.push((
            "priority_ignored",
            message!(
                "plan.priority_ignored",
                "members have different priorities, but all of them get traffic; set \
                 priority_min_members to use the lower priorities as backups"
            ),
        ));
    }
    let nodes = config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic);
    let node_count = nodes.count();
    let is_floating = |address: &IpAddr| {
        let mut floating = config.traffic_groups.iter().flat_map(|group| &group.spec.addresses);
        floating.any(|it| it.address == *address)
    };
    for (family, is_ipv4) in [("IPv4", true), ("IPv6", false)] {
        let listed = || pool.source_addresses.iter().filter(|it| it.is_ipv4() == is_ipv4);
        let count = listed().filter(|address| !is_floating(address)).count();
        // Every node has the loopback addresses.
        if listed().next().is_some() && count < node_count && !listed().any(IpAddr::is_loopback) {
            warnings.push((
                "source_address_missing",
                message!(
                    "plan.source_address_missing",
                    "source_addresses has fewer fixed {family} addresses ({count}) than the cluster \
                     has traffic nodes ({node_count}); a node without one cannot reach or check the \
                     members, so list an address of each node",
                    family,
                    count,
                    node_count
                ),
            ));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn tls_on_the_same_ports_gets_a_warning() {
        let pool = |port: u16, tls: Value| -> PoolSpec {
            serde_json::from_value(
                json!({"members": [{"address": "192.0.2.1", "port": port}], "tls": tls}),
            )
            .unwrap()
        };
        let warns = |after| changed_protocol(&pool(80, Value::Null), &after).is_some();
        assert_eq!(
            [pool(80, json!({})), pool(443, json!({})), pool(80, Value::Null)].map(warns),
            [true, false, false]
        );
    }
}
