//! What was heard from each node last, and what of it could not be kept.
//!
//! Invariant: a message counts as new once, however often it comes; entries of a pool that was not known are
//! asked for when it is.

use std::collections::{HashMap, VecDeque};

/// Pools whose entries were dropped, for each node; the oldest is forgotten for one more.
const LACKING_MAX_COUNT: usize = 1_024;

/// See the module. Bounded by the nodes that the cluster has had since this one started.
#[derive(Debug, Default)]
pub(crate) struct Inbox(HashMap<u64, Sender>);

#[derive(Debug, Default)]
struct Sender {
    boot: u64,
    number: u64,
    /// Uids of pools that it told of before they were known here.
    lacking: VecDeque<String>,
    /// Its last message was answered with the wish for everything.
    is_asked: bool,
    /// It told something that other nodes may not know.
    has_news: bool,
    /// Something came from it, new or not.
    has_spoken: bool,
}

impl Inbox {
    /// Whether anything was heard from that node.
    pub(crate) fn knows(&self, node_id: u64) -> bool {
        self.0.get(&node_id).is_some_and(|sender| sender.boot != 0)
    }

    /// Whether a message has not come before. A node sends the next one when it has the answer to the
    /// last, so that none is overtaken.
    pub(crate) fn is_new(&mut self, node_id: u64, boot: u64, number: u64) -> bool {
        let sender = self.0.entry(node_id).or_default();
        sender.has_spoken = true;
        let is_new = sender.boot != boot || number > sender.number;
        if is_new {
            (sender.boot, sender.number) = (boot, number);
            sender.is_asked = false;
        }
        is_new
    }

    /// Notes that something was news that the node told.
    pub(crate) fn note_news(&mut self, node_id: u64) {
        self.0.entry(node_id).or_default().has_news = true;
    }

    /// Whether the node told anything new since this was last asked.
    pub(crate) fn take_news(&mut self, node_id: u64) -> bool {
        self.0.get_mut(&node_id).is_some_and(|sender| std::mem::take(&mut sender.has_news))
    }

    /// Whether anything came from the node since this was last asked.
    pub(crate) fn take_spoken(&mut self, node_id: u64) -> bool {
        self.0.get_mut(&node_id).is_some_and(|sender| std::mem::take(&mut sender.has_spoken))
    }

    /// Notes that entries of a pool were dropped that is not known here.
    pub(crate) fn lack(&mut self, node_id: u64, pool_uid: &str) {
        let lacking = &mut self.0.entry(node_id).or_default().lacking;
        if lacking.iter().any(|uid| uid == pool_uid) {
            return;
        }
        if lacking.len() >= LACKING_MAX_COUNT {
            lacking.pop_front();
        }
        lacking.push_back(pool_uid.to_owned());
    }

    /// Whether the answer to that node's last message is to ask for everything: once one of the pools is
    /// known of which entries were dropped. One that was deleted here is never asked for.
    pub(crate) fn wants_all(&mut self, node_id: u64, is_known: impl Fn(&str) -> bool) -> bool {
        let sender = self.0.entry(node_id).or_default();
        if sender.lacking.iter().any(|uid| is_known(uid)) {
            // Those that are still not known will be told of again.
            sender.lacking.clear();
            sender.is_asked = true;
        }
        // Also when the message comes again, because the answer was lost.
        sender.is_asked
    }
}

#[cfg(test)]
mod tests;
