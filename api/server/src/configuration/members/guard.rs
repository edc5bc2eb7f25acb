//! Refuses to take a member out of service if too few healthy members would remain.
//!
//! Each traffic node that responds must keep enough members by its own checks. Nodes that do not respond are skipped, and
//! nothing here needs a quorum.
//!
//! Invariant: a member counts as remaining only if the configuration and the node's status both say that it serves.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use ballast_model::limits::POOL_MEMBER_MAX_COUNT;
use ballast_model::spec::pool::discovered::split_name;
use ballast_model::spec::site::rollout::RolloutState;
use ballast_model::status::{Health, MemberStatus, NodeReport};
use ballast_model::{
    Action, AdminState, Config, Kind, MemberSpec, NodeRole, PoolSpec, Reference, Resource, Spec,
    message,
};
use tokio::time::Instant;

use super::member_name;
use crate::base::failure::{Answer, Failure};
use crate::context::call::Call;
use crate::peers::reports::reports;

/// How long a request that would be refused waits for checks in progress, such as those of a member enabled just before.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);
const SETTLE_PAUSE: Duration = Duration::from_millis(100);
/// Most virtual servers that a refusal names.
const NAME_MAX_COUNT: usize = 10;

/// The guard of one request.
pub(super) struct Guard {
    min_count: usize,
    /// The pool's members as each traffic node that responds sees them.
    nodes: Vec<(String, Vec<MemberStatus>)>,
}

impl Guard {
    /// Collects the health of the pool's members; none if the request needs no guard.
    ///
    /// Only a request that `drains` is guarded by default, because a drain promises to lose no request. Disabling and
    /// forcing offline are also how an operator stops a service on purpose.
    pub(super) async fn observe(call: &Call, drains: bool) -> Answer<Option<Self>> {
        let is_used = || !servers_of(&call.app.snapshot().state.config, call.name()).is_empty();
        let default = u64::from(drains && is_used());
        let min_count = call.number("min_healthy", default, 0, POOL_MEMBER_MAX_COUNT as u64)?;
        if call.flag("force")? || min_count == 0 {
            return Ok(None);
        }
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        // The pool may have been created a moment ago.
        call.app.node.wait_applied(call.app.snapshot().index, SETTLE_TIMEOUT).await;
        loop {
            let snapshot = call.snapshot();
            let config = &snapshot.state.config;
            let nodes = reports(&call.app, config).await.into_iter();
            let nodes = nodes.filter(|node| node.role == NodeRole::Traffic).filter_map(|node| {
                let mut members = node.status?.members;
                members.retain(|member| member.pool == call.name());
                Some((node.name, members))
            });
            let guard = Self { min_count: min_count as usize, nodes: nodes.collect() };
            let may_pass_soon = config.pools.get(call.name()).is_some_and(|pool| {
                guard.check(call, &pool.spec).is_err() && guard.is_settling(&pool.spec)
            });
            if !may_pass_soon || Instant::now() >= deadline {
                return Ok(Some(guard));
            }
            tokio::time::sleep(SETTLE_PAUSE).await;
        }
    }

    /// Checks that `pool` can do without the member in the call's path.
    pub(super) fn check(&self, call: &Call, pool: &PoolSpec) -> Answer<()> {
        let member = member_name(call);
        // This node's view may have changed while the request waited for its turn.
        let mut own = call.app.node.status();
        own.members.retain(|seen| seen.pool == call.name());
        let views = self.nodes.iter().map(|(node, seen)| match *node == own.name {
            true => own.members.as_slice(),
            false => seen.as_slice(),
        });
        let blind = self.nodes.is_empty().then_some(&[][..]);
        let remaining = views.chain(blind).filter_map(|seen| remaining_count(pool, &member, seen));
        match remaining.min() {
            Some(count) if count < self.min_count => Err(self.refusal(call, &member, count)),
            _ => Ok(()),
        }
    }

    /// Whether some node has yet to apply or check a member that is enabled.
    fn is_settling(&self, pool: &PoolSpec) -> bool {
        self.nodes.iter().any(|(_, seen)| {
            let seen = by_name(seen);
            pool.members.iter().filter(|member| takes_clients(member)).any(|member| {
                seen.get(&*member.name()).map_or(pool.is_monitored(member), |seen| {
                    let is_behind = seen.admin_state != AdminState::Enabled && seen.agent.is_none();
                    is_behind || seen.health == Health::Checking
                })
            })
        })
    }

    fn refusal(&self, call: &Call, member: &str, count: usize) -> Failure {
        let (pool, min_count) = (call.name(), self.min_count);
        // Only those that the caller may see.
        let mut servers = servers_of(&call.snapshot().state.config, pool);
        if servers.len() > NAME_MAX_COUNT {
            servers.truncate(NAME_MAX_COUNT);
            servers.push("…".to_owned());
        }
        let detail = match (count, servers.join(", ")) {
            (0, servers) if !servers.is_empty() => message!(
                "api.last_healthy_member",
                "without {member}, pool {pool} would have no healthy member, and these virtual \
                 servers would reject clients: {servers}. Restore another member first, or force the \
                 change",
                member,
                pool,
                servers
            ),
            _ => message!(
                "api.too_few_healthy_members",
                "without {member}, the number of healthy members in pool {pool} would be \
                 {count}, below the minimum of {min_count}. Restore another member first, or force \
                 the change",
                member,
                pool,
                count,
                min_count
            ),
        };
        Failure::new(409, "too_few_healthy_members", "Too few healthy members would remain", detail)
    }
}

/// Whether the pool is in use, and would have no healthy member on some node once all members in `leaving` are drained.
pub(crate) fn would_be_empty(
    config: &Config,
    pool: &Resource<PoolSpec>,
    leaving: &[String],
    nodes: &[NodeReport],
) -> bool {
    let nodes = nodes.iter().filter(|node| node.role == NodeRole::Traffic);
    let mut views: Vec<Vec<MemberStatus>> = nodes
        .filter_map(|node| node.status.as_ref())
        .map(|node| node.members.iter().filter(|it| it.pool == pool.name).cloned().collect())
        .collect();
    if views.is_empty() {
        views.push(Vec::new());
    }
    let is_last = |name: &String| {
        let mut spec = pool.spec.clone();
        for other in &mut spec.members {
            if other.name() != *name && leaving.iter().any(|it| *it == other.name()) {
                other.admin_state = AdminState::Draining;
            }
        }
        views.iter().any(|seen| {
            let staying =
                seen.iter().filter(|it| it.member == *name || !leaving.contains(&it.member));
            remaining_count(&spec, name, &staying.cloned().collect::<Vec<_>>()) == Some(0)
        })
    };
    leaving.iter().any(is_last) && !servers_of(config, &pool.name).is_empty()
}

/// Whether the configuration gives the member new clients.
pub(super) fn takes_clients(member: &MemberSpec) -> bool {
    member.admin_state == AdminState::Enabled && member.weight > 0
}

/// How many healthy members remain without `member`, on a node that has `seen` them. None if taking it out changes
/// nothing for new clients there.
fn remaining_count(pool: &PoolSpec, member: &str, seen: &[MemberStatus]) -> Option<usize> {
    pool.any_member(member).filter(|member| takes_clients(member))?;
    let named = by_name(seen);
    let is_healthy = |seen: &MemberStatus| {
        seen.admin_state == AdminState::Enabled
            && matches!(seen.health, Health::Up | Health::Unmonitored)
    };
    let others = || pool.members.iter().filter(|it| takes_clients(it) && it.name() != member);
    // The members of one instance share their state.
    let is_other = |seen: &MemberStatus| pool.identity_of(&seen.member) != pool.identity_of(member);
    let resolved =
        || seen.iter().filter(|seen| is_other(seen) && is_resolved_and_enabled(pool, seen));
    // The last enabled member gets clients even when it is down, if the pool ignores health.
    let may_ignore_health = pool.fail_open || pool.panic_threshold_percent.is_some();
    let is_last_resort = may_ignore_health && others().count() + resolved().count() == 0;
    // A discovered member that has left, or that this node does not see, gets no new clients here anyway.
    let is_in_use = named.get(member).is_some_and(|it| it.admin_state == AdminState::Enabled);
    if pool.member(member).is_none() && !is_in_use {
        return None;
    }
    let may_be_up =
        named.get(member).map_or(pool.monitors.is_empty(), |own| own.health != Health::Down);
    if !may_be_up && !is_last_resort {
        return None;
    }
    let declared = others().filter(|other| {
        named.get(&*other.name()).map_or(!pool.is_monitored(other), |seen| is_healthy(seen))
    });
    Some(declared.count() + resolved().filter(|seen| is_healthy(seen)).count())
}

/// Whether the member is a discovered one that the configuration gives new clients.
fn is_resolved_and_enabled(pool: &PoolSpec, seen: &MemberStatus) -> bool {
    let Some((origin, _)) = split_name(&seen.member) else { return false };
    let mut hosts = pool.dns_members.iter().filter(|it| it.host == origin).peekable();
    let is_entry_enabled = match hosts.peek() {
        Some(_) => hosts.any(|it| it.admin_state == AdminState::Enabled && it.weight > 0),
        None => !pool.services.is_empty(),
    };
    is_entry_enabled && pool.discovered_state(&seen.member).admin_state == AdminState::Enabled
}

fn by_name(seen: &[MemberStatus]) -> HashMap<&str, &MemberStatus> {
    seen.iter().map(|seen| (seen.member.as_str(), seen)).collect()
}

/// The enabled virtual servers and sites that send clients to the pool, directly or through a policy.
fn servers_of(config: &Config, pool: &str) -> Vec<String> {
    let count = |references: Vec<Reference>| {
        references
            .iter()
            .filter(|it| it.target.kind == Kind::Pool && it.target.name == pool)
            .count()
    };
    // A share of 0 gets no clients, which is how a pool is taken out of a split.
    let idle_count = |action: &Action| match action {
        Action::Split(split) => {
            split.pools.iter().filter(|it| it.pool == pool && it.percent == 0).count()
        }
        _ => 0,
    };
    let policies = config.policies.iter().filter(|policy| {
        count(policy.spec.references())
            > policy.spec.rules.iter().map(|it| idle_count(&it.action)).sum()
    });
    let policies: BTreeSet<_> = policies.map(|policy| &policy.name).collect();
    let servers = config.virtual_servers.iter().filter(|server| {
        let spec = &server.spec;
        spec.enabled
            && spec.http.force_https.is_none()
            && (count(spec.references()) > 0 || spec.all_policies().any(|it| policies.contains(it)))
    });
    let sites = config.sites.iter().filter(|site| {
        let idle = site.spec.routes.iter().map(|it| idle_count(&it.action));
        // The pool that a promoted rollout has replaced gets no new clients either.
        let replaced = site
            .spec
            .rollout
            .iter()
            .filter(|it| it.state == RolloutState::Promoted && it.stable_pool == pool);
        site.spec.is_serving()
            && count(site.spec.references()) > idle.sum::<usize>() + replaced.count()
    });
    let sites = sites.map(|site| ballast_model::spec::site::key(&site.name));
    servers.map(|server| server.name.clone()).chain(sites).collect()
}
