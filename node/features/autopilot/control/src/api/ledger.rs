//! The predictions that this node has made. They are observed state, so they stay out of the Raft log.
//!
//! Invariant: a missing or damaged file only loses the score. A change that nobody verifies is rolled back by its
//! confirmation timeout.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use ballast_api::context::app::App;
use ballast_clock::now_ms;
use ballast_model::simulation::{
    Forecast, Prediction, PredictionState, Scorecard, SimulationRequest,
};
use ballast_twin::Signature;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::Autopilot;

const FILE_NAME: &str = "predictions.json";
/// The path that nodes call on each other, below `/peer/v1/`.
const PEER_PREDICTIONS: &str = "twin/predictions";
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// Per pool.
const PENDING_MAX_COUNT: usize = 16;
const FINISHED_MAX_COUNT: usize = 50;
/// For all pools.
const ENTRY_MAX_COUNT: usize = 2_000;

/// The predictions of one node's digital twin.
#[derive(Debug)]
pub(crate) struct Ledger {
    path: PathBuf,
    entries: Mutex<Vec<Entry>>,
    pub(super) changed: Notify,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) id: u64,
    pub(super) pool: String,
    pub(super) pool_uid: String,
    pub(super) prediction: Prediction,
    pub(super) signature: Signature,
    pub(super) rate_per_s: f64,
    /// How long its change is measured.
    pub(super) verify_s: u32,
}

impl Entry {
    pub(super) fn new(
        (pool, pool_uid): (String, String),
        request: &SimulationRequest,
        after: &Forecast,
        signature: Signature,
    ) -> Self {
        let prediction = Prediction {
            at_ms: now_ms(),
            question: ballast_twin::question(request),
            state: PredictionState::Pending,
            p50_ms: after.p50_ms,
            p99_ms: after.p99_ms,
            error_percent: after.error_percent,
            measured: None,
            change: None,
            reason: None,
        };
        Self {
            id: rand::random(),
            pool,
            pool_uid,
            prediction,
            signature,
            rate_per_s: after.rate_per_s,
            verify_s: 0,
        }
    }

    pub(super) fn begin_verifying(&mut self, change: u64, verify_s: u32) {
        let prediction = &mut self.prediction;
        (prediction.state, prediction.change, prediction.at_ms) =
            (PredictionState::Verifying, Some(change), now_ms());
        self.verify_s = verify_s;
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.prediction.state, PredictionState::Pending | PredictionState::Verifying)
    }
}

impl Ledger {
    /// Reads the predictions that earlier processes stored in `state_dir`.
    pub(crate) fn open(state_dir: &Path) -> Self {
        let path = state_dir.join(FILE_NAME);
        let read = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        let entries = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "cannot read the stored predictions; starting without them");
            }
            Vec::new()
        });
        Self { path, entries: Mutex::new(entries), changed: Notify::new() }
    }

    /// Adds an entry. It replaces a pending one for the same state, so that a repeated question is scored once.
    pub(super) fn add(&self, new: Entry) {
        let mut entries = self.lock();
        let is_pending = |it: &Entry| {
            it.pool_uid == new.pool_uid && it.prediction.state == PredictionState::Pending
        };
        entries.retain(|it| {
            !(is_pending(it)
                && it.signature == new.signature
                && (it.rate_per_s / new.rate_per_s - 1.0).abs() < 0.1)
        });
        let is_finished = |it: &Entry| it.pool_uid == new.pool_uid && !it.is_open();
        let is_idle = |it: &Entry| it.prediction.state != PredictionState::Verifying;
        make_room(&mut entries, PENDING_MAX_COUNT, is_pending);
        make_room(&mut entries, FINISHED_MAX_COUNT, is_finished);
        make_room(&mut entries, ENTRY_MAX_COUNT, is_idle);
        entries.push(new);
        self.changed.notify_one();
    }

    pub(super) fn open_entries(&self) -> Vec<Entry> {
        self.lock().iter().filter(|it| it.is_open()).cloned().collect()
    }

    /// Replaces the prediction of an entry, or removes the entry.
    pub(super) fn update(&self, id: u64, prediction: Option<Prediction>) {
        let mut entries = self.lock();
        let Some(index) = entries.iter().position(|it| it.id == id) else { return };
        match prediction {
            Some(prediction) => entries[index].prediction = prediction,
            None => drop(entries.remove(index)),
        }
        self.changed.notify_one();
    }

    /// Blocks.
    pub(super) fn save(&self) {
        let (temporary, entries) = (self.path.with_extension("tmp"), self.lock().clone());
        let written = serde_json::to_vec(&entries)
            .map_err(io::Error::from)
            .and_then(|bytes| fs::write(&temporary, bytes));
        if let Err(error) = written.and_then(|()| fs::rename(&temporary, &self.path)) {
            tracing::warn!(path = %self.path.display(), %error, "cannot store the predictions");
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Removes the oldest entries of a kind until one more fits.
fn make_room(entries: &mut Vec<Entry>, max_count: usize, is_of_kind: impl Fn(&Entry) -> bool) {
    let mut excess =
        (entries.iter().filter(|it| is_of_kind(it)).count() + 1).saturating_sub(max_count);
    entries.retain(|it| {
        let is_removed = excess > 0 && is_of_kind(it);
        excess -= usize::from(is_removed);
        !is_removed
    });
}

pub(super) fn peer_router() -> Router<Option<Arc<Ledger>>> {
    let handler = async |State(ledger): State<Option<Arc<Ledger>>>, Json(uid): Json<String>| {
        Json(own(ledger.as_deref(), &uid))
    };
    Router::new().route(&format!("/{PEER_PREDICTIONS}"), post(handler))
}

fn own(ledger: Option<&Ledger>, pool_uid: &str) -> Vec<Prediction> {
    let Some(ledger) = ledger else { return Vec::new() };
    ledger
        .lock()
        .iter()
        .filter(|it| it.pool_uid == pool_uid)
        .map(|it| it.prediction.clone())
        .collect()
}

/// A pool's predictions on all nodes that respond. Witnesses answer questions too.
pub(super) async fn scorecard(app: &App, pool_uid: &str) -> Scorecard {
    let snapshot = app.snapshot();
    let others: Vec<u64> = snapshot
        .state
        .config
        .nodes
        .iter()
        .map(|it| it.spec.node_id)
        .filter(|id| *id != app.store.node_id())
        .collect();
    let calls = others.into_iter().map(|id| async move {
        let predictions: Vec<Prediction> = app
            .store
            .peers()
            .call(id, PEER_PREDICTIONS, &pool_uid, PEER_TIMEOUT)
            .await
            .unwrap_or_default();
        predictions
    });
    Scorecard::of(
        join_all(calls)
            .await
            .into_iter()
            .flatten()
            .chain(own(Autopilot::of(app).ledger.as_deref(), pool_uid))
            .collect(),
    )
}
