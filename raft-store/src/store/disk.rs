//! What the store does with its state directory in the background: measuring free space, and listing the other nodes.
//!
//! Invariant: a disk that hangs blocks neither the status nor the store's shutdown.

use std::sync::PoisonError;
use std::time::Duration;

use ballast_model::status::DiskStatus;
use tokio::task::spawn_blocking;

use super::Store;
use crate::identity::known_peers::KnownPeer;

const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

impl Store {
    pub(super) fn disk_status(&self, has_failed: bool) -> Option<DiskStatus> {
        let space = *self.0.disk_space.lock().unwrap_or_else(PoisonError::into_inner);
        space.map(|(free_bytes, size_bytes)| DiskStatus::new(free_bytes, size_bytes, has_failed))
    }

    pub(super) fn is_disk_full(&self) -> bool {
        self.disk_status(self.has_failed()).is_some_and(|disk| disk.full)
    }

    /// Measures free space until the store stops.
    pub(super) async fn watch_disk(self) {
        let watching = async {
            loop {
                let state_dir = self.0.state_dir.clone();
                let found = spawn_blocking(move || rustix::fs::statvfs(&state_dir)).await;
                // Some file systems report no size at all.
                let found = found.ok().and_then(Result::ok).filter(|it| it.f_blocks > 0);
                let space = found.map(|it| {
                    (
                        it.f_bavail.saturating_mul(it.f_frsize),
                        it.f_blocks.saturating_mul(it.f_frsize),
                    )
                });
                *self.0.disk_space.lock().unwrap_or_else(PoisonError::into_inner) = space;
                tokio::time::sleep(MEASURE_INTERVAL).await;
            }
        };
        self.0.stop.run_until_cancelled(watching).await;
    }

    /// Keeps the list of the other nodes beside the identity up to date, until the store stops.
    pub(super) async fn keep_known_peers(self, mut stored: Option<Vec<KnownPeer>>) {
        let mut snapshots = self.watch();
        let keeping = async {
            loop {
                let snapshot = snapshots.borrow_and_update().clone();
                let peers = KnownPeer::all_but(&snapshot.state, self.node_id());
                if !snapshot.state.cluster.uid.is_empty() && stored.as_ref() != Some(&peers) {
                    let (identity, list) = (self.identity().clone(), peers.clone());
                    match spawn_blocking(move || identity.note_peers(&list)).await {
                        Ok(Ok(())) => stored = Some(peers),
                        failed => tracing::debug!(?failed, "cannot write the list of other nodes"),
                    }
                }
                if snapshots.changed().await.is_err() {
                    return;
                }
            }
        };
        self.0.stop.run_until_cancelled(keeping).await;
    }
}
