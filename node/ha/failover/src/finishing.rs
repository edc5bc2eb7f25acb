//! Drains the clients of a group that has moved away: in-flight requests complete, and then the addresses are removed.
//!
//! Invariant: the new owner learns that draining is complete before the addresses are removed, unless the maximum
//! linger time has passed or the new owner is unreachable.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use axum::Json;
use axum::extract::State as Extract;
use ballast_netlink::abort_unaccepted;
use ballast_vrrp::{NodeId, State};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, interval, sleep};

use crate::engine::{Command, LINGER_MAX_TIME, LINGER_MIN_TIME, Left};
use crate::{Ha, Inner};

/// Path below `/peer/v1/`.
pub(crate) const CLIENTS_FINISHED: &str = "ha/clients-finished";
/// Timeout for notifying the new owner.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(1);
/// The last connections are closed this long before the addresses must be removed.
const CUT_MARGIN: Duration = Duration::from_millis(200);
/// Interval between checks of whether the addresses are still on this node.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ClientsFinished {
    group: String,
    node_id: NodeId,
}

/// Drains the clients of the addresses in `left`. Returns early if the group moves back.
pub(crate) async fn drain_clients(inner: Arc<Inner>, left: Left) {
    let Left { group, addresses, to } = left;
    // Cancel-safe: the remaining steps are unnecessary once another branch completes.
    tokio::select! {
        () = inner.finish(&group, addresses, to) => {}
        () = inner.until_gone(&group) => {}
        () = inner.stop.cancelled() => {}
    }
}

/// Handles a peer's notification that it has drained its clients.
pub(crate) async fn handle_clients_finished(
    Extract(inner): Extract<Arc<Inner>>,
    Json(ClientsFinished { group, node_id }): Json<ClientsFinished>,
) -> Json<()> {
    inner.command(Command::ClientsFinished { group, node_id });
    Json(())
}

impl Ha {
    /// Every configured floating address, and whether another node or router advertises that it owns it.
    pub fn floating_addresses(&self) -> BTreeMap<IpAddr, bool> {
        let (snapshot, published) = (self.0.snapshot.load(), self.0.published.load());
        let mut addresses = BTreeMap::new();
        for group in snapshot.state.config.traffic_groups.iter() {
            let running = published.groups.iter().find(|running| running.name == group.name);
            let is_elsewhere =
                running.is_some_and(|it| it.view.state == State::Backup && it.heard.is_some());
            addresses.extend(group.spec.addresses.iter().map(|it| (it.address, is_elsewhere)));
        }
        addresses
    }
}

impl Inner {
    async fn finish(&self, group: &str, addresses: Vec<IpAddr>, to: NodeId) {
        let until = Instant::now() + LINGER_MAX_TIME - CUT_MARGIN - self.view.extra_cut_time();
        let left = || until.saturating_duration_since(Instant::now());
        let _quiet = self.view.quiesce(addresses.clone(), left()).await;
        // The last responses are still in flight, and so may be packets from clients that have not noticed the move.
        sleep(LINGER_MIN_TIME.min(left())).await;
        let _still_quiet = self.view.quiesce(addresses.clone(), left()).await;
        // Without the addresses, a client that only waits for a response could not be notified.
        self.cut(addresses).await;
        if let Some(attached) = self.attached.load_full() {
            let node_id = attached.store.node_id();
            let notification = ClientsFinished { group: group.to_owned(), node_id };
            let peers = attached.store.peers();
            // A new owner that misses the notification stops relaying after a timeout.
            let _acknowledged =
                peers.call::<_, ()>(to, CLIENTS_FINISHED, &notification, NOTIFY_TIMEOUT).await;
        }
        self.command(Command::StopLingering { group: group.to_owned() });
        // Keep quiescing until the addresses are removed, so that no new client stays connected to this node.
        self.until_gone(group).await;
    }

    /// Closes the connections to addresses that are about to be removed.
    pub(crate) async fn cut(&self, addresses: Vec<IpAddr>) {
        self.view.cut(addresses.clone()).await;
        // While a node stops, `ballast.socket` queues new connections for its next start. Nobody would respond to them
        // once another node has the addresses.
        if self.is_leaving.load(Relaxed) && !self.heartbeat_statuses().is_empty() {
            let aborted = spawn_blocking(move || abort_unaccepted(&addresses)).await;
            if let Ok(Err(error)) = aborted {
                tracing::warn!(%error, "cannot reset the queued connections to floating addresses");
            }
        }
    }

    /// Returns once no address of the group lingers. The initial sleep gives the VRRP thread time to publish its state.
    async fn until_gone(&self, group: &str) {
        sleep(LINGER_MIN_TIME).await;
        let mut polls = interval(POLL_INTERVAL);
        let lingers = || {
            let published = self.published.load();
            published.groups.iter().any(|running| running.name == group && running.lingers)
        };
        while lingers() {
            polls.tick().await;
        }
    }
}
