//! Batches refused requests and records them in the audit trail.
//!
//! Invariant: a flood of refused requests uses bounded memory and log space. Identical requests are merged into one
//! entry with a count, and batches are written less often the longer the flood lasts.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::history::Refusal;
use ballast_model::limits::REFUSAL_MAX_COUNT;
use ballast_model::{Command, CommandBody, Origin, Outcome};
use ballast_net::source::network;

use crate::context::accesses::{self, Accesses};
use crate::context::app::App;

/// Shortest and longest interval between batches. The interval doubles while refusals continue.
const BATCH_INTERVAL_MIN: Duration = Duration::from_secs(10);
const BATCH_INTERVAL_MAX: Duration = Duration::from_secs(80);
/// The label of the overflow entry, which counts all refusals that do not fit in the batch individually.
pub(crate) const OTHERS: &str = "(others)";

/// The refusals since the last batch was recorded.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<HashMap<Key, Refusal>>);

/// Refusals are merged by actor, source network, request and error code.
type Key = (String, String, String, String);

/// A refused request.
pub(crate) struct RefusedRequest<'a> {
    /// The caller, if known.
    pub(crate) actor: &'a str,
    pub(crate) source: &'a str,
    /// The method and the route's path template.
    pub(crate) request: String,
    /// Method and path with the names in it. It replaces `request` while there is room, since names vary freely.
    pub(crate) target: Option<String>,
    pub(crate) code: &'a str,
}

impl Refusals {
    pub(crate) fn note(&self, refused: &RefusedRequest<'_>) {
        let now_ms = now_ms();
        let (actor, source, code) = (refused.actor, refused.source, refused.code);
        let mut refusal = Refusal {
            node: String::new(),
            actor: actor.to_owned(),
            source: source.to_owned(),
            request: refused.request.clone(),
            code: code.to_owned(),
            count: 1,
            first_at_ms: now_ms,
            last_at_ms: now_ms,
        };
        if let Some(target) = &refused.target {
            let named = Refusal { request: target.clone(), ..refusal.clone() };
            let kept = self.kept();
            if kept.len() < REFUSAL_MAX_COUNT / 2 || kept.contains_key(&key(&named)) {
                refusal = named;
            }
        }
        self.add(refusal);
    }

    fn kept(&self) -> MutexGuard<'_, HashMap<Key, Refusal>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, mut refusal: Refusal) {
        let mut kept = self.kept();
        let mut key = key(&refusal);
        // The last slot is reserved for the overflow entry.
        if !kept.contains_key(&key) && kept.len() + 1 >= REFUSAL_MAX_COUNT {
            refusal.actor.clear();
            refusal.source.clear();
            OTHERS.clone_into(&mut refusal.request);
            OTHERS.clone_into(&mut refusal.code);
            key = self::key(&refusal);
        }
        match kept.get_mut(&key) {
            Some(known) => {
                known.count = known.count.saturating_add(refusal.count);
                known.first_at_ms = known.first_at_ms.min(refusal.first_at_ms);
                known.last_at_ms = known.last_at_ms.max(refusal.last_at_ms);
            }
            None => drop(kept.insert(key, refusal)),
        }
    }

    fn take(&self, node: &str) -> Vec<Refusal> {
        let taken = std::mem::take(&mut *self.kept());
        let named = taken.into_values().map(|it| Refusal { node: node.to_owned(), ..it });
        let mut refusals: Vec<_> = named.collect();
        refusals.sort_by_key(|refusal| refusal.first_at_ms);
        refusals
    }
}

fn key(refusal: &Refusal) -> Key {
    let Refusal { actor, source, request, code, .. } = refusal;
    (actor.clone(), network_of(source), request.clone(), code.clone())
}

/// Returns the network of a client's address, because a client can pick any address within its network.
pub(crate) fn network_of(source: &str) -> String {
    source.parse::<IpAddr>().map_or_else(|_| source.to_owned(), |it| network(it).to_string())
}

/// Records this node's refusals and pending [`accesses`] in the audit trail, until the API stops.
pub(crate) async fn report(app: Arc<App>) {
    let refusals = in_batches(|| app.state::<Refusals>().kept().is_empty(), || flush(&app));
    let accesses = in_batches(|| app.state::<Accesses>().is_empty(), || accesses::commit(&app));
    app.shutdown.run_until_cancelled(async { tokio::join!(refusals, accesses) }).await;
}

/// Calls `commit` whenever something is pending, less often the longer that lasts. Never returns.
async fn in_batches<F: Future<Output = ()>>(is_idle: impl Fn() -> bool, commit: impl Fn() -> F) {
    let mut pause = BATCH_INTERVAL_MIN;
    loop {
        tokio::time::sleep(pause).await;
        if is_idle() {
            pause = BATCH_INTERVAL_MIN;
        } else {
            pause = (pause * 2).min(BATCH_INTERVAL_MAX);
            commit().await;
        }
    }
}

/// Records all pending refusals. If the proposal fails, they are kept for the next batch.
pub async fn flush(app: &App) {
    if !app.snapshot().state.keeps_history() {
        return;
    }
    let node = app.store.node_name();
    let refusals = app.state::<Refusals>().take(node);
    if refusals.is_empty() {
        return;
    }
    let command = Command {
        origin: Origin { actor: format!("node/{node}"), ..Origin::default() },
        at_ms: now_ms(),
        idempotency: None,
        note: None,
        body: CommandBody::RecordRefusals { refusals: refusals.clone() },
    };
    match app.store.propose(command).await {
        Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => {}
        Ok(Outcome::Rejected { rejection }) => {
            tracing::warn!(%rejection, "refused requests are missing from the audit trail");
        }
        Err(error) => {
            tracing::debug!(%error, "recording refused requests failed; will retry");
            refusals.into_iter().for_each(|refusal| app.state::<Refusals>().add(refusal));
        }
    }
}

#[cfg(test)]
mod tests;
