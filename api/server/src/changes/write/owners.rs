//! Which nodes serve a resource's floating addresses, for member changes and incident actions that do not reach every node.
//!
//! Invariant: a member change is not reported as done while a node that lacks it is known to serve the pool.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ballast_model::bgp::BgpStatus;
use ballast_model::ha::{GroupState, GroupStatus};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{Config, Kind, Resource, ResourceRef, TrafficGroupSpec, message};

use crate::base::failure::{Answer, Failure};
use crate::context::app::App;
use crate::peers::reports::reports;

type Group = Resource<TrafficGroupSpec>;

/// Refuses a change that only this node (`own`) would have, if other nodes serve the pool and this one does not.
pub(super) fn check_serves(config: &Config, pool: &str, own: &NodeStatus) -> Answer<()> {
    let groups = groups_of(config, &pool_named(pool));
    let heard = groups.iter().filter_map(|group| heard_owner(own, group));
    let owners: BTreeSet<_> = heard.collect();
    if owners.is_empty() || groups.iter().any(|group| owns(own, group)) {
        return Ok(());
    }
    let (owners, node) = (Vec::from_iter(owners).join(", "), &own.name);
    let detail = message!(
        "api.owner_elsewhere",
        "pool {pool} is served by {owners}, and without a quorum a change on {node} cannot be \
         replicated. Nothing was changed; send the change to {owners}",
        pool,
        owners,
        node
    );
    Err(Failure::new(409, "owner_elsewhere", "Another node serves this pool", detail))
}

/// Fails if a node that lacks a stored change serves the pool. `has_change` judges the nodes that respond.
pub(super) fn check_updated(
    config: &Config,
    pool: &str,
    reports: &[NodeReport],
    has_change: impl Fn(&NodeStatus) -> bool,
) -> Answer<()> {
    let lacking = lacking(&groups_of(config, &pool_named(pool)), reports, has_change);
    if lacking.is_empty() {
        return Ok(());
    }
    let owners = Vec::from_iter(lacking).join(", ");
    let detail = message!(
        "api.owner_not_updated",
        "the change is stored but has not reached {owners}, where pool {pool} is served; send the \
         change to {owners} too",
        owners,
        pool
    );
    Err(Failure::new(
        424,
        "owner_not_updated",
        "The change did not reach a node that serves this pool",
        detail,
    ))
}

/// The same for an incident action on `resource`.
pub(super) fn check_action_updated(
    config: &Config,
    resource: &ResourceRef,
    reports: &[NodeReport],
    has_change: impl Fn(&NodeStatus) -> bool,
) -> Answer<()> {
    let groups = match resource.kind {
        Kind::Node => config.traffic_groups.iter().map(AsRef::as_ref).collect(),
        _ => groups_of(config, resource),
    };
    let mut lacking = lacking(&groups, reports, has_change);
    lacking.retain(|owner| resource.kind != Kind::Node || *owner == resource.name);
    if lacking.is_empty() {
        return Ok(());
    }
    let detail = message!(
        "api.action_not_updated",
        "there is no quorum, so the change is stored on this node but has not reached {owners}, which gets the traffic; \
         send the command to {owners} too",
        owners = Vec::from_iter(lacking).join(", ")
    );
    Err(Failure::new(
        424,
        "owner_not_updated",
        "The change did not reach a node that gets the traffic",
        detail,
    ))
}

/// The nodes that serve one of `pools`, but do not respond to the cluster. They cannot have got a recent change.
pub async fn silent_owners(app: &App, pools: &[String]) -> Vec<String> {
    let snapshot = app.snapshot();
    let config = &snapshot.state.config;
    let groups: Vec<_> = pools.iter().flat_map(|it| groups_of(config, &pool_named(it))).collect();
    if groups.is_empty() {
        return Vec::new();
    }
    let reports = reports(app, config).await;
    lacking(&groups, &reports, |_| true).into_iter().map(str::to_owned).collect()
}

/// The owners of `groups` that lack a change.
fn lacking<'a>(
    groups: &[&Group],
    reports: &'a [NodeReport],
    has_change: impl Fn(&NodeStatus) -> bool,
) -> BTreeSet<&'a str> {
    let responding = || reports.iter().filter_map(|report| report.status.as_ref());
    let mut lacking = BTreeSet::new();
    for group in groups {
        let owners: Vec<_> = responding().filter(|node| owns(node, group)).collect();
        if owners.is_empty() {
            let heard = responding().filter_map(|node| heard_owner(node, group));
            lacking.extend(heard.filter(|owner| responding().all(|node| node.name != *owner)));
        }
        lacking.extend(owners.into_iter().filter(|it| !has_change(it)).map(|it| it.name.as_str()));
    }
    lacking
}

fn pool_named(name: &str) -> ResourceRef {
    ResourceRef { kind: Kind::Pool, name: name.to_owned() }
}

/// The traffic groups with an address of a virtual server that uses the resource, directly or through a policy or site.
fn groups_of<'a>(config: &'a Config, resource: &ResourceRef) -> Vec<&'a Group> {
    let mut direct = config.referrers(resource);
    direct.push(resource.clone());
    let policies = direct.iter().filter(|it| it.kind == Kind::Policy);
    let indirect: Vec<_> = policies.flat_map(|policy| config.referrers(policy)).collect();
    let servers = direct.iter().chain(&indirect).filter(|it| it.kind == Kind::VirtualServer);
    let servers = servers.filter_map(|it| config.virtual_servers.get(&it.name));
    let sites = direct
        .iter()
        .filter(|it| it.kind == Kind::Site)
        .filter_map(|it| config.sites.get(&it.name));
    let servers = servers.chain(sites.flat_map(|site| config.servers_of(&site.spec)));
    let addresses: BTreeSet<_> =
        servers.filter(|it| it.spec.enabled).flat_map(|it| &it.spec.addresses).collect();
    let groups = config.traffic_groups.iter().filter(|group| {
        addresses.iter().any(|ip| ip.is_unspecified() || group.spec.has_address(**ip))
    });
    groups.map(AsRef::as_ref).collect()
}

fn part<'a>(node: &'a NodeStatus, group: &Group) -> Option<&'a GroupStatus> {
    node.ha.as_ref()?.groups.iter().find(|part| part.group == group.name)
}

fn owns(node: &NodeStatus, group: &Group) -> bool {
    let announces =
        |bgp: &BgpStatus| group.spec.addresses.iter().any(|it| bgp.announces(it.address));
    part(node, group).is_some_and(|part| part.state == GroupState::Active)
        || node.bgp.as_ref().is_some_and(announces)
}

/// The node that `node` hears advertising the group: its name, or its address if advertisements are not signed.
fn heard_owner<'a>(node: &'a NodeStatus, group: &Group) -> Option<&'a str> {
    let part = part(node, group).filter(|part| part.state == GroupState::Backup)?;
    let is_foreign = |ip: IpAddr| group.spec.foreign_routers.contains(&ip);
    part.heard.as_deref().filter(|owner| !owner.parse().is_ok_and(is_foreign))
}
