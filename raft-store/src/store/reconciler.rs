//! Who takes part in the replication: the leader makes Raft's membership follow the nodes of the
//! configuration.
//!
//! ```text
//! joined ──► learner ──► caught up and in contact ──► voter ──► removed from the configuration ──► out
//! ```
//!
//! Invariant: a node leaves the membership only when the log says that it was removed, never because
//! it is missing from what this node happens to know; and no step makes a set of voters that lacks a
//! quorum in contact, for such a set could never decide on anything again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::format::FORMAT;
use ballast_model::{Command, CommandBody, Origin, Snapshot};
use openraft::{BasicNode, ChangeMembers, Membership};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::proposing::ReadAnswer;
use super::status::leads_with_quorum;
use super::{METRICS_PAUSE, Store};
use crate::raft::{LogId, RaftMetrics};

/// Entries that a learner may lack and still be called caught up.
const CAUGHT_UP_MAX_COUNT: u64 = 64;
const TICK: Duration = Duration::from_secs(1);
const STEP_TIMEOUT: Duration = Duration::from_secs(15);

/// One change of the membership.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    AddLearner {
        node_id: u64,
        address: String,
    },
    Promote {
        node_id: u64,
    },
    Demote {
        node_id: u64,
    },
    RemoveVoter {
        node_id: u64,
    },
    RemoveLearner {
        node_id: u64,
    },
    /// A change that a former leader left half done.
    Finish {
        voters: BTreeSet<u64>,
    },
}

/// What decides on the next step.
struct Facts<'a> {
    /// Those of `wanted` that are to stay learners.
    non_voters: BTreeSet<u64>,
    /// Nodes of the configuration, and where they are.
    wanted: BTreeMap<u64, &'a str>,
    removed: &'a BTreeSet<u64>,
    membership: &'a Membership<u64, BasicNode>,
    replication: &'a BTreeMap<u64, Option<LogId>>,
    last_log_index: u64,
    in_contact: &'a dyn Fn(u64) -> bool,
}

impl Store {
    /// Keeps the addresses of the nodes, and what is said of the quorum, up to date.
    pub(super) async fn follow_cluster(self) {
        let mut metrics = self.0.raft.metrics();
        let mut snapshots = self.watch();
        let mut tick = interval(TICK);
        // What was on the disk at the start is no change to be told of.
        self.learn_nodes();
        loop {
            let now = metrics.borrow_and_update().clone();
            self.0.contact.set_quorum_as_leader(leads_with_quorum(&now));
            self.note_log_end(&now);
            if self.has_quorum(&now) {
                self.0.contact.note_quorum();
            }
            if snapshots.has_changed().unwrap_or(false) {
                self.learn_nodes();
                snapshots.mark_unchanged();
            }
            tokio::select! {
                changed = metrics.changed() => if changed.is_err() { return },
                changed = snapshots.changed() => {
                    if changed.is_err() { return }
                    self.learn_nodes();
                }
                _ = tick.tick() => {}
                () = self.0.stop.cancelled() => return,
            }
        }
    }

    pub(super) fn learn_nodes(&self) {
        let snapshot = self.snapshot();
        if snapshot.state.cluster.uid.is_empty() {
            // A new node has only the list that it got when it joined.
            for peer in self.identity().known_peers().into_iter().flatten() {
                self.0.peers.learn_new(peer.node_id, &peer.address);
            }
            return;
        }
        let nodes = &snapshot.state.config.nodes;
        // This one, too: it looks who answers at its address.
        for node in nodes.iter() {
            self.0.peers.learn(node.spec.node_id, &node.spec.cluster_address);
        }
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        let is_kept = |node_id| {
            membership.get_node(&node_id).is_some()
                || nodes.iter().any(|node| node.spec.node_id == node_id)
        };
        self.0.peers.retain(is_kept);
        self.0.contact.starts.retain(is_kept);
    }

    /// Takes one step after the other while this node leads.
    pub(super) async fn reconcile_membership(self) {
        let mut metrics = self.0.raft.metrics();
        let mut snapshots = self.watch();
        let mut tick = interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::time::sleep(METRICS_PAUSE).await;
            tokio::select! {
                changed = metrics.changed() => if changed.is_err() { return },
                changed = snapshots.changed() => if changed.is_err() { return },
                _ = tick.tick() => {}
                () = self.0.stop.cancelled() => return,
            }
            if self.next_step().is_none() {
                continue;
            }
            // What is known here may be old news; a quorum's word makes it current.
            let confirmed = self.0.stop.run_until_cancelled(self.read_index_here()).await;
            if !matches!(confirmed, Some(ReadAnswer::Index { .. })) {
                self.pause().await;
                continue;
            }
            let Some(step) = self.next_step() else { continue };
            tracing::info!(?step, "changing Raft membership");
            let taken = timeout(STEP_TIMEOUT, self.take(&step));
            match self.0.stop.run_until_cancelled(taken).await {
                None => return,
                Some(Ok(Ok(()))) => {}
                Some(Ok(Err(why))) => {
                    tracing::warn!(?step, why, "Raft membership change failed");
                    self.pause().await;
                }
                Some(Err(_)) => {
                    tracing::warn!(?step, "Raft membership change timed out");
                }
            }
        }
    }

    /// Tells the cluster what this node reads, where it believes something else: after an upgrade.
    pub(super) async fn announce_format(self) {
        let node_id = self.node_id();
        let is_wrong = |snapshot: &Arc<Snapshot>| {
            let mut nodes = snapshot.state.config.nodes.iter();
            nodes.any(|node| node.spec.node_id == node_id)
                && snapshot.state.format_of(node_id) != FORMAT
        };
        let mut snapshots = self.watch();
        loop {
            let wrong = async { snapshots.wait_for(is_wrong).await.is_ok() };
            if self.0.stop.run_until_cancelled(wrong).await != Some(true) {
                return;
            }
            let origin =
                Origin { actor: format!("node/{}", self.node_name()), ..Origin::default() };
            let body = CommandBody::AnnounceFormat { node_id, format: FORMAT };
            let command = Command { origin, at_ms: now_ms(), idempotency: None, note: None, body };
            if let Err(error) = self.propose(command).await {
                tracing::debug!(%error, "cannot announce this node's supported data format yet");
                self.pause().await;
            }
        }
    }

    async fn pause(&self) {
        self.0.stop.run_until_cancelled(tokio::time::sleep(TICK)).await;
    }

    fn next_step(&self) -> Option<Step> {
        let metrics: RaftMetrics = self.metrics();
        let replication = metrics.replication.as_ref()?;
        if !leads_with_quorum(&metrics) {
            return None;
        }
        let snapshot = self.snapshot();
        let config = &snapshot.state.config;
        let (nodes, non_voters) =
            (config.nodes.iter(), config.nodes.iter().filter(|it| !config.is_voter(&it.spec)));
        next_step(&Facts {
            non_voters: non_voters.map(|node| node.spec.node_id).collect(),
            wanted: nodes
                .map(|node| (node.spec.node_id, node.spec.cluster_address.as_str()))
                .collect(),
            removed: &snapshot.state.cluster.removed_node_ids,
            membership: metrics.membership_config.membership(),
            replication,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            in_contact: &|node_id| self.is_in_contact(node_id),
        })
    }

    /// Whether a node has taken part in the replication lately, as its leader sees it; this one does.
    pub(super) fn is_in_contact(&self, node_id: u64) -> bool {
        node_id == self.node_id() || self.0.contact.is_replicating(node_id)
    }

    async fn take(&self, step: &Step) -> Result<(), String> {
        let raft = &self.0.raft;
        let taken = match step {
            Step::AddLearner { node_id, address } => {
                raft.add_learner(*node_id, BasicNode::new(address), false).await
            }
            Step::Promote { node_id } => {
                let voters = BTreeSet::from([*node_id]);
                raft.change_membership(ChangeMembers::AddVoterIds(voters), true).await
            }
            Step::RemoveVoter { node_id } | Step::Demote { node_id } => {
                let metrics = self.metrics();
                let membership = metrics.membership_config.membership();
                let voters: BTreeSet<u64> = membership.voter_ids().collect();
                if self.silent_without(&voters, *node_id).await.is_some() {
                    return Err("too few of the remaining nodes are responding".to_owned());
                }
                let voters = BTreeSet::from([*node_id]);
                let stays = matches!(step, Step::Demote { .. });
                raft.change_membership(ChangeMembers::RemoveVoters(voters), stays).await
            }
            Step::RemoveLearner { node_id } => {
                let nodes = BTreeSet::from([*node_id]);
                raft.change_membership(ChangeMembers::RemoveNodes(nodes), false).await
            }
            Step::Finish { voters } => {
                let voters = voters.clone();
                raft.change_membership(ChangeMembers::ReplaceAllVoters(voters), true).await
            }
        };
        taken.map(|_| ()).map_err(|e| e.to_string())
    }
}

fn next_step(facts: &Facts<'_>) -> Option<Step> {
    let configs = facts.membership.get_joint_config();
    let voters = configs.last()?;
    if configs.len() > 1 {
        return Some(Step::Finish { voters: voters.clone() });
    }
    let members: BTreeSet<u64> = facts.membership.nodes().map(|(node_id, _)| *node_id).collect();
    for &node_id in members.intersection(facts.removed) {
        if !voters.contains(&node_id) {
            return Some(Step::RemoveLearner { node_id });
        }
        // What can't be now waits, and nothing else waits for it.
        if can_spare(voters, node_id, facts.in_contact) {
            return Some(Step::RemoveVoter { node_id });
        }
    }
    for (&node_id, address) in &facts.wanted {
        if !members.contains(&node_id) {
            return Some(Step::AddLearner { node_id, address: (*address).to_owned() });
        }
        let is_to_vote = !facts.non_voters.contains(&node_id);
        if is_to_vote && !voters.contains(&node_id) && is_caught_up(facts, node_id) {
            return Some(Step::Promote { node_id });
        }
    }
    let mut demoted = facts.non_voters.intersection(voters).copied();
    demoted
        .find(|it| can_spare(voters, *it, facts.in_contact))
        .map(|node_id| Step::Demote { node_id })
}

/// Whether a quorum of the voters that remain without `node_id` is in contact.
fn can_spare(voters: &BTreeSet<u64>, node_id: u64, in_contact: impl Fn(u64) -> bool) -> bool {
    let remaining = voters.iter().filter(|voter| **voter != node_id);
    let live_count = remaining.clone().filter(|voter| in_contact(**voter)).count();
    live_count > remaining.count() / 2
}

/// A learner becomes a voter when it counts at once: a quorum that waits for one who has yet to read
/// the log is no quorum.
fn is_caught_up(facts: &Facts<'_>, node_id: u64) -> bool {
    let matched = facts.replication.get(&node_id).copied().flatten();
    matched.is_some_and(|matched| matched.index + CAUGHT_UP_MAX_COUNT >= facts.last_log_index)
        && (facts.in_contact)(node_id)
}

#[cfg(test)]
mod tests;
