//! What this node knows of the replication, honestly.

use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_model::status::RaftStatus;
use ballast_model::{Message, NodeRole, Snapshot, message};
use openraft::ServerState;
use tokio::time::Instant;

use super::lag::LogEnds;
use super::{ProposeError, QUORUM_SILENT_AFTER, Store};
use crate::identity::known_peers::KnownPeer;
use crate::raft::RaftMetrics;

impl Store {
    pub(super) fn metrics(&self) -> RaftMetrics {
        self.0.raft.metrics().borrow().clone()
    }

    pub(super) fn raft_status(&self) -> RaftStatus {
        let metrics = self.metrics();
        RaftStatus {
            state: state_name(metrics.state).to_owned(),
            leader_id: metrics.current_leader,
            term: metrics.current_term,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            applied_index: self.snapshot().index,
            voters: settled_voters(&metrics),
            has_quorum: self.has_quorum(&metrics),
            copies: self.0.contact.starts.copies(),
            lagging: self.lagging(&metrics),
            missing_index: self.missing_index(),
            pending_members: self.pending_members(),
            pending_actions: self.pending_actions(),
            disk: self.disk_status(metrics.running_state.is_err()),
        }
    }

    /// Whether the replication has stopped on this node, as it does when the disk takes no writes.
    pub fn has_failed(&self) -> bool {
        self.0.raft.metrics().borrow().running_state.is_err() || self.0.flushes.has_failed()
    }

    /// The error for a request that found the store stopped.
    pub(super) fn why_stopped(&self) -> ProposeError {
        let (Err(fatal), false) = (self.metrics().running_state, self.has_ended()) else {
            return ProposeError::Stopped;
        };
        let mut why = match self.is_disk_full() {
            true => message!(
                "store.disk_full",
                "the disk of {node} is full; free at least 16 MiB on the file system of its \
                 state directory",
                node = self.node_name()
            ),
            false => self
                .0
                .unwritable
                .as_ref()
                .map_or_else(|| Message::verbatim(fatal), Message::verbatim),
        };
        let snapshot = self.snapshot();
        let (writable, mut nodes) = (self.peers_with_quorum(), snapshot.state.config.nodes.iter());
        if let Some(node) = nodes.find(|node| writable.contains(&node.spec.node_id)) {
            why = message!(
                "store.use_other_node",
                "{why}. Until then, send the change to {node}",
                why,
                node = node.name
            );
        }
        ProposeError::StoreFailed { why }
    }

    pub(super) fn note_log_end(&self, metrics: &RaftMetrics) {
        let leads = metrics.state == ServerState::Leader;
        let end = leads.then(|| metrics.last_log_index.unwrap_or(0));
        self.log_ends().note(end, Instant::now());
    }

    /// On the leader: the voters that lack entries which they should have by now.
    fn lagging(&self, metrics: &RaftMetrics) -> Vec<u64> {
        let Some(replication) = &metrics.replication else { return Vec::new() };
        let due = self.log_ends().due(Instant::now());
        let lags = |voter: &u64| {
            let matched = replication.get(voter).copied().flatten();
            *voter != self.node_id() && matched.map_or(0, |matched| matched.index) < due
        };
        settled_voters(metrics).into_iter().filter(lags).collect()
    }

    fn log_ends(&self) -> MutexGuard<'_, LogEnds> {
        self.0.log_ends.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// On the leader: a quorum has answered lately. Elsewhere: a leader that said so has written
    /// lately.
    pub(super) fn has_quorum(&self, metrics: &RaftMetrics) -> bool {
        if metrics.running_state.is_err() {
            return false;
        }
        if metrics.state == ServerState::Leader {
            return leads_with_quorum(metrics);
        }
        metrics.current_leader.is_some() && self.0.contact.leader_has_quorum()
    }

    /// Why there is no quorum, in a sentence.
    pub(super) fn why_no_quorum(&self) -> Message {
        let metrics = self.metrics();
        let snapshot = self.snapshot();
        let name_of = |node_id: u64| {
            let mut nodes = snapshot.state.config.nodes.iter();
            let node = nodes.find(|node| node.spec.node_id == node_id);
            node.map_or_else(
                || format!("node {node_id}"),
                |node| format!("{} ({})", node.name, node.spec.cluster_address),
            )
        };
        let voters: Vec<u64> = metrics.membership_config.membership().voter_ids().collect();
        if voters.is_empty() {
            return message!("store.not_contacted", "the cluster has not contacted this node yet");
        }
        let writable: Vec<_> = self.peers_with_quorum().into_iter().map(name_of).collect();
        if !writable.is_empty() {
            return message!(
                "store.leader_unreachable",
                "this node has lost contact with the leader, but the cluster has a quorum; send \
                 the change to one of these nodes: {nodes}",
                nodes = writable.join(", ")
            );
        }
        let size = message!(
            "store.quorum_size",
            "a quorum requires {needed} of the {total} voting nodes",
            needed = voters.len() / 2 + 1,
            total = voters.len()
        );
        let others = voters.iter().filter(|voter| **voter != self.node_id());
        let silent: Vec<_> = others
            .filter_map(|voter| {
                let silence = self.0.contact.silence(*voter)?;
                Some(match silence {
                    Some(silence) => message!(
                        "store.silent_for",
                        "{node} for {seconds} s",
                        node = name_of(*voter),
                        seconds = silence.as_secs()
                    ),
                    None => message!(
                        "store.silent_since_start",
                        "{node} since this node started",
                        node = name_of(*voter)
                    ),
                })
            })
            .collect();
        let full: Vec<_> = self.peers_with_full_disk().into_iter().map(name_of).collect();
        let is_cut_off = full.is_empty() && !silent.is_empty() && silent.len() + 1 == voters.len();
        let mut clauses = vec![size];
        if !silent.is_empty() {
            clauses.push(message!(
                "store.unreachable_nodes",
                "unreachable from this node: {nodes}",
                nodes = Message::list(silent)
            ));
        } else if full.is_empty() {
            clauses.push(message!(
                "store.no_leader_yet",
                "all are reachable, but no leader has been elected yet; if this lasts, check that no \
                 firewall blocks this node's cluster port"
            ));
        }
        for node in full {
            clauses.push(message!(
                "store.voter_disk_full",
                "{node} cannot vote because its disk is full",
                node
            ));
        }
        let why = Message::clauses(clauses);
        if !is_cut_off {
            return why;
        }
        message!(
            "store.cut_off_advice",
            "{why}. Members can still be drained, disabled and enabled on a traffic node. If \
             this is the only remaining node, `ballastctl cluster continue-alone` makes the \
             configuration writable",
            why
        )
    }

    /// Resolves when this node can't go on.
    pub(super) async fn wait_for_failure(&self) -> StoreFailure {
        let mut metrics = self.0.raft.metrics();
        let mut memberships = self.0.raft.metrics();
        let mut removed = self.0.contact.removed();
        let mut copied = self.0.contact.starts.copied();
        let mut snapshots = self.watch();
        let node_id = self.node_id();
        let stopped = async {
            if let Some(why) = &self.0.unwritable {
                return why.clone();
            }
            // Cancel-safe: both branches only wait.
            let fatal = tokio::select! {
                biased;
                fatal = metrics.wait_for(|metrics| metrics.running_state.is_err()) => fatal,
                () = self.0.flushes.failed() => return "the store has failed: cannot flush the log".to_owned(),
            };
            match fatal {
                Ok(metrics) => match &metrics.running_state {
                    Err(fatal) => format!("the store has failed: {fatal}"),
                    Ok(()) => String::new(),
                },
                Err(_) => "the store has failed".to_owned(),
            }
        };
        let gone = async {
            let told = removed.wait_for(|removed| *removed);
            // Removed from the configuration, it takes part until it is out of the membership: its
            // vote may be needed for that.
            let seen = async {
                let is_removed = |snapshot: &Arc<Snapshot>| {
                    snapshot.state.cluster.removed_node_ids.contains(&node_id)
                };
                let _ = snapshots.wait_for(is_removed).await;
                let is_out = |metrics: &RaftMetrics| {
                    metrics.membership_config.membership().get_node(&node_id).is_none()
                };
                let _ = memberships.wait_for(is_out).await;
            };
            tokio::select! {
                _ = told => {}
                () = seen => {}
            }
        };
        let copied = async {
            let why = copied.wait_for(Option::is_some).await;
            why.ok().and_then(|why| why.clone()).unwrap_or_default()
        };
        let why = tokio::select! {
            why = copied => StoreFailure::Copy(why),
            why = stopped => StoreFailure::Broken(why),
            () = gone => self.note_removal(),
            role = self.wait_for_new_role() => StoreFailure::Reassigned(role),
            () = self.wait_for_new_keys() => StoreFailure::Rekeyed,
        };
        if self.0.stop.is_cancelled() {
            std::future::pending::<()>().await;
        }
        why
    }

    /// Why this node is out. This is stored, so that it takes no floating address after a restart, even if it reaches nobody.
    fn note_removal(&self) -> StoreFailure {
        if !self.0.contact.is_dropped() {
            if let Err(error) = self.identity().note_removed() {
                tracing::warn!(%error, "cannot record that this node was removed");
            }
            return StoreFailure::Removed;
        }
        let peers = KnownPeer::all_but(&self.snapshot().state, self.node_id());
        if let Err(error) = self.identity().note_dropped(&peers) {
            tracing::warn!(%error, "cannot record that this node was dropped");
        }
        StoreFailure::Dropped
    }

    /// Resolves when the cluster has given this node another role; the next start knows it.
    async fn wait_for_new_role(&self) -> NodeRole {
        let mut snapshots = self.watch();
        let new_role = |snapshot: &Snapshot| {
            let known = self.identity().node_file();
            let mut nodes = snapshot.state.config.nodes.iter();
            let node = nodes.find(|node| node.spec.node_id == known.node_id)?;
            // After a start, what is applied may be older than what the identity was told.
            let is_news = node.spec.role != known.role && node.revision > known.role_since;
            is_news.then_some((node.spec.role, node.revision))
        };
        let found = {
            let seen = snapshots.wait_for(|snapshot| new_role(snapshot).is_some()).await;
            seen.ok().and_then(|snapshot| new_role(&snapshot))
        };
        let Some((role, since)) = found else { return std::future::pending().await };
        if let Err(error) = self.identity().note_role(role, since) {
            tracing::error!(%error, "cannot record this node's new role");
        }
        role
    }
}

/// Who votes whichever way a change of the membership ends: while one is on its way, both the old
/// and the new voters must agree (Raft dissertation §4.3), and a node that is only in one of them
/// can't be counted on to replace another yet.
fn settled_voters(metrics: &RaftMetrics) -> Vec<u64> {
    let membership = metrics.membership_config.membership();
    let votes_everywhere =
        |voter: &u64| membership.get_joint_config().iter().all(|config| config.contains(voter));
    membership.voter_ids().filter(votes_everywhere).collect()
}

/// Why a store can't go on by itself.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreFailure {
    /// Its disk failed, or is full: what it knows is still true, and gets old.
    #[error("{0}")]
    Broken(String),
    /// The node was removed from the cluster.
    #[error(
        "this node was removed from the cluster; to add it back, join again with an empty state \
         directory"
    )]
    Removed,
    /// The cluster continued alone without this node.
    #[error(
        "the cluster continued alone while this node was down, so this node will not take any \
         addresses. Run `ballastd rejoin` on this machine to restore it"
    )]
    Dropped,
    /// Another process is this node.
    #[error("{0}")]
    Copy(String),
    /// The cluster has given the node another role.
    #[error("this node's role changed to {}; restart ballastd", .0.as_str())]
    Reassigned(NodeRole),
    /// The cluster changes its keys, and it is this node's turn.
    #[error("this node's keys were rotated; restart ballastd")]
    Rekeyed,
}

pub(super) fn leads_with_quorum(metrics: &RaftMetrics) -> bool {
    let silence = metrics.millis_since_quorum_ack.map(Duration::from_millis);
    metrics.state == ServerState::Leader
        && silence.is_some_and(|silence| silence < QUORUM_SILENT_AFTER)
}

fn state_name(state: ServerState) -> &'static str {
    match state {
        ServerState::Learner => "learner",
        ServerState::Follower => "follower",
        ServerState::Candidate => "candidate",
        ServerState::Leader => "leader",
        ServerState::Shutdown => "stopped",
    }
}
