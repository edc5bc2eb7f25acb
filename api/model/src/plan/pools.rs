//! Warnings about pools that depend on the cluster, on other settings, or on what a change replaces.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::Warning;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::ResourceRef;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::node::NodeRole;
use crate::spec::pool::dns::DnsMember;
use crate::spec::pool::{AdminState, MemberSpec, PoolSpec};

/// Warns if a new pool takes the place of the `deleted` one, and would enable members that are out of service there.
pub(super) fn of_rename(
    config: &Config,
    deleted: &ResourceRef,
    drafts: &[AnyDraft],
) -> Option<Warning> {
    let old = &config.pools.get(&deleted.name).filter(|_| deleted.kind == Kind::Pool)?.spec;
    let out: Vec<_> =
        old.members.iter().filter(|it| it.admin_state != AdminState::Enabled).collect();
    if out.is_empty() && old.discovered_states.is_empty() {
        return None;
    }
    drafts.iter().find_map(|draft| {
        let AnyDraft::Pool(draft) = draft else { return None };
        let new = config.pools.get(&draft.name).is_none().then_some(&draft.spec)?;
        let is_enabled = |member: &MemberSpec| {
            let mut same = new.members.iter().filter(|it| it.endpoint() == member.endpoint());
            same.any(|it| it.admin_state == AdminState::Enabled)
        };
        let has_same_origin = new.services.iter().any(|it| old.services.iter().any(|old| old.key() == it.key()))
            || new.dns_members.iter().any(|it| old.dns_members.iter().any(|old| old.host == it.host));
        let discovered = old.discovered_states.iter().filter(|_| has_same_origin).map(|it| it.member.as_str().into());
        let members: Vec<_> = out.iter().filter(|it| is_enabled(it)).map(|it| it.name()).chain(discovered).collect();
        let message = message!(
            "plan.renamed_pool_enabled",
            "it replaces pool {pool}, and enables members that are out of service there: {members}; create it first, and \
             take them out of service before clients use it",
            pool = deleted.name,
            members = members.join(", ")
        );
        (!members.is_empty()).then(|| Warning::about("members_enabled_again", Kind::Pool, &draft.name, message))
    })
}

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
