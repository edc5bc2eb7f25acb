//! The sending side of flow sync: the flows that are pending for each peer.
//!
//! Invariant: each queue is bounded, whatever happens to its peer. A full sync makes up for dropped flows.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::table::FlowCursor;
use super::wire::{MessageWriter, Progress, SyncedFlow};

/// Maximum number of flows pending for one node. An overflow starts a full sync.
pub(crate) const PENDING_MAX_COUNT: usize = 256 * 1024;

/// One outbox for each peer.
#[derive(Debug, Default)]
pub(crate) struct Outboxes {
    by_node: BTreeMap<u64, Outbox>,
    /// Total number of flows pushed so far.
    pushed_count: u64,
    /// Nodes of a version that does not understand persistence entries.
    older: BTreeSet<u64>,
}

/// The send state for one peer.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    /// Batches of flows, oldest first. They are shared with the other peers' outboxes.
    pending: VecDeque<Arc<[SyncedFlow]>>,
    /// Number of flows in the first batch that have already been sent.
    sent_of_first: usize,
    pending_count: usize,
    /// The peer's process, or 0 if it is not known yet.
    process: u64,
    /// The position of the full sync, if one is in progress.
    walk: Option<FlowCursor>,
    in_flight: Option<InFlight>,
    told_count: u64,
    full_count: u64,
    skips_persistence: bool,
}

#[derive(Debug)]
struct InFlight {
    part: Arc<[u8]>,
    /// How many of the message's flows came from the pending queue.
    pending_count: usize,
    flow_count: usize,
}

/// The next message for a node.
#[expect(
    clippy::large_enum_variant,
    reason = "it is returned once for each part, and never stored"
)]
pub(crate) enum Next {
    /// A retransmission of the last message, which the node has not confirmed.
    Again(Arc<[u8]>),
    /// A new message.
    Draft(Draft),
}

/// A message that the outbox has started. It is completed without holding the lock, because reading flows takes time.
pub(crate) struct Draft {
    pub(crate) writer: MessageWriter,
    /// The position at which the full sync continues.
    pub(crate) walk: Option<FlowCursor>,
    process: u64,
    pending_count: usize,
    full_count: u64,
}

/// Counters of the flows sent to one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowPeerCounts {
    /// Flows that the node has not confirmed yet.
    pub pending_count: u64,
    /// Flows that the node has confirmed.
    pub told_count: u64,
    /// Number of full syncs started.
    pub full_count: u64,
}

impl Outboxes {
    /// Keeps one outbox for each of these nodes, and drops the others.
    pub(crate) fn follow(&mut self, node_ids: &BTreeSet<u64>) {
        self.by_node.retain(|node_id, _| node_ids.contains(node_id));
        for node_id in node_ids {
            let outbox = self.by_node.entry(*node_id).or_default();
            let is_older = self.older.contains(node_id);
            if std::mem::replace(&mut outbox.skips_persistence, is_older) != is_older {
                // The node has rejected messages, or is missing the persistence entries.
                outbox.start_full_sync();
            }
        }
    }

    /// Notes whether a node understands persistence entries. Until it has sent a part, it is assumed to.
    pub(crate) fn note_support(&mut self, node_id: u64, has_persistence: bool) {
        if has_persistence {
            self.older.remove(&node_id);
        } else {
            self.older.insert(node_id);
        }
    }

    /// Queues flows for every node, and returns the total number of flows pushed so far.
    pub(crate) fn push(&mut self, flows: Vec<SyncedFlow>) -> u64 {
        if !flows.is_empty() {
            self.pushed_count += flows.len() as u64;
            let flows: Arc<[SyncedFlow]> = flows.into();
            self.by_node.values_mut().for_each(|outbox| outbox.push(&flows));
        }
        self.pushed_count
    }

    /// The outbox of a node.
    pub(crate) fn get_mut(&mut self, node_id: u64) -> Option<&mut Outbox> {
        self.by_node.get_mut(&node_id)
    }

    /// Whether a node has confirmed all flows up to `position`, as counted by [`push`](Self::push).
    pub(crate) fn has_told(&self, node_id: u64, position: u64) -> bool {
        let Some(outbox) = self.by_node.get(&node_id) else { return true };
        let waiting_count = outbox.waiting_count() as u64;
        outbox.walk.is_none() && self.pushed_count.saturating_sub(waiting_count) >= position
    }

    /// Counters of the flows sent to a node.
    pub(crate) fn counts(&self, node_id: u64) -> FlowPeerCounts {
        let outbox = self.by_node.get(&node_id);
        outbox.map(Outbox::counts).unwrap_or_default()
    }
}

impl Outbox {
    fn push(&mut self, flows: &Arc<[SyncedFlow]>) {
        // A node that has never responded gets a full sync when it does.
        if self.process == 0 {
            return;
        }
        if self.pending_count + flows.len() > PENDING_MAX_COUNT {
            return self.start_full_sync();
        }
        self.pending.push_back(Arc::clone(flows));
        self.pending_count += flows.len();
    }

    /// Starts a full sync, which supersedes all pending flows.
    pub(crate) fn start_full_sync(&mut self) {
        self.pending.clear();
        (self.sent_of_first, self.pending_count) = (0, 0);
        self.walk = Some(FlowCursor::default());
        self.full_count += 1;
    }

    /// Whether a full sync is in progress.
    pub(crate) fn is_full_sync_running(&self) -> bool {
        self.walk.is_some()
    }

    /// Whether there is anything to send to this process.
    pub(crate) fn has_more(&self, process: u64) -> bool {
        let is_new = self.process != process;
        is_new || self.in_flight.is_some() || self.pending_count > 0 || self.walk.is_some()
    }

    /// Starts the next message for this process.
    pub(crate) fn begin(&mut self, process: u64, now_s: u32) -> Next {
        if self.process != process {
            // A new process has none of the flows that were sent to the previous one.
            self.process = process;
            self.in_flight = None;
            self.start_full_sync();
        }
        if let Some(in_flight) = &self.in_flight {
            return Next::Again(Arc::clone(&in_flight.part));
        }
        let mut writer = MessageWriter::new(now_s);
        writer.skips_persistence = self.skips_persistence;
        let mut pending_count = 0;
        while let Some(first) = self.pending.front()
            && writer.room_count() > 0
        {
            let rest = &first[self.sent_of_first..];
            let count = rest.len().min(writer.room_count());
            rest[..count].iter().for_each(|flow| writer.push(flow));
            pending_count += count;
            self.sent_of_first += count;
            if self.sent_of_first == first.len() {
                self.pending.pop_front();
                self.sent_of_first = 0;
            }
        }
        self.pending_count -= pending_count;
        let (walk, full_count) = (self.walk, self.full_count);
        Next::Draft(Draft { writer, walk, process, pending_count, full_count })
    }

    /// Completes a draft, and returns the message to send. `walk` is the new position of the full sync.
    pub(crate) fn finish(&mut self, draft: Draft, walk: Option<FlowCursor>) -> Arc<[u8]> {
        let Draft { writer, walk: before, process, pending_count, full_count } = draft;
        // Keep the position only if no new full sync has started in the meantime.
        if self.full_count == full_count {
            self.walk = walk;
        }
        let progress = match (before, self.walk) {
            (None, None) => Progress::None,
            (Some(_), None) => Progress::Done,
            (_, Some(_)) => Progress::Partial,
        };
        let flow_count = writer.flow_count();
        let part = writer.finish(process, progress);
        self.in_flight = Some(InFlight { part: Arc::clone(&part), pending_count, flow_count });
        part
    }

    /// Records that the node has received the last message.
    pub(crate) fn confirm(&mut self) {
        if let Some(in_flight) = self.in_flight.take() {
            self.told_count += in_flight.flow_count as u64;
        }
    }

    fn waiting_count(&self) -> usize {
        self.pending_count + self.in_flight.as_ref().map_or(0, |in_flight| in_flight.pending_count)
    }

    fn counts(&self) -> FlowPeerCounts {
        FlowPeerCounts {
            pending_count: self.waiting_count() as u64,
            told_count: self.told_count,
            full_count: self.full_count,
        }
    }
}

#[cfg(test)]
mod tests;
