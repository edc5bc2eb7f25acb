//! Nodes that come back with another address, and nodes that can't be reached.
//!
//! ```text
//! node 2, new address ── moved ──► every node that it reaches ── is node 2 there? ──► goes on there at once
//!                                                                                └──► tells the cluster
//! ```
//!
//! Invariant: an address is believed only where the node's own certificate is found at it.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::{Command, CommandBody, NodeSpec, Origin, Outcome, Snapshot};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::Store;
use crate::PeerError;
use crate::transport::MOVED;

/// How long another node has to find this one and to tell the cluster.
const TELL_TIMEOUT: Duration = Duration::from_secs(10);
/// Until the next attempt: twice as long each time, up to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(8));
/// How long a connection may take before a node counts as not reached. A vote is waited for half a second.
const REACH_TIMEOUT: Duration = Duration::from_millis(400);

/// Interval between warnings of a new node that the cluster does not reach.
const UNREACHED_AFTER: Duration = Duration::from_secs(15);

/// Where a node is now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Whereabouts {
    /// `host:port` for the other nodes.
    pub(crate) cluster_address: String,
    /// `host:port` of its API.
    pub(crate) api_addresses: Vec<String>,
}

/// What is answered to one who has moved.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(crate) enum MoveAnswer {
    /// The cluster knows.
    Known,
    /// It does not, and why.
    NotYet { why: String },
}

impl Whereabouts {
    fn is_of(&self, spec: &NodeSpec) -> bool {
        self.cluster_address == spec.cluster_address && self.api_addresses == spec.api_addresses
    }

    /// Whether the cluster has another address for that node.
    fn is_news(&self, snapshot: &Snapshot, node_id: u64) -> bool {
        let mut nodes = snapshot.state.config.nodes.iter();
        nodes.any(|node| node.spec.node_id == node_id && !self.is_of(&node.spec))
    }
}

impl Store {
    /// Tells the cluster where this node is, whenever it knows another address: as after a change of the node's
    /// file. Goes on in the background until the store stops.
    pub fn announce_addresses(&self, cluster_address: &str, api_addresses: Vec<String>) {
        let here = Whereabouts { cluster_address: cluster_address.to_owned(), api_addresses };
        self.0.tasks.spawn(self.clone().warn_while_unreached(cluster_address.to_owned()));
        self.0.tasks.spawn(self.clone().tell_moves(here));
    }

    /// Logs what to check while a node that has joined hears nothing from the cluster.
    async fn warn_while_unreached(self, address: String) {
        let mut snapshots = self.watch();
        let warning = async {
            while timeout(UNREACHED_AFTER, snapshots.wait_for(|it| it.index > 0)).await.is_err() {
                tracing::warn!(
                    address,
                    "the cluster has not contacted this node; check cluster.advertise and the \
                     firewall, then restart"
                );
            }
        };
        self.0.stop.run_until_cancelled(warning).await;
    }

    async fn tell_moves(self, here: Whereabouts) {
        let node_id = self.node_id();
        let mut snapshots = self.watch();
        let (mut last, mut pause) = (String::new(), PAUSES.0);
        // A node that the cluster never reached has no configuration to compare with, only the address that it joined with.
        let mut is_untold = here.cluster_address != self.identity().cluster_address();
        loop {
            let news = snapshots.wait_for(|snapshot| {
                here.is_news(snapshot, node_id)
                    || (is_untold && snapshot.state.cluster.uid.is_empty())
            });
            let news = async { news.await.is_ok() };
            if self.0.stop.run_until_cancelled(news).await != Some(true) {
                return;
            }
            let told = self.0.stop.run_until_cancelled(self.tell_all(&here)).await;
            match told {
                None => return,
                Some(Ok(())) => {
                    let address = &here.cluster_address;
                    tracing::info!(address, "announced this node's new address to the cluster");
                    (pause, is_untold) = (PAUSES.0, false);
                }
                Some(Err(why)) if why != last => {
                    tracing::warn!(
                        why,
                        "cannot announce this node's new address to the cluster yet"
                    );
                    last = why;
                }
                Some(Err(_)) => {}
            }
            self.0.stop.run_until_cancelled(tokio::time::sleep(pause)).await;
            pause = (pause * 2).min(PAUSES.1);
        }
    }

    /// Tells every node that can be reached: each goes on at the new address at once.
    async fn tell_all(&self, here: &Whereabouts) -> Result<(), String> {
        let mut others = self.0.peers.ids();
        others.retain(|other| *other != self.node_id());
        if others.is_empty() && self.snapshot().state.cluster.uid.is_empty() {
            return Err(format!(
                "this node knows no other nodes; run `ballastctl node remove {}`, empty the \
                 state directory, and join again",
                self.node_name()
            ));
        }
        if others.is_empty() {
            return self.enter_move(self.node_id(), here).await;
        }
        let asked = others.iter().map(|other| async move {
            let answer = self.0.peers.call_path(*other, MOVED, here, TELL_TIMEOUT).await;
            match answer {
                Ok(MoveAnswer::Known) => Ok(()),
                Ok(MoveAnswer::NotYet { why }) => Err(why),
                Err(error) => Err(error.to_string()),
            }
        });
        let answers = join_all(asked).await;
        match answers.iter().any(Result::is_ok) {
            true => Ok(()),
            false => {
                Err(answers.into_iter().filter_map(Result::err).collect::<Vec<_>>().join("; "))
            }
        }
    }

    /// Answers a node that says where it is.
    pub(super) async fn hear_move(&self, node_id: u64, there: &Whereabouts) -> MoveAnswer {
        if !there.is_news(&self.snapshot(), node_id) {
            return MoveAnswer::Known;
        }
        if let Err(error) = self.0.peers.connect_at(node_id, &there.cluster_address).await {
            let name = self.node_name();
            let why = format!("{name} cannot reach this node at its new address: {error}");
            return MoveAnswer::NotYet { why };
        }
        self.0.peers.learn(node_id, &there.cluster_address);
        match self.enter_move(node_id, there).await {
            Ok(()) => MoveAnswer::Known,
            Err(why) => MoveAnswer::NotYet { why },
        }
    }

    async fn enter_move(&self, node_id: u64, there: &Whereabouts) -> Result<(), String> {
        let snapshot = self.snapshot();
        let mut nodes = snapshot.state.config.nodes.iter();
        let node = nodes.find(|node| node.spec.node_id == node_id);
        let name = node.map_or("", |node| node.name.as_str());
        let body = CommandBody::MoveNode {
            node_id,
            cluster_address: there.cluster_address.clone(),
            api_addresses: there.api_addresses.clone(),
        };
        let origin = Origin { actor: format!("node/{name}"), ..Origin::default() };
        let command = Command { origin, at_ms: now_ms(), idempotency: None, note: None, body };
        match self.propose(command).await {
            Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => Ok(()),
            Ok(Outcome::Rejected { rejection }) => Err(rejection.in_full().trim().to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Whether a candidate could lead: one that can't be reached from here is refused where a majority can do
    /// without it. It could write to the others, but nobody could hand it a change.
    pub(super) async fn could_lead(&self, candidate: u64) -> bool {
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let others = voters.iter().filter(|voter| **voter != candidate);
        // Beside each other: together they must not take longer than the candidate waits.
        let mut others =
            pin!(join_all(others.map(|voter| async move {
                *voter == self.node_id() || self.reaches(*voter).await
            })));
        let mut asked = pin!(self.reaches(candidate));
        let mut reached = None;
        let is_reached = loop {
            // Cancel-safe: both go on in the next round.
            tokio::select! {
                is_reached = &mut asked => break is_reached,
                all = &mut others, if reached.is_none() => reached = Some(all),
            }
        };
        if is_reached {
            return true;
        }
        let reached = match reached {
            Some(reached) => reached,
            None => others.await,
        };
        let reached_count = reached.into_iter().filter(|reached| *reached).count();
        let is_needed = reached_count <= voters.len() / 2;
        if !is_needed {
            tracing::warn!(
                candidate,
                "rejecting a vote request from a node that is unreachable from this node"
            );
        }
        is_needed
    }

    /// Whether a node can be connected to now, whatever connections there are.
    async fn reaches(&self, node_id: u64) -> bool {
        // One that joined since, and of which nothing is known here yet, may well be there.
        let connected = timeout(REACH_TIMEOUT, self.0.peers.connect(node_id)).await;
        matches!(connected, Ok(Ok(_) | Err(PeerError::UnknownNode(_))))
    }
}
