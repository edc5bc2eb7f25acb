//! Waiting until every live node carries a change out.

use std::collections::BTreeSet;
use std::time::Duration;

use ballast_model::{ResourceRef, Snapshot};
use ballast_raft_store::Store;
use futures_util::future::join_all;
use tokio::time::{Instant, timeout_at};

use crate::base::node::{Applied, NodeView};
use crate::context::app::App;
use crate::peers::protocol::{WAIT_APPLIED, WaitApplied};

/// How long a peer is asked at a time: one that does not answer soon after is not live, and must
/// not make everybody wait for the whole time.
const SLICE: Duration = Duration::from_millis(750);
/// How long beyond its slice a peer may take to answer.
const ANSWER_GRACE: Duration = Duration::from_millis(500);
/// A peer that has not answered for this long is called unreachable: one lost call says little.
const SILENT_AFTER: Duration = Duration::from_secs(3);
/// Pause after a call that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Waits until all live nodes carry out the configuration of `index`, and what was `declared` in particular,
/// at most for `timeout`; returns those that do not, as `name=reason`.
pub(crate) async fn until_applied(
    app: &App,
    snapshot: &Snapshot,
    index: u64,
    declared: &BTreeSet<ResourceRef>,
    timeout: Duration,
) -> Vec<String> {
    let place = (&app.store, &*app.node);
    tokio::select! {
        late = everywhere(place, snapshot, index, declared, timeout) => late,
        // It can't tell any more, and must not be kept from stopping.
        () = app.shutdown.cancelled() => vec![format!("{}=stopping", app.store.node_name())],
    }
}

/// Waits until all live nodes carry out the configuration of `index`, at most for `timeout`; returns those that do not,
/// as `name=reason`. `node` is this one.
pub async fn until_carried_out(
    store: &Store,
    node: &dyn NodeView,
    index: u64,
    timeout: Duration,
) -> Vec<String> {
    everywhere((store, node), &store.snapshot(), index, &BTreeSet::new(), timeout).await
}

async fn everywhere(
    (store, node): (&Store, &dyn NodeView),
    snapshot: &Snapshot,
    index: u64,
    declared: &BTreeSet<ResourceRef>,
    timeout: Duration,
) -> Vec<String> {
    let deadline = Instant::now() + timeout;
    let nodes = snapshot.state.config.nodes.iter().map(|other| async {
        let id = other.spec.node_id;
        let reason = if id == store.node_id() {
            let applied = timeout_at(deadline, node.wait_applied(index, timeout)).await;
            verdict(&applied.unwrap_or_default(), declared)
        } else {
            peer(store, id, index, declared, deadline).await
        };
        reason.map(|reason| format!("{}={reason}", other.name))
    });
    join_all(nodes).await.into_iter().flatten().collect()
}

async fn peer(
    store: &Store,
    id: u64,
    index: u64,
    declared: &BTreeSet<ResourceRef>,
    deadline: Instant,
) -> Option<&'static str> {
    let mut heard_at = Instant::now();
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let slice = left.min(SLICE);
        let timeout_ms = u64::try_from(slice.as_millis()).unwrap_or(u64::MAX);
        let ask = WaitApplied { index, timeout_ms };
        let called = store.peers().call(id, WAIT_APPLIED, &ask, slice + ANSWER_GRACE).await;
        match called {
            Ok(Applied { applied: false, .. }) if left > SLICE => heard_at = Instant::now(),
            Ok(answer) => return verdict(&answer, declared),
            Err(_) if left.is_zero() || heard_at.elapsed() >= SILENT_AFTER => {
                return Some("unreachable");
            }
            Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}

/// Why a node's answer does not mean that it carries the configuration out.
fn verdict(answer: &Applied, declared: &BTreeSet<ResourceRef>) -> Option<&'static str> {
    match answer {
        Applied { applied: false, .. } => Some("timeout"),
        Applied { errors, .. } if !errors.is_empty() => Some("error"),
        // What is declared again, and was refused the first time, changes nothing and is refused still.
        Applied { refused, .. } if refused.iter().any(|it| declared.contains(it)) => Some("error"),
        Applied { .. } => None,
    }
}

#[cfg(test)]
mod tests;
