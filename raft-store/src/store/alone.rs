//! Continuing alone on a running node. Neither the store nor anything above it is restarted.
//!
//! ```text
//! no peer is up ─► fence the replication ─► follow a leader that does not exist ─► install its snapshot ─► elect itself
//! ```
//!
//! The snapshot is the one that [`recovery`](crate::recovery) writes for a stopped node.
//!
//! Invariant: the log does not change between reading it and installing the snapshot, and the snapshot is on disk before
//! Raft purges the log. A crash at any point leaves either the old cluster or the new one.

use std::fmt::Display;
use std::io::Cursor;
use std::sync::PoisonError;
use std::time::Duration;

use ballast_model::Origin;
use openraft::CommittedLeaderId;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::Store;
use crate::raft::Vote;
use crate::recovery::{self, DroppedNodes, RecoveryError};

/// The leader that the snapshot comes from. No node has this number.
const NO_NODE: u64 = 0;
/// How long a step may wait for Raft.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

impl Store {
    /// Drops all other nodes, so that this one has a quorum on its own. Returns once changes can be made again.
    ///
    /// The caller vouches that the other nodes are down: an unreachable node may still be serving.
    ///
    /// # Errors
    /// See [`RecoveryError`]; [`RecoveryError::PeerAlive`] while another node accepts connections.
    pub async fn continue_alone(
        &self,
        origin: Origin,
        note: Option<String>,
    ) -> Result<DroppedNodes, RecoveryError> {
        // In a task of its own: a caller that gives up must not leave elections switched off.
        let store = self.clone();
        let dropping = self.0.tasks.spawn(async move { store.drop_peers((origin, note)).await });
        dropping.await.map_err(stopped)?
    }

    async fn drop_peers(
        &self,
        author: (Origin, Option<String>),
    ) -> Result<DroppedNodes, RecoveryError> {
        let _turn = self.0.dropping.lock().await;
        let (metrics, snapshot) = (self.metrics(), self.snapshot());
        if let Err(error) = &metrics.running_state {
            return Err(stopped(self.0.unwritable.clone().unwrap_or_else(|| error.to_string())));
        }
        if metrics.membership_config.membership().voter_ids().eq([self.node_id()]) {
            return Err(match snapshot.state.config.nodes.len() {
                1 => RecoveryError::Alone(self.node_name().to_owned()),
                _ => RecoveryError::HasQuorum,
            });
        }
        recovery::check_survivor(&snapshot.state, metrics.last_applied, self.node_id())?;
        recovery::check_peers_are_down(&self.0.peers, &snapshot.state, self.node_id()).await?;

        let fence = timeout(STEP_TIMEOUT, self.0.fence.write()).await.map_err(stopped)?;
        self.0.raft.runtime_config().elect(false);
        let replaced = self.replace_log(author).await;
        self.stand_for_election().await;
        drop(fence);
        let dropped = replaced?;
        tracing::warn!(dropped = dropped.nodes.join(", "), "this node is continuing alone");
        let leading = self.0.raft.wait(Some(STEP_TIMEOUT));
        let leads = leading.metrics(super::status::leads_with_quorum, "leading alone").await;
        if let Err(error) = leads {
            tracing::warn!(%error, "this node is continuing alone, but is not the leader yet");
        } else if let Err(error) = self.merge_pending().await {
            tracing::warn!(%error, "cannot merge pending member changes yet");
        }
        Ok(dropped)
    }

    async fn replace_log(
        &self,
        author: (Origin, Option<String>),
    ) -> Result<DroppedNodes, RecoveryError> {
        let raft = &self.0.raft;
        let vote = timeout(STEP_TIMEOUT, self.step_down()).await.map_err(stopped)??;
        let committed = raft.with_raft_state(|state| state.committed).await.map_err(stopped)?;
        if !self.wait_applied(committed.map_or(0, |last| last.index), STEP_TIMEOUT).await {
            return Err(stopped("committed entries are not being applied"));
        }
        let storage = self.0.storage.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let (mut log, machine) = storage.ok_or_else(|| stopped("the store is closed"))?;
        let mut machine = spawn_blocking(move || machine.fork()).await.map_err(stopped)?;
        let (last, _) = recovery::apply_whole_log(&mut log, &mut machine).await?;
        let (node_id, whole) = (self.node_id(), machine.published().overlay.committed());
        let last = recovery::check_survivor(&whole.state, last, node_id)?;
        let after = (CommittedLeaderId::new(vote.leader_id.term, NO_NODE), last.index);
        let writing =
            spawn_blocking(move || recovery::write_alone(&machine, node_id, after, author));
        let (dropped, stored) = writing.await.map_err(stopped)??;
        let snapshot =
            openraft::Snapshot { meta: stored.meta, snapshot: Box::new(Cursor::new(stored.data)) };
        raft.install_full_snapshot(vote, snapshot).await.map_err(stopped)?;
        Ok(dropped)
    }

    /// Makes this node follow [`NO_NODE`] in a new term, so that it appends and commits nothing. Returns that vote.
    async fn step_down(&self) -> Result<Vote, RecoveryError> {
        let raft = &self.0.raft;
        loop {
            let term = raft.with_raft_state(|state| state.vote_ref().leader_id.term).await;
            let vote = Vote::new_committed(term.map_err(stopped)? + 1, NO_NODE);
            let heartbeat = AppendEntriesRequest {
                vote,
                prev_log_id: None,
                entries: Vec::new(),
                leader_commit: None,
            };
            // An election that was under way may have raised the term once more.
            let response = raft.append_entries(heartbeat).await.map_err(stopped)?;
            if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
                return Ok(vote);
            }
        }
    }
}

fn stopped(why: impl Display) -> RecoveryError {
    RecoveryError::Stopped(why.to_string())
}
