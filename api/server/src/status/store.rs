//! Problems of each node's store: a stale configuration, the disk, pending member changes, and dropped nodes.

use ballast_model::diagnostic::{ClusterProblem, HaProblem};
use ballast_model::ha::GroupState;
use ballast_model::status::{NodeReport, NodeStatus, RaftStatus};
use ballast_model::{Diagnostic, State};

/// That there is no quorum, with the causes. `missing` are the voters that do not respond.
pub(super) fn quorum_lost(
    raft: &RaftStatus,
    missing: Vec<String>,
    nodes: &[NodeReport],
) -> ClusterProblem {
    let voters = statuses(nodes).filter(|node| raft.voters.contains(&node.node_id));
    let full = voters.filter(|node| node.raft.disk.is_some_and(|disk| disk.full));
    let is_advertising = |name: &&String| {
        let mut groups = statuses(nodes).flat_map(|node| &node.ha).flat_map(|ha| &ha.groups);
        groups.any(|it| it.state == GroupState::Backup && it.heard.as_ref() == Some(*name))
    };
    ClusterProblem::QuorumLost {
        answering_count: raft.voters.len() - missing.len(),
        voter_count: raft.voters.len(),
        disk_full: full.map(|node| node.name.clone()).collect(),
        advertising: missing.iter().filter(is_advertising).cloned().collect(),
        missing,
    }
}

/// That the node that was asked has no quorum while others do. `raft` is its own status.
pub(super) fn outside_majority(raft: &RaftStatus, nodes: &[NodeReport]) -> Option<ClusterProblem> {
    let writable =
        statuses(nodes).filter(|node| node.raft.has_quorum && node.raft.leader_id.is_some());
    let writable_nodes: Vec<_> = writable.map(|node| node.name.clone()).collect();
    // Its own report is newer than `raft`, and may have a quorum again.
    let is_outside = !raft.has_quorum && statuses(nodes).any(|node| !node.raft.has_quorum);
    (is_outside && !writable_nodes.is_empty())
        .then_some(ClusterProblem::OutsideMajority { writable_nodes })
}

/// What the nodes report of their stores.
pub(super) fn problems(nodes: &[NodeReport]) -> Vec<ClusterProblem> {
    let mut problems = Vec::new();
    for NodeStatus { name, raft, .. } in statuses(nodes) {
        let node = || name.clone();
        problems.extend(raft.disk.and_then(|disk| match disk.full {
            true => Some(ClusterProblem::DiskFull { node: node() }),
            false => disk.is_nearly_full().then(|| ClusterProblem::DiskNearlyFull {
                node: node(),
                free_bytes: disk.free_bytes,
            }),
        }));
        problems.extend(raft.missing_index.map(|missing_index| ClusterProblem::NodeStale {
            node: node(),
            applied_index: raft.applied_index,
            missing_index,
        }));
        problems.extend(raft.pending_members.iter().map(|change| {
            ClusterProblem::MemberChangePending {
                node: node(),
                pool: change.pool.clone(),
                member: change.member.clone(),
                admin_state: change.admin_state.as_str().to_owned(),
                actor: change.actor.clone(),
            }
        }));
        problems.extend(raft.pending_actions.iter().map(|it| ClusterProblem::ActionPending {
            node: node(),
            kind: it.kind.singular().to_owned(),
            name: it.name.clone(),
        }));
    }
    problems
}

/// Nodes that were dropped and have not rejoined, and the traffic groups that this leaves without a standby.
pub(crate) fn dropped(state: &State) -> Vec<Diagnostic> {
    let nodes = state.cluster.dropped.iter().map(|it| it.node.name.clone());
    let mut problems: Vec<Diagnostic> =
        nodes.map(|node| ClusterProblem::NodeDropped { node }.into()).collect();
    let Some(survivor) = state.sole_survivor() else { return problems };
    for group in state.config.vrrp_groups() {
        // A foreign router may be the standby.
        if group.spec.enabled && group.spec.foreign_routers.is_empty() {
            let (group, owner) = (group.name.clone(), survivor.to_owned());
            problems.push(HaProblem::NoStandby { group, owner, excluded_nodes: Vec::new() }.into());
        }
    }
    problems
}

fn statuses(nodes: &[NodeReport]) -> impl Iterator<Item = &NodeStatus> {
    nodes.iter().filter_map(|node| node.status.as_ref())
}
