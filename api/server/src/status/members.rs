//! Members that are down, or fail whatever is sent to them.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::diagnostic::ServingProblem;
use ballast_model::spec::node::NodeRole;
use ballast_model::status::{Health, MemberStatus, NodeReport, NodeStatus};
use ballast_model::{AdminState, Config, Diagnostic, Kind, Spec};

/// Failures in a row that say something of a member: one may be old, and its own restart.
const TELLING_COUNT: u64 = 5;

/// Members that are down, each once, with the nodes that see it so; and those that fail whatever is sent to them. Those
/// come first for want of which clients are turned away, and last those of pools that nothing uses.
pub(super) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let spec_references = config.virtual_servers.iter().map(|it| it.spec.references());
    let references = spec_references.chain(config.policies.iter().map(|it| it.spec.references()));
    let references = references.chain(config.sites.iter().map(|it| it.spec.references()));
    let targets = references.flatten().map(|reference| reference.target);
    let used: BTreeSet<_> =
        targets.filter(|it| it.kind == Kind::Pool).map(|target| target.name).collect();
    let outages = nodes.iter().flat_map(|node| &node.status).flat_map(|it| &it.pool_outages);
    let in_outage: BTreeSet<_> = outages.map(|outage| outage.pool.as_str()).collect();
    let urgency = |pool: &str| match (used.contains(pool), in_outage.contains(pool)) {
        (true, true) => 0,
        (true, false) => 1,
        (false, _) => 2,
    };
    let observers = observers(nodes);
    let mut down = BTreeMap::<(&str, &str), (&MemberStatus, Vec<String>)>::new();
    for (node, status) in &observers {
        for member in &status.members {
            let has_failed = member.health == Health::Down && !member.is_standby();
            if has_failed && member.admin_state != AdminState::ForcedOffline {
                let seen = down.entry((&member.pool, &member.member));
                seen.or_insert_with(|| (member, Vec::new())).1.push((*node).to_owned());
            }
        }
    }
    let mut down: Vec<_> = down.into_values().collect();
    down.sort_by_key(|(member, _)| urgency(&member.pool));
    let down = down.into_iter().map(|(member, nodes)| ServingProblem::MemberDown {
        pool: member.pool.clone(),
        member: member.member.clone(),
        address: member.address.clone(),
        nodes: if nodes.len() == observers.len() { Vec::new() } else { nodes },
        cause: match &member.diagnostic {
            Some(diagnostic) => (**diagnostic).clone(),
            None => Diagnostic::text_only(&member.reason),
        },
    });
    down.chain(failing(config, &observers, |pool| {
        used.contains(pool) || config.pools.get(pool).is_none()
    }))
    .chain(active_standbys(&observers))
    .chain(unconfirmed_groups(config, nodes).filter(|_| !observers.is_empty()))
    .map(Diagnostic::from)
    .collect()
}

/// Members that fail whatever is sent to them while no monitor says that they are down.
fn failing(
    config: &Config,
    observers: &[(&str, &NodeStatus)],
    is_used: impl Fn(&str) -> bool,
) -> impl Iterator<Item = ServingProblem> {
    let mut found = BTreeMap::<(&str, &str), (u64, Health, Vec<String>)>::new();
    let has_traffic = |status: &NodeStatus, pool: &str| {
        status.pools.iter().any(|it| it.name == pool && !it.recent.is_stale)
    };
    for (node, status) in observers {
        // After a failover or a change of the pool, no request ends the row of failures. Older nodes do not report a pool's traffic.
        let has_moved = |pool: &str| {
            status.virtual_servers.iter().any(|it| it.recent.is_some())
                && !has_traffic(status, pool)
                && (!is_used(pool)
                    || has_left_groups(status)
                    || observers.iter().any(|(_, other)| has_traffic(other, pool)))
        };
        let are_past = super::outcomes::past_failures(status);
        let is_past = |pool: &str| {
            are_past(
                &status
                    .pools
                    .iter()
                    .find(|it| it.name == pool)
                    .map(|it| it.recent)
                    .unwrap_or_default(),
            )
        };
        for member in status
            .members
            .iter()
            .filter(|it| it.failures_in_row > 0 && !has_moved(&it.pool) && !is_past(&it.pool))
        {
            if member.health != Health::Down && member.admin_state != AdminState::ForcedOffline {
                let (count, health, seen_by) = found
                    .entry((&member.pool, &member.member))
                    .or_insert_with(|| (0, member.health, Vec::new()));
                *count += member.failures_in_row;
                *health = member.health;
                seen_by.push((*node).to_owned());
            }
        }
    }
    found.retain(|_, (count, ..)| *count >= TELLING_COUNT);
    let observer_count = observers.len();
    found.into_iter().map(move |((pool, member), (failure_count, health, nodes))| {
        ServingProblem::MemberFailing {
            pool: pool.to_owned(),
            member: member.to_owned(),
            failure_count,
            // The sidecars run the monitors of a mesh service's pool.
            is_monitored: health != Health::Unmonitored
                || config
                    .mesh_service_of(pool)
                    .and(config.pools.get(pool))
                    .is_some_and(|it| !it.spec.monitors.is_empty()),
            nodes: if nodes.len() == observer_count { Vec::new() } else { nodes },
        }
    })
}

/// Whether a node has owned traffic groups, and now has none.
fn has_left_groups(status: &NodeStatus) -> bool {
    super::outcomes::left_last_group_at_ms(status).is_some()
}

/// Only traffic nodes tell each other about failovers, so one that cannot be reached may know of a newer one.
fn unconfirmed_groups(
    config: &Config,
    nodes: &[NodeReport],
) -> impl Iterator<Item = ServingProblem> {
    let silent = nodes.iter().find(|it| it.role == NodeRole::Traffic && it.status.is_none());
    config.pools.iter().filter(|it| !it.spec.failback).filter_map(move |pool| {
        Some(ServingProblem::ActiveGroupUnconfirmed {
            pool: pool.name.clone(),
            node: silent?.name.clone(),
        })
    })
}

/// Pools without failback in which a recovered member waits, each once. It must wait on every node that sees it up.
fn active_standbys(observers: &[(&str, &NodeStatus)]) -> impl Iterator<Item = ServingProblem> {
    fn active(member: &MemberStatus) -> Option<&str> {
        let waiting = member.diagnostic.as_ref().filter(|it| it.code == "member_awaiting_failback");
        waiting?.parameters.get("active")?.as_str()
    }
    let all = || observers.iter().flat_map(|(node, it)| it.members.iter().map(|it| (*node, it)));
    let waiting: BTreeMap<_, _> = all()
        .filter_map(|(node, it)| Some(((&it.pool, &it.member), (node, active(it)?))))
        .collect();
    let mut found = BTreeMap::new();
    for (other, it) in all().filter(|it| it.1.health == Health::Up || active(it.1).is_some()) {
        let Some((node, standby)) = waiting.get(&(&it.pool, &it.member)) else { continue };
        let (pool, member, standby) = (it.pool.clone(), it.member.clone(), (*standby).to_owned());
        if active(it).is_some() {
            let problem = ServingProblem::StandbyActive { pool, member, active: standby };
            found.entry(it.pool.clone()).or_insert(problem);
        } else if it.admin_state == AdminState::Enabled && it.agent.is_none() {
            let (node, other) = ((*node).to_owned(), other.to_owned());
            let problem =
                ServingProblem::ActiveGroupsDiffer { pool, member, node, active: standby, other };
            found.insert(it.pool.clone(), problem);
        }
    }
    found.into_values()
}

/// The traffic nodes that answer.
pub(super) fn observers(nodes: &[NodeReport]) -> Vec<(&str, &NodeStatus)> {
    let traffic = nodes.iter().filter(|node| node.role == NodeRole::Traffic);
    traffic.filter_map(|node| Some((node.name.as_str(), node.status.as_ref()?))).collect()
}
