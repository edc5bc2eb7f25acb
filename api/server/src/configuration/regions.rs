//! Expiry of temporary networks in regions: the leader removes them from the configuration.
//!
//! Invariant: only expired networks are removed, and only if the region has not changed since it was read.

use std::sync::Arc;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::{
    AnyDraft, Command, CommandBody, Config, Edit, Origin, Outcome, Precondition, RegionSpec,
    Rejection, Resource,
};
use tokio::time::{MissedTickBehavior, interval};

use crate::context::app::App;

/// Interval between expiry checks. Each check adds at most one change to the history, however many networks expire.
const INTERVAL: Duration = Duration::from_secs(30);
/// Maximum number of regions edited in one change.
const REGION_MAX_COUNT: usize = 1_000;

/// Periodically removes expired networks, until the API stops.
pub(crate) async fn run_expiry(app: Arc<App>) {
    let mut tick = interval(INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = tick.tick() => {}
            () = app.shutdown.cancelled() => return,
        }
        let raft = app.store.status();
        if raft.has_quorum && raft.leader_id == Some(app.store.node_id()) {
            tokio::select! {
                () = remove_expired(&app, now_ms()) => {}
                () = app.shutdown.cancelled() => return,
            }
        }
    }
}

/// Removes the networks that have expired by `now_ms`. Failed removals are retried at the next check.
pub async fn remove_expired(app: &App, now_ms: u64) {
    let mut edits = edits(&app.snapshot().state.config, now_ms);
    while !edits.is_empty() {
        let command = Command {
            origin: Origin {
                actor: format!("node/{}", app.store.node_name()),
                ..Origin::default()
            },
            at_ms: now_ms,
            idempotency: None,
            note: Some("removed expired temporary networks".to_owned()),
            body: CommandBody::Edit { edits: edits.clone() },
        };
        match app.store.propose(command).await {
            // That region has an unconfirmed change. Retry with the other regions.
            Ok(Outcome::Rejected { rejection: Rejection::ChangeWaits { resource, .. } }) => {
                let count = edits.len();
                edits.retain(|edit| edit.resource() != resource);
                if edits.len() == count {
                    return;
                }
            }
            // A region was modified concurrently.
            Ok(Outcome::Rejected { rejection: Rejection::RevisionMismatch { .. } }) => return,
            Ok(Outcome::Rejected { rejection }) => {
                tracing::warn!(%rejection, "cannot remove expired networks from regions");
                return;
            }
            Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => return,
            Err(error) => {
                tracing::debug!(%error, "removing expired networks from regions failed; will retry");
                return;
            }
        }
    }
}

fn edits(config: &Config, now_ms: u64) -> Vec<Edit> {
    let is_expired = |until_ms: u64| until_ms <= now_ms;
    let regions = config.regions.iter();
    let regions = regions.filter(|it| it.spec.temporary.iter().any(|it| is_expired(it.until_ms)));
    let edit = |region: &Arc<Resource<RegionSpec>>| {
        let mut draft = region.to_draft();
        draft.spec.temporary.retain(|network| !is_expired(network.until_ms));
        Edit::put(AnyDraft::Region(draft), region.uid.as_str())
            .only_if(Precondition::Revision(region.revision))
    };
    regions.take(REGION_MAX_COUNT).map(edit).collect()
}
