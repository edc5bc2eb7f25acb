//! How far the other nodes have come. Each node asks all others, so that it notices that it is stale even when it does not
//! hear the leader or its own disk hangs.
//!
//! Invariant: it observes and never decides; an entry that any node has applied is committed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use ballast_model::format::OPERATIONS;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::Store;
use super::lag::LogEnds;
use crate::transport::PROGRESS;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a start waits for nodes that do not respond.
const START_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a node's report of a quorum counts.
const QUORUM_VALID_FOR: Duration = Duration::from_secs(3);

/// What a node reports of itself.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Progress {
    applied_index: u64,
    has_quorum: bool,
    #[serde(default)]
    is_disk_full: bool,
}

/// What the other nodes have reported.
#[derive(Default)]
pub(super) struct Reports {
    committed_index: u64,
    /// `committed_index` over the last seconds.
    committed: LogEnds,
    /// When each node that has a quorum last said so.
    quorums: BTreeMap<u64, Instant>,
    full_disks: BTreeSet<u64>,
}

impl Store {
    /// A committed entry that this node has lacked for some seconds; none while it is up to date.
    pub fn missing_index(&self) -> Option<u64> {
        let due = self.reports().committed.due(Instant::now());
        (self.0.published.snapshot.borrow().index < due).then_some(due)
    }

    /// Asks all other nodes whether this one still belongs to the cluster. False where one says that it does not;
    /// [`Store::failed`] then resolves with the reason.
    pub async fn confirm_membership(&self) -> bool {
        self.poll_peers(self.other_ids(), START_TIMEOUT).await;
        !*self.0.contact.removed().borrow()
    }

    pub(super) fn progress(&self) -> Progress {
        let has_quorum = self.has_quorum(&self.metrics());
        Progress {
            applied_index: self.snapshot().index,
            has_quorum,
            is_disk_full: self.is_disk_full(),
        }
    }

    /// The other nodes that this one reaches and that have a quorum.
    pub(super) fn peers_with_quorum(&self) -> Vec<u64> {
        let mut reports = self.reports();
        reports.quorums.retain(|_, at| at.elapsed() < QUORUM_VALID_FOR);
        reports.quorums.keys().copied().collect()
    }

    /// The other nodes that reported a full disk at the last poll.
    pub(super) fn peers_with_full_disk(&self) -> Vec<u64> {
        let mut others = self.other_ids();
        others.retain(|other| self.reports().full_disks.contains(other));
        others
    }

    /// Polls the other nodes until the store stops.
    pub(super) async fn watch_progress(self) {
        let mut polls = interval(POLL_INTERVAL);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let watching = async {
            loop {
                polls.tick().await;
                let mut others = self.other_ids();
                others.retain(|other| self.snapshot().state.format_of(*other) >= OPERATIONS);
                self.poll_peers(others, POLL_TIMEOUT).await;
            }
        };
        self.0.stop.run_until_cancelled(watching).await;
    }

    async fn poll_peers(&self, node_ids: Vec<u64>, timeout: Duration) {
        let poll = async |node_id| {
            let progress = self.0.peers.call_path(node_id, PROGRESS, &(), timeout).await;
            self.reports().note(node_id, progress.ok(), Instant::now());
        };
        join_all(node_ids.into_iter().map(poll)).await;
    }

    fn other_ids(&self) -> Vec<u64> {
        self.0.peers.ids().into_iter().filter(|other| *other != self.node_id()).collect()
    }

    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.0.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reports {
    fn note(&mut self, node_id: u64, progress: Option<Progress>, now: Instant) {
        self.committed_index = self.committed_index.max(progress.map_or(0, |it| it.applied_index));
        self.committed.note(Some(self.committed_index), now);
        match progress.is_some_and(|progress| progress.is_disk_full) {
            true => self.full_disks.insert(node_id),
            false => self.full_disks.remove(&node_id),
        };
        match progress.is_some_and(|progress| progress.has_quorum) {
            true => self.quorums.insert(node_id, now),
            false => self.quorums.remove(&node_id),
        };
    }
}
