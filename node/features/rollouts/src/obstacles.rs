//! Finds the harm that a change does without causing errors during its check.

use std::collections::BTreeSet;

use ballast_api::context::app::App;
use ballast_model::check::CheckFailure;
use ballast_model::plan::needs;
use ballast_model::spec::site::rollout::RolloutSettings;
use ballast_model::status::{MemberStatus, NodeReport, NodeStatus};
use ballast_model::{
    Action, AdminState, Config, DnsMember, Kind, MemberSpec, Persistence, Plan, PoolService,
    PoolSpec, ProvisionalChange, Resource, ResourceRef,
};

use crate::analysis::Sample;
use crate::commits::affected_by;
use crate::windows::{is_abandoned, waiting_count};

/// A member counts as failing after this many failed requests in a row.
pub(crate) const FAILURE_MIN_COUNT: u64 = 3;
/// Members that replace others must have served this many requests.
const TRIED_MIN_COUNT: u64 = 30;

/// What keeps a change from being confirmed, and the pool that it concerns.
pub(crate) type Obstacle = (CheckFailure, Option<ResourceRef>);

/// Why healthy traffic would not show that the change is harmless. `affected` has its resources and all that use them,
/// and `sample` their traffic.
pub(crate) fn find(
    app: &App,
    (config, nodes): (&Config, &[NodeReport]),
    change: &ProvisionalChange,
    (affected, sample): (&BTreeSet<ResourceRef>, &Sample),
) -> Option<Obstacle> {
    if affected.iter().any(|it| matches!(it.kind, Kind::Mesh | Kind::MeshService)) {
        // Calls between sidecars are not in the metrics history.
        return Some((CheckFailure::Mesh, None));
    }
    if removes_domains_later(app, config, affected) {
        return Some((CheckFailure::PendingRemoval, None));
    }
    let earlier = config.edited(change.rollback_edits(), 0, 0);
    let (needed, were_needed) =
        (needed(config, affected), needed(earlier.as_ref().unwrap_or(config), affected));
    let is_affected =
        |name: &String| affected.contains(&ResourceRef { kind: Kind::Pool, name: name.clone() });
    // A pool that was already down, and that the change leaves alone, is not the change's fault.
    let new: BTreeSet<_> = needed.difference(&were_needed).map(|it| &it.1).collect();
    let nodes = || nodes.iter().flat_map(|it| &it.status);
    let recent = |pool: &String| {
        let pools = nodes().flat_map(|it| &it.pools).filter(|it| it.name == *pool);
        pools.fold((0, 0), |sum, it| (sum.0 + it.recent.count, sum.1 + it.recent.failed_count))
    };
    let mut pools =
        config.pools.iter().filter(|it| new.contains(&it.name) || is_affected(&it.name));
    let harm = |pool: &Resource<PoolSpec>| {
        let has_failed = |status: &NodeStatus| {
            let mut failing = status.discovery.iter().filter(|it| !it.is_connected);
            failing.any(|source| pool.spec.services.iter().any(|it| it.source == source.name))
        };
        let before = earlier.as_ref().unwrap_or(config).pools.get(&pool.name);
        let adds_nothing = |status: &NodeStatus| {
            let services = status.discovery.iter().flat_map(|it| &it.services);
            services.filter(|it| it.pool == pool.name && it.is_empty).any(|empty| {
                before
                    .into_iter()
                    .flat_map(|it| &it.spec.services)
                    .all(|it| it.key() != empty.service)
            })
        };
        // With a wrong URL, token, name or tag, a pool lives on its other services, or on the members that it had before.
        let is_needed = needed.iter().any(|it| it.1 == pool.name);
        let is_stale =
            |it: &NodeStatus| is_needed && is_abandoned(&pool.name, &pool.spec, &it.discovery);
        if nodes().any(|it| has_failed(it) || adds_nothing(it) || is_stale(it)) {
            return Some(CheckFailure::Discovery);
        }
        let is_down = nodes().any(|it| is_down_or_failing(&pool.name, it));
        let has_new_members = before.is_none_or(|it| {
            let (old, new) = (&it.spec, &pool.spec);
            old.members != new.members
                || old.dns_members != new.dns_members
                || old.services != new.services
        });
        let mut members = nodes().flat_map(|it| &it.members).filter(|it| it.pool == pool.name);
        let has_broken_member = has_new_members && members.any(|it| is_broken(it, change.at_ms));
        let (count, failed_count) = recent(&pool.name);
        let has_only_failed = new.contains(&pool.name) && count > 0 && failed_count == count;
        if (is_down || has_broken_member || has_only_failed) && is_needed {
            return Some(CheckFailure::Unavailable);
        }
        if is_untried(&pool.name, &nodes()) {
            return Some(CheckFailure::Untried);
        }
        let members = nodes().flat_map(|it| &it.members).filter(|it| it.pool == pool.name);
        (sample.awaits_responses(&RolloutSettings::new(""), [0, members.map(waiting_count).sum()])
            && has_only_sampled_requests(config, &pool.name, affected))
        .then_some(CheckFailure::Hanging)
    };
    let found = pools.find_map(|it| {
        Some((harm(it)?, Some(ResourceRef { kind: Kind::Pool, name: it.name.clone() })))
    });
    let is_unvisited = |(user, pool): &(&ResourceRef, String)| {
        splits_new_clients(config, user, pool) && recent(pool).0 == 0
    };
    found.or_else(|| {
        needed
            .difference(&were_needed)
            .any(is_unvisited)
            .then_some((CheckFailure::Inconclusive, None))
    })
}

/// A pool without an available member or a listed instance, to which the rollback of `change` would return clients.
/// The old version's servers are often stopped as soon as the traffic has moved.
pub(crate) fn dead_rollback_target(
    config: &Config,
    change: &ProvisionalChange,
    nodes: &[NodeReport],
) -> Option<String> {
    let earlier = config.edited(change.rollback_edits(), 0, 0).ok()?;
    let affected = affected_by(config, change.touched().collect());
    let (needed, were_needed) = (needed(config, &affected), needed(&earlier, &affected));
    // The rollback may repair a pool that the change affects.
    let targets = were_needed.difference(&needed).filter_map(|it| config.pools.get(&it.1));
    let mut targets = targets
        .filter(|it| !affected.contains(&ResourceRef { kind: Kind::Pool, name: it.name.clone() }));
    let dead = targets.find(|pool| {
        nodes.iter().flat_map(|it| &it.status).any(|node| {
            node.pool_outages.iter().any(|it| it.pool == pool.name)
                || is_abandoned(&pool.name, &pool.spec, &node.discovery)
        })
    });
    dead.map(|it| it.name.clone())
}

/// A pool whose rollback would return clients only to members that no pool has now. Nothing shows whether they still run.
pub(crate) fn unknown_rollback_target(
    config: &Config,
    change: &ProvisionalChange,
) -> Option<String> {
    let entries = |pool: &PoolSpec| -> Vec<String> {
        let members = pool.members.iter().map(MemberSpec::endpoint);
        let hosts = pool.dns_members.iter().map(DnsMember::name);
        members.chain(hosts).chain(pool.services.iter().map(PoolService::key)).collect()
    };
    let earlier = config.edited(change.rollback_edits(), 0, 0).ok()?;
    let affected = affected_by(&earlier, change.touched().collect());
    let known: BTreeSet<_> = config.pools.iter().flat_map(|it| entries(&it.spec)).collect();
    let mut pools = needed(&earlier, &affected).into_iter().map(|it| it.1);
    pools.find(|name| {
        let entries = earlier.pools.get(name).map(|it| entries(&it.spec)).unwrap_or_default();
        !entries.is_empty() && entries.iter().all(|it| !known.contains(it))
    })
}

/// Whether the pool's recent requests went to other members than the enabled ones, as persistent sessions do during a drain.
fn is_untried<'a>(pool: &str, nodes: &(impl Iterator<Item = &'a NodeStatus> + Clone)) -> bool {
    let members = nodes.clone().flat_map(|it| &it.members);
    let enabled = members.filter(|it| it.pool == pool && it.admin_state == AdminState::Enabled);
    let tried_count: u64 = enabled.map(|it| it.requests_total).sum();
    let pools = nodes.clone().flat_map(|it| &it.pools).filter(|it| it.name == pool);
    let recent_count: u64 = pools.map(|it| it.recent.count).sum();
    tried_count < TRIED_MIN_COUNT && recent_count >= tried_count + TRIED_MIN_COUNT
}

/// Whether all that use the pool directly are affected, and send it HTTP requests.
fn has_only_sampled_requests(
    config: &Config,
    pool: &str,
    affected: &BTreeSet<ResourceRef>,
) -> bool {
    let mut is_sampled = true;
    config.visit_references(|kind, name, reference| {
        if reference.target.kind == Kind::Pool && reference.target.name == pool {
            let server = config.virtual_servers.get(name).filter(|_| kind == Kind::VirtualServer);
            is_sampled &= server.is_none_or(|it| it.spec.protocol.is_http())
                && affected.contains(&ResourceRef { kind, name: name.to_owned() });
        }
    });
    is_sampled
}

/// A monitor with a long interval can take longer to mark its members down than the check lasts. The failures of a quiet
/// route hardly show in its site's error rate.
fn is_down_or_failing(pool: &str, node: &NodeStatus) -> bool {
    let enabled =
        node.members.iter().filter(|it| it.pool == pool && it.admin_state == AdminState::Enabled);
    let mut enabled = enabled.peekable();
    // A node that gets no more traffic keeps its old counts.
    let is_recent = node.pools.iter().any(|it| it.name == pool && it.recent.failed_count > 0);
    node.pool_outages.iter().any(|it| it.pool == pool)
        || enabled.peek().is_some()
            && enabled.all(|it| {
                it.diagnostic.is_some() || is_recent && it.failures_in_row >= FAILURE_MIN_COUNT
            })
}

/// Whether an enabled member has never responded, and has failed requests since `since_ms`. Retries hide that from clients
/// whose requests can be repeated.
pub(crate) fn is_broken(member: &MemberStatus, since_ms: u64) -> bool {
    member.admin_state == AdminState::Enabled
        && member.responses.count == 0
        && member.failures_in_row >= FAILURE_MIN_COUNT
        && member.last_error.as_ref().is_some_and(|it| it.at_ms >= since_ms)
}

/// Whether `user` is a site that gives `pool` a share of its new clients, and keeps the others where they are.
fn splits_new_clients(config: &Config, user: &ResourceRef, pool: &str) -> bool {
    let site = config.sites.get(&user.name).filter(|_| user.kind == Kind::Site);
    site.is_some_and(|site| {
        site.spec.routes.iter().filter(|it| it.enabled).any(|route| {
            *route.persistence.as_ref().unwrap_or(&site.spec.persistence) != Persistence::default()
                && matches!(&route.action, Action::Split(it) if it.pools.iter().any(|it| it.pool == pool && it.percent > 0))
        })
    })
}

/// Each affected site or virtual server with each pool that it sends requests to.
fn needed<'a>(
    config: &Config,
    affected: &'a BTreeSet<ResourceRef>,
) -> BTreeSet<(&'a ResourceRef, String)> {
    affected
        .iter()
        .flat_map(|user| pools_of(config, user).into_iter().map(move |it| (user, it)))
        .collect()
}

/// The pools that `user` sends requests to, if it is a site or a virtual server.
pub(crate) fn pools_of(config: &Config, user: &ResourceRef) -> Vec<String> {
    let site =
        config.sites.get(&user.name).filter(|it| user.kind == Kind::Site && it.spec.is_serving());
    let server = config
        .virtual_servers
        .get(&user.name)
        .filter(|it| user.kind == Kind::VirtualServer && it.spec.enabled);
    let of_site = site.into_iter().flat_map(|it| needs::of_site(config, &it.spec).into_keys());
    let of_server = server.into_iter().flat_map(|it| needs::of_server(config, it).into_keys());
    let all = of_site.chain(of_server.map(|(kind, name)| (kind, name.to_owned())));
    all.filter(|it| it.0 == Kind::Pool).map(|it| it.1).collect()
}

/// Whether a site from labels will lose a domain. It keeps working until `delete_after_s` has passed.
fn removes_domains_later(app: &App, config: &Config, affected: &BTreeSet<ResourceRef>) -> bool {
    let is_affected =
        |kind, name: &str| affected.contains(&ResourceRef { kind, name: name.to_owned() });
    let mut plan = Plan::default();
    plan.warn(app.features.iter().flat_map(|it| it.warnings(config, &is_affected)));
    plan.diagnostics
        .iter()
        .any(|it| matches!(&*it.code, "label_domains_revoked" | "label_site_withdrawn"))
}
