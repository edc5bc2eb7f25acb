//! Decides when this node may make a change that resets its NICs: one node at a time, standby nodes first.
//!
//! Nodes read each other's status, so this needs no quorum. A node announces its claim and then checks again, so two
//! nodes that can reach each other never go ahead together.
//!
//! Invariant: every wait is bounded. A node that is down or stuck delays the others and never blocks them.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use ballast_api::peer_status;
use ballast_ha::Ha;
use ballast_l4_kernel::Coordinator;
use ballast_model::NodeRole;
use ballast_model::ha::{GroupState, HaStatus};
use ballast_model::status::{AttachPhase, NodeStatus};
use ballast_raft_store::Store;
use futures_util::future::join_all;
use tokio_util::sync::CancellationToken;

use super::Traffic;

/// How often the other nodes are asked, and how long they may take to respond.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a silent node is assumed to be in the middle of a NIC reset.
const SILENCE_LIMIT: Duration = Duration::from_secs(15);
/// The longest wait for each other traffic node.
const PEER_LIMIT: Duration = Duration::from_secs(45);

/// The lower goes first: whether a node owns a traffic group, and its ID.
type Rank = (bool, u64);

/// What matters of another node's status.
struct Peer {
    rank: Rank,
    phase: Option<AttachPhase>,
    /// The configuration that its kernel plane has applied.
    applied_index: u64,
}

/// Grants the kernel plane its turns, until `stop`.
pub fn coordinate(
    traffic: &Traffic,
    ha: Ha,
    store: Store,
    stop: CancellationToken,
) -> impl Future<Output = ()> + use<> {
    // Before the task runs, so that no request slips through.
    let coordinator = traffic.kernel.attach_turn().coordinate();
    async move {
        let turns = async {
            loop {
                coordinator.requested().await;
                wait_for_turn(&coordinator, &ha, &store).await;
            }
        };
        stop.run_until_cancelled(turns).await;
    }
}

async fn wait_for_turn(coordinator: &Coordinator, ha: &Ha, store: &Store) {
    let (began, snapshot) = (Instant::now(), store.snapshot());
    let config = &snapshot.state.config;
    let peers = config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic);
    let peers: Vec<u64> =
        peers.map(|it| it.spec.node_id).filter(|id| *id != store.node_id()).collect();
    let mut servers = config.virtual_servers.iter();
    let is_used = servers.any(|it| it.spec.enabled && it.spec.mode.forwards_packets());
    let index = if is_used { snapshot.index } else { 0 };
    let limit = PEER_LIMIT * u32::try_from(peers.len()).unwrap_or(1);
    let mut heard: HashMap<u64, Instant> = peers.iter().map(|id| (*id, began)).collect();
    let mut has_claimed = false;
    while coordinator.is_requested() {
        let own = (owns_group(&ha.status()), store.node_id());
        let statuses = join_all(peers.iter().map(|id| peer_status(store, *id, PEER_TIMEOUT))).await;
        let mut is_blocked = false;
        for (id, status) in peers.iter().zip(statuses) {
            is_blocked |= match status {
                Ok(status) => {
                    heard.insert(*id, Instant::now());
                    Peer::of(&status).goes_first(own, index)
                }
                Err(_) => heard[id].elapsed() < SILENCE_LIMIT,
            };
        }
        if is_blocked && began.elapsed() >= limit {
            tracing::warn!(
                "attaching the XDP program although another node has not finished attaching"
            );
            return coordinator.grant();
        }
        if !is_blocked && has_claimed {
            return coordinator.grant();
        }
        has_claimed = !is_blocked;
        coordinator.announce(if has_claimed {
            AttachPhase::Attaching
        } else {
            AttachPhase::Waiting
        });
        if is_blocked {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn owns_group(ha: &HaStatus) -> bool {
    ha.groups.iter().any(|group| group.state == GroupState::Active)
}

impl Peer {
    fn of(status: &NodeStatus) -> Self {
        let plane = status.planes.iter().find(|plane| plane.plane == "kernel");
        Self {
            rank: (status.ha.as_ref().is_some_and(owns_group), status.node_id),
            phase: status.kernel.as_ref().and_then(|kernel| kernel.attach_phase),
            applied_index: plane.map_or(0, |plane| plane.applied_index),
        }
    }

    /// Whether this node has to wait for the peer. `index`: the configuration that may make the peer attach too.
    fn goes_first(&self, own: Rank, index: u64) -> bool {
        match self.phase {
            Some(AttachPhase::Waiting) => self.rank < own,
            Some(_) => true,
            // It may still be loading the XDP program, and ask for its turn afterwards.
            None => self.rank < own && self.applied_index < index,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_waits_for_one_that_attaches_and_for_those_that_rank_before_it() {
        let (owner, first_standby) = ((true, 1), (false, 1));
        for (phase, applied_index, waits) in [
            (None, 6, [true, false]),
            (Some(AttachPhase::Waiting), 6, [true, false]),
            (Some(AttachPhase::Attaching), 7, [true, true]),
            (None, 7, [false, false]),
        ] {
            let peer = Peer { rank: (false, 2), phase, applied_index };
            let found = [owner, first_standby].map(|own| peer.goes_first(own, 7));
            assert_eq!(found, waits, "{phase:?} at {applied_index}");
        }
    }
}
