//! What each of the other nodes is still to be told.
//!
//! Invariant: what a node told only some of the others before it was gone reaches all of them, as those who
//! heard it tell everything that they have.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_balance::TableRecord;
use ballast_policy::limiter::Consumption;

use crate::PeerCounts;
use crate::inbox::Inbox;
use crate::outbox::Outbox;
use crate::wire::Answer;

/// See the module. Times are ms of one clock.
#[derive(Debug)]
pub(crate) struct Outboxes {
    /// Numbers of messages are above.
    base_number: u64,
    by_node: BTreeMap<u64, (String, Outbox)>,
}

impl Outboxes {
    /// None yet.
    pub(crate) fn new(base_number: u64) -> Self {
        Self { base_number, by_node: BTreeMap::new() }
    }

    /// Has one for each of these nodes, by number and name, and no other.
    pub(crate) fn follow(&mut self, nodes: &BTreeMap<u64, &str>) {
        self.by_node.retain(|node_id, _| nodes.contains_key(node_id));
        for (node_id, name) in nodes {
            self.by_node
                .entry(*node_id)
                .or_insert_with(|| ((*name).to_owned(), Outbox::new(self.base_number)));
        }
    }

    /// Adds what has changed in a table.
    pub(crate) fn push_records(&mut self, uid: &Arc<str>, records: &[TableRecord], now_ms: u64) {
        self.each(|outbox| outbox.push_records(uid, records, now_ms));
    }

    /// Adds what limits have let through.
    pub(crate) fn push_consumptions(&mut self, consumptions: &[Consumption], now_ms: u64) {
        self.each(|outbox| outbox.push_consumptions(consumptions, now_ms));
    }

    /// All, by the node's number.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (u64, &mut Outbox)> {
        self.by_node.iter_mut().map(|(node_id, (_, outbox))| (*node_id, outbox))
    }

    /// That of one node.
    pub(crate) fn get_mut(&mut self, node_id: u64) -> Option<&mut Outbox> {
        self.by_node.get_mut(&node_id).map(|(_, outbox)| outbox)
    }

    /// The numbers of the nodes.
    pub(crate) fn node_ids(&self) -> Vec<u64> {
        self.by_node.keys().copied().collect()
    }

    /// Whether every node that answers knows what was known here until `until_ms`.
    pub(crate) fn have_told(&self, until_ms: u64) -> bool {
        self.by_node.values().all(|(_, outbox)| outbox.has_told(until_ms))
    }

    /// Notes a node's answer to the last message, or that there was none. `inbox` knows what was heard from
    /// it.
    pub(crate) fn take_answer(
        &mut self,
        node_id: u64,
        answer: Option<Answer>,
        inbox: &mut Inbox,
        now_ms: u64,
    ) {
        let Some((_, outbox)) = self.by_node.get_mut(&node_id) else { return };
        let is_gone = match answer {
            Some(answer) => outbox.answered(answer, now_ms),
            None => outbox.failed(inbox.take_spoken(node_id), now_ms),
        };
        // Asked each time that it fails: the last of what it told may come in after it was found gone.
        if is_gone && inbox.take_news(node_id) {
            self.want_all();
        }
    }

    /// Notes that all nodes are to be sent everything.
    pub(crate) fn want_all(&mut self) {
        self.each(Outbox::want_all);
    }

    /// How the nodes are told.
    pub(crate) fn counts(&self, now_ms: u64) -> Vec<PeerCounts> {
        let counts = self.by_node.iter().map(|(node_id, (name, outbox))| {
            let (node_id, node) = (*node_id, name.clone());
            PeerCounts { node_id, node, ..outbox.counts(now_ms) }
        });
        counts.collect()
    }

    fn each(&mut self, what: impl Fn(&mut Outbox)) {
        self.by_node.values_mut().for_each(|(_, outbox)| what(outbox));
    }
}

#[cfg(test)]
mod tests;
