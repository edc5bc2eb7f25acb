//! Records planned failovers in the history.
//!
//! Invariant: a failover needs no quorum, so it never depends on being recorded.

use std::sync::Arc;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::ha::MoveReport;
use ballast_model::history::GroupMove;
use ballast_model::{Command, CommandBody, Outcome};
use ballast_raft_store::ProposeError;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::context::app::App;
use crate::context::call::Call;

/// Maximum number of records that wait for a quorum.
const WAITING_MAX_COUNT: usize = 64;
/// How long the response waits for the record, so that the caller normally finds the failover in the history.
const RESPONSE_WAIT: Duration = Duration::from_secs(1);
/// Delay between retries while there is no quorum.
const RETRY_DELAY: Duration = Duration::from_secs(5);

static PERMITS: Semaphore = Semaphore::const_new(WAITING_MAX_COUNT);

/// Records the completed moves in the history, with the caller's `note`. Retries until there is a quorum.
pub(super) async fn record(call: &Call, moves: &[MoveReport], note: Option<String>) {
    let is_made = |it: &&MoveReport| it.error.is_none() && it.from.as_ref() != Some(&it.to);
    let moves = moves.iter().filter(is_made).map(|it| GroupMove {
        group: it.group.clone(),
        from: it.from.clone(),
        to: it.to.clone(),
    });
    let moves: Vec<_> = moves.collect();
    if moves.is_empty() || !call.app.snapshot().state.keeps_history() {
        return;
    }
    let Ok(place) = PERMITS.try_acquire() else {
        tracing::warn!(
            "planned failover not recorded in the history: too many entries are waiting for a quorum"
        );
        return;
    };
    let body = CommandBody::RecordMoves { moves };
    let command = Command { note, ..Command::new(call.origin(), now_ms(), body) };
    let app = Arc::clone(&call.app);
    let entering = call.app.writes.spawn(async move {
        app.writes_cut.run_until_cancelled(propose_with_retry(&app, command)).await;
        drop(place);
    });
    // After the timeout, the task continues in the background.
    let _entered = timeout(RESPONSE_WAIT, entering).await;
}

async fn propose_with_retry(app: &App, command: Command) {
    loop {
        match app.store.propose(command.clone()).await {
            Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => return,
            Ok(Outcome::Rejected { rejection }) => {
                return tracing::warn!(%rejection, "planned failover not recorded in the history");
            }
            Err(error @ ProposeError::NoQuorum { .. }) => {
                tracing::debug!(%error, "recording a planned failover failed; will retry");
            }
            Err(error) => {
                return tracing::warn!(%error, "planned failover may be missing from the history");
            }
        }
        tokio::select! {
            () = tokio::time::sleep(RETRY_DELAY) => {}
            () = app.shutdown.cancelled() => {
                return tracing::warn!("planned failover not recorded in the history: no quorum");
            }
        }
    }
}
