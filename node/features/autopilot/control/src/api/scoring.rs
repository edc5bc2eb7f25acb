//! Compares predictions with real traffic, and confirms or rolls back the changes that depend on them.
//!
//! Invariant: a change is confirmed only after a measurement that covers every traffic node that responds. Every other
//! outcome, including the loss of this node, ends in a rollback.

use std::sync::Arc;
use std::time::Duration;

use ballast_api::context::app::App;
use ballast_clock::now_ms;
use ballast_model::simulation::{Prediction, PredictionState};
use ballast_model::{Command, CommandBody, Message, Origin, Outcome, message};
use ballast_twin::{Sample, exceeded};

use super::ledger::{Entry, Ledger};
use super::recordings::{gather, now_us};
use crate::Autopilot;

/// Requests that the verification of a change needs.
pub(super) const VERIFY_MIN_COUNT: u64 = 200;
const INTERVAL: Duration = Duration::from_secs(2);
/// Pending predictions are checked in every this many rounds.
const PENDING_ROUND_COUNT: u64 = 3;
/// Traffic right after a change is not measured, in µs.
const SETTLE_US: u64 = 2_000_000;
/// A pending prediction is scored on at least this time and this many requests.
const SCORE_MIN_S: f64 = 10.0;
const SCORE_MIN_COUNT: f64 = 2_000.0;
/// How much the traffic may differ from the predicted traffic.
const RATE_TOLERANCE: f64 = 0.1;
const PENDING_MAX_MS: u64 = 24 * 60 * 60 * 1_000;
/// Standard deviations beyond the range that roll a change back: at the end, and earlier. Slow requests come in bursts,
/// and the early test is repeated.
const FINAL_Z: f64 = 2.0;
const EARLY_Z: f64 = 8.0;

/// Follows this node's open predictions until the API stops.
pub(crate) async fn follow(app: Arc<App>) {
    let Some(ledger) = Autopilot::of(&app).ledger.clone() else { return };
    app.shutdown.run_until_cancelled(watch(&app, &ledger)).await;
}

async fn watch(app: &App, ledger: &Arc<Ledger>) {
    let mut rounds = tokio::time::interval(INTERVAL);
    rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    for round in 0_u64.. {
        // Cancel-safe: both branches only wait.
        tokio::select! {
            () = ledger.changed.notified() => {
                let ledger = Arc::clone(ledger);
                // It logs its own failure.
                let _panicked = tokio::task::spawn_blocking(move || ledger.save()).await;
                continue;
            }
            _ = rounds.tick(), if !ledger.open_entries().is_empty() => {}
        }
        for entry in ledger.open_entries() {
            let snapshot = app.snapshot();
            let is_there = snapshot
                .state
                .config
                .pools
                .get(&entry.pool)
                .is_some_and(|pool| pool.uid == entry.pool_uid);
            let finished = match entry.prediction.change {
                _ if !is_there
                    || now_ms().saturating_sub(entry.prediction.at_ms) > PENDING_MAX_MS =>
                {
                    ledger.update(entry.id, None);
                    continue;
                }
                Some(change) => verify(app, &entry, change).await,
                None if round.is_multiple_of(PENDING_ROUND_COUNT) => score(app, &entry).await,
                None => None,
            };
            if finished.is_some() {
                ledger.update(entry.id, finished);
            }
        }
    }
}

/// The scored prediction, if the pool has been in the predicted state and under the predicted traffic for long enough.
async fn score(app: &App, entry: &Entry) -> Option<Prediction> {
    let window_us = (1e6 * SCORE_MIN_S.max(SCORE_MIN_COUNT / entry.rate_per_s)) as u64;
    let since_us = now_us()
        .checked_sub(window_us)
        .filter(|since_us| *since_us > entry.prediction.at_ms * 1_000)?;
    // Most pending predictions never come true, so the cheap checks come first.
    let summary = gather(app, &entry.pool, now_us(), false).await?;
    if !summary.setup.matches(&entry.signature) || summary.changed_at_us + SETTLE_US > since_us {
        return None;
    }
    let is_near =
        |rate_per_s: f64, tolerance: f64| (rate_per_s / entry.rate_per_s - 1.0).abs() <= tolerance;
    // In an overload, many requests have arrived but not ended. Such a miss must be scored too.
    let ended_per_s = gather(app, &entry.pool, since_us, false).await?.rate_per_s;
    let arrived_per_s = ended_per_s + summary.open_count as f64 * 1e6 / window_us as f64;
    if !is_near(ended_per_s, RATE_TOLERANCE) && !is_near(arrived_per_s, RATE_TOLERANCE) {
        return None;
    }
    let recording = gather(app, &entry.pool, since_us, true)
        .await
        .filter(|it| it.missing_nodes.is_empty())?
        .recording;
    let (first, second) = recording.rows().split_at(recording.rows().len() / 2);
    let is_steady = [first, second]
        .iter()
        .all(|half| is_near(Sample::of(half).measurement().rate_per_s(), 1.5 * RATE_TOLERANCE));
    let measured = Some(Sample::of(recording.rows()).measurement());
    (is_steady && summary.setup.has_settled(recording.rows())).then(|| Prediction {
        state: PredictionState::Scored,
        measured,
        ..entry.prediction.clone()
    })
}

/// The finished prediction, once its change is confirmed or rolled back.
async fn verify(app: &App, entry: &Entry, change: u64) -> Option<Prediction> {
    let finished = |state, reason, measured| {
        Some(Prediction { state, reason: Some(reason), measured, ..entry.prediction.clone() })
    };
    let snapshot = app.snapshot();
    let cluster = &snapshot.state.cluster;
    if snapshot.index >= change && !cluster.provisional.iter().any(|it| it.index == change) {
        return match cluster.undone.iter().find(|it| it.index == change) {
            Some(undone) => {
                let reason = message!(
                    "twin.undone_by",
                    "{actor} rolled it back before the verification ended",
                    actor = undone.undone_by
                );
                finished(PredictionState::RolledBack, reason, None)
            }
            None => finished(
                PredictionState::Confirmed,
                message!("twin.confirmed_early", "a user ended the verification early"),
                None,
            ),
        };
    }
    let since_us = entry.prediction.at_ms * 1_000 + SETTLE_US;
    let is_over = now_us() >= since_us + u64::from(entry.verify_s) * 1_000_000;
    let sample = Sample::of(gather(app, &entry.pool, since_us, true).await?.recording.rows());
    let measured = Some(sample.measurement()).filter(|it| it.request_count >= VERIFY_MIN_COUNT);
    let (state, reason) =
        match exceeded(&entry.prediction, &sample, if is_over { FINAL_Z } else { EARLY_Z }) {
            Some(reason) => (PredictionState::RolledBack, reason),
            None if !is_over => return None,
            None if measured.is_none() => {
                let count = sample.measurement().request_count;
                (
                    PredictionState::RolledBack,
                    message!(
                        "twin.too_few_to_verify",
                        "{count} requests were too few to verify it",
                        count
                    ),
                )
            }
            None => (
                PredictionState::Confirmed,
                message!("twin.verified", "the result was not measurably worse than predicted"),
            ),
        };
    let body = if state == PredictionState::Confirmed {
        CommandBody::Confirm { change }
    } else {
        app.snapshot().state.undo_command(change, None)
    };
    propose(app, body, &reason).await?;
    match state {
        PredictionState::Confirmed => {
            tracing::info!(pool = entry.pool, change, "confirmed a verified change");
        }
        _ => tracing::warn!(
            pool = entry.pool,
            change,
            reason = reason.text,
            "rolled back a change that failed its verification"
        ),
    }
    finished(state, reason, measured)
}

/// None if it was not applied. The next round tries again.
async fn propose(app: &App, body: CommandBody, reason: &Message) -> Option<()> {
    let origin = Origin { actor: format!("node/{}", app.store.node_name()), ..Origin::default() };
    let command = Command {
        origin,
        at_ms: now_ms(),
        idempotency: None,
        note: Some(reason.text.clone()),
        body,
    };
    matches!(app.store.propose(command).await, Ok(Outcome::Applied { .. })).then_some(())
}
