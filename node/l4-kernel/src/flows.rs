//! Flows that other traffic nodes have to know, so that connections go on where the node dies that forwards them.
//!
//! ```text
//!  program ─ events ─┐                                        ┌─ known by name ─► flow table, as `HEARD`
//!  flow table ─ read ┤ Outbox ═ parts of messages ═► Inbox ───┤
//!                    │ per node   (`ballast-share`)           └─ not yet ─► waits
//! ```
//! Synced are NAT flows once both sides have answered, other TCP connections that a round of ageing finds open, flows whose
//! member the table would not give, and their ends; each again within a minute while its packets pass here.
//! A process that has just started receives every known flow,
//! whichever node forwarded it. Otherwise, flows learned from a peer are not relayed.
//!
//! Entries of the source persistence table are synced the same way, as flows of a protocol of their own.
//!
//! Of two nodes that know a flow differently, the one that has seen its last packet later is right.
//!
//! Invariant: no packet waits for any of this, and all that waits is bounded.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_l4_packet::flow::reverse;
use ballast_l4_packet::layout::{Flow, FlowEvent, FlowKey, flow_flags, flow_state};

mod inbox;
mod outbox;
mod refresh;
mod table;
mod wire;

pub use inbox::HeardCounts;
use inbox::Inbox;
pub use outbox::FlowPeerCounts;
use outbox::{Draft, Next, Outboxes};
use refresh::Refresh;
pub use table::{FlowCursor, FlowTable};
pub use wire::FlowWireError;
use wire::{Lasting, Part, PartWriter, Splice, ToldFlow, Translation};

/// How much longer than others a flow lasts that another node told of, in s: while its packets pass there, it is told of
/// again within a third of that.
pub const HEARD_GRACE_S: u32 = 3 * refresh::REFRESH_S;
/// The most bytes that a node is told at once.
pub const PART_MAX_BYTES: usize = wire::PART_MAX_BYTES;

/// Words of the program about flows that are taken at once.
const EVENT_MAX_COUNT: usize = 64 * 1024;
/// Least room in a part for which flows are read.
const READ_MIN_COUNT: usize = 256;

/// Nodes round times to whole seconds at different moments, so the same packet's time differs by this much, in s.
const ROUNDING_S: u32 = 1;

/// [`FlowCursor::map`] of the persistence table.
const CLIENTS_MAP: u8 = 2;

/// See the module. Cloning is cheap.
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
    /// Room for what the program has said. Fresh memory would cost more than all the rest of gathering.
    events: Mutex<Vec<FlowEvent>>,
    /// When other nodes may last have learned of flows in another way than by events.
    exposed_s: AtomicU32,
}

/// What became of a flow that another node told of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Adopted {
    Taken,
    /// This node knows better.
    Known,
    /// Its virtual server or its member is not known by name.
    Unnamed,
    NoRoom,
}

impl FlowExchange {
    /// Tells of the flows in `table`.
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

    /// Whether the kernel is to forward packets of any virtual server. While it is not, there is nothing to tell.
    pub fn is_used(&self) -> bool {
        self.0.table.names_version() != 0
    }

    /// Takes up what is new, for these nodes; returns how many flows were taken up since the start. Blocks.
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
        let mut news: Vec<ToldFlow> =
            last_words(&events, are_exposed).filter_map(|event| self.0.name(event)).collect();
        self.0.refresh(is_incomplete, &mut news);
        self.0.outboxes().push(news)
    }

    /// Whether there is something to tell to that process of a node.
    pub fn has_more(&self, node_id: u64, process: u64) -> bool {
        self.0.outboxes().get_mut(node_id).is_some_and(|outbox| outbox.has_more(process))
    }

    /// What that process of a node is to be told now, at most [`PART_MAX_BYTES`]; the same until it is
    /// [confirmed](Self::confirm). Blocks.
    pub fn next(&self, node_id: u64, process: u64) -> Arc<[u8]> {
        let now_s = self.0.table.now_s();
        let next = self.0.outboxes().get_mut(node_id).map(|outbox| outbox.begin(process, now_s));
        let mut draft = match next {
            Some(Next::Draft(draft)) => draft,
            Some(Next::Again(part)) => return part,
            // It has left.
            None => return Arc::default(),
        };
        let walk = self.0.tell_everything(&mut draft);
        let mut outboxes = self.0.outboxes();
        outboxes.get_mut(node_id).map(|outbox| outbox.finish(draft, walk)).unwrap_or_default()
    }

    /// Notes that a node has what it was told last; it wants to be told everything, if `wants_all`.
    pub fn confirm(&self, node_id: u64, wants_all: bool) {
        if let Some(outbox) = self.0.outboxes().get_mut(node_id) {
            outbox.confirm();
            if wants_all && !outbox.is_telling_all() {
                outbox.tell_all();
            }
        }
    }

    /// Whether a node knows what was taken up until [`gather`](Self::gather) returned `position`.
    pub fn has_told(&self, node_id: u64, position: u64) -> bool {
        self.0.outboxes().has_told(node_id, position)
    }

    /// Takes in what another node tells; `process` is this one. Blocks.
    ///
    /// # Errors
    /// It is not understood, and nothing of it was taken in.
    pub fn take_in(&self, node_id: u64, process: u64, told: &[u8]) -> Result<(), FlowWireError> {
        let now_s = self.0.table.now_s();
        let part = Part::decode(told, now_s).inspect_err(|_| {
            self.0.inbox().counts.refused_count += 1;
        })?;
        self.0.outboxes().note_support(node_id, part.has_persistence);
        self.0.inbox().counts.heard_count += part.flows.len() as u64;
        for flow in part.flows {
            self.0.inbox().forget(flow.protocol, &flow.key);
            match self.0.adopt(&flow) {
                Adopted::Unnamed => self.0.inbox().wait(node_id, flow, now_s),
                adopted => self.0.inbox().count(adopted),
            }
        }
        // What was told to a process before this one says nothing of what this one knows.
        if part.process == process {
            self.0.inbox().note(node_id, part.progress);
        }
        Ok(())
    }

    /// Whether a node is to tell everything, because something of it had no room here.
    pub fn lacks_some_of(&self, node_id: u64) -> bool {
        self.0.inbox().lacks_some_of(node_id)
    }

    /// Whether a node has told this process of every flow that it knows.
    pub fn has_all_of(&self, node_id: u64) -> bool {
        let names_version = self.0.table.names_version();
        self.0.inbox().has_all_of(node_id, names_version)
    }

    /// How a node is told.
    pub fn counts(&self, node_id: u64) -> FlowPeerCounts {
        self.0.outboxes().counts(node_id)
    }

    /// What was heard from other nodes.
    pub fn heard(&self) -> HeardCounts {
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

    /// A flow with names in the place of this node's numbers; none where it is none of those that others are told of, or
    /// its member has gone.
    fn name(&self, event: &FlowEvent) -> Option<ToldFlow> {
        let FlowEvent { protocol, key, flow, .. } = event;
        if flow.flags & (flow_flags::LOCAL | flow_flags::TO_CLIENT) != 0 {
            return None;
        }
        let lasting = if flow.state == flow_state::CLOSED {
            None
        } else {
            let has = |flag: u8| flow.flags & flag != 0;
            Some(Lasting {
                service: self.table.service_uid(flow.service)?,
                member: self.table.member_address(flow.member, flow.generation)?,
                state: flow.state,
                mode: flow.mode,
                translation: has(flow_flags::TRANSLATED).then_some(Translation {
                    source: flow.becomes.source,
                    source_port: flow.becomes.source_port,
                    member_port: flow.becomes.destination_port,
                }),
                splice: has(flow_flags::SPLICED).then_some(Splice {
                    sequence_delta: flow.sequence_delta,
                    time_delta: flow.time_delta,
                    window_shift: flow.window_shift,
                }),
            })
        };
        let protocol = u8::try_from(*protocol).ok()?;
        Some(ToldFlow { protocol, key: *key, seen_s: flow.seen_s, lasting })
    }

    /// Reads flows, and after them the persistence table.
    fn read(
        &self,
        from: FlowCursor,
        max_count: usize,
        out: &mut Vec<FlowEvent>,
    ) -> Option<FlowCursor> {
        self.exposed_s.store(self.table.now_s(), Relaxed);
        let clients = |place| FlowCursor { map: CLIENTS_MAP, place };
        if from.map == CLIENTS_MAP {
            return self.table.read_clients(from.place, max_count, out).map(clients);
        }
        self.table.read(from, max_count, out).or(Some(clients(0)))
    }

    /// Adds flows of which the other nodes would lose sight.
    fn refresh(&self, is_incomplete: bool, news: &mut Vec<ToldFlow>) {
        let mut rounds = self.refresh.lock().unwrap_or_else(PoisonError::into_inner);
        if is_incomplete {
            rounds.note_loss();
        }
        let round = rounds.round(self.table.names_version(), self.table.now_s());
        let Some(round) = round else { return };
        let mut flows = Vec::new();
        let cursor = self.read(round.cursor, refresh::STEP_COUNT, &mut flows);
        rounds.go_on(cursor);
        let mut epochs = HashMap::new();
        let told =
            flows.iter().filter(|event| round.concerns(event, self.epoch(event, &mut epochs)));
        news.extend(told.filter_map(|event| self.name(event)));
    }

    /// Fills a part up with what is left of everything; returns what is left then.
    fn tell_everything(&self, draft: &mut Draft) -> Option<FlowCursor> {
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

    fn write_known(&self, flows: &[FlowEvent], writer: &mut PartWriter) {
        let mut epochs = HashMap::new();
        let told = flows
            .iter()
            .filter(|event| refresh::concerns_newcomers(event, self.epoch(event, &mut epochs)));
        told.filter_map(|event| self.name(event)).for_each(|flow| writer.push(&flow));
    }

    /// The epoch of a flow's virtual server. Thousands of flows have the same.
    fn epoch(&self, event: &FlowEvent, known: &mut HashMap<u32, u32>) -> u32 {
        let service = event.flow.service;
        *known.entry(service).or_insert_with(|| self.table.epoch(service))
    }

    /// Looks flows that wait up once more, after names have changed.
    fn adopt_waiting(&self) {
        let now_s = self.table.now_s();
        let waiting = self.inbox().take_waiting(self.table.names_version(), now_s);
        for waiting in waiting {
            match self.adopt(&waiting.0) {
                Adopted::Unnamed => self.inbox().wait_on(waiting),
                adopted => self.inbox().count(adopted),
            }
        }
    }

    /// Takes a flow over that another node tells of, unless this one knows better.
    fn adopt(&self, told: &ToldFlow) -> Adopted {
        let own = self.table.find(told.protocol, &told.key);
        if let Some(own) = own.filter(|own| knows_better(own, told)) {
            let unsynced =
                own.flags & (flow_flags::TOLD | flow_flags::HEARD | flow_flags::LOCAL) == 0;
            // The former owner of the address would never hear of this connection's end.
            if unsynced && told.lasting.is_some() {
                self.exposed_s.store(self.table.now_s(), Relaxed);
                self.table.sync(told.protocol, &told.key);
            }
            return Adopted::Known;
        }
        let Some(lasting) = &told.lasting else {
            let Some(own) = own else { return Adopted::Known };
            self.remove(told.protocol, &told.key, &own);
            return Adopted::Taken;
        };
        let Some(service) = self.table.service(&lasting.service) else { return Adopted::Unnamed };
        let Some(member) = self.table.member(service, lasting.member) else {
            return Adopted::Unnamed;
        };
        let flow = heard(told, lasting, service, member);
        if let Some(own) = own.filter(|own| own.becomes != flow.becomes) {
            self.remove(told.protocol, &told.key, &own);
        }
        // The member's direction comes first: the program begins a flow anew that lacks it.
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

/// The last word about each flow, in order; nothing of those that have begun and ended since, which are most where
/// connections are short. With `are_exposed`, other nodes may know even those, and need their ends.
fn last_words(events: &[FlowEvent], are_exposed: bool) -> impl Iterator<Item = &FlowEvent> {
    // For each flow the place of the last word, and whether the first one was about its end.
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

/// Whether this node is right about a flow, and not the one that tells of it.
fn knows_better(own: &Flow, told: &ToldFlow) -> bool {
    let is_ending = told.lasting.as_ref().is_none_or(|lasting| {
        lasting.state == flow_state::CLOSING && own.state == flow_state::OPEN
    });
    if own.flags & flow_flags::HEARD != 0 {
        // A message that was delayed makes its flows look more recent, on top of the rounding.
        own.seen_s > told.seen_s.saturating_add(2 * ROUNDING_S)
    } else if is_ending {
        own.seen_s > told.seen_s.saturating_add(ROUNDING_S)
    } else {
        // Of two that were seen at the same time, this node's is the one that packets come to.
        own.seen_s.saturating_add(ROUNDING_S) >= told.seen_s
    }
}

/// A flow as another node told of it, in this node's numbers; `member` with its generation.
fn heard(
    told: &ToldFlow,
    lasting: &Lasting,
    service: u32,
    (member, generation): (u32, u32),
) -> Flow {
    let mut flow = Flow {
        member,
        generation,
        service,
        seen_s: told.seen_s,
        state: lasting.state,
        mode: lasting.mode,
        flags: flow_flags::HEARD,
        ..Flow::default()
    };
    if let Some(Translation { source, source_port, member_port }) = lasting.translation {
        let destination = lasting.member.ip().into();
        flow.flags |= flow_flags::TRANSLATED;
        flow.becomes = FlowKey { source, destination, source_port, destination_port: member_port };
    }
    if let Some(Splice { sequence_delta, time_delta, window_shift }) = lasting.splice {
        flow.flags |= flow_flags::SPLICED;
        (flow.sequence_delta, flow.time_delta) = (sequence_delta, time_delta);
        flow.window_shift = window_shift;
    }
    flow
}

#[cfg(test)]
mod tests;
