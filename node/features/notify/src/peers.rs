//! Calls between nodes: exchanging the ledger, which also shows who can send, and retrying from another node.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use ballast_api::context::app::App;
use ballast_model::{NodeRole, NotifierSpec, Resource};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use crate::deliver::{DELIVERY_TIMEOUT, deliver};
use crate::event::{Event, Outcome};
use crate::ledger::{Ledger, Version};
use crate::shared::Shared;

/// The paths, below `/peer/v1/`.
const SYNC: &str = "notify/sync";
const RELAY: &str = "notify/relay";
const SYNC_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Both the request and the response of [`SYNC`].
#[derive(Serialize, Deserialize)]
struct Exchange {
    version: Version,
    /// Included if the other node lacks some of it.
    ledger: Option<Ledger>,
    is_candidate: bool,
}

#[derive(Serialize, Deserialize)]
struct Relay {
    notifier: String,
    /// A node with another revision could send the events to another audience.
    revision: u64,
    events: Vec<Event>,
}

pub(crate) fn router() -> Router<Arc<Shared>> {
    Router::new()
        .route(&format!("/{SYNC}"), post(on_sync))
        .route(&format!("/{RELAY}"), post(on_relay))
}

/// Brings the ledgers of all reachable nodes up to date. Returns the nodes that can send, including this one, in the
/// order of preference: traffic nodes before witnesses, and then by ID.
pub(crate) async fn sync(app: &App, shared: &Shared) -> Vec<u64> {
    let snapshot = app.snapshot();
    let mut nodes = Vec::new();
    for node in snapshot.state.config.nodes.iter() {
        nodes.push((node.spec.role != NodeRole::Traffic, node.spec.node_id));
    }
    nodes.sort_unstable();
    let calls = nodes.into_iter().map(|(_, id)| async move {
        (id == app.store.node_id() || sync_with(app, shared, id).await).then_some(id)
    });
    join_all(calls).await.into_iter().flatten().collect()
}

/// Has another node make the attempt. Returns `None` if that node did not take it on.
pub(crate) async fn relay(
    app: &App,
    node_id: u64,
    notifier: &Resource<NotifierSpec>,
    events: &[Event],
) -> Option<Outcome> {
    let (revision, events) = (notifier.revision, events.to_vec());
    let request = Relay { notifier: notifier.name.clone(), revision, events };
    let timeout = DELIVERY_TIMEOUT + SYNC_TIMEOUT;
    let response = app.store.peers().call(node_id, RELAY, &request, timeout).await;
    response.unwrap_or(None)
}

/// Returns whether the node can send.
async fn sync_with(app: &App, shared: &Shared, node_id: u64) -> bool {
    let mut known = None;
    // The second round is needed only if the first shows that the other node is behind.
    for _ in 0..2 {
        let request = offer(shared, known.as_ref());
        let response = app.store.peers().call(node_id, SYNC, &request, SYNC_TIMEOUT).await;
        let Ok(Exchange { version, ledger, is_candidate }) = response else { break };
        let mut inner = shared.lock();
        if let Some(ledger) = ledger {
            inner.ledger.merge(ledger);
        }
        if !is_candidate || version.includes(&inner.ledger.version) {
            return is_candidate;
        }
        known = Some(version);
    }
    known.is_some()
}

fn offer(shared: &Shared, theirs: Option<&Version>) -> Exchange {
    let inner = shared.lock();
    let is_behind = theirs.is_some_and(|it| !it.includes(&inner.ledger.version));
    Exchange {
        version: inner.ledger.version.clone(),
        ledger: is_behind.then(|| inner.ledger.clone()),
        is_candidate: inner.candidate.strong_count() > 0,
    }
}

async fn on_sync(
    State(shared): State<Arc<Shared>>,
    Json(request): Json<Exchange>,
) -> Json<Exchange> {
    if let Some(ledger) = request.ledger {
        shared.lock().ledger.merge(ledger);
    }
    Json(offer(&shared, Some(&request.version)))
}

async fn on_relay(
    State(shared): State<Arc<Shared>>,
    Json(request): Json<Relay>,
) -> Json<Option<Outcome>> {
    let app = shared.lock().candidate.upgrade();
    let Some(app) = app else { return Json(None) };
    let snapshot = app.snapshot();
    let notifier = snapshot.state.config.notifiers.get(&request.notifier);
    let Some(notifier) = notifier.filter(|it| it.revision == request.revision) else {
        return Json(None);
    };
    Json(Some(deliver(&app, &shared, notifier, &request.events).await))
}
