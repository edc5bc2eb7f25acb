//! Flow synchronization between traffic nodes, so that connections survive the failure of the node that forwards them.
//!
//! ```text
//!  program ─ events ─┐                                        ┌─ names resolve ─► flow table, as `FROM_PEER`
//!  flow table ─ read ┤ Outbox ═══ sync messages ═══► Inbox ───┤
//!                    │ per node   (`ballast-share`)           └─ not yet ─► queued
//! ```
//! These flows are synced: NAT flows once they are established, other TCP connections that an ageing round finds open,
//! and flows whose member differs from the lookup table's. Their ends are synced too. A flow is synced again every
//! minute while this node forwards its packets. A newly started process gets a full sync of every known flow, whichever
//! node forwarded it. Otherwise, flows learned from a peer are not relayed.
//!
//! Entries of the source persistence table are synced the same way, as flows of a protocol of their own.
//!
//! If two nodes disagree about a flow, the one that saw the more recent packet wins.
//!
//! Invariant: packet forwarding never waits for synchronization, and every queue is bounded.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_l4_packet::flow::reverse;
use ballast_l4_packet::layout::{Flow, FlowEvent, FlowKey, flow_flags, flow_state};
use ballast_l4_packet::packet::protocol::TCP;

mod inbox;
mod outbox;
mod refresh;
mod table;
mod wire;

use inbox::Inbox;
pub use inbox::ReceiveCounts;
pub use outbox::FlowPeerCounts;
use outbox::{Draft, Next, Outboxes};
use refresh::Refresh;
pub use table::{FlowCursor, FlowTable};
pub use wire::FlowWireError;
use wire::{LiveFlow, MessageWriter, Splice, SyncMessage, SyncedFlow, Translation};

/// Extra idle timeout for a flow that was learned from a peer, in seconds. While the peer forwards its packets, it
/// refreshes the flow within a third of this time.
pub const PEER_GRACE_S: u32 = 3 * refresh::REFRESH_S;
/// Maximum size of one sync message, in bytes.
pub const PART_MAX_BYTES: usize = wire::PART_MAX_BYTES;

/// Maximum number of flow events to take at once.
const EVENT_MAX_COUNT: usize = 64 * 1024;
/// A full sync reads more flows only while the message has room for at least this many.
const READ_MIN_COUNT: usize = 256;

/// Nodes round to whole seconds at different moments, so timestamps of the same packet differ by up to this many
/// seconds.
const ROUNDING_S: u32 = 1;

/// [`FlowCursor::map`] of the persistence table.
const CLIENTS_MAP: u8 = 2;

/// Synchronizes flows with the other traffic nodes. Cloning is cheap.
#[derive(Clone)]
pub struct FlowExchange(Arc<Inner>);

impl fmt::Debug for FlowExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FlowExchange")
    }
}

struct Inner {
    table: Arc<dyn FlowTable>,
    outboxes: Mutex<Outboxes>,
    inbox: Mutex<Inbox>,
    refresh: Mutex<Refresh>,
    /// Reused buffer for flow events. Allocating it each time would cost more than the rest of `gather`.
    events: Mutex<Vec<FlowEvent>>,
    /// The last time that peers may have learned of flows by other means than events, in seconds since boot.
    exposed_s: AtomicU32,
}

/// The outcome of applying a flow from a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Adopted {
    Taken,
    /// This node's own entry is at least as recent.
    Known,
    /// The flow's virtual server or member is not in this node's configuration yet.
    Unresolved,
    NoRoom,
}

impl FlowExchange {
    /// Creates an exchange for the flows in `table`.
    pub fn new(table: Arc<dyn FlowTable>) -> Self {
        Self(Arc::new(Inner {
            table,
            outboxes: Mutex::default(),
            inbox: Mutex::default(),
            refresh: Mutex::default(),
            events: Mutex::default(),
            exposed_s: AtomicU32::new(0),
        }))
    }

    /// Whether any virtual server uses a kernel mode. If none does, there is nothing to sync.
    pub fn is_used(&self) -> bool {
        self.0.table.names_version() != 0
    }

    /// Queues new flow events for these nodes, and returns the total number of flows queued so far. Blocks.
    pub fn gather(&self, node_ids: &BTreeSet<u64>) -> u64 {
        self.0.outboxes().follow(node_ids);
        self.0.adopt_waiting();
        let mut events = self.0.events.lock().unwrap_or_else(PoisonError::into_inner);
        events.clear();
        let is_incomplete = self.0.table.take_events(EVENT_MAX_COUNT, &mut events);
        if node_ids.is_empty() {
            return self.0.outboxes().push(Vec::new());
        }
        let are_exposed = self.0.table.now_s() <= self.0.exposed_s.load(Relaxed).saturating_add(1);
        let mut news: Vec<SyncedFlow> =
            coalesce(&events, are_exposed).filter_map(|event| self.0.name(event)).collect();
        self.0.refresh(is_incomplete, &mut news);
        self.0.outboxes().push(news)
    }

    /// Whether there is anything to send to this process of a node.
    pub fn has_more(&self, node_id: u64, process: u64) -> bool {
        self.0.outboxes().get_mut(node_id).is_some_and(|outbox| outbox.has_more(process))
    }

    /// The next message for this process of a node, at most [`PART_MAX_BYTES`] long. The same message is returned until
    /// it is [confirmed](Self::confirm). Blocks.
    pub fn next(&self, node_id: u64, process: u64) -> Arc<[u8]> {
        let now_s = self.0.table.now_s();
        let next = self.0.outboxes().get_mut(node_id).map(|outbox| outbox.begin(process, now_s));
        let mut draft = match next {
            Some(Next::Draft(draft)) => draft,
            Some(Next::Again(part)) => return part,
            // The node has left the cluster.
            None => return Arc::default(),
        };
        let walk = self.0.fill_full_sync(&mut draft);
        let mut outboxes = self.0.outboxes();
        outboxes.get_mut(node_id).map(|outbox| outbox.finish(draft, walk)).unwrap_or_default()
    }

    /// Records that a node has received the last message. `wants_all` means that it requests a full sync.
    pub fn confirm(&self, node_id: u64, wants_all: bool) {
        if let Some(outbox) = self.0.outboxes().get_mut(node_id) {
            outbox.confirm();
            if wants_all && !outbox.is_full_sync_running() {
                outbox.start_full_sync();
            }
        }
    }

    /// Whether a node has confirmed all flows that were queued when [`gather`](Self::gather) returned `position`.
    pub fn has_told(&self, node_id: u64, position: u64) -> bool {
        self.0.outboxes().has_told(node_id, position)
    }

    /// Applies a sync message from a peer. `process` identifies the local process. Blocks.
    ///
    /// # Errors
    /// Fails if the message cannot be decoded. None of it is applied then.
    pub fn take_in(&self, node_id: u64, process: u64, told: &[u8]) -> Result<(), FlowWireError> {
        let now_s = self.0.table.now_s();
        let part = SyncMessage::decode(told, now_s).inspect_err(|_| {
            self.0.inbox().counts.refused_count += 1;
        })?;
        self.0.outboxes().note_support(node_id, part.has_persistence);
        self.0.inbox().counts.heard_count += part.flows.len() as u64;
        let names_version = self.0.table.names_version();
        for flow in part.flows {
            self.0.inbox().forget(flow.protocol, &flow.key);
            match self.0.adopt(&flow) {
                Adopted::Unresolved => self.0.inbox().wait(node_id, flow, now_s),
                adopted => self.0.inbox().count(adopted),
            }
        }
        self.0.inbox().note_resolved_with(names_version);
        // The progress of a full sync to a previous process does not apply to this one.
        if part.process == process {
            self.0.inbox().note(node_id, part.progress);
        }
        Ok(())
    }

    /// Whether to request a full sync from a node, because some of its flows did not fit in the queue here.
    pub fn lacks_some_of(&self, node_id: u64) -> bool {
        self.0.inbox().lacks_some_of(node_id)
    }

    /// Whether a node has completed a full sync to this process.
    pub fn has_all_of(&self, node_id: u64) -> bool {
        // Hold the inbox, so that no flow is queued or retried between these checks.
        let inbox = self.0.inbox();
        !self.0.table.has_requested_orphans()
            && inbox.has_all_of(node_id, self.0.table.names_version())
    }

    /// Counters of the flows sent to a node.
    pub fn counts(&self, node_id: u64) -> FlowPeerCounts {
        self.0.outboxes().counts(node_id)
    }

    /// Counters of the flows received from peers.
    pub fn heard(&self) -> ReceiveCounts {
        self.0.inbox().counts
    }
}

impl Inner {
    fn outboxes(&self) -> MutexGuard<'_, Outboxes> {
        self.outboxes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn inbox(&self) -> MutexGuard<'_, Inbox> {
        self.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Converts a flow for sync, replacing node-local indexes with names. Returns `None` if this kind of flow is not
    /// synced, or if its member no longer exists.
    fn name(&self, event: &FlowEvent) -> Option<SyncedFlow> {
        let FlowEvent { protocol, key, flow, .. } = event;
        if flow.flags & (flow_flags::LOCAL | flow_flags::TO_CLIENT) != 0 {
            return None;
        }
        let live = if flow.state == flow_state::CLOSED {
            None
        } else {
            let has = |flag: u8| flow.flags & flag != 0;
            Some(LiveFlow {
                service: self.table.service_uid(flow.service)?,
                member: self.table.member_address(flow.member, flow.generation)?,
                state: flow.state,
                mode: flow.mode,
                translation: has(flow_flags::TRANSLATED).then_some(Translation {
                    source: flow.translated_key.source,
                    source_port: flow.translated_key.source_port,
                    member_port: flow.translated_key.destination_port,
                }),
                splice: has(flow_flags::SPLICED).then_some(Splice {
                    sequence_delta: flow.sequence_delta,
                    timestamp_delta: flow.timestamp_delta,
                    window_shift: flow.window_shift,
                }),
            })
        };
        let protocol = u8::try_from(*protocol).ok()?;
        Some(SyncedFlow { protocol, key: *key, seen_s: flow.seen_s, live })
    }

    /// Reads flows, and after them the persistence table.
    fn read(
        &self,
        from: FlowCursor,
        max_count: usize,
        out: &mut Vec<FlowEvent>,
    ) -> Option<FlowCursor> {
        self.exposed_s.store(self.table.now_s(), Relaxed);
        let clients = |position| FlowCursor { map: CLIENTS_MAP, position };
        if from.map == CLIENTS_MAP {
            return self.table.read_clients(from.position, max_count, out).map(clients);
        }
        self.table.read(from, max_count, out).or(Some(clients(0)))
    }

    /// Adds the flows that are due for a refresh, before peers expire them.
    fn refresh(&self, is_incomplete: bool, news: &mut Vec<SyncedFlow>) {
        let mut rounds = self.refresh.lock().unwrap_or_else(PoisonError::into_inner);
        if is_incomplete {
            rounds.note_loss();
        }
        let round = rounds.round(self.table.names_version(), self.table.now_s());
        let Some(round) = round else { return };
        let mut flows = Vec::new();
        let cursor = self.read(round.cursor, refresh::STEP_COUNT, &mut flows);
        rounds.advance(cursor);
        let mut epochs = HashMap::new();
        let told =
            flows.iter().filter(|event| round.concerns(event, self.epoch(event, &mut epochs)));
        news.extend(told.filter_map(|event| self.name(event)));
    }

    /// Fills the rest of a message with flows of the full sync, and returns the cursor at which to continue.
    fn fill_full_sync(&self, draft: &mut Draft) -> Option<FlowCursor> {
        let mut walk = draft.walk;
        let mut flows = Vec::new();
        while let Some(cursor) = walk
            && draft.writer.room_count() >= READ_MIN_COUNT
        {
            walk = self.read(cursor, draft.writer.room_count(), &mut flows);
            self.write_known(&flows, &mut draft.writer);
            flows.clear();
        }
        walk
    }

    fn write_known(&self, flows: &[FlowEvent], writer: &mut MessageWriter) {
        let mut epochs = HashMap::new();
        let told = flows
            .iter()
            .filter(|event| refresh::is_in_full_sync(event, self.epoch(event, &mut epochs)));
        told.filter_map(|event| self.name(event)).for_each(|flow| writer.push(&flow));
    }

    /// The epoch of a flow's virtual server. It is cached in `known`, because thousands of flows share it.
    fn epoch(&self, event: &FlowEvent, known: &mut HashMap<u32, u32>) -> u32 {
        let service = event.flow.service;
        *known.entry(service).or_insert_with(|| self.table.epoch(service))
    }

    /// Retries the queued flows after the names have changed.
    fn adopt_waiting(&self) {
        let now_s = self.table.now_s();
        let waiting = self.inbox().take_waiting(self.table.names_version(), now_s);
        for waiting in waiting {
            match self.adopt(&waiting.0) {
                Adopted::Unresolved => self.inbox().wait_on(waiting),
                adopted => self.inbox().count(adopted),
            }
        }
        self.inbox().end_retry();
    }

    /// Applies a flow from a peer, unless the local entry takes precedence.
    fn adopt(&self, told: &SyncedFlow) -> Adopted {
        let own = self.table.find(told.protocol, &told.key);
        if let Some(own) = own.filter(|own| local_entry_wins(own, told)) {
            let unsynced =
                own.flags & (flow_flags::SYNCED | flow_flags::FROM_PEER | flow_flags::LOCAL) == 0;
            let is_forwarded_here = own.flags & (flow_flags::FROM_PEER | flow_flags::LOCAL) == 0;
            let needs_sync = match told.live {
                // Otherwise the former owner of the address would never learn that this connection has ended.
                Some(_) => unsynced,
                // The former owner has expired the connection, but needs it for the next failover.
                None => is_forwarded_here && own.state == flow_state::OPEN,
            };
            if needs_sync {
                self.exposed_s.store(self.table.now_s(), Relaxed);
                self.table.sync(told.protocol, &told.key);
            }
            return Adopted::Known;
        }
        let Some(live) = &told.live else {
            let Some(own) = own else { return Adopted::Known };
            self.remove(told.protocol, &told.key, &own);
            return Adopted::Taken;
        };
        let Some(service) = self.table.service(&live.service) else { return Adopted::Unresolved };
        let Some(member) = self.table.member(service, live.member) else {
            // Only TCP connections stay with a removed member.
            if told.protocol == TCP {
                self.table.request_orphan(service, live.member);
            }
            return Adopted::Unresolved;
        };
        let flow = heard(told, live, service, member);
        if let Some(own) = own.filter(|own| own.translated_key != flow.translated_key) {
            self.remove(told.protocol, &told.key, &own);
        }
        // Insert the reply direction first, because the XDP program recreates a flow that lacks it.
        let (answer, answering) = reverse(&told.key, &flow);
        let has_room = (flow.flags & flow_flags::TRANSLATED == 0
            || self.table.insert(told.protocol, &answer, &answering))
            && self.table.insert(told.protocol, &told.key, &flow);
        if has_room { Adopted::Taken } else { Adopted::NoRoom }
    }

    fn remove(&self, protocol: u8, key: &FlowKey, flow: &Flow) {
        if flow.flags & flow_flags::TRANSLATED != 0 {
            self.table.remove(protocol, &reverse(key, flow).0);
        }
        self.table.remove(protocol, key);
    }
}

/// Coalesces events to the last one of each flow, in order. Flows that both opened and closed in this batch are
/// omitted, which is most of them if connections are short. With `are_exposed`, peers may know even those, and need
/// their ends.
fn coalesce(events: &[FlowEvent], are_exposed: bool) -> impl Iterator<Item = &FlowEvent> {
    // For each flow: the index of its last event, and whether peers may already know the flow.
    let mut words = HashMap::<(u32, FlowKey), (usize, bool)>::new();
    let has_ended = |event: &FlowEvent| event.flow.state == flow_state::CLOSED;
    for (at, event) in events.iter().enumerate() {
        let was_known = are_exposed || !flow_state::is_active(event.flow.state);
        let word = words.entry((event.protocol, event.key)).or_insert((at, was_known));
        word.0 = at;
    }
    events.iter().enumerate().filter_map(move |(at, event)| {
        let (last, was_known) = words[&(event.protocol, event.key)];
        (at == last && (was_known || !has_ended(event))).then_some(event)
    })
}

/// Whether the local entry of a flow takes precedence over the peer's.
fn local_entry_wins(own: &Flow, told: &SyncedFlow) -> bool {
    let is_ending = told
        .live
        .as_ref()
        .is_none_or(|live| live.state == flow_state::CLOSING && own.state == flow_state::OPEN);
    if own.flags & flow_flags::FROM_PEER != 0 {
        // A message that was delayed makes its flows look more recent, on top of the rounding.
        own.seen_s > told.seen_s.saturating_add(2 * ROUNDING_S)
    } else if is_ending || own.flags & flow_flags::LOCAL != 0 {
        // A peer's flow for a worker's session shows that the client has moved to that peer.
        own.seen_s > told.seen_s.saturating_add(ROUNDING_S)
    } else {
        // In a tie, prefer the local entry, because packets arrive at this node.
        own.seen_s.saturating_add(ROUNDING_S) >= told.seen_s
    }
}

/// Builds the local entry for a flow from a peer. The last argument is the member's index and generation.
fn heard(
    told: &SyncedFlow,
    live: &LiveFlow,
    service: u32,
    (member, generation): (u32, u32),
) -> Flow {
    let mut flow = Flow {
        member,
        generation,
        service,
        seen_s: told.seen_s,
        state: live.state,
        mode: live.mode,
        flags: flow_flags::FROM_PEER,
        ..Flow::default()
    };
    if let Some(Translation { source, source_port, member_port }) = live.translation {
        let destination = live.member.ip().into();
        flow.flags |= flow_flags::TRANSLATED;
        flow.translated_key =
            FlowKey { source, destination, source_port, destination_port: member_port };
    }
    if let Some(Splice { sequence_delta, timestamp_delta, window_shift }) = live.splice {
        flow.flags |= flow_flags::SPLICED;
        (flow.sequence_delta, flow.timestamp_delta) = (sequence_delta, timestamp_delta);
        flow.window_shift = window_shift;
    }
    flow
}

#[cfg(test)]
mod tests;
