//! Clients of a group that has moved away finish here: what they have begun is answered, and then the addresses go.
//!
//! Invariant: the new owner has heard that nothing comes back any more before the addresses go, unless they have been kept
//! for as long as they may be, or it can't be reached.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State as Extract;
use ballast_vrrp::{NodeId, State};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, interval, sleep};

use crate::engine::{Command, LINGER_MAX_TIME, LINGER_MIN_TIME, Left};
use crate::{Ha, Inner};

/// Path below `/peer/v1/`.
pub(crate) const CLIENTS_FINISHED: &str = "ha/clients-finished";
/// How long the new owner may take to hear of it.
const TELL_LIMIT: Duration = Duration::from_secs(1);
/// How long before the addresses must go the last connections are closed.
const CUT_MARGIN: Duration = Duration::from_millis(200);
/// How often it is looked whether addresses are still here.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ClientsFinished {
    group: String,
    node_id: NodeId,
}

/// Has clients of these addresses finish. Ends at once where the group comes back.
pub(crate) async fn let_finish(inner: Arc<Inner>, left: Left) {
    let Left { group, addresses, to } = left;
    // Cancel-safe: whatever is not done by then need not be.
    tokio::select! {
        () = inner.finish(&group, addresses, to) => {}
        () = inner.until_gone(&group) => {}
        () = inner.stop.cancelled() => {}
    }
}

/// What another node says that has let its clients finish.
pub(crate) async fn heard(
    Extract(inner): Extract<Arc<Inner>>,
    Json(ClientsFinished { group, node_id }): Json<ClientsFinished>,
) -> Json<()> {
    inner.command(Command::ClientsFinished { group, node_id });
    Json(())
}

impl Ha {
    /// Every configured floating address, with whether another node or router is heard to own it.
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
        let until = Instant::now() + LINGER_MAX_TIME - CUT_MARGIN;
        let left = || until.saturating_duration_since(Instant::now());
        let _quiet = self.view.quiesce(addresses.clone(), left()).await;
        // The last answers are on their way, and so may clients be that have not heard of the move.
        sleep(LINGER_MIN_TIME.min(left())).await;
        let _still_quiet = self.view.quiesce(addresses.clone(), left()).await;
        // Without the addresses, a client that only waits for a response could not be notified.
        self.view.cut(addresses).await;
        if let Some(attached) = self.attached.load_full() {
            let node_id = attached.store.node_id();
            let told = ClientsFinished { group: group.to_owned(), node_id };
            let peers = attached.store.peers();
            // One that does not hear it stops by itself.
            let _heard = peers.call::<_, ()>(to, CLIENTS_FINISHED, &told, TELL_LIMIT).await;
        }
        self.command(Command::StopLingering { group: group.to_owned() });
        // What still comes is for the new owner, and finds nobody who keeps it.
        self.until_gone(group).await;
    }

    /// Returns once no address of the group is kept. Not before the thread had the time to say that some are.
    async fn until_gone(&self, group: &str) {
        sleep(LINGER_MIN_TIME).await;
        let mut looks = interval(LOOK_INTERVAL);
        let lingers = || {
            let published = self.published.load();
            published.groups.iter().any(|running| running.name == group && running.lingers)
        };
        while lingers() {
            looks.tick().await;
        }
    }
}
