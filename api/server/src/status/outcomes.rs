//! Pools, virtual servers and sites whose clients fail, whatever the cause and whatever the monitors say.

use std::collections::BTreeMap;

use ballast_model::diagnostic::{ServingProblem, Severity, SiteProblem};
use ballast_model::ha::{GroupState, GroupStatus};
use ballast_model::status::{NodeReport, NodeStatus, Outcomes, Trouble, Verdict};
use ballast_model::{Config, Diagnostic, Kind, ResourceRef};

use super::members::observers;

/// How long after a failover the old owner can have outcomes: its last requests time out, and their window passes.
const HANDED_OVER_MS: u64 = 90_000;
/// For this long after traffic has resumed, even the latest outcomes may be from before the pause.
const LATEST_MS: u64 = 6_000;
/// The longest window of outcomes.
const WINDOW_MAX_MS: u64 = 60_000;

/// The critical problems first, and among them the pools, because they cause the others.
pub(super) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let mut all = BTreeMap::<(Kind, &str), Vec<(&str, Outcomes)>>::new();
    for (node, status) in observers(nodes) {
        let servers = status.virtual_servers.iter().map(|it| {
            let of_older_node = Outcomes::new(it.recent_response_count, it.recent_5xx_count);
            let recent =
                with_its_sites(config, status, &it.name, it.recent.unwrap_or(of_older_node));
            (Kind::VirtualServer, &it.name, recent)
        });
        let sites = status.sites.iter().map(|it| (Kind::Site, &it.name, it.recent));
        let pools = status.pools.iter().map(|it| (Kind::Pool, &it.name, it.recent));
        let is_past = past_failures(status);
        for (kind, name, mut outcomes) in servers.chain(sites).chain(pools) {
            if is_past(&outcomes) {
                outcomes.failed_count = 0;
            }
            all.entry((kind, name)).or_default().push((node, outcomes));
        }
    }
    let former_owners: Vec<_> =
        observers(nodes).into_iter().filter(|it| has_handed_over(it.1)).map(|it| it.0).collect();
    let problems = all.into_iter().filter_map(|((kind, name), mut by_node)| {
        let is_served = |it: &Outcomes| !it.is_empty() && !it.is_stale && it.failed_count == 0;
        if by_node.iter().any(|(node, it)| is_served(it) && !former_owners.contains(node)) {
            by_node.retain(|(node, _)| !former_owners.contains(node));
        }
        by_node.retain(|(node, it)| !(it.is_stale && former_owners.contains(node)));
        Some((kind, problem(config, (kind, name), Outcomes::judge(&by_node)?)?))
    });
    let mut problems: Vec<_> = problems.collect();
    problems.sort_by_key(|(kind, it)| (it.severity != Severity::Critical, *kind != Kind::Pool));
    problems.into_iter().map(|(_, problem)| problem).collect()
}

/// Whether a node has just given up its last traffic group.
fn has_handed_over(status: &NodeStatus) -> bool {
    left_last_group_at_ms(status)
        .is_some_and(|it| it.abs_diff(ballast_clock::now_ms()) < HANDED_OVER_MS)
}

/// After a failback, tests whether outcomes hold only the failures that had caused the failover.
pub(super) fn past_failures(status: &NodeStatus) -> impl Fn(&Outcomes) -> bool + use<> {
    let groups = status.ha.iter().flat_map(|it| &it.groups);
    // It has started, become the owner, and given the group up before.
    let back = groups.filter(|it| it.state == GroupState::Active && it.transitions_total > 3);
    let ago_ms =
        back.map(|it| it.since_ms.abs_diff(ballast_clock::now_ms())).min().unwrap_or(u64::MAX);
    move |it| ago_ms < LATEST_MS || ago_ms < WINDOW_MAX_MS && it.latest_failed_count == 0
}

/// When a node gave up its last traffic group. None if it owns one, or never has.
pub(super) fn left_last_group_at_ms(status: &NodeStatus) -> Option<u64> {
    let groups = || status.ha.iter().flat_map(|it| &it.groups);
    // A node that has only started has had one transition.
    let left =
        groups().filter(|it: &&GroupStatus| it.transitions_total > 2).map(|it| it.since_ms).max();
    left.filter(|_| groups().all(|it| it.state != GroupState::Active))
}

/// A virtual server that only has sites counts only the connections that fail before they reach one. The requests that
/// its sites serve belong in the same ratio.
fn with_its_sites(config: &Config, status: &NodeStatus, server: &str, own: Outcomes) -> Outcomes {
    let is_for_sites = || config.virtual_servers.get(server).is_some_and(|it| it.spec.sites_only);
    if own.failed_count == 0 || !is_for_sites() {
        return own;
    }
    let is_on_it = |site: &str| {
        config
            .sites
            .get(site)
            .is_some_and(|it| config.servers_of(&it.spec).any(|it| it.name == server))
    };
    let sites = status.sites.iter().filter(|it| !it.recent.is_stale && is_on_it(&it.name));
    match sites.map(|it| it.recent.count.saturating_sub(it.recent.failed_count)).sum() {
        0 => own,
        _ if own.is_stale => Outcomes::default(),
        served_count => Outcomes { count: own.count.saturating_add(served_count), ..own },
    }
}

fn problem(
    config: &Config,
    (kind, name): (Kind, &str),
    verdict: Verdict<'_>,
) -> Option<Diagnostic> {
    let Outcomes { count: response_count, failed_count: error_count, .. } = verdict.outcomes;
    let nodes = verdict.nodes.into_iter().map(str::to_owned).collect();
    let is_out_of_service = match kind {
        Kind::Site => !config.sites.get(name)?.spec.is_serving(),
        Kind::VirtualServer => config.virtual_servers.get(name).is_some_and(|it| !it.spec.enabled),
        // After a rollback, its last requests time out.
        _ => {
            let pool = ResourceRef { kind, name: name.to_owned() };
            config.pools.get(name).is_some() && config.referrers(&pool).is_empty()
        }
    };
    let name = name.to_owned();
    Some(match (kind, verdict.trouble) {
        _ if is_out_of_service => return None,
        // The sites and virtual servers that use it report that.
        (Kind::Pool, Trouble::Degraded) => return None,
        (Kind::Pool, Trouble::Failing) => {
            ServingProblem::PoolFailing { pool: name, error_count, response_count, nodes }.into()
        }
        (Kind::Site, Trouble::Degraded) => {
            SiteProblem::Degraded { site: name, error_count, response_count, nodes }.into()
        }
        (Kind::Site, Trouble::Failing) => {
            SiteProblem::ServerErrors { site: name, error_count, response_count, nodes }.into()
        }
        (_, Trouble::Degraded) => {
            ServingProblem::Degraded { virtual_server: name, error_count, response_count, nodes }
                .into()
        }
        (_, Trouble::Failing) => ServingProblem::ServerErrors {
            virtual_server: name,
            error_count,
            response_count,
            nodes,
        }
        .into(),
    })
}

#[cfg(test)]
mod tests;
