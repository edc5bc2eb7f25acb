//! What another node is still to be told.
//!
//! Invariant: bounded, whatever happens to the other node. What is dropped of tables is made up for by
//! sending everything; what limits have let through, by sending what keys owe.

use std::collections::VecDeque;
use std::sync::Arc;

use ballast_balance::persistence::table::Cursor;
use ballast_balance::{PersistenceTable, TableRecord};
use ballast_policy::limiter::Consumption;

use crate::wire::{
    Answer, CONSUMPTION_MAX_COUNT, Message, RECORD_MAX_COUNT, SECTION_MAX_COUNT, Section,
};
use crate::{Limits, PeerCounts};

/// Entries that wait for a node; the oldest is dropped for one more.
pub(crate) const PENDING_MAX_COUNT: usize = 64 * 1024;
/// Keys of rate limits that wait for a node; the oldest is dropped for one more.
pub(crate) const CONSUMPTION_PENDING_MAX_COUNT: usize = 64 * 1024;
/// How long what a limit has let through is told as such, in ms. What comes later would hold clients back
/// for what they did long ago: what they owe is told instead, which shrinks with time.
pub(crate) const CONSUMPTION_AGE_MAX_MS: u64 = 1_000;
/// How often a node is asked whether it is there and still the same process, in ms.
pub(crate) const HEARTBEAT_MS: u64 = 1_000;
/// Pause before a message is sent again that was not answered, in ms.
const RETRY_PAUSE_MS: u64 = 500;
/// Messages without an answer, one after the other, after which a node counts as gone. One alone may be a
/// busy moment, which is none to send everything in.
const GONE_FAILURE_COUNT: u32 = 3;

/// A table and its pool's uid.
pub(crate) type NamedTable = (Arc<str>, Arc<PersistenceTable>);

/// See the module. Times are ms of one clock.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    records: VecDeque<Pending<(Arc<str>, TableRecord)>>,
    consumptions: VecDeque<Pending<Consumption>>,
    /// What is left to send of all tables.
    walk: Option<Walk>,
    is_all_wanted: bool,
    /// Where to go on telling what keys of limits owe.
    owed_from: Option<usize>,
    is_owed_wanted: bool,
    /// What was sent and not answered, and since when it has been known here.
    in_flight: Option<(Message, u64)>,
    is_sending: bool,
    number: u64,
    /// The process that answered last; 0: none has.
    peer_boot: u64,
    /// It understands messages with flows.
    takes_flows: bool,
    next_ms: u64,
    /// Since the last answer.
    failure_count: u32,
    counts: PeerCounts,
}

#[derive(Debug)]
struct Pending<T> {
    what: T,
    since_ms: u64,
}

#[derive(Debug)]
struct Walk {
    tables: VecDeque<NamedTable>,
    cursor: Cursor,
}

impl Outbox {
    /// An empty one, whose messages have numbers above `base_number`.
    pub(crate) fn new(base_number: u64) -> Self {
        Self { number: base_number, ..Self::default() }
    }

    /// Adds what has changed in a table.
    pub(crate) fn push_records(&mut self, uid: &Arc<str>, records: &[TableRecord], now_ms: u64) {
        for record in records {
            if self.records.len() >= PENDING_MAX_COUNT {
                self.records.pop_front();
                self.counts.dropped_count += 1;
                self.is_all_wanted = true;
            }
            self.records.push_back(Pending { what: (Arc::clone(uid), *record), since_ms: now_ms });
        }
    }

    /// Adds what limits have let through.
    pub(crate) fn push_consumptions(&mut self, consumptions: &[Consumption], now_ms: u64) {
        for consumption in consumptions {
            if self.consumptions.len() >= CONSUMPTION_PENDING_MAX_COUNT {
                self.consumptions.pop_front();
                self.counts.dropped_count += 1;
                self.is_owed_wanted = true;
            }
            self.consumptions.push_back(Pending { what: *consumption, since_ms: now_ms });
        }
    }

    /// What to send now, as process `boot`; none where there is nothing, or where the last message is
    /// not answered. `limits` and `tables` are all there are, should the node need everything. `has_flows`: a message goes
    /// out in any case, because flows come along.
    pub(crate) fn next(
        &mut self,
        boot: u64,
        now_ms: u64,
        has_flows: bool,
        limits: &dyn Limits,
        tables: impl FnOnce() -> Vec<NamedTable>,
    ) -> Option<Message> {
        self.drop_old(now_ms);
        if self.is_sending {
            return None;
        }
        if let Some((message, _)) = &self.in_flight {
            if now_ms < self.next_ms {
                return None;
            }
            self.is_sending = true;
            return Some(message.clone());
        }
        if self.peer_boot != 0 {
            self.begin_everything(tables);
        }
        let is_idle = self.records.is_empty() && self.consumptions.is_empty();
        let is_walking = self.walk.is_some() || self.owed_from.is_some();
        if is_idle && !is_walking && !has_flows && now_ms < self.next_ms {
            return None;
        }
        let since_ms = self.oldest_ms().unwrap_or(now_ms);
        self.number += 1;
        let mut message = Message { boot, number: self.number, ..Message::default() };
        self.take_pending(&mut message, now_ms);
        self.walk_on(&mut message, now_ms);
        self.tell_owed(&mut message, limits);
        self.in_flight = Some((message.clone(), since_ms));
        self.is_sending = true;
        Some(message)
    }

    /// Notes that the node is to be sent everything.
    pub(crate) fn want_all(&mut self) {
        self.is_all_wanted = true;
    }

    /// The process that is told of flows; none while no process has said that it understands them.
    pub(crate) fn told_of_flows(&self) -> Option<u64> {
        self.takes_flows.then_some(self.peer_boot)
    }

    /// Whether it answered the last message.
    pub(crate) fn is_reachable(&self) -> bool {
        self.counts.is_reachable
    }

    /// Notes that the node refused a message because of the flows in it: its program is an older one by now.
    pub(crate) fn refused_flows(&mut self) {
        self.takes_flows = false;
        // At once, without them.
        self.next_ms = 0;
    }

    /// Whether the node knows everything that was known here until `until_ms`; one that does not answer is not waited for.
    pub(crate) fn has_told(&self, until_ms: u64) -> bool {
        let in_flight = self.in_flight.as_ref().filter(|(message, _)| !message.is_empty());
        let waiting = self.oldest_ms().into_iter().chain(in_flight.map(|(_, since_ms)| *since_ms));
        !self.counts.is_reachable || waiting.min().is_none_or(|since_ms| since_ms > until_ms)
    }

    /// Notes that the last message was answered; whether the process that answered before is gone.
    pub(crate) fn answered(&mut self, answer: Answer, now_ms: u64) -> bool {
        self.is_sending = false;
        if let Some((message, _)) = self.in_flight.take() {
            self.counts.message_count += 1;
            self.counts.record_count += message.record_count() as u64;
        }
        let is_gone = self.peer_boot != 0 && self.peer_boot != answer.boot;
        if is_gone {
            // In what keys owe, which the new process may hear from others before.
            self.consumptions.clear();
        }
        // Another process than before knows nothing of what was told.
        if self.peer_boot != answer.boot || answer.wants_all {
            self.is_all_wanted = true;
        }
        self.peer_boot = answer.boot;
        self.takes_flows = answer.takes_flows;
        self.failure_count = 0;
        self.counts.is_asked = true;
        self.counts.is_reachable = true;
        self.counts.tells_flows = answer.takes_flows;
        self.next_ms = now_ms + HEARTBEAT_MS;
        is_gone
    }

    /// Notes that the last message was not answered: it will be sent again. Whether the node counts as gone;
    /// one that has spoken since the last failure does not, though it may not be reached from here.
    pub(crate) fn failed(&mut self, has_spoken: bool, now_ms: u64) -> bool {
        self.is_sending = false;
        self.counts.is_asked = true;
        self.counts.is_reachable = false;
        self.next_ms = now_ms + RETRY_PAUSE_MS;
        self.failure_count = if has_spoken { 0 } else { self.failure_count.saturating_add(1) };
        self.failure_count >= GONE_FAILURE_COUNT
    }

    /// How the node is told.
    pub(crate) fn counts(&self, now_ms: u64) -> PeerCounts {
        let in_flight = self
            .in_flight
            .as_ref()
            .map(|(message, since_ms)| if message.is_empty() { now_ms } else { *since_ms });
        let oldest_ms = self.oldest_ms().into_iter().chain(in_flight).min();
        let pending_count = self.records.len() + self.consumptions.len();
        PeerCounts {
            lag_ms: oldest_ms.map_or(0, |oldest_ms| now_ms.saturating_sub(oldest_ms)),
            pending_count: pending_count as u64,
            ..self.counts.clone()
        }
    }

    fn oldest_ms(&self) -> Option<u64> {
        let record = self.records.front().map(|pending| pending.since_ms);
        let consumption = self.consumptions.front().map(|pending| pending.since_ms);
        record.into_iter().chain(consumption).min()
    }

    /// Drops what limits let through too long ago, also of a message that is to be sent again.
    fn drop_old(&mut self, now_ms: u64) {
        let is_old = |since_ms: u64| now_ms.saturating_sub(since_ms) > CONSUMPTION_AGE_MAX_MS;
        while self.consumptions.front().is_some_and(|pending| is_old(pending.since_ms)) {
            self.consumptions.pop_front();
            self.counts.dropped_count += 1;
            self.is_owed_wanted = true;
        }
        if let Some((message, since_ms)) = &mut self.in_flight
            && !self.is_sending
            && is_old(*since_ms)
        {
            self.counts.dropped_count += message.consumptions.len() as u64;
            self.is_owed_wanted |= !message.consumptions.is_empty() || !message.owed.is_empty();
            message.consumptions.clear();
            message.owed.clear();
        }
    }

    /// Begins to send everything that is wanted. What is being sent is sent to its end first, so that the
    /// end is reached however often more is wanted.
    fn begin_everything(&mut self, tables: impl FnOnce() -> Vec<NamedTable>) {
        if self.is_all_wanted && self.walk.is_none() {
            self.is_all_wanted = false;
            self.is_owed_wanted = true;
            self.counts.full_count += 1;
            self.walk = Some(Walk { tables: tables().into(), cursor: Cursor::default() });
        }
        if self.is_owed_wanted && self.owed_from.is_none() {
            self.is_owed_wanted = false;
            self.owed_from = Some(0);
        }
    }

    fn take_pending(&mut self, message: &mut Message, now_ms: u64) {
        for _ in 0..RECORD_MAX_COUNT {
            let Some(Pending { what: (uid, record), since_ms }) = self.records.pop_front() else {
                break;
            };
            let waited_ms = u32::try_from(now_ms.saturating_sub(since_ms)).unwrap_or(u32::MAX);
            let idle_ms = record.idle_ms.saturating_add(waited_ms);
            let record = TableRecord { idle_ms, ..record };
            let is_full = message.sections.len() >= SECTION_MAX_COUNT;
            match message.sections.last_mut() {
                Some(section) if *section.pool_uid == *uid => section.records.push(record),
                _ if is_full => {
                    self.records.push_front(Pending { what: (uid, record), since_ms: now_ms });
                    break;
                }
                _ => message
                    .sections
                    .push(Section { pool_uid: uid.to_string(), records: vec![record] }),
            }
        }
        let count = self.consumptions.len().min(CONSUMPTION_MAX_COUNT);
        message.consumptions = self.consumptions.drain(..count).map(|told| told.what).collect();
    }

    /// Fills a message up with what keys of limits owe. There is room only where nothing that was let
    /// through still waits: it would count again behind this, as the requests of the last moment do.
    fn tell_owed(&mut self, message: &mut Message, limits: &dyn Limits) {
        let room = CONSUMPTION_MAX_COUNT - message.consumptions.len();
        if let Some(from) = self.owed_from
            && room > 0
        {
            let next = limits.dump(from, room, &mut message.owed);
            self.owed_from = (next != 0).then_some(next);
        }
    }

    /// Fills a message up with a part of all tables.
    fn walk_on(&mut self, message: &mut Message, now_ms: u64) {
        let mut room = RECORD_MAX_COUNT - message.record_count();
        while room > 0
            && message.sections.len() < SECTION_MAX_COUNT
            && let Some(walk) = &mut self.walk
        {
            let Some((uid, table)) = walk.tables.front() else {
                self.walk = None;
                return;
            };
            let mut records = Vec::new();
            let next = table.dump(walk.cursor, room, now_ms, &mut records);
            room -= records.len().min(room);
            if !records.is_empty() {
                message.sections.push(Section { pool_uid: uid.to_string(), records });
            }
            match next {
                Some(cursor) => walk.cursor = cursor,
                None => {
                    walk.tables.pop_front();
                    walk.cursor = Cursor::default();
                }
            }
        }
        if self.walk.as_ref().is_some_and(|walk| walk.tables.is_empty()) {
            self.walk = None;
        }
    }
}

#[cfg(test)]
mod tests;
