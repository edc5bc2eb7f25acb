//! Two processes under one identity: a node's state directory was copied, or its machine was restored beside itself.
//!
//! Each start has a name of its own, told with every request. Whoever hears a new one asks at the node's address who
//! is there: the process that answers there is the node, any other is a copy of it.
//!
//! ```text
//! node 1, start b ── known? ─┬─ yes ─► admitted
//!                            └─ no ──► who is at node 1's address? ─┬─ b ───────► b is the node
//!                                                                   ├─ a ───────► b is a copy, and is told so
//!                                                                   └─ nobody ──► b is the node once a is silent
//! ```
//!
//! A request can outlive its process: a node that was frozen or cut off reads it after the sender has restarted. Such a
//! request is refused too, but the status reports a copy only if it connected after the node's process was known.
//!
//! Invariant: a process that was told to be a copy writes nothing and leads nobody from then on.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_model::status::NodeCopy;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::Store;
use crate::keys::random_id;
use crate::transport::START;
use crate::transport::client::PeerError;
use crate::transport::server::Admission;

/// What to say of a process that is a copy of its node.
const COPY: &str = "this process uses a copy of a running node's state directory, and is \
     stopping to prevent duplicate addresses and conflicting writes. Remove the copy; to add a \
     node, run `ballastd join` with an empty state directory";
/// How long the process at a node's address may take to say who it is.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a node looks who answers at its own address.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// For how long a copy is refused without being looked at again.
const COPY_FOR: Duration = Duration::from_secs(5);
/// For how long one is put off of whom nothing is known.
const UNSURE_FOR: Duration = Duration::from_millis(500);
/// For how long status names a copy after it was heard last.
const NAMED_FOR: Duration = Duration::from_secs(10 * 60);

/// What a process calls itself, another at each start. Empty: a version that has no such name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Start(String);

impl Start {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for Start {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// Who speaks for a node.
#[derive(Clone, Debug)]
pub(crate) struct Speaker {
    pub(crate) node_id: u64,
    pub(crate) start: Start,
    /// From where.
    pub(crate) address: IpAddr,
    /// The process was still running after this time.
    pub(crate) connected_at: Instant,
}

/// Which process is which node.
pub(crate) struct Starts {
    own: Start,
    nodes: Mutex<BTreeMap<u64, Known>>,
    /// Why this process is a copy.
    copied: watch::Sender<Option<String>>,
}

/// What is known of the processes of one node.
#[derive(Default)]
struct Known {
    /// The process that is the node, and a time at which it had already started.
    accepted: Option<(Start, Instant)>,
    /// The last one that was not let in, why, and when.
    refused: Option<(Start, Admission, Instant)>,
    /// The copy that was heard last.
    copy: Option<(IpAddr, Instant)>,
    /// Held by whoever asks at the node's address.
    asking: Arc<tokio::sync::Mutex<()>>,
}

impl Known {
    fn is_accepted(&self, start: &Start) -> bool {
        self.accepted.as_ref().is_some_and(|(accepted, _)| accepted == start)
    }

    /// Records a refused process as a copy if it ran at the same time as the node, and returns whether it did.
    fn note_copy(&mut self, speaker: &Speaker) -> bool {
        let is_copy =
            self.accepted.as_ref().is_some_and(|(_, since)| *since < speaker.connected_at);
        if is_copy {
            self.copy = Some((speaker.address, Instant::now()));
        }
        is_copy
    }
}

impl Default for Starts {
    fn default() -> Self {
        Self { own: Start(random_id()), nodes: Mutex::default(), copied: watch::Sender::default() }
    }
}

impl Starts {
    /// What this process calls itself.
    pub(crate) fn own(&self) -> &Start {
        &self.own
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeMap<u64, Known>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What has been found out about a process; none where it must be asked for.
    fn known(&self, speaker: &Speaker) -> Option<Admission> {
        let mut nodes = self.nodes();
        let known = nodes.get_mut(&speaker.node_id)?;
        if known.is_accepted(&speaker.start) {
            return Some(Admission::Admitted);
        }
        let (refused, admission, at) = known.refused.as_ref()?;
        let holds_for = if *admission == Admission::Copy { COPY_FOR } else { UNSURE_FOR };
        let admission = *admission;
        if *refused != speaker.start || at.elapsed() > holds_for {
            return None;
        }
        if admission == Admission::Copy {
            known.note_copy(speaker);
        }
        Some(admission)
    }

    /// Records which process is a node.
    fn accept(&self, node_id: u64, start: &Start) {
        let mut nodes = self.nodes();
        let known = nodes.entry(node_id).or_default();
        if !known.is_accepted(start) {
            known.accepted = Some((start.clone(), Instant::now()));
        }
    }

    /// Records that a process is not admitted, and returns whether it is known to be a running copy.
    fn refuse(&self, speaker: &Speaker, admission: Admission) -> bool {
        let mut nodes = self.nodes();
        let known = nodes.entry(speaker.node_id).or_default();
        known.refused = Some((speaker.start.clone(), admission, Instant::now()));
        admission == Admission::Copy && known.note_copy(speaker)
    }

    fn asking(&self, node_id: u64) -> Arc<tokio::sync::Mutex<()>> {
        Arc::clone(&self.nodes().entry(node_id).or_default().asking)
    }

    /// Copies that were heard lately.
    pub(super) fn copies(&self) -> Vec<NodeCopy> {
        let nodes = self.nodes();
        let copies = nodes.iter().filter_map(|(node_id, known)| {
            let (address, at) = known.copy.filter(|(_, at)| at.elapsed() < NAMED_FOR)?;
            let heard_before_s = at.elapsed().as_secs();
            Some(NodeCopy { node_id: *node_id, address: address.to_string(), heard_before_s })
        });
        copies.collect()
    }

    /// Forgets nodes that are not of the cluster any more.
    pub(super) fn retain(&self, is_kept: impl Fn(u64) -> bool) {
        self.nodes().retain(|node_id, _| is_kept(*node_id));
    }

    /// This process is a copy of its node, which something has shown.
    pub(crate) fn note_copied(&self, what_shows_it: &str) {
        self.copied.send_if_modified(|copied| {
            let is_first = copied.is_none();
            copied.get_or_insert_with(|| format!("{COPY} ({what_shows_it})"));
            is_first
        });
    }

    /// Why this process is a copy, in full.
    pub(super) fn why_copied(&self) -> Option<String> {
        self.copied.borrow().clone()
    }

    pub(crate) fn is_copied(&self) -> bool {
        self.copied.borrow().is_some()
    }

    pub(super) fn copied(&self) -> watch::Receiver<Option<String>> {
        self.copied.subscribe()
    }
}

impl Store {
    /// Whether the process that speaks for a node is that node.
    pub(super) async fn vet(&self, speaker: Speaker) -> Admission {
        if let Some(known) = self.0.contact.starts.known(&speaker) {
            return known;
        }
        // A task of its own: who speaks may give up before the node's address answers, each time anew.
        let store = self.clone();
        let asking = self.0.tasks.spawn(async move { store.ask_after(&speaker).await });
        asking.await.unwrap_or(Admission::Unsure)
    }

    async fn ask_after(&self, speaker: &Speaker) -> Admission {
        let starts = &self.0.contact.starts;
        let asking = starts.asking(speaker.node_id);
        let _asking = asking.lock().await;
        if let Some(known) = starts.known(speaker) {
            return known;
        }
        let (node_id, address) = (speaker.node_id, speaker.address);
        let running = match self.ask_who_is_at(node_id).await {
            Some(there) => there,
            // It moved, or is restored elsewhere; or it is just not reached from here.
            None if self.0.contact.silence(node_id).is_some() => speaker.start.clone(),
            None => {
                starts.refuse(speaker, Admission::Unsure);
                return Admission::Unsure;
            }
        };
        starts.accept(node_id, &running);
        if running == speaker.start {
            return Admission::Admitted;
        }
        if starts.refuse(speaker, Admission::Copy) {
            tracing::warn!(
                node_id,
                %address,
                "rejecting a copy of a node: another process is running at the node's address"
            );
        }
        Admission::Copy
    }

    /// The process that answers at a node's address; none where nobody does.
    async fn ask_who_is_at(&self, node_id: u64) -> Option<Start> {
        match self.0.peers.call_path(node_id, START, &(), ASK_TIMEOUT).await {
            Ok(start) => Some(start),
            // A version that has no such question.
            Err(PeerError::Refused { status: 404, .. }) => Some(Start::default()),
            Err(error) => {
                tracing::debug!(node_id, %error, "cannot identify the process at a node's address");
                None
            }
        }
    }

    /// Who asks who is here; this very node only where it is a copy.
    pub(super) fn hear_question(&self, speaker: &Speaker) {
        let starts = &self.0.contact.starts;
        if speaker.node_id == self.node_id() && speaker.start != *starts.own() {
            let address = speaker.address;
            tracing::warn!(%address, "detected a running copy of this node; telling it to stop");
            // The copy has reached this process, so both are running.
            starts.nodes().entry(speaker.node_id).or_default().copy =
                Some((address, Instant::now()));
        }
    }

    /// Looks who answers at this node's own address: where that is another process, this one is a copy.
    pub(super) async fn look_for_original(&self) {
        let starts = &self.0.contact.starts;
        if let Some(there) = self.ask_who_is_at(self.node_id()).await
            && there != *starts.own()
        {
            let snapshot = self.snapshot();
            let mut nodes = snapshot.state.config.nodes.iter();
            let own = nodes.find(|node| node.spec.node_id == self.node_id());
            let address = own.map_or("its address", |node| node.spec.cluster_address.as_str());
            starts.note_copied(&format!("the original node responds at {address}"));
        }
    }

    /// Goes on looking: the original may come back after the copy was started.
    pub(super) async fn watch_for_original(self) {
        let mut looks = interval(LOOK_INTERVAL);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let watching = async {
            while !self.0.contact.starts.is_copied() {
                looks.tick().await;
                self.look_for_original().await;
            }
        };
        if self.0.stop.run_until_cancelled(watching).await.is_some() {
            self.0.raft.runtime_config().elect(false);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn a_late_request_of_a_process_that_has_restarted_is_refused_but_not_reported() {
        let starts = Starts::default();
        let (start, address) = (Start::from("old"), Ipv4Addr::LOCALHOST.into());
        starts.accept(1, &start);
        let old = Speaker { node_id: 1, start, address, connected_at: Instant::now() };
        starts.accept(1, &Start::from("new"));
        assert!(!starts.refuse(&old, Admission::Copy));
        assert_eq!(starts.known(&old), Some(Admission::Copy));
        assert!(starts.copies().is_empty());

        let reconnected = Speaker { connected_at: Instant::now() + LOOK_INTERVAL, ..old };
        assert_eq!(starts.known(&reconnected), Some(Admission::Copy));
        assert_eq!(starts.copies().len(), 1);
    }
}
