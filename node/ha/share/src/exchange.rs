//! The task that tells the other traffic nodes.
//!
//! Invariant: at most one message is on its way to each node; a node that does not answer holds up no
//! other.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::{Acquire, Relaxed};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use ballast_balance::TableRecord;
use ballast_model::NodeRole;
use ballast_policy::limiter::Consumption;
use ballast_raft_store::{PeerError, Store};
use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;

use crate::outbox::NamedTable;
use crate::outboxes::Outboxes;
use crate::wire::Answer;
use crate::{INTERVAL, Inner, PUSH, flows, now_ms, since_ms};

/// How long a node may take to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);
/// Entries that are taken from one table at once.
const CHANGE_MAX_COUNT: usize = 8_192;
/// Keys of limits that are looked up at once.
const CONSUMPTION_MAX_COUNT: usize = 8_192;
/// Time between two messages to a node while traffic moves to it.
const HURRIED_INTERVAL: Duration = Duration::from_millis(10);
/// For how long traffic moves after it was asked to settle.
const HURRY_TIME: Duration = Duration::from_secs(3);
/// How often tables forget clients whose time is over.
const EXPIRE_INTERVAL: Duration = Duration::from_secs(1);
/// Bits of a message's number below those that tell runs apart: enough for ten messages a second for
/// thousands of years.
const RUN_NUMBER_BITS: u32 = 40;

/// A message that was sent.
struct Told {
    node_id: u64,
    /// It had flows in it.
    had_flows: bool,
    answer: Result<Answer, Failure>,
}

/// Why a message was not answered.
struct Failure {
    why: String,
    /// The node got it and refused it.
    is_refusal: bool,
}

/// Somebody waits until the other nodes know what was known here.
struct Settling {
    /// Of clients and limits, at that moment.
    until_ms: u64,
    /// Of flows, in what was taken up of them.
    position: u64,
    done: oneshot::Sender<()>,
}

/// Tells the others until `stop`.
pub(crate) async fn run(inner: &Inner, store: &Store, stop: &CancellationToken) {
    let mut exchange = Exchange::new(inner, store);
    let mut next_at = tokio::time::Instant::now();
    let mut messages: JoinSet<Told> = JoinSet::new();
    loop {
        // Cancel-safe: all branches only wait.
        tokio::select! {
            () = stop.cancelled() => break,
            () = inner.is_settling.notified() => {}
            () = sleep_until(next_at) => {}
            Some(told) = messages.join_next() => {
                match told {
                    Ok(told) => exchange.take_answer(told, &mut messages),
                    Err(error) => tracing::error!(%error, "a state sync task panicked"),
                }
                continue;
            }
        }
        exchange.tell(&mut messages).await;
        next_at = tokio::time::Instant::now() + exchange.pause();
    }
    messages.shutdown().await;
}

struct Exchange<'a> {
    inner: &'a Inner,
    store: &'a Store,
    outboxes: Outboxes,
    expired_at: Instant,
    start: Instant,
    passed_count: u64,
    records: Vec<TableRecord>,
    consumptions: Vec<Consumption>,
    settling: Vec<Settling>,
    /// Until when traffic may be moving.
    hurried_until: Option<Instant>,
}

impl<'a> Exchange<'a> {
    fn new(inner: &'a Inner, store: &'a Store) -> Self {
        // Above the numbers of the runs before.
        let base_number = inner.run_count.fetch_add(1, Relaxed) << RUN_NUMBER_BITS;
        Self {
            inner,
            store,
            outboxes: Outboxes::new(base_number),
            expired_at: Instant::now(),
            start: Instant::now(),
            passed_count: 0,
            records: Vec::new(),
            consumptions: Vec::new(),
            settling: Vec::new(),
            hurried_until: None,
        }
    }

    /// The time until what is new is gathered again.
    fn pause(&mut self) -> Duration {
        self.hurried_until = self.hurried_until.filter(|until| Instant::now() < *until);
        if self.hurried_until.is_some() { HURRIED_INTERVAL } else { INTERVAL }
    }

    /// Gathers what is new and sends to each node what it is to be told now.
    async fn tell(&mut self, messages: &mut JoinSet<Told>) {
        let asked = {
            let mut settling = self.inner.settling.lock().unwrap_or_else(PoisonError::into_inner);
            std::mem::take(&mut *settling)
        };
        // Before the tables are looked up: they may be those that were filled just now.
        if self.inner.has_inherited.swap(false, Acquire) {
            self.outboxes.want_all();
        }
        self.follow_nodes();
        let tables = self.tables();
        self.gather(&tables);
        self.gather_consumptions();
        if self.expired_at.elapsed() >= EXPIRE_INTERVAL {
            self.expired_at = Instant::now();
            tables.iter().for_each(|(_, table)| table.expire(now_ms()));
        }
        let node_ids = self.outboxes.node_ids();
        let position = flows::gather(self.inner.flows.as_ref(), node_ids.clone()).await;
        if !asked.is_empty() {
            self.hurried_until = Some(Instant::now() + HURRY_TIME);
        }
        let (until_ms, position) = (since_ms(self.start), position.unwrap_or_default());
        let asked = asked.into_iter().map(|done| Settling { until_ms, position, done });
        self.settling.extend(asked);
        node_ids.into_iter().for_each(|node_id| self.tell_node(node_id, &tables, messages));
        self.end_settled();
        self.publish();
    }

    /// Sends a node what it is to be told now, if the last message is answered and there is anything.
    fn tell_node(&mut self, node_id: u64, tables: &[NamedTable], messages: &mut JoinSet<Told>) {
        let Some(outbox) = self.outboxes.get_mut(node_id) else { return };
        let flows = outbox.told_of_flows().and_then(|boot| {
            let flows = self.inner.flows.as_ref()?;
            flows.has_more(node_id, boot).then(|| (Arc::clone(flows), boot))
        });
        let (boot, tick_ms) = (self.inner.boot, since_ms(self.start));
        let tables = || tables.to_vec();
        let message = outbox.next(boot, tick_ms, flows.is_some(), &*self.inner.limits, tables);
        let Some(message) = message else { return };
        let peers = self.store.peers().clone();
        messages.spawn(async move {
            let flows = match flows {
                Some((flows, boot)) => flows::next(flows, node_id, boot).await,
                None => Bytes::new(),
            };
            let body = Bytes::from(message.encode_with(&flows));
            let answer = peers.call_bytes(node_id, PUSH, body, ANSWER_LIMIT).await;
            let answer = answer.map_err(Failure::from).and_then(|bytes| {
                let decoded = Answer::decode(&bytes);
                decoded.map_err(|error| Failure { why: error.to_string(), is_refusal: false })
            });
            Told { node_id, had_flows: !flows.is_empty(), answer }
        });
    }

    fn take_answer(&mut self, told: Told, messages: &mut JoinSet<Told>) {
        let Told { node_id, had_flows, answer } = told;
        let tick_ms = since_ms(self.start);
        if let Err(Failure { why, .. }) = &answer {
            tracing::debug!(node_id, why, "state sync to a peer failed");
        }
        let is_refusal = answer.as_ref().is_err_and(|failure| failure.is_refusal);
        let answer = answer.ok();
        self.outboxes.take_answer(node_id, answer, &mut self.inner.inbox(), tick_ms);
        let flows = self.inner.flows.clone();
        if let Some((flows, answer)) = flows.as_ref().zip(answer)
            && (had_flows || answer.wants_flows)
        {
            flows.told(node_id, answer.wants_flows);
        }
        if let Some(outbox) = self.outboxes.get_mut(node_id) {
            if had_flows && is_refusal {
                outbox.refused_flows();
            }
            // Flows come in thousands: those that wait don't wait for the next round.
            let is_behind = outbox.told_of_flows().is_some_and(|boot| {
                flows.as_ref().is_some_and(|flows| flows.has_more(node_id, boot))
            });
            if answer.is_some() && (is_behind || self.hurried_until.is_some()) {
                let tables = self.tables();
                self.tell_node(node_id, &tables, messages);
            }
        }
        self.end_settled();
        self.publish();
    }

    /// Tells those who wait for it that the other nodes know what was known here.
    fn end_settled(&mut self) {
        let outboxes = &mut self.outboxes;
        let flows = self.inner.flows.as_ref();
        let settled = self.settling.extract_if(.., |settling| {
            outboxes.have_told(settling.until_ms)
                && outboxes.iter_mut().all(|(node_id, outbox)| {
                    let flows = flows.filter(|_| outbox.told_of_flows().is_some());
                    !outbox.is_reachable()
                        || flows.is_none_or(|flows| flows.has_told(node_id, settling.position))
                })
        });
        for Settling { done, .. } in settled {
            // Whoever waited for too long has gone.
            let _gone = done.send(());
        }
    }

    /// An outbox for every other traffic node.
    fn follow_nodes(&mut self) {
        let snapshot = self.store.snapshot();
        let own_id = self.store.node_id();
        let nodes = snapshot.state.config.nodes.iter();
        let others: BTreeMap<u64, &str> = nodes
            .filter(|node| node.spec.role == NodeRole::Traffic && node.spec.node_id != own_id)
            .map(|node| (node.spec.node_id, node.name.as_str()))
            .collect();
        self.outboxes.follow(&others);
    }

    /// The tables that hold something, or did.
    fn tables(&self) -> Vec<NamedTable> {
        let pools = Arc::clone(&self.inner.pools.borrow());
        let used = pools.values().filter(|pool| pool.persistence_table().is_used());
        used.map(|pool| (pool.uid().into(), Arc::clone(pool.persistence_table()))).collect()
    }

    fn gather(&mut self, tables: &[NamedTable]) {
        let tick_ms = since_ms(self.start);
        for (uid, table) in tables {
            // What is left is taken at the next tick.
            table.take_changes(CHANGE_MAX_COUNT, now_ms(), &mut self.records);
            self.outboxes.push_records(uid, &self.records, tick_ms);
            self.records.clear();
        }
    }

    fn gather_consumptions(&mut self) {
        let passed_count = self.inner.limits.passed_count();
        if passed_count == self.passed_count {
            return;
        }
        self.passed_count = passed_count;
        let tick_ms = since_ms(self.start);
        let mut from = 0;
        loop {
            from = self.inner.limits.publish(from, CONSUMPTION_MAX_COUNT, &mut self.consumptions);
            self.outboxes.push_consumptions(&self.consumptions, tick_ms);
            self.consumptions.clear();
            if from == 0 {
                break;
            }
        }
    }

    fn publish(&self) {
        let counts = self.outboxes.counts(since_ms(self.start));
        *self.inner.peers.lock().unwrap_or_else(PoisonError::into_inner) = Some(counts);
    }
}

impl From<PeerError> for Failure {
    fn from(error: PeerError) -> Self {
        Self { is_refusal: matches!(error, PeerError::Refused { .. }), why: error.to_string() }
    }
}
