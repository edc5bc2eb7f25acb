//! The receiving side of flow sync: the progress of each peer, and the flows that cannot be applied yet.
//!
//! Invariant: a flow is queued for a bounded time, until a configuration has its virtual server and member. Flows that
//! did not fit in the queue are requested again.

use std::collections::{BTreeSet, HashMap};

use ballast_l4_packet::layout::FlowKey;

use super::Adopted;
use super::wire::{Progress, SyncedFlow};

/// Maximum number of queued flows.
pub(crate) const WAITING_MAX_COUNT: usize = 64 * 1024;
/// How long a flow stays queued, in seconds. A configuration reaches every node within a second, unless the node is
/// partitioned.
pub(crate) const WAITING_MAX_S: u32 = 30;

/// The receive state for all peers.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    /// Nodes that have completed a full sync to this process.
    complete: BTreeSet<u64>,
    /// Nodes that sent flows that did not fit in the queue.
    lacking: BTreeSet<u64>,
    /// Such nodes from which a full sync is now requested, because the names have changed.
    asked: BTreeSet<u64>,
    /// The queued flows, each with its arrival time.
    waiting: HashMap<(u8, FlowKey), (SyncedFlow, u32)>,
    /// The version of the names against which the queued flows were last resolved.
    names_version: u64,
    /// Whether queued flows were taken for a retry that has not ended.
    is_retrying: bool,
    pub(crate) counts: ReceiveCounts,
}

/// Counters of the flows received from peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReceiveCounts {
    /// Flows received, including close events.
    pub heard_count: u64,
    /// Flows that were applied to the flow table.
    pub taken_count: u64,
    /// Flows that were discarded because their virtual server or member was not known in time.
    pub unknown_count: u64,
    /// Flows that did not fit in the flow table.
    pub no_room_count: u64,
    /// Messages that could not be decoded.
    pub refused_count: u64,
}

impl Inbox {
    /// Records the progress of a node's full sync.
    pub(crate) fn note(&mut self, node_id: u64, progress: Progress) {
        match progress {
            Progress::None => return,
            Progress::Partial => self.complete.remove(&node_id),
            Progress::Done => self.complete.insert(node_id),
        };
        // The requested full sync has started.
        self.asked.remove(&node_id);
    }

    /// Whether a node has completed a full sync to this process, and the queued flows have been resolved against the
    /// names of `names_version`.
    pub(crate) fn has_all_of(&self, node_id: u64, names_version: u64) -> bool {
        let is_whole = !self.lacking.contains(&node_id) && !self.asked.contains(&node_id);
        let is_looked_up = self.waiting.is_empty() || self.names_version == names_version;
        self.complete.contains(&node_id) && is_whole && is_looked_up && !self.is_retrying
    }

    /// Whether to request a full sync from a node.
    pub(crate) fn lacks_some_of(&self, node_id: u64) -> bool {
        self.asked.contains(&node_id)
    }

    /// Counts the outcome of applying a flow.
    pub(crate) fn count(&mut self, adopted: Adopted) {
        match adopted {
            Adopted::Taken => self.counts.taken_count += 1,
            Adopted::NoRoom => self.counts.no_room_count += 1,
            Adopted::Known | Adopted::Unresolved => {}
        }
    }

    /// Queues a flow until the names change.
    pub(crate) fn wait(&mut self, node_id: u64, flow: SyncedFlow, now_s: u32) {
        let place = (flow.protocol, flow.key);
        if self.waiting.len() < WAITING_MAX_COUNT || self.waiting.contains_key(&place) {
            self.waiting.insert(place, (flow, now_s));
        } else {
            self.counts.unknown_count += 1;
            self.lacking.insert(node_id);
        }
    }

    /// Records the names with which new flows were resolved, so that they are retried if the names changed meanwhile.
    pub(crate) fn note_resolved_with(&mut self, names_version: u64) {
        self.names_version = self.names_version.min(names_version);
    }

    /// Removes a queued flow, because a newer update has superseded it.
    pub(crate) fn forget(&mut self, protocol: u8, key: &FlowKey) {
        if !self.waiting.is_empty() {
            self.waiting.remove(&(protocol, *key));
        }
    }

    /// Takes the queued flows with their arrival times, if the names have changed since they were last resolved.
    pub(crate) fn take_waiting(
        &mut self,
        names_version: u64,
        now_s: u32,
    ) -> Vec<(SyncedFlow, u32)> {
        let waiting_count = self.waiting.len();
        self.waiting.retain(|_, (_, since_s)| now_s.saturating_sub(*since_s) <= WAITING_MAX_S);
        self.counts.unknown_count += (waiting_count - self.waiting.len()) as u64;
        if self.names_version == names_version {
            return Vec::new();
        }
        self.names_version = names_version;
        self.asked.append(&mut self.lacking);
        self.is_retrying = !self.waiting.is_empty();
        self.waiting.drain().map(|(_, waiting)| waiting).collect()
    }

    /// Records that every flow from [`take_waiting`](Self::take_waiting) has been applied or requeued.
    pub(crate) fn end_retry(&mut self) {
        self.is_retrying = false;
    }

    /// Requeues a flow whose names still cannot be resolved.
    pub(crate) fn wait_on(&mut self, (flow, since_s): (SyncedFlow, u32)) {
        // A newer update may have arrived in the meantime.
        self.waiting.entry((flow.protocol, flow.key)).or_insert((flow, since_s));
    }
}

#[cfg(test)]
mod tests;
